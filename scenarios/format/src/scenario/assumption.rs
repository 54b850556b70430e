//! Assumptions that a run makes about its sinks.

use crate::units::names;

names! {
    /// A condition that a run assumes. A loss caused by its violation does not count as a failure.
    Assumption, "an assumption", "assumptions":
    /// No outage is as long as the transaction timeout.
    OutageBelowTransactionTimeout = "outage-below-transaction-timeout",
}
