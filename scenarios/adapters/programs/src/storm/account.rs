//! The account of records: each tuple of a spout has a fate.
//!
//! Storm's ackers see anchors only. Here a tuple also descends from the one that its bolt was
//! executing. An attempt is complete if all its descendants were executed, and acked where an acker
//! waits for that. A record that a spout emits again has several attempts, and needs one such.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use stormglass_sim::time::Instant;

use super::mistake::{Hop, Mistake, MistakeKind};
use super::state::{self, RunningTotals};
use super::trace::{Answer, Emit, StormEvent, Task, Trace, TupleId};
use crate::job::Guarantee;

#[cfg(test)]
mod tests;

/// Number of attempts from which a spout has shown that it replays.
const MANY_ATTEMPTS: usize = 4;

/// The numbers of records by their fate. For Trident a record is a batch.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Account {
    pub complete: u64,
    /// Complete records with more than one attempt.
    pub replayed: u64,
    /// Failed by a bolt that also does so without faults.
    pub rejected: u64,
    pub lost: u64,
    /// The records that still wait at the end, by the bolt that has them.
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

/// A spout, an id, and values.
type RecordName<'a> = (&'a str, Option<&'a String>, Vec<&'a String>);

/// The facts about a topology that runs without faults show.
#[derive(Clone, Debug, Default)]
pub struct Habits {
    /// For each component, the positions of the values that follow the clock or chance.
    volatile: BTreeMap<String, BTreeSet<usize>>,
    /// Components that draw their tuples from a few, so that only an id tells a replay.
    anonymous: BTreeSet<String>,
    rejecting: BTreeSet<String>,
    totals: RunningTotals,
    /// Faults would hide it, since they also let tuples time out.
    long_window: Option<Mistake>,
}

impl Habits {
    /// `other` has another clock and other chance. In `doubled`, spouts emit each tuple twice. In
    /// `natural` they keep their own pace.
    pub(crate) fn learn([even, other, doubled, natural]: [&Trace; 4]) -> Habits {
        let mut habits = Habits::default();
        let cells = |trace: &Trace| {
            let cells = trace.emits().flat_map(|emit| {
                let name = trace.topology.component(emit.task);
                emit.values
                    .iter()
                    .enumerate()
                    .map(|(at, text)| (name.to_string(), at, text.clone()))
            });
            let mut counts = BTreeMap::new();
            cells.for_each(|cell| *counts.entry(cell).or_insert(0) += 1);
            BTreeSet::from_iter(counts)
        };
        for ((name, at, _), _) in &cells(even) ^ &cells(other) {
            habits.volatile.entry(name).or_default().insert(at);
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
        Habits {
            rejecting: rejecting.map(String::from).collect(),
            totals: RunningTotals::learn(&[even, other, doubled]),
            long_window: Trees::new(natural, true).long_window(),
            ..habits
        }
    }

    /// Returns the names of a spout's tuple: its id with its stable values, and all its values.
    fn names<'a>(&self, spout: &'a str, emit: &'a Emit) -> Vec<RecordName<'a>> {
        let is_stable = |at: &usize| self.volatile.get(spout).is_none_or(|all| !all.contains(at));
        let stable = (0..emit.values.len()).filter(is_stable).map(|at| &emit.values[at]).collect();
        let by_id = emit.message.as_ref().map(|id| (spout, Some(id), stable));
        let by_values = (spout, None, emit.values.iter().collect());
        by_id.into_iter().chain((!self.anonymous.contains(spout)).then_some(by_values)).collect()
    }
}

/// The fate of a tuple at one receiver. An attempt has the worst of its tuples.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fate {
    Complete,
    Pending,
    Lost,
    Failed,
    Dropped,
}

#[derive(Clone, Copy, Debug, Default)]
struct Receipt {
    /// The start of the worker in which `execute` has returned.
    executed_in: Option<u32>,
    answer: Option<(Answer, Instant)>,
}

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
    /// The worst fate in its tree, with the tuple and the receiver that have it.
    worst: (Fate, TupleId, Task),
}

struct Trees<'a> {
    trace: &'a Trace,
    nodes: BTreeMap<TupleId, Node<'a>>,
    /// The tuples of spouts, in the order of their `emit`.
    roots: Vec<TupleId>,
}

