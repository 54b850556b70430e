//! The other jobs in a simulated world: upstream jobs that publish the input, and topologies that
//! are submitted to the running cluster.

pub(super) mod intermediate;
pub(super) mod joined;
pub(super) mod submitted;
pub(super) mod topic_sealer;
pub(super) mod upstream;
