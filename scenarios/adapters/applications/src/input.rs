//! The input of an application as Kafka records.
//!
//! A job keeps each sample as lines, and so does its case. Each line is a record's value, unless it
//! is an [`envelope`].

use std::collections::BTreeMap;

use apache_avro::Schema;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use stormglass_connectors::kafka::model::record::TopicRecord;
use stormglass_inputs::file::{Batch, is_csv, serialized};
use stormglass_inputs::records::SampleFormat;
use stormglass_kafka_wire::registry::{RegisteredSchema, SchemaRegistry};

use crate::job::{EPOCH, InputTopic};
use crate::rows::{Row, decode};

mod avro;
pub mod envelope;
#[cfg(test)]
mod tests;

/// Records without a timestamp are spread over this many milliseconds before the run.
const TIME_SPAN: i64 = 60_000;

#[derive(Clone, Debug)]
pub struct InputRecord {
    pub(crate) topic: String,
    pub partition: Option<u32>,
    /// Position in the file, from 0.
    pub(crate) number: u32,
    pub record: TopicRecord,
}

impl InputTopic {
    /// Sets the lines to the records of a sample. Empty lines keep their numbers as in the file.
    pub fn set_records(&mut self, format: SampleFormat, batches: Vec<Batch>) {
        let bytes = |bytes: &[u8]| match str::from_utf8(bytes) {
            Ok(text) => json!(text),
            Err(_) => json!({"$hex": String::from_iter(bytes.iter().map(|b| format!("{b:02x}")))}),
        };
        let has_only_values = !envelope::is_allowed(&self.file, format);
        let hides_envelope = |line: &str| has_only_values && envelope::is_line(line);
        for Batch { records, lines, partition } in batches {
            for (record, number) in records.iter().zip(lines) {
                self.lines.resize(self.lines.len().max(number - 1), String::new());
                let value = match format {
                    SampleFormat::Lines(_) if !hides_envelope(&record.text) => {
                        self.lines.push(record.text.to_string());
                        continue;
                    }
                    // Unlike the strings of a dump, these are not in Avro's JSON encoding.
                    SampleFormat::Csv | SampleFormat::Lines(_) if self.avro_schema.is_some() => {
                        serde_json::from_str(&record.text).ok()
                    }
                    _ => record.value().map(bytes),
                };
                let headers = record.headers().iter();
                let mut envelope = json!({
                    "key": record.key().map(bytes),
                    "timestamp": record.producer_timestamp(),
                    "partition": partition,
                    "headers": Vec::from_iter(headers.map(|(name, value)| (&**name, bytes(value)))),
                });
                if let Value::Object(fields) = &mut envelope {
                    fields.retain(|_, field| !field.is_null() && *field != json!([]));
                }
                envelope["value"] = json!(value);
                self.lines.push(envelope.to_string());
            }
        }
    }
}

/// Registers the schemas of the input, and returns their ids.
pub(crate) fn register(inputs: &[InputTopic], registry: &mut SchemaRegistry) -> Vec<Option<u32>> {
    let register = |input: &InputTopic| {
        let schema = RegisteredSchema { kind: "AVRO".into(), text: input.avro_schema.clone()? };
        Some(registry.register(&format!("{}-value", input.topic), schema))
    };
    inputs.iter().map(register).collect()
}

/// Returns the records of the input as rows.
pub(crate) fn rows(inputs: &[InputTopic], records: &[InputRecord]) -> Vec<Row> {
    let mut registry = SchemaRegistry::default();
    register(inputs, &mut registry);
    let row = |InputRecord { record, .. }: &InputRecord| Row {
        key: decode(record.key.as_deref(), &registry),
        value: decode(record.value.as_deref(), &registry),
        written: None,
    };
    records.iter().map(row).collect()
}

