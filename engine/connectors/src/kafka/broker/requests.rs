//! Request logs: the replicated logs through which jobs write to Kafka. The transaction
//! coordinator, each task with a changelog, and each sink partition has one; see the
//! [layout](crate::kafka::layout).
//!
//! The leader appends each request as an entry. Every broker applies the entries below its high
//! watermark to its [`BrokerState`], and the leader then replies. Reads are logged too, with their
//! generation. So a deposed leader cannot answer them, and no later leader accepts an older
//! generation.
//!
//! The leader reports the effects of its own entries to the checkers. Before the first one, it
//! reports the whole state, because its predecessor may have crashed in the middle of a report.
//!
//! An *own* entry is one that this broker appended as the leader. A *marker* commits or aborts a
//! transaction in one log. A *foreign* transaction belongs to another job that shares a topic.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::{Generation, Partition};
use stormglass_api::log::InputLog;
use stormglass_api::planted::BuggifyPoint;
use stormglass_cluster::connector::sink::SinkProgress;
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::Message;
use stormglass_cluster::message::acking::{Offsets, OffsetsRequest};
use stormglass_cluster::message::service::{ClientId, Envelope};
use stormglass_cluster::message::topics::{ChangePacket, ChangelogRequest};
use stormglass_cluster::services::replies::Replies;
use stormglass_sim::node::{CloseReason, ConnId, Lane, TimerId};
use stormglass_sim::sorted::{SortedMap, ascending};
use stormglass_sim::time::{Instant, Span};

use super::logs::{BrokerLogs, to_millis};
use crate::kafka::bugs;
use crate::kafka::group::members::HostedMembers;
use crate::kafka::group::{GroupReply, GroupRequest};
use crate::kafka::messages::{EntryResult, LogReply, SinkReply, SinkRequest, TransactionalId};
use crate::kafka::settings::Acks;
use crate::kafka::state::BrokerState;
use crate::kafka::state::entry::{Entry, LogRequest, Reporter, StateChange};
use crate::kafka::state::shared_topics::ForeignTransaction;

/// Time after which an unconfirmed marker is sent again.
const MARKER_RETRY: Span = Span::millis(400);
/// Maximum delay before forwarded records are resent. The delay doubles with each retry.
const MAX_FORWARD_RETRY: Span = Span::secs(8);
/// Timer token of the next transaction timeout.
const EXPIRY_TOKEN: u64 = u64::MAX - 1;

/// An entry that this broker has appended as the leader.
#[derive(Clone, Debug)]
struct OwnEntry {
    offset: u64,
    appended_at: Instant,
    request: Option<(ConnId, Arc<Envelope>)>,
}

/// One broker's replica of a request log, with the state that its applied entries have built.
#[derive(Clone, Debug)]
pub(super) struct RequestLog {
    /// Index among the broker's logs.
    pub(super) log: usize,
    pub(super) state: BrokerState,
    empty_state: Arc<BrokerState>,
    /// Members of the consumer groups, if spouts subscribe. The leader is their coordinator.
    members: Option<HostedMembers>,
    is_replicated: bool,
    /// CPU time to accept one record.
    record_cpu: Span,
    /// Offset of the first entry that is not applied.
    pub(super) applied: u64,
    /// Offset of the last snapshot that was test-restored. The next test is at twice this offset,
    /// to limit the cost.
    verified: u64,
    /// Whether this broker leads, and has reported the state at `applied`.
    pub(super) is_reported: bool,
    own_entries: VecDeque<OwnEntry>,
    /// Connections that have sent requests, except those of sinks, which need to learn of a new
    /// leader only if they await an answer. They are closed when this broker stops leading.
    clients: Vec<ConnId>,
    expiry_timer: Option<TimerId>,
    /// Time at which each unconfirmed marker was last sent to its log.
    sent_markers: SortedMap<(TransactionalId, u16), Instant>,
    /// For each receiving log: the first record of the last send, the time of that send, and the
    /// retry delay.
    sent_records: SortedMap<u16, (u64, Instant, Span)>,
    /// Answers to commits, which wait for the markers.
    commit_replies: Vec<(ConnId, ClientId, LogReply)>,
    /// The open transactions of other jobs, as this leader has last logged them.
    foreign: Option<Vec<ForeignTransaction>>,
    /// Requests to the leaders of other logs, which may be lost.
    pub(super) outbox: Vec<LogRequest>,
}

