//! The parts of a run's page about its restarts and its recovery time.

use stormglass_scenarios::outcome::RecoveryFacts;
use stormglass_sim::time::Span;

use super::Report;
use crate::page::{Align, Style, Table, labelled};
use crate::text::recovery as text;
use crate::words;

/// Maximum number of columns of the bar of a recovery.
pub(super) const BAR: usize = 44;
/// Columns of the fault beside a bar and of the note behind it.
const BESIDE: usize = 44;
/// The five phases, each with its sign in the bar.
pub const PHASES: [(&str, char); 5] =
    [("detection", '░'), ("decision", '▒'), ("restore", '▓'), ("replay", '█'), ("catch-up", '▄')];

impl Report<'_> {
    /// Every restart with its reason.
    pub(super) fn restarts(&self) -> String {
        let restarts = &self.outcome.restarts;
        if restarts.is_empty() {
            return String::new();
        }
        let mut table = Table::new(&[
            ("fault", Align::Right),
            ("at", Align::Right),
            ("from", Align::Left),
            ("downtime", Align::Right),
            ("reason", Align::Left),
        ]);
        for restart in restarts {
            table.row([
                text::fault(restart.fault),
                words::instant(restart.decided()),
                text::origin(restart, self.scenario.recovery),
                words::span(restart.downtime()),
                text::reason(restart),
            ]);
        }
        self.heading(&format!("Restarts: {}", restarts.len())) + &table.render(2, self.terminal)
    }

    /// The recovery time, and the phases of each recovery.
    pub(super) fn recoveries(&self) -> String {
        let (time, recoveries) = (self.outcome.recovery_time, &self.outcome.recoveries);
        let Some(words) = text::time(time) else { return String::new() };
        let longest = match recoveries.len() {
            2.. if time.known().is_some() => format!(", the longest of {}", recoveries.len()),
            _ => String::new(),
        };
        let mut out = self.heading(&format!("Recovery time: {words}{longest}"));
        let harmless = recoveries.is_empty().then_some("no output was later than without faults");
        if let Some(note) = time.unknown().map(text::unknown).or(harmless) {
            out += &labelled("", note, 2, 0, self.terminal);
        }
        if recoveries.is_empty() {
            return out;
        }
        let mut columns = vec![("fault", Align::Right), ("began", Align::Right)];
        columns.extend(PHASES.map(|(name, _)| (name, Align::Right)));
        columns.push(("total", Align::Right));
        let mut table = Table::new(&columns);
        for recovery in recoveries {
            let first = [text::fault(recovery.fault), words::instant(recovery.began)];
            let phases = recovery.phases().map(words::span);
            table.row(first.into_iter().chain(phases).chain(text::time(recovery.time())));
        }
        out + &table.render(2, self.terminal) + "\n" + &self.bars()
    }

    /// A bar for each recovery, drawn to the scale of the longest.
    fn bars(&self) -> String {
        let recoveries = &self.outcome.recoveries;
        let longest = recoveries.iter().map(RecoveryFacts::length).max().unwrap_or_default();
        let columns = BAR.min(self.terminal.width().saturating_sub(BESIDE).max(8));
        let mut out = String::new();
        for recovery in recoveries {
            let (fault, note) = (text::fault(recovery.fault), text::note(recovery));
            let bar = bar(&recovery.phases(), longest, columns);
            out.push_str(&format!("  {fault:>5}  {bar} {note}\n"));
        }
        let legend: Vec<String> =
            PHASES.iter().map(|(name, sign)| format!("{sign} {name}")).collect();
        let together = if self.terminal.width() < 72 { 3 } else { PHASES.len() };
        for legend in legend.chunks(together) {
            let legend = self.terminal.text(Style::Dim, &legend.join("   "));
            out.push_str(&format!("         {legend}\n"));
        }
        out
    }
}

/// Parts of a whole as signs, `columns` for the whole: each is rounded so that the parts end where
/// they should.
pub(super) fn bar(parts: &[Span; 5], whole: Span, columns: usize) -> String {
    let mut out = String::new();
    let (mut end, mut drawn) = (0u128, 0);
    for (part, (_, sign)) in parts.iter().zip(PHASES) {
        end += u128::from(part.as_nanos());
        let whole = u128::from(whole.as_nanos().max(1));
        let upto = ((end * columns as u128 + whole / 2) / whole) as usize;
        out.extend(std::iter::repeat_n(sign, upto - drawn));
        drawn = upto;
    }
    out
}
