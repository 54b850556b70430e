//! Verifies, of a distributed table: that the conditional writes of a row have one order in which
//! each takes the place of the value that it names, and that each answer is a value that the row
//! had between question and answer (`linearizable`); that a counter has all acknowledged
//! increments, and no more than were sent (`acknowledged-rows`); that a replica takes a batch whole
//! (`replicas-agree`), unless one of its rows is looked up: that brings it alone to replicas that
//! lack it.
//!
//! Does not verify: conditional writes of a value that was written before. An increment that its
//! worker sent again may count again. So may each copy that the network made, if it reaches a node
//! that has restarted since it took the first: the node remembers nothing.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_engine::api::topology::ComponentKind;
use stormglass_engine::connectors::cassandra::model::rows::RowKey;
use stormglass_engine::message::table::TableRequestId;
use stormglass_engine::observation::Observation;
use stormglass_engine::observation::detail::Detail;
use stormglass_engine::observation::table::TableEvent;
use stormglass_format::scenario::Role;
use stormglass_sim::node::NodeId;

use super::lookups::overlap;
use crate::checkers::checker::{Checker, Conditions, Findings, Look, Seen};
use crate::checkers::finding::{ClusterFinding, Invariant, Subject};

const TABLE: Subject = Subject::Role(Role::Table);

/// What was asked of rows.
#[derive(Clone, Debug)]
pub(crate) struct TableUpdates {
    /// Whether who reads a counter asks a replica that has what was acknowledged.
    sees_written: bool,
    /// By node and request: the incarnation that has taken an increment last.
    taken: BTreeMap<(NodeId, (NodeId, TableRequestId, u32)), u32>,
    /// By component: whether it is a bolt.
    bolts: Vec<bool>,
    looked_up: BTreeSet<RowKey>,
    registers: BTreeMap<RowKey, ConditionalRow>,
    counters: BTreeMap<RowKey, Counter>,
    /// What is under way, by worker and number: the least value of a counter, or the place that the
    /// row's value had.
    asked: BTreeMap<(NodeId, u32), i64>,
    /// By worker, table and timestamp: rows that were written together.
    batches: BTreeMap<(NodeId, u16, i64), BTreeSet<RowKey>>,
}

/// A row with conditional writes. Its values have places: 0 is no value.
#[derive(Clone, Debug, Default)]
struct ConditionalRow {
    /// By new value, the one that it was to follow.
    asked: BTreeMap<u64, u64>,
    /// The values that the row has had, as far as is known.
    values: Vec<u64>,
    /// The highest place that an answer has told.
    latest: i64,
    /// A value was to be written twice: its place cannot be known.
    is_ambiguous: bool,
}

impl ConditionalRow {
    /// The place of a value. None if nobody wrote it, or another one has its place.
    fn place(&mut self, value: u64) -> Option<i64> {
        let mut line = vec![value];
        while let Some(last) = line.last().copied().filter(|last| *last != 0) {
            line.push(*self.asked.get(&last)?);
            if line.len() > self.asked.len() + 1 {
                return None;
            }
        }
        line.reverse();
        let known = self.values.iter().zip(&line).all(|(known, value)| known == value);
        if line.len() > self.values.len() {
            self.values.clone_from(&line);
        }
        known.then_some(line.len() as i64 - 1)
    }
}

/// Sums of numbers above and below zero.
#[derive(Clone, Copy, Debug, Default)]
struct Counter {
    sent: (i64, i64),
    acknowledged: (i64, i64),
}

fn add(to: &mut (i64, i64), number: i64) {
    to.0 += number.max(0);
    to.1 += number.min(0);
}

impl Checker for TableUpdates {
    const INVARIANTS: &[Invariant] =
        &[Invariant::Linearizable, Invariant::AcknowledgedRows, Invariant::ReplicasAgree];

