//! Report sections on restarts and recovery time.

use stormglass_scenarios::outcome::{RecoveryFacts, RestartFacts};
use stormglass_sim::time::Span;

use super::Report;
use crate::page::Align::{Left, Right};
use crate::page::{Align, Style, Table, labelled};
use crate::text::{recovery as text, words};

/// Maximum width of a recovery bar, in columns.
pub(super) const MAX_BAR_WIDTH: usize = 44;
/// Columns reserved for the fault number before a bar and the note after it.
const BAR_MARGIN: usize = 44;
/// Name and bar symbol of each of the six recovery phases.
pub const PHASES: [(&str, char); 6] = [
    ("detection", '░'),
    ("decision", '▒'),
    ("restore", '▓'),
    ("replay", '█'),
    ("catch-up", '▄'),
    ("commit wait", '▁'),
];
/// Names of the phases in style sheets and metrics.
pub const PHASE_IDS: [&str; 6] =
    ["detection", "decision", "restore", "replay", "catch-up", "commit-wait"];
pub const RESTART_COLUMNS: [(&str, Align); 5] =
    [("fault", Right), ("at", Right), ("from", Left), ("downtime", Right), ("reason", Left)];

impl Report<'_> {
    pub(super) fn restarts_section(&self) -> String {
        let mut table = Table::new(&RESTART_COLUMNS);
        self.outcome.restarts.iter().for_each(|restart| table.row(self.restart_cells(restart)));
        self.table_section(&format!("Restarts: {}", table.rows.len()), &table)
    }

    pub(crate) fn restart_cells(&self, restart: &RestartFacts) -> [String; 5] {
        [
            text::fault_number(restart.fault),
            words::instant(restart.decided()),
            text::restore_source(restart, self.scenario.recovery),
            words::span(restart.downtime()),
            text::restart_reason(restart),
        ]
    }

    /// Renders the recovery time, and the phases of each recovery.
    pub(super) fn recoveries_section(&self) -> String {
        let (time, recoveries) = (self.outcome.recovery_time, &self.outcome.recoveries);
        let Some(time_text) = text::format_time(time) else { return String::new() };
        let longest = match recoveries.len() {
            2.. if time.known().is_some() => format!(", the longest of {}", recoveries.len()),
            _ => String::new(),
        };
        let fault = text::fault_of_longest(self.outcome);
        let mut out = self.heading(&format!("Recovery time: {time_text}{fault}{longest}"));
        let harmless = recoveries.is_empty().then_some("no output was later than without faults");
        if let Some(note) = time.unknown().map(text::unknown_reason).or(harmless) {
            out += &labelled("", note, 2, 0, self.terminal);
        }
        for note in text::upgrade_notes(self.outcome) {
            out += &labelled("", &note, 2, 0, self.terminal);
        }
        if recoveries.is_empty() {
            return out;
        }
        let phases = PHASES.map(|(name, _)| name);
        let mut table =
            Table::default().numbers(&["fault", "began"]).numbers(&phases).numbers(&["total"]);
        for recovery in recoveries {
            let first = [text::fault_number(recovery.fault), words::instant(recovery.began)];
            let phases = recovery.phases().map(words::span);
            table.row(first.into_iter().chain(phases).chain(text::format_time(recovery.time())));
        }
        out + &table.render(2, self.terminal) + "\n" + &self.recovery_bars()
    }

    /// Renders one bar per recovery, scaled to the longest.
    fn recovery_bars(&self) -> String {
        let recoveries = &self.outcome.recoveries;
        let longest = recoveries.iter().map(RecoveryFacts::length).max().unwrap_or_default();
        let columns = MAX_BAR_WIDTH.min(self.terminal.width().saturating_sub(BAR_MARGIN).max(8));
        let mut out = String::new();
        for recovery in recoveries {
            let (fault, note) =
                (text::fault_number(recovery.fault), text::restarts_note(recovery, self.outcome));
            let bar = bar(&recovery.phases(), longest, columns);
            out.push_str(&format!("  {fault:>5}  {bar} {note}\n"));
        }
        let legend: Vec<String> =
            PHASES.iter().map(|(name, sign)| format!("{sign} {name}")).collect();
        let entries_per_line = if self.terminal.width() < 86 { 3 } else { PHASES.len() };
        for legend in legend.chunks(entries_per_line) {
            let legend = self.terminal.styled(Style::Dim, &legend.join("   "));
            out.push_str(&format!("         {legend}\n"));
        }
        out
    }
}

/// Draws phases as a bar in which `whole` takes `columns` characters. Rounds the cumulative end of
/// each phase, so that rounding errors do not add up.
pub(super) fn bar(phases: &[Span; 6], whole: Span, columns: usize) -> String {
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
