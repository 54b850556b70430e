//! All that the processes of a traced run did.

use stormglass_sim::time::Instant;
use stormglass_sim::units::Names;
use stormglass_sim::world::causality::CausalLog;

/// Number of events of which a journal has all entries. Of the others it has the landmarks.
pub const JOURNAL_EVENTS: u64 = 200_000;

#[derive(Clone, Debug, Default)]
pub struct Journal {
    /// In the order of time.
    pub entries: Vec<JournalEntry>,
    pub causes: CausalLog,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JournalEntry {
    /// True time, which is later than that of the event if the handler has waited.
    pub at: Instant,
    pub process: usize,
    /// Number of the simulator's event whose handler made the entry; 0 for a fault.
    pub event: u64,
    pub kind: EntryKind,
    /// The message, observation, operation, role or disk operation.
    pub text: String,
    /// The other process of a message or a stream.
    pub peer: Option<usize>,
    /// The number of a message or of a start, from 1; or the index of a fault.
    pub number: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Names)]
pub enum EntryKind {
    Fault,
    FaultEnds,
    Starts,
    Exits,
    TakesRole,
    LeavesRole,
    Note,
    Observes,
    Invokes,
    Completes,
    Sends,
    Receives,
    Stream,
    SetsTimer,
    Timer,
    Disk,
    /// A disk operation during which the process died.
    DiskInterrupted,
}

impl EntryKind {
    /// Whether the entry is about a fault, the life of a process or a role.
    pub fn is_landmark(self) -> bool {
        self <= EntryKind::LeavesRole
    }

    /// Whether the entry is about input or output.
    pub fn is_io(self) -> bool {
        self >= EntryKind::Sends
    }
}
