//! Resolves the targets of faults, such as the leader, to processes while a run is in progress.

use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_api::topology::{Component, ComponentKind, Delivery, Topology};
use stormglass_format::scenario::{
    Actor, EventKind, Phase, ProtocolKind, ProtocolPhases, ProtocolRole, Role, Target,
};
use stormglass_sim::node::NodeId;
use stormglass_verdict::layout::ClusterLayout;

use crate::protocol_state::{ProtocolTracker, TrackedCheckpoint};

#[cfg(test)]
mod tests;

/// The details of a triggering observation that targets can refer to; empty for a timed fault.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TriggerContext {
    pub(crate) reporter: Option<NodeId>,
    pub(crate) checkpoint: Option<CheckpointId>,
}

/// Resolves fault targets against the current state of the cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TargetResolver<'a> {
    pub(crate) layout: &'a ClusterLayout,
    pub(crate) topology: &'a Topology,
    pub(crate) protocols: &'a ProtocolTracker,
}

impl TargetResolver<'_> {
    pub(crate) fn protocol_role(&self, node: NodeId) -> Option<ProtocolRole> {
        let leadership = &self.protocols.leadership;
        Some(match self.layout.role_of(node)?.0 {
            Role::Coordinator if leadership.candidate() == Some(node) => ProtocolRole::Candidate,
            Role::Coordinator if leadership.leader == Some(node) => ProtocolRole::Leader,
            Role::Coordinator => ProtocolRole::Follower,
            role => *ProtocolRole::ALL.iter().find(|other| other.name() == role.name())?,
        })
    }

    /// Returns the process that a target currently refers to.
    pub(crate) fn resolve(&self, target: &Target, context: TriggerContext) -> Option<NodeId> {
        match target {
            Target::Any(role) => self.layout.node(*role, 1),
            Target::Member(role, number) => self.layout.node(*role, *number),
            Target::WorkerOf(component) => {
                let component = self.topology.find(component)?;
                component.tasks().find_map(|task| self.protocols.generations.worker(task))
            }
            Target::Service(name, number) => {
                self.layout.service_nodes(name).get(number.unwrap_or(1) as usize - 1).copied()
            }
            Target::Leader => self.protocols.leadership.leader,
            Target::Follower(number) => self.follower(number.unwrap_or(1)),
            Target::Actor(actor) => self.resolve_actor(*actor, context),
            Target::SupervisorOf(inner) => {
                let worker = self.resolve(inner, context)?;
                let mut supervisors = self.layout.iter_nodes(Role::Supervisor);
                supervisors.find(|supervisor| supervisor.machine == worker.machine)
            }
            Target::Reporter => context.reporter,
            Target::Other(role) => {
                let reporter = context.reporter;
                let reporter_role = reporter
                    .and_then(|reporter| self.layout.role_of(reporter))
                    .filter(|(actual_role, _)| actual_role == role);
                let next =
                    reporter_role.and_then(|(_, number)| self.layout.node(*role, number + 1));
                next.or_else(|| self.layout.node(*role, 1)).filter(|other| Some(*other) != reporter)
            }
        }
    }

    /// Returns the process that currently plays a part in a protocol, such as the candidate or the
    /// slowest task of a checkpoint.
    fn resolve_actor(&self, actor: Actor, context: TriggerContext) -> Option<NodeId> {
        let ProtocolTracker { checkpoints, transactions, generations, leadership } = self.protocols;
        let checkpoint = context
            .checkpoint
            .map_or(checkpoints.newest(), |checkpoint| checkpoints.get(checkpoint));
        let task = match actor {
            Actor::Candidate => return leadership.candidate(),
            Actor::NewLeader => return leadership.new_leader(),
            Actor::Voter => return leadership.last_voter,
            Actor::HolderOfLastBarrier => {
                checkpoint.and_then(TrackedCheckpoint::last_barrier_holder)
            }
            Actor::SlowestToAck => checkpoint.and_then(TrackedCheckpoint::slowest),
            Actor::LastToAck => checkpoint.and_then(TrackedCheckpoint::last_acknowledged),
            Actor::PreCommittedSink => transactions.last_pre_committed(),
            Actor::RestoringWorker => generations.restoring_task(),
        };
        generations.worker(task?)
    }

    /// Whether a target refers to this process, possibly among others.
    pub(crate) fn matches(&self, target: &Target, node: NodeId) -> bool {
        match target {
            Target::Any(role) => self.layout.role_of(node).is_some_and(|(found, _)| found == *role),
            Target::WorkerOf(component) => {
                let component = self.topology.find(component);
                let mut tasks = component.into_iter().flat_map(|component| component.tasks());
                tasks.any(|task| self.protocols.generations.worker(task) == Some(node))
            }
            Target::Service(name, None) => self.layout.service_nodes(name).contains(&node),
            Target::Follower(None) => {
                self.matches(&Target::Any(Role::Coordinator), node)
                    && self.protocols.leadership.leader != Some(node)
            }
            target => self.resolve(target, TriggerContext::default()) == Some(node),
        }
    }

    pub(crate) fn is_task_of(&self, task: TaskId, component: &str) -> bool {
        *self.topology.component_of(task).name == *component
    }

    /// Whether a protocol is in `phase`. If `checkpoint` is given, checkpoint and sink phases refer
    /// to that checkpoint.
    pub(crate) fn is_in_phase(
        &self,
        phase: Phase,
        checkpoint: Option<CheckpointId>,
        current: ProtocolPhases,
    ) -> bool {
        let ProtocolTracker { checkpoints, transactions, .. } = self.protocols;
        match (phase.protocol(), checkpoint) {
            (ProtocolKind::Checkpoint, Some(checkpoint)) => {
                let tracked = checkpoints.get(checkpoint);
                phase == tracked.map_or(Phase::BetweenCheckpoints, TrackedCheckpoint::phase)
            }
            (ProtocolKind::Sink, Some(checkpoint)) => transactions.phase(Some(checkpoint)) == phase,
            _ => current.contains(phase),
        }
    }

    /// Returns the number of tasks that report an event of `kind` once per checkpoint or
    /// generation, restricted to one component if `only` names it.
    pub(crate) fn reporting_tasks(&self, kind: EventKind, only: Option<&str>) -> usize {
        let checkpoints = &self.protocols.checkpoints;
        let reports = |component: &&Component| {
            let transactional =
                matches!(component.kind, ComponentKind::Sink(Delivery::Transactional));
            only.is_none_or(|name| *component.name == *name)
                && match kind {
                    EventKind::PreCommitted | EventKind::Published => transactional,
                    EventKind::BarrierSent => !component.is_sink(),
                    EventKind::Notified => component.is_sink(),
                    EventKind::CheckpointAcked => {
                        component.tasks().any(|task| checkpoints.participates(task))
                    }
                    _ => true,
                }
        };
        let components = self.topology.components().iter().filter(reports);
        components.map(|component| component.tasks().count()).sum()
    }

    /// Returns the `number`-th coordinator after the leader, wrapping around.
    fn follower(&self, number: u32) -> Option<NodeId> {
        let nodes = self.layout.nodes(Role::Coordinator);
        let leader = self.protocols.leadership.leader;
        let leader = leader.and_then(|leader| nodes.iter().position(|node| *node == leader));
        let index = match leader {
            Some(leader) => {
                let followers = nodes.len().checked_sub(1).filter(|followers| *followers > 0)?;
                (leader + 1 + (number as usize - 1) % followers) % nodes.len()
            }
            None => (number as usize - 1) % nodes.len(),
        };
        Some(nodes[index])
    }
}
