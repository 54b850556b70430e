//! Finds the first event in which two runs differ.

use alloc::string::{String, ToString};

use crate::node::Process;
use crate::time::Instant;
use crate::watch::Watcher;
use crate::world::{World, WorldStep};

/// The event that one of the two runs handled at a divergence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DivergentEvent {
    /// Time of the event, or the run's current time if it was idle.
    pub time: Instant,
    /// Description of the event and its process; `None` if the run was idle.
    pub text: Option<String>,
}

/// The first event in which two runs differ.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Divergence {
    /// Number of the event, counted from 1 since the start of the run.
    pub event: u64,
    /// Event of the first run.
    pub left: DivergentEvent,
    /// Event of the second run.
    pub right: DivergentEvent,
}

/// Runs two worlds side by side, without injections, until they differ. Returns `None` when both
/// are idle, or after the first event later than `until`.
pub fn first_divergence<P: Process, W: Watcher<P>>(
    mut left: World<P, W>,
    mut right: World<P, W>,
    until: Instant,
) -> Option<Divergence> {
    left.describe_events(true);
    right.describe_events(true);
    loop {
        let (left_step, right_step) = (left.step(), right.step());
        let is_idle = left_step == WorldStep::Idle;
        if left.digest() != right.digest() || is_idle != (right_step == WorldStep::Idle) {
            let event = left.events().max(right.events());
            let left = describe_step(&left, left_step);
            let right = describe_step(&right, right_step);
            return Some(Divergence { event, left, right });
        }
        if is_idle || left.now() > until {
            return None;
        }
    }
}

fn describe_step<P: Process, W: Watcher<P>>(
    world: &World<P, W>,
    step: WorldStep,
) -> DivergentEvent {
    let text = world.last_event().filter(|_| step != WorldStep::Idle).map(ToString::to_string);
    DivergentEvent { time: world.now(), text }
}
