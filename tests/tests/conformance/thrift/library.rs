//! Random values, written by the Rust library of Thrift and by the engine.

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

use super::tree::{Tree, read_again, write_struct};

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

fn theirs(of: ThriftType) -> TType {
    match of {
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

/// Any type; below some depth none that has others inside.
fn kind(draw: &mut RandomStream, depth: u32) -> ThriftType {
    TYPES[draw.below(if depth == 0 { 8 } else { 12 }) as usize]
}

fn value(of: ThriftType, draw: &mut RandomStream, depth: u32) -> Tree {
    // As many short numbers as long ones.
    let number = draw.next_u64() as i64 >> draw.below(64);
    let len = draw.below(if depth == 0 { 200 } else { 18 }) as usize;
    let deeper = depth.saturating_sub(1);
    let many = |draw: &mut RandomStream, of| -> Vec<Tree> {
        (0..len).map(|_| value(of, draw, deeper)).collect()
    };
    match of {
        ThriftType::Bool => Tree::Bool(number & 1 == 1),
        ThriftType::I8 => Tree::I8(number as i8),
        ThriftType::I16 => Tree::I16(number as i16),
        ThriftType::I32 => Tree::I32(number as i32),
        ThriftType::I64 => Tree::I64(number),
        ThriftType::Double => Tree::Double(number as f64 / 8.0),
        ThriftType::Binary => Tree::Binary((0..len).map(|_| draw.next_u64() as u8).collect()),
        ThriftType::Uuid => Tree::Uuid([number as u8; 16]),
        ThriftType::List => {
            let of = kind(draw, deeper);
            Tree::List(of, many(draw, of))
        }
        ThriftType::Set => {
            let of = kind(draw, 0);
            Tree::set(of, many(draw, of))
        }
        ThriftType::Map => {
            let of = [kind(draw, 0), kind(draw, deeper)];
            let keys = many(draw, of[0]);
            let entry = |key| (key, value(of[1], draw, deeper));
            Tree::map(of, keys.into_iter().map(entry).collect())
        }
        ThriftType::Struct => Tree::Struct(fields(draw, deeper)),
    }
}

fn fields(draw: &mut RandomStream, depth: u32) -> Vec<(i16, Tree)> {
    let (mut number, mut all) = (0_i16, Vec::new());
    for _ in 0..draw.below(8) {
        number += 1 + (draw.below(20) * draw.below(20)) as i16;
        let of = kind(draw, depth);
        all.push((number, value(of, draw, depth)));
    }
    all
}

fn write(tree: &Tree, to: &mut dyn TOutputProtocol) -> thrift::Result<()> {
    match tree {
        Tree::Bool(value) => to.write_bool(*value),
        Tree::I8(n) => to.write_i8(*n),
        Tree::I16(n) => to.write_i16(*n),
        Tree::I32(n) => to.write_i32(*n),
        Tree::I64(n) => to.write_i64(*n),
        Tree::Double(x) => to.write_double(*x),
        Tree::Binary(bytes) => to.write_bytes(bytes),
        Tree::Uuid(bytes) => to.write_uuid(&uuid::Uuid::from_bytes(*bytes)),
        Tree::List(of, items) => {
            to.write_list_begin(&TListIdentifier::new(theirs(*of), items.len() as i32))?;
            items.iter().try_for_each(|item| write(item, to))
        }
        Tree::Set(of, items) => {
            to.write_set_begin(&TSetIdentifier::new(theirs(*of), items.len() as i32))?;
            items.iter().try_for_each(|item| write(item, to))
        }
        Tree::Map(of, entries) => {
            let [key, value] = of.map(theirs);
            to.write_map_begin(&TMapIdentifier::new(key, value, entries.len() as i32))?;
            entries.iter().try_for_each(|(key, value)| {
                write(key, to)?;
                write(value, to)
            })
        }
        Tree::Struct(fields) => {
            to.write_struct_begin(&TStructIdentifier::new(""))?;
            for (number, value) in fields {
                to.write_field_begin(&TFieldIdentifier::new("", theirs(value.kind()), *number))?;
                write(value, to)?;
                to.write_field_end()?;
            }
            to.write_field_stop()?;
            to.write_struct_end()
        }
    }
}

/// A message with a struct, as the library and as the engine write it.
fn compare<P: ThriftProtocol>(
    tree: &Tree,
    number: i32,
    theirs: impl FnOnce(&mut Vec<u8>) -> Box<dyn TOutputProtocol + '_>,
) {
    let Tree::Struct(fields) = tree else { unreachable!("it was made so") };
    let mut expected = Vec::new();
    {
        let mut to = theirs(&mut expected);
        let head = TMessageIdentifier::new("deliver", TMessageType::OneWay, number);
        to.write_message_begin(&head).expect("it can be written");
        write(tree, &mut *to).expect("it can be written");
    }
    let (kind, name) = (ThriftMessageKind::Oneway, "deliver");
    let mut ours = Vec::new();
    P::write_message(&ThriftMessage { kind, name, number }, &mut ours);
    let head = ours.len();
    write_struct::<P>(fields, &mut ours);
    assert_eq!(ours, expected, "{tree:?}");
    read_again::<P>(&ours[head..]);
}

#[test]
fn thrift_is_written_as_by_its_library() {
    for seed in 0..100 {
        let mut draw = RandomStream::new(seed, &[]);
        let tree = Tree::Struct(fields(&mut draw, 2));
        let number = draw.next_u64() as i32 >> draw.below(32);
        compare::<CompactProtocol>(&tree, number, |to| Box::new(TCompactOutputProtocol::new(to)));
        compare::<BinaryProtocol>(&tree, number, |to| {
            Box::new(TBinaryOutputProtocol::new(to, true))
        });
    }
}
