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
//! fields.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::codec::Decode;
use stormglass_api::ids::{Child, Root, StreamId, Tree};
use stormglass_api::tuple::{Head, OpenBatch};
use stormglass_api::value::Value;
use stormglass_cluster::cluster::wire::WireProtocol;
use stormglass_cluster::message::{Credit, Data, Message};
use stormglass_sim::time::Instant;
use thrift::protocol::TType::{self, Bool, Double, I16, I32, I64, List, String as Binary, Struct};
use thrift::protocol::{
    TBinaryInputProtocol, TBinaryOutputProtocol, TCompactInputProtocol, TCompactOutputProtocol,
    TFieldIdentifier, TInputProtocol, TListIdentifier, TMessageIdentifier, TMessageType,
    TOutputProtocol, TStructIdentifier,
};

type Result<T = ()> = thrift::Result<T>;

/// The headers of the binary protocol carry a version.
const IS_STRICT: bool = true;

pub(super) fn size_hint(message: &Message) -> usize {
    match message {
        Message::Data(data) => 64 + data.batch.size() as usize,
        _ => 64,
    }
}

/// Appends a message that workers exchange.
pub(super) fn write(
    message: &Message,
    sent: Instant,
    protocol: Option<WireProtocol>,
    to: &mut Vec<u8>,
) {
    let mut writer = MessageWriter(match protocol {
        Some(WireProtocol::Binary) => Box::new(TBinaryOutputProtocol::new(to, IS_STRICT)),
        _ => Box::new(TCompactOutputProtocol::new(to)),
    });
    writer.message(message, sent).expect("values are nested no deeper than Thrift allows");
}

/// Decodes a message. Returns `None` if it is malformed or followed by other bytes.
pub(super) fn read(mut bytes: &[u8], protocol: Option<WireProtocol>) -> Option<Message> {
    let message = match protocol {
        Some(WireProtocol::Binary) => {
            read_message(&mut TBinaryInputProtocol::new(&mut bytes, IS_STRICT))
        }
        _ => read_message(&mut TCompactInputProtocol::new(&mut bytes)),
    };
    message.ok().filter(|_| bytes.is_empty())
}

/// Writes a Thrift message. Neither the binary nor the compact protocol marks the end of a field, a
/// list or a message.
struct MessageWriter<'a>(Box<dyn TOutputProtocol + 'a>);

