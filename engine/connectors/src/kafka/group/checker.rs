//! Verifies the consumer groups of a service:
//!
//! * No partition has two owners in one generation of its group.
//! * A partition moves only after its owner has given it up, has disconnected, or was late.
//! * The coordinator accepts a commit only from the member that got the partition last, during its
//!   session, and with the classic protocol only in the newest generation.
//! * A committed offset passes only records that were acked, unless the job is at most once.
//! * A member loses its partitions if and only if it was silent, or did not poll, for too long.
//!
//! The assignors assert their balance.
//!
//! Here a *generation* is that of a consumer group, and the *coordinator* is the broker that
//! manages the group. A member is identified by its connection.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::any::Any;

use stormglass_api::ids::{ComponentId, Partition, Root, ServiceId, TaskId};
use stormglass_api::topology::Topology;
use stormglass_cluster::connector::ServiceChecker;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::acking::AckingEvent;
use stormglass_sim::node::{ConnId, NodeId};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Instant;

use super::ConsumerGroupSettings;
use crate::kafka::model::membership::GroupProtocol;

mod session;

use session::MemberSession;
pub(super) use session::PollResult;

/// Report of a group coordinator.
#[derive(Clone, Debug)]
pub(super) enum GroupReport {
    /// The broker begins without members. `commits_first`: the job is at most once.
    Began {
        commits_first: bool,
    },
    /// A heartbeat or a poll arrives.
    Heard(MemberRequest),
    Polled(MemberRequest, PollResult),
    Committed(MemberRequest, Vec<(Partition, u64)>),
    Disconnected(ConnId),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct MemberRequest {
    pub(super) member: ConnId,
    pub(super) task: TaskId,
    /// Time of arrival on the coordinator's clock.
    pub(super) now: Instant,
}

#[derive(Clone, Copy, Debug)]
struct Owner {
    member: ConnId,
    task: TaskId,
    generation: u32,
}

#[derive(Clone, Debug)]
pub(crate) struct GroupChecker {
    settings: ConsumerGroupSettings,
    sessions: SortedMap<(NodeId, ConnId), MemberSession>,
    /// Newest generation that a member has received, by coordinator and group.
    generations: SortedMap<(NodeId, ComponentId), u32>,
    topology: Arc<Topology>,
    service: ServiceId,
    commits_first: bool,
    /// Last owner of each partition, by coordinator and group.
    owners: SortedMap<(NodeId, ComponentId, Partition), Owner>,
    /// First offset that was never acked, and the acked offsets after it.
    acked: SortedMap<(ComponentId, Partition), (u64, BTreeSet<u64>)>,
}

impl GroupChecker {
    pub(crate) fn new(
        topology: &Arc<Topology>,
        service: ServiceId,
        settings: ConsumerGroupSettings,
    ) -> Self {
        GroupChecker {
            settings,
            sessions: SortedMap::new(),
            generations: SortedMap::new(),
            topology: Arc::clone(topology),
            service,
            commits_first: false,
            owners: SortedMap::new(),
            acked: SortedMap::new(),
        }
    }

    /// Records an acked record, and advances its partition's first unacked offset.
    fn on_acked(&mut self, task: TaskId, root: Root) {
        let spout = self.topology.component_of(task);
        if spout.service != Some(self.service) || self.commits_first {
            return;
        }
        let (first, later) = self.acked.entry((spout.id, root.partition())).or_default();
        if root.offset() >= *first {
            later.insert(root.offset());
        }
        while later.remove(&*first) {
            *first += 1;
        }
    }

    fn session(&mut self, node: NodeId, request: MemberRequest) -> &mut MemberSession {
        let new = MemberSession::new(self.settings, request.now);
        self.sessions.entry((node, request.member)).or_insert(new)
    }

