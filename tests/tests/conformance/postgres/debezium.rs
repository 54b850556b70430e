//! Replays traces of Debezium: statements, starts and crashes of the connector, and its events.
//!
//! Topic, key, kind, rows, headers and order are compared. For a value that Debezium encodes, such
//! as a decimal or a time, only its presence is compared.

use std::collections::{BTreeMap, VecDeque};

use serde_json::{Map, Value, json};
use stormglass_connectors::postgres::debezium::event::DebeziumEvent;
use stormglass_connectors::postgres::debezium::{Debezium, DebeziumConfig, DebeziumSnapshot};
use stormglass_connectors::postgres::model::publication::ChangeKind;
use stormglass_sim::time::Instant;
use stormglass_sim::units::Text;

use super::expression::SqlType;
use super::session::Server;
use super::{Failure, unknown};
use crate::Outcome;

pub(crate) fn handles_case(_: &str, system: &str) -> bool {
    system.starts_with("Debezium")
}

pub(crate) fn run(case: &Value) -> Outcome {
    if case["system"].to_string().contains("MariaDB") {
        return Outcome::NotRun("MariaDB");
    }
    if case["steps"].to_string().contains(" deferrable") {
        return Outcome::NotRun("deferrable keys");
    }
    if case["steps"].to_string().contains("'NaN'") {
        return Outcome::NotRun("encodings of numbers");
    }
    let mut server = Server::default();
    let events = match replay(case, &mut server) {
        Ok(events) => events,
        Err(Failure::Unknown(what) | Failure::Refused(what)) => {
            return Outcome::NotRun(what.leak());
        }
    };
    let normalize =
        |events: &[Value]| events.iter().map(|event| normalize(event, &server)).collect();
    let recorded: Vec<Value> = normalize(case["events"].as_array().expect("a case has events"));
    let steps = case["steps"].as_array().expect("a case has steps");
    let difference = crate::first_difference(steps, &recorded, &normalize(&events));
    difference.map_or(Outcome::Equal, Outcome::Differs)
}

fn configure(config: &mut DebeziumConfig, settings: &Value) -> Result<(), Failure> {
    for (name, value) in settings.as_object().into_iter().flatten() {
        let value = value.as_str().unwrap_or_default();
        let list = value.split(',').map(str::trim);
        match name.as_str() {
            "snapshot.mode" if let Ok(mode) = DebeziumSnapshot::parse(&value.replace('_', "-")) => {
                config.snapshot = mode;
            }
            "table.include.list" => config.included = list.map(Into::into).collect(),
            "table.exclude.list" => config.excluded = list.map(Into::into).collect(),
            "tombstones.on.delete" => config.has_tombstones = value == "true",
            "provide.transaction.metadata" => config.has_transactions = value == "true",
            "skipped.operations" => {
                use ChangeKind::{Delete, Insert, Truncate, Update};
                let all = [("c", Insert), ("u", Update), ("d", Delete), ("t", Truncate)];
                let listed = all.iter().filter(|(op, _)| list.clone().any(|given| given == *op));
                config.skipped = listed.map(|(_, kind)| *kind).collect();
            }
            // The recordings show that the replication slot's position wins either way.
            "offset.mismatch.strategy" if value == "trust_offset" => {}
            // Sizes of buffers do not change the events.
            "max.queue.size" | "max.batch.size" | "snapshot.fetch.size" => {}
            _ => return unknown(format!("the setting {name}")),
        }
    }
    Ok(())
}

