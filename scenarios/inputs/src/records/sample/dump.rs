//! Parses topic dumps with one line per record, from `kcat -J` or Kafka's console consumer.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::value::RawValue;
use stormglass_format::scenario::InputSource;
use stormglass_sql_plan::{ColumnOrigin, TableDescription};

use super::options::{declares, option};
use crate::file::jsonl::text_of;
use crate::file::whole_record::{self, WholeRecord};

/// The fields before the headers, in the order of Kafka's `DefaultMessageFormatter`.
const LABELS: [&str; 7] = [
    "CreateTime:",
    "LogAppendTime:",
    "NO_TIMESTAMP",
    "Partition:",
    "Offset:",
    "Delivery:",
    "Epoch:",
];
const NO_HEADERS: &[u8] = b"NO_HEADERS";
/// Beginnings of the lines in which the tools report their progress.
const STATUS_LINES: [&str; 2] = ["% Reached end of topic ", "Processed a total of "];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum DumpFormat {
    /// Stormglass's own JSON lines with key, value and metadata (see `whole_record`).
    WholeRecords,
    Kcat,
    Console(ConsoleLayout),
}

/// The fields that the console consumer has printed before each value.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct ConsoleLayout {
    /// Number of leading fields that begin with one of `LABELS`.
    labels: usize,
    has_headers: bool,
    has_key: bool,
}

fn is_record(line: &[u8]) -> bool {
    !line.trim_ascii().is_empty()
        && !STATUS_LINES.iter().any(|start| line.starts_with(start.as_bytes()))
}

impl DumpFormat {
    /// Detects the dump format from `head`, the first lines of the file `name`.
    pub(super) fn recognise(
        name: &str,
        head: &[u8],
        table: Option<&TableDescription>,
    ) -> Option<DumpFormat> {
        let lines =
            Vec::from_iter(head.split(|byte| *byte == b'\n').filter(|line| is_record(line)));
        let text = as_text(lines.first()?);
        let fields: BTreeMap<String, &RawValue> = serde_json::from_str(&text).unwrap_or_default();
        // The second line counts too, so that a corrupt first one is not taken for a value.
        if lines.iter().take(2).any(|line| is_kcat(line)) {
            return Some(DumpFormat::Kcat);
        }
        if name.ends_with(InputSource::RECORDS_ENDING) {
            return Some(DumpFormat::WholeRecords);
        }
        if fields.is_empty() {
            return ConsoleLayout::recognise(&lines, table).map(DumpFormat::Console);
        }
        // By default the Avro console consumer prints only values, but its JSON encoding of unions
        // identifies it.
        (declares(table, "value", "avro") && lines.iter().any(|line| has_union(line, table)))
            .then(|| DumpFormat::Console(ConsoleLayout::default()))
    }

    /// Returns `None` for a line without a record.
    pub(super) fn parse(self, line: &[u8]) -> Result<Option<WholeRecord>, String> {
        let record = match self {
            _ if !is_record(line) => return Ok(None),
            DumpFormat::WholeRecords => {
                whole_record::parse(str::from_utf8(line).map_err(|_| "this is not UTF-8 text")?)
            }
            DumpFormat::Kcat => parse_kcat(line),
            DumpFormat::Console(layout) => layout.parse(line),
        };
        record.map(Some)
    }

    pub(super) fn has_keys(self) -> bool {
        !matches!(self, DumpFormat::Console(ConsoleLayout { has_key: false, .. }))
    }

    /// Returns the remedy for a line that cannot be parsed.
    pub(super) fn help(self) -> &'static str {
        match self {
            DumpFormat::WholeRecords => whole_record::HELP,
            DumpFormat::Kcat => "remove the line, or write the file again with `kcat -C -J -e`",
            DumpFormat::Console(_) => {
                "remove the line if it is truncated; for records with tabs or line breaks use \
                 `kcat -J`"
            }
        }
    }
}

fn is_kcat(line: &[u8]) -> bool {
    let text = as_text(line);
    let fields: BTreeMap<String, &RawValue> = serde_json::from_str(&text).unwrap_or_default();
    let has = |field: &str| fields.contains_key(field);
    ["topic", "partition", "offset", "key", "payload"].into_iter().all(has)
        && (has("tstype") || has("broker"))
}