    fn on_group_report(&mut self, node: NodeId, report: &GroupReport) -> Result<(), String> {
        match report {
            GroupReport::Began { commits_first } => {
                self.commits_first = *commits_first;
                self.owners.retain(|(coordinator, ..), _| *coordinator != node);
                self.sessions.retain(|(coordinator, _), _| *coordinator != node);
                self.generations.retain(|(coordinator, _), _| *coordinator != node);
            }
            GroupReport::Heard(request) => self.session(node, *request).on_heard(request.now),
            GroupReport::Polled(request, result) => self.on_polled(node, *request, result)?,
            GroupReport::Committed(request, positions) => {
                for &(partition, offset) in positions {
                    self.check_commit(node, *request, partition, offset)?;
                }
            }
            GroupReport::Disconnected(member) => _ = self.sessions.remove(&(node, *member)),
        }
        Ok(())
    }

    /// Checks the answer to a poll against the member's session and the previous owners of its new
    /// partitions.
    fn on_polled(
        &mut self,
        node: NodeId,
        request: MemberRequest,
        result: &PollResult,
    ) -> Result<(), String> {
        let MemberRequest { member, task, now } = request;
        if let Err(objection) = self.session(node, request).on_polled(now, result) {
            let task = self.topology.task_name(task);
            return Err(format!("answered a poll of {task}, which {objection}"));
        }
        let (group, generation) = (self.topology.component_of(task).id, result.generation);
        let newest = self.generations.entry((node, group)).or_default();
        *newest = generation.max(*newest);
        for &partition in &result.assigned {
            let owner = Owner { member, task, generation };
            let last = self.owners.insert((node, group, partition), owner);
            let Some(last) = last.filter(|last| last.member != member) else { continue };
            let session = self.sessions.get(&(node, last.member));
            // A move needs a new generation, and the previous owner must have lost its claim.
            if last.generation == generation
                || session.is_some_and(|session| session.is_entitled_to(partition, now))
            {
                let [former, task] = [last.task, task].map(|task| self.topology.task_name(task));
                return Err(format!(
                    "let {task} read {partition}, which it had assigned to {former}"
                ));
            }
        }
        Ok(())
    }

    /// Checks a commit that the coordinator has accepted. The error names the violated rule.
    fn check_commit(
        &self,
        node: NodeId,
        request: MemberRequest,
        partition: Partition,
        offset: u64,
    ) -> Result<(), String> {
        let group = self.topology.component_of(request.task).id;
        let unfinished = self.acked.get(&(group, partition)).map_or(0, |(first, _)| *first);
        let session = self.sessions.get(&(node, request.member));
        let is_outdated = self.settings.protocol == GroupProtocol::Classic
            && session.map(MemberSession::generation)
                < self.generations.get(&(node, group)).copied();
        let problem = match self.owners.get(&(node, group, partition)) {
            None => String::from("which it had assigned to no member"),
            Some(owner) if owner.member != request.member => {
                format!("which it had assigned to {}", self.topology.task_name(owner.task))
            }
            Some(_) if session.is_none_or(|session| session.is_over(request.now)) => {
                String::from("though its session was over")
            }
            Some(_) if is_outdated => String::from("though its group has a newer generation"),
            Some(_) if offset > unfinished && !self.commits_first => {
                format!("whose record @{unfinished} was never acked")
            }
            Some(_) => return Ok(()),
        };
        let task = self.topology.task_name(request.task);
        Err(format!("let {task} commit @{offset} of {partition}, {problem}"))
    }
}

impl ServiceChecker for GroupChecker {
    fn on_report(&mut self, _: Instant, node: NodeId, report: &dyn Any) -> Result<(), String> {
        if let Some(&Observation::Acking(AckingEvent::Acked { task, root, .. })) =
            report.downcast_ref()
        {
            self.on_acked(task, root);
        }
        match report.downcast_ref::<GroupReport>() {
            Some(report) => self.on_group_report(node, report),
            None => Ok(()),
        }
    }
}
