//! Fault coverage: which action hit which target, in which phase of each protocol.
//!
//! A cell is one character wide, so that all phases fit side by side. The exact counts are in
//! `--json`.

use std::collections::BTreeMap;

use serde::ser::{Serialize, SerializeMap, SerializeSeq, Serializer};
use stormglass_format::scenario::{Phase, ProtocolKind, ProtocolRole};

use crate::command::campaign::row::EffectiveFault;
use crate::page::{Style, Terminal, columns, labelled};
use crate::words::count;

/// Width of the label column below the matrix.
const LABEL_WIDTH: usize = 14;
/// Column headings of the matrix, one letter per phase.
const LETTERS: &str = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

/// Number of effective faults by action, target and phase.
#[derive(Clone, Debug, Default)]
pub(in crate::command::campaign) struct Coverage(BTreeMap<(String, &'static str), CoverageRow>);

#[derive(Clone, Debug, Default)]
struct CoverageRow {
    faults: u64,
    phases: BTreeMap<Phase, u64>,
}

impl Coverage {
    /// Counts the faults of a run that took effect.
    pub(in crate::command::campaign) fn add(&mut self, faults: &[EffectiveFault]) {
        for EffectiveFault(action, role, phases) in faults {
            let part = role.map_or("nobody", ProtocolRole::name);
            let row = self.0.entry((action.clone(), part)).or_default();
            row.faults += 1;
            for phase in phases {
                *row.phases.entry(*phase).or_default() += 1;
            }
        }
    }

    /// Whether no fault took effect.
    pub(in crate::command::campaign) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the number of faults that hit a phase.
    fn total(&self, phase: Phase) -> u64 {
        self.0.values().filter_map(|row| row.phases.get(&phase)).sum()
    }

    /// Renders the matrix and its legend, indented by two columns.
    pub(in crate::command::campaign) fn render(&self, terminal: Terminal) -> String {
        let rows = || self.0.iter().map(|((action, part), row)| (format!("{action} {part}"), row));
        let head = "faults by phase";
        let width = rows().map(|(name, _)| columns(&name)).chain([head.len()]).max().unwrap_or(0);
        let heading = matrix_line(|phase| letter(phase).to_string());
        let heading = format!("{head:<width$}  {heading}  faults");
        let mut out = format!("  {}\n", terminal.styled(Style::Dim, &heading));
        for (name, row) in rows() {
            let cells = matrix_line(|phase| {
                count_symbol(row.phases.get(&phase).copied().unwrap_or(0)).to_string()
            });
            out.push_str(&format!("  {name:<width$}  {cells}  {:>6}\n", count(row.faults)));
        }
        for &protocol in ProtocolKind::ALL {
            let legend_entry = |phase: &Phase| format!("{}={phase}", letter(*phase));
            let names: Vec<String> = phases(protocol).map(|phase| legend_entry(&phase)).collect();
            out.push_str(&labelled(protocol.name(), &names.join(", "), 2, LABEL_WIDTH, terminal));
        }
        let signs = "· none, 1-9 exact, x 10+, c 100+, m 1,000+";
        out.push_str(&labelled("signs", signs, 2, LABEL_WIDTH, terminal));
        let uncovered: Vec<&str> = Phase::ALL
            .iter()
            .filter(|phase| self.total(**phase) == 0)
            .map(|phase| phase.name())
            .collect();
        if !uncovered.is_empty() {
            out.push_str(&labelled("no fault in", &uncovered.join(", "), 2, LABEL_WIDTH, terminal));
        }
        out
    }
}

/// Returns the phases of a protocol, in order.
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

impl Serialize for Coverage {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut rows = serializer.serialize_seq(Some(self.0.len()))?;
        for ((action, role), row) in &self.0 {
            rows.serialize_element(&CoverageRowJson { action, role, row })?;
        }
        rows.end()
    }
}

/// JSON form of a matrix row.
struct CoverageRowJson<'a> {
    action: &'a str,
    role: &'a str,
    row: &'a CoverageRow,
}

impl Serialize for CoverageRowJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut entry = serializer.serialize_map(None)?;
        entry.serialize_entry("action", self.action)?;
        entry.serialize_entry("part", self.role)?;
        entry.serialize_entry("faults", &self.row.faults)?;
        let names = self.row.phases.iter().map(|(phase, n)| (phase.name(), n));
        entry.serialize_entry("phases", &names.collect::<BTreeMap<_, _>>())?;
        entry.end()
    }
}
