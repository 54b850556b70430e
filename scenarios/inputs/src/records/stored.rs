//! The generated rows that a snapshot keeps, so that an edit of the script does not change its
//! input.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use stormglass_api::component::Record;
use stormglass_format::problem::Diagnostic;
use stormglass_runner::stored::Format;
use stormglass_sim::time::Instant;
use stormglass_sql_plan::{ColumnOrigin, TableCodec};

use super::tables::TopicTable;
use crate::file::Loader;

const HELP: &str = "delete the file, and store new input with --accept";

/// One line of the file.
#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct StoredRecord {
    table: String,
    /// The columns that the table had. Only its first record has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    columns: Vec<String>,
    /// The time of arrival, in nanoseconds.
    at: u64,
    timestamp: i64,
    /// The columns by name, which fit the table also after it has got or lost one.
    #[serde(skip_serializing_if = "Option::is_none")]
    row: Option<Fields>,
    /// In Base64, like `value`. They stand for a record that is no plain row.
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
}

/// The columns of a row by name.
type Fields = BTreeMap<String, Box<RawValue>>;

fn fields_of(codec: TableCodec<'_>, record: &Record) -> Option<Fields> {
    serde_json::from_str(&codec.plain_row(record)?).ok()
}

impl StoredRecord {
    /// Stores a record as the `row`, if that gives the job the same record.
    fn new(table: TopicTable<'_>, record: &Record, row: Option<Fields>) -> StoredRecord {
        let mut stored = StoredRecord {
            table: table.table.name.clone(),
            at: record.arrival.nanos(),
            timestamp: record.timestamp(),
            row,
            ..StoredRecord::default()
        };
        let seen = |record: &Record| {
            (record.key().map(<[u8]>::to_vec), table.codec().and_then(|job| job.plain_row(record)))
        };
        let is_same =
            |read: Record| read == *record || has_csv(table) && seen(&read) == seen(record);
        if stored.row.is_none() || !stored.record(table).is_ok_and(is_same) {
            stored.row = None;
            stored.key = record.key().map(|key| BASE64_STANDARD.encode(key));
            stored.value = record.value().map(|value| BASE64_STANDARD.encode(value));
        }
        stored
    }

    fn record(&self, table: TopicTable<'_>) -> Result<Record, String> {
        let arrival = Instant(self.at);
        if let Some((row, codec)) = self.row.as_ref().zip(table.codec()) {
            let mut fields = row.clone();
            fields.retain(|name, _| table.table.columns.iter().any(|column| column.name == *name));
            let json = serde_json::to_string(&fields).expect("the keys are strings");
            let record = codec.read_row(arrival, &json).map_err(|why| why.0)?;
            return Ok(record.with_timestamp(self.timestamp));
        }
        let decode = |text: &Option<String>| {
            let bytes = text.as_ref().map(|text| BASE64_STANDARD.decode(text));
            bytes.transpose().map_err(|error| error.to_string())
        };
        let mut record = Record::from_value(arrival, decode(&self.value)?.as_deref());
        if let Some(key) = decode(&self.key)? {
            record = record.with_key(&key);
        }
        Ok(record.with_timestamp(self.timestamp))
    }
}

/// Returns the lines for the records of a table.
pub(super) fn write(table: TopicTable<'_>, records: &[Record]) -> String {
    let Some(codec) = table.codec() else { return String::new() };
    let mut whole = codec.0.clone();
    whole.set_used_columns(whole.computed.iter().map(Option::is_none).collect());
    let whole_row = |record| fields_of(TableCodec(&whole), record);
    // CSV cannot read back a null that was generated for an unread column. Another row's value
    // takes its place, so that an edit may read the column.
    let filler = records.iter().find_map(whole_row).unwrap_or_default();
    let filled_row = |record| {
        let mut row = fields_of(codec, record)?;
        for (column, _) in codec.0.columns.iter().zip(&codec.0.used).filter(|(_, used)| !**used) {
            row.extend(filler.get(&column.name).map(|value| (column.name.clone(), value.clone())));
        }
        Some(row)
    };
    let mut text = String::new();
    for record in records {
        let row = whole_row(record).or_else(|| filled_row(record));
        let mut stored = StoredRecord::new(table, record, row);
        if text.is_empty() {
            stored.columns = table.table.columns.iter().map(|column| column.name.clone()).collect();
        }
        text += &(serde_json::to_string(&stored).expect("the keys are strings") + "\n");
    }
    text
}

fn has_csv(table: TopicTable<'_>) -> bool {
    table.codec().is_some_and(|codec| codec.0.format_name == Some("csv"))
}

/// Whether the job reads a field of the table's records that is not among these columns.
fn reads_others(table: TopicTable<'_>, known: &[String]) -> bool {
    let job = &table.script.script().job;
    let mut scans = job.tables.iter().filter(|scan| scan.name == table.table.name);
    scans.any(|scan| {
        scan.description.columns.iter().enumerate().any(|(at, column)| {
            let matters = scan.used[at] && !scan.irrelevant.contains(&at);
            matters && column.origin == ColumnOrigin::Physical && !known.contains(&column.name)
        })
    })
}

/// Returns the records that a file has for a table; none if they lack a column that the job reads.
pub(super) fn read(
    table: TopicTable<'_>,
    name: &str,
    loader: &Loader<'_>,
) -> Result<Vec<Record>, Diagnostic> {
    let invalid = |why: String| Diagnostic::new(name, why).help(HELP);
    let text = loader(name).and_then(|file| file.into_text(name)).map_err(invalid)?;
    Format::Snapshot.split_version_line(&text).map_err(|why| Diagnostic::new(name, why))?;
    let mut records = Vec::new();
    for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !line.starts_with('#')) {
        let at_line = |why: String| invalid(format!("line {number}: {why}"));
        let stored: StoredRecord =
            serde_json::from_str(line).map_err(|error| at_line(error.to_string()))?;
        if stored.table != table.table.name {
            continue;
        }
        if records.is_empty() && reads_others(table, &stored.columns) {
            break;
        }
        records.push(stored.record(table).map_err(at_line)?);
    }
    if !records.is_sorted_by_key(|record| record.arrival) {
        return Err(invalid(format!("the records of `{}` are not in order", table.table.name)));
    }
    Ok(records)
}
