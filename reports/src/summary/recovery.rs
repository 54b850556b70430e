//! Report sections on restarts and recovery time.

use stormglass_scenarios::outcome::RecoveryFacts;
use stormglass_sim::time::Span;

use super::Report;
use crate::page::{Style, Table};
use crate::report::PagePart;
use crate::text::{recovery as text, words};

/// Maximum width of a recovery bar, in columns.
pub(super) const MAX_BAR_WIDTH: usize = 44;
/// Columns reserved for the fault number before a bar and the note after it.
const BAR_MARGIN: usize = 44;
/// Name and bar symbol of each of the seven recovery phases.
pub const PHASES: [(&str, char); 7] = [
    ("detection", '░'),
    ("rescheduling", '▒'),
    ("restore", '▓'),
    ("stalled", '·'),
    ("replay", '█'),
    ("catch-up", '▄'),
    ("commit wait", '▁'),
];
/// Names of the phases in style sheets and metrics.
pub const PHASE_IDS: [&str; 7] =
    ["detection", "rescheduling", "restore", "stalled", "replay", "catch-up", "commit-wait"];

impl Report<'_> {
    pub(crate) fn restarts_section(&self) -> PagePart {
        let mut table = Table::default()
            .numbers(&["fault", "at"])
            .texts(&["from"])
            .numbers(&["downtime"])
            .texts(&["reason"]);
        for restart in &self.outcome.restarts {
            table.times.push(Some([restart.began, restart.end()]));
            table.row([
                text::fault_number(restart.fault),
                words::instant(restart.decided()),
                text::restore_source(restart, self.scenario.recovery),
                words::span(restart.downtime()),
                text::restart_reason(restart),
            ]);
        }
        PagePart::of_table(format!("Restarts: {}", table.rows.len()), table)
    }

    /// Returns the indices of the phases to list. "stalled" is rare, and lines are short of space.
    fn shown_phases(&self) -> Vec<usize> {
        let mut recoveries = self.outcome.recoveries.iter();
        let has_stall =
            recoveries.any(|recovery| !recovery.phases()[RecoveryFacts::STALLED].is_zero());
        (0..PHASES.len()).filter(|phase| has_stall || *phase != RecoveryFacts::STALLED).collect()
    }

    /// Renders the recovery time, and the phases of each recovery.
    pub(crate) fn recoveries_section(&self) -> PagePart {
        let (time, recoveries) = (self.outcome.recovery_time, &self.outcome.recoveries);
        let Some(time_text) = text::format_time(time) else { return PagePart::default() };
        let longest = match recoveries.len() {
            2.. if time.known().is_some() => format!(", the longest of {}", recoveries.len()),
            _ => String::new(),
        };
        let fault = text::fault_of_longest(self.outcome);
        let mut part = PagePart::titled(format!("Recovery time: {time_text}{fault}{longest}"));
        let harmless = recoveries.is_empty().then_some("no output was delayed by the faults");
        if let Some(note) = time.unknown().map(text::unknown_reason).or(harmless) {
            part.paragraph(note);
        }
        for note in text::upgrade_notes(self.outcome) {
            part.paragraph(&note);
        }
        let shown = self.shown_phases();
        let phases = Vec::from_iter(shown.iter().map(|phase| PHASES[*phase].0));
        // With all phases, the line has no room for the start, which the list of faults also has.
        let leading =
            if shown.len() == PHASES.len() { &["fault"][..] } else { &["fault", "began"] };
        let mut table = Table::default().numbers(leading).numbers(&phases).numbers(&["total"]);
        for recovery in recoveries {
            table.times.push(Some([recovery.began, recovery.began + recovery.length()]));
            let first = [text::fault_number(recovery.fault), words::instant(recovery.began)];
            let phases = shown.iter().map(|phase| words::span(recovery.phases()[*phase]));
            table.row(
                first
                    .into_iter()
                    .take(leading.len())
                    .chain(phases)
                    .chain(text::format_time(recovery.time())),
            );
        }
        part.table(table);
        part
    }

    /// Renders one bar per recovery, scaled to the longest.
    pub(super) fn recovery_bars(&self) -> String {
        let recoveries = &self.outcome.recoveries;
        let Some(longest) = recoveries.iter().map(RecoveryFacts::length).max() else {
            return String::new();
        };
        let columns = MAX_BAR_WIDTH.min(self.terminal.width().saturating_sub(BAR_MARGIN).max(8));
        let mut out = String::new();
        for recovery in recoveries {
            let (fault, note) =
                (text::fault_number(recovery.fault), text::restarts_note(recovery, self.outcome));
            let bar = bar(&recovery.phases(), longest, columns);
            out.push_str(&format!("  {fault:>5}  {bar} {note}\n"));
        }
        let shown = self.shown_phases().into_iter().map(|phase| PHASES[phase]);
        let legend = Vec::from_iter(shown.map(|(name, sign)| format!("{sign} {name}")));
        let entries_per_line = if self.terminal.width() < 86 { 3 } else { 6 };
        for legend in legend.chunks(entries_per_line) {
            let legend = self.terminal.styled(Style::Dim, &legend.join("   "));
            out.push_str(&format!("         {legend}\n"));
        }
        out
    }
}

/// Draws phases as a bar in which `whole` takes `columns` characters. Rounds the cumulative end of
/// each phase, so that rounding errors do not add up.
pub(super) fn bar(phases: &[Span; 7], whole: Span, columns: usize) -> String {
    let mut out = String::new();
    let (mut end, mut drawn) = (0u128, 0);
    for (phase, (_, symbol)) in phases.iter().zip(PHASES) {
        end += u128::from(phase.as_nanos());
        let whole = u128::from(whole.as_nanos().max(1));
        let end_column = ((end * columns as u128 + whole / 2) / whole) as usize;
        out.extend(std::iter::repeat_n(symbol, end_column - drawn));
        drawn = end_column;
    }
    out
}
