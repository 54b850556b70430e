//! Compares the table of a sink with the batch result of its query, and finds the cause of each
//! differing row by turning off the engine's rules, such as late-row dropping and state expiry.
//!
//! A second run of the same seed has no time to live. The control run has all rules off. A
//! differing row is attributed to a rule if it is correct without that rule, and the rule can
//! affect it.
//!
//! The differing rows are held in an `Attribution`, from which each `take_*` function removes those
//! that one cause explains. What remains is a defect. A value is *unstable* if it differs between
//! runs, like a random number, and a key is *broken* if a source's change events violate its
//! primary key.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::topology::{ReadPartition, Topology, WholeInput};
use stormglass_audit::specification::{AppliedRule, Rule};
use stormglass_flink_rules::{HazardKind, PlanHazard};
use stormglass_runner::difference::{add_up, count_rows, subtract};
use stormglass_sql_formats::table::description::TableConnector;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::physical::build_job;
use stormglass_sql_plan::physical::facts::{ExpiringState, StateContent};
use stormglass_sql_plan::relation::determinism::unstable_results;
use stormglass_sql_plan::relation::{Operator, Relation};

use super::deviations::{
    Attribution, Deviation, DeviationCause, FinalTable, identifying_columns, stable_part,
    unstable_columns, withdraw,
};
use super::disturbances::{Disturbances, LateInputs, RecordsBySpout, RetractionTrace, WaitingKeys};
use super::on_flink::HostedJob;
use super::reach::PatternIndex;
use super::result_keys::{repeated_keys, result_keys};
use super::source_keys::BrokenKeys;
use super::{JobOracle, SinkOracle, control_run};
use crate::batch_result::{BatchResult, ClockRange, OpenCause, Overflow, RowCounts};
use crate::naive::SinkQuery;
use crate::schedule::{BoltRule, ScheduleResult};
use crate::table_input::ReadOrder;

/// The number of times that the records of a run have taken effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Processing {
    ExactlyOnce,
    /// Stateless operators have processed some inserts again.
    RepeatsRows,
    /// Stateless operators have missed some inserts.
    LosesRows,
    /// Repeated or lost records have reached state or retractions.
    Inexact,
}

/// The facts of a run about one sink.
#[derive(Debug)]
pub struct SinkRun {
    pub table: FinalTable,
    /// The rules that applied upstream of the sink.
    pub rules: Vec<BoltRule>,
    /// Whether `rules` are those of all keys.
    pub is_fully_audited: bool,
    /// Whether a restart has reset the watermarks.
    pub has_reset_event_time: bool,
    /// `None` if not all late inputs are known.
    pub late_inputs: Option<Vec<LateInputs>>,
    pub processing: Processing,
    /// The records that have certainly taken effect once, unless `processing` says that all have.
    pub exact_records: RecordsBySpout,
    /// Empty unless the table is that of the last checkpoint, and lacks the rows of later timers.
    pub last_timers: Vec<WaitingKeys>,
}

/// The result of the control run for one sink.
#[derive(Debug)]
pub struct PlanCheck {
    pub deviations: Vec<Deviation>,
    /// Describes the first step of an operator that differs from its specification.
    pub wrong_step: Option<String>,
}

impl PlanCheck {
    pub fn has_passed(&self) -> bool {
        self.wrong_step.is_none() && !self.deviations.iter().any(Deviation::is_unexplained)
    }
}

/// Compares a job's sinks with their batch results over one input. An error is the reason why the
/// check is inconclusive.
#[derive(Debug)]
pub struct InputComparison<'a> {
    oracle: &'a JobOracle,
    topology: &'a Topology,
    input: Vec<ReadPartition<'a>>,
    order: ReadOrder<'a>,
    /// By table.
    broken_keys: Vec<BrokenKeys>,
    control: OnceCell<Result<ScheduleResult, String>>,
}

impl<'a> InputComparison<'a> {
    pub fn new(
        oracle: &'a JobOracle,
        topology: &'a Topology,
        input: Vec<ReadPartition<'a>>,
        order: ReadOrder<'a>,
    ) -> Self {
        let topology = oracle.hosted.as_ref().map_or(topology, |hosted| &hosted.own);
        let tables = oracle.job.tables.iter();
        let broken_keys = tables.map(|table| BrokenKeys::find(table, &input)).collect();
        InputComparison { oracle, topology, input, order, broken_keys, control: OnceCell::new() }
    }

