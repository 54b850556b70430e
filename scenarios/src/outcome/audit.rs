//! The results of built-in operators that a run has judged, and those that it could not.

use std::collections::BTreeSet;
use std::ops::AddAssign;

use serde::{Deserialize, Serialize};
pub use stormglass_audit_sql::declared_hard_inputs;
use stormglass_verdict::checks::{CheckKind, Skipped};

use super::RunOutcome;

/// The extent of the audit in one run or many.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditCounts {
    /// Number of sinks behind built-in operators.
    pub sinks: u64,
    pub unaudited_sinks: u64,
    /// Number of cells that were compared with the meaning of their query.
    pub cells: u64,
    /// Number of those for which the query allows more than one value.
    pub open_cells: u64,
}

impl AddAssign for AuditCounts {
    fn add_assign(&mut self, more: AuditCounts) {
        self.sinks += more.sinks;
        self.unaudited_sinks += more.unaudited_sinks;
        self.cells += more.cells;
        self.open_cells += more.open_cells;
    }
}

impl RunOutcome {
    /// Returns each sink whose operators or whose plan could not be judged, with the reason.
    pub fn unaudited_sinks(&self) -> Vec<(&str, &Skipped)> {
        let mut sinks: Vec<(&str, &Skipped)> = Vec::new();
        for facts in self.checks.iter().filter(|facts| judges_operators(facts.check)) {
            if let (Some(sink), Some(why)) = (&facts.subject, &facts.skipped)
                && sinks.iter().all(|(known, _)| known != sink)
            {
                sinks.push((sink, why));
            }
        }
        sinks
    }

    pub fn audit_counts(&self) -> AuditCounts {
        let checks = self.checks.iter().filter(|facts| judges_operators(facts.check));
        let mut sinks = BTreeSet::from_iter(checks.filter_map(|facts| facts.subject.as_ref()));
        sinks.extend(self.results.iter().map(|result| &result.sink));
        AuditCounts {
            sinks: sinks.len() as u64,
            unaudited_sinks: self.unaudited_sinks().len() as u64,
            cells: self.results.iter().map(|result| result.cells).sum(),
            open_cells: self.results.iter().map(|result| result.open_cells).sum(),
        }
    }
}

fn judges_operators(check: CheckKind) -> bool {
    matches!(check, CheckKind::Audit | CheckKind::SampledAudit | CheckKind::Plan)
}
