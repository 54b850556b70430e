//! The verdict on a start from a savepoint, and the rows that differ from an uninterrupted job's.
//!
//! An effect is something that a restore does to state without an error, such as losing it. A sink
//! is audited if the operators before it were checked against their specifications.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use stormglass_api::value::Value;
use stormglass_format::scenario::Scenario;
use stormglass_runner::difference::RowDifference;
use stormglass_runner::verdict::{Verdict, decide};
use stormglass_sim::settings::suggest;
use stormglass_sql_plan::Script;

use super::findings::{RefusalPhase, RestoreAttempt, SinkChanges, StateEffect, UpgradeFindings};

/// A value of `--allow`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpgradeAllowance {
    Effect(StateEffect),
    UnauditedSink(String),
    FlinkRefusal,
}

impl UpgradeAllowance {
    /// # Errors
    /// A suggestion, if the name is unknown.
    pub fn parse(name: &str) -> Result<Self, String> {
        if let Some(sink) = name.strip_prefix("unaudited:") {
            return Ok(Self::UnauditedSink(sink.into()));
        }
        if name == Scenario::FLINK_REFUSAL {
            return Ok(Self::FlinkRefusal);
        }
        let known = StateEffect::SILENT.into_iter().find(|effect| effect.name() == name);
        known
            .map(Self::Effect)
            .ok_or_else(|| suggest(name, StateEffect::SILENT.map(StateEffect::name), "effects"))
    }

    pub fn name(&self) -> String {
        match self {
            Self::Effect(effect) => effect.name().into(),
            Self::UnauditedSink(sink) => format!("unaudited:{sink}"),
            Self::FlinkRefusal => Scenario::FLINK_REFUSAL.into(),
        }
    }
}

/// A failure of a start, a reason why it is inconclusive, or the claim if it passes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StartFinding {
    /// Stormglass differs from its references in this way.
    InvariantViolated(String),
    Refused(RefusalPhase),
    /// Flink reports no error, but state is harmed in these ways, of which not all are allowed.
    Wrong(Vec<StateEffect>),
    /// Flink gives this sink a wrong table, also without an upgrade.
    WrongOnFlink(String),
    /// Flink gives this sink a wrong table, although the job is unchanged.
    WrongAfterRestore(String),
    /// The state fits, but the jobs did not run.
    NotRun,
    /// The class of this function is replaced.
    ReplacedFunction(String),
    /// This table has another address.
    MovedTable(String),
    /// The rows of this sink differ for an unknown reason.
    Unexplained(String),
    /// The rows of this sink were not audited, and that is not allowed.
    Unaudited(String),
    /// State is harmed only in these allowed ways.
    Allowed(Vec<StateEffect>),
    ChangedWithoutRows,
    /// The change applies only to new records.
    Stale,
    NoRows,
    EqualRows,
    /// Changes differ, but the final tables equal the batch result.
    AsBatchResult,
    /// The rows are those after a restart of the unchanged new job.
    AsAfterRestart,
}

/// The changes that only the upgraded job writes to a sink, and those that it does not write.
#[derive(Clone, Debug, Serialize)]
pub struct SinkDifference {
    pub sink: String,
    /// Whether these are rows of the final table, which includes what the old job wrote.
    pub is_final_table: bool,
    pub columns: Vec<String>,
    pub unexpected: ChangeSample,
    pub missing: ChangeSample,
}

#[derive(Clone, Debug, Serialize)]
pub struct ChangeSample {
    pub count: usize,
    pub first: Vec<Vec<String>>,
}

/// Returns the changes of a sink that `others` lacks. The sample prefers new rows to retractions.
fn surplus(sink: &str, changes_here: &SinkChanges, others: &SinkChanges) -> ChangeSample {
    let [others, changes_here] =
        [others, changes_here].map(|changes| changes.get(sink).into_iter().flatten());
    let difference = RowDifference::between(others, changes_here, |row| *row);
    let mut rows = Vec::from_iter(difference.surplus());
    rows.sort_by_key(|row| row[0].as_str() == Some("-U"));
    let first = rows.iter().map(|row| row.iter().map(Value::unquoted).collect());
    ChangeSample { count: rows.len(), first: first.collect() }
}

fn differences(script: &Script, got: &SinkChanges, expected: &SinkChanges) -> Vec<SinkDifference> {
    let outputs = script.outputs().into_iter();
    let sinks: BTreeMap<_, _> = outputs.map(|output| (output.sink, output.columns)).collect();
    let compared = sinks.into_iter().map(|(sink, columns)| SinkDifference {
        sink: sink.into(),
        is_final_table: false,
        columns: columns.into_iter().map(|(name, _)| name).collect(),
        unexpected: surplus(sink, got, expected),
        missing: surplus(sink, expected, got),
    });
    compared.filter(|sink| sink.unexpected.count + sink.missing.count > 0).collect()
}

