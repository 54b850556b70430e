//! Reads CSV files as spreadsheets, data frames and databases write them. Columns are matched by
//! the names in the header, which also shows whether commas, tabs or semicolons separate them.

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
use crate::file::{Batch, Chunk, RecordParser, has_ending};

mod header;
#[cfg(test)]
mod tests;

/// The header of a file whose rows are records as they are written.
const NO_NAMES: &str = "record";

/// A row of a file, without its line end.
#[derive(Clone, Copy, Debug, Default)]
pub struct CsvRow<'a> {
    /// The line on which the row begins, counted from 1.
    pub line: usize,
    /// The row as it is written. A quoted field can contain line breaks.
    pub text: &'a str,
    delimiter: u8,
    /// Whether a quote is not closed. The row then ends with its first line.
    has_open_quote: bool,
}

impl<'a> CsvRow<'a> {
    /// Returns the values, without quotes and surrounding white space.
    pub fn values(&self) -> Vec<String> {
        self.fields().map(|value| value.unwrap_or_default().trim().into()).collect()
    }

    fn fields(&self) -> CsvFields<'a> {
        CsvFields::with_delimiter(self.text, self.delimiter)
    }

    /// Returns the fields at these positions, separated by `delimiter`. Returns `None` unless the
    /// row has `width` fields.
    fn select(&self, positions: &[usize], width: usize, delimiter: char) -> Option<String> {
        let fields = Vec::from_iter(self.raw_fields());
        if fields.len() != width {
            return None;
        }
        let mut row = String::new();
        for field in positions.iter().map(|at| fields[*at]) {
            if field.contains(delimiter) && !field.starts_with('"') {
                row.extend(["\"", &field.replace('"', "\"\""), "\""]);
            } else {
                row += field;
            }
            row.push(delimiter);
        }
        row.pop();
        Some(row)
    }

    fn raw_fields(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        let mut fields = self.fields();
        std::iter::from_fn(move || fields.next_raw())
    }
}

/// A file with a header. It iterates over the rows after the header, including empty lines.
pub struct CsvFile<'a> {
    name: &'a str,
    chunk: Chunk<'a>,
    delimiter: u8,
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
                Some(row) if is_one_row(row, self.delimiter) => text = row,
                _ => (text, has_open_quote) = (self.rest.split_inclusive('\n').next()?, true),
            }
            self.next_line += text.trim_end_matches('\n').matches('\n').count();
        }
        self.next_line += 1;
        self.rest = &self.rest[text.len()..];
        let text =
            text.strip_suffix('\n').map_or(text, |line| line.strip_suffix('\r').unwrap_or(line));
        Some(CsvRow { line, text, delimiter: self.delimiter, has_open_quote })
    }
}

/// Returns the length of the first line and its number of delimiters. Returns `None` if the line
/// has a quote, or ends after the last complete block of `text`.
#[inline(always)]
fn measure_line(text: &[u8], delimiter: u8) -> Option<(usize, usize)> {
    const BLOCK: usize = 16;
    // A window into this array masks out the bytes of a block that lie beyond `length`.
    const WEIGHTS: &[u8] = [[1; BLOCK], [0; BLOCK]].as_flattened();
    // Compiles to vector instructions. `memchr` counts most of a short text byte by byte.
    let count = |block: &[u8; BLOCK], length: usize| {
        let weighted = block.iter().zip(&WEIGHTS[BLOCK - length..][..BLOCK]);
        let commas = weighted.map(|(byte, weight)| u8::from(*byte == delimiter) & weight);
        usize::from(commas.fold(0, u8::wrapping_add))
    };
    let length = memchr::memchr2(b'\n', b'"', text).filter(|end| text[*end] == b'\n')?;
    let (last, whole) = text.as_chunks().0.get(..=length / BLOCK)?.split_last()?;
    let commas: usize = whole.iter().map(|block| count(block, BLOCK)).sum();
    Some((length, commas + count(last, length % BLOCK)))
}

/// Whether these lines plausibly form one row. Otherwise a stray quote would swallow all rows up to
/// the next quoted field.
fn is_one_row(row: &str, delimiter: u8) -> bool {
    let mut fields = CsvFields::with_delimiter(row.trim_end(), delimiter);
    let is_closed = |field: &str| !field.starts_with('"') || field.ends_with('"');
    !row.trim_end().contains('\n')
        || row.matches('"').count().is_multiple_of(2)
            && std::iter::from_fn(|| fields.next_raw()).all(is_closed)
}

