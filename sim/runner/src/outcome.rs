//! The result of a run. A process is its index in [`ProtocolOutcome::processes`].

use std::collections::BTreeMap;

use stormglass_sim::hash::Digest;
use stormglass_sim::time::{Instant, Span};

use crate::case::ProtocolCase;
use crate::signature::Signature;
use crate::trace::Journal;
use crate::verdict::Verdict;

#[derive(Clone, Debug)]
pub struct ProtocolOutcome {
    /// The input, with all that was drawn.
    pub case: ProtocolCase,
    /// The first value of each setting.
    pub defaults: BTreeMap<String, String>,
    pub processes: Vec<String>,
    /// The first failure, which ends the run.
    pub failure: Option<CheckFailure>,
    /// One for each fault of the case.
    pub effects: Vec<FaultEffect>,
    pub counts: CheckCounts,
    /// Whether the search for a linearization gave up.
    pub is_undecided: bool,
    pub ended: Instant,
    pub events: u64,
    /// Covers the time and order of all events, and the contents of observations and operations.
    pub digest: Digest,
    /// Empty unless the run was traced.
    pub journal: Journal,
}

impl ProtocolOutcome {
    /// Whether an operation completed, and all checks passed.
    pub fn holds(&self) -> bool {
        self.verdict() == Verdict::Holds
    }

    pub fn verdict(&self) -> Verdict {
        let is_in_doubt = self.is_undecided || self.counts.operations == 0;
        let failures = self.failure.iter().map(|_| Verdict::Broken);
        Verdict::of(failures.chain(is_in_doubt.then_some(Verdict::CouldNotJudge)))
    }

    pub fn signature(&self) -> Option<Signature> {
        self.failure.as_ref().map(CheckFailure::signature)
    }
}

#[derive(Clone, Debug, Default)]
pub struct CheckCounts {
    /// Number of operations that completed.
    pub operations: u64,
    /// Number of times that a process has ended itself.
    pub exits: u64,
    /// Number of times that each check was made.
    pub checks: BTreeMap<&'static str, u64>,
    /// Number of times that each `sometimes` was true, each role taken and each point passed.
    pub sometimes: BTreeMap<&'static str, u64>,
    /// Number of times that each declared command or fault took effect.
    pub declared: BTreeMap<String, u64>,
}

#[derive(Clone, Debug, Default)]
pub struct FaultEffect {
    /// `None` if the fault was not injected.
    pub at: Option<Instant>,
    pub processes: Vec<usize>,
    /// False, for example, for a cut that no packet has met.
    pub took_effect: bool,
    /// Whether writes that were not synced are lost.
    pub loses_data: bool,
    /// The event whose handler passed the point of the fault.
    pub event: Option<u64>,
}

/// Name of the check that clients complete operations after the faults.
pub const PROGRESS: &str = "progress";
/// Name of the check of a history.
pub const LINEARIZABLE: &str = "linearizable";

#[derive(Clone, Debug)]
pub struct CheckFailure {
    pub check: &'static str,
    pub at: Instant,
    pub process: Option<usize>,
    /// Number of the simulator's event.
    pub event: u64,
    pub evidence: FailureEvidence,
}

#[derive(Clone, Debug)]
pub enum FailureEvidence {
    /// The condition of an `always` at this place in the code is false.
    False {
        location: String,
    },
    /// A monitor has returned this error.
    Rejected(String),
    Panic {
        message: String,
        location: String,
    },
    /// A client has completed nothing for this time since the faults ended.
    Stuck(Span),
    /// An `eventually` still returns this error, this time after the load has stopped.
    Unsettled(String, Span),
    /// The run has more events than this.
    EventLimit(u64),
    NotLinearizable {
        operation: ShownOperation,
        /// The replies that would have been right.
        possible: Vec<String>,
        /// The operations that explain those replies and the wrong one.
        related: Vec<ShownOperation>,
    },
}

/// An operation of a history, as text.
#[derive(Clone, Debug)]
pub struct ShownOperation {
    pub process: usize,
    pub invoked: Instant,
    pub call: String,
    pub reply: Option<(Instant, String)>,
}

impl CheckFailure {
    pub fn signature(&self) -> Signature {
        let component = match &self.evidence {
            FailureEvidence::Panic { location, .. } => location.clone(),
            _ => String::new(),
        };
        Signature { invariant: self.check.to_string(), component, phase: String::new() }
    }
}
