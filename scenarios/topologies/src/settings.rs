//! Settings of topologies as plain serde types, read from the tree of a scenario file.
//!
//! Serde's formats cannot read the tree, which merges a file with `--set`, and they ignore unknown
//! keys. Here each error has its position, and a key that the type does not use is an error, also
//! without `deny_unknown_fields`.

use std::cell::RefCell;
use std::{fmt, ptr, slice};

use serde::de::value::StrDeserializer;
use serde::de::{self, DeserializeOwned, DeserializeSeed, Expected, Unexpected, Visitor};
use serde::{Serialize, forward_to_deserialize_any};
use stormglass_sim::settings::{
    SettingsError, SettingsTree, SettingsValue, TreeEntry, TreeNode, only, suggest,
};

mod schema;
#[cfg(test)]
mod tests;

pub(crate) use schema::schema;

/// Reads settings of type `S` from a tree.
pub(crate) fn read<S: Serialize + DeserializeOwned>(tree: &TreeNode) -> Result<S, SettingsError> {
    let pass = Pass::default();
    let settings: S = pass.read(tree)?;
    // For `flatten`, `tag` and `untagged`, serde copies values into a buffer and drops unknown keys
    // there. A key was dropped if a value that no type accepts gives the same settings.
    let as_json = |settings: &S| serde_json::to_value(settings).ok();
    for entry in pass.untyped.take() {
        let spoiled = Pass { spoiled: Some(&entry.value), ..Pass::default() };
        if spoiled.read(tree).is_ok_and(|other| as_json(&other) == as_json(&settings)) {
            return Err(unused_key(entry));
        }
    }
    Ok(settings)
}

fn unused_key(entry: &TreeEntry) -> SettingsError {
    let (message, help) = (format!("unknown key `{}`", entry.key), "correct it or remove it");
    SettingsError::new(entry.key_span.clone(), message, help)
}

/// One deserialization of a tree.
#[derive(Default)]
struct Pass<'a> {
    /// Entries whose values were requested without a type.
    untyped: RefCell<Vec<&'a TreeEntry>>,
    /// Node that is presented as invalid bytes.
    spoiled: Option<&'a TreeNode>,
}

impl<'a> Pass<'a> {
    fn read<S: DeserializeOwned>(&self, node: &'a TreeNode) -> Result<S, SettingsError> {
        let reader = NodeReader { node, entry: None, pass: self };
        reader.read(std::marker::PhantomData).map_err(|error| error.0)
    }
}

/// An error whose position is empty until [`Error::at`] sets it.
#[derive(Debug)]
struct Error(SettingsError);

impl Error {
    fn new(message: impl Into<String>, help: impl Into<String>) -> Error {
        Error(SettingsError::new(0..0, message, help))
    }
    fn at(mut self, span: &std::ops::Range<usize>) -> Error {
        if self.0.span == (0..0) {
            self.0.span = span.clone();
        }
        self
    }
}

impl From<SettingsError> for Error {
    fn from(error: SettingsError) -> Error {
        Error(error)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.message)
    }
}

impl std::error::Error for Error {}

impl de::Error for Error {
    fn custom<T: fmt::Display>(message: T) -> Error {
        // In this format the errors of quantities include their remedy.
        let text = format!("{message:#}");
        let (message, help) = text.split_once("\nhelp: ").unwrap_or((&text, ""));
        Error::new(message, help)
    }
    fn invalid_type(found: Unexpected<'_>, expected: &dyn Expected) -> Error {
        let found = match found {
            Unexpected::Str(text) => TreeNode::from(text).describe(),
            Unexpected::Unsigned(number) => format!("the number {number}"),
            Unexpected::Signed(number) => format!("the number {number}"),
            Unexpected::Float(number) => format!("the number {number:?}"),
            Unexpected::Bool(flag) => flag.to_string(),
            Unexpected::Seq => "a list".to_string(),
            Unexpected::Map => "a table".to_string(),
            other => other.to_string(),
        };
        Error::new(format!("expected {expected}, found {found}"), "")
    }
    fn invalid_value(found: Unexpected<'_>, expected: &dyn Expected) -> Error {
        Error::invalid_type(found, expected)
    }
    fn unknown_variant(name: &str, names: &'static [&'static str]) -> Error {
        Error::new(
            format!("unknown value `{name}`"),
            suggest(name, names.iter().copied(), "values"),
        )
    }
    fn unknown_field(key: &str, keys: &'static [&'static str]) -> Error {
        Error(TreeEntry::new(key, TreeNode::blank()).unknown(keys))
    }
    fn missing_field(key: &'static str) -> Error {
        Error::new(format!("the key `{key}` is missing"), "")
    }
}

