//! Known Flink defects in functions with unusual arguments. Most raise a warning only if the input
//! is known to contain such a value.
//!
//! Each entry's `is_at` tests whether the defect can occur at a *site*, which is one operator of a
//! query (`site.part`). Each function below tests one subexpression for the defect whose entry
//! calls it.

use stormglass_api::value::Value;
use stormglass_sql_functions::datetime::DAY;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_plan::SqlType;

use super::functions::{arguments, evaluates, has_part, reads};
use super::kind::{DefectEffect, DefectKind, WRONG_ROWS};
use super::site::Site;

pub(super) const DEFECTS: &[DefectKind] = &[
    DefectKind {
        name: "split-surrogates",
        message: "JSON_QUOTE, and SPLIT or REPLACE with an empty search string, break characters \
                  beyond U+FFFF, such as emojis",
        remedy: "use JSON_STRING, or a non-empty search string",
        is_at: |site| has_part(site, &|part| splits_surrogates(site, part)),
        ..WRONG_ROWS
    },
    DefectKind {
        name: "null-as-number",
        message: "IS_DIGIT and IS_DECIMAL of a null number are true, and BITMAP_BUILD treats a \
                  null TINYINT or SMALLINT as 0",
        remedy: "test for NULL first",
        is_at: |site| has_part(site, &|part| takes_null_for_number(site, part)),
        ..WRONG_ROWS
    },
    DefectKind {
        name: "greatest-null-decimal",
        effect: DefectEffect::Failure,
        message: "GREATEST and LEAST fail the job on a null DECIMAL that they have to widen",
        remedy: "test for NULL first, with CASE",
        is_at: |site| has_part(site, &|part| widens_null(site, part)),
        ..WRONG_ROWS
    },
    DefectKind {
        name: "truncate-large-float",
        effect: DefectEffect::Failure,
        message: "TRUNCATE fails the job on a FLOAT or DOUBLE of 1e20 or more",
        remedy: "use FLOOR or ROUND",
        is_at: |site| has_part(site, &|part| truncates_large_float(site, part)),
        ..WRONG_ROWS
    },
    DefectKind {
        name: "nan-in-array",
        message: "ARRAY_SORT, ARRAY_MIN and ARRAY_MAX depend on the position of a NaN",
        remedy: "replace NaN by NULL first",
        is_at: |site| has_part(site, &|part| orders_nan(site, part)),
        ..WRONG_ROWS
    },
    DefectKind {
        name: "repeated-map-key",
        message: "MAP and MAP_FROM_ARRAYS keep both entries if two computed keys are equal",
        remedy: "make the keys distinct",
        is_at: |site| has_part(site, &|part| repeats_key(site, part)),
        ..WRONG_ROWS
    },
    DefectKind {
        name: "item-of-built-map",
        effect: DefectEffect::Failure,
        message: "reading a key from the result of MAP_UNION or MAP_FROM_ARRAYS fails the job \
                  with a ClassCastException",
        remedy: "read from the arguments, as in COALESCE(b[key], a[key])",
        is_at: |site| evaluates(site, &reads_built_map),
        ..WRONG_ROWS
    },
    DefectKind {
        name: "missing-time-field",
        message: "the seconds of a DATE and the months between two TIME values are arbitrary \
                  numbers",
        remedy: "use a TIMESTAMP column",
        is_at: |site| evaluates(site, &reads_missing_field),
        ..WRONG_ROWS
    },
    DefectKind {
        name: "ceil-to-midnight",
        message: "CEIL of a TIME can be 24:00:00, which is not a valid time",
        remedy: "round a TIMESTAMP, and cast the result",
        is_at: |site| has_part(site, &|part| rounds_to_midnight(site, part)),
        ..WRONG_ROWS
    },
];

/// Returns the arguments of a call of one of these functions; none for another expression.
pub(super) fn arguments_of_any<'a>(expr: &'a Expression, names: &[&str]) -> &'a [Expression] {
    names.iter().map(|name| arguments(expr, name)).find(|args| !args.is_empty()).unwrap_or_default()
}

/// Whether `test` holds for the value of `expr` in a known row.
pub(super) fn has_value(site: &Site<'_>, expr: &Expression, test: fn(&Value) -> bool) -> bool {
    reads(site, &|row| expr.eval(row).is_ok_and(|value| test(&value)))
}

pub(super) fn is_nan(value: &Value) -> bool {
    matches!(value, Value::Float(number) if number.is_nan())
}

