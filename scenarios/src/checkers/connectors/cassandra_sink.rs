//! Verifies that a distributed table has acknowledged a write for each output that its sink reports
//! as visible (`service-rules`).
//!
//! If write timestamps are output numbers (`output_number`) instead of clock readings, that write
//! is the output's or a later one, and it is a tombstone if and only if the output is a deletion.
//! [`lookups`](super::lookups) follows it to the replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_api::ids::{ComponentId, Generation, TaskId};
use stormglass_api::topology::Component;
use stormglass_cluster::connector::BoundConnector;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::table::TableEvent;
use stormglass_connectors::cassandra::model::rows::RowKey;
use stormglass_connectors::cassandra::model::settings::{TableSettings, TimestampSource};
use stormglass_reference::dataflow::Dataflow;
use stormglass_sim::sorted::SortedMap;
use stormglass_verdict::finding::{ClusterFinding, Invariant};
use stormglass_verdict::report::CheckedEvent;

use crate::checkers::checker::{Checker, RunDescription};
use crate::checkers::succession::{Renumbering, Succession};

#[derive(Clone, Debug)]
pub(crate) struct TableOutputChecker {
    dataflow: Arc<Dataflow>,
    sinks: SortedMap<ComponentId, TimestampSource>,
    /// Highest acknowledged timestamp of each row.
    acknowledged: BTreeMap<RowKey, i64>,
    /// By task and timestamp: whether a write is a tombstone.
    tombstones: BTreeMap<(TaskId, i64), bool>,
    /// By task and number: the outputs that delete their row.
    deletions: BTreeSet<(TaskId, i64)>,
}

/// Returns the timestamp that orders the outputs of a task without a clock.
pub(super) fn output_number(generation: Generation, sequence: u32) -> i64 {
    i64::from(generation.0) << 32 | i64::from(sequence)
}

impl TableOutputChecker {
    /// Whether the table has acknowledged a write that accounts for the output `number` of `task`.
    /// Always true for a sink that does not write to a distributed table.
    fn is_written(&self, row: RowKey, task: TaskId, number: i64) -> bool {
        match self.sinks.get(&row.table) {
            None => true,
            Some(TimestampSource::Clock) => self.acknowledged.contains_key(&row),
            Some(TimestampSource::Number) => {
                // A batch has only the last write of each row.
                let is_tombstone = self.tombstones.get(&(task, number));
                let is_deletion = self.deletions.contains(&(task, number));
                self.acknowledged.get(&row) >= Some(&number)
                    && is_tombstone.is_none_or(|is_tombstone| *is_tombstone == is_deletion)
            }
        }
    }
}

impl Checker for TableOutputChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::ServiceRules];

    fn new(run: &RunDescription) -> Self {
        let topology = &run.dataflow.topology;
        let timestamps = |sink: &Component| {
            Some((sink.id, topology.service(sink.service?).settings::<TableSettings>()?.timestamps))
        };
        TableOutputChecker {
            dataflow: Arc::clone(&run.dataflow),
            sinks: topology.sinks().filter_map(timestamps).collect(),
            acknowledged: BTreeMap::new(),
            tombstones: BTreeMap::new(),
            deletions: BTreeSet::new(),
        }
    }

    fn succeed(&mut self, old: Self, start: &Succession) {
        let numbers = Renumbering { old: &start.old.topology, new: &self.dataflow.topology };
        self.acknowledged = numbers.table_rows(old.acknowledged);
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            _ if self.sinks.is_empty() => {}
            Observation::Table(TableEvent::Written { task, timestamp, print, .. }) => {
                // `print` is the fingerprint of the written values, and 0 marks a tombstone.
                self.tombstones.insert((task, timestamp), print == 0);
            }
            Observation::Table(TableEvent::Deleting { task, generation, sequence, .. }) => {
                self.deletions.insert((task, output_number(generation, sequence)));
            }
            Observation::Table(TableEvent::Acknowledged { table, key, timestamp }) => {
                let last = self.acknowledged.entry(RowKey { table, key }).or_insert(timestamp);
                *last = timestamp.max(*last);
            }
            Observation::Upserted { task, generation, sequence, key, .. } => {
                let table = self.dataflow.topology.component_of(task).id;
                let number = output_number(generation, sequence);
                if !self.is_written(RowKey { table, key }, task, number) {
                    let finding = ClusterFinding::OutputNotWritten { table, key };
                    let subject = self.dataflow.service_subject(table);
                    event.report(subject, finding.for_process(event.node), []);
                }
            }
            _ => {}
        }
    }
}
