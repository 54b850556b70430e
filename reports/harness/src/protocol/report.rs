//! A run of a protocol as text: its summary, its timeline, and the explanation of its failure.

use std::borrow::Borrow;
use std::collections::BTreeMap;

use stormglass_runner::failure::repeat::{LikelyCause, RunDifference};
use stormglass_runner::failure::{self, story};
use stormglass_runner::outcome::{
    CheckCounts, CheckFailure, FailureEvidence, PROGRESS, ProtocolOutcome, ShownOperation,
};
use stormglass_runner::run::Runner;
use stormglass_runner::trace::{EntryKind, JOURNAL_EVENTS, JournalEntry};
use stormglass_runner::verdict::Verdict;
use stormglass_sim::time::Span;

use crate::report::{Page, PagePart, Urgency};
use crate::text::forks;
use crate::text::lines::{self, LifeLine, LineKind};
use crate::text::page::{Style, Table, Terminal, printable};
use crate::text::words::{self, instant, join_with_and, plural};

/// Minimum age of a message at which its age is shown.
const LATE: Span = Span::millis(20);
/// Maximum length of a line of an explanation, in bytes.
const MAX_STORY_TEXT: usize = 300;
/// Number of evenly spaced instants from which a failing run is continued, and of continuations.
const POINTS: u64 = 4;
const FORKS: u64 = 8;

