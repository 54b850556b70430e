//! Runs cases on a script, and compares its sink with the batch result of its queries.
//!
//! A case is a small input with one disturbance, whose kind is its trial. Its control is the same
//! input without the disturbance. Cases run on the built-in engine, and also on the user's Flink if
//! `hosted` is set.

use std::cell::{Cell, OnceCell};
use std::collections::BTreeSet;

use stormglass_api::component::ComponentError;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::topology::Topology;
use stormglass_audit::specification::Rule;
use stormglass_flink_rules::{HazardKind, PlanHazard, StateGrowth, sink_hazards, state_growth};
use stormglass_generated_rows::history::HistorySource;
use stormglass_reference_sql::batch_result::{
    BatchResult, NoBatchResult, OpenCause, OpenPart, RowCounts,
};
use stormglass_reference_sql::run_oracle::JobOracle;
use stormglass_reference_sql::schedule::{BoltRule, Schedule, ScheduleResult};
use stormglass_reference_sql::with_reference;
use stormglass_sim::settings::SettingsError;
use stormglass_sim::time::Span;
use stormglass_sql_formats::table::description::TableConnector;
use stormglass_sql_plan::Script;
use stormglass_sql_plan::job::Insert;
use stormglass_sql_plan::physical::facts::PlannedSink;
use stormglass_sql_plan::relation::upsert_keys::ColumnSet;

use super::case::{Case, CaseInput};
use super::hosted_sink::HostedSink;
use super::reference::{SinkReference, depends_on_order, surplus};
use super::trial::{CheckBasis, CheckTrial};
use crate::defects;

/// Number of orders of racing tasks in which a case runs.
const RACES: u64 = 8;
/// Time in which the windows in processing time of an unknown query are taken to end.
const UNKNOWN_TIMER_WAIT: Span = Span::secs(86_400);

/// The subject under test: the inserts of a script into one sink, ready to run.
pub(super) struct Subject<'a> {
    pub(super) script: &'a Script,
    /// If false, the script is a stub that only generates rows for Flink.
    pub(super) is_planned: bool,
    pub(super) basis: CheckBasis,
    /// Present if the cases run on Flink.
    pub(super) hosted: Option<&'a HostedSink>,
    pub(super) source: HistorySource<'a>,
    /// The hazards whose assumptions are to be tried.
    pub(super) asked: &'a [HazardKind],
    pub(super) reference: SinkReference<'a>,
    pub(super) sink: PlannedSink,
    pub(super) hazards: Vec<PlanHazard>,
    pub(super) operators: Vec<StateGrowth>,
    pub(super) topology: Topology,
    pub(super) without_expiry: OnceCell<Topology>,
    /// Number of steps and changes so far, a measure of time that is equal on all machines.
    pub(super) work: Cell<usize>,
}

/// The result of one case, compared with the batch result.
#[derive(Default)]
pub(super) struct Comparison {
    pub(super) input: CaseInput,
    pub(super) result: ScheduleResult,
    /// A description of a defect in Stormglass.
    pub(super) violation: Option<String>,
    /// The exception of a job that fails on Flink although the query has a batch result.
    pub(super) failure: Option<String>,
    /// Whether Flink's final table differs from the built-in engine's.
    pub(super) deviates: bool,
    /// The sink's final table.
    pub(super) found: RowCounts,
    /// The wrong rows, with their extra (positive) or missing (negative) copies.
    pub(super) wrong: RowCounts,
    /// Whether any wrong row is more than a retraction with a different clock value.
    pub(super) has_wrong_values: bool,
    /// The rows of the batch result that another row with the same sink key has overwritten.
    pub(super) displaced: RowCounts,
    /// The parts of the result that the query leaves nondeterministic.
    pub(super) openings: Vec<OpenPart>,
    /// The order-dependent operator, if another record order gives the expected rows.
    pub(super) order_dependence: Option<OpenPart>,
}

impl Comparison {
    pub(super) fn failed(input: CaseInput, error: ComponentError, expected: &RowCounts) -> Self {
        let wrong = surplus(&RowCounts::new(), expected, &ColumnSet::new());
        Comparison { input, wrong, failure: Some(error.0), ..Comparison::default() }
    }

