//! Serializes into a [`Value`].
//!
//! Structs, tuples and sequences are lists, and a map is a list of pairs. A variant is its name, or
//! a list of its name and its contents. `None` and `()` are null. A `u64` beyond `i64` is text.

use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::de::value::Error;
use serde::ser::{self, Serialize};

use crate::value::{Value, push_new, push_text};

/// Writes a value in place, because each move of a new one stalls the processor.
pub(super) enum Encoder<'a> {
    /// A slot that holds null.
    Slot(&'a mut Value),
    /// A row, to which the fields of a struct or tuple are appended.
    Fields(&'a mut Vec<Value>),
}

/// Collects the items of a list.
pub(super) struct Items<'a> {
    target: Encoder<'a>,
    own: Vec<Value>,
    variant: Option<&'static str>,
}

#[inline]
fn encode<T: Serialize + ?Sized>(data: &T) -> Result<Value, Error> {
    let mut value = Value::Null;
    data.serialize(Encoder::Slot(&mut value)).map(|()| value)
}

/// Appends the value of `data` to a row.
#[inline]
pub(super) fn append<T: Serialize + ?Sized>(data: &T, row: &mut Vec<Value>) -> Result<(), Error> {
    let index = row.len();
    push_new(row, || Value::Null);
    data.serialize(Encoder::Slot(&mut row[index]))
}

fn list(items: impl Into<Vec<Value>>) -> Value {
    Value::List(Arc::new(items.into()))
}

/// Returns the items of a collection of the type `C` as a list. Those of a hash map or set are
/// sorted, because its order differs between runs. Only the name of the type tells which it is.
fn collection<C>(mut items: Vec<Value>) -> Value {
    let outer_type = core::any::type_name::<C>().split('<').next().unwrap_or_default();
    if outer_type.ends_with("HashMap") || outer_type.ends_with("HashSet") {
        items.sort();
    }
    list(items)
}

impl<'a> Encoder<'a> {
    #[inline]
    fn items(self, variant: Option<&'static str>) -> Result<Items<'a>, Error> {
        Ok(Items { target: self, own: Vec::new(), variant })
    }

    #[inline]
    fn put(self, value: Value) -> Result<(), Error> {
        match self {
            // Null has nothing to drop.
            Encoder::Slot(slot) => core::mem::forget(core::mem::replace(slot, value)),
            Encoder::Fields(row) => row.push(value),
        }
        Ok(())
    }
}

/// Implements methods that take one value, which `$convert` turns into a [`Value`].
macro_rules! scalars {
    ($($($method:ident($ty:ty)),+ => $convert:expr;)+) => {$($(
        #[inline]
        fn $method(self, value: $ty) -> Result<(), Error> {
            self.put($convert(value))
        }
    )+)+};
}

/// Implements methods that begin a list, with the argument that names its variant.
macro_rules! lists {
    ($($method:ident($($name:tt: $ty:ty),*) => $variant:expr;)+) => {$(
        #[inline]
        fn $method(self, $($name: $ty),*) -> Result<Items<'a>, Error> {
            self.items($variant)
        }
    )+};
}

