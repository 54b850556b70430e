//! Binds literals.

use stormglass_api::value::Value;
use stormglass_sql_functions::datetime::{DAY, Unit, fine_times};
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_functions::scalar::text::from_hex;
use stormglass_sql_functions::types::{MAX_PRECISION, SqlType};
use stormglass_sql_functions::{cast, decimal};
use stormglass_sql_syntax::{Ident, SqlResult, TextRange, error_at, fail_at, or_use_flink};

use super::UNITS_HELP;

/// Maximum length of an interval in years, as in Flink.
const MAX_YEARS: i64 = 10_000;

/// Binds a literal that names its type, such as `DATE '2026-01-31'` or `X'ff'`.
pub(super) fn typed_literal(
    ty: SqlType,
    text: &str,
    location: &TextRange,
) -> SqlResult<Expression> {
    if ty.is_timestamp() && fine_times(text).next().is_some() {
        return refuse_fine_time(location);
    }
    let (value, help) = match ty {
        SqlType::Bytes => {
            let bytes = from_hex(text).map(|bytes| Value::Bytes(bytes.into()));
            (bytes, "write two hexadecimal digits per byte")
        }
        _ => (cast::parse(text, ty), "write 2026-01-31, 12:30:00 or 2026-01-31 12:30:00"),
    };
    let value =
        value.ok_or_else(|| error_at(location, format!("'{text}' is not a valid {ty}"), help))?;
    Ok(Expression::literal(value, ty))
}

pub(super) fn refuse_fine_time(location: &TextRange) -> SqlResult<Expression> {
    let message = "a time that is finer than milliseconds is not supported";
    fail_at(location, message, or_use_flink("keep at most three fractional digits"))
}

/// Binds a numeric literal with the narrowest type that holds it.
pub(super) fn number_literal(text: &str, location: &TextRange) -> SqlResult<Expression> {
    let invalid = |help: &str| fail_at(location, format!("`{text}` is not a number"), help);
    if text.contains(['e', 'E']) {
        return match text.parse::<f64>() {
            Ok(number) if number.is_finite() => Ok(Expression::literal(number, SqlType::Double)),
            _ => invalid("a DOUBLE has one point, and is at most 1.7e308"),
        };
    }
    // A leading zero counts as a digit.
    let digits = text.bytes().filter(u8::is_ascii_digit).count();
    let Some((units, scale)) = decimal::parse(text).filter(|_| digits <= MAX_PRECISION.into())
    else {
        return invalid("a number has at most 38 digits and one point");
    };
    let ty = match (i32::try_from(units), i64::try_from(units)) {
        (Ok(_), _) if scale == 0 => SqlType::Int,
        (_, Ok(_)) if scale == 0 => SqlType::BigInt,
        _ => SqlType::Decimal(digits as u8, scale),
    };
    Ok(Expression::literal(decimal::pack(units), ty))
}

/// Binds `INTERVAL 'text' unit`, where `name` is the unit. The value is in milliseconds, or in
/// months for a unit without a fixed length.
pub(super) fn interval_literal(
    text: &str,
    name: &Ident,
    location: &TextRange,
) -> SqlResult<Expression> {
    let Some((units, scale)) = decimal::parse(text) else {
        let help = "write a number and a unit, such as INTERVAL '10' SECOND";
        return fail_at(location, format!("'{text}' is not a number"), help);
    };
    // Milliseconds and units above a year are rejected. A unit that is not counted in months has
    // `None`, which is less than `Some(12)`.
    let is_allowed = |unit: &Unit| *unit != Unit::Millisecond && unit.months() <= Some(12);
    let Some(unit) = Unit::parse(&name.name).filter(is_allowed) else {
        return fail_at(&name.location, format!("`{}` is not a time unit", name.name), UNITS_HELP);
    };
    let (length, ty, max, smallest) = match (unit.length(), unit.months()) {
        (Some(length), _) => (length, SqlType::Interval, MAX_YEARS * 366 * DAY, "milliseconds"),
        (None, months) => (months.unwrap_or(1), SqlType::Months, MAX_YEARS * 12, "months"),
    };
    // The number is `units / 10^scale`. Multiply before dividing, so that a fraction stays exact.
    let divisor = decimal::pow10(scale).unwrap_or(i128::MAX);
    let scaled = units.checked_mul(length.into());
    let Some(scaled) = scaled.filter(|scaled| (scaled / divisor).unsigned_abs() <= max as u128)
    else {
        let message = format!("the interval of {text} {} is too long", name.name);
        return fail_at(location, message, format!("write at most {MAX_YEARS} years"));
    };
    if scaled % divisor != 0 {
        let message = format!("{text} {} is not a whole number of {smallest}", name.name);
        return fail_at(location, message, "write fewer digits after the point");
    }
    Ok(Expression::literal((scaled / divisor) as i64, ty))
}
