//! Reads CSV files as spreadsheets, data frames and databases write them. Columns are matched by
//! the names in the header.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use csv_core::{ReadRecordResult, Reader, ReaderBuilder, Terminator};
use stormglass_api::component::csv::{CsvFields, RecordLayout};
use stormglass_api::component::{Record, RecordText};
use stormglass_format::problem::Diagnostic;
use stormglass_sim::settings::suggest;
use stormglass_sim::time::Instant;

use crate::file::fields::{RecordFields, TIMESTAMP_HELP};
use crate::file::{Chunk, RecordParser};

#[cfg(test)]
mod tests;

/// A row of a file, without its line end.
#[derive(Clone, Copy, Debug, Default)]
pub struct CsvRow<'a> {
    /// The line on which the row begins, counted from 1.
    pub line: usize,
    /// The row as it is written. A quoted field can contain line breaks.
    pub text: &'a str,
    has_quote: bool,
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
    chunk: Chunk<'a>,
    header: CsvRow<'a>,
    rest: &'a str,
    next_line: usize,
    /// Parser for quoted fields, created when the first quote is seen.
    reader: Option<Reader>,
}

impl<'a> Iterator for CsvFile<'a> {
    type Item = CsvRow<'a>;

    fn next(&mut self) -> Option<CsvRow<'a>> {
        let bytes = Some(self.rest.as_bytes()).filter(|rest| !rest.is_empty())?;
        let end_or_quote = memchr::memchr2(b'\n', b'"', bytes);
        let mut text = end_or_quote.map_or(self.rest, |at| &self.rest[..=at]);
        let (line, mut has_open_quote, has_quote) = (self.next_line, false, text.ends_with('"'));
        // Only a quote can make a row longer than its first line.
        if has_quote {
            match self.quoted_row() {
                None if !self.chunk.is_last => return None,
                Some(row) if is_one_row(row) => text = row,
                _ => (text, has_open_quote) = (self.rest.split_inclusive('\n').next()?, true),
            }
            self.next_line += text.trim_end_matches('\n').matches('\n').count();
        }
        self.next_line += 1;
        self.rest = &self.rest[text.len()..];
        let text =
            text.strip_suffix('\n').map_or(text, |line| line.strip_suffix('\r').unwrap_or(line));
        Some(CsvRow { line, text, has_quote, has_open_quote })
    }
}

/// Returns the length of the first line and its number of commas. Returns `None` if the line has a
/// quote, or ends after the last complete block of `text`.
#[inline(always)]
fn measure_line(text: &[u8]) -> Option<(usize, usize)> {
    const BLOCK: usize = 16;
    // A window into this array masks out the bytes of a block that lie beyond `length`.
    const WEIGHTS: &[u8] = [[1; BLOCK], [0; BLOCK]].as_flattened();
    // Compiles to vector instructions. `memchr` counts most of a short text byte by byte.
    let count = |block: &[u8; BLOCK], length: usize| {
        let weighted = block.iter().zip(&WEIGHTS[BLOCK - length..][..BLOCK]);
        let commas = weighted.map(|(byte, weight)| u8::from(*byte == b',') & weight);
        usize::from(commas.fold(0, u8::wrapping_add))
    };
    let length = memchr::memchr2(b'\n', b'"', text).filter(|end| text[*end] == b'\n')?;
    let (last, whole) = text.as_chunks().0.get(..=length / BLOCK)?.split_last()?;
    let commas: usize = whole.iter().map(|block| count(block, BLOCK)).sum();
    Some((length, commas + count(last, length % BLOCK)))
}

/// Whether these lines plausibly form one row. Otherwise a stray quote would swallow all rows up to
/// the next quoted field.
fn is_one_row(row: &str) -> bool {
    let mut fields = CsvFields::new(row.trim_end());
    let is_closed = |field: &str| !field.starts_with('"') || field.ends_with('"');
    !row.trim_end().contains('\n')
        || row.matches('"').count().is_multiple_of(2)
            && std::iter::from_fn(|| fields.next_raw()).all(is_closed)
}

