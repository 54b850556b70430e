//! Serialization of the lists of values that make up keys and rows.

use alloc::vec::Vec;

use stormglass_sim::hash::checksum;
use stormglass_sim::payload::Payload;

use crate::value::{Value, append_encoded, encode_at, skip_encoded};

/// Wraps the encoding of a key group or delta together with its fingerprint: the sum of the row
/// checksums or, if the bytes are not just complete rows, one checksum over all of them.
pub(super) fn group_payload(bytes: Vec<u8>) -> Payload {
    match sum_of_rows(&bytes) {
        Some(sum) => Payload::with_fingerprint(bytes, sum),
        None => Payload::new(bytes),
    }
}

/// Returns the sum of the row checksums if the bytes are a non-zero count followed by exactly that
/// many rows.
fn sum_of_rows(bytes: &[u8]) -> Option<u64> {
    let (keys, rows) = bytes.split_first_chunk::<4>()?;
    let (count, sum) = count_and_sum(rows)?;
    (count > 0 && count == u32::from_le_bytes(*keys)).then_some(sum)
}

/// Returns the number of rows and the sum of their checksums, if the bytes are whole rows.
pub(super) fn count_and_sum(mut rest: &[u8]) -> Option<(u32, u64)> {
    let (mut rows, mut sum) = (0, 0_u64);
    while !rest.is_empty() {
        rows += 1;
        let row = rest;
        // Skip two lists of values: the key, and its cells.
        for _ in 0..2 {
            let (count, values) = rest.split_first_chunk::<2>()?;
            rest = values;
            skip_encoded(&mut rest, u16::from_le_bytes(*count).into())?;
        }
        sum = sum.wrapping_add(checksum(&row[..row.len() - rest.len()]));
    }
    Some((rows, sum))
}

/// Appends a row: the number of values as `u16`, then each one.
#[inline(always)]
pub fn encode_values(values: &[Value], out: &mut Vec<u8>) {
    append_encoded((values.len() as u16).to_le_bytes(), values, out);
}

/// Like [`encode_values`], but writes at `start` and returns the end, as [`encode_at`] does.
#[inline(always)]
pub(super) fn encode_values_at(values: &[Value], buffer: &mut Vec<u8>, start: usize) -> usize {
    encode_at((values.len() as u16).to_le_bytes(), values, buffer, start)
}

/// Decodes a row from the front of `bytes` and advances past it. Returns `None` if it is malformed.
pub fn decode_values(bytes: &mut &[u8]) -> Option<Vec<Value>> {
    let mut values = Vec::new();
    decode_onto(&mut values, bytes)?;
    Some(values)
}

/// Decodes a row onto the end of `values`, and returns its number of values.
#[inline(always)]
pub(super) fn decode_onto(values: &mut Vec<Value>, bytes: &mut &[u8]) -> Option<usize> {
    let (count, rest) = bytes.split_first_chunk::<2>()?;
    *bytes = rest;
    let count = usize::from(u16::from_le_bytes(*count));
    for _ in 0..count {
        Value::decode_with(bytes, |value| values.push(value))?;
    }
    Some(count)
}
