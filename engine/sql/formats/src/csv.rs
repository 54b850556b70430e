//! Flink's `csv` format.

use std::borrow::Cow;
use std::iter::repeat_n;

use stormglass_api::component::Outcome;
use stormglass_api::component::csv::{CsvFields, RecordLayout};
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::{Value, push_new, push_text};
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_functions::{cast, datetime};

use crate::text::TimestampStyle;
use crate::{DecodedRows, FormatColumn, RowFormat, error, text, utf8};

/// Length above which Jackson, and therefore Flink, always quotes a string.
const MAX_UNQUOTED: usize = 24;

/// One row per record, with one field per column. The default is Flink's `csv` format.
///
/// As in `CsvRowDataDeserializationSchema` of Flink 2.3.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CsvFormat {
    /// An ASCII character.
    pub delimiter: u8,
    /// Separates the elements of an array and the fields of a nested row.
    pub element_delimiter: String,
    /// Encloses a field that contains the delimiter; `None` disables quoting.
    pub quote: Option<char>,
    /// Escapes the next character; `None` disables escaping.
    pub escape: Option<char>,
    /// Whether a line that begins with `#` is a comment.
    pub allows_comments: bool,
    /// Text that stands for null.
    pub null_literal: Option<String>,
    /// Whether a bad or missing field is null, and a record that is malformed is skipped.
    pub ignore_parse_errors: bool,
    /// Whether to accept CSV as databases and spreadsheets export it: an unquoted empty field is
    /// null, and a value can be any string that `CAST` accepts or an ISO 8601 time.
    pub is_export: bool,
    /// Whether a plain decimal is written without trailing zeros, as in Flink 1.20.
    pub trims_decimals: bool,
}

impl Default for CsvFormat {
    fn default() -> Self {
        CsvFormat {
            delimiter: b',',
            element_delimiter: ";".into(),
            quote: Some('"'),
            escape: None,
            allows_comments: false,
            null_literal: None,
            ignore_parse_errors: false,
            is_export: false,
            trims_decimals: false,
        }
    }
}

impl CsvFormat {
    /// Converts one field, which is `None` if it is empty and unquoted. Returns `None` if it does
    /// not fit the type.
    #[inline(never)]
    pub(crate) fn parse_field(&self, field: Option<&str>, ty: SqlType) -> Option<Value> {
        match field {
            // Flink 2.3 splits such a field before it looks for the null literal, so the literal
            // becomes the only element instead of a null value.
            Some(field)
                if !self.is_export
                    && (matches!(ty, SqlType::Array(_))
                        || ty.is_nested() && self.ignore_parse_errors) =>
            {
                self.parse_nested(field, ty)
            }
            _ if self.null_literal.as_deref() == Some(field.unwrap_or_default()) => {
                Some(Value::Null)
            }
            None if self.is_export => Some(Value::Null),
            // String columns are not padded.
            _ if ty.is_text() => Some(Value::from(field.unwrap_or_default())),
            _ if ty.is_nested() => self.parse_nested(field.unwrap_or_default(), ty),
            Some(field) if self.is_export => parse_exported(field, ty),
            _ => text::parse(field.unwrap_or_default().trim(), ty, TimestampStyle::Sql),
        }
    }

    /// A fast path for `parse_field` that builds the most common values in place.
    #[inline(always)]
    pub(crate) fn push_plain(
        &self,
        field: Option<&str>,
        ty: SqlType,
        row: &mut Vec<Value>,
    ) -> Option<()> {
        let field = field.filter(|_| self.null_literal.is_none())?;
        if ty.is_text() {
            push_text(row, field);
            return Some(());
        }
        let number = match ty {
            _ if ty.is_integer() => field.parse().ok().filter(|number| ty.wrap(*number) == *number),
            SqlType::Timestamp(_) => datetime::parse_padded_timestamp(field.as_bytes()),
            _ => None,
        };
        number.map(|number| push_new(row, || Value::Int(number)))
    }

