//! Schemas of settings, from which JSON schemas and reference pages are generated.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::{Field, SettingsTree, Slot, TreeNode};
use crate::units::Text;

/// The values that a setting accepts.
#[derive(Clone, Debug, PartialEq)]
pub enum Schema {
    /// Any table.
    Any,
    /// A value whose type is not known.
    Unknown,
    /// `true` or `false`.
    Flag,
    Real,
    /// An integer from 0 to this maximum.
    Whole(u64),
    /// A string, with a regular expression that it matches and an example. Either may be empty.
    Text(&'static str, &'static str),
    /// One of these names.
    Names(&'static [&'static str]),
    /// A value that matches any of these schemas.
    Either(Vec<Schema>),
    /// A list with this element schema.
    List(Box<Schema>),
    /// A map with the allowed keys (any key if the list is empty) and the schema of its values.
    Map(&'static [&'static str], Box<Schema>),
    /// A table with a description and these keys.
    Table(&'static str, Vec<KeySchema>),
    /// A recursive reference to the enclosing table.
    Recursive,
}

/// Schema of one key of a table.
#[derive(Clone, Debug, PartialEq)]
pub struct KeySchema {
    pub key: &'static str,
    /// Description of the key. If empty, the description of its schema applies.
    pub doc: &'static str,
    pub required: bool,
    /// Default value; `None` if there is none or it is a table.
    pub default: Option<TreeNode>,
    pub schema: Schema,
}

impl KeySchema {
    /// Creates an optional key without a default, for a nested table.
    pub fn table(key: &'static str, doc: &'static str, schema: Schema) -> KeySchema {
        KeySchema { key, doc, required: false, default: None, schema }
    }
}

impl Schema {
    /// Adds keys to a table schema. Other schemas are returned unchanged.
    #[must_use]
    pub fn with_keys(mut self, more: Vec<KeySchema>) -> Schema {
        if let Schema::Table(_, keys) = &mut self {
            keys.extend(more);
        }
        self
    }
    pub(super) fn of_text<T: Text>() -> Schema {
        let text = Schema::Text(T::PATTERN, T::EXAMPLE);
        match T::WHOLE {
            _ if !T::NAMES.is_empty() => Schema::Names(T::NAMES),
            Some(max) if T::PATTERN.is_empty() => Schema::Whole(max),
            Some(max) => Schema::Either(Vec::from([Schema::Whole(max), text])),
            None => text,
        }
    }
}

/// Returns the schema of a table with these fields, taking their current values as the defaults.
pub fn describe(doc: &'static str, fields: Vec<Field<'_>>) -> Schema {
    let mut keys = Vec::new();
    for Field { key, doc, required, slot } in fields {
        let (schema, default) = match slot {
            Slot::Value(value) if required || value.is_absent() => (value.schema(), None),
            Slot::Value(value) => (value.schema(), Some(value.write())),
            Slot::Table(doc, fields) => (describe(doc, fields), None),
        };
        if key.is_empty() {
            return schema;
        }
        let default = default.filter(|node| !matches!(node.tree, SettingsTree::Table(_)));
        keys.push(KeySchema { key, doc, required, default, schema });
    }
    Schema::Table(doc, keys)
}
