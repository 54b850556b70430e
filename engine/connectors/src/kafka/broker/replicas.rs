//! Replication of the logs across brokers, as in Kafka. Every broker has a replica of every
//! partition.
//!
//! A partition has a leader, to which producers publish, and followers. A record is *committed*
//! when all in-sync replicas have it on disk; only then is it readable, from any replica (KIP-392).
//! With fewer of them than `min-insync-replicas`, nothing is committed. The leader removes a
//! replica that falls behind from the in-sync set until it has caught up, by a compare-and-swap at
//! the controller, so a stale leader cannot remove a replica that it must wait for.
//!
//! The leading coordinator is the controller. It alone elects leaders, when a broker's heartbeats
//! to it stop, and brokers learn of new epochs only from it. So a *fenced* leader, which is cut off
//! from the controller, continues to lead, but has no followers. A leader that has restarted may
//! have lost records, so it resigns in favour of another in-sync replica if there is one (KIP-966).
//!
//! Leaders push their batches, whereas Kafka's followers fetch them. Each message carries the
//! leader epochs, from which a follower determines where to truncate its log.
//!
//! In the methods, `log_index` identifies a partition by its position among the broker's logs. An
//! in-sync set is a bit mask of broker indexes.

use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{Partition, ServiceId};
use stormglass_cluster::connector::ServiceSetup;
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::controller::{BrokerHeartbeat, NewEpochs};
use stormglass_cluster::message::service::{ClientId, MessageBody};
use stormglass_cluster::message::{ClientOperation, ClientRequest, Message};
use stormglass_cluster::model::command::{Command, LeaderAndIsr};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::input::InputEvent;
use stormglass_cluster::probes::Probe;
use stormglass_cluster::services::pending_request::{PendingRequest, TimerOutcome};
use stormglass_sim::node::{Lane, NodeId, TimerId};
use stormglass_sim::time::{Instant, Span};

use super::logs::{BatchImage, BrokerLogs, LogChange};
use crate::kafka::bugs;
use crate::kafka::model::log::LeaderEpoch;
use crate::kafka::model::replication::{CATCH_UP_TIME, LeaderState};
use crate::kafka::settings::{KafkaSettings, REQUEST_TIMEOUT};
use crate::kafka::state::StateSnapshot;

/// Time without its leader after which a follower makes its readers try another broker.
const MAX_STALENESS: Span = Span::secs(30);
/// Interval between the heartbeats to the controller, and between those of a leader.
const HEARTBEAT: Span = Span::millis(500);
/// Maximum time between two resends to a follower that answers but does not advance.
const MAX_BACKOFF: Span = Span::secs(8);
/// Time for which a leader batches records for its followers.
const LINGER: Span = Span::millis(10);

const _: () = assert!(LINGER.0 < HEARTBEAT.0, "records do not wait for a heartbeat");

/// A datagram from one broker to another.
#[derive(Debug, Encode)]
pub(super) enum Replication {
    FromLeader(Vec<LeaderUpdate>),
    /// The sender's index, and each partition with its epoch and the end of its durable records.
    FromFollower(u16, Vec<(Partition, u32, u64)>),
    /// A follower has missed a message: its index, the partition and epoch, and its log end.
    Missing(u16, (Partition, u32), u64),
}

/// A leader's state and its new batches of one partition.
#[derive(Debug, Encode)]
pub(super) struct LeaderUpdate {
    partition: Partition,
    leadership: LeaderAndIsr,
    epochs: Vec<LeaderEpoch>,
    log_start: u64,
    high_watermark: u64,
    /// Offset that a follower must have reached to append `batches`.
    from: u64,
    batches: Vec<BatchImage>,
    /// State at `log_start` of the request log, for a follower that is further behind.
    snapshot: Option<Arc<StateSnapshot>>,
}

