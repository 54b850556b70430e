//! The input of a run.

use std::collections::{BTreeMap, BTreeSet};

use crate::fault::ProtocolFault;

/// Everything that determines a run of a protocol. The seed draws what is left open.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProtocolCase {
    pub seed: u64,
    /// Selects other latencies and random numbers of processes than the seed's own, which are 0.
    pub fork: u64,
    /// The values of settings, by name.
    pub settings: BTreeMap<String, String>,
    /// The planted bugs that are switched on.
    pub bugs: BTreeSet<String>,
    /// `None` for those that the system lists and those that the seed draws.
    pub faults: Option<Vec<ProtocolFault>>,
}
