//! CSV files as spreadsheets, data frames and databases write them, read by their header.

use std::borrow::Cow;
use std::collections::BTreeMap;

use csv_core::{ReadRecordResult, Reader, ReaderBuilder, Terminator};
use stormglass_engine::api::component::Record;
use stormglass_engine::api::csv::{CsvFields, RecordLayout};
use stormglass_sim::settings::suggest;

use crate::problem::{Diagnostic, SourceLocation};
use crate::record_fields::{RecordFields, TIMESTAMP_HELP};

#[cfg(test)]
mod tests;

/// A row of a file, without its line end.
#[derive(Clone, Copy, Debug)]
pub struct CsvRow<'a> {
    /// The line on which the row begins, counted from 1.
    pub line: usize,
    /// The row as it is written. A quoted field can contain line breaks.
    pub text: &'a str,
    /// Whether a quote is not closed. The row then ends with its first line.
    has_open_quote: bool,
}

impl<'a> CsvRow<'a> {
    /// Returns the values, without quotes and surrounding white space.
    pub fn values(&self) -> Vec<String> {
        CsvFields::new(self.text).map(|value| value.unwrap_or_default().trim().into()).collect()
    }

    fn raw_fields(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        let mut fields = CsvFields::new(self.text);
        std::iter::from_fn(move || fields.next_raw())
    }
}

/// A file with a header. It iterates over the rows after the header, including empty lines.
pub struct CsvFile<'a> {
    name: &'a str,
    text: &'a str,
    header: CsvRow<'a>,
    rest: &'a str,
    next_line: usize,
    reader: Reader,
}

impl<'a> Iterator for CsvFile<'a> {
    type Item = CsvRow<'a>;

    fn next(&mut self) -> Option<CsvRow<'a>> {
        let mut text = self.rest.split_inclusive('\n').next()?;
        let (line, mut has_open_quote) = (self.next_line, false);
        // Only a quote can make a row longer than its first line.
        if text.contains('"') {
            match self.quoted_row() {
                Some(row) => text = row,
                None => has_open_quote = true,
            }
            self.next_line += text.trim_end_matches('\n').matches('\n').count();
        }
        self.next_line += 1;
        self.rest = &self.rest[text.len()..];
        let text = text.strip_suffix('\n').map_or(text, |it| it.strip_suffix('\r').unwrap_or(it));
        Some(CsvRow { line, text, has_open_quote })
    }
}