impl MessageBody for Replication {
    /// Returns the simulated size on the wire. The constants are the bytes of the fixed-size
    /// fields.
    fn size(&self) -> u64 {
        let size = |update: &LeaderUpdate| {
            let snapshot = update.snapshot.as_ref();
            let snapshot = snapshot
                .map_or(0, |snapshot| snapshot.encode().len() as u64 + snapshot.value_bytes());
            let batches: u64 = update.batches.iter().map(|batch| batch.size).sum();
            34 + snapshot + 12 * update.epochs.len() as u64 + batches
        };
        8 + match self {
            Replication::FromLeader(updates) => updates.iter().map(size).sum(),
            Replication::FromFollower(_, ends) => 18 * ends.len() as u64,
            Replication::Missing(..) => 16,
        }
    }
}

#[derive(Clone, Debug)]
struct PartitionReplica {
    partition: Partition,
    /// Last known leadership; `None` until the controller has answered.
    leadership: Option<LeaderAndIsr>,
    role: ReplicaRole,
    /// End of the records that are known to be durable on all in-sync replicas.
    committed: u64,
}

#[derive(Clone, Debug)]
enum ReplicaRole {
    Leader {
        state: LeaderState,
        /// End of the previous leader's [lease](KafkaSettings::lease).
        takes_requests_at: Instant,
        /// The messages to and from each follower, by broker index.
        followers: Vec<Follower>,
    },
    Follower {
        /// Time of the last message from any leader.
        leader_seen_at: Instant,
        /// Whether the log has been truncated to that of the current leader.
        is_reconciled: bool,
    },
    /// An earlier incarnation was the leader in the current epoch.
    Resigning,
}

/// The state of a leader's messages to one follower.
#[derive(Clone, Copy, Debug)]
struct Follower {
    /// End of the records sent.
    sent: u64,
    last_contact: Instant,
    /// Time of the last progress, or of the last resend for lack of it.
    waiting_since: Instant,
    /// Delay from `waiting_since` to the next resend. Doubles with each resend.
    backoff: Span,
    /// End of the records that were last sent again.
    resent: u64,
    /// Highest log end at which the follower has missed a message since the last resend.
    gap: Option<u64>,
}

impl Follower {
    /// Returns the offset from which missed records must be resent now. A gap is not filled until
    /// the previous resend has arrived; otherwise reordered messages would multiply until they
    /// saturate the link.
    fn due_gap(&self, durable_end: Option<u64>) -> Option<u64> {
        Some(self.gap?.max(durable_end?)).filter(|end| *end >= self.resent)
    }
}

#[derive(Clone, Debug)]
pub(super) struct ReplicaManager {
    settings: KafkaSettings,
    service: ServiceId,
    brokers: Vec<NodeId>,
    coordinators: Vec<NodeId>,
    /// Index of this broker.
    me: usize,
    partitions: Vec<PartitionReplica>,
    request: PendingRequest,
    next_heartbeat: Instant,
    /// Whether the controller has answered a heartbeat. A restarted broker does nothing until then.
    has_session: bool,
    /// Timer of the next tick, and its time.
    tick: Option<(TimerId, Instant)>,
}

impl ReplicaManager {
    pub(super) fn new(
        settings: KafkaSettings,
        setup: &ServiceSetup<'_>,
        logs: &BrokerLogs,
    ) -> Self {
        let replica = |log_index| PartitionReplica {
            partition: logs.partition(log_index),
            leadership: None,
            role: ReplicaRole::Follower { leader_seen_at: Instant::ZERO, is_reconciled: false },
            committed: 0,
        };
        ReplicaManager {
            settings,
            service: setup.service,
            brokers: setup.nodes().into(),
            coordinators: setup.cluster.coordinators.clone(),
            me: setup.member.into(),
            partitions: (0..logs.count()).map(replica).collect(),
            request: PendingRequest::new(Arc::clone(setup.cluster)),
            next_heartbeat: Instant::ZERO,
            has_session: false,
            tick: None,
        }
    }

