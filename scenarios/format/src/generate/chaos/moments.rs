//! Events and phases that faults can wait for: which of them a scenario has, how frequent they are,
//! what must happen before them, and which processes they involve.

use stormglass_sim::time::{Instant, Span};

use super::storm::Storm;
use super::template::FaultTemplate;
use crate::generate::draws::Keyed;
use crate::plan::PlannedFault;
use crate::scenario::{
    Action, Actor, EventKind, OnSpec, Operation, Phase, ProtocolKind, ProtocolRole, Role, Scenario,
    Target, Time, TriggerEvent,
};
use crate::units::Between;

/// What must happen before a phase or event can occur.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Need {
    /// Nothing: every run has it.
    Nothing,
    /// A sink with transactions.
    Transactions,
    /// A worker is lost.
    WorkerLost,
    /// The leader is lost.
    LeaderLost,
    /// An operator transfers leadership.
    Transfer,
    /// An operator changes the members of the Raft group.
    MembershipChange,
    /// A coordinator is down until the leader has compacted its log.
    CoordinatorLags,
    /// An operator asks for a rebalance.
    Rebalance,
    /// An operator ends the job with a savepoint.
    StopWithSavepoint,
}

/// What a phase needs, the worker whose loss matters most in it (any worker if none), and the
/// services that it involves.
const fn of_phase(phase: Phase) -> (Need, Option<Actor>, &'static [ProtocolRole]) {
    use ProtocolRole::{Broker, Receiver, Store};
    match phase {
        // Every run begins with a deployment, long before any storm.
        Phase::BetweenCheckpoints | Phase::Deployment => (Need::Nothing, None, &[]),
        Phase::Triggered => (Need::Nothing, None, &[Broker]),
        Phase::BarriersTravelling | Phase::Aligning => {
            (Need::Nothing, Some(Actor::HolderOfLastBarrier), &[Store])
        }
        Phase::Uploading => (Need::Nothing, Some(Actor::SlowestToAck), &[Store]),
        Phase::HalfAcknowledged => (Need::Nothing, Some(Actor::SlowestToAck), &[Store, Receiver]),
        Phase::AllAcknowledged => (Need::Nothing, Some(Actor::LastToAck), &[Store, Receiver]),
        Phase::CompletedNotNotified => (Need::Nothing, None, &[Store, Receiver]),
        Phase::SinksOpen => (Need::Transactions, None, &[Receiver]),
        Phase::PreCommitted | Phase::Committing => {
            (Need::Transactions, Some(Actor::PreCommittedSink), &[Receiver])
        }
        Phase::Running | Phase::Detection | Phase::CatchUp => (Need::WorkerLost, None, &[Broker]),
        Phase::Decision => (Need::WorkerLost, None, &[Broker, Store]),
        Phase::Restore => {
            (Need::WorkerLost, Some(Actor::RestoringWorker), &[Broker, Store, Receiver])
        }
        Phase::Rescale => {
            (Need::Rebalance, Some(Actor::RestoringWorker), &[Broker, Store, Receiver])
        }
        Phase::Replay => (Need::WorkerLost, None, &[Broker, Receiver]),
        Phase::JobEnded => (Need::StopWithSavepoint, None, &[]),
        Phase::Election | Phase::Serving => (Need::LeaderLost, None, &[]),
        Phase::ElectedNotServing => (Need::LeaderLost, None, &[Store]),
        Phase::Transferring => (Need::Transfer, None, &[]),
        Phase::MembershipChange => (Need::MembershipChange, None, &[]),
        Phase::SendingSnapshot => (Need::CoordinatorLags, None, &[]),
    }
}

impl Phase {
    /// What must happen for it to occur while faults are injected.
    pub const fn need(self) -> Need {
        of_phase(self).0
    }
}

