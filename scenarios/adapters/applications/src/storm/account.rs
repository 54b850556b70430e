//! Record accounting: finds the outcome of each spout tuple.
//!
//! A root is a tuple that a spout emits, and is one attempt to process a record. Storm's ackers see
//! only anchors. Here a tuple also descends from the tuple that its bolt was executing. An attempt
//! is complete if all its descendants were executed, and acked where an acker waits for that. A
//! record that a spout emits again has several attempts, of which one must be complete.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use stormglass_sim::time::{Instant, Span};

use super::bug::{Hop, TopologyBug, TopologyBugKind};
use super::state::{self, RunningTotals};
use super::trace::{Answer, Emit, StormEvent, Task, Trace, TupleId};
use crate::job::Guarantee;

#[cfg(test)]
mod tests;

/// Number of attempts that proves that a spout replays a record.
const MANY_ATTEMPTS: usize = 4;
/// Time without a further attempt after which a spout has given a record up. The longest default
/// back-off of `KafkaSpout` is 10 s.
const GIVE_UP_TIME: Span = Span::secs(30);

/// Record counts by outcome. For Trident, a record is a batch.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Account {
    pub complete: u64,
    /// Complete records with more than one attempt.
    pub replayed: u64,
    /// Failed by a bolt that also does so without faults, and given up by their spout.
    pub rejected: u64,
    pub lost: u64,
    /// The number of records still pending at the end, by the bolt that holds them.
    pub pending: BTreeMap<String, u64>,
    /// Number of updates of Trident's state.
    pub updates: u64,
    /// Whether a spout has emitted so much that its further tuples were dropped.
    pub is_silenced: bool,
}

impl Account {
    pub fn records(&self) -> u64 {
        self.complete + self.rejected + self.lost + self.pending.values().sum::<u64>()
    }
}

/// Identifies a record across its attempts: the spout, the message id, and the tuple's values.
type RecordName<'a> = (&'a str, Option<&'a String>, Vec<&'a String>);

/// The normal behaviour of a topology, learned from fault-free runs.
#[derive(Clone, Debug, Default)]
pub struct Habits {
    /// For each component, the positions of its nondeterministic values.
    volatile: BTreeMap<String, BTreeSet<usize>>,
    /// Components that emit only a few distinct tuples, so that only the id identifies a replay.
    anonymous: BTreeSet<String>,
    /// Bolts that fail tuples even without faults.
    rejecting: BTreeSet<String>,
    /// The spout and the stable values of the records that no bolt fails without faults.
    accepted: BTreeSet<(String, Vec<String>)>,
    totals: RunningTotals,
    /// A window that outlasts the message timeout. Faults would hide it, since they also cause
    /// timeouts.
    long_window: Option<TopologyBug>,
}

impl Habits {
    /// Learns from four fault-free runs. `other` has a shifted clock and other random numbers. In
    /// `doubled`, spouts emit each tuple twice. In `natural`, they keep their own pace.
    pub(crate) fn learn([even, other, doubled, natural]: [&Trace; 4]) -> Habits {
        let mut habits = Habits::default();
        // The number of replays depends on when a run ends, and says nothing about a value.
        let step = u64::from(!even.has_failures() && !other.has_failures());
        let cells = |trace: &Trace| {
            let cells = trace.emits().flat_map(|emit| {
                let name = trace.topology.component(emit.task);
                emit.values
                    .iter()
                    .enumerate()
                    .map(|(position, text)| (name.to_string(), position, text.clone()))
            });
            let mut counts = BTreeMap::new();
            cells.for_each(|cell| *counts.entry(cell).or_insert(0) += step);
            BTreeSet::from_iter(counts)
        };
        // A value is nondeterministic if it occurs more often in one run than in the other.
        for ((name, position, _), _) in &cells(even) ^ &cells(other) {
            habits.volatile.entry(name).or_default().insert(position);
        }
        let mut seen = BTreeSet::new();
        for emit in even.emits() {
            let name = even.topology.component(emit.task);
            if !seen.insert((name, &emit.values)) && habits.volatile.contains_key(name) {
                habits.anonymous.insert(name.into());
            }
        }
        let entries = [even, other].into_iter().flat_map(|trace| &trace.entries);
        let rejecting = entries.filter_map(|entry| match entry.event {
            StormEvent::Answered(_, task, Answer::Failed) => Some(even.topology.component(task)),
            _ => None,
        });
        let (mut accepted, mut failed) = (BTreeSet::new(), BTreeSet::new());
        for trees in [even, other].map(|trace| Trees::new(trace, true)) {
            for root in trees.roots.iter().map(|root| &trees.nodes[root]) {
                let records =
                    if root.worst.0 == TupleStatus::Failed { &mut failed } else { &mut accepted };
                records.insert(habits.content(trees.name(root.emit.task), root.emit));
            }
        }
        Habits {
            accepted: &accepted - &failed,
            rejecting: rejecting.map(String::from).collect(),
            totals: RunningTotals::learn(&[even, other, doubled]),
            long_window: Trees::new(natural, true).long_window(),
            ..habits
        }
    }

