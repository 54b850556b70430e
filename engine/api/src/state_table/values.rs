//! Serialization of the lists of values that make up keys and rows.

use alloc::vec::Vec;

use crate::value::Value;

/// Appends a row: the number of values as `u16`, then each one.
#[inline(always)]
pub fn encode_values(values: &[Value], out: &mut Vec<u8>) {
    out.extend_from_slice(&(values.len() as u16).to_le_bytes());
    for value in values {
        value.encode(out);
    }
}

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
