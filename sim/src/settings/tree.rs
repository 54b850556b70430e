//! Parsed settings: a tree of keys and values with their source positions.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;
use core::ops::Range;

use super::suggest;
use crate::sorted::ColdSort;
use crate::time::Span;

/// A value with its position in the source text.
#[derive(Clone, Debug, PartialEq)]
pub struct TreeNode {
    /// The value.
    pub tree: SettingsTree,
    /// Byte range in the source text; `0..0` if the value was not parsed.
    pub span: Range<usize>,
}

/// An untyped value of a settings file.
#[derive(Clone, Debug, PartialEq)]
pub enum SettingsTree {
    /// A quoted string.
    Text(String),
    /// An integer.
    Whole(i128),
    /// A floating-point number.
    Real(f64),
    /// A boolean.
    Flag(bool),
    /// A list.
    List(Vec<TreeNode>),
    /// A table. Keys are unique.
    Table(Vec<TreeEntry>),
}

/// A key with its value.
#[derive(Clone, Debug, PartialEq)]
pub struct TreeEntry {
    /// The key, without quotes.
    pub key: String,
    /// Byte range of the key in the source text.
    pub key_span: Range<usize>,
    /// The value of the key.
    pub value: TreeNode,
}

/// An error in a settings file, with its position and a suggested fix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingsError {
    /// Byte range of the key or value in the source text.
    pub span: Range<usize>,
    /// What is wrong.
    pub message: String,
    /// Suggested fix; may be empty.
    pub help: String,
    /// Path of a key that would accept the value, relative to the table that was read; may be
    /// empty.
    pub suggested_key: String,
}

/// An empty table.
impl Default for TreeNode {
    fn default() -> TreeNode {
        TreeNode::table(Vec::new())
    }
}
impl From<SettingsTree> for TreeNode {
    fn from(tree: SettingsTree) -> TreeNode {
        TreeNode { tree, span: 0..0 }
    }
}
impl From<&str> for TreeNode {
    fn from(text: &str) -> TreeNode {
        SettingsTree::Text(text.to_string()).into()
    }
}
impl From<String> for TreeNode {
    fn from(text: String) -> TreeNode {
        SettingsTree::Text(text).into()
    }
}
impl From<u64> for TreeNode {
    fn from(number: u64) -> TreeNode {
        SettingsTree::Whole(number.into()).into()
    }
}
impl From<bool> for TreeNode {
    fn from(flag: bool) -> TreeNode {
        SettingsTree::Flag(flag).into()
    }
}
impl From<Span> for TreeNode {
    fn from(span: Span) -> TreeNode {
        span.to_string().into()
    }
}

impl TreeEntry {
    /// Creates an entry without a source position.
    pub fn new(key: &str, value: impl Into<TreeNode>) -> TreeEntry {
        TreeEntry { key: key.to_string(), key_span: 0..0, value: value.into() }
    }
    /// Builds the error for a key that is not among `keys`.
    pub fn unknown(&self, keys: &[&str]) -> SettingsError {
        let help = suggest(&self.key, keys.iter().copied(), "keys");
        SettingsError::new(self.key_span.clone(), format!("unknown key `{}`", self.key), help)
    }
}

impl TreeNode {
    /// Creates a table without a source position.
    pub fn table(entries: Vec<TreeEntry>) -> TreeNode {
        SettingsTree::Table(entries).into()
    }
    /// Returns the entries of a table, or an empty slice for any other value.
    pub fn entries(&self) -> &[TreeEntry] {
        match &self.tree {
            SettingsTree::Table(entries) => entries,
            _ => &[],
        }
    }
    /// Returns the entries of a table.
    ///
    /// # Errors
    /// If this is another value.
    pub fn as_table(&self) -> Result<&[TreeEntry], SettingsError> {
        match &self.tree {
            SettingsTree::Table(entries) => Ok(entries),
            _ => Err(self.mismatch("a table")),
        }
    }
    /// Returns the entry for `key` if this is a table that contains it.
    pub fn get(&self, key: &str) -> Option<&TreeEntry> {
        self.entries().iter().find(|entry| entry.key == key)
    }
    /// Returns the value at a dotted path, such as `fault.2.at`. List elements are numbered from 1.
    pub fn find(&self, path: &str) -> Option<&TreeNode> {
        path.split('.').try_fold(self, |node, key| match &node.tree {
            SettingsTree::List(list) => list.get(key.parse::<usize>().ok()?.checked_sub(1)?),
            _ => node.get(key).map(|entry| &entry.value),
        })
    }
    /// Returns the value of a key, which is added as an empty table if it is missing.
    ///
    /// # Panics
    /// If this node is not a table.
    pub fn child(&mut self, key: &str) -> &mut TreeNode {
        let SettingsTree::Table(entries) = &mut self.tree else { panic!("`{key}` has no table") };
        let at = entries.iter().position(|entry| entry.key == key).unwrap_or_else(|| {
            entries.push(TreeEntry::new(key, TreeNode::table(Vec::new())));
            entries.len() - 1
        });
        &mut entries[at].value
    }
    /// As [`TreeNode::child`], for a dotted path.
    pub fn at(&mut self, path: &str) -> &mut TreeNode {
        path.split('.').fold(self, TreeNode::child)
    }
    /// Sets the value at a dotted path.
    pub fn set(&mut self, path: &str, value: impl Into<TreeNode>) {
        *self.at(path) = value.into();
    }
    /// Sorts the keys of all tables, as the parser does.
    pub fn sort_keys(&mut self) {
        match &mut self.tree {
            SettingsTree::List(list) => list.iter_mut().for_each(TreeNode::sort_keys),
            SettingsTree::Table(entries) => {
                entries.cold_sort_by(|a, b| a.key.cmp(&b.key));
                entries.iter_mut().for_each(|entry| entry.value.sort_keys());
            }
            _ => {}
        }
    }
    /// Gives one position to this value, and to all keys and values in it.
    pub fn locate(&mut self, span: &Range<usize>) {
        self.span = span.clone();
        match &mut self.tree {
            SettingsTree::List(list) => list.iter_mut().for_each(|node| node.locate(span)),
            SettingsTree::Table(entries) => entries.iter_mut().for_each(|entry| {
                entry.key_span = span.clone();
                entry.value.locate(span);
            }),
            _ => {}
        }
    }
    /// Returns the string, or `None` for any other type of value.
    pub fn as_text(&self) -> Option<&str> {
        match &self.tree {
            SettingsTree::Text(text) => Some(text),
            _ => None,
        }
    }
    /// Concatenates the entries of two tables.
    #[must_use]
    pub fn concat(self, other: TreeNode) -> TreeNode {
        TreeNode::table([self.entries(), other.entries()].concat())
    }
    /// Builds an error at this node's position.
    pub fn error(&self, message: impl Into<String>, help: impl Into<String>) -> SettingsError {
        SettingsError::new(self.span.clone(), message, help)
    }
    /// Builds the error for a value of the wrong type.
    pub fn mismatch(&self, expected: &str) -> SettingsError {
        self.error(format!("expected {expected}, found {}", self.describe()), "")
    }
    /// Adds the entries of `defaults` whose keys this table lacks.
    #[must_use]
    pub fn with_defaults(mut self, defaults: &TreeNode) -> TreeNode {
        let missing = defaults.entries().iter().filter(|entry| self.get(&entry.key).is_none());
        let missing: Vec<TreeEntry> = missing.cloned().collect();
        if let SettingsTree::Table(entries) = &mut self.tree {
            entries.extend(missing);
        }
        self
    }
    /// Describes the value for an error message, as in `the text "5s"`.
    pub fn describe(&self) -> String {
        match &self.tree {
            SettingsTree::Text(_) => format!("the text {self}"),
            SettingsTree::Whole(_) | SettingsTree::Real(_) => format!("the number {self}"),
            SettingsTree::Flag(flag) => flag.to_string(),
            SettingsTree::List(_) => "a list".to_string(),
            SettingsTree::Table(_) => "a table".to_string(),
        }
    }
}

