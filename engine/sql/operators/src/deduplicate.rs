//! Deduplication: keeps the first or the last row of each key.

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::state::ValueState;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::value::Value;
use stormglass_sql_functions::expression::Expression;

use crate::bolt::{InputChange, OperatorContext, StreamOperator, pack_row, unpack_row};
use crate::bugs;
use crate::state::SqlCell;

const ROW: ValueState = ValueState::new(0, SqlCell::Row.name());
const IS_UPDATED: ValueState = ValueState::new(1, "is-updated");

/// Marker in the state of a key whose first row has been emitted.
const EMITTED: Value = Value::Bool(true);

/// Keeps the latest row of each key. Over upserts, this is Flink's `ChangelogNormalize`.
#[derive(Clone, PartialEq, Debug)]
pub struct KeepLastRow {
    /// The event-time column that orders rows; `None` for arrival order.
    pub time: Option<usize>,
    /// A row that fails this condition deletes its key.
    pub filter: Option<Expression>,
    /// Whether an equal row is emitted as an update, which renews a time to live downstream.
    pub repeats: bool,
    /// Whether equal rows are emitted once the key has been updated. Flink's heap state then holds
    /// a `+U` row, which never equals an insert.
    pub repeats_after_update: bool,
    /// The columns in which equal rows may differ. Flink does not store them.
    pub ignored: Vec<usize>,
}

impl StreamOperator for KeepLastRow {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(ROW);
        if self.repeats_after_update {
            declarer.state(IS_UPDATED);
        }
    }

    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        let InputChange { change, row, .. } = input;
        let before = cx.bolt.cell(&ROW).filter(|before| **before != Value::Null);
        let change = match &self.filter {
            Some(filter) if change.adds() && !filter.holds(row)? => RowKind::Delete,
            _ => change,
        };
        if !change.adds() {
            if let Some(before) = before.filter(|_| change == RowKind::Delete).cloned() {
                cx.bolt.put(ROW, Value::Null);
                cx.emit(RowKind::Delete, unpack_row(&before))?;
            }
            return Ok(());
        }
        let Some(before) = before else {
            cx.bolt.put(ROW, pack_row(row));
            return cx.emit(RowKind::Insert, row);
        };
        let stored_len = unpack_row(before).len();
        // By event time, a stored row that is newer wins. By arrival, an equal row is dropped
        // unless it must be repeated.
        let keeps_previous = match self.time {
            Some(column) if unpack_row(before)[column] == row[column] => {
                cx.bolt.bug(bugs::TIE_KEEPS_OLDER_ROW)
            }
            Some(column) => unpack_row(before)[column] > row[column],
            None => {
                let mut pairs = unpack_row(before).iter().zip(row).enumerate();
                let is_updated = self.repeats_after_update
                    && cx.bolt.get(IS_UPDATED) == Some(&Value::Bool(true));
                !self.repeats
                    && !is_updated
                    && pairs
                        .all(|(column, (old, new))| old == new || self.ignored.contains(&column))
            }
        };
        if keeps_previous {
            return Ok(());
        }
        if self.repeats_after_update {
            cx.bolt.put(IS_UPDATED, true.into());
        }
        // Swap the old row out of state, which avoids an allocation, and retract it.
        cx.with_scratch(stored_len, |cx, before| {
            cx.update_list(&ROW, |stored| {
                before.swap_with_slice(stored);
                match stored.len() == row.len() {
                    true => stored.clone_from_slice(row),
                    false => *stored = row.to_vec(),
                }
            });
            cx.emit(RowKind::UpdateBefore, before)
        })?;
        cx.emit(RowKind::UpdateAfter, row)
    }
}

/// Keeps the first row of each key. With event time, the row is emitted when the watermark reaches
/// it.
#[derive(Clone, PartialEq, Debug)]
pub struct KeepFirstRow {
    /// The event-time column that orders rows; `None` for arrival order.
    pub time: Option<usize>,
}

impl StreamOperator for KeepFirstRow {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(ROW);
        if self.time.is_some() {
            declarer.timers();
        }
    }

    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        let row = input.row;
        let before = cx.bolt.get(ROW).cloned().filter(|before| *before != Value::Null);
        let time = self.time.and_then(|column| row[column].as_int());
        if let Some(time) = time.filter(|time| *time < cx.watermark()) {
            cx.drop_late(row, time);
            return Ok(());
        }
        if before == Some(EMITTED) {
            return Ok(());
        }
        let Some(column) = self.time else {
            cx.bolt.put(ROW, EMITTED);
            return cx.emit(RowKind::Insert, row);
        };
        let Some(time) = time else { return Ok(()) };
        // Replace the waiting row, and its timer, only with an earlier one.
        if let Some(earliest) = before.as_ref().and_then(|row| unpack_row(row)[column].as_int()) {
            if earliest <= time || cx.bolt.bug(bugs::FIRST_ROW_BY_ARRIVAL) {
                return Ok(());
            }
            cx.delete_timer(earliest);
        }
        cx.bolt.put(ROW, pack_row(row));
        cx.set_timer(time);
        cx.feeds_timers(|| [time; 2]);
        Ok(())
    }

    fn on_timer(&self, at: i64, _: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        // A timer outlives a row that has expired.
        let is_due = |first: &&Value| {
            let time = self.time.and_then(|column| unpack_row(first).get(column));
            time.is_some_and(|time| *time <= Value::Int(at))
        };
        let Some(first) = cx.bolt.get(ROW).filter(is_due).cloned() else { return Ok(()) };
        cx.bolt.put(ROW, EMITTED);
        cx.emit(RowKind::Insert, unpack_row(&first))
    }
}
