//! Failure signatures: the key by which a campaign groups failed runs, and its label in reports.

use std::fmt;

/// A kind of failure. Parts that do not apply are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Signature {
    /// The invariant that was violated first.
    pub invariant: String,
    /// The part of the system that violated it.
    pub component: String,
    /// The phase of the run in which it was violated.
    pub phase: String,
}

/// Formats a label such as "invariant `one-vote` violated by a coordinator in the recovery phase".
/// The alternate form, `{:#}`, omits the phase.
impl fmt::Display for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Signature { invariant, component, phase } = self;
        let violated = format!("invariant `{invariant}` violated");
        f.write_str(&match (invariant.as_str(), component.as_str()) {
            (_, "") => violated,
            // Outside the simulated cluster, the component is where the failure showed, such as a
            // sink or the location of a panic, and the name can be that of a root cause.
            _ if phase.is_empty() => format!("check `{invariant}` failed at `{component}`"),
            ("threshold", _) => format!("threshold of {component} missed"),
            ("hazard", _) => format!("hazard at `{component}`"),
            (_, "cluster") => violated + " by the cluster",
            (_, "worker" | "supervisor" | "coordinator" | "broker" | "store") => {
                format!("{violated} by a {component}")
            }
            _ => format!("{violated} by `{component}`"),
        })?;
        match phase.as_str() {
            _ if f.alternate() => Ok(()),
            "" | "run" => Ok(()),
            "faults" => f.write_str(" in the fault phase"),
            _ => write!(f, " in the {phase} phase"),
        }
    }
}