impl RequestLog {
    pub(super) fn new(
        log: usize,
        state: BrokerState,
        members: Option<HostedMembers>,
        is_replicated: bool,
        cpu: Span,
    ) -> Self {
        RequestLog {
            log,
            empty_state: Arc::new(state.clone()),
            state,
            members,
            is_replicated,
            record_cpu: cpu,
            applied: 0,
            verified: 0,
            is_reported: false,
            own_entries: VecDeque::new(),
            clients: Vec::new(),
            expiry_timer: None,
            sent_markers: SortedMap::new(),
            sent_records: SortedMap::new(),
            commit_replies: Vec::new(),
            foreign: None,
            outbox: Vec::new(),
        }
    }

    /// Returns the highest generation in the state and in the unapplied entries of earlier leaders.
    pub(super) fn newest_generation(&self, logs: &BrokerLogs) -> Generation {
        let inherited_end = self.own_entries.front().map_or(u64::MAX, |own_entry| own_entry.offset);
        let inherited = logs.entries(self.log, self.applied..inherited_end);
        inherited.map(|(_, entry)| entry.generation).fold(self.state.generation, Ord::max)
    }

    pub(super) fn on_closed(&mut self, conn: ConnId, reason: CloseReason, cx: &mut Cx) {
        if let Some(members) = &mut self.members {
            members.on_closed(conn, reason, cx);
        }
        self.clients.retain(|client| *client != conn);
    }

    /// Logs an admitted request, as the leader.
    pub(super) fn on_request(
        &mut self,
        conn: ConnId,
        request: Arc<Envelope>,
        logs: &mut BrokerLogs,
        replies: &mut Replies,
        cx: &mut Cx,
    ) {
        let client = request.client;
        let is_producer = request.body::<LogRequest>().is_some();
        if self.is_replicated && !is_producer && !self.clients.contains(&conn) {
            self.clients.push(conn);
        }
        let change = if let Some(request) = request.body::<SinkRequest>() {
            let is_commit = matches!(request, SinkRequest::Commit(..));
            if is_commit && (logs.is_rewriting() || cx.buggify(BuggifyPoint::CommitBusy)) {
                let busy =
                    SinkReply { progress: Some(SinkProgress::CommitRefused), lost: [].into() };
                return replies.write(conn, Message::service(client, busy), cx);
            }
            StateChange::of_sink(request, &self.state.cluster)
        } else if let Some(LogRequest { change, .. }) = request.body() {
            change.clone()
        } else if let Some(request) = request.body::<Offsets>() {
            if let Some(members) = &mut self.members
                && request.request == OffsetsRequest::Commit
                && !members.accepts_commit(&request.positions, conn, client, cx)
            {
                let refusal = Message::service(client, GroupReply::CommitRefused);
                return replies.write(conn, refusal, cx);
            }
            StateChange::Offsets(request.component, request.positions.clone())
        } else if let Some((request, members)) =
            request.body::<GroupRequest>().zip(self.members.as_mut())
        {
            let Some((reply, commit)) = members.on_request(request, conn, client.task, cx) else {
                return;
            };
            if let Some((spout, positions)) = commit {
                self.append(StateChange::Offsets(spout, positions), None, logs, cx);
            }
            return replies.write(conn, Message::service(client, reply), cx);
        } else if request.body::<ChangePacket>().is_some() {
            return;
        } else {
            match request.body().expect("clients of Kafka send nothing else") {
                ChangelogRequest::Commit(transaction) => StateChange::Task(Arc::clone(transaction)),
                ChangelogRequest::Subscribe { .. } => StateChange::Nothing,
                ChangelogRequest::ChunkReceived => {
                    self.state.changelogs.on_chunk_acked(client.task, conn);
                    return self.state.send_updates(replies, cx);
                }
            }
        };
        let (records, _bytes) = change.records();
        let cpu = self.record_cpu * records;
        if !cpu.is_zero() {
            cx.spend(Lane(0), cpu);
        }
        let acks = self.state.log.kafka.acks;
        let is_early = change.plain_outputs().is_some()
            && (acks != Acks::All || is_producer && cx.bug(bugs::ACKED_BEFORE_REPLICATED));
        if let StateChange::Sequenced { sequence, .. } = change
            && is_early
            && acks != Acks::Nobody
        {
            let reply =
                LogReply { log: self.state.log.number, sequence, result: EntryResult::default() };
            replies.write(conn, Message::service(client, reply), cx);
        }
        self.append(change, Some((conn, request)), logs, cx);
        if is_early {
            self.own_entries.back_mut().expect("it was appended").request = None;
        }
    }

