//! Replication of the log across brokers, as in Kafka. Every broker has a replica of every
//! partition.
//!
//! A partition has a leader, to which producers publish, and followers. A record is *committed*
//! when all in-sync replicas have it on disk; only then is it readable, from any replica (KIP-392).
//! A replica that is silent or falls behind leaves the in-sync set until it has caught up. If the
//! leader is silent, only an in-sync replica may take over.
//!
//! The leader and the in-sync set are stored in a register of the coordinators' metadata, as Kafka
//! once stored them in ZooKeeper. The register changes only by compare-and-swap, so a stale leader
//! cannot remove a replica that it must wait for.
//!
//! Producers number their records and resend unacknowledged ones in order. Every replica therefore
//! holds a prefix of the same log, which an end offset fully describes.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::{DiskError, DiskReply, DiskTicket, Lane, NodeId, TimerId};
use stormglass_sim::time::{Instant, Span};

use crate::clients::pending_request::{PendingRequest, TimerOutcome};
use crate::cluster::Cluster;
use crate::connectors::kafka::bugs;
use crate::message::fetch::{ReplicatedRange, ReplicationBatch};
use crate::message::{ClientOperation, ClientRequest, Message};
use crate::model::ids::Partition;
use crate::model::log::{InputLog, PartitionLog};
use crate::names::Probe;
use crate::observation::input::InputEvent;
use crate::observation::{Observation, RegisterOp};
use crate::protocol::Cx;
use crate::services::durable_value::{DurableValue, UnknownDiskState};

const MAIN: Lane = Lane(0);
/// Time after which a responsive replica that has not caught up leaves the in-sync set (Kafka's
/// `replica.lag.time.max.ms`, default 30 s).
const MAX_LAG: Span = Span::secs(5);
/// Time after which a silent broker loses leadership and leaves the in-sync set (Kafka's
/// `broker.session.timeout.ms`, default 9 s).
const SESSION_TIMEOUT: Span = Span::secs(3);
/// Interval between a leader's heartbeats.
const HEARTBEAT: Span = Span::millis(500);
/// Time for which a leader batches records for its followers.
const LINGER: Span = Span::millis(10);

const _: () = assert!(2 * HEARTBEAT.0 < SESSION_TIMEOUT.0, "one lost heartbeat ends no session");
const _: () = assert!(LINGER.0 < HEARTBEAT.0, "records do not wait for a heartbeat");
/// Register of partition 0. Lower registers belong to clients.
const FIRST_REGISTER: u16 = 1 << 15;

/// Contents of a partition's register: leader epoch, leader and in-sync set (one bit per broker).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct LeaderAndIsr {
    epoch: u32,
    leader: u16,
    in_sync: u16,
}

impl LeaderAndIsr {
    /// Decodes a register. An unwritten register means epoch 0 with all brokers in sync.
    fn from_word(word: u64, partition: usize, brokers: usize) -> Self {
        match word {
            0 => {
                let (leader, in_sync) = ((partition % brokers) as u16, (1u16 << brokers) - 1);
                LeaderAndIsr { epoch: 0, leader, in_sync }
            }
            _ => LeaderAndIsr {
                epoch: (word >> 32) as u32,
                leader: (word >> 16) as u16,
                in_sync: word as u16,
            },
        }
    }
    fn to_word(self) -> u64 {
        u64::from(self.epoch) << 32 | u64::from(self.leader) << 16 | u64::from(self.in_sync)
    }
    const fn is_in_sync(self, broker: usize) -> bool {
        self.in_sync >> broker & 1 == 1
    }
}

/// A broker's replica of one partition.
#[derive(Clone, Debug)]
struct PartitionReplica {
    /// Last known value of the partition's register; `None` until it is read.
    register: Option<u64>,
    /// Number of records received, including those that are not on disk yet.
    log_end: u64,
    durable_end: u64,
    /// Number of records known to be durable on all in-sync replicas (the high watermark).
    committed: u64,
    /// Leader only: `durable_end` when it became the leader. These records may already be
    /// committed, so a replica needs them to join the in-sync set (KAFKA-7128).
    epoch_start: u64,
    /// Follower only: time of the last message from the leader.
    leader_seen_at: Instant,
    /// Leader only: in-sync set of the pending register update. The update may take effect at any
    /// time, so commits also wait for these replicas (KIP-497).
    proposed_isr: u16,
    /// Leader only: state of each follower, by broker index.
    followers: Vec<Follower>,
}

