//! Dynamically typed Thrift values.

use stormglass_engine::wire::thrift::{ThriftProtocol, ThriftType, skip, write_stop};

#[derive(Clone, PartialEq, PartialOrd, Debug)]
pub(crate) enum Tree {
    Bool(bool),
    I8(i8),
    I16(i16),
    I32(i32),
    I64(i64),
    Double(f64),
    Binary(Vec<u8>),
    Uuid([u8; 16]),
    List(ThriftType, Vec<Tree>),
    Set(ThriftType, Vec<Tree>),
    Map([ThriftType; 2], Vec<(Tree, Tree)>),
    Struct(Vec<(i16, Tree)>),
}

impl Tree {
    pub(crate) fn kind(&self) -> ThriftType {
        match self {
            Tree::Bool(_) => ThriftType::Bool,
            Tree::I8(_) => ThriftType::I8,
            Tree::I16(_) => ThriftType::I16,
            Tree::I32(_) => ThriftType::I32,
            Tree::I64(_) => ThriftType::I64,
            Tree::Double(_) => ThriftType::Double,
            Tree::Binary(_) => ThriftType::Binary,
            Tree::Uuid(_) => ThriftType::Uuid,
            Tree::List(..) => ThriftType::List,
            Tree::Set(..) => ThriftType::Set,
            Tree::Map(..) => ThriftType::Map,
            Tree::Struct(_) => ThriftType::Struct,
        }
    }

    /// Creates a set, sorted as in the Rust library.
    pub(crate) fn set(ty: ThriftType, mut items: Vec<Tree>) -> Tree {
        items.sort_by(|a, b| a.partial_cmp(b).expect("no NaN"));
        items.dedup();
        Tree::Set(ty, items)
    }

    /// Creates a map, sorted as in the Rust library.
    pub(crate) fn map(types: [ThriftType; 2], mut entries: Vec<(Tree, Tree)>) -> Tree {
        entries.sort_by(|a, b| a.0.partial_cmp(&b.0).expect("no NaN"));
        entries.dedup_by(|a, b| a.0 == b.0);
        Tree::Map(types, entries)
    }

    fn write<P: ThriftProtocol>(&self, to: &mut Vec<u8>) {
        match self {
            Tree::Bool(value) => P::write_bool(*value, to),
            Tree::I8(n) => P::write_integer::<1>((*n).into(), to),
            Tree::I16(n) => P::write_integer::<2>((*n).into(), to),
            Tree::I32(n) => P::write_integer::<4>((*n).into(), to),
            Tree::I64(n) => P::write_integer::<8>(*n, to),
            Tree::Double(x) => P::write_double(*x, to),
            Tree::Binary(bytes) => P::write_bytes(bytes, to),
            Tree::Uuid(bytes) => to.extend_from_slice(bytes),
            Tree::List(ty, items) | Tree::Set(ty, items) => {
                P::write_list(*ty, items.len(), to);
                items.iter().for_each(|item| item.write::<P>(to));
            }
            Tree::Map(types, entries) => {
                P::write_map(*types, entries.len(), to);
                for (key, value) in entries {
                    key.write::<P>(to);
                    value.write::<P>(to);
                }
            }
            Tree::Struct(fields) => write_struct::<P>(fields, to),
        }
    }

    fn read<P: ThriftProtocol>(ty: ThriftType, from: &mut &[u8]) -> Option<Tree> {
        Some(match ty {
            ThriftType::Bool => Tree::Bool(P::read_bool(from)?),
            ThriftType::I8 => Tree::I8(P::read_integer::<1>(from)? as i8),
            ThriftType::I16 => Tree::I16(P::read_integer::<2>(from)? as i16),
            ThriftType::I32 => Tree::I32(P::read_integer::<4>(from)? as i32),
            ThriftType::I64 => Tree::I64(P::read_integer::<8>(from)?),
            ThriftType::Double => Tree::Double(P::read_double(from)?),
            ThriftType::Binary => Tree::Binary(P::read_bytes(from)?.to_vec()),
            ThriftType::Uuid => {
                let (uuid, rest) = from.split_first_chunk()?;
                *from = rest;
                Tree::Uuid(*uuid)
            }
            ThriftType::List | ThriftType::Set => {
                let (item, len) = P::read_list(from)?;
                let items: Option<_> = (0..len).map(|_| Tree::read::<P>(item, from)).collect();
                match ty {
                    ThriftType::List => Tree::List(item, items?),
                    _ => Tree::Set(item, items?),
                }
            }
            ThriftType::Map => {
                let (types, len) = P::read_map(from)?;
                let mut entry =
                    || Some((Tree::read::<P>(types[0], from)?, Tree::read::<P>(types[1], from)?));
                Tree::Map(types, (0..len).map(|_| entry()).collect::<Option<_>>()?)
            }
            ThriftType::Struct => {
                let (mut last, mut fields) = (0, Vec::new());
                while let Some(field) = P::read_field(&mut last, from)? {
                    let value = match field.field_type {
                        ThriftType::Bool => Tree::Bool(P::read_bool_field(&field, from)?),
                        ty => Tree::read::<P>(ty, from)?,
                    };
                    fields.push((field.id, value));
                }
                Tree::Struct(fields)
            }
        })
    }
}

pub(crate) fn write_struct<P: ThriftProtocol>(fields: &[(i16, Tree)], to: &mut Vec<u8>) {
    let mut last = 0;
    for (number, value) in fields {
        if let Tree::Bool(value) = value {
            P::write_bool_field(&mut last, *number, *value, to);
            continue;
        }
        P::write_field(&mut last, *number, value.kind(), to);
        value.write::<P>(to);
    }
    write_stop(to);
}

/// Asserts that an encoded struct re-encodes to the same bytes, that a reader can skip it as an
/// unknown field, and that truncated input is rejected.
pub(crate) fn assert_round_trip<P: ThriftProtocol>(bytes: &[u8]) {
    let mut rest = bytes;
    let read = Tree::read::<P>(ThriftType::Struct, &mut rest).expect("it can be read");
    assert!(rest.is_empty());
    let mut reencoded = Vec::new();
    read.write::<P>(&mut reencoded);
    assert_eq!(reencoded, bytes);

    let mut unknown = Vec::new();
    write_struct::<P>(&[(3, read)], &mut unknown);
    let (mut last, mut rest) = (0, &unknown[..]);
    let field = P::read_field(&mut last, &mut rest).flatten().expect("there is a field");
    skip::<P>(&field, &mut rest).expect("it can be skipped");
    assert_eq!(rest, [0]);
    for end in (0..bytes.len()).step_by(1 + bytes.len() / 16) {
        assert_eq!(Tree::read::<P>(ThriftType::Struct, &mut &bytes[..end]), None);
    }
}
