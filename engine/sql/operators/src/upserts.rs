//! Conversion of a changelog to the upserts and deletions of a keyed sink.

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::state::ValueState;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::value::Value;

use crate::bolt::{InputChange, OperatorContext, StreamOperator, pack_row, unpack_row};
use crate::bugs;
use crate::state::SqlCell;

/// The live rows of a key, in the order in which they were added.
const ROWS: ValueState = ValueState::new(0, SqlCell::Rows.name());

/// Emits no `-U`: each row replaces that of its key, and `-D` deletes it.
#[derive(Clone, PartialEq, Debug)]
pub struct Upserts {
    /// Whether the `+U` of the same key follows each `-U`, which is then not written as a deletion.
    pub drops_update_before: bool,
    /// Whether the operator keeps the rows of each key, as Flink's `SinkUpsertMaterializer` does.
    pub materializes: bool,
    /// The upsert key of the input, by which the materializer finds rows.
    pub row_key: Option<Vec<usize>>,
}

/// Whether two rows have the same upsert key or, without one, are equal.
pub(crate) fn is_same_row(key: Option<&[usize]>, packed: &Value, row: &[Value]) -> bool {
    let other = unpack_row(packed);
    key.map_or_else(|| other == row, |key| key.iter().all(|column| other[*column] == row[*column]))
}

impl StreamOperator for Upserts {
    fn declare(&self, declarer: &mut Declarer) {
        if self.materializes {
            declarer.state(ROWS);
        }
    }

    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        let InputChange { change, row, .. } = input;
        let is_same = |live: &Value| is_same_row(self.row_key.as_deref(), live, row);
        if change.adds() {
            if self.materializes {
                cx.update_list(&ROWS, |rows| {
                    match self.row_key.as_ref().and_then(|_| rows.iter().position(is_same)) {
                        Some(index) => rows[index] = pack_row(row),
                        None => rows.push(pack_row(row)),
                    }
                });
            }
            return cx.emit(change, row);
        }
        let is_dropped = self.drops_update_before && change == RowKind::UpdateBefore;
        if !self.materializes {
            return if is_dropped { Ok(()) } else { cx.emit(RowKind::Delete, row) };
        }
        // Only the removal of the newest row changes the sink: the row before it, if any, returns.
        // The result is `None` if the sink is unaffected, and `Some(None)` if no row is left.
        let replacement = cx.update_list(&ROWS, |rows| {
            let index = rows.iter().position(is_same)?;
            rows.remove(index);
            (index == rows.len()).then(|| rows.last().cloned())
        });
        match replacement.filter(|_| !is_dropped) {
            Some(Some(earlier)) if !cx.bolt.bug(bugs::EARLIER_ROW_NOT_RESTORED) => {
                cx.emit(RowKind::UpdateAfter, unpack_row(&earlier))
            }
            Some(_) => cx.emit(RowKind::Delete, row),
            None => Ok(()),
        }
    }
}
