//! The reports of rows that reach an operator behind its watermark.

use stormglass_api::operators::changes::RowKind;
use stormglass_api::time::LateKind;
use stormglass_api::value::Value;

use crate::bolt::{OperatorContext, encode_kind, pack_row};

type Row = Vec<Value>;

/// A row that reached an operator behind its watermark.
#[derive(Clone, Debug)]
pub struct LateRow {
    pub kind: LateKind,
    /// Index of the operator's input.
    pub side: usize,
    pub change: RowKind,
    /// The operator's watermark when the row arrived.
    pub watermark: i64,
    pub row: Row,
    /// For a join: the matching rows whose presence in state depended on arrival order. `None` if
    /// they are not all known.
    pub matches: Option<Vec<Row>>,
    /// For an interval join: the event-time column of the other input.
    pub other_time_column: usize,
}

impl LateRow {
    pub fn new(kind: LateKind, side: usize, change: RowKind, row: &[Value]) -> LateRow {
        let (row, matches) = (row.to_vec(), Some(Vec::new()));
        LateRow { kind, side, change, watermark: 0, row, matches, other_time_column: 0 }
    }

    pub fn report(self, time: i64, cx: &mut OperatorContext<'_>) {
        let list =
            |rows: Vec<Row>| pack_row(&rows.iter().map(|row| pack_row(row)).collect::<Vec<_>>());
        let values = [
            Value::Int(self.side as i64),
            encode_kind(self.change),
            cx.watermark().into(),
            pack_row(&self.row),
            self.matches.map_or(Value::Null, list),
            Value::Int(self.other_time_column as i64),
        ];
        cx.bolt.late(self.kind, time, &values);
    }
}

impl OperatorContext<'_> {
    /// Reports a row of input `side` as dropped, because the watermark has passed `time`.
    pub(crate) fn drop_late(&mut self, side: usize, change: RowKind, row: &[Value], time: i64) {
        LateRow::new(LateKind::Dropped, side, change, row).report(time, self);
    }
}