/// Deserializer for one node.
#[derive(Clone, Copy)]
struct NodeReader<'a, 'p> {
    node: &'a TreeNode,
    /// Entry whose value the node is.
    entry: Option<&'a TreeEntry>,
    pass: &'p Pass<'a>,
}

impl<'a> NodeReader<'a, '_> {
    fn read<'de, T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Error> {
        seed.deserialize(self).map_err(|error| error.at(&self.node.span))
    }

    fn value_of(self, entry: &'a TreeEntry) -> Self {
        NodeReader { node: &entry.value, entry: Some(entry), ..self }
    }

    /// Reads a type of the scenario's own settings, with the same rules and errors.
    fn parse<T: SettingsValue>(self) -> Result<T, Error> {
        let mut value = T::blank();
        value.read(self.node)?;
        Ok(value)
    }

    fn mismatch(self, expected: &str) -> Error {
        Error::new(format!("expected {expected}, found {}", self.node.describe()), "")
    }

    /// Presents the node as what it is. A table may have only `keys`, if they are given.
    fn visit<'de, V: Visitor<'de>>(
        self,
        keys: Option<&'static [&'static str]>,
        visitor: V,
    ) -> Result<V::Value, Error> {
        match &self.node.tree {
            SettingsTree::Text(_) => visitor.visit_string(self.parse()?),
            SettingsTree::Whole(number) => match (u64::try_from(*number), i64::try_from(*number)) {
                (Ok(number), _) => visitor.visit_u64(number),
                (_, Ok(number)) => visitor.visit_i64(number),
                _ => visitor.visit_i128(*number),
            },
            SettingsTree::Real(number) => visitor.visit_f64(*number),
            SettingsTree::Flag(flag) => visitor.visit_bool(*flag),
            SettingsTree::List(nodes) => {
                let mut list = ListReader { parent: self, nodes: nodes.iter() };
                let value = visitor.visit_seq(&mut list)?;
                let Some(extra) = list.nodes.next() else { return Ok(value) };
                let help = format!("write {}", nodes.len() - list.nodes.len() - 1);
                Err(extra.error("the list has too many elements", help).into())
            }
            SettingsTree::Table(entries) => {
                let entries = entries.iter();
                visitor.visit_map(TableReader { parent: self, keys, entries, current: None })
            }
        }
    }

    fn visit_table<'de, V: Visitor<'de>>(
        self,
        keys: Option<&'static [&'static str]>,
        visitor: V,
    ) -> Result<V::Value, Error> {
        match self.node.tree {
            SettingsTree::Table(_) => self.visit(keys, visitor),
            _ => Err(self.mismatch("a table")),
        }
    }
}

macro_rules! parsed {
    ($($method:ident => $visit:ident,)+) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            visitor.$visit(self.parse()?)
        }
    )+};
}

macro_rules! integers {
    ($($method:ident => $type:ident,)+) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            match self.node.tree {
                SettingsTree::Whole(n) if $type::try_from(n).is_ok() => self.visit(None, visitor),
                _ => {
                    let (min, max) = ($type::MIN, $type::MAX);
                    Err(self.mismatch(&format!("a whole number from {min} to {max}")))
                }
            }
        }
    )+};
}

impl<'de> de::Deserializer<'de> for NodeReader<'_, '_> {
    type Error = Error;

