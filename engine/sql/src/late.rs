//! Late rows: how operators report them, and how the evaluation of a whole query leaves them out.
//!
//! The watermark that a row meets depends on the run, so the evaluation cannot compute which rows
//! are late. It takes the reports of the operators, but only those of rows whose time really is
//! behind the watermark.

use std::cell::RefCell;
use std::collections::BTreeMap;

use stormglass_engine::api::time::{LateKind, LateTuple};
use stormglass_engine::api::value::Value;
use stormglass_engine::operators::changes::RowKind;

use crate::operators::{Context, coded, kind_of, packed, row};
use crate::oracle::Row;
use crate::relation::{Column, Relation, Role};

/// A row that reached an operator behind its watermark.
#[derive(Clone, Debug)]
pub(crate) struct LateRow {
    pub(crate) kind: LateKind,
    /// The input of the operator.
    pub(crate) side: usize,
    pub(crate) change: RowKind,
    /// The watermark of the operator.
    pub(crate) now: i64,
    pub(crate) row: Row,
    /// Of a join: the partners whose presence depended on the order of arrival. None if they are
    /// not all known.
    pub(crate) partners: Option<Vec<Row>>,
    /// Of an interval join: the column with the time of partners.
    pub(crate) partner_time: usize,
}

impl LateRow {
    pub(crate) fn new(kind: LateKind, side: usize, change: RowKind, row: &[Value]) -> LateRow {
        let (row, partners) = (row.to_vec(), Some(Vec::new()));
        LateRow { kind, side, change, now: 0, row, partners, partner_time: 0 }
    }

    /// Reports the row, which has this time.
    pub(crate) fn report(self, time: i64, cx: &mut Context<'_>) {
        let list = |all: Vec<Row>| packed(&all.iter().map(|one| packed(one)).collect::<Vec<_>>());
        let values = [
            Value::Int(self.side as i64),
            coded(self.change),
            cx.now().into(),
            packed(&self.row),
            self.partners.map_or(Value::Null, list),
            Value::Int(self.partner_time as i64),
        ];
        cx.bolt.late(self.kind, time, &values);
    }

    /// Reads a report of this operator. None if the row is not late.
    fn read(tuple: &LateTuple, operator: &Relation) -> Option<LateRow> {
        let [side, change, now, one, partners, partner_time] = &tuple.values[..] else {
            return None;
        };
        let side = side.as_int()? as usize;
        let columns = &operator.inputs.get(side)?.columns;
        let is_behind = |(column, value): (&Column, &Value)| match (column.role, value.as_int()) {
            (Role::Rowtime, Some(time)) => time <= tuple.watermark,
            (Role::WindowEnd, Some(end)) => end - 1 <= tuple.watermark,
            _ => false,
        };
        // A join appends the columns of its key.
        let cut = |one: &Value, side: usize| {
            row(one).iter().take(operator.inputs[side].width()).cloned().collect()
        };
        let partners = Some(partners).filter(|all| **all != Value::Null);
        columns.iter().zip(row(one)).any(is_behind).then_some(LateRow {
            kind: tuple.kind,
            side,
            change: kind_of(change),
            now: now.as_int()?,
            row: cut(one, side),
            partners: partners.map(|all| row(all).iter().map(|of| cut(of, 1 - side)).collect()),
            partner_time: partner_time.as_int()? as usize,
        })
    }
}

impl Context<'_> {
    /// Reports a row of an input that is dropped, because event time has passed `time`.
    pub(crate) fn drop_late(&mut self, side: usize, change: RowKind, row: &[Value], time: i64) {
        LateRow::new(LateKind::Dropped, side, change, row).report(time, self);
    }
}

/// The late rows of a run, by operator. Of equal operators, the left one comes first.
#[derive(Debug)]
pub(crate) struct LateRows(RefCell<Vec<(Relation, Vec<LateRow>)>>);

impl LateRows {
    /// `bolts` has each operator with the name of its bolt.
    pub(crate) fn new(bolts: &[(Relation, String)], late: &[&LateTuple]) -> LateRows {
        let of_bolt = |(operator, bolt): &(Relation, String)| {
            let reports = late.iter().filter(|tuple| tuple.bolt == **bolt);
            (operator.clone(), reports.filter_map(|tuple| LateRow::read(tuple, operator)).collect())
        };
        LateRows(RefCell::new(bolts.iter().map(of_bolt).collect()))
    }

    /// Removes and returns the late rows of an operator.
    pub(crate) fn take(&self, operator: &Relation) -> Vec<LateRow> {
        let mut all = self.0.borrow_mut();
        let at = all.iter().position(|(other, _)| other == operator);
        at.map_or_else(Vec::new, |at| all.remove(at).1)
    }
}

/// The rows of an input as they would be without these changes.
pub(crate) fn without<'a>(mut rows: Vec<Row>, late: impl Iterator<Item = &'a LateRow>) -> Vec<Row> {
    let mut surplus: BTreeMap<&Row, i64> = BTreeMap::new();
    for one in late {
        *surplus.entry(&one.row).or_default() += if one.change.adds() { 1 } else { -1 };
    }
    rows.retain(|row| {
        let times = surplus.get_mut(row).filter(|times| **times > 0);
        times.map(|times| *times -= 1).is_none()
    });
    // A retraction that was dropped leaves its row.
    rows.extend(surplus.into_iter().flat_map(|(row, times)| (times..0).map(|_| row.clone())));
    rows
}
