//! State of the faults of a run.

use stormglass_format::plan::Resolved;
use stormglass_format::scenario::{ProtocolPhases, ProtocolRole};
use stormglass_sim::fault::{ArmedId, Fault};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;

/// Effects of one fault so far.
#[derive(Clone, Debug, Default)]
pub(super) struct FaultState {
    pub resolved: Option<Resolved>,
    /// Whether the fault affected anything when it was injected.
    pub has_hit: bool,
    /// Armed faults that it left in the world. Whether they hit is known only at the end.
    pub armed: Vec<ArmedId>,
    /// The target process, and the time at which the fault ends.
    pub target_until: Option<(NodeId, Instant)>,
    pub messages_lost: u64,
    pub in_flight: u64,
    pub phases: Option<ProtocolPhases>,
    pub target_role: Option<ProtocolRole>,
}

/// A later step of an injected fault, or its repair.
#[derive(Clone, Debug)]
pub(super) struct ScheduledStep {
    pub at: Instant,
    /// Index of the fault in the plan.
    pub plan_index: usize,
    pub fault: Fault,
}

/// Exits of a service by itself since the last fault healed.
#[derive(Clone, Copy, Debug)]
pub(super) struct ServiceExits {
    pub node: NodeId,
    pub count: u32,
    pub last: Instant,
}
