//! Step-by-step trace of what tasks execute, with tuple values and state. Only traced runs report
//! these steps, and record lineage is built from them.
//!
//! A `Root` identifies a source record, and a `Child` one of the tuples derived from it. A *cell*
//! stores one declared state of a component.

use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{CheckpointId, Child, Generation, Root, StreamId, TaskId};
use stormglass_api::time::{BEGINNING, LateKind, TimeDomain};
use stormglass_api::topology::{Component, Grouping};
use stormglass_api::value::Value;
use stormglass_sim::sorted::ColdSort;

/// Maximum number of values that are copied from one cell of state.
const MAX_CELL_VALUES: usize = 48;
/// Maximum number of keys of a snapshot whose rows are copied.
const MAX_SNAPSHOT_KEYS: usize = 1_024;

/// A key, and a value for each keyed cell.
pub type KeyAndState = (Vec<Value>, Vec<Value>);

/// The event that a task handles in a [`TaskStep`].
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub enum StepKind {
    /// A spout reads a record.
    Read,
    /// A bolt or a sink executes a tuple.
    Tuple {
        /// The task that emitted the tuple.
        from: TaskId,
        /// The emitter's stream on which the tuple arrived.
        stream: StreamId,
        /// The tuple's values.
        values: Vec<Value>,
    },
    /// A timer fires.
    Timer {
        /// The clock on which the timer was set.
        domain: TimeDomain,
        /// The timer's time in milliseconds.
        at: i64,
    },
    /// The watermark of a bolt advances.
    Advance {
        /// The upstream task whose message advanced the watermark.
        from: TaskId,
        /// That message: a watermark as an integer, or a Boolean for active (true) or idle (false).
        mark: Value,
    },
    /// A task sends a watermark downstream, or a Boolean for active (true) or idle (false).
    Mark(Value),
    /// A bolt saves or restores its state.
    Snapshot {
        /// The checkpoint that is saved or restored.
        checkpoint: CheckpointId,
        /// Which rows are listed.
        scope: SnapshotScope,
        /// The keyed rows in key order; `None` if there are more than 1,024 or they are
        /// unavailable.
        rows: Option<Vec<KeyAndState>>,
    },
}

/// Selects the rows that a snapshot step lists.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub enum SnapshotScope {
    /// All rows, as they are saved.
    Saved,
    /// The saved rows of remote state that have changed since the last snapshot.
    Changed,
    /// All rows of a stateful bolt, after it has gone back to this version.
    Restored,
}

/// One traced step of a task: its input, the state before and after, and its effects.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct TaskStep {
    /// The task that took the step.
    pub task: TaskId,
    /// Generation in which the task runs.
    pub generation: Generation,
    /// Id of the tuple or watermark that the task executes; meaningless for a snapshot.
    pub input: (Root, Child),
    /// The event that the task handled.
    pub kind: StepKind,
    /// The task's watermark in milliseconds.
    pub watermark: i64,
    /// The current key; `None` if the step has no key.
    pub key: Option<Vec<Value>>,
    /// The state before the step, as [`copy_state`] returns it.
    pub before: Vec<Value>,
    /// The state after the step, in the same form.
    pub after: Vec<Value>,
    /// One bit per cell that the step has written. Bit 63 also covers all further cells.
    pub written: u64,
    /// The emitted tuples with their streams, in order.
    pub emitted: Vec<(StreamId, Vec<Value>)>,
    /// The event-time timers whose results include the tuple, if the bolt has said so.
    pub feeds: Option<RangeInclusive<i64>>,
    /// The treatment and the time of a tuple that the bolt found late.
    pub late: Option<(LateKind, i64)>,
    /// The answer to a look-up: a list, or null if there is no row.
    pub looked_up: Option<Value>,
    /// Whether the bolt failed the input tuple.
    pub is_failed: bool,
    /// Whether the bolt keeps the tuple, to ack it later.
    pub is_held: bool,
    /// The source records of earlier, still unacked tuples that the step anchors to, acks or fails.
    pub held: Vec<(Root, HeldUse)>,
}

/// Summary that replaces consecutive [`TaskStep`]s once the trace needs no more values.
#[derive(Clone, Copy, Debug)]
pub struct CountedSteps {
    /// The task that took the steps.
    pub task: TaskId,
    /// Number of records or tuples.
    pub received: u64,
    /// Number of tuples emitted.
    pub emitted: u64,
    /// Generation and input of the last step, if it is a read that has emitted nothing.
    pub filtered: Option<(Generation, (Root, Child))>,
}

/// What a bolt does with an earlier tuple that it has not acked yet.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub enum HeldUse {
    /// It anchors a new tuple to it.
    Anchored,
    /// It acks the tuple.
    Acked,
    /// It fails the tuple.
    Failed,
}

