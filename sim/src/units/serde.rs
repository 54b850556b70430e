//! Serde support for quantities and names: they are strings, as in settings files.

use core::fmt;
use core::marker::PhantomData;

use serde_core::de::{Error, Unexpected, Visitor};
pub use serde_core::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Bandwidth, Between, Drift, Rate, Share, SignedSpan, Size, Text};
use crate::time::Span;

/// Implements `Serialize` and `Deserialize` for types that implement [`Text`].
#[macro_export]
macro_rules! serde_as_text {
    ($($type:ty),+) => {$(
        const _: () = {
            use ::core::result::Result;
            use $crate::units::serde::{Deserialize, Deserializer, Serialize, Serializer};
            impl Serialize for $type {
                fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                    to.serialize_str(&$crate::units::Text::print(self))
                }
            }
            impl<'de> Deserialize<'de> for $type {
                fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                    $crate::units::serde::deserialize(from)
                }
            }
        };
    )+};
}

serde_as_text!(Span, SignedSpan, Drift, Size, Rate, Bandwidth, Share);

impl<T: Text + Copy + PartialOrd> Serialize for Between<T> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&self.print())
    }
}

impl<'de, T: Text + Copy + PartialOrd> Deserialize<'de> for Between<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        deserialize(from)
    }
}

/// Deserializes a value with [`Text::parse`], or from an integer if the type accepts one.
///
/// # Errors
/// If the input has another type or is invalid.
pub fn deserialize<'de, T: Text, D: Deserializer<'de>>(from: D) -> Result<T, D::Error> {
    match T::WHOLE {
        Some(_) => from.deserialize_any(TextVisitor(PhantomData)),
        None => from.deserialize_str(TextVisitor(PhantomData)),
    }
}

struct TextVisitor<T>(PhantomData<T>);

impl<T: Text> Visitor<'_> for TextVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} such as \"{}\"", T::WHAT, T::EXAMPLE)
    }
    fn visit_str<E: Error>(self, text: &str) -> Result<T, E> {
        T::parse(text).map_err(E::custom)
    }
    fn visit_u64<E: Error>(self, number: u64) -> Result<T, E> {
        T::from_number(number).ok_or_else(|| E::invalid_value(Unexpected::Unsigned(number), &self))
    }
    fn visit_i64<E: Error>(self, number: i64) -> Result<T, E> {
        match u64::try_from(number) {
            Ok(number) => self.visit_u64(number),
            Err(_) => Err(E::invalid_value(Unexpected::Signed(number), &self)),
        }
    }
}
