//! The rows of a table, in the order in which they were written, with an index for each unique key.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::table::{ColumnStorage, TableSchema};
use crate::api::value::Value;

/// A transaction of a database. Later ones have higher numbers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct DatabaseTransaction(pub u64);

/// A version of a row. An update writes a new one, behind all others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct RowId(pub(super) u64);

/// The values of a row.
#[derive(Clone, PartialEq, Debug)]
pub struct DatabaseRow {
    /// By column. Columns that are newer than the row may be missing.
    pub values: Vec<Value>,
    /// Columns whose values are too large to be in the row.
    pub outside: Vec<usize>,
}

/// A row that is larger than this many bytes has values outside.
const LARGE_ROW: u64 = 2_032;
/// Size of a row without its values, and of what refers to a value outside.
const HEADER: u64 = 24;
const POINTER: u64 = 18;

impl DatabaseRow {
    /// A row with these values, of which some are outside already. The largest others go there,
    /// too, until the rest is small enough.
    pub(super) fn new(table: &TableSchema, values: Vec<Value>, mut outside: Vec<usize>) -> Self {
        let size = |(at, value)| if outside.contains(&at) { POINTER } else { Value::size(value) };
        let mut sizes: Vec<u64> = values.iter().enumerate().map(size).collect();
        let mut compressed = Vec::new();
        while HEADER + sizes.iter().sum::<u64>() > LARGE_ROW {
            let may_go = |at: &usize| {
                table.columns[*at].storage != ColumnStorage::Inline && sizes[*at] > POINTER
            };
            let Some(at) = (0..sizes.len()).filter(may_go).max_by_key(|at| sizes[*at]) else {
                break;
            };
            if table.columns[at].storage == ColumnStorage::Compressed && !compressed.contains(&at) {
                compressed.push(at);
                sizes[at] = compressed_size(&values[at]);
            } else {
                outside.push(at);
                sizes[at] = POINTER;
            }
        }
        outside.sort_unstable();
        DatabaseRow { values, outside }
    }
}

/// The size of a value after compression, which only helps where a short piece repeats.
fn compressed_size(value: &Value) -> u64 {
    let bytes = match value {
        Value::Str(text) => text.as_bytes(),
        Value::Bytes(bytes) => bytes,
        _ => return value.size(),
    };
    let repeats = |period: &usize| bytes.iter().zip(&bytes[*period..]).all(|(a, b)| a == b);
    // A repetition of up to 273 bytes takes 3 bytes.
    let period = (1..=bytes.len().min(64)).find(repeats);
    period.map_or(value.size(), |period| (period + bytes.len() / 90) as u64)
}

/// A version of a row, and who has written it.
#[derive(Clone, Debug)]
pub(super) struct StoredVersion {
    pub(super) row: Arc<DatabaseRow>,
    /// The open transaction that wrote it; none if that is committed.
    pub(super) written_by: Option<DatabaseTransaction>,
    /// The open transaction that deleted or replaced it.
    pub(super) deleted_by: Option<DatabaseTransaction>,
}

impl StoredVersion {
    /// Whether a transaction sees it.
    pub(super) fn is_visible(&self, to: DatabaseTransaction) -> bool {
        self.written_by.is_none_or(|by| by == to) && self.deleted_by != Some(to)
    }
}

/// The versions with the same values of a key.
type Index = BTreeMap<Vec<Value>, Vec<RowId>>;

/// The rows of a table.
#[derive(Clone, Debug, Default)]
pub(super) struct Heap {
    versions: BTreeMap<RowId, StoredVersion>,
    /// For each unique key, its columns and the versions with the same values.
    indexes: Vec<(Vec<usize>, Index)>,
}

/// The values of a key. None if one is null (such rows are never equal), or the key was dropped and
/// has no columns.
pub(super) fn key_of(columns: &[usize], values: &[Value]) -> Option<Vec<Value>> {
    if columns.is_empty() {
        return None;
    }
    let value = |at: &usize| values.get(*at).filter(|value| **value != Value::Null).cloned();
    columns.iter().map(value).collect()
}

impl Heap {
    /// Has an index for each of these keys.
    pub(super) fn index(&mut self, keys: &[Vec<usize>]) {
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

    /// The versions that have the values of a row in one of the unique keys.
    pub(super) fn same(&self, key: usize, values: &[Value]) -> &[RowId] {
        let Some((columns, index)) = self.indexes.get(key) else { return &[] };
        let found = key_of(columns, values).and_then(|values| index.get(&values));
        found.map_or(&[], Vec::as_slice)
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
            if let Some(same) = index.get_mut(&key) {
                same.retain(|other| *other != id);
                if same.is_empty() {
                    index.remove(&key);
                }
            }
        }
    }
}
