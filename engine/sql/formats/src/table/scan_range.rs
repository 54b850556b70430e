//! The part of a Kafka topic that a table reads: `scan.startup.*` and `scan.bounded.*`.

use stormglass_api::ids::Root;
use stormglass_sim::settings::SettingsError;
use stormglass_sim::sorted::SortedMap;

use super::description::{TableConnector, TableDescription};

#[derive(Clone, Debug)]
enum ScanLimit {
    /// An offset for each partition. A partition without one has no limit.
    Offsets(SortedMap<u16, u64>),
    Timestamp(i64),
}

/// The start (inclusive) and the end (exclusive) of a scan. All records are written after the job
/// has started, so scan modes that take no offset or timestamp set no limit.
#[derive(Clone, Debug)]
pub(super) struct ScanRange([Option<ScanLimit>; 2]);

/// Parses `partition:0,offset:42;partition:1,offset:300`.
fn parse_offsets(text: &str) -> Option<SortedMap<u16, u64>> {
    let pair = |text: &str| {
        let (partition, offset) = text.trim().strip_prefix("partition:")?.split_once(",offset:")?;
        Some((partition.parse().ok()?, offset.parse().ok()?))
    };
    text.split(';').map(pair).collect()
}

impl ScanLimit {
    /// Reads the limit from the options under `prefix`. `other_modes` are the valid modes that set
    /// no limit.
    fn of(
        table: &TableDescription,
        prefix: &str,
        other_modes: &[&str],
    ) -> Result<Option<ScanLimit>, SettingsError> {
        let key = format!("{prefix}.mode");
        let Some(mode) = table.option(&key).map(str::to_ascii_lowercase) else { return Ok(None) };
        let value = |name: &str| table.option(&format!("{prefix}.{name}"));
        let limit = match mode.as_str() {
            "timestamp" => value("timestamp-millis")
                .and_then(|text| text.parse().ok().map(ScanLimit::Timestamp))
                .ok_or(format!("set '{prefix}.timestamp-millis' to milliseconds since 1970")),
            "specific-offsets" => value("specific-offsets")
                .and_then(|text| parse_offsets(text).map(ScanLimit::Offsets))
                .ok_or(format!("set '{prefix}.specific-offsets' = 'partition:0,offset:42'")),
            other if other_modes.contains(&other) => return Ok(None),
            _ => Err(format!("write {}, timestamp or specific-offsets", other_modes.join(", "))),
        };
        limit.map(Some).map_err(|help| table.invalid(&key, help))
    }

    /// Whether the record at a partition and offset is at or past the limit. `None` if its
    /// partition has no limit.
    fn is_reached(&self, position: Root, timestamp: i64) -> Option<bool> {
        Some(match self {
            ScanLimit::Offsets(offsets) => {
                position.offset() >= *offsets.get(&position.partition().0)?
            }
            ScanLimit::Timestamp(limit) => timestamp >= *limit,
        })
    }
}

impl ScanRange {
    /// Returns `None` if the table reads all records.
    pub(super) fn of(table: &TableDescription) -> Result<Option<ScanRange>, SettingsError> {
        if !table.connector.is_kafka() {
            return Ok(None);
        }
        let start_modes = ["earliest-offset", "latest-offset", "group-offsets"];
        let end_modes = ["latest-offset", "group-offsets", "unbounded"];
        let start = ScanLimit::of(table, "scan.startup", &start_modes)?;
        let end = ScanLimit::of(table, "scan.bounded", &end_modes)?;
        Ok((start.is_some() || end.is_some()).then_some(ScanRange([start, end])))
    }

    /// Whether the scan reads a record. A time limit is compared with the record's own timestamp.
    pub(super) fn contains(&self, position: Root, timestamp: i64) -> bool {
        let ScanRange([start, end]) = self;
        let is_reached =
            |limit: &Option<ScanLimit>| limit.as_ref()?.is_reached(position, timestamp);
        is_reached(start) != Some(false) && is_reached(end) != Some(true)
    }
}

impl TableDescription {
    /// Returns the topics that [`TableDescription::place`] names. The table's partitions are
    /// assigned to them round-robin.
    pub fn topics(place: &str) -> impl Iterator<Item = &str> {
        place.split_once(':').unwrap_or_default().1.split(';').map(str::trim)
    }

    /// Whether the scan reads a record that is written before the job starts or, if
    /// `is_before_start` is false, after it.
    pub fn scans_record(&self, is_before_start: bool) -> bool {
        let key = if is_before_start { "scan.startup.mode" } else { "scan.bounded.mode" };
        match self.connector {
            TableConnector::Jdbc => is_before_start,
            _ => !self.option(key).is_some_and(|mode| mode.eq_ignore_ascii_case("latest-offset")),
        }
    }

    /// Returns the timestamps at which the scan starts and ends, if it has such limits.
    pub fn scan_times(&self) -> [Option<i64>; 2] {
        let limits = ScanRange::of(self).ok().flatten().map(|range| range.0).unwrap_or_default();
        limits.map(|limit| if let Some(ScanLimit::Timestamp(at)) = limit { Some(at) } else { None })
    }

    /// Returns the offset at which the scan of the first partition starts, if one is given.
    pub fn first_offset(&self) -> Option<u64> {
        let ScanRange([start, _]) = ScanRange::of(self).ok()??;
        match start {
            Some(ScanLimit::Offsets(offsets)) => offsets.get(&0).copied(),
            _ => None,
        }
    }
}
