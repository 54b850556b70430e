//! The header of a case file.
//!
//! A case file of any kind of job is one JSON object. Its first keys are the header: the version of
//! the format, the kind, and the result that the run had. All other keys are the input of the run,
//! such as its seed and its faults, and belong to the kind.

use serde_json::{Map, Value};

/// Version of the format that this program reads and writes.
const VERSION: u64 = 1;
/// Name and version of the program, as files record them.
pub const PROGRAM: &str = concat!("stormglass ", env!("CARGO_PKG_VERSION"));

/// The result that a run had when its case was saved.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CaseHeader {
    /// The kind of job, such as `sql` or `protocol`.
    pub kind: String,
    /// The program that wrote the case; for information only.
    pub program: String,
    pub digest: String,
    /// Name of the verdict.
    pub verdict: String,
    /// The invariant that broke first, if one did.
    pub invariant: Option<String>,
}

impl CaseHeader {
    pub fn new(kind: &str, digest: String, verdict: &str, invariant: Option<&str>) -> CaseHeader {
        let (verdict, invariant) = (verdict.to_string(), invariant.map(String::from));
        CaseHeader { kind: kind.into(), program: PROGRAM.to_string(), digest, verdict, invariant }
    }

    /// Returns the text of a case file. `input` is an indented JSON object with at least one key.
    pub fn to_json(&self, input: &str) -> String {
        let CaseHeader { kind, program, digest, verdict, invariant } = self;
        let keys = [("kind", kind), ("program", program), ("digest", digest), ("verdict", verdict)];
        let keys = keys.into_iter().chain(invariant.iter().map(|name| ("law", name)));
        let lines: String =
            keys.map(|(key, text)| format!("\n  \"{key}\": {},", Value::from(&**text))).collect();
        let after_brace = &input.trim_end()[1..];
        format!("{{\n  \"version\": {VERSION},{lines}{after_brace}\n")
    }

    /// Reads a case file, and returns its header and the keys of its input.
    ///
    /// # Errors
    /// If the text is no case, or has another version.
    pub fn from_json(text: &str) -> Result<(CaseHeader, Map<String, Value>), String> {
        let mut keys: Map<String, Value> =
            serde_json::from_str(text).map_err(|error| format!("this is not a case: {error}"))?;
        match keys.remove("version") {
            Some(version) if version == VERSION => {}
            Some(version) => {
                return Err(format!(
                    "the case has version {version}, this program reads {VERSION}\nhelp: run its \
                     seed again to write a case of this version"
                ));
            }
            None => return Err("this is not a case: it has no `version`".to_string()),
        }
        // Cases from before the key `kind` have one of these keys, or are of a scenario.
        let older_kind = ["protocol", "finding"].into_iter().find(|key| keys.contains_key(*key));
        let mut optional = |key: &str| {
            let value = keys.remove(key).unwrap_or_default();
            serde_json::from_value::<Option<String>>(value)
                .map_err(|error| format!("`{key}`: {error}"))
        };
        let kind = optional("kind")?.unwrap_or(older_kind.unwrap_or("scenario").into());
        let invariant = optional("law")?;
        let mut text = |key| optional(key)?.ok_or(format!("`{key}` is missing"));
        let (program, digest, verdict) = (text("program")?, text("digest")?, text("verdict")?);
        Ok((CaseHeader { kind, program, digest, verdict, invariant }, keys))
    }
}