impl PartitionReplica {
    /// Appends newly published records as the leader. The log never shrinks, even if an earlier
    /// leader had a faster clock.
    fn receive(&mut self, log: &PartitionLog, cx: &Cx) {
        self.log_end = self.log_end.max(log.end_at(cx.elapsed()));
    }
}

/// A leader's view of one follower.
#[derive(Clone, Copy, Debug)]
struct Follower {
    /// Number of records on the follower's disk; `None` until it has reported.
    durable_end: Option<u64>,
    /// Number of records sent.
    sent: u64,
    /// Time of the follower's last message.
    last_contact: Instant,
    caught_up_at: Instant,
}

/// Manages a broker's replicas of all partitions.
#[derive(Clone, Debug)]
pub(super) struct ReplicaManager {
    cluster: Arc<Cluster>,
    /// Index of this broker.
    broker_index: usize,
    partitions: Vec<PartitionReplica>,
    request: PendingRequest,
    /// Partition of the pending register request.
    request_partition: usize,
    /// Number of durable records, by partition.
    file: DurableValue<Vec<u64>>,
    tick: Option<TimerId>,
}

impl ReplicaManager {
    pub(super) fn new(cluster: &Arc<Cluster>, broker_index: usize) -> Self {
        let (leader_seen_at, followers) = (Instant::ZERO, Vec::new());
        let empty = PartitionReplica {
            register: None,
            log_end: 0,
            durable_end: 0,
            committed: 0,
            epoch_start: 0,
            leader_seen_at,
            proposed_isr: 0,
            followers,
        };
        ReplicaManager {
            cluster: Arc::clone(cluster),
            broker_index,
            partitions: alloc::vec![empty; usize::from(cluster.partitions)],
            request: PendingRequest::new(Arc::clone(cluster)),
            request_partition: 0,
            file: DurableValue::new("broker/replicas", "broker/replicas.new"),
            tick: None,
        }
    }

    /// Returns the number of a partition's records that are readable on this broker.
    pub(super) fn readable(&self, partition: Partition) -> u64 {
        let replica = &self.partitions[usize::from(partition.0)];
        replica.committed.min(replica.durable_end)
    }

    /// See [`Broker::durable_end`](super::Broker::durable_end).
    pub(super) fn durable_end(&self, partition: Partition) -> Option<u64> {
        self.file.is_ready().then(|| self.partitions[usize::from(partition.0)].durable_end)
    }

    /// See [`Broker::in_sync`](super::Broker::in_sync).
    pub(super) fn in_sync(&self) -> impl Iterator<Item = (Partition, u32, NodeId)> {
        self.led_partitions().into_iter().flat_map(|at| {
            let leadership = self.leadership(at).expect("it leads");
            let brokers = self.cluster.brokers.iter().enumerate();
            let in_sync = brokers.filter(move |(n, _)| leadership.is_in_sync(*n));
            in_sync.map(move |(_, broker)| (Partition(at as u16), leadership.epoch, *broker))
        })
    }

    pub(super) fn start(&mut self, cx: &mut Cx) {
        self.file.start(cx);
    }

    fn leadership(&self, at: usize) -> Option<LeaderAndIsr> {
        let word = self.partitions[at].register?;
        Some(LeaderAndIsr::from_word(word, at, self.cluster.brokers.len()))
    }

    fn is_leader(&self, at: usize) -> bool {
        self.leadership(at).is_some_and(|of| usize::from(of.leader) == self.broker_index)
    }

    fn led_partitions(&self) -> Vec<usize> {
        (0..self.partitions.len()).filter(|at| self.is_leader(*at)).collect()
    }

