//! The source reader of a task in a consumer group, like the `KafkaSpout` of Storm 1.
//!
//! The reader polls the group while its task fetches. Heartbeats continue when the task stops
//! fetching, as those of the Java client's background thread do. The committed offset of a
//! partition is that of its first unfinished record. With at-most-once delivery, it is committed
//! before the records are emitted.
//!
//! A `Root` is the partition and offset of a record. A record is *unfinished* from its fetch until
//! it is acked.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use stormglass_api::ids::{Partition, Root};
use stormglass_api::topology::SourceKind;
use stormglass_cluster::cluster::Recovery;
use stormglass_cluster::connector::client::ClientEvent;
use stormglass_cluster::connector::source::{SourceContext, SourceReader, SourceSetup};
use stormglass_cluster::message::acking::{Offsets, OffsetsRequest};
use stormglass_cluster::message::fetch::{Fetch, Records};
use stormglass_cluster::message::service::{ClientId, MessageBody};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::input::InputEvent;
use stormglass_cluster::quiet::TimerRole;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use super::{ConsumerGroupSettings, GroupReply, GroupRequest};

/// Progress in a partition that the member owns.
#[derive(Clone, Debug, Default)]
struct OwnedPartition {
    committed: u64,
    /// Offset of the first record that was never fetched.
    next: u64,
    /// Fetched records that are not acked.
    unfinished: BTreeSet<u64>,
    /// Unfinished records that must be fetched again.
    failed: BTreeSet<u64>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct GroupReader {
    settings: ConsumerGroupSettings,
    commit_interval: Span,
    is_at_most_once: bool,
    /// Number of connections lost so far, which selects the broker to try next.
    lost_connections: usize,
    is_timer_set: bool,
    /// Assigned partitions whose committed offsets are not known yet.
    starting: Vec<Partition>,
    owned: SortedMap<Partition, OwnedPartition>,
    /// Time for which the coordinator has not answered, in whole heartbeat intervals. Only one
    /// request is in flight at a time, so that a commit cannot race with a change of the
    /// assignment.
    unanswered_for: Option<Span>,
    is_poll_due: bool,
    next_commit_at: Instant,
    /// The task's fetch that has not been answered yet.
    waiting: Option<Fetch>,
    /// Number of unanswered fetches. A failure or a new partition adds one.
    fetches_in_flight: u32,
    /// Rotates the partition order, in case the task has no capacity for a record from each.
    turn: usize,
    /// With at-most-once delivery: records that wait for their offsets to be committed.
    held: Option<Records>,
}

impl GroupReader {
    /// Creates the reader of a spout, or returns the reason why it cannot join a group.
    pub(crate) fn subscribe(
        settings: ConsumerGroupSettings,
        setup: &SourceSetup<'_>,
    ) -> Result<Box<dyn SourceReader>, String> {
        let is_replay = matches!(setup.recovery, Recovery::Replay(..));
        let Some(acking) = setup.recovery.acking().filter(|_| !is_replay) else {
            let reason = "with this recovery mechanism the job assigns the partitions itself, as \
                Flink does, and `group` needs \"changelog\", \"acking\" or \"stateful-bolts\"";
            return Err(reason.into());
        };
        if setup.component.timing.source.is_some() {
            let reason = "watermarks need a fixed partition assignment, but `group` moves \
                          partitions between tasks";
            return Err(reason.into());
        }
        Ok(Box::new(GroupReader {
            settings,
            commit_interval: acking.commit_interval,
            is_at_most_once: setup.recovery.is_at_most_once(),
            ..GroupReader::default()
        }))
    }

    fn coordinator(&self, cx: &SourceContext) -> NodeId {
        cx.choose_node(cx.nodes(), 0, self.lost_connections)
    }

    fn send(&self, body: impl MessageBody, cx: &mut SourceContext) {
        let coordinator = self.coordinator(cx);
        cx.send_to(coordinator, body);
    }

    /// Returns the offset of the first unfinished record of each partition.
    fn finished(&self) -> Vec<(Partition, u64)> {
        let first =
            |owned: &OwnedPartition| owned.unfinished.first().copied().unwrap_or(owned.next);
        self.owned.iter().map(|(partition, owned)| (*partition, first(owned))).collect()
    }

