//! Compares the table that readers of a SQL sink see with the batch result of its query.
//!
//! To tell a wrong plan from the effects of faults, late rows and state TTL, the plan is also
//! checked in a *control run* that has none of these.
//!
//! A *deviation* is a set of differing rows with its cause, such as a hazard. An *open cell* is a
//! value of the batch result for which the query allows several results. A *rule* is a legal way
//! for an operator to depart from the batch result, such as dropping a late row or expiring state.
//! *Own* data is the user's, as opposed to generated rows. A *hosted* job runs on real Flink
//! operators.

use std::cell::OnceCell;
use std::collections::BTreeSet;

use stormglass_api::time::LateKind;
use stormglass_api::topology::{Component, ComponentKind, Delivery, ReadPartition};
use stormglass_audit::specification::{AppliedRule, Rule};
use stormglass_flink_rules::{HazardKind, PlanHazard};
use stormglass_format::budget::Name;
use stormglass_reference::results::SinkResults;
use stormglass_reference_sql::batch_result::{
    BatchResult, OpenCause, QueryLosses, RowCounts, misses_row_outside,
};
use stormglass_reference_sql::run_oracle::comparison::{
    InputComparison, PlanCheck, Processing, SinkRun, split_off_orphans,
};
use stormglass_reference_sql::run_oracle::deviations::{Deviation, DeviationCause, FinalTable};
use stormglass_reference_sql::run_oracle::disturbances::LateInputs;
use stormglass_reference_sql::run_oracle::on_flink::PossibleRules;
use stormglass_reference_sql::run_oracle::{JobOracle, SinkOracle};
use stormglass_reference_sql::schedule::BoltRule;
use stormglass_reference_sql::table_input::ReadOrder;
use stormglass_runner::difference::{AnomalyCounts, subtract};
use stormglass_verdict::checks::{CheckFacts, CheckKind, Skipped};
use stormglass_verdict::finding::{Finding, Subject, UserText, WrongRows};
use stormglass_verdict::report::Findings;

use super::finished_run::{FinishedRun, abstained, keep_difference};
use crate::outcome::results::ResultFacts;

/// Number of records on which the plan of a large run is checked.
const PREFIX_RECORDS: usize = 2_000;
/// Factor by which a sum may grow faster after that prefix than in it.
const GROWTH_MARGIN: u128 = 2;
const LATE_ROW: AppliedRule = AppliedRule { rule: Rule::LateRow, side: 0 };

pub(super) struct SqlCheck<'a> {
    run: &'a FinishedRun<'a>,
    oracle: &'a JobOracle,
    whole: InputComparison<'a>,
    /// Set if the input is so large that it is evaluated in full only when necessary.
    prefix: Option<InputComparison<'a>>,
    without_expiry: OnceCell<Vec<ResultFacts>>,
}

impl<'a> SqlCheck<'a> {
    pub(super) fn new(run: &'a FinishedRun<'a>, oracle: &'a JobOracle) -> Self {
        let order = ReadOrder::OfSources(&run.dataflow.topology);
        let whole = InputComparison::new(oracle, &run.dataflow.topology, run.partitions(), order);
        let is_large = oracle.hosted.is_none() && !run.scenario.audits_all(run.input.len());
        let prefix = is_large.then(|| whole.prefix(PREFIX_RECORDS));
        SqlCheck { run, oracle, whole, prefix, without_expiry: OnceCell::new() }
    }

    /// Checks the table of a sink. If that is skipped, the control run still checks the plan.
    pub(super) fn check_sink(
        &self,
        sink: &Component,
        results: &mut Vec<ResultFacts>,
        findings: &mut Findings,
    ) -> Result<(), Skipped> {
        let oracle = self.oracle.sink(&sink.name).ok_or(Skipped::NoReference)?;
        if self.run.scenario.why_no_batch_result().is_some() {
            results.extend(self.repeated_outputs(sink, oracle));
            return Err(Skipped::NoReference);
        }
        let result = self.compare(sink, oracle, findings).map(|facts| results.push(facts));
        match &result {
            Err(Skipped::Abstained { reason }) => {
                self.report_plan(sink, Err(reason.0.clone()), findings)
            }
            // A control run on Flink takes as long as the run itself, and would check none of the
            // run's rows.
            Err(Skipped::Unfinished) if self.oracle.hosted.is_some() => {}
            Err(Skipped::Unfinished) if self.run.end.is_plan_checked_later => {}
            Err(why) if findings.violations().is_empty() => {
                results.extend(self.check_without_table(sink, oracle, why, findings));
            }
            _ => {}
        }
        result
    }

