//! Events and phases that can trigger faults: their availability in a scenario, frequency,
//! preconditions and participants.

use stormglass_format::plan::PlannedFault;
use stormglass_format::scenario::{
    Action, Actor, EventKind, EventTriggerSpec, Operation, Phase, ProtocolKind, ProtocolRole, Role,
    Scenario, Target, Time, TriggerEvent,
};
use stormglass_sim::time::Instant;
use stormglass_sim::units::Between;

use super::fault_window::FaultWindow;
use super::repertoire::millis;
use super::template::FaultTemplate;
use crate::faults::keyed_rng::KeyedRng;

/// Condition that must be met before a phase or event can occur.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Precondition {
    /// No precondition: the phase or event occurs in every run.
    Nothing,
    /// The topology has a transactional sink.
    Transactions,
    /// A worker fails.
    WorkerLost,
    /// The leading coordinator fails.
    LeaderLost,
    /// An operator transfers leadership.
    Transfer,
    /// An operator changes the members of the Raft group.
    MembershipChange,
    /// A coordinator is down until the leader has compacted its log.
    CoordinatorLags,
    /// An operator rebalances the job.
    Rebalance,
    /// An operator ends the job with a savepoint.
    StopWithSavepoint,
}

/// Returns a phase's precondition, the worker whose loss matters most in it (`None` for any
/// worker), and the services involved.
const fn phase_profile(phase: Phase) -> (Precondition, Option<Actor>, &'static [ProtocolRole]) {
    use ProtocolRole::{Broker, SinkSystem, Store};
    match phase {
        // Every run begins with a deployment, long before the first fault.
        Phase::BetweenCheckpoints | Phase::Deployment => (Precondition::Nothing, None, &[]),
        Phase::Triggered => (Precondition::Nothing, None, &[Broker]),
        Phase::BarriersTravelling | Phase::Aligning => {
            (Precondition::Nothing, Some(Actor::HolderOfLastBarrier), &[Store])
        }
        Phase::Uploading => (Precondition::Nothing, Some(Actor::SlowestToAck), &[Store]),
        Phase::HalfAcknowledged => {
            (Precondition::Nothing, Some(Actor::SlowestToAck), &[Store, SinkSystem])
        }
        Phase::AllAcknowledged => {
            (Precondition::Nothing, Some(Actor::LastToAck), &[Store, SinkSystem])
        }
        Phase::CompletedNotNotified => (Precondition::Nothing, None, &[Store, SinkSystem]),
        Phase::SinksOpen => (Precondition::Transactions, None, &[SinkSystem]),
        Phase::PreCommitted | Phase::Committing => {
            (Precondition::Transactions, Some(Actor::PreCommittedSink), &[SinkSystem])
        }
        Phase::Running | Phase::Detection | Phase::CatchUp => {
            (Precondition::WorkerLost, None, &[Broker])
        }
        Phase::Rescheduling => (Precondition::WorkerLost, None, &[Broker, Store]),
        Phase::Restore => {
            (Precondition::WorkerLost, Some(Actor::RestoringWorker), &[Broker, Store, SinkSystem])
        }
        Phase::Rescale => {
            (Precondition::Rebalance, Some(Actor::RestoringWorker), &[Broker, Store, SinkSystem])
        }
        Phase::Replay => (Precondition::WorkerLost, None, &[Broker, SinkSystem]),
        Phase::JobEnded => (Precondition::StopWithSavepoint, None, &[]),
        Phase::Election | Phase::Serving => (Precondition::LeaderLost, None, &[]),
        Phase::ElectedNotServing => (Precondition::LeaderLost, None, &[Store]),
        Phase::Transferring => (Precondition::Transfer, None, &[]),
        Phase::MembershipChange => (Precondition::MembershipChange, None, &[]),
        Phase::SendingSnapshot => (Precondition::CoordinatorLags, None, &[]),
    }
}

/// Returns the precondition for a phase to occur while faults are injected.
pub const fn phase_precondition(phase: Phase) -> Precondition {
    let (precondition, ..) = phase_profile(phase);
    precondition
}