    /// Returns the values of a spout tuple that are deterministic.
    fn stable<'a>(&self, spout: &str, emit: &'a Emit) -> Vec<&'a String> {
        let is_stable = |position: &usize| {
            self.volatile.get(spout).is_none_or(|positions| !positions.contains(position))
        };
        (0..emit.values.len()).filter(is_stable).map(|position| &emit.values[position]).collect()
    }

    fn content(&self, spout: &str, emit: &Emit) -> (String, Vec<String>) {
        (spout.into(), self.stable(spout, emit).into_iter().cloned().collect())
    }

    /// Returns the identities of a spout tuple: its id with its stable values, and all its values.
    fn names<'a>(&self, spout: &'a str, emit: &'a Emit) -> Vec<RecordName<'a>> {
        let by_id = emit.message.as_ref().map(|id| (spout, Some(id), self.stable(spout, emit)));
        let by_values = (spout, None, emit.values.iter().collect());
        by_id.into_iter().chain((!self.anonymous.contains(spout)).then_some(by_values)).collect()
    }
}

/// The status of a tuple at one receiver. An attempt has the worst status of its tuples.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum TupleStatus {
    Complete,
    Pending,
    Lost,
    Failed,
    Dropped,
}

/// What one receiving task did with a tuple.
#[derive(Clone, Copy, Debug, Default)]
struct Receipt {
    /// The worker incarnation in which `execute` returned.
    executed_in: Option<u32>,
    answer: Option<(Answer, Instant)>,
}

/// A tuple in a tuple tree.
#[derive(Debug)]
struct Node<'a> {
    emit: &'a Emit,
    at: Instant,
    parents: Vec<TupleId>,
    /// Whether an acker waits for it.
    is_tracked: bool,
    /// Whether its bolt had acked a parent already.
    is_late: bool,
    /// The time at which its spout has learnt that it failed.
    failed_at: Option<Instant>,
    receipts: BTreeMap<Task, Receipt>,
    /// The worst status in its tree, with the tuple and the receiver that have it.
    worst: (TupleStatus, TupleId, Task),
}

/// The tuple trees of a run, rebuilt from its trace.
struct Trees<'a> {
    trace: &'a Trace,
    nodes: BTreeMap<TupleId, Node<'a>>,
    /// The tuples of spouts, in the order of their `emit`.
    roots: Vec<TupleId>,
}

