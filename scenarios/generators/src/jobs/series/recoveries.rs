//! Jobs that recover many times in a row. They cycle through the mechanisms, sinks and Raft.
//!
//! A `Feature` is one aspect of a generated job with one of its alternatives. The job's number
//! selects a variant, whose features get so much weight that they are nearly always chosen.

use crate::jobs::choice::Feature;

const CONGESTED: Feature = ("load", "congested");
const INCREMENTS: Feature = ("backend", "incremental");
const TRANSACTIONS: Feature = ("sink", "transactional");
const SERVICES: Feature = ("run", "faults of services only");
const BROKERS: Feature = ("sink service", "several brokers");
const TOPOLOGY: Feature = ("job", "topology");
const UNTIMED: Feature = ("operators", "untimed");
const SUMS: Feature = ("sink", "aggregating");
const REPLAYS: Feature = ("load", "completions fail");
const SHUFFLE: Feature = ("grouping of a sink", "shuffle");
const RAFT: &[Feature] = &[("coordinators", "three"), ("load", "elections")];

/// For each variant: the `recovery` alternative (empty for any), and the features that its jobs
/// prefer.
const VARIANTS: &[(&str, &[Feature])] = &[
    ("aligned", &[TRANSACTIONS, INCREMENTS]),
    ("changelog", &[TOPOLOGY, UNTIMED, ("operator", "remote-counter"), ("inputs", "union")]),
    ("unaligned", &[CONGESTED, TRANSACTIONS]),
    ("stateful bolts", &[]),
    ("micro-batches", &[TOPOLOGY, UNTIMED, SUMS, REPLAYS, SHUFFLE, ("state of sums", "opaque")]),
    ("", RAFT),
    ("standby replicas", &[TOPOLOGY, ("run", "any faults")]),
    ("unaligned after a timeout", &[CONGESTED]),
    ("active replication", &[BROKERS]),
    ("acking", &[]),
    ("concurrent", &[TRANSACTIONS, SERVICES]),
    ("", RAFT),
    ("changelog", &[BROKERS, SERVICES]),
    ("interruptible timers", &[CONGESTED]),
    ("stateful bolts", &[SERVICES]),
    ("transactional micro-batches", &[UNTIMED, REPLAYS]),
    ("concurrent", &[]),
    ("", RAFT),
    ("standby replicas", &[BROKERS]),
    ("active replication", &[]),
    ("micro-batches", &[UNTIMED]),
    ("aligned", &[TRANSACTIONS, ("sink service", "files")]),
    ("", &[SERVICES]),
    ("", &[]),
];

/// Returns the weight of a feature in the job with this number.
pub(super) fn weight(number: u64, feature: Feature, usual: u64) -> u64 {
    let (recovery, preferred) = VARIANTS[(number % VARIANTS.len() as u64) as usize];
    match feature {
        _ if preferred.contains(&feature) || feature == ("recovery", recovery) => 300,
        ("consensus", _) if preferred != RAFT => 0,
        ("run", "any faults") | ("coordinators", "one") | ("sinks", "one") => 30,
        TOPOLOGY | ("topics", "one") | ("restart", "at once") => 16,
        ("job", "shipped") => 4,
        _ => usual,
    }
}
