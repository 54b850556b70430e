//! Settings: `serde` reads them from a tree with positions, and `schemars` describes them.
//!
//! A file and its overrides are merged into one tree of [`TreeNode`]s, which is then deserialized.
//! Each error has the position of its key or value. [`settings`](macro@settings) derives the traits
//! of both libraries, and lets a field declare its default and its [range](Ranges) beside its
//! documentation.
//!
//! ```
//! use stormglass_sim::settings::{SettingsValue, TreeEntry, TreeNode, settings};
//! use stormglass_sim::time::Span;
//!
//! /// How tuples flow.
//! #[settings]
//! #[derive(Clone, PartialEq, Debug)]
//! pub struct Flow {
//!     /// A batch that is not full is sent after this time.
//!     #[setting(default = Span::millis(100))]
//!     pub flush: Span,
//!     /// Tuples in a full batch.
//!     #[setting(default = 100)]
//!     pub batch_size: u32,
//! }
//!
//! let flow = Flow::read(&TreeNode::table(vec![TreeEntry::new("flush", "2s")])).unwrap();
//! assert_eq!(flow, Flow { flush: Span::secs(2), batch_size: 100 });
//! assert_eq!(flow.write().to_string(), r#"{ flush = "2s", batch-size = 100 }"#);
//!
//! let error = Flow::read(&TreeNode::table(vec![TreeEntry::new("flsh", "2s")])).unwrap_err();
//! assert_eq!(error.message, "unknown key `flsh`");
//! assert_eq!(error.help, "did you mean `flush`?");
//! ```
//!
//! # Why not `#[serde(flatten)]`
//!
//! It copies values into a buffer, which loses their positions and the list of valid keys. With a
//! flattened generator, `{ chance = "5%", brust = { mean = "1s" } }` gives "no variant of enum
//! Generator found in flattened data", at the whole table. [`read_beside`] gives "unknown key
//! \`brust\`" at that key, and "did you mean \`burst\`?". A table that combines the keys of several
//! types therefore implements [`TreeForm`], and lets serde read each part.

use alloc::format;
use alloc::vec::Vec;

use serde::Serialize;
use serde::de::DeserializeOwned;

mod deserializer;
mod ranges;
mod spelling;
#[cfg(test)]
mod tests;
mod tree;
mod tree_serde;

pub use deserializer::{read_beside, read_strictly};
pub use ranges::{
    InvalidValue, NestedField, POSITIVE, PlainField, Ranges, check_range, invalid, read_bounded,
};
pub use schemars::{self, JsonSchema, Schema, SchemaGenerator};
#[doc(hidden)]
pub use serde;
pub use spelling::{nearest, suggest};
pub use stormglass_derive::settings;
pub use tree::{SettingsError, SettingsTree, TreeEntry, TreeKey, TreeNode};

/// Re-exports from `alloc` for derived code.
#[doc(hidden)]
pub mod parts {
    pub use alloc::borrow::Cow;
    pub use alloc::string::String;
}

/// Any serde type, as a value of a settings tree.
pub trait SettingsValue: Serialize + DeserializeOwned {
    /// Deserializes a value.
    ///
    /// # Errors
    /// The first error, with its position.
    fn read(from: &TreeNode) -> Result<Self, SettingsError> {
        read_beside(from, &[]).map(|(value, _)| value)
    }

    /// Deserializes the variant of an enum that the key of `entry` names.
    ///
    /// # Errors
    /// As [`SettingsValue::read`].
    fn read_variant(entry: &TreeEntry) -> Result<Self, SettingsError> {
        Self::read(&TreeNode::table(Vec::from([entry.clone()])))
    }

    /// Serializes the value to a tree, with keys in the order of their declaration.
    fn write(&self) -> TreeNode {
        // `serde_json::Value` would sort the keys.
        tree_serde::from_json(&serde_json::to_string(self).expect("settings are plain data"))
    }
}

impl<T: Serialize + DeserializeOwned> SettingsValue for T {}

/// A value that needs the tree to read itself, because its keys depend on each other or belong to
/// several types. [`serde_as_tree`](crate::serde_as_tree) makes it a serde type.
pub trait TreeForm: Sized {
    /// Reads the value.
    ///
    /// # Errors
    /// The first error, with its position.
    fn read_tree(from: &TreeNode) -> Result<Self, SettingsError>;
    /// Returns a tree from which [`TreeForm::read_tree`] reads the same value.
    fn write_tree(&self) -> TreeNode;
}

/// Implements `Serialize` and `Deserialize` for a [`TreeForm`]. With `schema =`, a function of the
/// generator, it also implements `JsonSchema`.
#[macro_export]
macro_rules! serde_as_tree {
    ($type:ty $(, schema = $schema:expr)?) => {
        const _: () = {
            use ::core::result::Result;
            use $crate::settings::serde::{Deserialize, Deserializer, Serialize, Serializer, de};
            use $crate::settings::{TreeForm, TreeNode};
            impl Serialize for $type {
                fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                    self.write_tree().serialize(to)
                }
            }
            impl<'de> Deserialize<'de> for $type {
                fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                    Self::read_tree(&TreeNode::deserialize(from)?).map_err(de::Error::custom)
                }
            }
        };
        $(impl $crate::settings::JsonSchema for $type {
            fn schema_name() -> $crate::settings::parts::Cow<'static, str> {
                stringify!($type).into()
            }
            fn json_schema(
                generator: &mut $crate::settings::SchemaGenerator,
            ) -> $crate::settings::Schema {
                let schema: fn(&mut $crate::settings::SchemaGenerator) -> _ = $schema;
                schema(generator)
            }
        })?
    };
}

/// Returns the single entry of a table, whose key must be one of `names`.
///
/// # Errors
/// If the table has no entry, more than one, or an unknown key.
pub fn only<'n>(from: &'n TreeNode, names: &[&str]) -> Result<&'n TreeEntry, SettingsError> {
    let entries = from.as_table()?;
    if let Some(unknown) = entries.iter().find(|entry| !names.contains(&entry.key.as_str())) {
        return Err(unknown.unknown(names));
    }
    match entries {
        [entry] => Ok(entry),
        [] => Err(from.error("a key is missing", format!("write one of {}", names.join(", ")))),
        [_, second, ..] => Err(SettingsError::new(
            second.key_span.clone(),
            "only one of these keys is allowed",
            "",
        )),
    }
}
