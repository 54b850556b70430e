//! The binary and the compact protocol of Apache Thrift 0.25.0.
//!
//! A struct is encoded as its fields, each after a header with its id and type, and a terminating 0
//! byte. An application writes and reads a struct field by field with [`ThriftProtocol`]. It must
//! [`skip`] unknown fields, so that old readers understand new messages.
//!
//! Reads return `None` for malformed or truncated input. No memory is allocated based on lengths in
//! the input.
//!
//! The crate `thrift` needs `std`, which the engine lacks; tests compare this code with it.

use alloc::vec::Vec;

pub mod binary;
pub mod compact;

/// The type of a value. Strings and byte strings are the same.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[allow(missing_docs, reason = "each is named as in Thrift")]
pub enum ThriftType {
    Bool,
    I8,
    I16,
    I32,
    I64,
    Double,
    Binary,
    List,
    Set,
    Map,
    Struct,
    Uuid,
}

use ThriftType::{Binary, Bool, Double, I8, I16, I32, I64, List, Map, Set, Struct, Uuid};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ThriftMessageKind {
    /// A call that expects a reply.
    Call = 1,
    Reply = 2,
    /// Reply to a failed call.
    Exception = 3,
    /// A call without a reply.
    Oneway = 4,
}

impl ThriftMessageKind {
    const fn from_code(code: u8) -> Option<Self> {
        Some(match code {
            1 => ThriftMessageKind::Call,
            2 => ThriftMessageKind::Reply,
            3 => ThriftMessageKind::Exception,
            4 => ThriftMessageKind::Oneway,
            _ => return None,
        })
    }
}

/// Message header. The arguments follow as a struct.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ThriftMessage<'a> {
    pub kind: ThriftMessageKind,
    /// The method that is called.
    pub name: &'a str,
    /// Id that matches a reply to its call.
    pub sequence_id: i32,
}

/// Field header.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ThriftField {
    pub id: i16,
    pub field_type: ThriftType,
    /// Value of a boolean field, if the header contains it.
    bool_value: Option<bool>,
}

/// A Thrift wire format.
///
/// Functions for fields take `last`, the id of the previous field in the same struct (initially 0),
/// and update it.
pub trait ThriftProtocol {
    /// Writes a message header.
    fn write_message(message: &ThriftMessage<'_>, to: &mut Vec<u8>);
    /// Reads a message header.
    fn read_message<'a>(from: &mut &'a [u8]) -> Option<ThriftMessage<'a>>;

    /// Writes the header of a field of any type except [`ThriftType::Bool`].
    fn write_field(last: &mut i16, id: i16, ty: ThriftType, to: &mut Vec<u8>);
    /// Writes a boolean field, header and value.
    fn write_bool_field(last: &mut i16, id: i16, value: bool, to: &mut Vec<u8>);
    /// Writes an integer field of 2, 4 or 8 bytes. Omits the field if the value is 0.
    #[inline]
    fn write_int_field<const BYTES: usize>(last: &mut i16, id: i16, value: i64, to: &mut Vec<u8>) {
        if value != 0 {
            Self::write_field(last, id, integer_type(BYTES), to);
            Self::write_integer::<BYTES>(value, to);
        }
    }
    /// Consumes the next field header if it has this id and type. This is a fast path for structs
    /// whose fields arrive in id order.
    fn take_field(last: &mut i16, id: i16, ty: ThriftType, from: &mut &[u8]) -> bool;
    /// Reads a field header. Returns `Some(None)` at the end of the struct.
    fn read_field(last: &mut i16, from: &mut &[u8]) -> Option<Option<ThriftField>>;
    /// Reads the value of a boolean field whose header has been read.
    fn read_bool_field(field: &ThriftField, from: &mut &[u8]) -> Option<bool> {
        field.bool_value.or_else(|| Self::read_bool(from))
    }

