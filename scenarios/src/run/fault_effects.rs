//! What came of the faults of a run so far.

use stormglass_format::plan::Resolved;
use stormglass_format::scenario::{Moment, ProtocolRole};
use stormglass_sim::fault::{ArmedId, Fault};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;

/// What became of a fault so far.
#[derive(Clone, Debug, Default)]
pub(super) struct FaultState {
    pub resolved: Option<Resolved>,
    /// Whether it hit something when it was done.
    pub hit: bool,
    /// What it left armed: whether that hit is known at the end.
    pub armed: Vec<ArmedId>,
    /// Which process it struck, and until when it lasts.
    pub lasts: Option<(NodeId, Instant)>,
    pub messages_lost: u64,
    pub in_flight: u64,
    pub phases: Option<Moment>,
    pub part: Option<ProtocolRole>,
}

/// Something that follows from a fault that has struck: its later part, or a repair.
#[derive(Clone, Debug)]
pub(super) struct Later {
    pub at: Instant,
    /// The place of the fault in the plan.
    pub number: usize,
    pub what: Fault,
}

/// How often a service ended by itself after the last fault had healed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Endings {
    pub node: NodeId,
    pub times: u32,
    pub last: Instant,
}