impl<'a> CsvFile<'a> {
    /// Reads the header, which is the first line that is not empty. `name` appears in errors.
    ///
    /// # Errors
    /// If the file is empty.
    pub fn new(name: &'a str, text: &'a str) -> Result<CsvFile<'a>, Diagnostic> {
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let mut file = CsvFile::of_chunk(name, Chunk { text, line: 1, is_last: true });
        file.read_header().map(|_| file)
    }

    fn of_chunk(name: &'a str, chunk: Chunk<'a>) -> CsvFile<'a> {
        CsvFile {
            name,
            chunk,
            header: CsvRow::default(),
            rest: chunk.text,
            next_line: chunk.line,
            reader: None,
        }
    }

    /// Returns false if the header ends in a later chunk.
    fn read_header(&mut self) -> Result<bool, Diagnostic> {
        let header = self.find(|row| !row.text.trim().is_empty());
        if header.is_none() && self.chunk.is_last {
            let problem = Diagnostic::new("", format!("`{}` is empty", self.name));
            return Err(problem.help("it needs a header line and at least one row"));
        }
        self.header = header.unwrap_or_default();
        Ok(header.is_some())
    }

    /// Returns the row with the names of the columns.
    pub fn header(&self) -> CsvRow<'a> {
        self.header
    }

    /// Appends the next rows as they are written, until there are `limit` records, or a row is
    /// empty, has a quote or has another width. `block` has the text of the chunk.
    #[inline(never)]
    fn take_plain_rows(
        &mut self,
        block: &Arc<String>,
        width: Option<usize>,
        limit: usize,
        records: &mut Vec<Record>,
    ) {
        let (before, mut start) = (records.len(), block.len() - self.rest.len());
        let bytes = block.as_bytes();
        while records.len() < limit
            && let Some((length, commas)) = measure_line(&bytes[start..])
            && length > 1
            && width.is_none_or(|width| commas + 1 == width)
        {
            let end = start + length - usize::from(bytes[start + length - 1] == b'\r');
            let record = || Record::new(Instant::ZERO, RecordText::part_of(block, start..end));
            // Unlike `push`, this builds the record in its place.
            records.extend(std::iter::once_with(record));
            start += length + 1;
        }
        self.rest = &self.chunk.text[start..];
        self.next_line += records.len() - before;
    }

    /// Returns the next row with its line end, or `None` if one of its quotes is not closed.
    fn quoted_row(&mut self) -> Option<&'a str> {
        // Only the length counts, so the two buffers are overwritten and never read.
        let (mut values, mut ends, mut length) = ([0; 256], [0; 16], 0);
        let build = || ReaderBuilder::new().terminator(Terminator::Any(b'\n')).build();
        let reader = self.reader.get_or_insert_with(build);
        reader.reset();
        loop {
            // The last row may lack its line end.
            let input = &self.rest.as_bytes()[length..];
            let is_last = input.is_empty();
            let input = if is_last { b"\n" } else { input };
            let (result, read, ..) = reader.read_record(input, &mut values, &mut ends);
            length += if is_last { 0 } else { read };
            match result {
                ReadRecordResult::Record => return Some(&self.rest[..length]),
                ReadRecordResult::InputEmpty if is_last => return None,
                _ => {}
            }
        }
    }

    /// Returns an error that points to a field of a row, or to its end if it has no such field.
    pub fn error_at(&self, row: CsvRow<'a>, field: usize, message: String) -> Diagnostic {
        let lines_before = self.chunk.text.split_inclusive('\n').take(row.line - self.chunk.line);
        let before: usize = row.raw_fields().take(field).map(|field| field.len() + 1).sum();
        let start = lines_before.map(str::len).sum::<usize>() + before.min(row.text.len());
        let end = start + row.raw_fields().nth(field).map_or(0, str::len);
        Diagnostic::new(self.name, message).at(self.chunk.locate(start..end))
    }

    /// Checks that a row has `width` values.
    ///
    /// # Errors
    /// If it has another number, or a quote is not closed.
    pub fn check_width(&self, row: CsvRow<'a>, width: usize) -> Result<(), Diagnostic> {
        self.check_quotes(row)?;
        let actual = match row.has_quote {
            true => row.raw_fields().count(),
            false => 1 + memchr::memchr_iter(b',', row.text.as_bytes()).count(),
        };
        if actual == width {
            return Ok(());
        }
        let message = format!(
            "line {} has the wrong number of values: {actual} instead of \
                     {width}",
            row.line
        );
        let help = match actual < width {
            true => "separate all values by commas, also the empty ones",
            false => "put a value that contains a comma between double quotes",
        };
        Err(self.error_at(row, actual.min(width), message).help(help))
    }

    fn check_quotes(&self, row: CsvRow<'a>) -> Result<(), Diagnostic> {
        if !row.has_open_quote {
            return Ok(());
        }
        let last = row.raw_fields().count() - 1;
        let problem = self.error_at(row, last, "this quote is not closed".into());
        Err(problem.help("end the value with a quote, and write a quote within it as \"\""))
    }

    /// Returns the position of each of `columns` in the rows, or `None` if the header names them
    /// differently, so that they are matched by position.
    fn find_columns(&self, columns: &[String]) -> Result<Option<Vec<usize>>, Diagnostic> {
        let names = self.header.values();
        let position = |column: &String| {
            let exact = names.iter().position(|name| name == column);
            let is_free = |name: &String| !columns.contains(name);
            exact.or_else(|| {
                names.iter().position(|name| name.eq_ignore_ascii_case(column) && is_free(name))
            })
        };
        let positions: Vec<Option<usize>> = columns.iter().map(position).collect();
        let help = format!("begin the file with a header that has the names {}", columns.join(","));
        let error = |field, message| Err(self.error_at(self.header, field, message).help(&help));
        for index in positions.iter().flatten() {
            if let Some(again) =
                (index + 1..names.len()).find(|other| names[*other] == names[*index])
            {
                return error(
                    again,
                    format!("the header has the column `{}` twice", names[*index]),
                );
            }
        }
        let Some(missing) = positions.iter().position(Option::is_none) else {
            return Ok(Some(positions.into_iter().flatten().collect()));
        };
        // A column is missing. Report a missing header or a wrong separator if that is the likely
        // cause, and otherwise decide whether the columns can be matched by position.
        let matches_none = positions.iter().all(Option::is_none);
        let is_value = |name: &String| {
            name.starts_with(|first: char| first.is_ascii_digit() || first == '-')
                && !name.contains(char::is_alphabetic)
        };
        if let Some(index) = names.iter().position(is_value)
            && matches_none
        {
            return error(
                index,
                format!("the header has the value `{}` instead of a column name", names[index]),
            );
        }
        if names.iter().any(|name| name.contains([';', '\t', '\r'])) {
            let problem =
                self.error_at(self.header, 0, "this header is not comma-separated".into());
            return Err(problem.help("export the file with commas, and LF or CRLF line endings"));
        }
        // A header of one word, such as `record`, names no columns.
        let is_word =
            |name: &String| name.chars().all(|letter| letter.is_alphanumeric() || letter == '_');
        let is_anonymous = matches_none && matches!(&names[..], [only] if is_word(only));
        let is_unrelated = |(name, column): &(&String, &String)| {
            let (name, column) = (name.to_lowercase(), column.to_lowercase());
            !name.contains(&column) && !column.contains(&name)
        };
        // One unrelated name among related ones cannot be a swap of two columns.
        let unrelated = names.iter().zip(columns).filter(is_unrelated).count();
        let is_renamed = names.len() == columns.len()
            && unrelated <= usize::from(!matches_none)
            && !names.iter().any(String::is_empty);
        if is_anonymous || is_renamed {
            return Ok(None);
        }
        error(names.len(), format!("there is no column `{}`", columns[missing]))
    }

    /// Returns the positions of the columns that hold the key, the timestamp and the headers of a
    /// record.
    fn find_named<'n>(
        &self,
        named: RecordFields<'n>,
    ) -> Result<BTreeMap<&'n str, usize>, Diagnostic> {
        let (names, mut positions) = (self.header.values(), BTreeMap::new());
        for (setting, column) in named.names() {
            let exact = names.iter().position(|name| name.as_str() == column);
            let any_case = || names.iter().position(|name| name.eq_ignore_ascii_case(column));
            let Some(index) = exact.or_else(any_case) else {
                let message = format!("there is no column `{column}`, which `csv.{setting}` names");
                let help = suggest(column, names.iter().map(String::as_str), "columns");
                return Err(self.error_at(self.header, names.len(), message).help(help));
            };
            positions.insert(column, index);
        }
        Ok(positions)
    }

    /// Finds the columns that `layout` and `named` ask for.
    fn columns<'n>(
        &self,
        layout: Option<&RecordLayout>,
        named: RecordFields<'n>,
    ) -> Result<CsvColumns<'n>, Diagnostic> {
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
                let problem = self.error_at(
                    self.header,
                    0,
                    "the first line is a data row, not a header".into(),
                );
                return Err(problem.help("begin the file with a header, such as the line `record`"));
            }
            Some(RecordLayout::Tables(_)) | None => (None, 0),
        };
        // Rows that already have the wanted order are not rewritten.
        let order = order.filter(|order| !order.iter().copied().eq(0..width));
        Ok(CsvColumns { positions, order, width })
    }

    /// Checks that the first field of a row names one of the tables that share the file.
    fn check_table(&self, row: CsvRow<'a>, tables: &[String]) -> Result<(), Diagnostic> {
        self.check_quotes(row)?;
        let name = CsvFields::new(row.text).next().flatten().unwrap_or_default();
        if tables.iter().any(|table| *table == name) {
            return Ok(());
        }
        let message = format!("several tables read this file, but none is named `{name}`");
        let known = suggest(&name, tables.iter().map(String::as_str), "tables");
        let help = format!("begin each row with the name of its table; {known}");
        Err(self.error_at(row, 0, message).help(help))
    }
}

