//! The binary and the compact protocol of Apache Thrift 0.25.0.
//!
//! A struct is its fields, each behind a head with its number and type, and a byte 0. An
//! application that knows a struct in code writes and reads field by field, with the functions of
//! [`ThriftProtocol`]; fields that it does not know it has to [`skip`], so that old readers
//! understand new messages.
//!
//! Reading returns none if the bytes are no such value or end too early. Nothing is reserved for
//! the lengths that they claim.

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

/// What a message is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ThriftMessageKind {
    /// A call that is answered.
    Call = 1,
    /// The answer.
    Reply = 2,
    /// A call failed.
    Exception = 3,
    /// A call without an answer.
    Oneway = 4,
}

impl ThriftMessageKind {
    const fn of(number: u8) -> Option<Self> {
        Some(match number {
            1 => ThriftMessageKind::Call,
            2 => ThriftMessageKind::Reply,
            3 => ThriftMessageKind::Exception,
            4 => ThriftMessageKind::Oneway,
            _ => return None,
        })
    }
}

/// The head of a message. Its arguments follow: a struct.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ThriftMessage<'a> {
    /// What it is.
    pub kind: ThriftMessageKind,
    /// The method that is called.
    pub name: &'a str,
    /// The number by which an answer finds its call.
    pub number: i32,
}

/// The head of a field.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ThriftField {
    /// Its number.
    pub number: i16,
    /// Its type.
    pub of: ThriftType,
    /// Its value, if the head has it.
    flag: Option<bool>,
}

/// How values become bytes.
///
/// Functions for fields get the number of the field before in the same struct, 0 for the first one,
/// and replace it.
pub trait ThriftProtocol {
    /// Writes the head of a message.
    fn write_message(message: &ThriftMessage<'_>, to: &mut Vec<u8>);
    /// Reads the head of a message.
    fn read_message<'a>(from: &mut &'a [u8]) -> Option<ThriftMessage<'a>>;

    /// Writes the head of a field of any type but [`ThriftType::Bool`].
    fn write_field(last: &mut i16, number: i16, of: ThriftType, to: &mut Vec<u8>);
    /// Writes a field that is a truth value.
    fn write_flag_field(last: &mut i16, number: i16, value: bool, to: &mut Vec<u8>);
    /// Writes a field that is an integer of 2, 4 or 8 bytes, unless it is 0.
    #[inline]
    fn write_number<const BYTES: usize>(last: &mut i16, number: i16, value: i64, to: &mut Vec<u8>) {
        if value != 0 {
            Self::write_field(last, number, integer_of(BYTES), to);
            Self::write_integer::<BYTES>(value, to);
        }
    }
    /// Reads the head of a field if it is this one. For structs that are read often, whose fields
    /// come in the order of their numbers.
    fn take_field(last: &mut i16, number: i16, of: ThriftType, from: &mut &[u8]) -> bool;
    /// Reads the head of a field; the inner none is the end of the struct.
    fn read_field(last: &mut i16, from: &mut &[u8]) -> Option<Option<ThriftField>>;
    /// Reads the value of a field that is a truth value.
    fn read_flag_of(field: &ThriftField, from: &mut &[u8]) -> Option<bool> {
        field.flag.or_else(|| Self::read_flag(from))
    }

    /// Writes type and number of the elements of a list or a set.
    fn write_list(of: ThriftType, len: usize, to: &mut Vec<u8>);
    /// Reads them.
    fn read_list(from: &mut &[u8]) -> Option<(ThriftType, usize)>;
    /// Writes the types of keys and values of a map, and their number.
    fn write_map(of: [ThriftType; 2], len: usize, to: &mut Vec<u8>);
    /// Reads them. The types in an empty map mean nothing.
    fn read_map(from: &mut &[u8]) -> Option<([ThriftType; 2], usize)>;

    /// Writes an integer of 1, 2, 4 or 8 bytes.
    fn write_integer<const BYTES: usize>(value: i64, to: &mut Vec<u8>);
    /// Reads it.
    fn read_integer<const BYTES: usize>(from: &mut &[u8]) -> Option<i64>;
    /// Writes a truth value that is no field.
    fn write_flag(value: bool, to: &mut Vec<u8>);
    /// Reads it.
    fn read_flag(from: &mut &[u8]) -> Option<bool>;
    /// Writes a double.
    fn write_double(value: f64, to: &mut Vec<u8>);
    /// Reads it.
    fn read_double(from: &mut &[u8]) -> Option<f64>;
    /// Writes a string or a byte string.
    fn write_bytes(value: &[u8], to: &mut Vec<u8>);
    /// Reads it.
    fn read_bytes<'a>(from: &mut &'a [u8]) -> Option<&'a [u8]>;
}

/// The type of an integer of so many bytes.
const fn integer_of(bytes: usize) -> ThriftType {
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

/// Structs and containers in each other, at most.
const DEPTH: u32 = 64;

/// Reads over the value of a field.
pub fn skip<P: ThriftProtocol>(field: &ThriftField, from: &mut &[u8]) -> Option<()> {
    if field.flag.is_some() { Some(()) } else { skip_value::<P>(field.of, from, DEPTH) }
}

fn skip_value<P: ThriftProtocol>(of: ThriftType, from: &mut &[u8], depth: u32) -> Option<()> {
    let deeper = depth.checked_sub(1)?;
    match of {
        Bool => P::read_flag(from).map(drop),
        I8 => P::read_integer::<1>(from).map(drop),
        I16 => P::read_integer::<2>(from).map(drop),
        I32 => P::read_integer::<4>(from).map(drop),
        I64 => P::read_integer::<8>(from).map(drop),
        Double => P::read_double(from).map(drop),
        Binary => P::read_bytes(from).map(drop),
        Uuid => take(from, 16).map(drop),
        List | Set => {
            let (of, len) = P::read_list(from)?;
            (0..len).try_for_each(|_| skip_value::<P>(of, from, deeper))
        }
        Map => {
            let (of, len) = P::read_map(from)?;
            let all = |from: &mut &[u8]| {
                of.into_iter().try_for_each(|of| skip_value::<P>(of, from, deeper))
            };
            (0..len).try_for_each(|_| all(from))
        }
        Struct => {
            let mut last = 0;
            while let Some(field) = P::read_field(&mut last, from)? {
                if field.flag.is_none() {
                    skip_value::<P>(field.of, from, deeper)?;
                }
            }
            Some(())
        }
    }
}

/// The next bytes.
#[inline]
fn take<'a>(from: &mut &'a [u8], len: usize) -> Option<&'a [u8]> {
    let (head, rest) = from.split_at_checked(len)?;
    *from = rest;
    Some(head)
}

/// The next bytes, as an array.
#[inline]
fn array<const N: usize>(from: &mut &[u8]) -> Option<[u8; N]> {
    let (head, rest) = from.split_first_chunk()?;
    *from = rest;
    Some(*head)
}
