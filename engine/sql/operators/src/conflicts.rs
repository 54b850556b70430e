//! `ON CONFLICT DO NOTHING` and `DO ERROR`.

use stormglass_api::component::{ComponentError, Outcome};
use stormglass_api::operators::changes::RowKind;
use stormglass_api::state::ValueState;
use stormglass_api::time::END;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::value::Value;
use stormglass_sql_functions::cast;
use stormglass_sql_functions::column::Column;

use crate::bolt::{
    InputChange, OperatorContext, StreamOperator, decode_kind, encode_kind, pack_row, unpack_row,
};
use crate::bugs;
use crate::state::SqlCell;
use crate::upserts::is_same_row;

/// The row that the sink has for the key.
const WRITTEN: ValueState = ValueState::new(0, "written");
/// The changes since the watermark last advanced, as a flat list of (kind, row) pairs.
const WAITING: ValueState = ValueState::new(1, SqlCell::Waiting.name());

/// Buffers the changes of a sink key until the watermark advances, and then writes their net
/// effect. If the key has several live rows, the first wins and the others are discarded.
#[derive(Clone, PartialEq, Debug)]
pub struct FirstRowWins {
    /// The upsert key of the input, if it has one. Without it, equal rows count separately.
    pub row_key: Option<Vec<usize>>,
    /// With `DO ERROR`: the name of the table and the columns of its key, with their indices.
    pub fails: Option<(String, Vec<(usize, Column)>)>,
}

impl StreamOperator for FirstRowWins {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(WRITTEN).state(WAITING).timers();
    }

    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        let InputChange { change, row, .. } = input;
        cx.update_list(&WAITING, |waiting| waiting.extend([encode_kind(change), pack_row(row)]));
        // A mini-batch or a timer in processing time can emit after the final watermark.
        if cx.watermark() == END {
            return self.on_timer(END, &[], cx);
        }
        cx.bolt.set_timer(cx.bolt.watermark().saturating_add(1));
        Ok(())
    }

    fn on_timer(&self, _: i64, _: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        let written = cx.bolt.get(WRITTEN).cloned().filter(|row| *row != Value::Null);
        // Apply the buffered changes to the written row, to find the rows that the key has now.
        let mut live = Vec::from_iter(written.clone());
        for [kind, packed] in cx.take_list(&WAITING).as_chunks().0 {
            let row = unpack_row(packed);
            let position =
                live.iter().position(|other| is_same_row(self.row_key.as_deref(), other, row));
            match (position, decode_kind(kind).adds()) {
                (Some(index), true) if self.row_key.is_some() => live[index] = packed.clone(),
                (Some(index), false) => drop(live.remove(index)),
                (_, true) => live.push(packed.clone()),
                (None, false) => {}
            }
        }
        if let Some((table, columns)) = self.fails.as_ref()
            && live.len() > 1
        {
            let shown = |(index, column): &(usize, Column)| {
                let value = &unpack_row(&live[0])[*index];
                format!("{} = {}", column.name, cast::to_text(value, column.ty))
            };
            let key: Vec<String> = columns.iter().map(shown).collect();
            return Err(ComponentError(format!(
                "{} rows for `{table}` have the primary key ({}), and the INSERT has ON \
                 CONFLICT DO ERROR: make the key unique, or use DO NOTHING or DO DEDUPLICATE",
                live.len(),
                key.join(", ")
            )));
        }
        if live.len() > 1 && cx.bolt.bug(bugs::CONFLICT_OVERWRITES) {
            live.reverse();
        }
        let winner = live.into_iter().next();
        cx.bolt.put(WRITTEN, winner.clone().unwrap_or(Value::Null));
        let (change, row) = match (written, winner) {
            (None, Some(new)) => (RowKind::Insert, new),
            (Some(old), None) => (RowKind::Delete, old),
            (Some(old), Some(new)) if old != new => (RowKind::UpdateAfter, new),
            _ => return Ok(()),
        };
        cx.emit(change, unpack_row(&row))
    }
}
