//! Stores the specification of each key as it was at each snapshot of its task's state.
//!
//! A version is found by the fingerprint of the operator's state, so the audit follows any recovery
//! mechanism, state backend and rescaling without knowing about them. Other checkers verify that
//! the restored state is the right one.
//!
//! A `Specification` is the audit's model of one key of an operator. When the operator's state is
//! restored, the model must go back to the matching version.

use std::sync::Arc;

use hashbrown::HashTable;
use hashbrown::hash_table::Entry;

use crate::specification::Specification;

/// The fingerprints of a key and of its state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct StateId {
    pub(super) key: u64,
    pub(super) state: u64,
}

impl StateId {
    fn hash(self) -> u64 {
        self.key.rotate_left(21) ^ self.state
    }
}

/// One snapshot of a key's state. A key can save the same state again later.
#[derive(Clone, Copy, Debug)]
pub(super) struct VersionId {
    state: StateId,
    serial: u64,
}

#[derive(Clone, Debug)]
struct Version {
    state: StateId,
    serial: u64,
    specification: Arc<dyn Specification>,
}

/// The saved versions of the keys of one operator.
#[derive(Clone, Debug, Default)]
pub(super) struct Versions {
    by_state: HashTable<Version>,
    last_serial: u64,
    /// The versions up to this serial are never forgotten.
    last_pinned: u64,
}

impl Versions {
    /// Stores a copy of the specification `key` for a state. It replaces an earlier version of that
    /// state, and inherits its serial if that is pinned.
    pub(super) fn save(&mut self, state: StateId, key: &dyn Specification) -> VersionId {
        self.last_serial += 1;
        let has_state = |version: &Version| version.state == state;
        let entry = self.by_state.entry(state.hash(), has_state, |version| version.state.hash());
        let serial = match &entry {
            Entry::Occupied(earlier) if earlier.get().serial <= self.last_pinned => {
                earlier.get().serial
            }
            _ => self.last_serial,
        };
        entry.insert(Version { state, serial, specification: key.clone_box().into() });
        VersionId { state, serial }
    }

    pub(super) fn restore(&self, state: StateId) -> Option<Box<dyn Specification>> {
        let version = self.by_state.find(state.hash(), |version| version.state == state)?;
        Some((*version.specification).clone_box())
    }

    /// Keeps all present versions for the rest of the run.
    pub(super) fn pin_all(&mut self) {
        self.last_pinned = self.last_serial;
    }

    /// Forgets each version, unless it is pinned or its state has been saved again.
    pub(super) fn forget(&mut self, versions: &[VersionId]) {
        for &VersionId { state, serial } in versions {
            if serial > self.last_pinned
                && let Ok(entry) =
                    self.by_state.find_entry(state.hash(), |version| version.serial == serial)
            {
                entry.remove();
            }
        }
    }

    /// Adds the versions of another job, as far as the `initial` specification can continue them.
    pub(super) fn adopt(&mut self, old: &Versions, initial: &dyn Specification) {
        for version in &old.by_state {
            let mut key = initial.clone_box();
            if key.adopt(&*version.specification) {
                self.save(version.state, &*key);
            }
        }
    }
}