impl<'a> CsvFile<'a> {
    /// Reads the header, which is the first line that is not empty. `name` appears in errors.
    ///
    /// # Errors
    /// If the file is empty.
    pub fn new(name: &'a str, text: &'a str) -> Result<CsvFile<'a>, Diagnostic> {
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let reader = ReaderBuilder::new().terminator(Terminator::Any(b'\n')).build();
        let header = CsvRow { line: 1, text: "", has_open_quote: false };
        let mut file = CsvFile { name, text, header, rest: text, next_line: 1, reader };
        file.header = file.find(|row| !row.text.trim().is_empty()).ok_or_else(|| {
            let problem = Diagnostic::new("", format!("`{name}` is empty"));
            problem.help("it needs a header line and at least one row")
        })?;
        Ok(file)
    }

    /// Returns the row with the names of the columns.
    pub fn header(&self) -> CsvRow<'a> {
        self.header
    }

    /// Returns the next row with its line end, or `None` if one of its quotes is not closed.
    fn quoted_row(&mut self) -> Option<&'a str> {
        let (mut values, mut ends, mut length) = ([0; 256], [0; 16], 0);
        self.reader.reset();
        loop {
            // The last row may lack its line end.
            let input = &self.rest.as_bytes()[length..];
            let is_last = input.is_empty();
            let input = if is_last { b"\n" } else { input };
            let (result, read, ..) = self.reader.read_record(input, &mut values, &mut ends);
            length += if is_last { 0 } else { read };
            match result {
                ReadRecordResult::Record => break,
                ReadRecordResult::InputEmpty if is_last => return None,
                _ => {}
            }
        }
        // A stray quote would otherwise swallow all rows up to the next quoted field.
        let row = &self.rest[..length];
        let mut fields = CsvFields::new(row.trim_end());
        let is_closed = |field: &str| !field.starts_with('"') || field.ends_with('"');
        let is_balanced = row.matches('"').count().is_multiple_of(2)
            && std::iter::from_fn(|| fields.next_raw()).all(is_closed);
        (!row.trim_end().contains('\n') || is_balanced).then_some(row)
    }

    /// Returns an error that points to a field of a row, or to its end if it has no such field.
    pub fn error_at(&self, row: CsvRow<'a>, field: usize, message: String) -> Diagnostic {
        let lines_before = self.text.split_inclusive('\n').take(row.line - 1);
        let before: usize = row.raw_fields().take(field).map(|field| field.len() + 1).sum();
        let start = lines_before.map(str::len).sum::<usize>() + before.min(row.text.len());
        let end = start + row.raw_fields().nth(field).map_or(0, str::len);
        Diagnostic::new(self.name, message).at(SourceLocation::from_range(self.text, start..end))
    }

    /// Checks that a row has `width` values.
    ///
    /// # Errors
    /// If it has another number, or a quote is not closed.
    pub fn check_width(&self, row: CsvRow<'a>, width: usize) -> Result<(), Diagnostic> {
        self.check_quotes(row)?;
        let found = row.raw_fields().count();
        if found == width {
            return Ok(());
        }
        let message =
            format!("line {} has {found} values, but there are {width} columns", row.line);
        let help = match found < width {
            true => "separate all values by commas, also the empty ones",
            false => "put a value that contains a comma between double quotes",
        };
        Err(self.error_at(row, found.min(width), message).help(help))
    }

    fn check_quotes(&self, row: CsvRow<'a>) -> Result<(), Diagnostic> {
        if !row.has_open_quote {
            return Ok(());
        }
        let last = row.raw_fields().count() - 1;
        let problem = self.error_at(row, last, "this quote is not closed".into());
        Err(problem.help("end the value with a quote, and write a quote within it as \"\""))
    }

    /// Returns the position of each of `columns` in the rows, or `None` if the header has other
    /// names for them and they are taken in the order of the file.
    fn find_columns(&self, columns: &[String]) -> Result<Option<Vec<usize>>, Diagnostic> {
        let names = self.header.values();
        let position = |column: &String| {
            let exact = names.iter().position(|name| name == column);
            let is_free = |name: &String| !columns.contains(name);
            exact.or_else(|| {
                names.iter().position(|it| it.eq_ignore_ascii_case(column) && is_free(it))
            })
        };
        let found: Vec<Option<usize>> = columns.iter().map(position).collect();
        let help = format!("begin the file with a header that has the names {}", columns.join(","));
        let error = |field, message| Err(self.error_at(self.header, field, message).help(&help));
        for at in found.iter().flatten() {
            if let Some(again) = (at + 1..names.len()).find(|other| names[*other] == names[*at]) {
                return error(again, format!("the header has the column `{}` twice", names[*at]));
            }
        }
        let Some(missing) = found.iter().position(Option::is_none) else {
            return Ok(Some(found.into_iter().flatten().collect()));
        };
        let names_none = found.iter().all(Option::is_none);
        let is_value = |name: &String| {
            name.starts_with(|first: char| first.is_ascii_digit() || first == '-')
                && !name.contains(char::is_alphabetic)
        };
        if let Some(at) = names.iter().position(is_value).filter(|_| names_none) {
            return error(at, format!("the header has the value `{}` for a name", names[at]));
        }
        if names.iter().any(|name| name.contains([';', '\t', '\r'])) {
            let problem = self.error_at(self.header, 0, "this header has other separators".into());
            return Err(problem.help("export the file with commas, and line ends of LF or CRLF"));
        }
        // A header of one word, such as `record`, names no columns.
        let is_word = |name: &String| name.chars().all(|it| it.is_alphanumeric() || it == '_');
        let is_anonymous = names_none && matches!(&names[..], [only] if is_word(only));
        let is_unrelated = |(name, column): &(&String, &String)| {
            let (name, column) = (name.to_lowercase(), column.to_lowercase());
            !name.contains(&column) && !column.contains(&name)
        };
        // One unrelated name among related ones cannot be a swap of two columns.
        let unrelated = names.iter().zip(columns).filter(is_unrelated).count();
        let is_renamed = names.len() == columns.len()
            && unrelated <= usize::from(!names_none)
            && !names.iter().any(String::is_empty);
        if is_anonymous || is_renamed {
            return Ok(None);
        }
        error(names.len(), format!("there is no column `{}`", columns[missing]))
    }

    /// Returns the position of each column that `named` has.
    fn find_named<'n>(
        &self,
        named: RecordFields<'n>,
    ) -> Result<BTreeMap<&'n str, usize>, Diagnostic> {
        let (names, mut positions) = (self.header.values(), BTreeMap::new());
        for (setting, column) in named.names() {
            let exact = names.iter().position(|name| name.as_str() == column);
            let any_case = || names.iter().position(|name| name.eq_ignore_ascii_case(column));
            let Some(at) = exact.or_else(any_case) else {
                let message = format!("there is no column `{column}`, which `csv.{setting}` names");
                let help = suggest(column, names.iter().map(String::as_str), "columns");
                return Err(self.error_at(self.header, names.len(), message).help(help));
            };
            positions.insert(column, at);
        }
        Ok(positions)
    }

    /// Returns at most `limit` records, with the fields that `layout` asks for. Without a layout,
    /// each row is a record as it is written.
    ///
    /// # Errors
    /// If a column is missing, a row does not fit the layout, or a timestamp cannot be parsed.
    pub(crate) fn records(
        mut self,
        layout: Option<&RecordLayout>,
        named: RecordFields<'_>,
        limit: usize,
    ) -> Result<Vec<Record>, Diagnostic> {
        let positions = self.find_named(named)?;
        let (order, width) = match layout {
            Some(RecordLayout::Columns(columns) | RecordLayout::UncheckedColumns(columns)) => {
                match self.find_columns(columns)? {
                    Some(order) => (Some(order), self.header.raw_fields().count()),
                    None => (None, columns.len()),
                }
            }
            Some(RecordLayout::Tables(tables))
                if self.header.raw_fields().count() > 1
                    && self.check_table(self.header, tables).is_ok() =>
            {
                let problem =
                    self.error_at(self.header, 0, "the header is a row of a table".into());
                return Err(problem.help("begin the file with a header, such as the line `record`"));
            }
            Some(RecordLayout::Tables(_)) | None => (None, 0),
        };
        let order = order.filter(|order| !order.iter().copied().eq(0..width));
        let mut records = Vec::new();
        while records.len() < limit
            && let Some(row) = self.next()
        {
            // An empty line is a null if there is one column, and a malformed row for a spout that
            // handles these, unless it ends the file.
            let is_checked =
                matches!(layout, Some(RecordLayout::Columns(_) | RecordLayout::Tables(_)));
            if row.text.is_empty()
                && width != 1
                && (is_checked || self.rest.trim_start().is_empty())
            {
                continue;
            }
            match layout {
                Some(RecordLayout::Columns(_)) => self.check_width(row, width)?,
                Some(RecordLayout::Tables(tables)) => self.check_table(row, tables)?,
                Some(RecordLayout::UncheckedColumns(_)) | None => {}
            }
            let mut record = Cow::Borrowed(row.text);
            if let Some(order) = &order
                && let fields = row.raw_fields().collect::<Vec<_>>()
                && fields.len() == width
            {
                record = order.iter().map(|at| fields[*at]).collect::<Vec<_>>().join(",").into();
            }
            let value_of = |name: &str| -> Option<String> {
                CsvFields::new(row.text).nth(positions[name]).flatten().map(Cow::into_owned)
            };
            records.push(named.record(&record, &value_of).map_err(|message| {
                let column = named.timestamp.map_or(0, |name| positions[name]);
                self.error_at(row, column, message).help(TIMESTAMP_HELP)
            })?);
        }
        Ok(records)
    }

    fn check_table(&self, row: CsvRow<'a>, tables: &[String]) -> Result<(), Diagnostic> {
        self.check_quotes(row)?;
        let name = CsvFields::new(row.text).next().flatten().unwrap_or_default();
        if tables.iter().any(|table| *table == name) {
            return Ok(());
        }
        let message = format!("several tables read this file, and `{name}` is none of them");
        let known = suggest(&name, tables.iter().map(String::as_str), "tables");
        let help = format!("begin each row with the name of its table; {known}");
        Err(self.error_at(row, 0, message).help(help))
    }
}
