//! Describes the limits of a passing verdict: stubbed sources and sinks, assumed settings, and rows
//! that were not compared.
//!
//! The claim is the sentence that follows "passed" on the first line of a report.

use stormglass_scenarios::outcome::assumptions::Assumed;
use stormglass_verdict::checks::Warning;

use super::Report;
use super::script_notes::{NoteKind, distinct};
use crate::text::record_outcomes;
use crate::text::words::{plural, unless_empty};

const MAX_NAMES: usize = 2;

/// Joins the names, or only counts them ("3 sinks") if there are more than `MAX_NAMES`.
fn list(names: &[&str], noun: &str) -> String {
    if names.len() > MAX_NAMES { plural(names.len() as u64, noun) } else { names.join(" and ") }
}

/// Returns the words that follow the guarantee, such as " only up to the input of ledger".
pub(crate) fn scope(assumptions: &[Assumed]) -> String {
    let (mut sources, mut sinks, mut conditions) = (Vec::new(), Vec::new(), Vec::new());
    for assumed in assumptions {
        match assumed {
            Assumed::Source { source } => sources.push(source.as_str()),
            Assumed::Sink { sink, .. } => sinks.push(sink.as_str()),
            Assumed::Setting { condition } => conditions.push(condition.as_str()),
            Assumed::EndOfInput { .. }
            | Assumed::Volatile { .. }
            | Assumed::UnstableRows { .. }
            | Assumed::OpenRows { .. }
            | Assumed::NoRows { .. } => {}
        }
    }
    let limits = unless_empty(" from the output of ", &list(&sources, "source"), "")
        + &unless_empty(" up to the input of ", &list(&sinks, "sink"), "")
        + &unless_empty(" if ", &conditions.join(" and "), "");
    unless_empty(" only", &limits, "")
}

impl Report<'_> {
    /// Returns the claim of a run that passes, if no sink has got a row.
    pub(super) fn claim_without_rows(&self) -> Option<String> {
        self.outcome
            .assumptions
            .iter()
            .find(|assumption| matches!(assumption, Assumed::NoRows { .. }))?;
        let (guarantee, records) =
            (self.scenario.guarantee, plural(self.outcome.flow.records, "record"));
        let claim = format!("{records} without any output, so {guarantee} is untested");
        let harms = self.outcome.record_outcomes.harms().map(record_outcomes::describe).collect();
        Some([vec![claim], harms, self.untested_parts(), self.caveats()].concat().join("; "))
    }

    /// Returns the claim of a run that passes, if nondeterminism (record order, the clock or random
    /// numbers) changed its rows.
    pub(super) fn claim_of_open_rows(&self) -> Option<String> {
        let assumptions = &self.outcome.assumptions;
        let sinks = distinct(assumptions.iter().filter_map(|assumed| match assumed {
            Assumed::OpenRows { sink, .. } => Some(sink.as_str()),
            _ => None,
        }));
        let claim = format!(
            "each operator resumes correctly from its checkpoint{}; but the rows of {} differ from \
             a run without faults",
            scope(assumptions),
            list(&sinks, "sink")
        );
        let harms = self.outcome.record_outcomes.harms().map(record_outcomes::describe).collect();
        (!sinks.is_empty()).then(|| {
            [vec![claim], harms, self.untested_parts(), self.caveats()].concat().join("; ")
        })
    }

    /// Describes the assumptions that the first line does not state in full.
    pub(super) fn assumption_notes(&self) -> Vec<(NoteKind, String)> {
        let mut notes = Vec::new();
        if self.outcome.findings.is_empty() {
            for assumed in self.outcome.assumptions.iter() {
                let kind = match assumed {
                    Assumed::Sink { reason: Some(_), .. } | Assumed::OpenRows { .. } => {
                        NoteKind::Limit
                    }
                    Assumed::EndOfInput { .. } => NoteKind::Stub,
                    _ => continue,
                };
                notes.push((kind, self.names().assumption(assumed).1));
            }
        }
        notes
    }

    /// Returns the remaining clauses of the verdict line about parts that were not tested.
    pub(crate) fn untested_parts(&self) -> Vec<String> {
        let mut clauses = Vec::from_iter(self.scenario.input_caveat());
        for assumed in &self.outcome.assumptions {
            if let Assumed::EndOfInput { sink, rows, all } = assumed
                && rows == all
            {
                clauses.push(format!("{sink} has rows only because the sample ends"));
            } else if let Assumed::Volatile { .. } | Assumed::UnstableRows { .. } = assumed {
                clauses.push(self.names().assumption(assumed).1);
            }
        }
        let empty_sinks =
            Vec::from_iter(self.outcome.warnings.iter().filter_map(|warning| match warning {
                Warning::NothingPublished { sink, .. } => Some(sink.0.as_str()),
                _ => None,
            }));
        if !empty_sinks.is_empty() && self.outcome.published.values().any(|rows| *rows > 0) {
            clauses.push(format!("{} received no rows", list(&empty_sinks, "sink")));
        }
        clauses
    }
}
