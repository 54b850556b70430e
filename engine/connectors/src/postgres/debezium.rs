//! Debezium's connector for PostgreSQL, as a state machine without I/O: a snapshot of the tables,
//! then their changes in the order of commits. The rules were recorded from Debezium 3.7.1.
//!
//! The *host*, which runs the connector as Kafka Connect does, saves the offset of the last event
//! that it has stored, and confirms it to the replication slot. A restart continues after that
//! event, also within a transaction. As in Debezium, changes are lost in three cases:
//!
//! * An unfinished snapshot is repeated, and the stream starts at the second one. A row that was
//!   deleted in between gets no delete.
//! * All events of one row change have the same offset. If it is saved before the last of them, the
//!   others never come: the tombstone of a delete, or the create of a key change.
//! * With offsets that the slot has passed, the stream starts at the slot, without an error.
//!
//! Incremental snapshots and the encodings of decimals and times are left out.
//!
//! In a run, the connector is part of a [`service`], and [`capture`] is its host.

use alloc::vec;
use alloc::vec::Vec;

use smol_str::{SmolStr, format_smolstr};
use stormglass_api::value::Value;
use stormglass_sim::sorted::ColdSort;
use stormglass_sim::units::Names;

use super::model::changes::{ChangeEvent, ChangeReader, OldRow, RowChange};
use super::model::publication::{ChangeKind, Publication};
use super::model::slot::ReplicationSlot;
use super::model::table::{TableId, TableSchema};
use super::model::transactions::Database;

pub mod capture;
mod checker;
pub mod event;
pub mod service;

use event::{DebeziumEvent, DebeziumOffset, EventRow, EventValue, NEW_KEY, OLD_KEY};

const PUBLICATION: SmolStr = SmolStr::new_static("dbz_publication");
/// Placeholder for a large value that an update has not changed.
const UNAVAILABLE: &str = "__debezium_unavailable_value";

/// Occasions on which the connector takes a snapshot (`snapshot.mode`).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a snapshot mode", plural = "snapshot modes")]
pub enum DebeziumSnapshot {
    /// Until the offset of a complete snapshot is saved.
    Initial,
    /// Like `Initial`, but no changes follow.
    InitialOnly,
    /// Like `Initial`, and if the log no longer has the saved offset.
    WhenNeeded,
    /// At each start.
    Always,
    /// Never.
    NoData,
}

/// Settings of the connector. The default is Debezium's.
#[derive(Clone, PartialEq, Debug)]
pub struct DebeziumConfig {
    /// When to take a snapshot (`snapshot.mode`).
    pub snapshot: DebeziumSnapshot,
    /// Captured tables as `namespace.table` (`table.include.list`); all if empty.
    pub included: Vec<SmolStr>,
    /// Tables that are not captured (`table.exclude.list`).
    pub excluded: Vec<SmolStr>,
    /// Changes without events (`skipped.operations`).
    pub skipped: Vec<ChangeKind>,
    /// Whether a tombstone follows each delete (`tombstones.on.delete`).
    pub has_tombstones: bool,
    /// Whether begin and end of a transaction are events (`provide.transaction.metadata`).
    pub has_transactions: bool,
}

impl Default for DebeziumConfig {
    fn default() -> Self {
        DebeziumConfig {
            snapshot: DebeziumSnapshot::Initial,
            included: Vec::new(),
            excluded: Vec::new(),
            skipped: vec![ChangeKind::Truncate],
            has_tombstones: true,
            has_transactions: false,
        }
    }
}

impl DebeziumConfig {
    /// Returns a table's topic, or `None` if the table is not captured.
    fn topic(&self, table: &TableSchema) -> Option<SmolStr> {
        let topic = format_smolstr!("{}.{}", table.namespace, table.name);
        let is_included = self.included.is_empty() || self.included.contains(&topic);
        (is_included && !self.excluded.contains(&topic)).then_some(topic)
    }
}

/// Error of a start: the slot is gone, or the log no longer has the saved offset.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OffsetUnavailable;

/// A running Debezium connector.
#[derive(Clone, Debug)]
pub struct Debezium {
    config: DebeziumConfig,
    reader: ChangeReader,
    /// Number of messages of the next log entry that were read before the start.
    messages_read: usize,
    /// Rows of the snapshot that were not polled yet.
    snapshot: Vec<DebeziumEvent>,
}

