//! Fault coverage: which action hit which target, in which phase of each protocol.

use std::collections::BTreeMap;

use serde::{Serialize, Serializer};
use stormglass_format::scenario::{Phase, ProtocolRole};

use super::row::EffectiveFault;

/// Number of effective faults by action, target and phase.
#[derive(Clone, Debug, Default)]
pub struct FaultCoverage(BTreeMap<(String, &'static str), FaultCoverageRow>);

/// Effective faults of one action on one protocol role.
#[derive(Clone, Debug, Serialize)]
pub struct FaultCoverageRow {
    pub action: String,
    /// Name of the target's role; `nobody` if it had none.
    #[serde(rename = "part")]
    pub role: &'static str,
    pub faults: u64,
    /// Number of faults by the name of the phase that they hit.
    phases: BTreeMap<&'static str, u64>,
}

impl FaultCoverage {
    /// Counts the faults of a run that took effect.
    pub fn add(&mut self, faults: &[EffectiveFault]) {
        for EffectiveFault(action, role, phases) in faults {
            let role = role.map_or("nobody", ProtocolRole::name);
            let row = self.0.entry((action.clone(), role)).or_insert_with(|| FaultCoverageRow {
                action: action.clone(),
                role,
                faults: 0,
                phases: BTreeMap::new(),
            });
            row.faults += 1;
            for phase in phases {
                *row.phases.entry(phase.name()).or_default() += 1;
            }
        }
    }

    /// Whether no fault took effect.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the rows, sorted by action and role.
    pub fn rows(&self) -> impl Iterator<Item = &FaultCoverageRow> {
        self.0.values()
    }
}

impl FaultCoverageRow {
    pub fn faults_in(&self, phase: Phase) -> u64 {
        self.phases.get(phase.name()).copied().unwrap_or(0)
    }
}

impl Serialize for FaultCoverage {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.rows())
    }
}
