//! State backends, and the settings of keyed state.

use stormglass_sim::settings::Settings;
use stormglass_sim::units::{Names, Size};

/// Where keyed state lies, besides the heap.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a state backend", plural = "state backends")]
pub enum StateBackend {
    /// Nowhere else; checkpoints lie in the coordinators' memory, 5 MiB of a task at most.
    Memory,
    /// Nowhere else; checkpoints go to the durable store.
    File,
    /// In a log on the machine's disk, to which every change is written.
    Log,
    /// In an embedded key-value engine, redb, on the machine's disk.
    Embedded,
    /// In the durable store. Tasks have the rows of some keys in memory, and ask for others.
    Remote,
}

/// Keyed state. With `log` and `embedded`, a task that starts again on its machine restores
/// from the local disk, if that has the state of the checkpoint. With `remote`, a task starts
/// without its state, and asks the stores for the rows that it needs; a checkpoint contains
/// only what has changed.
#[derive(Clone, PartialEq, Eq, Debug, Settings)]
pub struct KeyedStateSettings {
    /// Where state is kept: "memory", "file", "log", "embedded" or "remote".
    #[setting(default = StateBackend::File)]
    pub backend: StateBackend,
    /// Whether a checkpoint contains only what has changed since the last complete one.
    #[setting(default = false)]
    pub incremental: bool,
    /// Size of each key's state, such as "1MB": in checkpoints, on disks and on the network,
    /// without using memory for it. If absent, the size that the topology declares.
    #[setting(default)]
    pub bytes_per_key: Option<Size>,
    /// With `remote` and `log`: the maximum number of keys whose rows a task has in memory.
    /// Others are read from the stores or from the local disk when tuples need them. With
    /// `remote`, rows that no complete checkpoint has stay in memory, too. If absent, there is
    /// no limit.
    #[setting(default)]
    pub cache: Option<u32>,
    /// With `remote`: the maximum number of keys for which a task asks the stores at a time.
    /// Batches whose rows are not here wait.
    #[setting(default = 64)]
    pub in_flight: u32,
}
