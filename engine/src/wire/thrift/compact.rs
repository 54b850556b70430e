//! The compact protocol, which encodes integers as varints of seven bits per byte.

use alloc::vec::Vec;

use super::{
    Binary, Bool, Double, I8, I16, I32, I64, List, Map, Set, Struct, ThriftField, ThriftMessage,
    ThriftMessageKind, ThriftProtocol, ThriftType, Uuid, integer_type, take, take_array,
};

#[derive(Clone, Copy, Debug)]
pub enum CompactProtocol {}

/// The first byte of a message.
const MAGIC: u8 = 0x82;
/// Stored in the low five bits of the second byte of a message.
const VERSION: u8 = 1;
/// Type codes of a boolean field, which also encode its value.
const TRUE: u8 = 1;
const FALSE: u8 = 2;
/// Continuation bit of each byte of a varint.
const CONTINUATION: u64 = 0x8080_8080_8080_8080;

const fn code(ty: ThriftType) -> u8 {
    match ty {
        Bool => TRUE,
        I8 => 3,
        I16 => 4,
        I32 => 5,
        I64 => 6,
        Double => 7,
        Binary => 8,
        List => 9,
        Set => 10,
        Map => 11,
        Struct => 12,
        Uuid => 13,
    }
}

#[inline]
const fn type_of(code: u8) -> Option<ThriftType> {
    Some(match code {
        TRUE | FALSE => Bool,
        3 => I8,
        4 => I16,
        5 => I32,
        6 => I64,
        7 => Double,
        8 => Binary,
        9 => List,
        10 => Set,
        11 => Map,
        12 => Struct,
        13 => Uuid,
        _ => return None,
    })
}

/// Encodes a number below 2^56 as a little-endian varint in one word, and returns it with its
/// length in bytes.
#[inline]
const fn varint_word(n: u64) -> (u64, usize) {
    // Spreads the groups of seven bits over the bytes of a word, half by half.
    let halves = n & 0x0fff_ffff | (n & 0x00ff_ffff_f000_0000) << 4;
    let quarters = halves & 0x0000_3fff_0000_3fff | (halves & 0x0fff_c000_0fff_c000) << 2;
    let word = quarters & 0x007f_007f_007f_007f | (quarters & 0x3f80_3f80_3f80_3f80) << 1;
    let len = 8 - (word | 1).leading_zeros() as usize / 8;
    (word | CONTINUATION & ((1 << (8 * (len - 1))) - 1), len)
}

/// Appends the low `len` bytes of a word. Copying a fixed size and truncating is faster than a copy
/// of variable size.
#[inline]
fn append(word: u128, len: usize, to: &mut Vec<u8>) {
    let end = to.len() + len;
    to.extend_from_slice(&word.to_le_bytes());
    to.truncate(end);
}

/// Maps signed numbers near 0 to small unsigned numbers.
#[inline]
const fn zigzag(value: i64) -> u64 {
    (value << 1 ^ value >> 63) as u64
}

#[inline]
fn write_varint(n: u64, to: &mut Vec<u8>) {
    match n {
        0..0x80 => to.push(n as u8),
        _ if n >> 56 == 0 => {
            let (word, len) = varint_word(n);
            append(word.into(), len, to);
        }
        _ => write_varint_slow(n, to),
    }
}

#[cold]
fn write_varint_slow(mut n: u64, to: &mut Vec<u8>) {
    while n >= 0x80 {
        to.push(n as u8 | 0x80);
        n >>= 7;
    }
    to.push(n as u8);
}

#[inline]
fn read_varint(from: &mut &[u8]) -> Option<u64> {
    let (&first, rest) = from.split_first()?;
    if first < 0x80 {
        *from = rest;
        return Some(first.into());
    }
    let Some(word) = from.first_chunk().map(|word| u64::from_le_bytes(*word)) else {
        let (n, rest) = read_varint_slow(from)?;
        *from = rest;
        return Some(n);
    };
    let stop_bits = !word & CONTINUATION;
    if stop_bits == 0 {
        let (n, rest) = read_varint_slow(from)?;
        *from = rest;
        return Some(n);
    }
    // Keep the bytes up to the first without a continuation bit, then invert `varint_word`.
    let word = word & (stop_bits ^ (stop_bits - 1)) & !CONTINUATION;
    let quarters = word & 0x007f_007f_007f_007f | (word & 0x7f00_7f00_7f00_7f00) >> 1;
    let halves = quarters & 0x0000_3fff_0000_3fff | (quarters & 0x3fff_0000_3fff_0000) >> 2;
    *from = &from[stop_bits.trailing_zeros() as usize / 8 + 1..];
    Some(halves & 0x0fff_ffff | (halves & 0x0fff_ffff_0000_0000) >> 4)
}

/// Reads a varint byte by byte. Takes the slice by value, so that the fast path of the caller can
/// keep it in registers.
#[cold]
fn read_varint_slow(mut from: &[u8]) -> Option<(u64, &[u8])> {
    let mut n = 0;
    for shift in (0..64).step_by(7) {
        let [byte] = take_array(&mut from)?;
        n |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some((n, from));
        }
    }
    None
}

#[inline]
fn read_len(from: &mut &[u8]) -> Option<usize> {
    read_varint(from).filter(|len| *len <= i32::MAX as u64).map(|len| len as usize)
}

/// Writes a field header. `code` is a type code or a boolean value.
#[inline]
fn write_header(last: &mut i16, id: i16, code: u8, to: &mut Vec<u8>) {
    let delta = i32::from(id) - i32::from(*last);
    *last = id;
    // The specification allows deltas up to 15. Other libraries read both forms.
    if (1..15).contains(&delta) {
        return to.push((delta as u8) << 4 | code);
    }
    to.push(code);
    CompactProtocol::write_integer::<2>(id.into(), to);
}

