//! Verifies: that the order in which tasks consumed their inputs is legal: records in the order of
//! the log from where the last checkpoint left off, tuples first in, first out on every channel,
//! nothing missing, nothing invented (`legal-order`); that a completed checkpoint holds exactly
//! what was sent before it, executed or as what was in flight, in order (`consistent-cut`); that
//! keyed state and outputs are what the user's own spouts and bolts make of the input in that order
//! (`state-equals-oracle`, `output-equals-oracle`); and, of a topology that declares its state or
//! its outputs commutative, that they are at the end what they are of the whole log in no
//! particular order.
//!
//! Does not verify: the values of tuples under way (only what becomes of them); what generations
//! did that never completed a checkpoint; the order-free state if a spout or bolt asks for time or
//! chance. After the first illegal order or cut it goes blind: it cannot know what state to
//! expect.

use std::ops::Range;
use std::sync::Arc;

use stormglass_engine::api::cell::CellKind;
use stormglass_engine::api::topology::{Component, ComponentKind};
use stormglass_engine::api::value::Value;
use stormglass_engine::model::ids::{CheckpointId, Generation, TaskId};
use stormglass_engine::model::log::{InputLog, PartitionLog};
use stormglass_engine::observation::Observation;
use stormglass_sim::hash;

use crate::checkers::checker::Findings;
use crate::checkers::data_plane::late_tuples::Late;
use crate::checkers::finding::Finding;
use crate::checkers::pending::Pending;
use crate::checkers::recovery::barriers::direct::Due;
use crate::checkers::recovery::barriers::history::History;
use crate::checkers::recovery::barriers::outputs::Outputs;
use crate::oracle::dataflow::{Dataflow, KeySpread, owner};
use crate::oracle::event_time::SpoutTime;
use crate::oracle::grouping::Way;
use crate::oracle::keyed_state::{Table, encode_values};
use crate::oracle::order_free::{Pass, Watermarks};
use crate::oracle::results::Results;
use crate::oracle::user_code::Code;
use crate::outcome::ReopenedWindow;

mod collector;
mod epoch;
mod in_flight;
mod repeatability;
mod violations;

/// The oracle: at any time exactly the state of the last completed checkpoint.
#[derive(Clone, Debug)]
pub(crate) struct Oracle {
    dataflow: Arc<Dataflow>,
    log: InputLog,
    /// By component; none unless keyed.
    pub(crate) tables: Vec<Option<Arc<Table>>>,
    /// By task: its row of operator and broadcast state.
    own: Vec<Vec<Value>>,
    /// By component, then partition: the next record to read; empty unless a spout.
    pub(crate) positions: Vec<Vec<u64>>,
    /// By component: event time; none unless a spout that makes watermarks.
    times: Vec<Option<SpoutTime>>,
    /// By component, then partition: the state of a spout; empty if it keeps none.
    remembered: Vec<Vec<Value>>,
    /// By component: which watermarks its inputs met, if results are compared by event time.
    pub(crate) watermarks: Watermarks,
    /// What bolts said was too late for them.
    pub(crate) late: Vec<Late>,
    /// By task: what it has of its own in the newest generation.
    stages: Vec<Stage>,
    generation: Generation,
    /// What the last completed checkpoint left on its way.
    carried: Vec<in_flight::Carried>,
    /// Outputs that are yet to become visible.
    pub(crate) outputs: Outputs,
    /// What sinks without transactions wrote in the epoch that was evaluated last.
    pub(crate) direct: Vec<Due>,
    /// By component: what sinks publish in all, if the topology declares it commutative.
    pub(crate) results: Vec<Results>,
    /// The same records in another order, if the topology declares its state commutative.
    pub(crate) backwards: Option<Box<Pass>>,
    pub(crate) blind: bool,
    /// Whether a task may save single rows instead of its key groups.
    pub(crate) saves_rows: bool,
    scratch: epoch::Scratch,
}

/// What an oracle leaves to that of the next run.
#[derive(Clone, Debug)]
pub(crate) struct Inherited {
    tables: Vec<Option<Arc<Table>>>,
    /// By component, then by task.
    own: Vec<Vec<Vec<Value>>>,
    positions: Vec<Vec<u64>>,
    times: Vec<Option<SpoutTime>>,
    remembered: Vec<Vec<Value>>,
    watermarks: Watermarks,
    late: Vec<Late>,
    results: Vec<Results>,
    backwards: Option<Box<Pass>>,
    blind: bool,
}

