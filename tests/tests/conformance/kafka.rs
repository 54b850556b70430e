//! Replays traces of Apache Kafka, which consist of producer, consumer and admin operations.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::{Outcome, first_difference};

mod clients;
mod replay;
mod step;

use replay::Replayer;

/// Whether a case was recorded from Kafka's broker, and not from Kafka Streams.
pub(crate) fn handles_case(folder: &str, system: &str) -> bool {
    let version = system.strip_prefix("Apache Kafka ").unwrap_or_default();
    folder == "kafka" || version.starts_with(|letter: char| letter.is_ascii_digit())
}

pub(crate) fn run(case: &Value) -> Outcome {
    let steps = case["input"].as_array().map_or(&[][..], Vec::as_slice);
    if let Some(reason) = out_of_scope(case, steps) {
        return Outcome::NotRun(reason);
    }
    let recorded = case["output"].as_array().map_or(&[][..], Vec::as_slice);
    let rows = Replayer::new(case).and_then(|play| play.run_all(steps));
    match rows.map(|rows| first_difference(steps, recorded, &rows)) {
        Ok(None) => Outcome::Equal,
        Ok(Some(difference)) => Outcome::Differs(difference),
        Err(unknown) => Outcome::Differs(format!("  {unknown}")),
    }
}

/// Returns the reason to skip a case, if any. Share groups are not modelled, and partition
/// assignment within a group only as far as offset commits need it.
fn out_of_scope(case: &Value, steps: &[Value]) -> Option<&'static str> {
    const GROUPS: &str = "how members of a group share out partitions";
    let mut members = BTreeSet::new();
    let (mut has_several, mut uses_offsets) = (false, false);
    for step in steps {
        let action = step["do"].as_str().unwrap_or_default();
        match action {
            "acknowledge" => return Some("share groups"),
            _ if action.starts_with("share_") => return Some("share groups"),
            "die" | "vanish" | "stall" | "go_on" | "settle" => return Some(GROUPS),
            "join" => {
                let special = ["instance", "assignor", "session", "max_poll_interval"];
                if special.iter().any(|field| step.get(field).is_some()) {
                    return Some(GROUPS);
                }
                members.insert(step["member"].as_str());
                has_several |= members.len() > 1;
            }
            "leave" => {
                members.remove(&step["member"].as_str());
            }
            "committed" | "send_offsets" => uses_offsets = true,
            _ => {}
        }
    }
    let events = case["parameters"]["events"] == true;
    (events || has_several && !uses_offsets).then_some(GROUPS)
}
