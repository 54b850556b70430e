//! Replays traces of Apache Kafka, which consist of producer, consumer and admin operations.

use serde_json::Value;
use stormglass_api::planted::BugSwitches;
use stormglass_connectors::kafka::bugs::SEGMENT_EXPIRES_EARLY;
use stormglass_scenarios::run::Setup;
use stormglass_tests::runs::{scenario, setup};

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
    run_with(case, BugSwitches::NONE)
}

fn run_with(case: &Value, planted: BugSwitches) -> Outcome {
    let steps = case["input"].as_array().map_or(&[][..], Vec::as_slice);
    if steps.iter().any(|step| step["do"] == "share_join") {
        return Outcome::NotRun("share groups");
    }
    let recorded = case["output"].as_array().map_or(&[][..], Vec::as_slice);
    let rows = Replayer::new(case).and_then(|mut play| {
        play.topics.planted = planted;
        play.run_all(steps)
    });
    match rows.map(|rows| first_difference(steps, recorded, &rows)) {
        Ok(None) => Outcome::Equal,
        Ok(Some(difference)) => Outcome::Differs(difference),
        Err(unknown) => Outcome::Differs(format!("  {unknown}")),
    }
}

/// Simulated brokers run the same model that is compared with the recordings.
#[test]
fn a_bug_in_the_model_fails_a_recorded_case_and_a_run() {
    let file = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/kafka/retention.json");
    let planted = || BugSwitches::new([SEGMENT_EXPIRES_EARLY]);
    let differs = |case: &Value| matches!(run_with(case, planted()), Outcome::Differs(_));
    assert!(crate::cases(&file).iter().any(differs));

    let outage = "fault=[{ at = '30%', crash = { who = 'broker', down = '6s' } }]";
    let settings = ["input.rate=100/s", "input.words.count=800", "input.retention=3s", outage];
    let clean = setup(&scenario("word-count", &settings), 0);
    let planted = Setup { bugs: vec![SEGMENT_EXPIRES_EARLY], ..clean.clone() };
    assert_eq!(clean.run().violations(), []);
    assert_eq!(planted.run().violations()[0].finding.name(), "dropped-early");
}
