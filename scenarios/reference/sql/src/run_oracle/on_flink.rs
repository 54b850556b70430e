//! Finds the causes of differing rows when a job runs on Flink, whose operators report neither late
//! rows nor state expiry.
//!
//! A *rule* is a behaviour, such as dropping late rows, that makes the output differ from the batch
//! result. Stormglass's own operators (`own`) show which rules may have applied. Flink is then run
//! without those rules, so that they cannot hide a defect.

use std::collections::BTreeMap;
use stormglass_api::component::Outcome;
use stormglass_api::time::END;
use stormglass_api::topology::ReadPartition;
use stormglass_api::value::Value;
use stormglass_audit::auditor::LateInput;
use stormglass_audit::specification::{AppliedRule, Rule};
use stormglass_sim::time::{Instant, Span};
use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_plan::physical::facts::{PlannedJob, PlannedSink, StateContent};
use stormglass_sql_plan::relation::clock_windows::ClockWindows;
use stormglass_sql_plan::relation::determinism::unstable_columns;

use super::comparison::upstream_names;
use super::control_run::{CLOCK, MAX_STEPS, TIMER_HORIZON, in_order_of_arrival};
use super::disturbances::{LateInputs, WaitingKeys};
use super::source_keys::decode;
use super::{HostedPlan, JobOracle, SinkOracle};
use crate::batch_result::sorted_maps;
use crate::schedule::{
    BoltRule, InputStep, Schedule, ScheduleDriver, ScheduleResult, StepEnd, StepRecord,
};

/// The rules that can have acted before a sink.
#[derive(Debug, Default)]
pub struct PossibleRules {
    pub rules: Vec<BoltRule>,
    /// `None` if any row can have been late.
    pub late_inputs: Option<Vec<LateInputs>>,
    /// Flink fires no timer in processing time after the end of its input.
    pub last_timers: Vec<WaitingKeys>,
}

pub fn column_types(sink: &PlannedSink) -> Vec<SqlType> {
    sink.relation.columns.iter().map(|column| column.ty).collect()
}

/// Applies [`sorted_maps`] to the fields that follow the kind of a change.
pub fn with_sorted_maps(change: &[Value], types: &[SqlType]) -> Vec<Value> {
    let mut change = change.to_vec();
    change.iter_mut().skip(1).zip(types).for_each(|(value, ty)| *value = sorted_maps(value, *ty));
    change
}

impl JobOracle {
    pub fn on_flink(planned: &PlannedJob, hosted: HostedPlan) -> JobOracle {
        JobOracle {
            job: planned.job.clone(),
            sinks: planned.sinks.iter().map(|sink| SinkOracle::new(planned, sink)).collect(),
            hosted: Some(hosted),
            stages: Vec::new(),
            stateful_bolts: planned.stateful_bolts.clone(),
        }
    }
}

/// A job on Flink with its input.
#[derive(Clone, Copy, Debug)]
pub struct HostedJob<'a> {
    pub(super) oracle: &'a JobOracle,
    pub(super) plan: &'a HostedPlan,
    pub(super) input: &'a [ReadPartition<'a>],
}