    /// Handles a timer. Returns false if it belongs to another component.
    pub(super) fn on_timer(&mut self, timer: TimerId, log: &InputLog, cx: &mut Cx) -> bool {
        if self.tick.take_if(|own| *own == timer).is_none() {
            return self.request.on_timer(timer, cx) != TimerOutcome::Unrelated;
        }
        let mut ends = Vec::new();
        for at in self.led_partitions() {
            self.partitions[at].receive(&log.partitions[at], cx);
            ends.push((Partition(at as u16), self.partitions[at].log_end));
        }
        self.write(log, cx);
        self.replicate(log, cx);
        self.update_registers(cx);
        let next = log.next_arrival(&ends, cx.elapsed()).unwrap_or(HEARTBEAT);
        self.schedule_tick((next + LINGER).min(HEARTBEAT), cx);
        true
    }

    fn schedule_tick(&mut self, after: Span, cx: &mut Cx) {
        if let Some(timer) = self.tick.take() {
            cx.cancel_timer(timer);
        }
        self.tick = Some(cx.set_timer(MAIN, after, u64::MAX));
    }

    /// Sends each follower the state and the new records of the partitions that this broker leads.
    fn replicate(&mut self, log: &InputLog, cx: &mut Cx) {
        for broker in (0..self.cluster.brokers.len()).filter(|of| *of != self.broker_index) {
            let mut parts = Vec::new();
            for at in self.led_partitions() {
                let PartitionReplica {
                    register, log_end: has, committed, followers: others, ..
                } = &mut self.partitions[at];
                let follower = &mut others[broker];
                if cx.now().since(follower.caught_up_at) > HEARTBEAT * 2 {
                    // Resend the records that did not arrive.
                    follower.sent = follower.durable_end.unwrap_or(*has);
                }
                // A follower receives no records until it has reported its end offset.
                let sent = follower.durable_end.map_or(*has, |_| follower.sent);
                let (from, to) = (sent.min(*has), *has);
                follower.sent = to;
                let (partition, word) = (Partition(at as u16), register.unwrap_or(0));
                parts.push(ReplicatedRange {
                    partition,
                    leader_and_isr: word,
                    from,
                    to,
                    committed: *committed,
                });
            }
            self.send_ranges(broker, parts, log, cx);
        }
    }

    /// Reports this follower's durable end offsets to a leader.
    fn report_to_leader(&self, leader: usize, log: &InputLog, cx: &mut Cx) {
        let is_led = |at: &usize| self.leadership(*at).is_some_and(|of| of.leader == leader as u16);
        let parts = (0..self.partitions.len()).filter(is_led).map(|at| {
            let PartitionReplica { register, durable_end: kept, committed, .. } =
                self.partitions[at];
            let (partition, word) = (Partition(at as u16), register.unwrap_or(0));
            ReplicatedRange { partition, leader_and_isr: word, from: kept, to: kept, committed }
        });
        self.send_ranges(leader, parts.collect(), log, cx);
    }

    fn send_ranges(&self, broker: usize, parts: Vec<ReplicatedRange>, log: &InputLog, cx: &mut Cx) {
        if !parts.is_empty() {
            let size = |of: &ReplicatedRange| {
                log.partitions[usize::from(of.partition.0)].size(of.from, of.to)
            };
            let (from, size) = (self.broker_index as u16, parts.iter().map(size).sum());
            let message =
                Message::Replicated(Arc::new(ReplicationBatch { from, size, ranges: parts }));
            cx.send(self.cluster.brokers[broker], message);
        }
    }

    /// Handles records from a leader or end offsets from a follower.
    pub(super) fn on_replicated(
        &mut self,
        replicated: &ReplicationBatch,
        log: &InputLog,
        cx: &mut Cx,
    ) {
        // The end offsets are unknown until the file is loaded. The sender will repeat its message.
        if !self.file.is_ready() {
            return;
        }
        let (from, now, mut is_follower) = (usize::from(replicated.from), cx.now(), false);
        for part in &replicated.ranges {
            let at = usize::from(part.partition.0);
            // An earlier incarnation may have known a later epoch or another in-sync set than the
            // sender does, so the register must be read first.
            let Some(known) = self.partitions[at].register else { continue };
            let epoch = |word: u64| word >> 32;
            if epoch(part.leader_and_isr) < epoch(known) {
                continue;
            }
            if !self.is_leader(at) || epoch(part.leader_and_isr) > epoch(known) {
                self.apply_register(at, part.leader_and_isr, log, cx);
            }
            let is_leader = self.is_leader(at);
            let replica = &mut self.partitions[at];
            if is_leader {
                let follower = &mut replica.followers[from];
                if follower.durable_end.is_none() {
                    follower.sent = part.to;
                }
                (follower.durable_end, follower.last_contact) = (Some(part.to), now);
                if part.to >= replica.durable_end {
                    follower.caught_up_at = now;
                }
            } else {
                is_follower = true;
                replica.leader_seen_at = now;
                replica.committed = replica.committed.max(part.committed);
                if part.from <= replica.log_end {
                    replica.log_end = replica.log_end.max(part.to);
                }
            }
        }
        self.advance_committed(cx);
        if is_follower {
            self.write(log, cx);
            if !self.file.is_writing() {
                self.report_to_leader(from, log, cx);
            }
        }
    }

