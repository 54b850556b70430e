//! Deserializes from a [`Value`] that `encode` has written. Text is also read as a number or a
//! Boolean, because that is how a CSV file has them.

use serde::de::value::{Error, MapDeserializer, SeqDeserializer};
use serde::de::{self, Error as _, IntoDeserializer, Visitor};
use serde::forward_to_deserialize_any;

use crate::value::Value;

#[derive(Clone, Copy)]
pub(super) struct Decoder<'a>(pub(super) &'a Value);

/// The fields of a struct or a tuple, in their order.
pub(super) struct Fields<I> {
    pub(super) values: I,
    /// Whether null stands for an empty field of CSV.
    pub(super) is_csv: bool,
}

/// An empty field of CSV: `None` for an option, otherwise empty text.
struct EmptyField;

impl<'de> IntoDeserializer<'de, Error> for Decoder<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

/// Implements methods that parse text as `$ty`.
macro_rules! parsed {
    ($($($method:ident)+ => $ty:ty, $visit:ident;)+) => {$($(
        #[inline]
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            match self.0.as_str().and_then(|text| text.parse::<$ty>().ok()) {
                Some(parsed) => visitor.$visit(parsed),
                None => self.deserialize_any(visitor),
            }
        }
    )+)+};
}

impl<'de> de::Deserializer<'de> for Decoder<'_> {
    type Error = Error;

    #[inline]
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Str(text) => visitor.visit_str(text),
            Value::Int(number) => visitor.visit_i64(*number),
            Value::Float(number) => visitor.visit_f64(*number),
            Value::Bool(is_true) => visitor.visit_bool(*is_true),
            Value::Null => visitor.visit_unit(),
            Value::Bytes(bytes) => visitor.visit_bytes(bytes),
            Value::List(items) => {
                SeqDeserializer::new(items.iter().map(Decoder)).deserialize_any(visitor)
            }
        }
    }

    parsed! {
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_u8
            deserialize_u16 deserialize_u32 => i64, visit_i64;
        deserialize_f32 deserialize_f64 => f64, visit_f64;
        deserialize_bool => bool, visit_bool;
    }

    #[inline(always)]
    fn deserialize_u64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Int(number) => visitor.visit_i64(*number),
            Value::Str(text) if let Ok(number) = text.parse() => visitor.visit_u64(number),
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if *self.0 == Value::Null { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if !matches!(self.0, Value::List(_)) {
            return self.deserialize_any(visitor);
        }
        let entries = self.0.items().iter().map(|pair| {
            let part = |index| Decoder(pair.items().get(index).unwrap_or(&Value::Null));
            (part(0), part(1))
        });
        visitor.visit_map(MapDeserializer::new(entries))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let Value::List(items) = self.0 else { return self.deserialize_any(visitor) };
        Fields { values: items.iter(), is_csv: false }.deserialize_struct(name, fields, visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &str,
        _: &[&str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let (name, contents) = match (self.0, self.0.items()) {
            (Value::Str(_), _) => (self.0, &Value::Null),
            (_, [name, contents]) => (name, contents),
            _ => return Err(Error::custom("expected a variant")),
        };
        visitor.visit_enum(Variant { name: Decoder(name), contents: Decoder(contents) })
    }

    forward_to_deserialize_any! {
        char str string bytes byte_buf unit unit_struct seq tuple tuple_struct identifier
        ignored_any
    }
}

struct Variant<'a> {
    name: Decoder<'a>,
    contents: Decoder<'a>,
}

impl<'de> de::EnumAccess<'de> for Variant<'_> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: de::DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Error> {
        Ok((seed.deserialize(self.name)?, self))
    }
}

impl<'de> de::VariantAccess<'de> for Variant<'_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<S: de::DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self.contents)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        de::Deserializer::deserialize_any(self.contents, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        de::Deserializer::deserialize_struct(self.contents, "", fields, visitor)
    }
}

impl<'de, 'a, I: ExactSizeIterator<Item = &'a Value>> de::Deserializer<'de> for Fields<I> {
    type Error = Error;

    #[inline]
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(self)
    }

    #[inline]
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        match self.values.len() == fields.len() {
            true => self.deserialize_any(visitor),
            false => Err(Error::custom("it reads other fields than it writes; see `Data`")),
        }
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit
        unit_struct newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}

impl<'de, 'a, I: Iterator<Item = &'a Value>> de::SeqAccess<'de> for Fields<I> {
    type Error = Error;

    /// A field that refuses null is missing, as after `skip_serializing_if`. Serde then takes its
    /// `default`, or fails.
    #[inline]
    fn next_element_seed<S: de::DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        match self.values.next() {
            None => Ok(None),
            Some(Value::Null) if self.is_csv => Ok(seed.deserialize(EmptyField).ok()),
            Some(null @ Value::Null) => Ok(seed.deserialize(Decoder(null)).ok()),
            Some(value) => seed.deserialize(Decoder(value)).map(Some),
        }
    }
}

impl<'de> de::Deserializer<'de> for EmptyField {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_str("")
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_none()
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf unit unit_struct
        newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}
