//! Records of comma-separated values: their fields, and the columns that a spout expects.
//!
//! `csv-core` finds the records of a file, but cannot serve here: it builds an automaton for each
//! reader, which takes longer than processing a record, and it does not tell `""` from no value.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;

/// The fields that a spout expects in the records of a CSV file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordLayout {
    /// These columns, found by the names in the file's header and passed on in this order. A row
    /// with too few or too many values is refused before the run.
    Columns(Vec<String>),
    /// Like `Columns`, but a malformed row reaches the spout as it is.
    UncheckedColumns(Vec<String>),
    /// Rows of several tables. Each begins with one of these names; the header is not used.
    Tables(Vec<String>),
}

/// Iterator over the fields of a record, as in RFC 4180. An empty field without quotes is `None`,
/// which is how PostgreSQL writes null.
///
/// ```
/// use stormglass_api::component::csv::CsvFields;
/// let fields: Vec<_> = CsvFields::new(r#"a,,"","b, ""c""""#).collect();
/// assert_eq!(fields, [Some("a".into()), None, Some("".into()), Some(r#"b, "c""#.into())]);
/// ```
#[derive(Clone, Debug)]
pub struct CsvFields<'a> {
    rest: Option<&'a str>,
    delimiter: u8,
}

impl<'a> CsvFields<'a> {
    pub fn new(record: &'a str) -> CsvFields<'a> {
        CsvFields::with_delimiter(record, b',')
    }

    /// Splits the text at another character.
    ///
    /// # Panics
    /// If the character is not ASCII.
    #[inline]
    pub fn with_delimiter(record: &'a str, delimiter: u8) -> CsvFields<'a> {
        assert!(delimiter.is_ascii(), "a delimiter is an ASCII character");
        CsvFields { rest: Some(record), delimiter }
    }

    /// Returns the text of the fields that were not read yet.
    pub fn rest(&self) -> &'a str {
        self.rest.unwrap_or_default()
    }

    /// Returns the next field as it is written, with its quotes.
    #[inline]
    pub fn next_raw(&mut self) -> Option<&'a str> {
        let (rest, delimiter) = (self.rest?, self.delimiter);
        let (may_quote, mut is_quoted) = (rest.starts_with('"'), false);
        let mut bytes = rest.bytes();
        let field_end = match may_quote {
            false => bytes.position(|byte| byte == delimiter),
            true => bytes.position(|byte| {
                is_quoted ^= byte == b'"';
                byte == delimiter && !is_quoted
            }),
        };
        self.rest = field_end.map(|at| &rest[at + 1..]);
        Some(field_end.map_or(rest, |at| &rest[..at]))
    }
}

impl<'a> Iterator for CsvFields<'a> {
    type Item = Option<Cow<'a, str>>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let raw = self.next_raw()?;
        Some(match raw.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
            Some(text) if text.contains('"') => Some(text.replace("\"\"", "\"").into()),
            Some(text) => Some(text.into()),
            None => (!raw.is_empty()).then_some(raw.into()),
        })
    }
}