/// A trigger for the beginning of a phase, and the process with this role at that moment. None if
/// there is no such process, or if the phase does not involve it.
pub fn aimed(phase: Phase, part: ProtocolRole) -> Option<(OnSpec, Target)> {
    let (_, worker, services) = of_phase(phase);
    let votes = matches!(phase, Phase::Election | Phase::ElectedNotServing);
    let target = match part {
        // No faults are injected before the deployment, or after the end of the job.
        _ if matches!(phase, Phase::JobEnded | Phase::Deployment) => return None,
        ProtocolRole::Leader if !votes => Target::Leader,
        ProtocolRole::Follower if !votes => Target::Follower(None),
        ProtocolRole::Follower => Target::Now(Actor::Voter),
        ProtocolRole::Candidate if votes => Target::Now(Actor::Candidate),
        ProtocolRole::Worker => worker.map_or(Target::Any(Role::Worker), Target::Now),
        ProtocolRole::Supervisor => worker.map_or(Target::Any(Role::Supervisor), |worker| {
            Target::SupervisorOf(Box::new(Target::Now(worker)))
        }),
        ProtocolRole::Broker if services.contains(&part) => Target::Any(Role::Broker),
        ProtocolRole::Store if services.contains(&part) => Target::Any(Role::Store),
        ProtocolRole::Receiver if services.contains(&part) => Target::Member(Role::Receiver, 1),
        _ => return None,
    };
    Some((OnSpec::phase(phase), target))
}

/// The phases of a scenario.
pub(super) fn phases(scenario: &Scenario) -> Vec<Phase> {
    Phase::ALL.iter().copied().filter(|phase| comes(*phase, scenario)).collect()
}

fn comes(phase: Phase, scenario: &Scenario) -> bool {
    let checkpoints = scenario.recovery.takes_checkpoints();
    (checkpoints || phase.protocol() != ProtocolKind::Checkpoint)
        && match phase.need() {
            Need::Nothing | Need::WorkerLost => true,
            Need::Transactions => {
                let mut sinks = scenario.topology.sinks.values();
                checkpoints && sinks.all(|kind| kind.waits())
            }
            Need::LeaderLost | Need::CoordinatorLags => scenario.cluster.coordinators.min > 1,
            Need::Transfer => is_asked("transfer", scenario),
            Need::MembershipChange => is_asked("coordinators", scenario),
            Need::Rebalance => is_asked("rebalance", scenario),
            Need::StopWithSavepoint => is_asked("stop-with-savepoint", scenario),
        }
}

/// Whether the scenario has an operation of this name.
fn is_asked(name: &str, scenario: &Scenario) -> bool {
    scenario.operations.iter().map(|spec| &spec.operation).any(|one: &Operation| one.name() == name)
}

/// The events of a scenario.
pub(super) fn events(scenario: &Scenario) -> Vec<EventKind> {
    EventKind::ALL.iter().copied().filter(|event| of_event(*event, scenario).0).collect()
}

