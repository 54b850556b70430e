//! Replays traces of PostgreSQL: statements on several connections, and the changes that a logical
//! replication subscriber reads.
//!
//! The engine provides the tables and the change stream. This module provides the SQL front end:
//! [`syntax`] parses expressions, [`definitions`] handles tables and publications, [`rows`]
//! modifies rows, and [`session`] manages connections. Messages that describe tables and types are
//! not compared. [`debezium`] replays the traces of that connector with the same front end.

use serde_json::Value;
use stormglass_api::value;
use stormglass_connectors::postgres::model::changes::{ChangeEvent, ChangeReader, OldRow};
use stormglass_connectors::postgres::model::publication::ChangeKind;
use stormglass_connectors::postgres::model::transactions::DatabaseError;

use crate::Outcome;

pub(crate) mod debezium;
mod definitions;
mod expression;
mod rows;
mod session;
mod syntax;

use session::Server;
use syntax::Token;

/// Whether a case was recorded from PostgreSQL.
pub(crate) fn handles_case(folder: &str, system: &str) -> bool {
    folder == "cdc" || system.starts_with("PostgreSQL")
}

/// Reason why a statement failed.
#[derive(Debug)]
enum Failure {
    /// This front end does not support the statement.
    Unknown(String),
    /// PostgreSQL rejects the statement as well.
    Refused(String),
}

impl From<DatabaseError> for Failure {
    fn from(error: DatabaseError) -> Self {
        Failure::Refused(error.to_string())
    }
}

fn unknown<T>(what: impl Into<String>) -> Result<T, Failure> {
    Err(Failure::Unknown(what.into()))
}

fn refused<T>(why: impl Into<String>) -> Result<T, Failure> {
    Err(Failure::Refused(why.into()))
}

pub(crate) fn run(case: &Value) -> Outcome {
    let is_streamed = case["seen"].to_string().contains("\"STREAM ");
    match replay(case, Server::default()) {
        Ok(Some(_)) if is_streamed => {
            Outcome::DiffersByDesign("a transaction is read when it ends, however large it is")
        }
        Ok(None) => Outcome::Equal,
        Ok(Some(difference)) => Outcome::Differs(difference),
        Err(Failure::Unknown(what)) => Outcome::Differs(format!("  unknown: {what}")),
        Err(Failure::Refused(why)) => Outcome::Differs(format!("  refused: {why}")),
    }
}

/// Replays a case and returns the first difference, if any.
fn replay(case: &Value, mut server: Server) -> Result<Option<String>, Failure> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_string();
    for statement in case["setup"].as_array().into_iter().flatten() {
        server.execute("setup", &text(statement))?;
    }
    server.execute("setup", &text(&case["publication"]))?;
    let options = Options::read(&text(&case["options"]))?;
    let position = server.database.log().entries.len();
    let mut reader = ChangeReader::new(&options.publications, options.is_two_phase, position);
    let mut seen = case["seen"].as_array().into_iter().flatten();
    for step in case["steps"].as_array().into_iter().flatten() {
        if step["do"] != "read" {
            server.execute(&text(&step["connection"]), &text(&step["sql"]))?;
            continue;
        }
        let events = reader.read(server.database.log());
        let lines = seen.next().and_then(|seen| seen["pgoutput"].as_array());
        let lines = lines.into_iter().flatten().map(text);
        let lines: Vec<String> = lines.filter(|line| !is_description(line)).collect();
        if let Some(difference) = compare(&lines, &events) {
            return Ok(Some(format!("{difference}\n    refused  {:?}", server.refusals)));
        }
    }
    Ok(None)
}

/// Options of the replication subscriber.
struct Options {
    publications: Vec<smol_str::SmolStr>,
    is_two_phase: bool,
}

impl Options {
    fn read(text: &str) -> Result<Options, Failure> {
        let tokens = syntax::tokenize(text)?;
        let texts = tokens.into_iter().filter_map(|token| match token {
            Token::Text(text) => Some(text),
            _ => None,
        });
        let texts: Vec<String> = texts.collect();
        let option = |name: &str| {
            let found = texts.as_chunks::<2>().0.iter().find(|pair| pair[0] == name);
            found.map_or("", |pair| pair[1].as_str())
        };
        let names = option("publication_names").split(',');
        Ok(Options {
            publications: names.map(|name| name.trim().trim_matches('"').into()).collect(),
            // Protocol versions before 3 have no two-phase commit messages.
            is_two_phase: option("proto_version").parse().unwrap_or(1) >= 3,
        })
    }
}

/// Whether a message describes a table, a type or a replication origin.
fn is_description(line: &str) -> bool {
    ["RELATION ", "TYPE ", "ORIGIN "].iter().any(|kind| line.starts_with(kind))
}