impl Debezium {
    /// Starts the connector. Creates its publication and its slot if they are missing, and takes a
    /// snapshot if one is due.
    ///
    /// # Errors
    /// If the connector needs changes that the database no longer has.
    pub fn start(
        config: DebeziumConfig,
        database: &mut Database,
        saved: Option<DebeziumOffset>,
    ) -> Result<Debezium, OffsetUnavailable> {
        let saved = saved.filter(|offset| !offset.is_in_snapshot);
        let is_available = saved.is_none_or(|offset| {
            database.slot.as_ref().is_some_and(|slot| slot.restart <= offset.transaction)
        });
        let takes_snapshot = match config.snapshot {
            DebeziumSnapshot::Always => true,
            DebeziumSnapshot::WhenNeeded => saved.is_none() || !is_available,
            _ if !is_available => return Err(OffsetUnavailable),
            mode => saved.is_none() && mode != DebeziumSnapshot::NoData,
        };
        if !database.schema().publications.contains_key(&PUBLICATION) {
            let publication =
                Publication { all_except: Some(Vec::new()), ..Publication::default() };
            let created = database.change_schema(None, |schema| {
                schema.publications.insert(PUBLICATION, publication);
            });
            assert_eq!(created, Ok(()), "only a transaction can refuse a change of the schema");
        }
        let end = database.log().entries.len();
        let confirmed = database.slot.get_or_insert(ReplicationSlot::new(end)).confirmed;
        // Stream from the snapshot, or from the saved offset unless the slot has already passed it.
        let (position, messages_read) = match saved {
            _ if takes_snapshot => (end, 0),
            Some(offset) if offset.transaction >= confirmed => {
                (offset.transaction, offset.messages)
            }
            _ => (confirmed, 0),
        };
        let snapshot = if takes_snapshot { snapshot(&config, database) } else { Vec::new() };
        let is_two_phase = false;
        let reader = ChangeReader::new(&[PUBLICATION], is_two_phase, position);
        Ok(Debezium { config, reader, messages_read, snapshot })
    }

    /// Returns the events since the last call.
    pub fn poll(&mut self, database: &Database) -> Vec<DebeziumEvent> {
        let mut events = core::mem::take(&mut self.snapshot);
        while self.config.snapshot != DebeziumSnapshot::InitialOnly
            && let transaction = self.reader.position()
            && let Some(messages) = self.reader.read_transaction(database.log())
        {
            let (already_read, mut changes) = (core::mem::take(&mut self.messages_read), 0);
            for (index, message) in messages.into_iter().enumerate() {
                let offset = DebeziumOffset { is_in_snapshot: false, transaction, messages: index };
                let new = self.translate(message, database, offset, changes);
                let values = new.iter().map(|event| &event.value);
                changes +=
                    values.filter(|value| matches!(value, EventValue::Change { .. })).count();
                events.extend(new.into_iter().filter(|_| index >= already_read));
            }
        }
        events
    }

    /// Returns the events of the message at `offset`. Its transaction has `changes` before it.
    fn translate(
        &self,
        message: ChangeEvent,
        database: &Database,
        offset: DebeziumOffset,
        changes: usize,
    ) -> Vec<DebeziumEvent> {
        let next = DebeziumOffset { messages: offset.messages + 1, ..offset };
        let event =
            |topic, value, offset| DebeziumEvent { topic, key: None, value, header: None, offset };
        let tables = &database.log().entries[offset.transaction].schema.tables;
        match message {
            ChangeEvent::Begin if self.config.has_transactions => {
                vec![event("transaction".into(), EventValue::Begin, next)]
            }
            ChangeEvent::Commit if self.config.has_transactions => {
                let next =
                    DebeziumOffset { transaction: offset.transaction + 1, messages: 0, ..offset };
                vec![event("transaction".into(), EventValue::End(changes), next)]
            }
            ChangeEvent::Row(change) if !self.config.skipped.contains(&change.kind) => {
                let table = tables.get(&change.table_id);
                table
                    .and_then(|table| self.row_events(change, table, database, next))
                    .unwrap_or_default()
            }
            ChangeEvent::Truncate { tables: names, .. }
                if !self.config.skipped.contains(&ChangeKind::Truncate) =>
            {
                let table = |name: &SmolStr| tables.values().find(|table| table.name == *name);
                let topics = names.iter().filter_map(|name| self.config.topic(table(name)?));
                let value = EventValue::Change { op: 't', before: None, after: None };
                let mut events: Vec<_> =
                    topics.map(|topic| event(topic, value.clone(), offset)).collect();
                // A restart between the tables repeats all of them.
                if let Some(last) = events.last_mut() {
                    last.offset = next;
                }
                events
            }
            _ => Vec::new(),
        }
    }