/// Returns the records in arrival order. Files are merged by timestamp, and each keeps its order.
///
/// # Errors
/// If a line or a schema is invalid.
pub fn read(inputs: &[InputTopic]) -> Result<Vec<InputRecord>, String> {
    let mut records = Vec::new();
    for (input, id) in inputs.iter().zip(register(inputs, &mut SchemaRegistry::default())) {
        let schema = input.avro_schema.as_deref().map(Schema::parse_str).transpose();
        let schema = schema.map_err(|error| format!("the schema of `{}`: {error}", input.topic))?;
        let lines = Vec::from_iter((1..).zip(&input.lines).filter(|(_, line)| !line.is_empty()));
        let mut latest = i64::MIN;
        for (index, (line_number, line)) in lines.iter().enumerate() {
            let time = EPOCH - TIME_SPAN + TIME_SPAN * index as i64 / lines.len() as i64;
            let record = parse(input, line, time, id.zip(schema.as_ref()))
                .map_err(|problem| format!("{}:{line_number}: {problem}", input.file))?;
            // Sorting by the running maximum keeps a file's order even if its timestamps go back.
            latest = latest.max(record.record.timestamp);
            records.push((latest, InputRecord { number: index as u32, ..record }));
        }
    }
    records.sort_by_key(|(time, _)| *time);
    Ok(records.into_iter().map(|(_, record)| record).collect())
}

/// Parses one input line. `time` is the default timestamp, and `avro` the id and schema with which
/// the value is encoded.
fn parse(
    input: &InputTopic,
    line: &str,
    time: i64,
    avro: Option<(u32, &Schema)>,
) -> Result<InputRecord, String> {
    let json = serde_json::from_str(line).unwrap_or(Value::from(line));
    let envelope = json.as_object().filter(|fields| envelope::has_its_keys(fields));
    let field = |name| envelope.and_then(|fields| fields.get(name)).unwrap_or(&Value::Null);
    let content = if envelope.is_some() { field("value") } else { &json };
    // The value of a dump is a string, which can have the JSON with the fields.
    let inner = content.as_str().filter(|text| text.starts_with('{'));
    let value = match avro {
        Some((id, schema)) if !content.is_null() => {
            let fields: BTreeMap<String, &RawValue> =
                serde_json::from_str(line).unwrap_or_default();
            let inner = if *schema == Schema::String { None } else { inner };
            // A number that is taken as it is written keeps all its digits.
            let written = match content {
                Value::String(_) => &content.to_string(),
                _ if envelope.is_some() => fields["value"].get(),
                _ => line,
            };
            let bytes = avro::encode(inner.unwrap_or(written), id, schema, inner.is_some());
            Some(bytes.map_err(|why| format!("the value does not fit the schema: {why}"))?)
        }
        _ if envelope.is_some() => to_bytes(content)?,
        _ => Some(line.into()),
    };
    let key = match &input.key_field {
        // The reader of a CSV file has set the key from its column.
        Some(name) if !(is_csv(&input.file) && content.is_string()) => {
            let inner: Option<Value> = inner.and_then(|text| serde_json::from_str(text).ok());
            let key = inner.as_ref().unwrap_or(content).get(name);
            key.ok_or(format!("the value has no field `{name}` for its key"))?.clone()
        }
        _ => field("key").clone(),
    };
    let number = |name| match field(name) {
        Value::Null => Ok(None),
        given => {
            given.as_u64().map(Some).ok_or(format!("`{name}` is {given}; write a whole number"))
        }
    };
    let timestamp = number("timestamp")?.map_or(time, u64::cast_signed);
    let mut record = TopicRecord::new(timestamp, to_bytes(&key)?.as_deref(), value.as_deref());
    // A list of pairs keeps the order of the headers, and can repeat a name.
    let headers: Vec<(String, Value)> = match field("headers").clone() {
        Value::Null => Vec::new(),
        Value::Object(headers) => headers.into_iter().collect(),
        pairs => serde_json::from_value(pairs).map_err(|_| "`headers` must be an object")?,
    };
    for (name, value) in headers {
        record.headers.push((name, to_bytes(&value)?.unwrap_or_default()));
    }
    let partition = number("partition")?.map(|partition| partition as u32);
    Ok(InputRecord { topic: input.topic.clone(), partition, number: 0, record })
}

/// Serializes a key or value. A string becomes its text; `{"$long": 1}` and similar objects become
/// the bytes of Kafka's serializers.
fn to_bytes(value: &Value) -> Result<Option<Vec<u8>>, String> {
    Ok(match value {
        Value::Null => None,
        Value::String(text) => Some(text.clone().into_bytes()),
        _ => Some(serialized(value)?.unwrap_or_else(|| value.to_string().into_bytes())),
    })
}
