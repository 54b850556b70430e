//! Selects the entries of a journal that explain a failure.
//!
//! The journal lists what each process did, and each entry carries the number of the event whose
//! handler made it. Landmarks are the entries that give orientation: faults, starts, exits and role
//! changes.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_sim::world::causality::CausalKind;

use crate::fault::FaultKind;
use crate::outcome::{CheckFailure, FailureEvidence, ProtocolOutcome};
use crate::trace::{EntryKind, JournalEntry};

/// Maximum number of events in the chain of causes.
const MAX_CAUSES: usize = 8;
/// Maximum number of starts, exits and role changes to show.
const MAX_LANDMARKS: usize = 10;
/// Number of notes and observations from before the failure.
const RECENT: usize = 6;
/// Maximum number of entries of one handler.
const MAX_PER_EVENT: usize = 8;

/// Returns the indices of the journal entries that explain a failure: faults, restarts and role
/// changes; the handlers that faults interrupted; the latest notes; and the chain of messages that
/// led to the failure, with their duplicates. The handlers of the events in `also` are shown in
/// full.
pub fn select(outcome: &ProtocolOutcome, also: &[u64]) -> BTreeSet<usize> {
    let Some(failure) = &outcome.failure else { return BTreeSet::new() };
    let entries = &outcome.journal.entries;
    let is_before = |entry: &JournalEntry| entry.at <= failure.at || entry.event == failure.event;
    let end = entries.iter().rposition(is_before).map_or(0, |last| last + 1);
    let past = &entries[..end];
    let whole = BTreeSet::from_iter(also.iter().copied());
    let mut selection = Selection { outcome, failure, past, chosen: BTreeSet::new(), whole };
    selection.add_landmarks();
    selection.add_fault_context();
    selection.add_restart_notes();

    // A copy is a second receipt of the same message.
    let mut received = BTreeSet::new();
    let is_copy = |entry: &&JournalEntry| is_message(entry) && !received.insert(entry.number);
    let copies = Vec::from_iter(past.iter().filter(is_copy));
    let mut chain = Vec::new();
    match failure.evidence {
        FailureEvidence::Stuck(_)
        | FailureEvidence::Unsettled(..)
        | FailureEvidence::EventLimit(_) => selection.add_last_activity(&received),
        _ => {
            selection.add_failed_handlers();
            chain = causal_chain(outcome, failure.event);
        }
    }
    // A duplicate can be the cause even if it is not in the chain, so show the last few.
    if !copies.iter().any(|entry| chain.contains(&entry.event)) {
        selection.whole.extend(copies.iter().rev().take(RECENT / 2).map(|entry| entry.event));
    }
    selection.add_handler_entries(&chain);
    selection.chosen
}

fn is_note(entry: &JournalEntry) -> bool {
    matches!(entry.kind, EntryKind::Note | EntryKind::Observes)
}

/// Whether the entry is the receipt of a message. Stream data has no message number.
fn is_message(entry: &JournalEntry) -> bool {
    entry.kind == EntryKind::Receives && entry.number > 0
}

struct Selection<'a> {
    outcome: &'a ProtocolOutcome,
    failure: &'a CheckFailure,
    /// The journal up to the failure.
    past: &'a [JournalEntry],
    /// Indices of the entries to show.
    chosen: BTreeSet<usize>,
    /// Events whose handlers are shown in full.
    whole: BTreeSet<u64>,
}

