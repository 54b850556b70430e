//! Mini-batch (`table.exec.mini-batch.*`): an operator emits only the net effect of several rows.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::state::ValueState;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::value::Value;
use stormglass_sim::time::Span;

use crate::bolt::{
    InputChange, OperatorContext, StreamOperator, decode_kind, encode_kind, next_slot, pack_row,
    unpack_row,
};
use crate::bugs;

type RowChange = (RowKind, Vec<Value>);

/// The shape of an operator's result for one key, which decides how a batch's changes are netted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeyResult {
    /// The rows of a join. On a side with `folds` set, opposite changes of equal rows cancel out.
    Rows { folds: [bool; 2] },
    /// At most one row. With a time to live, an update is emitted even if the row stays the same.
    OneRow { repeats: bool },
    /// Upserts, of which only the last is emitted.
    LastChange,
}

/// The rows of a key wait until the latency has passed, the key has `size` rows, or a checkpoint
/// begins. Flink counts the rows of all keys of a task.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct BatchLimits {
    pub latency: Span,
    pub size: u64,
    pub result: KeyResult,
}

/// Wraps an operator, and buffers its input rows by key.
#[derive(Clone, Debug)]
pub(crate) struct MiniBatch {
    operator: Arc<dyn StreamOperator>,
    limits: BatchLimits,
    /// A flat list of (side, kind, row) triples.
    buffer: ValueState,
}

/// Removes each addition that is retracted later, together with its retraction.
fn net_changes(changes: Vec<RowChange>) -> Vec<RowChange> {
    let mut added: BTreeMap<&[Value], Vec<usize>> = BTreeMap::new();
    let mut is_kept = vec![true; changes.len()];
    for (index, (change, row)) in changes.iter().enumerate() {
        let additions = added.entry(row).or_default();
        if change.adds() {
            additions.push(index);
        } else if let Some(addition) = additions.pop() {
            (is_kept[addition], is_kept[index]) = (false, false);
        }
    }
    changes.into_iter().zip(is_kept).filter_map(|(change, keep)| keep.then_some(change)).collect()
}

/// Returns the update from the first to the last version of a single row.
fn net_update(changes: &[RowChange], repeats: bool) -> Vec<RowChange> {
    let before = changes.first().filter(|(change, _)| !change.adds()).map(|(_, row)| row.clone());
    let after = changes.last().filter(|(change, _)| change.adds()).map(|(_, row)| row.clone());
    match (before, after) {
        (None, Some(after)) => vec![(RowKind::Insert, after)],
        (Some(before), None) => vec![(RowKind::Delete, before)],
        (Some(before), Some(after)) if repeats || before != after => {
            vec![(RowKind::UpdateBefore, before), (RowKind::UpdateAfter, after)]
        }
        _ => Vec::new(),
    }
}

impl MiniBatch {
    pub(crate) fn new(operator: Arc<dyn StreamOperator>, limits: BatchLimits) -> Self {
        let buffer = ValueState::new(next_slot(&*operator), "mini-batch");
        MiniBatch { operator, limits, buffer }
    }

    /// Runs the operator on the current key's buffered rows, holds its output back, and emits the
    /// net changes.
    fn flush(&self, cx: &mut OperatorContext<'_>) -> Outcome {
        cx.held = Some(Vec::new());
        let (buffer, mut inputs) = (cx.take_list(&self.buffer), Vec::<InputChange<'_>>::new());
        // First cancel opposite input changes, where allowed. There is nothing to search for until
        // a retraction has occurred.
        let mut can_cancel = false;
        for [side, kind, row] in buffer.as_chunks().0 {
            let side = side.as_int().unwrap_or(0) as usize;
            let (change, row) = (decode_kind(kind), unpack_row(row));
            let folds = matches!(self.limits.result, KeyResult::Rows { folds } if folds[side]);
            can_cancel |= !change.adds();
            let is_opposite = |other: &InputChange<'_>| {
                other.side == side && other.change.adds() != change.adds() && other.row == row
            };
            if folds
                && can_cancel
                && let Some(index) = inputs.iter().rposition(is_opposite)
            {
                inputs.remove(index);
            } else {
                inputs.push(InputChange { side, change, row });
            }
        }
        for input in inputs {
            self.operator.on_row(input, cx)?;
        }
        let changes = cx.held.take().unwrap_or_default();
        let changes = match self.limits.result {
            KeyResult::Rows { .. } => net_changes(changes),
            KeyResult::LastChange => Vec::from_iter(changes.into_iter().next_back()),
            KeyResult::OneRow { .. }
                if changes.len() > 2 && cx.bolt.bug(bugs::BATCH_KEEPS_LAST_UPDATE) =>
            {
                changes[changes.len() - 2..].to_vec()
            }
            KeyResult::OneRow { repeats } => net_update(&changes, repeats),
        };
        changes.into_iter().try_for_each(|(change, row)| cx.emit(change, &row))
    }
}

impl StreamOperator for MiniBatch {
    fn declare(&self, declarer: &mut Declarer) {
        self.operator.declare(declarer);
        declarer.state(self.buffer).flush_timers();
    }

    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        let InputChange { side, change, row } = input;
        let rows = cx.update_list(&self.buffer, |buffer| {
            buffer.extend([Value::Int(side as i64), encode_kind(change), pack_row(row)]);
            buffer.len() as u64 / 3
        });
        if rows >= self.limits.size {
            return self.flush(cx);
        }
        // The first row sets a timer for the next multiple of the latency.
        if rows == 1 {
            let latency = self.limits.latency.as_millis().max(1);
            let now = cx.processing_time();
            cx.bolt.set_processing_timer((now / latency + 1) * latency);
        }
        Ok(())
    }

    fn on_timer(&self, _: i64, _: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        self.flush(cx)
    }
}
