//! Functions that convert between texts, local times and instants.

use std::sync::Arc;

use stormglass_api::value::Value;

pub use super::DEFAULT_PATTERN;
use super::{
    Argument, CompiledFn, ScalarFunction, TEXT_TO_TEXT, TIME_TO_INT, UNIX_TIMESTAMP, extract_field,
    int_arg, milliseconds, strict, string_arg, texts_then_ints, with_pattern,
};
use crate::datetime::pattern::{DatePattern, PatternUse};
use crate::datetime::zone::Zone;
use crate::datetime::{self, Unit};
use crate::types::SqlType;

/// Compiles a function that parses a text. An offset in the text is subtracted; without one, the
/// zone in the optional third argument is.
fn parser(pattern: Option<&str>, usage: PatternUse) -> Result<CompiledFn, String> {
    let Some(pattern) = pattern else {
        return Ok(Arc::new(|args| {
            let text = string_arg(args, 0);
            let instant = datetime::parse_loose_timestamp(text, false);
            instant.map(Value::Int).ok_or_else(|| format!("'{text}' is no timestamp"))
        }));
    };
    let pattern = DatePattern::new(pattern, usage)?;
    Ok(Arc::new(move |args| {
        let (text, is_strict) = (string_arg(args, 0), usage == PatternUse::Parse);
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
        let instant = int_arg(a, 0).saturating_mul(1_000);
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
    strict("MILLISECOND", (1, 1), TIME_TO_INT, |a, _| extract_field(a, Unit::Millisecond)),
    strict("MICROSECOND", (1, 1), TIME_TO_INT, |a, _| {
        Ok((Unit::Millisecond.extract(milliseconds(a)) * 1_000).into())
    }),
    strict("NANOSECOND", (1, 1), TIME_TO_INT, |a, _| {
        Ok((Unit::Millisecond.extract(milliseconds(a)) * 1_000_000).into())
    }),
    strict("DECADE", (1, 1), TIME_TO_INT, |a, _| extract_field(a, Unit::Decade)),
    strict("CENTURY", (1, 1), TIME_TO_INT, |a, _| extract_field(a, Unit::Century)),
    strict("MILLENNIUM", (1, 1), TIME_TO_INT, |a, _| extract_field(a, Unit::Millennium)),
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
