//! Text reports of a protocol run: the summary, the timeline, and the explanation of a failure.
//!
//! The *journal* of a traced run lists what each process did. A *fork* repeats a run up to some
//! time and continues with other random choices; forks show from when the failure was inevitable.

use std::borrow::Borrow;
use std::collections::BTreeMap;

use stormglass_runner::failure::repeat::{LikelyCause, RunDifference};
use stormglass_runner::failure::{self, causal_history};
use stormglass_runner::outcome::{
    CheckCounts, CheckFailure, FailureEvidence, PROGRESS, ProtocolOutcome, ShownOperation,
};
use stormglass_runner::run::Runner;
use stormglass_runner::trace::{EntryKind, JOURNAL_EVENTS, JournalEntry};
use stormglass_runner::verdict::Verdict;
use stormglass_sim::time::Span;

use crate::report::{Page, PagePart};
use crate::text::forks;
use crate::text::lines::{self, EventLine, LineKind};
use crate::text::page::{Style, Table, Terminal, printable};
use crate::text::words::{self, instant, join_with_and, plural};

/// The timeline shows the delay of a message if it is at least this long.
const LATE: Span = Span::millis(20);
/// Maximum length of a line of an explanation, in bytes.
const MAX_EVENT_TEXT: usize = 300;
/// Number of evenly spaced times at which a failing run is forked, and number of forks at each.
const POINTS: u64 = 4;
const FORKS: u64 = 8;

/// Renders the reports of one protocol run.
#[derive(Clone, Copy, Debug)]
pub struct ProtocolReport<'a> {
    /// Name of the protocol.
    pub name: &'a str,
    /// The run. Timelines and explanations need a traced run.
    pub outcome: &'a ProtocolOutcome,
    /// Colours and width of the output.
    pub terminal: Terminal,
}

/// Returns labelled lines about what was checked, and what was not.
pub(super) fn check_lines<Name: Borrow<str> + Ord>(
    checks: &BTreeMap<Name, u64>,
    sometimes: &BTreeMap<Name, u64>,
    exits: u64,
) -> Vec<(&'static str, String)> {
    fn names<Name: Borrow<str>>(
        counts: &BTreeMap<Name, u64>,
        is_wanted: fn(u64) -> bool,
    ) -> Vec<&str> {
        let selected = counts.iter().filter(|(_, count)| is_wanted(**count));
        selected.map(|(name, _)| name.borrow()).collect()
    }
    let mut unchecked = names(checks, |count| count == 0);
    if !checks.contains_key(PROGRESS) {
        unchecked.push("client progress (no client calls `has_load`)");
    }
    let lists = [
        ("checked", names(checks, |count| count > 0)),
        ("not checked", unchecked),
        ("reached", names(sometimes, |count| count > 0)),
        ("not reached", names(sometimes, |count| count == 0)),
    ];
    let exits = (exits > 0).then(|| ("exits", words::count(exits)));
    lists.into_iter().map(|(label, names)| (label, names.join(", "))).chain(exits).collect()
}