/// Whether a line uses Avro's JSON encoding of unions: a scalar column has a value such as
/// `{"string": "x"}`, or a change event's row is nested under its type name.
fn has_union(line: &[u8], table: Option<&TableDescription>) -> bool {
    let types = ["string", "int", "long", "float", "double", "boolean", "bytes"];
    let row: serde_json::Value = serde_json::from_slice(line).unwrap_or_default();
    let columns = table.into_iter().flat_map(|table| &table.columns);
    let mut objects = columns
        .filter(|column| !column.ty.is_nested())
        .filter_map(|column| row[&column.name].as_object());
    let mut in_event = row["after"].as_object().into_iter().flatten();
    in_event.any(|(name, _)| name.ends_with(".Value"))
        || objects
            .any(|object| object.len() == 1 && types.iter().any(|name| object.contains_key(*name)))
}

/// Returns valid UTF-8 unchanged, and otherwise maps each byte to one character, because kcat
/// copies the bytes of a binary value into its JSON.
fn as_text(line: &[u8]) -> Cow<'_, str> {
    str::from_utf8(line).map_or_else(|_| line.iter().copied().map(char::from).collect(), Cow::from)
}

fn parse_kcat(line: &[u8]) -> Result<WholeRecord, String> {
    let json = as_text(line);
    let fields: BTreeMap<String, &RawValue> =
        serde_json::from_str(&json).map_err(|_| "this is not a complete line of `kcat -J`")?;
    let text = |name: &str| text_of(fields.get(name)?.get());
    // Undo `as_text`, which allocates only if it has mapped each byte to a character.
    let bytes = |text: String| match json {
        Cow::Borrowed(_) => text.into_bytes(),
        Cow::Owned(_) => text.chars().map(|letter| letter as u8).collect(),
    };
    if let Some(why) = text("payload_error").or_else(|| text("key_error")) {
        return Err(format!("kcat could not decode this record: {why}"));
    }
    if let Some(name) =
        ["partition", "key", "payload"].iter().find(|name| !fields.contains_key(**name))
    {
        return Err(format!("this line of `kcat -J` has no `{name}`"));
    }
    let headers = text("headers").map_or(Some(Vec::new()), |json| kcat_headers(&json));
    let headers = headers.ok_or("`headers` is not a list of names and values")?.into_iter();
    let time = text("ts").filter(|_| text("tstype").as_deref() != Some("unknown"));
    Ok(WholeRecord {
        topic: text("topic"),
        partition: text("partition").map(|text| whole_record::partition(&text)).transpose()?,
        offset: text("offset").map(|text| offset(&text)).transpose()?,
        timestamp: time.map_or(Ok(None), |text| timestamp(&text))?,
        headers: headers.filter_map(|(name, value)| Some((name, bytes(value?)))).collect(),
        key: text("key").map(bytes),
        value: text("payload").map(bytes),
    })
}

/// Parses a list in which names and values alternate, or an object.
fn kcat_headers(json: &str) -> Option<Vec<(String, Option<String>)>> {
    let Ok(list) = serde_json::from_str::<Vec<Option<String>>>(json) else {
        let object: BTreeMap<String, &RawValue> = serde_json::from_str(json).ok()?;
        return Some(object.into_iter().map(|(name, json)| (name, text_of(json.get()))).collect());
    };
    list.chunks(2).map(|pair| Some((pair[0].clone()?, pair.get(1)?.clone()))).collect()
}

/// Parses a timestamp of Kafka, where -1 stands for none.
fn timestamp(text: &str) -> Result<Option<i64>, String> {
    let time =
        text.parse::<i64>().map_err(|_| format!("`{text}` is not a time in milliseconds"))?;
    Ok((time != -1).then_some(time))
}

fn offset(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| format!("`{text}` is not an offset"))
}

/// Splits a field such as `Offset:7` into its label and the rest.
fn labelled(field: &[u8]) -> Option<(&'static str, &str)> {
    let field = str::from_utf8(field).ok()?;
    LABELS.into_iter().find_map(|label| Some((label, field.strip_prefix(label)?)))
}

fn is_tab(byte: &u8) -> bool {
    *byte == b'\t'
}

