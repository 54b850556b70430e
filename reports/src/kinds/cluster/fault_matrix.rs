//! Fault coverage as a matrix of actions and targets by protocol phases.
//!
//! A cell is one character wide, so that all phases fit side by side. The exact counts are in
//! `--json`.

use std::collections::BTreeMap;

use stormglass_format::scenario::{Phase, ProtocolKind};
use stormglass_harness::campaign::summary::LABEL_WIDTH;

use crate::page::{Style, Terminal, columns, labelled};
use crate::text::words::count;

/// Column headings of the matrix, one letter per phase.
const LETTERS: &str = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

/// Number of effective faults by the name of the phase that they hit.
type PhaseCounts = BTreeMap<String, u64>;

fn faults_in(row: &PhaseCounts, phase: Phase) -> u64 {
    row.get(phase.name()).copied().unwrap_or(0)
}

/// Renders the matrix and its legend, indented by two columns. `rows` has an entry for each action
/// and target.
pub(super) fn render(rows: &BTreeMap<String, PhaseCounts>, terminal: Terminal) -> String {
    let head = "faults by phase";
    let width = rows.keys().map(|name| columns(name)).chain([head.len()]).max().unwrap_or(0);
    let heading = matrix_line(|phase| letter(phase).to_string());
    let heading = format!("{head:<width$}  {heading}  faults");
    let mut out = format!("  {}\n", terminal.styled(Style::Dim, &heading));
    for (name, row) in rows {
        let cells = matrix_line(|phase| count_symbol(faults_in(row, phase)).to_string());
        // Each fault hits one phase of each protocol.
        let faults = phases(ProtocolKind::Sink).map(|phase| faults_in(row, phase)).sum();
        out.push_str(&format!("  {name:<width$}  {cells}  {:>6}\n", count(faults)));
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
        .filter(|phase| rows.values().all(|row| faults_in(row, **phase) == 0))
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
