//! Files of JSON lines: each line that is not empty is a record.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::value::RawValue;
use stormglass_api::component::{Record, RecordText, Spout};
use stormglass_format::problem::Diagnostic;
use stormglass_sim::settings::suggest;

use crate::file::fields::{RecordFields, TIMESTAMP_HELP};
use crate::file::{Chunk, RecordParser};

/// Returns the contents of a string, `None` for null, and any other value as it is written.
pub(crate) fn text_of(json: &str) -> Option<String> {
    serde_json::from_str::<Option<String>>(json).unwrap_or_else(|_| Some(json.to_string()))
}

/// Function that turns the record of a line into the one that spouts read.
type RecordConverter<'a> = dyn Fn(Record) -> Result<Record, String> + 'a;

/// Turns the lines of the file `name` into records.
pub(crate) struct JsonlParser<'a> {
    pub(crate) name: &'a str,
    /// The spouts that read the records, and may refuse one.
    pub(crate) readers: &'a [&'a dyn Spout],
    /// The fields that hold a record's key, timestamp and headers.
    pub(crate) named: RecordFields<'a>,
    pub(crate) convert: &'a RecordConverter<'a>,
    /// The names of all fields seen so far. They are collected only if `named` names a field.
    pub(crate) seen: BTreeSet<String>,
}

/// Fails if one of the `readers` refuses a record, or a timestamp cannot be parsed.
impl RecordParser for JsonlParser<'_> {
    fn parse(
        &mut self,
        chunk: Chunk<'_>,
        limit: usize,
        records: &mut Vec<Record>,
    ) -> Result<usize, Diagnostic> {
        let JsonlParser { name, readers, named, convert, ref mut seen } = *self;
        let (text, wanted) = (chunk.text, named.names());
        let help = "write one JSON object per line, whose fields fit the declared columns";
        let (block, mut next) = (Arc::new(text.to_string()), 0);
        let ends = memchr::memchr_iter(b'\n', text.as_bytes()).chain([text.len()]);
        let lines = ends.map(|end| {
            let start = std::mem::replace(&mut next, end + 1);
            let has_return = end < text.len() && text[start..end].ends_with('\r');
            (start, &text[start..end - usize::from(has_return)])
        });
        for (start, line) in lines.filter(|(_, line)| !line.trim_start().is_empty()).take(limit) {
            let error = |message: String, help: &str| {
                let place = chunk.locate(start..start + line.len());
                Diagnostic::new(name, message).at(place).help(help)
            };
            // A line that is not an object has no fields. Its readers decide whether that is an
            // error.
            let fields: BTreeMap<String, &RawValue> = match wanted.is_empty() {
                true => BTreeMap::new(),
                false => serde_json::from_str(line).unwrap_or_default(),
            };
            let value_of = |field: &str| -> Option<String> { text_of(fields.get(field)?.get()) };
            let part = RecordText::part_of(&block, start..start + line.len());
            let record = named.record(part, &value_of).map_err(|why| error(why, TIMESTAMP_HELP))?;
            let record = convert(record).map_err(|why| error(why, help))?;
            if let Some(why) = readers.iter().find_map(|spout| spout.check_record(&record).err()) {
                return Err(error(why.0, help));
            }
            if !fields.is_empty() {
                seen.extend(fields.into_keys());
            }
            records.push(record);
        }
        Ok(text.len())
    }
}

impl JsonlParser<'_> {
    /// Checks that each named field was in some record.
    pub(crate) fn finish(self) -> Result<(), Diagnostic> {
        let JsonlParser { name, named, seen, .. } = self;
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
