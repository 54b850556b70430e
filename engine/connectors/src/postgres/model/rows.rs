//! The rows of a table, in the order in which they were written, with an index for each unique key.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::value::Value;
use stormglass_sim::sorted::ColdSort;

use super::table::{ColumnStorage, TableSchema};

/// Id of a database transaction. Later transactions have higher numbers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct DatabaseTransaction(pub u64);

/// Id of a row version. An update writes a new version with a higher id than all others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct RowId(pub(super) u64);

/// The values of one row version.
#[derive(Clone, PartialEq, Debug)]
pub struct DatabaseRow {
    /// Values by column. Columns added after the row was written may be missing.
    pub values: Vec<Value>,
    /// Columns whose values are stored out of line (PostgreSQL's TOAST).
    pub toasted: Vec<usize>,
}

/// Row size in bytes above which values are compressed or moved out of line.
const TOAST_THRESHOLD: u64 = 2_032;
/// Size in bytes of a row without its values.
const ROW_HEADER_SIZE: u64 = 24;
const TOAST_POINTER_SIZE: u64 = 18;

impl DatabaseRow {
    /// Creates a row whose `toasted` columns are already out of line. Compresses the largest other
    /// values or moves them out of line until the row is small enough.
    pub(super) fn new(table: &TableSchema, values: Vec<Value>, mut toasted: Vec<usize>) -> Self {
        let size = |(column, value)| {
            if toasted.contains(&column) { TOAST_POINTER_SIZE } else { Value::size(value) }
        };
        let mut sizes: Vec<u64> = values.iter().enumerate().map(size).collect();
        let mut compressed = Vec::new();
        while ROW_HEADER_SIZE + sizes.iter().sum::<u64>() > TOAST_THRESHOLD {
            let can_shrink = |column: &usize| {
                table.columns[*column].storage != ColumnStorage::Inline
                    && sizes[*column] > TOAST_POINTER_SIZE
            };
            let Some(column) =
                (0..sizes.len()).filter(can_shrink).max_by_key(|column| sizes[*column])
            else {
                break;
            };
            if table.columns[column].storage == ColumnStorage::Compressed
                && !compressed.contains(&column)
            {
                compressed.push(column);
                sizes[column] = compressed_size(&values[column]);
            } else {
                toasted.push(column);
                sizes[column] = TOAST_POINTER_SIZE;
            }
        }
        toasted.cold_sort();
        DatabaseRow { values, toasted }
    }
}

/// Estimates the compressed size of a value. Only a value that repeats a short pattern shrinks.
fn compressed_size(value: &Value) -> u64 {
    let bytes = match value {
        Value::Str(text) => text.as_bytes(),
        Value::Bytes(bytes) => bytes,
        _ => return value.size(),
    };
    let repeats = |period: &usize| bytes.iter().zip(&bytes[*period..]).all(|(a, b)| a == b);
    // A repetition of up to 273 bytes takes 3 bytes, which is about one in 90.
    let period = (1..=bytes.len().min(64)).find(repeats);
    period.map_or(value.size(), |period| (period + bytes.len() / 90) as u64)
}

/// A row version with the open transactions that wrote or deleted it.
#[derive(Clone, Debug)]
pub(super) struct StoredVersion {
    pub(super) row: Arc<DatabaseRow>,
    /// Open transaction that wrote the version; `None` once it has committed.
    pub(super) written_by: Option<DatabaseTransaction>,
    /// Open transaction that deleted or replaced the version.
    pub(super) deleted_by: Option<DatabaseTransaction>,
}

impl StoredVersion {
    pub(super) fn is_visible_to(&self, transaction: DatabaseTransaction) -> bool {
        self.written_by.is_none_or(|writer| writer == transaction)
            && self.deleted_by != Some(transaction)
    }
}

/// Row versions by the values of a unique key.
type Index = BTreeMap<Vec<Value>, Vec<RowId>>;

/// The rows of a table.
#[derive(Clone, Debug, Default)]
pub(super) struct Heap {
    versions: BTreeMap<RowId, StoredVersion>,
    /// Columns and index of each unique key.
    indexes: Vec<(Vec<usize>, Index)>,
}

/// Extracts the values of a key. Returns `None` if one is null (such rows never conflict), or if
/// the key was dropped and has no columns.
pub(super) fn key_of(columns: &[usize], values: &[Value]) -> Option<Vec<Value>> {
    if columns.is_empty() {
        return None;
    }
    let value =
        |column: &usize| values.get(*column).filter(|value| **value != Value::Null).cloned();
    columns.iter().map(value).collect()
}

impl Heap {
    /// Rebuilds the indexes if the unique keys have changed.
    pub(super) fn set_unique_keys(&mut self, keys: &[Vec<usize>]) {
        if self.indexes.iter().map(|(columns, _)| columns).eq(keys) {
            return;
        }
        self.indexes = keys.iter().map(|key| (key.clone(), BTreeMap::new())).collect();
        for (id, version) in core::mem::take(&mut self.versions) {
            self.write(id, version);
        }
    }

    /// All versions, in the order in which they were written.
    pub(super) fn versions(&self) -> impl Iterator<Item = (RowId, &StoredVersion)> {
        self.versions.iter().map(|(id, version)| (*id, version))
    }

    pub(super) fn get(&self, id: RowId) -> Option<&StoredVersion> {
        self.versions.get(&id)
    }

    pub(super) fn get_mut(&mut self, id: RowId) -> Option<&mut StoredVersion> {
        self.versions.get_mut(&id)
    }

    /// Returns the versions that match the row `values` in unique key number `key`.
    pub(super) fn lookup(&self, key: usize, values: &[Value]) -> &[RowId] {
        let Some((columns, index)) = self.indexes.get(key) else { return &[] };
        let ids = key_of(columns, values).and_then(|values| index.get(&values));
        ids.map_or(&[], Vec::as_slice)
    }

    /// Asserts that each index lists exactly the versions, and one committed row per key at most.
    pub(super) fn assert_indexed(&self) {
        for (columns, index) in &self.indexes {
            let mut expected = Index::new();
            for (id, version) in &self.versions {
                let Some(key) = key_of(columns, &version.row.values) else { continue };
                expected.entry(key).or_default().push(*id);
            }
            assert!(*index == expected, "an index lists the versions of its table");
            for ids in index.values() {
                let committed = ids.iter().filter(|id| self.versions[*id].written_by.is_none());
                assert!(committed.count() <= 1, "a unique key has one committed row");
            }
        }
    }

    pub(super) fn write(&mut self, id: RowId, version: StoredVersion) {
        for (columns, index) in &mut self.indexes {
            if let Some(key) = key_of(columns, &version.row.values) {
                index.entry(key).or_default().push(id);
            }
        }
        self.versions.insert(id, version);
    }

    pub(super) fn remove(&mut self, id: RowId) {
        let Some(version) = self.versions.remove(&id) else { return };
        for (columns, index) in &mut self.indexes {
            let Some(key) = key_of(columns, &version.row.values) else { continue };
            if let Some(ids) = index.get_mut(&key) {
                ids.retain(|other| *other != id);
                if ids.is_empty() {
                    index.remove(&key);
                }
            }
        }
    }
}