/// The positions of a file's columns, derived from its header.
pub(crate) struct CsvColumns<'a> {
    /// Position of each of the [`RecordFields`].
    positions: BTreeMap<&'a str, usize>,
    /// Position of each column of the layout, unless rows stay as they are.
    order: Option<Vec<usize>>,
    width: usize,
}

/// Turns rows into records with the fields that `layout` asks for. Without a layout, each row is a
/// record as it is written.
pub(crate) struct CsvParser<'a> {
    pub(crate) name: &'a str,
    pub(crate) layout: Option<RecordLayout>,
    pub(crate) named: RecordFields<'a>,
    /// `None` before the header.
    pub(crate) columns: Option<CsvColumns<'a>>,
}

/// Fails if a column is missing, a row does not fit the layout, or a timestamp cannot be parsed.
impl RecordParser for CsvParser<'_> {
    fn parse(
        &mut self,
        chunk: Chunk<'_>,
        limit: usize,
        records: &mut Vec<Record>,
    ) -> Result<usize, Diagnostic> {
        let (mut file, layout, named) =
            (CsvFile::of_chunk(self.name, chunk), self.layout.as_ref(), self.named);
        if self.columns.is_none() && file.read_header()? {
            self.columns = Some(file.columns(layout, named)?);
        }
        let Some(CsvColumns { ref positions, ref order, width }) = self.columns else {
            return Ok(0);
        };
        let block = Arc::new(chunk.text.to_string());
        let is_unchanged = order.is_none()
            && positions.is_empty()
            && !matches!(layout, Some(RecordLayout::Tables(_)));
        loop {
            // Fast path. It stops at the first row that needs the general code below.
            if is_unchanged {
                file.take_plain_rows(&block, layout.map(|_| width), limit, records);
            }
            let start = block.len() - file.rest.len();
            let Some(row) = (records.len() < limit).then(|| file.next()).flatten() else { break };
            // An empty line is a null if there is one column. Otherwise it is skipped, unless the
            // spout handles malformed rows itself and more rows follow.
            let is_checked =
                matches!(layout, Some(RecordLayout::Columns(_) | RecordLayout::Tables(_)));
            if row.text.is_empty()
                && width != 1
                && (is_checked || file.rest.trim_start().is_empty())
            {
                continue;
            }
            match layout {
                Some(RecordLayout::Columns(_)) => file.check_width(row, width)?,
                Some(RecordLayout::Tables(tables)) => file.check_table(row, tables)?,
                Some(RecordLayout::UncheckedColumns(_)) | None => {}
            }
            let mut record = RecordText::part_of(&block, start..start + row.text.len());
            if let Some(order) = order
                && let fields = row.raw_fields().collect::<Vec<_>>()
                && fields.len() == width
            {
                record = order.iter().map(|at| fields[*at]).collect::<Vec<_>>().join(",").into();
            }
            let value_of = |name: &str| -> Option<String> {
                CsvFields::new(row.text).nth(positions[name]).flatten().map(Cow::into_owned)
            };
            records.push(named.record(record, &value_of).map_err(|message| {
                let column = named.timestamp.map_or(0, |name| positions[name]);
                file.error_at(row, column, message).help(TIMESTAMP_HELP)
            })?);
        }
        Ok(chunk.text.len() - file.rest.len())
    }
}
