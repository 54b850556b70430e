//! The compact protocol: integers have seven bits per byte, and small ones one byte.

use alloc::vec::Vec;

use super::{
    Binary, Bool, Double, I8, I16, I32, I64, List, Map, Set, Struct, ThriftField, ThriftMessage,
    ThriftMessageKind, ThriftProtocol, ThriftType, Uuid, array, integer_of, take,
};

/// The compact protocol.
#[derive(Clone, Copy, Debug)]
pub enum CompactProtocol {}

/// The first byte of a message.
const MAGIC: u8 = 0x82;
/// The lower five bits of the second one.
const VERSION: u8 = 1;
/// A field that is a truth value has it in the place of its type.
const TRUE: u8 = 1;
const FALSE: u8 = 2;
/// The highest bit of each byte: more follow.
const MORE: u64 = 0x8080_8080_8080_8080;

const fn code(of: ThriftType) -> u8 {
    match of {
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

/// A number below 2^56 with seven bits per byte, the lowest first, and the number of its bytes.
#[inline]
const fn spread(n: u64) -> (u64, usize) {
    // Spreads the groups of seven bits over the bytes of a word, half by half.
    let halves = n & 0x0fff_ffff | (n & 0x00ff_ffff_f000_0000) << 4;
    let quarters = halves & 0x0000_3fff_0000_3fff | (halves & 0x0fff_c000_0fff_c000) << 2;
    let word = quarters & 0x007f_007f_007f_007f | (quarters & 0x3f80_3f80_3f80_3f80) << 1;
    let len = 8 - (word | 1).leading_zeros() as usize / 8;
    (word | MORE & ((1 << (8 * (len - 1))) - 1), len)
}

/// Appends the first bytes of a word. A fixed number of bytes is copied faster than any other.
#[inline]
fn append(word: u128, len: usize, to: &mut Vec<u8>) {
    let end = to.len() + len;
    to.extend_from_slice(&word.to_le_bytes());
    to.truncate(end);
}

/// Small numbers for those that are near 0.
#[inline]
const fn zigzag(value: i64) -> u64 {
    (value << 1 ^ value >> 63) as u64
}

#[inline]
fn write_varint(n: u64, to: &mut Vec<u8>) {
    match n {
        0..0x80 => to.push(n as u8),
        _ if n >> 56 == 0 => {
            let (word, len) = spread(n);
            append(word.into(), len, to);
        }
        _ => write_long(n, to),
    }
}

#[cold]
fn write_long(mut n: u64, to: &mut Vec<u8>) {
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
        let (n, rest) = read_long(from)?;
        *from = rest;
        return Some(n);
    };
    let ends = !word & MORE;
    if ends == 0 {
        let (n, rest) = read_long(from)?;
        *from = rest;
        return Some(n);
    }
    // The bytes up to the first without the highest bit; then what writing does, backwards.
    let word = word & (ends ^ (ends - 1)) & !MORE;
    let quarters = word & 0x007f_007f_007f_007f | (word & 0x7f00_7f00_7f00_7f00) >> 1;
    let halves = quarters & 0x0000_3fff_0000_3fff | (quarters & 0x3fff_0000_3fff_0000) >> 2;
    *from = &from[ends.trailing_zeros() as usize / 8 + 1..];
    Some(halves & 0x0fff_ffff | (halves & 0x0fff_ffff_0000_0000) >> 4)
}

/// The slice is no reference to one: so it can be kept in registers where nothing is long.
#[cold]
fn read_long(mut from: &[u8]) -> Option<(u64, &[u8])> {
    let mut n = 0;
    for shift in (0..64).step_by(7) {
        let [byte] = array(&mut from)?;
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

/// Writes the head of a field with a type or a truth value.
#[inline]
fn write_head(last: &mut i16, number: i16, code: u8, to: &mut Vec<u8>) {
    let step = i32::from(number) - i32::from(*last);
    *last = number;
    // The specification allows steps up to 15; other libraries understand both.
    if (1..15).contains(&step) {
        return to.push((step as u8) << 4 | code);
    }
    to.push(code);
    CompactProtocol::write_integer::<2>(number.into(), to);
}

impl ThriftProtocol for CompactProtocol {
    fn write_message(message: &ThriftMessage<'_>, to: &mut Vec<u8>) {
        to.extend_from_slice(&[MAGIC, (message.kind as u8) << 5 | VERSION]);
        write_varint(u64::from(message.number as u32), to);
        Self::write_bytes(message.name.as_bytes(), to);
    }
    fn read_message<'a>(from: &mut &'a [u8]) -> Option<ThriftMessage<'a>> {
        let [magic, kind] = array(from)?;
        if magic != MAGIC || kind & 0x1f != VERSION {
            return None;
        }
        let number = u32::try_from(read_varint(from)?).ok()? as i32;
        let name = core::str::from_utf8(Self::read_bytes(from)?).ok()?;
        Some(ThriftMessage { kind: ThriftMessageKind::of(kind >> 5)?, name, number })
    }

    #[inline]
    fn write_field(last: &mut i16, number: i16, of: ThriftType, to: &mut Vec<u8>) {
        write_head(last, number, code(of), to);
    }
    fn write_flag_field(last: &mut i16, number: i16, value: bool, to: &mut Vec<u8>) {
        write_head(last, number, if value { TRUE } else { FALSE }, to);
    }
    #[inline]
    fn write_number<const BYTES: usize>(last: &mut i16, number: i16, value: i64, to: &mut Vec<u8>) {
        let (step, n) = (i32::from(number) - i32::from(*last), zigzag(value));
        if value == 0 {
            return;
        }
        if !(1..15).contains(&step) || n >> 56 != 0 {
            write_head(last, number, code(integer_of(BYTES)), to);
            return write_varint(n, to);
        }
        *last = number;
        let (word, len) = spread(n);
        let head = (step as u8) << 4 | code(integer_of(BYTES));
        append(u128::from(word) << 8 | u128::from(head), len + 1, to);
    }
    #[inline]
    fn take_field(last: &mut i16, number: i16, of: ThriftType, from: &mut &[u8]) -> bool {
        let step = i32::from(number) - i32::from(*last);
        let head = (step as u8) << 4 | code(of);
        match from.split_first() {
            Some((first, rest)) if *first == head && (1..15).contains(&step) => {
                (*last, *from) = (number, rest);
                true
            }
            _ => false,
        }
    }
    #[inline]
    fn read_field(last: &mut i16, from: &mut &[u8]) -> Option<Option<ThriftField>> {
        let [head] = array(from)?;
        if head == 0 {
            return Some(None);
        }
        let (step, code) = (head >> 4, head & 0x0f);
        let number = match step {
            0 => Self::read_integer::<2>(from)? as i16,
            step => last.checked_add(step.into())?,
        };
        *last = number;
        let flag = (code <= FALSE).then_some(code == TRUE);
        Some(Some(ThriftField { number, of: type_of(code)?, flag }))
    }

    #[inline]
    fn write_list(of: ThriftType, len: usize, to: &mut Vec<u8>) {
        if len < 15 {
            return to.push((len as u8) << 4 | code(of));
        }
        to.push(0xf0 | code(of));
        write_varint(len as u64, to);
    }
    #[inline]
    fn read_list(from: &mut &[u8]) -> Option<(ThriftType, usize)> {
        let [head] = array(from)?;
        let len = if head >> 4 == 15 { read_len(from)? } else { usize::from(head >> 4) };
        Some((type_of(head & 0x0f)?, len))
    }
    fn write_map(of: [ThriftType; 2], len: usize, to: &mut Vec<u8>) {
        write_varint(len as u64, to);
        if len > 0 {
            to.push(code(of[0]) << 4 | code(of[1]));
        }
    }
    fn read_map(from: &mut &[u8]) -> Option<([ThriftType; 2], usize)> {
        let len = read_len(from)?;
        if len == 0 {
            return Some(([Bool; 2], 0));
        }
        let [of] = array(from)?;
        Some(([type_of(of >> 4)?, type_of(of & 0x0f)?], len))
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
            return array(from).map(|[byte]| i64::from(byte as i8));
        }
        let n = read_varint(from)?;
        let fits = BYTES == 8 || n >> (8 * BYTES) == 0;
        fits.then_some((n >> 1) as i64 ^ -((n & 1) as i64))
    }
    fn write_flag(value: bool, to: &mut Vec<u8>) {
        to.push(if value { TRUE } else { FALSE });
    }
    fn read_flag(from: &mut &[u8]) -> Option<bool> {
        array(from).map(|[byte]| byte == TRUE)
    }
    fn write_double(value: f64, to: &mut Vec<u8>) {
        to.extend_from_slice(&value.to_le_bytes());
    }
    fn read_double(from: &mut &[u8]) -> Option<f64> {
        array(from).map(f64::from_le_bytes)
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
