//! `Serialize` and `Deserialize` for the settings tree itself, for values that stay unparsed or
//! have a hand-written parser.
//!
//! A `SettingsTree` is an untyped value of a settings file: a string (`Text`), an integer
//! (`Whole`), a float (`Real`), a Boolean (`Flag`), a list or a table. A `TreeNode` is such a value
//! with its position in the file.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{SettingsTree, TreeEntry, TreeNode};

/// Newtype name with which a [`TreeNode`] requests its own position, as `toml::Spanned` does. The
/// tree deserializer answers with the list `[start, end, value]`. Other formats supply only the
/// value.
pub(super) const WITH_SPAN: &str = "$TreeNode";

/// Parses the output of `serde_json`. `null` is an empty table.
pub(super) fn from_json(json: &str) -> TreeNode {
    let tree: Option<TreeNode> = serde_json::from_str(json).expect("it was just written");
    tree.unwrap_or_default()
}

impl Serialize for TreeNode {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match &self.tree {
            SettingsTree::Text(text) => to.serialize_str(text),
            // Integers are stored as `i128` to cover both `u64` and `i64`.
            SettingsTree::Whole(number) => match u64::try_from(*number) {
                Ok(number) => to.serialize_u64(number),
                Err(_) => to.serialize_i64(*number as i64),
            },
            SettingsTree::Real(number) => to.serialize_f64(*number),
            SettingsTree::Flag(flag) => to.serialize_bool(*flag),
            SettingsTree::List(list) => to.collect_seq(list),
            SettingsTree::Table(entries) => {
                to.collect_map(entries.iter().map(|entry| (&entry.key, &entry.value)))
            }
        }
    }
}

impl JsonSchema for TreeNode {
    fn schema_name() -> alloc::borrow::Cow<'static, str> {
        "Table".into()
    }
    #[inline]
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "object" })
    }
}

impl<'de> Deserialize<'de> for TreeNode {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_newtype_struct(WITH_SPAN, NodeVisitor)
    }
}

/// Reads a node from either answer to `WITH_SPAN`: `[start, end, value]`, or only the value.
struct NodeVisitor;

impl<'de> Visitor<'de> for NodeVisitor {
    type Value = TreeNode;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }
    fn visit_newtype_struct<D: Deserializer<'de>>(self, from: D) -> Result<TreeNode, D::Error> {
        SettingsTree::deserialize(from).map(TreeNode::from)
    }
    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<TreeNode, A::Error> {
        match (list.next_element()?, list.next_element()?, list.next_element()?) {
            (Some(start), Some(end), Some(tree)) => Ok(TreeNode { tree, span: start..end }),
            _ => Err(A::Error::invalid_length(0, &self)),
        }
    }
}

/// Nulls in lists and tables count as absent.
impl<'de> Deserialize<'de> for SettingsTree {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(TreeVisitor)
    }
}

struct TreeVisitor;

impl<'de> Visitor<'de> for TreeVisitor {
    type Value = SettingsTree;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }
    fn visit_bool<E>(self, flag: bool) -> Result<SettingsTree, E> {
        Ok(SettingsTree::Flag(flag))
    }
    fn visit_i64<E>(self, number: i64) -> Result<SettingsTree, E> {
        Ok(SettingsTree::Whole(number.into()))
    }
    fn visit_u64<E>(self, number: u64) -> Result<SettingsTree, E> {
        Ok(SettingsTree::Whole(number.into()))
    }
    fn visit_i128<E>(self, number: i128) -> Result<SettingsTree, E> {
        Ok(SettingsTree::Whole(number))
    }
    fn visit_f64<E>(self, number: f64) -> Result<SettingsTree, E> {
        Ok(SettingsTree::Real(number))
    }
    fn visit_str<E>(self, text: &str) -> Result<SettingsTree, E> {
        Ok(SettingsTree::Text(text.into()))
    }
    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<SettingsTree, A::Error> {
        let mut nodes = Vec::new();
        while let Some(node) = list.next_element::<Option<TreeNode>>()? {
            nodes.extend(node);
        }
        Ok(SettingsTree::List(nodes))
    }
    fn visit_map<A: MapAccess<'de>>(self, mut table: A) -> Result<SettingsTree, A::Error> {
        let mut entries = Vec::new();
        while let Some((name, value)) = table.next_entry::<TreeNode, Option<TreeNode>>()? {
            let key = String::from(name.as_text().unwrap_or_default());
            entries.extend(value.map(|value| TreeEntry { key, key_span: name.span, value }));
        }
        Ok(SettingsTree::Table(entries))
    }
}
