//! The steps and tables that the oracles expect, kept in a traced run to explain a difference.
//!
//! A *step* is one action of a task, such as processing a tuple or taking a snapshot. An *epoch* is
//! the part of a run between two checkpoints.

use stormglass_api::ids::{CheckpointId, ComponentId, TaskId};
use stormglass_api::value::Value;
use stormglass_cluster::observation::detail::SavedState;
use stormglass_cluster::observation::step::{StepKind, TaskStep};
use stormglass_runner::difference::RowDifference;

/// Approximate bytes of memory for the steps of the engine, and again for those of the oracle.
pub const STEP_BUDGET: u64 = 160 << 20;
/// Maximum number of keys of a snapshot whose rows are kept throughout a trace.
const FEW_KEYS: usize = 64;
/// Number of later checkpoints after which a snapshot is dropped unchecked.
const MAX_PENDING_CHECKPOINTS: u32 = 16;

/// Drops the rows of a large snapshot once a quarter of the budget is spent, to leave the rest to
/// the steps of records.
#[must_use]
pub fn within_budget(mut step: TaskStep, spent_bytes: u64) -> TaskStep {
    if let StepKind::Snapshot { rows, .. } = &mut step.kind {
        rows.take_if(|rows| rows.len() > FEW_KEYS && spent_bytes > STEP_BUDGET / 4);
    }
    step
}

/// Returns the approximate bytes of memory that a step takes in a trace. The numbers are rough
/// sizes of a value (24), and of the fixed parts of a list, a row, a tuple and a step.
pub fn step_bytes(step: &TaskStep) -> u64 {
    fn bytes(values: &[Value]) -> u64 {
        let inner = |value: &Value| match value {
            Value::List(items) => 40 + bytes(items),
            other => other.size().saturating_sub(24),
        };
        values.iter().map(|value| 24 + inner(value)).sum()
    }
    let input = match &step.kind {
        StepKind::Tuple { values, .. } => bytes(values),
        StepKind::Snapshot { rows, .. } => {
            rows.iter().flatten().map(|row| 80 + bytes(&row.1)).sum()
        }
        _ => 0,
    };
    let emitted: u64 = step.emitted.iter().map(|(_, values)| 100 + bytes(values)).sum();
    400 + input + emitted + bytes(&step.before) + bytes(&step.after)
}

/// The expectations of the checkers in a traced run.
#[derive(Clone, Debug, Default)]
pub struct Expectations {
    /// The steps of the oracle of checkpoints: epoch by epoch, upstream components first.
    pub steps: Vec<TaskStep>,
    bytes: u64,
    /// Whether later steps are ignored, because they would repeat the last ones.
    is_closed: bool,
    /// Expected outputs that a finding names by their fingerprints.
    pub outputs: Vec<Vec<Value>>,
    /// The sinks whose tables differ from their reference.
    pub sinks: Vec<WrongTable>,
    /// The snapshots that the oracle has yet to check.
    pub saved: Vec<SavedState>,
    /// The first difference between a snapshot and the oracle's state, if there is one.
    pub wrong_state: Option<WrongState>,
}

/// A key of the first wrong snapshot, with its first wrong cell.
#[derive(Clone, Debug)]
pub struct WrongState {
    /// The task that saved the snapshot.
    pub task: TaskId,
    /// The checkpoint of the snapshot.
    pub checkpoint: CheckpointId,
    /// The values of the key whose state differs.
    pub key: Vec<Value>,
    /// Name of the state cell.
    pub cell: &'static str,
    /// The oracle's value; null if the cell should be empty.
    pub expected: Value,
    /// The value in the snapshot; null if the cell is empty.
    pub found: Value,
}

impl Expectations {
    /// Creates expectations that keep only outputs and tables.
    pub fn without_steps() -> Self {
        Expectations { bytes: STEP_BUDGET, ..Expectations::default() }
    }

    /// Whether the steps still take less memory than [`STEP_BUDGET`].
    pub fn has_room(&self) -> bool {
        self.bytes < STEP_BUDGET
    }

    /// Keeps a snapshot until the oracle checks it, and drops those that are 16 or more checkpoints
    /// older.
    pub fn add_saved(&mut self, state: &SavedState) {
        self.saved.retain(|old| old.checkpoint.0 + MAX_PENDING_CHECKPOINTS > state.checkpoint.0);
        self.saved.push(state.clone());
    }

    /// Records a step of the oracle, unless the budget is spent or recording has ended.
    pub fn add_step(&mut self, step: TaskStep) {
        if self.has_room() && !self.is_closed {
            let step = within_budget(step, self.bytes);
            self.bytes += step_bytes(&step);
            self.steps.push(step);
        }
    }

    /// Resolves the provisional steps from index `first` on, which the oracle will execute again.
    /// They are dropped, unless they explain a violation; in that case no later steps are recorded.
    pub fn settle_preview(&mut self, first: usize, is_violated: bool) {
        if is_violated {
            self.is_closed = true;
        } else {
            self.bytes -= self.steps.drain(first..).map(|step| step_bytes(&step)).sum::<u64>();
        }
    }
}

/// A table that differs from its reference.
#[derive(Clone, Debug)]
pub struct WrongTable {
    /// The sink that has the table.
    pub component: ComponentId,
    /// The missing, unexpected and repeated rows.
    pub rows: RowDifference<Vec<Value>>,
}