impl Inherited {
    /// By partition: the furthest that any spout has come.
    pub(crate) fn furthest(&self) -> Vec<u64> {
        let partitions = self.positions.iter().map(Vec::len).max().unwrap_or(0);
        let of = |partition| self.positions.iter().filter_map(move |of| of.get(partition));
        (0..partitions).map(|partition| of(partition).copied().max().unwrap_or(0)).collect()
    }
}

/// What a task has of its own within a generation.
#[derive(Clone, Debug, Default)]
struct Stage {
    code: Option<Code>,
    /// Beside its bolt, while it is compared.
    twin: Option<repeatability::Twin>,
    /// By outlet of its component.
    ways: Vec<Way>,
}

impl Oracle {
    /// At the start of the log, with empty state.
    pub(crate) fn new(dataflow: Arc<Dataflow>, log: InputLog) -> Self {
        let topology = Arc::clone(&dataflow.topology);
        let table = |c: &Component| {
            let empty = || Table::new(KeySpread::new(&topology), c.cells.len());
            c.is_keyed().then(|| Arc::new(empty().with_timers(c.timing.timers)))
        };
        let time = |c: &Component| {
            c.timing.source.is_some().then(|| SpoutTime::new(c, log.partitions.len()))
        };
        let remembered = |c: &Component| match c.remembers {
            true => vec![Value::Null; log.partitions.len()],
            false => Vec::new(),
        };
        let mut own = vec![Vec::new(); usize::from(topology.tasks()) + 1];
        for component in topology.components() {
            let row = vec![Value::Null; component.operator_cells.len()];
            component.tasks().for_each(|task| own[usize::from(task.0)].clone_from(&row));
        }
        Oracle {
            own,
            tables: topology.components().iter().map(table).collect(),
            positions: topology.components().iter().map(|c| beginning(c, &log)).collect(),
            remembered: topology.components().iter().map(remembered).collect(),
            times: topology.components().iter().map(time).collect(),
            stages: vec![Stage::default(); usize::from(topology.tasks()) + 1],
            generation: Generation(0),
            carried: Vec::new(),
            outputs: Outputs::default(),
            direct: Vec::new(),
            watermarks: vec![Vec::new(); topology.components().len()],
            late: Vec::new(),
            results: vec![Results::default(); topology.components().len()],
            backwards: topology.is_commutative().then(|| Box::new(Pass::new(&dataflow))),
            blind: false,
            saves_rows: false,
            scratch: epoch::Scratch::default(),
            dataflow,
            log,
        }
    }

    /// What it knows of the last completed checkpoint.
    pub(crate) fn leave(&self) -> Inherited {
        let (tables, positions) = (self.tables.clone(), self.positions.clone());
        let (results, backwards) = (self.results.clone(), self.backwards.clone());
        let of = |component: &Component| {
            component.tasks().map(|task| self.own[usize::from(task.0)].clone()).collect()
        };
        let own = self.dataflow.topology.components().iter().map(of).collect();
        Inherited {
            tables,
            own,
            positions,
            times: self.times.clone(),
            remembered: self.remembered.clone(),
            watermarks: self.watermarks.clone(),
            late: self.late.clone(),
            results,
            backwards,
            blind: self.blind,
        }
    }
    /// Starts from there. Tasks of which there are as many keep what they have of their own.
    pub(crate) fn inherit(&mut self, from: &Inherited) {
        self.tables.clone_from(&from.tables);
        self.positions.clone_from(&from.positions);
        self.remembered.clone_from(&from.remembered);
        self.watermarks.clone_from(&from.watermarks);
        self.late.clone_from(&from.late);
        for (time, from) in self.times.iter_mut().zip(&from.times) {
            if let (Some(time), Some(from)) = (time, from) {
                time.inherit(from);
            }
        }
        self.results.clone_from(&from.results);
        self.backwards.clone_from(&from.backwards);
        if let Some(backwards) = &mut self.backwards {
            backwards.dataflow = Arc::clone(&self.dataflow);
        }
        self.blind = from.blind;
        for (component, rows) in self.dataflow.topology.components().iter().zip(&from.own) {
            for (index, task) in component.tasks().enumerate() {
                let own = &mut self.own[usize::from(task.0)];
                match rows.len() == usize::from(component.parallelism) {
                    true => own.clone_from(&rows[index]),
                    false => *own = dealt(component, rows, index),
                }
            }
        }
    }

