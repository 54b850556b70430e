//! Watchers: whoever listens to the one stream of observations.

use crate::node::{MessageOf, NodeId, ObservationOf, Process};
use crate::time::Instant;

/// When and where something was observed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Stamp {
    /// True time, not any machine's clock.
    pub time: Instant,
    /// Who observed it.
    pub node: NodeId,
    /// Which life of that process, 1 for the first.
    pub incarnation: u32,
    /// The number of the kernel event that was being handled, counted from 1.
    pub event: u64,
}

/// What the run does after an observation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Watch {
    /// It goes on.
    Continue,
    /// It finishes this handler and then pauses, so that the driver can act at this very instant.
    Yield,
    /// The process has crashed at this instant: no later effect or observation of the handler
    /// happens, nor do effects that would have left later; then the run pauses.
    Stop,
}

/// Sees every observation of a world while the handler that makes it runs.
///
/// What a watcher keeps never changes the run; only its answers do.
pub trait Watcher<P: Process> {
    /// Sees one observation.
    fn observed(&mut self, at: Stamp, observation: &ObservationOf<P>) -> Watch;
    /// Sees several of one kind, in order, up to the first that it answers with [`Watch::Stop`].
    fn observed_all(&mut self, at: Stamp, observations: &[ObservationOf<P>]) -> Watch {
        one_by_one(observations, |one| self.observed(at, one))
    }
    /// Sees a message that a process has accepted and [shows](crate::node::Context::show).
    fn shown(&mut self, at: Stamp, message: &MessageOf<P>) {
        let _ = (at, message);
    }
    /// Sees a [detail](crate::node::Context::detail) that a process reports.
    fn on_detail(&mut self, at: Stamp, detail: &dyn core::any::Any) {
        let _ = (at, detail);
    }
}

/// Shows observations in order, up to the first that is answered with [`Watch::Stop`]. Returns the
/// strongest answer.
pub fn one_by_one<O>(observations: &[O], mut see: impl FnMut(&O) -> Watch) -> Watch {
    let mut answer = Watch::Continue;
    for one in observations {
        match see(one) {
            Watch::Continue => {}
            Watch::Yield => answer = Watch::Yield,
            Watch::Stop => return Watch::Stop,
        }
    }
    answer
}

/// Nobody listens.
impl<P: Process> Watcher<P> for () {
    fn observed(&mut self, _: Stamp, _: &ObservationOf<P>) -> Watch {
        Watch::Continue
    }
}