    /// Sends the next request that awaits a reply of the coordinator, if one is due.
    fn call_coordinator(&mut self, cx: &mut SourceContext) {
        if self.unanswered_for.is_some() {
            return;
        }
        let ClientId { task, generation, lane, .. } = cx.id();
        let component = cx.cluster().topology.component_of(task).id;
        let offsets =
            |request, positions| Offsets { task, generation, component, positions, request, lane };
        if !self.starting.is_empty() {
            self.send(offsets(OffsetsRequest::Committed, Vec::new()), cx);
        } else if self.held.is_some() {
            let fetched = self.owned.iter().map(|(partition, owned)| (*partition, owned.next));
            self.send(offsets(OffsetsRequest::Commit, fetched.collect()), cx);
        } else if self.is_poll_due {
            let finished = self.finished();
            let has_advanced = finished
                .iter()
                .zip(self.owned.values())
                .any(|((_, offset), owned)| *offset > owned.committed);
            if has_advanced && cx.host().now() >= self.next_commit_at {
                self.send(offsets(OffsetsRequest::Commit, finished), cx);
            } else {
                self.is_poll_due = false;
                self.send(GroupRequest::Poll(finished), cx);
            }
        } else {
            return;
        }
        self.unanswered_for = Some(Span::ZERO);
    }

    /// Asks for records if the task waits for them. Failed records come before new ones.
    fn request_records(&mut self, cx: &mut SourceContext) {
        let Some(fetch) = self.waiting.as_ref().filter(|_| self.held.is_none()) else { return };
        let failed = self.owned.iter().flat_map(|(partition, owned)| {
            owned.failed.iter().map(move |offset| (*partition, *offset))
        });
        let (capacity, mut limit) = (fetch.limit as usize, 1);
        let mut from: Vec<(Partition, u64)> = failed.take(capacity).collect();
        if from.is_empty() {
            if self.owned.is_empty() {
                return;
            }
            from.extend(self.owned.iter().map(|(partition, owned)| (*partition, owned.next)));
            self.turn = (self.turn + 1) % from.len();
            from.rotate_left(self.turn);
            from.truncate(capacity);
            limit = (capacity / from.len()) as u32;
        }
        self.fetches_in_flight += 1;
        self.send(Fetch { from, limit, ..*fetch }, cx);
    }

    /// Takes the records of a reply that are still wanted. The reply may be for an earlier fetch.
    fn on_records(&mut self, reply: &Records, cx: &mut SourceContext) {
        self.fetches_in_flight -= 1;
        let Some(fetch) = self.waiting.as_ref().filter(|_| self.held.is_none()) else { return };
        let (mut records, mut capacity) =
            (Records::reply(fetch, &reply.log, Vec::new()), fetch.limit);
        for root in reply.roots() {
            let (partition, offset) = (root.partition(), root.offset());
            let Some(owned) = self.owned.get_mut(&partition).filter(|_| capacity > 0) else {
                continue;
            };
            if offset == owned.next {
                owned.next += 1;
                owned.unfinished.insert(offset);
            } else if !owned.failed.remove(&offset) {
                continue;
            }
            capacity -= 1;
            // Extend the last range if this record follows it.
            match records.ranges.last_mut() {
                Some((other, _, to)) if *other == partition && *to == offset => *to += 1,
                _ => records.ranges.push((partition, offset, offset + 1)),
            }
        }
        records.trimmed.extend(reply.trimmed.iter().copied().filter(|(partition, asked, _)| {
            let owned = self.owned.get(partition);
            owned.is_some_and(|owned| owned.next == *asked || owned.failed.contains(asked))
        }));
        let has_records = !records.ranges.is_empty();
        if has_records && self.is_at_most_once {
            self.held = Some(records);
        } else if has_records || !records.trimmed.is_empty() || self.fetches_in_flight == 0 {
            self.waiting = None;
            cx.deliver(records);
        }
    }

    /// Handles the committed offsets of newly assigned partitions, or the confirmation of a commit,
    /// which releases the held records.
    fn on_offsets(&mut self, offsets: &Offsets, cx: &mut SourceContext) {
        if offsets.request != OffsetsRequest::Commit {
            for partition in core::mem::take(&mut self.starting) {
                let committed = offsets.positions.iter().find(|(other, _)| *other == partition);
                let next = committed.map_or(0, |(_, offset)| *offset);
                let owned = OwnedPartition { committed: next, next, ..OwnedPartition::default() };
                self.owned.insert(partition, owned);
            }
            return self.request_records(cx);
        }
        self.next_commit_at = cx.host().now() + self.commit_interval;
        for (partition, offset) in &offsets.positions {
            if let Some(owned) = self.owned.get_mut(partition) {
                owned.committed = *offset;
            }
        }
        let is_covered = self.owned.values().all(|owned| owned.committed >= owned.next);
        if let Some(records) = self.held.take_if(|_| is_covered) {
            self.waiting = None;
            cx.deliver(records);
        }
    }

