//! The journal of a traced run: everything that its processes did, for timelines and explanations.

use stormglass_sim::time::Instant;
use stormglass_sim::units::Names;
use stormglass_sim::world::causality::CausalLog;

/// Number of events that a journal records in full. For other events it keeps only the
/// [landmarks](EntryKind::is_landmark).
pub const JOURNAL_EVENTS: u64 = 200_000;

/// The recorded steps of a traced run.
#[derive(Clone, Debug, Default)]
pub struct Journal {
    /// In the order of time.
    pub entries: Vec<JournalEntry>,
    /// The cause of each simulator event.
    pub causes: CausalLog,
}

/// One step of a process, or the start or end of a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JournalEntry {
    /// True time, which is later than that of the event if the handler has waited.
    pub at: Instant,
    /// Index of the process. For a fault, its first target.
    pub process: usize,
    /// Number of the simulator's event whose handler made the entry; 0 for a fault.
    pub event: u64,
    /// What happened.
    pub kind: EntryKind,
    /// The message, observation, operation, role or disk operation.
    pub text: String,
    /// The other process of a message or a stream.
    pub peer: Option<usize>,
    /// The message or incarnation number, counted from 1, or the index of a fault.
    pub number: u64,
}

/// The kind of a journal entry. The order of the variants matters: see `is_landmark` and `is_io`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Names)]
pub enum EntryKind {
    /// A fault is injected.
    Fault,
    /// A fault ends.
    FaultEnds,
    /// The process starts or restarts.
    Starts,
    /// The process ends itself.
    Exits,
    /// The process takes a role.
    TakesRole,
    /// The process gives up a role.
    LeavesRole,
    /// The process logs a note.
    Note,
    /// The process reports an observation.
    Observes,
    /// A client invokes an operation.
    Invokes,
    /// A client completes an operation.
    Completes,
    /// The process sends a message or stream data.
    Sends,
    /// The process receives a message or stream data.
    Receives,
    /// A stream opens or closes.
    Stream,
    /// The process sets a timer.
    SetsTimer,
    /// A timer fires.
    Timer,
    /// A disk operation.
    Disk,
    /// A disk operation during which the process died.
    DiskInterrupted,
}

impl EntryKind {
    /// Whether the entry is about a fault, a start or exit of a process, or a role.
    pub fn is_landmark(self) -> bool {
        self <= EntryKind::LeavesRole
    }

    /// Whether the entry is about input or output.
    pub fn is_io(self) -> bool {
        self >= EntryKind::Sends
    }
}