    pub(super) fn is_wrong(&self) -> bool {
        !self.wrong.is_empty() || self.violation.is_some() || self.failure.is_some()
    }
}

/// The reason why a case cannot be compared.
pub(super) enum Void {
    /// The case has late rows, or is wrong without its disturbance.
    Unfit,
    Fails(ComponentError),
    NoBatchResult(NoBatchResult),
    /// The host of Flink has failed.
    Obstacle(String),
}

pub(super) fn is_lateness(rule: &BoltRule) -> bool {
    matches!(rule.applied.rule, Rule::LateRow | Rule::LateVersion)
}

impl<'a> Subject<'a> {
    pub(super) fn new(script: &'a Script) -> Result<Self, SettingsError> {
        let planned = script.job.plan("check")?;
        Ok(Subject {
            script,
            is_planned: true,
            basis: CheckBasis::Stormglass,
            hosted: None,
            source: HistorySource::new(&script.job)?,
            asked: &[],
            reference: SinkReference::new(&script.job, &planned),
            sink: planned.sinks[0].clone(),
            hazards: sink_hazards(&planned, &planned.sinks[0]),
            operators: state_growth(&planned),
            topology: with_reference(planned)
                .build()
                .map_err(|why| SettingsError::new(0..0, why.to_string(), ""))?,
            without_expiry: OnceCell::new(),
            work: Cell::new(0),
        })
    }

