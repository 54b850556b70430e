//! The specification of each key as it was whenever its task saved the state.
//!
//! A version is found by the fingerprint of the operator's state. So the audit follows any recovery
//! mechanism, backend and rescaling without knowing them. Other checkers verify that the restored
//! state is the right one.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::specification::Specification;

/// The fingerprints of a key and of its state.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct StateId {
    pub(super) key: u64,
    pub(super) state: u64,
}

/// One saving of a state. A key can save the same state again later.
#[derive(Clone, Copy, Debug)]
pub(super) struct VersionId {
    state: StateId,
    serial: u64,
}

#[derive(Clone, Debug)]
struct Version {
    serial: u64,
    specification: Arc<dyn Specification>,
}

/// The saved versions of the keys of one operator.
#[derive(Clone, Debug, Default)]
pub(super) struct Versions {
    by_state: BTreeMap<StateId, Version>,
    last_serial: u64,
    /// The versions up to this serial are never forgotten.
    last_pinned: u64,
}

impl Versions {
    pub(super) fn save(&mut self, state: StateId, key: &dyn Specification) -> VersionId {
        self.last_serial += 1;
        let earlier = self.by_state.get(&state).map(|version| version.serial);
        let serial = earlier.filter(|serial| self.is_pinned(*serial)).unwrap_or(self.last_serial);
        self.by_state.insert(state, Version { serial, specification: key.clone_box().into() });
        VersionId { state, serial }
    }

    pub(super) fn restore(&self, state: StateId) -> Option<Box<dyn Specification>> {
        Some((*self.by_state.get(&state)?.specification).clone_box())
    }

    /// Keeps all present versions for the rest of the run.
    pub(super) fn pin_all(&mut self) {
        self.last_pinned = self.last_serial;
    }

    fn is_pinned(&self, serial: u64) -> bool {
        serial <= self.last_pinned
    }

    /// Forgets a version, unless it is pinned or its state has been saved again.
    pub(super) fn forget(&mut self, VersionId { state, serial }: VersionId) {
        let is_latest = self.by_state.get(&state).is_some_and(|version| version.serial == serial);
        if is_latest && !self.is_pinned(serial) {
            self.by_state.remove(&state);
        }
    }

    /// Adds the versions of another job, as far as the `initial` specification can continue them.
    pub(super) fn adopt(&mut self, old: &Versions, initial: &dyn Specification) {
        for (state, version) in &old.by_state {
            let mut key = initial.clone_box();
            if key.adopt(&*version.specification) {
                self.save(*state, &*key);
            }
        }
    }
}
