//! LRU model of the row cache in front of a local log, which determines the cost of cache misses.
//!
//! All rows really stay on the heap. Only the disk time of a miss is simulated, so the position of
//! a row in the file does not matter.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use stormglass_api::state_table::KeyedState;
use stormglass_api::state_table::rows::GroupedKey;

/// Keys whose rows count as cached.
#[derive(Clone, Debug, Default)]
pub(super) struct RowCache {
    capacity: usize,
    /// Time of each key's last use. `keys_by_use` is the inverse.
    last_use: BTreeMap<GroupedKey, u64>,
    keys_by_use: BTreeMap<u64, GroupedKey>,
    use_count: u64,
}

impl RowCache {
    pub(super) fn new(capacity: u32) -> Self {
        RowCache { capacity: capacity as usize, ..RowCache::default() }
    }

    /// Marks keys as used, and returns the sizes of the rows that miss the cache.
    pub(super) fn touch(&mut self, keys: Vec<GroupedKey>, state: &KeyedState) -> Vec<u64> {
        let mut misses = Vec::new();
        for key in keys {
            self.use_count += 1;
            match self.last_use.insert(key.clone(), self.use_count) {
                Some(before) => drop(self.keys_by_use.remove(&before)),
                None => misses.extend(state.row(&key.1).map(|row| state.weight(row))),
            }
            self.keys_by_use.insert(self.use_count, key);
            if self.keys_by_use.len() > self.capacity
                && let Some((_, oldest)) = self.keys_by_use.pop_first()
            {
                self.last_use.remove(&oldest);
            }
        }
        assert_eq!(
            self.last_use.len(),
            self.keys_by_use.len(),
            "the cache's two maps are inverses"
        );
        assert!(self.last_use.len() <= self.capacity, "the cache keeps to its capacity");
        misses
    }
}
