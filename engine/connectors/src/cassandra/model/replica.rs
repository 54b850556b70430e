//! One replica of a table.
//!
//! This models Cassandra's storage without I/O: partitions of rows, in which the write with the
//! latest timestamp wins and deletions leave tombstones.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::{Bound, RangeBounds};

use stormglass_api::codec::{Decode, Encode, Reader, Sink};
use stormglass_api::planted::PlantedBug;
use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::SortedMap;

use super::cell::{NEVER, StoredCell};
use super::change::{TableChange, TableColumn};
pub use super::row::LiveRow;
use super::row::{ReplicaRules, StoredRow};
use crate::cassandra::bugs;

/// The live data of a partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LivePartition<R> {
    /// The static columns, if they have any values.
    pub static_row: Option<LiveRow>,
    /// The rows, ascending.
    pub rows: BTreeMap<R, LiveRow>,
}

type RowRange<R> = (Bound<R>, Bound<R>);

/// A partition, including its tombstones.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
struct StoredPartition<R: Ord> {
    /// Timestamp of the partition tombstone; `NEVER` if there is none.
    deleted_until: i64,
    /// Deleted ranges of rows, each with the timestamp of its deletion.
    range_tombstones: Vec<(RowRange<R>, i64)>,
    static_row: StoredRow,
    rows: SortedMap<R, StoredRow>,
}

/// A partition with its cached encoding, because a node rewrites and compares all partitions
/// whenever one changes.
#[derive(Clone, Debug)]
struct EncodedPartition<R: Ord> {
    stored: StoredPartition<R>,
    encoding: Payload,
}

impl<R: Encode + Ord> EncodedPartition<R> {
    fn new(stored: StoredPartition<R>) -> Self {
        let mut bytes = Vec::with_capacity(256);
        stored.put(&mut bytes);
        EncodedPartition { stored, encoding: Payload::new(bytes) }
    }
}

impl<R: Ord> PartialEq for EncodedPartition<R> {
    fn eq(&self, other: &Self) -> bool {
        self.encoding == other.encoding
    }
}
impl<R: Ord> Eq for EncodedPartition<R> {}

impl<R: Ord> Encode for EncodedPartition<R> {
    fn put(&self, to: &mut impl Sink) {
        to.bulk(|| self.encoding.fingerprint(), |out| out.extend_from_slice(self.encoding.bytes()));
    }
}
impl<R: Encode + Decode + Ord> Decode for EncodedPartition<R> {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        Decode::take(reader).map(EncodedPartition::new)
    }
}

/// A replica of a table, or a part of one in a message. `P` is the key of a partition, `R` that of
/// a row in it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TableReplica<P, R: Ord> {
    /// Shared between copies until they are changed.
    partitions: BTreeMap<P, Arc<EncodedPartition<R>>>,
    /// Dropped columns, each with the timestamp of the drop.
    dropped_columns: SortedMap<TableColumn, i64>,
    rules: ReplicaRules,
}

impl<P, R: Ord> Default for TableReplica<P, R> {
    fn default() -> Self {
        let rules = ReplicaRules::default();
        TableReplica { partitions: BTreeMap::new(), dropped_columns: SortedMap::new(), rules }
    }
}

impl<P: Encode + Ord, R: Encode + Ord> Encode for TableReplica<P, R> {
    fn put(&self, to: &mut impl Sink) {
        self.partitions.put(to);
        self.dropped_columns.put(to);
    }
}

impl<P: Decode + Ord, R: Encode + Decode + Ord> Decode for TableReplica<P, R> {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        let (partitions, dropped_columns) = Decode::take(reader)?;
        Some(TableReplica { partitions, dropped_columns, rules: ReplicaRules::default() })
    }
}

impl<P: Ord + Clone, R: Encode + Ord + Clone> TableReplica<P, R> {
    /// Creates an empty table. With a counter cache, which is the default, an increment after the
    /// deletion of the counter's row continues from the old value.
    pub fn new(has_counter_cache: bool) -> Self {
        let mut replica = TableReplica::default();
        replica.rules.lacks_counter_cache = !has_counter_cache;
        replica
    }

    #[doc(hidden)]
    pub fn plant_bugs(&mut self, is_on: impl FnOnce(PlantedBug) -> bool) {
        self.rules.last_to_arrive_wins = is_on(bugs::LAST_TO_ARRIVE_WINS);
    }

    /// Changes a partition. The order of changes does not matter, except for counters.
    pub fn apply(&mut self, partition: &P, changes: impl IntoIterator<Item = TableChange<R>>) {
        let empty_partition = || StoredPartition {
            deleted_until: NEVER,
            range_tombstones: Vec::new(),
            static_row: StoredRow::default(),
            rows: SortedMap::new(),
        };
        let mut stored = self
            .partitions
            .remove(partition)
            .map_or_else(empty_partition, |partition| Arc::unwrap_or_clone(partition).stored);
        changes.into_iter().for_each(|change| stored.apply(change, self.rules));
        self.partitions.insert(partition.clone(), EncodedPartition::new(stored).into());
    }

    /// Applies changes if `condition` holds for the partition's live data (a lightweight
    /// transaction). All changes have one timestamp, and the deletion of a row does not cover the
    /// values written with it.
    ///
    /// Returns whether the condition held. Data with a later timestamp may still hide the changes.
    pub fn apply_if(
        &mut self,
        partition: &P,
        now: i64,
        condition: impl FnOnce(&LivePartition<R>) -> bool,
        changes: impl IntoIterator<Item = TableChange<R>>,
    ) -> bool {
        let holds = condition(&self.read(partition, now));
        if holds {
            self.apply(partition, changes.into_iter().map(TableChange::into_conditional));
        }
        holds
    }

