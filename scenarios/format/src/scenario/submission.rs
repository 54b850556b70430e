//! Additional topologies that are submitted to the running cluster.

use stormglass_sim::settings::Settings;

use super::{OperationSpec, Time};

/// A topology that is submitted to the running cluster. Its workers share the machines with
/// those of all other topologies.
#[derive(Clone, PartialEq, Debug, Settings)]
pub struct SubmissionSpec {
    /// The scenario that has the topology, its input and its settings: a shipped one, or a
    /// `.toml` file, relative to this scenario. Its machines, links, operations and faults do
    /// not count.
    pub scenario: String,
    /// When it is submitted: "30s", "20%..40%" of the duration of this scenario's input, or
    /// "storm" for any time at which faults are injected.
    pub at: Time,
    /// Settings that change the other scenario, such as "input.rate=5k/s".
    #[setting(default)]
    pub settings: Vec<String>,
    /// Operations on this topology. Their times count from its submission.
    #[setting(key = "operation", default)]
    pub operations: Vec<OperationSpec>,
}
