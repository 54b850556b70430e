//! Reads fields in their usual form straight from the text of a record, in one pass.
//!
//! The libraries first find a field and then convert it. They still read all other forms.

use stormglass_api::component::text_words::{below, equal, first, repeated, word_at};
use stormglass_sql_functions::datetime;
use stormglass_sql_functions::types::SqlType;

/// Number of digits that always fit into an `i64`.
const MAX_DIGITS: usize = 18;

/// Returns the position of the first `delimiter`, quote or control character from `start` on, or
/// the end of the text.
#[inline(always)]
pub(crate) fn plain_end(text: &[u8], mut start: usize, delimiter: u8) -> usize {
    loop {
        let word = word_at(text, start);
        match equal(word, delimiter) | equal(word, b'"') | below(word, b' ') {
            0 => start += 8,
            marks => return start + first(marks),
        }
    }
}

/// Reads 1 to [`MAX_DIGITS`] digits. Returns their value and end.
#[inline(always)]
fn digits(text: &[u8], start: usize) -> Option<(i64, usize)> {
    let word = word_at(text, start) ^ repeated(b'0');
    let length = first(below(word, 10) ^ repeated(0x80));
    // Pads with leading zeros, and joins neighbours to numbers of two, four and eight digits.
    let word = word.checked_shl(64 - 8 * length as u32)?;
    let word = (word.wrapping_mul(10 << 8 | 1) >> 8) & 0x00ff_00ff_00ff_00ff;
    let word = (word.wrapping_mul(100 << 16 | 1) >> 16) & 0x0000_ffff_0000_ffff;
    let (mut number, mut end) =
        ((word.wrapping_mul(10_000 << 32 | 1) >> 32) as i64, start + length);
    while length == 8
        && let Some(byte @ b'0'..=b'9') = text.get(end)
    {
        if end - start == MAX_DIGITS {
            return None;
        }
        (number, end) = (number * 10 + i64::from(byte - b'0'), end + 1);
    }
    Some((number, end))
}

/// Reads an integer, or a decimal that needs no rounding. Returns its unscaled value and its end.
#[inline(always)]
pub(crate) fn number(text: &[u8], start: usize, ty: SqlType) -> Option<(i64, usize)> {
    let (sign, start) = if text.get(start) == Some(&b'-') { (-1, start + 1) } else { (1, start) };
    let max = match ty {
        SqlType::TinyInt => i8::MAX.into(),
        SqlType::SmallInt => i16::MAX.into(),
        SqlType::Int => i32::MAX.into(),
        SqlType::BigInt => i64::MAX,
        SqlType::Decimal(precision, scale) => {
            let found = decimal(text, start, precision.into(), scale.into());
            return found.map(|(units, end)| (sign * units, end));
        }
        _ => return None,
    };
    let (number, end) = digits(text, start)?;
    (number <= max).then_some((sign * number, end))
}

fn decimal(text: &[u8], start: usize, precision: usize, scale: usize) -> Option<(i64, usize)> {
    let (whole, point) = digits(text, start)?;
    if point - start + scale > precision.min(MAX_DIGITS) {
        return None;
    }
    let units = whole * 10_i64.pow(scale as u32);
    if text.get(point) != Some(&b'.') {
        return Some((units, point));
    }
    let (fraction, end) = digits(text, point + 1)?;
    Some((units + fraction * 10_i64.pow(scale.checked_sub(end - point - 1)? as u32), end))
}

/// Reads a timestamp with this letter between date and time. Returns its value and its end.
#[inline(always)]
pub(crate) fn timestamp(text: &[u8], start: usize, separator: u8) -> Option<(i64, usize)> {
    let (time, length) = datetime::scan_timestamp(text.get(start..)?, separator)?;
    Some((time, start + length))
}