    /// A source whose end of event time no checkpoint covers. One whose partitions are empty sends
    /// it without a record, so the positions do not tell.
    pub(crate) fn awaited_end(&self) -> Option<Pending> {
        let mut spouts = self.dataflow.topology.components().iter().zip(&self.times);
        let task = spouts
            .find_map(|(spout, time)| spout.tasks().nth(time.as_ref()?.unfinished_task()?))?;
        (!self.blind && !self.log.endless).then_some(Pending::EndOfInput { task })
    }

    /// A new generation starts from the last completed checkpoint: scratch and ways are new, and
    /// event time begins anew if it is not part of checkpoints.
    pub(crate) fn granted(&mut self, generation: Generation, keeps_time: bool) {
        self.generation = generation;
        if !keeps_time {
            self.forget_time();
        }
        for stage in &mut self.stages {
            let twin = stage.code.take().and_then(repeatability::Twin::survivor);
            *stage = Stage { twin, ..Stage::default() };
        }
    }
    /// Event time begins anew. How far it had come tells which windows open again.
    fn forget_time(&mut self) {
        self.times.iter_mut().flatten().for_each(SpoutTime::forget);
        for component in self.dataflow.topology.components() {
            let Some(slot) = component.timing.clock else { continue };
            for own in component.tasks().map(|task| usize::from(task.0)) {
                let now = epoch::watermark(component, &self.own[own]);
                if let Some(table) = &mut self.tables[usize::from(component.id.0)] {
                    let table = Arc::make_mut(table);
                    table.passed = table.passed.max(now);
                }
                self.own[own][usize::from(slot)] = Value::Null;
            }
        }
    }

    /// The windows that opened again because event time began anew.
    pub(crate) fn reopened(&self) -> Vec<ReopenedWindow> {
        let all = self.dataflow.topology.components().iter().zip(&self.tables);
        let all = all.flat_map(|(component, table)| {
            let again = table.iter().flat_map(|table| &table.again);
            again.map(|(at, key)| ReopenedWindow {
                component: component.name.to_string(),
                key: key.iter().map(Value::to_string).collect::<Vec<_>>().join(", "),
                time: *at,
            })
        });
        all.collect()
    }

    /// Goes back to the state of an earlier completed checkpoint, for `gone` is unreadable.
    pub(crate) fn go_back(&mut self, to: &Oracle, gone: CheckpointId) {
        self.tables.clone_from(&to.tables);
        self.own.clone_from(&to.own);
        self.positions.clone_from(&to.positions);
        self.times.clone_from(&to.times);
        self.remembered.clone_from(&to.remembered);
        self.watermarks.clone_from(&to.watermarks);
        self.late.clone_from(&to.late);
        self.results.clone_from(&to.results);
        self.backwards.clone_from(&to.backwards);
        self.carried.clone_from(&to.carried);
        self.stages.iter_mut().for_each(|stage| *stage = Stage::default());
        self.outputs.forget(gone);
    }
    /// It cannot know any more what to expect.
    pub(crate) fn go_blind(&mut self) {
        self.blind = true;
    }

    /// A checkpoint completed: evaluates what it covers since the last one, and compares.
    pub(crate) fn complete(
        &mut self,
        checkpoint: CheckpointId,
        history: &History,
        findings: &mut Findings,
    ) {
        let at = findings.now;
        if self.blind {
            self.follow(checkpoint, history);
            return;
        }
        if let Err(violation) = self.evaluate(checkpoint, history, at) {
            findings.raise(*violation);
            self.blind = true;
            self.follow(checkpoint, history);
            return;
        }
        self.compare_own(checkpoint, history, findings);
        self.compare(checkpoint, history, findings);
    }

    /// Blind, it takes the engine's word for where the spouts are.
    fn follow(&mut self, checkpoint: CheckpointId, history: &History) {
        for component in self.dataflow.topology.components() {
            let positions = &mut self.positions[usize::from(component.id.0)];
            for task in component.tasks() {
                let said = history.task(task).into_iter().flat_map(|of| of.positions(checkpoint));
                for next in said {
                    let partition = usize::from(next.partition().0);
                    if partition < positions.len() && reader(component, partition) == task {
                        positions[partition] = next.offset();
                    }
                }
            }
        }
    }

