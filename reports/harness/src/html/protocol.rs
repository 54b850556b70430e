//! The HTML report of a protocol run: converts the journal to the data of the timeline.
//!
//! A *protocol* is a user's distributed algorithm that runs on the simulator. The *journal* lists
//! what its processes did in one run.

use std::collections::BTreeSet;

use minijinja::context;
use stormglass_runner::failure::causal_history;
use stormglass_runner::trace::{EntryKind, JournalEntry};
use stormglass_sim::time::Instant;

use super::causes::Events;
use super::document::{Document, Section, TableCell, TableRow};
use super::player::{
    self, FaultBandJson, FaultJson, IncarnationJson, ObservationColumns, TimelineData,
    ViolationJson, micros,
};
use crate::protocol::report::ProtocolReport;
use crate::text::lines::{EventLine, Mark};
use crate::text::page::Align;
use crate::text::words::{count, instant, plural};

/// Maximum number of entries in the timeline. Those near the failure are preferred.
const MAX_ENTRIES: usize = 8_000;

/// Returns the mark of a kind of entry in the timeline. `None` hides the entry.
const fn mark(kind: EntryKind) -> Option<Mark> {
    use EntryKind::*;
    Some(match kind {
        Fault | FaultEnds | SetsTimer | Timer | Sends => return None,
        Starts => Mark("soft", '+', "process starts"),
        Exits | DiskInterrupted => Mark("fault", '!', "exit or interrupted disk operation"),
        TakesRole => Mark("election", 'L', "takes a role"),
        LeavesRole => Mark("election", 'd', "leaves a role"),
        Note | Observes => Mark("restore", '^', "note or observation"),
        Invokes => Mark("checkpoint", '(', "operation invoked"),
        Completes => Mark("checkpoint", ')', "operation completed"),
        Receives | Stream | Disk => Mark("soft", '·', "message or disk operation"),
    })
}

