//! Files with a record in each line that is not empty, and files of JSON values.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Deserializer;
use serde_json::value::RawValue;
use stormglass_api::component::{Record, RecordText};
use stormglass_format::problem::Diagnostic;
use stormglass_sim::settings::suggest;
use stormglass_sim::time::Instant;
use stormglass_text::count_lines;

use crate::file::fields::{RecordFields, TIMESTAMP_HELP};
use crate::file::tool_output::{is_kcat, is_notice};
use crate::file::{Batch, Chunk, RecordParser, has_ending};

const HELP: &str = "write one JSON object per line, whose fields fit the declared columns";
const HEADER_HELP: &str = "if this line is a header, give the file the ending .csv or .tsv; \
                           otherwise write one record per line, in the format of its table";

/// Returns the contents of a string, `None` for null, and any other value as it is written.
pub(crate) fn text_of(json: &str) -> Option<String> {
    serde_json::from_str::<Option<String>>(json).unwrap_or_else(|_| Some(json.to_string()))
}

/// How a text file separates its records.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LineFormat {
    /// Each line is a record, whatever it contains.
    Text,
    /// As `Text`, but a line with several JSON values has a record for each.
    JsonLines,
    /// JSON values in any layout. Those of an outermost array are records, too.
    Json,
}

impl LineFormat {
    /// Returns the format of a file of JSON, given its name and its first bytes.
    pub(crate) fn of_json(name: &str, head: &[u8]) -> LineFormat {
        let head = head.trim_ascii_start();
        let first_line = head.split(|byte| *byte == b'\n').next().unwrap_or_default();
        let only_opens = first_line.iter().all(|byte| b"[{ \t\r".contains(byte));
        let first_value = Deserializer::from_slice(head).into_iter::<&RawValue>().next();
        let spans_lines = matches!(first_value, Some(Ok(value)) if value.get().contains('\n'));
        // Among JSON lines, an array is one record with several rows.
        let is_array = head.starts_with(b"[") && has_ending(name, &[".json"]);
        if only_opens || spans_lines || is_array { LineFormat::Json } else { LineFormat::JsonLines }
    }
}

/// Returns the JSON values of a line that has more than one.
///
/// # Errors
/// If something else follows the first, because a JSON format would ignore that.
fn joined_values(line: &str) -> Result<Option<Vec<&str>>, String> {
    let is_one_flat_object = memchr::memchr(b'}', line.as_bytes()) == Some(line.len() - 1);
    let line = line.trim_start();
    if line.starts_with('{') && is_one_flat_object || !line.starts_with(['{', '[']) {
        return Ok(None);
    }
    let mut values = Deserializer::from_str(line).into_iter::<&RawValue>();
    let Some(Ok(first)) = values.next() else { return Ok(None) };
    let rest = line[first.get().len()..].trim();
    if rest.is_empty() {
        return Ok(None);
    }
    let values = [Ok(first)].into_iter().chain(values).map(|value| value.map(RawValue::get));
    match values.collect() {
        Ok(values) if rest.starts_with(['{', '[']) => Ok(Some(values)),
        _ => Err(format!("`{rest:.40}` follows the JSON value of this line")),
    }
}

/// Turns the lines of the file `name` into records.
pub(crate) struct JsonlParser<'a, F> {
    pub(crate) name: &'a str,
    pub(crate) format: LineFormat,
    /// Whether the job is meant to get lines that are not JSON.
    pub(crate) keeps_invalid: bool,
    /// The fields that hold a record's key, timestamp and headers.
    pub(crate) named: RecordFields<'a>,
    /// Turns the record of a line into the one that spouts read, or refuses it.
    pub(crate) convert: F,
    /// The names of all fields so far, if `named` names one. `None` before the first record.
    pub(crate) seen: Option<BTreeSet<String>>,
}

/// Fails if a record is refused, a timestamp cannot be parsed, or no record has a named field.
impl<F: Fn(Record) -> Result<Record, String>> RecordParser for JsonlParser<'_, F> {
    fn parse(
        &mut self,
        chunk: Chunk<'_>,
        limit: usize,
        batch: &mut Batch,
    ) -> Result<usize, Diagnostic> {
        let used = match self.format {
            LineFormat::Json => self.parse_values(chunk, limit, batch)?,
            LineFormat::Text | LineFormat::JsonLines => self.parse_lines(chunk, limit, batch)?,
        };
        if chunk.is_last || batch.records.len() == limit {
            self.check_names()?;
        }
        Ok(used)
    }
}

