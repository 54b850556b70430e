//! Verifies updates of a distributed table:
//!
//! * `linearizable`: the conditional writes of a row form one chain, in which each replaces the
//!   value that it expects. Each response is a value that the row had between request and response.
//! * `acknowledged-rows`: a counter includes all acknowledged increments, and no more than were
//!   sent.
//! * `replicas-agree`: a replica applies a batch atomically. A batch is exempt once one of its rows
//!   is looked up, because read repair copies only that row.
//! * `service-rules`: a conditional write replaces the value that it expects.
//!
//! Does not verify the chain of a row that gets the same value twice, whose versions cannot be told
//! apart. Counters do not guarantee exactly-once: an increment that its worker resends may count
//! twice. So may a duplicate made by the network, if the node has restarted since the original.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_api::ids::{ComponentId, TaskId};
use stormglass_api::topology::stream::TableAccess;
use stormglass_cluster::message::service::ClientId;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::detail::Detail;
use stormglass_cluster::observation::table::TableEvent;
use stormglass_connectors::cassandra::model::rows::RowKey;
use stormglass_reference::dataflow::Dataflow;
use stormglass_sim::node::NodeId;
use stormglass_verdict::finding::{ClusterFinding, Invariant};
use stormglass_verdict::report::{CheckedEvent, Findings};

use super::lookups::TableGuarantees;
use crate::checkers::checker::{Checker, ClusterSnapshot, RunDescription, ServiceAddresses};
use crate::checkers::succession::{Renumbering, Succession};

/// Checker of conditional writes, counters and batches.
#[derive(Clone, Debug)]
pub(crate) struct TableUpdateChecker {
    services: ServiceAddresses,
    /// By component.
    guarantees: Vec<TableGuarantees>,
    /// By node and request: the incarnation that last applied the increment.
    applied_increments: BTreeMap<(NodeId, (ClientId, u32, u32)), u32>,
    dataflow: Arc<Dataflow>,
    looked_up: BTreeSet<RowKey>,
    registers: BTreeMap<RowKey, ConditionalRow>,
    counters: BTreeMap<RowKey, Counter>,
    /// Lower bound for the response to each pending request, by worker and request number: a
    /// counter value, or the version of a conditional row.
    pending: BTreeMap<(NodeId, u32), i64>,
    /// By worker and request number: the value that a conditional write replaces with another.
    replaced: BTreeMap<(NodeId, u32), Option<u64>>,
    /// By worker, task, table and timestamp: rows that were written together.
    batches: BTreeMap<(NodeId, TaskId, ComponentId, i64), BTreeSet<RowKey>>,
}

/// A row with conditional writes. Its values are numbered by version; version 0 is the absent
/// value.
#[derive(Clone, Debug, Default)]
struct ConditionalRow {
    /// By new value: the value that its write expects to replace.
    predecessors: BTreeMap<u64, u64>,
    /// Known values of the row, by version.
    values: Vec<u64>,
    /// Highest version seen in a response.
    latest_version: i64,
    /// Whether a value was written with two different predecessors, which makes its version
    /// unknown.
    is_ambiguous: bool,
}

impl ConditionalRow {
    /// Returns the version of a value, or `None` if it was never written or another value has that
    /// version.
    fn version_of(&mut self, value: u64) -> Option<i64> {
        // Follow the predecessors back to the absent value 0. The length of that chain is the
        // version.
        let mut chain = vec![value];
        while let Some(last) = chain.last().copied().filter(|last| *last != 0) {
            chain.push(*self.predecessors.get(&last)?);
            if chain.len() > self.predecessors.len() + 1 {
                return None;
            }
        }
        chain.reverse();
        let is_consistent = self.values.iter().zip(&chain).all(|(known, value)| known == value);
        if chain.len() > self.values.len() {
            self.values.clone_from(&chain);
        }
        is_consistent.then_some(chain.len() as i64 - 1)
    }
}

/// The increments of one counter row that were sent, and those that were acknowledged.
#[derive(Clone, Copy, Debug, Default)]
struct Counter {
    sent: Sums,
    acknowledged: Sums,
}

#[derive(Clone, Copy, Debug, Default)]
struct Sums {
    positive: i64,
    negative: i64,
}

impl Sums {
    fn add(&mut self, increment: i64) {
        self.positive += increment.max(0);
        self.negative += increment.min(0);
    }
}

impl Checker for TableUpdateChecker {
    const INVARIANTS: &[Invariant] = &[
        Invariant::Linearizable,
        Invariant::AcknowledgedRows,
        Invariant::ReplicasAgree,
        Invariant::ServiceRules,
    ];

    fn new(run: &RunDescription) -> Self {
        TableUpdateChecker {
            services: run.services.clone(),
            guarantees: TableGuarantees::all(run),
            applied_increments: BTreeMap::new(),
            dataflow: Arc::clone(&run.dataflow),
            looked_up: BTreeSet::new(),
            registers: BTreeMap::new(),
            counters: BTreeMap::new(),
            pending: BTreeMap::new(),
            replaced: BTreeMap::new(),
            batches: BTreeMap::new(),
        }
    }