impl<'a> Trees<'a> {
    fn new(trace: &'a Trace, is_fault_free: bool) -> Trees<'a> {
        let mut trees = Trees { trace, nodes: BTreeMap::new(), roots: Vec::new() };
        for entry in &trace.entries {
            let nodes = &mut trees.nodes;
            match &entry.event {
                StormEvent::Emitted(emit) => trees.add(emit, entry.at),
                StormEvent::Executed(tuple, task) => {
                    receipt(nodes, *tuple, *task)
                        .for_each(|node| node.executed_in = Some(entry.incarnation));
                }
                StormEvent::Answered(tuple, task, answer) => {
                    receipt(nodes, *tuple, *task)
                        .for_each(|node| _ = node.answer.get_or_insert((*answer, entry.at)));
                }
                StormEvent::SpoutFailed([tuple]) => {
                    nodes.entry(*tuple).and_modify(|node| node.failed_at = Some(entry.at));
                }
                _ => {}
            }
        }
        // Propagate the worst status up to the roots. A tuple is emitted after its parents, so one
        // pass in reverse order is enough.
        for emit in Vec::from_iter(trace.emits()).into_iter().rev() {
            let node = &trees.nodes[&emit.tuple];
            let statuses = node.receipts.iter().map(|(task, receipt)| {
                (trees.status(node, *receipt, is_fault_free), emit.tuple, *task)
            });
            let worst = statuses.fold(node.worst, Ord::max);
            for tuple in [&node.parents[..], &[emit.tuple]].concat() {
                trees.nodes.entry(tuple).and_modify(|node| node.worst = node.worst.max(worst));
            }
        }
        trees
    }

    fn add(&mut self, emit: &'a Emit, at: Instant) {
        let known = |tuples: &[TupleId]| {
            Vec::from_iter(tuples.iter().copied().filter(|tuple| self.nodes.contains_key(tuple)))
        };
        let anchors = known(&emit.anchors);
        let parents = if anchors.is_empty() { known(&[emit.cause]) } else { anchors.clone() };
        let is_acked = |tuple: &TupleId| {
            let receipt = self.nodes[tuple].receipts.get(&emit.task);
            receipt.is_some_and(|receipt| matches!(receipt.answer, Some((Answer::Acked, _))))
        };
        let is_root = self.trace.topology.spouts.contains(self.name(emit.task));
        let is_tracked = match is_root {
            true => emit.message.is_some() && self.trace.topology.has_ackers,
            false => anchors.iter().any(|tuple| self.nodes[tuple].is_tracked && !is_acked(tuple)),
        };
        let node = Node {
            emit,
            at,
            is_tracked,
            is_late: anchors.iter().any(is_acked),
            parents,
            failed_at: None,
            receipts: emit.receivers.iter().map(|task| (*task, Receipt::default())).collect(),
            worst: (TupleStatus::Complete, emit.tuple, emit.task),
        };
        if is_root {
            self.roots.push(emit.tuple);
        }
        self.nodes.insert(emit.tuple, node);
    }

    fn name(&self, task: Task) -> &'a str {
        self.trace.topology.component(task)
    }

    fn status(&self, node: &Node<'_>, receipt: Receipt, is_fault_free: bool) -> TupleStatus {
        match (receipt.executed_in, receipt.answer.map(|(answer, _)| answer)) {
            (None, _) if is_fault_free => TupleStatus::Pending,
            (None, _) => TupleStatus::Lost,
            (_, Some(Answer::Failed)) => TupleStatus::Failed,
            _ if !node.is_tracked => TupleStatus::Complete,
            (_, Some(Answer::Acked)) => TupleStatus::Complete,
            (_, Some(Answer::Dropped)) => TupleStatus::Dropped,
            (Some(incarnation), None) if self.trace.living.contains(&incarnation) => {
                TupleStatus::Pending
            }
            (Some(_), None) => TupleStatus::Lost,
        }
    }

