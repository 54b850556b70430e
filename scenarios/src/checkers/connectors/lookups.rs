//! Verifies, of a distributed table and of a database: that a look-up finds the last write of a row
//! that was acknowledged before it began, or a later one, where the consistency levels promise
//! that; that it finds nothing that nobody wrote (`acknowledged-rows`); that each replica of a
//! distributed table has all acknowledged writes after some time without faults, and nothing that
//! nobody wrote (`replicas-agree`).
//!
//! The last write is the one with the highest timestamp. Where clocks make the timestamps, it may
//! have come earlier than others, and these are lost: such a table promises no more. Whether the
//! rows are what the topology computes is for the checkers of sinks.
//!
//! A database tells its writes as other receivers do. Their numbers are the timestamps.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_engine::connectors::cassandra::model::cell::StoredCell;
use stormglass_engine::connectors::cassandra::model::quorum::Consistency;
use stormglass_engine::connectors::cassandra::model::rows::RowKey;
use stormglass_engine::observation::Observation;
use stormglass_engine::observation::table::TableEvent;
use stormglass_format::scenario::{Role, Scenario};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use crate::checkers::checker::{Checker, Conditions, Findings, Look, Seen};
use crate::checkers::finding::{ClusterFinding, Invariant, Subject};
use crate::oracle::dataflow::Dataflow;

/// The table.
#[derive(Clone, Debug)]
pub(crate) struct Tables {
    dataflow: Arc<Dataflow>,
    /// Whether rows are looked up in a database.
    is_database: bool,
    /// Whether a look-up asks a replica that has what was acknowledged, and one that has what was
    /// found before.
    sees_written: bool,
    sees_found: bool,
    /// How long a replica may lack something without faults.
    patience: Span,
    /// All that was written, with its timestamp and the fingerprint of its value.
    written: BTreeSet<(RowKey, i64, u64)>,
    /// The last write that was acknowledged, and when.
    acknowledged: BTreeMap<RowKey, (i64, Instant)>,
    /// The timestamp that later look-ups have to find at least.
    visible: BTreeMap<RowKey, i64>,
    /// Rows with conditional writes, whose timestamps the nodes make.
    conditional: BTreeSet<RowKey>,
    /// The same for those that are under way, by worker and number.
    asked: BTreeMap<(NodeId, u32), Option<i64>>,
}

/// How long a replica may lack a write without faults: it gets a hint, or compares its rows with
/// those of each other node in turn.
pub(crate) fn patience(scenario: &Scenario) -> Span {
    let nodes = u64::from(scenario.cluster.table_nodes);
    let (disk, table) = (&scenario.disk, &scenario.table);
    table.timeout + (table.repair_interval + disk.sync * 4) * (nodes + 1) + Span::secs(1)
}

/// Whether each set of replicas that one level asks for has a member of each that the other does.
pub(crate) fn overlap(one: Consistency, other: Consistency, scenario: &Scenario) -> bool {
    let (nodes, levels) = (usize::from(scenario.cluster.table_nodes), [one, other]);
    let is_local = levels.contains(&Consistency::LocalQuorum) && scenario.cluster.zones > 1;
    levels.contains(&Consistency::All)
        || !is_local && one.needed(nodes) + other.needed(nodes) > nodes
}

impl Checker for Tables {
    const INVARIANTS: &[Invariant] = &[Invariant::AcknowledgedRows, Invariant::ReplicasAgree];

    fn new(run: &Conditions) -> Self {
        let table = &run.scenario.table;
        let is_database = run.scenario.sink.database;
        let overlap = |one, other| is_database || overlap(one, other, &run.scenario);
        Tables {
            dataflow: Arc::clone(&run.dataflow),
            sees_written: overlap(table.write, table.read),
            sees_found: overlap(table.read, table.read),
            is_database,
            patience: patience(&run.scenario),
            written: BTreeSet::new(),
            acknowledged: BTreeMap::new(),
            visible: BTreeMap::new(),
            conditional: BTreeSet::new(),
            asked: BTreeMap::new(),
        }
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        if self.is_database {
            self.told(&seen.what);
        }
        let Observation::Table(event) = seen.what else { return };
        match event {
            TableEvent::Written { table, key, timestamp, print } => {
                self.written.insert((RowKey { table, key }, timestamp, print));
            }
            TableEvent::Acknowledged { table, key, timestamp } => {
                let row = RowKey { table, key };
                if self.acknowledged.get(&row).is_none_or(|(last, _)| *last < timestamp) {
                    self.acknowledged.insert(row, (timestamp, seen.at));
                }
                if self.sees_written {
                    self.show(row, timestamp);
                }
            }
            TableEvent::ConditionalWrite { table, key, .. } => {
                self.conditional.insert(RowKey { table, key });
            }
            TableEvent::Asked { number, table, key } => {
                let least = self.visible.get(&RowKey { table, key }).copied();
                self.asked.insert((seen.node, number), least);
            }
            TableEvent::Found { number, table, key, timestamp, print } => {
                let role = if self.is_database { Role::Receiver } else { Role::Table };
                let (row, who) = (RowKey { table, key }, Subject::Role(role));
                let least = self.asked.remove(&(seen.node, number)).flatten();
                if timestamp < least {
                    let what = ClusterFinding::StaleRow { table, key }.of(seen.node);
                    seen.report(who.clone(), what, []);
                }
                let Some(timestamp) = timestamp else { return };
                if !self.written.contains(&(row, timestamp, print)) {
                    let what = ClusterFinding::UnwrittenRow { table, key }.of(seen.node);
                    seen.report(who, what, []);
                }
                if self.sees_found {
                    self.show(row, timestamp);
                }
            }
            _ => {}
        }
    }

    fn looked(&mut self, look: &Look<'_>, findings: &mut Findings) {
        let print = |cell: &StoredCell| cell.value.as_deref().map_or(0, fingerprint);
        for (node, rows) in &look.tables {
            for (row, (timestamp, at)) in &self.acknowledged {
                let waited = look.now.since((*at).max(look.all_calm_since));
                let has = rows.get(row).map(|cell| cell.written.timestamp);
                if waited >= self.patience && has < Some(*timestamp) {
                    let RowKey { table, key } = *row;
                    let what = ClusterFinding::RowNotReplicated { table, key, waited }.of(*node);
                    findings.report(Subject::Role(Role::Table), what, []);
                }
            }
            let is_unknown = |(row, cell): &(&RowKey, &StoredCell)| {
                !row.is_inner()
                    && !self.conditional.contains(row)
                    && !self.written.contains(&(**row, cell.written.timestamp, print(cell)))
            };
            if let Some((&RowKey { table, key }, _)) = rows.iter().find(is_unknown) {
                let what = ClusterFinding::RowInvented { table, key }.of(*node);
                findings.report(Subject::Role(Role::Table), what, []);
            }
        }
    }
}

impl Tables {
    /// A database has a row.
    fn told(&mut self, what: &Observation) {
        let (Observation::Upserted { task, generation, sequence, key, print, .. }
        | Observation::RowKept { task, generation, sequence, key, print }) = *what
        else {
            return;
        };
        let Some(component) = self.dataflow.component(task) else { return };
        let row = RowKey { table: component.id, key };
        let timestamp = i64::from(generation.0) << 32 | i64::from(sequence);
        self.written.insert((row, timestamp, print));
        self.show(row, timestamp);
    }

    /// Later look-ups have to find this write, or a later one.
    fn show(&mut self, row: RowKey, timestamp: i64) {
        let last = self.visible.entry(row).or_insert(timestamp);
        *last = timestamp.max(*last);
    }
}