    pub(super) fn insert(&self) -> &'a Insert {
        &self.script.job.inserts[0]
    }

    /// Whether the plan allows a hazard.
    pub(super) fn plans(&self, kind: HazardKind) -> bool {
        self.hazards.iter().any(|hazard| hazard.kind == kind)
    }

    /// Whether a replay that reads the input in another order can leave wrong rows in the sink.
    pub(super) fn depends_on_replay_order(&self) -> bool {
        let mut streamed = self.sink.relation.scanned_tables();
        streamed.retain(|at| self.script.job.is_streamed(*at));
        let has_one_order = streamed.len() == 1 && streamed.is_subset(&self.ordered_tables());
        self.sink.replay_can_differ
            && self.sink.upsert_key.is_some()
            && !self.is_transactional()
            && self.source.streams_several_rows()
            && !has_one_order
    }

    /// Returns the tables whose changes have the same order in each attempt. The log of a database
    /// has no partitions, so only the tasks of an earlier operator can reorder it.
    fn ordered_tables(&self) -> BTreeSet<usize> {
        if self.operators.len() > 1 && self.insert().settings.parallelism != Some(1) {
            return BTreeSet::new();
        }
        let tables = &self.script.job.tables;
        let is_log = |at: &usize| tables[*at].description.connector == TableConnector::Cdc;
        (0..tables.len()).filter(is_log).collect()
    }

    pub(super) fn render(&self, case: &Case) -> Result<CaseInput, Void> {
        let mut input = case
            .render(self.script, &self.source, self.timer_wait(), &self.ordered_tables())
            .map_err(Void::Fails)?;
        if let Some((hosted, last)) = self.hosted.zip(input.schedule.steps.last_mut()) {
            // Flink's plan can wait for a watermark that ours does without.
            let mut timed = hosted.tables(|table| table.is_streamed && table.watermark.is_some());
            timed.retain(|name| last.ended.iter().all(|ended| ended != name));
            let untimed = self.script.job.tables.iter().filter(|table| table.watermark.is_none());
            last.ended.extend(
                untimed
                    .map(|table| table.name.clone())
                    .filter(|name| timed.contains(name.as_str())),
            );
        }
        Ok(input)
    }

    /// Returns the time in which windows, joins and patterns in processing time emit their rows.
    pub(super) fn timer_wait(&self) -> Option<Span> {
        if !self.is_planned {
            return Some(UNKNOWN_TIMER_WAIT);
        }
        let waits = self.operators.iter().filter_map(|state| {
            let timing = self.topology.find(&state.component)?.timing;
            let horizon = state.horizon.filter(|_| !state.expires).unwrap_or_default();
            (timing.has_processing_timers && !timing.flushes).then_some(horizon * 2)
        });
        self.script.processing_window().or(waits.max())
    }

    /// Runs a schedule on the built-in engine.
    pub(super) fn run_own(&self, schedule: &Schedule) -> Result<ScheduleResult, Void> {
        schedule.run(&self.script.job, &self.topology).map_err(Void::Fails)
    }

    /// Returns the sink's final table.
    pub(super) fn table(&self, result: &ScheduleResult) -> RowCounts {
        result.table(&self.sink.name, self.sink.upsert_key.as_deref())
    }

    /// Runs an input, and compares the sink with its batch result.
    fn run(&self, trial: CheckTrial, input: CaseInput) -> Result<Comparison, Void> {
        let result = match (self.run_own(&input.schedule), self.hosted) {
            // If only the built-in engine fails, there is no result to compare Flink's with.
            (Err(Void::Fails(error)), Some(hosted)) => {
                self.run_hosted(hosted, &input.schedule)?;
                return Err(Void::NoBatchResult(NoBatchResult::Fails(error)));
            }
            (result, _) => result?,
        };
        let changes = result.changes.iter().flat_map(|step| step.values()).flatten().count();
        self.work.set(self.work.get() + result.changes.len() + changes);
        let has_unintended_late_rows =
            !trial.has_late_rows() && result.rules.iter().any(is_lateness);
        if has_unintended_late_rows && result.violation.is_none() {
            return Err(Void::Unfit);
        }
        if let Some(hosted) = self.hosted
            && result.violation.is_none()
        {
            return self.run_beside(hosted, trial, input, result);
        }
        let batch_result =
            self.reference.batch_result(&input.truth).map_err(Void::NoBatchResult)?;
        let deviates = false;
        self.check_result(input, result, &batch_result, deviates)
    }

    pub(super) fn check_result(
        &self,
        input: CaseInput,
        result: ScheduleResult,
        batch_result: &BatchResult,
        deviates: bool,
    ) -> Result<Comparison, Void> {
        let found = self.table(&result);
        // In processing time, a batch result has a row for each window that a record might be in.
        let expected_rows = batch_result.cell_count() as usize / self.sink.relation.width().max(1);
        let changes = result.changes.iter().flat_map(|step| step.values()).flatten().count();
        self.work.set(self.work.get() + expected_rows.saturating_sub(changes));
        let mut wrong = self.reference.wrong_values(batch_result, &found);
        let has_expired = result.rules.iter().any(|acted| acted.applied.rule == Rule::Expiry);
        if has_expired && wrong.is_empty() && !batch_result.is_exact() && !deviates {
            wrong = self.changed_by_expiry(&input, batch_result, &found)?;
        }
        let displaced = self.reference.displaced(batch_result, &found);
        Ok(Comparison {
            has_wrong_values: !wrong.is_empty(),
            wrong: if wrong.is_empty() { self.reference.unmatched(&found) } else { wrong },
            displaced,
            openings: batch_result.openings(),
            order_dependence: None,
            failure: None,
            deviates,
            violation: result
                .violation
                .as_ref()
                .map(|step| defects::describe(&self.topology, step)),
            input,
            result,
            found,
        })
    }

    /// Returns the rows that differ if no state expires, even where the query is nondeterministic.
    fn changed_by_expiry(
        &self,
        input: &CaseInput,
        batch_result: &BatchResult,
        found: &RowCounts,
    ) -> Result<RowCounts, Void> {
        let oracle = JobOracle::of(&self.topology).expect("the topology has a reference");
        let topology = self.without_expiry.get_or_init(|| oracle.without_expiry(&self.topology));
        let result = input.schedule.run(&self.script.job, topology).map_err(Void::Fails)?;
        Ok(surplus(
            found,
            &self.table(&self.with_sorted_maps(result)),
            &self.inexact_columns(batch_result),
        ))
    }

    /// Returns the columns in which two correct runs can differ by the clock, random numbers or
    /// rounding.
    pub(super) fn inexact_columns(&self, batch_result: &BatchResult) -> ColumnSet {
        let rounded =
            batch_result.openings().into_iter().filter(|part| part.cause == OpenCause::Rounding);
        let mut ignored = self.reference.unstable.clone();
        ignored.extend(rounded.filter_map(|part| part.column));
        ignored
    }

    /// Returns the rows that a step wrote after it had deleted their keys.
    fn rewritten(&self, result: &ScheduleResult) -> RowCounts {
        let (mut rewritten, mut live) = (RowCounts::new(), BTreeSet::new());
        for step in &result.changes {
            let mut deleted = BTreeSet::new();
            for (times, row) in step.values().flatten().map(|change| RowKind::count(change)) {
                let key = Vec::from_iter(self.sink.upsert_key.iter().flatten().map(|at| &row[*at]));
                if times < 0 {
                    deleted.extend(live.take(&key));
                } else {
                    if deleted.contains(&key) {
                        rewritten.insert(row.to_vec(), -1);
                    }
                    live.insert(key);
                }
            }
        }
        rewritten
    }

    /// Runs a case. It fails only if it passes without its disturbance.
    pub(super) fn compare(&self, case: &Case) -> Result<Comparison, Void> {
        let once = |case: &Case| {
            self.compare_inputs(case.trial, self.render(case)?, &|| self.render(&case.control()))
        };
        // Try several orders, so that neither a smaller case nor a remedy passes by luck.
        if case.trial == CheckTrial::Races && self.plans(HazardKind::Disorder) {
            let other = |seed| once(&Case { seed, ..case.clone() }).ok();
            if let Some(wrong) = (0..RACES).filter_map(other).find(Comparison::is_wrong) {
                return Ok(wrong);
            }
        }
        once(case)
    }

    /// Runs a disturbed input and, if needed, its control. Returns `Void::Unfit` if the control is
    /// wrong too, since the disturbance is then not the cause.
    pub(super) fn compare_inputs(
        &self,
        trial: CheckTrial,
        input: CaseInput,
        undisturbed: &dyn Fn() -> Result<CaseInput, Void>,
    ) -> Result<Comparison, Void> {
        if let Some(hosted) = self.hosted
            && self.basis == CheckBasis::FlinkUndisturbed
        {
            return self.compare_with_undisturbed(hosted, trial, input, &undisturbed()?.schedule);
        }
        let mut disturbed = self.run(trial, input)?;
        match trial {
            _ if disturbed.violation.is_some() || disturbed.failure.is_some() => {
                return Ok(disturbed);
            }
            CheckTrial::Changes if disturbed.has_wrong_values && self.hosted.is_none() => {
                let (job, steps) = (&self.script.job, &disturbed.input.schedule.steps);
                disturbed.violation = defects::in_plan(job, &self.topology, &self.sink.name, steps);
                return Ok(disturbed);
            }
            CheckTrial::Changes => return Ok(disturbed),
            CheckTrial::BriefDeletes => disturbed.wrong = self.rewritten(&disturbed.result),
            CheckTrial::SharedKeys => disturbed.wrong = disturbed.displaced.clone(),
            _ => {}
        }
        let can_depend_on_order = trial.hazard() == Some(HazardKind::ArrivalOrder)
            || trial == CheckTrial::Races && disturbed.openings.iter().any(depends_on_order);
        if !disturbed.is_wrong() && !can_depend_on_order {
            return Ok(disturbed);
        }
        let control = self.run(CheckTrial::Changes, undisturbed()?)?;
        if control.violation.is_some() {
            return Ok(control);
        }
        // Retractions that differ only in the clock must not hide other wrong values.
        if control.has_wrong_values || control.is_wrong() && !disturbed.has_wrong_values {
            return Err(Void::Unfit);
        }
        if !disturbed.is_wrong()
            && let Some((wrong, cause)) = self.reference.order_dependence(
                &disturbed.input.truth,
                &disturbed.found,
                &control.found,
            )
        {
            (disturbed.wrong, disturbed.order_dependence) = (wrong, Some(cause));
        }
        Ok(disturbed)
    }
}