    /// Returns the visible rows that failed attempts have left, for a query without a batch result.
    fn repeated_outputs(&self, sink: &Component, oracle: &SinkOracle) -> Option<ResultFacts> {
        self.run.check_table_is_final(sink).ok()?;
        let (visible, committed) =
            (self.run.visible_table(oracle, sink)?, self.run.oracle_table(sink)?);
        let rows = subtract(&visible.counts(), &committed.counts());
        let deviations =
            Vec::from_iter(Deviation::new(oracle, DeviationCause::RepeatedOutputs, rows));
        Some(ResultFacts { sink: sink.name.to_string(), deviations, ..ResultFacts::default() })
    }

    /// Checks the plan. If the job has read its input, also returns the hazards of the control run.
    fn check_without_table(
        &self,
        sink: &Component,
        oracle: &SinkOracle,
        why: &Skipped,
        findings: &mut Findings,
    ) -> Option<ResultFacts> {
        let (input, unseen) = (self.prefix.as_ref().unwrap_or(&self.whole), RowCounts::new());
        let has_read_all = *why == Skipped::InputRemoved;
        let mut deviations = Vec::new();
        let check = input.batch_result(oracle).and_then(|batch_result| {
            let check = input.check_plan(oracle, &batch_result)?;
            deviations = [
                check.deviations.clone(),
                self.without_assumed(oracle, input.replaced_rows(oracle, &batch_result, &unseen)),
            ]
            .concat();
            Ok(check)
        });
        // The query can fail on records that a stopped job has never read.
        if check.is_ok() || *why != Skipped::Unfinished {
            self.report_plan(sink, check, findings);
        }
        if (has_read_all || *why == Skipped::Upgraded)
            && !self.run.scenario.allows_in(HazardKind::Ttl, &sink.name)
            && self.rules_before(sink).iter().any(|acted| acted.applied.rule == Rule::Expiry)
        {
            let reason = "state has expired, and no final table shows the effect; `--allow ttl` \
                          accepts it";
            self.report_plan(sink, Err(reason.into()), findings);
        }
        deviations.retain(|deviation| has_read_all && deviation.hazard().is_some());
        deviations.iter().for_each(|deviation| self.report(sink, deviation, &unseen, findings));
        let sink = sink.name.to_string();
        (!deviations.is_empty()).then_some(ResultFacts {
            sink,
            deviations,
            ..ResultFacts::default()
        })
    }