    /// Returns the comparison over a prefix of each partition, about `records` records in total.
    /// Tables that the job has loaded for look-ups stay whole.
    #[must_use]
    pub fn prefix(&self, records: usize) -> Self {
        let (mut input, tables) = (self.input.clone(), &self.oracle.job.tables);
        let filled = input.iter().filter(|partition| !partition.log.is_empty()).count();
        for partition in &mut input {
            if tables.iter().all(|table| table.name != partition.spout || table.initial.is_none()) {
                let length = records.div_ceil(filled.max(1));
                partition.log = partition.log.records().take(length).collect();
            }
        }
        InputComparison::new(self.oracle, self.topology, input, self.order)
    }

    pub fn record_count(&self) -> u64 {
        self.input.iter().map(|partition| partition.log.len()).sum()
    }

    pub fn batch_result(&self, sink: &SinkOracle) -> Result<BatchResult, String> {
        self.evaluate(&sink.query)
    }

    /// Counts the rows of a sink that would differ if no number overflowed its type, and returns
    /// an overflow that matters. `None` if no row would.
    pub fn overflowed_rows(&self, sink: &SinkOracle) -> Option<(u64, Overflow)> {
        let actual = self.batch_result(sink).ok()?;
        let widened = self.evaluate(&sink.query.widened(None)).ok();
        let rows = actual.rows_altered(widened.as_ref());
        let (last, others) = actual.losses.overflows.split_last().filter(|_| rows > 0)?;
        let matters = |overflow: &&Overflow| {
            let alone = self.evaluate(&sink.query.widened(Some(&overflow.location)));
            alone.is_ok_and(|alone| alone.rows_altered(widened.as_ref()) > 0)
        };
        Some((rows, others.iter().find(matters).unwrap_or(last).clone()))
    }

    fn evaluate(&self, query: &SinkQuery) -> Result<BatchResult, String> {
        let mut batch_result =
            query.batch_result_of_run(&self.input, self.order).map_err(|why| why.to_string())?;
        if self.oracle.hosted.is_some() {
            batch_result.sort_maps();
        }
        Ok(batch_result)
    }

