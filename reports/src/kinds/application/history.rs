//! The event history of an application's run: in full, reduced to the events that explain a
//! failure, and as a snapshot.

use std::collections::BTreeSet;

use stormglass_applications::checker::CheckedRun;
use stormglass_applications::outcome::{ApplicationEvent, ApplicationOutcome, HistoryEntry};
use stormglass_applications::plan::Arrival;
use stormglass_kafka_wire::events::{BrokerEvent, Position, ProducerKind};
use stormglass_runner::fault::FaultKind;

use super::services;
use crate::page::{Table, Terminal};
use crate::text::words::{instant, plural, unless_empty};

/// Number of the target's requests that are shown before each fault.
const REQUESTS_BEFORE_FAULT: usize = 4;
/// Maximum number of other events of one kind in an explanation.
const MAX_OF_A_KIND: usize = 6;

/// Returns the name of the process that an entry is about, if any.
pub(super) fn process(entry: &HistoryEntry) -> String {
    match (entry.instance, entry.broker, &entry.event) {
        (Some(instance), ..) => format!("instance-{}", instance + 1),
        (_, Some(broker), _) => format!("broker-{}", broker + 1),
        (.., ApplicationEvent::Fault(_)) => "coordinator".into(),
        _ => String::new(),
    }
}

fn place(Position { topic, partition, .. }: &Position) -> String {
    format!("{topic}-{partition}")
}

fn request(event: &BrokerEvent) -> String {
    match event {
        BrokerEvent::Appended { first, records, producer, resent, .. } => {
            let how = match (producer, resent) {
                (ProducerKind::Transactional, _) => ", in a transaction".to_string(),
                (_, 1..) => format!(", {resent} of them again"),
                _ => String::new(),
            };
            format!(
                "writes {} to {} at offset {}{how}",
                plural(*records, "record"),
                place(first),
                first.offset
            )
        }
        BrokerEvent::Replaced { .. } => {
            "other brokers take over its partitions and coordinators".into()
        }
        BrokerEvent::Truncated { first, records } => {
            let lost = plural(*records, "record");
            format!("loses {lost} of {}, which only the leader had", place(first))
        }
        BrokerEvent::SequenceReused { first } => format!(
            "sends other records with the sequence number of offset {} of {}; they are dropped",
            first.offset,
            place(first)
        ),
        BrokerEvent::Rejected { topic } => format!("a write to `{topic}` is rejected"),
        BrokerEvent::TransactionExpired { .. } => "its transaction times out".into(),
        BrokerEvent::Fetched { first, end, .. } => {
            format!("fetches offsets {}..{end} of {}", first.offset, place(first))
        }
        BrokerEvent::BeganAtEnd { first } => {
            format!("has no offset for {}, and begins at its end, {}", place(first), first.offset)
        }
        BrokerEvent::UnknownTopic { topic } => format!("asks for `{topic}`, which does not exist"),
        BrokerEvent::Committed { next, in_transaction, .. } => {
            let how = if *in_transaction { ", in a transaction" } else { "" };
            format!("commits offset {} of {}{how}", next.offset, place(next))
        }
        BrokerEvent::TransactionEnded { is_committed: true } => "commits its transaction".into(),
        BrokerEvent::TransactionEnded { is_committed: false } => {
            "aborts the open transaction".into()
        }
        BrokerEvent::Joining { group, reason, .. } => {
            format!("asks to join `{group}`{}", unless_empty(": ", reason, ""))
        }
        BrokerEvent::Joined { group, generation, .. } => {
            format!("joins generation {generation} of `{group}`")
        }
        BrokerEvent::Synced { group } => format!("gets its assignment in `{group}`"),
        BrokerEvent::Left { group, reason, .. } => {
            format!("leaves `{group}`{}", unless_empty(": ", reason, ""))
        }
        BrokerEvent::Expired { group, .. } => format!("a member times out of `{group}`"),
        BrokerEvent::Refused { request, error } => format!("{request} fails with {error}"),
        BrokerEvent::Unsupported { what, .. } => format!("not simulated: {what}"),
    }
}

fn describe(entry: &HistoryEntry, run: &ApplicationOutcome) -> String {
    match &entry.event {
        ApplicationEvent::Started => "starts".into(),
        ApplicationEvent::Assigned { executors } => {
            format!("starts with {}", plural(*executors as u64, "executor"))
        }
        ApplicationEvent::Exited { status: Some(status) } => format!("exits with status {status}"),
        ApplicationEvent::Exited { status: None } => "ends by a signal".into(),
        ApplicationEvent::InputBegan if run.plan.arrival == Arrival::Burst => {
            "all input arrives".into()
        }
        ApplicationEvent::InputBegan => "the input begins".into(),
        ApplicationEvent::Fault(index) => format!("FAULT {}", run.plan.faults[*index]),
        ApplicationEvent::FaultEnded(index) => match run.plan.faults[*index].kind {
            FaultKind::Command | FaultKind::Crash => "is back".into(),
            kind => format!("the {kind} ends"),
        },
        ApplicationEvent::Unresponsive => "has left its group for good, and is killed".into(),
        ApplicationEvent::Error(line) => format!("prints: {line}"),
        ApplicationEvent::Broker(event) => request(event),
        ApplicationEvent::Effect(system) => format!("writes to {}", services::system(system)),
        ApplicationEvent::CallFailed(system, fault) => services::failed_call(system, *fault),
        ApplicationEvent::DatabaseError(code, text) => format!("gets error {code}: {text}"),
        ApplicationEvent::LockWait => "waits for a lock in the database".into(),
    }
}

