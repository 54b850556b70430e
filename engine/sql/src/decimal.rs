//! `DECIMAL` values, represented as unscaled integers that count units of the last digit.
//!
//! A value is stored as an integer if it fits into 64 bits, else as 16 bytes, so equal numbers of
//! one type have the same representation.

use std::sync::Arc;

use stormglass_engine::api::value::Value;

/// Encodes an unscaled number as a value.
pub(crate) fn pack(units: i128) -> Value {
    match i64::try_from(units) {
        Ok(units) => Value::Int(units),
        Err(_) => Value::Bytes(Arc::from(units.to_be_bytes())),
    }
}

/// Decodes the unscaled number in a value.
pub(crate) fn unpack(value: &Value) -> i128 {
    match value {
        Value::Int(units) => i128::from(*units),
        Value::Bytes(bytes) => bytes.first_chunk().map_or(0, |bytes| i128::from_be_bytes(*bytes)),
        _ => 0,
    }
}

/// Whether a number has at most this many digits.
pub(crate) fn fits(units: i128, digits: u8) -> bool {
    pow10(digits).is_some_and(|limit| units.unsigned_abs() < limit.unsigned_abs())
}

/// Returns a power of ten, or `None` on overflow.
pub(crate) fn pow10(exponent: u8) -> Option<i128> {
    10_i128.checked_pow(exponent.into())
}

/// Changes the scale of a number, rounding half up. Returns `None` on overflow.
pub(crate) fn rescale(units: i128, from: u8, to: u8) -> Option<i128> {
    if to >= from {
        return units.checked_mul(pow10(to - from)?);
    }
    let Some(unit) = pow10(from - to) else { return Some(0) };
    let (quotient, remainder) = (units / unit, units % unit);
    let up = remainder.unsigned_abs() * 2 >= unit.unsigned_abs();
    Some(quotient + if up { units.signum() } else { 0 })
}

/// Computes `a * 10^digits / b`, rounding half up. Returns `None` on overflow.
pub(crate) fn divide(a: i128, b: i128, digits: u8) -> Option<i128> {
    let negative = (a < 0) != (b < 0);
    let (a, b) = (a.unsigned_abs(), b.unsigned_abs());
    let (mut quotient, mut remainder) = (a / b, a % b);
    for _ in 0..digits {
        remainder = remainder.checked_mul(10)?;
        quotient = quotient.checked_mul(10)?.checked_add(remainder / b)?;
        remainder %= b;
    }
    if remainder.checked_mul(2)? >= b {
        quotient += 1;
    }
    let quotient = i128::try_from(quotient).ok()?;
    Some(if negative { -quotient } else { quotient })
}

/// Formats a number in plain decimal notation.
pub(crate) fn to_text(units: i128, scale: u8) -> String {
    let digits = format!("{:0width$}", units.unsigned_abs(), width = usize::from(scale) + 1);
    let (whole, fraction) = digits.split_at(digits.len() - usize::from(scale));
    let sign = if units < 0 { "-" } else { "" };
    let point = if scale == 0 { "" } else { "." };
    format!("{sign}{whole}{point}{fraction}")
}

/// Parses a number with an optional exponent into its unscaled value and scale.
pub(crate) fn parse(text: &str) -> Option<(i128, u8)> {
    let (number, exponent) = match text.split_once(['e', 'E']) {
        Some((number, exponent)) => (number, exponent.parse::<i32>().ok()?),
        None => (text, 0),
    };
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits = whole.trim_start_matches(['+', '-']);
    let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let signs = whole.len() - digits.len();
    if signs > 1 || digits.len() + fraction.len() == 0 || !is_number(digits) || !is_number(fraction)
    {
        return None;
    }
    let units: i128 = format!("{digits}{fraction}").parse().ok()?;
    let units = if whole.starts_with('-') { -units } else { units };
    let scale = i32::try_from(fraction.len()).ok()?.checked_sub(exponent)?;
    match u8::try_from(scale) {
        Ok(scale) => Some((units, scale)),
        Err(_) => Some((units.checked_mul(pow10(u8::try_from(scale.checked_neg()?).ok()?)?)?, 0)),
    }
}
