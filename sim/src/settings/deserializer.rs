//! The serde `Deserializer` of a settings tree.
//!
//! The deserializers of `toml` and `serde_json` cannot read the tree, which merges a file with
//! `--set`. Here each error has its position and suggests the nearest name. A key that the type
//! does not use is an error, also without `deny_unknown_fields`.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::cell::RefCell;
use core::marker::PhantomData;
use core::ops::Range;
use core::{fmt, ptr, slice};

use serde::de::value::StrDeserializer;
use serde::de::{self, DeserializeOwned, DeserializeSeed, Expected, Unexpected, Visitor};
use serde::forward_to_deserialize_any;

use super::tree_serde::WITH_SPAN;
use super::{SettingsError, SettingsTree, SettingsValue, TreeEntry, TreeNode, only, suggest};
use crate::units::{self, Text};

/// Reads a struct from a table that may also have the keys `others`, and returns their entries.
///
/// # Errors
/// The first error, with its position.
pub fn read_beside<'n, S: DeserializeOwned>(
    from: &'n TreeNode,
    others: &[&str],
) -> Result<(S, Vec<&'n TreeEntry>), SettingsError> {
    let value = Pass::default().read_or_suggest(from, others)?;
    Ok((value, from.entries().iter().filter(|entry| others.contains(&&*entry.key)).collect()))
}

/// As [`SettingsValue::read`], for a user's type. It also finds unknown keys under `flatten`, `tag`
/// and `untagged`, where serde copies values into a buffer and drops them.
///
/// # Errors
/// The first error, with its position.
pub fn read_strictly<S: SettingsValue>(from: &TreeNode) -> Result<S, SettingsError> {
    let pass = Pass::default();
    let settings: S = pass.read_or_suggest(from, &[])?;
    // Serde ignored a key if replacing its value with one that no type accepts gives the same
    // settings.
    let as_json = |settings: &S| serde_json::to_value(settings).ok();
    for entry in pass.untyped.take() {
        let spoiled = Pass { spoiled: Some(&entry.value), ..Pass::default() };
        if spoiled.read(from, &[]).is_ok_and(|other| as_json(&other) == as_json(&settings)) {
            return Err(unused_key(entry));
        }
    }
    Ok(settings)
}

fn unused_key(entry: &TreeEntry) -> SettingsError {
    let (message, help) = (format!("unknown key `{}`", entry.key), "correct it or remove it");
    SettingsError::new(entry.key_span.clone(), message, help)
}

/// One deserialization of a tree. Extra passes over a slightly changed tree find ignored keys
/// (`spoiled`) and keys to suggest (`wrapped`).
#[derive(Default)]
struct Pass<'a> {
    /// Entries whose values were requested without a type.
    untyped: RefCell<Vec<&'a TreeEntry>>,
    /// Node that is presented as invalid bytes.
    spoiled: Option<&'a TreeNode>,
    /// Position of a value to wrap in a table, and the key to wrap it under.
    wrapped: Option<(Range<usize>, &'static str)>,
    /// Whether strings may have control characters, because they are only copied.
    is_copy: bool,
}

impl<'a> Pass<'a> {
    fn read<S: DeserializeOwned>(&self, node: &'a TreeNode, others: &[&str]) -> Result<S, Error> {
        NodeReader { others, ..NodeReader::new(node, self) }.read(PhantomData)
    }

    /// Reads a value. If a table was expected somewhere, suggests its first key that accepts the
    /// value that was found.
    fn read_or_suggest<S: DeserializeOwned>(
        &self,
        node: &'a TreeNode,
        others: &[&str],
    ) -> Result<S, SettingsError> {
        self.read(node, others).map_err(|Error { mut cause, expected_keys }| {
            let Some(keys) = expected_keys else { return *cause };
            let accepting = keys.iter().find(|key| {
                let pass = Pass { wrapped: Some((cause.span.clone(), **key)), ..Pass::default() };
                pass.read::<S>(node, others).err().is_none_or(|next| next.cause.span != cause.span)
            });
            let path = accepting.map(|key| format!("{}{key}", cause.suggested_key));
            cause.suggested_key = path.unwrap_or_default();
            *cause
        })
    }
}

/// An error whose position is empty until [`Error::at`] sets it.
#[derive(Debug)]
struct Error {
    cause: Box<SettingsError>,
    /// Keys of the table that was expected in place of another value.
    expected_keys: Option<&'static [&'static str]>,
}

