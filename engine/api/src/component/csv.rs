//! CSV records: splitting them into fields, and describing the columns that a spout expects.
//!
//! `csv-core` splits files into records, but is not used here: it builds an automaton for each
//! reader, which takes longer than processing a record, and it cannot distinguish `""` from null.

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
    /// Creates an iterator over the comma-separated fields of one record.
    pub fn new(record: &'a str) -> CsvFields<'a> {
        CsvFields::with_delimiter(record, b',')
    }

    /// Creates an iterator that splits at `delimiter` instead of a comma.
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
    #[inline(always)]
    pub fn next_raw(&mut self) -> Option<&'a str> {
        let rest = self.rest?;
        let field_end = match rest.as_bytes() {
            bytes @ [b'"', ..] => find_outside_quotes(bytes, self.delimiter),
            bytes => find(bytes, self.delimiter),
        };
        self.rest = field_end.map(|end| &rest[end + 1..]);
        Some(field_end.map_or(rest, |end| &rest[..end]))
    }
}

impl<'a> Iterator for CsvFields<'a> {
    type Item = Option<Cow<'a, str>>;

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        let raw = self.next_raw()?;
        Some(match raw.as_bytes() {
            [] => None,
            [b'"', .., b'"'] => Some(unescaped(&raw[1..raw.len() - 1])),
            _ => Some(Cow::Borrowed(raw)),
        })
    }
}

/// Returns the position of the first `delimiter`. Searches eight bytes at once, because most fields
/// are too short for `memchr` to pay off.
#[inline(always)]
fn find(bytes: &[u8], delimiter: u8) -> Option<usize> {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    let mut start = 0;
    while let Some(word) = bytes[start..].first_chunk() {
        let word = u64::from_le_bytes(*word) ^ (ONES * u64::from(delimiter));
        // The XOR has turned each delimiter into a zero byte. The lowest set bit of this expression
        // marks the first one.
        match word.wrapping_sub(ONES) & !word & (ONES << 7) {
            0 => start += 8,
            marks => return Some(start + marks.trailing_zeros() as usize / 8),
        }
    }
    Some(start + bytes[start..].iter().position(|byte| *byte == delimiter)?)
}

fn find_outside_quotes(bytes: &[u8], delimiter: u8) -> Option<usize> {
    let mut is_quoted = false;
    bytes.iter().position(|byte| {
        is_quoted ^= *byte == b'"';
        *byte == delimiter && !is_quoted
    })
}

fn unescaped(text: &str) -> Cow<'_, str> {
    if text.contains('"') { text.replace("\"\"", "\"").into() } else { text.into() }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn fields_without_quotes_end_at_each_delimiter(text in r"[-+,0-3¬\x00]{0,40}") {
            let expected =
                text.split(',').map(|field| (!field.is_empty()).then_some(Cow::from(field)));
            assert_eq!(Vec::from_iter(CsvFields::new(&text)), Vec::from_iter(expected));
        }
    }
}
