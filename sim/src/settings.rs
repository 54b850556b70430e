//! Settings as data: structs whose fields can be read, written and described one by one.
//!
//! A struct that derives [`Settings`] lists each field once, with its documentation and its
//! default. `Default`, the keys, the schema and the serialisation follow from that list.
//!
//! Serde cannot read a value in layers over an earlier one, nor describe keys with their
//! documentation, and its generic code is compiled again for each struct.
//!
//! ```
//! use stormglass_sim::settings::{Settings, SettingsValue, TreeEntry, TreeNode};
//! use stormglass_sim::time::Span;
//!
//! /// How tuples flow.
//! #[derive(Clone, PartialEq, Debug, Settings)]
//! pub struct Flow {
//!     /// A batch that is not full is sent after this time.
//!     #[setting(default = Span::millis(100))]
//!     pub flush: Span,
//!     /// Tuples in a full batch.
//!     #[setting(default = 100)]
//!     pub batch_size: u32,
//! }
//!
//! let mut flow = Flow::default();
//! flow.read(&TreeNode::table(vec![TreeEntry::new("flush", "2s")])).unwrap();
//! assert_eq!(flow, Flow { flush: Span::secs(2), batch_size: 100 });
//! assert_eq!(flow.write().to_string(), r#"{ flush = "2s", batch-size = 100 }"#);
//!
//! let mistake = flow.read(&TreeNode::table(vec![TreeEntry::new("flsh", "2s")])).unwrap_err();
//! assert_eq!(mistake.message, "unknown key `flsh`");
//! assert_eq!(mistake.help, "did you mean `flush`?");
//! ```
//!
//! If the keys do not match the fields of a struct, implement [`SettingsValue`] by hand with
//! [`read_table`], [`write_table`] and [`describe`].

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use crate::units::Text;

mod schema;
mod spelling;
mod tree;

pub use schema::{KeySchema, Schema, describe};
pub use spelling::{nearest, suggest};
pub use stormglass_derive::Settings;
pub use tree::{SettingsError, SettingsTree, TreeEntry, TreeKey, TreeNode};

/// Re-exports from `alloc` for derived code.
#[doc(hidden)]
pub mod parts {
    pub use alloc::string::String;
    pub use alloc::vec::Vec;
}

/// A value that can be read from a settings tree, written to one, and described by a schema.
pub trait SettingsValue {
    /// Returns an initial value to read into. It is not necessarily a meaningful default.
    fn blank() -> Self
    where
        Self: Sized;
    /// Updates the value from a tree. Keys that are missing from a table keep their values.
    ///
    /// # Errors
    /// Returns the first error. The value may be partly updated.
    fn read(&mut self, from: &TreeNode) -> Result<(), SettingsError>;
    /// Returns a tree from which [`SettingsValue::read`] reads the same value.
    fn write(&self) -> TreeNode;
    /// Returns the schema of the accepted values.
    fn schema(&self) -> Schema;
    /// Whether the value can be omitted on writing.
    fn is_absent(&self) -> bool {
        false
    }
}

/// A key of a table, bound to the storage of its value.
pub struct Field<'a> {
    /// An empty key stands for the whole table.
    pub key: &'static str,
    /// Description of the key. If empty, the description of its type applies.
    pub doc: &'static str,
    pub required: bool,
    pub slot: Slot<'a>,
}

/// Storage for the value of a key.
pub enum Slot<'a> {
    /// A single value.
    Value(&'a mut dyn SettingsValue),
    /// A nested table with its description and fields, which may belong to different structs.
    Table(&'static str, Vec<Field<'a>>),
}

impl<'a> Field<'a> {
    /// Creates an optional key.
    pub fn new(
        key: &'static str,
        doc: &'static str,
        value: &'a mut dyn SettingsValue,
    ) -> Field<'a> {
        Field { key, doc, required: false, slot: Slot::Value(value) }
    }
    /// Creates a required key.
    pub fn required(
        key: &'static str,
        doc: &'static str,
        value: &'a mut dyn SettingsValue,
    ) -> Field<'a> {
        Field { key, doc, required: true, slot: Slot::Value(value) }
    }
}

impl Slot<'_> {
    fn read(&mut self, from: &TreeNode) -> Result<(), SettingsError> {
        match self {
            Slot::Value(value) => value.read(from),
            Slot::Table(_, fields) => read_table(fields, from),
        }
    }
}

