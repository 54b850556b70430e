//! The results of runs without faults, which the setups of one registry share.

use std::collections::VecDeque;
use std::sync::Arc;

use stormglass_api::ids::ComponentId;

use crate::outcome::record_outcomes::RecordOutcome;
use crate::outcome::results::ResultFacts;
use crate::outcome::rows::{ComponentTable, SinkRows};

/// The way in which one run without faults differs from the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Schedule {
    /// The delays of messages, the placement of tasks and the random numbers of this seed.
    Seed(u64),
    /// The first seed, this many days later. Windows of processing time have the same records.
    DaysLater(u64),
    /// The first seed, with a bolt that executes each tuple twice.
    Twice(ComponentId),
}

impl Schedule {
    /// The schedule with whose rows all others are compared.
    pub(crate) const FIRST: Schedule = Schedule::Seed(0);
}

/// The result of a run without faults.
#[derive(Debug)]
pub(crate) struct FaultFreeRun {
    /// Whether the job has finished, with at most hazards.
    pub(crate) is_comparable: bool,
    /// The changes of each sink, with the members of JSON objects as fields.
    pub(crate) rows: Vec<SinkRows>,
    /// The final keyed state, if the job has checkpoints.
    pub(crate) states: Option<Vec<ComponentTable>>,
    pub(crate) harms: Vec<RecordOutcome>,
    pub(crate) results: Vec<ResultFacts>,
}

/// The latest runs without faults of the jobs of one registry. A registry that has this as a host
/// compares the rows of the user's jobs with such runs.
#[derive(Debug, Default)]
#[expect(clippy::disallowed_types, reason = "the seeds of a campaign run in parallel")]
pub struct FaultFreeRuns(pub(super) std::sync::Mutex<VecDeque<(u64, Schedule, Arc<FaultFreeRun>)>>);