    /// Deletes all data. This is the only operation that reliably resets counters.
    pub fn truncate(&mut self) {
        self.partitions.clear();
    }

    /// Drops a column. Writes up to `timestamp` are hidden, even if they arrive later or a new
    /// column reuses the number.
    pub fn drop_column(&mut self, column: TableColumn, timestamp: i64) {
        self.dropped_columns.insert(column, timestamp);
    }

    /// Merges the partitions of another replica into this one. Returns whether any changed.
    pub fn merge(&mut self, other: &Self) -> bool {
        let mut has_changed = false;
        for (key, remote) in &other.partitions {
            let local = self.partitions.get(key);
            let merged = match local {
                Some(local) if local == remote => continue,
                Some(local) => match local.stored.merged_with(&remote.stored, self.rules) {
                    merged if merged == local.stored => continue,
                    merged if merged == remote.stored => Arc::clone(remote),
                    merged => EncodedPartition::new(merged).into(),
                },
                None => Arc::clone(remote),
            };
            has_changed = true;
            self.partitions.insert(key.clone(), merged);
        }
        has_changed
    }

    /// Returns a replica with only this partition, including its tombstones.
    #[must_use]
    pub fn select(&self, partition: &P) -> Self {
        let stored = self.partitions.get(partition);
        let partitions =
            stored.map(|state| (partition.clone(), Arc::clone(state))).into_iter().collect();
        TableReplica { partitions, ..TableReplica::default() }
    }

    /// All partitions that were ever written, ascending.
    pub fn partitions(&self) -> impl ExactSizeIterator<Item = &P> {
        self.partitions.keys()
    }

    /// Returns the last write of a column with a single value, even if it is not live.
    pub fn cell(&self, partition: &P, row: &R, column: TableColumn) -> Option<&StoredCell> {
        self.partitions.get(partition)?.stored.rows.get(row)?.cell(column)
    }

    /// Returns the live data of a partition at second `now`.
    pub fn read(&self, partition: &P, now: i64) -> LivePartition<R> {
        let Some(stored) = self.partitions.get(partition).map(|partition| &partition.stored) else {
            return LivePartition { static_row: None, rows: BTreeMap::new() };
        };
        let live = |(key, row): (&R, &StoredRow)| {
            let row = row.read(stored.covering_deletion(key), now, &self.dropped_columns)?;
            Some((key.clone(), row))
        };
        LivePartition {
            static_row: stored.static_row.read(stored.deleted_until, now, &self.dropped_columns),
            rows: stored.rows.iter().filter_map(live).collect(),
        }
    }
}

impl<R: Ord + Clone> StoredPartition<R> {
    /// Returns the latest timestamp of the partition and range tombstones that cover a row.
    fn covering_deletion(&self, row: &R) -> i64 {
        let ranges = self.range_tombstones.iter().filter(|(range, _)| range.contains(row));
        ranges.map(|(_, timestamp)| *timestamp).fold(self.deleted_until, i64::max)
    }

    /// Returns the union of two versions of a partition, including their tombstones.
    fn merged_with(&self, other: &Self, rules: ReplicaRules) -> Self {
        let mut merged = self.clone();
        merged.deleted_until = self.deleted_until.max(other.deleted_until);
        let ranges = other
            .range_tombstones
            .iter()
            .filter(|tombstone| !self.range_tombstones.contains(tombstone));
        merged.range_tombstones.extend(ranges.cloned());
        merged.static_row.merge(&other.static_row, rules);
        for (key, row) in other.rows.iter() {
            merged.row(Some(key.clone())).merge(row, rules);
        }
        merged
    }

    /// Returns the row with this key, which is created if necessary, or the static columns for
    /// `None`.
    fn row(&mut self, row: Option<R>) -> &mut StoredRow {
        match row {
            Some(row) => self.rows.entry(row).or_default(),
            None => &mut self.static_row,
        }
    }

    fn apply(&mut self, change: TableChange<R>, rules: ReplicaRules) {
        match change {
            TableChange::Insert { row, written } => self.row(Some(row)).insert(written),
            TableChange::Set { row, column, path, value, written } => {
                self.row(row).set(column, path.into(), StoredCell { written, value }, rules);
            }
            TableChange::Add { row, column, shard, number, timestamp } => {
                let deleted =
                    row.as_ref().map_or(self.deleted_until, |row| self.covering_deletion(row));
                self.row(row).add(column, shard, number, timestamp, deleted, rules);
            }
            TableChange::DeleteColumn { row, column, timestamp } => {
                self.row(row).delete_column(column, timestamp);
            }
            TableChange::DeleteRows {
                from: Bound::Included(row),
                to: Bound::Included(to),
                timestamp,
            } if row == to => {
                let row = self.row(Some(row));
                row.deleted_until = row.deleted_until.max(timestamp);
            }
            TableChange::DeleteRows { from, to, timestamp } => {
                self.range_tombstones.push(((from, to), timestamp));
            }
            TableChange::DeletePartition { timestamp } => {
                self.deleted_until = self.deleted_until.max(timestamp);
            }
        }
    }
}