impl MessageWriter<'_> {
    /// Begins a field. The caller must write its value next.
    fn field(&mut self, id: i16, field_type: TType) -> Result<&mut dyn TOutputProtocol> {
        self.0.write_field_begin(&TFieldIdentifier { name: None, field_type, id: Some(id) })?;
        Ok(&mut *self.0)
    }

    /// Writes a number as the signed integer with the same bits. Omits the field if the number is
    /// 0.
    fn number(&mut self, id: i16, ty: TType, number: impl Into<u64>) -> Result {
        match (number.into(), ty) {
            (0, _) => Ok(()),
            (number, I16) => self.field(id, ty)?.write_i16(number as i16),
            (number, I32) => self.field(id, ty)?.write_i32(number as i32),
            (number, _) => self.field(id, ty)?.write_i64(number as i64),
        }
    }

    fn begin_list(&mut self, id: i16, len: usize) -> Result {
        self.field(id, List)?.write_list_begin(&TListIdentifier::new(Struct, len as i32))
    }

    fn structure(&mut self, write_fields: impl FnOnce(&mut Self) -> Result) -> Result {
        self.0.write_struct_begin(&TStructIdentifier::new(""))?;
        write_fields(self)?;
        self.0.write_field_stop()?;
        self.0.write_struct_end()
    }

    fn call(&mut self, name: &str, write_arguments: impl FnOnce(&mut Self) -> Result) -> Result {
        self.0.write_message_begin(&TMessageIdentifier::new(name, TMessageType::OneWay, 0))?;
        self.structure(write_arguments)
    }

    fn message(&mut self, message: &Message, sent: Instant) -> Result {
        match message {
            Message::Data(data) => self.call("data", |to| to.data(data, sent)),
            Message::Credit(credits) => self.call("credit", |to| to.credits(1, credits)),
            Message::Step(step) => {
                self.call("step", |to| to.field(1, Binary)?.write_bytes(&step.encode()))
            }
            Message::Acks(acks) => {
                self.call("acks", |to| to.field(1, Binary)?.write_bytes(&acks.encode()))
            }
            other => unreachable!("workers do not send {other:?} to each other"),
        }
    }

    fn data(&mut self, data: &Data, sent: Instant) -> Result {
        self.number(1, I32, data.generation.0)?;
        self.number(2, I16, data.from.0)?;
        self.number(3, I16, data.to.0)?;
        self.number(4, I64, sent.nanos() / 1_000)?;
        self.number(5, I16, data.lane.0)?;
        // The field `hashed` is set for a batch that does not go to a bolt.
        if !data.batch.is_to_bolt() {
            self.field(6, Bool)?.write_bool(true)?;
        }
        self.begin_list(7, data.batch.len())?;
        for (head, values) in data.batch.iter() {
            self.structure(|to| {
                to.number(1, I64, head.root.0)?;
                to.number(2, I32, head.child.0)?;
                to.number(3, I16, head.stream.0)?;
                to.values(4, values)?;
                to.number(5, I32, head.hash as u32)?;
                to.number(6, I32, head.tree.0)
            })?;
        }
        if let Some(barrier) = &data.barrier {
            self.field(8, Binary)?.write_bytes(&barrier.encode())?;
        }
        if !data.credits.is_empty() {
            self.credits(9, &data.credits)?;
        }
        Ok(())
    }

    fn values(&mut self, id: i16, values: &[Value]) -> Result {
        self.begin_list(id, values.len())?;
        for value in values {
            self.structure(|to| match value {
                Value::Null => Ok(()),
                Value::Bool(flag) => to.field(1, Bool)?.write_bool(*flag),
                Value::Int(number) => to.field(2, I64)?.write_i64(*number),
                Value::Float(real) => to.field(3, Double)?.write_double(*real),
                Value::Str(text) => to.field(4, Binary)?.write_string(text),
                Value::Bytes(bytes) => to.field(5, Binary)?.write_bytes(bytes),
                Value::List(items) => to.values(6, items),
            })?;
        }
        Ok(())
    }

    fn credits(&mut self, id: i16, credits: &[Credit]) -> Result {
        self.begin_list(id, credits.len())?;
        for credit in credits {
            self.structure(|to| {
                to.number(1, I32, credit.generation.0)?;
                to.number(2, I16, credit.from.0)?;
                to.number(3, I16, credit.to.0)?;
                to.number(4, I32, credit.tuples)
            })?;
        }
        Ok(())
    }
}

/// Returns the id and type of a struct's next field, or else ends the struct.
fn next_field(from: &mut dyn TInputProtocol) -> Result<Option<(i16, TType)>> {
    let field = from.read_field_begin()?;
    if field.field_type == TType::Stop {
        from.read_struct_end()?;
        return Ok(None);
    }
    Ok(field.id.map(|id| (id, field.field_type)))
}

/// Begins a list of structs, and returns its length.
fn read_length(from: &mut dyn TInputProtocol) -> Result<i32> {
    let list = from.read_list_begin()?;
    if list.element_type == Struct { Ok(list.size) } else { Err("no list of structs".into()) }
}

fn read_binary<T: Decode>(from: &mut dyn TInputProtocol) -> Result<T> {
    Ok(T::decode(&from.read_bytes()?).ok_or("a malformed binary field")?)
}