    /// Applies a new value of a partition's register.
    fn apply_register(&mut self, at: usize, word: u64, log: &InputLog, cx: &mut Cx) {
        let was_leader = self.is_leader(at);
        if self.partitions[at].register == Some(word) {
            return;
        }
        self.partitions[at].register = Some(word);
        let (is_leader, now, brokers) = (self.is_leader(at), cx.now(), self.cluster.brokers.len());
        let replica = &mut self.partitions[at];
        if is_leader && !was_leader {
            replica.receive(&log.partitions[at], cx);
            let follower = Follower {
                durable_end: None,
                sent: replica.log_end,
                last_contact: now,
                caught_up_at: now,
            };
            (replica.followers, replica.epoch_start) =
                (alloc::vec![follower; brokers], replica.durable_end);
            let (partition, epoch, end) =
                (Partition(at as u16), (word >> 32) as u32, replica.durable_end);
            if epoch > 0 {
                cx.probe(Probe::PartitionTakenOver);
                let event = InputEvent::TakenOver { partition, epoch, end };
                cx.observe(Observation::Input(event));
            }
            self.schedule_tick(LINGER, cx);
        } else if !is_leader {
            replica.followers.clear();
            replica.leader_seen_at = now;
        }
    }

    /// Advances each led partition's high watermark to the offset that all in-sync replicas have on
    /// disk.
    fn advance_committed(&mut self, cx: &mut Cx) {
        for at in self.led_partitions() {
            let leadership = self.leadership(at).expect("it leads");
            let replica = &self.partitions[at];
            assert_eq!(
                replica.followers.len(),
                self.cluster.brokers.len(),
                "a leader tracks every broker"
            );
            let followers = replica.followers.iter().enumerate();
            let maximal_isr =
                LeaderAndIsr { in_sync: leadership.in_sync | replica.proposed_isr, ..leadership };
            let waits_for =
                followers.filter(|(n, _)| *n != self.broker_index && maximal_isr.is_in_sync(*n));
            let min_end = waits_for.map(|(_, follower)| follower.durable_end.unwrap_or(0)).min();
            let mut end = replica.durable_end.min(min_end.unwrap_or(u64::MAX));
            if end < replica.durable_end && cx.bug(bugs::COMMITTED_BY_LEADER_ALONE) {
                end = replica.durable_end;
            }
            if end > replica.committed {
                self.partitions[at].committed = end;
                let (partition, epoch) = (Partition(at as u16), leadership.epoch);
                let event = InputEvent::Committed { partition, epoch, end };
                cx.observe(Observation::Input(event));
                self.schedule_tick(LINGER, cx);
            }
        }
    }

