//! The columns or fields of a file that become the key, timestamp and headers of its records.

use stormglass_api::component::{Record, RecordText};
use stormglass_sim::time::Instant;
use stormglass_sql_plan::timestamp_millis;

/// Remedy for the error of [`RecordFields::record`].
pub(crate) const TIMESTAMP_HELP: &str =
    "write milliseconds since 1970, or a time such as 2026-01-31 10:00:00.000";

/// Returns the milliseconds since 1970 in the text of the field `name`.
pub(super) fn parse_timestamp(name: &str, time: &str) -> Result<i64, String> {
    let millis = time.trim().parse::<i64>().ok().or_else(|| timestamp_millis(time.trim()));
    millis.ok_or_else(|| format!("`{name}` must be a timestamp, not `{time}`"))
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RecordFields<'a> {
    pub(crate) key: Option<&'a str>,
    pub(crate) timestamp: Option<&'a str>,
    pub(crate) headers: &'a [String],
}

impl<'a> RecordFields<'a> {
    /// Returns each field name, paired with the setting that names it.
    pub(crate) fn names(self) -> Vec<(&'static str, &'a str)> {
        let key = self.key.map(|name| ("key", name));
        let timestamp = self.timestamp.map(|name| ("timestamp", name));
        let headers = self.headers.iter().map(|name| ("headers", name.as_str()));
        key.into_iter().chain(timestamp).chain(headers).collect()
    }

    /// Creates the record with this text. `value_of` returns the value of a name, or `None` for a
    /// null, which sets nothing.
    ///
    /// # Errors
    /// If the timestamp cannot be parsed.
    #[inline]
    pub(crate) fn record(
        self,
        text: impl Into<RecordText>,
        value_of: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Record, String> {
        self.add_to(Record::new(Instant::ZERO, text), value_of)
    }

    /// As [`RecordFields::record`], but modifies an existing record.
    #[inline]
    pub(crate) fn add_to(
        self,
        mut record: Record,
        value_of: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Record, String> {
        if let Some(key) = self.key.and_then(value_of) {
            record = record.with_key(key.as_bytes());
        }
        if let Some(name) = self.timestamp
            && let Some(time) = value_of(name)
        {
            record = record.with_timestamp(parse_timestamp(name, &time)?);
        }
        for name in self.headers {
            if let Some(value) = value_of(name.as_str()) {
                record = record.with_header(name, value.as_bytes());
            }
        }
        Ok(record)
    }
}
