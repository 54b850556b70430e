//! Runs a job over a part of the input, with one task per operator.

use std::collections::BTreeMap;

use stormglass_api::component::{ComponentError, Outcome};
use stormglass_api::ids::Root;
use stormglass_api::test_driver::TopologyHarness;
use stormglass_api::time::END;
use stormglass_api::topology::Topology;
use stormglass_sim::time::{Instant, Span};
use stormglass_sql::SCRIPT_EPOCH;
use stormglass_sql::Script;
use stormglass_sql::job::Job;
use stormglass_sql_formats::table::description::ColumnOrigin;

use super::findings::SinkChanges;
use super::graph::FlinkOperator;
use super::input::{UpgradeInput, places};
use super::planner;

/// A job with our topology and Flink's operators.
pub(super) struct JobVersion {
    pub(super) job: Job,
    pub(super) topology: Topology,
    pub(super) graph: Vec<FlinkOperator>,
    processing_window: Option<Span>,
}

impl JobVersion {
    pub(super) fn new(script: &Script, both: [&Script; 2]) -> Result<JobVersion, String> {
        let mut job = script.job.clone();
        // Our stored rows have columns that Flink prunes. A retraction finds its row only if both
        // jobs fill the same ones.
        for table in &mut job.tables {
            let (own, mut used) = (&table.description, table.used.clone());
            let tables = both.iter().flat_map(|version| &version.job.tables);
            for other in tables.filter(|table| table.description.place == own.place) {
                for (column, &is_read) in other.description.columns.iter().zip(&other.used) {
                    let is_stored = is_read && column.origin != ColumnOrigin::Computed;
                    for (own_column, is_used) in own.columns.iter().zip(&mut used) {
                        *is_used |= is_stored && own_column == column;
                    }
                }
            }
            table.set_used_columns(used);
        }
        let planned = job.plan("job").map_err(|error| error.message)?;
        let topology = planned.topology.build().map_err(|error| error.to_string())?;
        let graph = planner::plan(&job, &topology, &both[0].job);
        Ok(JobVersion { job, topology, graph, processing_window: script.processing_window() })
    }
}

pub(super) struct RunningJob<'a> {
    pub(super) version: &'a JobVersion,
    pub(super) harness: TopologyHarness,
    /// The next offset, by table and place.
    pub(super) offsets: BTreeMap<(usize, String), usize>,
    /// The wall clock, as time since 1970.
    pub(super) now: Span,
    /// The time by which records are processed after their arrival.
    pub(super) lag: Span,
}

impl<'a> RunningJob<'a> {
    pub(super) fn new(version: &'a JobVersion) -> Self {
        let (job, mut offsets) = (&version.job, BTreeMap::new());
        for at in job.inserts.iter().flat_map(|insert| insert.relation.scanned_tables()) {
            if version.topology.find(&job.tables[at].name).is_some() {
                offsets.extend(
                    places(&job.tables[at].description).into_iter().map(|place| ((at, place), 0)),
                );
            }
        }
        let harness = TopologyHarness::new(&version.topology);
        RunningJob { version, harness, offsets, now: SCRIPT_EPOCH, lag: Span::ZERO }
    }

    fn advance(&mut self, time: Span) -> Outcome {
        self.now = self.now.max(time);
        self.harness.processing_time((self.now.0 / 1_000_000) as i64)
    }

    /// Processes the unread records before `end`. A watermark follows each record, and a checkpoint
    /// each series of records of one place.
    pub(super) fn read(&mut self, input: &UpgradeInput, end: usize) -> Outcome {
        let (records, mut last_offsets) = (&input.records[..end], BTreeMap::new());
        for (at, (place, record)) in records.iter().enumerate() {
            let offset = *last_offsets.entry(place).and_modify(|last| *last += 1).or_insert(0);
            self.advance(SCRIPT_EPOCH + record.arrival.since(Instant::ZERO) + self.lag)?;
            for ((table, table_place), next) in &mut self.offsets {
                if table_place != place || offset < *next {
                    continue;
                }
                *next = offset + 1;
                let table = &self.version.job.tables[*table];
                self.harness.record_at(&table.name, Root(offset as u64), record)?;
                let time = self.harness.max_event_time(&table.name);
                if let Some((time, (_, delay))) = time.zip(table.watermark) {
                    self.harness.watermark(&table.name, time.saturating_sub(delay))?;
                }
            }
            if at + 1 == input.stop || records.get(at + 1).is_none_or(|(next, _)| next != place) {
                self.harness.flush()?;
            }
        }
        Ok(())
    }

    /// Sends the final watermark.
    pub(super) fn drain(&mut self) -> Outcome {
        for (table, _) in self.offsets.keys() {
            self.harness.watermark(&self.version.job.tables[*table].name, END)?;
        }
        self.harness.flush()
    }

    /// Runs to the end of the input, and returns the changes that were not taken yet.
    pub(super) fn finish(&mut self, input: &UpgradeInput) -> Result<SinkChanges, ComponentError> {
        self.read(input, input.records.len())?;
        self.advance(self.now + self.version.processing_window.unwrap_or_default())?;
        self.drain()?;
        Ok(self.take_changes())
    }

    pub(super) fn take_changes(&mut self) -> SinkChanges {
        let mut changes = SinkChanges::new();
        for sink in self.version.job.inserts.iter().map(|insert| &insert.sink) {
            changes.entry(sink.clone()).or_default().extend(self.harness.take_published_by(sink));
        }
        changes
    }
}
