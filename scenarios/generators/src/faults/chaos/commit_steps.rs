//! A crash at each step of a commit, in the first seeds. Random faults need many seeds to hit
//! these short phases.

use stormglass_format::plan::PlannedFault;
use stormglass_format::scenario::{
    EventKind, EventTriggerSpec, Phase, ProtocolRole, Target, Time, TriggerEvent,
};
use stormglass_sim::units::Between;

use super::fault_window::FaultWindow;
use super::template::FaultTemplate;
use super::trigger_points::{self, Precondition, crash_for, phase_trigger};
use crate::faults::keyed_rng::KeyedRng;

/// The step and the process for each seed from 0.
const STEPS: [(Phase, ProtocolRole); 6] = [
    (Phase::CompletedNotNotified, ProtocolRole::Worker),
    (Phase::Committing, ProtocolRole::Worker),
    (Phase::PreCommitted, ProtocolRole::Worker),
    (Phase::AllAcknowledged, ProtocolRole::Worker),
    (Phase::Uploading, ProtocolRole::Worker),
    (Phase::CompletedNotNotified, ProtocolRole::Leader),
];

pub(super) fn fault(window: &FaultWindow<'_>, rng: &KeyedRng) -> Option<PlannedFault> {
    let (phase, role) = *STEPS.get(usize::try_from(rng.seed).ok()?)?;
    let (on, target) = if window.scenario.recovery.takes_checkpoints() {
        let can_occur = trigger_points::phases(window.scenario).contains(&phase);
        phase_trigger(phase, role).filter(|_| can_occur)?
    } else {
        // Without checkpoints, a task commits its state and its output on its own.
        let event = [EventKind::Published, EventKind::Versioned][rng.seed as usize % 2];
        let on = EventTriggerSpec::new(TriggerEvent::Observed(event), Between::just(1));
        (on, crash_for(Precondition::WorkerLost)?.target)
    };
    let lost =
        if target == Target::Leader { Precondition::LeaderLost } else { Precondition::WorkerLost };
    let crash = FaultTemplate { target, ..crash_for(lost)? };
    Some(window.fault_on(&crash, EventTriggerSpec { since: Some(Time::FaultPhase), ..on }, rng))
}