fn read_message(from: &mut dyn TInputProtocol) -> Result<Message> {
    let name = from.read_message_begin()?.name;
    from.read_struct_begin()?;
    if name == "data" {
        return Ok(Message::Data(Arc::new(read_data(from)?)));
    }
    let mut message = None;
    while let Some(field) = next_field(from)? {
        match (name.as_str(), field) {
            ("credit", (1, List)) => message = Some(Message::Credit(read_credits(from)?.into())),
            ("step", (1, Binary)) => message = Some(Message::Step(read_binary(from)?)),
            ("acks", (1, Binary)) => message = Some(Message::Acks(Arc::new(read_binary(from)?))),
            (_, (_, unknown)) => from.skip(unknown)?,
        }
    }
    Ok(message.ok_or("an unknown message")?)
}

fn read_data(from: &mut dyn TInputProtocol) -> Result<Data> {
    let mut to_bolt = true;
    let mut data = Data::default();
    while let Some(field) = next_field(from)? {
        match field {
            (1, I32) => data.generation.0 = from.read_i32()? as u32,
            (2, I16) => data.from.0 = from.read_i16()? as u16,
            (3, I16) => data.to.0 = from.read_i16()? as u16,
            (5, I16) => data.lane.0 = from.read_i16()? as u16,
            (6, Bool) => to_bolt = !from.read_bool()?,
            (7, List) => data.batch = read_tuples(from)?.close(to_bolt),
            (8, Binary) => data.barrier = Some(read_binary(from)?),
            (9, List) => data.credits = read_credits(from)?,
            (_, unknown) => from.skip(unknown)?,
        }
    }
    Ok(data)
}

fn read_tuples(from: &mut dyn TInputProtocol) -> Result<OpenBatch> {
    let mut batch = OpenBatch::default();
    for _ in 0..read_length(from)? {
        let (root, child, stream) = (Root(0), Child(0), StreamId(0));
        let mut head = Head { root, child, hash: 0, stream, arity: 0, tree: Tree::NONE };
        let mut values = Vec::new();
        from.read_struct_begin()?;
        while let Some(field) = next_field(from)? {
            match field {
                (1, I64) => head.root.0 = from.read_i64()? as u64,
                (2, I32) => head.child.0 = from.read_i32()? as u32,
                (3, I16) => head.stream.0 = from.read_i16()? as u16,
                (4, List) => values = read_values(from)?,
                (5, I32) => head.hash = from.read_i32()?,
                (6, I32) => head.tree.0 = from.read_i32()? as u32,
                (_, unknown) => from.skip(unknown)?,
            }
        }
        head.arity = values.len().try_into().map_err(|_| "too many values")?;
        batch.push(head, &values);
    }
    Ok(batch)
}

fn read_values(from: &mut dyn TInputProtocol) -> Result<Vec<Value>> {
    let mut values = Vec::new();
    for _ in 0..read_length(from)? {
        let mut value = Value::Null;
        from.read_struct_begin()?;
        while let Some(field) = next_field(from)? {
            value = match field {
                _ if !matches!(value, Value::Null) => return Err("two fields in a union".into()),
                (1, Bool) => Value::Bool(from.read_bool()?),
                (2, I64) => Value::Int(from.read_i64()?),
                (3, Double) => Value::Float(from.read_double()?),
                (4, Binary) => Value::Str(from.read_string()?.into()),
                (5, Binary) => Value::Bytes(from.read_bytes()?.into()),
                (6, List) => Value::List(Arc::new(read_values(from)?)),
                _ => return Err("an unknown type of value".into()),
            };
        }
        values.push(value);
    }
    Ok(values)
}

fn read_credits(from: &mut dyn TInputProtocol) -> Result<Vec<Credit>> {
    let mut credits = Vec::new();
    for _ in 0..read_length(from)? {
        let mut credit = Credit::default();
        from.read_struct_begin()?;
        while let Some(field) = next_field(from)? {
            match field {
                (1, I32) => credit.generation.0 = from.read_i32()? as u32,
                (2, I16) => credit.from.0 = from.read_i16()? as u16,
                (3, I16) => credit.to.0 = from.read_i16()? as u16,
                (4, I32) => credit.tuples = from.read_i32()? as u32,
                (_, unknown) => from.skip(unknown)?,
            }
        }
        credits.push(credit);
    }
    Ok(credits)
}
