//! The header that the case files of all job kinds share.
//!
//! A case file is one JSON object. Its first keys are the header: the format version, the job kind,
//! and the recorded result. All other keys are the input of the run, such as its seed and its
//! faults, and are specific to the job kind.

use serde_json::{Map, Value};

use crate::signature::Signature;
use crate::stored::{Format, VERSION_KEY, keys_of};

/// Name and version of Stormglass, as files record them.
pub const NAME_AND_VERSION: &str = concat!("stormglass ", env!("CARGO_PKG_VERSION"));

/// The keys that the commands add to a case of any kind: the reference to its job, and whether it
/// is pinned.
pub const COMMAND_KEYS: [&str; 2] = ["job", "pinned"];

/// The result that a run had when its case was saved.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CaseHeader {
    /// The kind of job, such as `sql` or `protocol`.
    pub kind: String,
    /// The Stormglass build that wrote the case; for information only.
    pub program: String,
    /// Digest of the run; empty if the job is not deterministic.
    pub digest: String,
    /// Name of the verdict.
    pub verdict: String,
    /// The invariant of the failure that the case is about, if any.
    pub invariant: Option<String>,
    /// The component of that failure's signature; `None` if it is empty or unknown.
    pub component: Option<String>,
}

impl CaseHeader {
    /// Creates a header for a run of this Stormglass version.
    pub fn new(kind: &str, digest: String, verdict: &str, invariant: Option<&str>) -> CaseHeader {
        let (verdict, invariant) = (verdict.to_string(), invariant.map(String::from));
        CaseHeader {
            kind: kind.into(),
            program: NAME_AND_VERSION.to_string(),
            digest,
            verdict,
            invariant,
            component: None,
        }
    }

    /// Returns the header with the invariant and the component of a failure.
    #[must_use]
    pub fn with_signature(mut self, signature: Option<Signature>) -> CaseHeader {
        if let Some(Signature { invariant, component }) = signature {
            self.invariant = Some(invariant);
            self.component = Some(component).filter(|component| !component.is_empty());
        }
        self
    }

    /// Returns the signature of the recorded failure; `None` if the header names no component.
    pub fn signature(&self) -> Option<Signature> {
        Some(Signature { invariant: self.invariant.clone()?, component: self.component.clone()? })
    }

    /// Returns the text of a case file. `input` is an indented JSON object with at least one key.
    pub fn to_json(&self, input: &str) -> String {
        let CaseHeader { kind, program, digest, verdict, invariant, component } = self;
        let keys = [("kind", kind), ("program", program), ("digest", digest), ("verdict", verdict)];
        let keys = keys.into_iter().chain(invariant.iter().map(|name| ("invariant", name)));
        let keys = keys.chain(component.iter().map(|name| ("component", name)));
        let lines: String =
            keys.map(|(key, text)| format!("\n  \"{key}\": {},", Value::from(&**text))).collect();
        let after_brace = &input.trim_end()[1..];
        let version = Format::Case.version();
        format!("{{\n  \"{VERSION_KEY}\": {version},{lines}{after_brace}\n")
    }

    /// Parses a case of today's version, and returns its header and the remaining keys.
    ///
    /// # Errors
    /// If the text is not a case file.
    pub fn from_json(text: &str) -> Result<(CaseHeader, Map<String, Value>), String> {
        let mut keys: Map<String, Value> =
            serde_json::from_str(text).map_err(|error| format!("this is not a case: {error}"))?;
        if !keys.contains_key("verdict") {
            return Err("this is not a case: it has no `verdict`".to_string());
        }
        keys.remove(VERSION_KEY);
        let mut optional = |key: &str| {
            let value = keys.remove(key).unwrap_or_default();
            serde_json::from_value::<Option<String>>(value)
                .map_err(|error| format!("`{key}`: {error}"))
        };
        let invariant = optional("invariant")?;
        let component = optional("component")?;
        let mut text = |key| optional(key)?.ok_or(format!("`{key}` is missing"));
        let kind = text("kind")?;
        let program = text("program")?;
        let digest = text("digest")?;
        let verdict = text("verdict")?;
        Ok((CaseHeader { kind, program, digest, verdict, invariant, component }, keys))
    }
}

/// Returns the `text` of a case file with one key set, and everything else unchanged.
pub fn with_key(text: &str, key: &str, value: &Value) -> String {
    let keys = keys_of(text);
    let Some(old) = keys.get(key).map(|old| old.get()) else {
        let body = text.trim_end().strip_suffix('}').unwrap_or_default().trim_end();
        return format!("{body},\n  \"{key}\": {value}\n}}\n");
    };
    // `old` borrows from `text`, so the difference of their addresses is its offset.
    let start = old.as_ptr().addr() - text.as_ptr().addr();
    [&text[..start], &value.to_string(), &text[start + old.len()..]].concat()
}