    /// Compares the final table of a sink with the batch result, finds the cause of each
    /// difference, and reports those that are not allowed.
    fn compare(
        &self,
        sink: &Component,
        oracle: &SinkOracle,
        findings: &mut Findings,
    ) -> Result<ResultFacts, Skipped> {
        self.run.check_table_is_final(sink)?;
        let gaps = self.run.gaps(sink);
        let (gap, lacks_records) = (self.run.cause_of(&gaps), !gaps.removed.is_empty());
        let has_skipped = lacks_records && self.run.recovery.has_resumed();
        let is_whole = gap.is_none() && gaps.is_empty();
        let why = gap.clone().unwrap_or(Skipped::InputRemoved);
        let oracle = &self.oracle.with_gaps(oracle, gaps).ok_or(why)?;
        let visible = self.run.visible_table(oracle, sink);
        // The oracle's table lacks the outputs of failed attempts, which are checked separately.
        let committed = self.run.oracle_table(sink);
        let committed = committed
            .filter(|_| visible.is_none() || lacks_records || self.run.is_sink_disturbed(sink));
        let deduplicated = self.run.deduplicated_table(oracle, sink);
        let exact = committed.or(deduplicated.as_ref());
        let table = exact.or(visible.as_ref()).ok_or(Skipped::AlreadyDecided)?;
        let replayed = visible.as_ref().filter(|visible| !visible.has_rows_of(table));
        let rules = self.rules_before(sink);
        // A large run that has kept only a checksum is repeated if its rows are needed.
        if let Some(prefix) = &self.prefix {
            let can_differ = !rules.is_empty()
                || replayed.is_some()
                || has_skipped
                || self.whole.is_hazardous(oracle)
                || prefix.batch_result(oracle).is_ok_and(|batch_result| {
                    batch_result.cell_count() == 0 || self.own_sums_may_wrap(&batch_result.losses)
                });
            if !can_differ || table.rows_checksum.is_some() {
                findings.needs_tables |= can_differ;
                return Err(Skipped::LargeInput { records: prefix.record_count() });
            }
        }
        let at_any_time = self.whole.batch_result(oracle).map_err(abstained)?;
        // Only the search for causes needs a sorted copy of the table.
        let is_plain = is_whole && replayed.is_none() && !self.whole.can_replace_rows(oracle);
        if is_plain && at_any_time.is_exactly(table.rows()) && at_any_time.open_cell_count() == 0 {
            let (sink, cells) = (sink.name.to_string(), at_any_time.cell_count());
            return Ok(ResultFacts {
                sink,
                cells,
                own_losses: self.own_losses(oracle, &at_any_time.losses),
                losses: Some(at_any_time.losses),
                ..ResultFacts::default()
            });
        }
        // If the query reads the clock, narrow the batch result to the times that this run has
        // seen.
        let timed = self
            .run
            .end
            .clock
            .and_then(|clock| self.whole.batch_result_at(oracle, &at_any_time, clock));
        let batch_result = timed.as_ref().unwrap_or(&at_any_time);
        let lacks_last_timers = self.run.recovery.has_stopped_before_timers(sink)
            || committed.is_some() && self.run.has_uncommitted_timers(sink);
        let mut run = SinkRun {
            processing: exact.map_or(self.run.processing(sink, table), |_| Processing::ExactlyOnce),
            table: FinalTable {
                rows: table.counts(),
                deleted_keys: table.deleted_keys(),
                ..FinalTable::default()
            },
            late_inputs: self.late_inputs(sink, &rules),
            rules,
            is_fully_audited: self.run.is_fully_audited(sink),
            has_reset_event_time: self.run.has_reset_event_time(),
            exact_records: self.run.exact_records(sink),
            last_timers: if lacks_last_timers { self.run.waiting_keys(sink) } else { Vec::new() },
        };
        let rules_are_known = self.add_possible_rules(oracle, &mut run);
        let mut plan = None;
        let control = || {
            let check = plan.insert(self.whole.check_plan(oracle, &at_any_time));
            check.as_ref().map_or(Vec::new(), |check| check.deviations.clone())
        };
        let mut deviations = self.explain(sink, oracle, batch_result, &run, control);
        // The rules explain differing rows, and show expiry in open cells.
        if !deviations.is_empty() || oracle.hazard(HazardKind::Ttl).is_some() {
            rules_are_known?;
        }
        // If Flink cannot load the job without state TTL, there is no evidence that expiry is the
        // cause.
        if let Some(hosted) = &self.oracle.hosted
            && self.without_expiry.get().is_some_and(|results| results.is_empty())
            && deviations.iter().any(|deviation| deviation.hazard() == Some(HazardKind::Ttl))
        {
            hosted.engine.can_suspend_expiry().map_err(abstained)?;
        }
        // Add the deviations in what readers see: rows replaced under one key, and rows left by
        // failed attempts.
        let replayed = replayed.map(SinkResults::counts);
        let seen = replayed.as_ref().unwrap_or(&run.table.rows);
        let mut replaced =
            self.without_assumed(oracle, self.whole.replaced_rows(oracle, batch_result, seen));
        replaced.retain(|new| deviations.iter().all(|known| known.cause != new.cause));
        deviations.extend(replaced);
        let anomalies =
            has_skipped.then(|| self.anomalies(sink, oracle, seen, &mut deviations)).transpose()?;
        if replayed.is_some() && !has_skipped {
            let rows = self.replayed_rows(sink, oracle, batch_result, seen, &run.table.rows);
            deviations.extend(self.explain_replayed(sink, oracle, batch_result, rows));
        }
        deviations.iter().for_each(|deviation| self.report(sink, deviation, seen, findings));
        if deviations.iter().any(|deviation| deviation.cause == DeviationCause::LateRows)
            && let Some(wrong) =
                self.whole.wrong_by_late_rows(oracle, &at_any_time).map_err(abstained)?
            && let Some(finding) = self.of_flink(sink, "the rules for late rows allow", &wrong)
        {
            findings.report(self.run.dataflow.subject_of(sink.id), finding, []);
        }
        // The run has covered only a part of the input, so check the plan on all of it in the
        // control run.
        if !is_whole && !self.run.end.is_plan_checked_later && findings.violations().is_empty() {
            plan.get_or_insert_with(|| self.whole.check_plan(oracle, &at_any_time));
        }
        if let Some(check) = plan {
            self.report_plan(sink, check, findings);
        }
        let (cells, open_cells) = (batch_result.cell_count(), batch_result.open_cell_count());
        let can_hide_expiry = open_cells > 0 && oracle.hazard(HazardKind::Ttl).is_some();
        let open_table = can_hide_expiry.then_some(run.table.rows);
        Ok(ResultFacts {
            sink: sink.name.to_string(),
            cells,
            own_losses: self.own_losses(oracle, &batch_result.losses),
            losses: Some(batch_result.losses.clone()),
            open_cells,
            openings: batch_result.openings(),
            gap,
            deviations,
            open_table,
            anomalies,
        })
    }

