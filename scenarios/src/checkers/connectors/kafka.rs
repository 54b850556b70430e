//! Verifies that a partition has one leader per epoch, and that a new leader or an in-sync replica
//! has all committed records (`committed-records`).
//!
//! After the faults, each partition gets a leader and all replicas return to the in-sync set
//! (`service-rules`), unless data was destroyed. So the data of a broker that was down is checked.
//!
//! Does not verify how soon a leader is replaced during a fault, for which no bound is guaranteed.

use stormglass_api::ids::Partition;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::input::InputEvent;
use stormglass_format::scenario::Role;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject, Witness};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{
    Checker, ClusterSnapshot, FaultEffects, ReplicaStatus, RunDescription, ServiceAddresses,
};
use crate::checkers::succession::Succession;

const BROKER: Subject = Subject::Role(Role::Broker);
/// Time without faults and commits in which all replicas of a partition must get in sync.
const RESYNC_TIME: Span = Span::secs(30);

/// Checker of partition leadership and replication among the brokers.
#[derive(Clone, Debug)]
pub(crate) struct BrokerChecker {
    /// Highest committed offset of each partition, and the observation that reported it.
    committed: SortedMap<Partition, (u64, Witness)>,
    /// Newest epoch of each partition, and its leader.
    leaders: SortedMap<Partition, (u32, NodeId)>,
    services: ServiceAddresses,
    is_data_destroyed: bool,
    /// Time since which each partition has lacked a replica in every snapshot.
    incomplete_since: SortedMap<Partition, Instant>,
}

impl BrokerChecker {
    /// Whether a replica is out of sync although nothing keeps it from returning.
    pub(crate) fn awaits_replicas(&self) -> bool {
        !self.incomplete_since.is_empty()
    }

    /// Reports a partition that has lacked an in-sync replica for `RESYNC_TIME` without faults or
    /// commits.
    fn check_replicas_return(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        let earlier = std::mem::take(&mut self.incomplete_since);
        if self.is_data_destroyed || snapshot.stable_since >= snapshot.now {
            return;
        }
        for (&partition, &(epoch, leader)) in self.leaders.iter() {
            let replicas = snapshot.in_sync.iter().filter(|replica| replica.partition == partition);
            let in_sync = replicas.filter(|replica| replica.epoch == epoch).count() as u64;
            let brokers = self.services.0.iter().find(|brokers| brokers.contains(&leader));
            if brokers.is_none_or(|brokers| in_sync == brokers.len() as u64) {
                continue;
            }
            let since = earlier.get(&partition).copied().unwrap_or(snapshot.now);
            self.incomplete_since.insert(partition, since);
            let committed_at = self.committed.get(&partition).map_or(since, |(_, last)| last.at);
            let waited = snapshot.now.since(since.max(committed_at).max(snapshot.stable_since));
            if waited >= RESYNC_TIME {
                let finding = ClusterFinding::UnderReplicated { partition, in_sync, waited };
                findings.report(BROKER, finding.for_process(leader), []);
            }
        }
    }
}

impl Checker for BrokerChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::CommittedRecords, Invariant::ServiceRules];

    fn new(run: &RunDescription) -> Self {
        BrokerChecker {
            committed: SortedMap::new(),
            leaders: SortedMap::new(),
            services: run.services.clone(),
            is_data_destroyed: false,
            incomplete_since: SortedMap::new(),
        }
    }

    fn on_fault(&mut self, effects: &FaultEffects) {
        self.is_data_destroyed = effects.data_destroyed;
    }

    fn succeed(&mut self, old: Self, _: &Succession) {
        *self = Self { services: self.services.clone(), ..old };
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
        self.check_replicas_return(snapshot, findings);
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