    /// Appends a change as the leader. `request` is answered when the entry is applied. Any change
    /// in the open transactions of other jobs is logged first.
    pub(super) fn append(
        &mut self,
        change: StateChange,
        request: Option<(ConnId, Arc<Envelope>)>,
        logs: &mut BrokerLogs,
        cx: &mut Cx,
    ) {
        if let Some(open) = self.changed_foreign(cx) {
            self.foreign = Some(open.clone());
            self.append(StateChange::Foreign(open), None, logs, cx);
        }
        let ClientId { task, generation, .. } =
            request.as_ref().map_or(ClientId::SERVICE, |(_, request)| request.client);
        let (now, reported) = (cx.elapsed(), if self.is_reported { self.applied } else { 0 });
        let entry = Entry { at: to_millis(now), reported, task, generation, change };
        let offset = logs.append_entry(self.log, &Arc::new(entry), now);
        self.own_entries.push_back(OwnEntry { offset, appended_at: now, request });
    }

    /// Returns the open transactions of other jobs, if they differ from those last logged.
    fn changed_foreign(&self, cx: &mut Cx) -> Option<Vec<ForeignTransaction>> {
        self.state.sinks.foreign(cx).filter(|open| self.foreign.as_ref() != Some(open))
    }

    /// Returns the age of another job's open transaction that holds back committed records on this
    /// leader, if any.
    pub(super) fn held_back(&self, cx: &Cx) -> Option<Span> {
        self.foreign.as_ref().and_then(|_| self.state.sinks.held_back(to_millis(cx.elapsed())))
    }

    pub(super) fn on_skip(&mut self, length: Span) {
        if let Some(members) = &mut self.members {
            members.skipped += length;
        }
    }

    pub(super) fn has_timer(&self, timer: TimerId) -> bool {
        self.expiry_timer == Some(timer)
    }

    pub(super) const fn on_expiry_timer(&mut self) {
        self.expiry_timer = None;
    }

    /// Applies the entries below the high watermark.
    pub(super) fn advance(
        &mut self,
        is_leader: bool,
        logs: &mut BrokerLogs,
        replies: &mut Replies,
        cx: &mut Cx,
    ) {
        if !is_leader {
            self.disconnect(replies, cx);
        }
        let applied_before = self.applied;
        let readable = logs.readable(self.log);
        // The log no longer continues the applied state, so rebuild the state from the snapshot.
        if self.applied < readable.start || self.applied > logs.log(self.log).end() {
            self.state = (*self.empty_state).clone();
            if let Some(snapshot) = logs.snapshot(self.log) {
                self.state.restore(snapshot);
            }
            self.applied = readable.start;
        }
        if self.applied < readable.end && !self.is_late(readable.end, cx) {
            for (offset, entry) in logs.entries(self.log, self.applied..readable.end) {
                self.apply(offset, entry, logs.input(), replies, cx);
            }
            self.state.send_updates(replies, cx);
        }
        if !self.is_replicated {
            self.report_state(cx);
        }
        if self.is_reported && self.applied != applied_before {
            self.state.sinks.announce(cx);
        }
        if self.is_replicated && self.is_reported {
            self.complete_transactions(replies, cx);
            self.forward_records(cx.elapsed());
        }
    }