    /// Compares the rows of all attempts with the batch result that includes the skipped records.
    fn anomalies(
        &self,
        sink: &Component,
        oracle: &SinkOracle,
        seen: &RowCounts,
        deviations: &mut Vec<Deviation>,
    ) -> Result<AnomalyCounts, Skipped> {
        let mut gaps = self.run.gaps(sink);
        gaps.removed.clear();
        let oracle = self.oracle.with_gaps(oracle, gaps).ok_or(Skipped::InputRemoved)?;
        let batch_result = self.whole.batch_result(&oracle).map_err(abstained)?;
        let mut rows = batch_result.difference(seen);
        let total = |rows: &RowCounts, sign: i64| -> u64 {
            rows.values().map(|copies| (copies * sign).max(0) as u64).sum()
        };
        let (missing, surplus) = (total(&rows, -1), total(&rows, 1));
        // A repeated row can differ in its open cells, for which the query allows several values.
        let is_open = batch_result.open_cell_count() > 0;
        rows.retain(|row, copies| *copies > 0 && (is_open || seen[row] > *copies));
        let (repeated, expected) = (total(&rows, 1), total(seen, 1) + missing - surplus);
        deviations.extend(Deviation::new(&oracle, DeviationCause::RepeatedOutputs, rows));
        Ok(AnomalyCounts { expected, missing, changed: surplus - repeated, repeated })
    }

    fn is_own(&self, input: &ReadPartition<'_>) -> bool {
        self.run.scenario.is_own_partition(input.partition)
    }

    /// Whether a sum would come close to overflowing its type, if it kept growing as it does over
    /// the prefix.
    fn own_sums_may_wrap(&self, of_prefix: &QueryLosses) -> bool {
        let growth = u128::from(self.run.input.len()) / PREFIX_RECORDS as u128;
        of_prefix.headroom.is_some_and(|headroom| headroom <= growth * GROWTH_MARGIN)
            && self.run.scenario.has_own_data()
    }

    /// Returns the losses that remain if the generated tables are empty, given those over the whole
    /// input. An overflow counts only if it reaches the result.
    fn own_losses(&self, oracle: &SinkOracle, total: &QueryLosses) -> QueryLosses {
        let has_losses = total.wrapped_sums + total.null_rows > 0
            || !total.overflows.is_empty()
            || total.has_unknown_wraps;
        let mut input = self.run.partitions();
        if !has_losses || !input.iter().any(|partition| self.is_own(partition)) {
            return QueryLosses::default();
        }
        let has_generated = !input.iter().all(|partition| self.is_own(partition));
        for generated in input.iter_mut().filter(|partition| !self.is_own(partition)) {
            generated.log = generated.log.records().take(0).collect();
        }
        let topology = &self.run.dataflow.topology;
        let own =
            InputComparison::new(self.oracle, topology, input, ReadOrder::OfSources(topology));
        // If the query fails on the user's tables alone, all losses count as the user's.
        let mut losses = total.clone();
        if has_generated && let Ok(batch_result) = own.batch_result(oracle) {
            losses = batch_result.losses;
        }
        if !losses.overflows.is_empty() {
            losses.overflowed_rows = own.overflowed_rows(oracle);
        }
        // The user's number may reach a calculation only through a join with generated rows.
        if has_generated && losses.overflowed_rows.is_none() && !total.overflows.is_empty() {
            losses.overflowed_rows = self.whole.overflowed_rows(oracle);
            losses.overflow_needs_generated_rows = true;
        }
        losses
    }

