//! Restores changed scripts from the state of old ones, and compares rejections and rows with
//! Flink's.
//!
//! The recorded `operators` are not read. The `effect` of a case is used only to check our
//! findings.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value as Json;
use stormglass_api::component::Record;
use stormglass_api::value::Value;
use stormglass_flink::upgrade::{
    RefusalPhase, SinkChanges, UpgradeInput, UpgradeObstacle, UpgradeOptions, upgrade,
};
use stormglass_flink_rules::options::FlinkOptions;
use stormglass_sim::time::{Instant, Span};
use stormglass_sql_plan::{Script, timestamp_millis, timestamp_text};

use super::jobs::list;
use crate::Outcome;

fn text(json: &Json) -> String {
    json.as_str().map_or_else(|| json.to_string(), String::from)
}

fn parse(job: &Json) -> Script {
    let settings = job["settings"].as_object().into_iter().flatten();
    let settings = settings.map(|(key, value)| format!("SET '{key}' = '{}'", text(value)));
    // The recorder's source has positional values, and emits only inserts even with a primary key.
    let statements = list(&job["script"]).iter().map(text).map(|statement| {
        let connector =
            if statement.contains("PRIMARY KEY") { "'changelog-mode' = 'insert'" } else { LOG };
        statement
            .replace(LOG, &format!("{connector}, 'format' = 'csv', 'csv.null-literal' = 'null'"))
    });
    let script = settings.chain(statements).collect::<Vec<_>>().join(";\n");
    Script::parse(&script, &FlinkOptions::default().for_script())
        .unwrap_or_else(|all| panic!("{all:?}"))
}

const LOG: &str = "'connector' = 'log'";

/// Returns the records of a job's inputs, as rows of the first script that reads their table.
fn records(job: &Json, scripts: [&Script; 2]) -> Vec<(String, Record)> {
    let record = |row: &Json| {
        let table = scripts
            .iter()
            .flat_map(|script| script.sources())
            .find(|source| row[0] == source.name)?;
        let columns = table.columns.iter().filter(|column| column.is_written());
        let values =
            list(row)[1..].iter().zip(columns).map(|(value, column)| match value.as_i64() {
                Some(time) if column.ty.to_string().starts_with("TIMESTAMP") => {
                    timestamp_text(time)
                }
                _ => text(value),
            });
        Some((
            table.place.clone(),
            Record::new(Instant::ZERO, values.collect::<Vec<_>>().join(",")),
        ))
    };
    list(&job["inputs"]).iter().filter_map(record).collect()
}

/// Describes the difference between our changes and those of Flink, sink by sink.
fn difference(got: &SinkChanges, recorded: [&Json; 2], is_ordered: bool) -> Option<String> {
    recorded[0].as_array()?;
    let plain = |text: String| match text.parse::<f64>() {
        Ok(number) => number.to_string(),
        Err(_) => timestamp_millis(&text).map_or(text, |time| time.to_string()),
    };
    let value = |json: &Value| plain(json.as_str().map_or_else(|| json.to_string(), String::from));
    let mut sinks = BTreeMap::<String, [Vec<Vec<String>>; 2]>::new();
    for (sink, rows) in got {
        sinks.entry(sink.clone()).or_default()[0]
            .extend(rows.iter().map(|row| row.iter().map(value).collect()));
    }
    for row in recorded.into_iter().flat_map(list) {
        sinks.entry(text(&row[0])).or_default()[1]
            .push(list(row)[1..].iter().map(text).map(plain).collect());
    }
    sinks.values_mut().flatten().filter(|_| !is_ordered).for_each(|rows| rows.sort());
    let (sink, [got, recorded]) = sinks.iter().find(|(_, [got, recorded])| got != recorded)?;
    Some(format!("  {sink}\n    got      {got:?}\n    recorded {recorded:?}"))
}

pub(crate) fn run(case: &Json) -> Outcome {
    let (before, after) = (&case["before"], &case["after"]);
    if before["script"].is_null() {
        return Outcome::NotRun("upgrades of DataStream jobs");
    }
    if [before, after].iter().any(|job| job["script"].to_string().contains(" PLAN ")) {
        return Outcome::NotRun("compiled plans");
    }
    let (old, new) = (parse(before), parse(after));
    let (first, second) = (records(before, [&old, &new]), records(after, [&new, &old]));
    let input = UpgradeInput {
        sampled: Default::default(),
        stop: first.len(),
        records: [first, second].concat(),
        epoch: stormglass_sql_plan::SCRIPT_EPOCH,
    };
    let options = UpgradeOptions {
        pause: Span::millis(after["pause_ms"].as_u64().unwrap_or(0)),
        drains: case["stop"]["drain"] == true,
        is_native: case["stop"]["format"] == "native",
        ignores_unclaimed: false,
    };
    let findings = match upgrade([&old, &new], &input, options, None) {
        Ok(findings) => findings,
        Err(UpgradeObstacle::Uids) => return Outcome::NotRun("generated uids"),
        Err(other) => return Outcome::Differs(format!("  {other:?}")),
    };
    let start = &findings.attempts[0];
    let differs = |what: String| {
        let (states, chains, errors) = (&start.states, &findings.chains, &findings.input_errors);
        Outcome::Differs(format!("{what}\n  {states:?}\n  {chains:?}\n  {errors:?}"))
    };
    if let Some(violation) = findings.violation.as_ref().or(start.violation.as_ref()) {
        return differs(format!("  {violation}"));
    }
    let (phase, recorded) = (start.refusal().map(RefusalPhase::name), &case["refusal"]["phase"]);
    if phase != recorded.as_str() {
        return differs(format!("  refusal: got {phase:?}, recorded {recorded}"));
    }
    // The order is undefined between subtasks, between the keys of a mini-batch, and on a real
    // broker.
    let is_ordered = |script: &Script| {
        script.settings().parallelism.unwrap_or(1) == 1
            && script.settings().mini_batch().is_none()
            && script.sources().iter().all(|source| !source.place.starts_with("kafka:"))
    };
    let ends = |job: &'_ Json| [job["outputs"].clone(), job["outputs_at_end"].clone()];
    let outputs = start.outputs.clone().unwrap_or_default();
    let mut compared =
        vec![(&findings.before, [before, &case["stop"]].map(|step| step["outputs"].clone()), &old)];
    if phase.is_none() {
        compared.push((&outputs, ends(after), &new));
        compared.push((&findings.uninterrupted, ends(&case["uninterrupted"]), &new));
    }
    for (got, recorded, script) in compared {
        if let Some(first) = difference(got, recorded.each_ref(), is_ordered(script)) {
            return differs(first);
        }
    }
    let found: BTreeSet<&str> = start.effects().map(|effect| effect.name()).collect();
    let is_reported = |effect: &Json| match text(effect).as_str() {
        "kept" => !start.effects().any(|effect| effect.is_harmful()),
        name @ ("lost" | "doubled" | "mixed" | "replayed" | "expired" | "split") => {
            found.contains(name)
        }
        _ => true,
    };
    match list(&case["effect"]).iter().all(is_reported) {
        true => Outcome::Equal,
        false => differs(format!("  effects: got {found:?}, expected {}", case["effect"])),
    }
}
