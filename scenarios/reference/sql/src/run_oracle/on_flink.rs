//! The causes of differing rows in a job on Flink, whose operators report neither late rows nor
//! expiry.
//!
//! Our own operators show which rules can have acted. Flink then runs without these rules, so that
//! they cover no defect.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::component::Outcome;
use stormglass_api::time::END;
use stormglass_api::topology::ReadPartition;
use stormglass_audit::auditor::LateInput;
use stormglass_audit::specification::{AppliedRule, Rule};
use stormglass_flink_host::job::LoadedJob;
use stormglass_flink_rules::options::table::STATE_TTL;
use stormglass_sim::time::{Instant, Span};
use stormglass_sql_formats::table::Table;
use stormglass_sql_plan::parse_duration;
use stormglass_sql_plan::physical::facts::{PlannedJob, StateContent};
use stormglass_sql_plan::relation::clock_windows::ClockWindows;
use stormglass_sql_plan::relation::determinism::unstable_columns;
use stormglass_sql_syntax::{Definition, Statement, parse, with_option_values};

use super::comparison::upstream_names;
use super::control_run::{CLOCK, MAX_STEPS, TIMER_HORIZON, in_order_of_arrival};
use super::disturbances::{LateInputs, WaitingKeys};
use super::source_keys::decode;
use super::{HostedPlan, JobOracle, SinkOracle};
use crate::hosted::topology::{column_types, with_sorted_maps};
use crate::schedule::{
    BoltRule, InputStep, Schedule, ScheduleDriver, ScheduleResult, StepEnd, StepRecord,
};

/// A time to live that no run reaches.
const LASTING: &str = "3650 d";
const EMIT_STRATEGY: &str = "scan.watermark.emit.strategy";

/// The rules that can have acted before a sink.
#[derive(Debug, Default)]
pub struct PossibleRules {
    pub rules: Vec<BoltRule>,
    /// `None` if any row can have been late.
    pub late_inputs: Option<Vec<LateInputs>>,
    /// Flink fires no timer in processing time after the end of its input.
    pub last_timers: Vec<WaitingKeys>,
}

impl HostedPlan {
    /// Returns the job with times to live that no run reaches, if it has the same chains.
    pub fn without_expiry(&self) -> Result<Option<Arc<LoadedJob>>, String> {
        let lasting = self.load_lasting(None)?;
        let [ours, theirs] = [&self.loaded, &lasting].map(|job| {
            Vec::from_iter(job.graph.chains.iter().map(|it| (it.name.clone(), it.inputs.clone())))
        });
        Ok((ours == theirs).then_some(lasting))
    }

    /// Loads the job with times to live that no run reaches, and with `emit_strategy` in place of
    /// the strategies of its watermarks.
    fn load_lasting(&self, emit_strategy: Option<&str>) -> Result<Arc<LoadedJob>, String> {
        let mut spec = self.loaded.spec.clone();
        if let Some(value) = spec.options.get_mut(STATE_TTL)
            && expires(value)
        {
            *value = LASTING.into();
        }
        let script = spec.script.as_mut().expect("the job is a script");
        script.text = lasting_script(&script.text, emit_strategy);
        LoadedJob::load(Arc::clone(&self.loaded.flink), spec, self.loaded.timeout)
            .map_err(|failure| failure.to_string())
    }
}

fn expires(ttl: &str) -> bool {
    parse_duration(ttl).is_some_and(|ttl| !ttl.is_zero())
}