impl<'a> CsvFile<'a> {
    /// Reads the header, which is the first line after any preamble. `name` appears in errors.
    ///
    /// # Errors
    /// If the file is empty.
    pub fn new(name: &'a str, text: &'a str) -> Result<CsvFile<'a>, Diagnostic> {
        let mut file = CsvFile::of_chunk(name, Chunk { text, line: 1, is_last: true }, b',');
        file.read_header().map(|_| file)
    }

    fn of_chunk(name: &'a str, chunk: Chunk<'a>, delimiter: u8) -> CsvFile<'a> {
        CsvFile {
            name,
            chunk,
            delimiter,
            header: CsvRow::default(),
            rest: chunk.text,
            next_line: chunk.line,
            reader: None,
        }
    }

    /// Returns false if the header ends in a later chunk.
    fn read_header(&mut self) -> Result<bool, Diagnostic> {
        let line = self.rest.lines().find(|line| !header::is_preamble(line)).unwrap_or_default();
        let expected = if has_ending(self.name, &[".tsv"]) { b'\t' } else { self.delimiter };
        // A header of one name has no delimiter, so the last candidate wins.
        let candidates = [b';', b'\t', b',', self.delimiter, expected].into_iter();
        let count = |delimiter: &u8| CsvFields::with_delimiter(line, *delimiter).count();
        let declared = self.rest.lines().next().and_then(header::declared_delimiter);
        self.delimiter = declared.or(candidates.max_by_key(count)).unwrap_or(expected);
        let header = self.find(|row| !header::is_preamble(row.text));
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
    /// empty, has a quote, has another width or is the `header`. `block` has the text of the chunk.
    #[inline(never)]
    fn take_plain_rows(
        &mut self,
        block: &Arc<String>,
        width: Option<usize>,
        header: &str,
        limit: usize,
        Batch { records, lines, .. }: &mut Batch,
    ) {
        let before = records.len();
        let mut start = block.len() - self.rest.len();
        let bytes = block.as_bytes();
        while records.len() < limit
            && let Some((length, commas)) = measure_line(&bytes[start..], self.delimiter)
            && bytes[start] != b' '
            && length > commas + 1
            && width.is_none_or(|width| commas + 1 == width)
            && let end = start + length - usize::from(bytes[start + length - 1] == b'\r')
            && bytes[start..end] != *header.as_bytes()
        {
            let record = || Record::new(Instant::ZERO, RecordText::part_of(block, start..end));
            // Unlike `push`, this builds the record in its place.
            records.extend(std::iter::once_with(record));
            start += length + 1;
        }
        self.rest = &self.chunk.text[start..];
        lines.extend(self.next_line..self.next_line + records.len() - before);
        self.next_line += records.len() - before;
    }

    /// Returns the next row with its line end, or `None` if one of its quotes is not closed.
    fn quoted_row(&mut self) -> Option<&'a str> {
        // Only the length counts, so the two buffers are overwritten and never read.
        let (mut values, mut ends, mut length) = ([0; 256], [0; 16], 0);
        let build = || {
            ReaderBuilder::new()
                .delimiter(self.delimiter)
                .terminator(Terminator::Any(b'\n'))
                .build()
        };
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
        let actual = row.raw_fields().count();
        if actual == width {
            return Ok(());
        }
        let message = format!(
            "line {} has the wrong number of values: {actual} instead of \
                     {width}",
            row.line
        );
        let help = if actual < width {
            "write a value for each column of the header, also the empty ones"
        } else {
            "put a value that contains the delimiter between double quotes"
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

    /// Finds the columns that a parser asks for.
    fn columns<'n>(&self, parser: &CsvParser<'n>) -> Result<CsvColumns<'n>, Diagnostic> {
        let positions = self.find_named(parser.named)?;
        let names = self.header.raw_fields().count();
        let (order, width) = match &parser.layout {
            Some(RecordLayout::Columns(columns) | RecordLayout::UncheckedColumns(columns)) => {
                let by_name = self.find_columns(columns);
                let may_guess = parser.is_by_position && [1, columns.len()].contains(&names);
                if self.header.text == NO_NAMES || by_name.is_err() && may_guess {
                    (Some(Vec::from_iter(0..columns.len())), columns.len())
                } else {
                    (Some(by_name?), names)
                }
            }
            Some(RecordLayout::Tables(tables))
                if names > 1 && self.check_table(self.header, tables).is_ok() =>
            {
                let problem = self.error_at(
                    self.header,
                    0,
                    "the first line is a data row, not a header".into(),
                );
                return Err(problem.help("begin the file with a header, such as the line `record`"));
            }
            Some(RecordLayout::Tables(_)) | None if parser.is_by_position => (None, 0),
            Some(RecordLayout::Tables(_)) | None => {
                self.check_header("begin the file with a header, such as the line `record`")?;
                (None, 0)
            }
        };
        // Rows that already have the wanted form are not rewritten.
        let order = order.filter(|order| {
            self.delimiter != parser.delimiter || !order.iter().copied().eq(0..width)
        });
        // In a single column, a value can be equal to the name.
        let header =
            if names > 1 && !parser.is_lenient { self.header.text.into() } else { "\n".into() };
        Ok(CsvColumns { positions, order, width, delimiter: self.delimiter, header })
    }

    /// Checks that the first field of a row names one of the tables that share the file.
    fn check_table(&self, row: CsvRow<'a>, tables: &[String]) -> Result<(), Diagnostic> {
        self.check_quotes(row)?;
        let name = row.fields().next().flatten().unwrap_or_default();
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
    delimiter: u8,
    /// The text that no row may have.
    header: String,
}

