//! Finds rows that only the final watermark emits, in a job whose real input never ends.
//!
//! If further input could advance the watermark, the rows are only counted. Otherwise they get the
//! outcome `stuck-watermark`.

use std::cell::LazyCell;

use stormglass_api::ids::Partition;
use stormglass_api::test_driver::TopologySnapshot;
use stormglass_api::time::END;
use stormglass_api::topology::{Component, Topology};
use stormglass_format::scenario::Scenario;
use stormglass_reference::dataflow::Dataflow;
use stormglass_reference_sql::run_oracle::JobOracle;
use stormglass_reference_sql::schedule::{InputStep, ScheduleDriver, SinkChanges, StepRecord};
use stormglass_sql_formats::table::Table;
use stormglass_sql_plan::is_bounded;
use stormglass_sql_plan::job::Job;

use crate::checkers::Checkers;
use crate::metrics::event_times::event_time_bolts;
use crate::outcome::RunOutcome;
use crate::outcome::assumptions::Assumed;
use crate::outcome::record_outcomes::{OutcomeEffect, OutcomeRule, RecordOutcome};
use crate::run::setup::{Setup, table_input};

/// Number of records per table that are sampled from an input that is too long for a full audit.
const SAMPLED_RECORDS: usize = 1_000;

/// The rows of a sink that are emitted only at the end of the input.
pub struct ReleasedRows {
    /// Name of the sink.
    pub sink: String,
    /// Number of rows that wait for the end of the input.
    pub rows: u64,
    /// Number of all rows of the sink.
    pub all: u64,
}

/// A Flink Kafka source with more tasks than partitions. On Flink, a task without a partition holds
/// back the watermark unless it has an idle timeout. The simulation ignores such tasks.
pub struct SpareTasks<'a> {
    /// Name of the source.
    pub source: &'a str,
    /// Its parallelism.
    pub tasks: u16,
    /// Whether the user has set both numbers. A sample of the input may lack some partitions.
    pub is_stated: bool,
}

impl SpareTasks<'_> {
    /// Reports the rows as stuck if the user has set both numbers. Otherwise adds the assumption
    /// that every task has a partition.
    pub fn check(&self, scenario: &Scenario, rows: ReleasedRows, outcome: &mut RunOutcome) {
        let SpareTasks { source, tasks, is_stated } = self;
        if *is_stated {
            let cause = format!(
                "{source} has fewer partitions than its {tasks} tasks, and on Flink a task without \
                 a partition holds back the watermark; lower the parallelism, or set a short idle \
                 timeout"
            );
            add_stuck_rows(scenario, rows, cause, outcome);
        } else {
            let condition = format!("{source} has a partition for each of its {tasks} tasks");
            outcome.assume(Assumed::Setting { condition });
        }
    }
}

/// Adds the outcome `stuck-watermark` for the rows of a sink, unless that sink already has one.
pub fn add_stuck_rows(
    scenario: &Scenario,
    ReleasedRows { sink, rows, all }: ReleasedRows,
    cause: String,
    outcome: &mut RunOutcome,
) {
    let record_outcome =
        RecordOutcome::new(OutcomeRule::StuckWatermark, OutcomeEffect::Pending, &sink, rows);
    // The same rows can wait for several sources.
    if outcome
        .record_outcomes
        .rules
        .iter()
        .all(|known| known.rule != record_outcome.rule || known.place != sink)
    {
        outcome.record_outcomes.add(
            &scenario.allow_hazards,
            RecordOutcome { among: all, detail: Some(cause), ..record_outcome },
        );
    }
}

/// Whether the user has set the number of partitions that a spout reads.
pub fn states_partitions(scenario: &Scenario, spout: &Component) -> bool {
    let written = scenario.origin.as_written();
    let place = scenario.place_of(Partition(spout.partitions.start));
    // The first topic of a job becomes `input`.
    let topics = written.document().and_then(|tree| tree.find("topics"));
    let mut topics = topics.into_iter().flat_map(|topics| topics.entries());
    let first = topics.find(|topic| !scenario.topics.contains_key(&topic.key));
    written.has_key(&place.path("partitions"))
        || place.partitions.start == 0
            && first.is_some_and(|first| first.value.get("partitions").is_some())
}

