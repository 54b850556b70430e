//! Replays traces of Apache Kafka, which consist of producer, consumer and admin operations.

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
    if steps.iter().any(|step| step["do"] == "share_join") {
        return Outcome::NotRun("share groups");
    }
    let recorded = case["output"].as_array().map_or(&[][..], Vec::as_slice);
    let rows = Replayer::new(case).and_then(|play| play.run_all(steps));
    match rows.map(|rows| first_difference(steps, recorded, &rows)) {
        Ok(None) => Outcome::Equal,
        Ok(Some(difference)) => Outcome::Differs(difference),
        Err(unknown) => Outcome::Differs(format!("  {unknown}")),
    }
}
