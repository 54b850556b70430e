//! Runs a script in steps, without a cluster, in the way in which its runs on Flink are recorded.
//!
//! The job reads the records of a step, the watermarks follow, and a checkpoint completes. Time
//! between steps costs nothing, so a time to live of days can pass.

use stormglass_api::component::{ComponentError, Record};
use stormglass_api::ids::Root;
use stormglass_api::test_driver::TopologyHarness;
use stormglass_api::time::END;
use stormglass_api::topology::Topology;
use stormglass_api::value::Value;
use stormglass_sql::Script;

/// A record with its place.
#[derive(Clone, Debug)]
pub struct StepRecord {
    /// The `TableDescription::name` of the table that reads it.
    pub table: String,
    pub position: Root,
    pub record: Record,
}

/// The input between two checkpoints.
#[derive(Clone, Debug, Default)]
pub struct InputStep {
    /// The wall clock in milliseconds since 1970.
    pub clock: i64,
    pub records: Vec<StepRecord>,
    /// The tables whose watermarks pass all rows in this step.
    pub ended: Vec<String>,
    /// Whether the job dies after it has written to its sinks, and before its checkpoint. It starts
    /// again when the records of the next step are there.
    pub crashes: bool,
}

/// The changes that become visible in a step, by the name of their sink.
pub type StepOutputs<'a> = Vec<(&'a str, Vec<Vec<Value>>)>;

#[derive(Debug)]
pub struct StepRun<'a> {
    script: &'a Script,
    pub(crate) harness: TopologyHarness,
    /// The records since the last checkpoint.
    pending: Vec<StepRecord>,
}

impl<'a> StepRun<'a> {
    /// Starts a job. `topology` is that of [`Script::plan`].
    pub fn new(script: &'a Script, topology: &Topology) -> Self {
        StepRun { script, harness: TopologyHarness::new(topology), pending: Vec::new() }
    }

    /// Processes a step. Changes of the tables that are looked up come first.
    ///
    /// # Errors
    /// If the job fails.
    pub fn step(&mut self, step: &InputStep) -> Result<StepOutputs<'a>, ComponentError> {
        let (job, harness) = (&self.script.job, &mut self.harness);
        let checkpoint = step.crashes.then(|| harness.snapshot());
        self.pending.extend_from_slice(&step.records);
        self.pending.sort_by_cached_key(|event| !self.script.is_looked_up(&event.table));
        harness.processing_time(step.clock)?;
        for StepRecord { table, position, record } in &self.pending {
            harness.record_at(table, *position, record)?;
        }
        for table in &job.tables {
            let Some((_, delay)) = table.watermark else { continue };
            let time = harness.max_event_time(&table.name).map(|time| time - delay);
            if let Some(watermark) = step.ended.contains(&table.name).then_some(END).or(time) {
                harness.watermark(&table.name, watermark)?;
            }
        }
        harness.flush()?;
        let mut outputs = Vec::new();
        for insert in &job.inserts {
            let changes = harness.take_published_by(&insert.sink);
            let has_transactions =
                insert.target.is_none_or(|at| job.tables[at].description.is_transactional());
            if !(step.crashes && has_transactions) {
                outputs.push((insert.sink.as_str(), changes));
            }
        }
        match checkpoint {
            Some(checkpoint) => harness.restore(&checkpoint),
            None => self.pending.clear(),
        }
        Ok(outputs)
    }
}