/// Looks for rows that a stuck watermark holds back, in a script or topology that has read all
/// records. Jobs on real Flink code are checked by their host instead.
pub(super) fn check(setup: &Setup, checkers: &Checkers, outcome: &mut RunOutcome) {
    let Setup { scenario, topology, log, .. } = setup;
    if log.is_unbounded {
        check_unused_partitions(setup, &checkers.dataflow, outcome);
    }
    let Some((parsed, oracle)) = scenario.origin.script().zip(JobOracle::of(topology)) else {
        return;
    };
    let job = &oracle.job;
    let has_event_time = job.tables.iter().any(|table| table.watermark.is_some());
    if !parsed.is_endless() || !has_event_time || scenario.why_no_batch_result().is_some() {
        return;
    }
    let plan = LazyCell::new(|| job.plan("job").and_then(|planned| planned.build()).ok());
    let mut cached_input = None;
    // Evaluate the script on its input only when first needed, and reuse it unless the query fails.
    let mut rows_at_end = |stuck| {
        let mut input =
            cached_input.take().or_else(|| ReadInput::new(setup, job, plan.as_ref()?))?;
        let rows = input.rows_at_end(stuck)?;
        cached_input = Some(input);
        Some(rows)
    };
    for table in
        job.tables.iter().filter(|table| table.watermark.is_some() && table.idle_timeout.is_none())
    {
        let declared = &table.description;
        let own_tasks = declared.option("scan.parallelism").and_then(|text| text.parse().ok());
        // Find unbounded Kafka sources that have more tasks than partitions.
        if let Some(tasks) = own_tasks.or(parsed.script().settings().parallelism)
            && let Some(spout) = topology.find(&table.name)
            && (1..usize::from(tasks)).contains(&spout.partitions.len())
            && declared.connector.is_kafka()
            && !is_bounded(declared)
        {
            let is_stated = states_partitions(scenario, spout);
            let spare = SpareTasks { source: &table.name, tasks, is_stated };
            for rows in rows_at_end(Some(spare.source)).unwrap_or_default() {
                spare.check(scenario, rows, outcome);
            }
        }
    }
    let has_files = scenario.script_topics().iter().any(|(_, topic)| topic.source.file().is_some());
    let has_ended = !log.is_unbounded && checkers.recovery.has_finished();
    if has_files && has_ended && scenario.audits_all(log.len()) {
        for ReleasedRows { sink, rows, all } in rows_at_end(None).unwrap_or_default() {
            outcome.assume(Assumed::EndOfInput { sink, rows, all });
        }
    }
}

/// Finds the empty sinks behind a partition whose share of an endless input is 0.
fn check_unused_partitions(setup: &Setup, dataflow: &Dataflow, outcome: &mut RunOutcome) {
    let Setup { scenario, topology, log, .. } = setup;
    let reaches =
        |from: &Component, to: &Component| dataflow.upstream(to).any(|other| other.id == from.id);
    let records = |partition: u16| log.partitions[usize::from(partition)].len();
    let is_unused = |partition: u16| {
        let place = scenario.place_of(Partition(partition));
        let number = usize::from(partition - place.partitions.start);
        place.settings.shares.iter().cycle().nth(number) == Some(&0) && records(partition) == 0
    };
    for spout in topology.spouts() {
        let never_idles = spout.timing.source.is_some_and(|source| source.strategy.idle.is_none());
        if !never_idles || !spout.partitions.clone().any(is_unused) {
            continue;
        }
        for sink in topology.sinks() {
            if outcome.published.get(sink.name.as_str()) == Some(&0)
                && event_time_bolts(dataflow)
                    .any(|bolt| reaches(spout, bolt) && reaches(bolt, sink))
            {
                let all = spout.partitions.clone().map(records).sum();
                let rows = ReleasedRows { sink: sink.name.to_string(), rows: all, all };
                let cause = format!(
                    "a partition of {} gets no records (its share is 0), and holds back the \
                     watermark; set an idle timeout",
                    spout.name
                );
                add_stuck_rows(scenario, rows, cause, outcome);
            }
        }
    }
}

