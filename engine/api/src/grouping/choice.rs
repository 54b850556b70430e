//! Groupings that inspect each tuple: partial key, range and custom.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use smol_str::SmolStr;

use super::{Locality, RouterContext};
use crate::component::{CustomStreamGrouping, GroupingContext};
use crate::grouping::java;
use crate::ids::TaskId;
use crate::topology::{Component, Input, Topology};
use crate::value::Value;

/// Partial key grouping, as in Storm 2.8's `PartialKeyGrouping`: each key has two candidate
/// targets, and the emitter balances the load between them.
#[derive(Clone, Debug)]
pub(super) struct PartialKey {
    /// Positions of the fields.
    fields: Vec<u16>,
    /// Tuples sent to each target.
    sent: Vec<u64>,
}

impl PartialKey {
    pub(super) fn new(fields: &[u16], tasks: u16) -> Self {
        PartialKey { fields: fields.to_vec(), sent: alloc::vec![0; usize::from(tasks)] }
    }

    /// Chooses the candidate of the key that has received fewer tuples; the first one on a tie.
    pub(super) fn choose(&mut self, values: &[Value]) -> u16 {
        let [first, second] = self.candidates(values);
        let sent = |target: u16| self.sent[usize::from(target)];
        let target = if sent(second) < sent(first) { second } else { first };
        self.sent[usize::from(target)] += 1;
        target
    }

    /// Returns the two candidate targets of a key. They are drawn from a generator seeded with the
    /// hash of the key's bytes: each field's hash code as four big-endian bytes.
    fn candidates(&self, values: &[Value]) -> [u16; 2] {
        let hashes = self.fields.iter().map(|field| java::hash_code(&values[usize::from(*field)]));
        let seed = java::bytes(hashes.flat_map(i32::to_be_bytes));
        let mut random = java::Random::new(i64::from(seed));
        let tasks = self.sent.len() as i32;
        let first = random.next_int_below(tasks);
        let second = random.next_int_below(tasks);
        let second = if second == first { (second + 1) % tasks } else { second };
        [first as u16, second as u16]
    }
}

/// Flink's range partitioning. Boundaries are inclusive upper bounds.
#[derive(Clone, Debug)]
pub(super) struct Ranges {
    field: u16,
    boundaries: Arc<[Value]>,
}

impl Ranges {
    pub(super) fn new(field: u16, boundaries: &Arc<[Value]>) -> Self {
        Ranges { field, boundaries: Arc::clone(boundaries) }
    }

    /// Returns the target of a tuple: the number of boundaries below its value.
    pub(super) fn index(&self, values: &[Value]) -> u16 {
        let value = &values[usize::from(self.field)];
        self.boundaries.partition_point(|boundary| boundary < value) as u16
    }
}

/// A user-defined grouping, prepared for one emitting task.
#[derive(Clone, Debug)]
pub(super) struct Custom {
    grouping: Box<dyn CustomStreamGrouping>,
    from: TaskId,
    /// Name of the subscribing component, for panic messages.
    name: SmolStr,
    first_task: u16,
    tasks: u16,
}

impl Custom {
    pub(super) fn new(
        mut grouping: Box<dyn CustomStreamGrouping>,
        topology: &Topology,
        to: &Component,
        input: &Input,
        emitter: &RouterContext<'_>,
    ) -> Self {
        let stream = &topology.component(input.from).streams[usize::from(input.stream.0)];
        let targets: Vec<TaskId> = to.tasks().collect();
        let local: Vec<TaskId> =
            to.tasks().filter(|task| (emitter.locality)(*task) == Locality::Worker).collect();
        let (task, fields) = (emitter.task, &stream.fields);
        let context = GroupingContext { task, target: &to.name, fields, local_targets: &local };
        grouping.prepare(&context, &stream.name, &targets);
        let (name, first) = (to.name.clone(), to.first_task.0);
        Custom { grouping, from: task, name, first_task: first, tasks: to.parallelism }
    }

    /// Calls the user's grouping. Panics if it chooses no task, a task twice, or a task that is not
    /// a target.
    pub(super) fn choose(&mut self, values: &[Value]) -> Vec<TaskId> {
        let chosen = self.grouping.choose_tasks(self.from, values);
        let (first, end) = (self.first_task, self.first_task + self.tasks);
        let (name, last) = (&self.name, end - 1);
        assert!(
            !chosen.is_empty(),
            "the custom grouping of `{name}` chose no task; its tasks are {first} to {last}"
        );
        for (index, TaskId(task)) in chosen.iter().enumerate() {
            assert!(
                (first..end).contains(task),
                "the custom grouping of `{name}` chose task {task}, which is not a task of \
                 `{name}`; its tasks are {first} to {last}"
            );
            assert!(
                !chosen[..index].contains(&TaskId(*task)),
                "the custom grouping of `{name}` chose task {task} twice"
            );
        }
        chosen
    }
}

#[cfg(test)]
mod tests;
