//! Known limitations of Stormglass: values that Flink computes correctly and Stormglass
//! differently. They are detected in the same way as defects.
//!
//! Each entry's `is_at` tests whether the defect can occur at a *site*, which is one operator of a
//! query (`site.part`). A *fine* time is one with digits beyond milliseconds.

use stormglass_api::component::Record;
use stormglass_api::value::Value;
use stormglass_sql_functions::datetime::fine_times;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_functions::scalar::time::{cuts_time, fine_time_arguments, has_fine_type};
use stormglass_sql_plan::SqlType;

use super::functions::{arguments, can_read, has_part, reads};
use super::kind::{DefectEffect, DefectKind, WRONG_ROWS};
use super::site::Site;
use super::values::{arguments_of_any, has_value, is_nan};

/// 1582-10-15 in milliseconds since 1970. `SimpleDateFormat` writes earlier days as Julian dates.
const GREGORIAN_START: i64 = -12_219_292_800_000;

const LIMIT: DefectKind = DefectKind { effect: DefectEffect::OwnLimit, ..WRONG_ROWS };

pub(super) const LIMITS: &[DefectKind] = &[
    DefectKind {
        name: "microseconds",
        message: "times are truncated to milliseconds, where Flink keeps more digits",
        remedy: "test with whole milliseconds",
        is_at: |site| {
            decodes_fine_time(site) || has_part(site, &|part| makes_fine_time(site, part))
        },
        ..LIMIT
    },
    DefectKind {
        name: "map-order",
        message: "the entries of a map from a record, a cast or COLLECT can have another order \
                  in Flink",
        remedy: "read entries by their key",
        is_at: |site| has_part(site, &|part| shows_map_order(site, part)),
        ..LIMIT
    },
    DefectKind {
        name: "nan-equality",
        message: "NaN equals NaN, which in Flink it does only as a key",
        remedy: "test CAST(number AS STRING) = 'NaN'",
        is_at: |site| has_part(site, &|part| compares_nans(site, part)),
        ..LIMIT
    },
    DefectKind {
        name: "distant-time",
        message: "FROM_UNIXTIME is NULL beyond a million years, and has no Julian dates before \
                  1582",
        remedy: "check that the number counts seconds",
        is_at: |site| has_part(site, &|part| formats_distant_time(site, part)),
        ..LIMIT
    },
];

/// Returns the millisecond of the minute for each time in a record that has further digits.
pub fn fine_times_of(record: &Record) -> impl Iterator<Item = i64> {
    let texts =
        [record.key(), record.value()].into_iter().filter_map(|bytes| str::from_utf8(bytes?).ok());
    texts.flat_map(fine_times).map(|(time, _)| time)
}

/// Whether `test` holds for a timestamp within a value.
fn has_timestamp(value: &Value, ty: SqlType, test: &dyn Fn(i64) -> bool) -> bool {
    match (value, ty) {
        (Value::Int(time), _) => ty.is_timestamp() && test(*time),
        (_, SqlType::Map((_, ty))) => {
            value.items().iter().any(|entry| has_timestamp(&entry.items()[1], *ty, test))
        }
        _ => value
            .items()
            .iter()
            .enumerate()
            .any(|(at, item)| has_timestamp(item, ty.item_type(at), test)),
    }
}

/// Whether a table reads a timestamp with sub-millisecond digits from a known record.
///
/// Flink's formats keep all digits, whatever the precision of the column.
fn decodes_fine_time(site: &Site<'_>) -> bool {
    let Some((table, records)) = site.table().zip(site.records()) else { return false };
    let fine = Vec::from_iter(records.into_iter().flat_map(fine_times_of));
    let is_fine = |time: i64| fine.contains(&time.rem_euclid(60_000));
    !fine.is_empty()
        && can_read(site, &|row| {
            let mut stored = (0..table.columns.len()).filter(|at| table.computed[*at].is_none());
            stored.any(|at| has_timestamp(&row[at], table.columns[at].ty, &is_fine))
        })
}

/// Whether `expr` computes a time whose sub-millisecond digits Stormglass drops. Unknown rows count
/// only if its type has such digits.
fn makes_fine_time(site: &Site<'_>, expr: &Expression) -> bool {
    let is_cut = |row: &[Value]| cuts_time(expr, row);
    fine_time_arguments(expr).is_some()
        && if has_fine_type(expr) { can_read(site, &is_cut) } else { reads(site, &is_cut) }
}

/// Whether Stormglass builds this map with its entries in the same order as Flink.
fn has_flink_order(map: &Expression) -> bool {
    match arguments(map, "MAP_UNION") {
        [] => {
            map.as_literal().is_some()
                || !arguments_of_any(map, &["MAP_FROM_ARRAYS", "STR_TO_MAP"]).is_empty()
        }
        maps => maps.iter().all(has_flink_order),
    }
}

/// Whether the result of `expr` reveals the order of a map's entries, and that order can differ
/// from Flink's.
fn shows_map_order(site: &Site<'_>, expr: &Expression) -> bool {
    let args = match &expr.node {
        Node::Call(Operation::Cast { .. }, args) if expr.ty.is_text() => &args[..],
        _ => arguments_of_any(expr, &["MAP_KEYS", "MAP_VALUES", "MAP_ENTRIES"]),
    };
    let [map @ Expression { ty: SqlType::Map(_), .. }] = args else { return false };
    !has_flink_order(map) && has_value(site, map, |map| map.items().len() > 1)
}

/// Whether `expr` is an equality or inequality, other than a join key, that compares two NaNs in a
/// known row.
fn compares_nans(site: &Site<'_>, expr: &Expression) -> bool {
    let Node::Call(Operation::Compare([less, equal, greater]), args) = &expr.node else {
        return false;
    };
    let is_key = *equal && site.part.inputs.len() > 1;
    less == greater
        && !is_key
        && args.iter().all(|arg| arg.ty.is_float() && arg.as_literal().is_none_or(is_nan))
        && reads(site, &|row| {
            args.iter().all(|arg| arg.eval(row).is_ok_and(|value| is_nan(&value)))
        })
}

fn formats_distant_time(site: &Site<'_>, expr: &Expression) -> bool {
    let [seconds] = arguments(expr, "FROM_UNIXTIME") else { return false };
    reads(site, &|row| {
        seconds.eval(row) != Ok(Value::Null)
            && matches!(expr.eval(row), Ok(Value::Null | Value::Int(..GREGORIAN_START)))
    })
}
