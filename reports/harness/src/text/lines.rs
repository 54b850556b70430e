//! Renders a timeline of events as text, in three columns: time, place and description.

use stormglass_sim::time::Instant;

use crate::text::page::{Style, Terminal, columns, printable, wrap};
use crate::text::words;

/// One event, ready to be shown.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "cli", derive(serde::Serialize))]
pub struct EventLine {
    /// Virtual time of the event, in nanoseconds.
    pub at_ns: u64,
    /// The topic, task or process.
    pub place: String,
    /// Description of the event.
    pub text: String,
    /// Category, which selects the colour.
    pub kind: LineKind,
}

/// Category of a timeline line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "cli", derive(serde::Serialize))]
#[cfg_attr(feature = "cli", serde(rename_all = "kebab-case"))]
pub enum LineKind {
    /// Records, messages and other ordinary events.
    Data,
    /// Coordination, such as checkpoints and operator requests; shown dimmed.
    Control,
    /// A fault.
    Fault,
    /// The first step that is known to be wrong.
    Wrong,
}

/// The mark of a kind of event in a timeline: its colour in the style sheet, its symbol, and its
/// meaning. Legends list the marks of the events that are shown, so none can be missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "cli", derive(serde::Serialize))]
pub struct Mark(pub &'static str, pub char, pub &'static str);

impl Mark {
    /// The mark of an event that proves a violation.
    pub const WITNESS: Mark = Mark("ink", '✗', "evidence of a violation");
}

/// Renders lines in three columns, of which the last is wrapped.
pub fn render(lines: &[EventLine], terminal: Terminal) -> String {
    let time = |line: &EventLine| words::instant(Instant(line.at_ns));
    let time_width = lines.iter().map(|line| time(line).len()).max().unwrap_or(0);
    let place_width = lines.iter().map(|line| columns(&line.place)).max().unwrap_or(0);
    let width = terminal.width().saturating_sub(time_width + place_width + 8).max(24);
    let mut out = String::new();
    for line in lines {
        let style = match line.kind {
            LineKind::Data => Style::Plain,
            LineKind::Control => Style::Dim,
            LineKind::Fault => Style::Yellow,
            LineKind::Wrong => Style::Red,
        };
        let mut head =
            format!("{:>time_width$}  {:place_width$}", time(line), printable(&line.place));
        // A long line breaks between its clauses first.
        let mut clauses = Vec::<String>::new();
        for clause in line.text.split_inclusive("; ") {
            match clauses.last_mut().filter(|last| columns(last) + columns(clause) <= width) {
                Some(last) => *last += clause,
                None => clauses.push(clause.to_string()),
            }
        }
        for part in clauses.iter().flat_map(|clause| wrap(clause, width)) {
            out += &format!("  {head}  {}\n", terminal.styled(style, &part));
            head = " ".repeat(time_width + place_width + 4);
        }
    }
    out
}
