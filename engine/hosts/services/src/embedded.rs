//! The simulator's side of the embedded database, which runs inside the application's JVM.
//!
//! A connection announces each call, and waits for a permit: `p` to proceed, `s` to shift the
//! generated ids first, or `f` to fail. It then makes the call, reports the rows that were
//! committed, and waits for the answer. So calls fail as those to a real server do.

use std::collections::{BTreeMap, VecDeque};

use serde::Deserialize;
use serde_json::Value;

use crate::service::{CallKind, DATABASE, Decision, Service, ServiceEvent, StoredRow, TableChange};
use crate::tables::{Tables, changes, sink_name};

/// The address at which the JVM reaches this service.
pub const ADDRESS: &str = "stormglass-database:1";

/// A line of JSON from the class `stormglass.jdbc.SimulatedConnection`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Message {
    Query,
    Commit,
    LockWait,
    /// An SQLSTATE and its message.
    Error(String, String),
    Done(Vec<RowChange>),
    /// The rows with which the set-up has filled the tables.
    Filled(Vec<RowChange>),
}

/// A table, the key and the other columns of a row, and the change in its number of copies.
#[derive(Debug, Deserialize)]
struct RowChange(String, Value, Value, i64);

#[derive(Debug, Default)]
pub struct EmbeddedDatabase {
    /// The bytes of each connection that are not parsed yet.
    input: BTreeMap<u64, Vec<u8>>,
    events: VecDeque<(u64, ServiceEvent)>,
    has_input_begun: bool,
    shifts_ids: bool,
    /// Number of calls that have committed rows.
    effects: u64,
    /// The rows that the input has added, and the earlier rows that it has removed.
    added: Tables,
    removed: Tables,
    /// The changes that are not taken yet, if anybody takes them.
    table_changes: Option<Vec<TableChange>>,
    has_first_rows: bool,
}

impl EmbeddedDatabase {
    /// Creates a database. Only one that `keeps_changes` has any for `take_table_changes`.
    pub fn new(keeps_changes: bool) -> EmbeddedDatabase {
        EmbeddedDatabase { table_changes: keeps_changes.then(Vec::new), ..Default::default() }
    }

    fn keep(&mut self, rows: &[RowChange], is_initial: bool) {
        let Some(changes) = &mut self.table_changes else { return };
        for RowChange(table, key, value, copies) in rows {
            let row = StoredRow { key: key.clone(), value: value.clone(), effect: 0 };
            changes.push(TableChange { sink: sink_name(table), row, copies: *copies, is_initial });
        }
    }

    fn handle(&mut self, connection: u64, message: Message) {
        let call = |kind| ServiceEvent::Call { system: DATABASE.into(), kind };
        let event = match message {
            Message::Query => call(CallKind::Query),
            Message::Commit => call(CallKind::Commit),
            Message::LockWait => ServiceEvent::LockWait,
            Message::Error(code, message) => ServiceEvent::Error { code, message },
            Message::Filled(rows) => {
                // Several connections can have been asked.
                if !std::mem::replace(&mut self.has_first_rows, true) {
                    self.keep(&rows, true);
                }
                return;
            }
            Message::Done(rows) => {
                self.keep(&rows, !self.has_input_begun);
                if !rows.is_empty() && self.has_input_begun {
                    self.effects += 1;
                    rows.into_iter().for_each(|change| self.apply(change));
                    let effect = ServiceEvent::Effect { system: DATABASE.into(), id: self.effects };
                    self.events.push_back((connection, effect));
                }
                ServiceEvent::Answer(b".".to_vec())
            }
        };
        self.events.push_back((connection, event));
    }

    fn apply(&mut self, RowChange(table, key, value, copies): RowChange) {
        let added = self.added.entry(sink_name(&table)).or_default();
        let row = StoredRow { key, value, effect: self.effects };
        for _ in 0..copies.abs() {
            let is_same = |other: &StoredRow| other.key == row.key && other.value == row.value;
            if copies > 0 {
                added.push(row.clone());
            } else if let Some(index) = added.iter().rposition(is_same) {
                added.remove(index);
            } else {
                self.removed.entry(sink_name(&table)).or_default().push(row.clone());
            }
        }
    }
}

impl Service for EmbeddedDatabase {
    fn open(&mut self, _: u64, _: &str) {}

    fn receive(&mut self, connection: u64, bytes: &[u8]) {
        self.input.entry(connection).or_default().extend(bytes);
    }

    /// The JVM ends the transaction of a client that has gone.
    fn close(&mut self, _: u64) {}

    fn poll(&mut self, _: i64) -> Result<Option<(u64, ServiceEvent)>, String> {
        for (connection, mut bytes) in std::mem::take(&mut self.input) {
            while let Some(end) = bytes.iter().position(|byte| *byte == b'\n') {
                let message = serde_json::from_slice(&bytes[..end]);
                let unreadable = |error| format!("the embedded database cannot be read: {error}");
                self.handle(connection, message.map_err(unreadable)?);
                bytes.drain(..=end);
            }
            self.input.extend((!bytes.is_empty()).then_some((connection, bytes)));
        }
        Ok(self.events.pop_front())
    }

    fn decide(&mut self, connection: u64, decision: Decision) {
        let permit = match decision {
            Decision::Fail => b'f',
            Decision::Proceed if self.shifts_ids => b's',
            Decision::Proceed => b'p',
        };
        let needs_first_rows = self.table_changes.is_some() && !self.has_first_rows;
        let letter = if needs_first_rows { permit.to_ascii_uppercase() } else { permit };
        self.events.push_back((connection, ServiceEvent::Permit(vec![letter])));
    }

    fn begin_input(&mut self, shifts_ids: bool) -> Result<(), String> {
        (self.has_input_begun, self.shifts_ids) = (true, shifts_ids);
        Ok(())
    }

    fn sinks(&mut self) -> Result<Option<Tables>, String> {
        Ok(Some(changes(&self.removed, &self.added)))
    }

    fn take_table_changes(&mut self) -> Result<Vec<TableChange>, String> {
        Ok(self.table_changes.as_mut().map(std::mem::take).unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn commit(database: &mut EmbeddedDatabase, rows: Value) {
        database.receive(1, format!("{}\n", json!({ "done": rows })).as_bytes());
        while database.poll(0).unwrap().is_some() {}
    }

    #[test]
    fn a_sink_has_the_net_changes_since_the_input_began() {
        let mut database = EmbeddedDatabase::default();
        let row = |key: u8, value: u8, copies: i8| json!(["public.t", key, value, copies]);
        commit(&mut database, json!([row(1, 0, 1), row(2, 0, 1), row(3, 0, 1)]));
        database.begin_input(false).unwrap();
        commit(&mut database, json!([row(1, 5, 1), row(1, 0, -1), row(2, 0, -1), row(3, 0, -1)]));
        commit(&mut database, json!([row(1, 6, 1), row(1, 5, -1), row(3, 0, 1)]));
        let rows = database.sinks().unwrap().unwrap().remove("db/t").unwrap();
        let rows = Vec::from_iter(rows.into_iter().map(|row| json!([row.key, row.value])));
        assert_eq!(rows, [json!([1, 6]), json!([2, { "deleted": 0 }])]);
    }
}