    /// Groups spout tuples into records. A tuple is another attempt of a record with the same
    /// identity that has failed, or whose spout has died. Incomplete records are matched first.
    fn records(&self, habits: &Habits) -> Vec<Vec<&Node<'a>>> {
        let mut records: Vec<Vec<&Node<'_>>> = Vec::new();
        let mut named: BTreeMap<RecordName<'_>, BTreeSet<usize>> = BTreeMap::new();
        for node in self.roots.iter().map(|root| &self.nodes[root]) {
            let names = habits.names(self.name(node.emit.task), node.emit);
            let is_continued = |index: &usize| {
                let last = records[*index].last().expect("a record has an attempt");
                last.failed_at.is_some_and(|at| at <= node.at)
                    || last.emit.tuple.incarnation() != node.emit.tuple.incarnation()
            };
            let namesakes = names.iter().filter_map(|name| named.get(name)).flatten().copied();
            let is_complete =
                |index: &usize| best(&records[*index]).worst.0 == TupleStatus::Complete;
            let index =
                namesakes.filter(is_continued).min_by_key(is_complete).unwrap_or_else(|| {
                    records.push(Vec::new());
                    records.len() - 1
                });
            records[index].push(node);
            names.into_iter().for_each(|name| _ = named.entry(name).or_default().insert(index));
        }
        records
    }

    /// Returns the path of tuples from a spout to this one, each with its receiver.
    fn way(&self, tuple: TupleId, task: Task) -> Vec<(&Node<'a>, Task)> {
        let mut way = vec![(&self.nodes[&tuple], task)];
        while let Some(parent) = way[0].0.parents.first() {
            way.insert(0, (&self.nodes[parent], way[0].0.emit.task));
        }
        way
    }

    fn bug(&self, kind: TopologyBugKind, culprit: Task, tuple: TupleId, task: Task) -> TopologyBug {
        let hop = |(node, task): (&Node<'_>, Task)| Hop {
            at: node.at,
            from: self.name(node.emit.task).into(),
            to: self.name(task).into(),
            values: node.emit.values.clone(),
        };
        let path = self.way(tuple, task).into_iter().map(hop).collect();
        TopologyBug { path, ..TopologyBug::new(kind, self.name(culprit), Vec::new()) }
    }

    /// Finds the bug behind a lost record: the first step after which it could not be replayed.
    fn blame(&self, attempts: &[&Node<'_>]) -> TopologyBug {
        let root =
            attempts.iter().max_by_key(|node| node.worst.0 == TupleStatus::Dropped).expect("one");
        let (status, tuple, task) = root.worst;
        let way = self.way(tuple, task);
        let first_untracked = way.iter().map(|(node, _)| node).find(|node| !node.is_tracked);
        let is_acked =
            matches!(self.nodes[&tuple].receipts[&task].answer, Some((Answer::Acked, _)));
        let (kind, culprit) = match first_untracked {
            _ if status == TupleStatus::Dropped => (TopologyBugKind::NoAck, task),
            _ if !root.is_tracked => (TopologyBugKind::NoReplay, root.emit.task),
            Some(node) if node.is_late => (TopologyBugKind::AckBeforeWork, node.emit.task),
            Some(node) if root.failed_at.is_none() => (TopologyBugKind::NoAnchor, node.emit.task),
            None if is_acked => (TopologyBugKind::AckBeforeWork, task),
            _ if attempts.len() >= MANY_ATTEMPTS => (TopologyBugKind::FailsAgainAndAgain, task),
            _ => (TopologyBugKind::NoReplay, root.emit.task),
        };
        self.bug(kind, culprit, tuple, task)
    }

    /// Finds a tuple that a window still had when it timed out, before the input was over.
    fn long_window(&self) -> Option<TopologyBug> {
        let last = self.records(&Habits::default()).last()?[0].at;
        let stop =
            self.trace.entries.iter().find(|entry| matches!(entry.event, StormEvent::Stopped(..)));
        let end_of_input = stop.map_or(last, |entry| entry.at.min(last));
        self.nodes.values().find_map(|node| {
            let (task, _) = node.receipts.iter().find(|(task, receipt)| {
                let failed_at = || self.way(node.emit.tuple, **task)[0].0.failed_at;
                let is_held = |at| receipt.answer.is_none_or(|(_, answered)| answered > at);
                self.trace.topology.windows.contains(self.name(**task))
                    && failed_at().is_some_and(|at| at < end_of_input && is_held(at))
            })?;
            Some(self.bug(TopologyBugKind::WindowOutlastsTimeout, *task, node.emit.tuple, *task))
        })
    }
}

