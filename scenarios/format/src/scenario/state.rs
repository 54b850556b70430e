//! State backends, and the settings of keyed state.

use stormglass_sim::settings;

use crate::units::{Size, names};

names! {
    /// Where keyed state lies, besides the heap.
    StateBackend, "a state backend", "state backends":
    /// Nowhere else; checkpoints lie in the coordinators' memory, 5 MiB of a task at most.
    Memory = "memory",
    /// Nowhere else; checkpoints go to the durable store.
    File = "file",
    /// In a log on the machine's disk, to which every change is written.
    Log = "log",
    /// In an embedded key-value engine, redb, on the machine's disk.
    Embedded = "embedded",
    /// In the durable store. Tasks have the rows of some keys in memory, and ask for others.
    Remote = "remote",
}

settings! {
    /// Keyed state. With `log` and `embedded`, a task that starts again on its machine restores
    /// from the local disk, if that has the state of the checkpoint. With `remote`, a task starts
    /// without its state, and asks the stores for the rows that it needs; a checkpoint contains
    /// only what has changed.
    #[derive(Eq)]
    pub struct KeyedStateSettings {
        /// Where state is kept: "memory", "file", "log", "embedded" or "remote".
        pub backend: StateBackend = StateBackend::File,
        /// Whether a checkpoint contains only what has changed since the last complete one.
        pub incremental: bool = false,
        /// Size of each key's state, such as "1MB": in checkpoints, on disks and on the network,
        /// without using memory for it. If absent, the size that the topology declares.
        pub bytes_per_key: Option<Size> = None,
        /// With `remote` and `log`: the maximum number of keys whose rows a task has in memory.
        /// Others are read from the stores or from the local disk when tuples need them. With
        /// `remote`, rows that no complete checkpoint has stay in memory, too. If absent, there is
        /// no limit.
        pub cache: Option<u32> = None,
        /// With `remote`: the maximum number of keys for which a task asks the stores at a time.
        /// Batches whose rows are not here wait.
        pub in_flight: u32 = 64,
    }
}
