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
    /// The name of each excuse that has applied, its first finding, and their number.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    excused_findings: Vec<(String, Option<ApplicationFinding>, u64)>,
    record_outcomes: Option<RecordOutcomes>,
    /// Earlier files have only these names in place of `excused_findings`.
    #[serde(default, skip_serializing)]
    excuses: BTreeSet<String>,
    /// Earlier files have only the sink, rule and number of allowed rows in place of
    /// `record_outcomes`.
    #[serde(default, skip_serializing)]
    allowed: Vec<(String, OutcomeRule, u64)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    account: Option<Account>,
    measurements: Measurements,
}

impl From<CheckedRun> for SavedRun {
    fn from(run: CheckedRun) -> SavedRun {
        let mut findings = run.signatures().into_iter().map(|(_, finding)| finding.clone());
        let excused = run.findings.excused.iter().map(|excused| {
            let finding = ApplicationFinding::of(&excused.violation.finding).cloned();
            (excused.excuse.name.to_string(), finding, excused.times)
        });
        SavedRun {
            finding: findings.next(),
            other_findings: findings.collect(),
            inconclusive: run.inconclusive().cloned(),
            excused_findings: excused.collect(),
            record_outcomes: Some(run.record_outcomes),
            excuses: BTreeSet::new(),
            allowed: Vec::new(),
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
        let record_outcomes = saved.record_outcomes.clone();
        let record_outcomes = record_outcomes.unwrap_or_else(|| saved.implied_outcomes());
        let violations = saved.finding.into_iter().chain(saved.other_findings);
        let only_names = saved.excuses.into_iter().map(|name| (name, None, 1));
        let excused = saved.excused_findings.into_iter().chain(only_names);
        let excused =
            excused.map(|(name, finding, times)| read_excused(&name, finding, times, ended));
        let findings = RunFindings {
            violations: violations.map(|finding| finding.into_violation(ended)).collect(),
            excused: excused.collect::<Result<_, _>>()?,
            inconclusive_reasons: saved.inconclusive.into_iter().map(Into::into).collect(),
            ..RunFindings::default()
        };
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

impl SavedRun {
    /// Returns the record outcomes that follow from the findings and the allowed rows.
    fn implied_outcomes(&self) -> RecordOutcomes {
        let mut outcomes = RecordOutcomes::default();
        let findings = self.finding.iter().chain(&self.other_findings);
        for sink in findings.flat_map(|finding| &finding.sink) {
            outcomes.check_rows(&[], &sink.name, Some(sink.guarantee), sink.counts(), None);
        }
        for (place, rule, count) in &self.allowed {
            let effect = match rule {
                OutcomeRule::ChangedRows => OutcomeEffect::Altered,
                OutcomeRule::RepeatedRows => OutcomeEffect::Repeated,
                _ => OutcomeEffect::Lost,
            };
            outcomes.rules.retain(|known| (&known.place, known.rule) != (place, *rule));
            let rows = RecordOutcome::new(*rule, effect, place, *count);
            outcomes.rules.push(RecordOutcome { accepted: Some(Acceptance::Allowed), ..rows });
        }
        outcomes
    }
}

fn read_excused(
    name: &str,
    finding: Option<ApplicationFinding>,
    times: u64,
    at: Instant,
) -> Result<Excused, String> {
    // Files have this name from before the excuse also covered delays.
    let name = if name == "clock-drift" { "differs-without-faults" } else { name };
    let excuse = EXCUSES.iter().find(|excuse| excuse.name == name);
    let excuse = excuse.ok_or_else(|| format!("`{name}` is no excuse; edit only `plan`"))?;
    if let Some(finding) = finding {
        return Ok(Excused { excuse, violation: finding.into_violation(at), times });
    }
    let details = AnyValue::new(());
    let what = ApplicationBug { invariant: excuse.covers[0], name: "unsaved", rows: None, details };
    let finding = Finding::Application { place: Name(String::new()), what };
    let violation = Violation { subject: Subject::Cluster, finding, at, events: Vec::new() };
    Ok(Excused { excuse, violation, times })
}