    /// Returns the events of a row change, if its table is captured.
    fn row_events(
        &self,
        RowChange { table_id, columns, kind, old, new, .. }: RowChange,
        table: &TableSchema,
        database: &Database,
        offset: DebeziumOffset,
    ) -> Option<Vec<DebeziumEvent>> {
        let topic = self.config.topic(table)?;
        let relation =
            Relation { table, current: database.schema().tables.get(&table_id), columns };
        let unchanged = |column: usize| match &old {
            Some(OldRow::Whole(values)) => values[column].clone(),
            _ => UNAVAILABLE.into(),
        };
        let new = new
            .into_iter()
            .enumerate()
            .map(|(column, new)| new.unwrap_or_else(|| unchanged(column)));
        let after = Some(relation.row(new)).filter(|row| !row.is_empty());
        let before = old.map(|(OldRow::Key(values) | OldRow::Whole(values))| relation.row(values));
        let [old_key, new_key] = [&before, &after].map(|row| relation.key(row.as_ref()?));
        let event = |key: &Option<EventRow>, value, header| DebeziumEvent {
            topic: topic.clone(),
            key: key.clone(),
            value,
            header,
            offset,
        };
        let changes_key = old_key.is_some() && new_key.is_some() && old_key != new_key;
        if after.is_some() && !changes_key {
            let op = if kind == ChangeKind::Insert { 'c' } else { 'u' };
            return Some(vec![event(&new_key, EventValue::Change { op, before, after }, None)]);
        }
        // A delete, or a key change, which is a delete followed by a create.
        let header = new_key.clone().map(|key| (NEW_KEY, key));
        let delete = EventValue::Change { op: 'd', before, after: None };
        let mut events = vec![event(&old_key, delete, header.clone())];
        if self.config.has_tombstones {
            events.push(event(&old_key, EventValue::Tombstone, header));
        }
        if changes_key {
            let create = EventValue::Change { op: 'c', before: None, after };
            events.push(event(&new_key, create, old_key.map(|key| (OLD_KEY, key))));
        }
        Some(events)
    }
}

/// The columns of a table's events.
struct Relation<'a> {
    table: &'a TableSchema,
    /// The table when its change is read, unless it was dropped. Debezium takes defaults, `NOT
    /// NULL` and the primary key from there.
    current: Option<&'a TableSchema>,
    columns: Vec<usize>,
}

impl Relation<'_> {
    /// Names the values of a row. A null becomes the column's default, or the zero of its type if
    /// it is `NOT NULL`.
    fn row(&self, values: impl IntoIterator<Item = Value>) -> EventRow {
        let field = |(index, value): (&usize, Value)| {
            let value = match self.current.and_then(|table| table.columns.get(*index)) {
                Some(column) if value == Value::Null => match &column.default {
                    Value::Null if column.is_required => column.zero.clone(),
                    default => default.clone(),
                },
                _ => value,
            };
            (self.table.columns[*index].name.clone(), value)
        };
        self.columns.iter().zip(values).map(field).collect()
    }

    /// Returns the primary key fields of a row, or `None` if the table has no primary key or was
    /// dropped.
    fn key(&self, row: &EventRow) -> Option<EventRow> {
        let table = self.current?;
        let field = |index: &usize| {
            Some(row[self.columns.iter().position(|column| column == index)?].clone())
        };
        table.unique_keys[table.primary_key?].iter().map(field).collect()
    }
}

/// Returns the rows of a table, or of all its partitions.
fn table_rows(database: &Database, id: TableId) -> Vec<Vec<Value>> {
    let partitions =
        database.schema().tables.iter().filter(|(_, table)| table.partition_of == Some(id));
    let inherited = partitions.flat_map(|(partition, _)| table_rows(database, *partition));
    database.committed_rows(id).into_iter().chain(inherited).collect()
}

/// Reads the captured tables in the order of their names, or of the list that includes them.
fn snapshot(config: &DebeziumConfig, database: &Database) -> Vec<DebeziumEvent> {
    let tables = database.schema().tables.iter();
    let mut tables: Vec<_> =
        tables.filter_map(|(id, table)| Some((config.topic(table)?, *id, table))).collect();
    tables.cold_sort_by_key(|(topic, ..)| {
        (config.included.iter().position(|included| included == topic), topic.clone())
    });
    let transaction = database.log().entries.len();
    let offset = DebeziumOffset { is_in_snapshot: true, transaction, messages: 0 };
    let mut events = Vec::new();
    for (topic, id, table) in tables {
        let columns = (0..table.columns.len()).filter(|index| !table.columns[*index].is_dropped);
        let relation = Relation { table, current: Some(table), columns: columns.collect() };
        for values in table_rows(database, id) {
            let row = relation.row(relation.columns.iter().map(|index| values[*index].clone()));
            let key = relation.key(&row);
            let value = EventValue::Change { op: 'r', before: None, after: Some(row) };
            events.push(DebeziumEvent { topic: topic.clone(), key, value, header: None, offset });
        }
    }
    if let Some(last) = events.last_mut() {
        last.offset.is_in_snapshot = false;
    }
    events
}