    pub fn hosted(&self) -> Option<HostedJob<'_>> {
        let plan = self.oracle.hosted.as_ref()?;
        Some(HostedJob { oracle: self.oracle, plan, input: &self.input })
    }

    /// Returns the rows in which Flink differs from our audited operators if the same rows are late
    /// for both. Only columns that the query determines are compared.
    pub fn wrong_by_late_rows(
        &self,
        sink: &SinkOracle,
        batch_result: &BatchResult,
    ) -> Result<Option<Deviation>, String> {
        let open = batch_result.openings().iter().map(|part| part.column).collect::<Option<_>>();
        let (Some(open), Some(hosted)) = (open, self.hosted()) else { return Ok(None) };
        let both = hosted.run_both(false)?;
        let [flink, own] = both.map(|result| result.table(&sink.plan.name, sink.upsert_key()));
        Ok(Deviation::new(
            sink,
            DeviationCause::Unexplained,
            stable_difference(&flink, &own, &open),
        ))
    }

    /// Returns the batch result for a run whose clocks have stayed in a range, if the clock leaves
    /// a part of `batch_result` open. The control run has another clock.
    pub fn batch_result_at(
        &self,
        sink: &SinkOracle,
        batch_result: &BatchResult,
        clock: ClockRange,
    ) -> Option<BatchResult> {
        let mut causes = batch_result.openings().into_iter().map(|part| part.cause);
        causes.find(|cause| matches!(cause, OpenCause::Clock | OpenCause::ProcessingTime))?;
        self.evaluate(&sink.query.with_clock(clock)).ok()
    }

    /// Whether a sink can have wrong rows although no rule has acted.
    pub fn is_hazardous(&self, sink: &SinkOracle) -> bool {
        let has = |kind| sink.hazard(kind).is_some();
        has(HazardKind::Disorder)
            || has(HazardKind::NonDeterministic)
            || has(HazardKind::SinkKey) && !sink.plan.has_unique_key
            || sink
                .plan
                .relation
                .scanned_tables()
                .iter()
                .any(|table| self.broken_keys[*table].kind.is_some())
    }

    /// Returns the rows in which a run differs from the batch result, by their causes.
    ///
    /// The two functions are called only if rows differ. They return the deviations of the same
    /// seed without expiry, if it can be run, and those of the control run.
    pub fn deviations(
        &self,
        sink: &SinkOracle,
        batch_result: &BatchResult,
        run: &SinkRun,
        without_expiry: impl FnOnce() -> Option<Vec<Deviation>>,
        control: impl FnOnce() -> Vec<Deviation>,
    ) -> Vec<Deviation> {
        let mut rows = Attribution::new(sink, batch_result, &run.table);
        if rows.is_done() {
            return Vec::new();
        }
        let expiry = expiry_hazard(sink, &run.rules);
        let in_control = control();
        let without_ttl = expiry.as_ref().and_then(|_| without_expiry());
        // Expiry can change rows that a defect has already made wrong, and must not be blamed for
        // them.
        if without_ttl.iter().flatten().any(Deviation::is_unexplained) {
            return rows.finish();
        }
        if without_ttl.is_none() {
            self.take_by_processing(&mut rows, sink, batch_result, run);
        }
        // Rows that differ in the same way without expiry, or in the control run, keep the cause
        // found there.
        let persistent = without_ttl.unwrap_or(in_control);
        persistent.iter().for_each(|other| rows.take_alike(&other.cause, &other.rows));
        match expiry {
            Some(cause) => rows.take_rest(&cause),
            None => self.take_outside_control(&mut rows, sink, batch_result, run),
        }
        rows.finish()
    }

    /// Returns the rows that expiry has changed within the open cells of the batch result.
    /// `without_expiry` returns the table of the same seed without a time to live.
    pub fn expiry_in_open_cells<'t>(
        &self,
        sink: &SinkOracle,
        run: &SinkRun,
        without_expiry: impl FnOnce() -> Option<&'t RowCounts>,
    ) -> Option<Deviation> {
        let cause = expiry_hazard(sink, &run.rules)?;
        let unstable = unstable_results(&sink.plan.relation, &self.oracle.job.tables);
        let rows = stable_difference(&run.table.rows, without_expiry()?, &unstable);
        Deviation::new(sink, cause, rows)
    }

    /// Returns those of `rows` that any but the `undisturbed` records can change.
    pub fn disturbed_rows(
        &self,
        sink: &SinkOracle,
        batch_result: &BatchResult,
        undisturbed: &RecordsBySpout,
        mut rows: RowCounts,
    ) -> RowCounts {
        let patterns = self.disturbances(sink).of_records_except(undisturbed);
        let reach = PatternIndex::new(&patterns, &identifying_columns(sink, batch_result));
        rows.retain(|row, _| reach.covers(row));
        rows
    }

    /// Whether each attempt independently decides each row of an upsert sink. Rows from several
    /// attempts can then form a correct table, which the batch result verifies.
    pub fn can_mix_attempts(&self, sink: &SinkOracle) -> bool {
        sink.upsert_key().is_some()
            && !sink.plan.has_updates
            && sink.hazard(HazardKind::Recovery).is_some()
            && self.disturbances(sink).is_unstable_by_row()
    }

    fn disturbances<'s>(&'s self, sink: &'s SinkOracle) -> Disturbances<'s> {
        Disturbances { oracle: self.oracle, input: &self.input, query: &sink.plan.relation }
    }

    /// Attributes the rows whose cause is visible in the table itself.
    fn take_by_processing(
        &self,
        rows: &mut Attribution<'_>,
        sink: &SinkOracle,
        batch_result: &BatchResult,
        run: &SinkRun,
    ) {
        let inexact = &DeviationCause::InexactProcessing;
        let reach = || self.disturbances(sink).of_records_except(&run.exact_records);
        match run.processing {
            Processing::ExactlyOnce => {
                take_disorder(rows, sink);
                self.take_missed_retractions(rows, sink, &run.rules);
            }
            Processing::RepeatsRows => {
                let foreign = foreign_rows(batch_result, &run.table.rows);
                rows.take_share_within(inexact, reach, |row, copies| {
                    if foreign.contains_key(row) { 0 } else { copies.max(0) }
                });
            }
            Processing::LosesRows => {
                rows.take_share_within(inexact, reach, |_, copies| copies.min(0))
            }
            Processing::Inexact => {}
        }
    }

    /// Attributes the rows that remain because a nondeterministic value made a retraction differ
    /// from its row.
    fn take_missed_retractions(
        &self,
        rows: &mut Attribution<'_>,
        sink: &SinkOracle,
        rules: &[BoltRule],
    ) {
        if let Some(cause) = planned(sink, HazardKind::NonDeterministic) {
            rows.take_unmatched_retractions(&cause);
            // No operator notices a retraction that a filter has dropped.
            if has_acted(rules, Rule::UnknownRetraction)
                || sink.plan.relation.any(&filters_by_chance)
            {
                rows.take_within(&cause, || self.disturbances(sink).of_unstable_retractions());
            }
        }
    }

    /// Attributes the rows that are wrong in the run but correct in the control run.
    fn take_outside_control(
        &self,
        rows: &mut Attribution<'_>,
        sink: &SinkOracle,
        batch_result: &BatchResult,
        run: &SinkRun,
    ) {
        let reach = self.disturbances(sink);
        if run.processing == Processing::Inexact {
            let replayed = || reach.of_records_except(&run.exact_records);
            rows.take_within(&DeviationCause::InexactProcessing, replayed);
            take_disorder(rows, sink);
        }
        if has_acted(&run.rules, Rule::LateRow) || has_acted(&run.rules, Rule::LateVersion) {
            if run.processing == Processing::ExactlyOnce {
                self.take_repeated_results(rows, sink, batch_result, run);
            }
            rows.take_within(&DeviationCause::LateRows, || {
                let known = run.late_inputs.as_ref().and_then(|late| reach.of_late_inputs(late));
                known.unwrap_or_else(|| reach.of_all_records())
            });
        }
        for waiting in &run.last_timers {
            rows.take_within(&DeviationCause::UncommittedTimers, || reach.of_waiting_keys(waiting));
        }
        self.take_broken_keys(rows, sink);
        if let Some(cause) = planned(sink, HazardKind::NonDeterministic)
            && self.can_have_missed_retraction(sink, run)
        {
            rows.take_within(&cause, || reach.of_unstable_retractions());
        }
        let job = &self.oracle.job;
        for table in self.raw_tables(sink) {
            let removed = || reach.of_removed_changes(table, &sink.query.gaps);
            rows.take_within(&DeviationCause::RemovedChanges, removed);
            if job.is_streamed(table) && !self.order.is_known_for(&job.tables[table]) {
                rows.take_within(&DeviationCause::UnorderedChanges, || reach.of_updates(table));
            }
        }
    }

    /// Attributes the second result of a window or key. A late row can be missing from a result,
    /// but cannot add one.
    fn take_repeated_results(
        &self,
        rows: &mut Attribution<'_>,
        sink: &SinkOracle,
        batch_result: &BatchResult,
        run: &SinkRun,
    ) {
        let is_broken = |table: usize| self.broken_keys[table].kind.is_some();
        let has_own_cause = sink.hazard(HazardKind::NonDeterministic).is_some()
            || self.raw_tables(sink).into_iter().any(is_broken);
        if rows.is_done() || has_own_cause {
            return;
        }
        let upstream = upstream_names(self.topology, &sink.plan.name);
        let last_timed = self.topology.in_order().rfind(|bolt| {
            upstream.contains(bolt.name.as_str())
                && bolt.is_keyed()
                && bolt.timing.watermark_slot.is_some()
        });
        let forgets_watermark = last_timed.is_some_and(|bolt| !bolt.timing.saves_watermark);
        let cause = if forgets_watermark && run.has_reset_event_time {
            DeviationCause::ReopenedWindows
        } else {
            DeviationCause::RepeatedResults
        };
        let expected = count_rows(batch_result.rows());
        let keys = result_keys(&sink.plan.relation, &self.oracle.job.tables);
        if let Some(key) = keys.iter().find(|key| repeated_keys(&expected, key).is_empty()) {
            rows.take_repeated_keys(&cause, key);
        }
    }

    /// Whether a retraction has missed its row, or can have done so without a trace.
    fn can_have_missed_retraction(&self, sink: &SinkOracle, run: &SinkRun) -> bool {
        let leaves_trace = match self.disturbances(sink).retraction_trace(&sink.plan.relation) {
            RetractionTrace::Reported => true,
            RetractionTrace::InOutput => sink.upsert_key().is_none() || self.is_materialized(sink),
            RetractionTrace::Lost => false,
        };
        has_acted(&run.rules, Rule::UnknownRetraction)
            || run.table.rows.values().any(|copies| *copies < 0)
            || !(leaves_trace && run.is_fully_audited)
    }

    /// Whether all rows of a sink come from materializers.
    fn is_materialized(&self, sink: &SinkOracle) -> bool {
        let component = self.topology.find(&sink.plan.name).expect("the job has this sink");
        component.inputs.iter().all(|input| {
            let sender = self.topology.component(input.from).name.as_str();
            let mut bolts = self.oracle.stateful_bolts.iter();
            bolts.any(|bolt| bolt.name == sender && bolt.relation.is_none())
        })
    }

    fn take_broken_keys(&self, rows: &mut Attribution<'_>, sink: &SinkOracle) {
        for table in self.raw_tables(sink) {
            let BrokenKeys { kind: Some(kind), keys, .. } = &self.broken_keys[table] else {
                continue;
            };
            let cause = self.cause_in_table(*kind, sink, table);
            rows.take_within(&cause, || self.disturbances(sink).of_keys(table, keys));
        }
    }

    /// Compares the control run with the batch result.
    pub fn check_plan(
        &self,
        sink: &SinkOracle,
        batch_result: &BatchResult,
    ) -> Result<PlanCheck, String> {
        // The control run reads all records, and ends.
        if !sink.query.gaps.is_empty() {
            let whole = self.oracle.sink(&sink.plan.name).expect("the job has this sink");
            return self.check_plan(whole, &self.batch_result(whole)?);
        }
        let result = self.control.get_or_init(|| self.run_control()).as_ref()?;
        let table = control_table(sink, result);
        let upstream = upstream_names(self.topology, &sink.plan.name);
        let mut rules = result.rules.clone();
        rules.retain(|rule| upstream.contains(rule.bolt.as_str()));
        let mut rows = Attribution::new(sink, batch_result, &table);
        take_disorder(&mut rows, sink);
        // Timers of processing time fire at another time than the rows were read.
        let has_timers = |name: &&str| {
            let timing = self.topology.find(name).map(|bolt| &bolt.timing);
            timing.is_some_and(|timing| timing.has_processing_timers && !timing.flushes)
        };
        if control_run::has_unstable_values(&self.oracle.job, &sink.plan.relation)
            || upstream.iter().any(has_timers)
        {
            self.take_missed_retractions(&mut rows, sink, &rules);
            if let Some(cause) = sink.upsert_key().and(planned(sink, HazardKind::NonDeterministic))
            {
                // A retraction with another key leaves its row behind.
                let reach = || self.disturbances(sink).of_unstable_retractions();
                rows.take_share_within(&cause, reach, |_, copies| copies.max(0));
            }
        }
        let is_broken = |table: usize| self.broken_keys[table].kind.is_some();
        if !rows.is_done() && self.raw_tables(sink).into_iter().any(is_broken) {
            // Broken keys explain the rest only if the plan is correct on the input without them.
            let sound = self.without_broken_keys();
            let check = sound.check_plan(sink, &sound.batch_result(sink)?)?;
            if check.deviations.iter().any(Deviation::is_unexplained) {
                return Ok(check);
            }
            self.take_broken_keys(&mut rows, sink);
        }
        let wrong_step = result.violation.as_ref().map(ToString::to_string);
        Ok(PlanCheck { deviations: rows.finish(), wrong_step })
    }

    fn run_control(&self) -> Result<ScheduleResult, String> {
        if let Some(hosted) = self.hosted() {
            let failed = |why| format!("the job fails in the control run: {why}");
            let [flink, own] = hosted.run_both(true).map_err(failed)?;
            return Ok(ScheduleResult { rules: own.rules, ..flink });
        }
        let topology = self.oracle.without_expiry(self.topology);
        let result = control_run::run(&self.oracle.job, &topology, &self.input);
        result.map_err(|error| format!("the job fails in the control run: {}", error.0))
    }

    fn is_normalized(&self, sink: &SinkOracle, table: usize) -> bool {
        let job = &self.oracle.job;
        let mut inserts = job.inserts.iter().filter(|insert| insert.sink == sink.plan.name);
        inserts.all(|insert| insert.settings.normalizes(&job.tables[table]))
    }

    /// Returns the tables whose change events reach the query without normalization.
    fn raw_tables(&self, sink: &SinkOracle) -> Vec<usize> {
        let tables = sink.plan.relation.scanned_tables().into_iter();
        tables.filter(|at| !self.is_normalized(sink, *at)).collect()
    }

    /// Only tables with a Flink connector have hazards.
    fn cause_in_table(&self, kind: HazardKind, sink: &SinkOracle, table: usize) -> DeviationCause {
        let table = &self.oracle.job.tables[table].description;
        match table.connector {
            TableConnector::Scenario => DeviationCause::UnorderedChanges,
            _ => DeviationCause::Hazard(PlanHazard::of_table(kind, &sink.plan.name, table)),
        }
    }

    fn without_broken_keys(&self) -> Self {
        let mut input = self.input.clone();
        for (table, keys) in self.oracle.job.tables.iter().zip(&self.broken_keys) {
            keys.remove_from(table, &mut input);
        }
        InputComparison::new(self.oracle, self.topology, input, self.order)
    }

    /// Whether [`Self::replaced_rows`] can find any for an exact batch result.
    pub fn can_replace_rows(&self, sink: &SinkOracle) -> bool {
        sink.hazard(HazardKind::SinkKey).is_some()
            || self.broken_keys.iter().any(|keys| keys.kind.is_some() || keys.spans_shards)
    }

    /// Returns the rows that a key of the sink or of a source has replaced, although they should
    /// exist beside the others, and those that a dropped update has left. The batch result allows
    /// both.
    pub fn replaced_rows(
        &self,
        sink: &SinkOracle,
        batch_result: &BatchResult,
        found: &RowCounts,
    ) -> Vec<Deviation> {
        let in_sink = planned(sink, HazardKind::SinkKey)
            .and_then(|cause| Deviation::new(sink, cause, batch_result.displaced_rows(found)));
        let stale =
            Deviation::new(sink, DeviationCause::DroppedUpdates, batch_result.stale_rows(found));
        in_sink
            .into_iter()
            .chain(stale)
            .chain(self.by_normalization(sink, batch_result, found))
            .collect()
    }

    /// Returns the difference that `cdc-events-duplicate` makes: if it is on and shards share a
    /// key, or if it is off and events repeat.
    fn by_normalization(
        &self,
        sink: &SinkOracle,
        batch_result: &BatchResult,
        found: &RowCounts,
    ) -> Option<Deviation> {
        let hazard_of = |at: usize| {
            let keys = &self.broken_keys[at];
            let kind = match self.is_normalized(sink, at) {
                true => keys.spans_shards.then_some(HazardKind::SourceKey),
                false => {
                    keys.kind.filter(|kind| *kind == HazardKind::Duplicates && !keys.spans_shards)
                }
            };
            Some((at, kind?))
        };
        let (table, kind) = sink.plan.relation.scanned_tables().into_iter().find_map(hazard_of)?;
        let mut job = self.oracle.job.clone();
        for insert in &mut job.inserts {
            insert.settings.cdc_events_duplicate = kind == HazardKind::Duplicates;
        }
        let mut query = SinkQuery::new(&build_job("", &job).ok()?, &sink.plan);
        query.gaps.clone_from(&sink.query.gaps);
        let intended = self.evaluate(&query).ok()?;
        let rows = subtract(&count_rows(batch_result.rows()), &count_rows(intended.rows()));
        let deviation = Deviation::new(sink, self.cause_in_table(kind, sink, table), rows);
        deviation.filter(|_| !intended.difference(found).is_empty())
    }
}

