//! The brokers of the cluster: their outages, and the replication of partitions and coordinators.
//!
//! The rules are those of every other job's Kafka: [`LeaderState`] keeps the in-sync set and the
//! high watermark, and [`LeaderAndIsr`] elects. Only the transport differs: a follower that reaches
//! its leader catches up at once, and the controller never fails.
//!
//! Each broker has a replica of each partition. [`Topics`] stores the log of the leader that the
//! controller has elected. A follower's log is a prefix of it, so only its end is kept.

use std::collections::BTreeMap;
use std::ops::Range;

use stormglass_cluster::model::command::LeaderAndIsr;
use stormglass_connectors::kafka::KafkaSettings;
use stormglass_connectors::kafka::model::broker::Topics;
use stormglass_connectors::kafka::model::error::{TopicError, TopicResult};
use stormglass_connectors::kafka::model::record::TopicPartition;
use stormglass_connectors::kafka::model::replication::LeaderState;
use stormglass_sim::hash::fingerprint;
use stormglass_sim::time::{Instant, Span};

use crate::events::BrokerEvent;

/// Milliseconds for which a coordinator reads its log after it has moved.
const LOAD_TIME: i64 = 100;

/// The way in which a broker is out of service. In each, no follower fetches from it or to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outage {
    /// It is down, and the controller notices when its session expires.
    Crash,
    /// It is down after a controlled shutdown, in which it has handed over all its partitions.
    Stop,
    /// Only clients reach it. It does not learn that it is fenced.
    Isolation,
    /// Clients and the controller reach it, but other brokers do not.
    Cut,
}

#[derive(Clone, Copy, Debug)]
struct Failure {
    outage: Outage,
    fenced_at: i64,
    until: i64,
}

/// The state of the brokers at one time, as bit masks of their indexes.
#[derive(Clone, Copy, Debug)]
struct Health {
    /// The brokers without an outage, which reach each other.
    connected: u16,
    /// The brokers that reach the controller.
    informed: u16,
    /// The brokers whose sessions have not expired.
    unfenced: u16,
}

const fn contains(mask: u16, broker: usize) -> bool {
    mask >> broker & 1 == 1
}

fn instant(now: i64) -> Instant {
    Instant::ZERO + Span::millis(now.cast_unsigned())
}

/// One broker's replica of a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Replica {
    /// The last leadership that this broker has heard of.
    pub(crate) known: LeaderAndIsr,
    pub(crate) end: u64,
    pub(crate) high_watermark: u64,
}

/// The replicas of a partition.
#[derive(Clone, Debug)]
pub(crate) struct ReplicaSet {
    /// The leadership at the controller.
    pub(crate) leadership: LeaderAndIsr,
    state: LeaderState,
    /// The time at which the leader has taken over from another broker.
    elected_at: i64,
    /// By broker index.
    pub(crate) replicas: Vec<Replica>,
}

impl ReplicaSet {
    /// `number` chooses the leader, which is replaced at once if it is fenced.
    fn new(number: usize, brokers: usize, health: Health, now: i64) -> ReplicaSet {
        let initial = LeaderAndIsr::initial(number, brokers);
        let leadership = initial.without_others(health.unfenced).unwrap_or(initial);
        ReplicaSet {
            leadership,
            state: LeaderState::new(brokers, 0, instant(now)),
            elected_at: i64::MIN,
            replicas: vec![Replica { known: leadership, end: 0, high_watermark: 0 }; brokers],
        }
    }

    pub(crate) fn leader(&self) -> usize {
        self.leadership.leader.into()
    }

    /// Removes the fenced brokers from the in-sync set. If that moves the leadership, returns the
    /// new leader's log end, from which on all records are lost.
    fn fence(&mut self, health: Health, now: i64) -> Option<u64> {
        let previous = self.leader();
        self.leadership = self.leadership.without_others(health.unfenced)?;
        if self.leader() == previous {
            return None;
        }
        let end = self.replicas[self.leader()].end;
        self.replicas.iter_mut().for_each(|replica| replica.end = replica.end.min(end));
        self.state = LeaderState::new(self.replicas.len(), end, instant(now));
        self.elected_at = now;
        Some(end)
    }

