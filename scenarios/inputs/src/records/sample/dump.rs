//! Parses topic dumps with one line per record, from `kcat -J` or Kafka's console consumer.

use std::collections::BTreeMap;

use serde::de::IgnoredAny;
use stormglass_format::scenario::InputSource;
use stormglass_sql_plan::{ColumnOrigin, TableDescription, is_secret_name};

use super::Sample;
use super::options::{csv_delimiter, declares};
use crate::file::has_ending;
use crate::file::tool_output::{entries, is_kcat, is_notice, parts};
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
/// Number of lines by which a dump is recognised.
const EXAMINED_LINES: usize = 20;

/// The tool that has written a dump of a topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DumpFormat {
    /// Stormglass's own JSON lines with key, value and metadata (see `whole_record`).
    WholeRecords,
    /// `kcat -J`.
    Kcat,
    /// Kafka's console consumer.
    Console(ConsoleLayout),
}

/// The fields that the console consumer has printed before each value.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ConsoleLayout {
    /// Number of leading fields that begin with one of `LABELS`.
    labels: usize,
    has_headers: bool,
    has_key: bool,
}

fn is_record(line: &[u8]) -> bool {
    !line.trim_ascii().is_empty() && !is_notice(line)
}

/// Whether a line is a sentence or a log message, and so no record of a dump, nor the end of one.
fn is_prose(line: &[u8]) -> bool {
    line.first().is_some_and(|first| first.is_ascii_uppercase() || b"[%".contains(first))
        && line.contains(&b' ')
        && memchr::memchr2(b'\t', b'"', line).is_none()
}

impl DumpFormat {
    /// Detects the dump format from the first lines of a sample. A truncated first line does not
    /// decide, so that it is refused instead of taken for a value.
    pub(super) fn recognise(sample: Sample<'_>, head: &[u8]) -> Option<DumpFormat> {
        let table = sample.table;
        let lines = head.split(|byte| *byte == b'\n').filter(|line| is_record(line));
        let lines = Vec::from_iter(lines.skip_while(|line| is_prose(line)).take(EXAMINED_LINES));
        if lines.iter().any(|line| is_kcat(line)) {
            return Some(DumpFormat::Kcat);
        }
        if has_ending(sample.name, &[InputSource::RECORDS_ENDING]) {
            return Some(DumpFormat::WholeRecords);
        }
        let layout_of = |line: &&[u8]| ConsoleLayout::recognise(line, &lines, sample);
        let layouts = Vec::from_iter(lines.iter().map(layout_of));
        let count =
            |layout: &ConsoleLayout| layouts.iter().filter(|&&l| l == Some(*layout)).count();
        if let Some(layout) = layouts.iter().flatten().copied().rev().max_by_key(count)
            && (layouts[0].is_some() || 2 * count(&layout) >= lines.len())
        {
            return Some(DumpFormat::Console(layout));
        }
        // By default the Avro console consumer prints only values, but its JSON encoding of unions
        // identifies it.
        let mut lines = head.split(|byte| *byte == b'\n');
        if declares(table, "value", "avro") && lines.any(|line| has_union(line, table)) {
            return Some(DumpFormat::Console(ConsoleLayout::default()));
        }
        None
    }

    /// Returns `None` for a line without a record. Above the first record, that can be any notice.
    pub(super) fn parse(self, line: &[u8], is_first: bool) -> Result<Option<WholeRecord>, String> {
        let record = match self {
            _ if !is_record(line) || is_first && is_prose(line) => return Ok(None),
            DumpFormat::WholeRecords => {
                whole_record::parse(str::from_utf8(line).map_err(|_| "this is not UTF-8 text")?)
            }
            DumpFormat::Kcat => parse_kcat(line),
            DumpFormat::Console(layout) => layout.parse(line),
        };
        record.map(Some)
    }