impl ThriftProtocol for CompactProtocol {
    fn write_message(message: &ThriftMessage<'_>, to: &mut Vec<u8>) {
        to.extend_from_slice(&[MAGIC, (message.kind as u8) << 5 | VERSION]);
        write_varint(u64::from(message.sequence_id as u32), to);
        Self::write_bytes(message.name.as_bytes(), to);
    }
    fn read_message<'a>(from: &mut &'a [u8]) -> Option<ThriftMessage<'a>> {
        let [magic, kind] = take_array(from)?;
        if magic != MAGIC || kind & 0x1f != VERSION {
            return None;
        }
        let sequence_id = u32::try_from(read_varint(from)?).ok()? as i32;
        let name = core::str::from_utf8(Self::read_bytes(from)?).ok()?;
        Some(ThriftMessage { kind: ThriftMessageKind::from_code(kind >> 5)?, name, sequence_id })
    }

    #[inline]
    fn write_field(last: &mut i16, id: i16, ty: ThriftType, to: &mut Vec<u8>) {
        write_header(last, id, code(ty), to);
    }
    fn write_bool_field(last: &mut i16, id: i16, value: bool, to: &mut Vec<u8>) {
        write_header(last, id, if value { TRUE } else { FALSE }, to);
    }
    #[inline]
    fn write_int_field<const BYTES: usize>(last: &mut i16, id: i16, value: i64, to: &mut Vec<u8>) {
        let (delta, n) = (i32::from(id) - i32::from(*last), zigzag(value));
        if value == 0 {
            return;
        }
        if !(1..15).contains(&delta) || n >> 56 != 0 {
            write_header(last, id, code(integer_type(BYTES)), to);
            return write_varint(n, to);
        }
        *last = id;
        let (word, len) = varint_word(n);
        let head = (delta as u8) << 4 | code(integer_type(BYTES));
        append(u128::from(word) << 8 | u128::from(head), len + 1, to);
    }
    #[inline]
    fn take_field(last: &mut i16, id: i16, ty: ThriftType, from: &mut &[u8]) -> bool {
        let delta = i32::from(id) - i32::from(*last);
        let head = (delta as u8) << 4 | code(ty);
        match from.split_first() {
            Some((first, rest)) if *first == head && (1..15).contains(&delta) => {
                (*last, *from) = (id, rest);
                true
            }
            _ => false,
        }
    }
    #[inline]
    fn read_field(last: &mut i16, from: &mut &[u8]) -> Option<Option<ThriftField>> {
        let [head] = take_array(from)?;
        if head == 0 {
            return Some(None);
        }
        let (delta, code) = (head >> 4, head & 0x0f);
        let id = match delta {
            0 => Self::read_integer::<2>(from)? as i16,
            step => last.checked_add(step.into())?,
        };
        *last = id;
        let flag = (code <= FALSE).then_some(code == TRUE);
        Some(Some(ThriftField { id, field_type: type_of(code)?, bool_value: flag }))
    }

    #[inline]
    fn write_list(ty: ThriftType, len: usize, to: &mut Vec<u8>) {
        if len < 15 {
            return to.push((len as u8) << 4 | code(ty));
        }
        to.push(0xf0 | code(ty));
        write_varint(len as u64, to);
    }
    #[inline]
    fn read_list(from: &mut &[u8]) -> Option<(ThriftType, usize)> {
        let [head] = take_array(from)?;
        let len = if head >> 4 == 15 { read_len(from)? } else { usize::from(head >> 4) };
        Some((type_of(head & 0x0f)?, len))
    }
    fn write_map(types: [ThriftType; 2], len: usize, to: &mut Vec<u8>) {
        write_varint(len as u64, to);
        if len > 0 {
            to.push(code(types[0]) << 4 | code(types[1]));
        }
    }
    fn read_map(from: &mut &[u8]) -> Option<([ThriftType; 2], usize)> {
        let len = read_len(from)?;
        if len == 0 {
            return Some(([Bool; 2], 0));
        }
        let [types] = take_array(from)?;
        Some(([type_of(types >> 4)?, type_of(types & 0x0f)?], len))
    }

    #[inline]
    fn write_integer<const BYTES: usize>(value: i64, to: &mut Vec<u8>) {
        match BYTES {
            1 => to.push(value as u8),
            _ => write_varint(zigzag(value), to),
        }
    }
    #[inline]
    fn read_integer<const BYTES: usize>(from: &mut &[u8]) -> Option<i64> {
        if BYTES == 1 {
            return take_array(from).map(|[byte]| i64::from(byte as i8));
        }
        let n = read_varint(from)?;
        let fits = BYTES == 8 || n >> (8 * BYTES) == 0;
        fits.then_some((n >> 1) as i64 ^ -((n & 1) as i64))
    }
    fn write_bool(value: bool, to: &mut Vec<u8>) {
        to.push(if value { TRUE } else { FALSE });
    }
    fn read_bool(from: &mut &[u8]) -> Option<bool> {
        take_array(from).map(|[byte]| byte == TRUE)
    }
    fn write_double(value: f64, to: &mut Vec<u8>) {
        to.extend_from_slice(&value.to_le_bytes());
    }
    fn read_double(from: &mut &[u8]) -> Option<f64> {
        take_array(from).map(f64::from_le_bytes)
    }
    #[inline]
    fn write_bytes(value: &[u8], to: &mut Vec<u8>) {
        write_varint(value.len() as u64, to);
        to.extend_from_slice(value);
    }
    #[inline]
    fn read_bytes<'a>(from: &mut &'a [u8]) -> Option<&'a [u8]> {
        let len = read_len(from)?;
        take(from, len)
    }
}
