//! Stubs for HTTP/1.1 services. Each answers by method and path, and records the requests that have
//! an effect.
//!
//! As in RFC 9110, `GET`, `HEAD` and `OPTIONS` have none, and a repeated `PUT` or `DELETE` has no
//! further one. Neither has a request that repeats an idempotency key.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use self::request::Request;
use crate::service::{CallKind, Decision, Service, ServiceEvent, StoredRow};

mod request;
#[cfg(test)]
mod tests;

/// The stub for one address.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Stub {
    /// `HOST:PORT`.
    pub address: String,
    /// By `METHOD /PATH`, in which `*` stands for any text. The longest match applies. Without any,
    /// each request gets the default answer.
    pub answers: BTreeMap<String, Answer>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Answer {
    pub status: u16,
    /// A string is sent as text, and any other value as JSON.
    pub body: Value,
    pub headers: BTreeMap<String, String>,
}

impl Default for Answer {
    fn default() -> Self {
        Answer { status: 200, body: json!({}), headers: BTreeMap::new() }
    }
}

impl Answer {
    /// Returns the answer to a call that fails.
    pub fn unavailable() -> Answer {
        Answer { status: 503, body: "unavailable".into(), ..Answer::default() }
    }

    /// Returns the text of the answer in HTTP/1.1. That to `HEAD` has no body.
    pub fn encode(&self, has_body: bool) -> String {
        let (kind, mut body) = match &self.body {
            Value::String(text) => ("text/plain", text.clone()),
            json => ("application/json", json.to_string()),
        };
        if [204, 304].contains(&self.status) {
            body.clear();
        }
        let mut headers = BTreeMap::from([("content-type".to_string(), kind.to_string())]);
        headers.extend(self.headers.iter().map(|(name, text)| (name.to_lowercase(), text.clone())));
        headers.insert("content-length".into(), body.len().to_string());
        let head =
            String::from_iter(headers.iter().map(|(name, text)| format!("{name}: {text}\r\n")));
        format!("HTTP/1.1 {} \r\n{head}\r\n{}", self.status, if has_body { &body } else { "" })
    }
}

/// Whether a text matches a pattern in which `*` stands for any text.
fn matches(pattern: &str, text: &str) -> bool {
    let Some((head, tail)) = pattern.split_once('*') else { return pattern == text };
    let Some(rest) = text.strip_prefix(head) else { return false };
    (0..=rest.len()).filter_map(|start| rest.get(start..)).any(|rest| matches(tail, rest))
}

impl Stub {
    /// Creates a stub with the answers in a JSON file, or without any.
    ///
    /// # Errors
    /// If the file cannot be read or has no valid answers, with its name and the remedy.
    pub fn read(address: &str, file: Option<&Path>) -> Result<Stub, String> {
        let mut stub = Stub { address: address.into(), answers: BTreeMap::new() };
        let Some(file) = file else { return Ok(stub) };
        let help = r#"help: write answers such as {"GET /users/*": {"status": 200, "body": {}}}"#;
        let invalid = |problem: String| format!("{}: {problem}\n{help}", file.display());
        let bytes = fs::read(file).map_err(|error| invalid(error.to_string()))?;
        let text = stormglass_text::decode(&bytes).map_err(|error| invalid(error.to_string()))?;
        stub.answers = serde_json::from_str(&text).map_err(|error| invalid(error.to_string()))?;
        for (pattern, Answer { status, .. }) in &stub.answers {
            if !pattern.contains(" /") {
                return Err(invalid(format!("`{pattern}` is not a method and a path")));
            } else if !(200..600).contains(status) {
                return Err(invalid(format!("the status {status} is not in 200..=599")));
            }
        }
        Ok(stub)
    }

    /// Returns the name of its sink: `http/` and the host, with the port if another of the `stubs`
    /// shares that.
    pub fn name(&self, stubs: &[Stub]) -> String {
        let host = |stub: &Stub| stub.address.rsplit_once(':').map(|(host, _)| host.to_string());
        match stubs.iter().filter(|other| host(other) == host(self)).count() {
            1 => format!("http/{}", host(self).unwrap_or_default()),
            _ => format!("http/{}", self.address.replace(':', "-")),
        }
    }

    fn answer(&self, request: &Request) -> Result<Answer, String> {
        let (method, path) = (&request.method, &request.path);
        let texts = [path, path.split('?').next().unwrap_or_default()];
        let applies = |pattern: &&String| {
            texts.iter().any(|path| matches(pattern, &format!("{method} {path}")))
        };
        match self.answers.keys().filter(applies).max_by_key(|pattern| pattern.len()) {
            Some(pattern) => Ok(self.answers[pattern].clone()),
            None if self.answers.is_empty() => Ok(Answer::default()),
            None => Err(format!(
                "the stub for {} has no answer to `{method} {path}`; add one to its file",
                self.address
            )),
        }
    }
}

#[derive(Debug, Default)]
struct Connection {
    address: String,
    input: Vec<u8>,
    /// The call that waits for a decision, with the index of its stub and its answer.
    call: Option<(Request, usize, Answer)>,
    has_left: bool,
}

/// All stubs of one run.
#[derive(Debug, Default)]
pub struct HttpStubs {
    stubs: Vec<Stub>,
    /// The name of a header, or else of a field of a JSON body.
    idempotency_key: Option<String>,
    connections: BTreeMap<u64, Connection>,
    events: VecDeque<(u64, ServiceEvent)>,
    rows: BTreeMap<String, Vec<StoredRow>>,
    /// The stub, the path and the idempotency key of each effect.
    keys: BTreeSet<(usize, String, String)>,
    /// The method and the items of the last effect on each path of each stub.
    last_effects: BTreeMap<(usize, String), (String, Vec<Value>)>,
    effects: u64,
}

