//! Campaign coverage for protocols: reduces a run to a row with its obligations, and presents the
//! checks, situations and faults that the runs exercised.
//!
//! A *situation* is a condition that the protocol declares with `sometimes`, and that at least one
//! run must reach.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use stormglass_runner::outcome::ProtocolOutcome;
use stormglass_runner::verdict::Verdict;

use super::report::{ProtocolReport, check_lines};
use crate::campaign::row::{InconclusiveSummary, RunDetails, RunFailure, RunRow, fault_phase};
use crate::campaign::summary::LABEL_WIDTH;
use crate::campaign::tally::{Coverage, Tally};
use crate::case_file::safe_name;
use crate::report::obligation::{Level, Obligations};
use crate::text::page::{Terminal, labelled_list};
use crate::text::words::count;

/// Reduces a run to its row.
pub(super) fn run_row(report: ProtocolReport<'_>) -> RunRow {
    let (outcome, counts) = (report.outcome, &report.outcome.counts);
    let verdict = outcome.verdict();
    let failures = outcome.failure.iter().map(|failure| RunFailure {
        signature: failure.signature(),
        sentence: report.sentence(failure),
        rows: None,
    });
    let inconclusive = (verdict == Verdict::Inconclusive).then(|| match outcome.is_undecided {
        true => InconclusiveSummary::new("undecided", "too-many-orders", report.reason()),
        false => InconclusiveSummary::new("vacuous", "no-operation", report.reason()),
    });
    let kinds = BTreeMap::from_iter(fault_kinds(report).into_iter().map(|kind| (kind, 1)));
    let faults = outcome.case.plan().iter().zip(&outcome.effects);
    let effective = faults.filter(|(_, effect)| effect.took_effect);
    let fault_phases = Vec::from_iter(effective.map(|(fault, _)| fault_phase(fault)));
    RunRow {
        scenario: report.name.to_string(),
        seed: outcome.case.seed,
        verdict,
        failures: failures.collect(),
        inconclusive,
        digest: outcome.digest.to_string(),
        vacuous: false,
        effective_faults: fault_phases.len() as u64,
        details: RunDetails {
            obligations: obligations(outcome),
            fault_phases,
            counts: json!({
                "operations": counts.operations, "exits": counts.exits, "checks": counts.checks,
                "sometimes": counts.sometimes, "faults": kinds,
            }),
            ..RunDetails::default()
        },
    }
}

/// Returns the obligations of a run. Each check must receive something to check, each `sometimes`
/// must be reached, and each declared command and fault must take effect.
fn obligations(ProtocolOutcome { counts, .. }: &ProtocolOutcome) -> Obligations {
    let mut all = Obligations::default();
    let mut add = |name: &str, subject: &str, times: u64, why| {
        all.add(name, Level::Sometimes, subject, if times > 0 { Ok(()) } else { Err(why) });
    };
    for (name, times) in &counts.checks {
        add(name, "", *times, "the check received no observation of its type");
    }
    for (name, times) in &counts.sometimes {
        add(&format!("sometimes:{name}"), "", *times, "it is not reached");
    }
    for (subject, times) in &counts.declared {
        // The name consists of the quoted words, as in "the fault `crash leader`".
        let words = Vec::from_iter(subject.split('`').skip(1).step_by(2));
        let name = if words.is_empty() { "budget".into() } else { safe_name(&words.join("-")) };
        add(&format!("fault:{name}"), subject, *times, "it has no effect");
    }
    all
}

/// Returns the kinds of faults that took effect.
pub(super) fn fault_kinds(ProtocolReport { outcome, .. }: ProtocolReport<'_>) -> BTreeSet<String> {
    let faults = outcome.case.plan().iter().zip(&outcome.effects);
    faults
        .filter(|(_, effect)| effect.took_effect)
        .map(|(fault, _)| fault.kind.to_string())
        .collect()
}

#[derive(Debug)]
pub(crate) struct CheckCoverage;

impl Coverage for CheckCoverage {
    fn text(&self, Tally { counts, failed, .. }: &Tally, terminal: Terminal) -> String {
        let number = |key: &str| counts[key].as_u64().unwrap_or(0);
        let sums = |key: &str| -> BTreeMap<String, u64> {
            serde_json::from_value(counts[key].clone()).unwrap_or_default()
        };
        let faults =
            sums("faults").into_iter().map(|(kind, runs)| format!("{kind} {}", count(runs)));
        let mut lines = vec![
            ("operations", count(number("operations"))),
            ("runs by fault", Vec::from_iter(faults).join(", ")),
        ];
        if *failed == 0 {
            lines.extend(check_lines(&sums("checks"), &sums("sometimes"), number("exits")));
        }
        lines.retain(|(_, text)| !text.is_empty());
        labelled_list(&lines, 2, LABEL_WIDTH, terminal)
    }
}
