//! Runs a SQL script on the user's Flink step by step, following a [`Schedule`].
//!
//! No cluster is simulated. Each step gives the clock, the records that arrive, and whether it ends
//! with a checkpoint or a crash.

use std::sync::Arc;

use stormglass_flink_host::graph::{JobGraph, JobSource};
use stormglass_flink_host::job::LoadedJob;
use stormglass_flink_host::local_run::LocalRun;
use stormglass_flink_host::protocol::{
    HostFailure, HostedRow, SessionMode, SourceRecord, StateMatch, TaskAction,
};
use stormglass_reference_sql::schedule::{
    InputStep, Schedule, ScheduleResult, SinkChanges, StepEnd, StepRecord, has_transactions,
};
use stormglass_sql_plan::job::{Insert, Job};

pub(crate) mod expiry;
pub mod topology;

/// Returns the name that the target of an insert has in [`JobGraph::tables`].
pub fn target_name<'a>(job: &'a Job, insert: &'a Insert) -> &'a str {
    insert.target.map_or(&insert.sink, |at| &job.tables[at].name)
}

/// Whether a row was written to the table with this name.
pub fn is_row_of(graph: &JobGraph, row: &HostedRow, table: &str) -> bool {
    graph.sinks[row.sink].table.is_some_and(|at| graph.tables[at].name == table)
}

/// Runs all steps on Flink, whose operators are not audited. Tasks race only if `loaded` has a
/// parallelism above 1.
///
/// # Errors
/// If the job or its host fails.
pub fn run_on_flink(
    schedule: &Schedule,
    job: &Job,
    loaded: &Arc<LoadedJob>,
) -> Result<ScheduleResult, HostFailure> {
    let (mut driver, mut changes) = (HostedDriver::new(loaded, schedule.race), Vec::new());
    for step in &schedule.steps {
        let rows = driver.step(step)?;
        let is_visible = |insert: &&Insert| !step.end.is_crash() || !has_transactions(job, insert);
        let of_sink = |insert: &Insert| {
            // A sink can have several tables, if they name one physical table.
            let writers = || job.inserts.iter().filter(|other| other.sink == insert.sink);
            let sink_rows = rows.iter().filter(|row| {
                writers().any(|other| is_row_of(&loaded.graph, row, target_name(job, other)))
            });
            (insert.sink.clone(), sink_rows.map(|row| row.change.clone()).collect())
        };
        changes.push(SinkChanges::from_iter(job.inserts.iter().filter(is_visible).map(of_sink)));
    }
    Ok(ScheduleResult { changes, violation: None, rules: Vec::new() })
}

/// A script that runs step by step on Flink. The first subtask of a source reads all its records.
#[derive(Debug)]
pub struct HostedDriver {
    job: Arc<LoadedJob>,
    race: Option<u64>,
    /// Made at the clock of the first step.
    run: Option<LocalRun>,
    is_running: bool,
    /// The records that are read again because of a crash.
    replayed: Vec<StepRecord>,
}

fn sources(graph: &JobGraph) -> impl Iterator<Item = (usize, &JobSource)> {
    graph.chains.iter().enumerate().filter_map(|(at, chain)| Some((at, chain.source.as_ref()?)))
}

/// Returns the tasks that read a table.
fn readers(graph: &JobGraph, run: &LocalRun, table: &String) -> Vec<u32> {
    let reading = sources(graph).filter(|(_, source)| source.topics.contains(table));
    reading.map(|(chain, _)| run.tasks(chain)[0]).collect()
}

fn source_record(StepRecord { table, position, record }: &StepRecord) -> SourceRecord {
    SourceRecord::new(table, position.partition().0, position.offset(), record)
}

/// Reads `VALUES`, and stops tasks without further records from holding back the watermark.
fn open_sources(graph: &JobGraph, run: &mut LocalRun) -> Result<(), HostFailure> {
    for (chain, source) in sources(graph) {
        let tasks = run.tasks(chain).to_vec();
        let unread = if run.has_checkpoint() { 0 } else { source.recorded.len() as u64 };
        for offset in 0..unread {
            let record = SourceRecord { topic: source.name.clone(), offset, ..Default::default() };
            run.call_each(&tasks[..1], &TaskAction::Read(record))?;
        }
        let first_idle = usize::from(!source.topics.is_empty());
        run.call_each(&tasks[first_idle..], &TaskAction::LastWatermark)?;
    }
    Ok(())
}

impl HostedDriver {
    pub fn new(job: &Arc<LoadedJob>, race: Option<u64>) -> Self {
        let job = Arc::clone(job);
        HostedDriver { job, race, run: None, is_running: false, replayed: Vec::new() }
    }

    /// Returns the driver of a job that starts from a savepoint of this one at `clock`, and the
    /// restore status of each state. This job can continue.
    ///
    /// # Errors
    /// If the host fails.
    pub fn upgraded(
        &self,
        new: &Arc<LoadedJob>,
        clock: i64,
    ) -> Result<(Self, Vec<StateMatch>), HostFailure> {
        let mut run = self.run.clone();
        let states = run.as_mut().map(|run| run.upgrade_to(new, clock)).transpose()?;
        Ok((HostedDriver { run, ..HostedDriver::new(new, self.race) }, states.unwrap_or_default()))
    }

    /// Processes a step, and returns the rows that reach the sinks, also those before a crash.
    ///
    /// # Errors
    /// If the job or its host fails.
    pub fn step(&mut self, step: &InputStep) -> Result<Vec<HostedRow>, HostFailure> {
        let mode = SessionMode { is_stepped: true, ..SessionMode::default() };
        let run = self.run.get_or_insert_with(|| LocalRun::new(&self.job, mode, step.clock));
        let (graph, records) = (&self.job.graph, self.replayed.iter().chain(&step.records));
        run.race = self.race;
        if !self.is_running {
            run.start()?;
        }
        run.jump_to(step.clock)?;
        // Records of lookup tables are stored first, so that lookups in this step find them.
        let lookup_records = records.clone().filter(|record| {
            graph.tables.iter().any(|table| table.is_looked_up && table.name == record.table)
        });
        let any_task = run.tasks(0)[0];
        run.call(
            lookup_records
                .map(|record| (any_task, TaskAction::Store(source_record(record))))
                .collect(),
        )?;
        if !self.is_running {
            open_sources(graph, run)?;
        }
        for record in records {
            let tasks = readers(graph, run, &record.table);
            run.call_each(&tasks, &TaskAction::Read(source_record(record)))?;
        }
        if !step.holds_watermarks {
            let timed = graph.tables.iter().filter(|table| table.watermark.is_some());
            let tasks = Vec::from_iter(timed.flat_map(|table| readers(graph, run, &table.name)));
            tasks.chunks(1).try_for_each(|task| run.call_each(task, &TaskAction::Watermark))?;
        }
        for table in &step.ended {
            let tasks = readers(graph, run, table);
            run.call_each(&tasks, &TaskAction::LastWatermark)?;
        }
        match step.end {
            StepEnd::Checkpoint => run.checkpoint()?,
            StepEnd::Crash | StepEnd::CrashAhead => _ = run.snapshot()?,
            StepEnd::Nothing => {}
        }
        self.is_running = !step.end.is_crash();
        match step.end {
            StepEnd::Crash => self.replayed.extend_from_slice(&step.records),
            StepEnd::CrashAhead => {}
            StepEnd::Checkpoint | StepEnd::Nothing => self.replayed.clear(),
        }
        Ok(std::mem::take(&mut run.rows))
    }
}
