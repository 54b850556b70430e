//! The result of a *protocol run*: one simulation of a user's own distributed system, such as a
//! replicated log, rather than of a streaming job.
//!
//! Processes are identified by their index in [`ProtocolOutcome::processes`]. All times are *true
//! time*: the simulator's global clock, from which the clock of a machine may deviate.

use std::collections::BTreeMap;

use stormglass_sim::hash::Digest;
use stormglass_sim::time::{Instant, Span};

use crate::case::ProtocolCase;
use crate::signature::{Signature, without_values};
use crate::trace::Journal;
use crate::verdict::Verdict;

/// The result of one run of a protocol.
#[derive(Clone, Debug)]
pub struct ProtocolOutcome {
    /// The input, including the settings and faults that were generated from the seed.
    pub case: ProtocolCase,
    /// The default of each setting, which is its first choice.
    pub defaults: BTreeMap<String, String>,
    /// Names of all processes.
    pub processes: Vec<String>,
    /// The first failure, which ends the run.
    pub failure: Option<CheckFailure>,
    /// What each fault of the case did, in the same order.
    pub effects: Vec<FaultEffect>,
    /// How often each check and situation was exercised.
    pub counts: CheckCounts,
    /// Whether the search for a linearization gave up.
    pub is_undecided: bool,
    /// True time at which the run ended.
    pub ended: Instant,
    /// Number of simulator events.
    pub events: u64,
    /// Covers the time and order of all events, and the contents of observations and operations.
    pub digest: Digest,
    /// Empty unless the run was traced.
    pub journal: Journal,
}

impl ProtocolOutcome {
    /// Whether an operation completed, and all checks passed.
    pub fn has_passed(&self) -> bool {
        self.verdict() == Verdict::Passed
    }

    /// Returns the verdict. A run without a failure is inconclusive if no operation completed, or
    /// if the linearizability check gave up.
    pub fn verdict(&self) -> Verdict {
        let is_inconclusive = self.is_undecided || self.counts.operations == 0;
        let failures = self.failure.iter().map(|_| Verdict::Failed);
        Verdict::of(failures.chain(is_inconclusive.then_some(Verdict::Inconclusive)))
    }

    /// Returns the signature of the failure, or `None` if the run did not fail.
    pub fn signature(&self) -> Option<Signature> {
        self.failure.as_ref().map(CheckFailure::signature)
    }
}

/// Coverage counters of one run.
#[derive(Clone, Debug, Default)]
pub struct CheckCounts {
    /// Number of operations that completed.
    pub operations: u64,
    /// Number of times that a process has ended itself.
    pub exits: u64,
    /// Number of times that each check was made.
    pub checks: BTreeMap<&'static str, u64>,
    /// Number of times that each `sometimes` condition was true, a process took each role (such as
    /// `leader`), and each fault injection point in the code was passed.
    pub sometimes: BTreeMap<&'static str, u64>,
    /// For each administrative command and fault that the system under test declares, the number
    /// of times that it took effect.
    pub declared: BTreeMap<String, u64>,
}

/// The effect of a planned fault in a run.
#[derive(Clone, Debug, Default)]
pub struct FaultEffect {
    /// Time of the injection; `None` if the fault was not injected.
    pub at: Option<Instant>,
    /// The processes that the fault was applied to.
    pub processes: Vec<usize>,
    /// Whether the fault changed anything. False, for example, if it cut a network link on which
    /// no packet was sent.
    pub took_effect: bool,
    /// Whether unsynced writes were lost.
    pub loses_data: bool,
    /// A fault can wait until its target reaches a point in the code, such as a send or a sync.
    /// This is then the number of the simulator event in which the point was reached.
    pub event: Option<u64>,
}

/// Name of the check that clients complete operations after the faults.
pub const PROGRESS: &str = "progress";
/// Name of the linearizability check.
pub const LINEARIZABLE: &str = "linearizable";

/// A failed check.
#[derive(Clone, Debug)]
pub struct CheckFailure {
    /// Name of the check, which reports call the invariant.
    pub check: &'static str,
    /// True time of the failure.
    pub at: Instant,
    /// The process at which the check failed; `None` for a check of the whole system.
    pub process: Option<usize>,
    /// Number of the simulator's event.
    pub event: u64,
    /// The evidence of the failure.
    pub evidence: FailureEvidence,
}

/// The details of a failed check.
#[derive(Clone, Debug)]
pub enum FailureEvidence {
    /// The condition of an `always` assertion is false.
    False {
        /// File, line and column of the call.
        location: String,
    },
    /// A monitor, a user's check that sees the observations of all processes, returned this error.
    Rejected(String),
    /// A process panicked.
    Panic {
        /// The panic message.
        message: String,
        /// File, line and column of the panic.
        location: String,
    },
    /// A client completed no operation for this long after the faults ended.
    Stuck(Span),
    /// An `eventually` check still returns this error, this long after the load stopped.
    Unsettled(String, Span),
    /// The run exceeded this number of events.
    EventLimit(u64),
    /// A history is not linearizable.
    NotLinearizable {
        /// The first operation whose reply no order explains.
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
    /// The client that invoked the operation.
    pub process: usize,
    /// True time of the invocation.
    pub invoked: Instant,
    /// `Debug` output of the call.
    pub call: String,
    /// True time and `Debug` output of the reply; `None` if there was none.
    pub reply: Option<(Instant, String)>,
}

impl CheckFailure {
    /// Returns the key by which this failure is grouped. Panics are distinguished by their file
    /// name and message, because lines and folders change between builds.
    pub fn signature(&self) -> Signature {
        let component = match &self.evidence {
            FailureEvidence::Panic { location, message } => {
                let file = location.rsplit(['/', '\\']).next().unwrap_or_default();
                let file = file.split(':').next().unwrap_or_default();
                format!("{file} ({})", without_values(message))
            }
            _ => String::new(),
        };
        Signature { invariant: self.check.to_string(), component }
    }
}
