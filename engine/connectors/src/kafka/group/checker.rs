//! Verifies the consumer groups of a service:
//!
//! * No partition has two owners in one generation of its group.
//! * The coordinator accepts a commit only from the member that got the partition last.
//! * A committed offset passes only records that were acked, unless the job is at most once.
//!
//! Does not verify: the balance of an assignment, or how soon a silent member is removed.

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
use stormglass_sim::time::Instant;

/// Report of a group coordinator. A member is known by its connection.
#[derive(Clone, Copy, Debug)]
pub(super) enum GroupReport {
    /// The broker begins without members. `commits_first`: the job is at most once.
    Began {
        commits_first: bool,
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

#[derive(Clone, Debug)]
pub(crate) struct GroupChecker {
    topology: Arc<Topology>,
    service: ServiceId,
    commits_first: bool,
    /// Last owner of each partition, by coordinator and group.
    owners: SortedMap<(NodeId, ComponentId, Partition), Owner>,
    /// First offset that was never acked, and the acked offsets after it.
    acked: SortedMap<(ComponentId, Partition), (u64, BTreeSet<u64>)>,
}

impl GroupChecker {
    pub(crate) fn new(topology: &Arc<Topology>, service: ServiceId) -> Self {
        let (topology, owners, acked) = (Arc::clone(topology), SortedMap::new(), SortedMap::new());
        GroupChecker { topology, service, commits_first: false, owners, acked }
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