    pub(super) fn is_leader(&self, log_index: usize) -> bool {
        matches!(self.partitions[log_index].role, ReplicaRole::Leader { .. })
    }

    pub(super) fn leadership(&self, log_index: usize) -> Option<LeaderAndIsr> {
        self.partitions[log_index].leadership
    }

    pub(super) fn leader_node(&self, log_index: usize) -> Option<NodeId> {
        Some(self.brokers[usize::from(self.leadership(log_index)?.leader)])
    }

    /// Returns the longest time for which a follower has been silent, among those for which this
    /// broker's commits wait.
    fn longest_silence(&self, log_index: usize, now: Instant) -> Span {
        let PartitionReplica {
            role: ReplicaRole::Leader { state, followers, .. },
            leadership: Some(leadership),
            ..
        } = &self.partitions[log_index]
        else {
            return Span::ZERO;
        };
        let silences =
            state.awaited(*leadership).map(|broker| now.since(followers[broker].last_contact));
        silences.max().unwrap_or_default()
    }

    fn has_enough_replicas(&self, leadership: LeaderAndIsr, cx: &mut Cx) -> bool {
        leadership.in_sync.count_ones() >= self.settings.min_insync_replicas.into()
            || cx.bug(bugs::MIN_INSYNC_IGNORED)
    }

    /// Whether this broker leads a log, and answers requests that need its replicas neither with
    /// `NOT_ENOUGH_REPLICAS` nor with `REQUEST_TIMED_OUT`. Once requests have timed out, new ones
    /// fail at once, because Kafka's clients would find the real leader in their metadata.
    pub(super) fn takes_requests(&self, log_index: usize, cx: &mut Cx) -> bool {
        let PartitionReplica { role, leadership, .. } = &self.partitions[log_index];
        let ReplicaRole::Leader { takes_requests_at, .. } = *role else { return false };
        takes_requests_at <= cx.now()
            && leadership.is_some_and(|known| self.has_enough_replicas(known, cx))
            && (self.longest_silence(log_index, cx.now()) <= REQUEST_TIMEOUT
                || cx.bug(bugs::FENCED_LEADER_HOLDS_CLIENTS))
    }

    /// Whether this broker leads a log, and waits for a follower that may have left it.
    pub(super) fn seems_fenced(&self, log_index: usize, now: Instant) -> bool {
        self.longest_silence(log_index, now) > self.settings.lease()
    }

    /// Whether the readers of a log should try another broker: this one cannot commit, has lost the
    /// leader, or is out of sync and lacks committed records (KIP-392).
    pub(super) fn is_stale(&self, log_index: usize, logs: &BrokerLogs, now: Instant) -> bool {
        let replica = &self.partitions[log_index];
        let ReplicaRole::Follower { leader_seen_at, .. } = replica.role else {
            return self.longest_silence(log_index, now) > REQUEST_TIMEOUT;
        };
        now.since(leader_seen_at) > MAX_STALENESS || logs.durable_end(log_index) < replica.committed
    }

    /// See [`Broker::in_sync`](super::Broker::in_sync).
    pub(super) fn in_sync(&self) -> impl Iterator<Item = (Partition, u32, NodeId)> {
        let led = (0..self.partitions.len()).filter(|log_index| self.is_leader(*log_index));
        let led =
            led.filter_map(|log_index| Some((log_index, self.partitions[log_index].leadership?)));
        led.flat_map(|(log_index, leadership)| {
            let brokers = self.brokers.iter().enumerate();
            let partition = self.partitions[log_index].partition;
            let in_sync = brokers.filter(move |(n, _)| leadership.is_in_sync(*n));
            in_sync.map(move |(_, broker)| (partition, leadership.epoch, *broker))
        })
    }

    fn others(&self) -> impl Iterator<Item = usize> + use<> {
        let me = self.me;
        (0..self.brokers.len()).filter(move |broker| *broker != me)
    }

