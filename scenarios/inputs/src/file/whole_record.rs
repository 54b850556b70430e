//! Parses JSON lines that each hold a whole Kafka record: key, value, partition, timestamp and
//! headers.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;
use serde_json::value::RawValue;
use stormglass_api::component::Record;
use stormglass_sim::time::Instant;
use stormglass_sql_plan::TableDescription;

use super::fields::parse_timestamp;
use super::jsonl::text_of;

const FIELDS: [&str; 5] = ["key", "value", "partition", "timestamp", "headers"];

/// Remedy for the errors of [`parse`].
pub(crate) const HELP: &str = "write a record like {\"key\": \"a\", \"value\": \"base64:AP8=\", \
    \"partition\": 0, \"timestamp\": 1700000000000, \"headers\": {\"trace\": \"7\"}}; \
    only `value` is required";

type Object<'a> = BTreeMap<String, &'a RawValue>;

/// Maximum number of partitions that a file can name.
const MAX_PARTITIONS: u16 = 4_096;

#[derive(Debug, Default)]
pub(crate) struct WholeRecord {
    pub(crate) topic: Option<String>,
    pub(crate) partition: Option<u16>,
    pub(crate) offset: Option<u64>,
    pub(crate) timestamp: Option<i64>,
    pub(crate) headers: Vec<(String, Vec<u8>)>,
    pub(crate) key: Option<Vec<u8>>,
    pub(crate) value: Option<Vec<u8>>,
}

impl WholeRecord {
    /// Returns the simulated partition. If a table reads several topics, their partitions are
    /// interleaved.
    pub(crate) fn partition_in(
        &self,
        table: Option<&TableDescription>,
    ) -> Result<Option<u16>, String> {
        let table = table.filter(|table| table.place.contains(';'));
        let (Some(table), Some(topic), Some(number)) = (table, &self.topic, self.partition) else {
            return Ok(self.partition);
        };
        let topics = Vec::from_iter(TableDescription::topics(&table.place));
        let topic_index = topics.iter().position(|name| name == topic);
        let topic_index = topic_index
            .ok_or_else(|| format!("table `{}` reads no topic `{topic}`", table.name))?;
        partition(&(usize::from(number) * topics.len() + topic_index).to_string()).map(Some)
    }

    pub(crate) fn into_record(self) -> Record {
        let record = Record::from_value(Instant::ZERO, self.value.as_deref());
        let record = self.key.iter().fold(record, |record, key| record.with_key(key));
        let record = self.timestamp.into_iter().fold(record, Record::with_timestamp);
        self.headers.iter().fold(record, |record, (name, value)| record.with_header(name, value))
    }
}

pub(crate) fn partition(text: &str) -> Result<u16, String> {
    let number = text.parse().ok().filter(|number| *number < MAX_PARTITIONS);
    number
        .ok_or_else(|| format!("a partition must be a number below {MAX_PARTITIONS}, not `{text}`"))
}

pub(crate) fn parse(line: &str) -> Result<WholeRecord, String> {
    let fields: Object<'_> = serde_json::from_str(line).map_err(|_| "this is not a JSON object")?;
    if let Some(name) = fields.keys().find(|name| !FIELDS.contains(&name.as_str())) {
        return Err(format!("unknown record field `{name}`"));
    }
    if !fields.contains_key("value") {
        return Err("the record has no `value`; write null for a tombstone".into());
    }
    let text = |name: &str| text_of(fields.get(name)?.get());
    let mut record = WholeRecord {
        value: decode(fields["value"])?,
        key: fields.get("key").map_or(Ok(None), |key| decode(key))?,
        timestamp: text("timestamp").map(|time| parse_timestamp("timestamp", &time)).transpose()?,
        partition: text("partition").map(|text| partition(&text)).transpose()?,
        ..WholeRecord::default()
    };
    if let Some(headers) = text("headers") {
        let headers: Object<'_> = serde_json::from_str(&headers)
            .map_err(|_| format!("`headers` must be an object, not `{headers}`"))?;
        for (name, value) in headers {
            let value = decode(value)?.ok_or_else(|| format!("header `{name}` is null"))?;
            record.headers.push((name, value));
        }
    }
    Ok(record)
}

/// Returns the bytes of a key, a value or a header, or `None` for null.
fn decode(json: &RawValue) -> Result<Option<Vec<u8>>, String> {
    if let Some(bytes) = serialized(&serde_json::from_str(json.get()).unwrap_or_default())? {
        return Ok(Some(bytes));
    }
    let Some(text) = text_of(json.get()) else { return Ok(None) };
    let Some(code) = text.strip_prefix("base64:") else { return Ok(Some(text.into_bytes())) };
    BASE64_STANDARD.decode(code).map(Some).map_err(|_| format!("`{code}` is not valid Base64"))
}

/// Returns the bytes that Kafka's serializers write for `{"$long": 1}`, `$int` or `$double`, or
/// those of `$hex`. Returns `None` for any other value.
///
/// # Errors
/// If the value does not fit the type that it names.
pub fn serialized(value: &Value) -> Result<Option<Vec<u8>>, String> {
    let fields = value.as_object().filter(|fields| fields.len() == 1);
    let Some((kind, inner)) = fields.and_then(|fields| fields.iter().next()) else {
        return Ok(None);
    };
    let bytes = match kind.as_str() {
        "$long" => inner.as_i64().map(|n| n.to_be_bytes().into()),
        "$int" => inner.as_i64().and_then(|n| Some(i32::try_from(n).ok()?.to_be_bytes().into())),
        "$double" => inner.as_f64().map(|n| n.to_be_bytes().into()),
        "$hex" => inner.as_str().and_then(|digits| {
            let byte = |at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok();
            (0..digits.len()).step_by(2).map(byte).collect()
        }),
        _ => return Ok(None),
    };
    bytes.map(Some).ok_or(format!("the value in {value} does not fit its type"))
}