    /// Supplies the facts that otherwise come from the audit, which a job on Flink does not have.
    fn add_possible_rules(&self, oracle: &SinkOracle, run: &mut SinkRun) -> Result<(), Skipped> {
        let Some(hosted) = self.whole.hosted() else { return Ok(()) };
        let possible = hosted.possible_rules(oracle, self.run.end.elapsed).map_err(|error| {
            abstained(format!("the built-in operators fail on this input: {}", error.0))
        })?;
        PossibleRules {
            rules: run.rules,
            late_inputs: run.late_inputs,
            last_timers: run.last_timers,
        } = possible;
        run.rules
            .retain(|rule| !(self.run.end.suspends_expiry && rule.applied.rule == Rule::Expiry));
        run.is_fully_audited = false;
        Ok(())
    }

    /// Returns the finding for wrong rows if real Flink computed them; `None` otherwise.
    fn of_flink(&self, sink: &Component, reference: &str, wrong: &Deviation) -> Option<Finding> {
        Some(Finding::FlinkDiffers {
            component: sink.id,
            version: Name(self.oracle.hosted.as_ref()?.engine.version().into()),
            reference: Name(reference.into()),
            rows: wrong.count,
            example: WrongRows::new(&wrong.rows),
        })
    }

    /// Finds the causes of the differing rows. `control` returns those of the control run.
    fn explain(
        &self,
        sink: &Component,
        oracle: &SinkOracle,
        batch_result: &BatchResult,
        run: &SinkRun,
        control: impl FnOnce() -> Vec<Deviation>,
    ) -> Vec<Deviation> {
        // An operator that breaks its specification can have changed any row.
        if self.run.follows_wrong_operator(sink) {
            let rows = batch_result.difference(&run.table.rows);
            return Vec::from_iter(Deviation::new(oracle, DeviationCause::Unexplained, rows));
        }
        let second_run = || {
            let results = self.without_expiry.get_or_init(self.run.end.without_expiry);
            results.iter().find(|result| result.sink == oracle.plan.name)
        };
        let without_expiry = || {
            let remaining = second_run()?.deviations.iter();
            Some(
                remaining
                    .filter(|deviation| arises_in_job(deviation, run.processing))
                    .cloned()
                    .collect(),
            )
        };
        let mut deviations =
            self.whole.deviations(oracle, batch_result, run, without_expiry, control);
        let has_expiry =
            deviations.iter().any(|deviation| deviation.hazard() == Some(HazardKind::Ttl));
        let table = || second_run()?.open_table.as_ref();
        // The batch result cannot show expiry in open cells, so compare those with a second run
        // without state TTL.
        if !has_expiry && batch_result.open_cell_count() > 0 {
            deviations.extend(self.whole.expiry_in_open_cells(oracle, run, table));
        } else if let [expiry] = &mut deviations[..]
            && batch_result.openings().iter().any(|part| part.cause == OpenCause::ArrivalOrder)
            && table().is_some_and(|right| misses_row_outside(&expiry.rows, right))
            && let Some(changed) = self.whole.expiry_in_open_cells(oracle, run, table)
        {
            // The batch result's example of an open row can be one that no order of arrival gives.
            *expiry = changed;
        }
        if !self.guarantees_right_table(sink) {
            return deviations;
        }
        let split = |deviation| split_off_orphans(oracle, batch_result, &run.table.rows, deviation);
        deviations.into_iter().flat_map(split).collect()
    }

    /// Whether this is the upsert sink of a script, in which a replay should leave no trace.
    fn guarantees_right_table(&self, sink: &Component) -> bool {
        matches!(sink.kind, ComponentKind::Sink(Delivery::Idempotent))
            && self.run.scenario.origin.script().is_some()
    }

