//! Values of `DECIMAL`: an integer that counts units of the last digit.
//!
//! It is stored as an integer if it fits into 64 bits, else as 16 bytes, so that equal numbers of
//! one type are equal values.

use std::sync::Arc;

use stormglass_engine::api::value::Value;

/// The value of a number of units.
pub(crate) fn pack(units: i128) -> Value {
    match i64::try_from(units) {
        Ok(units) => Value::Int(units),
        Err(_) => Value::Bytes(Arc::from(units.to_be_bytes())),
    }
}

/// The number of units of a value.
pub(crate) fn unpack(value: &Value) -> i128 {
    match value {
        Value::Int(units) => i128::from(*units),
        Value::Bytes(bytes) => bytes.first_chunk().map_or(0, |bytes| i128::from_be_bytes(*bytes)),
        _ => 0,
    }
}

/// Whether a number has at most this many digits.
pub(crate) fn fits(units: i128, digits: u8) -> bool {
    power(digits).is_some_and(|limit| units.unsigned_abs() < limit.unsigned_abs())
}

/// The power of ten, if it fits.
pub(crate) fn power(of: u8) -> Option<i128> {
    10_i128.checked_pow(of.into())
}

/// The same number with another scale, rounded half up.
pub(crate) fn rescale(units: i128, from: u8, to: u8) -> Option<i128> {
    if to >= from {
        return units.checked_mul(power(to - from)?);
    }
    let Some(unit) = power(from - to) else { return Some(0) };
    let (quotient, rest) = (units / unit, units % unit);
    let up = rest.unsigned_abs() * 2 >= unit.unsigned_abs();
    Some(quotient + if up { units.signum() } else { 0 })
}

/// The quotient with this many digits more than the difference of the scales, rounded half up.
/// None if it does not fit.
pub(crate) fn divide(a: i128, b: i128, digits: u8) -> Option<i128> {
    let negative = (a < 0) != (b < 0);
    let (a, b) = (a.unsigned_abs(), b.unsigned_abs());
    let (mut quotient, mut rest) = (a / b, a % b);
    for _ in 0..digits {
        rest = rest.checked_mul(10)?;
        quotient = quotient.checked_mul(10)?.checked_add(rest / b)?;
        rest %= b;
    }
    if rest.checked_mul(2)? >= b {
        quotient += 1;
    }
    let quotient = i128::try_from(quotient).ok()?;
    Some(if negative { -quotient } else { quotient })
}

/// As people write it.
pub(crate) fn text(units: i128, scale: u8) -> String {
    let digits = format!("{:0width$}", units.unsigned_abs(), width = usize::from(scale) + 1);
    let (whole, rest) = digits.split_at(digits.len() - usize::from(scale));
    let sign = if units < 0 { "-" } else { "" };
    let point = if scale == 0 { "" } else { "." };
    format!("{sign}{whole}{point}{rest}")
}

/// Reads a number, with or without an exponent: its units and its scale.
pub(crate) fn parse(text: &str) -> Option<(i128, u8)> {
    let (number, exponent) = match text.split_once(['e', 'E']) {
        Some((number, exponent)) => (number, exponent.parse::<i32>().ok()?),
        None => (text, 0),
    };
    let (whole, rest) = number.split_once('.').unwrap_or((number, ""));
    let digits = whole.trim_start_matches(['+', '-']);
    let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let signs = whole.len() - digits.len();
    if signs > 1 || digits.len() + rest.len() == 0 || !is_number(digits) || !is_number(rest) {
        return None;
    }
    let units: i128 = format!("{digits}{rest}").parse().ok()?;
    let units = if whole.starts_with('-') { -units } else { units };
    let scale = i32::try_from(rest.len()).ok()?.checked_sub(exponent)?;
    match u8::try_from(scale) {
        Ok(scale) => Some((units, scale)),
        Err(_) => Some((units.checked_mul(power(u8::try_from(scale.checked_neg()?).ok()?)?)?, 0)),
    }
}
