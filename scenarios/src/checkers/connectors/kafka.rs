//! Verifies that a partition has one leader per epoch, and that a new leader or an in-sync replica
//! has all committed records (`committed-records`).
//!
//! Does not verify the data of a broker that is down, or how soon a silent leader is replaced.

use stormglass_api::ids::Partition;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::input::InputEvent;
use stormglass_format::scenario::Role;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject, Witness};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{Checker, ClusterSnapshot, ReplicaStatus, RunDescription};

const BROKER: Subject = Subject::Role(Role::Broker);

/// Checker of partition leadership and replication among the brokers.
#[derive(Clone, Debug)]
pub(crate) struct BrokerChecker {
    /// Highest committed offset of each partition, and the observation that reported it.
    committed: SortedMap<Partition, (u64, Witness)>,
    /// Newest epoch of each partition, and its leader.
    leaders: SortedMap<Partition, (u32, NodeId)>,
}

impl Checker for BrokerChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::CommittedRecords];

    fn new(_: &RunDescription) -> Self {
        BrokerChecker { committed: SortedMap::new(), leaders: SortedMap::new() }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        let Observation::Input(input_event) = event.observation else { return };
        let broker = event.node;
        let (partition, epoch) = match input_event {
            InputEvent::Committed { partition, epoch, end } => {
                if self.committed.get(&partition).is_none_or(|(known, _)| *known < end) {
                    self.committed.insert(partition, (end, **event));
                }
                (partition, epoch)
            }
            InputEvent::TakenOver { partition, epoch, end } => {
                // A broker may learn of its epoch after a later one has begun. It then commits
                // nothing.
                if let Some(&(committed, witness)) = self.committed.get(&partition)
                    && self.leaders.get(&partition).is_none_or(|(newest, _)| *newest <= epoch)
                    && end < committed
                {
                    let finding = ClusterFinding::CommittedMissing { partition, end, committed };
                    event.report(BROKER, finding.for_process(broker), [witness]);
                }
                (partition, epoch)
            }
            _ => return,
        };
        match self.leaders.get(&partition).copied() {
            Some((newest, leader)) if newest == epoch && leader != broker => {
                let finding = ClusterFinding::TwoBrokersLead { partition, epoch };
                event.report(BROKER, finding.for_process(broker), []);
            }
            Some((newest, _)) if newest >= epoch => {}
            _ => drop(self.leaders.insert(partition, (epoch, broker))),
        }
    }

    fn on_cluster_snapshot(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        for &ReplicaStatus { partition, epoch, broker, records: kept } in &snapshot.in_sync {
            let is_current =
                self.leaders.get(&partition).is_some_and(|(newest, _)| *newest == epoch);
            if let Some(&(committed, witness)) = self.committed.get(&partition)
                && is_current
                && kept < committed
            {
                let finding = ClusterFinding::ReplicaBehind { partition, kept, committed };
                findings.report(BROKER, finding.for_process(broker), [witness]);
            }
        }
    }
}
