//! Compares windows and timers with Kafka Streams: the results and the dropped records.
//!
//! The engine provides windows, keyed state, timers and event time. Commits and restarts are not
//! compared: `recovery = "changelog"` restores event time, and Kafka Streams does not.

use serde_json::{Value as Json, json};
use stormglass_api::value::Value;

use crate::{Outcome, first_difference};

mod operators;

use operators::{Operator, operators};

/// Whether a case was recorded from Kafka Streams.
pub(crate) fn handles_case(folder: &str, system: &str) -> bool {
    folder == "kafka-streams" || system.starts_with("Apache Kafka Streams ")
}

pub(crate) fn run(case: &Json) -> Outcome {
    let steps = case["input"].as_array().map_or(&[][..], Vec::as_slice);
    if steps.iter().any(|step| step.get("event").is_some()) {
        return Outcome::NotRun("commits and restarts of Kafka Streams");
    }
    let Some(operators) = operators(&case["parameters"]) else {
        return Outcome::NotRun("joins, caches and other operators of Kafka Streams");
    };
    let (mut rows, dropped) = match replay(steps, operators) {
        Ok(results) => results,
        Err(error) => return Outcome::Differs(format!("  {error}")),
    };
    let Some(first) = difference(case, &rows, &dropped) else { return Outcome::Equal };
    rows.retain(|row| row["window"][0].as_i64().unwrap_or_default() >= 0);
    match difference(case, &rows, &dropped) {
        Some(_) => Outcome::Differs(first),
        None => Outcome::DiffersByDesign(
            "windows begin at all multiples of their advance, also before 1970",
        ),
    }
}

fn difference(case: &Json, rows: &[Json], dropped: &[usize]) -> Option<String> {
    // Windows that close together are ordered by key in Kafka Streams and by key hash here.
    let sorted = |rows: &[Json]| {
        let mut rows = rows.to_vec();
        if case["parameters"].get("window").is_some() {
            rows.sort_by_key(|row| {
                (row["after"].as_u64(), row["window"][1].as_u64(), row["key"].to_string())
            });
        }
        rows
    };
    let list = |name: &str| case[name].as_array().map_or(&[][..], Vec::as_slice);
    let different = first_difference(list("input"), &sorted(list("output")), &sorted(rows));
    // Kafka Streams also counts records that are late for some of their windows only.
    let has_output = |step: &&Json| list("output").iter().any(|row| row["after"] == **step);
    let recorded: Json = list("dropped").iter().filter(|step| !has_output(step)).cloned().collect();
    let describe_drops = || format!("  dropped\n    recorded {recorded}\n    got      {dropped:?}");
    different.or_else(|| (recorded != json!(dropped)).then(describe_drops))
}

/// Passes the record of each step through all operators. Returns the rows of the results, and the
/// steps whose records were dropped.
fn replay(steps: &[Json], mut operators: Vec<Operator>) -> Result<(Vec<Json>, Vec<usize>), String> {
    let (mut rows, mut dropped) = (Vec::new(), Vec::new());
    for (number, step) in steps.iter().enumerate() {
        // None of these operators uses the wall clock.
        if step.get("advance_wall_clock_ms").is_some() {
            continue;
        }
        let time = step["timestamp"].as_i64().ok_or_else(|| format!("unknown step {step}"))?;
        let value = match &step["value"] {
            Json::Null => Value::Null,
            Json::String(text) => Value::from(text.as_str()),
            number => Value::Int(number.as_i64().unwrap_or_default()),
        };
        let Some(key) = step["key"].as_str() else {
            dropped.push(number);
            continue;
        };
        let mut tuples = vec![(Value::from(key), time, value)];
        for operator in &mut operators {
            for tuple in std::mem::take(&mut tuples) {
                match operator.process(tuple)? {
                    Some(results) => tuples.extend(results),
                    None => dropped.push(number),
                }
            }
        }
        for mut row in tuples.iter().map(operators::row) {
            row["after"] = json!(number);
            rows.push(row);
        }
    }
    Ok((rows, dropped))
}
