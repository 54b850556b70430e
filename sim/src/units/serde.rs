//! Serde support for quantities and names: they are strings, as in settings files.

use alloc::borrow::Cow;
use alloc::format;
use alloc::string::{String, ToString};
use core::fmt;
use core::marker::PhantomData;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Bandwidth, Between, Drift, Rate, Seed, Share, SignedSpan, Size, Text};
use crate::settings::{SettingsError, SettingsTree, TreeNode};
use crate::time::{Instant, Span};

/// Implements `Serialize`, `Deserialize` and `JsonSchema` for types that implement [`Text`].
#[macro_export]
macro_rules! serde_as_text {
    ($($type:ty),+) => {$(
        const _: () = {
            use ::core::result::Result;
            use $crate::settings::serde::{Deserialize, Deserializer, Serialize, Serializer};
            use $crate::settings::{JsonSchema, Schema, SchemaGenerator};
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
            // `inline` compiles these only in the crates that use them.
            impl JsonSchema for $type {
                #[inline]
                fn schema_name() -> $crate::settings::parts::Cow<'static, str> {
                    ::core::any::type_name::<Self>().into()
                }
                #[inline]
                fn json_schema(_: &mut SchemaGenerator) -> Schema {
                    $crate::units::serde::schema::<Self>()
                }
            }
        };
    )+};
}

serde_as_text!(Span, Instant, SignedSpan, Drift, Size, Rate, Bandwidth, Share, Seed);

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

impl<T: Text + Copy + PartialOrd> JsonSchema for Between<T> {
    fn schema_name() -> Cow<'static, str> {
        core::any::type_name::<Self>().into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        schema::<Self>()
    }
}

/// Returns the schema of the strings and integers that `T` accepts.
pub fn schema<T: Text>() -> Schema {
    text_schema(T::NAMES, T::PATTERN, T::EXAMPLE, T::WHOLE)
}

fn text_schema(names: &[&str], pattern: &str, example: &str, max: Option<u64>) -> Schema {
    let text = json_schema!({ "type": "string", "pattern": pattern, "examples": [example] });
    match max {
        _ if !names.is_empty() => json_schema!({ "type": "string", "enum": names }),
        Some(max) => {
            json_schema!({ "anyOf": [{ "type": "integer", "minimum": 0, "maximum": max }, text] })
        }
        None => text,
    }
}

/// Reads a value with [`Text::parse`], or from an integer if the type accepts one.
pub(crate) fn read<T: Text>(from: &TreeNode) -> Result<T, SettingsError> {
    let value = match &from.tree {
        SettingsTree::Text(text) => {
            return T::parse(text).map_err(|error| from.error(error.message, error.help));
        }
        SettingsTree::Whole(number) => u64::try_from(*number).ok().and_then(T::from_number),
        _ => None,
    };
    value.ok_or_else(|| invalid_value(from, T::WHAT, T::EXAMPLE, T::WHOLE))
}

/// Builds the error for a value of the wrong type or out of range.
fn invalid_value(from: &TreeNode, what: &str, example: &str, max: Option<u64>) -> SettingsError {
    let expected = expectation(what, example, max);
    match (&from.tree, max) {
        (SettingsTree::Whole(_) | SettingsTree::Real(_), Some(_)) => {
            from.error(format!("`{from}` is not {expected}"), "")
        }
        (SettingsTree::Whole(_) | SettingsTree::Real(_), None) => {
            from.error(format!("`{from}` is not {what}"), format!("write {expected}"))
        }
        _ => from.mismatch(&expected),
    }
}

fn expectation(what: &str, example: &str, max: Option<u64>) -> String {
    match max {
        Some(max) => format!("{what} from 0 to {max}"),
        None => format!("{what} such as \"{example}\""),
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
        f.write_str(&expectation(T::WHAT, T::EXAMPLE, T::WHOLE))
    }
    fn visit_str<E: Error>(self, text: &str) -> Result<T, E> {
        read(&SettingsTree::Text(text.to_string()).into()).map_err(E::custom)
    }
    fn visit_u64<E: Error>(self, number: u64) -> Result<T, E> {
        read(&number.into()).map_err(E::custom)
    }
    fn visit_i64<E: Error>(self, number: i64) -> Result<T, E> {
        read(&SettingsTree::Whole(number.into()).into()).map_err(E::custom)
    }
    fn visit_f64<E: Error>(self, number: f64) -> Result<T, E> {
        read(&SettingsTree::Real(number).into()).map_err(E::custom)
    }
}

/// For `#[serde(with)]`: a `u64` as a string, because JSON has no 64-bit integers.
pub mod quoted {
    use super::{Deserialize, Deserializer, Error, Serializer, String, format};

    pub fn serialize<S: Serializer>(number: &u64, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(number)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
        let text = String::deserialize(from)?;
        text.parse().map_err(|_| Error::custom(format!("`{text}` is not a number")))
    }
}
