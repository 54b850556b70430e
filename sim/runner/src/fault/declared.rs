//! The commands and faults that a system declares. Each must take effect in at least one run, or
//! the campaign is inconclusive.

use std::fmt;

use crate::fault::roster::Roster;
use crate::fault::{FaultBudget, FaultKind, ProtocolFault};

pub(crate) enum DeclaredFault {
    Command {
        target: &'static str,
        command: &'static str,
    },
    /// An explicit fault. Its times can differ by seed.
    Written {
        kind: FaultKind,
        target: String,
    },
    /// A kind that the system has added to the default fault budget, from which random faults are
    /// chosen.
    Kind(FaultKind),
    /// Any fault of a budget that is not empty.
    Any,
}

impl DeclaredFault {
    /// Lists the explicit faults in `written`, the commands in `roster`, and the entries for the
    /// budget.
    pub(crate) fn all(
        roster: &Roster,
        budget: &FaultBudget,
        written: &[ProtocolFault],
    ) -> Vec<Self> {
        let mut all = Vec::new();
        for ProtocolFault { kind, target, .. } in written {
            all.push(Self::Written { kind: *kind, target: target.clone() });
        }
        for &(target, command) in &roster.commands {
            all.push(Self::Command { target, command });
        }
        if budget.faults > 0 && !budget.kinds.is_empty() {
            let usual = FaultBudget::default().kinds;
            let added = budget.kinds.iter().filter(|kind| !usual.contains(kind));
            all.extend(added.copied().map(Self::Kind).chain([Self::Any]));
        }
        all
    }

    pub(crate) fn covers(&self, fault: &ProtocolFault) -> bool {
        match self {
            Self::Command { target, command } => {
                fault.target == *target && fault.command == *command
            }
            Self::Written { kind, target } => fault.kind == *kind && fault.target == *target,
            Self::Kind(kind) => fault.kind == *kind,
            Self::Any => true,
        }
    }
}

impl fmt::Display for DeclaredFault {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Command { target, command } => {
                write!(out, "the command `{command}` to `{target}`")
            }
            Self::Written { kind, target } => write!(out, "the fault `{kind} {target}`"),
            Self::Kind(kind) => write!(out, "the fault `{kind}`"),
            Self::Any => write!(out, "the fault budget"),
        }
    }
}