    /// Handles a timer. Returns false if it belongs to another component.
    pub(super) fn on_timer(&mut self, timer: TimerId, logs: &mut BrokerLogs, cx: &mut Cx) -> bool {
        if self.tick.take_if(|(tick_timer, _)| *tick_timer == timer).is_none() {
            return self.request.on_timer(timer, cx) != TimerOutcome::Unrelated;
        }
        let mut ends = Vec::new();
        for log_index in (0..logs.input_count()).filter(|log_index| self.is_leader(*log_index)) {
            logs.produce(log_index, cx);
            ends.push((logs.partition(log_index), logs.log(log_index).end()));
        }
        logs.sync(cx);
        self.others().for_each(|broker| self.replicate(broker, logs, cx));
        self.ask_controller(cx);
        self.send_heartbeat(cx);
        let next = logs.input().next_arrival(&ends, cx.elapsed()).unwrap_or(HEARTBEAT);
        self.schedule_tick((next + LINGER).min(HEARTBEAT), cx);
        true
    }

    /// Sends a heartbeat to all coordinators if one is due. Only their leader reads it.
    fn send_heartbeat(&mut self, cx: &mut Cx) {
        if cx.now() < self.next_heartbeat {
            return;
        }
        self.next_heartbeat = cx.now() + HEARTBEAT;
        let partitions = self.partitions.iter().map(|replica| {
            let resigns = matches!(replica.role, ReplicaRole::Resigning);
            (replica.partition, replica.leadership.map(|known| known.epoch), resigns)
        });
        let heartbeat = BrokerHeartbeat {
            service: self.service.0,
            broker: self.me as u16,
            incarnation: cx.incarnation(),
            session_timeout: self.settings.broker_session_timeout,
            partitions: partitions.collect(),
        };
        let message = Message::service(ClientId::SERVICE, heartbeat);
        self.coordinators.iter().for_each(|node| cx.send(*node, message.clone()));
    }

    /// Whether no controller request is pending, and every follower has caught up on the partitions
    /// that this broker leads.
    pub(super) fn is_idle(&self, logs: &BrokerLogs) -> bool {
        let is_replicated = |(log_index, replica): (usize, &PartitionReplica)| match &replica.role {
            ReplicaRole::Leader { state, .. } => {
                let end = logs.log(log_index).end();
                replica.committed == end
                    && self.others().all(|broker| state.followers[broker].durable_end == Some(end))
            }
            ReplicaRole::Follower { is_reconciled, .. } => *is_reconciled,
            ReplicaRole::Resigning => false,
        };
        !self.request.is_busy() && self.partitions.iter().enumerate().all(is_replicated)
    }

    /// Keeps skipped quiet time from counting as missed heartbeats of other brokers.
    pub(super) fn on_skip(&mut self, length: Span) {
        for replica in &mut self.partitions {
            match &mut replica.role {
                ReplicaRole::Leader { state, followers, .. } => {
                    for (progress, follower) in state.followers.iter_mut().zip(followers) {
                        follower.last_contact += length;
                        progress.caught_up_at += length;
                    }
                }
                ReplicaRole::Follower { leader_seen_at, .. } => *leader_seen_at += length,
                ReplicaRole::Resigning => {}
            }
        }
    }

    pub(super) fn on_appended(&mut self, cx: &mut Cx) {
        self.schedule_tick(Span::ZERO, cx);
    }

    /// Makes the next tick come after this time at the latest.
    fn schedule_tick(&mut self, after: Span, cx: &mut Cx) {
        let due = cx.now() + after;
        if let Some((timer, _)) = self.tick.take_if(|(_, scheduled_at)| *scheduled_at > due) {
            cx.cancel_timer(timer);
        }
        self.tick.get_or_insert_with(|| (cx.set_timer(Lane(0), after, u64::MAX), due));
    }

