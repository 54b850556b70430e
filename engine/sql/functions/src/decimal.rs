//! `DECIMAL` values, represented as unscaled integers that count units of the last digit.
//!
//! A value is stored as an integer if it fits into 64 bits, else as 16 bytes, so equal numbers of
//! one type have the same representation. Intermediate results have 256 bits. Only the operands of
//! a comparison can need all of them, and are then stored as 32 bytes.

use std::sync::Arc;

use ethnum::{I256, U256};
use stormglass_api::value::Value;

/// Encodes an unscaled number as a value.
pub fn pack(units: i128) -> Value {
    match i64::try_from(units) {
        Ok(units) => Value::Int(units),
        Err(_) => Value::Bytes(Arc::from(units.to_be_bytes())),
    }
}

/// Decodes the unscaled number in a value.
pub fn unpack(value: &Value) -> i128 {
    match value {
        Value::Int(units) => i128::from(*units),
        Value::Bytes(bytes) => bytes.first_chunk().map_or(0, |bytes| i128::from_be_bytes(*bytes)),
        _ => 0,
    }
}

/// Like [`pack`], for a number of any size.
pub(crate) fn pack_wide(units: I256) -> Value {
    i128::try_from(units).map_or_else(|_| Value::Bytes(Arc::from(units.to_be_bytes())), pack)
}

/// Like [`unpack`], for a number of any size.
pub(crate) fn unpack_wide(value: &Value) -> I256 {
    match value {
        Value::Bytes(bytes) if let Some(bytes) = bytes.first_chunk() => I256::from_be_bytes(*bytes),
        _ => unpack(value).into(),
    }
}

/// Maximum number of digits of an intermediate result.
const WIDE_PRECISION: u32 = 76;

/// Whether an unscaled number has at most this many digits.
pub fn fits(units: I256, digits: u8) -> bool {
    pow10_wide(digits.into()).is_some_and(|limit| units.abs() < limit)
}

fn pow10_wide(exponent: u32) -> Option<I256> {
    match u8::try_from(exponent).ok().and_then(pow10) {
        Some(power) => Some(power.into()),
        None => (exponent <= WIDE_PRECISION).then(|| I256::new(10).pow(exponent)),
    }
}

/// Returns a power of ten, or `None` on overflow.
#[inline]
pub fn pow10(exponent: u8) -> Option<i128> {
    const POWERS: [i128; 39] = {
        let (mut powers, mut at) = ([1; 39], 1);
        while at < powers.len() {
            powers[at] = 10 * powers[at - 1];
            at += 1;
        }
        powers
    };
    POWERS.get(usize::from(exponent)).copied()
}

/// Changes the scale of a number, rounding half up. Returns `None` on overflow.
pub fn rescale(units: I256, from: i32, to: i32) -> Option<I256> {
    if from == to || units == 0 {
        return Some(units);
    }
    let unit = pow10_wide(from.abs_diff(to));
    if to > from {
        return units.checked_mul(unit?);
    }
    Some(unit.map_or(I256::ZERO, |unit| (units + unit / 2 * units.signum()) / unit))
}

/// Divides by a number other than 0, and returns the quotient with its scale. As in Flink's
/// `DecimalDataUtils.divide`, it is rounded half up to 38 significant digits.
pub fn divide(a: i128, b: i128) -> (I256, i32) {
    let digits = |units: i128| units.unsigned_abs().checked_ilog10().unwrap_or(0);
    // The dividend has at most 77 digits, and the quotient 39 or 40.
    let shift = 39 + digits(b) - digits(a);
    let dividend = U256::new(a.unsigned_abs()) * U256::new(10).pow(shift);
    let quotient = (dividend / b.unsigned_abs()).as_i256() * (a.signum() * b.signum());
    let excess = if fits(quotient, 39) { 1 } else { 2 };
    (rescale(quotient, excess, 0).unwrap_or_default(), shift as i32 - excess)
}

/// Formats a number in plain decimal notation.
pub fn to_text(units: i128, scale: u8) -> String {
    let digits = format!("{:0width$}", units.unsigned_abs(), width = usize::from(scale) + 1);
    let (whole, fraction) = digits.split_at(digits.len() - usize::from(scale));
    let sign = if units < 0 { "-" } else { "" };
    let point = if scale == 0 { "" } else { "." };
    format!("{sign}{whole}{point}{fraction}")
}

/// As [`to_text`], without an allocation. Returns `None` if the text could be too long for that.
pub(crate) fn write_short_text(units: i64, scale: u8, value: &mut Value) -> Option<()> {
    // Write the digits from the right. The buffer is filled with `-`, so a negative number only
    // needs to start one byte earlier.
    let mut text = [b'-'; 23];
    let point = text.len().checked_sub(1 + usize::from(scale)).filter(|point| *point >= 2)?;
    let (mut rest, mut start) = (units.unsigned_abs(), text.len());
    while rest > 0 || start >= point {
        start -= 1;
        (text[start], rest) =
            if start == point { (b'.', rest) } else { (b'0' + (rest % 10) as u8, rest / 10) };
    }
    let shown = start - usize::from(units < 0)..text.len() - usize::from(scale == 0);
    str::from_utf8(&text[shown]).ok().map(|text| value.set_text(text))
}

/// Formats a number like Java's `BigDecimal.toString()`, which writes some with an exponent.
pub fn to_java_text(units: i128, scale: i32) -> String {
    let digits = units.unsigned_abs().checked_ilog10().unwrap_or(0);
    let exponent = i64::from(digits) - i64::from(scale);
    match scale >= 0 && exponent >= -6 {
        true => to_text(units, scale as u8),
        false => format!("{}E{exponent:+}", to_text(units, digits as u8)),
    }
}

/// Like `parse_wide`, for a number that fits into 128 bits.
pub fn parse(text: &str) -> Option<(i128, u8)> {
    let (units, scale) = parse_wide(text)?;
    let units = rescale(units, scale, scale.max(0))?;
    Some((units.try_into().ok()?, scale.max(0).try_into().ok()?))
}

/// Parses a number with an optional exponent into its unscaled value and scale. Digits beyond
/// [`WIDE_PRECISION`] are dropped.
pub(crate) fn parse_wide(text: &str) -> Option<(I256, i32)> {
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
    let mut significant = digits.bytes().chain(fraction.bytes()).skip_while(|digit| *digit == b'0');
    let leading = significant.by_ref().take(WIDE_PRECISION as usize);
    let units = leading.fold(I256::ZERO, |units, digit| units * 10 + i128::from(digit - b'0'));
    let scale = i32::try_from(fraction.len() as i64 - significant.count() as i64).ok()?;
    Some((if whole.starts_with('-') { -units } else { units }, scale.checked_sub(exponent)?))
}
