//! Exports a protocol run as JSON Lines or as a Perfetto trace.
//!
//! A protocol is a user's distributed system under test. The journal of its run lists messages,
//! faults and other events.

use std::collections::BTreeMap;

use serde_json::json;
use stormglass_runner::trace::{EntryKind, JournalEntry};
use stormglass_sim::time::Instant;

use super::Format;
use super::perfetto::{Arrows, Slice, Tracks};
use crate::protocol::report::ProtocolReport;
use crate::text::lines::EventLine;

impl ProtocolReport<'_> {
    /// Encodes a traced run in an export format.
    pub fn export(&self, format: Format) -> Vec<u8> {
        let lines = self.outcome.journal.entries.iter().zip(self.lines());
        match format {
            Format::Jsonl => {
                String::from_iter(lines.map(|(entry, line)| self.json_line(entry, &line))).into()
            }
            Format::Perfetto => self.perfetto(),
        }
    }

    fn json_line(&self, entry: &JournalEntry, line: &EventLine) -> String {
        let object = json!({
            "at_ns": line.at_ns,
            "process": self.process(entry.process),
            "event": entry.event,
            "cause": self.outcome.journal.causes.get(entry.event).and_then(|link| link.cause),
            "kind": entry.kind.name(),
            "peer": entry.peer.map(|peer| self.process(peer)),
            "text": if entry.text.is_empty() { &line.text } else { &entry.text },
        });
        format!("{object}\n")
    }

    /// Encodes a Perfetto trace. Each process has a track, each fault is a slice, and each message
    /// that arrives is an arrow.
    fn perfetto(&self) -> Vec<u8> {
        let outcome = self.outcome;
        let mut tracks = Tracks::new(Instant::ZERO..outcome.ended);
        let entries = || (1..).zip(&outcome.journal.entries);
        let is_arrival =
            |entry: &JournalEntry| entry.kind == EntryKind::Receives && entry.number > 0;
        // IDs of the arrows, by message number. A duplicated message has several.
        let mut arrivals = BTreeMap::<u64, Vec<u64>>::new();
        for (id, entry) in entries().filter(|(_, entry)| is_arrival(entry)) {
            arrivals.entry(entry.number).or_default().push(id);
        }
        for ((id, entry), line) in entries().zip(self.lines()) {
            // The `number` of a fault entry is the fault's index in the plan.
            if entry.kind == EntryKind::Fault {
                let times =
                    entry.at..entry.at + outcome.case.plan()[entry.number as usize].duration;
                tracks.add_clipped("faults", &line.place, times, line.text);
            } else if entry.kind != EntryKind::FaultEnds {
                let outgoing =
                    arrivals.get(&entry.number).filter(|_| entry.kind == EntryKind::Sends);
                let arrows = Arrows {
                    outgoing: outgoing.cloned().unwrap_or_default(),
                    incoming: Vec::from_iter(is_arrival(entry).then_some(id)),
                };
                tracks.add(&line.place, "events", Slice::instant(entry.at, line.text, arrows));
            }
        }
        tracks.into_bytes()
    }
}
