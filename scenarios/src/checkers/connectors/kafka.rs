//! Verifies that a partition has one leader per epoch, and that a new leader or an in-sync replica
//! has all committed records (`committed-records`).
//!
//! After the faults, each partition gets a leader and all replicas return to the in-sync set
//! (`service-rules`). So the data of a broker that was down is checked.
//!
//! A sink without `acks=all` takes its outputs as written before they are visible. The recovery
//! checkers verify these writes, and this one that they become visible in the end (`no-loss`).
//!
//! Does not verify how soon a leader is replaced during a fault, for which no bound is guaranteed.

use std::collections::BTreeSet;
use std::sync::Arc;

use stormglass_api::ids::{Child, Partition, Root, ServiceId, TaskId};
use stormglass_cluster::connector::BoundConnector;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::input::InputEvent;
use stormglass_connectors::kafka::{Acks, KafkaSettings};
use stormglass_format::budget::Name;
use stormglass_format::scenario::{Guarantee, Role};
use stormglass_reference::dataflow::Dataflow;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::excuse::{Effect, Excuse};
use stormglass_verdict::finding::{ClusterFinding, Finding, Invariant, Subject, Witness};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{
    Checker, ClusterSnapshot, ReplicaStatus, RunDescription, ServiceAddresses,
};
use crate::checkers::succession::Succession;
use crate::excuses::damage::is_service_damaged;

const BROKER: Subject = Subject::Role(Role::Broker);
/// Time without faults and commits in which all replicas of a partition must get in sync.
const RESYNC_TIME: Span = Span::secs(30);

pub(crate) const BROKER_DISK_DAMAGED: Excuse = Excuse {
    name: "broker-disk-damaged",
    covers: &[Invariant::ServiceRules],
    rule: "A Kafka broker whose log is damaged does not return to the in-sync set. This covers \
           only that return, in the same Kafka cluster.",
    effect: Effect::Permitted(|violation, findings| match violation.finding {
        Finding::Cluster { process, what: ClusterFinding::UnderReplicated { .. } } => {
            is_service_damaged(findings, process, violation.at)
        }
        _ => false,
    }),
};

/// Checker of partition leadership and replication among the brokers.
#[derive(Clone, Debug)]
pub(crate) struct BrokerChecker {
    /// Highest committed offset of each partition, and the observation that reported it.
    committed: SortedMap<Partition, (u64, Witness)>,
    /// Newest epoch of each partition, and its leader.
    leaders: SortedMap<Partition, (u32, NodeId)>,
    services: ServiceAddresses,
    /// Time since which each partition has lacked a replica in every snapshot.
    incomplete_since: SortedMap<Partition, Instant>,
    /// The partitions that have lacked one for too long. The run no longer waits for them.
    overdue: BTreeSet<Partition>,
    awaits_brokers: bool,
    dataflow: Arc<Dataflow>,
    may_lose: bool,
    /// Whether a fault has hit a process of a service, or one of its links.
    has_had_faults: bool,
    /// Outputs of the sinks without `acks=all` that are visible, and that are only acknowledged.
    visible: BTreeSet<Output>,
    acknowledged: BTreeSet<Output>,
}

/// The name of a sink, which outlasts a deployment, and a tuple that it writes.
type Output = (String, Root, Child);

impl BrokerChecker {
    /// Whether a replica is out of sync although nothing keeps it from returning, or may yet get
    /// acknowledged outputs.
    pub(crate) fn awaits_replicas(&self) -> bool {
        self.awaits_brokers
            || !self.incomplete_since.is_empty()
            || !(self.may_lose && self.has_had_faults || self.acknowledged.is_empty())
    }

    /// Returns the sink and the record of each acknowledged output that never became visible, if
    /// the guarantee allows that after the faults of this run.
    pub(crate) fn lost_outputs(&self) -> Vec<(String, Root)> {
        let lost = self.acknowledged.iter().filter(|_| self.may_lose && self.has_had_faults);
        lost.map(|(sink, root, _)| (sink.clone(), *root)).collect()
    }

    fn settings(&self, service: Option<ServiceId>) -> Option<&KafkaSettings> {
        self.dataflow.topology.services().get(service?.index())?.settings()
    }

