//! The kinds of overload, and their effect on the verdict.

use stormglass_engine::state_backend::MAX_MEMORY_STATE_BYTES;
use stormglass_format::budget::Name;
use stormglass_verdict::bottleneck::Bottleneck;
use stormglass_verdict::checks::Warning;

use super::Why;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Overload {
    /// The job advances more slowly than its input arrives.
    FallsBehind(Shortfall),
    /// The job works without progress.
    Stuck(Bottleneck),
    /// The job is stuck if it lacks one worker.
    NeedsAllWorkers(Bottleneck),
    /// The job is stuck in replays until the store's rate limit is lifted.
    ReplaysThrottled,
    /// The job is stuck in its backlog until checkpoints may take longer.
    BacklogTooLarge,
    /// The memory backend declines each checkpoint.
    StateTooLarge,
}

/// The rates of a job that falls behind, in thousandths of real records per second.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Shortfall {
    pub most: u64,
    pub arrive: u64,
    pub bottleneck: Option<Bottleneck>,
    /// Whether the job has finished soon enough to hold with a warning.
    pub is_tolerable: bool,
}

impl Shortfall {
    pub fn why(self) -> Why {
        Why::Overloaded { most: self.most, arrive: self.arrive, bottleneck: self.bottleneck }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum OverloadTrial {
    Untried,
    /// The run is itself part of a trial, and must not start another.
    Off,
    Refuted {
        was_stuck: bool,
    },
    Proved(Overload),
}

impl OverloadTrial {
    pub(crate) fn proved(self) -> Option<Overload> {
        if let OverloadTrial::Proved(overload) = self { Some(overload) } else { None }
    }
}

impl Overload {
    pub(crate) fn shortfall(self) -> Option<Shortfall> {
        if let Overload::FallsBehind(shortfall) = self { Some(shortfall) } else { None }
    }

    pub(crate) fn is_tolerable(self) -> bool {
        matches!(self, Overload::FallsBehind(shortfall) if shortfall.is_tolerable)
    }

    pub(crate) fn why(self) -> Why {
        match self {
            Overload::FallsBehind(shortfall) => shortfall.why(),
            Overload::Stuck(bottleneck) => Why::TimeoutsTooShort { bottleneck },
            Overload::NeedsAllWorkers(bottleneck) => Why::NeedsAllWorkers { bottleneck },
            Overload::ReplaysThrottled => Why::ReplaysThrottled,
            Overload::BacklogTooLarge => Why::BacklogTooLarge,
            Overload::StateTooLarge => Why::StateTooLarge { most: MAX_MEMORY_STATE_BYTES },
        }
    }

    pub(crate) fn warning(self, job: &str) -> Option<Warning> {
        let Shortfall { most, arrive, .. } = self.shortfall()?;
        Some(Warning::FallsBehind { job: Name(job.to_string()), most, arrive })
    }
}
