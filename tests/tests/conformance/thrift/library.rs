//! Differential test: encodes random values with Thrift's Rust library and with the engine.

use stormglass_engine::wire::thrift::binary::BinaryProtocol;
use stormglass_engine::wire::thrift::compact::CompactProtocol;
use stormglass_engine::wire::thrift::{
    ThriftMessage, ThriftMessageKind, ThriftProtocol, ThriftType,
};
use stormglass_sim::draw::{Draw, RandomStream, Rng};
use thrift::protocol::{
    TBinaryOutputProtocol, TCompactOutputProtocol, TFieldIdentifier, TListIdentifier,
    TMapIdentifier, TMessageIdentifier, TMessageType, TOutputProtocol, TSetIdentifier,
    TStructIdentifier, TType,
};

use super::tree::{Tree, assert_round_trip, write_struct};

const TYPES: [ThriftType; 12] = [
    ThriftType::Bool,
    ThriftType::I8,
    ThriftType::I16,
    ThriftType::I32,
    ThriftType::I64,
    ThriftType::Double,
    ThriftType::Binary,
    ThriftType::Uuid,
    ThriftType::List,
    ThriftType::Set,
    ThriftType::Map,
    ThriftType::Struct,
];

fn to_ttype(kind: ThriftType) -> TType {
    match kind {
        ThriftType::Bool => TType::Bool,
        ThriftType::I8 => TType::I08,
        ThriftType::I16 => TType::I16,
        ThriftType::I32 => TType::I32,
        ThriftType::I64 => TType::I64,
        ThriftType::Double => TType::Double,
        ThriftType::Binary => TType::String,
        ThriftType::Uuid => TType::Uuid,
        ThriftType::List => TType::List,
        ThriftType::Set => TType::Set,
        ThriftType::Map => TType::Map,
        ThriftType::Struct => TType::Struct,
    }
}

/// Picks a random type, without container types if `depth` is 0.
fn random_type(rng: &mut RandomStream, depth: u32) -> ThriftType {
    TYPES[rng.below(if depth == 0 { 8 } else { 12 }) as usize]
}

fn random_value(ty: ThriftType, rng: &mut RandomStream, depth: u32) -> Tree {
    // The shift makes all bit lengths equally likely.
    let number = rng.next_u64() as i64 >> rng.below(64);
    let len = rng.below(if depth == 0 { 200 } else { 18 }) as usize;
    let deeper = depth.saturating_sub(1);
    let random_items = |draw: &mut RandomStream, ty| -> Vec<Tree> {
        (0..len).map(|_| random_value(ty, draw, deeper)).collect()
    };
    match ty {
        ThriftType::Bool => Tree::Bool(number & 1 == 1),
        ThriftType::I8 => Tree::I8(number as i8),
        ThriftType::I16 => Tree::I16(number as i16),
        ThriftType::I32 => Tree::I32(number as i32),
        ThriftType::I64 => Tree::I64(number),
        ThriftType::Double => Tree::Double(number as f64 / 8.0),
        ThriftType::Binary => Tree::Binary((0..len).map(|_| rng.next_u64() as u8).collect()),
        ThriftType::Uuid => Tree::Uuid([number as u8; 16]),
        ThriftType::List => {
            let ty = random_type(rng, deeper);
            Tree::List(ty, random_items(rng, ty))
        }
        ThriftType::Set => {
            let ty = random_type(rng, 0);
            Tree::set(ty, random_items(rng, ty))
        }
        ThriftType::Map => {
            let types = [random_type(rng, 0), random_type(rng, deeper)];
            let keys = random_items(rng, types[0]);
            let entry = |key| (key, random_value(types[1], rng, deeper));
            Tree::map(types, keys.into_iter().map(entry).collect())
        }
        ThriftType::Struct => Tree::Struct(random_fields(rng, deeper)),
    }
}

