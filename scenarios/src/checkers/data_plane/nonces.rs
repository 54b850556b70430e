//! Verifies that no process reuses a nonce when messages between workers are encrypted
//! (`unique-nonces`). An attacker who has two messages with the same nonce can read both.
//!
//! Does not verify: that messages are encrypted at all, which the engine's tests of frames do. A
//! corrupted message that is accepted violates `legal-order` or `state-equals-oracle`.

use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::wire::WireEvent;
use stormglass_format::scenario::Role;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject, Witness};
use stormglass_verdict::report::CheckedEvent;

use crate::checkers::checker::{Checker, RunDescription};

#[derive(Clone, Debug, Default)]
pub(crate) struct NonceChecker {
    /// Last nonce, by process and incarnation. Nonces must increase.
    last: SortedMap<(NodeId, u32), (u64, Witness)>,
}

impl Checker for NonceChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::UniqueNonces];

    fn new(_: &RunDescription) -> Self {
        NonceChecker::default()
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        let Observation::Wire(WireEvent::Sealed { nonce_incarnation: incarnation, count }) =
            event.observation
        else {
            return;
        };
        match self.last.get(&(event.node, incarnation)).copied() {
            Some((last, before)) if count <= last => {
                let finding =
                    ClusterFinding::NonceAgain { incarnation, count }.for_process(event.node);
                event.report(Subject::Role(Role::Worker), finding, [before]);
            }
            _ => drop(self.last.insert((event.node, incarnation), (count, **event))),
        }
    }
}