    /// Sends a follower the state and the new batches of the partitions that this broker leads.
    fn replicate(&mut self, broker: usize, logs: &BrokerLogs, cx: &mut Cx) {
        let mut updates = Vec::new();
        for (log_index, replica) in self.partitions.iter_mut().enumerate() {
            let (ReplicaRole::Leader { state, followers, .. }, Some(leadership)) =
                (&mut replica.role, replica.leadership)
            else {
                continue;
            };
            let (log, follower) = (logs.log(log_index), &mut followers[broker]);
            let progress = state.followers[broker];
            let due_gap = follower.due_gap(progress.durable_end);
            let from = match progress.durable_end {
                // A follower receives no records until it has reported its end offset.
                None => log.end(),
                // Resend the records that did not arrive. A follower that has been silent since
                // the last resend is down, or is still receiving that resend.
                Some(end)
                    if cx.now().since(progress.caught_up_at) > CATCH_UP_TIME
                        && cx.now().since(follower.waiting_since) >= follower.backoff
                        && follower.last_contact >= follower.waiting_since =>
                {
                    follower.backoff = MAX_BACKOFF.min(follower.backoff * 2);
                    follower.waiting_since = cx.now();
                    end
                }
                Some(_) => due_gap.map_or(follower.sent, |gap| gap.min(follower.sent)),
            };
            // A resend covers everything up to the log end, and so fills any reported gap.
            if from < follower.sent {
                cx.probe(Probe::ReplicationResent);
                (follower.resent, follower.gap) = (log.end(), None);
            } else if due_gap.is_some() {
                follower.gap = None;
            }
            follower.sent = log.end();
            let log_start = logs.readable(log_index).start;
            let needs_snapshot = log_index >= logs.input_count() && from < log_start;
            let batches = log.batches_from(from.max(log_start)).flatten();
            updates.push(LeaderUpdate {
                partition: logs.partition(log_index),
                leadership,
                epochs: log.epochs().to_vec(),
                log_start,
                snapshot: logs.snapshot(log_index).filter(|_| needs_snapshot).cloned(),
                high_watermark: replica.committed,
                from,
                batches: batches.map(BatchImage::from).collect(),
            });
        }
        if !updates.is_empty() {
            self.send(broker, Replication::FromLeader(updates), cx);
        }
    }

    /// Reports the durable ends of the partitions that `leader` leads.
    fn report_to(&self, leader: usize, logs: &BrokerLogs, cx: &mut Cx) {
        let ends = self.partitions.iter().enumerate().filter_map(|(log_index, replica)| {
            let leadership =
                replica.leadership.filter(|leadership| usize::from(leadership.leader) == leader)?;
            matches!(replica.role, ReplicaRole::Follower { is_reconciled: true, .. })
                .then(|| (replica.partition, leadership.epoch, logs.durable_end(log_index)))
        });
        let ends: Vec<_> = ends.collect();
        if !ends.is_empty() {
            self.send(leader, Replication::FromFollower(self.me as u16, ends), cx);
        }
    }

    pub(super) fn send(&self, broker: usize, message: impl MessageBody, cx: &mut Cx) {
        cx.send(self.brokers[broker], Message::service(ClientId::SERVICE, message));
    }

    pub(super) fn on_message(&mut self, message: &Replication, logs: &mut BrokerLogs, cx: &mut Cx) {
        match message {
            Replication::FromLeader(updates) => {
                updates.iter().for_each(|update| self.on_update(update, logs, cx));
                logs.sync(cx);
                if let Some(update) = updates.first()
                    && logs.is_synced()
                {
                    self.report_to(update.leadership.leader.into(), logs, cx);
                }
            }
            &Replication::Missing(from, (partition, epoch), end) => {
                let log_index = logs.index_of(partition).expect("all brokers have the same logs");
                let PartitionReplica { role, leadership, .. } = &mut self.partitions[log_index];
                if let ReplicaRole::Leader { state, followers, .. } = role
                    && leadership.is_some_and(|known| known.epoch == epoch)
                {
                    let follower = &mut followers[usize::from(from)];
                    follower.gap = follower.gap.max(Some(end));
                    if follower.due_gap(state.followers[usize::from(from)].durable_end).is_some() {
                        self.schedule_tick(Span::ZERO, cx);
                    }
                }
            }
            Replication::FromFollower(from, ends) => {
                ends.iter().for_each(|end| self.on_report(usize::from(*from), *end, logs, cx));
            }
        }
        self.advance_high_watermarks(logs, cx);
    }

