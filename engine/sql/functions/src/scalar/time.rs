//! Functions that convert between texts, local times and instants.

use std::sync::Arc;

use stormglass_api::value::Value;

use super::{
    Argument, CompiledFn, ScalarFunction, TEXT_TO_TEXT, TIME_TO_INT, int_arg, milliseconds, strict,
    string_arg, texts_then_ints, with_pattern,
};
use crate::datetime::pattern::{DatePattern, PatternUse};
use crate::datetime::zone::Zone;
use crate::datetime::{self, Unit};
use crate::types::SqlType;

pub const DEFAULT_PATTERN: &str = "yyyy-MM-dd HH:mm:ss";

fn zone_arg(args: &[Argument], at: usize) -> Result<Zone, String> {
    let name = string_arg(args, at);
    let help = "write a name such as 'Europe/Berlin', or an offset such as 'GMT+08:00'";
    Zone::find(name).ok_or_else(|| format!("'{name}' is no time zone: {help}"))
}

/// Compiles a function that parses a text. An offset in the text is subtracted; without one, the
/// zone in the optional third argument is.
fn parser(pattern: Option<&str>, usage: PatternUse) -> Result<CompiledFn, String> {
    let pattern = DatePattern::new(pattern.unwrap_or(DEFAULT_PATTERN), usage)?;
    Ok(Arc::new(move |args| {
        let text = string_arg(args, 0);
        let zone = args.get(2).map(|_| zone_arg(args, 2)).transpose()?;
        let as_sql = || datetime::parse_timestamp(text).filter(|_| usage == PatternUse::Parse);
        Ok(match pattern.parse_with_offset(text).or_else(|| Some((as_sql()?, None))) {
            Some((local, Some(offset))) => (local - offset).into(),
            Some((local, None)) => zone.map_or(local, |zone| zone.to_instant(local)).into(),
            None => Value::Null,
        })
    }))
}

/// `TO_TIMESTAMP_LTZ` of a text. The binder applies the zone of the session.
pub const PARSE_INSTANT: ScalarFunction = with_pattern(
    "TO_TIMESTAMP_LTZ",
    (1, 3),
    |t| texts_then_ints(3, t).then_some(SqlType::Timestamp(3)),
    |pattern| parser(pattern, PatternUse::Parse),
);

/// The parsing of `UNIX_TIMESTAMP`. The binder applies the zone of the session.
pub const PARSE_INSTANT_LENIENTLY: ScalarFunction = with_pattern(
    "UNIX_TIMESTAMP",
    (1, 2),
    |t| texts_then_ints(2, t).then_some(SqlType::Timestamp(3)),
    |pattern| parser(pattern, PatternUse::ParseLeniently),
);

pub(super) const FUNCTIONS: &[ScalarFunction] = &[
    with_pattern("CONVERT_TZ", (3, 3), TEXT_TO_TEXT, |_| {
        let pattern = DatePattern::new(DEFAULT_PATTERN, PatternUse::ParseLeniently)?;
        Ok(Arc::new(move |a| {
            let (from, to) = (zone_arg(a, 1)?, zone_arg(a, 2)?);
            // Unlike a cast, it takes the later of two instants with the same local time.
            let instant = |at| from.to_instant(at).max(from.last_instant(at));
            let local = pattern.parse(string_arg(a, 0)).map(|at| to.to_local(instant(at)));
            Ok(local.map_or(Value::Null, |local| pattern.format(local).into()))
        }))
    }),
    strict("EPOCH", (1, 1), TIME_TO_INT, |a, _| Ok(milliseconds(a).div_euclid(1_000).into())),
    strict("MILLISECOND", (1, 1), TIME_TO_INT, |a, _| Ok(milliseconds(a).rem_euclid(1_000).into())),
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