impl ProtocolReport<'_> {
    /// Renders the HTML report of a traced run. `command` reproduces the run.
    pub fn html(&self, command: &str) -> String {
        let (outcome, mut page, mut checks) = (self.outcome, self.page(), self.checks());
        page.rerun = Some(("rerun", command.into()));
        checks.each("limit", self.omission());
        let row = |line: EventLine| {
            let at = Instant(line.at_ns);
            let cells = vec![
                TableCell::new(instant(at), ""),
                TableCell::new(line.place, ""),
                TableCell::new(line.text, "prose"),
            ];
            TableRow::from_iter(cells).zooming(Some([at, at]))
        };
        let columns = [("at", Align::Right), ("process", Align::Left), ("event", Align::Left)];
        let mut sections = Vec::from_iter(
            self.operations()
                .map(|table| Section::new("history", "Operations", "").with_table(&table)),
        );
        sections.extend([
            Section::new("causes", "What led to it", "")
                .with_rows(&columns, self.causal_history(&[]).into_iter().map(row)),
            Section::new("faults", "Faults", "").with_table(&self.faults()),
            Section::of_part("checks", &checks),
        ]);
        let title = format!("{}, seed {}", self.name, outcome.case.seed);
        let document = Document::new(title, page, self.lead(), sections);
        let effective = outcome.effects.iter().filter(|effect| effect.took_effect).count();
        let tiles = [
            (count(outcome.counts.operations), "operations completed"),
            (format!("{effective} of {}", outcome.effects.len()), "faults took effect"),
        ];
        let (data, omitted) = self.timeline_data();
        let values = context! {
            tiles,
            plan => "",
            omitted => (omitted > 0).then(|| plural(omitted as u64, "event")),
        };
        player::render(document, "{% extends 'run.html' %}", &[], "", &data, values)
    }

    /// Returns the timeline, and the number of entries that it leaves out.
    fn timeline_data(&self) -> (TimelineData, usize) {
        let (outcome, lines) = (self.outcome, self.lines());
        let (entries, failure) = (&outcome.journal.entries, outcome.failure.as_ref());
        let centre = failure.map_or(Instant::ZERO, |failure| failure.at);
        let causes = causal_history::select(outcome, &[]);
        let mut ranked =
            Vec::from_iter((0..entries.len()).filter(|index| mark(entries[*index].kind).is_some()));
        // Priority: causes of the failure; then faults, restarts and role changes; then anything
        // but I/O. Ties go to the entry closest to the failure.
        ranked.sort_by_key(|index| {
            let JournalEntry { kind, at, .. } = entries[*index];
            (!causes.contains(index), !kind.is_landmark(), kind.is_io(), at.0.abs_diff(centre.0))
        });
        let shown = BTreeSet::from_iter(ranked.iter().copied().take(MAX_ENTRIES));
        let events = Events::with_causes(
            &outcome.journal.causes,
            shown.iter().map(|index| entries[*index].event),
            |node| node.machine.0.into(),
        );
        // The witness is the last shown entry of the event and process in which the check failed.
        // It gets the failure marker.
        let failed_in = failure.and_then(|failure| Some((failure.event, failure.process?)));
        let is_witness =
            |index: &usize| failed_in == Some((entries[*index].event, entries[*index].process));
        let witness = shown.iter().rposition(is_witness);
        let mut columns = ObservationColumns::default();
        for (position, index) in shown.iter().enumerate() {
            let JournalEntry { at, process, kind, event, .. } = entries[*index];
            let mark = mark(kind).filter(|_| witness != Some(position)).unwrap_or(Mark::WITNESS);
            columns.push(at, process as i32, mark, &lines[*index].text, events.index_of(event));
        }
        let end = micros(outcome.ended).max(columns.last);
        let (faults, bands) = self.fault_marks(end);
        let begin = causes.first().map_or(0, |index| micros(entries[*index].at));
        let margin = micros(centre).saturating_sub(begin) / 10 + 1_000;
        let data = TimelineData {
            // Leave room for the failure marker.
            end: end.max(failure.map_or(0, |_| micros(centre) + margin)),
            nodes: outcome.processes.clone(),
            incarnations: self.incarnations(),
            faults,
            bands,
            violations: Vec::from_iter(failure.map(|failure| ViolationJson {
                at: micros(failure.at),
                invariant: failure.check.to_string(),
            })),
            focus: failure.map(|_| [begin.saturating_sub(margin), micros(centre) + margin]),
            witness: witness.map_or(-1, |position| position as i64),
            history: columns,
            events,
        };
        (data, ranked.len() - shown.len())
    }

    /// Returns the faults, and the periods up to `end` in which each one affects a process.
    fn fault_marks(&self, end: u64) -> (Vec<FaultJson>, Vec<FaultBandJson>) {
        let (mut faults, mut bands) = (Vec::new(), Vec::new());
        for (index, fault) in self.outcome.case.plan().iter().enumerate() {
            let effect = &self.outcome.effects[index];
            faults.push(FaultJson {
                number: index + 1,
                at: effect.at.map_or(-1, |at| micros(at) as i64),
                what: fault.kind.to_string(),
                target: self.struck(index),
                effective: effect.took_effect,
                effect: fault.to_string(),
            });
            let Some(at) = effect.at else { continue };
            let (from, until) = (micros(at), micros(at + fault.duration).min(end));
            let band = |node| FaultBandJson { fault: index + 1, node, from, until };
            match fault.target == "all" {
                // Node -1 stands for all processes.
                true => bands.push(band(-1)),
                false => bands.extend(effect.processes.iter().map(|process| band(*process as i32))),
            }
        }
        (faults, bands)
    }

    /// Returns the periods in which each process was alive. `until` is -1 if it was still alive at
    /// the end.
    fn incarnations(&self) -> Vec<IncarnationJson> {
        let mut incarnations = Vec::new();
        for entry in &self.outcome.journal.entries {
            let dead = match entry.kind {
                EntryKind::Starts => {
                    incarnations.push(IncarnationJson {
                        node: entry.process as i32,
                        number: entry.number as u32,
                        from: micros(entry.at),
                        until: -1,
                    });
                    continue;
                }
                EntryKind::Exits => &[entry.process][..],
                EntryKind::Fault
                    if self.outcome.case.plan()[entry.number as usize].kind.kills() =>
                {
                    &self.outcome.effects[entry.number as usize].processes
                }
                _ => continue,
            };
            let ended = incarnations.iter_mut().filter(|incarnation| {
                incarnation.until < 0 && dead.contains(&(incarnation.node as usize))
            });
            ended.for_each(|incarnation| incarnation.until = micros(entry.at) as i64);
        }
        incarnations
    }
}
