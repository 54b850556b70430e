//! Comma-separated values.

use stormglass_engine::api::component::{ComponentError, Outcome};
use stormglass_engine::api::csv::{CsvFields, RecordLayout};
use stormglass_engine::api::value::Value;
use stormglass_engine::operators::changes::RowKind;

use super::{DecodedRows, FormatColumn, RowFormat, SqlType, text, utf8};
use crate::{cast, datetime};

/// Length above which Jackson, and therefore Flink, puts any text between quotes.
const MAX_UNQUOTED: usize = 24;

/// One row per record, with one field per column. The default is Flink's `csv` format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CsvFormat {
    /// An ASCII character.
    pub delimiter: u8,
    /// Text that stands for null.
    pub null_literal: Option<String>,
    /// Whether a bad or missing field is null, and a record that is malformed is skipped.
    pub ignore_parse_errors: bool,
    /// Whether fields are read as databases and spreadsheets export them: an empty one without
    /// quotes is null, and any text that `CAST` accepts or a time of ISO 8601 is a value.
    pub is_export: bool,
}

impl Default for CsvFormat {
    fn default() -> Self {
        let (ignore_parse_errors, is_export) = (false, false);
        CsvFormat { delimiter: b',', null_literal: None, ignore_parse_errors, is_export }
    }
}

impl CsvFormat {
    #[inline]
    fn parse_field(&self, field: Option<&str>, ty: SqlType) -> Option<Value> {
        match field {
            _ if self.null_literal.as_deref() == Some(field.unwrap_or_default()) => {
                Some(Value::Null)
            }
            None if self.is_export => Some(Value::Null),
            // String columns are not padded.
            _ if ty.is_text() => Some(Value::from(field.unwrap_or_default())),
            Some(field) if self.is_export => parse_exported(field, ty),
            _ => text::parse(field.unwrap_or_default().trim(), ty, false),
        }
    }

    fn parse_row(
        &self,
        columns: &[FormatColumn],
        line: &str,
    ) -> Result<Vec<Value>, ComponentError> {
        let line = if self.is_export { line } else { first_line(line)? };
        let mut fields = CsvFields::with_delimiter(line, self.delimiter);
        // SQL prepends the kind of change.
        let mut row = Vec::with_capacity(columns.len() + 1);
        for (column, field) in columns.iter().zip(fields.by_ref()) {
            let field = field.as_deref();
            let value = column.is_read.then(|| self.parse_field(field, column.ty));
            row.push(match value.unwrap_or(Some(Value::Null)) {
                Some(value) => value,
                None if self.ignore_parse_errors => Value::Null,
                None => return Err(column.mismatch(field.unwrap_or_default(), "")),
            });
        }
        // Flink allows a delimiter after the last field.
        let ends_with_delimiter = !self.is_export && fields.clone().eq([None]);
        let found = row.len() + fields.count() - usize::from(ends_with_delimiter);
        if found < columns.len() && self.ignore_parse_errors {
            row.resize(columns.len(), Value::Null);
        } else if found != columns.len() {
            let columns = columns.len();
            return Err(ComponentError(format!("it has {found} values, but {columns} columns")));
        }
        Ok(row)
    }
}

fn parse_exported(text: &str, ty: SqlType) -> Option<Value> {
    cast::parse(text, ty).or_else(|| match text.trim() {
        "" => Some(Value::Null),
        text if ty.is_timestamp() => datetime::parse_iso_timestamp(text).map(Value::Int),
        _ => None,
    })
}

/// Returns the text before the first line break outside of quotes. Flink ignores the rest.
fn first_line(text: &str) -> Result<&str, ComponentError> {
    let mut is_quoted = false;
    let end = text.bytes().position(|byte| {
        is_quoted ^= byte == b'"';
        matches!(byte, b'\n' | b'\r') && !is_quoted
    });
    // A quote within a field is an ordinary character.
    let last = text.rsplit_once('"').map_or("", |(before, _)| before);
    match is_quoted && !last.ends_with(char::is_alphanumeric) {
        true => Err(ComponentError("a quote is not closed".into())),
        false => Ok(&text[..end.unwrap_or(text.len())]),
    }
}

impl RowFormat for CsvFormat {
    fn decode(
        &self,
        columns: &[FormatColumn],
        value: Option<&[u8]>,
        rows: &mut DecodedRows,
    ) -> Outcome {
        let Some(value) = value else { return Ok(()) };
        match utf8(value).and_then(|line| self.parse_row(columns, line)) {
            Ok(row) => rows.push((RowKind::Insert, row)),
            Err(_) if self.ignore_parse_errors => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    fn record_layout(&self, names: Vec<String>) -> Option<RecordLayout> {
        (self.delimiter == b',').then_some(match self.ignore_parse_errors {
            true => RecordLayout::UncheckedColumns(names),
            false => RecordLayout::Columns(names),
        })
    }

    fn encode(
        &self,
        columns: &[FormatColumn],
        _: RowKind,
        row: &[Value],
    ) -> Result<Option<Vec<u8>>, ComponentError> {
        let field = |(column, value): (&FormatColumn, &Value)| {
            if *value == Value::Null {
                return self.null_literal.clone().unwrap_or_default();
            }
            let text = text::write(value, column.ty, false);
            let needs_quotes = text.len() > MAX_UNQUOTED
                || text.bytes().any(|byte| byte <= self.delimiter.max(b'"'))
                || text.is_empty() && self.is_export;
            let is_bare = column.ty.is_number() || column.ty == SqlType::Boolean;
            match needs_quotes && !is_bare {
                true => format!("\"{}\"", text.replace('"', "\"\"")),
                false => text,
            }
        };
        let fields = columns.iter().zip(row).map(field).map(String::into_bytes);
        Ok(Some(fields.collect::<Vec<_>>().join(&self.delimiter)))
    }
}