impl Error {
    fn new(message: impl Into<String>, help: impl Into<String>) -> Error {
        SettingsError::new(0..0, message, help).into()
    }
    fn at(mut self, span: &Range<usize>) -> Error {
        if self.cause.span == (0..0) {
            self.cause.span = span.clone();
        }
        self
    }
    /// Prepends `key` to the path of the suggested key.
    fn under(mut self, key: &str) -> Error {
        if self.expected_keys.is_some() || !self.cause.suggested_key.is_empty() {
            self.cause.suggested_key = format!("{key}.{}", self.cause.suggested_key);
        }
        self
    }
}

impl From<SettingsError> for Error {
    fn from(error: SettingsError) -> Error {
        Error { cause: Box::new(error), expected_keys: None }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.cause, f)
    }
}

impl core::error::Error for Error {}

impl de::Error for Error {
    fn custom<T: fmt::Display>(message: T) -> Error {
        SettingsError::from_display(&format!("{message:#}")).into()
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
        TreeEntry::new(key, TreeNode::default()).unknown(keys).into()
    }
    fn missing_field(key: &'static str) -> Error {
        SettingsError::missing_key(0..0, key).into()
    }
}

/// The deserializer of one node of the tree.
#[derive(Clone, Copy)]
struct NodeReader<'a, 'p> {
    node: &'a TreeNode,
    /// Entry whose value the node is.
    entry: Option<&'a TreeEntry>,
    /// Keys of this table that the caller reads.
    others: &'p [&'p str],
    pass: &'p Pass<'a>,
}

impl<'a, 'p> NodeReader<'a, 'p> {
    fn new(node: &'a TreeNode, pass: &'p Pass<'a>) -> Self {
        NodeReader { node, entry: None, others: &[], pass }
    }

    fn read<'de, T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Error> {
        seed.deserialize(self).map_err(|error| error.at(&self.node.span))
    }

    fn value_of(self, entry: &'a TreeEntry) -> Self {
        NodeReader { entry: Some(entry), ..NodeReader::new(&entry.value, self.pass) }
    }

    fn parse<T: Text>(self) -> Result<T, Error> {
        Ok(units::serde::read(self.node)?)
    }

    fn mismatch(self, expected: &str) -> Error {
        self.node.mismatch(expected).into()
    }

    /// Passes the node to the visitor as its own type.
    fn visit<'de, V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match &self.node.tree {
            SettingsTree::Text(text) if self.pass.is_copy => visitor.visit_str(text),
            SettingsTree::Text(_) => visitor.visit_string(self.parse()?),
            SettingsTree::Whole(number) => match (u64::try_from(*number), i64::try_from(*number)) {
                (Ok(number), _) => visitor.visit_u64(number),
                (_, Ok(number)) => visitor.visit_i64(number),
                _ => visitor.visit_i128(*number),
            },
            SettingsTree::Real(number) => visitor.visit_f64(*number),
            SettingsTree::Flag(flag) => visitor.visit_bool(*flag),
            SettingsTree::List(nodes) => self.visit_list(nodes, visitor),
            SettingsTree::Table(entries) => visitor.visit_map(self.table(None, entries)),
        }
    }

    fn visit_list<'de, V: Visitor<'de>>(
        self,
        nodes: &'a [TreeNode],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let mut list = ListReader { pass: self.pass, nodes: nodes.iter() };
        let value = visitor.visit_seq(&mut list)?;
        let Some(extra) = list.nodes.next() else { return Ok(value) };
        let help = format!("write {}", nodes.len() - list.nodes.len() - 1);
        Err(extra.error("the list has too many elements", help).into())
    }

    fn table(
        self,
        keys: Option<&'static [&'static str]>,
        entries: &'a [TreeEntry],
    ) -> TableReader<'a, 'p> {
        TableReader { parent: self, keys, entries: entries.iter(), current: None }
    }

    /// Presents a table that may have only `keys`.
    fn visit_struct<'de, V: Visitor<'de>>(
        self,
        keys: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        match (self.node.as_table(), &self.pass.wrapped) {
            (Ok(entries), _) => {
                let value = visitor.visit_map(self.table(Some(keys), entries));
                value.map_err(|error| error.at(&self.node.span))
            }
            (Err(_), Some((span, key))) if *span == self.node.span => {
                let (entries, pass) = ([TreeEntry::new(key, self.node.clone())], Pass::default());
                let value =
                    visitor.visit_map(NodeReader::new(self.node, &pass).table(None, &entries));
                // Only errors in the value have its position: other keys may be missing.
                value.map_err(|error| error.at(&(usize::MAX..usize::MAX)))
            }
            (Err(error), _) => Err(Error { expected_keys: Some(keys), ..error.into() }),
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
                SettingsTree::Whole(n) if $type::try_from(n).is_ok() => self.visit(visitor),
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
        deserialize_u16 => visit_u16,
        deserialize_u32 => visit_u32,
        deserialize_u64 => visit_u64,
        deserialize_string => visit_string,
    }
    integers! {
        deserialize_u8 => u8,
        deserialize_i8 => i8,
        deserialize_i16 => i16,
        deserialize_i32 => i32,
        deserialize_i64 => i64,
    }
    forward_to_deserialize_any!(i128 u128 char bytes byte_buf tuple tuple_struct);

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.pass.spoiled.is_some_and(|spoiled| ptr::eq(spoiled, self.node)) {
            return visitor.visit_bytes(&[0xff]);
        }
        self.pass.untyped.borrow_mut().extend(self.entry);
        self.visit(visitor)
    }
    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.node.tree {
            SettingsTree::Flag(flag) => visitor.visit_bool(flag),
            _ => Err(self.mismatch("true or false")),
        }
    }
    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_f64(visitor)
    }
    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.node.tree {
            SettingsTree::Real(number) => visitor.visit_f64(number),
            SettingsTree::Whole(number) => visitor.visit_f64(number as f64),
            _ => Err(self.mismatch("a number")),
        }
    }
    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.entry.map_or_else(|| visitor.visit_unit(), |entry| Err(unused_key(entry).into()))
    }
    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_str(self.node.as_text().ok_or_else(|| self.mismatch("a name"))?)
    }
    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.visit(visitor)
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
        name: &str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        // This special name asks for the node with its position, as the list of start, end and
        // value.
        if name != WITH_SPAN {
            return visitor.visit_newtype_struct(self);
        }
        let Range { start, end } = self.node.span;
        let nodes = [(start as u64).into(), (end as u64).into(), self.node.clone()];
        let pass = Pass { is_copy: true, ..Pass::default() };
        NodeReader::new(self.node, &pass).visit_list(&nodes, visitor)
    }
    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match &self.node.tree {
            SettingsTree::List(nodes) => self.visit_list(nodes, visitor),
            _ => Err(self.mismatch("a list")),
        }
    }
    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_map(self.table(None, self.node.as_table()?))
    }
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        keys: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.visit_struct(keys, visitor)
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
                let (entry, pass) = (TreeEntry::new(name, TreeNode::default()), Pass::default());
                let reader = NodeReader::new(&entry.value, &pass);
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
    pass: &'p Pass<'a>,
    nodes: slice::Iter<'a, TreeNode>,
}

