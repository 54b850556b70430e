//! A change data capture (CDC) pipeline without I/O: an application, its database, and a Debezium
//! connector that publishes the changes.
//!
//! Each partition of the input is a table, and its records are the application's statements (see
//! [`ChangeRecord`]). A transaction is executed when all of its statements have arrived. Some are
//! rolled back first, as a whole or to a savepoint, and then repeated. Some commit in two phases.
//! Tables have `REPLICA IDENTITY FULL`.
//!
//! The connector stores its events and its offsets in one step, as Kafka Connect does with
//! exactly-once support (KIP-618), and only after all events of a snapshot or a row change. It
//! therefore loses and repeats nothing, unless a [`CaptureFault`] is injected.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use smol_str::{SmolStr, format_smolstr};
use stormglass_api::component::Record;
use stormglass_api::ids::Partition;
use stormglass_api::log::PartitionLog;
use stormglass_api::planted::PlantedBug;
use stormglass_api::value::Value;
use stormglass_cluster::message::console::CaptureFault;
use stormglass_sim::sorted::ColdSort;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Share;

use super::event::{CaptureEvent, DebeziumEvent, DebeziumOffset, EventValue};
use super::{Debezium, DebeziumConfig};
use crate::postgres::bugs;
use crate::postgres::model::publication::ChangeKind;
use crate::postgres::model::record::ChangeRecord;
use crate::postgres::model::rows::DatabaseTransaction;
use crate::postgres::model::table::{ColumnSchema, ReplicaIdentity, TableId, TableSchema};
use crate::postgres::model::transactions::{Database, DatabaseError};

/// One in this number of transactions is rolled back before it is repeated.
const ROLLBACK_EVERY: u64 = 8;
/// One in this number of transactions fails after a savepoint, and is repeated from there.
const SAVEPOINT_EVERY: u64 = 7;
/// One in this number of transactions is prepared before it ends.
const TWO_PHASE_EVERY: u64 = 3;
const SAVEPOINT: &str = "attempt";
const PREPARED_NAME: &str = "application";

/// A table with the statements for it.
#[derive(Clone, Debug)]
pub(super) struct TableWorkload<'a> {
    pub(super) partition: Partition,
    /// Names of the columns, if the readers declare them.
    pub(super) columns: Option<Vec<String>>,
    pub(super) statements: &'a PartitionLog,
}

#[derive(Debug)]
struct Transaction {
    arrival: Instant,
    table: Partition,
    changes: Vec<ChangeRecord>,
}

#[derive(Clone, Debug)]
enum Connection {
    /// The connector starts with the first transaction at or after this time.
    Down(Instant),
    Running(Debezium),
    /// The events until this time are confirmed to the slot, but lost with their offsets.
    Unsaved(Debezium, Instant),
}

/// The database and its connector after some of the application's transactions.
#[derive(Clone, Debug)]
pub(super) struct ChangeCapture {
    /// All transactions, in the order of their arrival.
    transactions: Arc<[Transaction]>,
    executed: usize,
    database: Database,
    connection: Connection,
    saved: Option<DebeziumOffset>,
    fault: Option<CaptureFault>,
    /// Whether the fault has taken effect.
    has_struck: bool,
}

fn share_of(count: usize, Share(ppm): Share) -> usize {
    (count as u64 * u64::from(ppm) / 1_000_000) as usize
}

/// Adds the transactions of a table to `loaded`, and returns the table's definition.
fn load(table: &TableWorkload<'_>, loaded: &mut Vec<Transaction>) -> Result<TableSchema, String> {
    let (first, mut names) = (loaded.len(), table.columns.clone());
    for Record { arrival, ref text, .. } in table.statements.records() {
        let change = ChangeRecord::parse(text).ok_or_else(|| {
            format!(
                "`{text}` is not a statement; write statements like `7,insert,,17,open,250`, \
                `7,update,17,18,paid,250` or `8,delete,18`"
            )
        })?;
        let width = change.row.len();
        let numbered = || (1..=width).map(|number| format!("column{number}")).collect();
        if width > 0
            && let names = names.get_or_insert_with(numbered)
            && names.len() != width
        {
            let names = names.join(", ");
            return Err(format!("`{text}` has {width} values; write one for each of {names}"));
        }
        match loaded[first..].last_mut() {
            Some(open) if open.changes[0].transaction == change.transaction => {
                open.arrival = arrival;
                open.changes.push(change);
            }
            _ => {
                loaded.push(Transaction { arrival, table: table.partition, changes: vec![change] })
            }
        }
    }
    let names = names.unwrap_or_else(|| vec!["column1".into()]);
    Ok(TableSchema {
        namespace: SmolStr::new_static("public"),
        name: format_smolstr!("{}", table.partition.0),
        columns: names.iter().map(|name| ColumnSchema::new(name)).collect(),
        unique_keys: vec![vec![0]],
        primary_key: Some(0),
        identity: ReplicaIdentity::Full,
        ..TableSchema::default()
    })
}

