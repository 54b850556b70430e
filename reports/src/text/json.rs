//! Verdicts as JSON: typed fields, named as in the exports, along with the readable messages.

use serde::Serialize;
use serde_json::{Map, Value, json};
use stormglass_format::scenario::Scenario;
use stormglass_runner::difference::with_copies;
use stormglass_scenarios::outcome::{RunOutcome, Why};
use stormglass_verdict::checks::{CheckFacts, Warning};
use stormglass_verdict::excuse::Excused;
use stormglass_verdict::finding::{Finding, Violation, Witness};

use crate::text::facts;
use crate::text::words::Names;

/// JSON form of a run's outcome and verdict.
#[derive(Debug, Serialize)]
pub struct OutcomeJson<'a> {
    /// Verdict, with the violations or the reason why the run is inconclusive.
    verdict: Value,
    /// Checks that ran, and skipped checks with their reasons.
    checks: Vec<Value>,
    warnings: Vec<Value>,
    /// The violations that do not fail the run, each with its excuse.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    excused: Vec<Value>,
    /// Tables, settings, stubs and other notes on the script, if the scenario has one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    script: Vec<Value>,
    /// Component that limits the throughput, if any is saturated.
    #[serde(skip_serializing_if = "Option::is_none")]
    bottleneck: Option<Value>,
    #[serde(flatten)]
    outcome: &'a RunOutcome,
}

impl<'a> OutcomeJson<'a> {
    /// Creates the JSON form of an outcome. `names` formats its messages.
    pub fn new(outcome: &'a RunOutcome, names: &Names<'_>) -> Self {
        let bottleneck = outcome.bottleneck();
        let bottleneck = bottleneck
            .map(|facts| json!({ "component": facts.component, "busy_ppm": facts.busiest }));
        OutcomeJson {
            verdict: verdict(outcome, names),
            checks: outcome.checks.iter().map(|result| check(result, names)).collect(),
            warnings: outcome.warnings.iter().map(|found| warning(found, names)).collect(),
            excused: outcome.findings.excused.iter().map(|found| excused(found, names)).collect(),
            script: Vec::new(),
            bottleneck,
            outcome,
        }
    }

    /// Adds the notes on the script of a scenario.
    #[must_use]
    pub fn with_script(self, scenario: &Scenario) -> Self {
        let lines = crate::summary::script_notes::lines(scenario).into_iter();
        let script = lines.map(|(kind, text)| json!({ "kind": kind, "sentence": text })).collect();
        OutcomeJson { script, ..self }
    }
}

fn check(facts: &CheckFacts, names: &Names<'_>) -> Value {
    let mut value = json!({ "check": facts.check.name(), "ran": facts.skipped.is_none() });
    if let Some(subject) = &facts.subject {
        value["subject"] = json!(subject);
    }
    if let Some(why) = &facts.skipped {
        value["reason"] = json!(why.name());
        value["why"] = json!(names.skip_reason(why));
    }
    value
}

fn warning(warning: &Warning, names: &Names<'_>) -> Value {
    json!({ "warning": warning.name(), "sentence": names.warning(warning) })
}

fn excused(excused: &Excused, names: &Names<'_>) -> Value {
    json!({
        "excuse": excused.excuse.name,
        "effect": excused.excuse.effect.name(),
        "times": excused.times,
        "violation": violation(&excused.violation, names),
    })
}

fn verdict(outcome: &RunOutcome, names: &Names<'_>) -> Value {
    let mut value = json!({ "verdict": outcome.verdict });
    if outcome.verdict.is_failure() {
        value["violations"] =
            outcome.violations().iter().map(|found| violation(found, names)).collect();
    }
    let Some(reason) = outcome.inconclusive_reason() else { return value };
    value["cause"] = json!(reason.cause);
    value["reason"] = json!(reason.why.name());
    value["why"] = json!(names.inconclusive_reason(reason));
    value["proofs"] = json!(reason.proofs);
    if let (Why::JobFailed { failures, strategy, last }, None) = (&reason.why, &reason.job) {
        value["restart_strategy"] = json!(strategy);
        value["failures"] = json!(failures);
        value["last_failure"] = witness_json(last, names);
    }
    value
}

/// Converts a violation to JSON: its invariant, subject, message, time and evidence.
pub fn violation(violation: &Violation, names: &Names<'_>) -> Value {
    let events: Vec<Value> =
        violation.events.iter().map(|witness| witness_json(witness, names)).collect();
    let finding = match &violation.finding {
        Finding::Raft { what, .. } => what.name(),
        Finding::Cluster { what, .. } => what.name(),
        finding => finding.name(),
    };
    let mut value = json!({
        "invariant": violation.invariant(),
        "subject": violation.subject.to_string(),
        "finding": finding,
        "sentence": names.finding(&violation.finding),
        "at_ns": violation.at.nanos(),
        "events": events,
    });
    if let Finding::RowsDiffer { difference, .. } = &violation.finding {
        let rows = |list: &[String]| -> Value {
            let row = |text: &str| serde_json::from_str::<Value>(text).unwrap_or_default();
            with_copies(list)
                .map(|(text, times)| json!({ "row": row(text), "times": times }))
                .collect()
        };
        value["missing"] = rows(&difference.missing);
        value["unexpected"] = rows(&difference.unexpected);
        value["repeated"] = rows(&difference.repeated);
    }
    value
}

fn witness_json(witness: &Witness, names: &Names<'_>) -> Value {
    let mut object = Map::new();
    object.insert("at_ns".to_string(), witness.at.nanos().into());
    object.insert("node".to_string(), names.node(witness.node).into());
    object.insert("what".to_string(), facts::name(&witness.observation).into());
    for (name, value) in facts::facts(&witness.observation, names) {
        object.insert(name.to_string(), value);
    }
    Value::Object(object)
}
