//! Skipping quiet time: periods in which a healthy cluster has no work, and only repeats
//! heartbeats, polls and empty checkpoints.
//!
//! All clocks advance during a skip, so everything expires on time. Only the timers that a process
//! declares as routine are postponed. Any other timer ends the skip.

use stormglass_sim::node::TimerId;
use stormglass_sim::time::{Instant, Span};

/// A pending timer of a process to which no message is in flight.
#[derive(Clone, Copy, Debug)]
pub struct IdleTimer {
    /// Id that was returned when the timer was set.
    pub id: TimerId,
    /// Token with which the process set the timer.
    pub token: u64,
    /// Current value of [`Context::elapsed`](stormglass_sim::node::Context::elapsed).
    pub elapsed: Instant,
}

/// The effect of a skip on a timer. Times are on the clock of the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimerRole {
    /// The timer fires on time, so the skip ends before it.
    Deadline,
    /// The timer would find nothing to do until a record arrives. It fires when the skip ends.
    Poll,
    /// The timer is suspended during the skip. Receivers of the heartbeats must not count the
    /// skipped time as silence.
    Heartbeat,
    /// The timer has this period and no effect. It is postponed by whole periods, which preserves
    /// its phase.
    Periodic(Span),
    /// The timer triggers checkpoints. It is postponed by whole periods while these would save
    /// nothing new.
    Checkpoint {
        /// Time at which the next checkpoint is due.
        due: Instant,
        /// Time between two checkpoints.
        period: Span,
    },
}

impl TimerRole {
    /// Returns this role if the timer has no work, and otherwise [`TimerRole::Deadline`].
    #[must_use]
    pub const fn only_if(self, is_idle: bool) -> TimerRole {
        if is_idle { self } else { TimerRole::Deadline }
    }
}

/// A skip of quiet time that begins now.
#[derive(Clone, Copy, Debug)]
pub struct QuietSkip {
    /// Duration that is skipped.
    pub length: Span,
    /// Time by which the next checkpoint is postponed: a whole number of checkpoint periods.
    pub checkpoint_delay: Span,
}
