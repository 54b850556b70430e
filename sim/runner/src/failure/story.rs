//! Selects the entries of a journal that explain a failure.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_sim::world::causality::CausalKind;

use crate::fault::FaultKind;
use crate::outcome::{FailureEvidence, ProtocolOutcome};
use crate::trace::{EntryKind, JournalEntry};

/// Maximum number of events in the chain of causes.
const MAX_CAUSES: usize = 8;
/// Maximum number of landmarks, besides faults.
const MAX_LANDMARKS: usize = 10;
/// Number of notes and observations from before the failure.
const RECENT: usize = 6;
/// Maximum number of entries of one handler.
const MAX_PER_EVENT: usize = 8;

/// Returns the indices of these entries before the failure: faults, restarts and changes of roles;
/// the handlers that faults have interrupted; the latest notes; and the chain of messages that led
/// to the failure, with their copies. The handlers of the events `also` are shown in full.
pub fn select(outcome: &ProtocolOutcome, also: &[u64]) -> BTreeSet<usize> {
    let Some(failure) = &outcome.failure else { return BTreeSet::new() };
    let (entries, causes) = (&outcome.journal.entries, &outcome.journal.causes);
    let end = entries
        .iter()
        .rposition(|entry| entry.at <= failure.at || entry.event == failure.event)
        .map_or(0, |at| at + 1);
    let last = |count: usize, test: &dyn Fn(&JournalEntry) -> bool| {
        Vec::from_iter((0..end).rev().filter(|at| test(&entries[*at])).take(count))
    };
    let is_fault =
        |entry: &JournalEntry| matches!(entry.kind, EntryKind::Fault | EntryKind::FaultEnds);
    let is_first_start =
        |entry: &JournalEntry| entry.kind == EntryKind::Starts && entry.number == 1;
    let is_note =
        |entry: &JournalEntry| matches!(entry.kind, EntryKind::Note | EntryKind::Observes);
    let mut chosen = BTreeSet::from_iter(last(usize::MAX, &|entry| {
        is_fault(entry) && outcome.effects[entry.number as usize].took_effect
    }));
    chosen.extend(last(MAX_LANDMARKS, &|entry| {
        entry.kind.is_landmark() && !is_fault(entry) && !is_first_start(entry)
    }));
    chosen.extend(last(RECENT, &is_note));

    // Handlers that are shown in full.
    let mut whole = BTreeSet::from_iter(also.iter().copied());
    let mut received = BTreeSet::new();
    let copies = Vec::from_iter(entries[..end].iter().filter(|entry| {
        entry.kind == EntryKind::Receives && entry.number > 0 && !received.insert(entry.number)
    }));
    // A monitor often rejects the second of two equal observations.
    for own in last(1, &|entry| entry.kind == EntryKind::Observes && entry.event == failure.event) {
        chosen.extend(last(2, &|entry| entry.text == entries[own].text));
    }
    for (fault, effect) in outcome.case.plan().iter().zip(&outcome.effects) {
        let Some(at) = effect.at.filter(|at| *at <= failure.at) else { continue };
        whole.extend(effect.event);
        if matches!(fault.kind, FaultKind::ClockAhead | FaultKind::ClockBehind) {
            // The wrong time may be stored, and used much later.
            let is_during = |entry: &JournalEntry| {
                effect.processes.contains(&entry.process)
                    && (at..at + fault.duration).contains(&entry.at)
            };
            whole.extend(
                last(1, &|entry| is_during(entry) && entry.kind == EntryKind::Sends)
                    .iter()
                    .map(|at| entries[*at].event),
            );
        }
        for process in effect
            .processes
            .iter()
            .take(3)
            .filter(|_| fault.kind.kills() || fault.kind == FaultKind::Pause)
        {
            let is_before = |entry: &JournalEntry| entry.process == *process && entry.at <= at;
            chosen.extend(last(1, &|entry| is_before(entry) && is_note(entry)));
            let unsynced = last(usize::from(effect.loses_data), &|entry| {
                is_before(entry) && entry.kind == EntryKind::Disk
            });
            whole.extend(unsynced.iter().map(|at| entries[*at].event));
        }
    }
    let restarts = BTreeSet::from_iter(
        chosen
            .iter()
            .map(|at| &entries[*at])
            .filter(|entry| entry.kind == EntryKind::Starts)
            .map(|entry| entry.event),
    );
    chosen.extend(last(RECENT, &|entry| restarts.contains(&entry.event) && is_note(entry)));

    // Without progress there is no guilty event: show what the process, or any, did last.
    let is_own = |entry: &JournalEntry| {
        failure.process.is_none_or(|own| own == entry.process || entry.peer == Some(own))
    };
    let mut chain = Vec::new();
    match &failure.evidence {
        FailureEvidence::Stuck(_)
        | FailureEvidence::Unsettled(..)
        | FailureEvidence::EventLimit(_) => {
            chosen.extend(last(1, &|entry| is_own(entry) && entry.kind == EntryKind::Completes));
            chosen.extend(last(RECENT, &|entry| {
                is_own(entry)
                    && matches!(
                        entry.kind,
                        EntryKind::Sends | EntryKind::Receives | EntryKind::Stream
                    )
            }));
            let faults_end =
                last(1, &|entry| entry.kind.is_landmark()).first().map(|at| entries[*at].at);
            chosen.extend(last(2, &|entry| {
                entry.kind == EntryKind::Sends
                    && Some(entry.at) <= faults_end
                    && !received.contains(&entry.number)
            }));
        }
        evidence => {
            if let FailureEvidence::NotLinearizable { operation, .. } = evidence {
                let invoked = last(1, &|entry| {
                    (entry.kind, entry.at, entry.process)
                        == (EntryKind::Invokes, operation.invoked, operation.process)
                });
                whole.extend(invoked.iter().map(|at| entries[*at].event));
            }
            whole.insert(failure.event);
            // A timer that a timer has set is periodic, and explains nothing.
            let is_timer =
                |event: u64| causes.get(event).is_some_and(|cause| cause.kind == CausalKind::Timer);
            let cause = |event: &u64| {
                causes.get(*event)?.cause.filter(|cause| !is_timer(*event) || !is_timer(*cause))
            };
            let begins = |event: &u64| {
                entries
                    .iter()
                    .any(|entry| entry.event == *event && entry.kind == EntryKind::Invokes)
            };
            chain.extend(
                std::iter::successors(Some(failure.event), |event| {
                    cause(event).filter(|_| !begins(event))
                })
                .take(MAX_CAUSES),
            );
        }
    }
    if !copies.iter().any(|entry| chain.contains(&entry.event)) {
        whole.extend(copies.iter().rev().take(RECENT / 2).map(|entry| entry.event));
    }
    let mut shown = BTreeMap::<u64, usize>::new();
    let mut messages = BTreeSet::new();
    for (index, entry) in entries[..end].iter().enumerate().rev() {
        let is_shown = match entry.kind {
            EntryKind::SetsTimer => false,
            EntryKind::Timer
                if entries.get(index + 1).is_some_and(|next| next.kind == EntryKind::Invokes) =>
            {
                false
            }
            EntryKind::Sends | EntryKind::Disk => whole.contains(&entry.event),
            _ => whole.contains(&entry.event) || chain.contains(&entry.event),
        };
        if is_shown
            && (*shown.entry(entry.event).and_modify(|n| *n += 1).or_insert(1) <= MAX_PER_EVENT
                || entry.kind == EntryKind::Receives)
        {
            chosen.insert(index);
            messages.extend(
                (entry.kind == EntryKind::Receives && entry.number > 0).then_some(entry.number),
            );
        }
    }
    chosen.extend(last(usize::MAX, &|entry| {
        entry.kind == EntryKind::Receives && messages.contains(&entry.number)
    }));
    chosen
}

/// Returns the first event in which a process acts on a fault of its clock or its disk, which no
/// message shows. `without` is the traced run that lacks this fault.
pub fn first_reaction(
    outcome: &ProtocolOutcome,
    without: &ProtocolOutcome,
    fault: usize,
) -> Option<u64> {
    let kind = outcome.case.plan()[fault].kind;
    let processes = &outcome.effects[fault].processes;
    let [own, other] = [outcome, without].map(|run| {
        run.journal
            .entries
            .iter()
            .filter(|entry| entry.event > 0 && processes.contains(&entry.process))
    });
    let differing =
        own.zip(other).find(|(own, other)| (own.kind, &own.text) != (other.kind, &other.text));
    differing
        .filter(|_| !kind.has_peers() && !kind.kills() && kind != FaultKind::Pause)
        .map(|pair| pair.0.event)
}
