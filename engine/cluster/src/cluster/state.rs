//! State backends, and the settings of keyed state.

use stormglass_sim::settings::settings;
use stormglass_sim::units::{Names, Size};

/// Storage of keyed state in addition to the heap.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a state backend", plural = "state backends")]
pub enum StateBackend {
    /// Heap only. Checkpoints are stored in the coordinators' memory, at most 5 MiB per task.
    Memory,
    /// Heap only. Checkpoints are stored in the durable store.
    File,
    /// In a log on the machine's disk, to which every change is written.
    Log,
    /// In an embedded key-value engine, redb, on the machine's disk.
    Embedded,
    /// In the durable store. Tasks cache the rows of some keys in memory and fetch the others.
    Remote,
}

impl StateBackend {
    /// Whether state is also stored on the local disk.
    pub const fn is_local(&self) -> bool {
        matches!(self, StateBackend::Log | StateBackend::Embedded)
    }
}

/// Keyed state. With `log` and `embedded`, a task that starts again on its machine restores
/// from the local disk, if that has the state of the checkpoint. With `remote`, a task starts
/// without its state, and asks the stores for the rows that it needs; a checkpoint contains
/// only what has changed.
#[settings]
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyedStateSettings {
    /// State backend: "memory", "file", "log", "embedded" or "remote".
    #[setting(default = StateBackend::File, structural)]
    pub backend: StateBackend,
    /// Whether a checkpoint contains only what has changed since the last complete one.
    #[setting(default = false, structural)]
    pub incremental: bool,
    /// Maximum number of files of an incremental snapshot. The next snapshot is a full one, and so
    /// is one whose increments exceed half of the state.
    #[setting(default = 10, draw = "2|3", when = "incremental=true")]
    pub max_files: u16,
    /// With `log` and `embedded`: whether a task may restore from the disk of its machine.
    #[setting(default = true, when = "backend=log|embedded")]
    pub local_recovery: bool,
    /// Simulated size of each key's state, such as "1MB". It counts in checkpoints, on disks and on
    /// the network, but uses no real memory. If absent, the size that the topology declares.
    #[setting(default, range = Size(0)..=Size(1_000_000_000_000))]
    pub bytes_per_key: Option<Size>,
    /// With `remote` and `log`: the maximum number of keys whose rows a task has in memory. Other
    /// rows are read from the stores or the local disk on demand. With `remote`, rows that are in
    /// no completed checkpoint yet also stay in memory. If absent, there is no limit.
    #[setting(default, range = 1..)]
    pub cache: Option<u32>,
    /// With `remote`: the maximum number of keys that a task fetches from the stores at a time. A
    /// batch waits until its rows have arrived.
    #[setting(default = 64, draw = "1|2", when = "backend=remote", range = 1..)]
    pub in_flight: u32,
}