    /// Compares the key groups of a checkpoint with the tables.
    fn compare(&mut self, checkpoint: CheckpointId, history: &History, findings: &mut Findings) {
        let dataflow = &self.dataflow;
        for (component, table) in dataflow.topology.components().iter().zip(&mut self.tables) {
            let Some(table) = table.as_mut().map(Arc::make_mut) else { continue };
            let subject = || dataflow.subject_of(component.id);
            let mut missing = vec![true; usize::from(table.groups())];
            let mut unseen = table.keys();
            for task in component.tasks() {
                for seen in history.task(task).into_iter().flat_map(|of| of.part(checkpoint)) {
                    let Observation::GroupCut { group, keys, print: found, .. } = seen.what else {
                        continue;
                    };
                    let group = group.0;
                    let (expected_keys, expected) = table.print(group);
                    if let Some(missing) = missing.get_mut(usize::from(group)) {
                        unseen -= if std::mem::take(missing) { expected_keys as usize } else { 0 };
                    }
                    let groups = dataflow.topology.max_parallelism();
                    let index = owner(group, component.parallelism, groups);
                    let owner = TaskId(component.first_task.0 + index);
                    if (owner, expected_keys, expected) != (task, keys, found) {
                        let what = Finding::KeyGroupDiffers {
                            task,
                            owner,
                            group,
                            checkpoint,
                            keys,
                            found,
                            expected_keys,
                            expected,
                        };
                        findings.report(subject(), what, [*seen]);
                    }
                }
            }
            let mut groups = 0..if self.saves_rows || unseen == 0 { 0 } else { table.groups() };
            let lost = groups.find(|g| missing[usize::from(*g)] && !table.is_empty(*g));
            if let Some(group) = lost {
                let (component, (keys, _)) = (component.id, table.print(group));
                let what = Finding::KeyGroupMissing { component, group, checkpoint, keys };
                findings.report(subject(), what, []);
            }
        }
    }

    /// Compares the operator and broadcast state of each task.
    fn compare_own(&self, checkpoint: CheckpointId, history: &History, findings: &mut Findings) {
        let components = self.dataflow.topology.components().iter();
        let stateful = components.filter(|component| !component.operator_cells.is_empty());
        for task in stateful.flat_map(Component::tasks) {
            let expected = row_print(&self.own[usize::from(task.0)]);
            let mut part = history.task(task).into_iter().flat_map(|of| of.part(checkpoint));
            let mark = part.find_map(|seen| match seen.what {
                Observation::OperatorCut { print, .. } => Some((print, *seen)),
                _ => None,
            });
            let found = mark.map(|(print, _)| print);
            if found != Some(expected) {
                let what = Finding::OperatorStateDiffers { task, checkpoint, found, expected };
                findings.report(self.dataflow.subject(task), what, mark.map(|(_, seen)| seen));
            }
        }
    }
}

/// The fingerprint of a row: the number of values in 16 bits, then each one.
fn row_print(row: &[Value]) -> u64 {
    let mut out = Vec::new();
    encode_values(row, &mut out);
    hash::checksum(&out)
}

/// What the `index`-th task of a component has of its own, of what another number of tasks had:
/// elements of lists go round, beginning with the first task's; maps are the same for all.
fn dealt(component: &Component, rows: &[Vec<Value>], index: usize) -> Vec<Value> {
    let tasks = usize::from(component.parallelism);
    let mut own = vec![Value::Null; component.operator_cells.len()];
    for (slot, (cell, own)) in component.operator_cells.iter().zip(&mut own).enumerate() {
        if cell.kind == CellKind::Broadcast {
            *own = rows.get(index % rows.len().max(1)).map_or(Value::Null, |of| of[slot].clone());
            continue;
        }
        let (mut dealt, mut mine) = (0, Vec::new());
        for row in rows {
            let Value::List(elements) = &row[slot] else { continue };
            for element in elements.iter() {
                if dealt % tasks == index {
                    mine.push(element.clone());
                }
                dealt += 1;
            }
        }
        if !mine.is_empty() {
            *own = Value::List(Arc::new(mine));
        }
    }
    own
}

/// The task of a spout that reads a partition; that of nobody if the partition is of a topic that
/// it does not read.
pub(crate) fn reader(component: &Component, partition: usize) -> TaskId {
    let Range { start, end } = component.partitions;
    match (usize::from(start)..usize::from(end)).contains(&partition) {
        true => {
            let index = (partition - usize::from(start)) % usize::from(component.parallelism);
            TaskId(component.first_task.0 + index as u16)
        }
        false => TaskId::BROKER,
    }
}

/// By partition, where a spout begins: at the end of what it does not read. Nothing for others.
fn beginning(component: &Component, log: &InputLog) -> Vec<u64> {
    let ComponentKind::Spout(_) = component.kind else { return Vec::new() };
    let begins = |(partition, log): (usize, &PartitionLog)| match reader(component, partition) {
        TaskId::BROKER => log.len(),
        _ => 0,
    };
    log.partitions.iter().enumerate().map(begins).collect()
}