/// Reads a table: each key into its field.
///
/// # Errors
/// If the node is not a table, or a key is unknown, missing, or has an invalid value.
pub fn read_table(fields: &mut [Field<'_>], from: &TreeNode) -> Result<(), SettingsError> {
    read_others(fields, &[], from).map(|_| ())
}

/// Reads a table that may also contain the keys in `others`, and returns the entries of those keys.
///
/// # Errors
/// As [`read_table`].
pub fn read_others<'n>(
    fields: &mut [Field<'_>],
    others: &[&str],
    from: &'n TreeNode,
) -> Result<Vec<&'n TreeEntry>, SettingsError> {
    if let [Field { key: "", slot, .. }] = fields {
        return slot.read(from).map(|()| Vec::new());
    }
    let SettingsTree::Table(entries) = &from.tree else {
        return Err(expected_table(fields, from));
    };
    let mut found = Vec::new();
    for entry in entries {
        if others.contains(&entry.key.as_str()) {
            found.push(entry);
            continue;
        }
        let Some(field) = fields.iter_mut().find(|field| field.key == entry.key) else {
            let keys = fields.iter().map(|field| field.key).chain(others.iter().copied());
            let keys: Vec<&str> = keys.collect();
            return Err(entry.unknown(&keys));
        };
        field.slot.read(&entry.value).map_err(|mistake| mistake.prefix_key(&entry.key))?;
    }
    let is_missing = |field: &&Field<'_>| field.required && from.get(field.key).is_none();
    match fields.iter().find(is_missing) {
        Some(field) => Err(from.error(format!("the key `{}` is missing", field.key), "")),
        None => Ok(found),
    }
}

/// Returns the single entry of a table, whose key must be one of `names`.
///
/// # Errors
/// If the table has no entry, more than one, or an unknown key.
pub fn only<'n>(from: &'n TreeNode, names: &[&str]) -> Result<&'n TreeEntry, SettingsError> {
    match read_others(&mut [], names, from)?.as_slice() {
        [entry] => Ok(entry),
        [] => Err(from.error("a key is missing", format!("write one of {}", names.join(", ")))),
        [_, second, ..] => Err(SettingsError::new(
            second.key_span.clone(),
            "only one of these keys is allowed",
            "",
        )),
    }
}

