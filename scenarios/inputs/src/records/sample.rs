//! The reader of samples, for every kind of job: CSV, lines of text or JSON, topic dumps, Avro,
//! Parquet and Protobuf. This module decides the format of a file.
//!
//! `reader` turns a file of any format into records. For it, `dump` parses the output of Kafka's
//! command-line tools, `csv` converts rows for their table, `json` writes a decoded row as JSON for
//! its table's columns, and `options` reads the table's format options.

use stormglass_api::component::Record;
use stormglass_format::problem::{Diagnostic, SourceLocation};
use stormglass_sql_plan::TableDescription;
use stormglass_text::LineDecoder;

use self::dump::DumpFormat;
use self::options::{declares, has_json, option};
use crate::decoding::{
    Decoders, MAX_SAMPLE_BYTES, MessageDecoder, MessageType, SampleValue, take_varint, too_large,
};
use crate::file::{InputFile, LineFormat, Loader, has_ending};

mod csv;
pub(crate) mod dump;
mod json;
mod options;
pub(super) mod reader;
pub(super) mod whole_file;

const CORRUPT_HELP: &str = "if the file is truncated or corrupt, export it again; if too large, \
                            export less, or JSON lines";
const COLUMNS_HELP: &str = "the format and the columns of the table must fit the sample";

/// Whether the name of a file says that its lines are rows in JSON, whatever the format of their
/// table.
pub fn has_plain_rows(name: &str) -> bool {
    has_ending(name, &[".rows.jsonl"])
}

/// A format that needs a decoder.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BinaryFormat {
    /// An Avro container file.
    Avro,
    /// A Parquet file.
    Parquet,
    /// Length-delimited Protobuf messages.
    Protobuf,
}

/// The format of a sample.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SampleFormat {
    /// CSV or TSV with a header.
    Csv,
    /// Values, as text or JSON.
    Lines(LineFormat),
    /// Whole records, one in each line.
    Dump(DumpFormat),
    /// Rows with a schema.
    Binary(BinaryFormat),
}

/// A file, with what is needed to decode it.
#[derive(Clone, Copy)]
pub(crate) struct Sample<'a> {
    pub(super) name: &'a str,
    /// Whether the file is CSV, unless its content proves another format.
    pub(super) is_csv: bool,
    pub(super) table: Option<&'a TableDescription>,
    pub(super) loader: &'a Loader<'a>,
}

