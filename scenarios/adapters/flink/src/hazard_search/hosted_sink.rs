//! Runs the inserts into one sink of a script on the user's Flink.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use stormglass_api::component::ComponentError;
use stormglass_flink_host::graph::{JobGraph, JobSpec, ScriptSpec, ScriptTable};
use stormglass_flink_host::job::LoadedJob;
use stormglass_flink_host::protocol::{HostFailure, HostFailureKind};
use stormglass_flink_jobs::script::HostedDriver;
use stormglass_reference_sql::batch_result::Row;
use stormglass_reference_sql::schedule::Schedule;

use super::subject::Void;

/// Parallelism for cases in which tasks race, unless the script sets its own.
const RACING_TASKS: u16 = 2;
/// The cost of starting a task, in steps.
const WORK_OF_START: usize = 10;

pub(super) struct HostedSink {
    /// The inserts into the sink, with one task per operator unless the script sets more.
    pub(super) job: Arc<LoadedJob>,
    /// The same job with parallel tasks, loaded when the first case needs it.
    racing: OnceCell<Result<Arc<LoadedJob>, HostFailure>>,
    /// The first failure of the host. No case runs after it.
    pub(super) obstacle: OnceCell<HostFailure>,
}

pub(super) fn written_tables(graph: &JobGraph) -> impl Iterator<Item = &ScriptTable> {
    graph.tables.iter().filter(|table| table.is_written)
}

/// Loads a job with another default parallelism and a change of its script.
fn variant(
    job: &Arc<LoadedJob>,
    parallelism: u16,
    change: &dyn Fn(&mut ScriptSpec),
) -> Result<Arc<LoadedJob>, HostFailure> {
    let mut spec: JobSpec = job.spec.clone();
    spec.options.insert("parallelism.default".into(), parallelism.to_string());
    if let Some(script) = &mut spec.script {
        change(script);
    }
    LoadedJob::load(Arc::clone(&job.flink), spec, job.timeout)
}

impl HostedSink {
    /// Loads the part of the `whole` job that writes to `table`.
    pub(super) fn load(whole: &Arc<LoadedJob>, table: &str) -> Result<HostedSink, HostFailure> {
        let has_others = written_tables(&whole.graph).count() > 1;
        variant(whole, 1, &|script| script.sink = has_others.then(|| table.into())).map(Self::of)
    }

    fn of(job: Arc<LoadedJob>) -> HostedSink {
        HostedSink { job, racing: OnceCell::new(), obstacle: OnceCell::new() }
    }

    /// Returns the same sink of a changed script.
    pub(super) fn with_text(&self, text: &str) -> Result<HostedSink, HostFailure> {
        variant(&self.job, 1, &|script| script.text = text.into()).map(Self::of)
    }

    /// Returns the names of the tables for which a condition holds.
    pub(super) fn tables(&self, condition: fn(&ScriptTable) -> bool) -> BTreeSet<&str> {
        let tables = self.job.graph.tables.iter().filter(|table| condition(table));
        tables.map(|table| table.name.as_str()).collect()
    }

    /// Whether records pass from one task to another.
    pub(super) fn has_exchange(&self) -> bool {
        self.job.graph.chains.len() > 1
    }

    /// Returns a measure of the time that a schedule takes: the steps of all tasks.
    pub(super) fn work(&self, schedule: &Schedule) -> usize {
        let min_tasks = if schedule.race.is_some() { RACING_TASKS } else { 1 };
        let chains = self.job.graph.chains.iter();
        let tasks: usize = chains.map(|chain| usize::from(chain.parallelism.max(min_tasks))).sum();
        let starts = 1 + schedule.steps.iter().filter(|step| step.end.is_crash()).count();
        tasks * (schedule.steps.len() + starts * WORK_OF_START)
    }

    /// Returns the changes that the job writes in each step.
    pub(super) fn changes(&self, schedule: &Schedule) -> Result<Vec<Vec<Row>>, Void> {
        self.run(schedule).map_err(|failure| {
            if failure.kind == HostFailureKind::Exception {
                // The frames of the stack follow the exception.
                let exception = failure.message.lines().next().unwrap_or_default();
                return Void::Fails(ComponentError(exception.into()));
            }
            Void::Obstacle(self.obstacle.get_or_init(|| failure).to_string())
        })
    }

    fn run(&self, schedule: &Schedule) -> Result<Vec<Vec<Row>>, HostFailure> {
        self.obstacle.get().cloned().map_or(Ok(()), Err)?;
        let job = match schedule.race {
            Some(_) => {
                self.racing.get_or_init(|| variant(&self.job, RACING_TASKS, &|_| ())).clone()?
            }
            None => Arc::clone(&self.job),
        };
        let mut driver = HostedDriver::new(&job, schedule.race);
        let changes = |step| Ok(driver.step(step)?.into_iter().map(|row| row.change).collect());
        schedule.steps.iter().map(changes).collect()
    }
}
