//! Thrift encoding of the messages between workers:
//!
//! ```thrift
//! union Value { 1: bool flag, 2: i64 number, 3: double real, 4: string text, 5: binary bytes,
//!               6: list<Value> values }            // without a field: null
//!
//! struct Tuple {
//!   1: i64 id           // global: partition and offset of the record that it comes from
//!   2: i32 position     // in the tree of tuples below that record
//!   3: i16 stream       // of the emitting component
//!   4: list<Value> values
//!   5: i32 hash         // of its grouping fields
//!   6: i32 tree         // with acking
//! }
//!
//! struct Credit { 1: i32 generation, 2: i16 from, 3: i16 to, 4: i32 tuples }
//!
//! service Worker {
//!   oneway void data(1: i32 generation, 2: i16 from, 3: i16 to, 4: i64 timestamp, 5: i16 thread,
//!                    6: bool hashed, 7: list<Tuple> tuples, 8: binary barrier,
//!                    9: list<Credit> credits)
//!   oneway void credit(1: list<Credit> credits)
//!   oneway void step(1: binary step)
//!   oneway void acks(1: binary acks)
//! }
//! ```
//!
//! Fields that are 0 are omitted. The timestamp is the sender's wall clock in microseconds, and is
//! informational only. `binary` fields use the engine's own encoding. A reader skips unknown
//! fields. The fields of a tuple must be in id order.

use alloc::sync::Arc;
use alloc::vec::Vec;

use smol_str::SmolStr;
use stormglass_api::codec::Decode;
use stormglass_api::ids::{Child, Generation, Root, StreamId, TaskId, Tree};
use stormglass_api::tuple::{Batch, Head, OpenBatch};
use stormglass_api::value::Value;
use stormglass_cluster::message::acking::Acks;
use stormglass_cluster::message::{Credit, Data, Message};
use stormglass_cluster::model::checkpoint::Barrier;
use stormglass_sim::node::Lane;
use stormglass_sim::time::Instant;

use crate::wire::thrift::ThriftType::{Binary, Bool, Double, I16, I32, I64, List, Struct};
use crate::wire::thrift::{ThriftMessage, ThriftMessageKind, ThriftProtocol, skip, write_stop};

/// Maximum nesting depth of lists of values.
const MAX_DEPTH: u32 = 64;

pub(super) fn size_hint(message: &Message) -> usize {
    match message {
        Message::Data(data) => 64 + data.batch.size() as usize,
        _ => 64,
    }
}

/// Appends a message.
///
/// # Panics
/// If the message is not one that workers exchange.
pub fn write<P: ThriftProtocol>(message: &Message, sent: Instant, to: &mut Vec<u8>) {
    let write_header = |name, to: &mut Vec<u8>| {
        P::write_message(
            &ThriftMessage { kind: ThriftMessageKind::Oneway, name, sequence_id: 0 },
            to,
        );
    };
    let mut last = 0;
    match message {
        Message::Data(data) => {
            write_header("data", to);
            write_data::<P>(data, sent, to);
        }
        Message::Credit(credits) => {
            write_header("credit", to);
            P::write_field(&mut last, 1, List, to);
            write_credits::<P>(credits, to);
        }
        Message::Step(step) => {
            write_header("step", to);
            P::write_field(&mut last, 1, Binary, to);
            P::write_bytes(&step.encode(), to);
        }
        Message::Acks(acks) => {
            write_header("acks", to);
            P::write_field(&mut last, 1, Binary, to);
            P::write_bytes(&acks.encode(), to);
        }
        other => unreachable!("workers do not send {other:?} to each other"),
    }
    write_stop(to);
}

/// Decodes a message. Returns `None` if it is malformed or followed by other bytes.
pub fn read<P: ThriftProtocol>(mut bytes: &[u8]) -> Option<Message> {
    let from = &mut bytes;
    let message = match P::read_message(from)?.name {
        "data" => Message::Data(Arc::new(read_data::<P>(from)?)),
        "credit" => {
            let (mut last, mut credits) = (0, Vec::new());
            while let Some(field) = P::read_field(&mut last, from)? {
                match (field.id, field.field_type) {
                    (1, List) => credits = read_credits::<P>(from)?,
                    _ => skip::<P>(&field, from)?,
                }
            }
            Message::Credit(credits.into())
        }
        "step" => Message::Step(read_binary::<P, _>(from)?),
        "acks" => Message::Acks(Arc::new(read_binary::<P, Acks>(from)?)),
        _ => return None,
    };
    from.is_empty().then_some(message)
}

/// Reads a struct and decodes its binary field 1. Skips other fields.
fn read_binary<P: ThriftProtocol, T: Decode>(from: &mut &[u8]) -> Option<T> {
    let (mut last, mut value) = (0, None);
    while let Some(field) = P::read_field(&mut last, from)? {
        match (field.id, field.field_type) {
            (1, Binary) => value = Some(T::decode(P::read_bytes(from)?)?),
            _ => skip::<P>(&field, from)?,
        }
    }
    value
}

