//! The input of a protocol run: its seed, settings, planted bugs and faults.

use std::collections::{BTreeMap, BTreeSet};

use crate::fault::ProtocolFault;

/// Everything that determines a run of a protocol. Unspecified settings and faults are generated
/// from the seed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProtocolCase {
    /// Seed of all random choices.
    pub seed: u64,
    /// Selects a variant of the run with different latencies and process random numbers; 0 is the
    /// original.
    pub fork: u64,
    /// The values of settings, by name.
    pub settings: BTreeMap<String, String>,
    /// The planted bugs that are enabled.
    pub bugs: BTreeSet<String>,
    /// The fault plan. `None` means the system's explicit faults plus random ones from the seed.
    pub faults: Option<Vec<ProtocolFault>>,
}