impl UpgradeFindings {
    /// Returns the sinks with changes that no audit covers, not even that of the uninterrupted job.
    pub fn unaudited_sinks(&self, attempt: &RestoreAttempt, new: &Script) -> Vec<String> {
        let Some(outputs) = &attempt.outputs else { return Vec::new() };
        let differing = differences(new, outputs, &self.uninterrupted).into_iter();
        differing.map(|rows| rows.sink).filter(|sink| attempt.unaudited.contains(sink)).collect()
    }

    /// Checks an attempt to start the `new` script, and compares it with an uninterrupted job.
    pub fn verdict(
        &self,
        attempt: &RestoreAttempt,
        new: &Script,
        allowed: &[UpgradeAllowance],
    ) -> (Verdict, StartFinding, Vec<SinkDifference>) {
        use StartFinding::*;
        let against = |expected| Some(differences(new, attempt.outputs.as_ref()?, expected));
        let mut sinks = against(&self.uninterrupted).unwrap_or_default();
        let [upgraded, uninterrupted] = &attempt.tables;
        let tables = differences(new, upgraded, uninterrupted).into_iter();
        sinks.extend(tables.map(|table| SinkDifference { is_final_table: true, ..table }));
        let restarted = self.restarted.as_ref().and_then(against);
        let is_as_restart = |difference: &SinkDifference| {
            let is_other = |other: &SinkDifference| other.sink != difference.sink;
            !difference.is_final_table
                && restarted.as_ref().is_some_and(|remaining| remaining.iter().all(is_other))
        };
        let equals_batch_result = |difference: &SinkDifference| {
            attempt.equals_batch_result.get(&difference.sink) == Some(&true)
        };
        let is_affected =
            |difference: &SinkDifference| attempt.affected_sinks.contains(&difference.sink);
        // A difference is harmless if the upgrade does not affect the sink, and either its table
        // equals the batch result or a plain restart gives the same changes.
        let (harmless, sinks): (Vec<_>, Vec<_>) = sinks.into_iter().partition(|difference| {
            !is_affected(difference)
                && (equals_batch_result(difference) || is_as_restart(difference))
        });
        let unexplained = sinks.iter().find(|difference| !is_affected(difference));
        let states = attempt.states.iter().chain(&attempt.sinks);
        let effects = states.flat_map(|state| &state.effects).map(|(effect, _)| *effect);
        let effects = BTreeSet::from_iter(effects);
        let harms = Vec::from_iter(effects.iter().rev().copied().filter(|harm| harm.is_harmful()));
        let has_no_rows = self.uninterrupted.values().all(Vec::is_empty) && sinks.is_empty();
        let is_allowed = |harm: &StateEffect| allowed.contains(&UpgradeAllowance::Effect(*harm));
        let mut unaudited = self.unaudited_sinks(attempt, new);
        unaudited.retain(|sink| !allowed.contains(&UpgradeAllowance::UnauditedSink(sink.clone())));
        let violation = self.violation.as_ref().or(attempt.violation.as_ref());
        let mut failures = Vec::from_iter(violation.cloned().map(InvariantViolated));
        failures.extend(attempt.refusal().map(Refused));
        if !harms.iter().all(is_allowed) {
            failures.push(Wrong(harms.clone()));
        }
        let mut reasons = Vec::from_iter(attempt.outputs.is_none().then_some(NotRun));
        reasons.extend(self.replaced_function.clone().map(ReplacedFunction));
        reasons.extend(self.moved_table.clone().map(MovedTable));
        // Each of these reasons would explain wrong rows.
        if reasons.is_empty() {
            failures.extend(self.wrong_on_flink.clone().map(WrongOnFlink));
            match unexplained.map(|difference| difference.sink.clone()) {
                Some(sink)
                    if self.flink.is_some()
                        && !self.is_changed
                        && attempt.equals_batch_result.contains_key(&sink) =>
                {
                    failures.push(WrongAfterRestore(sink))
                }
                sink => reasons.extend(sink.map(Unexplained)),
            }
        }
        reasons.extend(unaudited.into_iter().map(Unaudited));
        if harms.is_empty() && has_no_rows && self.is_changed {
            reasons.push(ChangedWithoutRows);
        }
        let claim = if !harms.is_empty() {
            Allowed(harms)
        } else if effects.contains(&StateEffect::Stale) {
            Stale
        } else if has_no_rows {
            NoRows
        } else if sinks.is_empty() && harmless.is_empty() {
            EqualRows
        } else if sinks.is_empty() && harmless.iter().all(equals_batch_result) {
            AsBatchResult
        } else {
            AsAfterRestart
        };
        let failures = failures.into_iter().map(|failure| (Verdict::Failed, failure));
        let reasons = reasons.into_iter().map(|reason| (Verdict::Inconclusive, reason));
        let (verdict, finding) = decide(claim, failures.chain(reasons));
        (verdict, finding, sinks)
    }
}