impl ProtocolReport<'_> {
    /// Returns the sentence that follows the verdict on the first line of the report.
    pub(super) fn reason(&self) -> String {
        let outcome = self.outcome;
        let reason: &str = match &outcome.failure {
            Some(failure) => &format!("{} (invariant `{}`)", self.sentence(failure), failure.check),
            None if outcome.has_passed() => {
                &(plural(outcome.counts.operations, "operation") + " completed")
            }
            None if outcome.is_undecided => {
                "the history has too many possible orders to check; try `--set clients=2`, a \
                 smaller model state, or the optional methods of `Model`"
            }
            None => "no operation completed; clients report one with `host.complete` or a history",
        };
        reason.to_string()
    }

    /// Returns the line below the verdict: the protocol, the seed and the length of the run.
    pub(crate) fn lead(&self) -> String {
        let ProtocolOutcome { case, ended, events, .. } = self.outcome;
        let length =
            format!("{} of virtual time and {}", instant(*ended), plural(*events, "event"));
        format!("{}, seed {}, ended after {length}", self.name, case.seed)
    }

    pub(crate) fn process(&self, index: usize) -> &str {
        self.outcome.processes.get(index).map_or("an unknown address", String::as_str)
    }

    /// Returns the section with the settings, the planted bugs, the checks and the digest.
    pub(crate) fn checks(&self) -> PagePart {
        let case = &self.outcome.case;
        let settings =
            Vec::from_iter(case.settings.iter().map(|(name, value)| format!("{name}={value}")));
        let mut lines = vec![
            ("settings", settings.join(", ")),
            ("planted", Vec::from_iter(case.bugs.clone()).join(", ")),
        ];
        let CheckCounts { checks, sometimes, exits, .. } = &self.outcome.counts;
        if self.outcome.failure.is_none() {
            lines.extend(check_lines(checks, sometimes, *exits));
        }
        lines.push(("digest", self.outcome.digest.to_string()));
        PagePart::of_lines("Settings and checks", lines)
    }

    /// Returns the verdict, the failure, the faults and the settings.
    pub(crate) fn page(&self) -> Page {
        let (width, verdict) = (self.terminal.width() - 2, self.outcome.verdict());
        let mut page = Page::new(verdict, verdict.name(), self.reason());
        page.lead.verbatim(self.lead() + "\n");
        page.extend(
            self.operations()
                .map(|table| PagePart::of_table("Operations", table.wrapping(3, width))),
        );
        let effects = &self.outcome.effects;
        let effective = effects.iter().filter(|effect| effect.took_effect).count();
        let title = format!("Faults: {effective} of {} took effect", effects.len());
        page.extend([PagePart::of_table(title, self.faults().wrapping(2, width)), self.checks()]);
        page
    }

    /// Renders the verdict, the faults and the settings as text.
    pub fn summary(&self) -> String {
        self.page().text(self.terminal)
    }

    /// Describes a failure in one sentence, without the name of the invariant.
    pub fn sentence(&self, failure: &CheckFailure) -> String {
        let process = failure.process.map_or("the run", |process| self.process(process));
        let text = match &failure.evidence {
            FailureEvidence::False { location } => {
                format!("the condition at {location} is false in {process}")
            }
            FailureEvidence::Rejected(error) => {
                format!("an observation from {process} was rejected: {error}")
            }
            FailureEvidence::Panic { message, location } => {
                format!("{process} panicked at {location}: {message}")
            }
            FailureEvidence::Stuck(waited) => format!(
                "{process} has completed no operation in the {waited} since faults ended; clients \
                 must keep trying while `has_load` is true"
            ),
            FailureEvidence::Unsettled(error, waited) => {
                format!("{waited} after faults and load ended: {error}")
            }
            FailureEvidence::EventLimit(limit) => format!(
                "the run exceeded {}; look for an endless message loop, or raise \
                 `system.max_events`",
                plural(*limit, "event")
            ),
            FailureEvidence::NotLinearizable {
                operation: ShownOperation { call, reply, .. },
                possible,
                ..
            } => {
                let reply = reply.as_ref().map_or("", |(_, text)| text);
                let more = if possible.len() > 4 { " or others" } else { "" };
                let possible = possible[..possible.len().min(4)].join(" or ");
                format!("{process} got {reply} for {call}, but the history allows {possible}{more}")
            }
        };
        printable(&format!("at {}, {text}", instant(failure.at)))
    }

    /// Returns the operations around one that is not linearizable.
    pub(crate) fn operations(&self) -> Option<Table> {
        let FailureEvidence::NotLinearizable { operation, related, .. } =
            &self.outcome.failure.as_ref()?.evidence
        else {
            return None;
        };
        let mut table =
            Table::default().numbers(&["invoked", "answered"]).texts(&["process", "operation"]);
        let mut rows = Vec::from_iter(related.iter().map(|other| (other, Style::Plain, "")));
        rows.push((operation, Style::Red, " ← wrong"));
        rows.sort_by_key(|(operation, ..)| operation.invoked);
        for (operation, style, mark) in rows {
            let (answered, reply) = operation
                .reply
                .as_ref()
                .map_or(("never".to_string(), "?"), |(at, text)| (instant(*at), text));
            let cells = [
                instant(operation.invoked),
                answered,
                self.process(operation.process).to_string(),
                format!("{}: {reply}{mark}", operation.call),
            ];
            table.styled_row(cells.map(|cell| (cell, style)));
        }
        Some(table)
    }

    /// Returns the names of the processes that a fault affected.
    pub(crate) fn struck(&self, fault: usize) -> String {
        match &self.outcome.effects[fault].processes[..] {
            [_, ..] if self.outcome.case.plan()[fault].target == "all" => "all".to_string(),
            few if few.len() <= 2 => {
                Vec::from_iter(few.iter().map(|process| self.process(*process))).join(", ")
            }
            many => format!("{} processes", many.len()),
        }
    }

    pub(crate) fn faults(&self) -> Table {
        let mut table =
            Table::default().numbers(&["#", "at"]).texts(&["fault", "target", "effect"]);
        for (index, fault) in self.outcome.case.plan().iter().enumerate() {
            let outcome = &self.outcome.effects[index];
            let at = outcome.at.map_or("-".to_string(), instant);
            let effect = match (outcome.took_effect, outcome.loses_data) {
                (false, _) => "none",
                (true, true) => "data lost",
                (true, false) => "yes",
            };
            let number = (index + 1).to_string();
            table.row([number, at, fault.to_string(), self.struck(index), effect.into()]);
        }
        table
    }

    /// Returns one line for each entry of the journal.
    pub fn lines(&self) -> Vec<EventLine> {
        let entries = &self.outcome.journal.entries;
        // Maps each message number to the index of its first entry of a kind. Entries are inserted
        // in reverse, so the earliest overwrites the others.
        let first_of = |kind| {
            let last_first = entries.iter().enumerate().rev();
            let messages = last_first.filter(|(_, entry)| entry.kind == kind && entry.number > 0);
            BTreeMap::from_iter(messages.map(|(index, entry)| (entry.number, index)))
        };
        let (sent, received) = (first_of(EntryKind::Sends), first_of(EntryKind::Receives));
        let line = |(index, entry): (usize, &JournalEntry)| {
            let arrival = received.get(&entry.number);
            let mut remarks = Vec::new();
            if entry.kind == EntryKind::Receives {
                remarks.extend(arrival.filter(|first| **first < index).map(|_| "duplicate".into()));
                let age = sent.get(&entry.number).map(|index| entry.at.since(entries[*index].at));
                remarks.extend(age.filter(|age| *age >= LATE).map(|age| words::span(age) + " old"));
            } else if entry.kind == EntryKind::Sends && entry.number > 0 && arrival.is_none() {
                let is_old = entries.last().is_some_and(|last| last.at > entry.at + LATE);
                if is_old {
                    remarks.push("does not arrive".to_string());
                }
            }
            let remarks = words::unless_empty(" (", &remarks.join(", "), ")");
            let (kind, place) = match entry.kind {
                EntryKind::Fault | EntryKind::FaultEnds => {
                    (LineKind::Fault, format!("fault {}", entry.number + 1))
                }
                _ => (LineKind::Data, self.process(entry.process).to_string()),
            };
            let text = printable(&self.describe(entry, &remarks));
            EventLine { at_ns: entry.at.0, place, text, kind }
        };
        entries.iter().enumerate().map(line).collect()
    }

    /// Describes a journal entry. `remarks` are inserted after the peer of a message.
    fn describe(&self, entry: &JournalEntry, remarks: &str) -> String {
        let JournalEntry { kind, text, peer, number, .. } = entry;
        let (peer, index) = (peer.map_or("a stream", |peer| self.process(peer)), *number as usize);
        match kind {
            EntryKind::Fault => {
                let fault = &self.outcome.case.plan()[index];
                let mut text = fault.to_string().replace(&format!(" at {}", fault.at), "");
                if self.struck(index) != fault.target {
                    text += &format!("; affects {}", self.struck(index));
                }
                let lost = self.outcome.effects[index].loses_data;
                text + if lost { "; unsynced data is lost" } else { "" }
            }
            EntryKind::FaultEnds => match self.outcome.case.plan()[index].step.0 {
                1.. => "ends: the wall clock steps back".to_string(),
                ..=-1 => "ends: the wall clock steps forward".to_string(),
                _ => "ends".to_string(),
            },
            EntryKind::Starts if *number == 1 => "starts".to_string(),
            EntryKind::Starts => "starts again".to_string(),
            EntryKind::Exits => format!("exits: {text}"),
            EntryKind::TakesRole => format!("becomes {text}"),
            EntryKind::LeavesRole => format!("is no longer {text}"),
            EntryKind::Note | EntryKind::Stream => text.clone(),
            EntryKind::Observes | EntryKind::Invokes | EntryKind::Completes => {
                format!("{} {text}", kind.name())
            }
            EntryKind::Sends => format!("to {peer}{remarks}: {text}"),
            EntryKind::Receives => format!("from {peer}{remarks}: {text}"),
            EntryKind::SetsTimer => format!("sets timer {text}"),
            EntryKind::Timer => format!("timer {text} fires"),
            EntryKind::Disk => format!("disk: {text}"),
            EntryKind::DiskInterrupted => format!("dies during the {text}"),
        }
    }

    /// Returns a note if the run was too long for its journal to be complete.
    pub(crate) fn omission(&self) -> Option<String> {
        let (recorded, total) = (words::count(JOURNAL_EVENTS), words::count(self.outcome.events));
        (self.outcome.events >= JOURNAL_EVENTS)
            .then(|| format!("Only {recorded} of the {total} events are recorded in full."))
    }

    /// Renders all journal entries under the heading "Timeline".
    pub fn timeline(&self) -> String {
        let note = self.omission().map(|text| self.terminal.paragraph(&text)).unwrap_or_default();
        let lines = lines::render(&self.lines(), self.terminal);
        format!("\n{}{note}{lines}", self.terminal.heading("Timeline"))
    }

    /// Returns the lines that lead to the failure, and those of the events in `also`.
    pub(crate) fn causal_history(&self, also: &[u64]) -> Vec<EventLine> {
        let all_lines = self.lines();
        let mut lines = Vec::from_iter(
            causal_history::select(self.outcome, also)
                .into_iter()
                .map(|index| all_lines[index].clone()),
        );
        for line in lines.iter_mut().filter(|line| line.text.len() > MAX_EVENT_TEXT) {
            line.text.replace_range(line.text.floor_char_boundary(MAX_EVENT_TEXT).., "…");
        }
        lines.extend(self.outcome.failure.iter().map(|failure| {
            let entries = &self.outcome.journal.entries;
            let last = entries.iter().rfind(|entry| entry.event == failure.event);
            EventLine {
                at_ns: failure.at.0.max(last.map_or(0, |entry| entry.at.0)),
                place: failure.process.map_or("", |process| self.process(process)).to_string(),
                text: format!("✗ {}", failure.check),
                kind: LineKind::Wrong,
            }
        }));
        lines
    }

    /// Explains the failure of a traced run: the summary, the causal history, the faults that it
    /// needs, and the point of no return. Takes about a hundred additional runs.
    pub fn explanation(&self, runner: &Runner) -> Page {
        let (outcome, terminal) = (self.outcome, self.terminal);
        let times = outcome.effects.iter().map(|effect| effect.at).zip(1..);
        let injected = Vec::from_iter(times.filter_map(|(at, number)| Some((at?, number))));
        // A fault is needed if the run without it does not fail in the same way.
        let (mut needed, mut reactions) = (Vec::new(), Vec::new());
        for (_, number) in &injected {
            if let Ok(without) = runner.run(&outcome.case.replacing(number - 1, None))
                && without.signature() != outcome.signature()
            {
                needed.push(number.to_string());
                if let Ok(other) = runner.trace(&without) {
                    reactions.extend(causal_history::first_reaction(outcome, &other, number - 1));
                }
            }
        }
        let mut page = self.page();
        page.add(PagePart::of_text(
            "What led to it",
            lines::render(&self.causal_history(&reactions), terminal),
        ));
        let conclusion = match &needed[..] {
            [] => "No single fault is required.".to_string(),
            [only] => format!("Fault {only} is required for the failure."),
            many => format!("Faults {} are required together.", join_with_and(many)),
        };
        if !injected.is_empty() {
            page.add(PagePart::of_paragraph("Required faults", &conclusion));
        }
        let curve = failure::failure_curve(runner, outcome, POINTS, FORKS);
        page.add(forks::section(&curve, &injected));
        page
    }
}