/// A script that has been evaluated on its input without a cluster, before any watermark.
struct ReadInput<'a> {
    setup: &'a Setup,
    tables: Vec<&'a Table>,
    driver: ScheduleDriver<'a>,
    state: TopologySnapshot,
    /// A step without records, in which no watermark advances.
    pause: InputStep,
    published: SinkChanges,
}

impl<'a> ReadInput<'a> {
    /// Returns `None` if the query fails on the input.
    fn new(setup: &'a Setup, job: &'a Job, plan: &'a Topology) -> Option<Self> {
        let Setup { scenario, topology, log, .. } = setup;
        let is_read = |table: &&Table| plan.spouts().any(|spout| *spout.name == table.name);
        let tables = Vec::from_iter(job.tables.iter().filter(is_read));
        let limit = if scenario.audits_all(log.len()) { usize::MAX } else { SAMPLED_RECORDS };
        let clock = scenario.clock_epoch().as_millis();
        let pause = InputStep { clock, holds_watermarks: true, ..Default::default() };
        let mut sample = pause.clone();
        for Table { name, .. } in &tables {
            if let Some((_, records)) = table_input(scenario, topology, log, name) {
                let place =
                    |(record, position)| StepRecord { table: name.clone(), position, record };
                sample.records.extend(records.take(limit).map(place));
            }
        }
        let mut driver = ScheduleDriver::without_audit(job, plan);
        let published = driver.step(&sample).ok()?;
        Some(ReadInput {
            setup,
            tables,
            state: driver.harness.snapshot(),
            driver,
            pause,
            published,
        })
    }

    /// Counts the rows that wait for the end of the `stuck` table, or of any table if it is `None`.
    /// Returns `None` if the query fails, because its bolts may then hold rows that no restore
    /// removes.
    fn rows_at_end(&mut self, stuck: Option<&str>) -> Option<Vec<ReleasedRows>> {
        let ReadInput { setup: Setup { topology, log, .. }, tables, driver, .. } = self;
        let keeps_event_time = true;
        driver.harness.restore(&self.state, keeps_event_time);
        let watermarks = tables.iter().filter_map(|table| {
            Some(driver.harness.max_event_time(&table.name)?.saturating_sub(table.watermark?.1))
        });
        // Advance the other tables' watermarks as far as they can get while the job runs. What the
        // final watermark then releases was waiting for it.
        let highest = watermarks.max();
        for table in tables.iter().filter(|table| Some(table.name.as_str()) != stuck) {
            let of_partition = |partition: u16| {
                let (column, delay) = table.watermark?;
                let partition_log = log
                    .partitions
                    .get(usize::from(partition))
                    .filter(|partition_log| !partition_log.is_empty())?;
                let times = partition_log
                    .records()
                    .filter_map(|record| table.added_row(&record)?[column].as_int());
                let newest = times.max().or(driver.harness.max_event_time(&table.name))?;
                Some(newest.saturating_sub(delay))
            };
            let watermark = if stuck.is_some() || is_bounded(&table.description) {
                Some(END)
            } else if table.idle_timeout.is_some() {
                highest
            } else {
                topology.find(&table.name)?.partitions.clone().map(of_partition).min().flatten()
            };
            if let Some(time) = watermark {
                driver.harness.watermark(&table.name, time).ok()?;
            }
        }
        let in_time = driver.step(&self.pause).ok()?;
        let ended = tables.iter().map(|table| table.name.clone()).collect();
        let mut released_by_sink = Vec::new();
        for (sink, released) in driver.step(&InputStep { ended, ..self.pause.clone() }).ok()? {
            let rows = released.len() as u64;
            let all = rows + (self.published[&sink].len() + in_time[&sink].len()) as u64;
            if rows > 0 {
                released_by_sink.push(ReleasedRows { sink, rows, all });
            }
        }
        Some(released_by_sink)
    }
}
