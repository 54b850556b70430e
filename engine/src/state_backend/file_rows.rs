//! Lookup of single rows by key in a checkpoint file.

use alloc::collections::BTreeMap;

use stormglass_api::state_table::delta::for_each_row;
use stormglass_api::state_table::rows::GroupedKey;
use stormglass_cluster::model::snapshot::Snapshot;
use stormglass_sim::payload::Payload;

/// Encoded rows of a checkpoint file. `None` is a tombstone for a row of an earlier file.
#[derive(Clone, Debug, Default)]
pub struct FileRows(BTreeMap<GroupedKey, Option<Payload>>);

impl FileRows {
    /// Parses a file. Returns `None` if it is not a snapshot.
    pub fn parse(file: &Payload) -> Option<Self> {
        let snapshot = Snapshot::decode(file)?;
        let changed = snapshot.increment.as_ref().map_or(&[][..], |increment| &increment.changed);
        let mut rows = BTreeMap::new();
        for group in snapshot.groups.iter().chain(changed) {
            // Divide the group's logical size evenly among its rows.
            let weight = group.data.size() / u64::from(group.keys.max(1));
            for_each_row(&group.data, |key, row| {
                let row = row.map(|row| Payload::with_size(row, weight));
                rows.insert((group.group, key), row);
            })?;
        }
        Some(FileRows(rows))
    }

    /// Looks up a key. Returns `None` if the file does not contain it, and `Some(None)` for a
    /// tombstone.
    pub fn find(&self, key: &GroupedKey) -> Option<Option<&Payload>> {
        self.0.get(key).map(Option::as_ref)
    }
}

#[cfg(test)]
mod tests;