    fn new(run: &Conditions) -> Self {
        let table = &run.scenario.table;
        TableUpdates {
            sees_written: overlap(table.write, table.read, &run.scenario),
            taken: BTreeMap::new(),
            bolts: run
                .dataflow
                .topology
                .components()
                .iter()
                .map(|of| matches!(of.kind, ComponentKind::Bolt(_)))
                .collect(),
            looked_up: BTreeSet::new(),
            registers: BTreeMap::new(),
            counters: BTreeMap::new(),
            asked: BTreeMap::new(),
            batches: BTreeMap::new(),
        }
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        let Observation::Table(event) = seen.what else { return };
        match event {
            // Rows of sinks are not written together.
            TableEvent::Written { table, key, timestamp, .. }
                if self.bolts[usize::from(table.0)] =>
            {
                let batch = self.batches.entry((seen.node, table.0, timestamp)).or_default();
                batch.insert(RowKey { table, key });
            }
            TableEvent::Asked { table, key, .. } => {
                _ = self.looked_up.insert(RowKey { table, key })
            }
            TableEvent::IncrementSent { table, key, number } => {
                add(&mut self.counters.entry(RowKey { table, key }).or_default().sent, number);
            }
            TableEvent::IncrementAcknowledged { table, key, number } => {
                let counter = self.counters.entry(RowKey { table, key }).or_default();
                add(&mut counter.acknowledged, number);
            }
            TableEvent::CounterAsked { request, table, key } => {
                let counter = self.counters.get(&RowKey { table, key }).copied();
                let least = counter.unwrap_or_default().acknowledged.0;
                self.asked.insert((seen.node, request), least);
            }
            TableEvent::CounterRead { request, table, key, value } => {
                let Some(least) = self.asked.remove(&(seen.node, request)) else { return };
                let Counter { sent, .. } =
                    self.counters.get(&RowKey { table, key }).copied().unwrap_or_default();
                let least = if self.sees_written { least + sent.1 } else { sent.1 };
                let is_off = value < least || value > sent.0;
                if is_off {
                    let (found, most) = (value, sent.0);
                    let what = ClusterFinding::CounterOff { table, key, found, least, most };
                    seen.report(TABLE, what.of(seen.node), []);
                }
            }
            TableEvent::ConditionalWrite { request, table, key, from, to } => {
                let row = self.registers.entry(RowKey { table, key }).or_default();
                row.is_ambiguous |= row.asked.insert(to, from).is_some_and(|other| other != from);
                self.asked.insert((seen.node, request), row.latest);
            }
            TableEvent::ConditionalAnswer { request, table, key, value } => {
                let row = self.registers.entry(RowKey { table, key }).or_default();
                let Some(before) = self.asked.remove(&(seen.node, request)) else { return };
                if row.is_ambiguous {
                    return;
                }
                let place = row.place(value);
                row.latest = row.latest.max(place.unwrap_or_default());
                if place.is_none_or(|place| place < before) {
                    let what = ClusterFinding::ConditionIgnored { table, key };
                    seen.report(TABLE, what.of(seen.node), []);
                }
            }
            _ => {}
        }
    }

    fn on_detail(&mut self, node: NodeId, detail: &Detail) {
        let &Detail::Increment { request, incarnation, counter, number } = detail else { return };
        if self.taken.insert((node, request), incarnation).is_some_and(|last| last != incarnation) {
            add(&mut self.counters.entry(counter).or_default().sent, number);
        }
    }

    fn looked(&mut self, look: &Look<'_>, findings: &mut Findings) {
        let Some(nodes) = look.tables.len().checked_sub(1) else { return };
        let looked_up = &self.looked_up;
        self.batches.retain(|(.., timestamp), batch| {
            let mut whole = 0;
            for (node, rows) in &look.tables {
                let has = |row: &RowKey| rows.get(row).map(|cell| cell.written.timestamp);
                let later = batch.iter().filter(|row| has(row) >= Some(*timestamp)).count();
                whole += usize::from(later == batch.len());
                let shown = batch.iter().any(|row| has(row) == Some(*timestamp));
                if shown && later < batch.len() && batch.is_disjoint(looked_up) {
                    let lacks = batch.iter().find(|row| has(row) < Some(*timestamp));
                    let Some(&RowKey { table, key }) = lacks else { continue };
                    let what = ClusterFinding::BatchInParts { table, key };
                    findings.report(TABLE, what.of(*node), []);
                }
            }
            batch.len() > 1 && whole <= nodes && batch.is_disjoint(looked_up)
        });
    }
}
