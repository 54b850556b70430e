//! Verdicts as JSON: typed fields, named as in the exports, along with the readable messages.

use serde::Serialize;
use serde_json::{Value, json};
use stormglass_format::scenario::Scenario;
use stormglass_runner::difference::with_copies;
use stormglass_scenarios::outcome::{InconclusiveReason, RunFindings, RunOutcome, Why};
use stormglass_verdict::checks::{CheckFacts, Warning};
use stormglass_verdict::excuse::Excused;
use stormglass_verdict::finding::{Finding, Violation};

use crate::text::Wording;
use crate::text::words::Names;

/// JSON form of the decided findings of a run, for every kind of job.
#[derive(Debug, Serialize)]
pub(crate) struct FindingsJson {
    /// Verdict, with the violations or the reason why the run is inconclusive.
    verdict: Value,
    /// The violations that do not fail the run, each with its excuse.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    excused: Vec<Value>,
}

impl FindingsJson {
    pub(crate) fn new(findings: &RunFindings, wording: &dyn Wording) -> FindingsJson {
        let mut verdict = json!({ "verdict": findings.verdict() });
        if !findings.violations.is_empty() {
            let violations = findings.violations.iter().map(|found| violation(found, wording));
            verdict["violations"] = violations.collect();
        } else if let Some(reason) = findings.inconclusive_reasons.first() {
            add_reason(&mut verdict, reason, wording);
        }
        let excused = findings.excused.iter().map(|found| excused(found, wording)).collect();
        FindingsJson { verdict, excused }
    }
}

/// JSON form of a run's outcome and verdict.
#[derive(Debug, Serialize)]
pub struct OutcomeJson<'a> {
    #[serde(flatten)]
    findings: FindingsJson,
    /// Checks that ran, and skipped checks with their reasons.
    checks: Vec<Value>,
    warnings: Vec<Value>,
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
            findings: FindingsJson::new(&outcome.findings, names),
            checks: outcome.checks.iter().map(|result| check(result, names)).collect(),
            warnings: outcome.warnings.iter().map(|found| warning(found, names)).collect(),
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

fn excused(excused: &Excused, wording: &dyn Wording) -> Value {
    json!({
        "excuse": excused.excuse.name,
        "effect": excused.excuse.effect.name(),
        "times": excused.times,
        "violation": violation(&excused.violation, wording),
    })
}

fn add_reason(verdict: &mut Value, reason: &InconclusiveReason, wording: &dyn Wording) {
    let summary = wording.reason(reason);
    verdict["cause"] = json!(summary.cause);
    verdict["reason"] = json!(summary.reason);
    verdict["why"] = json!(summary.why);
    verdict["proofs"] = json!(reason.proofs);
    if let (Why::JobFailed { failures, strategy, last }, None) = (&reason.why, &reason.job) {
        verdict["restart_strategy"] = json!(strategy);
        verdict["failures"] = json!(failures);
        verdict["last_failure"] = wording.witness(last);
    }
}

/// Converts a violation to JSON: its invariant, subject, message, time and evidence.
pub fn violation(violation: &Violation, wording: &dyn Wording) -> Value {
    let events = Vec::from_iter(violation.events.iter().map(|witness| wording.witness(witness)));
    let finding = match &violation.finding {
        Finding::Raft { what, .. } => what.name(),
        Finding::Cluster { what, .. } => what.name(),
        Finding::Application { what, .. } => what.name,
        finding => finding.name(),
    };
    let mut value = json!({
        "invariant": violation.invariant(),
        "subject": violation.subject.to_string(),
        "finding": finding,
        "sentence": wording.sentence(&violation.finding),
        "at_ns": violation.at.nanos(),
        "events": events,
    });
    if let Some((_, counts)) = violation.finding.wrong_rows() {
        value["rows"] = json!(counts);
    }
    if let Some((_, difference)) = violation.finding.listed_rows() {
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
