//! The group coordinator in a broker: tracks the members of the consumer groups.
//!
//! Each member is a `TopicConsumer` of the Kafka model (`kafka::model`), in a group that is named
//! after its spout. The topics of this model are empty, because it decides only who owns a
//! partition and who may commit. Nothing is on disk: with a new coordinator, all members join
//! again.

use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use smol_str::format_smolstr;
use stormglass_api::ids::{ComponentId, Partition, TaskId};
use stormglass_api::planted::BugSwitches;
use stormglass_api::topology::Component;
use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::service::ClientId;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::input::InputEvent;
use stormglass_cluster::probes::Probe;
use stormglass_sim::node::{CloseReason, ConnId};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;

use super::checker::{GroupReport, MemberRequest, PollResult};
use super::{ConsumerGroupSettings, GroupReply, GroupRequest};
use crate::kafka::bugs;
use crate::kafka::model::assignors::Assignor;
use crate::kafka::model::broker::Topics;
use crate::kafka::model::consumer::{AssignmentChange, ConsumerSettings, TopicConsumer};
use crate::kafka::model::membership::{GroupProtocol, MemberSettings};
use crate::kafka::model::record::TopicPartition;
use crate::kafka::model::settings::{BrokerSettings, TopicSettings};

/// A spout, and the offsets that its group has accepted.
type GroupCommit = (ComponentId, Vec<(Partition, u64)>);

/// The group members that this broker coordinates, one per client connection.
#[derive(Clone, Debug)]
pub(crate) struct HostedMembers {
    cluster: Arc<Cluster>,
    settings: ConsumerGroupSettings,
    /// The model, from the first poll after this broker has become the coordinator.
    topics: Option<Topics>,
    consumers: SortedMap<ConnId, TopicConsumer>,
    /// Total skipped quiet time. It does not count towards timeouts, because all members would have
    /// polled.
    pub(crate) skipped: Span,
}

/// Returns whether the model accepts a member's commit of these offsets.
fn commit(
    consumer: &TopicConsumer,
    topics: &mut Topics,
    spout: &Component,
    positions: &[(Partition, u64)],
    now: i64,
) -> bool {
    positions.iter().all(|(partition, offset)| {
        let partition = u32::from(partition.0 - spout.partitions.start);
        let name = TopicPartition { topic: spout.name.clone(), partition };
        consumer.commit_offset(topics, &name, *offset, now).is_ok()
    })
}

impl HostedMembers {
    pub(crate) fn new(cluster: &Arc<Cluster>, settings: ConsumerGroupSettings) -> Self {
        let (cluster, consumers) = (Arc::clone(cluster), SortedMap::new());
        HostedMembers { cluster, settings, topics: None, consumers, skipped: Span::ZERO }
    }

    fn now_ms(&self, cx: &Cx) -> i64 {
        ((cx.elapsed() - self.skipped).nanos() / 1_000_000) as i64
    }

    /// Creates the model, with one empty topic per spout.
    fn begin(&self, cx: &mut Cx) -> Topics {
        let commits_first = self.cluster.recovery.is_at_most_once();
        cx.detail(&GroupReport::Began { commits_first });
        let consumer_session_timeout = self.settings.session_timeout.as_millis();
        let mut topics =
            Topics::new(BrokerSettings { consumer_session_timeout, ..BrokerSettings::default() });
        for spout in self.cluster.topology.spouts() {
            let end = spout.partitions.end.min(self.cluster.partitions);
            let count = u32::from(end.saturating_sub(spout.partitions.start));
            let created = topics.create(&spout.name, count, TopicSettings::default(), 0);
            created.expect("the names of components are unique");
        }
        if self.settings.protocol == GroupProtocol::Consumer {
            let bug = Some(bugs::ASSIGNED_BEFORE_REVOKED).filter(|bug| cx.bug(*bug));
            topics.planted = BugSwitches::new(bug);
        }
        topics
    }

    /// Creates the model consumer that represents a task in the group of its spout.
    fn subscribe(&self, task: TaskId, now: i64) -> TopicConsumer {
        let member = MemberSettings {
            protocol: self.settings.protocol,
            instance: None,
            session_timeout: self.settings.session_timeout.as_millis(),
            max_poll_interval: self.settings.max_poll_interval.as_millis(),
            assignors: vec![self.settings.assignor.unwrap_or(Assignor::Range)],
        };
        let settings =
            ConsumerSettings { auto_commit: None, member, ..ConsumerSettings::default() };
        let name = &self.cluster.topology.component_of(task).name;
        let client_id = format_smolstr!("{task}");
        TopicConsumer::subscribe(settings, name.clone(), client_id, vec![name.clone()], now)
    }