impl TaskStep {
    /// The record from which the input of the step stems.
    pub const fn root(&self) -> Root {
        self.input.0
    }

    /// The records of the held tuples that the step uses.
    pub fn held_roots(&self) -> impl Iterator<Item = Root> {
        self.held.iter().map(|(root, _)| *root)
    }

    /// Creates a step without state and effects.
    pub fn new(task: TaskId, generation: Generation, input: (Root, Child), kind: StepKind) -> Self {
        TaskStep {
            task,
            generation,
            input,
            kind,
            watermark: BEGINNING,
            key: None,
            before: Vec::new(),
            after: Vec::new(),
            emitted: Vec::new(),
            feeds: None,
            late: None,
            looked_up: None,
            written: 0,
            is_failed: false,
            is_held: false,
            held: Vec::new(),
        }
    }

    /// Whether the step has changed a cell. If the copies are truncated, any write counts as a
    /// change.
    pub fn changes_cell(&self, index: usize) -> bool {
        let is_cut_short = || count_values(&self.after[index]) >= MAX_CELL_VALUES;
        let is_written = self.written >> index.min(63) & 1 == 1;
        self.before[index] != self.after[index] || is_written && is_cut_short()
    }

    /// Whether the step has changed any cell.
    pub fn changes_state(&self) -> bool {
        (0..self.after.len()).any(|index| self.changes_cell(index))
    }

    /// Creates the step of a snapshot, from the keyed rows and the operator state.
    pub fn snapshot<'a>(
        component: &Component,
        task: TaskId,
        generation: Generation,
        checkpoint: CheckpointId,
        scope: SnapshotScope,
        rows: Option<impl Iterator<Item = (&'a [Value], &'a [Value])>>,
        operator: &[Value],
    ) -> Self {
        let rows = rows.map(|rows| Vec::from_iter(rows.take(MAX_SNAPSHOT_KEYS + 1)));
        let rows = rows.filter(|rows| rows.len() <= MAX_SNAPSHOT_KEYS).map(|mut rows| {
            rows.cold_sort();
            rows.iter().map(|(key, row)| (key.to_vec(), copy_state(component, row, &[]))).collect()
        });
        let kind = StepKind::Snapshot { checkpoint, scope, rows };
        let before = copy_state(component, &[], operator);
        TaskStep {
            after: before.clone(),
            before,
            ..TaskStep::new(task, generation, (Root(0), Child::ROOT), kind)
        }
    }
}

/// Returns the kind of the step that executes a tuple, and its key if the grouping has one.
#[cold]
pub fn tuple_step(
    from: TaskId,
    stream: StreamId,
    grouping: &Grouping,
    values: &[Value],
) -> (StepKind, Option<Vec<Value>>) {
    let key = match grouping {
        Grouping::Fields(fields) => {
            Some(fields.iter().map(|position| values[usize::from(*position)].clone()).collect())
        }
        _ => None,
    };
    (StepKind::Tuple { from, stream, values: values.to_vec() }, key)
}

/// Returns a value for each keyed cell and then each operator cell, with long lists cut short. The
/// watermarks of inputs, and cells that `row` or `operator` lacks, are null.
pub fn copy_state(component: &Component, row: &[Value], operator: &[Value]) -> Vec<Value> {
    let keyed = component.cells.iter().map(|cell| row.get(usize::from(cell.slot)));
    let per_task = component.operator_cells.iter().map(|cell| {
        operator
            .get(usize::from(cell.slot))
            .filter(|_| Some(cell.slot) != component.timing.watermark_slot)
    });
    let copy = |value: Option<&Value>| {
        let mut budget = MAX_CELL_VALUES;
        value.map_or(Value::Null, |value| abridged(value, &mut budget))
    };
    keyed.chain(per_task).map(copy).collect()
}

/// Counts a value and all that are nested in it.
fn count_values(value: &Value) -> usize {
    1 + value.items().iter().map(count_values).sum::<usize>()
}

/// Returns a deep copy with at most `budget` values. Sharing a list instead would force the task to
/// copy it at its next change.
fn abridged(value: &Value, budget: &mut usize) -> Value {
    *budget = budget.saturating_sub(1);
    let Value::List(items) = value else { return value.clone() };
    let mut copy = Vec::with_capacity(items.len().min(*budget + 1));
    for item in items.iter() {
        match item {
            _ if *budget == 0 => break,
            Value::List(_) => copy.push(abridged(item, budget)),
            _ => {
                *budget -= 1;
                item.push_to(&mut copy);
            }
        }
    }
    if copy.len() < items.len() {
        copy.push(format!("{} more", items.len() - copy.len()).into());
    }
    Value::List(Arc::new(copy))
}