    /// Returns the line of a record without its headers, or `None` if it has no place for them.
    pub(super) fn without_headers(self, line: &[u8]) -> Option<Vec<u8>> {
        let (headers, empty) = match self {
            DumpFormat::Console(ConsoleLayout { has_headers: false, .. }) => return None,
            DumpFormat::Console(layout) => (line.split(is_tab).nth(layout.labels)?, NO_HEADERS),
            DumpFormat::WholeRecords | DumpFormat::Kcat => {
                let parts = parts(line)?;
                let entry = parts.chunks(2).find(|entry| entry[0] == b"\"headers\"")?;
                (*entry.get(1)?, &b"{}"[..])
            }
        };
        let start = line.element_offset(headers.first()?)?;
        Some([&line[..start], empty, &line[start + headers.len()..]].concat())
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

/// Refuses a line of a file of values that may come from a dump with more than values.
pub(super) fn check_is_value(line: &str, table: Option<&TableDescription>) -> Result<(), String> {
    if line.starts_with('{') {
        return Ok(());
    }
    if let Some((label, rest)) = labelled(line.as_bytes())
        && rest.starts_with(|first: char| first.is_ascii_digit())
    {
        return Err(format!(
            "`{label}` begins a line of the console consumer, but no tabs separate its fields; \
             consume the topic without `key.separator`"
        ));
    }
    let Some((before, _)) = line.split_once('\t') else { return Ok(()) };
    let delimiter = char::from(csv_delimiter(table));
    let is_in_first_value = delimiter != '\t' && !before.contains([delimiter, '"']);
    if is_in_first_value && declares(table, "value", "csv") {
        return Err(format!(
            "`{before:.40}` may be a key, or a part of the first value; consume the topic with \
             `--property print.timestamp=true`, or put the value in quotes"
        ));
    }
    Ok(())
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

fn parse_kcat(line: &[u8]) -> Result<WholeRecord, String> {
    let fields = entries(line).ok_or("this is not a complete line of `kcat -J`")?;
    let fields = BTreeMap::from_iter(fields);
    let bytes = |name: &str| fields.get(name)?.clone();
    let text = |name: &str| String::from_utf8(bytes(name)?).ok();
    if let Some(why) = text("payload_error").or_else(|| text("key_error")) {
        return Err(format!("kcat could not decode this record: {why}"));
    }
    if let Some(name) =
        ["partition", "key", "payload"].iter().find(|name| !fields.contains_key(**name))
    {
        return Err(format!("this line of `kcat -J` has no `{name}`"));
    }
    let headers = bytes("headers").map_or(Some(Vec::new()), |json| entries(&json));
    let headers = headers.ok_or("`headers` is not a list of names and values")?.into_iter();
    let time = text("ts").filter(|_| text("tstype").as_deref() != Some("unknown"));
    Ok(WholeRecord {
        topic: text("topic"),
        partition: text("partition").map(|text| whole_record::partition(&text)).transpose()?,
        offset: text("offset").map(|text| offset(&text)).transpose()?,
        timestamp: time.map_or(Ok(None), |text| timestamp(&text))?,
        headers: headers.filter_map(|(name, value)| Some((name, value?))).collect(),
        key: bytes("key"),
        value: bytes("payload"),
    })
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
                Some(at) => {
                    headers
                        .push((str::from_utf8(&part[..at]).ok()?.into(), part[at + 1..].to_vec()));
                }
                None => headers.last_mut()?.1.extend(b",".iter().chain(part)),
            }
        }
    }
    headers.retain(|(_, value)| value != b"null");
    Some(headers)
}

/// Whether a name is that of a credential, or of a header that frameworks and tracers add.
fn is_header_name(name: &str) -> bool {
    const NAMES: [&str; 8] = [
        "__TypeId__",
        "content-type",
        "contentType",
        "correlation-id",
        "correlationId",
        "traceparent",
        "tracestate",
        "uber-trace-id",
    ];
    is_secret_name(name) || NAMES.iter().any(|known| known.eq_ignore_ascii_case(name))
}

impl ConsoleLayout {
    /// Infers the layout of one of the first `lines`. A line has these tab-separated fields:
    /// labelled ones, headers, key and value. Returns `None` if it does not look like a dump.
    fn recognise(line: &[u8], lines: &[&[u8]], sample: Sample<'_>) -> Option<ConsoleLayout> {
        let table = sample.table;
        let fields = Vec::from_iter(line.split(is_tab));
        let has_tabs = csv_delimiter(table) == b'\t';
        let columns = || table.into_iter().flat_map(|table| &table.columns);
        let physical = columns().filter(|column| column.origin == ColumnOrigin::Physical).count();
        // A tab-separated CSV value takes one field per column.
        let value_fields = if has_tabs { physical.max(1) } else { 1 };
        let (before, value) = fields.split_at(fields.len().checked_sub(value_fields)?);
        let labels = before.iter().take_while(|field| labelled(field).is_some()).count();
        let reads_key = table.is_some_and(|table| table.key_format.is_some());
        // Without a label, a tab is a separator only before a whole value, and not within it.
        let is_json = |table: &TableDescription| {
            table.format.as_ref().is_some_and(|format| format.name.ends_with("json"))
        };
        let is_before_json = !sample.is_csv
            && table.is_none_or(is_json)
            && (value[0].starts_with(b"{") || value[0].trim_ascii() == b"null")
            && before.first().is_some_and(|field| is_record(field) && !field.starts_with(b"["))
            && serde_json::from_slice::<IgnoredAny>(line).is_err();
        let is_before_text = !sample.is_csv
            && reads_key
            && !table.is_none_or(is_json)
            && !before.is_empty()
            && !line.starts_with(b"{");
        if labels == 0 && !is_before_json && !is_before_text {
            return None;
        }
        // A single field such as `user:7` can be the headers or the key.
        let unlabelled = || lines.iter().filter_map(|line| line.split(is_tab).nth(labels));
        let reads_headers = columns().any(|column| {
            matches!(&column.origin, ColumnOrigin::Metadata { key, .. } if key == "headers")
        });
        // Several pairs, or a usual name, are headers, unless the table can only want a key.
        let is_no_key = |field: &[u8]| {
            let headers = console_headers(field).unwrap_or_default();
            let has_usual_name = headers.iter().any(|(name, _)| is_header_name(name));
            (headers.len() > 1 || has_usual_name) && (reads_headers || !reads_key)
        };
        let unlabelled_count = before.len() - labels;
        let has_headers = unlabelled_count > 0
            && (unlabelled().any(|field| field == NO_HEADERS)
                || unlabelled_count > 1
                || unlabelled().all(|field| console_headers(field).is_some())
                    && (reads_headers && !reads_key || unlabelled().any(is_no_key)));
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
            fields.next().ok_or_else(|| format!("this line lacks the {count} fields of the others"))
        };
        for _ in 0..self.labels {
            match labelled(next()?).ok_or("this line lacks the labels of the others")? {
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
