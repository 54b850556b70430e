//! Verifies the consumer groups of a service:
//!
//! * No partition has two owners in one generation of its group.
//! * The coordinator accepts a commit only from the member that got the partition last.
//! * A committed offset passes only records that were acked, unless the job is at most once.
//! * A member loses its partitions only after it was silent, or did not poll, for too long.
//!
//! The assignors assert their balance. A silent member that stays breaks `progress`.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use core::any::Any;

use stormglass_api::ids::{ComponentId, Partition, Root, ServiceId, TaskId};
use stormglass_api::topology::Topology;
use stormglass_cluster::connector::ServiceChecker;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::acking::AckingEvent;
use stormglass_sim::node::{ConnId, NodeId};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use super::ConsumerGroupSettings;

/// Report of a group coordinator. A member is known by its connection.
#[derive(Clone, Copy, Debug)]
pub(super) enum GroupReport {
    /// The broker begins without members. `commits_first`: the job is at most once.
    Began {
        commits_first: bool,
    },
    /// A heartbeat or a poll arrives, at this time of the coordinator's clock.
    Heard {
        member: ConnId,
        now: Instant,
        is_poll: bool,
    },
    /// A member learns that the group has removed it.
    Removed {
        member: ConnId,
        task: TaskId,
    },
    Assigned {
        member: ConnId,
        task: TaskId,
        partition: Partition,
        generation: u32,
    },
    Committed {
        member: ConnId,
        task: TaskId,
        partition: Partition,
        offset: u64,
    },
}

#[derive(Clone, Copy, Debug)]
struct Owner {
    member: ConnId,
    task: TaskId,
    generation: u32,
}

/// The requests of a member since it has joined.
#[derive(Clone, Copy, Debug, Default)]
struct MemberSession {
    heard_at: Option<Instant>,
    polled_at: Option<Instant>,
    was_late: bool,
}

impl MemberSession {
    fn on_heard(&mut self, now: Instant, settings: &ConsumerGroupSettings) {
        // The coordinator counts whole milliseconds.
        let since = |last: Option<Instant>| now.since(last.unwrap_or(now)) + Span::millis(1);
        // To join again takes up to two polls, for which a rebalance waits one interval.
        self.was_late |= since(self.heard_at) > settings.session_timeout
            || since(self.polled_at) * 2 > settings.max_poll_interval;
        self.heard_at = Some(now);
    }
}

#[derive(Clone, Debug)]
pub(crate) struct GroupChecker {
    settings: ConsumerGroupSettings,
    sessions: SortedMap<ConnId, MemberSession>,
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
        let (topology, owners, acked) = (Arc::clone(topology), SortedMap::new(), SortedMap::new());
        let sessions = SortedMap::new();
        GroupChecker { settings, sessions, topology, service, commits_first: false, owners, acked }
    }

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

    fn on_group_report(&mut self, node: NodeId, report: GroupReport) -> Result<(), String> {
        let topology = &self.topology;
        match report {
            GroupReport::Began { commits_first } => {
                self.commits_first = commits_first;
                self.owners.retain(|(coordinator, ..), _| *coordinator != node);
            }
            GroupReport::Heard { member, now, is_poll } => {
                let session = self.sessions.entry(member).or_default();
                session.on_heard(now, &self.settings);
                if is_poll {
                    session.polled_at = Some(now);
                }
            }
            GroupReport::Removed { member, task } => {
                if !core::mem::take(&mut self.sessions.entry(member).or_default().was_late) {
                    let task = topology.task_name(task);
                    return Err(format!("removed {task} from its group, though it was never late"));
                }
            }
            GroupReport::Assigned { member, task, partition, generation } => {
                let key = (node, topology.component_of(task).id, partition);
                if let Some(last) = self.owners.insert(key, Owner { member, task, generation })
                    && last.generation == generation
                    && last.member != member
                {
                    let (former, other) = (topology.task_name(last.task), topology.task_name(task));
                    return Err(format!(
                        "assigned {partition} to {former} and to {other} in generation \
                         {generation} of their group"
                    ));
                }
            }
            GroupReport::Committed { member, task, partition, offset } => {
                let group = topology.component_of(task).id;
                let unfinished = self.acked.get(&(group, partition)).map_or(0, |(first, _)| *first);
                let problem = match self.owners.get(&(node, group, partition)) {
                    None => String::from("which it had assigned to no member"),
                    Some(owner) if owner.member != member => {
                        format!("which it had assigned to {}", topology.task_name(owner.task))
                    }
                    Some(_) if offset > unfinished && !self.commits_first => {
                        format!("whose record @{unfinished} was never acked")
                    }
                    Some(_) => return Ok(()),
                };
                let task = topology.task_name(task);
                return Err(format!("let {task} commit @{offset} of {partition}, {problem}"));
            }
        }
        Ok(())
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
            Some(report) => self.on_group_report(node, *report),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_late_after_a_silence_or_without_polls() {
        let was_late = |heartbeats: &[u64]| {
            let start = Some(Instant::ZERO);
            let mut session = MemberSession { heard_at: start, polled_at: start, was_late: false };
            for &second in heartbeats {
                let now = Instant::ZERO + Span::secs(second);
                session.on_heard(now, &ConsumerGroupSettings::default());
            }
            session.was_late
        };
        assert!(!was_late(&[5, 10]));
        assert!(was_late(&[7, 8]) && was_late(&[5, 10, 15, 20]));
    }
}
