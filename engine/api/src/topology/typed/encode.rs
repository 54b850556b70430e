//! Serializes into a [`Value`].
//!
//! Structs, tuples and sequences are lists, and a map is a list of pairs. A variant is its name, or
//! a list of its name and its contents. `None` and `()` are null. A `u64` beyond `i64` is text.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::de::value::Error;
use serde::ser::{self, Serialize};

use crate::value::{Value, push_new, push_text};

/// Where a value is written. It is built in place, because each move of a new one stalls the
/// processor.
pub(super) trait Target: Sized {
    fn put(self, build: impl FnOnce() -> Value);

    #[inline]
    fn put_text(self, text: &str) {
        self.put(|| text.into());
    }

    /// Returns the row that takes the items of a list one by one, in place of the list.
    #[inline]
    fn flattened(&mut self) -> Option<&mut Vec<Value>> {
        None
    }
}

/// A slot that holds null.
impl Target for &mut Value {
    #[inline]
    fn put(self, build: impl FnOnce() -> Value) {
        // Null has nothing to drop.
        core::mem::forget(core::mem::replace(self, build()));
    }
}

/// The end of a row. With `IS_FLAT`, it takes each field of a struct or tuple as a value.
pub(super) struct Row<'a, const IS_FLAT: bool>(pub(super) &'a mut Vec<Value>);

impl<const IS_FLAT: bool> Target for Row<'_, IS_FLAT> {
    #[inline(always)]
    fn put(self, build: impl FnOnce() -> Value) {
        push_new(self.0, build);
    }

    #[inline(always)]
    fn put_text(self, text: &str) {
        push_text(self.0, text);
    }

    #[inline]
    fn flattened(&mut self) -> Option<&mut Vec<Value>> {
        IS_FLAT.then_some(self.0)
    }
}

pub(super) struct Encoder<T>(pub(super) T);

/// Collects the items of a list.
pub(super) struct Items<T> {
    target: T,
    own: Vec<Value>,
    variant: Option<&'static str>,
}

#[inline]
fn encode<T: Serialize + ?Sized>(data: &T) -> Result<Value, Error> {
    let mut value = Value::Null;
    data.serialize(Encoder(&mut value)).map(|()| value)
}

/// Appends the value of `data` to a row.
#[inline(always)]
pub(super) fn append<T: Serialize + ?Sized>(data: &T, row: &mut Vec<Value>) -> Result<(), Error> {
    data.serialize(Encoder(Row::<false>(row)))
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

impl<To: Target> Encoder<To> {
    #[inline]
    fn items(self, variant: Option<&'static str>) -> Result<Items<To>, Error> {
        Ok(Items { target: self.0, own: Vec::new(), variant })
    }

    #[inline]
    fn put(self, value: Value) -> Result<(), Error> {
        self.0.put(|| value);
        Ok(())
    }
}

/// Implements methods that take one value, which `$convert` turns into a [`Value`].
macro_rules! scalars {
    ($($($method:ident($ty:ty)),+ => $convert:expr;)+) => {$($(
        #[inline]
        fn $method(self, value: $ty) -> Result<(), Error> {
            self.0.put(|| $convert(value));
            Ok(())
        }
    )+)+};
}

/// Implements methods that begin a list, with the argument that names its variant.
macro_rules! lists {
    ($($method:ident($($name:tt: $ty:ty),*) => $variant:expr;)+) => {$(
        #[inline]
        fn $method(self, $($name: $ty),*) -> Result<Items<To>, Error> {
            self.items($variant)
        }
    )+};
}

impl<To: Target> ser::Serializer for Encoder<To> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Items<To>;
    type SerializeTuple = Items<To>;
    type SerializeTupleStruct = Items<To>;
    type SerializeTupleVariant = Items<To>;
    type SerializeMap = Items<To>;
    type SerializeStruct = Items<To>;
    type SerializeStructVariant = Items<To>;

    scalars! {
        serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_u8(u8),
            serialize_u16(u16), serialize_u32(u32) => |number| Value::Int(i64::from(number));
        serialize_bool(bool), serialize_i64(i64), serialize_f64(f64) => Value::from;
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
    fn serialize_u64(self, number: u64) -> Result<(), Error> {
        match i64::try_from(number) {
            Ok(number) => self.serialize_i64(number),
            Err(_) => self.collect_str(&number),
        }
    }

    #[inline]
    fn serialize_str(self, text: &str) -> Result<(), Error> {
        self.0.put_text(text);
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

impl<To: Target> Items<To> {
    #[inline(always)]
    fn push<T: Serialize + ?Sized>(&mut self, item: &T) -> Result<(), Error> {
        append(item, self.target.flattened().unwrap_or(&mut self.own))
    }

    #[inline(always)]
    fn finish(mut self) -> Result<(), Error> {
        if self.target.flattened().is_none() {
            let items = list(self.own);
            self.target.put(|| match self.variant {
                None => items,
                Some(name) => list([name.into(), items]),
            });
        }
        Ok(())
    }
}

/// Implements the traits of serde that add an item with `$method`, and in a struct with its name.
macro_rules! items {
    ($($name:ident::$method:ident($($field:ty)?);)+) => {$(
        impl<To: Target> ser::$name for Items<To> {
            type Ok = ();
            type Error = Error;

            #[inline(always)]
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

            #[inline(always)]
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

impl<To: Target> ser::SerializeMap for Items<To> {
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