    /// Applies a leader's update to the local replica.
    fn on_update(&mut self, update: &LeaderUpdate, logs: &mut BrokerLogs, cx: &mut Cx) {
        let log_index = logs.index_of(update.partition).expect("all brokers have the same logs");
        if self.leadership(log_index).is_none_or(|known| known.epoch != update.leadership.epoch) {
            return;
        }
        let (replica, now) = (&mut self.partitions[log_index], cx.elapsed());
        replica.role = ReplicaRole::Follower { leader_seen_at: cx.now(), is_reconciled: true };
        replica.committed = replica.committed.max(update.high_watermark);
        let common_end = logs.log(log_index).common_end(&update.epochs);
        if common_end < logs.log(log_index).end() {
            logs.change(log_index, LogChange::Truncate(common_end), now);
        }
        // The leader no longer has the missing records, so continue at its log start. A request log
        // needs a snapshot for that.
        if common_end < update.log_start
            && (log_index < logs.input_count() || update.snapshot.is_some())
        {
            let (epochs, snapshot) = (update.epochs.clone(), update.snapshot.clone());
            logs.change(log_index, LogChange::RestartAt(update.log_start, epochs, snapshot), now);
        }
        if update.from <= logs.log(log_index).end() {
            update.batches.iter().for_each(|batch| logs.append_replica(log_index, batch, now));
        } else if !update.batches.is_empty() {
            let LeaderAndIsr { epoch, leader, .. } = update.leadership;
            let missing = Replication::Missing(
                self.me as u16,
                (update.partition, epoch),
                logs.log(log_index).end(),
            );
            self.send(leader.into(), missing, cx);
        }
    }

    /// Handles a follower's report of its durable end.
    fn on_report(
        &mut self,
        from: usize,
        (partition, epoch, end): (Partition, u32, u64),
        logs: &BrokerLogs,
        cx: &mut Cx,
    ) {
        let log_index = logs.index_of(partition).expect("all brokers have the same logs");
        let PartitionReplica { role, leadership, .. } = &mut self.partitions[log_index];
        if let ReplicaRole::Leader { state, followers, .. } = role
            && leadership.is_some_and(|known| known.epoch == epoch)
        {
            let (follower, earlier_end) = (&mut followers[from], state.followers[from].durable_end);
            if earlier_end.is_none() {
                follower.sent = end;
            } else if earlier_end < Some(end) {
                (follower.waiting_since, follower.backoff) = (cx.now(), HEARTBEAT);
            }
            follower.last_contact = cx.now();
            let has_caught_up = state.on_report(from, end, logs.durable_end(log_index), cx.now());
            if !has_caught_up && follower.due_gap(Some(end)).is_some() {
                self.schedule_tick(Span::ZERO, cx);
            }
        }
    }