impl SettingsError {
    /// Creates an error at a byte range of the source text, without a suggested key.
    pub fn new(span: Range<usize>, message: impl Into<String>, help: impl Into<String>) -> Self {
        SettingsError {
            span,
            message: message.into(),
            help: help.into(),
            suggested_key: String::new(),
        }
    }
    /// Builds the error for a required key that a table lacks.
    pub fn missing_key(span: Range<usize>, key: &str) -> Self {
        SettingsError::new(span, format!("the key `{key}` is missing"), "")
    }
    /// Reads an error from the alternate form of its `Display`. Any other text is the message.
    pub(super) fn from_display(text: &str) -> Self {
        let parts: Vec<&str> = text.rsplitn(5, '\0').collect();
        let [end, start, key, help, message] = parts[..] else { return Self::new(0..0, text, "") };
        let span = start.parse().unwrap_or(0)..end.parse().unwrap_or(0);
        SettingsError { suggested_key: key.into(), ..Self::new(span, message, help) }
    }
}

/// Formats the message. `{:#}` appends the other fields, because `serde::de::Error::custom` lets an
/// error reach the deserializer only as `Display`.
impl fmt::Display for SettingsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SettingsError { span: Range { start, end }, message, help, suggested_key } = self;
        match f.alternate() {
            true => write!(f, "{message}\0{help}\0{suggested_key}\0{start}\0{end}"),
            false => f.write_str(message),
        }
    }
}

/// Formats the value as single-line TOML.
impl fmt::Display for TreeNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.tree {
            SettingsTree::Text(text) => quote(text, f),
            SettingsTree::Whole(number) => write!(f, "{number}"),
            SettingsTree::Real(number) => write!(f, "{number:?}"),
            SettingsTree::Flag(flag) => write!(f, "{flag}"),
            SettingsTree::List(list) => {
                f.write_str("[")?;
                for (at, node) in list.iter().enumerate() {
                    write!(f, "{}{node}", if at == 0 { "" } else { ", " })?;
                }
                f.write_str("]")
            }
            SettingsTree::Table(entries) if entries.is_empty() => f.write_str("{}"),
            SettingsTree::Table(entries) => {
                for (at, entry) in entries.iter().enumerate() {
                    f.write_str(if at == 0 { "{ " } else { ", " })?;
                    write!(f, "{} = {}", TreeKey(&entry.key), entry.value)?;
                }
                f.write_str(" }")
            }
        }
    }
}

/// Formats a TOML key, with quotes where they are needed.
#[derive(Clone, Copy, Debug)]
pub struct TreeKey<'a>(pub &'a str);

impl fmt::Display for TreeKey<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bare = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
        match !self.0.is_empty() && self.0.chars().all(bare) {
            true => f.write_str(self.0),
            false => quote(self.0, f),
        }
    }
}

fn quote(text: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_str("\"")?;
    for c in text.chars() {
        match c {
            '"' => f.write_str("\\\"")?,
            '\\' => f.write_str("\\\\")?,
            '\n' => f.write_str("\\n")?,
            '\t' => f.write_str("\\t")?,
            '\r' => f.write_str("\\r")?,
            c if c.is_control() => write!(f, "\\u{:04X}", u32::from(c))?,
            c => write!(f, "{c}")?,
        }
    }
    f.write_str("\"")
}