impl ChangeCapture {
    /// Creates empty tables. The connector first starts after the fraction `snapshot_at` of the
    /// transactions.
    pub(super) fn new(
        tables: &[TableWorkload<'_>],
        snapshot_at: Share,
    ) -> Result<ChangeCapture, String> {
        let (mut transactions, mut database) = (Vec::new(), Database::default());
        for table in tables {
            let definition = load(table, &mut transactions)?;
            let created = database.change_schema(None, |schema| {
                schema.tables.insert(TableId(table.partition.0.into()), definition);
            });
            assert_eq!(created, Ok(()));
        }
        transactions.cold_sort_by_key(|transaction| transaction.arrival);
        let first = transactions.get(share_of(transactions.len(), snapshot_at));
        let connection = Connection::Down(first.map_or(Instant::FAR, |first| first.arrival));
        let transactions = transactions.into();
        Ok(ChangeCapture {
            transactions,
            executed: 0,
            database,
            connection,
            saved: None,
            fault: None,
            has_struck: false,
        })
    }

    pub(super) const fn executed(&self) -> usize {
        self.executed
    }

    /// Number of transactions whose statements have arrived by `now`, and the time of the next one.
    pub(super) fn arrived(&self, now: Instant) -> (usize, Option<Instant>) {
        let count = self.transactions.partition_point(|transaction| transaction.arrival <= now);
        (count, self.transactions.get(count).map(|next| next.arrival))
    }

    /// Arms a fault, which takes effect at the first suitable events. Returns false and changes
    /// nothing if the fault would lose no change, or if another one was armed before.
    pub(super) fn arm(&mut self, fault: CaptureFault) -> bool {
        let is_armed = self.fault.is_none() && self.would_lose_changes(fault);
        if is_armed {
            self.fault = Some(fault);
        }
        is_armed
    }

    /// Whether a fault has taken effect and the connector is running again.
    pub(super) const fn has_lost_changes(&self) -> bool {
        self.has_struck && matches!(self.connection, Connection::Running(_))
    }

    /// Runs a copy with the fault and one without until the fault is over, and compares the rows
    /// that their events produce.
    fn would_lose_changes(&self, fault: CaptureFault) -> bool {
        let mut copies = [self.clone(), ChangeCapture { fault: Some(fault), ..self.clone() }];
        // For each key, its row in the fault-free copy (0) and in the faulty one (1).
        let mut rows = BTreeMap::new();
        while copies[1].executed < self.transactions.len() && !copies[1].has_lost_changes() {
            for (index, copy) in copies.iter_mut().enumerate() {
                let Ok((_, events)) = copy.step(&mut |_| false) else { return false };
                for event in events {
                    if let CaptureEvent::Published(table, event) = event
                        && let EventValue::Change { before, after, .. } = event.value
                    {
                        // A row that only the second snapshot has is unchanged.
                        let old = if copy.fault.is_none() { before } else { after.clone() };
                        rows.entry((table, event.key)).or_insert([old.clone(), old])[index] = after;
                    }
                }
            }
        }
        rows.values().any(|[expected, faulty]| expected != faulty)
    }

    /// Executes the next transaction, and runs the connector. Returns the time of the transaction
    /// and what has happened. `bug` returns whether a planted bug is enabled.
    ///
    /// # Errors
    /// If the database refuses a statement.
    pub(super) fn step(
        &mut self,
        bug: &mut dyn FnMut(PlantedBug) -> bool,
    ) -> Result<(Instant, Vec<CaptureEvent>), String> {
        let transactions = Arc::clone(&self.transactions);
        let Transaction { arrival, table, changes } = &transactions[self.executed];
        let mut events = Vec::new();
        self.run_connector(*arrival, &mut events);
        let number = changes[0].transaction;
        if number.is_multiple_of(ROLLBACK_EVERY) {
            let undone = self.database.begin();
            self.execute(undone, *table, changes)?;
            if let Connection::Running(connector) = &self.connection
                && bug(bugs::UNDONE_CHANGES_READ)
            {
                let mut copy = self.database.clone();
                assert_eq!(copy.commit(undone), Ok(()));
                events.extend(connector.clone().poll(&copy).into_iter().map(published));
            }
            self.roll_back(undone, number).map_err(refused)?;
        }
        let transaction = self.database.begin();
        if number.is_multiple_of(SAVEPOINT_EVERY) {
            self.execute_with_retry(transaction, *table, changes)?;
        } else {
            self.execute(transaction, *table, changes)?;
        }
        self.commit(transaction, number).map_err(refused)?;
        events.extend(changes.iter().map(|change| CaptureEvent::Committed(*table, change.clone())));
        self.executed += 1;
        if self.executed.is_power_of_two() {
            self.database.assert_consistent(0);
        }
        // Whatever is left happens after the last transaction.
        let is_last = self.executed == transactions.len();
        self.run_connector(if is_last { Instant::FAR } else { *arrival }, &mut events);
        if matches!(self.connection, Connection::Running(_)) {
            events.push(CaptureEvent::CaughtUp);
        }
        let is_old_key = |event: &CaptureEvent| match event {
            CaptureEvent::Published(_, event) => event.new_key().is_some(),
            _ => false,
        };
        if events.iter().any(is_old_key) && bug(bugs::OLD_KEY_MISSING) {
            events.retain(|event| !is_old_key(event));
        }
        Ok((*arrival, events))
    }

    fn commit(&mut self, id: DatabaseTransaction, number: u64) -> Result<(), DatabaseError> {
        if !number.is_multiple_of(TWO_PHASE_EVERY) {
            return self.database.commit(id);
        }
        self.database.prepare(id, PREPARED_NAME)?;
        self.database.commit_prepared(PREPARED_NAME)
    }

    fn roll_back(&mut self, id: DatabaseTransaction, number: u64) -> Result<(), DatabaseError> {
        if !number.is_multiple_of(TWO_PHASE_EVERY) {
            self.database.roll_back(id);
            return Ok(());
        }
        self.database.prepare(id, PREPARED_NAME)?;
        self.database.rollback_prepared(PREPARED_NAME)
    }

    /// Executes the statements, and inserts the last row again, which must fail. Then repeats them
    /// from a savepoint after their first half.
    fn execute_with_retry(
        &mut self,
        transaction: DatabaseTransaction,
        table: Partition,
        changes: &[ChangeRecord],
    ) -> Result<(), String> {
        let (first_half, repeated) = changes.split_at(changes.len() / 2);
        self.execute(transaction, table, first_half)?;
        self.database.savepoint(transaction, SAVEPOINT).map_err(refused)?;
        self.execute(transaction, table, repeated)?;
        if let Some(ChangeRecord { row, .. }) = repeated.last()
            && row.first().is_some_and(|key| *key != Value::Null)
        {
            let id = TableId(table.0.into());
            let inserted =
                self.database.execute(transaction, |statement| statement.insert(id, row.clone()));
            assert_eq!(inserted, Err(DatabaseError::Duplicate), "a primary key is unique");
            let released = self.database.release(transaction, SAVEPOINT);
            assert_eq!(released, Err(DatabaseError::Failed), "only a rollback follows an error");
        }
        self.database.roll_back_to(transaction, SAVEPOINT).map_err(refused)?;
        self.execute(transaction, table, repeated)?;
        self.database.release(transaction, SAVEPOINT).map_err(refused)
    }

    fn execute(
        &mut self,
        transaction: DatabaseTransaction,
        table: Partition,
        changes: &[ChangeRecord],
    ) -> Result<(), String> {
        let id = TableId(table.0.into());
        for change @ ChangeRecord { kind, old_key, row, .. } in changes {
            let has_row = self.database.execute(transaction, |statement| {
                if *kind == ChangeKind::Insert {
                    return statement.insert(id, row.clone()).map(|_| true);
                }
                let key = Vec::from_iter(old_key.as_ref().or(row.first()).cloned());
                let Some(row_id) = statement.find(id, 0, &key)? else { return Ok(false) };
                if *kind == ChangeKind::Delete {
                    return statement.delete(id, row_id).map(|()| true);
                }
                let set: Vec<_> = row.iter().cloned().enumerate().collect();
                statement.update(id, row_id, &set).map(|_| true)
            });
            match has_row {
                Ok(true) => {}
                Ok(false) => return Err(format!("`{change}` finds no row; insert it first")),
                Err(why) => return Err(format!("`{change}` is refused: {why}")),
            }
        }
        Ok(())
    }

    /// Recovers the database from its log. Restarts the connector from its saved offsets, unless a
    /// fault is in progress.
    pub(super) fn restart(&mut self) {
        self.database.restart();
        self.database.assert_consistent(0);
        if matches!(self.connection, Connection::Running(_)) {
            self.connection = Connection::Down(Instant::ZERO);
        }
    }

    /// Runs the connector until it has read the whole log or is down.
    fn run_connector(&mut self, now: Instant, out: &mut Vec<CaptureEvent>) {
        loop {
            let connection = core::mem::replace(&mut self.connection, Connection::Down(now));
            self.connection = match connection {
                Connection::Down(until) if now < until => Connection::Down(until),
                Connection::Down(_) => {
                    let offset = self.saved.map(|saved| saved.transaction);
                    let slot = self.database.slot.as_ref().map(|slot| slot.confirmed);
                    out.push(CaptureEvent::Started { offset, slot });
                    let started =
                        Debezium::start(DebeziumConfig::default(), &mut self.database, self.saved);
                    self.publish(started.expect("the database keeps its whole log"), now, out)
                }
                Connection::Running(connector) => self.publish(connector, now, out),
                Connection::Unsaved(mut connector, until) => {
                    let events = connector.poll(&self.database);
                    self.confirm(&events);
                    if now < until {
                        Connection::Unsaved(connector, until)
                    } else {
                        Connection::Down(now)
                    }
                }
            };
            // If the outage is already over, restart the connector now.
            if let Connection::Down(until) | Connection::Unsaved(_, until) = self.connection
                && until <= now
            {
                continue;
            }
            return;
        }
    }

    /// Publishes the connector's new events and saves its offsets, as far as the fault allows.
    fn publish(
        &mut self,
        mut connector: Debezium,
        now: Instant,
        out: &mut Vec<CaptureEvent>,
    ) -> Connection {
        let mut events = connector.poll(&self.database);
        let after = |span: Span| if now == Instant::FAR { now } else { now + span };
        let connection = match self.fault.filter(|_| !self.has_struck && !events.is_empty()) {
            Some(CaptureFault::RepeatSnapshot { down }) => {
                (self.has_struck, self.saved) = (true, None);
                out.extend(events.into_iter().map(published));
                return Connection::Down(after(down));
            }
            // Stop after the delete event of a key change, so that its create event is lost.
            Some(CaptureFault::CutKeyChange) => {
                match events.iter().position(|event| event.new_key().is_some()) {
                    Some(delete) => {
                        events.truncate(delete + 1);
                        Connection::Down(now)
                    }
                    None => Connection::Running(connector),
                }
            }
            Some(CaptureFault::RestoreOffsets { age }) => {
                Connection::Unsaved(connector, after(age))
            }
            None => Connection::Running(connector),
        };
        self.has_struck |= !matches!(connection, Connection::Running(_));
        self.saved = events.last().map(|last| last.offset).or(self.saved);
        self.confirm(&events);
        out.extend(events.into_iter().map(published));
        connection
    }

    /// Confirms the last event's offset to the replication slot.
    fn confirm(&mut self, events: &[DebeziumEvent]) {
        if let (Some(slot), Some(last)) = (&mut self.database.slot, events.last()) {
            slot.confirm(last.offset.transaction);
        }
    }
}

fn refused(error: DatabaseError) -> String {
    format!("the database refuses a step of a transaction: {error}")
}

fn published(event: DebeziumEvent) -> CaptureEvent {
    let table = event.topic.strip_prefix("public.").and_then(|name| name.parse().ok());
    let partition = Partition(table.expect("a table has the number of its partition"));
    CaptureEvent::Published(partition, event)
}
