//! Debezium's events, and the records that its JSON converter makes of them.
//!
//! The JSON is written without `serde_json`, whose comparisons with integers would break type
//! inference throughout the engine. Without `std`, it also has no custom formatter for our escapes.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use smol_str::SmolStr;
use stormglass_api::component::Record;
use stormglass_api::ids::Partition;
use stormglass_api::value::Value;
use stormglass_sim::time::Instant;

use crate::postgres::model::record::ChangeRecord;

/// Headers of the events of a key change.
pub(super) const NEW_KEY: &str = "__debezium.newkey";
pub(super) const OLD_KEY: &str = "__debezium.oldkey";

/// Values with the names of their columns.
pub type EventRow = Vec<(SmolStr, Value)>;

/// Position from which the connector continues after an event.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DebeziumOffset {
    /// Whether more rows of the snapshot follow.
    pub is_in_snapshot: bool,
    /// Index of the first log entry that may have more events.
    pub transaction: usize,
    /// Number of messages of that entry that were read.
    pub(super) messages: usize,
}

/// An event that the connector publishes.
#[derive(Clone, PartialEq, Debug)]
pub struct DebeziumEvent {
    /// `namespace.table`, or `transaction`.
    pub topic: SmolStr,
    /// Primary key of the row, if it has one.
    pub key: Option<EventRow>,
    /// Payload of the event.
    pub value: EventValue,
    /// In the events of a key change: the name of a header, and the other key.
    pub header: Option<(&'static str, EventRow)>,
    /// Offset to save once the event is stored.
    pub offset: DebeziumOffset,
}

/// Payload of a Debezium event.
#[derive(Clone, PartialEq, Debug)]
pub enum EventValue {
    /// `op` is `r` for a row of the snapshot, `c` for a create, `u` for an update, `d` for a
    /// delete, and `t` for a truncate.
    Change {
        /// Debezium's one-letter operation code.
        op: char,
        /// The row before the change, if the event includes it.
        before: Option<EventRow>,
        /// The row after the change; `None` for a delete or a truncate.
        after: Option<EventRow>,
    },
    /// Follows a delete, so that a compacted topic drops the key.
    Tombstone,
    /// Start of a transaction.
    Begin,
    /// End of a transaction with this number of changes.
    End(usize),
}

/// An action of the application or of the connector in a run.
#[derive(Clone, Debug)]
pub(super) enum CaptureEvent {
    /// A statement for a table is committed.
    Committed(Partition, ChangeRecord),
    /// The connector starts. Its saved offsets and its slot are at these log entries.
    Started {
        offset: Option<usize>,
        slot: Option<usize>,
    },
    Published(Partition, DebeziumEvent),
    /// The connector has read the whole log.
    CaughtUp,
}

/// A report of the service to its checker.
#[derive(Clone, Debug)]
pub(super) enum CaptureReport {
    /// The process has started with this number of committed transactions.
    Recovered { transactions: usize },
    /// A transaction, counted from 1, is visible.
    Transaction { number: usize, events: Vec<CaptureEvent> },
}

fn quote(text: &str) -> String {
    let mut json = String::from('"');
    for letter in text.chars() {
        match letter {
            '"' | '\\' => json.extend(['\\', letter]),
            ..' ' => json += &format!("\\u{:04x}", u32::from(letter)),
            _ => json.push(letter),
        }
    }
    json + "\""
}

fn to_json(row: Option<&EventRow>) -> String {
    let Some(row) = row else { return "null".into() };
    let field = |(name, value): &(SmolStr, Value)| match value {
        Value::Str(text) => format!("{}:{}", quote(name), quote(text)),
        Value::Null | Value::Bool(_) | Value::Int(_) => format!("{}:{value}", quote(name)),
        Value::Float(number) if number.is_finite() => format!("{}:{value}", quote(name)),
        _ => format!("{}:{}", quote(name), quote(&value.to_string())),
    };
    format!("{{{}}}", row.iter().map(field).collect::<Vec<_>>().join(","))
}

impl DebeziumEvent {
    /// Returns the new key, if this is the delete or the tombstone of a key change.
    pub fn new_key(&self) -> Option<&EventRow> {
        self.header.as_ref().filter(|(name, _)| *name == NEW_KEY).map(|(_, key)| key)
    }

    /// Returns the event as JSON without a schema, and without the field `source`.
    pub fn to_record(&self, arrival: Instant) -> Record {
        let value = match &self.value {
            EventValue::Change { op, before, after } => {
                let (before, after) = (to_json(before.as_ref()), to_json(after.as_ref()));
                Some(format!(r#"{{"before":{before},"after":{after},"op":"{op}"}}"#))
            }
            EventValue::Tombstone => None,
            EventValue::Begin => Some(r#"{"status":"BEGIN","event_count":null}"#.into()),
            EventValue::End(count) => Some(format!(r#"{{"status":"END","event_count":{count}}}"#)),
        };
        let mut record = Record::from_value(arrival, value.as_ref().map(String::as_bytes));
        if self.key.is_some() {
            record = record.with_key(to_json(self.key.as_ref()).as_bytes());
        }
        match &self.header {
            Some((name, key)) => record.with_header(name, to_json(Some(key)).as_bytes()),
            None => record,
        }
    }
}
