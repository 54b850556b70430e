//! Assumptions that a run makes about its sinks.

use stormglass_sim::units::Names;

/// A condition that a run assumes. A loss caused by its violation does not count as a failure.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "an assumption", plural = "assumptions")]
pub enum Assumption {
    /// No outage is as long as the transaction timeout.
    OutageBelowTransactionTimeout,
}