    #[inline(never)]
    fn parse_nested(&self, field: &str, ty: SqlType) -> Option<Value> {
        let parts = field.split(&self.element_delimiter).filter(|_| !field.is_empty());
        let item = |(index, part): (usize, &str)| {
            let value = self.parse_field(Some(part), ty.item_type(index));
            value.or(self.ignore_parse_errors.then_some(Value::Null))
        };
        let mut items = parts.enumerate().map(item).collect::<Option<Vec<_>>>()?;
        if let SqlType::Row(row) = ty {
            if items.len() != row.fields.len() && !self.ignore_parse_errors {
                return None;
            }
            items.resize(row.fields.len(), Value::Null);
        }
        Some(cast::list(items))
    }

    fn is_comment(&self, line: &[u8]) -> bool {
        self.allows_comments && line.trim_ascii_start().starts_with(b"#")
    }

    /// Whether fields are quoted as in RFC 4180.
    fn is_standard(&self) -> bool {
        self.quote == Some('"') && self.escape.is_none()
    }

    /// Splits the first line of `text` into fields when the quoting rules differ from RFC 4180.
    #[cold]
    fn split(&self, text: &str) -> Outcome<Vec<Option<Cow<'static, str>>>> {
        let (mut fields, mut field, mut is_quoted) = (Vec::new(), None::<String>, false);
        let mut letters = text.chars().peekable();
        while let Some(letter) = letters.next() {
            let is_quote = Some(letter) == self.quote;
            match letter {
                // A quote ends the quoted text, unless it is doubled.
                _ if is_quote && is_quoted && letters.next_if_eq(&letter).is_none() => {
                    is_quoted = false;
                }
                _ if is_quote && field.is_none() => (field, is_quoted) = (Some("".into()), true),
                _ if !is_quote && Some(letter) == self.escape => {
                    field.get_or_insert_default().extend(letters.next().map(|next| match next {
                        'n' => '\n',
                        'r' => '\r',
                        't' => '\t',
                        other => other,
                    }));
                }
                '\n' | '\r' if !is_quoted => break,
                _ if letter == self.delimiter.into() && !is_quoted => fields.push(field.take()),
                _ => field.get_or_insert_default().push(letter),
            }
        }
        if is_quoted {
            return error("a quote is not closed");
        }
        Ok(fields.into_iter().chain([field]).map(|field| field.map(Cow::from)).collect())
    }

    /// Appends a value for each column.
    fn parse_row(&self, columns: &[FormatColumn], line: &str, row: &mut Vec<Value>) -> Outcome {
        if !self.is_standard() {
            return self.parse_fields(columns, self.split(line)?.into_iter(), row);
        }
        let line = if self.is_export { line } else { first_line(line)? };
        self.parse_fields(columns, CsvFields::with_delimiter(line, self.delimiter), row)
    }

    #[inline]
    fn parse_fields<'a>(
        &self,
        columns: &[FormatColumn],
        mut fields: impl Iterator<Item = Option<Cow<'a, str>>> + Clone,
        row: &mut Vec<Value>,
    ) -> Outcome {
        let start = row.len();
        for (column, field) in columns.iter().zip(fields.by_ref()) {
            let field = field.as_deref();
            if !column.is_read {
                push_new(row, || Value::Null);
                continue;
            }
            if self.push_plain(field, column.ty, row).is_some() {
                continue;
            }
            row.push(match self.parse_field(field, column.ty) {
                Some(value) => value,
                None if self.ignore_parse_errors => Value::Null,
                None if field.is_none() => {
                    return Err(column.mismatch("", "; `'csv.null-literal' = ''` reads it as NULL"));
                }
                None => return Err(column.mismatch(field.unwrap_or_default(), "")),
            });
        }
        // Flink allows a delimiter after the last field.
        let ends_with_delimiter = !self.is_export && fields.clone().eq([None]);
        let found = row.len() - start + fields.count() - usize::from(ends_with_delimiter);
        if found < columns.len() && self.ignore_parse_errors {
            row.resize(start + columns.len(), Value::Null);
        } else if found != columns.len() {
            let columns = columns.len();
            return error(format!("wrong number of values: found {found}, expected {columns}"));
        }
        Ok(())
    }

    /// Formats a value, without quotes.
    fn unquoted(&self, value: &Value, ty: SqlType) -> String {
        match value {
            Value::Null => self.null_literal.clone().unwrap_or_default(),
            Value::List(items) => {
                let item = |(index, item)| self.unquoted(item, ty.item_type(index));
                items.iter().enumerate().map(item).collect::<Vec<_>>().join(&self.element_delimiter)
            }
            _ if self.trims_decimals && matches!(ty, SqlType::Decimal(_, 1..)) => {
                text::trimmed_decimal(value, ty)
            }
            _ => text::write(value, ty, TimestampStyle::Sql),
        }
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
fn first_line(text: &str) -> Outcome<&str> {
    let mut is_quoted = false;
    let end = text.bytes().position(|byte| {
        is_quoted ^= byte == b'"';
        matches!(byte, b'\n' | b'\r') && !is_quoted
    });
    // A quote within a field is an ordinary character.
    let before_last_quote = text.rsplit_once('"').map_or("", |(before, _)| before);
    match is_quoted && !before_last_quote.ends_with(char::is_alphanumeric) {
        true => error("a quote is not closed"),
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
        match utf8(value) {
            Ok(text) => self.decode_text(columns, text, rows),
            Err(_) if self.ignore_parse_errors || self.is_comment(value) => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn decode_text(&self, columns: &[FormatColumn], text: &str, rows: &mut DecodedRows) -> Outcome {
        if self.is_comment(text.as_bytes()) {
            return Ok(());
        }
        let mut row = Vec::with_capacity(columns.len());
        match self.parse_row(columns, text, &mut row) {
            Ok(()) => rows.push((RowKind::Insert, row)),
            Err(_) if self.ignore_parse_errors => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    fn continues(&self, text: &str) -> bool {
        !self.is_comment(text.as_bytes()) && self.split(text).is_err()
    }

    fn scan(&self, columns: &[FormatColumn], text: &str, values: &mut Vec<Value>) -> Option<()> {
        if self.is_comment(text.as_bytes()) {
            return None;
        }
        self.parse_row(columns, text, values).ok()
    }

    fn record_layout(&self, names: Vec<String>) -> Option<RecordLayout> {
        (self.delimiter == b',' && self.is_standard()).then_some(match self.ignore_parse_errors {
            true => RecordLayout::UncheckedColumns(names),
            false => RecordLayout::Columns(names),
        })
    }

    fn encode(
        &self,
        columns: &[FormatColumn],
        _: RowKind,
        row: &[Value],
    ) -> Outcome<Option<Vec<u8>>> {
        let field = |(column, value): (&FormatColumn, &Value)| {
            let text = self.unquoted(value, column.ty);
            let Some(quote) = self.quote.filter(|_| *value != Value::Null) else { return text };
            // Jackson's conservative rule: any character up to the quote or the delimiter, in code
            // order, needs quotes.
            let needs_quotes = text.len() > MAX_UNQUOTED
                || text.chars().any(|letter| letter <= quote.max(self.delimiter.into()))
                || text.contains(self.escape.unwrap_or('\\'))
                || text.is_empty() && self.is_export;
            let is_bare = column.ty.is_number() || column.ty == SqlType::Boolean;
            if is_bare || !needs_quotes {
                return text;
            }
            let is_doubled = |letter| letter == quote || Some(letter) == self.escape;
            let repeat = |letter| repeat_n(letter, 1 + usize::from(is_doubled(letter)));
            format!("{quote}{}{quote}", text.chars().flat_map(repeat).collect::<String>())
        };
        let fields = columns.iter().zip(row).map(field).map(String::into_bytes);
        Ok(Some(fields.collect::<Vec<_>>().join(&self.delimiter)))
    }
}