    fn succeed(&mut self, old: Self, start: &Succession) {
        let numbers = Renumbering { old: &start.old.topology, new: &self.dataflow.topology };
        self.applied_increments = old.applied_increments;
        self.registers = numbers.table_rows(old.registers);
        self.counters = numbers.table_rows(old.counters);
        self.looked_up.extend(old.looked_up.iter().filter_map(|row| numbers.table_row(*row)));
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        let Observation::Table(table_event) = event.observation else { return };
        match table_event {
            // Sinks do not write rows in batches.
            TableEvent::Written { task, table, key, timestamp, .. }
                if self
                    .dataflow
                    .component(task)
                    .is_some_and(|component| component.table == TableAccess::Updates) =>
            {
                let batch = self.batches.entry((event.node, task, table, timestamp)).or_default();
                batch.insert(RowKey { table, key });
            }
            TableEvent::Asked { table, key, .. } => {
                _ = self.looked_up.insert(RowKey { table, key })
            }
            TableEvent::IncrementSent { table, key, number } => {
                self.counters.entry(RowKey { table, key }).or_default().sent.add(number);
            }
            TableEvent::IncrementAcknowledged { table, key, number } => {
                let counter = self.counters.entry(RowKey { table, key }).or_default();
                counter.acknowledged.add(number);
            }
            TableEvent::CounterAsked { request, table, key } => {
                let counter = self.counters.get(&RowKey { table, key }).copied();
                let least = counter.unwrap_or_default().acknowledged.positive;
                self.pending.insert((event.node, request), least);
            }
            TableEvent::CounterRead { request, table, key, value } => {
                let Some(least) = self.pending.remove(&(event.node, request)) else { return };
                let Counter { sent, .. } =
                    self.counters.get(&RowKey { table, key }).copied().unwrap_or_default();
                let guarantees = &self.guarantees[usize::from(table.0)];
                // The lowest legal value has all decrements applied, and only the increments that
                // the read must see. The highest has only the increments applied.
                let least = sent.negative + if guarantees.reads_see_writes { least } else { 0 };
                let (found, most) = (value, sent.positive);
                if !(least..=most).contains(&found) {
                    let finding = ClusterFinding::CounterOff { table, key, found, least, most };
                    event.report(guarantees.subject.clone(), finding.for_process(event.node), []);
                }
            }
            TableEvent::ConditionalWrite { request, table, key, from, to } => {
                let row = self.registers.entry(RowKey { table, key }).or_default();
                row.is_ambiguous |=
                    row.predecessors.insert(to, from).is_some_and(|other| other != from);
                self.pending.insert((event.node, request), row.latest_version);
                self.replaced.insert((event.node, request), (from != to).then_some(from));
            }
            TableEvent::ConditionalAnswer { request, table, key, value } => {
                let replaced = self.replaced.remove(&(event.node, request)).flatten();
                let row = self.registers.entry(RowKey { table, key }).or_default();
                let Some(min_version) = self.pending.remove(&(event.node, request)) else { return };
                if row.is_ambiguous {
                    return;
                }
                let version = row.version_of(value);
                row.latest_version = row.latest_version.max(version.unwrap_or_default());
                let finding = if version.is_none_or(|version| version < min_version) {
                    ClusterFinding::ConditionIgnored { table, key }
                } else if replaced == Some(value) {
                    ClusterFinding::ConditionMetInVain { table, key }
                } else {
                    return;
                };
                let subject = self.guarantees[usize::from(table.0)].subject.clone();
                event.report(subject, finding.for_process(event.node), []);
            }
            _ => {}
        }
    }

    fn on_detail(&mut self, node: NodeId, detail: &Detail) {
        let &Detail::Increment { request, incarnation, table, key, number } = detail else {
            return;
        };
        // A node that has restarted may apply the same increment again.
        let last = self.applied_increments.insert((node, request), incarnation);
        if last.is_some_and(|last| last != incarnation) {
            self.counters.entry(RowKey { table, key }).or_default().sent.add(number);
        }
    }

    fn on_cluster_snapshot(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        // A replica that holds one row of a batch must hold all its other rows, or newer versions.
        let looked_up = &self.looked_up;
        self.batches.retain(|(.., table, timestamp), batch| {
            let guarantees = &self.guarantees[usize::from(table.0)];
            let is_replica = |node: NodeId| self.services.service_of(node) == guarantees.service;
            let (mut replicas, mut complete_replicas) = (0, 0);
            for (node, rows) in snapshot.tables.iter().filter(|(node, _)| is_replica(*node)) {
                replicas += 1;
                let timestamp_of = |row: &RowKey| rows.get(*row).map(|cell| cell.written.timestamp);
                let up_to_date =
                    batch.iter().filter(|row| timestamp_of(row) >= Some(*timestamp)).count();
                complete_replicas += usize::from(up_to_date == batch.len());
                let is_applied = batch.iter().any(|row| timestamp_of(row) == Some(*timestamp));
                if is_applied && up_to_date < batch.len() && batch.is_disjoint(looked_up) {
                    let missing = batch.iter().find(|row| timestamp_of(row) < Some(*timestamp));
                    let Some(&RowKey { table, key }) = missing else { continue };
                    let finding = ClusterFinding::BatchInParts { table, key };
                    findings.report(guarantees.subject.clone(), finding.for_process(*node), []);
                }
            }
            // Keep the batch while a replica can still apply a part of it.
            batch.len() > 1 && complete_replicas < replicas.max(1) && batch.is_disjoint(looked_up)
        });
    }
}
