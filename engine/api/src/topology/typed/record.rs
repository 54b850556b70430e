//! The conversion between records and the fields of tuples.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::any::type_name;

use serde::de::value::Error;
use serde::de::{self, DeserializeOwned, Visitor};
use serde::{Deserialize, Serialize, forward_to_deserialize_any};
use smol_str::{SmolStr, ToSmolStr};
use stormglass_sim::time::Instant;

use super::decode::{self, Decoder};
use super::encode::{self, Encoder, Row};
use crate::component::csv::CsvFields;
use crate::component::{ComponentError, Record};
use crate::topology::stream::Declarer;
use crate::value::Value;

/// The field of a record that is neither a struct nor a tuple.
const SINGLE_FIELD: &str = "value";

/// A type of records, keys or state: any that implements `Serialize` and `Deserialize`.
///
/// Each field of a struct is a field of the tuple, by which it can be grouped and which reports
/// show. The fields of a Rust tuple are called `0`, `1` and so on. Any other type has the one field
/// `value`.
///
/// Nested structs are stored without their names, so `flatten`, `alias`, `untagged`, `tag`,
/// `skip_serializing`, `skip_deserializing` and `serde_json::Value` do not work, and neither do
/// 128-bit integers or `Some(None)`. A field with `skip` is reset each time, and a skipped `Option`
/// becomes `None`.
///
/// It must own its data, so write `String` for `&str`. Any other type is refused:
///
/// ```compile_fail,E0277
/// struct Scan(u32);
/// // error: cannot be a record, a key or a state
/// stormglass_api::typed::Dataflow::new("scans").spout::<Scan>("scans", 1);
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be a record, a key or a state",
    note = "add `#[derive(Serialize, Deserialize)]`, and let it own its data"
)]
pub trait Data: Serialize + DeserializeOwned + 'static {}

#[diagnostic::do_not_recommend]
impl<T: Serialize + DeserializeOwned + 'static> Data for T {}

/// The fields of a type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    Struct(&'static [&'static str]),
    Tuple(usize),
    Single,
}

/// A deserializer that only notes what a type asks for.
struct Probe<'a>(&'a mut Shape);

impl<'de> de::Deserializer<'de> for Probe<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        Err(de::Error::custom(""))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        *self.0 = Shape::Struct(fields);
        self.deserialize_any(visitor)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Error> {
        *self.0 = Shape::Tuple(len);
        self.deserialize_any(visitor)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit
        unit_struct newtype_struct seq tuple_struct map enum identifier ignored_any
    }
}

impl Shape {
    pub(super) fn of<T: Data>() -> Shape {
        let mut shape = Shape::Single;
        _ = T::deserialize(Probe(&mut shape));
        shape
    }

    pub(super) fn fields(self) -> Vec<SmolStr> {
        match self {
            Shape::Struct(fields) => fields.iter().map(SmolStr::new).collect(),
            Shape::Tuple(len) => (0..len).map(|index| index.to_smolstr()).collect(),
            Shape::Single => Vec::from([SINGLE_FIELD.into()]),
        }
    }

    pub(super) fn len(self) -> usize {
        match self {
            Shape::Struct(fields) => fields.len(),
            Shape::Tuple(len) => len,
            Shape::Single => 1,
        }
    }

    pub(super) fn declare(self, stream: &str, declarer: &mut Declarer) {
        declarer.named_stream(stream, &Vec::from_iter(self.fields().iter().map(SmolStr::as_str)));
    }

    /// Appends the fields of a record to an empty row.
    #[inline(always)]
    pub(super) fn write<T: Data>(
        self,
        record: &T,
        row: &mut Vec<Value>,
    ) -> Result<(), ComponentError> {
        let written = match self {
            Shape::Single => encode::append(record, row),
            _ => record.serialize(Encoder(Row::<true>(row))),
        };
        written.map_err(|error| unwritable::<T>(&error))?;
        match row.len() == self.len() {
            true => Ok(()),
            false => Err(unwritable::<T>(&"it writes other fields than it reads; see `Data`")),
        }
    }

    /// Parses an input record: a line as [`to_line`] writes it, or else a row of CSV.
    pub(super) fn parse<T: Data>(self, record: &Record) -> Result<T, ComponentError> {
        let text = record.text.as_str();
        // A field of CSV can begin with a brace, too.
        let members = text.trim_start().strip_prefix('{');
        let is_object = members.is_some_and(|members| members.trim_start().starts_with(['"', '}']));
        let parsed = match self {
            Shape::Struct(_) if is_object => serde_json::from_str(text),
            _ if text.starts_with(WRAPPED) => {
                serde_json::from_str(text).map(|Wrapped { value }| value)
            }
            Shape::Single => return from_value(&(&record.text).into()),
            _ => {
                let field = |text: Option<_>| text.as_deref().map_or(Value::Null, Value::from);
                let row = Vec::from_iter(CsvFields::new(text).map(field));
                return Layout { is_csv: true, ..Layout::whole::<T>(row.len()) }.read(&row);
            }
        };
        parsed.map_err(|error| unreadable::<T>(&text, &error))
    }
}

/// The start of a [`Wrapped`] record.
const WRAPPED: &str = r#"{"(record)":"#;