/// Builds the error for a value that should be a table, and suggests a key that would accept the
/// value.
fn expected_table(fields: &mut [Field<'_>], from: &TreeNode) -> SettingsError {
    let mut error = from.error(format!("expected a table, found {}", from.describe()), "");
    let mut accepting_keys = fields.iter_mut().filter_map(|field| {
        let read = field.slot.read(from);
        read.is_ok().then_some(field.key)
    });
    error.suggested_key = accepting_keys.next().unwrap_or_default().to_string();
    error
}

/// Writes each field under its key, omitting optional fields that are absent.
pub fn write_table(fields: Vec<Field<'_>>) -> TreeNode {
    let mut entries = Vec::new();
    for Field { key, required, slot, .. } in fields {
        let value = match slot {
            Slot::Value(value) if value.is_absent() && !required => continue,
            Slot::Value(value) => value.write(),
            Slot::Table(_, fields) => write_table(fields),
        };
        if key.is_empty() {
            return value;
        }
        entries.push(TreeEntry::new(key, value));
    }
    TreeNode::table(entries)
}

/// Builds the error for a value of the wrong type or out of range.
fn invalid_value(
    from: &TreeNode,
    expected: &str,
    example: &str,
    max: Option<u64>,
) -> SettingsError {
    let what = match max {
        Some(most) => format!("{expected} from 0 to {most}"),
        None => expected.to_string(),
    };
    match &from.tree {
        SettingsTree::Whole(_) | SettingsTree::Real(_) => {
            let help = match max {
                Some(_) => String::new(),
                None => format!("write {what} such as \"{example}\""),
            };
            from.error(format!("`{from}` is not {what}"), help)
        }
        _ if max.is_some() => from.error(format!("expected {what}, found {}", from.describe()), ""),
        _ => {
            let message =
                format!("expected {what} such as \"{example}\", found {}", from.describe());
            from.error(message, "")
        }
    }
}

impl<T: Text> SettingsValue for T {
    fn blank() -> T {
        T::parse(T::EXAMPLE).unwrap_or_else(|error| panic!("{}: {}", T::WHAT, error.message))
    }
    fn read(&mut self, from: &TreeNode) -> Result<(), SettingsError> {
        let read = match &from.tree {
            SettingsTree::Text(text) => {
                let read = T::parse(text).map_err(|error| from.error(error.message, error.help));
                Some(read?)
            }
            SettingsTree::Whole(number) => u64::try_from(*number).ok().and_then(T::from_number),
            _ => None,
        };
        *self = read.ok_or_else(|| invalid_value(from, T::WHAT, T::EXAMPLE, T::WHOLE))?;
        Ok(())
    }
    fn write(&self) -> TreeNode {
        match self.as_number() {
            Some(number) => number.into(),
            None => SettingsTree::Text(self.print()).into(),
        }
    }
    fn schema(&self) -> Schema {
        Schema::of_text::<T>()
    }
}

impl SettingsValue for bool {
    fn blank() -> bool {
        false
    }
    fn read(&mut self, from: &TreeNode) -> Result<(), SettingsError> {
        let SettingsTree::Flag(flag) = from.tree else {
            return Err(
                from.error(format!("expected true or false, found {}", from.describe()), "")
            );
        };
        *self = flag;
        Ok(())
    }
    fn write(&self) -> TreeNode {
        SettingsTree::Flag(*self).into()
    }
    fn schema(&self) -> Schema {
        Schema::Flag
    }
}

impl SettingsValue for f64 {
    fn blank() -> f64 {
        0.0
    }
    fn read(&mut self, from: &TreeNode) -> Result<(), SettingsError> {
        *self = match from.tree {
            SettingsTree::Real(number) => number,
            SettingsTree::Whole(number) => number as f64,
            _ => {
                let message = format!("expected a number, found {}", from.describe());
                return Err(from.error(message, ""));
            }
        };
        Ok(())
    }
    fn write(&self) -> TreeNode {
        SettingsTree::Real(*self).into()
    }
    fn schema(&self) -> Schema {
        Schema::Real
    }
}

/// Accepts any value and keeps it unparsed.
impl SettingsValue for TreeNode {
    fn blank() -> TreeNode {
        TreeNode::table(Vec::new())
    }
    fn read(&mut self, from: &TreeNode) -> Result<(), SettingsError> {
        *self = from.clone();
        Ok(())
    }
    fn write(&self) -> TreeNode {
        self.clone()
    }
    fn schema(&self) -> Schema {
        Schema::Any
    }
}

impl<T: SettingsValue> SettingsValue for Option<T> {
    fn blank() -> Option<T> {
        None
    }
    fn read(&mut self, from: &TreeNode) -> Result<(), SettingsError> {
        let mut value = T::blank();
        value.read(from)?;
        *self = Some(value);
        Ok(())
    }
    fn write(&self) -> TreeNode {
        self.as_ref().map_or_else(TreeNode::blank, T::write)
    }
    fn schema(&self) -> Schema {
        T::blank().schema()
    }
    fn is_absent(&self) -> bool {
        self.is_none()
    }
}

impl<T: SettingsValue> SettingsValue for Vec<T> {
    fn blank() -> Vec<T> {
        Vec::new()
    }
    fn read(&mut self, from: &TreeNode) -> Result<(), SettingsError> {
        let SettingsTree::List(list) = &from.tree else {
            return Err(from.error(format!("expected a list, found {}", from.describe()), ""));
        };
        self.clear();
        for node in list {
            let mut value = T::blank();
            value.read(node)?;
            self.push(value);
        }
        Ok(())
    }
    fn write(&self) -> TreeNode {
        SettingsTree::List(self.iter().map(T::write).collect()).into()
    }
    fn schema(&self) -> Schema {
        Schema::List(Box::new(T::blank().schema()))
    }
    fn is_absent(&self) -> bool {
        self.is_empty()
    }
}

impl<K: Text + Ord, V: SettingsValue> SettingsValue for BTreeMap<K, V> {
    fn blank() -> Self {
        BTreeMap::new()
    }
    fn read(&mut self, from: &TreeNode) -> Result<(), SettingsError> {
        let SettingsTree::Table(entries) = &from.tree else {
            return Err(from.error(format!("expected a table, found {}", from.describe()), ""));
        };
        for entry in entries {
            let key = K::parse(&entry.key).map_err(|error| {
                SettingsError::new(entry.key_span.clone(), error.message, error.help)
            })?;
            let mut value = V::blank();
            value.read(&entry.value)?;
            self.insert(key, value);
        }
        Ok(())
    }
    fn write(&self) -> TreeNode {
        TreeNode::table(
            self.iter().map(|(key, v)| TreeEntry::new(&key.print(), v.write())).collect(),
        )
    }
    fn schema(&self) -> Schema {
        Schema::Map(K::NAMES, Box::new(V::blank().schema()))
    }
    fn is_absent(&self) -> bool {
        self.is_empty()
    }
}
