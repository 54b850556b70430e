//! Input files, read in chunks of whole lines.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use stormglass_api::component::Record;
use stormglass_api::log::SegmentStore;
use stormglass_format::problem::{Diagnostic, SourceLocation};
use stormglass_sim::settings::suggest;

use crate::decoding::{Decoders, MAX_SAMPLE_BYTES, too_large};

pub mod csv;
pub(crate) mod fields;
pub(crate) mod jsonl;
pub(crate) mod whole_record;

/// Number of bytes that are read at once, unless a row is longer.
const CHUNK_BYTES: usize = 1 << 16;
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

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

    /// Returns the first lines, without a byte order mark. This does not consume them.
    pub(crate) fn peek(&mut self) -> Result<Vec<u8>, String> {
        let mut head = Vec::new();
        // Read until there is a line end, the file ends, or the line is unreasonably long.
        while (self.reader)(CHUNK_BYTES, &mut head)? == CHUNK_BYTES
            && !head[head.len() - CHUNK_BYTES..].contains(&b'\n')
            && head.len() < MAX_SAMPLE_BYTES / 16
        {}
        let lines = head.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&head).to_vec();
        let rest = std::mem::replace(&mut self.reader, Box::new(|_, _| Ok(0)));
        self.reader = chain(head.into(), rest);
        Ok(lines)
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
    /// If it cannot be read, or is not UTF-8.
    pub fn into_text(mut self, name: &str) -> Result<String, String> {
        let mut bytes = Vec::new();
        (self.reader)(usize::MAX, &mut bytes)
            .and_then(|_| String::from_utf8(bytes).map_err(|_| "it is not UTF-8 text".into()))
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

/// The lines of a file that need not be UTF-8.
pub(crate) struct ByteLines {
    reader: ReadBytes,
    buffer: Vec<u8>,
    /// Position of the next line in the buffer.
    start: usize,
}

impl ByteLines {
    pub(crate) fn new(reader: ReadBytes) -> ByteLines {
        ByteLines { reader, buffer: Vec::new(), start: 0 }
    }

    /// Returns the next line without its line end, or `None` at the end of the file.
    pub(crate) fn next_line(&mut self) -> Result<Option<&[u8]>, String> {
        let end = loop {
            if let Some(at) = memchr::memchr(b'\n', &self.buffer[self.start..]) {
                break self.start + at;
            }
            self.buffer.drain(..std::mem::take(&mut self.start));
            let length = self.buffer.len();
            if length >= MAX_SAMPLE_BYTES {
                return Err(too_large("the line"));
            }
            match (self.reader)(CHUNK_BYTES.max(length), &mut self.buffer)? {
                0 if length == 0 => return Ok(None),
                0 => self.buffer.push(b'\n'),
                _ => {}
            }
        };
        let line = &self.buffer[std::mem::replace(&mut self.start, end + 1)..end];
        let line = line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(line);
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
}

/// Turns the lines of a file into records.
pub(crate) trait RecordParser {
    /// Appends the records of a chunk until there are `limit`. Returns the number of bytes
    /// consumed; the next chunk begins with the rest.
    fn parse(
        &mut self,
        chunk: Chunk<'_>,
        limit: usize,
        records: &mut Vec<Record>,
    ) -> Result<usize, Diagnostic>;
}

/// The records of a file, up to a limit or the first error.
pub(crate) struct FileRecords<'a> {
    name: &'a str,
    /// `None` after the last chunk.
    reader: Option<ReadBytes>,
    parser: &'a mut dyn RecordParser,
    /// Bytes that are not parsed yet, and the number of their first line.
    unparsed: Vec<u8>,
    line: usize,
    remaining: usize,
    parsed: VecDeque<Record>,
    pub(crate) error: Option<Diagnostic>,
}

impl<'a> FileRecords<'a> {
    pub(crate) fn new(
        name: &'a str,
        reader: ReadBytes,
        parser: &'a mut dyn RecordParser,
        limit: usize,
    ) -> Self {
        FileRecords {
            name,
            reader: Some(reader),
            parser,
            unparsed: Vec::new(),
            line: 1,
            remaining: limit,
            parsed: VecDeque::new(),
            error: None,
        }
    }

    /// Fills an empty vector with the next records, if there are any.
    pub(crate) fn next_batch(&mut self, batch: &mut Vec<Record>) {
        self.parse_more();
        *batch = std::mem::replace(&mut self.parsed, std::mem::take(batch).into()).into();
    }

    /// Parses chunks until there is a record, or the file has ended or failed.
    #[inline]
    fn parse_more(&mut self) {
        while self.parsed.is_empty()
            && let Some(reader) = self.reader.take()
        {
            self.error = self.parse_chunk(reader).err();
        }
    }

    /// Reads more bytes and parses the complete rows among them. Puts `reader` back only if more
    /// records can follow.
    fn parse_chunk(&mut self, mut reader: ReadBytes) -> Result<(), Diagnostic> {
        let unreadable =
            |why: String| Diagnostic::new("", format!("cannot read `{}`: {why}", self.name));
        let (wanted, bytes) = (CHUNK_BYTES.max(self.unparsed.len()), &mut self.unparsed);
        let is_last = reader(wanted, bytes).map_err(unreadable)? < wanted;
        if self.line == 1 && bytes.starts_with(BYTE_ORDER_MARK) {
            bytes.drain(..BYTE_ORDER_MARK.len());
        }
        let line_at =
            |offset: usize| self.line + memchr::memchr_iter(b'\n', &bytes[..offset]).count();
        let end = if is_last { bytes.len() } else { end_of_last_row(bytes) };
        let text = str::from_utf8(&bytes[..end]).map_err(|error| {
            let line = line_at(error.valid_up_to());
            unreadable(format!("line {line} is not UTF-8 text")).help("save the file as UTF-8")
        })?;
        let mut records = Vec::from(std::mem::take(&mut self.parsed));
        let chunk = Chunk { text, line: self.line, is_last };
        let used = match end {
            0 if !is_last => 0,
            _ => self.parser.parse(chunk, self.remaining, &mut records)?,
        };
        (self.line, self.remaining) = (line_at(used), self.remaining - records.len());
        bytes.drain(..used);
        (self.parsed, self.reader) =
            (records.into(), (!is_last && self.remaining > 0).then_some(reader));
        Ok(())
    }
}

/// Returns the length up to the end of the last complete line that is not blank.
fn end_of_last_row(bytes: &[u8]) -> usize {
    match bytes[..memchr::memrchr(b'\n', bytes).unwrap_or(0)].trim_ascii_end().len() {
        0 => 0,
        end => end + memchr::memchr(b'\n', &bytes[end..]).map_or(0, |at| at + 1),
    }
}

impl Iterator for FileRecords<'_> {
    type Item = Record;

    #[inline]
    fn next(&mut self) -> Option<Record> {
        self.parse_more();
        self.parsed.pop_front()
    }
}

/// Returns the error message for a missing file, with a suggestion from `known`.
pub fn no_such_file<'a>(name: &str, known: impl IntoIterator<Item = &'a str> + Clone) -> String {
    format!("there is no file `{name}`; {}", suggest(name, known, "files"))
}
