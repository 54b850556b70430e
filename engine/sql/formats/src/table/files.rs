//! The partition folders and the lines of a `filesystem` table.
//!
//! The `PARTITIONED BY` columns are stored in the path of a file, not in its lines. A record that
//! does not come from a file contains all columns.

use stormglass_api::component::{ComponentError, Outcome, Record};
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_sim::time::Instant;
use stormglass_sql_functions::cast;
use stormglass_sql_functions::types::SqlType;

use super::Table;
use super::description::TableConnector;
use super::metadata::{PATH_HEADER, path_of};
use super::records::pick;
use crate::{DecodedRows, FormatColumn, error, print};

/// The characters that Hive escapes in a path, besides control characters.
const ESCAPED: &str = "\"#%'*/:=?\\{}[]^";

/// Whether a file source skips a file or folder with this name.
pub fn is_hidden(name: &str) -> bool {
    name.starts_with(['.', '_'])
}

/// Returns the folder of a partition with these names and values: `dt=2026-01-01/hr=10/`.
pub fn folder_of(partition: &[(&str, String)]) -> String {
    let escaped = |sign: char| match sign.is_ascii_control() || ESCAPED.contains(sign) {
        true => format!("%{:02X}", u32::from(sign)),
        false => sign.to_string(),
    };
    let escape = |text: &str| String::from_iter(text.chars().map(escaped));
    partition.iter().map(|(name, value)| escape(name) + "=" + &escape(value) + "/").collect()
}

fn unescape(text: &str) -> String {
    let mut parts = text.split('%');
    let first = parts.next().unwrap_or_default().to_string();
    parts.fold(first, |text, part| match part.get(..2).map(|code| u8::from_str_radix(code, 16)) {
        Some(Ok(code)) => format!("{text}{}{}", char::from(code), &part[2..]),
        _ => format!("{text}%{part}"),
    })
}

impl Table {
    /// Returns the columns whose values name folders.
    pub(super) fn folder_columns(&self) -> &[usize] {
        let table = &self.description;
        if table.connector == TableConnector::Filesystem { &table.partitioned_by } else { &[] }
    }

    /// Returns the positions and the formats of the columns in a line.
    pub(super) fn line_columns(&self) -> (Vec<usize>, Vec<FormatColumn>) {
        let stored = self.parts.in_value.iter().copied().zip(self.stored.iter().cloned());
        stored.filter(|(position, _)| !self.folder_columns().contains(position)).unzip()
    }

    /// Returns the partition name that represents null and the empty string
    /// (`partition.default-name`).
    fn default_partition(&self) -> &str {
        self.description.option("partition.default-name").unwrap_or("__DEFAULT_PARTITION__")
    }

    /// Returns the name and value of each partition column, given a row with all columns.
    pub(super) fn partition_of(&self, row: &[Value]) -> Vec<(&str, String)> {
        let folder = |column: &usize| {
            // Flink prints its internal values, so a date is a number of days.
            let text = match (&row[*column], self.columns[*column].ty) {
                (Value::Null, _) => String::new(),
                (value, SqlType::Date | SqlType::Time(_)) => value.to_string(),
                (value, SqlType::TimestampLtz(digits)) => {
                    print::text(value, SqlType::Timestamp(digits))
                }
                (value, ty) => print::text(value, ty),
            };
            let text = if text.is_empty() { self.default_partition().into() } else { text };
            (self.columns[*column].name.as_str(), text)
        };
        self.folder_columns().iter().map(folder).collect()
    }

    /// Splits a file into records. `path` is relative to the table's folder.
    pub fn file_records(&self, path: &str, text: &str) -> Vec<Record> {
        if path.split('/').any(is_hidden) || path.matches('/').count() < self.folder_columns().len()
        {
            return Vec::new();
        }
        let folder = self.description.place.trim_start_matches("file:");
        let path = format!("{}/{path}", folder.trim_end_matches('/'));
        let (mut lines, mut records) = (text.lines(), Vec::new());
        while let Some(mut row) = lines.next().map(String::from) {
            // A quoted field can span several lines.
            while self.format.continues(&row)
                && let Some(line) = lines.next()
            {
                row.extend(["\n", line]);
            }
            let record = Record::from_value(Instant::ZERO, Some(row.as_bytes()));
            records.push(record.with_header(PATH_HEADER, path.trim_end_matches('/').as_bytes()));
        }
        records
    }

    /// Returns the value that a path gives to a partition column.
    fn folder_value(&self, path: &str, column: usize) -> Option<String> {
        let mut folders = path.rsplit('/').filter_map(|folder| folder.split_once('='));
        let (_, value) = folders.find(|(name, _)| unescape(name) == self.columns[column].name)?;
        Some(unescape(value))
    }

    /// Whether a record comes from the default partition, which holds the nulls.
    pub fn is_in_default_partition(&self, record: &Record) -> bool {
        let value = |at: &usize| self.folder_value(path_of(record)?, *at);
        self.folder_columns().iter().filter_map(value).any(|text| text == self.default_partition())
    }

    /// Appends the rows of a line. Only their physical columns have values.
    pub(super) fn decode_line(&self, path: &str, line: &Record, rows: &mut DecodedRows) -> Outcome {
        let mut folder_row = vec![Value::Null; self.columns.len()];
        for &position in self.folder_columns().iter().filter(|position| self.used[**position]) {
            let (name, ty) = (&self.columns[position].name, self.columns[position].ty);
            let mismatch = |text: &str| ComponentError(format!("`{name}` is {ty}, not `{text}`"));
            folder_row[position] = match self.folder_value(path, position) {
                None => return error(format!("its path has no folder `{name}=VALUE`")),
                Some(text) if text == self.default_partition() => Value::Null,
                Some(text) if ty.is_text() => text.into(),
                Some(text) if ty.is_timestamp() => {
                    // Java omits the seconds if they are zero.
                    let seconds = if text.matches(':').count() == 1 { ":00" } else { "" };
                    cast::parse(&(text.replace('T', " ") + seconds), ty)
                        .ok_or_else(|| mismatch(&text))?
                }
                Some(text) => cast::parse(&text, ty).ok_or_else(|| mismatch(&text))?,
            };
        }
        let (positions, columns) = self.line_columns();
        self.format.decode(&columns, line.value(), rows)?;
        for (_, row) in rows {
            let values = std::mem::replace(row, folder_row.clone());
            positions.iter().zip(values).for_each(|(position, value)| row[*position] = value);
        }
        Ok(())
    }

    pub(super) fn encode_line(&self, kind: RowKind, row: &[Value]) -> Outcome<Record> {
        let (positions, columns) = self.line_columns();
        let line = self.format.encode(&columns, kind, &pick(row, &positions))?;
        Ok(Record::from_value(Instant::ZERO, line.as_deref()))
    }
}
