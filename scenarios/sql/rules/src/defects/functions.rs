//! Known Flink defects in built-in functions.
//!
//! Each entry's `is_at` tests whether the defect can occur at a *site*, which is one operator of a
//! query (`site.part`). If the job's input is known, many tests also check that its rows trigger
//! the defect.

use stormglass_api::value::Value;
use stormglass_sql_functions::aggregate::{Aggregate, AggregateCall};
use stormglass_sql_functions::datetime::zone::Zone;
use stormglass_sql_functions::datetime::{DAY, Unit};
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_functions::scalar::has_offset;
use stormglass_sql_functions::scalar::json::RETURNED;
use stormglass_sql_functions::types::Arithmetic;
use stormglass_sql_plan::relation::Operator;
use stormglass_sql_plan::{FlinkVersion, SqlType};

use super::kind::{DefectEffect, DefectKind, WRONG_ROWS};
use super::site::Site;
use super::time::zone_offsets;

pub(super) const DEFECTS: &[DefectKind] = &[
    DefectKind {
        name: "coalesce-is-eager",
        effect: DefectEffect::Failure,
        message: "COALESCE evaluates all arguments, so a cast or a division that is not needed \
                  can fail the job",
        remedy: "write CASE, or TRY_CAST",
        is_at: |site| has_part(site, &|part| fails_needlessly(site, part)),
        ..WRONG_ROWS
    },
    DefectKind {
        name: "epoch-in-zone",
        message: "EXTRACT(EPOCH ..) of a TIMESTAMP_LTZ is shifted by the offset of the time zone",
        remedy: "write TIMESTAMPDIFF(SECOND, TO_TIMESTAMP_LTZ(0, 3), time)",
        is_at: |site| {
            let zone = site.insert.settings.time_zone.as_deref().and_then(Zone::find);
            zone.is_some_and(|zone| zone_offsets(zone) != [0, 0])
                && evaluates(site, &extracts_epoch_of_instant)
        },
        ..WRONG_ROWS
    },
    DefectKind {
        name: "floor-across-summer-time",
        message: "FLOOR and CEIL of a TIMESTAMP_LTZ are an hour off if the clocks change between \
                  the time and the result",
        remedy: "cast the time to TIMESTAMP first",
        is_at: |site| has_part(site, &|part| rounds_across_change(site, part)),
        ..WRONG_ROWS
    },
    DefectKind {
        name: "parsed-offset",
        release: FlinkVersion::V2_3,
        message: "TO_TIMESTAMP_LTZ ignores the UTC offset in a string",
        remedy: "write TO_TIMESTAMP_LTZ(UNIX_TIMESTAMP(text, pattern), 0)",
        is_at: |site| {
            has_part(site, &|part| later_texts(part, "TO_TIMESTAMP_LTZ").take(1).any(has_offset))
        },
        ..WRONG_ROWS
    },
    DefectKind {
        name: "convert-tz-offset",
        message: "CONVERT_TZ treats a zone such as '+02:00', or an unknown one, as UTC; so does \
                  Stormglass",
        remedy: "write 'GMT+02:00', or a name such as 'Europe/Berlin'",
        is_at: |site| {
            let is_misread = |name: &str| {
                Zone::find_legacy(name).is_none()
                    && Zone::find(name).is_none_or(|zone| zone.to_local(0) != 0)
            };
            has_part(site, &|part| later_texts(part, "CONVERT_TZ").any(is_misread))
        },
        ..WRONG_ROWS
    },
    DefectKind {
        name: "timestamp-before-1970",
        message: "EXTRACT, FLOOR and a cast to DATE move a TIMESTAMP before 1970 to the next day, \
                  with negative hours; a cast to fewer digits rounds it up",
        remedy: "read the fields with DATE_FORMAT",
        is_at: |site| has_part(site, &|part| splits_early_time(site, part)),
        ..WRONG_ROWS
    },
    DefectKind {
        name: "ceil-of-first-day",
        message: "CEIL of a time to a week or more ignores the time of day, and CEIL of a DATE to \
                  a day or a quarter can be one too late",
        remedy: "add an interval to FLOOR",
        is_at: |site| has_part(site, &|part| rounds_first_day_up(site, part)),
        ..WRONG_ROWS
    },
    DefectKind {
        name: "unparsed-date",
        message: "TO_DATE of a string that does not match its pattern is 5471-09-27, not NULL",
        remedy: "write CAST(TO_TIMESTAMP(text, pattern) AS DATE)",
        is_at: |site| has_part(site, &|part| misses_date(site, part)),
        ..WRONG_ROWS
    },
    DefectKind {
        name: "json-value-returning",
        effect: DefectEffect::Failure,
        message: "JSON_VALUE fails the job despite ON ERROR if a DOUBLE has no fraction, or an \
                  INTEGER has one",
        remedy: "remove RETURNING, and cast the result",
        is_at: |site| has_part(site, &|part| returns_other_number(site, part)),
        ..WRONG_ROWS
    },
    DefectKind {
        name: "variant-key",
        release: FlinkVersion::V2_3,
        message: "equal VARIANT values are different groups if their keys came in another order",
        remedy: "group by JSON_STRING of the value",
        is_at: |site| match &site.part.operator {
            Operator::Group { keys, .. } => {
                site.part.columns[..keys.len()].iter().any(|key| key.ty == SqlType::Variant)
            }
            _ => false,
        },
        ..WRONG_ROWS
    },
    DefectKind {
        name: "lag-default",
        message: "LAG with a default that is not NULL turns an earlier NULL into -1, or another \
                  arbitrary value",
        remedy: "write COALESCE(LAG(value) OVER .., default)",
        is_at: |site| match &site.part.operator {
            Operator::Over { calls, .. } => calls.iter().any(|call| lags_null(site, call)),
            _ => false,
        },
        ..WRONG_ROWS
    },
];

