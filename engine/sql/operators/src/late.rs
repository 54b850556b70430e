//! Late rows: how operators report them, and how the batch evaluation excludes them.
//!
//! The watermark at a row's arrival depends on the run, so the batch evaluation cannot compute
//! which rows are late. It trusts the operators' reports, but only for rows whose time really is
//! behind the watermark.

use std::cell::RefCell;

use stormglass_api::operators::changes::RowKind;
use stormglass_api::time::{LateKind, LateTuple};
use stormglass_api::value::Value;

use crate::datetime::zone::window_deadline;
use crate::operators::{OperatorContext, decode_kind, encode_kind, pack_row, unpack_row};
use crate::relation::{Column, Relation, Role};

type Row = Vec<Value>;

/// A row that reached an operator behind its watermark.
#[derive(Clone, Debug)]
pub(crate) struct LateRow {
    pub(crate) kind: LateKind,
    /// Index of the operator's input.
    pub(crate) side: usize,
    pub(crate) change: RowKind,
    /// The operator's watermark when the row arrived.
    pub(crate) watermark: i64,
    pub(crate) row: Row,
    /// For a join: the matching rows whose presence in state depended on arrival order. `None` if
    /// they are not all known.
    pub(crate) matches: Option<Vec<Row>>,
    /// For an interval join: the event-time column of the other input.
    pub(crate) other_time_column: usize,
}

impl LateRow {
    pub(crate) fn new(kind: LateKind, side: usize, change: RowKind, row: &[Value]) -> LateRow {
        let (row, matches) = (row.to_vec(), Some(Vec::new()));
        LateRow { kind, side, change, watermark: 0, row, matches, other_time_column: 0 }
    }

    /// Reports the row as late, with event time `time`.
    pub(crate) fn report(self, time: i64, cx: &mut OperatorContext<'_>) {
        let list =
            |all: Vec<Row>| pack_row(&all.iter().map(|row| pack_row(row)).collect::<Vec<_>>());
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

    /// Decodes a report of `operator`. Returns `None` if the row is not actually late.
    fn decode(tuple: &LateTuple, operator: &Relation) -> Option<LateRow> {
        let [side, change, watermark, late_row, matches, partner_time] = &tuple.values[..] else {
            return None;
        };
        let side = side.as_int()? as usize;
        let columns = &operator.inputs.get(side)?.columns;
        let is_behind = |(column, value): (&Column, &Value)| match (column.role, value.as_int()) {
            (Role::Rowtime, Some(time)) => time <= tuple.watermark,
            (Role::WindowEnd, Some(end)) => {
                window_deadline(end, operator.window_zone()) <= tuple.watermark
            }
            _ => false,
        };
        // Strip the key columns that a join appends.
        let strip_keys = |row: &Value, side: usize| {
            unpack_row(row).iter().take(operator.inputs[side].width()).cloned().collect()
        };
        let partners = Some(matches).filter(|all| **all != Value::Null);
        columns.iter().zip(unpack_row(late_row)).any(is_behind).then_some(LateRow {
            kind: tuple.kind,
            side,
            change: decode_kind(change),
            watermark: watermark.as_int()?.min(tuple.watermark),
            row: strip_keys(late_row, side),
            matches: partners
                .map(|all| unpack_row(all).iter().map(|row| strip_keys(row, 1 - side)).collect()),
            other_time_column: partner_time.as_int()? as usize,
        })
    }
}

impl OperatorContext<'_> {
    /// Reports a row of input `side` as dropped, because the watermark has passed `time`.
    pub(crate) fn drop_late(&mut self, side: usize, change: RowKind, row: &[Value], time: i64) {
        LateRow::new(LateKind::Dropped, side, change, row).report(time, self);
    }
}

/// The late rows of a run, per operator. Equal operators are listed left to right.
#[derive(Debug)]
pub(crate) struct LateRows(RefCell<Vec<(Relation, Vec<LateRow>)>>);

impl LateRows {
    /// Decodes the reports in `late`. `bolts` pairs each operator with the name of its bolt.
    pub(crate) fn new(bolts: &[(Relation, String)], late: &[&LateTuple]) -> LateRows {
        let rows_of_bolt = |(operator, bolt): &(Relation, String)| {
            let reports = late.iter().filter(|tuple| tuple.bolt == **bolt);
            (
                operator.clone(),
                reports.filter_map(|tuple| LateRow::decode(tuple, operator)).collect(),
            )
        };
        LateRows(RefCell::new(bolts.iter().map(rows_of_bolt).collect()))
    }

    /// Removes and returns the late rows of an operator.
    pub(crate) fn take(&self, operator: &Relation) -> Vec<LateRow> {
        let mut entries = self.0.borrow_mut();
        let at = entries.iter().position(|(other, _)| other == operator);
        at.map_or_else(Vec::new, |at| entries.remove(at).1)
    }
}