    /// Sends the next due register read or update, unless a request is pending.
    fn update_registers(&mut self, cx: &mut Cx) {
        if self.request.is_busy() {
            return;
        }
        let now = cx.now();
        for at in 0..self.partitions.len() {
            let Some(leadership) = self.leadership(at) else {
                return self.send_request(at, RegisterOp::Read, cx);
            };
            let replica = &self.partitions[at];
            let mut next = leadership;
            if usize::from(leadership.leader) == self.broker_index {
                for (n, follower) in
                    replica.followers.iter().enumerate().filter(|(n, _)| *n != self.broker_index)
                {
                    let behind = now.since(follower.caught_up_at);
                    let caught_up = follower
                        .durable_end
                        .is_some_and(|kept| kept >= replica.committed.max(replica.epoch_start));
                    let lost =
                        now.since(follower.last_contact) > SESSION_TIMEOUT || behind > MAX_LAG;
                    if leadership.is_in_sync(n) && lost {
                        cx.probe(Probe::ReplicaOutOfSync);
                        next.in_sync &= !(1 << n);
                    } else if !leadership.is_in_sync(n) && caught_up && behind <= HEARTBEAT * 2 {
                        next.in_sync |= 1 << n;
                    }
                }
            } else if now.since(replica.leader_seen_at) > SESSION_TIMEOUT
                && (leadership.is_in_sync(self.broker_index) || cx.bug(bugs::UNCLEAN_ELECTION))
            {
                next.epoch += 1;
                next.leader = self.broker_index as u16;
                next.in_sync = next.in_sync & !(1 << leadership.leader) | 1 << self.broker_index;
            }
            if next != leadership {
                assert!(next.is_in_sync(next.leader.into()), "a leader is in sync");
                assert!(
                    next.leader == leadership.leader || next.epoch > leadership.epoch,
                    "a new leader has a new epoch"
                );
                let swap = RegisterOp::Swap(replica.register.unwrap_or(0), next.to_word());
                self.partitions[at].proposed_isr = next.in_sync;
                return self.send_request(at, swap, cx);
            }
        }
    }

    fn send_request(&mut self, at: usize, call: RegisterOp, cx: &mut Cx) {
        self.request_partition = at;
        let what = ClientOperation::Call(FIRST_REGISTER | at as u16, call);
        let number = self.request.next_number(cx);
        self.request.start(ClientRequest { number, operation: what }, Instant::FAR, cx);
    }

    /// Handles a coordinator's message, which may carry the current value of a register.
    pub(super) fn on_coordinator_reply(
        &mut self,
        from: NodeId,
        message: &Message,
        log: &InputLog,
        cx: &mut Cx,
    ) {
        if let Some((_, Some(word))) = self.request.on_message(from, message, cx) {
            self.request.cancel_timer(cx);
            self.partitions[self.request_partition].proposed_isr = 0;
            let seen = self.partitions[self.request_partition].register.unwrap_or(0);
            if word >> 32 >= seen >> 32 {
                self.apply_register(self.request_partition, word, log, cx);
            }
            self.update_registers(cx);
        }
    }

    /// Persists the received records, unless a write is in progress.
    fn write(&mut self, log: &InputLog, cx: &mut Cx) {
        let has_unsynced = self.partitions.iter().any(|of| of.log_end > of.durable_end);
        if self.file.is_writing() || !self.file.is_ready() || !has_unsynced {
            return;
        }
        assert!(
            self.partitions.iter().all(|of| of.durable_end <= of.log_end),
            "durable records are in the log"
        );
        let size = self.partitions.iter().zip(log.partitions.iter());
        let size: u64 = size.map(|(of, log)| log.size(of.durable_end, of.log_end)).sum();
        let ends: Vec<u64> = self.partitions.iter().map(|of| of.log_end).collect();
        self.file.write_sized(ends, size, cx);
    }

    /// Handles a completed disk operation.
    ///
    /// # Errors
    /// If the operation failed; the process must restart.
    pub(super) fn on_disk(
        &mut self,
        ticket: DiskTicket,
        result: Result<&DiskReply, &DiskError>,
        log: &InputLog,
        cx: &mut Cx,
    ) -> Result<(), UnknownDiskState> {
        let was_ready = self.file.is_ready();
        let changed = self.file.on_disk(ticket, result, cx)?.is_some();
        for (replica, end) in self.partitions.iter_mut().zip(self.file.get()) {
            assert!(*end >= replica.durable_end, "a running broker loses no durable record");
            (replica.log_end, replica.durable_end) = (replica.log_end.max(*end), *end);
        }
        if !was_ready && self.file.is_ready() {
            self.update_registers(cx);
            self.schedule_tick(HEARTBEAT, cx);
        } else if changed {
            self.advance_committed(cx);
            for broker in (0..self.cluster.brokers.len()).filter(|of| *of != self.broker_index) {
                self.report_to_leader(broker, log, cx);
            }
            self.write(log, cx);
        }
        Ok(())
    }
}
