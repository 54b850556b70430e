//! Verifies reads and replicas of a distributed table or a database:
//!
//! * `acknowledged-rows`: a lookup returns the last write that was acknowledged before it began, or
//!   a later one, if the consistency levels promise that. It never returns a value that was not
//!   written.
//! * `replicas-agree`: after some time without faults, each replica of a distributed table has all
//!   acknowledged writes. It never has a value that was not written.
//!
//! The last write is the one with the highest timestamp. With timestamps from clocks, it can
//! overwrite writes that happened later; such a table allows that. The sink checkers verify that
//! the rows are those that the topology computes.
//!
//! A database reports its writes like any other receiver. Their generation and sequence number
//! serve as the timestamp.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_engine::connectors::cassandra::model::cell::StoredCell;
use stormglass_engine::connectors::cassandra::model::quorum::Consistency;
use stormglass_engine::connectors::cassandra::model::rows::{RowKey, StorageKey, StorageKind};
use stormglass_engine::observation::Observation;
use stormglass_engine::observation::table::TableEvent;
use stormglass_format::scenario::{Role, Scenario};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use crate::checkers::checker::{CheckedEvent, Checker, ClusterSnapshot, Findings, RunDescription};
use crate::checkers::finding::{ClusterFinding, Invariant, Subject};
use crate::oracle::dataflow::Dataflow;

/// Checker of `acknowledged-rows` and `replicas-agree`.
#[derive(Clone, Debug)]
pub(crate) struct TableChecker {
    dataflow: Arc<Dataflow>,
    /// Whether rows are looked up in a database.
    is_database: bool,
    /// Whether the consistency levels guarantee that a lookup sees acknowledged writes.
    reads_see_writes: bool,
    /// Whether they guarantee that a lookup sees the results of earlier lookups.
    reads_are_monotonic: bool,
    /// Maximum time for which a replica may lack a write without faults.
    max_replica_lag: Span,
    /// All writes: row, timestamp and fingerprint of the value.
    written: BTreeSet<(RowKey, i64, u64)>,
    /// By row: timestamp of the last acknowledged write, and the time of the acknowledgement.
    acknowledged: BTreeMap<RowKey, (i64, Instant)>,
    /// By row: minimum timestamp that later lookups must return.
    visible: BTreeMap<RowKey, i64>,
    /// Rows with conditional writes, whose timestamps are assigned by the table nodes.
    conditional: BTreeSet<RowKey>,
    /// Minimum timestamp that each pending lookup must return, by worker and request number.
    pending_lookups: BTreeMap<(NodeId, u32), Option<i64>>,
}

/// Returns the maximum time for which a replica may lack a write without faults. In that time it
/// receives a hinted handoff, or runs a repair with each other node in turn.
pub(crate) fn max_replica_lag(scenario: &Scenario) -> Span {
    let nodes = u64::from(scenario.cluster.table_nodes);
    let (disk, table) = (&scenario.disk, &scenario.table);
    table.timeout + (table.repair_interval + disk.sync * 4) * (nodes + 1) + Span::secs(1)
}

/// Whether any two replica sets that satisfy the two consistency levels intersect.
pub(crate) fn quorums_overlap(one: Consistency, other: Consistency, scenario: &Scenario) -> bool {
    let (nodes, levels) = (usize::from(scenario.cluster.table_nodes), [one, other]);
    let is_local = levels.contains(&Consistency::LocalQuorum) && scenario.cluster.zones > 1;
    levels.contains(&Consistency::All)
        || !is_local && one.needed(nodes) + other.needed(nodes) > nodes
}

