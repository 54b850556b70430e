//! The late rows that the batch evaluation excludes.
//!
//! The watermark at a row's arrival depends on the run, so the batch evaluation cannot compute
//! which rows are late. It trusts the operators' reports, but only for rows whose time really is
//! behind the watermark.

use std::cell::RefCell;

use stormglass_api::time::LateTuple;
use stormglass_api::value::Value;
use stormglass_sql::relation::Relation;
use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::datetime::zone::window_deadline;
use stormglass_sql_operators::bolt::{decode_kind, unpack_row};
use stormglass_sql_operators::late::LateRow;

/// The late rows of a run, per operator. Equal operators are listed left to right.
#[derive(Debug)]
pub struct LateRows(RefCell<Vec<(Relation, Vec<LateRow>)>>);

impl LateRows {
    /// Decodes the reports in `late`. `bolts` pairs each operator with the name of its bolt.
    pub fn new(bolts: &[(Relation, String)], late: &[&LateTuple]) -> LateRows {
        let rows_of_bolt = |(operator, bolt): &(Relation, String)| {
            let reports = late.iter().filter(|tuple| tuple.bolt == **bolt);
            let rows = reports.filter_map(|tuple| decode_late_row(tuple, operator));
            (operator.clone(), rows.collect())
        };
        LateRows(RefCell::new(bolts.iter().map(rows_of_bolt).collect()))
    }

    pub fn take(&self, operator: &Relation) -> Vec<LateRow> {
        let mut entries = self.0.borrow_mut();
        let at = entries.iter().position(|(other, _)| other == operator);
        at.map_or_else(Vec::new, |at| entries.remove(at).1)
    }
}

/// Decodes a report of `operator`. Returns `None` if the row is not actually late.
fn decode_late_row(tuple: &LateTuple, operator: &Relation) -> Option<LateRow> {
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
    let strip_keys = |packed: &Value, side: usize| {
        unpack_row(packed).iter().take(operator.inputs[side].width()).cloned().collect()
    };
    let partners = Some(matches).filter(|all| **all != Value::Null);
    columns.iter().zip(unpack_row(late_row)).any(is_behind).then_some(LateRow {
        kind: tuple.kind,
        side,
        change: decode_kind(change),
        watermark: watermark.as_int()?.min(tuple.watermark),
        row: strip_keys(late_row, side),
        matches: partners.map(|all| {
            unpack_row(all).iter().map(|partner| strip_keys(partner, 1 - side)).collect()
        }),
        other_time_column: partner_time.as_int()? as usize,
    })
}