impl<'de> de::SeqAccess<'de> for ListReader<'_, '_> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Error> {
        self.nodes.next().map(|node| NodeReader::new(node, self.pass).read(seed)).transpose()
    }
}

struct TableReader<'a, 'p> {
    parent: NodeReader<'a, 'p>,
    /// Allowed keys; `None` for a map.
    keys: Option<&'static [&'static str]>,
    entries: slice::Iter<'a, TreeEntry>,
    current: Option<&'a TreeEntry>,
}

impl TableReader<'_, '_> {
    /// Returns the next key as a node, so that it can also be a number or a quantity.
    fn next_key_node(&mut self) -> Result<Option<TreeNode>, Error> {
        let others = self.parent.others;
        self.current = self.entries.find(|entry| !others.contains(&&*entry.key));
        let Some(entry) = self.current else { return Ok(None) };
        if let Some(keys) = self.keys.filter(|keys| !keys.contains(&&*entry.key)) {
            return Err(entry.unknown(&[keys, others].concat()).into());
        }
        Ok(Some(TreeNode { span: entry.key_span.clone(), ..entry.key.as_str().into() }))
    }
}

impl<'de> de::MapAccess<'de> for TableReader<'_, '_> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, Error> {
        let Some(key) = self.next_key_node()? else { return Ok(None) };
        NodeReader::new(&key, &Pass::default()).read(seed).map(Some)
    }
    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value, Error> {
        let entry = self.current.expect("serde reads the key first");
        self.parent.value_of(entry).read(seed).map_err(|error| error.under(&entry.key))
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
        let VariantReader(entry, fields) = self;
        Ok((seed.deserialize(StrDeserializer::<Error>::new(&entry.key))?, fields))
    }
}

impl<'de> de::VariantAccess<'de> for NodeReader<'_, '_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        self.node.as_table()?.first().map_or(Ok(()), |entry| Err(entry.unknown(&[]).into()))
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
        self.visit_struct(keys, visitor)
    }
}
