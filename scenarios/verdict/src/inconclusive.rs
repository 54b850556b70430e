//! The reasons why a run is inconclusive.

use stormglass_api::ids::{ComponentId, Root, TaskId};
use stormglass_format::budget::{LossProof, Name};
use stormglass_sim::units::Names;

use crate::checks::Warning;
use crate::evidence::AnyValue;
use crate::finding::{Finding, FindingTopology, UserText, Witness, named};
use crate::overload::Overload;
use crate::pending::UnfinishedRun;

/// An error of a spout, bolt or sink, with the input that causes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CodeFailure {
    /// The component that returned the error.
    pub component: ComponentId,
    /// The error message.
    pub error: UserText,
    /// The record and the beginning of its text, if one record is to blame.
    pub record: Option<(Root, UserText)>,
    /// Whether the error occurs only if a record is delivered twice.
    pub needs_replay: bool,
    /// The last output, if the code runs in a subprocess.
    pub subprocess_output: Option<UserText>,
}

impl CodeFailure {
    /// Creates a failure that is not attributed to any record.
    pub fn new(component: ComponentId, error: UserText) -> CodeFailure {
        CodeFailure { component, error, record: None, needs_replay: false, subprocess_output: None }
    }
}

impl From<CodeFailure> for Why {
    fn from(failure: CodeFailure) -> Why {
        Why::CodeFails { failure: Box::new(failure) }
    }
}

/// The reason why a run is inconclusive, with evidence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InconclusiveReason {
    /// Category of the reason, by which campaigns count.
    pub cause: Cause,
    /// The specific reason, with its details.
    pub why: Why,
    /// Proofs of permanent data loss, if that is the reason.
    pub proofs: Vec<LossProof>,
    /// The upstream, earlier or submitted job that the reason is about.
    pub job: Option<Box<FindingTopology>>,
    /// Whether the reason was found in the same job without faults.
    pub is_fault_free: bool,
}

named! {
    /// The reason why a run is inconclusive.
    Why:
    /// No fault of the plan took effect.
    NeverDisturbed:
        "no injected fault took effect",
    /// The operators or the plan before a sink could not be checked. Its checks say why.
    Unaudited { sink: Name, reason: Name }:
        "the result in {sink} could not be audited ({reason}); `--allow unaudited:{sink}` accepts \
        that",
    /// The operations of clients on a register have too many possible orders.
    TooManyOrders { register: u16, operations: u64 }:
        "{operations:operation} on register {register} have too many possible orders to check",
    /// The job has more work than it can do within its limits.
    Overloaded { what: Box<Overload> },
    /// The run has more events than its limit; `task` was running then.
    EventLimit { limit: u64, task: Option<TaskId> }:
        "the run reached its limit of {limit:event}{task: while * was running|}; look for a loop \
        or a very short interval, or raise `limits.events`",
    /// The run needs more memory than its limit; `task` was running then.
    MemoryLimit { limit: u64, task: Option<TaskId> }:
        "the run reached its limit of {limit:byte} of memory{task: while * was running|}; look \
        for state or output that grows faster than the input, or raise `limits.memory`",
    /// The run did not finish, and could not have finished.
    Unfinished { what: UnfinishedRun },
    /// The run has this finding, but not without these faults, which nothing has to tolerate.
    OutsideModel { finding: Box<Finding>, faults: Vec<OutsideFault> },
    /// User code has an error that no restart can get past.
    CodeFails { failure: Box<CodeFailure> },
    /// A second subprocess gives different replies from the first.
    NotRepeatable { component: ComponentId, why: UserText }:
        "runs do not repeat because of {component}: {why}",
    /// The job's rows have no reference, or depend on order, time or randomness.
    RowsNotComparable { why: UserText }: "{why}",
    /// Two runs without faults have different rows.
    TimingDecides { sink: Name, key: Name }:
        "the rows of {sink} depend on timing, even without faults; if only the last row of \
         each key counts, name its fields in `{key}`",
    /// The record outcomes do not add up, although no check has found a loss.
    RecordsUnaccounted { records: u64 }: "{records:record} cannot be accounted for",
    /// The job failed more often than its restart strategy allows. `last` is the last failure.
    JobFailed { failures: u64, strategy: Name, last: Witness },
    /// Flink's JobManager has failed, and no standby takes over.
    JobManagerLost:
        "the job ended with its JobManager, as on Flink without high availability; set \
        `high-availability.type` in its configuration, or `cluster.high-availability = true`",
    /// The job before an upgrade did not stop, or has left no readable state.
    NoSavepoint { error: Option<Name> }:
        "the job was not upgraded, because {error|it did not stop with a readable savepoint}",
    /// A rule of the user cannot be evaluated. Commands report this as an error.
    InvalidRule { error: UserText }: "{error}",
    /// A warning of the class `gap`: the run has not checked what its verdict would claim.
    Gap { warning: Box<Warning> },
    /// An application has not finished, or its rows cannot be compared. Reports name the reason.
    Application { details: AnyValue },
    /// A setting, option, hint or function affects the result, but is not simulated.
    NotSimulated { reason: Name }:
        "{reason}",
}

/// A fault that took effect, and that the fault budget calls out of scope.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutsideFault {
    /// Number of the fault in the plan, from 1.
    pub number: usize,
    /// Name of its action.
    pub action: &'static str,
    /// Name of the process that it hit.
    pub target: Name,
    /// The budget's reason why nothing is guaranteed.
    pub reason: String,
}

/// Category of reasons why a run is inconclusive.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a cause", plural = "causes")]
pub enum Cause {
    /// Faults were planned, but none took effect.
    Vacuous,
    /// Faults permanently destroyed more than the fault budget allows, or are out of its scope.
    OutOfBudget,
    /// The checkers could not reach a decision.
    Undecided,
    /// The load exceeds the capacity of the cluster.
    Overloaded,
    /// The job exhausted its restart strategy, or its code fails every time.
    JobFailed,
    /// The run reached its limit on events or memory.
    LimitReached,
    /// Something that affects the result is not simulated.
    NotSimulated,
}

impl InconclusiveReason {
    /// Creates a reason that concerns this job and has no proofs of data loss.
    pub fn new(cause: Cause, why: Why) -> InconclusiveReason {
        InconclusiveReason { cause, why, proofs: Vec::new(), job: None, is_fault_free: false }
    }
    /// Faults destroyed more than the fault budget allows.
    pub fn out_of_budget(why: Why, proofs: Vec<LossProof>) -> InconclusiveReason {
        InconclusiveReason { proofs, ..InconclusiveReason::new(Cause::OutOfBudget, why) }
    }
    /// The job exhausted its restart strategy, or its code fails every time.
    pub fn job_failed(why: Why) -> InconclusiveReason {
        InconclusiveReason::new(Cause::JobFailed, why)
    }
    /// The checkers could not reach a decision.
    pub fn undecided(why: Why) -> InconclusiveReason {
        InconclusiveReason::new(Cause::Undecided, why)
    }
}