impl<F: Fn(Record) -> Result<Record, String>> JsonlParser<'_, F> {
    fn parse_lines(
        &mut self,
        chunk: Chunk<'_>,
        limit: usize,
        batch: &mut Batch,
    ) -> Result<usize, Diagnostic> {
        let block = Arc::new(chunk.text.to_string());
        for (number, line) in (chunk.line..).zip(chunk.text.lines()) {
            if batch.records.len() == limit {
                break;
            }
            if line.trim_start().is_empty() || is_notice(line.as_bytes()) {
                continue;
            }
            let joined = match self.format {
                LineFormat::Text => Ok(None),
                _ if self.keeps_invalid => Ok(joined_values(line).unwrap_or_default()),
                _ => joined_values(line),
            };
            let joined = joined.map_err(|why| self.error(chunk, number, why, HELP))?;
            for value in joined.as_deref().unwrap_or(&[line]).iter().take(limit - batch.lines.len())
            {
                let range = chunk.text.substr_range(value).expect("it is a part of the chunk");
                batch.push(
                    self.record(RecordText::part_of(&block, range.into()), chunk, number)?,
                    number,
                );
            }
        }
        Ok(chunk.text.len())
    }

    /// Parses the complete values of a chunk. Each record gets its value in one line.
    fn parse_values(
        &mut self,
        chunk: Chunk<'_>,
        limit: usize,
        batch: &mut Batch,
    ) -> Result<usize, Diagnostic> {
        let mut values = Deserializer::from_str(chunk.text).into_iter::<&RawValue>();
        let mut number = chunk.line;
        let mut counted = 0;
        for value in values.by_ref() {
            let value = match value {
                Ok(value) => value,
                Err(error) if error.is_eof() && !chunk.is_last => break,
                Err(error) => {
                    let line = chunk.line + error.line().min(chunk.text.lines().count()) - 1;
                    let why = error.to_string();
                    let why = why.split(" at line ").next().unwrap_or_default();
                    return Err(self.error(chunk, line, format!("this is not JSON: {why}"), HELP));
                }
            };
            let items = serde_json::from_str(value.get()).unwrap_or_else(|_| vec![value]);
            for item in items.iter().map(|item| item.get()).take(limit - batch.lines.len()) {
                let start = chunk.text.substr_range(item).expect("it is a part of the chunk").start;
                number += count_lines(&chunk.text.as_bytes()[counted..start]);
                counted = start;
                if batch.lines.is_empty() && is_kcat(item.as_bytes()) {
                    let why = "this dump of kcat was reformatted".into();
                    return Err(self.error(chunk, number, why, "keep each record in one line"));
                }
                let line = String::from_iter(item.lines().map(str::trim));
                batch.push(self.record(line.into(), chunk, number)?, number);
            }
        }
        Ok(values.byte_offset())
    }

    fn error(&self, chunk: Chunk<'_>, line: usize, message: String, help: &str) -> Diagnostic {
        Diagnostic::new(self.name, message).at(chunk.locate_line(line)).help(help)
    }

    #[inline]
    fn record(
        &mut self,
        text: RecordText,
        chunk: Chunk<'_>,
        line: usize,
    ) -> Result<Record, Diagnostic> {
        let mut record = Record::new(Instant::ZERO, text);
        if !self.named.names().is_empty() {
            // A line that is not an object has no fields. Its readers decide whether that is an
            // error.
            let text = record.text.clone();
            let fields: BTreeMap<String, &RawValue> =
                serde_json::from_str(&text).unwrap_or_default();
            let named = self.named.add_to(record, &|field| text_of(fields.get(field)?.get()));
            record = named.map_err(|why| self.error(chunk, line, why, TIMESTAMP_HELP))?;
            self.seen.get_or_insert_default().extend(fields.into_keys());
        }
        let may_be_header = line == 1 && !record.text.starts_with(['{', '[']);
        let help = if may_be_header { HEADER_HELP } else { HELP };
        (self.convert)(record).map_err(|why| self.error(chunk, line, why, help))
    }

    /// Checks that each named field was in some record.
    fn check_names(&self) -> Result<(), Diagnostic> {
        let JsonlParser { name, named, seen: Some(seen), .. } = self else { return Ok(()) };
        if let Some((setting, field)) =
            named.names().into_iter().find(|(_, field)| !seen.contains(*field))
        {
            let message = format!(
                "no record of `{name}` has the field `{field}`, which `jsonl.{setting}` names"
            );
            let help = suggest(field, seen.iter().map(String::as_str), "fields");
            return Err(Diagnostic::new("", message).help(help));
        }
        Ok(())
    }
}