    /// Returns the visible rows that the oracle's table, which is `committed`, does not account
    /// for.
    fn replayed_rows(
        &self,
        sink: &Component,
        oracle: &SinkOracle,
        batch_result: &BatchResult,
        seen: &RowCounts,
        committed: &RowCounts,
    ) -> RowCounts {
        let mut rows = subtract(seen, committed);
        if self.whole.can_mix_attempts(oracle)
            && rows.values().all(|copies| *copies > 0)
            && batch_result.difference(committed).is_empty()
        {
            return batch_result.difference(seen);
        }
        if self.run.follows_timers(sink) {
            // The oracle has missed the last timers, so only the batch result can check recent
            // rows.
            let recent = (self.run.end.rows_since_restart)(sink);
            rows.retain(|row, copies| *copies > 0 && !recent.contains(row));
            if rows.is_empty() {
                return subtract(
                    &batch_result.difference(seen),
                    &batch_result.difference(committed),
                );
            }
        }
        rows
    }

    /// Returns the rules that operators upstream of a sink have applied. They come from the audit
    /// and, for keys that it does not cover, from the operators' own reports.
    fn rules_before(&self, sink: &Component) -> Vec<BoltRule> {
        let mut rules = Vec::new();
        for bolt in self.run.dataflow.upstream(sink) {
            let reports = self.run.late.iter().map(|entry| &entry.1);
            let reported =
                reports.filter(|report| report.bolt == bolt.name).map(|report| match report.kind {
                    LateKind::ExpiredState(side) => AppliedRule { rule: Rule::Expiry, side },
                    _ => LATE_ROW,
                });
            let mut applied = BTreeSet::from_iter(reported);
            applied.extend(self.run.auditor.rules(bolt.id));
            if !self.run.knows_lost_watermarks(bolt) && self.run.has_lost_event_time(bolt) {
                applied.insert(LATE_ROW);
            }
            let at_bolt = |applied| BoltRule { bolt: bolt.name.to_string(), applied };
            rules.extend(applied.into_iter().map(at_bolt));
        }
        rules
    }

    /// Returns the late inputs upstream of a sink, if the audit has seen all of them.
    fn late_inputs(&self, sink: &Component, rules: &[BoltRule]) -> Option<Vec<LateInputs>> {
        let FinishedRun { dataflow, auditor, .. } = self.run;
        if self.run.has_reset_event_time()
            && !dataflow.upstream(sink).all(|bolt| self.run.knows_lost_watermarks(bolt))
        {
            return None;
        }
        let has_late_inputs = |bolt: &&Component| {
            let mut bolt_rules = rules.iter().filter(|acted| acted.bolt == bolt.name.as_str());
            bolt_rules.any(|acted| matches!(acted.applied.rule, Rule::LateRow | Rule::LateVersion))
        };
        let of_bolt = |bolt: &Component| {
            let inputs = auditor.late_inputs(bolt.id)?.to_vec();
            Some(LateInputs { bolt: bolt.name.to_string(), inputs })
        };
        dataflow.upstream(sink).filter(has_late_inputs).map(of_bolt).collect()
    }

    /// Splits the rows that failed attempts have left into legal repetitions and wrong rows. The
    /// rows of removed records are legal in any sink, because no replay can correct them.
    fn explain_replayed(
        &self,
        sink: &Component,
        oracle: &SinkOracle,
        batch_result: &BatchResult,
        rows: RowCounts,
    ) -> Vec<Deviation> {
        let legal = if !self.guarantees_right_table(sink) {
            rows.clone()
        } else if self.run.gaps(sink).removed.is_empty() {
            RowCounts::new()
        } else {
            let undisturbed = self.run.records_beside_removed(sink);
            self.whole.disturbed_rows(oracle, batch_result, &undisturbed, rows.clone())
        };
        let hazard = oracle.hazard(HazardKind::Recovery).cloned();
        let cause = hazard.map_or(DeviationCause::Unexplained, DeviationCause::Hazard);
        let wrong = Deviation::new(oracle, cause, subtract(&rows, &legal));
        let repeated = Deviation::new(oracle, DeviationCause::RepeatedOutputs, legal);
        repeated.into_iter().chain(wrong).collect()
    }