fn unless_null(field: &[u8]) -> Option<Vec<u8>> {
    (field != b"null").then(|| field.to_vec())
}

/// Parses `name:value,name:value`. Nothing is escaped, so a part without a name continues a value.
fn console_headers(field: &[u8]) -> Option<Vec<(String, Vec<u8>)>> {
    let mut headers: Vec<(String, Vec<u8>)> = Vec::new();
    if field != NO_HEADERS {
        for part in field.split(|byte| *byte == b',') {
            match memchr::memchr(b':', part).filter(|at| !part[..*at].contains(&b'"')) {
                Some(at) => headers.push((as_text(&part[..at]).into(), part[at + 1..].to_vec())),
                None => headers.last_mut()?.1.extend(b",".iter().chain(part)),
            }
        }
    }
    headers.retain(|(_, value)| value != b"null");
    Some(headers)
}

impl ConsoleLayout {
    /// Infers the layout from the first lines. A line has these tab-separated fields: labelled
    /// ones, headers, key and value. Returns `None` if the lines do not look like a dump.
    fn recognise(lines: &[&[u8]], table: Option<&TableDescription>) -> Option<ConsoleLayout> {
        let fields = Vec::from_iter(lines.first()?.split(is_tab));
        let has_tabs =
            matches!(option(table, "value", "csv.field-delimiter"), Some("\t" | "\\t" | "\\u0009"));
        let columns = || table.into_iter().flat_map(|table| &table.columns);
        let physical = columns().filter(|column| column.origin == ColumnOrigin::Physical);
        // A tab-separated CSV value takes one field per column.
        let value_fields = if has_tabs { physical.count().max(1) } else { 1 };
        let (before, value) = fields.split_at(fields.len().checked_sub(value_fields)?);
        let labels = before.iter().take_while(|field| labelled(field).is_some()).count();
        // Without a label, a tab is a separator only before the JSON that a table expects.
        let format = table.and_then(|table| table.format.as_ref());
        let is_before_json = format.is_some_and(|format| format.name.ends_with("json"))
            && (value[0].starts_with(b"{") || value[0].trim_ascii() == b"null")
            && before.first().is_some_and(|field| is_record(field) && !field.starts_with(b"["));
        if labels == 0 && !is_before_json {
            return None;
        }
        // A single field such as `user:7` can be the headers or the key.
        let unlabelled = || lines.iter().filter_map(|line| line.split(is_tab).nth(labels));
        let reads_key = table.is_some_and(|table| table.key_format.is_some());
        let reads_headers = columns().any(|column| {
            matches!(&column.origin, ColumnOrigin::Metadata { key, .. } if key == "headers")
        });
        let unlabelled_count = before.len() - labels;
        let has_headers = unlabelled_count > 0
            && (unlabelled().any(|field| field == NO_HEADERS)
                || unlabelled_count > 1
                || reads_headers
                    && !reads_key
                    && unlabelled().all(|field| console_headers(field).is_some()));
        Some(ConsoleLayout {
            labels,
            has_headers,
            has_key: unlabelled_count > usize::from(has_headers),
        })
    }

    fn parse(self, line: &[u8]) -> Result<WholeRecord, String> {
        let count = self.labels + usize::from(self.has_headers) + usize::from(self.has_key) + 1;
        let (mut fields, mut record) = (line.splitn(count, is_tab), WholeRecord::default());
        let mut next = || {
            fields
                .next()
                .ok_or_else(|| format!("this line lacks the {count} fields of the first line"))
        };
        for _ in 0..self.labels {
            match labelled(next()?).ok_or("this line lacks the labels of the first line")? {
                ("CreateTime:" | "LogAppendTime:", text) => record.timestamp = timestamp(text)?,
                ("Offset:", text) => record.offset = Some(offset(text)?),
                ("Partition:", text) => record.partition = Some(whole_record::partition(text)?),
                _ => {}
            }
        }
        if self.has_headers {
            record.headers = console_headers(next()?).ok_or("its headers are not `name:value`")?;
        }
        if self.has_key {
            record.key = unless_null(next()?);
        }
        let value = next()?;
        if value.is_empty() {
            return Err("this line ends before its value".into());
        }
        Ok(WholeRecord { value: unless_null(value), ..record })
    }
}