impl Checker for TableChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::AcknowledgedRows, Invariant::ReplicasAgree];

    fn new(run: &RunDescription) -> Self {
        let table = &run.scenario.table;
        let is_database = run.scenario.sink.database;
        let overlap = |one, other| is_database || quorums_overlap(one, other, &run.scenario);
        TableChecker {
            dataflow: Arc::clone(&run.dataflow),
            reads_see_writes: overlap(table.write, table.read),
            reads_are_monotonic: overlap(table.read, table.read),
            is_database,
            max_replica_lag: max_replica_lag(&run.scenario),
            written: BTreeSet::new(),
            acknowledged: BTreeMap::new(),
            visible: BTreeMap::new(),
            conditional: BTreeSet::new(),
            pending_lookups: BTreeMap::new(),
        }
    }

    fn on_observation(&mut self, seen: &mut CheckedEvent<'_>) {
        if self.is_database {
            self.on_database_row(&seen.observation);
        }
        let Observation::Table(event) = seen.observation else { return };
        match event {
            TableEvent::Written { table, key, timestamp, print } => {
                self.written.insert((RowKey { table, key }, timestamp, print));
            }
            TableEvent::Acknowledged { table, key, timestamp } => {
                let row = RowKey { table, key };
                if self.acknowledged.get(&row).is_none_or(|(last, _)| *last < timestamp) {
                    self.acknowledged.insert(row, (timestamp, seen.at));
                }
                if self.reads_see_writes {
                    self.mark_visible(row, timestamp);
                }
            }
            TableEvent::ConditionalWrite { table, key, .. } => {
                self.conditional.insert(RowKey { table, key });
            }
            TableEvent::Asked { number, table, key } => {
                let min_timestamp = self.visible.get(&RowKey { table, key }).copied();
                self.pending_lookups.insert((seen.node, number), min_timestamp);
            }
            TableEvent::Found { number, table, key, timestamp, print } => {
                let role = if self.is_database { Role::Receiver } else { Role::Table };
                let (row, subject) = (RowKey { table, key }, Subject::Role(role));
                let min_timestamp = self.pending_lookups.remove(&(seen.node, number)).flatten();
                if timestamp < min_timestamp {
                    let what = ClusterFinding::StaleRow { table, key }.for_process(seen.node);
                    seen.report(subject.clone(), what, []);
                }
                let Some(timestamp) = timestamp else { return };
                if !self.written.contains(&(row, timestamp, print)) {
                    let what = ClusterFinding::UnwrittenRow { table, key }.for_process(seen.node);
                    seen.report(subject, what, []);
                }
                if self.reads_are_monotonic {
                    self.mark_visible(row, timestamp);
                }
            }
            _ => {}
        }
    }

    fn on_cluster_snapshot(&mut self, look: &ClusterSnapshot<'_>, findings: &mut Findings) {
        let value_fingerprint = |cell: &StoredCell| cell.value.as_deref().map_or(0, fingerprint);
        for (node, rows) in &look.tables {
            for (row, (timestamp, at)) in &self.acknowledged {
                let waited = look.now.since((*at).max(look.all_healthy_since));
                let stored = rows.get(*row).map(|cell| cell.written.timestamp);
                if waited >= self.max_replica_lag && stored < Some(*timestamp) {
                    let RowKey { table, key } = *row;
                    let what =
                        ClusterFinding::RowNotReplicated { table, key, waited }.for_process(*node);
                    findings.report(Subject::Role(Role::Table), what, []);
                }
            }
            let is_unknown = |(StorageKey { kind, row }, cell): &(&StorageKey, &StoredCell)| {
                *kind == StorageKind::Row
                    && !self.conditional.contains(row)
                    && !self.written.contains(&(
                        *row,
                        cell.written.timestamp,
                        value_fingerprint(cell),
                    ))
            };
            if let Some((stored, _)) = rows.iter().find(is_unknown) {
                let RowKey { table, key } = stored.row;
                let what = ClusterFinding::RowInvented { table, key }.for_process(*node);
                findings.report(Subject::Role(Role::Table), what, []);
            }
        }
    }
}

impl TableChecker {
    /// Records a row that the database reports as written or as recovered.
    fn on_database_row(&mut self, observation: &Observation) {
        let (Observation::Upserted { task, generation, sequence, key, print, .. }
        | Observation::RowKept { task, generation, sequence, key, print }) = *observation
        else {
            return;
        };
        let Some(component) = self.dataflow.component(task) else { return };
        let row = RowKey { table: component.id, key };
        let timestamp = i64::from(generation.0) << 32 | i64::from(sequence);
        self.written.insert((row, timestamp, print));
        self.mark_visible(row, timestamp);
    }

    /// Requires later lookups to return this write or a newer one.
    fn mark_visible(&mut self, row: RowKey, timestamp: i64) {
        let last = self.visible.entry(row).or_insert(timestamp);
        *last = timestamp.max(*last);
    }
}
