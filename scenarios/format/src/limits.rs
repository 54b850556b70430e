//! The limits on scenarios, on their runs, and on studies of many runs.

stormglass_sim::limits! {
    /// `cluster.workers`.
    MAX_WORKERS: u16 = 10_000, "workers", Refused;
    /// `cluster.workers` times `cluster.slots`.
    MAX_WORKER_PROCESSES: u32 = 65_535, "processes", Refused;
    /// All `services` together.
    MAX_SERVICE_NODES: u32 = 1_000, "nodes", Refused;
    // Partitions are numbered with 16 bits, and sums of their numbers must fit, too.
    /// All topics of a scenario together.
    MAX_PARTITIONS: u32 = 30_000, "partitions", Refused;
    /// The generated input of one topic or table.
    MAX_RECORDS: u64 = 50_000_000, "records", Refused;
    /// `words.vocabulary`.
    MAX_VOCABULARY: u32 = 1_000_000, "words", Refused;
    /// The alternatives that `draw` lists.
    MAX_COMBINATIONS: usize = 512, "combinations", Refused;
    /// The spouts and bolts in other languages of one topology.
    MAX_SUBPROCESSES: u64 = 200, "tasks", Refused;
    /// The messages, timers and tuples of a run on a simulated cluster, besides an allowance for
    /// its input and its duration. `limits.events` replaces this limit.
    MAX_RUN_EVENTS: u64 = 10_000_000, "events", Inconclusive;
    /// The estimated memory for the state, the tuples and the output of such a run, besides an
    /// allowance for its input. `limits.memory` replaces this limit.
    MAX_RUN_MEMORY: u64 = 1_000_000_000, "bytes", Inconclusive;
    /// The estimated memory for all that a Kafka application or a Storm jar makes in one run,
    /// besides an allowance for its input: requests, records, partitions, connections, tuples,
    /// files, rows of tables, and printed effects.
    MAX_APPLICATION_MEMORY: u64 = 500_000_000, "bytes", Inconclusive;
    /// One range in `--vary`.
    MAX_RANGE_VALUES: u64 = 1_000, "values", Refused;
    /// The grid of a sweep or a figure.
    MAX_CELLS: usize = 10_000, "cells", Refused;
    /// The cells of such a grid times its seeds.
    MAX_GRID_RUNS: u64 = 10_000_000, "runs", Refused;
}