    /// Whether the lease on the entries before `end` has expired, so that a new leader may already
    /// have reported them. They are then not applied until a new entry commits within its lease,
    /// which proves that this broker is still the leader.
    fn is_late(&self, end: u64, cx: &mut Cx) -> bool {
        let newest = self.own_entries.iter().take_while(|own_entry| own_entry.offset < end).last();
        // A tenth of the lease allows for the drift of clocks.
        let lease = self.state.log.kafka.lease().scale(9, 10);
        self.is_replicated
            && newest.is_some_and(|own_entry| cx.elapsed().since(own_entry.appended_at) > lease)
    }

    /// Sends the markers that are due, and answers the commits whose markers are written.
    fn complete_transactions(&mut self, replies: &mut Replies, cx: &mut Cx) {
        let (participants, now) = (self.state.participants(), cx.elapsed());
        self.sent_markers.retain(|_, sent_at| now.since(*sent_at) < MARKER_RETRY);
        let mut due = Vec::new();
        // Another job's open transaction can hide this job's commits, and ends without a marker
        // from this job. The markers of such commits are therefore sent repeatedly, as a poll.
        let is_shared = cx.shared_server().is_some();
        for (id, log) in participants.unwritten().chain(participants.hidden().filter(|_| is_shared))
        {
            if !self.sent_markers.contains_key(&(id, log)) {
                self.sent_markers.insert((id, log), now);
                due.push(log);
            }
        }
        for log in ascending(due) {
            let change = StateChange::WriteMarkers(self.applied, participants.unfinished(log));
            self.outbox.push(LogRequest { log, change });
        }
        // A commit is answered once neither its task nor an older generation has an unwritten
        // marker.
        let answered = self.commit_replies.extract_if(.., |(_, client, _)| {
            let mut unwritten = participants.unwritten();
            !unwritten.any(|(id, _)| id.task == client.task || id.generation < client.generation)
        });
        for (conn, client, reply) in answered {
            replies.write(conn, Message::service(client, reply), cx);
        }
    }

    /// Sends unconfirmed records to the logs that must receive them, retrying with exponential
    /// backoff.
    fn forward_records(&mut self, now: Instant) {
        for (log, first, records) in self.state.forwards.unconfirmed() {
            let retry = match self.sent_records.get(&log).filter(|(sent, ..)| *sent == first) {
                Some(&(_, sent_at, retry)) if now.since(sent_at) < retry => continue,
                Some(&(.., retry)) => (retry * 2).min(MAX_FORWARD_RETRY),
                None => MARKER_RETRY,
            };
            self.sent_records.insert(log, (first, now, retry));
            let change = StateChange::Forward(self.state.log.number, first, records.to_vec());
            self.outbox.push(LogRequest { log, change });
        }
    }

    pub(super) fn take_snapshot(&mut self, logs: &mut BrokerLogs, cx: &mut Cx) {
        let snapshot = self.state.snapshot(cx);
        if self.applied >= 2 * self.verified {
            self.verified = self.applied;
            (*self.empty_state).clone().assert_restores(&snapshot);
        }
        logs.set_snapshot(self.log, self.applied, snapshot);
    }

    /// Appends an empty entry if the leader needs one, and returns whether it has.
    pub(super) fn append_if_due(&mut self, logs: &mut BrokerLogs, cx: &mut Cx) -> bool {
        let is_due = match self.own_entries.back() {
            // A committed entry is still here only if its lease has expired.
            Some(last) => last.offset < logs.readable(self.log).end,
            None => self.is_entry_due(cx),
        };
        if is_due {
            self.append(StateChange::Nothing, None, logs, cx);
        }
        is_due
    }