/// Returns a trigger for the start of `phase`, and the process that has `protocol_role` at that
/// time. Returns `None` if there is no such process or the phase does not involve it.
pub fn phase_trigger(
    phase: Phase,
    protocol_role: ProtocolRole,
) -> Option<(EventTriggerSpec, Target)> {
    let (_, worker, services) = phase_profile(phase);
    let is_election = matches!(phase, Phase::Election | Phase::ElectedNotServing);
    let target = match protocol_role {
        // No faults are injected before the deployment, or after the end of the job.
        _ if matches!(phase, Phase::JobEnded | Phase::Deployment) => return None,
        ProtocolRole::Leader if !is_election => Target::Leader,
        ProtocolRole::Follower if !is_election => Target::Follower(None),
        ProtocolRole::Follower => Target::Actor(Actor::Voter),
        ProtocolRole::Candidate if is_election => Target::Actor(Actor::Candidate),
        ProtocolRole::Worker => worker.map_or(Target::Any(Role::Worker), Target::Actor),
        ProtocolRole::Supervisor => worker.map_or(Target::Any(Role::Supervisor), |worker| {
            Target::SupervisorOf(Box::new(Target::Actor(worker)))
        }),
        ProtocolRole::Broker if services.contains(&protocol_role) => Target::Any(Role::Broker),
        ProtocolRole::Store if services.contains(&protocol_role) => Target::Any(Role::Store),
        ProtocolRole::SinkSystem if services.contains(&protocol_role) => {
            Target::Member(Role::SinkSystem, 1)
        }
        _ => return None,
    };
    Some((EventTriggerSpec::phase(phase), target))
}

/// Returns the phases that can occur in a scenario.
pub(super) fn phases(scenario: &Scenario) -> Vec<Phase> {
    Phase::ALL.iter().copied().filter(|phase| can_occur(*phase, scenario)).collect()
}

fn can_occur(phase: Phase, scenario: &Scenario) -> bool {
    let checkpoints = scenario.recovery.takes_checkpoints();
    (checkpoints || phase.protocol() != ProtocolKind::Checkpoint)
        && match phase_precondition(phase) {
            Precondition::Nothing | Precondition::WorkerLost => true,
            Precondition::Transactions => {
                let mut sinks = scenario.topology.sinks.values();
                checkpoints && sinks.all(|kind| kind.is_transactional())
            }
            Precondition::LeaderLost | Precondition::CoordinatorLags => {
                scenario.cluster.coordinators.min > 1
            }
            needed => has_operation(needed, scenario),
        }
}

/// Whether the scenario has an operation that establishes the precondition `needed`.
fn has_operation(needed: Precondition, scenario: &Scenario) -> bool {
    scenario.operations.iter().any(|spec| match spec.operation {
        Operation::Transfer {} => needed == Precondition::Transfer,
        Operation::Coordinators { .. } => needed == Precondition::MembershipChange,
        Operation::Rebalance { .. } => needed == Precondition::Rebalance,
        Operation::StopWithSavepoint { .. } => needed == Precondition::StopWithSavepoint,
        _ => false,
    })
}

/// Returns the events that a trigger can wait for in a scenario.
pub(super) fn events(scenario: &Scenario) -> Vec<EventKind> {
    let is_possible = |event: &EventKind| event_profile(*event, scenario).0;
    EventKind::ALL.iter().copied().filter(is_possible).collect()
}

