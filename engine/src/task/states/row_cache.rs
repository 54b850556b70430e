//! With a log on the machine's disk and a limit on the rows in memory: what the others cost.
//!
//! The heap has all rows, for the simulator has memory enough. So only the time counts that the
//! disk takes to read one, and where in the file it lies is of no matter.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::state::KeyedState;
use crate::state::rows::KeyName;

/// The keys whose rows are in memory.
#[derive(Clone, Debug)]
pub(super) struct Recent {
    most: usize,
    /// By key, its last use; and the other way round.
    uses: BTreeMap<KeyName, u64>,
    keys: BTreeMap<u64, KeyName>,
    used: u64,
}

impl Recent {
    pub(super) fn new(most: u32) -> Self {
        let (uses, keys) = (BTreeMap::new(), BTreeMap::new());
        Recent { most: most as usize, uses, keys, used: 0 }
    }

    /// Tuples of these keys are executed next: the sizes of the rows that have to be read for them.
    pub(super) fn read(&mut self, names: Vec<KeyName>, state: &KeyedState) -> Vec<u64> {
        let mut read = Vec::new();
        for name in names {
            self.used += 1;
            match self.uses.insert(name.clone(), self.used) {
                Some(before) => drop(self.keys.remove(&before)),
                None => read.extend(state.row(&name.1).map(|row| state.weight(row))),
            }
            self.keys.insert(self.used, name);
            if self.keys.len() > self.most
                && let Some((_, oldest)) = self.keys.pop_first()
            {
                self.uses.remove(&oldest);
            }
        }
        read
    }
}
