//! Serializes into a [`Value`].
//!
//! Structs, tuples and sequences are lists, and a map is a list of pairs. A variant is its name, or
//! a list of its name and its contents. `None` and `()` are null. A `u64` beyond `i64` is text.

use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::de::value::Error;
use serde::ser::{self, Serialize};

use crate::value::Value;

/// With a `row`, the fields of a struct or tuple are appended to that, which saves an allocation.
pub(super) struct Encoder<'a> {
    pub(super) row: Option<&'a mut Vec<Value>>,
}

/// Collects the items of a list.
pub(super) struct Items<'a> {
    row: Option<&'a mut Vec<Value>>,
    own: Vec<Value>,
    variant: Option<&'static str>,
}

#[inline]
fn encode<T: Serialize + ?Sized>(data: &T) -> Result<Value, Error> {
    data.serialize(Encoder { row: None })
}

fn list(items: impl Into<Vec<Value>>) -> Value {
    Value::List(Arc::new(items.into()))
}

impl<'a> Encoder<'a> {
    #[inline]
    fn items(self, variant: Option<&'static str>) -> Result<Items<'a>, Error> {
        Ok(Items { row: self.row, own: Vec::new(), variant })
    }
}

/// Implements methods that take one value, which `$convert` turns into a [`Value`].
macro_rules! scalars {
    ($($($method:ident($ty:ty)),+ => $convert:expr;)+) => {$($(
        #[inline]
        fn $method(self, value: $ty) -> Result<Value, Error> {
            Ok($convert(value))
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
    type Ok = Value;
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
        serialize_bool(bool), serialize_i64(i64), serialize_f64(f64), serialize_str(&str)
            => Value::from;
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

    fn serialize_unit(self) -> Result<Value, Error> {
        Ok(Value::Null)
    }

    fn serialize_none(self) -> Result<Value, Error> {
        Ok(Value::Null)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, inner: &T) -> Result<Value, Error> {
        match encode(inner)? {
            Value::Null => {
                Err(ser::Error::custom("`Some(None)` or `Some(())` would become `None`"))
            }
            value => Ok(value),
        }
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        inner: &T,
    ) -> Result<Value, Error> {
        encode(inner)
    }

    fn serialize_unit_variant(self, _: &str, _: u32, name: &str) -> Result<Value, Error> {
        Ok(name.into())
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        name: &'static str,
        inner: &T,
    ) -> Result<Value, Error> {
        Ok(list([name.into(), encode(inner)?]))
    }
}

impl Items<'_> {
    #[inline]
    fn push<T: Serialize + ?Sized>(&mut self, item: &T) -> Result<(), Error> {
        self.row.as_deref_mut().unwrap_or(&mut self.own).push(encode(item)?);
        Ok(())
    }

    #[inline]
    fn finish(self) -> Result<Value, Error> {
        Ok(match (self.row, self.variant) {
            (Some(_), _) => Value::Null,
            (None, None) => list(self.own),
            (None, Some(name)) => list([name.into(), list(self.own)]),
        })
    }
}

/// Implements the traits of serde that add an item with `$method`, and in a struct with its name.
macro_rules! items {
    ($($name:ident::$method:ident($($field:ty)?);)+) => {$(
        impl ser::$name for Items<'_> {
            type Ok = Value;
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
            fn end(self) -> Result<Value, Error> {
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
    type Ok = Value;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        self.push(key)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        let key = self.own.pop().unwrap_or(Value::Null);
        self.own.push(list([key, encode(value)?]));
        Ok(())
    }

    fn end(self) -> Result<Value, Error> {
        self.finish()
    }
}
