//! The changelog of a task's state: what changed with each of its transactions, compacted.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::snapshot::Snapshot;

/// It is compacted after so many changes, once they are four times as long as what they change.
const COMPACTED_AFTER: usize = 64;

/// A state, and what changed since.
#[derive(Clone, Debug)]
pub(crate) struct Changelog {
    /// The whole state, and then increments in order.
    parts: Vec<Snapshot>,
    /// Bytes of the whole state, and of the increments.
    whole: u64,
    changes: u64,
    /// What a key weighs in the whole state, if not its bytes.
    pub(crate) key_weight: Option<u64>,
}

impl Default for Changelog {
    fn default() -> Self {
        Changelog::of(Snapshot::default(), None)
    }
}

impl Changelog {
    /// One that begins with this state.
    pub(crate) fn of(state: Snapshot, key_weight: Option<u64>) -> Self {
        let whole = bytes(&state);
        Changelog { parts: alloc::vec![state], whole, changes: 0, key_weight }
    }

    /// Adds an increment, and says what a key weighs in the whole state.
    pub(crate) fn add(&mut self, changes: &Snapshot, key_weight: Option<u64>) {
        self.key_weight = key_weight.or(self.key_weight);
        self.changes += changes.changed_size();
        self.parts.push(changes.clone());
        if self.parts.len() > COMPACTED_AFTER && self.changes > 4 * self.whole {
            self.compact();
        }
    }

    /// The state after the last change.
    pub(crate) fn compacted(&mut self) -> &Snapshot {
        if self.parts.len() > 1 {
            self.compact();
        }
        &self.parts[0]
    }

    fn compact(&mut self) {
        let parts = core::mem::take(&mut self.parts);
        let mut state = Snapshot::over(parts).expect("the increments of one task fit");
        if let Some(weight) = self.key_weight {
            for group in Arc::make_mut(&mut state.groups) {
                group.data = group.data.clone().weighed(weight * u64::from(group.keys));
            }
        }
        (self.whole, self.changes) = (bytes(&state), 0);
        self.parts.push(state);
    }
}

/// The bytes of a whole state, whatever it weighs.
fn bytes(state: &Snapshot) -> u64 {
    state.groups.iter().map(|group| group.data.bytes().len() as u64).sum()
}
