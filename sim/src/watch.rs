//! Watchers, which receive the observations of a world.

use crate::node::{Event, IoStep, MessageOf, NodeId, ObservationOf, ProbeOf, Process};
use crate::time::Instant;

/// Time and origin of an observation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Stamp {
    /// True time, not any machine's clock.
    pub time: Instant,
    /// Process that reported the observation.
    pub node: NodeId,
    /// Incarnation of that process, counted from 1.
    pub incarnation: u32,
    /// The number of the kernel event that was being handled, counted from 1.
    pub event: u64,
}

/// A watcher's response to an observation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Watch {
    /// Continues the run.
    Continue,
    /// Finishes the handler and then pauses the run, so that the driver can act at this instant.
    Yield,
    /// Crashes the process at this instant and then pauses the run. The rest of the handler has no
    /// effect, and delayed effects are lost.
    Stop,
}

/// Receives every observation of a world, while the reporting handler runs.
///
/// A watcher influences the run only through its return values and its answers to calls.
pub trait Watcher<P: Process> {
    /// Receives an observation that a process [reports](crate::node::Context::observe).
    fn on_observation(&mut self, at: Stamp, observation: &ObservationOf<P>) -> Watch;
    /// Receives a batch of observations, in order, up to the first [`Watch::Stop`].
    fn on_observations(&mut self, at: Stamp, observations: &[ObservationOf<P>]) -> Watch {
        watch_each(observations, |observation| self.on_observation(at, observation))
    }
    /// Receives a message that a process has accepted and [shows](crate::node::Context::show).
    fn on_message(&mut self, _at: Stamp, _message: &MessageOf<P>) {}
    /// Receives each event before its handler runs, while the world records causality.
    fn on_delivery(&mut self, _at: Stamp, _event: &Event<MessageOf<P>>) {}
    /// Receives a [probe](crate::node::Context::probe) that a process has reached.
    fn on_probe(&mut self, _at: Stamp, _probe: ProbeOf<P>) {}
    /// Receives an I/O step, except those of the blocking disk API. Returns whether the run pauses
    /// after the step's handler, as with [`Watch::Yield`].
    fn on_io(&mut self, _at: Stamp, _step: IoStep) -> bool {
        false
    }
    /// Answers [`Context::is_traced`](crate::node::Context::is_traced).
    fn is_tracing(&self) -> bool {
        false
    }
    /// Answers [`Context::traces_values`](crate::node::Context::traces_values).
    fn traces_values(&self) -> bool {
        self.is_tracing()
    }
    /// Answers [`Context::is_audited`](crate::node::Context::is_audited).
    fn is_audited(&self) -> bool {
        true
    }
    /// Receives a [detail](crate::node::Context::detail) that a process reports.
    fn on_detail(&mut self, _at: Stamp, _detail: &dyn core::any::Any) {}
    /// Answers a [call](crate::node::Context::call_outside) in place.
    fn on_call(&mut self, _at: Stamp, _call: &mut dyn core::any::Any) {}
}

/// Calls `watch` for each observation, up to the first [`Watch::Stop`]. Returns the strongest
/// response.
pub fn watch_each<O>(observations: &[O], mut watch: impl FnMut(&O) -> Watch) -> Watch {
    let mut response = Watch::Continue;
    for observation in observations {
        match watch(observation) {
            Watch::Continue => {}
            Watch::Yield => response = Watch::Yield,
            Watch::Stop => return Watch::Stop,
        }
    }
    response
}

/// Ignores all observations.
impl<P: Process> Watcher<P> for () {
    fn on_observation(&mut self, _: Stamp, _: &ObservationOf<P>) -> Watch {
        Watch::Continue
    }
}