/// Returns whether an event can occur in a scenario, its precondition, and the highest occurrence
/// that a trigger waits for. Frequent events have a higher limit.
fn event_profile(event: EventKind, scenario: &Scenario) -> (bool, Precondition, u32) {
    let cluster = &scenario.cluster;
    let checkpoints = scenario.recovery.takes_checkpoints();
    let is_replicated = cluster.coordinators.min > 1;
    let after_operation = |needed| (has_operation(needed, scenario), Precondition::Nothing, 2);
    match event {
        EventKind::Executed => (true, Precondition::Nothing, 300),
        EventKind::Cut
        | EventKind::BarrierSent
        | EventKind::Uploading
        | EventKind::CheckpointAcked => (checkpoints, Precondition::Nothing, 12),
        EventKind::Aligning | EventKind::Notified | EventKind::PreCommitted => {
            (checkpoints, Precondition::Nothing, 5)
        }
        EventKind::CheckpointTriggered | EventKind::CheckpointCompleted => {
            (checkpoints, Precondition::Nothing, 2)
        }
        EventKind::CheckpointAborted => (checkpoints, Precondition::WorkerLost, 2),
        EventKind::Stepped | EventKind::Versioned => (!checkpoints, Precondition::Nothing, 5),
        EventKind::JobFailed => {
            (scenario.tolerated_failures().is_some(), Precondition::WorkerLost, 2)
        }
        EventKind::Stopped => after_operation(Precondition::StopWithSavepoint),
        EventKind::RaftTransferBegan => after_operation(Precondition::Transfer),
        EventKind::RaftMembershipChanged => after_operation(Precondition::MembershipChange),
        EventKind::Invoked | EventKind::Responded => {
            (cluster.clients > 0 || !scenario.operations.is_empty(), Precondition::Nothing, 5)
        }
        // Both events need lost copies or a long outage, which is too rare to wait for.
        EventKind::CheckpointUnreadable | EventKind::TransactionExpired => {
            (false, Precondition::Nothing, 2)
        }
        // A trigger on these events must name the reporting process with `by`.
        EventKind::FileRead
        | EventKind::FileWritten
        | EventKind::FileRenamed
        | EventKind::FileSynced
        | EventKind::MessageSent => (false, Precondition::Nothing, 2),
        EventKind::Restored => (true, Precondition::WorkerLost, 12),
        EventKind::Fenced => (true, Precondition::WorkerLost, 5),
        EventKind::WorkerStarted
        | EventKind::Suspected
        | EventKind::Granted
        | EventKind::Running
        | EventKind::Refused
        | EventKind::ZombieExit => (true, Precondition::WorkerLost, 2),
        EventKind::Published => (true, Precondition::Nothing, 5),
        EventKind::RaftVoteGranted | EventKind::RaftTruncated => {
            (is_replicated, Precondition::LeaderLost, 2)
        }
        EventKind::RaftSnapshotSent | EventKind::RaftSnapshotInstalled => {
            (is_replicated, Precondition::CoordinatorLags, 2)
        }
        EventKind::RaftRecovered
        | EventKind::RaftCampaigned
        | EventKind::RaftElected
        | EventKind::RaftSteppedDown
        | EventKind::Leads => (true, Precondition::LeaderLost, 2),
        EventKind::RaftCompacted => (true, Precondition::Nothing, 2),
        _ => (true, Precondition::Nothing, 12),
    }
}

pub(super) fn precondition(event: TriggerEvent, scenario: &Scenario) -> Precondition {
    match event {
        TriggerEvent::Observed(event) => event_profile(event, scenario).1,
        TriggerEvent::Entered(phase) => phase_precondition(phase),
    }
}

/// Returns the crash that must precede an event or phase, if any.
pub(super) fn prerequisite_crash(
    window: &FaultWindow<'_>,
    event: TriggerEvent,
    at: Instant,
    rng: &KeyedRng,
) -> Option<PlannedFault> {
    window.fault_at(&crash_for(precondition(event, window.scenario))?, at, rng)
}

/// Returns the crash that establishes a precondition, if one does.
pub(super) fn crash_for(precondition: Precondition) -> Option<FaultTemplate> {
    let (target, down) = match precondition {
        Precondition::WorkerLost => (Target::Any(Role::Worker), None),
        Precondition::LeaderLost => (Target::Leader, Some(millis(300, 2_000))),
        Precondition::CoordinatorLags => (Target::Follower(None), Some(millis(3_000, 6_000))),
        _ => return None,
    };
    Some(FaultTemplate { action: Action::Crash { down }, target })
}

/// Returns the process that reports the trigger's event, or the participants of its phase, each
/// with its role.
pub(super) fn participants(on: &EventTriggerSpec) -> Vec<(Role, Target)> {
    let TriggerEvent::Entered(phase) = on.event else { return vec![(on.role(), Target::Reporter)] };
    let targets = ProtocolRole::ALL.iter().filter_map(|part| phase_trigger(phase, *part));
    targets.filter_map(|(_, target)| Some((target.role()?, target))).collect()
}

/// Returns a trigger that starts counting at a random time within the fault phase.
pub(super) fn random_trigger(event: TriggerEvent, scenario: &Scenario) -> EventTriggerSpec {
    let max = match event {
        TriggerEvent::Observed(event) => event_profile(event, scenario).2,
        TriggerEvent::Entered(_) => 2,
    };
    EventTriggerSpec {
        since: Some(Time::FaultPhase),
        ..EventTriggerSpec::new(event, Between { min: 1, max })
    }
}
