//! A schema registry with the part of Confluent's REST API that serializers use.
//!
//! It does not check compatibility or resolve schema references.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// Maximum size of a request.
const MAX_BYTES: usize = 1 << 20;
const MAX_HEADERS: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegisteredSchema {
    /// `AVRO`, `JSON` or `PROTOBUF`.
    pub kind: String,
    pub text: String,
}

#[derive(Debug, Default)]
pub struct SchemaRegistry {
    /// The id of a schema is its index plus one.
    schemas: Vec<RegisteredSchema>,
    /// The id of each schema, by its [`RegisteredSchema::identity`].
    ids: BTreeMap<(String, String), u32>,
    /// The ids of the versions of each subject.
    subjects: BTreeMap<String, Vec<u32>>,
}

/// An HTTP status, and the body.
type Answer = (u16, Value);

/// Returns an error response. The first three digits of Confluent's error code are the HTTP status.
fn error(code: u32, message: &str) -> Answer {
    ((code / 100) as u16, json!({ "error_code": code, "message": message }))
}

impl RegisteredSchema {
    fn from_body(body: &[u8]) -> Option<RegisteredSchema> {
        let body: Value = serde_json::from_slice(body).ok()?;
        let kind = body["schemaType"].as_str().unwrap_or("AVRO").to_string();
        Some(RegisteredSchema { kind, text: body["schema"].as_str()?.to_string() })
    }

    /// Returns the kind and the text, without its JSON formatting.
    fn identity(&self) -> (String, String) {
        let mut json = serde_json::from_str(&self.text).unwrap_or(Value::from(&*self.text));
        json.sort_all_objects();
        (self.kind.clone(), json.to_string())
    }
}

impl SchemaRegistry {
    /// Adds a version to a subject, unless it has the schema. Returns the id of the schema.
    pub fn register(&mut self, subject: &str, schema: RegisteredSchema) -> u32 {
        let id = *self.ids.entry(schema.identity()).or_insert_with(|| {
            self.schemas.push(schema);
            self.schemas.len() as u32
        });
        let versions = self.subjects.entry(subject.to_string()).or_default();
        if !versions.contains(&id) {
            versions.push(id);
        }
        id
    }

    pub fn schema(&self, id: u32) -> Option<&RegisteredSchema> {
        self.schemas.get((id as usize).checked_sub(1)?)
    }

    fn id_of(&self, schema: &RegisteredSchema) -> Option<u32> {
        self.ids.get(&schema.identity()).copied()
    }

    /// Removes a request from `input` and returns the response, or `None` if it is incomplete.
    pub(crate) fn serve(&mut self, input: &mut Vec<u8>) -> Result<Option<Vec<u8>>, String> {
        let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
        let mut request = httparse::Request::new(&mut headers);
        let status = request.parse(input).map_err(|error| format!("malformed HTTP: {error}"))?;
        let header =
            |name| request.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
        if header("transfer-encoding").is_some() {
            return Err("HTTP with chunks".into());
        }
        let length = header("content-length").and_then(|header| str::from_utf8(header.value).ok());
        let length = length.and_then(|text| text.parse().ok()).unwrap_or(0);
        if length > MAX_BYTES || input.len() > 2 * MAX_BYTES {
            return Err(format!("an HTTP request of more than {MAX_BYTES} bytes"));
        }
        let httparse::Status::Complete(start) = status else { return Ok(None) };
        let Some(body) = input.get(start..start + length) else { return Ok(None) };
        let (method, path) = (request.method.unwrap_or_default(), request.path.unwrap_or_default());
        let path = path.split('?').next().unwrap_or_default().split('/');
        // Ignore any prefix of the registry's URL.
        let path = Vec::from_iter(path.skip_while(|part| !["subjects", "schemas"].contains(part)));
        let Some((status, body)) = self.answer(method, &path, body) else {
            let target = request.path.unwrap_or_default();
            return Err(format!("the HTTP request `{method} {target}`"));
        };
        input.drain(..start + length);
        let (body, kind) = (body.to_string(), "application/vnd.schemaregistry.v1+json");
        let head = format!("Content-Type: {kind}\r\nContent-Length: {}", body.len());
        Ok(Some(format!("HTTP/1.1 {status} \r\n{head}\r\n\r\n{body}").into_bytes()))
    }

    /// Returns `None` if the request is not known.
    fn answer(&mut self, method: &str, path: &[&str], body: &[u8]) -> Option<Answer> {
        let no_subject = || error(40401, "Subject not found");
        Some(match (method, path) {
            ("GET", ["subjects"]) => (200, json!(Vec::from_iter(self.subjects.keys()))),
            ("GET", ["schemas", "ids", id]) => match self.schema(id.parse().ok()?) {
                Some(schema) => (200, json!({ "schema": schema.text, "schemaType": schema.kind })),
                None => error(40403, "Schema not found"),
            },
            ("POST", ["subjects", subject, "versions"]) => {
                (200, json!({ "id": self.register(subject, RegisteredSchema::from_body(body)?) }))
            }
            (_, ["subjects", subject, ..]) if !self.subjects.contains_key(*subject) => no_subject(),
            ("POST", ["subjects", subject]) => {
                let id = self.id_of(&RegisteredSchema::from_body(body)?);
                let index = self.subjects[*subject].iter().position(|known| Some(*known) == id);
                self.version(subject, index).unwrap_or(error(40403, "Schema not found"))
            }
            ("GET", ["subjects", subject, "versions"]) => {
                (200, json!(Vec::from_iter(1..=self.subjects[*subject].len())))
            }
            ("GET", ["subjects", subject, "versions", version]) => {
                let number = match *version {
                    "latest" | "-1" => self.subjects[*subject].len(),
                    number => number.parse().ok()?,
                };
                self.version(subject, number.checked_sub(1))
                    .unwrap_or(error(40402, "Version not found"))
            }
            _ => return None,
        })
    }

    /// Describes the version of a subject at a zero-based index, if it exists.
    fn version(&self, subject: &str, index: Option<usize>) -> Option<Answer> {
        let id = *self.subjects[subject].get(index?)?;
        let RegisteredSchema { kind, text } = self.schema(id)?;
        let version = index? + 1;
        let body = json!({
            "subject": subject, "id": id, "version": version, "schema": text, "schemaType": kind
        });
        Some((200, body))
    }
}
