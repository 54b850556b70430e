//! Functions that convert between texts, local times and instants.
//!
//! The simulation keeps times in milliseconds. A *fine* time is one for which Flink keeps more
//! digits; the last functions here detect where that makes a difference. In the function table, `a`
//! is the arguments and `t` their types.

use std::sync::Arc;

use stormglass_api::value::Value;

pub use super::DEFAULT_PATTERN;
use super::{
    Argument, CompiledFn, ScalarFunction, TEXT_TO_TEXT, TIME_TO_INT, UNIX_TIMESTAMP, int_arg,
    milliseconds, strict, string_arg, texts_then_ints, time_field, with_pattern,
};
use crate::datetime::pattern::{DatePattern, PatternUse};
use crate::datetime::zone::Zone;
use crate::datetime::{self, Unit};
use crate::decimal;
use crate::expression::{Expression, Node, Operation};
use crate::types::SqlType;

/// Compiles a function that parses a string to an instant. It uses the UTC offset in the string if
/// there is one, and otherwise the zone in the optional third argument.
fn parser(pattern: Option<&str>, usage: PatternUse) -> Result<CompiledFn, String> {
    let Some(pattern) = pattern else {
        return Ok(Arc::new(|args| {
            let text = string_arg(args, 0);
            let instant = datetime::parse_loose_timestamp(text, false);
            instant.map(Value::Int).ok_or_else(|| format!("'{text}' is not a timestamp"))
        }));
    };
    let pattern = DatePattern::new(pattern, usage)?;
    Ok(Arc::new(move |args| {
        let (text, is_strict) = (string_arg(args, 0), usage == PatternUse::Parse);
        if pattern.lacks_day(text) {
            return Err(format!(
                "'{text}' is not a day in 1970: the pattern needs the year as yyyy"
            ));
        }
        // Java's `ZoneId` lacks these names of the zone database.
        if is_strict && matches!(string_arg(args, 2), "EST" | "HST" | "MST" | "ROC") {
            return Ok(Value::Null);
        }
        let as_sql = || datetime::parse_loose_timestamp(text, true).filter(|_| is_strict);
        let to_instant = if is_strict { Zone::to_instant } else { Zone::to_later_instant };
        let instant = match pattern.parse_with_offset(text).or_else(|| Some((as_sql()?, None))) {
            Some((local, None)) if args.len() > 2 => {
                Zone::find_exactly(string_arg(args, 2)).map(|zone| to_instant(zone, local))
            }
            parsed => parsed.map(|(local, offset)| local - offset.unwrap_or(0)),
        };
        Ok(instant.map_or(Value::Null, Value::Int))
    }))
}

/// `TO_TIMESTAMP_LTZ` of a text. Its default zone is UTC, not that of the session.
pub const PARSE_INSTANT: ScalarFunction = with_pattern(
    "TO_TIMESTAMP_LTZ",
    (1, 3),
    |t| texts_then_ints(3, t).then_some(SqlType::TimestampLtz(3)),
    |pattern| parser(pattern, PatternUse::Parse),
);

/// The parsing of `UNIX_TIMESTAMP`. The planner appends the zone of the session.
pub const PARSE_INSTANT_LENIENTLY: ScalarFunction = with_pattern(
    UNIX_TIMESTAMP,
    (1, 2),
    |t| texts_then_ints(2, t).then_some(SqlType::TimestampLtz(3)),
    |pattern| parser(pattern, PatternUse::ParseLeniently),
);

/// The instant of `FROM_UNIXTIME`, which can lie after the year 9999.
pub const FROM_SECONDS: ScalarFunction = strict(
    "FROM_UNIXTIME",
    (1, 1),
    |_| Some(SqlType::TimestampLtz(3)),
    |a, _| {
        // As in Flink, the result of a failed `UNIX_TIMESTAMP` wraps around to 1970.
        let instant = int_arg(a, 0).wrapping_mul(1_000);
        let fits = instant.saturating_abs() <= datetime::MAX_TIME_MS;
        Ok(if fits { instant.into() } else { Value::Null })
    },
);

/// The formatting of `FROM_UNIXTIME`.
pub const FORMAT_LEGACY: ScalarFunction = with_pattern(
    "DATE_FORMAT",
    (2, 2),
    |t| TEXT_TO_TEXT(&t[1..]),
    |pattern| {
        let pattern = DatePattern::new(pattern.unwrap_or_default(), PatternUse::Format)?;
        Ok(Arc::new(move |a| Ok(pattern.format_legacy(int_arg(a, 0)).into())))
    },
);