    /// Writes the header of a list or a set: element type and length.
    fn write_list(ty: ThriftType, len: usize, to: &mut Vec<u8>);
    /// Reads the header of a list or a set.
    fn read_list(from: &mut &[u8]) -> Option<(ThriftType, usize)>;
    /// Writes the header of a map: key type, value type and length.
    fn write_map(types: [ThriftType; 2], len: usize, to: &mut Vec<u8>);
    /// Reads the header of a map. The types are meaningless if the map is empty.
    fn read_map(from: &mut &[u8]) -> Option<([ThriftType; 2], usize)>;

    /// Writes an integer of 1, 2, 4 or 8 bytes.
    fn write_integer<const BYTES: usize>(value: i64, to: &mut Vec<u8>);
    /// Reads an integer of 1, 2, 4 or 8 bytes.
    fn read_integer<const BYTES: usize>(from: &mut &[u8]) -> Option<i64>;
    /// Writes a boolean that is an element of a container.
    fn write_bool(value: bool, to: &mut Vec<u8>);
    fn read_bool(from: &mut &[u8]) -> Option<bool>;
    fn write_double(value: f64, to: &mut Vec<u8>);
    fn read_double(from: &mut &[u8]) -> Option<f64>;
    /// Writes a string or a byte string.
    fn write_bytes(value: &[u8], to: &mut Vec<u8>);
    /// Reads a string or a byte string.
    fn read_bytes<'a>(from: &mut &'a [u8]) -> Option<&'a [u8]>;
}

const fn integer_type(bytes: usize) -> ThriftType {
    match bytes {
        1 => I8,
        2 => I16,
        4 => I32,
        _ => I64,
    }
}

/// Ends a struct.
#[inline]
pub fn write_stop(to: &mut Vec<u8>) {
    to.push(0);
}

/// Maximum nesting depth of structs and containers.
const MAX_DEPTH: u32 = 64;

pub fn skip<P: ThriftProtocol>(field: &ThriftField, from: &mut &[u8]) -> Option<()> {
    if field.bool_value.is_some() {
        Some(())
    } else {
        skip_value::<P>(field.field_type, from, MAX_DEPTH)
    }
}

fn skip_value<P: ThriftProtocol>(ty: ThriftType, from: &mut &[u8], depth: u32) -> Option<()> {
    let depth_left = depth.checked_sub(1)?;
    match ty {
        Bool => P::read_bool(from).map(drop),
        I8 => P::read_integer::<1>(from).map(drop),
        I16 => P::read_integer::<2>(from).map(drop),
        I32 => P::read_integer::<4>(from).map(drop),
        I64 => P::read_integer::<8>(from).map(drop),
        Double => P::read_double(from).map(drop),
        Binary => P::read_bytes(from).map(drop),
        Uuid => take(from, 16).map(drop),
        List | Set => {
            let (element, len) = P::read_list(from)?;
            (0..len).try_for_each(|_| skip_value::<P>(element, from, depth_left))
        }
        Map => {
            let (types, len) = P::read_map(from)?;
            let skip_entry = |from: &mut &[u8]| {
                types.into_iter().try_for_each(|ty| skip_value::<P>(ty, from, depth_left))
            };
            (0..len).try_for_each(|_| skip_entry(from))
        }
        Struct => {
            let mut last = 0;
            while let Some(field) = P::read_field(&mut last, from)? {
                if field.bool_value.is_none() {
                    skip_value::<P>(field.field_type, from, depth_left)?;
                }
            }
            Some(())
        }
    }
}

/// Consumes the next `len` bytes.
#[inline]
fn take<'a>(from: &mut &'a [u8], len: usize) -> Option<&'a [u8]> {
    let (head, rest) = from.split_at_checked(len)?;
    *from = rest;
    Some(head)
}

#[inline]
fn take_array<const N: usize>(from: &mut &[u8]) -> Option<[u8; N]> {
    let (head, rest) = from.split_first_chunk()?;
    *from = rest;
    Some(*head)
}