// Unsigned numbers are written as the signed numbers with the same bits.

const fn as_i16(number: u16) -> i64 {
    number as i16 as i64
}
const fn as_i32(number: u32) -> i64 {
    number as i32 as i64
}

fn write_data<P: ThriftProtocol>(data: &Data, sent: Instant, to: &mut Vec<u8>) {
    let last = &mut 0;
    P::write_int_field::<4>(last, 1, as_i32(data.generation.0), to);
    P::write_int_field::<2>(last, 2, as_i16(data.from.0), to);
    P::write_int_field::<2>(last, 3, as_i16(data.to.0), to);
    P::write_int_field::<8>(last, 4, (sent.nanos() / 1_000) as i64, to);
    P::write_int_field::<2>(last, 5, as_i16(data.lane.0), to);
    if !data.batch.is_to_bolt() {
        P::write_bool_field(last, 6, true, to);
    }
    P::write_field(last, 7, List, to);
    P::write_list(Struct, data.batch.len(), to);
    for (head, values) in data.batch.iter() {
        write_tuple::<P>(head, values, to);
    }
    if let Some(barrier) = &data.barrier {
        P::write_field(last, 8, Binary, to);
        P::write_bytes(&barrier.encode(), to);
    }
    if !data.credits.is_empty() {
        P::write_field(last, 9, List, to);
        write_credits::<P>(&data.credits, to);
    }
}

fn read_data<P: ThriftProtocol>(from: &mut &[u8]) -> Option<Data> {
    let (mut last, mut to_bolt) = (0, true);
    let mut data = Data {
        generation: Generation(0),
        from: TaskId(0),
        to: TaskId(0),
        batch: Batch::default(),
        barrier: None,
        credits: Vec::new(),
        lane: Lane(0),
    };
    while let Some(field) = P::read_field(&mut last, from)? {
        match (field.id, field.field_type) {
            (1, I32) => data.generation = Generation(P::read_integer::<4>(from)? as u32),
            (2, I16) => data.from = TaskId(P::read_integer::<2>(from)? as u16),
            (3, I16) => data.to = TaskId(P::read_integer::<2>(from)? as u16),
            (5, I16) => data.lane = Lane(P::read_integer::<2>(from)? as u16),
            (6, Bool) => to_bolt = !P::read_bool_field(&field, from)?,
            (7, List) => {
                let (Struct, len) = P::read_list(from)? else { return None };
                // Bound the capacity by the input: a tuple takes several bytes.
                let mut batch = OpenBatch::with_capacity(len.min(from.len() / 4), 1);
                let mut rest = *from;
                for _ in 0..len {
                    batch.push_with(|values| read_tuple::<P>(&mut rest, values))?;
                }
                data.batch = batch.close(to_bolt);
                *from = rest;
            }
            (8, Binary) => data.barrier = Some(Barrier::decode(P::read_bytes(from)?)?),
            (9, List) => data.credits = read_credits::<P>(from)?,
            _ => skip::<P>(&field, from)?,
        }
    }
    Some(data)
}

#[inline]
fn write_tuple<P: ThriftProtocol>(head: &Head, values: &[Value], to: &mut Vec<u8>) {
    let last = &mut 0;
    P::write_int_field::<8>(last, 1, head.root.0 as i64, to);
    P::write_int_field::<4>(last, 2, as_i32(head.child.0), to);
    P::write_int_field::<2>(last, 3, as_i16(head.stream.0), to);
    P::write_field(last, 4, List, to);
    P::write_list(Struct, values.len(), to);
    for value in values {
        write_value::<P>(value, to);
    }
    P::write_int_field::<4>(last, 5, head.hash.into(), to);
    P::write_int_field::<4>(last, 6, as_i32(head.tree.0), to);
    write_stop(to);
}

/// Reads a tuple: appends its values to `values`, and returns its head.
#[inline]
fn read_tuple<P: ThriftProtocol>(from: &mut &[u8], values: &mut Vec<Value>) -> Option<Head> {
    let (root, child, stream) = (Root(0), Child(0), StreamId(0));
    let mut head = Head { root, child, hash: 0, stream, arity: 0, tree: Tree::NONE };
    let last = &mut 0;
    if P::take_field(last, 1, I64, from) {
        head.root = Root(P::read_integer::<8>(from)? as u64);
    }
    if P::take_field(last, 2, I32, from) {
        head.child = Child(P::read_integer::<4>(from)? as u32);
    }
    if P::take_field(last, 3, I16, from) {
        head.stream = StreamId(P::read_integer::<2>(from)? as u16);
    }
    if P::take_field(last, 4, List, from) {
        read_values::<P>(from, values, MAX_DEPTH)?;
    }
    if P::take_field(last, 5, I32, from) {
        head.hash = P::read_integer::<4>(from)? as i32;
    }
    if P::take_field(last, 6, I32, from) {
        head.tree = Tree(P::read_integer::<4>(from)? as u32);
    }
    finish_struct::<P>(*last, 6, from)?;
    Some(head)
}