impl HttpStubs {
    pub fn new(stubs: Vec<Stub>, idempotency_key: Option<String>) -> HttpStubs {
        HttpStubs { stubs, idempotency_key, ..HttpStubs::default() }
    }

    /// Records a request that another server has answered with success.
    ///
    /// # Errors
    /// If `bytes` are not one HTTP/1.1 request, with the predicate of a sentence about it.
    pub fn replay(&mut self, stub: usize, mut bytes: Vec<u8>) -> Result<(), String> {
        let request = Request::take(&mut bytes)?.ok_or("is incomplete")?;
        self.record(&request, stub);
        Ok(())
    }

    /// Begins the next request of a connection, if it is complete.
    fn begin(&mut self, id: u64) -> Result<Option<ServiceEvent>, String> {
        let connection = self.connections.get_mut(&id).expect("it is listed");
        let request = Request::take(&mut connection.input)
            .map_err(|problem| format!("a request to {} {problem}", connection.address))?;
        let Some(request) = request else {
            return Ok(Request::continuation(&mut connection.input).map(ServiceEvent::Answer));
        };
        let address = request.proxied.as_ref().unwrap_or(&connection.address).clone();
        let Some(index) = self.stubs.iter().position(|stub| stub.address == address) else {
            return Ok(Some(ServiceEvent::Unserved { address, protocol: "HTTP" }));
        };
        let answer = self.stubs[index].answer(&request)?;
        connection.call = Some((request, index, answer));
        Ok(Some(ServiceEvent::Call {
            system: self.stubs[index].name(&self.stubs),
            kind: CallKind::Http,
        }))
    }

    /// Records a request, unless it has no effect.
    fn record(&mut self, request: &Request, stub: usize) -> Option<ServiceEvent> {
        let (method, path, items) = (&request.method, &request.path, request.items());
        if ["GET", "HEAD", "OPTIONS"].contains(&method.as_str()) {
            return None;
        }
        let effect = (method.clone(), items.clone());
        let is_repeated =
            self.last_effects.insert((stub, path.clone()), effect.clone()) == Some(effect);
        let name = self.idempotency_key.as_deref();
        let mut is_new = |key: &Value| self.keys.insert((stub, path.clone(), key.to_string()));
        // A header is the key of a whole batch, and a field that of one item.
        let of_header = name.and_then(|name| request.header(name)).map(Value::from);
        if is_repeated && ["PUT", "DELETE"].contains(&method.as_str())
            || !of_header.iter().all(&mut is_new)
        {
            return None;
        }
        let (system, mut rows) = (self.stubs[stub].name(&self.stubs), Vec::new());
        for item in items {
            let field = name.and_then(|name| item.pointer(&format!("/{}", name.replace('.', "/"))));
            if of_header.is_some() || field.is_none_or(&mut is_new) {
                let key = of_header.as_ref().or(field).cloned().unwrap_or_default();
                let value = json!({ "method": method, "path": path, "body": item });
                rows.push(StoredRow { key, value, effect: self.effects + 1 });
            }
        }
        if rows.is_empty() {
            return None;
        }
        self.effects += 1;
        self.rows.entry(system.clone()).or_default().extend(rows);
        Some(ServiceEvent::Effect { system, id: self.effects })
    }
}

impl Service for HttpStubs {
    fn open(&mut self, connection: u64, address: &str) {
        self.connections.entry(connection).or_default().address = address.into();
    }

    fn receive(&mut self, connection: u64, bytes: &[u8]) {
        if let Some(connection) = self.connections.get_mut(&connection) {
            connection.input.extend(bytes);
        }
    }

    fn close(&mut self, connection: u64) {
        if let Some(connection) = self.connections.get_mut(&connection) {
            connection.has_left = true;
        }
    }

    fn poll(&mut self, _: i64) -> Result<Option<(u64, ServiceEvent)>, String> {
        if let Some(event) = self.events.pop_front() {
            return Ok(Some(event));
        }
        let free = self.connections.iter().filter(|(_, connection)| connection.call.is_none());
        for id in Vec::from_iter(free.map(|(id, _)| *id)) {
            if let Some(event) = self.begin(id)? {
                return Ok(Some((id, event)));
            }
        }
        self.connections.retain(|_, connection| !connection.has_left || connection.call.is_some());
        Ok(None)
    }

    fn decide(&mut self, id: u64, decision: Decision) {
        let call = self.connections.get_mut(&id).and_then(|connection| connection.call.take());
        let Some((request, stub, mut answer)) = call else { return };
        if decision == Decision::Fail {
            answer = Answer::unavailable();
        } else if answer.status < 400 {
            let effect = self.record(&request, stub);
            self.events.extend(effect.map(|effect| (id, effect)));
        }
        let text = answer.encode(request.method != "HEAD");
        self.events.push_back((id, ServiceEvent::Answer(text.into())));
        if request.header("connection").is_some_and(|text| text.eq_ignore_ascii_case("close")) {
            self.events.push_back((id, ServiceEvent::Closed));
        }
    }

    fn begin_input(&mut self, _: bool) -> Result<(), String> {
        self.rows.clear();
        Ok(())
    }

    fn sinks(&mut self) -> Result<Option<BTreeMap<String, Vec<StoredRow>>>, String> {
        Ok(Some(self.rows.clone()))
    }
}