/// Moves the rows that a replay has repeated under another unstable key from inexact processing to
/// the hazard `recovery`: exactly-once state would leave them too.
pub fn split_off_orphans(
    sink: &SinkOracle,
    batch_result: &BatchResult,
    found: &RowCounts,
    deviation: Deviation,
) -> Vec<Deviation> {
    let is_unstable =
        |key: &[usize]| unstable_columns(batch_result).iter().any(|at| key.contains(at));
    let applies = deviation.cause == DeviationCause::InexactProcessing
        && sink.hazard(HazardKind::NonDeterministic).is_none()
        && sink.upsert_key().is_some_and(is_unstable);
    let Some(hazard) = planned(sink, HazardKind::Recovery).filter(|_| applies) else {
        return vec![deviation];
    };
    let foreign = foreign_rows(batch_result, found);
    let mut excess = deviation.rows.values().sum::<i64>().max(0);
    let mut orphans = deviation.rows.clone();
    orphans.retain(|row, copies| {
        *copies > 0 && !foreign.contains_key(row) && withdraw(&mut excess, *copies) > 0
    });
    let rest = Deviation::new(sink, deviation.cause, subtract(&deviation.rows, &orphans));
    rest.into_iter().chain(Deviation::new(sink, hazard, orphans)).collect()
}