impl<'a> Trees<'a> {
    fn new(trace: &'a Trace, is_calm: bool) -> Trees<'a> {
        let mut trees = Trees { trace, nodes: BTreeMap::new(), roots: Vec::new() };
        for entry in &trace.entries {
            let nodes = &mut trees.nodes;
            match &entry.event {
                StormEvent::Emitted(emit) => trees.add(emit, entry.at),
                StormEvent::Executed(tuple, task) => {
                    receipt(nodes, *tuple, *task).for_each(|it| it.executed_in = Some(entry.life));
                }
                StormEvent::Answered(tuple, task, answer) => {
                    receipt(nodes, *tuple, *task)
                        .for_each(|it| _ = it.answer.get_or_insert((*answer, entry.at)));
                }
                StormEvent::SpoutFailed([tuple]) => {
                    nodes.entry(*tuple).and_modify(|node| node.failed_at = Some(entry.at));
                }
                _ => {}
            }
        }
        // A child comes after its parents.
        for emit in Vec::from_iter(trace.emits()).into_iter().rev() {
            let node = &trees.nodes[&emit.tuple];
            let own = node
                .receipts
                .iter()
                .map(|(task, receipt)| (trees.fate(node, *receipt, is_calm), emit.tuple, *task));
            let worst = own.fold(node.worst, Ord::max);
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
            worst: (Fate::Complete, emit.tuple, emit.task),
        };
        self.roots.extend(is_root.then_some(emit.tuple));
        self.nodes.insert(emit.tuple, node);
    }

    fn name(&self, task: Task) -> &'a str {
        self.trace.topology.component(task)
    }

    fn fate(&self, node: &Node<'_>, receipt: Receipt, is_calm: bool) -> Fate {
        match (receipt.executed_in, receipt.answer.map(|(answer, _)| answer)) {
            (None, _) if is_calm => Fate::Pending,
            (None, _) => Fate::Lost,
            (_, Some(Answer::Failed)) => Fate::Failed,
            _ if !node.is_tracked => Fate::Complete,
            (_, Some(Answer::Acked)) => Fate::Complete,
            (_, Some(Answer::Dropped)) => Fate::Dropped,
            (Some(life), None) if self.trace.living.contains(&life) => Fate::Pending,
            (Some(_), None) => Fate::Lost,
        }
    }

    /// Groups the tuples of spouts into records. A tuple is a further attempt of a record with one
    /// of its names that has failed, or whose spout has ended. An incomplete one goes first.
    fn records(&self, habits: &Habits) -> Vec<Vec<&Node<'a>>> {
        let mut records: Vec<Vec<&Node<'_>>> = Vec::new();
        let mut named: BTreeMap<RecordName<'_>, BTreeSet<usize>> = BTreeMap::new();
        for node in self.roots.iter().map(|root| &self.nodes[root]) {
            let names = habits.names(self.name(node.emit.task), node.emit);
            let is_continued = |index: &usize| {
                let last = records[*index].last().expect("a record has an attempt");
                last.failed_at.is_some_and(|at| at <= node.at)
                    || last.emit.tuple.life() != node.emit.tuple.life()
            };
            let namesakes = names.iter().filter_map(|name| named.get(name)).flatten().copied();
            let is_complete = |index: &usize| best(&records[*index]).worst.0 == Fate::Complete;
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

    /// Returns the tuples from a spout to this one, each with its receiver.
    fn way(&self, tuple: TupleId, task: Task) -> Vec<(&Node<'a>, Task)> {
        let mut way = vec![(&self.nodes[&tuple], task)];
        while let Some(parent) = way[0].0.parents.first() {
            way.insert(0, (&self.nodes[parent], way[0].0.emit.task));
        }
        way
    }

    fn mistake(&self, kind: MistakeKind, culprit: Task, tuple: TupleId, task: Task) -> Mistake {
        let hop = |(node, task): (&Node<'_>, Task)| Hop {
            at: node.at,
            from: self.name(node.emit.task).into(),
            to: self.name(task).into(),
            values: node.emit.values.clone(),
        };
        let path = self.way(tuple, task).into_iter().map(hop).collect();
        Mistake { path, ..Mistake::new(kind, self.name(culprit), Vec::new()) }
    }

    /// Finds the first step at which nothing would have brought a lost record back.
    fn blame(&self, attempts: &[&Node<'_>]) -> Mistake {
        let root = attempts.iter().max_by_key(|node| node.worst.0 == Fate::Dropped).expect("one");
        let (fate, tuple, task) = root.worst;
        let way = self.way(tuple, task);
        let gap = way.iter().map(|(node, _)| node).find(|node| !node.is_tracked);
        let is_acked =
            matches!(self.nodes[&tuple].receipts[&task].answer, Some((Answer::Acked, _)));
        let (kind, culprit) = match gap {
            _ if fate == Fate::Dropped => (MistakeKind::NoAck, task),
            _ if !root.is_tracked => (MistakeKind::NoReplay, root.emit.task),
            Some(node) if node.is_late => (MistakeKind::AckBeforeWork, node.emit.task),
            Some(node) if root.failed_at.is_none() => (MistakeKind::NoAnchor, node.emit.task),
            None if is_acked => (MistakeKind::AckBeforeWork, task),
            _ if attempts.len() >= MANY_ATTEMPTS => (MistakeKind::FailsAgainAndAgain, task),
            _ => (MistakeKind::NoReplay, root.emit.task),
        };
        self.mistake(kind, culprit, tuple, task)
    }

    /// Finds a tuple that a window still had when it timed out, before the input was over.
    fn long_window(&self) -> Option<Mistake> {
        let last = self.records(&Habits::default()).last()?[0].at;
        let stop = self.trace.entries.iter().find(|it| matches!(it.event, StormEvent::Stopped(..)));
        let end_of_input = stop.map_or(last, |entry| entry.at.min(last));
        self.nodes.values().find_map(|node| {
            let (task, _) = node.receipts.iter().find(|(task, receipt)| {
                let failed_at = || self.way(node.emit.tuple, **task)[0].0.failed_at;
                let is_held = |at| receipt.answer.is_none_or(|(_, answered)| answered > at);
                self.trace.topology.windows.contains(self.name(**task))
                    && failed_at().is_some_and(|at| at < end_of_input && is_held(at))
            })?;
            Some(self.mistake(MistakeKind::WindowOutlastsTimeout, *task, node.emit.tuple, *task))
        })
    }
}

/// Returns the mistakes that single events show, even in a run that has not come to its end.
pub(crate) fn evident_mistakes(trace: &Trace) -> impl Iterator<Item = Mistake> {
    trace.entries.iter().filter_map(|entry| {
        let (kind, task, evidence) = match &entry.event {
            StormEvent::Threw(task, error) => {
                (MistakeKind::of_error(error)?, task, vec![error.clone()])
            }
            StormEvent::Changed(tuple, values) => {
                let emit = trace.emits().find(|emit| emit.tuple == *tuple)?;
                let evidence = vec![emit.values.join(", "), values.join(", ")];
                (MistakeKind::ChangedAfterEmit, &emit.task, evidence)
            }
            _ => return None,
        };
        Some(Mistake::new(kind, trace.topology.component(*task), evidence))
    })
}

fn receipt<'a>(
    nodes: &'a mut BTreeMap<TupleId, Node<'_>>,
    tuple: TupleId,
    task: Task,
) -> impl Iterator<Item = &'a mut Receipt> {
    nodes.get_mut(&tuple).and_then(|node| node.receipts.get_mut(&task)).into_iter()
}

