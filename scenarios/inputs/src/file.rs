//! Input files, read in chunks of whole lines.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use stormglass_api::component::Record;
use stormglass_api::log::SegmentStore;
use stormglass_format::problem::{Diagnostic, SourceLocation};
use stormglass_sim::settings::suggest;
use stormglass_text::{LineDecoder, count_lines};

use crate::decoding::{Decoders, MAX_SAMPLE_BYTES, too_large};

pub mod csv;
pub(crate) mod fields;
pub(crate) mod jsonl;
pub(crate) mod tool_output;
pub(crate) mod whole_record;

pub use jsonl::LineFormat;
pub use whole_record::serialized;

/// Number of bytes that are read at once, unless a row is longer.
const CHUNK_BYTES: usize = 1 << 16;

/// Appends the given number of bytes from a file, or fewer at its end. Returns the number of bytes
/// read, or an error message.
pub type ReadBytes = Box<dyn FnMut(usize, &mut Vec<u8>) -> Result<usize, String>>;

/// Function that opens a file named in a scenario, or returns an error message.
/// `catalog::file` of `stormglass-scenarios` loads the shipped files.
pub type Loader<'a> = dyn Fn(&str) -> Result<InputFile, String> + 'a;

/// An opened input file or folder.
pub struct InputFile {
    /// Reads the file's content.
    pub reader: ReadBytes,
    /// Storage to which the file's records are spilled. With `None` they stay in memory.
    pub store: Option<Arc<dyn SegmentStore>>,
    /// If this is a folder: its entries, sorted by name. The reader of a folder fails.
    pub entries: Option<Vec<String>>,
    /// The decoders to use if the file is binary.
    pub decoders: Decoders,
}

impl InputFile {
    /// Creates an in-memory file from a text.
    pub fn from_text(text: impl Into<Cow<'static, str>>) -> InputFile {
        match text.into() {
            Cow::Borrowed(text) => InputFile::from_bytes(text.as_bytes()),
            Cow::Owned(text) => InputFile::from_bytes(text.into_bytes()),
        }
    }

    /// Creates an in-memory file from bytes.
    pub fn from_bytes(bytes: impl Into<Cow<'static, [u8]>>) -> InputFile {
        let reader = chain(bytes.into(), Box::new(|_, _| Ok(0)));
        InputFile { reader, store: None, entries: None, decoders: Decoders::default() }
    }

    /// Returns the first bytes, with at least one line. This does not consume them.
    pub(crate) fn peek(&mut self) -> Result<Vec<u8>, String> {
        let mut head = Vec::new();
        // Read until there is a line end, the file ends, or the line is unreasonably long.
        while (self.reader)(CHUNK_BYTES, &mut head)? == CHUNK_BYTES
            && !head[head.len() - CHUNK_BYTES..].contains(&b'\n')
            && head.len() < MAX_SAMPLE_BYTES / 16
        {}
        let rest = std::mem::replace(&mut self.reader, Box::new(|_, _| Ok(0)));
        self.reader = chain(head.clone().into(), rest);
        Ok(head)
    }

    /// Reads the whole file, unless it exceeds [`MAX_SAMPLE_BYTES`].
    pub(crate) fn into_bytes(mut self) -> Result<Vec<u8>, String> {
        let mut bytes = Vec::new();
        let count = (self.reader)(MAX_SAMPLE_BYTES + 1, &mut bytes)?;
        if count > MAX_SAMPLE_BYTES { Err(too_large("the file")) } else { Ok(bytes) }
    }

    /// Reads the whole file. `name` appears in the error.
    ///
    /// # Errors
    /// If it cannot be read, or is not text.
    pub fn into_text(mut self, name: &str) -> Result<String, String> {
        let mut bytes = Vec::new();
        (self.reader)(usize::MAX, &mut bytes)
            .and_then(|_| stormglass_text::decode(&bytes).map_err(|error| error.to_string()))
            .map_err(|error| format!("cannot read `{name}`: {error}"))
    }
}

/// Returns a reader that yields `head`, and then continues with `rest`.
fn chain(head: Cow<'static, [u8]>, mut rest: ReadBytes) -> ReadBytes {
    let mut start = 0;
    Box::new(move |wanted, bytes| {
        let count = wanted.min(head.len() - start);
        bytes.extend_from_slice(&head[start..start + count]);
        start += count;
        Ok(count + rest(wanted - count, bytes)?)
    })
}

/// Whether a file name has one of these endings, in upper or lower case.
pub(crate) fn has_ending(name: &str, endings: &[&str]) -> bool {
    let name = name.to_ascii_lowercase();
    endings.iter().any(|ending| name.ends_with(ending))
}

/// Whether the name of a sample says that it is a table with a header line.
pub fn is_csv(name: &str) -> bool {
    has_ending(name, &[".csv", ".tsv"])
}

/// The lines of a file, which need not be UTF-8.
pub(crate) struct ByteLines {
    reader: ReadBytes,
    decoder: LineDecoder,
    /// Whole lines. Those before `start` are consumed.
    buffer: Vec<u8>,
    start: usize,
    is_at_end: bool,
}

impl ByteLines {
    pub(crate) fn new(reader: ReadBytes) -> ByteLines {
        let decoder = LineDecoder::default();
        ByteLines { reader, decoder, buffer: Vec::new(), start: 0, is_at_end: false }
    }