/// Turns rows into records with the fields that `layout` asks for. Without a layout, each row is a
/// record as it is written.
pub(crate) struct CsvParser<'a> {
    pub(crate) name: &'a str,
    pub(crate) layout: Option<RecordLayout>,
    /// The delimiter of the fields in a record that has the layout.
    pub(crate) delimiter: u8,
    pub(crate) named: RecordFields<'a>,
    /// Whether a header or a row that is ambiguous is read instead of refused.
    pub(crate) is_lenient: bool,
    /// Whether columns are matched by position if the header lacks one of their names.
    pub(crate) is_by_position: bool,
    /// `None` before the header.
    pub(crate) columns: Option<CsvColumns<'a>>,
}

impl CsvParser<'_> {
    /// Asks for the columns that a header names, so that rows stay as they are but must fit it.
    pub(crate) fn follow_header(&mut self, file: &CsvFile<'_>) -> Result<(), Diagnostic> {
        file.check_header(header::MISSING_HELP)?;
        if file.header.text != NO_NAMES {
            self.layout = Some(RecordLayout::Columns(file.header.values()));
            self.delimiter = file.delimiter;
        }
        Ok(())
    }
}

/// Fails if a column is missing, a row does not fit the layout, or a timestamp cannot be parsed.
impl RecordParser for CsvParser<'_> {
    fn parse(
        &mut self,
        chunk: Chunk<'_>,
        limit: usize,
        batch: &mut Batch,
    ) -> Result<usize, Diagnostic> {
        let delimiter = self.columns.as_ref().map_or(self.delimiter, |columns| columns.delimiter);
        let mut file = CsvFile::of_chunk(self.name, chunk, delimiter);
        if self.columns.is_none() && file.read_header()? {
            self.columns = Some(file.columns(self)?);
        }
        let Some(CsvColumns { ref positions, ref order, width, ref header, .. }) = self.columns
        else {
            return Ok(0);
        };
        let layout = self.layout.as_ref();
        let named = self.named;
        let block = Arc::new(chunk.text.to_string());
        let is_unchanged = order.is_none()
            && positions.is_empty()
            && !matches!(layout, Some(RecordLayout::Tables(_)));
        loop {
            // Fast path. It stops at the first row that needs the general code below.
            if is_unchanged {
                file.take_plain_rows(&block, layout.map(|_| width), header, limit, batch);
            }
            let start = block.len() - file.rest.len();
            if batch.records.len() == limit {
                break;
            }
            let Some(row) = file.next() else { break };
            if row.text == header {
                let problem = file.error_at(row, 0, "this line repeats the header".into());
                return Err(problem.help("remove it"));
            }
            // An empty line is a null if there is one column. Otherwise it is skipped, unless the
            // spout handles malformed rows itself and more rows follow.
            let is_checked =
                matches!(layout, Some(RecordLayout::Columns(_) | RecordLayout::Tables(_)));
            if row.text.trim_matches(' ').is_empty()
                && width != 1
                && (is_checked || file.rest.trim_start().is_empty())
            {
                continue;
            }
            // A spreadsheet also exports the rows that only have a format.
            let is_last = chunk.is_last && file.rest.trim().is_empty();
            let has_no_values = row.text.bytes().all(|byte| byte == file.delimiter);
            if is_last && has_no_values && width > 1 && !self.is_lenient {
                let problem = file.error_at(row, 0, "the last row has no values".into());
                return Err(
                    problem.help("remove the empty rows at the end, or move one of nulls up")
                );
            }
            match layout {
                Some(RecordLayout::Columns(_)) => file.check_width(row, width)?,
                Some(RecordLayout::Tables(tables)) => file.check_table(row, tables)?,
                Some(RecordLayout::UncheckedColumns(_)) | None => {}
            }
            let mut record = RecordText::part_of(&block, start..start + row.text.len());
            if let Some(order) = order
                && let Some(text) = row.select(order, width, self.delimiter.into())
            {
                record = text.into();
            }
            let value_of = |name: &str| -> Option<String> {
                row.fields().nth(positions[name]).flatten().map(Cow::into_owned)
            };
            let record = named.record(record, &value_of).map_err(|message| {
                let column = named.timestamp.map_or(0, |name| positions[name]);
                file.error_at(row, column, message).help(TIMESTAMP_HELP)
            })?;
            batch.push(record, row.line);
        }
        Ok(chunk.text.len() - file.rest.len())
    }
}
