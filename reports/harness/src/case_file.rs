//! A case of a protocol as a JSON file that people can edit.

use std::path::Path;

use serde_json::{Map, Value, json};
use stormglass_runner::case::ProtocolCase;
use stormglass_runner::fault::ProtocolFault;
use stormglass_runner::outcome::ProtocolOutcome;

use crate::output::{self, Unwritable, describe_io_error};

/// The end of the name of a case file.
pub const SUFFIX: &str = ".case.json";

/// A case, with the result that it had when it was saved.
#[derive(Clone, Debug)]
pub struct SavedCase {
    pub protocol: String,
    pub case: ProtocolCase,
    /// The name of the check that failed.
    pub breaks: Option<String>,
    pub digest: String,
}

/// Saves the case of a run, and creates its folder if necessary.
///
/// # Errors
/// If the file cannot be written.
pub fn write(path: &Path, protocol: &str, outcome: &ProtocolOutcome) -> Result<(), Unwritable> {
    let case = &outcome.case;
    let file = json!({
        "protocol": protocol,
        "seed": case.seed,
        "fork": case.fork,
        "settings": case.settings,
        "bugs": case.bugs,
        "faults": Vec::from_iter(case.plan().iter().map(ToString::to_string)),
        "breaks": outcome.failure.as_ref().map(|failure| failure.check),
        "digest": outcome.digest.to_string(),
    });
    path.parent()
        .map_or(Ok(()), std::fs::create_dir_all)
        .map_err(|error| Unwritable::new(path, &error))?;
    output::write(path, format!("{file:#}\n").as_bytes())
}

/// Reads a case.
///
/// # Errors
/// If the file cannot be read, or a key is missing, unknown or invalid.
pub fn read(path: &Path) -> Result<SavedCase, String> {
    let text = std::fs::read_to_string(path).map_err(|error| describe_io_error(&error));
    text.and_then(|text| parse(&text)).map_err(|problem| format!("{}: {problem}", path.display()))
}

/// Uses no derive macro, which would lengthen the first build of a test by a tenth.
fn parse(text: &str) -> Result<SavedCase, String> {
    let mut keys: Map<String, Value> =
        serde_json::from_str(text).map_err(|error| format!("not a case file: {error}"))?;
    macro_rules! take {
        ($key:literal) => {
            serde_json::from_value(keys.remove($key).ok_or(concat!("`", $key, "` is missing"))?)
                .map_err(|error| format!("`{}`: {error}", $key))?
        };
    }
    let (protocol, faults): (String, Vec<String>) = (take!("protocol"), take!("faults"));
    let faults =
        Some(faults.iter().map(|fault| ProtocolFault::parse(fault)).collect::<Result<_, _>>()?);
    let case = ProtocolCase {
        seed: take!("seed"),
        fork: take!("fork"),
        settings: take!("settings"),
        bugs: take!("bugs"),
        faults,
    };
    let saved = SavedCase { protocol, case, breaks: take!("breaks"), digest: take!("digest") };
    keys.keys().next().map_or(Ok(saved), |key| Err(format!("unknown key `{key}`; remove it")))
}