impl Selection<'_> {
    /// Selects the last `count` entries that satisfy `is_wanted`.
    fn add_last(&mut self, count: usize, is_wanted: &dyn Fn(&JournalEntry) -> bool) {
        let past = self.past;
        self.chosen
            .extend((0..past.len()).rev().filter(|index| is_wanted(&past[*index])).take(count));
    }

    /// Selects the whole handler that made the last entry that satisfies `is_wanted`.
    fn add_last_handler(&mut self, is_wanted: &dyn Fn(&JournalEntry) -> bool) {
        self.whole
            .extend(self.past.iter().rfind(|entry| is_wanted(entry)).map(|entry| entry.event));
    }

    fn add_landmarks(&mut self) {
        let Selection { outcome, failure, past, .. } = *self;
        let is_fault = |kind| matches!(kind, EntryKind::Fault | EntryKind::FaultEnds);
        self.add_last(usize::MAX, &|entry| {
            is_fault(entry.kind) && outcome.effects[entry.number as usize].took_effect
        });
        self.add_last(MAX_LANDMARKS, &|entry| {
            let is_first_start = entry.kind == EntryKind::Starts && entry.number == 1;
            entry.kind.is_landmark() && !is_fault(entry.kind) && !is_first_start
        });
        self.add_last(RECENT, &is_note);
        // A monitor often rejects the second of two equal observations.
        let mut observations = past.iter().filter(|entry| entry.kind == EntryKind::Observes);
        if let Some(rejected) = observations.rfind(|entry| entry.event == failure.event) {
            self.add_last(2, &|entry| entry.text == rejected.text);
        }
    }

    /// Adds what the targets of each fault were doing when it was injected.
    fn add_fault_context(&mut self) {
        let Selection { outcome, failure, .. } = *self;
        for (fault, effect) in outcome.case.plan().iter().zip(&outcome.effects) {
            let Some(at) = effect.at.filter(|at| *at <= failure.at) else { continue };
            self.whole.extend(effect.event);
            if fault.kind == FaultKind::StepClock {
                // The wrong time may be stored, and used much later.
                self.add_last_handler(&|entry| {
                    effect.processes.contains(&entry.process)
                        && entry.at >= at
                        && (fault.duration.is_zero() || entry.at < at + fault.duration)
                        && entry.kind == EntryKind::Sends
                });
            }
            if !fault.kind.kills() && fault.kind != FaultKind::Pause {
                continue;
            }
            for process in effect.processes.iter().take(3) {
                let precedes = |entry: &JournalEntry| entry.process == *process && entry.at <= at;
                self.add_last(1, &|entry| precedes(entry) && is_note(entry));
                if effect.loses_data {
                    self.add_last_handler(&|entry| {
                        precedes(entry) && entry.kind == EntryKind::Disk
                    });
                }
            }
        }
    }

    fn add_restart_notes(&mut self) {
        let chosen = self.chosen.iter().map(|index| &self.past[*index]);
        let starts = chosen.filter(|entry| entry.kind == EntryKind::Starts);
        let restarts = BTreeSet::from_iter(starts.map(|entry| entry.event));
        self.add_last(RECENT, &|entry| restarts.contains(&entry.event) && is_note(entry));
    }

    /// Adds the last actions and lost messages, because no single event causes a lack of progress.
    fn add_last_activity(&mut self, received: &BTreeSet<u64>) {
        use EntryKind::{Completes, Receives, Sends, Stream};
        let process = self.failure.process;
        let is_relevant = |entry: &JournalEntry| {
            process.is_none_or(|stuck| stuck == entry.process || entry.peer == Some(stuck))
        };
        self.add_last(1, &|entry| is_relevant(entry) && entry.kind == Completes);
        self.add_last(RECENT, &|entry| {
            is_relevant(entry) && matches!(entry.kind, Sends | Receives | Stream)
        });
        let last_landmark = self.past.iter().rfind(|entry| entry.kind.is_landmark());
        let faults_end = last_landmark.map(|entry| entry.at);
        self.add_last(2, &|entry| {
            entry.kind == Sends && Some(entry.at) <= faults_end && !received.contains(&entry.number)
        });
    }

    fn add_failed_handlers(&mut self) {
        if let FailureEvidence::NotLinearizable { operation, .. } = &self.failure.evidence {
            let invocation = (EntryKind::Invokes, operation.invoked, operation.process);
            self.add_last_handler(&|entry| (entry.kind, entry.at, entry.process) == invocation);
        }
        self.whole.insert(self.failure.event);
    }

    /// Adds the entries of the events in `whole` and `chain`, and all copies of their messages.
    fn add_handler_entries(&mut self, chain: &[u64]) {
        let mut per_event = BTreeMap::<u64, usize>::new();
        let mut messages = BTreeSet::new();
        for (index, entry) in self.past.iter().enumerate().rev() {
            let next_kind = self.outcome.journal.entries.get(index + 1).map(|next| next.kind);
            let is_shown = match entry.kind {
                EntryKind::SetsTimer => false,
                EntryKind::Timer if next_kind == Some(EntryKind::Invokes) => false,
                EntryKind::Sends | EntryKind::Disk => self.whole.contains(&entry.event),
                _ => self.whole.contains(&entry.event) || chain.contains(&entry.event),
            };
            if !is_shown {
                continue;
            }
            let count = per_event.entry(entry.event).or_default();
            *count += 1;
            if *count <= MAX_PER_EVENT || entry.kind == EntryKind::Receives {
                self.chosen.insert(index);
                if is_message(entry) {
                    messages.insert(entry.number);
                }
            }
        }
        self.add_last(usize::MAX, &|entry| is_message(entry) && messages.contains(&entry.number));
    }
}

/// Returns the event `last` and its causes, back to the invocation of an operation.
fn causal_chain(outcome: &ProtocolOutcome, last: u64) -> Vec<u64> {
    let (entries, causes) = (&outcome.journal.entries, &outcome.journal.causes);
    let is_timer =
        |event: u64| causes.get(event).is_some_and(|recorded| recorded.kind == CausalKind::Timer);
    let cause_of = |&event: &u64| {
        let cause = causes.get(event)?.cause?;
        // A timer that was set by another timer is periodic, and explains nothing.
        let is_periodic = is_timer(event) && is_timer(cause);
        let invokes =
            |entry: &JournalEntry| entry.event == event && entry.kind == EntryKind::Invokes;
        (!is_periodic && !entries.iter().any(invokes)).then_some(cause)
    };
    std::iter::successors(Some(last), cause_of).take(MAX_CAUSES).collect()
}

/// Returns the first event in which a process behaves differently because of a clock or disk fault,
/// whose effect no message would show. `without` is the traced run that lacks this fault.
pub fn first_reaction(
    outcome: &ProtocolOutcome,
    without: &ProtocolOutcome,
    fault: usize,
) -> Option<u64> {
    let kind = outcome.case.plan()[fault].kind;
    let processes = &outcome.effects[fault].processes;
    let [faulty, fault_free] = [outcome, without].map(|run| {
        let entries = run.journal.entries.iter();
        entries.filter(|entry| entry.event > 0 && processes.contains(&entry.process))
    });
    let differing = faulty.zip(fault_free).find(|(faulty, fault_free)| {
        (faulty.kind, &faulty.text) != (fault_free.kind, &fault_free.text)
    });
    differing
        .filter(|_| !kind.has_peers() && !kind.kills() && kind != FaultKind::Pause)
        .map(|(faulty, _)| faulty.event)
}
