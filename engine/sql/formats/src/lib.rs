//! Formats turn the value of a record into rows of typed, named columns, and back.
//!
//! [`csv`], [`json`], [`raw`], [`debezium`] and [`binlog`] (Canal and Maxwell) follow Flink's
//! formats; they share the conversions in `text`. [`options`] chooses one by name. A [`table`] maps
//! its columns to the key, value and metadata of a record, or formats rows like the `print`
//! connector. [`function_calls`] encodes calls of functions as JSON. A spout can also use a format:
//!
//! ```
//! use stormglass_api::operators::changes::RowKind;
//! use stormglass_sql_formats::json::JsonFormat;
//! use stormglass_sql_formats::{FormatColumn, RowFormat, SqlType};
//!
//! let columns = [FormatColumn::new("id", SqlType::Int), FormatColumn::new("to", SqlType::STRING)];
//! let (format, mut rows) = (JsonFormat::default(), Vec::new());
//! format.decode(&columns, Some(br#"{"to": "Oslo", "id": "7"}"#), &mut rows).unwrap();
//! assert_eq!(rows, [(RowKind::Insert, vec![7.into(), "Oslo".into()])]);
//! let value = format.encode(&columns, RowKind::Insert, &rows[0].1).unwrap();
//! assert_eq!(value.unwrap(), br#"{"id":7,"to":"Oslo"}"#);
//! ```

#![warn(missing_docs)]

use std::fmt::Debug;

use stormglass_api::component::csv::RecordLayout;
use stormglass_api::component::{ComponentError, Outcome};
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;

pub use stormglass_sql_functions::types::{RowType, SqlType};

pub mod binlog;
pub mod csv;
pub mod debezium;
pub mod function_calls;
pub mod json;
pub mod options;
mod print;
pub mod raw;
pub mod table;
#[cfg(test)]
mod tests;
mod text;

/// A column of the rows that a format reads or writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FormatColumn {
    /// The name by which JSON formats find the field; case-sensitive.
    pub name: String,
    /// The type to which the field is converted.
    pub ty: SqlType,
    /// Whether the value is needed. If not, it is null, and a bad value is no error.
    pub is_read: bool,
}

impl FormatColumn {
    /// Returns a column whose value is read.
    pub fn new(name: &str, ty: SqlType) -> FormatColumn {
        FormatColumn { name: name.to_string(), ty, is_read: true }
    }

    /// Returns the error for a field that cannot be converted to this column's type.
    #[cold]
    fn mismatch(&self, field: &str, hint: &str) -> ComponentError {
        ComponentError(format!("`{}` is {}, not `{field}`{hint}", self.name, self.ty))
    }
}

/// Decoded rows, each with its row kind and one value per column.
pub type DecodedRows = Vec<(RowKind, Vec<Value>)>;

/// Converts between rows and record values. A record value of `None` is a tombstone.
pub trait RowFormat: Debug + Send + Sync {
    /// Appends the rows of one record, which can be none or several.
    ///
    /// # Errors
    /// If the value does not fit the format or the columns.
    fn decode(
        &self,
        columns: &[FormatColumn],
        value: Option<&[u8]>,
        rows: &mut DecodedRows,
    ) -> Outcome;

    /// As [`RowFormat::decode`], for a value that is known to be UTF-8.
    ///
    /// # Errors
    /// As [`RowFormat::decode`].
    fn decode_text(&self, columns: &[FormatColumn], text: &str, rows: &mut DecodedRows) -> Outcome {
        self.decode(columns, Some(text.as_bytes()), rows)
    }

    /// A fast path for [`RowFormat::decode`] that allocates no row: appends the values of the
    /// record's single insert. If it returns `None`, the caller discards them and calls `decode`.
    fn scan(&self, _columns: &[FormatColumn], _text: &str, _values: &mut Vec<Value>) -> Option<()> {
        None
    }

    /// Encodes a row as a record value. Only a changelog format writes `kind`.
    ///
    /// # Errors
    /// If the format cannot represent these columns.
    fn encode(
        &self,
        columns: &[FormatColumn],
        kind: RowKind,
        row: &[Value],
    ) -> Outcome<Option<Vec<u8>>>;

    /// Encodes an update as a single change event, as a database reports it. Returns `None` if the
    /// format has no such event.
    ///
    /// # Errors
    /// As [`RowFormat::encode`].
    fn encode_update(
        &self,
        _columns: &[FormatColumn],
        _old: Option<&[Value]>,
        _new: &[Value],
    ) -> Outcome<Option<Vec<u8>>> {
        Ok(None)
    }

    /// Returns how to find the columns with these names in a CSV input file. With `None`, the
    /// file's rows are used unchanged.
    fn record_layout(&self, _names: Vec<String>) -> Option<RecordLayout> {
        None
    }

    /// Returns the names of the fields in a record's value, or `None` if the format has no names.
    fn field_names(&self, _value: &[u8]) -> Option<Vec<String>> {
        None
    }

    /// Whether a record in a file is incomplete after `text`, and continues on the next line.
    fn continues(&self, _text: &str) -> bool {
        false
    }

    /// Whether records update and delete rows. Otherwise each row is an insert.
    fn has_changes(&self) -> bool {
        false
    }
}

fn error<T>(message: impl Into<String>) -> Outcome<T> {
    Err(ComponentError(message.into()))
}

fn utf8(bytes: &[u8]) -> Outcome<&str> {
    str::from_utf8(bytes).map_err(|_| ComponentError("it is not UTF-8 text".into()))
}