    /// Removes the key collisions that occur only between generated rows.
    fn without_assumed(&self, oracle: &SinkOracle, mut rows: Vec<Deviation>) -> Vec<Deviation> {
        let is_assumed = || !self.run.scenario.assumed_keys(&oracle.plan).is_empty();
        rows.retain(|deviation| deviation.hazard() != Some(HazardKind::SinkKey) || !is_assumed());
        rows
    }

    /// Returns examples of wrong rows. A row that was overwritten under its key comes with the row
    /// that replaced it.
    fn example(&self, sink: &Component, deviation: &Deviation, seen: &RowCounts) -> WrongRows {
        let key = self.oracle.sink(&sink.name).and_then(|oracle| oracle.plan.upsert_key.as_ref());
        match (deviation.hazard(), key, deviation.rows.first_key_value()) {
            (Some(HazardKind::SinkKey), Some(key), Some(lost)) => {
                let kept =
                    seen.iter().find(|(row, _)| key.iter().all(|at| row[*at] == lost.0[*at]));
                WrongRows::new(kept.into_iter().chain([lost]))
            }
            _ => WrongRows::new(&deviation.rows),
        }
    }

    /// Reports a deviation unless it is legal or allowed.
    fn report(
        &self,
        sink: &Component,
        deviation: &Deviation,
        seen: &RowCounts,
        findings: &mut Findings,
    ) {
        let (component, rows, example) =
            (sink.id, deviation.count, self.example(sink, deviation, seen));
        let finding = match &deviation.cause {
            DeviationCause::Unexplained => self
                .of_flink(sink, "the batch result", deviation)
                .unwrap_or(Finding::TableDiffers { component, rows, example }),
            DeviationCause::RepeatedResults => Finding::ResultRepeated { component, rows, example },
            DeviationCause::Hazard(hazard)
                if !self.run.scenario.allows_in(hazard.kind, &sink.name) =>
            {
                let (cause, hazard) = (self.describe(hazard), Name(hazard.kind.name().into()));
                Finding::HazardOccurred { hazard, component, rows, example, cause }
            }
            _ => return,
        };
        keep_difference(findings, sink, &deviation.rows, seen);
        findings.report(self.run.dataflow.subject_of(component), finding, []);
    }

    fn describe(&self, hazard: &PlanHazard) -> UserText {
        let PlanHazard { kind, location, message, remedy, .. } = hazard;
        let place = match self.run.scenario.origin.script() {
            Some(script) => format!("{}:{}", script.place(location).file, script.line(location)),
            None => "The query".to_string(),
        };
        let name = kind.name();
        UserText(format!("{place}: {message}. Remedy: {remedy}. `--allow {name}` accepts it"))
    }

    /// Records the result of the control run, and reports a wrong step or an unexplained deviation
    /// in it.
    fn report_plan(
        &self,
        sink: &Component,
        check: Result<PlanCheck, String>,
        findings: &mut Findings,
    ) {
        let result = check.map_err(abstained).map(|PlanCheck { deviations, wrong_step }| {
            let defect = deviations.iter().find(|deviation| deviation.is_unexplained());
            let finding = match (wrong_step, defect) {
                // The control run covers the whole job, so the step may not lead to this sink.
                (Some(step), _) => {
                    let finding = Finding::ControlStepDiffers { step: UserText(step) };
                    return findings.report(Subject::Cluster, finding, []);
                }
                (None, Some(defect)) => {
                    let (rows, example) = (defect.count, WrongRows::new(&defect.rows));
                    self.of_flink(sink, "the batch result, in a second run without faults", defect)
                        .unwrap_or(Finding::PlanDiffers { component: sink.id, rows, example })
                }
                (None, None) => return,
            };
            findings.report(self.run.dataflow.subject_of(sink.id), finding, []);
        });
        findings.checks.push(CheckFacts::new(CheckKind::Plan, result).with_subject(&sink.name));
    }
}

/// Whether a deviation is part of the difference between the job's own table and the batch result.
fn arises_in_job(deviation: &Deviation, processing: Processing) -> bool {
    use DeviationCause::{DroppedUpdates, RepeatedOutputs};
    match deviation.hazard() {
        Some(HazardKind::Recovery) => processing != Processing::ExactlyOnce,
        Some(HazardKind::SinkKey | HazardKind::SourceKey) => false,
        _ => !matches!(deviation.cause, RepeatedOutputs | DroppedUpdates),
    }
}