/// Whether a scenario has an event, what must happen before it, and up to which occurrence a fault
/// waits for it: more for frequent events.
fn of_event(event: EventKind, scenario: &Scenario) -> (bool, Need, u32) {
    let cluster = &scenario.cluster;
    let checkpoints = scenario.recovery.takes_checkpoints();
    let several = cluster.coordinators.min > 1;
    match event {
        EventKind::Executed => (true, Need::Nothing, 300),
        EventKind::Cut
        | EventKind::BarrierSent
        | EventKind::Uploading
        | EventKind::CheckpointAcked => (checkpoints, Need::Nothing, 12),
        EventKind::Aligning | EventKind::Notified | EventKind::PreCommitted => {
            (checkpoints, Need::Nothing, 5)
        }
        EventKind::CheckpointTriggered | EventKind::CheckpointCompleted => {
            (checkpoints, Need::Nothing, 2)
        }
        EventKind::CheckpointAborted => (checkpoints, Need::WorkerLost, 2),
        EventKind::Stepped | EventKind::Versioned => (!checkpoints, Need::Nothing, 5),
        EventKind::JobFailed => {
            (scenario.checkpoint.tolerated_failures.is_some(), Need::WorkerLost, 2)
        }
        EventKind::Stopped => (is_asked("stop-with-savepoint", scenario), Need::Nothing, 2),
        EventKind::RaftTransferBegan => (is_asked("transfer", scenario), Need::Nothing, 2),
        EventKind::RaftMembershipChanged => (is_asked("coordinators", scenario), Need::Nothing, 2),
        EventKind::Invoked | EventKind::Responded => {
            (cluster.clients > 0 || !scenario.operations.is_empty(), Need::Nothing, 5)
        }
        // These need lost copies or a long outage, which is too rare to wait for.
        EventKind::CheckpointUnreadable | EventKind::TransactionExpired => {
            (false, Need::Nothing, 2)
        }
        EventKind::Restored => (true, Need::WorkerLost, 12),
        EventKind::Fenced => (true, Need::WorkerLost, 5),
        EventKind::WorkerStarted
        | EventKind::Suspected
        | EventKind::Granted
        | EventKind::Running
        | EventKind::Refused
        | EventKind::ZombieExit => (true, Need::WorkerLost, 2),
        EventKind::Published => (true, Need::Nothing, 5),
        EventKind::RaftVoteGranted | EventKind::RaftTruncated => (several, Need::LeaderLost, 2),
        EventKind::RaftSnapshotSent | EventKind::RaftSnapshotInstalled => {
            (several, Need::CoordinatorLags, 2)
        }
        EventKind::RaftRecovered
        | EventKind::RaftCampaigned
        | EventKind::RaftElected
        | EventKind::RaftSteppedDown
        | EventKind::Leads => (true, Need::LeaderLost, 2),
        EventKind::RaftCompacted => (true, Need::Nothing, 2),
        _ => (true, Need::Nothing, 12),
    }
}

/// What must happen before an event or a phase can occur.
pub(super) fn need(event: TriggerEvent, scenario: &Scenario) -> Need {
    match event {
        TriggerEvent::Seen(event) => of_event(event, scenario).1,
        TriggerEvent::Entered(phase) => phase.need(),
    }
}

/// The crash that an event or phase needs before it can occur.
pub(super) fn opening(
    storm: &Storm<'_>,
    event: TriggerEvent,
    at: Instant,
    keyed: &Keyed,
) -> Option<PlannedFault> {
    let down = Some(Between { min: Span::millis(300), max: Span::secs(2) });
    let (target, down) = match need(event, storm.scenario) {
        Need::WorkerLost => (Target::Any(Role::Worker), None),
        Need::LeaderLost => (Target::Leader, down),
        Need::CoordinatorLags => {
            (Target::Follower(None), Some(Between { min: Span::secs(3), max: Span::secs(6) }))
        }
        Need::Nothing
        | Need::Transactions
        | Need::Transfer
        | Need::MembershipChange
        | Need::Rebalance
        | Need::StopWithSavepoint => return None,
    };
    storm.at(&FaultTemplate { action: Action::Crash { down }, target }, at, keyed)
}

/// The process that makes an event, or those that have a part in a phase, each with its role.
pub(super) fn involved(on: &OnSpec) -> Vec<(Role, Target)> {
    let TriggerEvent::Entered(phase) = on.event else { return vec![(on.role(), Target::It)] };
    let targets = ProtocolRole::ALL.iter().filter_map(|part| aimed(phase, *part));
    targets.filter_map(|(_, target)| Some((target.role()?, target))).collect()
}

/// A trigger that starts counting at a random time while faults are injected.
pub(super) fn in_storm(event: TriggerEvent, scenario: &Scenario) -> OnSpec {
    let max = match event {
        TriggerEvent::Seen(event) => of_event(event, scenario).2,
        TriggerEvent::Entered(_) => 2,
    };
    OnSpec { since: Some(Time::Storm), ..OnSpec::new(event, Between { min: 1, max }) }
}
