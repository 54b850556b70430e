//! Verifies: that a partition has one leader in each epoch, and that a broker that takes one over
//! or counts as in sync has all records that were committed (`committed-records`).
//!
//! Does not verify: what a broker has while it is down, or how soon a silent leader is replaced.

use stormglass_engine::model::ids::Partition;
use stormglass_engine::observation::Observation;
use stormglass_engine::observation::input::InputEvent;
use stormglass_format::scenario::Role;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;

use crate::checkers::checker::{Checker, Conditions, Findings, Look, ReplicaLook, Seen};
use crate::checkers::finding::{ClusterFinding, Invariant, Subject, Witness};

/// What brokers say of the partitions that they lead.
#[derive(Clone, Debug)]
pub(crate) struct Brokers {
    /// By partition: what was committed, and who said so.
    committed: SortedMap<Partition, (u64, Witness)>,
    /// By partition: the newest epoch, and who leads in it.
    leaders: SortedMap<Partition, (u32, NodeId)>,
}

impl Checker for Brokers {
    const INVARIANTS: &[Invariant] = &[Invariant::CommittedRecords];

    fn new(_: &Conditions) -> Self {
        Brokers { committed: SortedMap::new(), leaders: SortedMap::new() }
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        let Observation::Input(what) = seen.what else { return };
        let broker = seen.node;
        let (partition, epoch) = match what {
            InputEvent::Committed { partition, epoch, end } => {
                if self.committed.get(&partition).is_none_or(|(known, _)| *known < end) {
                    self.committed.insert(partition, (end, **seen));
                }
                (partition, epoch)
            }
            InputEvent::TakenOver { partition, epoch, end } => {
                // It may hear of its epoch when a later one has begun: then it commits nothing.
                if let Some(&(committed, told)) = self.committed.get(&partition)
                    && self.leaders.get(&partition).is_none_or(|(newest, _)| *newest <= epoch)
                    && end < committed
                {
                    let what = ClusterFinding::CommittedMissing { partition, end, committed };
                    seen.report(Subject::Role(Role::Broker), what.of(broker), [told]);
                }
                (partition, epoch)
            }
            _ => return,
        };
        match self.leaders.get(&partition).copied() {
            Some((newest, leader)) if newest == epoch && leader != broker => {
                let what = ClusterFinding::TwoBrokersLead { partition, epoch };
                seen.report(Subject::Role(Role::Broker), what.of(broker), []);
            }
            Some((newest, _)) if newest >= epoch => {}
            _ => drop(self.leaders.insert(partition, (epoch, broker))),
        }
    }

    fn looked(&mut self, look: &Look<'_>, findings: &mut Findings) {
        for &ReplicaLook { partition, epoch, broker, kept } in &look.in_sync {
            let is_current =
                self.leaders.get(&partition).is_some_and(|(newest, _)| *newest == epoch);
            if let Some(&(committed, told)) = self.committed.get(&partition)
                && is_current
                && kept < committed
            {
                let what = ClusterFinding::ReplicaBehind { partition, kept, committed };
                findings.report(Subject::Role(Role::Broker), what.of(broker), [told]);
            }
        }
    }
}