pub(super) fn table(run: &ApplicationOutcome, indexes: impl IntoIterator<Item = usize>) -> Table {
    let mut table = Table::default().numbers(&["time"]).texts(&["process", "event"]);
    for entry in indexes.into_iter().filter_map(|index| run.history.get(index)) {
        table.row([instant(entry.at), process(entry), describe(entry, run)]);
    }
    table
}

pub(super) fn timeline(run: &ApplicationOutcome) -> String {
    table(run, 0..run.history.len()).render(0, Terminal::of_stdout())
}

/// Lists the starts and exits of instances and the faults, without the times, which any change
/// would shift.
pub(super) fn snapshot(run: &ApplicationOutcome) -> String {
    let is_listed = |entry: &&HistoryEntry| {
        matches!(
            entry.event,
            ApplicationEvent::Fault(_)
                | ApplicationEvent::Started
                | ApplicationEvent::Assigned { .. }
                | ApplicationEvent::Exited { .. }
        )
    };
    let line = |entry: &HistoryEntry| format!("{} {}\n", process(entry), describe(entry, run));
    run.history.iter().filter(is_listed).map(line).collect()
}

/// Returns the events that help to explain a failure, or all events if `is_whole`.
///
/// It selects each fault with the requests before it, the first few events of each notable kind
/// (such as joins, errors and repeated fetches) after the input has begun, the request that
/// wrote the first surplus row, and the steps of that row's record.
pub(super) fn explanation(checked: &CheckedRun, is_whole: bool) -> Table {
    let run = &checked.outcome;
    if is_whole {
        return table(run, 0..run.history.len());
    }
    let began = run.history.iter().position(|entry| entry.event == ApplicationEvent::InputBegan);
    let mut shown = BTreeSet::from_iter(began);
    // `kinds` has the kind of each selected event, and `fetched` the end of the last fetch of each
    // partition.
    let (mut kinds, mut fetched) = (Vec::new(), Vec::<(&Position, u64)>::new());
    for (index, entry) in run.history.iter().enumerate().skip(began.unwrap_or(0)) {
        let kind = match &entry.event {
            ApplicationEvent::Fault(_) => {
                let before = (0..index).rev().filter(|other| {
                    entry.instance.is_none() || run.history[*other].instance == entry.instance
                });
                shown.extend(before.take(REQUESTS_BEFORE_FAULT).chain([index]));
                continue;
            }
            ApplicationEvent::Broker(BrokerEvent::Fetched { first, end, .. }) => {
                let is_repeated = fetched
                    .iter()
                    .any(|(other, end)| place(other) == place(first) && *end > first.offset);
                fetched.retain(|(other, _)| place(other) != place(first));
                fetched.push((first, *end));
                is_repeated.then_some("fetch")
            }
            ApplicationEvent::Broker(BrokerEvent::Appended { resent, .. }) => {
                (*resent > 0).then_some("retry")
            }
            ApplicationEvent::Broker(BrokerEvent::Left { .. } | BrokerEvent::Expired { .. }) => {
                Some("leave")
            }
            ApplicationEvent::Broker(BrokerEvent::BeganAtEnd { .. }) => Some("reset"),
            ApplicationEvent::Broker(BrokerEvent::Joined { .. }) => Some("join"),
            ApplicationEvent::Broker(BrokerEvent::Refused { .. }) => Some("refusal"),
            ApplicationEvent::Broker(
                BrokerEvent::Truncated { .. }
                | BrokerEvent::SequenceReused { .. }
                | BrokerEvent::Rejected { .. }
                | BrokerEvent::TransactionExpired { .. },
            ) => Some("loss"),
            ApplicationEvent::Broker(BrokerEvent::Replaced { .. }) => Some("lifecycle"),
            ApplicationEvent::Broker(_) | ApplicationEvent::Effect(_) => None,
            ApplicationEvent::Error(_) | ApplicationEvent::DatabaseError(..) => Some("error"),
            ApplicationEvent::CallFailed(..) | ApplicationEvent::LockWait => Some("call"),
            _ => Some("lifecycle"),
        };
        if let Some(kind) =
            kind.filter(|kind| kinds.iter().filter(|other| *other == kind).count() < MAX_OF_A_KIND)
        {
            kinds.push(kind);
            shown.insert(index);
        }
    }
    if let Some(sink) = checked.finding().and_then(|finding| finding.sink.as_ref()) {
        shown.extend(sink.difference.surplus().filter_map(|row| row.written).min());
        if let Some((_, record)) = &sink.record {
            let times = record.fetches.iter().chain(&record.effects).chain(&record.committed);
            for at in times {
                let same_time = (0..).zip(&run.history).filter(|(_, entry)| entry.at == *at);
                shown.extend(same_time.map(|(index, _)| index).take(REQUESTS_BEFORE_FAULT));
            }
        }
    }
    table(run, shown)
}