impl Sample<'_> {
    fn error(self, message: impl Into<String>, help: &str) -> Diagnostic {
        Diagnostic::new(self.name, message).help(help)
    }

    fn error_in_line(self, number: usize, line: &[u8], message: String, help: &str) -> Diagnostic {
        let text = stormglass_text::preview(line);
        let place = SourceLocation::from_range(&text, 0..text.len());
        self.error(message, help).at(SourceLocation { line: number, ..place })
    }

    /// Detects the format.
    pub(super) fn format(self, file: &mut InputFile) -> Result<SampleFormat, Diagnostic> {
        let unreadable = |why| Diagnostic::new("", format!("cannot read `{}`: {why}", self.name));
        let head = file.peek().map_err(unreadable)?;
        let mut lines = Vec::new();
        // The head can end within a character. The reader of the format finds the real errors.
        _ = LineDecoder::default().push(&head, true, &mut lines);
        let is_binary = lines.iter().any(|byte| *byte < b' ' && !byte.is_ascii_whitespace());
        let ends = |ending| has_ending(self.name, &[ending]);
        let refuse = |kind, help| Err(self.error(format!("this seems to be {kind}"), help));
        let format = match head[..] {
            [b'O', b'b', b'j', 1, ..] => BinaryFormat::Avro,
            [b'P', b'A', b'R', b'1' | b'E', ..] if is_binary => BinaryFormat::Parquet,
            [0x1f, 0x8b, 8, ..] | [0x28, 0xb5, 0x2f, 0xfd, ..] | [b'P', b'K', 3, 4, ..] => {
                return refuse("a compressed file", "decompress it");
            }
            [b'O', b'R', b'C', ..] if is_binary => return refuse("ORC", "convert it to Parquet"),
            _ if let Some(dump) = DumpFormat::recognise(self, &lines) => {
                return Ok(SampleFormat::Dump(dump));
            }
            // A file that is truncated within its magic bytes must not be mistaken for an empty
            // table.
            _ if ends(".avro") && !lines.starts_with(b"{") => BinaryFormat::Avro,
            _ if ends(".parquet") && !lines.starts_with(b"{") => BinaryFormat::Parquet,
            _ if ends(".pb") || ends(".binpb") => BinaryFormat::Protobuf,
            _ if !is_binary => return Ok(self.text_format(&lines)),
            _ if declares(self.table, "value", "protobuf") => BinaryFormat::Protobuf,
            _ if (self.loader)(&self.descriptor_file()).is_ok() => BinaryFormat::Protobuf,
            _ => return Ok(self.text_format(&lines)),
        };
        Ok(SampleFormat::Binary(format))
    }

    /// Returns the format of a text file that is no dump. Without a table, the name says whether it
    /// is JSON.
    fn text_format(self, head: &[u8]) -> SampleFormat {
        let is_json = match self.table {
            Some(table) => has_json(table) || has_plain_rows(self.name),
            None => has_ending(self.name, &[".json", ".jsonl", ".ndjson"]),
        };
        if self.is_csv {
            SampleFormat::Csv
        } else if is_json {
            SampleFormat::Lines(LineFormat::of_json(self.name, head))
        } else {
            SampleFormat::Lines(LineFormat::Text)
        }
    }

    /// Returns the name of the Protobuf descriptor set, which lies beside the sample.
    fn descriptor_file(self) -> String {
        std::path::Path::new(self.name).with_extension("desc").display().to_string()
    }

    fn lacks_decoder(self, format: &str) -> Diagnostic {
        let help = "use a release binary, or build it with `--all-features`";
        self.error(format!("this is {format}, which this build cannot read"), help)
    }

    /// Returns the decoder for the `key` or the `value` of records.
    fn message_decoder(self, decoders: Decoders, side: &str) -> Result<MessageDecoder, Diagnostic> {
        let create = decoders.protobuf.ok_or_else(|| self.lacks_decoder("Protobuf"))?;
        let file = self.descriptor_file();
        let help = format!("write it with `protoc --include_imports -o {file} FILE.proto`");
        let descriptors = (self.loader)(&file)
            .and_then(InputFile::into_bytes)
            .map_err(|why| self.error(format!("Protobuf needs a descriptor: {why}"), &help))?;
        let name = option(self.table, side, "protobuf.message-class-name");
        let reads_defaults = option(self.table, side, "protobuf.read-default-values")
            .is_some_and(|value| value.eq_ignore_ascii_case("true"));
        create(MessageType { descriptors: &descriptors, name, reads_defaults })
            .map_err(|why| Diagnostic::new(&file, why).help(help))
    }

    /// Decodes up to `limit` rows and passes each to `take`, which returns the number of bytes that
    /// it keeps. Fails if these exceed `MAX_SAMPLE_BYTES` in total.
    fn decode(
        self,
        format: BinaryFormat,
        file: InputFile,
        limit: usize,
        take: &mut dyn FnMut(SampleValue) -> Result<usize, String>,
    ) -> Result<(), Diagnostic> {
        const SMALLER: &str = "export fewer rows, or JSON lines, which can have any size";
        let decoders = file.decoders;
        let bytes = file.into_bytes().map_err(|why| self.error(why, SMALLER))?;
        let (mut count, mut size, mut error) = (0, 0, None);
        // Returns whether decoding should continue.
        let mut consume = |row| {
            count += 1;
            match take(row) {
                Ok(bytes) => size += bytes + size_of::<(Record, usize)>(),
                Err(why) => error = Some(self.error(format!("row {count}: {why}"), COLUMNS_HELP)),
            }
            if size > MAX_SAMPLE_BYTES {
                let message = too_large(&format!("the sample up to row {count}"));
                error = Some(self.error(message, SMALLER));
            }
            error.is_none() && count < limit
        };
        let (decoder, name) = match format {
            BinaryFormat::Avro => (decoders.avro, "Avro"),
            BinaryFormat::Parquet => (decoders.parquet, "Parquet"),
            BinaryFormat::Protobuf => {
                let (decode, mut rest) = (self.message_decoder(decoders, "value")?, &bytes[..]);
                let help = "write each message after its length, as `writeDelimitedTo` does";
                while !rest.is_empty() {
                    let offset = bytes.len() - rest.len();
                    let row = take_varint(&mut rest)
                        .and_then(|length| rest.split_off(..usize::try_from(length).ok()?))
                        .map_or_else(|| Err("the file is truncated".into()), &decode)
                        .map_err(|why| {
                            self.error(format!("message at byte {offset}: {why}"), help)
                        })?;
                    if !consume(row) {
                        break;
                    }
                }
                return error.map_or(Ok(()), Err);
            }
        };
        decoder.ok_or_else(|| self.lacks_decoder(name))?(bytes, &mut consume)
            .map_err(|why| self.error(format!("{name}, {why}"), CORRUPT_HELP))?;
        error.map_or(Ok(()), Err)
    }

    /// Returns a file in the folder of a table as text: a binary one as JSON lines.
    pub(super) fn text(self, mut file: InputFile) -> Result<String, Diagnostic> {
        let SampleFormat::Binary(format) = self.format(&mut file)? else {
            return file.into_text(self.name).map_err(|why| Diagnostic::new("", why));
        };
        let (writer, mut text) = (json::JsonWriter::new(self.table, "value"), String::new());
        if !writer.fits_format() {
            let message = "this file is binary, but the format of its table is text";
            return Err(self.error(message, "set the table's 'format' to that of its files"));
        }
        self.decode(format, file, usize::MAX, &mut |row| {
            let line = writer.record(&row)?;
            text.extend([&*line, "\n"]);
            Ok(line.len())
        })?;
        Ok(text)
    }
}