fn random_fields(rng: &mut RandomStream, depth: u32) -> Vec<(i16, Tree)> {
    let (mut number, mut fields) = (0_i16, Vec::new());
    for _ in 0..rng.below(8) {
        number += 1 + (rng.below(20) * rng.below(20)) as i16;
        let ty = random_type(rng, depth);
        fields.push((number, random_value(ty, rng, depth)));
    }
    fields
}

fn write(tree: &Tree, protocol: &mut dyn TOutputProtocol) -> thrift::Result<()> {
    match tree {
        Tree::Bool(value) => protocol.write_bool(*value),
        Tree::I8(n) => protocol.write_i8(*n),
        Tree::I16(n) => protocol.write_i16(*n),
        Tree::I32(n) => protocol.write_i32(*n),
        Tree::I64(n) => protocol.write_i64(*n),
        Tree::Double(x) => protocol.write_double(*x),
        Tree::Binary(bytes) => protocol.write_bytes(bytes),
        Tree::Uuid(bytes) => protocol.write_uuid(&uuid::Uuid::from_bytes(*bytes)),
        Tree::List(ty, items) => {
            protocol.write_list_begin(&TListIdentifier::new(to_ttype(*ty), items.len() as i32))?;
            items.iter().try_for_each(|item| write(item, protocol))
        }
        Tree::Set(ty, items) => {
            protocol.write_set_begin(&TSetIdentifier::new(to_ttype(*ty), items.len() as i32))?;
            items.iter().try_for_each(|item| write(item, protocol))
        }
        Tree::Map(types, entries) => {
            let [key, value] = types.map(to_ttype);
            protocol.write_map_begin(&TMapIdentifier::new(key, value, entries.len() as i32))?;
            entries.iter().try_for_each(|(key, value)| {
                write(key, protocol)?;
                write(value, protocol)
            })
        }
        Tree::Struct(fields) => {
            protocol.write_struct_begin(&TStructIdentifier::new(""))?;
            for (number, value) in fields {
                protocol.write_field_begin(&TFieldIdentifier::new(
                    "",
                    to_ttype(value.kind()),
                    *number,
                ))?;
                write(value, protocol)?;
                protocol.write_field_end()?;
            }
            protocol.write_field_stop()?;
            protocol.write_struct_end()
        }
    }
}

/// Asserts that the library and the engine encode a message with this struct identically.
fn compare<P: ThriftProtocol>(
    tree: &Tree,
    number: i32,
    new_protocol: impl FnOnce(&mut Vec<u8>) -> Box<dyn TOutputProtocol + '_>,
) {
    let Tree::Struct(fields) = tree else { unreachable!("it was made so") };
    let mut expected = Vec::new();
    {
        let mut to = new_protocol(&mut expected);
        let head = TMessageIdentifier::new("deliver", TMessageType::OneWay, number);
        to.write_message_begin(&head).expect("it can be written");
        write(tree, &mut *to).expect("it can be written");
    }
    let (kind, name) = (ThriftMessageKind::Oneway, "deliver");
    let mut ours = Vec::new();
    P::write_message(&ThriftMessage { kind, name, sequence_id: number }, &mut ours);
    let head = ours.len();
    write_struct::<P>(fields, &mut ours);
    assert_eq!(ours, expected, "{tree:?}");
    assert_round_trip::<P>(&ours[head..]);
}

#[test]
fn thrift_is_written_as_by_its_library() {
    for seed in 0..100 {
        let mut rng = RandomStream::new(seed, &[]);
        let tree = Tree::Struct(random_fields(&mut rng, 2));
        let number = rng.next_u64() as i32 >> rng.below(32);
        compare::<CompactProtocol>(&tree, number, |to| Box::new(TCompactOutputProtocol::new(to)));
        compare::<BinaryProtocol>(&tree, number, |to| {
            Box::new(TBinaryOutputProtocol::new(to, true))
        });
    }
}
