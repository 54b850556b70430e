//! Campaign coverage for protocols: reduces a run to a row, and aggregates the checks, situations
//! and faults that the runs exercised.
//!
//! A *situation* is a condition that the protocol declares with `sometimes`, and that at least one
//! run must reach. A *row* is the part of a run's result that a campaign stores.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};
use stormglass_runner::verdict::Verdict;

use super::report::{ProtocolReport, check_lines};
use crate::campaign::row::{FirstViolation, InconclusiveSummary, RunRow};
use crate::campaign::summary::LABEL_WIDTH;
use crate::campaign::tally::{Coverage, Tally};
use crate::text::page::{Terminal, labelled_list};
use crate::text::words::count;

/// Reduces a run to its row. `CheckCoverage::add` reads the row's `counts` back.
pub(super) fn run_row(report: ProtocolReport<'_>) -> RunRow {
    let (outcome, counts) = (report.outcome, &report.outcome.counts);
    let verdict = outcome.verdict();
    let violation = outcome.failure.as_ref().map(|failure| FirstViolation {
        signature: failure.signature(),
        sentence: report.sentence(failure),
    });
    let inconclusive = (verdict == Verdict::Inconclusive).then(|| InconclusiveSummary {
        cause: if outcome.is_undecided { "undecided" } else { "vacuous" }.to_string(),
        reason: if outcome.is_undecided { "too-many-orders" } else { "no-operation" }.to_string(),
        why: report.reason(),
        proofs: Vec::new(),
    });
    let counts = [
        ("operations", json!(counts.operations)),
        ("exits", json!(counts.exits)),
        ("checks", json!(counts.checks)),
        ("sometimes", json!(counts.sometimes)),
        ("declared", json!(counts.declared)),
        ("faults", json!(fault_kinds(report))),
    ];
    RunRow {
        scenario: report.name.to_string(),
        seed: outcome.case.seed,
        verdict,
        violation,
        inconclusive,
        digest: outcome.digest.to_string(),
        vacuous: false,
        effective_faults: outcome.effects.iter().filter(|effect| effect.took_effect).count() as u64,
        counts: Map::from_iter(counts.map(|(key, value)| (key.to_string(), value))),
        reached: BTreeMap::new(),
        warnings: BTreeMap::new(),
    }
}

/// Returns the kinds of faults that took effect.
pub(super) fn fault_kinds(ProtocolReport { outcome, .. }: ProtocolReport<'_>) -> BTreeSet<String> {
    let faults = outcome.case.plan().iter().zip(&outcome.effects);
    faults
        .filter(|(_, effect)| effect.took_effect)
        .map(|(fault, _)| fault.kind.to_string())
        .collect()
}

#[derive(Debug, Default)]
pub(crate) struct CheckCoverage {
    operations: u64,
    exits: u64,
    checks: BTreeMap<String, u64>,
    sometimes: BTreeMap<String, u64>,
    runs: u64,
    declared: BTreeMap<String, DeclarationCounts>,
    /// Number of runs in which each kind of fault took effect.
    faults: BTreeMap<String, u64>,
}

/// For a command or fault that the protocol declares: the number of runs that declared it, and how
/// often it took effect.
#[derive(Debug, Default)]
struct DeclarationCounts {
    runs: u64,
    effects: u64,
}

impl CheckCoverage {
    /// Returns a declared command or fault that has never taken effect.
    fn fault_without_effect(&self) -> Option<&String> {
        /// A fault that only some seeds declare can have no effect by chance, so wait for this many
        /// runs before reporting it.
        const ENOUGH_RUNS: u64 = 100;
        let enough = self.runs.min(ENOUGH_RUNS);
        let mut declared = self.declared.iter();
        declared
            .find(|(_, counts)| counts.effects == 0 && counts.runs >= enough)
            .map(|(name, _)| name)
    }
}

impl Coverage for CheckCoverage {
    fn add(&mut self, row: &RunRow) -> Result<(), serde_json::Error> {
        let value = |key| row.counts.get(key).cloned().unwrap_or_default();
        self.operations += serde_json::from_value::<u64>(value("operations"))?;
        self.exits += serde_json::from_value::<u64>(value("exits"))?;
        for (sums, key) in [(&mut self.checks, "checks"), (&mut self.sometimes, "sometimes")] {
            for (name, count) in serde_json::from_value::<BTreeMap<String, u64>>(value(key))? {
                *sums.entry(name).or_default() += count;
            }
        }
        self.runs += 1;
        let declared: Option<BTreeMap<String, u64>> = serde_json::from_value(value("declared"))?;
        for (name, effects) in declared.unwrap_or_default() {
            let counts = self.declared.entry(name).or_default();
            counts.runs += 1;
            counts.effects += effects;
        }
        for kind in serde_json::from_value::<Vec<String>>(value("faults"))? {
            *self.faults.entry(kind).or_default() += 1;
        }
        Ok(())
    }

    fn text(&self, tally: &Tally, terminal: Terminal) -> String {
        let faults = self.faults.iter().map(|(kind, runs)| format!("{kind} {}", count(*runs)));
        let mut lines = vec![
            ("operations", count(self.operations)),
            ("runs by fault", Vec::from_iter(faults).join(", ")),
        ];
        if tally.failed == 0 {
            lines.extend(check_lines(&self.checks, &self.sometimes, self.exits));
        }
        lines.retain(|(_, text)| !text.is_empty());
        labelled_list(&lines, 2, LABEL_WIDTH, terminal)
    }

    fn json(&self, _: &Tally) -> Value {
        let CheckCoverage { operations, exits, checks, sometimes, faults, .. } = self;
        json!({
            "operations": operations, "exits": exits, "checks": checks, "sometimes": sometimes,
            "faults": faults,
        })
    }

    /// Each `sometimes` must be reached, each monitor and history must receive something to check,
    /// and each declared command and fault must take effect.
    fn gap(&self) -> Option<(Verdict, String)> {
        let unused = |counts: &BTreeMap<String, u64>| {
            counts.iter().find(|(_, count)| **count == 0).map(|(name, _)| name.clone())
        };
        match unused(&self.sometimes) {
            Some(name) => Some((Verdict::Failed, format!("`{name}` is not reached"))),
            None if let Some(fault) = self.fault_without_effect() => {
                Some((Verdict::Inconclusive, format!("{fault} has no effect")))
            }
            None => Some((
                Verdict::Inconclusive,
                format!("check `{}` received no observation of its type", unused(&self.checks)?),
            )),
        }
    }
}
