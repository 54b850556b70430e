//! Reports the consequences of running a job with checkpoints disabled.
//!
//! All checkers still apply, because the run commits at the end of its input. A job with endless
//! input never reaches that commit, and has more to replay with every day. For such a job, the
//! consequences are the hazard `no-checkpoints`. For any other job they are a warning, unless it
//! has failed permanently.

use stormglass_api::topology::{Component, Topology};
use stormglass_flink_rules::{HazardKind, has_moving_start};
use stormglass_format::scenario::{Scenario, StopMode};
use stormglass_verdict::checks::Warning;
use stormglass_verdict::finding::{Finding, Subject, UserText, Violation};

use super::{InconclusiveReason, RunOutcome, Why};
use crate::run::host::HostedOperators;

impl RunOutcome {
    pub(crate) fn has_failed_for_good(&self) -> bool {
        matches!(
            self.inconclusive_reason(),
            Some(InconclusiveReason { why: Why::JobFailed { .. }, job: None, .. })
        )
    }

    /// Adds the hazard or the warning, if checkpoints are off. `hosted` describes the operators of
    /// a job that runs real Flink code.
    pub(crate) fn check_without_checkpoints(
        &mut self,
        scenario: &Scenario,
        topology: &Topology,
        hosted: Option<&HostedOperators>,
    ) {
        if !scenario.checkpoint.are_off() {
            return;
        }
        let is_endless = is_endless(scenario, hosted);
        let committing_sinks = Vec::from_iter(
            (topology.sinks().filter(|sink| commits(scenario, hosted, sink)))
                .map(|sink| sink.name.as_str()),
        );
        let has_failed = self.has_failed_for_good()
            && self.errors.is_empty()
            && scenario.has_default_restarts_of_flink();
        let is_otherwise_right = self.passes_or_is_vacuous();

        let mut effects = Vec::new();
        if !committing_sinks.is_empty() {
            let sinks = committing_sinks.join(", ");
            let has_committed =
                self.upgrades.iter().any(|upgrade| upgrade.stop != StopMode::Cancel);
            effects.push(match has_committed {
                true => format!("rows of {sinks} become visible only when the job stops"),
                false => format!("no row of {sinks} is visible while the job runs"),
            });
        }
        let mut moving = sources_with_moving_start(scenario, hosted);
        let resumes =
            moving.extract_if(.., |name| scenario.auto_commit(name).is_some()).count() > 0;
        let skipping = moving.join(", ");
        if has_failed {
            effects.push("the first failure ends the job".into());
        } else if !skipping.is_empty() && self.flow.replayed > 0 {
            effects.push(format!(
                "on Flink a restart loses all state and can skip records of {skipping}, which \
                 starts at the latest or an auto-committed offset (this run reread all input)"
            ));
        } else if resumes && !self.restarts.is_empty() {
            effects.push(
                "a restart loses all state and can skip records whose offsets were auto-committed"
                    .into(),
            );
        } else if self.flow.replayed > 0 {
            let (read, records) = (self.flow.read, self.flow.read - self.flow.replayed);
            effects
                .push(format!("a restart rereads all input (records: {records}, reads: {read})"));
        }
        let is_hazard = (has_failed || is_endless && is_otherwise_right && !effects.is_empty())
            && !scenario.allows(HazardKind::NoCheckpoints.name());
        if effects.is_empty() {
            effects.push("a failure loses all progress".into());
        }
        let effects = UserText(effects.join(", and "));
        if !is_hazard {
            return self.warnings.push(Warning::NoCheckpoints { effects });
        }
        let (subject, finding) = (Subject::Cluster, Finding::NoCheckpoints { effects });
        let violation = Violation { subject, finding, at: self.ended, events: Vec::new() };
        self.findings.violations.push(violation);
        if is_endless && scenario.operations.is_empty() {
            committing_sinks.iter().for_each(|sink| self.withdraw_rows(sink));
        }
    }

    /// Removes the rows of a sink that only the end of the run has committed.
    fn withdraw_rows(&mut self, sink: &str) {
        self.published.insert(sink.into(), 0);
        for rows in self.rows.iter_mut().filter(|rows| rows.sink == sink) {
            rows.changes.clear();
            if let Some(files) = &mut rows.files {
                files.clear();
            }
        }
    }
}

/// Returns the sources that can begin at a later offset after a restart without state.
fn sources_with_moving_start(scenario: &Scenario, hosted: Option<&HostedOperators>) -> Vec<String> {
    let tables = scenario.origin.script().into_iter().flat_map(|parsed| parsed.script().sources());
    let tables = tables.filter(|table| has_moving_start(table)).map(|table| table.name.clone());
    tables.chain(hosted.iter().flat_map(|hosted| hosted.with_moving_start.clone())).collect()
}

fn is_endless(scenario: &Scenario, hosted: Option<&HostedOperators>) -> bool {
    scenario.input.endless
        || match scenario.origin.script() {
            Some(parsed) => parsed.is_endless(),
            None => hosted.is_some_and(|hosted| hosted.is_endless),
        }
}

/// Whether the user's real sink commits its rows. The simulated sink does not show this, because a
/// stub may commit even if the sink that it replaces does not.
fn commits(scenario: &Scenario, hosted: Option<&HostedOperators>, sink: &Component) -> bool {
    match (scenario.origin.script(), hosted) {
        (Some(parsed), _) => parsed.committing_sinks().contains(sink.name.as_str()),
        (None, Some(hosted)) => hosted.committing.contains(&sink.name.to_string()),
        (None, None) => sink.has_transactions(),
    }
}