#[derive(Clone, Copy, Debug)]
pub struct ProtocolReport<'a> {
    pub name: &'a str,
    pub outcome: &'a ProtocolOutcome,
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
        unchecked.push("progress of clients (none calls `has_load`)");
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
    /// Returns the words that follow the verdict.
    pub(super) fn reason(&self) -> String {
        let outcome = self.outcome;
        let reason = match &outcome.failure {
            Some(failure) => failure.check,
            None if outcome.holds() => {
                &(plural(outcome.counts.operations, "operation") + " completed")
            }
            None if outcome.is_undecided => {
                "the history has too many possible orders; try `--set clients=2`, calls that \
                 keep the state small, or the optional methods of `Model`"
            }
            None => "no operation completed; clients report one with `host.complete` or a history",
        };
        reason.to_string()
    }

    pub(crate) fn lead(&self) -> String {
        let ProtocolOutcome { case, ended, events, .. } = self.outcome;
        let length =
            format!("{} of virtual time and {}", instant(*ended), plural(*events, "event"));
        format!("{}, seed {}, ended after {length}", self.name, case.seed)
    }

    pub(crate) fn process(&self, index: usize) -> &str {
        self.outcome.processes.get(index).map_or("an unknown address", String::as_str)
    }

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
        let mut page = Page::new(verdict, verdict.label(), self.reason());
        page.lead.verbatim(self.lead() + "\n");
        if let Some(failure) = &self.outcome.failure {
            page.line(Urgency::Failure, "found", self.sentence(failure));
        }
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

    pub fn summary(&self) -> String {
        self.page().text(self.terminal)
    }

    pub fn sentence(&self, failure: &CheckFailure) -> String {
        let process = failure.process.map_or("the run", |process| self.process(process));
        let text = match &failure.evidence {
            FailureEvidence::False { location } => {
                format!("the condition at {location} is false in {process}.")
            }
            FailureEvidence::Rejected(error) => {
                format!("after an observation of {process}: {error}")
            }
            FailureEvidence::Panic { message, location } => {
                format!("{process} panics at {location}: {message}")
            }
            FailureEvidence::Stuck(waited) => format!(
                "{process} has completed no operation in {waited} without faults. A client must \
                 go on until `has_load` is false."
            ),
            FailureEvidence::Unsettled(error, waited) => {
                format!("after {waited} without faults and load: {error}")
            }
            FailureEvidence::EventLimit(limit) => format!(
                "the run has more than {}. Processes may answer each other without end; if not, \
                 raise `system.max_events`.",
                plural(*limit, "event")
            ),
            FailureEvidence::NotLinearizable {
                operation: ShownOperation { call, reply, .. },
                possible,
                ..
            } => {
                let reply = reply.as_ref().map_or("", |(_, text)| text);
                let more = if possible.len() > 4 { ", or others" } else { "" };
                let possible = possible[..possible.len().min(4)].join(" or ");
                format!("{process} gets {reply} for {call}. The history allows {possible}{more}.")
            }
        };
        printable(&format!("At {}, {text}", instant(failure.at)))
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

    /// Names the processes that a fault has struck.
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
    pub fn lines(&self) -> Vec<LifeLine> {
        let entries = &self.outcome.journal.entries;
        // Index of the first entry of a kind, by message number. The last one inserted wins.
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
                remarks.extend(arrival.filter(|first| **first < index).map(|_| "a copy".into()));
                let age = sent.get(&entry.number).map(|index| entry.at.since(entries[*index].at));
                remarks.extend(age.filter(|age| *age >= LATE).map(|age| words::span(age) + " old"));
            } else if entry.kind == EntryKind::Sends && entry.number > 0 && arrival.is_none() {
                let is_old = entries.last().is_some_and(|last| last.at > entry.at + LATE);
                remarks.extend(is_old.then(|| "does not arrive".to_string()));
            }
            let remarks = words::unless_empty(" (", &remarks.join(", "), ")");
            let (kind, place) = match entry.kind {
                EntryKind::Fault | EntryKind::FaultEnds => {
                    (LineKind::Fault, format!("fault {}", entry.number + 1))
                }
                _ => (LineKind::Data, self.process(entry.process).to_string()),
            };
            let text = printable(&self.describe(entry, &remarks));
            LifeLine { at_ns: entry.at.0, place, text, kind }
        };
        entries.iter().enumerate().map(line).collect()
    }

    fn describe(&self, entry: &JournalEntry, remarks: &str) -> String {
        let JournalEntry { kind, text, peer, number, .. } = entry;
        let (peer, index) = (peer.map_or("a stream", |peer| self.process(peer)), *number as usize);
        match kind {
            EntryKind::Fault => {
                let fault = &self.outcome.case.plan()[index];
                let mut text = fault.to_string().replace(&format!(" at {}", fault.at), "");
                if self.struck(index) != fault.target {
                    text += &format!("; strikes {}", self.struck(index));
                }
                let lost = self.outcome.effects[index].loses_data;
                text + if lost { "; data that was not synced is lost" } else { "" }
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

    /// Says what the journal of a long run lacks.
    pub(crate) fn omission(&self) -> Option<String> {
        let (kept, all) = (words::count(JOURNAL_EVENTS), words::count(self.outcome.events));
        (self.outcome.events >= JOURNAL_EVENTS)
            .then(|| format!("Only {kept} of the {all} events are recorded in full."))
    }

    pub fn timeline(&self) -> String {
        let note = self.omission().map(|text| self.terminal.paragraph(&text)).unwrap_or_default();
        let lines = lines::render(&self.lines(), self.terminal);
        format!("\n{}{note}{lines}", self.terminal.heading("Timeline"))
    }

    /// Returns the lines that lead to the failure, and those of the events in `also`.
    pub(crate) fn story(&self, also: &[u64]) -> Vec<LifeLine> {
        let all = self.lines();
        let mut lines =
            Vec::from_iter(story::select(self.outcome, also).into_iter().map(|at| all[at].clone()));
        for line in lines.iter_mut().filter(|line| line.text.len() > MAX_STORY_TEXT) {
            line.text.replace_range(line.text.floor_char_boundary(MAX_STORY_TEXT).., "…");
        }
        lines.extend(self.outcome.failure.iter().map(|failure| {
            let entries = &self.outcome.journal.entries;
            let last = entries.iter().rfind(|entry| entry.event == failure.event);
            LifeLine {
                at_ns: failure.at.0.max(last.map_or(0, |entry| entry.at.0)),
                place: failure.process.map_or("", |process| self.process(process)).to_string(),
                text: format!("✗ {}", failure.check),
                kind: LineKind::Wrong,
            }
        }));
        lines
    }

    /// Returns the summary of a traced run that fails, the story of the failure, the faults that it
    /// needs, and its point of no return. Takes about a hundred further runs.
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
                    reactions.extend(story::first_reaction(outcome, &other, number - 1));
                }
            }
        }
        let mut page = self.page();
        page.add(PagePart::of_text(
            "What led to it",
            lines::render(&self.story(&reactions), terminal),
        ));
        let conclusion = match &needed[..] {
            [] => "No single fault is required.".to_string(),
            [only] => format!("Fault {only} is required."),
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
    let sentence = format!("seed {} of {name} does not repeat", runs[0].case.seed);
    let mut page = Page::new(Verdict::CouldNotJudge, "not judged", sentence);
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
