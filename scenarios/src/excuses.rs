//! The table of all excuses. A violation fails its run unless one of them applies.
//!
//! An excuse of one checker is defined beside it. Those of `progress` are in [`stalls`], those of
//! the comparison with a run without faults in [`comparison`], and those that span several
//! invariants in [`general`]. Each module has the evidence that its excuses read.

use stormglass_verdict::excuse::ExcuseTable;

use crate::checkers::checkpoints::data_loss;
use crate::checkers::connectors::{kafka, lookups, old_transactions};
use crate::checkers::control_plane::permanent_failure;

pub mod comparison;
pub(crate) mod damage;
pub mod general;
pub mod stalls;
#[cfg(test)]
mod tests;

/// All excuses. The first that applies to a violation takes it.
pub static EXCUSES: ExcuseTable = &[
    &general::ALLOWED,
    &kafka::BROKER_DISK_DAMAGED,
    &lookups::REPLICA_DISK_DAMAGED,
    &old_transactions::TRANSACTION_LOG_DAMAGED,
    &data_loss::CHECKPOINT_DESTROYED,
    &permanent_failure::LOSSY_NETWORK,
    &stalls::OVERLOADED,
    &stalls::STATE_DESTROYED,
    &stalls::QUORUM_DESTROYED,
    &stalls::OUTPUT_LOG_DESTROYED,
    &stalls::NO_HEALTHY_CORE,
    &stalls::INPUT_DESTROYED,
    &stalls::CODE_FAILS,
    &comparison::IGNORED,
    &comparison::BATCH_ABSORBED,
    &comparison::REPEATS_UNKNOWN,
    &comparison::RECORDS_PENDING,
    &comparison::DEAD_LETTERS,
    &comparison::ORDER_OR_TIME,
    &comparison::ONLY_COUNTED,
    &comparison::DIFFERS_WITHOUT_FAULTS,
    &general::NOT_REPEATABLE,
    &general::NOT_SIMULATED,
    &general::FAILS_WITHOUT_FAULTS,
    &general::OUTSIDE_MODEL,
    &general::RUN_INCOMPLETE,
    &general::FOLLOWS_FAILURE,
    &general::CODE_NOT_DETERMINISTIC,
    &comparison::FOLLOWS_TOPOLOGY_BUG,
];