    /// Whether the leader must append an empty entry: to report its state, to time out a
    /// transaction, or to end another job's transaction. Otherwise sets the timer for the next
    /// timeout.
    fn is_entry_due(&mut self, cx: &mut Cx) -> bool {
        let expiry = self.state.next_expiry().filter(|_| !cx.are_timeouts_suspended());
        let millis_left = expiry.map(|expiry| expiry - to_millis(cx.elapsed()));
        if let Some(millis_left @ 1..) = millis_left
            && self.expiry_timer.is_none()
        {
            let after = Span::millis(millis_left.unsigned_abs());
            self.expiry_timer = Some(cx.set_timer(Lane(0), after, EXPIRY_TOKEN));
        }
        !self.is_reported
            || millis_left.is_some_and(|millis_left| millis_left <= 0)
            || self.held_back(cx).is_some() && self.changed_foreign(cx).is_some()
    }

    /// Reports the whole state to the checkers, once per leadership.
    fn report_state(&mut self, cx: &mut Cx) {
        if !core::mem::replace(&mut self.is_reported, true) {
            self.state.report_all(cx);
        }
    }

    /// Closes the connections of all clients, which may have missed a reply.
    fn disconnect(&mut self, replies: &mut Replies, cx: &mut Cx) {
        self.is_reported = false;
        self.foreign = None;
        let requests = self.own_entries.drain(..).filter_map(|own_entry| own_entry.request);
        self.clients.extend(requests.map(|(conn, _)| conn));
        self.clients.extend(self.commit_replies.drain(..).map(|(conn, ..)| conn));
        if let Some(members) = &mut self.members {
            members.clear();
        }
        for conn in ascending(self.clients.drain(..)) {
            replies.forget(conn);
            cx.close(conn);
        }
    }

    /// Applies a committed entry. For an own entry, also reports its effects and answers its
    /// request.
    fn apply(
        &mut self,
        offset: u64,
        entry: &Entry,
        input: &InputLog,
        replies: &mut Replies,
        cx: &mut Cx,
    ) {
        let own_entry = self.own_entries.pop_front_if(|own_entry| own_entry.offset == offset);
        let is_own = own_entry.is_some();
        if is_own {
            self.report_state(cx);
        }
        let request = own_entry.and_then(|own_entry| own_entry.request);
        let from = request.as_ref().map(|(conn, _)| *conn);
        let result = self.state.apply(offset, entry, from, &mut Reporter { cx, is_on: is_own });
        self.applied = offset + 1;
        if is_own {
            self.outbox.extend(self.state.confirm(entry));
        }
        let Some((conn, request)) = request else { return };
        let client = request.client;
        if let StateChange::Sequenced { sequence, .. } = entry.change {
            let reply = LogReply { log: self.state.log.number, sequence, result };
            if entry.change.is_commit() {
                self.commit_replies.push((conn, client, reply));
            } else {
                replies.write(conn, Message::service(client, reply), cx);
            }
        } else if let Some(request) = request.body::<SinkRequest>() {
            let progress = request.progress().filter(|_| !result.is_refused);
            if progress.is_some() || result.is_refused {
                let reply = SinkReply { progress, lost: result.lost };
                replies.write(conn, Message::service(client, reply), cx);
            }
        } else if let Some(request) = request.body::<Offsets>() {
            replies.write(conn, Message::service(client, self.offsets(request, input)), cx);
        } else if let Some(&ChangelogRequest::Subscribe { retained, standby, local }) =
            request.body()
        {
            self.state.changelogs.subscribe(conn, client, retained, standby, local);
        }
    }

    /// Returns the reply to an offset request. The reply to a commit lists only the committed
    /// partitions.
    fn offsets(&self, request: &Offsets, input: &InputLog) -> Offsets {
        let is_listed =
            |partition| request.positions.iter().any(|(listed, _)| *listed == partition);
        let position = |partition: Partition| {
            let offset = self.state.committed_offset(request.component, partition)?;
            match request.request {
                OffsetsRequest::Committed => Some((partition, offset)),
                OffsetsRequest::Commit => is_listed(partition).then_some((partition, offset)),
                OffsetsRequest::Before(window) => {
                    let input = &input.partitions[usize::from(partition.0)];
                    Some((partition, input.window_start(offset, window)))
                }
            }
        };
        let partitions = (0..input.partitions.len() as u16).map(Partition);
        Offsets { positions: partitions.filter_map(position).collect(), ..*request }
    }
}