/// Whether `predicate` holds for any subexpression that the operator evaluates.
pub(super) fn has_part(site: &Site<'_>, predicate: &dyn Fn(&Expression) -> bool) -> bool {
    site.expressions().iter().any(|expr| expr.any_part(predicate))
}

/// Like [`has_part`], for a defect that any row triggers.
pub(super) fn evaluates(site: &Site<'_>, predicate: &dyn Fn(&Expression) -> bool) -> bool {
    has_part(site, predicate) && any_row(site, &|_| true).unwrap_or(true)
}

/// Whether `test` can hold for a row over which the operator evaluates its expressions.
pub(super) fn can_read(site: &Site<'_>, test: &dyn Fn(&[Value]) -> bool) -> bool {
    site.part.inputs.len() > 1 || any_row(site, test).unwrap_or(true)
}

/// Like [`can_read`], but false if the rows are unknown: for a common call with a rare trigger.
pub(super) fn reads(site: &Site<'_>, test: &dyn Fn(&[Value]) -> bool) -> bool {
    any_row(site, test).unwrap_or(false)
}

/// Whether `test` holds for a row that the operator evaluates; `None` if the rows are unknown. A
/// table computes columns from its own rows, and a join can evaluate any pair of input rows.
fn any_row(site: &Site<'_>, test: &dyn Fn(&[Value]) -> bool) -> Option<bool> {
    let left = if site.table().is_some() { site.changes()? } else { site.input(0).changes()? };
    if site.part.inputs.len() < 2 {
        return Some(left.iter().any(|change| test(&change.row)));
    }
    let right = site.input(1).changes()?;
    Some(left.iter().any(|a| right.iter().any(|b| test(&[&a.row[..], &b.row[..]].concat()))))
}

/// Returns the arguments of a call of the function `name`; none for another expression.
pub(super) fn arguments<'a>(expr: &'a Expression, name: &str) -> &'a [Expression] {
    match &expr.node {
        Node::Call(Operation::Function(function), args) if function.name() == name => args,
        _ => &[],
    }
}

/// Returns the literal texts among the [`arguments`] after the first.
fn later_texts<'a>(expr: &'a Expression, name: &str) -> impl Iterator<Item = &'a str> {
    arguments(expr, name).iter().skip(1).filter_map(|arg| arg.as_literal()?.as_str())
}

/// Whether an expression parses text or divides by a column, outside of a `CASE`.
fn can_fail(expr: &Expression) -> bool {
    let Node::Call(operation, args) = &expr.node else { return false };
    let fails = match operation {
        Operation::Case => return false,
        Operation::Cast { is_try: false } => args[0].ty.is_text() && !expr.ty.is_text(),
        Operation::Arithmetic(Arithmetic::Divide | Arithmetic::Remainder) => {
            !expr.ty.is_float() && args[1].as_column().is_some()
        }
        _ => false,
    };
    fails || args.iter().any(can_fail)
}

/// Whether `expr` is a `COALESCE` with a later argument that can fail on a row for which it is not
/// needed.
fn fails_needlessly(site: &Site<'_>, expr: &Expression) -> bool {
    let Node::Call(Operation::Coalesce, args) = &expr.node else { return false };
    let mut risky = args.iter().skip(1).filter(|arg| can_fail(arg));
    risky.any(|arg| can_read(site, &|row| arg.eval(row).is_err() && expr.eval(row).is_ok()))
}

/// Whether `expr` is `EXTRACT(EPOCH ..)` of a `TIMESTAMP_LTZ`. Excludes `UNIX_TIMESTAMP`, which the
/// binder rewrites to the same call, on the clock or on a parsed text.
fn extracts_epoch_of_instant(expr: &Expression) -> bool {
    let [time] = arguments(expr, "EPOCH") else { return false };
    matches!(time.ty, SqlType::TimestampLtz(_))
        && time.is_deterministic()
        && !time.any_part(&|part| !arguments(part, "UNIX_TIMESTAMP").is_empty())
}