    /// Lets the followers fetch up to `end`, the end of the leader's log. Then updates the in-sync
    /// set and the high watermark, and returns the latter.
    fn replicate(&mut self, end: u64, settings: &KafkaSettings, health: Health, now: i64) -> u64 {
        let (leader, now) = (self.leader(), instant(now));
        let reached =
            if contains(health.connected, leader) { health.connected } else { 1 << leader };
        let reached = (0..self.replicas.len()).filter(|broker| contains(reached, *broker));
        for broker in reached.clone() {
            self.replicas[broker].end = end;
            self.state.on_report(broker, end, end, now);
        }
        let mut committed = self.replicas[leader].high_watermark;
        if contains(health.informed, leader) {
            let wanted =
                self.state.wanted_isr(self.leadership, committed, settings.replica_lag_time, now);
            // The controller admits no fenced broker (KIP-841).
            self.leadership.in_sync = wanted & (health.unfenced | self.leadership.in_sync);
        }
        if has_enough_replicas(self.leadership, settings) {
            committed = committed.max(self.state.replicated_end(self.leadership, end));
        }
        reached.for_each(|broker| self.replicas[broker].high_watermark = committed);
        for (broker, replica) in self.replicas.iter_mut().enumerate() {
            if contains(health.informed, broker) {
                replica.known = self.leadership;
            }
        }
        committed
    }
}

fn has_enough_replicas(leadership: LeaderAndIsr, settings: &KafkaSettings) -> bool {
    leadership.in_sync.count_ones() >= settings.min_insync_replicas.into()
}

/// Brokers are numbered from 0. Times are milliseconds since 1970.
#[derive(Clone, Debug)]
pub struct Cluster {
    settings: KafkaSettings,
    /// The last failure of each broker.
    failures: Vec<Option<Failure>>,
    pub(crate) partitions: BTreeMap<TopicPartition, ReplicaSet>,
    /// The partitions of the internal topics, one for each broker. Their leaders coordinate groups
    /// and transactions. They store nothing, because [`Topics`] has the coordinators' state.
    coordinators: Vec<ReplicaSet>,
}

impl Default for Cluster {
    fn default() -> Self {
        Cluster::new(1, KafkaSettings::default())
    }
}

impl Cluster {
    /// Of the `settings`, those of the brokers apply: their session timeout, the replica lag time
    /// and the minimum of in-sync replicas.
    pub fn new(brokers: usize, settings: KafkaSettings) -> Cluster {
        let (partitions, coordinators) = Default::default();
        Cluster { settings, failures: vec![None; brokers], partitions, coordinators }
    }

    pub fn brokers(&self) -> Range<usize> {
        0..self.failures.len()
    }

    pub fn outage(&self, broker: usize, now: i64) -> Option<Outage> {
        self.failures[broker].filter(|failure| now < failure.until).map(|failure| failure.outage)
    }

    /// Takes a broker out of service, and returns for how long. A restarted broker gets a new
    /// session only when its old one has expired, so a crash may last longer than `duration`.
    pub(crate) fn fail(&mut self, broker: usize, outage: Outage, duration: Span, now: i64) -> Span {
        let session = self.settings.broker_session_timeout;
        let (fenced_at, duration) = match outage {
            Outage::Stop => (now, duration),
            Outage::Crash => (now + session.as_millis(), duration.max(session + Span::secs(1))),
            Outage::Isolation => (now + session.as_millis(), duration),
            Outage::Cut => (i64::MAX, duration),
        };
        let until = now + duration.as_millis();
        self.failures[broker] = Some(Failure { outage, fenced_at, until });
        duration
    }

    pub(crate) fn is_down(&self, broker: usize, now: i64) -> bool {
        matches!(self.outage(broker, now), Some(Outage::Crash | Outage::Stop))
    }

    fn health(&self, now: i64) -> Health {
        let mut health = Health { connected: 0, informed: 0, unfenced: 0 };
        for (broker, failure) in self.failures.iter().enumerate() {
            let failure = failure.filter(|failure| now < failure.until);
            let bit = |is_set: bool| u16::from(is_set) << broker;
            health.connected |= bit(failure.is_none());
            health.informed |= bit(failure.is_none_or(|failure| failure.outage == Outage::Cut));
            health.unfenced |= bit(failure.is_none_or(|failure| now < failure.fenced_at));
        }
        health
    }

    /// Does the controller's work: moves the leaders that are fenced. Returns an event for each
    /// such broker, and for each moved partition the offset from which its records are lost.
    pub(crate) fn elect(&mut self, now: i64) -> (Vec<BrokerEvent>, Vec<(TopicPartition, u64)>) {
        let (health, mut events, mut moved) = (self.health(now), Vec::new(), Vec::new());
        let partitions = self.partitions.iter_mut().map(|(partition, set)| (Some(partition), set));
        for (partition, set) in
            partitions.chain(self.coordinators.iter_mut().map(|set| (None, set)))
        {
            let replaced = BrokerEvent::Replaced { broker: set.leader() };
            let Some(end) = set.fence(health, now) else { continue };
            moved.extend(partition.map(|partition| (partition.clone(), end)));
            if !events.contains(&replaced) {
                events.push(replaced);
            }
        }
        (events, moved)
    }