/// Changes the options in the script itself, because they take precedence over those of the job.
fn lasting_script(text: &str, emit_strategy: Option<&str>) -> String {
    let (mut ttls, mut table_options) = (Vec::new(), Vec::new());
    for parsed in parse(text, None, &[]) {
        match parsed.statement {
            Ok(Statement::Set(set)) if set.key == STATE_TTL => ttls.push(set),
            Ok(
                Statement::Create(.., Definition::Table { table, .. })
                | Statement::Alter(.., table),
            ) => table_options.extend(table.options),
            _ => {}
        }
        for hint in parsed.hints {
            match (hint.name.as_str(), hint.options) {
                ("STATE_TTL", Ok(options)) => ttls.extend(options),
                ("OPTIONS", Ok(options)) => table_options.extend(options),
                _ => {}
            }
        }
    }
    ttls.retain(|ttl| expires(&ttl.value));
    let mut changes = Vec::from_iter(ttls.into_iter().map(|ttl| (ttl, LASTING)));
    for option in table_options {
        if let Some(strategy) = emit_strategy
            && option.key == EMIT_STRATEGY
        {
            changes.push((option, strategy));
        }
    }
    with_option_values(text, changes)
}

impl JobOracle {
    pub(crate) fn on_flink(planned: &PlannedJob, hosted: HostedPlan) -> JobOracle {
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

    /// Runs Flink and our operators by one schedule, without faults and with a clock that stands.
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
        // A schedule decides only on periodic watermarks.
        let flink = schedule.run_on_flink(job, &self.plan.load_lasting(Some("on-periodic"))?);
        let own = schedule.run(job, &self.oracle.without_expiry(&self.plan.own));
        let mut both = [flink.map_err(|failure| failure.to_string())?, own.map_err(|why| why.0)?];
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
        let at = |bolt: &str, rule, side| BoltRule {
            bolt: bolt.into(),
            applied: AppliedRule { rule, side },
        };
        let mut rules = self.rules_by_clock()?;
        rules.retain(|rule| upstream.contains(rule.bolt.as_str()));
        if rules.iter().all(|rule| rule.applied.rule != Rule::Expiry) {
            // A failover can make state older than it gets otherwise.
            let states = sink.hazards.iter().filter_map(|hazard| hazard.state.as_ref());
            rules.extend(states.filter(|state| state.ttl <= elapsed).map(|state| {
                at(&state.bolt, Rule::Expiry, u8::from(state.content == StateContent::JoinSide(1)))
            }));
        }
        let late_inputs = self.late_inputs(sink, elapsed)?.map(|mut late| {
            late.retain(|bolt, inputs| upstream.contains(bolt.as_str()) && !inputs.is_empty());
            Vec::from_iter(late.into_iter().map(|(bolt, inputs)| LateInputs { bolt, inputs }))
        });
        if late_inputs.as_ref().is_none_or(|late| !late.is_empty()) {
            rules.push(at(&sink.plan.name, Rule::LateRow, 0));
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

    /// Returns by bolt the inputs that are late in any run. The watermark of a task is at most that
    /// of each partition, unless one is idle.
    fn late_inputs(
        self,
        sink: &SinkOracle,
        elapsed: Span,
    ) -> Outcome<Option<BTreeMap<String, Vec<LateInput>>>> {
        let job = &self.oracle.job;
        let mut timed = Vec::new();
        for at in sink.plan.relation.scanned_tables() {
            let table = &job.tables[at];
            let Some((time, _)) = table.watermark.filter(|_| job.is_streamed(at)) else { continue };
            if unstable_columns(table).contains(&time) {
                return Ok(None);
            }
            let own = self.input.iter().filter(|partition| partition.spout == table.name);
            timed.extend(own.map(|partition| (table, partition)));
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_values_of_options_change() {
        let script = |ttl: &str, unquoted_ttl: &str, strategy: &str| {
            format!(
                "SET '{STATE_TTL}' = /* 1 h */ '{ttl}'; SET {STATE_TTL} = {unquoted_ttl};
             CREATE TABLE t (k STRING, f AS own(k)) WITH ('{EMIT_STRATEGY}' = '{strategy}');
             SELECT /*+ STATE_TTL('t' = '{ttl}', 'u' = '0') */ 'on-event', '1 h' FROM t"
            )
        };
        let changed = lasting_script(&script("1 h", "2 h", "on-event"), Some("on-periodic"));
        assert_eq!(changed, script(LASTING, &format!("'{LASTING}'"), "on-periodic"));
    }
}
