//! Verifies, where messages between workers are encrypted, that no process ever uses a nonce twice
//! (`unique-nonces`): who has two messages with the same one can read both.
//!
//! Does not verify: that messages are encrypted at all, or that damaged ones are refused. What
//! comes of those is for the checkers of records.

use std::collections::BTreeMap;

use stormglass_engine::observation::Observation;
use stormglass_engine::observation::wire::WireEvent;
use stormglass_format::scenario::Role;
use stormglass_sim::node::NodeId;

use crate::checkers::checker::{Checker, Conditions, Seen};
use crate::checkers::finding::{ClusterFinding, Invariant, Subject, Witness};

/// The last nonce of each life of each process. They rise.
#[derive(Clone, Debug, Default)]
pub(crate) struct Nonces {
    last: BTreeMap<(NodeId, u32), (u64, Witness)>,
}

impl Checker for Nonces {
    const INVARIANTS: &[Invariant] = &[Invariant::UniqueNonces];

    fn new(_: &Conditions) -> Self {
        Nonces::default()
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        let Observation::Wire(WireEvent::Sealed { nonce_life: life, count }) = seen.what else {
            return;
        };
        match self.last.get(&(seen.node, life)).copied() {
            Some((last, before)) if count <= last => {
                let what = ClusterFinding::NonceAgain { life, count }.of(seen.node);
                seen.report(Subject::Role(Role::Worker), what, [before]);
            }
            _ => drop(self.last.insert((seen.node, life), (count, **seen))),
        }
    }
}
