//! The options by which a `filesystem` sink rolls its files and commits its partitions.

use stormglass_sql_formats::table::description::TableDescription;
use stormglass_sql_functions::datetime::pattern::{DatePattern, PatternUse};
use stormglass_sql_functions::datetime::zone::Zone;
use stormglass_sql_syntax::SqlResult;

use crate::settings::{flink_size, parse_duration};

const POLICIES: &str = "sink.partition-commit.policy.kind";
const TRIGGER: &str = "sink.partition-commit.trigger";
const ZONE: &str = "sink.partition-commit.watermark-time-zone";
const FILE_SIZE: &str = "sink.rolling-policy.file-size";
/// The formats whose files cannot stay open across a checkpoint.
const BULK_FORMATS: [&str; 4] = ["csv", "avro", "orc", "parquet"];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CommitTrigger {
    /// The delay is measured in processing time, from the first row of the partition.
    ProcessTime,
    /// The delay is measured by the watermark, from the time in the partition's name.
    PartitionTime,
}

/// The rolling and partition-commit policy of a file sink. Times are in milliseconds, and sizes in
/// bytes.
#[derive(Clone, Debug)]
pub struct FilePolicy<'a> {
    table: &'a TableDescription,
    pub rolls_at_checkpoints: bool,
    /// Whether the files of one partition and checkpoint are merged.
    pub compacts: bool,
    pub file_size: i64,
    pub rollover_interval: i64,
    pub inactivity_interval: i64,
    pub check_interval: i64,
    /// `None` if partitions are not committed.
    pub trigger: Option<CommitTrigger>,
    pub delay: i64,
    /// Name of the empty file that marks a committed partition.
    pub success_file: Option<&'a str>,
    zone: Zone,
}

impl<'a> FilePolicy<'a> {
    /// Reads and validates the policy from a table's options, with Flink's defaults.
    pub fn of(table: &'a TableDescription) -> SqlResult<Self> {
        let lower = |key: &str| table.option(key).unwrap_or_default().to_ascii_lowercase();
        let millis = |key: &str, default: &str, min: i64| {
            let span = parse_duration(table.option(key).unwrap_or(default));
            let millis = span.map(|span| span.as_millis()).filter(|millis| *millis >= min);
            millis.ok_or_else(|| table.invalid(key, "write a duration such as '1 min'"))
        };
        let trigger = match &*lower(TRIGGER) {
            "" | "process-time" => CommitTrigger::ProcessTime,
            "partition-time" => CommitTrigger::PartitionTime,
            _ => return Err(table.invalid(TRIGGER, "write 'process-time' or 'partition-time'")),
        };
        let policies = lower(POLICIES);
        let commits = !policies.is_empty() && !table.partitioned_by.is_empty();
        if commits && policies.split(',').any(|name| name != "success-file" && name != "custom") {
            return Err(table.invalid(POLICIES, "write 'success-file'; only Hive has a metastore"));
        }
        let success_file = table.option("sink.partition-commit.success-file.name");
        let size = flink_size(table.option(FILE_SIZE).unwrap_or("128 MB")).filter(|size| *size > 0);
        let zone = Zone::find(table.option(ZONE).unwrap_or("UTC"));
        let compacts = lower("auto-compaction") == "true";
        Ok(FilePolicy {
            table,
            rolls_at_checkpoints: compacts || BULK_FORMATS.contains(&&*lower("format")),
            compacts,
            file_size: size
                .ok_or_else(|| table.invalid(FILE_SIZE, "write a size such as '1 MB'"))?,
            rollover_interval: millis("sink.rolling-policy.rollover-interval", "30 min", 1)?,
            inactivity_interval: millis("sink.rolling-policy.inactivity-interval", "30 min", 1)?,
            check_interval: millis("sink.rolling-policy.check-interval", "1 min", 1)?,
            trigger: commits.then_some(trigger),
            delay: millis("sink.partition-commit.delay", "0 s", 0)?,
            success_file: policies
                .contains("success-file")
                .then(|| success_file.unwrap_or("_SUCCESS")),
            zone: zone
                .ok_or_else(|| table.invalid(ZONE, "write a zone such as 'Europe/Berlin'"))?,
        })
    }

    /// Returns the columns from which the time of a partition is read.
    pub fn time_columns(&self) -> Vec<usize> {
        let columns = self.table.partitioned_by.iter().copied();
        match self.table.option("partition.time-extractor.timestamp-pattern") {
            Some(pattern) => columns
                .filter(|column| {
                    pattern.contains(&format!("${}", self.table.columns[*column].name))
                })
                .collect(),
            None => columns.take(1).collect(),
        }
    }

    /// Returns the instant at which a partition begins, or the maximum if a custom Java class
    /// extracts it.
    ///
    /// # Errors
    /// Returns the text that could not be parsed as a time.
    pub fn partition_time(&self, partition: &[(&str, String)]) -> Result<i64, String> {
        let option = |key: &str| self.table.option(&format!("partition.time-extractor.{key}"));
        let fill =
            |text: String, (name, value): &(&str, String)| text.replace(&format!("${name}"), value);
        let text = match option("timestamp-pattern") {
            _ if option("kind") == Some("custom") => return Ok(i64::MAX),
            Some(pattern) => partition.iter().fold(pattern.to_string(), fill),
            None => partition.first().map(|(_, value)| value.clone()).unwrap_or_default(),
        };
        let parse = |pattern: &str| DatePattern::new(pattern, PatternUse::Parse).ok()?.parse(&text);
        let local = match option("timestamp-formatter") {
            Some(pattern) => parse(pattern),
            None => {
                ["yyyy-M-d H:m:s", "yyyy-M-d H:m:s.SSS", "yyyy-M-d"].into_iter().find_map(parse)
            }
        };
        local.map(|local| self.zone.to_instant(local)).ok_or(text)
    }
}
