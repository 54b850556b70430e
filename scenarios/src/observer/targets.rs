//! Which process a target means at a moment: what is only known while a run continues.

use stormglass_engine::api::topology::{Component, ComponentKind, Delivery, Topology};
use stormglass_engine::model::ids::{CheckpointId, TaskId};
use stormglass_format::scenario::{
    Actor, EventKind, Moment, Phase, ProtocolKind, ProtocolRole, Role, Target,
};
use stormglass_sim::node::NodeId;

use crate::protocol_state::{Checkpoint, Protocols};
use crate::run::placement::Places;

#[cfg(test)]
mod tests;

/// The observation that fired a fault's trigger, as far as targets go by it; nothing if it was a
/// time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TriggerContext {
    /// Who made it.
    pub(crate) by: Option<NodeId>,
    /// The checkpoint that it is about.
    pub(crate) checkpoint: Option<CheckpointId>,
}

/// What the targets of faults mean at a moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TargetResolver<'a> {
    pub(crate) places: &'a Places,
    pub(crate) topology: &'a Topology,
    pub(crate) protocols: &'a Protocols,
}

impl TargetResolver<'_> {
    /// The part that a process plays at this moment.
    pub(crate) fn part(&self, node: NodeId) -> Option<ProtocolRole> {
        let leadership = &self.protocols.leadership;
        Some(match self.places.role_of(node)?.0 {
            Role::Coordinator if leadership.candidate() == Some(node) => ProtocolRole::Candidate,
            Role::Coordinator if leadership.leader == Some(node) => ProtocolRole::Leader,
            Role::Coordinator => ProtocolRole::Follower,
            Role::Worker => ProtocolRole::Worker,
            Role::Supervisor => ProtocolRole::Supervisor,
            Role::Broker => ProtocolRole::Broker,
            Role::Store => ProtocolRole::Store,
            Role::Receiver => ProtocolRole::Receiver,
            Role::Client => ProtocolRole::Client,
            Role::Operator => ProtocolRole::Operator,
            Role::QueryClient => ProtocolRole::QueryClient,
            Role::Table => ProtocolRole::Table,
            Role::Writer => ProtocolRole::Writer,
        })
    }

    /// The process that a target means at this moment.
    pub(crate) fn resolve(&self, target: &Target, context: TriggerContext) -> Option<NodeId> {
        match target {
            Target::Any(role) => self.places.node(*role, 1),
            Target::Member(role, number) => self.places.node(*role, *number),
            Target::WorkerOf(component) => {
                let of = self.topology.find(component)?;
                of.tasks().find_map(|task| self.protocols.generations.worker(task))
            }
            Target::Leader => self.protocols.leadership.leader,
            Target::Follower(number) => self.follower(number.unwrap_or(1)),
            Target::Now(actor) => self.actor(*actor, context),
            Target::SupervisorOf(of) => {
                let worker = self.resolve(of, context)?;
                let mut all = self.places.each(Role::Supervisor);
                all.find(|supervisor| supervisor.machine == worker.machine)
            }
            Target::It => context.by,
            Target::Other(role) => {
                let by = context.by;
                let it = by.and_then(|by| self.places.role_of(by)).filter(|(of, _)| of == role);
                let after = it.and_then(|(_, number)| self.places.node(*role, number + 1));
                after.or_else(|| self.places.node(*role, 1)).filter(|other| Some(*other) != by)
            }
        }
    }

    fn actor(&self, actor: Actor, context: TriggerContext) -> Option<NodeId> {
        let Protocols { checkpoints, transactions, generations, leadership } = self.protocols;
        let round = context
            .checkpoint
            .map_or(checkpoints.newest(), |checkpoint| checkpoints.get(checkpoint));
        let task = match actor {
            Actor::Candidate => return leadership.candidate(),
            Actor::NewLeader => return leadership.new_leader(),
            Actor::Voter => return leadership.voter,
            Actor::HolderOfLastBarrier => round.and_then(Checkpoint::holder),
            Actor::SlowestToAck => round.and_then(Checkpoint::slowest),
            Actor::LastToAck => round.and_then(Checkpoint::last_acknowledged),
            Actor::PreCommittedSink => transactions.latest(),
            Actor::RestoringWorker => generations.restoring(),
        };
        generations.worker(task?)
    }

    /// Whether a target means this process, among others perhaps.
    pub(crate) fn is(&self, target: &Target, node: NodeId) -> bool {
        match target {
            Target::Any(role) => self.places.role_of(node).is_some_and(|(of, _)| of == *role),
            Target::WorkerOf(component) => {
                let of = self.topology.find(component);
                let mut tasks = of.into_iter().flat_map(|component| component.tasks());
                tasks.any(|task| self.protocols.generations.worker(task) == Some(node))
            }
            Target::Follower(None) => {
                self.is(&Target::Any(Role::Coordinator), node)
                    && self.protocols.leadership.leader != Some(node)
            }
            target => self.resolve(target, TriggerContext::default()) == Some(node),
        }
    }

    /// Whether a task is one of a component's.
    pub(crate) fn is_task_of(&self, task: TaskId, component: &str) -> bool {
        task != TaskId::BROKER && *self.topology.component_of(task).name == *component
    }

    /// Whether a phase is the case: of a checkpoint, or of its transactions, if one is named.
    pub(crate) fn is_phase(&self, phase: Phase, of: Option<CheckpointId>, now: Moment) -> bool {
        let Protocols { checkpoints, transactions, .. } = self.protocols;
        match (phase.protocol(), of) {
            (ProtocolKind::Checkpoint, Some(of)) => {
                checkpoints.get(of).map_or(Phase::BetweenCheckpoints, Checkpoint::phase) == phase
            }
            (ProtocolKind::Sink, Some(of)) => transactions.phase(Some(of)) == phase,
            _ => now.are(phase),
        }
    }

    /// How many tasks, of a component if one is named, make an observation of a kind once in a
    /// checkpoint or a generation.
    pub(crate) fn tasks_with(&self, kind: EventKind, of: Option<&str>) -> usize {
        let checkpoints = &self.protocols.checkpoints;
        let counts = |component: &&Component| {
            let transactional =
                matches!(component.kind, ComponentKind::Sink(Delivery::Transactional));
            of.is_none_or(|of| *component.name == *of)
                && match kind {
                    EventKind::PreCommitted | EventKind::Published => transactional,
                    EventKind::BarrierSent => !matches!(component.kind, ComponentKind::Sink(_)),
                    EventKind::Notified => matches!(component.kind, ComponentKind::Sink(_)),
                    EventKind::CheckpointAcked => {
                        component.tasks().any(|task| checkpoints.owes(task))
                    }
                    _ => true,
                }
        };
        let components = self.topology.components().iter().filter(counts);
        components.map(|component| component.tasks().count()).sum()
    }

    /// The so-manieth coordinator after the leader, round the cluster.
    fn follower(&self, number: u32) -> Option<NodeId> {
        let node = |number| self.places.node(Role::Coordinator, number);
        let all: Vec<NodeId> = (1..).map_while(node).collect();
        let leader = self.protocols.leadership.leader;
        let leader = leader.and_then(|leader| all.iter().position(|node| *node == leader));
        let at = match leader {
            Some(leader) => {
                let followers = all.len().checked_sub(1).filter(|followers| *followers > 0)?;
                (leader + 1 + (number as usize - 1) % followers) % all.len()
            }
            None => (number as usize - 1) % all.len(),
        };
        Some(all[at])
    }
}