    /// Replicates all partitions as far as the outages allow, and makes their committed records
    /// readable.
    pub(crate) fn replicate(&mut self, topics: &mut Topics, now: i64) {
        let (health, brokers) = (self.health(now), self.failures.len());
        for topic in Vec::from_iter(topics.topic_names().cloned()) {
            let first = hash(&topic);
            for partition in 0..topics.topic(&topic).expect("it is listed").partitions() {
                let place = TopicPartition { topic: topic.clone(), partition };
                let (log, _) = topics.log_mut(&place).expect("it is listed");
                let new = || ReplicaSet::new(first + partition as usize, brokers, health, now);
                let set = self.partitions.entry(place).or_insert_with(new);
                log.begin_epoch(set.leadership.epoch);
                log.set_high_watermark(set.replicate(log.end(), &self.settings, health, now));
            }
        }
        if self.coordinators.is_empty() {
            let sets = self.brokers().map(|number| ReplicaSet::new(number, brokers, health, now));
            self.coordinators = sets.collect();
        }
        for set in &mut self.coordinators {
            set.replicate(0, &self.settings, health, now);
        }
    }

    /// Returns the brokers that `viewer` names to clients. An isolated one knows of no fencing.
    pub(crate) fn advertised(
        &self,
        viewer: usize,
        now: i64,
    ) -> impl Iterator<Item = usize> + use<> {
        let Health { informed, unfenced, .. } = self.health(now);
        self.brokers()
            .filter(move |broker| contains(unfenced, *broker) || !contains(informed, viewer))
    }

    /// Returns the leader that `viewer` names to clients for this leadership.
    pub(crate) fn advertised_leader(
        &self,
        known: LeaderAndIsr,
        viewer: usize,
        now: i64,
    ) -> Option<usize> {
        self.advertised(viewer, now).find(|broker| *broker == usize::from(known.leader))
    }

    /// Returns a broker's replica of a partition.
    pub(crate) fn replica(
        &self,
        broker: usize,
        partition: &TopicPartition,
    ) -> TopicResult<Replica> {
        let set = self.partitions.get(partition).ok_or(TopicError::UnknownTopicOrPartition)?;
        Ok(set.replicas[broker])
    }

    /// Whether the in-sync set that a replica knows permits writes with `acks=all`.
    pub(crate) fn has_enough_replicas(&self, replica: Replica) -> bool {
        has_enough_replicas(replica.known, &self.settings)
    }

    fn coordinator_set(&self, key: &str) -> &ReplicaSet {
        &self.coordinators[hash(key) % self.coordinators.len()]
    }

    /// Returns the coordinator that `viewer` names for a group or a transactional id.
    pub(crate) fn coordinator(&self, key: &str, viewer: usize, now: i64) -> Option<usize> {
        self.advertised_leader(self.coordinator_set(key).replicas[viewer].known, viewer, now)
    }

    /// Whether a group has a coordinator that is up, and so lets its sessions expire.
    pub(crate) fn is_coordinated(&self, group: &str, now: i64) -> bool {
        let leader = self.coordinator_set(group).leader();
        !self.is_down(leader, now) && self.check_coordinator(leader, group, false, now).is_ok()
    }

    /// Whether a broker coordinates something, and its writes wait for a follower.
    pub(crate) fn is_coordinator_waiting(&self, broker: usize, now: i64) -> bool {
        self.coordinators.iter().any(|set| self.awaits_follower(set.replicas[broker], broker, now))
    }

    fn awaits_follower(&self, replica: Replica, broker: usize, now: i64) -> bool {
        let LeaderAndIsr { leader, in_sync, .. } = replica.known;
        let is_replicated = in_sync.count_ones() == 1 || in_sync & !self.health(now).connected == 0;
        usize::from(leader) == broker && self.has_enough_replicas(replica) && !is_replicated
    }

    /// Checks that a broker can serve a group or a transactional id, and replicate the request if
    /// that `is_write`.
    pub(crate) fn check_coordinator(
        &self,
        broker: usize,
        key: &str,
        is_write: bool,
        now: i64,
    ) -> TopicResult {
        let set = self.coordinator_set(key);
        let replica = set.replicas[broker];
        let can_write =
            self.has_enough_replicas(replica) && !self.awaits_follower(replica, broker, now);
        if usize::from(replica.known.leader) != broker {
            Err(TopicError::NotCoordinator)
        } else if set.leader() != broker || is_write && !can_write {
            Err(TopicError::CoordinatorNotAvailable)
        } else if now < set.elected_at + LOAD_TIME {
            Err(TopicError::CoordinatorLoadInProgress)
        } else {
            Ok(())
        }
    }
}

fn hash(name: &str) -> usize {
    usize::from(fingerprint(name.as_bytes()) as u16)
}
