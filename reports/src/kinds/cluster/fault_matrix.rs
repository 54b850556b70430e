//! Fault coverage as a matrix of actions and targets by protocol phases.
//!
//! A cell is one character wide, so that all phases fit side by side. The exact counts are in
//! `--json`.

use std::collections::BTreeMap;

use serde::{Serialize, Serializer};
use stormglass_format::scenario::{Phase, ProtocolKind, ProtocolRole};
use stormglass_harness::campaign::summary::LABEL_WIDTH;

use super::row::EffectiveFault;
use crate::page::{Style, Terminal, columns, labelled};
use crate::text::words::count;

/// Column headings of the matrix, one letter per phase.
const LETTERS: &str = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

/// Number of effective faults by action, target and phase.
#[derive(Clone, Debug, Default)]
pub(super) struct FaultCoverage(BTreeMap<(String, &'static str), FaultCoverageRow>);

/// Effective faults of one action on one protocol role.
#[derive(Clone, Debug, Serialize)]
struct FaultCoverageRow {
    action: String,
    /// Name of the target's role; `nobody` if it had none.
    #[serde(rename = "part")]
    role: &'static str,
    faults: u64,
    /// Number of faults by the name of the phase that they hit.
    phases: BTreeMap<&'static str, u64>,
}

impl FaultCoverage {
    /// Counts the faults of a run that took effect.
    pub(super) fn add(&mut self, faults: &[EffectiveFault]) {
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

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the rows, sorted by action and role.
    fn rows(&self) -> impl Iterator<Item = &FaultCoverageRow> {
        self.0.values()
    }
}

impl FaultCoverageRow {
    fn faults_in(&self, phase: Phase) -> u64 {
        self.phases.get(phase.name()).copied().unwrap_or(0)
    }
}

impl Serialize for FaultCoverage {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.rows())
    }
}

/// Renders the matrix and its legend, indented by two columns.
pub(super) fn render(coverage: &FaultCoverage, terminal: Terminal) -> String {
    let rows = || coverage.rows().map(|row| (format!("{} {}", row.action, row.role), row));
    let head = "faults by phase";
    let width = rows().map(|(name, _)| columns(&name)).chain([head.len()]).max().unwrap_or(0);
    let heading = matrix_line(|phase| letter(phase).to_string());
    let heading = format!("{head:<width$}  {heading}  faults");
    let mut out = format!("  {}\n", terminal.styled(Style::Dim, &heading));
    for (name, row) in rows() {
        let cells = matrix_line(|phase| count_symbol(row.faults_in(phase)).to_string());
        out.push_str(&format!("  {name:<width$}  {cells}  {:>6}\n", count(row.faults)));
    }
    for &protocol in ProtocolKind::ALL {
        let names =
            Vec::from_iter(phases(protocol).map(|phase| format!("{}={phase}", letter(phase))));
        out.push_str(&labelled(protocol.name(), &names.join(", "), 2, LABEL_WIDTH, terminal));
    }
    let signs = "· none, 1-9 exact, x 10+, c 100+, m 1,000+";
    out.push_str(&labelled("symbols", signs, 2, LABEL_WIDTH, terminal));
    let uncovered: Vec<&str> = Phase::ALL
        .iter()
        .filter(|phase| coverage.rows().all(|row| row.faults_in(**phase) == 0))
        .map(|phase| phase.name())
        .collect();
    if !uncovered.is_empty() {
        out.push_str(&labelled("no fault in", &uncovered.join(", "), 2, LABEL_WIDTH, terminal));
    }
    out
}

fn phases(protocol: ProtocolKind) -> impl Iterator<Item = Phase> {
    Phase::ALL.iter().copied().filter(move |phase| phase.protocol() == protocol)
}

/// Joins one cell per phase, with a wider gap between protocols.
fn matrix_line(cell: impl Fn(Phase) -> String) -> String {
    let cells =
        |protocol: &ProtocolKind| phases(*protocol).map(&cell).collect::<Vec<_>>().join(" ");
    ProtocolKind::ALL.iter().map(cells).collect::<Vec<_>>().join("  ")
}

fn letter(target: Phase) -> char {
    let in_order = ProtocolKind::ALL.iter().flat_map(|protocol| phases(*protocol));
    let mut lettered = in_order.zip(LETTERS.chars());
    lettered.find(|(phase, _)| *phase == target).map_or('?', |(_, letter)| letter)
}

/// Abbreviates a count to one character.
fn count_symbol(n: u64) -> char {
    match n {
        0 => '·',
        1..=9 => char::from(b'0' + n as u8),
        10..=99 => 'x',
        100..=999 => 'c',
        _ => 'm',
    }
}