#[inline]
fn write_value<P: ThriftProtocol>(value: &Value, to: &mut Vec<u8>) {
    let last = &mut 0;
    match value {
        Value::Null => {}
        Value::Bool(flag) => P::write_bool_field(last, 1, *flag, to),
        Value::Int(number) => {
            P::write_field(last, 2, I64, to);
            P::write_integer::<8>(*number, to);
        }
        Value::Float(real) => {
            P::write_field(last, 3, Double, to);
            P::write_double(*real, to);
        }
        Value::Str(text) => {
            P::write_field(last, 4, Binary, to);
            P::write_bytes(text.as_bytes(), to);
        }
        Value::Bytes(bytes) => {
            P::write_field(last, 5, Binary, to);
            P::write_bytes(bytes, to);
        }
        Value::List(values) => {
            P::write_field(last, 6, List, to);
            P::write_list(Struct, values.len(), to);
            values.iter().for_each(|value| write_value::<P>(value, to));
        }
    }
    write_stop(to);
}

#[inline]
fn read_values<P: ThriftProtocol>(from: &mut &[u8], to: &mut Vec<Value>, depth: u32) -> Option<()> {
    let (Struct, len) = P::read_list(from)? else { return None };
    for _ in 0..len {
        let last = &mut 0;
        to.push(if P::take_field(last, 4, Binary, from) {
            Value::Str(SmolStr::new(core::str::from_utf8(P::read_bytes(from)?).ok()?))
        } else if P::take_field(last, 2, I64, from) {
            Value::Int(P::read_integer::<8>(from)?)
        } else {
            let (value, rest) = read_other_value::<P>(last, from, depth)?;
            *from = rest;
            value
        });
        finish_struct::<P>(*last, i16::MAX, from)?;
    }
    Some(())
}

/// Reads to the end of a struct, skipping unknown fields. Fails on a field id up to `known`.
#[inline]
fn finish_struct<P: ThriftProtocol>(last: i16, known: i16, from: &mut &[u8]) -> Option<()> {
    if from.first() != Some(&0) {
        *from = skip_unknown_fields::<P>(last, known, from)?;
        return Some(());
    }
    *from = &from[1..];
    Some(())
}

#[cold]
fn skip_unknown_fields<P: ThriftProtocol>(
    mut last: i16,
    known: i16,
    mut from: &[u8],
) -> Option<&[u8]> {
    while let Some(field) = P::read_field(&mut last, &mut from)? {
        if field.id <= known {
            return None;
        }
        skip::<P>(&field, &mut from)?;
    }
    Some(from)
}

/// Reads a value that is neither a string nor an integer.
#[cold]
fn read_other_value<'a, P: ThriftProtocol>(
    last: &mut i16,
    mut from: &'a [u8],
    depth: u32,
) -> Option<(Value, &'a [u8])> {
    if from.first() == Some(&0) {
        return Some((Value::Null, from));
    }
    let field = P::read_field(last, &mut from)??;
    let value = match (field.id, field.field_type) {
        (1, Bool) => Value::Bool(P::read_bool_field(&field, &mut from)?),
        (3, Double) => Value::Float(P::read_double(&mut from)?),
        (5, Binary) => Value::Bytes(P::read_bytes(&mut from)?.into()),
        (6, List) => {
            let mut values = Vec::new();
            read_values::<P>(&mut from, &mut values, depth.checked_sub(1)?)?;
            Value::List(Arc::new(values))
        }
        // A value type that this version does not know.
        _ => return None,
    };
    Some((value, from))
}

fn write_credits<P: ThriftProtocol>(credits: &[Credit], to: &mut Vec<u8>) {
    P::write_list(Struct, credits.len(), to);
    for credit in credits {
        let last = &mut 0;
        P::write_int_field::<4>(last, 1, as_i32(credit.generation.0), to);
        P::write_int_field::<2>(last, 2, as_i16(credit.from.0), to);
        P::write_int_field::<2>(last, 3, as_i16(credit.to.0), to);
        P::write_int_field::<4>(last, 4, as_i32(credit.tuples), to);
        write_stop(to);
    }
}

fn read_credits<P: ThriftProtocol>(from: &mut &[u8]) -> Option<Vec<Credit>> {
    let (Struct, len) = P::read_list(from)? else { return None };
    let mut credits = Vec::new();
    for _ in 0..len {
        let (generation, task) = (Generation(0), TaskId(0));
        let (mut last, mut credit) = (0, Credit { generation, from: task, to: task, tuples: 0 });
        while let Some(field) = P::read_field(&mut last, from)? {
            match (field.id, field.field_type) {
                (1, I32) => credit.generation = Generation(P::read_integer::<4>(from)? as u32),
                (2, I16) => credit.from = TaskId(P::read_integer::<2>(from)? as u16),
                (3, I16) => credit.to = TaskId(P::read_integer::<2>(from)? as u16),
                (4, I32) => credit.tuples = P::read_integer::<4>(from)? as u32,
                _ => skip::<P>(&field, from)?,
            }
        }
        credits.push(credit);
    }
    Some(credits)
}
