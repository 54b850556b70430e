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
pub(crate) fn digits(text: &[u8], start: usize) -> Option<(i64, usize)> {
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
    if let SqlType::Decimal(precision, scale) = ty {
        let found = decimal(text, start, precision.into(), scale.into());
        return found.map(|(units, end)| (sign * units, end));
    }
    let max = max_integer(ty)?;
    let (number, end) = digits(text, start)?;
    (number <= max).then_some((sign * number, end))
}

#[inline(always)]
pub(crate) fn max_integer(ty: SqlType) -> Option<i64> {
    match ty {
        SqlType::TinyInt => Some(i8::MAX.into()),
        SqlType::SmallInt => Some(i16::MAX.into()),
        SqlType::Int => Some(i32::MAX.into()),
        SqlType::BigInt => Some(i64::MAX),
        _ => None,
    }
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

/// Reads the timestamps of a column, in which neighbours mostly share their minute.
#[derive(Default)]
pub(crate) struct TimestampScanner {
    /// Text and start of the last minute.
    minute: Option<([u8; 16], i64)>,
}

impl TimestampScanner {
    /// As [`timestamp`], with a space between date and time.
    #[inline(always)]
    pub(crate) fn scan(&mut self, text: &[u8], start: usize) -> Option<(i64, usize)> {
        const LOWEST: u64 = u64::from_le_bytes(*b"0:00.000");
        const ROOM: u64 = repeated(0x7f) - (u64::from_le_bytes(*b"9:59.999") ^ LOWEST);
        let field = text.get(start..)?;
        if let (Some((known, minute)), Some(head)) = (&self.minute, field.first_chunk::<23>())
            && head.first_chunk() == Some(known)
            && let digits = u64::from_le_bytes(*head.last_chunk()?) ^ LOWEST
            && (digits.wrapping_add(ROOM) | digits) & repeated(0x80) == 0
        {
            let pairs = digits.wrapping_mul(10).wrapping_add(digits >> 8).to_le_bytes();
            let hundredths = i64::from(pairs[2]) * 100 + i64::from(pairs[5]);
            return Some((minute + hundredths * 10 + (digits >> 56) as i64, start + 23));
        }
        let (time, end) = timestamp(text, start, b' ')?;
        self.minute = Some((*field.first_chunk()?, time - time.rem_euclid(60_000)));
        Some((time, end))
    }
}
