//! The table schema that simulated Cassandra clusters use: each partition has one row with one
//! column.

use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode, Reader, Sink};
use stormglass_api::ids::ComponentId;
use stormglass_sim::hash::fingerprint;

use super::cell::StoredCell;
use super::change::{TableChange, TableColumn};
use super::replica::{LivePartition, TableReplica};

/// Identifies a row across all tables of a cluster.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Encode, Decode)]
pub struct RowKey {
    /// Sink that writes the row.
    pub table: ComponentId,
    /// Fingerprint of the row's key.
    pub key: u64,
}

/// Key of anything that a node stores: a row, or internal data about one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct StorageKey {
    /// Which data about the row is stored.
    pub kind: StorageKind,
    /// The row that the data belongs to.
    pub row: RowKey,
}

/// Kind of data that a node stores under a key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum StorageKind {
    /// A row that clients see.
    Row,
    /// A counter, stored as one shard per node.
    Counter,
    /// The highest Paxos ballot that the node has promised for the row.
    Promise,
    /// The last Paxos value that the node has accepted for the row, and its ballot.
    Vote,
}

/// Number of bits for the table id in an encoded key. The kind takes the remaining bits of the two
/// bytes.
const TABLE_BITS: u32 = 13;

impl Encode for StorageKey {
    fn put(&self, to: &mut impl Sink) {
        ((self.kind as u16) << TABLE_BITS | self.row.table.0, self.row.key).put(to);
    }
}

impl Decode for StorageKey {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        use StorageKind::{Counter, Promise, Row, Vote};
        let (packed, key) = <(u16, u64)>::take(reader)?;
        let kind = *[Row, Counter, Promise, Vote].get(usize::from(packed >> TABLE_BITS))?;
        let table = ComponentId(packed % (1 << TABLE_BITS));
        Some(StorageKey { kind, row: RowKey { table, key } })
    }
}

impl From<RowKey> for StorageKey {
    fn from(row: RowKey) -> Self {
        StorageKey { kind: StorageKind::Row, row }
    }
}

impl RowKey {
    pub(crate) const fn counter(self) -> StorageKey {
        StorageKey { kind: StorageKind::Counter, row: self }
    }
    pub(crate) const fn promise(self) -> StorageKey {
        StorageKey { kind: StorageKind::Promise, row: self }
    }
    pub(crate) const fn vote(self) -> StorageKey {
        StorageKey { kind: StorageKind::Vote, row: self }
    }
}

/// Clustering key of the only row of a partition.
const ROW: u16 = 0;
const VALUE: TableColumn = TableColumn(0);

/// Replica of all tables of a node, or a part of it.
pub type LatestRows = TableReplica<StorageKey, u16>;

/// Returns the change that writes a cell to the only row and column of a partition.
fn set(StoredCell { written, value }: StoredCell) -> [TableChange<u16>; 1] {
    [TableChange::Set { row: Some(ROW), column: VALUE, path: Vec::new(), value, written }]
}

fn live_value(partition: &LivePartition<u16>) -> Option<&[u8]> {
    partition.rows.get(&ROW)?.cells.values().next()?.value.as_deref()
}

impl LatestRows {
    /// Writes or deletes a row, unless it has a later write.
    pub fn write(&mut self, key: impl Into<StorageKey>, cell: StoredCell) {
        self.apply(&key.into(), set(cell));
    }

    /// Writes a row that never expires, if it has the expected value.
    pub(crate) fn write_if(&mut self, row: RowKey, expected: Option<&[u8]>, cell: StoredCell) {
        self.apply_if(&row.into(), 0, |live| live_value(live) == expected, set(cell));
    }

    /// Adds to a node's shard of a counter.
    pub(crate) fn add(&mut self, counter: RowKey, shard: u16, number: i64) {
        let add = TableChange::Add { row: Some(ROW), column: VALUE, shard, number, timestamp: 0 };
        self.apply(&counter.counter(), [add]);
    }

    /// The last write of a row.
    pub fn get(&self, key: impl Into<StorageKey>) -> Option<&StoredCell> {
        self.cell(&key.into(), &ROW, VALUE)
    }

    /// Returns the value of a row, unless it is deleted or has expired at second `now`.
    pub(crate) fn value(&self, key: impl Into<StorageKey>, now: i64) -> Option<Vec<u8>> {
        live_value(&self.read(&key.into(), now)).map(<[u8]>::to_vec)
    }

    /// Returns the value of a counter; 0 if it does not exist.
    pub(crate) fn sum(&self, counter: RowKey) -> i64 {
        let bytes = self.value(counter.counter(), 0).and_then(|bytes| bytes.try_into().ok());
        bytes.map_or(0, i64::from_be_bytes)
    }

    /// Returns the Paxos state of a row: the promised ballot and the accepted value.
    pub(crate) fn ballots(&self, row: &RowKey) -> LatestRows {
        let mut ballots = self.select(&row.promise());
        ballots.merge(&self.select(&row.vote()));
        ballots
    }

    /// Returns the last write of each row except counters, in key order.
    pub fn iter(&self) -> impl Iterator<Item = (&StorageKey, &StoredCell)> {
        self.partitions().filter_map(|key| Some((key, self.get(*key)?)))
    }

    /// Whether nothing was ever written, not even a tombstone.
    pub fn is_empty(&self) -> bool {
        self.partitions().next().is_none()
    }

    /// Returns the simulated size in bytes: the values plus a fixed overhead per row.
    pub fn size(&self) -> u64 {
        let values = self.iter().filter_map(|(_, cell)| cell.value.as_deref());
        const OVERHEAD_PER_ROW: usize = 27;
        (OVERHEAD_PER_ROW * self.partitions().len() + values.map(<[u8]>::len).sum::<usize>()) as u64
    }

    pub(crate) fn fingerprint(&self) -> u64 {
        fingerprint(&self.encode())
    }

    /// Writes all rows again with this timestamp.
    pub(crate) fn restamp(&mut self, timestamp: i64) {
        for (key, cell) in self.clone().iter() {
            let mut cell = cell.clone();
            cell.written.timestamp = timestamp;
            self.write(*key, cell);
        }
    }
}