/// Renders the first difference between two runs of one seed, and its likely cause.
pub fn difference(
    name: &str,
    RunDifference { runs, index, cause }: &RunDifference,
    terminal: Terminal,
) -> String {
    let sentence = format!("seed {} of {name} is not deterministic", runs[0].case.seed);
    let mut page = Page::new(Verdict::Inconclusive, "inconclusive", sentence);
    for (title, outcome) in ["First run", "Second run"].iter().zip(runs) {
        let (report, entries) =
            (ProtocolReport { name, outcome, terminal }, &outcome.journal.entries);
        let event = entries
            .get(*index)
            .map_or("its end".to_string(), |entry| format!("event {}", entry.event));
        let last = &report.lines()[index.saturating_sub(1)..entries.len().min(index + 1)];
        let title = format!("{title}, up to the first difference at {event}");
        page.add(PagePart::of_text(title, lines::render(last, terminal)));
    }
    page.text(terminal)
        + "\n"
        + &terminal.paragraph(match cause {
            LikelyCause::Order => {
                "Likely cause: iteration over a `HashMap` or `HashSet`. Use `BTreeMap`, or a fixed \
            hasher."
            }
            LikelyCause::Timeout => {
                "Likely cause: a timeout from a library's own random generator, or from the real \
            clock. Give the library a fixed timeout or a seed from `host.below`."
            }
            LikelyCause::Value => {
                "Likely cause: a value from the real clock, a random generator, a `HashMap`, an \
            address or a static variable. Use `host.now` and `host.below`."
            }
        })
}