pub(super) const FUNCTIONS: &[ScalarFunction] = &[
    with_pattern("CONVERT_TZ", (3, 3), TEXT_TO_TEXT, |_| {
        let pattern = DatePattern::new(DEFAULT_PATTERN, PatternUse::ParseLeniently)?;
        Ok(Arc::new(move |a| {
            // As in Java, an unknown zone is UTC.
            let [from, to] = [1, 2].map(|at| Zone::find_legacy(string_arg(a, at)));
            let given = pattern.parse(string_arg(a, 0));
            let instant = given.map(|at| from.map_or(at, |zone| zone.to_later_instant(at)));
            let local = instant.map(|at| to.map_or(at, |zone| zone.to_local(at)));
            Ok(local.map_or(Value::Null, |local| pattern.format(local).into()))
        }))
    }),
    strict("EPOCH", (1, 1), TIME_TO_INT, |a, _| Ok(milliseconds(a).div_euclid(1_000).into())),
    time_field("MILLISECOND", TIME_TO_INT, Unit::Millisecond),
    strict("MICROSECOND", (1, 1), TIME_TO_INT, |a, _| {
        Ok((Unit::Millisecond.extract(milliseconds(a)) * 1_000).into())
    }),
    strict("NANOSECOND", (1, 1), TIME_TO_INT, |a, _| {
        Ok((Unit::Millisecond.extract(milliseconds(a)) * 1_000_000).into())
    }),
    time_field("DECADE", TIME_TO_INT, Unit::Decade),
    time_field("CENTURY", TIME_TO_INT, Unit::Century),
    time_field("MILLENNIUM", TIME_TO_INT, Unit::Millennium),
    strict("ISOYEAR", (1, 1), TIME_TO_INT, |a, _| {
        // A week belongs to the year of its Thursday.
        let since_monday = (Unit::DayOfWeek.extract(milliseconds(a)) + 5) % 7;
        Ok(Unit::Year.extract(milliseconds(a) + (3 - since_monday) * datetime::DAY).into())
    }),
    strict("ISODOW", (1, 1), TIME_TO_INT, |a, _| {
        // The count starts with 1 on Monday instead of Sunday.
        Ok(((Unit::DayOfWeek.extract(milliseconds(a)) + 5) % 7 + 1).into())
    }),
    strict(
        "TO_TIMESTAMP_LTZ",
        (1, 2),
        |t| (t[0].is_number() && texts_then_ints(0, &t[1..])).then_some(SqlType::TimestampLtz(3)),
        |a, _| from_epoch(a),
    ),
];

/// `TO_TIMESTAMP_LTZ` of a number: null outside of the years 0 to 9999, as in Flink.
fn from_epoch(args: &[Argument]) -> Result<Value, String> {
    let digits = if args.len() > 1 { int_arg(args, 1) } else { 3 };
    if !(0..=9).contains(&digits) {
        return Err(format!("the precision of TO_TIMESTAMP_LTZ is 0 to 9, not {digits}"));
    }
    let (_, ty) = args[0];
    let thousandths = match ty {
        _ if ty.is_integer() => i128::from(int_arg(args, 0)) * 1_000,
        // Flink 2.3 drops the fraction of a decimal, and keeps that of a double.
        SqlType::Decimal(..) => (super::float_arg(args, 0) as i128).saturating_mul(1_000),
        _ => (super::float_arg(args, 0) * 1_000.0) as i128,
    };
    let ms = i64::try_from(thousandths.div_euclid(10_i128.pow(digits as u32))).ok();
    Ok(ms.filter(|ms| datetime::FOUR_DIGIT_YEARS.contains(ms)).map_or(Value::Null, Value::Int))
}

/// Returns the precision of `TO_TIMESTAMP_LTZ` with a pattern. Only `S` at its end counts.
pub fn pattern_precision(pattern: &str) -> u8 {
    (pattern.len() - pattern.trim_end_matches('S').len()).clamp(3, 9) as u8
}

/// Returns the arguments of a call whose result can be finer than milliseconds in Flink.
pub fn fine_time_arguments(expr: &Expression) -> Option<&[Expression]> {
    let Node::Call(operation, args) = &expr.node else { return None };
    let is_fine = match operation {
        Operation::Cast { .. } => has_fine_type(expr) && args[0].ty.is_text(),
        Operation::Function(function) => {
            matches!(function.name(), "TO_TIMESTAMP" | "TO_TIMESTAMP_LTZ")
                && (has_fine_type(expr)
                    // A float, a pattern or a variable precision can give finer digits than the
                    // type says.
                    || args[0].ty.is_float()
                    || args
                        .get(1)
                        .is_some_and(|second| second.ty.is_text() || second.as_literal().is_none()))
        }
        _ => false,
    };
    is_fine.then_some(&args[..])
}

/// Whether an expression is a timestamp with a precision above milliseconds.
pub fn has_fine_type(expr: &Expression) -> bool {
    matches!(expr.ty, SqlType::Timestamp(4..) | SqlType::TimestampLtz(4..))
}

/// Whether a call cuts off digits of a time that Flink keeps, even beyond the result's type.
pub fn cuts_time(expr: &Expression, row: &[Value]) -> bool {
    let Some(args) = fine_time_arguments(expr) else { return false };
    let value = |index: usize| args.get(index).and_then(|arg| arg.eval(row).ok());
    let (Some(first), Ok(Value::Int(_))) = (value(0), expr.eval(row)) else { return false };
    let is_fine = |text: &str| datetime::fine_times(text).next().is_some();
    match (first, value(1)) {
        (Value::Str(text), Some(Value::Str(pattern))) => {
            // A text that does not fit the pattern is read as a SQL timestamp, with all digits.
            let fits = DatePattern::new(&pattern, PatternUse::Parse)
                .is_ok_and(|pattern| pattern.parse(&text).is_some());
            let is_instant = matches!(expr.ty, SqlType::TimestampLtz(_));
            let mut finer_digits =
                text.bytes().rev().take(usize::from(pattern_precision(&pattern) - 3));
            if fits {
                is_instant && finer_digits.any(|digit| digit != b'0')
            } else {
                is_fine(&text)
            }
        }
        (Value::Str(text), _) => is_fine(&text),
        (number, digits) => {
            let nanos_per_unit =
                10_i128.pow(9 - digits.and_then(|digits| digits.as_int()).unwrap_or(3) as u32);
            let scale = args[0].ty.precision_scale().map_or(0, |(_, scale)| scale);
            let nanos = match number {
                Value::Float(number) => (number * nanos_per_unit as f64) as i128,
                exact => decimal::unpack(&exact) / 10_i128.pow(scale.into()) * nanos_per_unit,
            };
            nanos % 1_000_000 != 0
        }
    }
}