/// Subtracts tables. Rows with the same stable part cancel each other; the first stands for all.
fn stable_difference(
    found: &RowCounts,
    other: &RowCounts,
    unstable: &BTreeSet<usize>,
) -> RowCounts {
    let mut firsts = BTreeMap::new();
    add_up(subtract(found, other).into_iter().map(|(row, copies)| {
        (firsts.entry(stable_part(&row, unstable)).or_insert(row).clone(), copies)
    }))
}

/// Whether an operator is a filter with a nondeterministic condition.
fn filters_by_chance(part: &Relation) -> bool {
    let Operator::Step(Step::Filter(condition)) = &part.operator else { return false };
    !condition.is_deterministic()
}

fn has_acted(rules: &[BoltRule], rule: Rule) -> bool {
    rules.iter().any(|acted| acted.applied.rule == rule)
}

/// Returns a hazard as a cause, if the plan of the sink has it.
fn planned(sink: &SinkOracle, kind: HazardKind) -> Option<DeviationCause> {
    sink.hazard(kind).cloned().map(DeviationCause::Hazard)
}

/// Returns the hazard of the first state that has expired.
fn expiry_hazard(sink: &SinkOracle, rules: &[BoltRule]) -> Option<DeviationCause> {
    let has_expired = |state: &ExpiringState| {
        rules.iter().any(|BoltRule { bolt, applied: AppliedRule { rule, side } }| {
            let is_other_side =
                matches!(state.content, StateContent::JoinSide(own) if own != usize::from(*side));
            *rule == Rule::Expiry && *bolt == state.bolt && !is_other_side
        })
    };
    let hazard = sink.hazards.iter().find(|hazard| hazard.state.as_ref().is_some_and(has_expired));
    hazard.cloned().map(DeviationCause::Hazard)
}