    /// Returns the name of a task's sink if that does not wait for replicas.
    fn sink_at_risk(&self, task: TaskId) -> Option<String> {
        let sink = self.dataflow.component(task)?;
        (self.settings(sink.service)?.acks != Acks::All).then(|| sink.name.to_string())
    }

    /// Returns an observation as the recovery checkers need it: the write of a sink without
    /// `acks=all` happens when it is acknowledged, and not when it becomes visible.
    pub(crate) fn as_sinks_see(&mut self, observation: Observation) -> Option<Observation> {
        match observation {
            Observation::Input(InputEvent::Acknowledged {
                task,
                generation,
                root,
                child,
                print,
            }) => {
                let output = (self.sink_at_risk(task)?, root, child);
                if !self.visible.contains(&output) {
                    self.acknowledged.insert(output);
                }
                Some(Observation::Appended { task, generation, root, child, print })
            }
            Observation::Appended { task, root, child, .. } => {
                let Some(sink) = self.sink_at_risk(task) else { return Some(observation) };
                let output = (sink, root, child);
                self.acknowledged.remove(&output);
                self.visible.insert(output);
                None
            }
            _ => Some(observation),
        }
    }

    /// Reports the acknowledged outputs that a finished job has waited for in vain.
    pub(crate) fn check_acknowledged(&self, findings: &mut Findings) {
        let Some((sink, first, _)) = self.acknowledged.first().filter(|_| !self.may_lose) else {
            return;
        };
        let outputs = self.acknowledged.iter().filter(|(other, ..)| other == sink).count() as u64;
        let finding =
            Finding::AcknowledgedLost { sink: Name(sink.clone()), outputs, first: *first };
        findings.report(Subject::Component(Name(sink.clone())), finding, []);
    }

    /// Reports a partition that has lacked an in-sync replica for `RESYNC_TIME` without faults or
    /// commits.
    fn check_replicas_return(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        self.awaits_brokers = snapshot.awaits_brokers;
        let mut nodes = self.services.0.iter().flatten();
        self.has_had_faults |= nodes.any(|node| snapshot.stable_since_of(*node) > Instant::ZERO);
        let earlier = std::mem::take(&mut self.incomplete_since);
        if !snapshot.is_stable() {
            return;
        }
        for (&partition, &(epoch, leader)) in self.leaders.iter() {
            let replicas = snapshot.in_sync.iter().filter(|replica| replica.partition == partition);
            let in_sync = replicas.filter(|replica| replica.epoch >= epoch).count() as u64;
            let brokers = self.services.0.iter().find(|brokers| brokers.contains(&leader));
            let is_complete = brokers.is_none_or(|brokers| in_sync == brokers.len() as u64);
            if is_complete || self.overdue.contains(&partition) {
                continue;
            }
            let since = earlier.get(&partition).copied().unwrap_or(snapshot.now);
            self.incomplete_since.insert(partition, since);
            let committed_at = self.committed.get(&partition).map_or(since, |(_, last)| last.at);
            let waited = snapshot.now.since(since.max(committed_at).max(snapshot.stable_since));
            if waited >= RESYNC_TIME {
                self.overdue.insert(partition);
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
            incomplete_since: SortedMap::new(),
            overdue: BTreeSet::new(),
            awaits_brokers: false,
            dataflow: Arc::clone(&run.dataflow),
            may_lose: run.scenario.guarantee == Guarantee::AtMostOnce,
            has_had_faults: false,
            visible: BTreeSet::new(),
            acknowledged: BTreeSet::new(),
        }
    }

    fn succeed(&mut self, old: Self, _: &Succession) {
        *self =
            Self { services: self.services.clone(), dataflow: Arc::clone(&self.dataflow), ..old };
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        let Observation::Input(input_event) = event.observation else { return };
        let broker = event.node;
        let (partition, epoch) = match input_event {
            InputEvent::Committed { partition, epoch, end, replicas } => {
                let settings = self.settings(self.services.service_of(broker));
                if settings.is_some_and(|kafka| replicas < kafka.min_insync_replicas) {
                    let finding =
                        ClusterFinding::BelowMinInSync { partition, replicas: replicas.into() };
                    event.report(BROKER, finding.for_process(broker), []);
                }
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
                self.leaders.get(&partition).is_some_and(|(newest, _)| *newest <= epoch);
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
