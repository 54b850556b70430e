//! Limits on the work of a world, which end a run that would exhaust the real machine.
//!
//! *Work* is the real cost of the simulation, in events and bytes. A handler *charges* what it does
//! beyond one event to a *part* of its process, such as a task.

use super::kernel::Kernel;
use crate::node::{Process, Work};

/// The limit that a world has exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExceededLimit {
    /// True for the limit on bytes, false for the one on events.
    pub is_memory: bool,
    /// The `part` of the last [`Context::charge`](crate::node::Context::charge), if that call
    /// exceeded the limit.
    pub part: Option<u32>,
}

impl ExceededLimit {
    /// Whether a panic at this location is the deliberate end of a run at its limit, and not a bug.
    pub fn is_raised_at(location: &core::panic::Location<'_>) -> bool {
        location.file() == file!()
    }
}

/// Work that handlers have charged, and the maximum for the world.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WorkMeter {
    charged: Work,
    /// Memory that is never released. It is no part of `charged`, but counts toward the limit.
    pub(super) kept_bytes: u64,
    pub(super) limit: Work,
    pub(super) exceeded: Option<ExceededLimit>,
}

impl WorkMeter {
    pub(crate) const UNLIMITED: WorkMeter = WorkMeter {
        charged: Work { events: 0, bytes: 0 },
        kept_bytes: 0,
        limit: Work { events: u64::MAX, bytes: u64::MAX },
        exceeded: None,
    };
}

impl<P: Process> Kernel<P> {
    pub(super) fn work(&self) -> Work {
        Work { events: self.events + self.meter.charged.events, ..self.meter.charged }
    }

    pub(crate) fn charge(&mut self, part: u32, work: Work) {
        self.meter.charged.events += work.events;
        self.meter.charged.bytes += work.bytes;
        self.enforce_limits(Some(part));
    }

    /// # Panics
    /// If a limit is exceeded. Unwinding is the only way to end a handler that would never return.
    pub(crate) fn enforce_limits(&mut self, part: Option<u32>) {
        let (work, limit) = (self.work(), self.meter.limit);
        let is_memory = work.bytes + self.meter.kept_bytes > limit.bytes;
        if is_memory || work.events > limit.events {
            self.meter.exceeded = Some(ExceededLimit { is_memory, part });
            panic!(
                "the run has reached its limit on {}",
                if is_memory { "memory" } else { "events" }
            );
        }
    }
}