fn best<'a, 'b>(attempts: &[&'a Node<'b>]) -> &'a Node<'b> {
    // A bolt that has dropped one attempt has not been seen to drop the latest yet.
    let rank = |node: &&&Node<'_>| {
        (node.worst.0 != Fate::Complete, node.worst.0 != Fate::Dropped, node.worst.0)
    };
    attempts.iter().min_by_key(rank).expect("a record has an attempt")
}

/// Returns the account of a run, and its mistakes, the plainest first. Without a `promise`, a tuple
/// that an acker tracks must take effect at least once.
pub(crate) fn settle(
    trace: &Trace,
    habits: &Habits,
    promise: Option<Guarantee>,
    is_calm: bool,
) -> (Account, Vec<Mistake>) {
    let trees = Trees::new(trace, is_calm);
    let (records, mut account) = (trees.records(habits), Account::default());
    let mut mistakes = Vec::from_iter(evident_mistakes(trace));
    let is_owed =
        |node: &Node<'_>| promise.map_or(node.is_tracked, |it| it != Guarantee::AtMostOnce);
    account.is_silenced =
        trace.entries.iter().any(|entry| matches!(entry.event, StormEvent::Stopped(_, true)));
    let is_rejected = |node: &&Node<'_>| {
        node.worst.0 == Fate::Failed && habits.rejecting.contains(trees.name(node.worst.2))
    };
    for attempts in &records {
        let (fate, _, task) = best(attempts).worst;
        let (bolt, first) = (trees.name(task), attempts[0]);
        match fate {
            Fate::Complete => {
                account.complete += 1;
                account.replayed += u64::from(attempts.len() > 1);
            }
            Fate::Pending => *account.pending.entry(bolt.into()).or_default() += 1,
            _ if attempts.iter().any(is_rejected) => account.rejected += 1,
            _ => {
                account.lost += 1;
                mistakes.extend(is_owed(first).then(|| trees.blame(attempts)));
            }
        }
    }
    mistakes.extend(habits.long_window.clone());
    let owed = trees.nodes.values().filter(|node| is_owed(node));
    mistakes.extend(habits.totals.find_losses(trace, &owed.map(|node| node.emit.tuple).collect()));
    mistakes.extend(state::settle_batches(trace, promise, &mut account));
    mistakes.retain(|mistake| mistake.kind != MistakeKind::NoReplay || !account.is_silenced);
    mistakes.sort_by_key(|mistake| mistake.kind);
    (account, mistakes)
}