    /// Applies a partition's leadership, which is not older than the known one.
    fn apply_leadership(
        &mut self,
        log_index: usize,
        new: LeaderAndIsr,
        logs: &mut BrokerLogs,
        cx: &mut Cx,
    ) {
        let (replica, now) = (&mut self.partitions[log_index], cx.now());
        let before = replica.leadership.replace(new);
        if before.is_some_and(|before| before.epoch == new.epoch) {
            return;
        }
        if usize::from(new.leader) != self.me {
            let leader_seen_at = match replica.role {
                ReplicaRole::Follower { leader_seen_at, .. } if before.is_some() => leader_seen_at,
                _ => now,
            };
            replica.role = ReplicaRole::Follower { leader_seen_at, is_reconciled: false };
            return;
        }
        // This broker was the leader before it restarted, and may have lost records.
        if before.is_none() && cx.incarnation() > 1 {
            replica.role = ReplicaRole::Resigning;
            return;
        }
        logs.log_mut(log_index).begin_epoch(new.epoch);
        self.schedule_tick(LINGER, cx);
        let replica = &mut self.partitions[log_index];
        let takes_requests_at = match replica.role {
            // The controller has only removed a follower.
            ReplicaRole::Leader { .. } => return,
            ReplicaRole::Follower { leader_seen_at, .. } if before.is_some() => {
                leader_seen_at + self.settings.lease()
            }
            _ => now,
        };
        let epoch_start = logs.log(log_index).end();
        let follower = Follower {
            sent: epoch_start,
            last_contact: now,
            gap: None,
            resent: 0,
            waiting_since: now,
            backoff: HEARTBEAT,
        };
        let followers = vec![follower; self.brokers.len()];
        let state = LeaderState::new(self.brokers.len(), epoch_start, now);
        replica.role = ReplicaRole::Leader { state, takes_requests_at, followers };
        if new.epoch > 0 {
            cx.probe(Probe::PartitionTakenOver);
            let (partition, epoch, end) =
                (logs.partition(log_index), new.epoch, logs.durable_end(log_index));
            cx.observe(Observation::Input(InputEvent::TakenOver { partition, epoch, end }));
        }
    }

    /// Commits the records that all in-sync replicas have on disk, and makes the committed records
    /// on this broker's disk readable.
    fn advance_high_watermarks(&mut self, logs: &mut BrokerLogs, cx: &mut Cx) {
        for log_index in 0..self.partitions.len() {
            let (replica, durable_end) = (&self.partitions[log_index], logs.durable_end(log_index));
            if let Some(leadership) = replica.leadership
                && let ReplicaRole::Leader { state, .. } = &replica.role
                && self.has_enough_replicas(leadership, cx)
            {
                let mut end = state.replicated_end(leadership, durable_end);
                if end < durable_end && cx.bug(bugs::COMMITTED_BY_LEADER_ALONE) {
                    end = durable_end;
                }
                if end > replica.committed {
                    self.partitions[log_index].committed = end;
                    let (partition, epoch) = (logs.partition(log_index), leadership.epoch);
                    let replicas = leadership.in_sync.count_ones() as u16;
                    let committed = InputEvent::Committed { partition, epoch, end, replicas };
                    cx.observe(Observation::Input(committed));
                    self.schedule_tick(LINGER, cx);
                }
            }
            logs.log_mut(log_index)
                .set_high_watermark(self.partitions[log_index].committed.min(durable_end));
        }
    }

    /// Returns the leadership that this broker wants for a partition.
    fn wanted_leadership(&self, log_index: usize, cx: &mut Cx) -> LeaderAndIsr {
        let replica = &self.partitions[log_index];
        let Some(current) = replica.leadership else {
            return LeaderAndIsr::initial(log_index, self.brokers.len());
        };
        let ReplicaRole::Leader { state, .. } = &replica.role else { return current };
        let max_lag = self.settings.replica_lag_time;
        let mut in_sync = state.wanted_isr(current, replica.committed, max_lag, cx.now());
        let lagging = current.in_sync & !in_sync;
        for broker in self.others().filter(|broker| lagging >> broker & 1 == 1) {
            if cx.bug(bugs::LAGGING_REPLICA_KEPT) {
                in_sync |= 1 << broker;
            } else {
                cx.probe(Probe::ReplicaOutOfSync);
            }
        }
        LeaderAndIsr { in_sync, ..current }
    }