    /// Handles a heartbeat or a poll. Returns the reply to a poll, and the offsets that it commits.
    ///
    /// Sessions expire here instead of on a timer, because only a request can see the difference.
    pub(crate) fn on_request(
        &mut self,
        request: &GroupRequest,
        conn: ConnId,
        task: TaskId,
        cx: &mut Cx,
    ) -> Option<(GroupReply, Option<GroupCommit>)> {
        let now = self.now_ms(cx);
        let is_poll = matches!(request, GroupRequest::Poll(_));
        if is_poll && !self.consumers.contains_key(&conn) {
            self.topics = self.topics.take().or_else(|| Some(self.begin(cx)));
            let consumer = self.subscribe(task, now);
            self.consumers.insert(conn, consumer);
        }
        let (topics, consumer) = (self.topics.as_mut()?, self.consumers.get_mut(&conn)?);
        let heard = MemberRequest { member: conn, task, now: cx.elapsed() - self.skipped };
        cx.detail(&GroupReport::Heard(heard));
        topics.expire_members(now);
        let GroupRequest::Poll(finished) = request else {
            consumer.heartbeat(topics, now);
            return None;
        };
        let spout = self.cluster.topology.component_of(task);
        // A rebalance listener commits before the member rejoins, so check the commit first. It
        // takes effect only if partitions are revoked.
        let may_commit = commit(consumer, topics, spout, finished, now);
        consumer.update(topics, now).expect("all members have the same settings");
        let mut result = PollResult {
            generation: consumer.member().map_or(0, |member| member.generation),
            is_joining: consumer.is_joining(),
            ..PollResult::default()
        };
        for (change, partitions) in core::mem::take(&mut consumer.changes) {
            let changed = match change {
                AssignmentChange::Lost => &mut result.lost,
                AssignmentChange::Revoked => &mut result.revoked,
                AssignmentChange::Assigned => &mut result.assigned,
            };
            let first = spout.partitions.start;
            changed.extend(
                partitions.iter().map(|assigned| Partition(first + assigned.partition as u16)),
            );
        }
        let PollResult { lost, revoked, assigned, .. } = result.clone();
        let committed = (may_commit && !revoked.is_empty()).then(|| {
            cx.detail(&GroupReport::Committed(heard, finished.clone()));
            (spout.id, finished.clone())
        });
        cx.detail(&GroupReport::Polled(heard, result));
        if !revoked.is_empty() {
            cx.probe(Probe::PartitionsRevoked);
        }
        if !lost.is_empty() {
            cx.probe(Probe::PartitionsLost);
        }
        Some((GroupReply::Polled { lost, revoked, assigned }, committed))
    }

    /// Returns whether a member may commit these offsets.
    pub(crate) fn accepts_commit(
        &mut self,
        positions: &[(Partition, u64)],
        conn: ConnId,
        ClientId { task, generation, .. }: ClientId,
        cx: &mut Cx,
    ) -> bool {
        let (spout, now) = (self.cluster.topology.component_of(task), self.now_ms(cx));
        let member = self.topics.as_mut().zip(self.consumers.get(&conn));
        let is_accepted = member.is_some_and(|(topics, consumer)| {
            topics.expire_members(now);
            commit(consumer, topics, spout, positions, now)
        });
        if is_accepted {
            let request = MemberRequest { member: conn, task, now: cx.elapsed() - self.skipped };
            cx.detail(&GroupReport::Committed(request, positions.to_vec()));
        } else {
            cx.probe(Probe::OffsetCommitRefused);
            cx.observe(Observation::Input(InputEvent::OffsetsRefused { task, generation }));
        }
        is_accepted
    }

    /// Handles the end of a connection. A task that has closed it leaves the group. Any other
    /// keeps its partitions until its session ends.
    pub(crate) fn on_closed(&mut self, conn: ConnId, reason: CloseReason, cx: &mut Cx) {
        let now = self.now_ms(cx);
        if let Some((consumer, topics)) = self.consumers.remove(&conn).zip(self.topics.as_mut()) {
            cx.detail(&GroupReport::Disconnected(conn));
            consumer.close(topics, reason == CloseReason::Closed, now);
        }
    }

    /// Forgets all members, because the broker has closed their connections.
    pub(crate) fn clear(&mut self) {
        self.consumers.clear();
        self.topics = None;
    }
}