fn type_before_cast(expr: &Expression) -> Option<SqlType> {
    let Node::Call(Operation::Cast { .. }, args) = &expr.node else { return None };
    Some(args[0].ty)
}

fn splits_surrogates(site: &Site<'_>, expr: &Expression) -> bool {
    let [text, rest @ ..] = arguments_of_any(expr, &["JSON_QUOTE", "SPLIT", "REPLACE"]) else {
        return false;
    };
    let (sought, empty) = (rest.first(), Value::from(""));
    let has_pair = |text: &str| text.chars().any(|letter| letter.len_utf16() > 1);
    sought.and_then(Expression::as_literal).is_none_or(|sought| *sought == empty)
        && reads(site, &|row| {
            sought.is_none_or(|sought| sought.eval(row).is_ok_and(|value| value == empty))
                && text.eval(row).is_ok_and(|text| text.as_str().is_some_and(has_pair))
        })
}

fn takes_null_for_number(site: &Site<'_>, expr: &Expression) -> bool {
    let [arg] = arguments_of_any(expr, &["IS_DIGIT", "IS_DECIMAL", "BITMAP_BUILD"]) else {
        return false;
    };
    if let SqlType::Array(SqlType::TinyInt | SqlType::SmallInt) = arg.ty {
        return has_value(site, arg, |array| array.items().contains(&Value::Null));
    }
    (arg.ty.is_integer() || arg.ty.is_float() && arguments(expr, "IS_DIGIT").is_empty())
        && has_value(site, arg, |value| *value == Value::Null)
}

fn widens_null(site: &Site<'_>, expr: &Expression) -> bool {
    arguments_of_any(expr, &["GREATEST", "LEAST"]).iter().any(|arg| {
        matches!(type_before_cast(arg), Some(SqlType::Decimal(..)))
            && has_value(site, arg, |value| *value == Value::Null)
    })
}

/// Whether `TRUNCATE` gets a known float of 1e20 or more.
///
/// Flink converts the number to `DECIMAL(38, 18)`.
fn truncates_large_float(site: &Site<'_>, expr: &Expression) -> bool {
    let [arg, ..] = arguments(expr, "TRUNCATE") else { return false };
    arg.ty.is_float()
        && has_value(site, arg, |value| matches!(value, Value::Float(..=-1e20 | 1e20..)))
}

fn orders_nan(site: &Site<'_>, expr: &Expression) -> bool {
    let [array, ..] = arguments_of_any(expr, &["ARRAY_SORT", "ARRAY_MIN", "ARRAY_MAX"]) else {
        return false;
    };
    array.ty.item_type(0).is_float()
        && has_value(site, array, |array| array.items().iter().any(is_nan))
}

fn repeats_key(site: &Site<'_>, expr: &Expression) -> bool {
    let [keys, _] = arguments(expr, "MAP_FROM_ARRAYS") else { return false };
    keys.as_literal().is_none()
        && has_value(site, keys, |keys| {
            keys.items().iter().enumerate().any(|(at, key)| keys.items()[..at].contains(key))
        })
}

/// Whether `expr` reads a key from the result of `MAP_UNION` or `MAP_FROM_ARRAYS`.
///
/// The binder writes `MAP[..]`, which works, as `MAP_FROM_ARRAYS` of two listed arrays.
fn reads_built_map(expr: &Expression) -> bool {
    let [map, _] = arguments(expr, "[]") else { return false };
    let is_listed =
        |array: &Expression| array.as_literal().is_some() || !arguments(array, "ARRAY").is_empty();
    arguments(map, "MAP_UNION").len() > 1
        || !arguments(map, "MAP_FROM_ARRAYS").iter().all(is_listed)
}

fn was_time(expr: &Expression) -> bool {
    matches!(type_before_cast(expr), Some(SqlType::Time(_)))
}

fn reads_missing_field(expr: &Expression) -> bool {
    matches!(&expr.node, Node::Call(Operation::MonthsBetween, args) if args.iter().any(was_time))
        || arguments_of_any(expr, &["SECOND", "MILLISECOND"])
            .iter()
            .any(|arg| arg.ty == SqlType::Date)
}

fn rounds_to_midnight(site: &Site<'_>, expr: &Expression) -> bool {
    let Node::Call(Operation::RoundTime { up: true, .. }, args) = &expr.node else { return false };
    was_time(&args[0]) && has_value(site, expr, |time| *time == Value::Int(DAY))
}