    /// Sends the next due change of a leadership to the controller, unless a request is pending.
    fn ask_controller(&mut self, cx: &mut Cx) {
        if self.request.is_busy() || cx.incarnation() > 1 && !self.has_session {
            return;
        }
        for log_index in 0..self.partitions.len() {
            let (expected, new) =
                (self.partitions[log_index].leadership, self.wanted_leadership(log_index, cx));
            if expected != Some(new) {
                return self.alter_partition(log_index, expected, new, cx);
            }
        }
    }

    /// Asks the controller to replace the leadership `expected` with `new` (compare-and-swap).
    fn alter_partition(
        &mut self,
        log_index: usize,
        expected: Option<LeaderAndIsr>,
        new: LeaderAndIsr,
        cx: &mut Cx,
    ) {
        assert!(new.is_in_sync(new.leader.into()), "a leader is in sync");
        if let ReplicaRole::Leader { state, .. } = &mut self.partitions[log_index].role {
            state.proposed_isr = new.in_sync;
        }
        let command = Command::AlterPartition {
            partition: self.partitions[log_index].partition,
            expected,
            new,
        };
        let number = self.request.next_number(cx);
        let request = ClientRequest { number, operation: ClientOperation::Command(command) };
        self.request.start(request, Instant::FAR, cx);
    }

    /// Handles a coordinator's message, which may carry the current leadership of a partition.
    pub(super) fn on_controller_reply(
        &mut self,
        from: NodeId,
        message: &Message,
        logs: &mut BrokerLogs,
        cx: &mut Cx,
    ) {
        if let Message::Service(envelope) = message
            && let Some(NewEpochs(incarnation, epochs)) = envelope.body()
            && *incarnation == cx.incarnation()
        {
            return self.on_new_epochs(epochs, logs, cx);
        }
        let Some((request, Some(answer))) = self.request.on_message(from, message, cx) else {
            return;
        };
        let ClientOperation::Command(Command::AlterPartition { partition, .. }) = request.operation
        else {
            unreachable!("a broker sends no other request")
        };
        self.request.cancel_timer(cx);
        let log_index = logs.index_of(partition).expect("all brokers have the same logs");
        let leadership = LeaderAndIsr::from_answer(answer);
        let replica = &mut self.partitions[log_index];
        if let ReplicaRole::Leader { state, .. } = &mut replica.role {
            state.proposed_isr = 0;
        }
        if replica.leadership.is_none_or(|known| known.epoch <= leadership.epoch) {
            self.apply_leadership(log_index, leadership, logs, cx);
        }
        self.advance_high_watermarks(logs, cx);
        self.ask_controller(cx);
    }

    /// Applies the epochs that are newer than the known ones. The first one of a partition must
    /// come through the controller's log: a deposed controller may report an older epoch than an
    /// earlier incarnation knew.
    fn on_new_epochs(
        &mut self,
        epochs: &[(Partition, LeaderAndIsr)],
        logs: &mut BrokerLogs,
        cx: &mut Cx,
    ) {
        self.has_session = true;
        for &(partition, new) in epochs {
            if let Some(log_index) = logs.index_of(partition)
                && self.leadership(log_index).is_some_and(|known| known.epoch < new.epoch)
            {
                self.apply_leadership(log_index, new, logs, cx);
            }
        }
        self.advance_high_watermarks(logs, cx);
        self.ask_controller(cx);
    }

    /// Continues after the logs were loaded, or more of them has become durable.
    pub(super) fn on_durable(&mut self, logs: &mut BrokerLogs, cx: &mut Cx) {
        if self.tick.is_none() {
            self.ask_controller(cx);
            self.send_heartbeat(cx);
            self.schedule_tick(HEARTBEAT, cx);
        }
        self.advance_high_watermarks(logs, cx);
        self.others().for_each(|broker| self.report_to(broker, logs, cx));
    }
}