    parsed! {
        deserialize_bool => visit_bool,
        deserialize_u16 => visit_u16,
        deserialize_u32 => visit_u32,
        deserialize_u64 => visit_u64,
        deserialize_f32 => visit_f64,
        deserialize_f64 => visit_f64,
        deserialize_string => visit_string,
    }
    integers! {
        deserialize_u8 => u8,
        deserialize_i8 => i8,
        deserialize_i16 => i16,
        deserialize_i32 => i32,
        deserialize_i64 => i64,
    }
    forward_to_deserialize_any!(i128 u128 char bytes byte_buf identifier tuple tuple_struct);

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.pass.spoiled.is_some_and(|spoiled| ptr::eq(spoiled, self.node)) {
            return visitor.visit_bytes(&[0xff]);
        }
        self.pass.untyped.borrow_mut().extend(self.entry);
        self.visit(None, visitor)
    }
    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.entry.map_or_else(|| visitor.visit_unit(), |entry| Err(unused_key(entry).into()))
    }
    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.visit(None, visitor)
    }
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_some(self)
    }
    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        de::VariantAccess::unit_variant(self)?;
        visitor.visit_unit()
    }
    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _: &str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_unit(visitor)
    }
    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }
    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.node.tree {
            SettingsTree::List(_) => self.visit(None, visitor),
            _ => Err(self.mismatch("a list")),
        }
    }
    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.visit_table(None, visitor)
    }
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        keys: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.visit_table(Some(keys), visitor)
    }
    /// A variant is its name, or a table whose only key is its name.
    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        match &self.node.tree {
            SettingsTree::Text(name) => {
                // A variant with fields reads them from an empty table.
                let (entry, pass) = (TreeEntry::new(name, TreeNode::blank()), Pass::default());
                let reader = NodeReader { node: &entry.value, entry: None, pass: &pass };
                visitor.visit_enum(VariantReader(&entry, reader))
            }
            SettingsTree::Table(_) => {
                let entry = only(self.node, names)?;
                visitor.visit_enum(VariantReader(entry, self.value_of(entry)))
            }
            _ => Err(self.mismatch(&format!("one of {}", names.join(", ")))),
        }
    }
}

struct ListReader<'a, 'p> {
    parent: NodeReader<'a, 'p>,
    nodes: slice::Iter<'a, TreeNode>,
}

impl<'de> de::SeqAccess<'de> for ListReader<'_, '_> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Error> {
        let element = self.nodes.next().map(|node| NodeReader { node, entry: None, ..self.parent });
        element.map(|element| element.read(seed)).transpose()
    }
}

struct TableReader<'a, 'p> {
    parent: NodeReader<'a, 'p>,
    /// Allowed keys; `None` for a map.
    keys: Option<&'static [&'static str]>,
    entries: slice::Iter<'a, TreeEntry>,
    current: Option<&'a TreeEntry>,
}

impl<'de> de::MapAccess<'de> for TableReader<'_, '_> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, Error> {
        self.current = self.entries.next();
        let Some(entry) = self.current else { return Ok(None) };
        if let Some(keys) = self.keys.filter(|keys| !keys.contains(&entry.key.as_str())) {
            return Err(entry.unknown(keys).into());
        }
        // As a node, a key can also be a number or a quantity.
        let key = TreeNode { span: entry.key_span.clone(), ..entry.key.as_str().into() };
        NodeReader { node: &key, entry: None, pass: &Pass::default() }.read(seed).map(Some)
    }
    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value, Error> {
        self.parent.value_of(self.current.expect("serde reads the key first")).read(seed)
    }
}

/// The entry that names a variant, and the reader of its fields.
struct VariantReader<'a, 'p>(&'a TreeEntry, NodeReader<'a, 'p>);

impl<'de, 'a, 'p> de::EnumAccess<'de> for VariantReader<'a, 'p> {
    type Error = Error;
    type Variant = NodeReader<'a, 'p>;

    fn variant_seed<T: DeserializeSeed<'de>>(
        self,
        seed: T,
    ) -> Result<(T::Value, Self::Variant), Error> {
        Ok((seed.deserialize(StrDeserializer::<Error>::new(&self.0.key))?, self.1))
    }
}

impl<'de> de::VariantAccess<'de> for NodeReader<'_, '_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(stormglass_sim::settings::read_table(&mut [], self.node)?)
    }
    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Error> {
        self.read(seed)
    }
    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        de::Deserializer::deserialize_seq(self, visitor)
    }
    fn struct_variant<V: Visitor<'de>>(
        self,
        keys: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.visit_table(Some(keys), visitor)
    }
}
