//! The options that are not simulated, with the values and jobs for which they change the result.
//!
//! The settings are chosen from all of `options/names.txt`. The effects are those that Flink and
//! its connectors document; they were not recorded.

use stormglass_sim::time::Span;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::job::{Insert, Job};
use stormglass_sql_plan::relation::Operator;
use stormglass_sql_plan::{ChangelogMode, parse_duration};

use self::JobFeature::{
    Any, Batch, EventTime, ExpiringState, Join, Lookup, Sql, Streaming, Windows,
};
use self::OptionValues::{All, AllBut, Durations, Only};
use self::TableUsage::{LookedUp, ReadFromGivenRows, Updated, Watermarked, Written};
use super::RowOrigin;
use crate::options::table::SAVEPOINT_PATH;

/// A rule: if one of `keys` has one of `values` and the condition `needs` is met, Flink behaves
/// differently from Stormglass, as `difference` describes.
pub struct OptionRule<Condition> {
    /// Separated by spaces.
    pub keys: &'static str,
    pub values: OptionValues,
    pub(super) needs: Condition,
    pub difference: &'static str,
}

/// The values to which a rule applies. Lists are separated by spaces, and compared without case.
pub enum OptionValues {
    All,
    Only(&'static str),
    AllBut(&'static str),
    Durations(fn(Span) -> bool),
}

/// What a job must have for a Flink option to matter.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum JobFeature {
    Any,
    Sql,
    Streaming,
    Batch,
    EventTime,
    Windows,
    Join,
    Lookup,
    ExpiringState,
}

/// How a job must use a table for one of the table's options to matter.
#[derive(Clone, Copy)]
pub enum TableUsage {
    /// For an option that selects rows. Generated rows stand for the selected ones.
    ReadFromGivenRows,
    Watermarked,
    LookedUp,
    Written,
    /// Written, and able to take updates.
    Updated,
}

pub(super) const UNORDERED_LOOKUPS: &str = "Flink lets look-ups overtake each other";
pub(super) const OTHER_STATE: &str = "Flink stores different state, so different rows expire";

/// The rules for Flink's configuration options.
pub static SETTINGS: &[OptionRule<JobFeature>] = &[
    rule(SAVEPOINT_PATH, All, Any, "Flink starts from this savepoint"),
    rule(
        "execution.state-recovery.approximate-local-recovery",
        Only("true"),
        Any,
        "Flink loses records in a failover",
    ),
    rule(
        "execution.state-recovery.without-channel-state.checkpoint-id",
        AllBut("-1"),
        Any,
        "Flink drops the in-flight records of this checkpoint",
    ),
    rule(
        "execution.checkpointing.checkpoints-after-tasks-finish",
        Only("false"),
        Any,
        "Flink commits nothing after a source has ended",
    ),
    rule(
        "pipeline.auto-watermark-interval",
        Durations(|interval| interval.is_zero() || interval > Span::secs(1)),
        EventTime,
        "Flink sends watermarks rarely or never",
    ),
    rule(
        "table.exec.emit.early-fire.enabled table.exec.emit.late-fire.enabled",
        Only("true"),
        Windows,
        "Flink updates the results of group windows",
    ),
    rule(
        "table.exec.emit.allow-lateness",
        Durations(|lateness| !lateness.is_zero()),
        Windows,
        "Flink adds late rows to group windows",
    ),
    rule("table.sql-dialect", AllBut("default"), Sql, "Flink reads the query in this dialect"),
    rule("table.exec.legacy-cast-behaviour", Only("enabled"), Sql, "Flink casts by older rules"),
    rule("table.legacy-nested-row-nullability", Only("true"), Sql, "Flink derives different types"),
    rule("table.column-expansion-strategy", All, Sql, "Flink leaves columns out of `*`"),
    rule("table.dynamic-table-options.enabled", Only("false"), Sql, "Flink rejects OPTIONS hints"),
    rule(
        "table.exec.sink.nested-constraint-enforcer",
        AllBut("ignore"),
        Sql,
        "Flink checks the constraints of nested fields",
    ),
    rule(
        "table.exec.sink.keyed-shuffle",
        Only("none"),
        Streaming,
        "Flink can write the changes of a key out of order",
    ),
    rule(
        "table.exec.deduplicate.insert-update-after-sensitive-enabled",
        Only("false"),
        Streaming,
        "Flink sends the first row of a key as an update",
    ),
    rule(
        "table.exec.interval-join.min-cleanup-interval",
        Durations(|interval| !interval.is_zero()),
        Join,
        "Flink keeps rows longer, so late rows can find them",
    ),
    rule("table.exec.sort.default-limit", AllBut("-1"), Batch, "Flink limits each ORDER BY"),
    rule("table.exec.async-lookup.output-mode", AllBut("ordered"), Lookup, UNORDERED_LOOKUPS),
    rule(
        "table.optimizer.delta-join.strategy",
        Only("force"),
        Join,
        "Flink joins by look-ups in both tables, or refuses the job",
    ),
    rule(
        "table.optimizer.multi-join.enabled table.optimizer.join-reorder-enabled \
         table.optimizer.distinct-agg.split.enabled",
        Only("true"),
        ExpiringState,
        OTHER_STATE,
    ),
];

/// The rules for the connector options of tables.
pub static TABLE_OPTIONS: &[OptionRule<TableUsage>] = &[
    // Sources.
    rule("scan.watermark.alignment.max-drift", All, Watermarked, "Flink pauses a fast partition"),
    rule("lookup.cache", Only("full"), LookedUp, "Flink sees changes only after a reload"),
    rule(
        "scan.partition.lower-bound scan.partition.upper-bound debezium.skipped.operations",
        All,
        ReadFromGivenRows,
        FEWER_ROWS,
    ),
    rule("scan.bounded.mode", Only("group-offsets"), ReadFromGivenRows, FEWER_ROWS),
    rule("scan.startup.mode", Only("snapshot specific-offset"), ReadFromGivenRows, FEWER_ROWS),
    rule(
        "scan.read-changelog-as-append-only.enabled",
        Only("true"),
        ReadFromGivenRows,
        "Flink reads each change as an insert",
    ),
    rule("read.start-commit read.end-commit", AllBut("earliest"), ReadFromGivenRows, FEWER_ROWS),
    // Kafka's sinks.
    rule("sink.delivery-guarantee sink.semantic", Only("none"), Written, LOST_ROWS),
    rule("properties.acks", Only("0"), Written, LOST_ROWS),
    rule(
        "sink.partitioner",
        AllBut("default fixed"),
        Updated,
        "Flink can spread the changes of a key over partitions",
    ),
    // Table formats and databases.
    rule("merge-engine table.merge-engine", AllBut("deduplicate"), Updated, MERGED_ROWS),
    rule(
        "sequence.field rowkind.field precombine.field write.precombine.field ordering.fields \
         payload.class write.payload.class sink.properties.merge_condition",
        All,
        Updated,
        MERGED_ROWS,
    ),
    rule("sink.ignore-null-value", Only("true"), Updated, MERGED_ROWS),
    rule("sink.on-conflict.action", AllBut("update"), Updated, MERGED_ROWS),
    rule("write.operation", AllBut("upsert"), Updated, APPENDED_ROWS),
    rule("write.upsert.enabled upsert-enabled", Only("false"), Updated, APPENDED_ROWS),
    rule("ignore-delete sink.ignore-delete ignoreDelete", Only("true"), Updated, KEPT_ROWS),
    rule("sink.enable-delete", Only("false"), Updated, KEPT_ROWS),
    rule("record-level.expire-time", All, Written, "the real table removes old rows"),
];

/// Words in the keys of addresses, credentials, storage and tuning.
const HARMLESS_WORDS: &str = "address catalog cluster conf database db dir driver endpoint \
    fenodes host hostname hosts index masters name plugin port quorum region server servers slot \
    tablename uri uris url version warehouse zookeeper collection identifier group path table \
    auth credentials password secret security ssl token user username \
    bucket compaction compression file rolling commit sync \
    backoff batch buffer bulk chunk connect connection fetch flush heartbeat incremental interval \
    memory parallelism pool retries retry size tasks threads timeout";

/// Whether an option of a table has a rule, or is of a kind that changes no row.
pub(super) fn is_understood(key: &str) -> bool {
    let is_harmless = |word: &str| HARMLESS_WORDS.split(' ').any(|harmless| harmless == word);
    TABLE_OPTIONS.iter().any(|rule| rule.covers(key)) || key.split(['.', '-', '_']).any(is_harmless)
}

const FEWER_ROWS: &str = "Flink reads only a part of the rows";
const LOST_ROWS: &str = "Flink can lose rows in a failure";
const MERGED_ROWS: &str = "the real table need not keep the last row of a key";
const APPENDED_ROWS: &str = "the real table can keep several rows of a key";
const KEPT_ROWS: &str = "the real table keeps deleted rows";

const fn rule<Condition>(
    keys: &'static str,
    values: OptionValues,
    needs: Condition,
    difference: &'static str,
) -> OptionRule<Condition> {
    OptionRule { keys, values, needs, difference }
}

impl<Condition> OptionRule<Condition> {
    pub(super) fn covers(&self, key: &str) -> bool {
        self.keys.split(' ').any(|listed| listed == key)
    }
}

impl OptionValues {
    pub(super) fn contains(&self, value: &str) -> bool {
        let is_in =
            |list: &str| list.split(' ').any(|listed| listed.eq_ignore_ascii_case(value.trim()));
        match self {
            All => !value.is_empty(),
            Only(list) => is_in(list),
            AllBut(list) => !is_in(list),
            Durations(accepts) => parse_duration(value).is_none_or(accepts),
        }
    }
}

impl JobFeature {
    pub(super) fn is_in(self, insert @ Insert { relation, settings, .. }: &Insert) -> bool {
        match self {
            Any | Sql => true,
            Streaming => !settings.is_batch,
            Batch => settings.is_batch,
            EventTime => !settings.is_batch && relation.uses_event_time(),
            Windows => relation.any(&|node| {
                matches!(
                    node.operator,
                    Operator::Step(Step::Windows(..)) | Operator::Sessions { .. }
                )
            }),
            Join => relation.any(&|node| matches!(node.operator, Operator::Join { .. })),
            Lookup => relation.any(&|node| matches!(node.operator, Operator::LookupJoin { .. })),
            ExpiringState => insert.has_ttl(),
        }
    }
}

impl TableUsage {
    pub(super) fn applies_to(self, table_index: usize, job: &Job, rows: RowOrigin) -> bool {
        let table = &job.tables[table_index];
        match self {
            ReadFromGivenRows => rows == RowOrigin::Given && job.is_streamed(table_index),
            Watermarked => table.watermark.is_some(),
            LookedUp => job.looks_up(table_index),
            Written => job.is_written(table_index),
            Updated => {
                job.is_written(table_index) && table.description.accepts != ChangelogMode::Insert
            }
        }
    }
}
