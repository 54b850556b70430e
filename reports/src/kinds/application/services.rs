//! Messages about the database, the HTTP stubs and the files of an application.

use std::collections::BTreeSet;

use stormglass_applications::cause::calls::{CallBug, CallBugKind};
use stormglass_applications::outcome::{
    ApplicationEvent, ApplicationOutcome, DATABASE, POSTGRES_TLS,
};
use stormglass_applications::plan::CallFault;

/// Returns the words for a system in a sentence.
pub(super) fn system(name: &str) -> String {
    if name == DATABASE { "the database".into() } else { format!("`{name}`") }
}

/// Returns the words that a verdict adds if the application has not met its own database.
pub(super) fn embedded_note(run: &ApplicationOutcome) -> &'static str {
    if run.is_database_embedded { "; the database is the embedded H2" } else { "" }
}

/// Returns the systems that a run has called, and whose calls no fault has hit.
pub(super) fn unfailing(run: &ApplicationOutcome) -> impl Iterator<Item = &String> {
    let failed = BTreeSet::from_iter(run.failed_calls().map(|(_, system, _)| system));
    run.called.iter().filter(move |system| !failed.contains(system.as_str()))
}

/// Whether the last error of the database names a missing table, in a run without faults.
pub(super) fn lacks_table(run: &ApplicationOutcome) -> bool {
    let last = run.history.iter().rev().find_map(|entry| match &entry.event {
        ApplicationEvent::DatabaseError(code, _) => Some(code),
        _ => None,
    });
    last.is_some_and(|code| matches!(code.as_str(), "42P01" | "42S02" | "42S04"))
        && run.plan.faults.is_empty()
}

/// Returns the start of a remedy if the database has reported an error, which may have lost a row.
pub(super) fn errors_first(run: &ApplicationOutcome) -> String {
    let first = run.history.iter().find_map(|entry| match &entry.event {
        ApplicationEvent::DatabaseError(_, message) => Some(message),
        _ => None,
    });
    let Some(error) = first else { return String::new() };
    format!("the database reports `{error}`; if that is intended, ")
}

pub(super) fn failed_call(name: &str, fault: CallFault) -> String {
    let end = match fault {
        CallFault::LoseAnswer => "loses its answer",
        CallFault::Fail => "fails without an effect",
        CallFault::BreakHandle => "fails, and leaves its handle broken",
        CallFault::Hang => "hangs",
    };
    format!("a call to {} {end}", system(name))
}

/// Returns the cause and its remedy.
pub(super) fn describe_bug(bug: &CallBug) -> (String, &'static str) {
    let (system, is_database) = (system(&bug.system), bug.system == DATABASE);
    let idempotence = match is_database {
        true => {
            "make the write idempotent with a unique key and `ON CONFLICT`, or store the id of the \
             record in an inbox table, or its offset, in the same transaction"
        }
        false => "derive the idempotency key from the record, so that each attempt has the same",
    };
    let (cause, remedy) = match bug.kind {
        CallBugKind::CommitBeforeEffect => (
            format!("the offset of a record is committed before its write to {system}"),
            "commit the offset only after that write is confirmed",
        ),
        CallBugKind::ReplayNotIdempotent => (
            format!("a record was delivered again, and took effect in {system} again"),
            idempotence,
        ),
        CallBugKind::ReplayRejected => (
            "a record that is processed again violates a unique constraint in each attempt".into(),
            "take a duplicate key for success, as `ON CONFLICT DO NOTHING` does",
        ),
        CallBugKind::DualWrite => (
            format!(
                "a dual write: a record is written to {system} and to another system, and after a \
                 fault between the two, only one write was made"
            ),
            "write the message to an outbox table in the same transaction, and let a relay send \
             it; or repeat both writes for a record that is known already",
        ),
        CallBugKind::SwallowedError => (
            format!(
                "a call to {system} failed, and the application went on and committed the offset"
            ),
            "retry the call, or stop without a commit, or write the record to a dead-letter topic",
        ),
        CallBugKind::LostUpdate => (
            "an update was lost: a row was written from an old reading, or from state in memory"
                .into(),
            "update it in one statement, as in `SET n = n + 1`, or read it with `FOR UPDATE`",
        ),
        CallBugKind::TornLine => (
            format!("a line of {system} was written in part, and the next one continues it"),
            "write whole lines in one call, or write a temporary file and rename it",
        ),
        CallBugKind::AmbiguousRetry => (
            format!(
                "a write to {system} took effect, but its answer was lost, and it was made again"
            ),
            idempotence,
        ),
    };
    (if bug.is_inferred { format!("probably {cause}") } else { cause }, remedy)
}

/// Says that nothing serves an address, and what to do about it.
pub(super) fn unserved(address: &str, protocol: Option<&str>) -> (String, String) {
    let otherwise = format!("if the application works without it, add --unreachable {address}");
    let remedy = match protocol {
        Some(POSTGRES_TLS) => {
            "the database has no TLS: set `sslmode=prefer`, and remove `ssl=true`".into()
        }
        Some("HTTP") => format!("add --http {address} for a stub; {otherwise}"),
        Some("TLS") => {
            format!("a stub has no TLS: use an `http://` URL, and add --http; {otherwise}")
        }
        _ => format!(
            "only Kafka, HTTP/1.1, PostgreSQL and common JDBC drivers are served; {otherwise}"
        ),
    };
    let protocol = protocol.map_or("an unknown protocol".into(), |name| format!("probably {name}"));
    (format!("the application connects to {address} ({protocol}), which nothing serves"), remedy)
}
