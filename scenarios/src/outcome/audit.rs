//! Coverage of the audit: which results of built-in operators a run checked, and which it could not
//! check.
//!
//! The *audit* compares what built-in operators emit with what their specifications compute. A
//! *cell* is one value of a result row.

use std::collections::BTreeSet;
use std::ops::AddAssign;

use serde::{Deserialize, Serialize};
pub use stormglass_audit_sql::declared_edge_cases;
use stormglass_verdict::checks::{CheckKind, Skipped};

use super::RunOutcome;

/// The extent of the audit in one run or many.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditCounts {
    /// Number of sinks downstream of built-in operators.
    pub sinks: u64,
    /// Number of sinks whose operators or query plan could not be checked.
    pub unaudited_sinks: u64,
    /// Number of cells that were compared with the batch result of their query.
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
    /// Returns each sink whose operators or whose plan could not be checked, with the reason.
    pub fn unaudited_sinks(&self) -> Vec<(&str, &Skipped)> {
        let mut sinks: Vec<(&str, &Skipped)> = Vec::new();
        for facts in self.checks.iter().filter(|facts| checks_operators(facts.check)) {
            if let (Some(sink), Some(why)) = (&facts.subject, &facts.skipped)
                && sinks.iter().all(|(known, _)| known != sink)
            {
                sinks.push((sink, why));
            }
        }
        sinks
    }

    /// Returns how many sinks and cells the run's audit covered.
    pub fn audit_counts(&self) -> AuditCounts {
        let checks = self.checks.iter().filter(|facts| checks_operators(facts.check));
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

fn checks_operators(check: CheckKind) -> bool {
    matches!(check, CheckKind::Audit | CheckKind::SampledAudit | CheckKind::Plan)
}
