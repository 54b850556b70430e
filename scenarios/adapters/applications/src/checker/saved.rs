//! The form in which a case file stores a checked run.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use stormglass_format::budget::Name;
use stormglass_scenarios::excuses::EXCUSES;
use stormglass_scenarios::outcome::record_outcomes::{
    Acceptance, OutcomeEffect, OutcomeRule, RecordOutcome, RecordOutcomes,
};
use stormglass_sim::time::Instant;
use stormglass_verdict::decision::RunFindings;
use stormglass_verdict::evidence::AnyValue;
use stormglass_verdict::excuse::Excused;
use stormglass_verdict::finding::{ApplicationBug, Finding, Subject, Violation};

use super::{ApplicationFinding, CheckedRun, InconclusiveKind};
use crate::ledger::Measurements;
use crate::outcome::ApplicationOutcome;
use crate::storm::account::Account;

#[derive(Serialize, Deserialize)]
pub(super) struct SavedRun {
    outcome: ApplicationOutcome,
    /// The failure that the case is about.
    finding: Option<ApplicationFinding>,
    /// The failures of other sinks and components.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    other_findings: Vec<ApplicationFinding>,
    inconclusive: Option<InconclusiveKind>,
    #[serde(rename = "excused")]
    partly_compared: BTreeSet<String>,
    /// The names of the excuses that have kept a finding from failing the run.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    excuses: BTreeSet<String>,
    /// The sink, the rule and the number of the wrong rows that `--allow` or dead letters excuse.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    allowed: Vec<(String, OutcomeRule, u64)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    account: Option<Account>,
    measurements: Measurements,
}

impl From<CheckedRun> for SavedRun {
    fn from(run: CheckedRun) -> SavedRun {
        let mut findings = run.signatures().into_iter().map(|(_, finding)| finding.clone());
        let allowed = run.allowed().map(|rows| (rows.place.clone(), rows.rule, rows.count));
        SavedRun {
            finding: findings.next(),
            other_findings: findings.collect(),
            inconclusive: run.inconclusive().cloned(),
            excuses: run.findings.excuse_names(),
            allowed: allowed.collect(),
            outcome: run.outcome,
            partly_compared: run.partly_compared,
            account: run.account,
            measurements: run.measurements,
        }
    }
}

impl TryFrom<SavedRun> for CheckedRun {
    type Error = String;

    fn try_from(saved: SavedRun) -> Result<CheckedRun, String> {
        let ended = saved.outcome.ended;
        let violations = saved.finding.into_iter().chain(saved.other_findings);
        let excused = saved.excuses.iter().map(|name| excused(name, ended));
        let findings = RunFindings {
            violations: violations.map(|finding| finding.into_violation(ended)).collect(),
            excused: excused.collect::<Result<_, _>>()?,
            inconclusive_reasons: saved.inconclusive.into_iter().map(Into::into).collect(),
            ..RunFindings::default()
        };
        let mut record_outcomes = RecordOutcomes::default();
        for (place, rule, count) in saved.allowed {
            let effect = match rule {
                OutcomeRule::ChangedRows => OutcomeEffect::Altered,
                OutcomeRule::RepeatedRows => OutcomeEffect::Repeated,
                _ => OutcomeEffect::Lost,
            };
            let rows = RecordOutcome::new(rule, effect, &place, count);
            let accepted = Some(Acceptance::Allowed);
            record_outcomes.rules.push(RecordOutcome { accepted, ..rows });
        }
        Ok(CheckedRun {
            outcome: saved.outcome,
            findings,
            record_outcomes,
            partly_compared: saved.partly_compared,
            account: saved.account,
            measurements: saved.measurements,
        })
    }
}

/// Returns a use of the excuse with this name. The file does not say what it has excused.
fn excused(name: &str, at: Instant) -> Result<Excused, String> {
    // Files have this name from before the excuse also covered delays.
    let name = if name == "clock-drift" { "differs-without-faults" } else { name };
    let excuse = EXCUSES.iter().find(|excuse| excuse.name == name);
    let excuse = excuse.ok_or_else(|| format!("`{name}` is no excuse; edit only `plan`"))?;
    let details = AnyValue::new(());
    let what = ApplicationBug { invariant: excuse.covers[0], name: "unsaved", rows: None, details };
    let finding = Finding::Application { place: Name(String::new()), what };
    let violation = Violation { subject: Subject::Cluster, finding, at, events: Vec::new() };
    Ok(Excused { excuse, violation, times: 1 })
}