impl<'a> ser::Serializer for Encoder<'a> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Items<'a>;
    type SerializeTuple = Items<'a>;
    type SerializeTupleStruct = Items<'a>;
    type SerializeTupleVariant = Items<'a>;
    type SerializeMap = Items<'a>;
    type SerializeStruct = Items<'a>;
    type SerializeStructVariant = Items<'a>;

    scalars! {
        serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_u8(u8),
            serialize_u16(u16), serialize_u32(u32) => |number| Value::Int(i64::from(number));
        serialize_bool(bool), serialize_i64(i64), serialize_f64(f64) => Value::from;
        serialize_u64(u64) => |number: u64| {
            i64::try_from(number).map_or_else(|_| number.to_string().into(), Value::Int)
        };
        serialize_f32(f32) => |number| Value::Float(f64::from(number));
        serialize_char(char) => |letter: char| Value::from(&*letter.encode_utf8(&mut [0; 4]));
        serialize_bytes(&[u8]) => |bytes| Value::Bytes(Arc::from(bytes));
        serialize_unit_struct(&'static str) => |_| Value::Null;
    }

    lists! {
        serialize_seq(_: Option<usize>) => None;
        serialize_map(_: Option<usize>) => None;
        serialize_tuple(_: usize) => None;
        serialize_tuple_struct(_: &'static str, _: usize) => None;
        serialize_struct(_: &'static str, _: usize) => None;
        serialize_tuple_variant(_: &'static str, _: u32, name: &'static str, _: usize)
            => Some(name);
        serialize_struct_variant(_: &'static str, _: u32, name: &'static str, _: usize)
            => Some(name);
    }

    #[inline]
    fn serialize_str(self, text: &str) -> Result<(), Error> {
        match self {
            Encoder::Slot(slot) => slot.set_text(text),
            Encoder::Fields(row) => push_text(row, text),
        }
        Ok(())
    }

    fn collect_seq<C: IntoIterator<Item: Serialize>>(self, items: C) -> Result<(), Error> {
        let items: Result<_, _> = items.into_iter().map(|item| encode(&item)).collect();
        self.put(collection::<C>(items?))
    }

    fn collect_map<K: Serialize, V: Serialize, C: IntoIterator<Item = (K, V)>>(
        self,
        entries: C,
    ) -> Result<(), Error> {
        let pairs: Result<_, _> = entries.into_iter().map(|pair| encode(&pair)).collect();
        self.put(collection::<C>(pairs?))
    }

    fn serialize_unit(self) -> Result<(), Error> {
        self.put(Value::Null)
    }

    fn serialize_none(self) -> Result<(), Error> {
        self.put(Value::Null)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, inner: &T) -> Result<(), Error> {
        match encode(inner)? {
            Value::Null => {
                Err(ser::Error::custom("`Some(None)` or `Some(())` would become `None`"))
            }
            value => self.put(value),
        }
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        inner: &T,
    ) -> Result<(), Error> {
        self.put(encode(inner)?)
    }

    fn serialize_unit_variant(self, _: &str, _: u32, name: &str) -> Result<(), Error> {
        self.put(name.into())
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        name: &'static str,
        inner: &T,
    ) -> Result<(), Error> {
        self.put(list([name.into(), encode(inner)?]))
    }
}

impl Items<'_> {
    #[inline]
    fn push<T: Serialize + ?Sized>(&mut self, item: &T) -> Result<(), Error> {
        match &mut self.target {
            Encoder::Slot(_) => append(item, &mut self.own),
            Encoder::Fields(row) => append(item, row),
        }
    }

    #[inline]
    fn finish(self) -> Result<(), Error> {
        match (self.target, self.variant) {
            (Encoder::Fields(_), _) => Ok(()),
            (slot, None) => slot.put(list(self.own)),
            (slot, Some(name)) => slot.put(list([name.into(), list(self.own)])),
        }
    }
}

/// Implements the traits of serde that add an item with `$method`, and in a struct with its name.
macro_rules! items {
    ($($name:ident::$method:ident($($field:ty)?);)+) => {$(
        impl ser::$name for Items<'_> {
            type Ok = ();
            type Error = Error;

            #[inline]
            fn $method<T: Serialize + ?Sized>(
                &mut self,
                $(_: $field,)?
                item: &T,
            ) -> Result<(), Error> {
                self.push(item)
            }

            $(fn skip_field(&mut self, _: $field) -> Result<(), Error> {
                self.push(&())
            })?

            #[inline]
            fn end(self) -> Result<(), Error> {
                self.finish()
            }
        }
    )+};
}

items! {
    SerializeSeq::serialize_element();
    SerializeTuple::serialize_element();
    SerializeTupleStruct::serialize_field();
    SerializeTupleVariant::serialize_field();
    SerializeStruct::serialize_field(&'static str);
    SerializeStructVariant::serialize_field(&'static str);
}

impl ser::SerializeMap for Items<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        self.push(key)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        let key = self.own.pop().unwrap_or(Value::Null);
        self.own.push(list([key, encode(value)?]));
        Ok(())
    }

    fn end(self) -> Result<(), Error> {
        self.finish()
    }
}