/// Whether `expr` rounds an instant across a change of daylight saving time.
///
/// Flink converts the rounded local time back with the offset of the original instant.
fn rounds_across_change(site: &Site<'_>, expr: &Expression) -> bool {
    let Node::Call(Operation::Shift { zone, to_local: false }, args) = &expr.node else {
        return false;
    };
    let Node::Call(Operation::RoundTime { unit, .. }, local) = &args[0].node else { return false };
    let [winter, summer] = zone_offsets(*zone);
    let offset = |local: &Expression, row: &[Value]| {
        local.eval(row).ok()?.as_int().map(|time| time - zone.to_instant(time))
    };
    winter != summer
        && unit.length().is_none_or(|length| length >= DAY)
        && can_read(site, &|row| offset(&args[0], row) != offset(&local[0], row))
}

/// Whether `expr` truncates a known timestamp before 1970, or extracts a field from it.
fn splits_early_time(site: &Site<'_>, expr: &Expression) -> bool {
    let Node::Call(operation, args) = &expr.node else { return false };
    let Some(SqlType::Timestamp(given)) = args.first().map(|arg| arg.ty) else { return false };
    let step = match (operation, expr.ty) {
        (Operation::Cast { .. }, SqlType::Date) => DAY,
        (Operation::Cast { .. }, SqlType::Timestamp(digits)) if digits < given.min(3) => {
            10_i64.pow(3 - u32::from(digits))
        }
        (Operation::RoundTime { unit, .. }, _) if unit.length().is_none_or(|ms| ms > DAY) => DAY,
        (Operation::Function(_), SqlType::BigInt) if args.len() == 1 => DAY,
        _ => return false,
    };
    reads(site, &|row| matches!(args[0].eval(row), Ok(Value::Int(time)) if time % step < 0))
}

/// Whether `expr` is a `CEIL` of a time on the first day of its unit, for which Flink's result is
/// wrong.
fn rounds_first_day_up(site: &Site<'_>, expr: &Expression) -> bool {
    let Node::Call(Operation::RoundTime { unit, up: true }, args) = &expr.node else {
        return false;
    };
    let is_date = match &args[0].node {
        Node::Call(Operation::Cast { .. }, from) => from[0].ty == SqlType::Date,
        _ => false,
    };
    let is_wrong = |time: i64| {
        let since_start = time - unit.round(time, false).unwrap_or(time);
        let rounds_down = matches!(unit, Unit::Week | Unit::Month | Unit::Year)
            || *unit == Unit::Quarter && Unit::Month.extract(time) == 1;
        if rounds_down { (1..DAY).contains(&since_start) } else { since_start == 0 }
    };
    unit.length().is_none_or(|length| length > DAY || length == DAY && is_date)
        && can_read(
            site,
            &|row| matches!(args[0].eval(row), Ok(Value::Int(time)) if is_wrong(time)),
        )
}

/// Whether `expr` is a `TO_DATE` whose pattern does not match a known, non-null text.
fn misses_date(site: &Site<'_>, expr: &Expression) -> bool {
    let [text, _] = arguments(expr, "TO_DATE") else { return false };
    reads(site, &|row| expr.eval(row) == Ok(Value::Null) && text.eval(row) != Ok(Value::Null))
}

/// Whether `JSON_VALUE .. RETURNING` can find an integer for `DOUBLE`, or a fraction for `INTEGER`.
fn returns_other_number(site: &Site<'_>, expr: &Expression) -> bool {
    let Node::Call(Operation::Cast { .. }, args) = &expr.node else { return false };
    let [value] = arguments(&args[0], RETURNED.name) else { return false };
    let has_fraction = |row: &[Value]| Some(value.eval(row).ok()?.as_str()?.contains(['.', 'E']));
    match expr.ty {
        SqlType::Double => can_read(site, &|row| has_fraction(row) == Some(false)),
        ty => ty == SqlType::Int && reads(site, &|row| has_fraction(row) == Some(true)),
    }
}

/// Whether `call` is a `LAG` with a constant, non-null default over a value that can be null.
///
/// Flink gives the result the type of the default, which can be `NOT NULL`.
fn lags_null(site: &Site<'_>, call: &AggregateCall) -> bool {
    let (Aggregate::Lag(_), [value, default]) = (call.function, &call.args[..]) else {
        return false;
    };
    !default.reads_column(&|_| true)
        && default.eval(&[]) != Ok(Value::Null)
        && can_read(site, &|row| value.eval(row) == Ok(Value::Null))
}
