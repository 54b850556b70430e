//! Exact sums of integers and floats, which do not depend on the order of additions.
//!
//! A sum is a fixed-point number that is wide enough for every float (Kulisch's long accumulator).
//! Only the result is rounded. Equal sums are equal values: an integer while all numbers were
//! integers and it fits, otherwise a list of flags, the position of the lowest digit, and digits.

use alloc::sync::Arc;

use crate::api::value::Value;

/// Bits of a digit.
const BITS: usize = 32;
/// Position of the bit with the value 1. The smallest float is 2^-1074.
const ONE: usize = 1088;
/// Number of digits: enough for 2^64 times the largest float.
const DIGITS: usize = 69;

/// Flags: a float was added; positive infinity was; negative infinity was. Both make NaN.
const FLOAT: i64 = 1;
const INFINITE: i64 = 2;
const NEGATIVE_INFINITE: i64 = 4;
const NAN: i64 = INFINITE | NEGATIVE_INFINITE;

/// Adds a value to a sum. Null changes nothing; anything else that is no number makes it NaN.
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
        && let Some(both) = sum.checked_add(*other)
    {
        *sum = both;
        return;
    }
    let mut exact = Exact::of(sum);
    exact.add(other);
    *sum = exact.value();
}

/// The integer that a sum is, or the float nearest to it.
pub(super) fn result(sum: &Value) -> Value {
    match sum {
        Value::Int(_) => sum.clone(),
        _ => Value::Float(Exact::of(sum).rounded()),
    }
}

struct Exact {
    flags: i64,
    /// The lowest first. They can be negative, and exceed [`BITS`] until they are carried.
    digits: [i64; DIGITS],
}

impl Exact {
    fn of(value: &Value) -> Exact {
        let mut exact = Exact { flags: 0, digits: [0; DIGITS] };
        exact.add(value);
        exact
    }

    fn add(&mut self, value: &Value) {
        match value {
            Value::Null => {}
            Value::Int(number) => self.add_at(*number, ONE),
            Value::Float(number) if number.is_finite() => {
                let bits = number.to_bits();
                let (exponent, fraction) = ((bits >> 52 & 0x7ff) as usize, bits & ((1 << 52) - 1));
                let mantissa = (fraction | u64::from(exponent > 0) << 52) as i64;
                let signed = if number.is_sign_negative() { -mantissa } else { mantissa };
                self.add_at(signed, exponent.max(1) + ONE - 1075);
                self.flags |= FLOAT;
            }
            Value::Float(f64::INFINITY) => self.flags |= INFINITE,
            Value::Float(f64::NEG_INFINITY) => self.flags |= NEGATIVE_INFINITE,
            Value::List(sum) => {
                let mut numbers = sum.iter().filter_map(Value::as_int);
                self.flags |= numbers.next().unwrap_or(NAN);
                let lowest = numbers.next().unwrap_or(0) as usize;
                self.digits.iter_mut().skip(lowest).zip(numbers).for_each(|(own, by)| *own += by);
            }
            _ => self.flags |= NAN,
        }
    }

    /// Adds `number * 2^position`.
    fn add_at(&mut self, number: i64, position: usize) {
        let (at, shifted) = (position / BITS, i128::from(number) << (position % BITS));
        self.digits[at] += i64::from(shifted as u32);
        self.digits[at + 1] += i64::from((shifted >> BITS) as u32);
        self.digits[at + 2] += (shifted >> (2 * BITS)) as i64;
    }

    /// Brings each digit into the range of 2^32 values from `least` on. Returns the last carry.
    fn carry(&mut self, least: i64) -> i64 {
        self.digits.iter_mut().fold(0, |carry, digit| {
            let next = (*digit + carry - least) >> BITS;
            *digit += carry - (next << BITS);
            next
        })
    }

    fn value(mut self) -> Value {
        // With signed digits, negative sums are as short as positive ones.
        self.carry(i32::MIN.into());
        let lowest = self.digits.iter().position(|digit| *digit != 0).unwrap_or(0);
        let end = self.digits.iter().rposition(|digit| *digit != 0).map_or(0, |at| at + 1);
        if self.flags == 0 && end <= ONE / BITS + 3 {
            let digits = self.digits[ONE / BITS..][..3].iter().rev();
            let whole = digits.fold(0, |sum: i128, digit| (sum << BITS) + i128::from(*digit));
            if let Ok(whole) = i64::try_from(whole) {
                return Value::Int(whole);
            }
        }
        let digits = self.digits[lowest..end].iter().copied();
        let all = [self.flags, lowest as i64].into_iter().chain(digits);
        Value::List(Arc::new(all.map(Value::Int).collect()))
    }

    fn rounded(mut self) -> f64 {
        match self.flags & NAN {
            0 => {}
            INFINITE => return f64::INFINITY,
            NEGATIVE_INFINITE => return f64::NEG_INFINITY,
            _ => return f64::NAN,
        }
        let is_negative = self.carry(0) < 0;
        if is_negative {
            self.digits.iter_mut().for_each(|digit| *digit = -*digit);
            self.carry(0);
        }
        let highest = self.digits.iter().rposition(|digit| *digit != 0).unwrap_or(0);
        let (lower, upper) = self.digits[..=highest].split_at(highest.saturating_sub(2));
        let leading = upper.iter().rev().fold(0, |sum: u128, digit| sum << BITS | *digit as u128);
        // Three digits have more bits than a float: the lowest one can stand for all below it.
        let leading = leading | u128::from(lower.iter().any(|digit| *digit != 0));
        let half = ((lower.len() * BITS) as i64 - ONE as i64) / 2;
        let scale = f64::from_bits(((1023 + half) as u64) << 52);
        let magnitude = leading as f64 * scale * scale;
        if is_negative { -magnitude } else { magnitude }
    }
}