    fn on_group_reply(&mut self, reply: &GroupReply, cx: &mut SourceContext) {
        let GroupReply::Polled { lost, revoked, assigned } = reply else {
            // The commit was refused.
            self.next_commit_at = cx.host().now() + self.commit_interval;
            if self.held.is_some() {
                self.abandon_fetch(cx);
            }
            return;
        };
        self.give_up(lost, true, cx);
        self.give_up(revoked, false, cx);
        let ClientId { task, generation, .. } = cx.id();
        for &partition in assigned {
            let event = InputEvent::PartitionAssigned { task, generation, partition };
            cx.host().observe(Observation::Input(event));
            self.starting.push(partition);
        }
    }

    /// Stops reading partitions. If one has unfinished records, all pending records of the task
    /// fail, so that none is pending twice when the partition returns.
    fn give_up(&mut self, partitions: &[Partition], is_lost: bool, cx: &mut SourceContext) {
        let ClientId { task, generation, .. } = cx.id();
        let mut has_unfinished = false;
        for &partition in partitions {
            let event = InputEvent::PartitionRevoked { task, generation, partition, is_lost };
            cx.host().observe(Observation::Input(event));
            let owned = self.owned.remove(&partition);
            has_unfinished |= owned.is_some_and(|owned| !owned.unfinished.is_empty());
        }
        if has_unfinished {
            self.owned.values_mut().for_each(|owned| owned.failed.clone_from(&owned.unfinished));
            cx.fail_pending();
            self.abandon_fetch(cx);
        }
    }

    /// Makes the task fetch again. Held records were never emitted, so they may come again.
    fn abandon_fetch(&mut self, cx: &mut SourceContext) {
        self.waiting = None;
        if let Some(held) = self.held.take() {
            held.roots().for_each(|root| self.mark_failed(root));
        }
        cx.retry();
    }

    fn mark_failed(&mut self, root: Root) {
        if let Some(owned) = self.owned.get_mut(&root.partition())
            && owned.unfinished.contains(&root.offset())
        {
            owned.failed.insert(root.offset());
        }
    }

    /// Gives up the membership, which ends with its connection, and tries the next broker.
    fn on_disconnected(&mut self, cx: &mut SourceContext) {
        let coordinator = self.coordinator(cx);
        cx.disconnect(coordinator);
        let mut lost = core::mem::take(&mut self.starting);
        lost.extend(self.owned.keys());
        self.give_up(&lost, true, cx);
        self.abandon_fetch(cx);
        (self.unanswered_for, self.is_poll_due, self.fetches_in_flight) = (None, false, 0);
        self.lost_connections += 1;
    }

    fn on_heartbeat_timer(&mut self, cx: &mut SourceContext) {
        let ConsumerGroupSettings { heartbeat_interval, session_timeout, .. } = self.settings;
        cx.set_timer(heartbeat_interval, 0);
        self.unanswered_for = self.unanswered_for.map(|waited| waited + heartbeat_interval);
        if self.unanswered_for.is_some_and(|waited| waited > session_timeout + heartbeat_interval) {
            return self.on_disconnected(cx);
        }
        self.is_poll_due |= self.waiting.is_some();
        self.send(GroupRequest::Heartbeat, cx);
    }
}

impl SourceReader for GroupReader {
    fn timer_role(&self) -> TimerRole {
        TimerRole::Heartbeat
    }

    fn kind(&self) -> SourceKind {
        SourceKind::SharedQueue
    }

    fn fetch(&mut self, fetch: Fetch, cx: &mut SourceContext) {
        if !core::mem::replace(&mut self.is_timer_set, true) {
            cx.set_timer(self.settings.heartbeat_interval, 0);
        }
        (self.waiting, self.is_poll_due) = (Some(fetch), true);
        self.call_coordinator(cx);
        self.request_records(cx);
    }

    fn on_event(&mut self, event: ClientEvent<'_>, cx: &mut SourceContext) {
        match event {
            ClientEvent::Reply { message, .. } => {
                if let Some(records) = message.body::<Records>() {
                    self.on_records(records, cx);
                } else if let Some(offsets) = message.body::<Offsets>() {
                    self.unanswered_for = None;
                    self.on_offsets(offsets, cx);
                } else if let Some(reply) = message.body::<GroupReply>() {
                    self.unanswered_for = None;
                    self.on_group_reply(reply, cx);
                }
            }
            ClientEvent::Disconnected { .. } => self.on_disconnected(cx),
            ClientEvent::Timer(_) => self.on_heartbeat_timer(cx),
        }
        self.call_coordinator(cx);
    }

    fn ack(&mut self, records: &[Root], _: &mut SourceContext) {
        for root in records {
            if let Some(owned) = self.owned.get_mut(&root.partition()) {
                owned.unfinished.remove(&root.offset());
            }
        }
    }

    fn fail(&mut self, records: &[Root], cx: &mut SourceContext) {
        records.iter().for_each(|root| self.mark_failed(*root));
        self.request_records(cx);
    }
}