/// The JSON form of an input record that is no struct.
#[derive(Serialize, Deserialize)]
struct Wrapped<T> {
    #[serde(rename = "(record)")]
    value: T,
}

/// The positions of the fields of a type in the tuples of one stream.
#[derive(Clone, Debug)]
pub(super) struct Layout {
    shape: Shape,
    /// The error names a field that the stream lacks.
    pub(super) positions: Result<Vec<usize>, String>,
    is_csv: bool,
}

impl Layout {
    /// Finds the fields of a struct by name. Any other type reads the leading fields.
    pub(super) fn of<T: Data>(fields: &[SmolStr]) -> Layout {
        let shape = Shape::of::<T>();
        let position = |(index, name): (usize, SmolStr)| {
            let found = match shape {
                Shape::Struct(_) => fields.iter().position(|field| *field == name),
                _ => (index < fields.len()).then_some(index),
            };
            let (record, known) = (type_name::<T>(), fields.join("`, `"));
            found.ok_or_else(|| format!("`{record}` needs the field `{name}`, but gets `{known}`"))
        };
        let positions = shape.fields().into_iter().enumerate().map(position).collect();
        Layout { shape, positions, is_csv: false }
    }

    /// Reads a row of this width, which must have one value for each field, in their order.
    fn whole<T: Data>(width: usize) -> Layout {
        let shape = Shape::of::<T>();
        let positions = match width == shape.len() {
            true => Ok((0..width).collect()),
            false => Err(format!(
                "a `{}` has the fields `{}`, but the number of values in the row is {width}",
                type_name::<T>(),
                shape.fields().join("`, `")
            )),
        };
        Layout { shape, positions, is_csv: false }
    }

    #[inline(always)]
    pub(super) fn read<T: Data>(&self, row: &[Value]) -> Result<T, ComponentError> {
        let positions = self.positions.as_ref().map_err(ComponentError::new)?;
        let mut values = positions.iter().map(|at| row.get(*at).unwrap_or(&Value::Null));
        let record = match self.shape {
            Shape::Single => T::deserialize(Decoder(values.next().unwrap_or(&Value::Null))),
            _ => T::deserialize(decode::Fields { values, is_csv: self.is_csv }),
        };
        record.map_err(|error| unreadable::<T>(&row, &error))
    }
}

pub(super) fn to_value<T: Data>(data: &T) -> Result<Value, ComponentError> {
    let mut value = Value::Null;
    write_value(data, &mut value).map(|()| value)
}

/// As [`to_value`], into a slot that holds null.
#[inline]
pub(super) fn write_value<T: Data>(data: &T, slot: &mut Value) -> Result<(), ComponentError> {
    data.serialize(Encoder(slot)).map_err(|error| unwritable::<T>(&error))
}

#[inline]
pub(super) fn from_value<T: Data>(value: &Value) -> Result<T, ComponentError> {
    T::deserialize(Decoder(value)).map_err(|error| unreadable::<T>(value, &error))
}

/// Reads a record from the values of a tuple or of a published row, whose fields have these names.
///
/// # Errors
/// If a field of `T` is missing, or has another type.
pub fn from_row<T: Data>(fields: &[SmolStr], values: &[Value]) -> Result<T, ComponentError> {
    match Shape::of::<T>() {
        Shape::Struct(_) => Layout::of::<T>(fields).read(values),
        _ => from_values(values),
    }
}

/// As [`from_row`], for values in the order of the fields of `T`.
///
/// # Errors
/// If `T` has another number of fields, or a value does not have the type of its field.
pub fn from_values<T: Data>(values: &[Value]) -> Result<T, ComponentError> {
    Layout::whole::<T>(values.len()).read(values)
}

/// Returns the line from which [`Dataflow::spout`](super::Dataflow::spout) reads a record. A string
/// of one line that is not blank stays as it is; all else becomes JSON.
///
/// # Errors
/// If JSON cannot represent the record, as an infinite number or a map whose keys are structs.
pub fn to_line<T: Data>(record: &T) -> Result<String, ComponentError> {
    let (shape, value) = (Shape::of::<T>(), to_value(record)?);
    let is_line = |text: &str| {
        !(text.trim().is_empty() || text.contains(['\n', '\r']) || text.starts_with(WRAPPED))
    };
    let line = match (shape, value.as_str()) {
        (Shape::Single, Some(text)) if is_line(text) => Ok(text.into()),
        (Shape::Struct(_), _) => serde_json::to_string(record),
        _ => serde_json::to_string(&Wrapped { value: record }),
    };
    let line = line.map_err(|error| unwritable::<T>(&error))?;
    let read: T = shape.parse(&Record::new(Instant::ZERO, &*line))?;
    match to_value(&read)? == value {
        true => Ok(line),
        false => Err(unwritable::<T>(&format!("JSON changes it into {line}"))),
    }
}

#[cold]
fn unreadable<T>(found: &dyn core::fmt::Debug, error: &dyn ToString) -> ComponentError {
    ComponentError(format!("{found:?} is no `{}`: {}", type_name::<T>(), error.to_string()))
}

#[cold]
fn unwritable<T>(error: &dyn ToString) -> ComponentError {
    ComponentError(format!("a `{}` cannot be stored: {}", type_name::<T>(), error.to_string()))
}
