//! Exact sums of integers and floats, which do not depend on the order of additions.
//!
//! A sum is a fixed-point number that is wide enough for every float (Kulisch's long accumulator).
//! Only the result is rounded. The stored form is canonical: an integer if all inputs were integers
//! and the sum fits, otherwise a list of the flags, the position of the lowest digit, and the
//! digits.

use alloc::sync::Arc;

use crate::value::Value;

/// Bits per digit.
const BITS: usize = 32;
/// Position of the bit with the value 1. The smallest float is 2^-1074.
const UNIT_BIT: usize = 1088;
/// Number of digits: enough for 2^64 times the largest float.
const DIGITS: usize = 69;
/// A float is `mantissa * 2^(exponent - EXPONENT_BIAS - FRACTION_BITS)` (IEEE 754).
const FRACTION_BITS: usize = 52;
const EXPONENT_BIAS: usize = 1023;

/// Flag: a float was added. The next two flags record infinities; both together mean NaN.
const FLOAT: i64 = 1;
const INFINITE: i64 = 2;
const NEGATIVE_INFINITE: i64 = 4;
const NAN: i64 = INFINITE | NEGATIVE_INFINITE;

/// Adds a value to a sum. Null changes nothing; any other non-number makes the sum NaN.
#[inline]
pub(super) fn add(sum: &mut Value, item: &Value) {
    match item {
        Value::Null => {}
        Value::List(_) => merge(sum, &Value::Float(f64::NAN)),
        item => merge(sum, item),
    }
}

/// Adds a number, or another sum.
#[inline]
pub(super) fn merge(sum: &mut Value, other: &Value) {
    if let (Value::Int(sum), Value::Int(other)) = (&mut *sum, other)
        && let Some(total) = sum.checked_add(*other)
    {
        *sum = total;
        return;
    }
    let mut exact = ExactSum::from_value(sum);
    exact.add(other);
    *sum = exact.into_value();
}

/// Returns the sum as an integer if it is stored as one, otherwise as the nearest float.
pub(super) fn result(sum: &Value) -> Value {
    match sum {
        Value::Int(_) => sum.clone(),
        _ => Value::Float(ExactSum::from_value(sum).round_to_f64()),
    }
}

/// A sum in unpacked form: flags such as `FLOAT`, and the digits of the fixed-point number.
struct ExactSum {
    flags: i64,
    /// Least significant first. Digits can be negative, and can exceed [`BITS`] bits until carries
    /// are propagated.
    digits: [i64; DIGITS],
}

impl ExactSum {
    fn from_value(value: &Value) -> ExactSum {
        let mut exact = ExactSum { flags: 0, digits: [0; DIGITS] };
        exact.add(value);
        exact
    }

    /// Adds a number, or a sum in its stored form.
    fn add(&mut self, value: &Value) {
        match value {
            Value::Null => {}
            Value::Int(number) => self.add_at(*number, UNIT_BIT),
            Value::Float(number) if number.is_finite() => {
                let bits = number.to_bits();
                let exponent = (bits >> FRACTION_BITS & 0x7ff) as usize;
                let fraction = bits & ((1 << FRACTION_BITS) - 1);
                // Exponent 0 marks a subnormal: no implicit leading 1, and the scale of exponent 1.
                let mantissa = (fraction | u64::from(exponent > 0) << FRACTION_BITS) as i64;
                let signed = if number.is_sign_negative() { -mantissa } else { mantissa };
                self.add_at(signed, exponent.max(1) + UNIT_BIT - EXPONENT_BIAS - FRACTION_BITS);
                self.flags |= FLOAT;
            }
            Value::Float(f64::INFINITY) => self.flags |= INFINITE,
            Value::Float(f64::NEG_INFINITY) => self.flags |= NEGATIVE_INFINITE,
            Value::List(sum) => {
                let mut numbers = sum.iter().filter_map(Value::as_int);
                self.flags |= numbers.next().unwrap_or(NAN);
                let lowest = numbers.next().unwrap_or(0) as usize;
                self.digits
                    .iter_mut()
                    .skip(lowest)
                    .zip(numbers)
                    .for_each(|(digit, addend)| *digit += addend);
            }
            _ => self.flags |= NAN,
        }
    }

    /// Adds `number * 2^position`.
    fn add_at(&mut self, number: i64, position: usize) {
        // The shifted number spans three digits, of which only the highest is signed.
        let (index, shifted) = (position / BITS, i128::from(number) << (position % BITS));
        self.digits[index] += i64::from(shifted as u32);
        self.digits[index + 1] += i64::from((shifted >> BITS) as u32);
        self.digits[index + 2] += (shifted >> (2 * BITS)) as i64;
    }

    /// Propagates carries so that each digit is in `min..min + 2^32`. Returns the last carry.
    fn normalize(&mut self, min: i64) -> i64 {
        self.digits.iter_mut().fold(0, |carry, digit| {
            let next_carry = (*digit + carry - min) >> BITS;
            *digit += carry - (next_carry << BITS);
            next_carry
        })
    }

    /// Returns the canonical stored form.
    fn into_value(mut self) -> Value {
        // With signed digits, negative sums are as short as positive ones.
        self.normalize(i32::MIN.into());
        let lowest = self.digits.iter().position(|digit| *digit != 0).unwrap_or(0);
        let end = self.digits.iter().rposition(|digit| *digit != 0).map_or(0, |index| index + 1);
        // An `i64` spans at most three signed digits.
        if self.flags == 0 && end <= UNIT_BIT / BITS + 3 {
            let digits = self.digits[UNIT_BIT / BITS..][..3].iter().rev();
            let whole = digits.fold(0, |sum: i128, digit| (sum << BITS) + i128::from(*digit));
            if let Ok(whole) = i64::try_from(whole) {
                return Value::Int(whole);
            }
        }
        let digits = self.digits[lowest..end].iter().copied();
        let encoded = [self.flags, lowest as i64].into_iter().chain(digits);
        Value::List(Arc::new(encoded.map(Value::Int).collect()))
    }

    /// Returns the float nearest to the sum.
    fn round_to_f64(mut self) -> f64 {
        match self.flags & NAN {
            0 => {}
            INFINITE => return f64::INFINITY,
            NEGATIVE_INFINITE => return f64::NEG_INFINITY,
            _ => return f64::NAN,
        }
        let is_negative = self.normalize(0) < 0;
        if is_negative {
            self.digits.iter_mut().for_each(|digit| *digit = -*digit);
            self.normalize(0);
        }
        let highest = self.digits.iter().rposition(|digit| *digit != 0).unwrap_or(0);
        let (lower, upper) = self.digits[..=highest].split_at(highest.saturating_sub(2));
        let leading = upper.iter().rev().fold(0, |sum: u128, digit| sum << BITS | *digit as u128);
        // Three digits have more bits than a float, so the lowest bit can act as a sticky bit for
        // all lower digits.
        let leading = leading | u128::from(lower.iter().any(|digit| *digit != 0));
        // The power of two that scales `leading` may not fit a float, but its square root does.
        let half_exponent = ((lower.len() * BITS) as i64 - UNIT_BIT as i64) / 2;
        let sqrt_scale =
            f64::from_bits(((EXPONENT_BIAS as i64 + half_exponent) as u64) << FRACTION_BITS);
        let magnitude = leading as f64 * sqrt_scale * sqrt_scale;
        if is_negative { -magnitude } else { magnitude }
    }
}
