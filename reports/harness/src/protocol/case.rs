//! The case file format for protocols: JSON that can be edited by hand.

use serde_json::json;
use stormglass_runner::case::ProtocolCase;
use stormglass_runner::case_header::CaseHeader;
use stormglass_runner::fault::ProtocolFault;
use stormglass_runner::outcome::ProtocolOutcome;

use crate::case_file::{BUILD, CaseFile};

pub(super) const KIND: &str = "protocol";

/// A case, with the result that it had when it was saved.
#[derive(Clone, Debug)]
pub(super) struct SavedCase {
    pub(super) protocol: String,
    pub(super) case: ProtocolCase,
    pub(super) header: CaseHeader,
}

pub(super) fn to_json(protocol: &str, outcome: &ProtocolOutcome) -> String {
    let case = &outcome.case;
    let input = json!({
        "protocol": protocol,
        "seed": case.seed,
        "fork": case.fork,
        "settings": case.settings,
        "bugs": case.bugs,
        "faults": Vec::from_iter(case.plan().iter().map(ToString::to_string)),
    });
    header(outcome).to_json(&format!("{input:#}"))
}

pub(super) fn header(outcome: &ProtocolOutcome) -> CaseHeader {
    let header = CaseHeader::new(KIND, outcome.digest.to_string(), outcome.verdict().name(), None);
    CaseHeader { program: BUILD.clone(), ..header.with_signature(outcome.signature()) }
}

/// Parses a case file. Written by hand, because a derive macro would make the first build of a test
/// 10% slower.
///
/// # Errors
/// If a key is missing, unknown or invalid.
pub(super) fn parse(file: &CaseFile) -> Result<SavedCase, String> {
    let (header, mut keys) = (file.header.clone(), file.keys.clone());
    keys.remove("description");
    if header.kind != KIND {
        return Err("this is a case of a streaming job; run it with `stormglass`".to_string());
    }
    macro_rules! take {
        ($key:literal) => {
            serde_json::from_value(keys.remove($key).ok_or(concat!("`", $key, "` is missing"))?)
                .map_err(|error| format!("`{}`: {error}", $key))?
        };
    }
    let (protocol, faults): (String, Vec<String>) = (take!("protocol"), take!("faults"));
    let faults =
        Some(faults.iter().map(|line| ProtocolFault::parse(line)).collect::<Result<_, _>>()?);
    let case = ProtocolCase {
        seed: take!("seed"),
        fork: take!("fork"),
        settings: take!("settings"),
        bugs: take!("bugs"),
        faults,
    };
    let saved = SavedCase { protocol, case, header };
    keys.keys().next().map_or(Ok(saved), |key| Err(format!("unknown key `{key}`; remove it")))
}