    /// Drops the consumed lines, and reads at least as many bytes as remain.
    fn read_more(&mut self) -> Result<(), String> {
        self.buffer.drain(..std::mem::take(&mut self.start));
        let length = self.buffer.len() + self.decoder.pending();
        if length > MAX_SAMPLE_BYTES {
            return Err(too_large("a line or a JSON value"));
        }
        let wanted = CHUNK_BYTES.max(length).min(MAX_SAMPLE_BYTES + 1 - length);
        let mut bytes = Vec::with_capacity(wanted);
        self.is_at_end = (self.reader)(wanted, &mut bytes)? < wanted;
        self.decoder.push(&bytes, self.is_at_end, &mut self.buffer).map_err(|why| why.to_string())
    }

    /// Returns the next line without its line end, or `None` at the end of the file.
    pub(crate) fn next_line(&mut self) -> Result<Option<&[u8]>, String> {
        while self.start >= self.buffer.len() {
            if self.is_at_end {
                return Ok(None);
            }
            self.read_more()?;
        }
        let rest = &self.buffer[self.start..];
        let line = &rest[..memchr::memchr(b'\n', rest).unwrap_or(rest.len())];
        self.start += line.len() + 1;
        Ok(Some(line.strip_suffix(b"\r").unwrap_or(line)))
    }
}

/// Lines of a file. Only the last chunk can end with an empty line.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Chunk<'a> {
    pub(crate) text: &'a str,
    /// Number of the first line, from 1.
    pub(crate) line: usize,
    pub(crate) is_last: bool,
}

impl Chunk<'_> {
    /// Returns the place in the file of some bytes of the chunk.
    pub(crate) fn locate(self, bytes: Range<usize>) -> SourceLocation {
        let place = SourceLocation::from_range(self.text, bytes);
        SourceLocation { line: self.line + place.line - 1, ..place }
    }

    /// Returns the place in the file of the line with this number.
    pub(crate) fn locate_line(self, number: usize) -> SourceLocation {
        let line = self.text.lines().nth(number - self.line).unwrap_or_default();
        SourceLocation { line: number, ..SourceLocation::from_range(line, 0..line.len()) }
    }
}

/// Consecutive records of a file.
#[derive(Debug, Default)]
pub struct Batch {
    /// The records, without their times of arrival.
    pub records: Vec<Record>,
    /// The line on which each record begins, or its row in a binary file, from 1.
    pub lines: Vec<usize>,
    /// The partition of the records, if the file names one.
    pub partition: Option<u16>,
}

impl Batch {
    pub(crate) fn push(&mut self, record: Record, line: usize) {
        self.records.push(record);
        self.lines.push(line);
    }
}

/// Turns the lines of a file into records.
pub(crate) trait RecordParser {
    /// Appends the records of a chunk until there are `limit`. Returns the number of bytes
    /// consumed; the next chunk begins with the rest.
    fn parse(
        &mut self,
        chunk: Chunk<'_>,
        limit: usize,
        batch: &mut Batch,
    ) -> Result<usize, Diagnostic>;
}

/// The records of a text file, up to a limit or the first error.
pub(crate) struct FileRecords<'a, P> {
    name: &'a str,
    lines: ByteLines,
    parser: P,
    /// Number of the first line that is not parsed yet.
    line: usize,
    remaining: usize,
}

impl<'a, P: RecordParser> FileRecords<'a, P> {
    pub(crate) fn new(name: &'a str, reader: ReadBytes, parser: P, limit: usize) -> Self {
        FileRecords { name, lines: ByteLines::new(reader), parser, line: 1, remaining: limit }
    }

    /// Reads more bytes, and parses the complete rows among them.
    fn parse_chunk(&mut self) -> Result<Batch, Diagnostic> {
        let unreadable =
            |why: String| Diagnostic::new("", format!("cannot read `{}`: {why}", self.name));
        self.lines.read_more().map_err(unreadable)?;
        let ByteLines { ref buffer, is_at_end: is_last, .. } = self.lines;
        let end = if is_last { buffer.len() } else { end_of_last_row(buffer) };
        let text = stormglass_text::as_text(&buffer[..end], self.line)
            .map_err(|error| unreadable(error.to_string()))?;
        let mut batch = Batch::default();
        if end > 0 || is_last {
            let chunk = Chunk { text, line: self.line, is_last };
            self.lines.start = self.parser.parse(chunk, self.remaining, &mut batch)?;
            self.line += count_lines(&buffer[..self.lines.start]);
        }
        Ok(batch)
    }
}

/// Returns the length up to the end of the last complete line that is not blank.
fn end_of_last_row(bytes: &[u8]) -> usize {
    match bytes[..memchr::memrchr(b'\n', bytes).unwrap_or(0)].trim_ascii_end().len() {
        0 => 0,
        end => end + memchr::memchr(b'\n', &bytes[end..]).map_or(0, |at| at + 1),
    }
}

impl<P: RecordParser> Iterator for FileRecords<'_, P> {
    type Item = Result<Batch, Diagnostic>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.remaining == 0 || self.lines.is_at_end {
            return None;
        }
        let batch = self.parse_chunk();
        self.remaining = batch.as_ref().map_or(0, |batch| self.remaining - batch.records.len());
        Some(batch)
    }
}

/// Returns the error message for a missing file, with a suggestion from `known`.
pub fn no_such_file<'a>(name: &str, known: impl IntoIterator<Item = &'a str> + Clone) -> String {
    format!("there is no file `{name}`; {}", suggest(name, known, "files"))
}