/// Returns the rows that are no copy of a row of the batch result. Copies can differ in open cells.
fn foreign_rows(batch_result: &BatchResult, found: &RowCounts) -> RowCounts {
    // Each expected row matches only one row per pass, so repeat until no further row matches.
    let mut rest = RowCounts::from_iter(found.keys().map(|row| (row.clone(), 1)));
    loop {
        let mut surplus = batch_result.difference(&rest);
        surplus.retain(|_, copies| *copies > 0);
        if surplus.len() == rest.len() {
            return surplus;
        }
        rest = surplus;
    }
}

/// If the plan can reorder changes, attributes the rows whose key a retraction has deleted.
fn take_disorder(rows: &mut Attribution<'_>, sink: &SinkOracle) {
    if let Some(cause) = planned(sink, HazardKind::Disorder) {
        rows.take_deleted_keys(&cause);
    }
}

/// Replays a sink's changes in the control run, noting deleted keys and retractions that precede
/// their row.
fn control_table(sink: &SinkOracle, result: &ScheduleResult) -> FinalTable {
    let name = &sink.plan.name;
    let outputs = result.changes.iter().filter_map(|step| step.get(name)).flatten();
    let (mut table, mut live) = (FinalTable::default(), BTreeMap::<_, i64>::new());
    for (copies, row) in outputs.map(|output| sink.change(output)) {
        match sink.key_of(row) {
            Some(key) if copies < 0 => _ = table.deleted_keys.insert(key),
            Some(key) => _ = table.deleted_keys.remove(&key),
            None => match live.entry(row).or_default() {
                held if *held + copies >= 0 => *held += copies,
                _ => *table.early_retractions.entry(row.to_vec()).or_default() += 1,
            },
        }
    }
    FinalTable { rows: result.table(name, sink.upsert_key()), ..table }
}

pub(super) fn upstream_names<'a>(topology: &'a Topology, sink: &'a str) -> BTreeSet<&'a str> {
    let mut names = BTreeSet::from([sink]);
    for component in topology.in_order().rev() {
        if names.contains(component.name.as_str()) {
            names
                .extend(component.inputs.iter().map(|input| &*topology.component(input.from).name));
        }
    }
    names
}