/// Returns the bugs that single events show, even in a run that did not finish.
pub(crate) fn evident_bugs(trace: &Trace) -> impl Iterator<Item = TopologyBug> {
    trace.entries.iter().filter_map(|entry| {
        let (kind, task, evidence) = match &entry.event {
            StormEvent::Threw(task, error) => {
                (TopologyBugKind::of_error(error)?, task, vec![error.clone()])
            }
            StormEvent::Changed(tuple, values) => {
                let emit = trace.emits().find(|emit| emit.tuple == *tuple)?;
                let evidence = vec![emit.values.join(", "), values.join(", ")];
                (TopologyBugKind::ChangedAfterEmit, &emit.task, evidence)
            }
            _ => return None,
        };
        Some(TopologyBug::new(kind, trace.topology.component(*task), evidence))
    })
}

fn receipt<'a>(
    nodes: &'a mut BTreeMap<TupleId, Node<'_>>,
    tuple: TupleId,
    task: Task,
) -> impl Iterator<Item = &'a mut Receipt> {
    nodes.get_mut(&tuple).and_then(|node| node.receipts.get_mut(&task)).into_iter()
}

/// Returns the attempt that decides the outcome of a record: a complete one if there is any.
fn best<'a, 'b>(attempts: &[&'a Node<'b>]) -> &'a Node<'b> {
    // A dropped attempt ranks next: the latest attempt may look pending only because its drop has
    // not been observed yet.
    let rank = |node: &&&Node<'_>| {
        (node.worst.0 != TupleStatus::Complete, node.worst.0 != TupleStatus::Dropped, node.worst.0)
    };
    attempts.iter().min_by_key(rank).expect("a record has an attempt")
}

/// Returns the record accounting of a run, and its bugs, the most obvious first. Without a
/// `guarantee`, a tuple that an acker tracks must take effect at least once.
pub(crate) fn settle(
    trace: &Trace,
    habits: &Habits,
    guarantee: Option<Guarantee>,
    is_fault_free: bool,
) -> (Account, Vec<TopologyBug>) {
    let trees = Trees::new(trace, is_fault_free);
    let (records, mut account) = (trees.records(habits), Account::default());
    let mut bugs = Vec::from_iter(evident_bugs(trace));
    let must_take_effect = |node: &Node<'_>| {
        guarantee.map_or(node.is_tracked, |guarantee| guarantee != Guarantee::AtMostOnce)
    };
    account.is_silenced =
        trace.entries.iter().any(|entry| matches!(entry.event, StormEvent::Stopped(_, true)));
    let is_rejected = |node: &&Node<'_>| {
        node.worst.0 == TupleStatus::Failed
            && habits.rejecting.contains(trees.name(node.worst.2))
            && !habits.accepted.contains(&habits.content(trees.name(node.emit.task), node.emit))
    };
    let is_given_up = |attempts: &[&Node<'_>]| {
        attempts.len() < MANY_ATTEMPTS
            || attempts.iter().all(|attempt| attempt.at + GIVE_UP_TIME < trace.until)
    };
    for attempts in &records {
        let (status, _, task) = best(attempts).worst;
        let (bolt, first) = (trees.name(task), attempts[0]);
        match status {
            TupleStatus::Complete => {
                account.complete += 1;
                account.replayed += u64::from(attempts.len() > 1);
            }
            TupleStatus::Pending => *account.pending.entry(bolt.into()).or_default() += 1,
            _ if attempts.iter().any(is_rejected) && is_given_up(attempts) => account.rejected += 1,
            _ => {
                account.lost += 1;
                if must_take_effect(first) {
                    bugs.push(trees.blame(attempts));
                }
            }
        }
    }
    bugs.extend(habits.long_window.clone());
    let guaranteed = trees.nodes.values().filter(|node| must_take_effect(node));
    bugs.extend(
        habits.totals.find_losses(trace, &guaranteed.map(|node| node.emit.tuple).collect()),
    );
    bugs.extend(state::settle_batches(trace, guarantee, &mut account));
    bugs.retain(|bug| bug.kind != TopologyBugKind::NoReplay || !account.is_silenced);
    bugs.sort_by_key(|bug| bug.kind);
    (account, bugs)
}
