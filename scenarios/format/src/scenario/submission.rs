//! Additional topologies that are submitted to the running cluster.

use stormglass_sim::settings::settings;

use super::{OperationSpec, Time};

/// A topology that is submitted to the running cluster. Its workers share the machines with
/// those of all other topologies.
#[settings]
#[derive(Clone, PartialEq, Debug)]
pub struct SubmissionSpec {
    /// The scenario that defines the topology, its input and its settings: a shipped one, or a
    /// `.toml` file relative to this scenario. Its machines, links, operations and faults are
    /// ignored.
    pub scenario: String,
    /// Time of the submission: "30s", "20%..40%" of the duration of this scenario's input, or
    /// "fault-phase" for any time in the fault phase.
    pub at: Time,
    /// Settings that change the other scenario, such as "input.rate=5k/s".
    #[setting(default)]
    pub settings: Vec<String>,
    /// Operations on this topology. Their times count from its submission.
    #[setting(key = "operation", default)]
    pub operations: Vec<OperationSpec>,
}