/// Returns the first difference between the recorded messages and our events.
fn compare(recorded: &[String], events: &[ChangeEvent]) -> Option<String> {
    let mut ours = events.iter();
    for line in recorded {
        // The suffix `x272` stands for 272 equal messages.
        let repeated = line.rsplit_once(" x").and_then(|(line, n)| Some((line, n.parse().ok()?)));
        let (line, count): (&str, u32) = repeated.unwrap_or((line, 1));
        for _ in 0..count {
            let event = ours.next();
            if !event.is_some_and(|event| matches_event(line, event)) {
                let event = event.map_or("nothing more".into(), |event| format!("{event:?}"));
                return Some(format!("    recorded {line}\n    got      {event}"));
            }
        }
    }
    ours.next().map(|event| format!("    recorded nothing more\n    got      {event:?}"))
}

/// Whether a recorded line matches an event.
fn matches_event(line: &str, event: &ChangeEvent) -> bool {
    let row = match event {
        ChangeEvent::Begin => return line == "BEGIN",
        ChangeEvent::Commit => return line == "COMMIT",
        ChangeEvent::BeginPrepare(name) => return line == format!("BEGIN PREPARE {name}"),
        ChangeEvent::Prepare(name) => return line == format!("PREPARE {name}"),
        ChangeEvent::CommitPrepared(name) => return line == format!("COMMIT PREPARED {name}"),
        ChangeEvent::RollbackPrepared(name) => return line == format!("ROLLBACK PREPARED {name}"),
        ChangeEvent::Truncate { tables, cascade, restart_identity: restart } => {
            let flags = u8::from(*cascade) + 2 * u8::from(*restart);
            return line == format!("TRUNCATE {} flags {flags}", tables.join(","));
        }
        ChangeEvent::Row(row) => row,
    };
    let kind = match row.kind {
        ChangeKind::Insert => "INSERT",
        ChangeKind::Update => "UPDATE",
        ChangeKind::Delete => "DELETE",
        ChangeKind::Truncate => "TRUNCATE",
    };
    let start = format!("{kind} {}", row.table);
    if line == start || line == kind {
        return true;
    }
    let mut rest = line.strip_prefix(&start);
    if let Some(OldRow::Key(values) | OldRow::Whole(values)) = &row.old {
        let word = if matches!(row.old, Some(OldRow::Key(_))) { " key " } else { " old " };
        let values: Vec<_> = values.iter().cloned().map(Some).collect();
        rest = rest.and_then(|rest| strip_row(rest.strip_prefix(word)?, &values));
    }
    if row.kind != ChangeKind::Delete {
        let word = if row.kind == ChangeKind::Update { " new " } else { " " };
        rest = rest.and_then(|rest| strip_row(rest.strip_prefix(word)?, &row.new));
    }
    rest == Some("")
}

/// Strips a row with these values from the start of `line`, or returns `None` if it does not match.
/// The recording abbreviates large values.
fn strip_row<'a>(line: &'a str, values: &[Option<value::Value>]) -> Option<&'a str> {
    let mut rest = line.strip_prefix('(')?;
    for (at, value) in values.iter().enumerate() {
        if at > 0 {
            rest = rest.strip_prefix(',')?;
        }
        let text = value.as_ref().map_or("unchanged".into(), expression::text);
        let start: String = text.chars().take(3).collect();
        let short = format!("{start}..({})", text.chars().count());
        rest = rest.strip_prefix(&short).or_else(|| rest.strip_prefix(&text))?;
    }
    rest.strip_prefix(')')
}

/// The recordings and the cluster use the same model.
#[test]
fn a_bug_in_the_model_fails_a_recorded_case_and_a_campaign() {
    use stormglass_api::planted::BugSwitches;
    use stormglass_connectors::postgres::bugs::COMMIT_PREPARED_DISCARDS;
    use stormglass_tests::runs::{scenario, setup};

    let differs_only_with_the_bug = |case: &Value| {
        let mut server = Server::default();
        server.database.bugs = BugSwitches::new([COMMIT_PREPARED_DISCARDS]);
        matches!(run(case), Outcome::Equal) && matches!(replay(case, server), Ok(Some(_)))
    };
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/golden/postgres/changes.json");
    assert!(crate::cases(file.as_ref()).iter().any(differs_only_with_the_bug));

    let scenario = scenario("database", &["input.rate=40/s", "input.generator.limit=600"]);
    let fails = |seed| {
        let mut setup = setup(&scenario, seed);
        setup.bugs.push(COMMIT_PREPARED_DISCARDS);
        !setup.run().violations().is_empty()
    };
    let seed = (0..20).find(|seed| fails(*seed)).expect("the campaign finds the bug");
    stormglass_tests::runs::assert_passes(&setup(&scenario, seed).run());
}