/// Performs the steps of a case, and returns the events in the form of the recording.
fn replay(case: &Value, server: &mut Server) -> Result<Vec<Value>, Failure> {
    let (mut connector, mut has_failed) = (None::<Debezium>, false);
    let (mut taken, mut saved, mut copies) = (None, None, BTreeMap::new());
    let (mut queue, mut events) = (VecDeque::<DebeziumEvent>::new(), Vec::new());
    for (number, step) in case["steps"].as_array().into_iter().flatten().enumerate() {
        let action = step["do"].as_str().unwrap_or_default();
        if let Some(sql) = step["sql"].as_str() {
            let refusals = server.refusals.len();
            let connection = step["on"].as_str().unwrap_or_default();
            server.execute(connection, &with_input(sql, step["stdin"].as_str()))?;
            if server.refusals.len() > refusals {
                events.push(json!({ "step": number, "sql_error": "" }));
            }
        } else if action == "start" {
            let mut config = DebeziumConfig::default();
            configure(&mut config, &case["settings"])?;
            configure(&mut config, &step["settings"])?;
            if let Some(name) = step["offsets"].as_str() {
                saved = copies.get(name).copied().flatten();
            }
            connector = Debezium::start(config, &mut server.database, saved).ok();
            (taken, has_failed) = (saved, connector.is_none());
        } else if action == "read" {
            let count = step["count"].as_u64().map_or(usize::MAX, |count| count as usize);
            for event in queue.drain(..count.min(queue.len())) {
                taken = Some(event.offset);
                events.push(to_json(number, &event));
            }
            if std::mem::take(&mut has_failed) {
                events.push(json!({ "step": number, "error": "" }));
            }
        }
        if matches!(action, "save" | "stop") {
            saved = taken;
            copies.extend(step["as"].as_str().map(|name| (name, saved)));
            if let (Some(slot), Some(offset)) = (&mut server.database.slot, saved) {
                slot.confirm(offset.transaction);
            }
        }
        if matches!(action, "crash" | "stop") {
            (connector, queue) = Default::default();
        }
        queue.extend(connector.iter_mut().flat_map(|running| running.poll(&server.database)));
    }
    Ok(events)
}

/// Turns `COPY table FROM STDIN` into an insert.
fn with_input(sql: &str, input: Option<&str>) -> String {
    let Some(input) = input else { return sql.into() };
    let rows = input.lines().map(|line| format!("('{}')", line.replace('\t', "','")));
    let values = format!("values {}", rows.collect::<Vec<_>>().join(","));
    sql.replacen("copy", "insert into", 1).replacen("from stdin", &values, 1)
}

fn to_json(step: usize, event: &DebeziumEvent) -> Value {
    let record = event.to_record(Instant::ZERO);
    let parse = |bytes: &[u8]| serde_json::from_slice::<Value>(bytes).expect("an event is JSON");
    let headers = record.headers().iter().map(|(name, value)| (name.clone(), parse(value)));
    let headers = Some(headers.collect::<Map<_, _>>()).filter(|all| !all.is_empty());
    let (topic, key, value) = (&*event.topic, record.key().map(parse), record.value().map(parse));
    json!({ "step": step, "topic": topic, "key": key, "value": value, "headers": headers })
}

/// Returns the parts of an event that are compared.
fn normalize(event: &Value, server: &Server) -> Value {
    let mut tables = server.database.schema().tables.iter();
    let table =
        tables.find(|(_, table)| event["topic"] == format!("{}.{}", table.namespace, table.name));
    let details = table.map(|(id, _)| &server.details[id]);
    let field = |(name, value): (&String, &Value)| {
        let ty = details.and_then(|table| Some(table.types[table.column(name).ok()?]));
        let value = match (ty, value.as_str()) {
            (Some(SqlType::Numeric(_) | SqlType::Float | SqlType::Other), _) => {
                json!(!value.is_null())
            }
            // The recording abbreviates a long run of one letter.
            (_, Some(text)) if text.len() > 1_000 => {
                json!(format!("<{} {}>", text.len(), &text[..1]))
            }
            _ => value.clone(),
        };
        (name.clone(), value)
    };
    let row = |row: &Value| row.as_object().map(|row| row.iter().map(field).collect::<Map<_, _>>());
    let value = &event["value"];
    json!({
        "after": event["step"],
        "error": (["error", "sql_error"].iter().find(|kind| !event[**kind].is_null())),
        "topic": event["topic"],
        "key": row(&event["key"]).filter(|_| event["topic"] != "transaction"),
        "kind": [value["op"], value["status"], value["event_count"]],
        "rows": [row(&value["before"]), row(&value["after"])],
        "headers": event["headers"],
    })
}