impl HostedJob<'_> {
    fn records(self) -> Vec<StepRecord> {
        in_order_of_arrival(&self.oracle.job, self.input)
    }

    fn last_step(self, clock: i64) -> InputStep {
        let ended = self.oracle.job.tables.iter().map(|table| table.name.clone()).collect();
        InputStep { clock, ended, holds_watermarks: true, ..InputStep::default() }
    }

    /// Runs Flink and Stormglass's operators on the same schedule, without faults and with a
    /// stopped clock.
    pub(super) fn run_both(self, holds_watermarks: bool) -> Result<[ScheduleResult; 2], String> {
        let (job, records) = (&self.oracle.job, self.records());
        let batches = records.chunks(records.len().div_ceil(MAX_STEPS).max(1));
        let mut steps = Vec::from_iter(batches.map(|batch| InputStep {
            clock: CLOCK,
            records: batch.to_vec(),
            holds_watermarks,
            ended: Vec::new(),
            end: StepEnd::Nothing,
        }));
        steps.extend([CLOCK, CLOCK + TIMER_HORIZON].map(|clock| self.last_step(clock)));
        let schedule = Schedule { race: None, steps };
        let flink = self.plan.engine.run(job, &schedule)?;
        let own = schedule.run(job, &self.oracle.without_expiry(&self.plan.own));
        let mut both = [flink, own.map_err(|why| why.0)?];
        for sink in &self.oracle.sinks {
            let types = column_types(&sink.plan);
            let steps = both.iter_mut().flat_map(|result| &mut result.changes);
            for change in steps.filter_map(|step| step.get_mut(&sink.plan.name)).flatten() {
                *change = with_sorted_maps(change, &types);
            }
        }
        Ok(both)
    }

    /// Returns the rules for a run whose clocks have advanced by at most `elapsed`.
    ///
    /// # Errors
    /// If our operators fail on the input.
    pub fn possible_rules(self, sink: &SinkOracle, elapsed: Span) -> Outcome<PossibleRules> {
        let upstream = upstream_names(&self.plan.own, &sink.plan.name);
        let rule_at = |bolt: &str, rule, side| BoltRule {
            bolt: bolt.into(),
            applied: AppliedRule { rule, side },
        };
        let mut rules = self.rules_by_clock()?;
        rules.retain(|rule| upstream.contains(rule.bolt.as_str()));
        if rules.iter().all(|rule| rule.applied.rule != Rule::Expiry) {
            // A failover can make state older than it gets otherwise.
            let states = sink.hazards.iter().filter_map(|hazard| hazard.state.as_ref());
            rules.extend(states.filter(|state| state.ttl <= elapsed).map(|state| {
                rule_at(
                    &state.bolt,
                    Rule::Expiry,
                    u8::from(state.content == StateContent::JoinSide(1)),
                )
            }));
        }
        let late_inputs = self.late_inputs(sink, elapsed)?.map(|mut late| {
            late.retain(|bolt, inputs| upstream.contains(bolt.as_str()) && !inputs.is_empty());
            Vec::from_iter(late.into_iter().map(|(bolt, inputs)| LateInputs { bolt, inputs }))
        });
        if late_inputs.as_ref().is_none_or(|late| !late.is_empty()) {
            rules.push(rule_at(&sink.plan.name, Rule::LateRow, 0));
        }
        let mut last_timers = Vec::new();
        if self.waits_for_clock(sink)? {
            last_timers.push(WaitingKeys { bolt: sink.plan.name.clone(), keys: Vec::new() });
        }
        Ok(PossibleRules { rules, late_inputs, last_timers })
    }

    /// Whether a sink gets rows from timers in processing time.
    fn waits_for_clock(self, sink: &SinkOracle) -> Outcome<bool> {
        if ClockWindows::period(&sink.plan.relation).is_some() {
            return Ok(true);
        }
        let own = self.oracle.without_expiry(&self.plan.own);
        let mut driver = ScheduleDriver::new(&self.oracle.job, &own);
        driver.step(&InputStep { records: self.records(), ..self.last_step(CLOCK) })?;
        let later = driver.step(&self.last_step(CLOCK + TIMER_HORIZON))?;
        Ok(later.get(&sink.plan.name).is_some_and(|rows| !rows.is_empty()))
    }

    /// Returns the rules that act if each record is read at its arrival, and none is late.
    fn rules_by_clock(self) -> Outcome<Vec<BoltRule>> {
        let mut driver = ScheduleDriver::new(&self.oracle.job, &self.plan.own);
        let mut step = InputStep { clock: CLOCK, holds_watermarks: true, ..InputStep::default() };
        let mut records = self.records();
        records.sort_by_key(|next| next.record.arrival);
        for next in records {
            step.clock = CLOCK + next.record.arrival.since(Instant::ZERO).as_millis();
            step.records = vec![next];
            driver.step(&step)?;
        }
        Ok(driver.rules())
    }

    /// Returns by bolt the inputs that can be late in some run, or `None` if any can. The watermark
    /// of a task is at most that of each partition, unless one is idle, so the worst case for a
    /// partition is to be read last.
    fn late_inputs(
        self,
        sink: &SinkOracle,
        elapsed: Span,
    ) -> Outcome<Option<BTreeMap<String, Vec<LateInput>>>> {
        let job = &self.oracle.job;
        let mut timed = Vec::new();
        for index in sink.plan.relation.scanned_tables() {
            let table = &job.tables[index];
            let Some((time, _)) = table.watermark.filter(|_| job.is_streamed(index)) else {
                continue;
            };
            if unstable_columns(table).contains(&time) {
                return Ok(None);
            }
            let partitions = self.input.iter().filter(|partition| partition.spout == table.name);
            timed.extend(partitions.map(|partition| (table, partition)));
        }
        let mut timeouts = timed.iter().filter_map(|(table, _)| table.idle_timeout);
        if timed.len() > 1 && timeouts.any(|timeout| timeout <= elapsed) {
            return Ok(None);
        }
        let mut late = BTreeMap::<_, Vec<_>>::new();
        for (table, partition) in timed {
            let mut driver = ScheduleDriver::new(job, &self.plan.own);
            self.read_last(&mut driver, table, partition)?;
            let auditor = driver.auditor.get();
            for bolt in self.plan.own.components() {
                let inputs = auditor.late_inputs(bolt.id).unwrap_or_default();
                late.entry(bolt.name.to_string()).or_default().extend_from_slice(inputs);
            }
        }
        Ok(Some(late))
    }

    /// Reads a partition after all others, with a watermark after each of its records.
    fn read_last(
        self,
        driver: &mut ScheduleDriver<'_>,
        table: &Table,
        partition: &ReadPartition<'_>,
    ) -> Outcome {
        let (column, delay) = table.watermark.expect("the table has event time");
        let (last, records): (Vec<_>, Vec<_>) = self.records().into_iter().partition(|next| {
            next.table == table.name && next.position.partition() == partition.in_topic
        });
        let mut others = InputStep { records, ..self.last_step(CLOCK) };
        others.ended.retain(|name| *name != table.name);
        driver.step(&others)?;
        let mut highest = None;
        for StepRecord { record, position, .. } in last {
            driver.harness.record_at(&table.name, position, &record)?;
            driver.harness.flush()?;
            let rows = decode(table, &record, position).into_iter();
            highest = highest.max(rows.filter_map(|(_, row)| row[column].as_int()).max());
            if let Some(time) = highest {
                driver.harness.watermark(&table.name, time.saturating_sub(delay))?;
            }
        }
        driver.harness.watermark(&table.name, END)
    }
}
