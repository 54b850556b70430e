//! The binary protocol: fixed widths, big-endian.

use alloc::vec::Vec;

use super::{
    Binary, Bool, Double, I8, I16, I32, I64, List, Map, Set, Struct, ThriftField, ThriftMessage,
    ThriftMessageKind, ThriftProtocol, ThriftType, Uuid, take, take_array,
};

/// The binary protocol in strict mode, in which message headers carry a version.
#[derive(Clone, Copy, Debug)]
pub enum BinaryProtocol {}

/// Version in the message header.
const VERSION: u32 = 0x8001_0000;

const fn code(ty: ThriftType) -> u8 {
    match ty {
        Bool => 2,
        I8 => 3,
        Double => 4,
        I16 => 6,
        I32 => 8,
        I64 => 10,
        Binary => 11,
        Struct => 12,
        Map => 13,
        Set => 14,
        List => 15,
        Uuid => 16,
    }
}

const fn type_of(code: u8) -> Option<ThriftType> {
    Some(match code {
        2 => Bool,
        3 => I8,
        4 => Double,
        6 => I16,
        8 => I32,
        10 => I64,
        11 => Binary,
        12 => Struct,
        13 => Map,
        14 => Set,
        15 => List,
        16 => Uuid,
        _ => return None,
    })
}

fn write_len(len: usize, to: &mut Vec<u8>) {
    to.extend_from_slice(&(len as u32).to_be_bytes());
}

/// Reads a length. Returns `None` if it is negative.
fn read_len(from: &mut &[u8]) -> Option<usize> {
    usize::try_from(i32::from_be_bytes(take_array(from)?)).ok()
}

impl ThriftProtocol for BinaryProtocol {
    fn write_message(message: &ThriftMessage<'_>, to: &mut Vec<u8>) {
        to.extend_from_slice(&(VERSION | message.kind as u32).to_be_bytes());
        Self::write_bytes(message.name.as_bytes(), to);
        to.extend_from_slice(&message.sequence_id.to_be_bytes());
    }
    fn read_message<'a>(from: &mut &'a [u8]) -> Option<ThriftMessage<'a>> {
        let head = u32::from_be_bytes(take_array(from)?);
        let kind = ThriftMessageKind::from_code((head ^ VERSION).try_into().ok()?)?;
        let name = core::str::from_utf8(Self::read_bytes(from)?).ok()?;
        Some(ThriftMessage { kind, name, sequence_id: i32::from_be_bytes(take_array(from)?) })
    }

    fn write_field(last: &mut i16, id: i16, ty: ThriftType, to: &mut Vec<u8>) {
        *last = id;
        let [high, low] = id.to_be_bytes();
        to.extend_from_slice(&[code(ty), high, low]);
    }
    fn write_bool_field(last: &mut i16, id: i16, value: bool, to: &mut Vec<u8>) {
        Self::write_field(last, id, Bool, to);
        Self::write_bool(value, to);
    }
    #[inline]
    fn take_field(last: &mut i16, id: i16, ty: ThriftType, from: &mut &[u8]) -> bool {
        let [high, low] = id.to_be_bytes();
        let rest = from.strip_prefix(&[code(ty), high, low]);
        if let Some(rest) = rest {
            (*last, *from) = (id, rest);
        }
        rest.is_some()
    }
    fn read_field(last: &mut i16, from: &mut &[u8]) -> Option<Option<ThriftField>> {
        let [code] = take_array(from)?;
        if code == 0 {
            return Some(None);
        }
        let id = i16::from_be_bytes(take_array(from)?);
        *last = id;
        Some(Some(ThriftField { id, field_type: type_of(code)?, bool_value: None }))
    }

    fn write_list(ty: ThriftType, len: usize, to: &mut Vec<u8>) {
        to.push(code(ty));
        write_len(len, to);
    }
    fn read_list(from: &mut &[u8]) -> Option<(ThriftType, usize)> {
        let [code] = take_array(from)?;
        Some((type_of(code)?, read_len(from)?))
    }
    fn write_map(types: [ThriftType; 2], len: usize, to: &mut Vec<u8>) {
        to.extend_from_slice(&types.map(code));
        write_len(len, to);
    }
    fn read_map(from: &mut &[u8]) -> Option<([ThriftType; 2], usize)> {
        let [key, value] = take_array(from)?;
        Some(([type_of(key)?, type_of(value)?], read_len(from)?))
    }

    fn write_integer<const BYTES: usize>(value: i64, to: &mut Vec<u8>) {
        to.extend_from_slice(&value.to_be_bytes()[8 - BYTES..]);
    }
    fn read_integer<const BYTES: usize>(from: &mut &[u8]) -> Option<i64> {
        let mut word = [0; 8];
        word[..BYTES].copy_from_slice(&take_array::<BYTES>(from)?);
        Some(i64::from_be_bytes(word) >> (64 - 8 * BYTES))
    }
    fn write_bool(value: bool, to: &mut Vec<u8>) {
        to.push(value.into());
    }
    fn read_bool(from: &mut &[u8]) -> Option<bool> {
        take_array(from).map(|[byte]| byte != 0)
    }
    fn write_double(value: f64, to: &mut Vec<u8>) {
        to.extend_from_slice(&value.to_be_bytes());
    }
    fn read_double(from: &mut &[u8]) -> Option<f64> {
        take_array(from).map(f64::from_be_bytes)
    }
    fn write_bytes(value: &[u8], to: &mut Vec<u8>) {
        write_len(value.len(), to);
        to.extend_from_slice(value);
    }
    fn read_bytes<'a>(from: &mut &'a [u8]) -> Option<&'a [u8]> {
        let len = read_len(from)?;
        take(from, len)
    }
}
