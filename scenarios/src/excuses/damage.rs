//! The evidence that a fault has damaged a disk of a service, which the excuses of connectors read.

use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;
use stormglass_verdict::decision::RunFindings;

/// A fault has destroyed durable data on the disk of a service's process, or is armed to do so.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DamagedService {
    pub(crate) at: Instant,
    /// All processes of the service, because replicas depend on each other.
    pub(crate) processes: Vec<NodeId>,
}

/// Whether a disk of the service to which `process` belongs had been damaged by the time `at`.
pub(crate) fn is_service_damaged(findings: &RunFindings, process: NodeId, at: Instant) -> bool {
    let mut damaged = findings.evidence.all::<DamagedService>();
    damaged.any(|service| service.at <= at && service.processes.contains(&process))
}
