//! The transactions of a database.
//!
//! This is an in-memory model of PostgreSQL. A write adds a row version or marks one as deleted,
//! and records that in the transaction's undo log. A commit makes those changes visible and appends
//! them to the change log, from which the database recovers and subscribers read.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use smol_str::SmolStr;

use stormglass_api::planted::BugSwitches;
use stormglass_api::value::Value;
use stormglass_sim::sorted::SortedMap;

use super::log::{ChangeLog, LoggedChange, LoggedTransaction, LoggedWrite, TransactionStep};
use super::rows::{DatabaseRow, DatabaseTransaction, Heap, RowId, StoredVersion};
use super::schema::DatabaseSchema;
use super::slot::ReplicationSlot;
use super::table::TableId;
use crate::postgres::bugs::COMMIT_PREPARED_DISCARDS;

/// Reason why a database refuses an operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DatabaseError {
    /// There is no such transaction, savepoint or table.
    Unknown,
    /// An earlier statement has failed, so the transaction can only be rolled back.
    Failed,
    /// Another open transaction has changed the row, or has written one with the same key.
    Locked(DatabaseTransaction),
    /// A unique key is violated, or the name of a prepared transaction is taken.
    Duplicate,
    /// A `NOT NULL` column has no value.
    NullViolation,
    /// A referenced row does not exist, or a row or table to be removed is still referenced.
    ForeignKeyViolation,
    /// A publication cannot identify the old row: the table has no replica identity, or the
    /// identity does not match the publication's row filter or column list.
    NoIdentity,
}

impl fmt::Display for DatabaseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DatabaseError::Unknown => write!(f, "there is no such transaction, savepoint or table"),
            DatabaseError::Failed => {
                write!(f, "an earlier statement failed: roll back the transaction")
            }
            DatabaseError::Locked(holder) => {
                write!(f, "transaction {} has locked the row", holder.0)
            }
            DatabaseError::Duplicate => write!(f, "duplicate value in a unique key"),
            DatabaseError::NullViolation => write!(f, "a `NOT NULL` column has no value"),
            DatabaseError::ForeignKeyViolation => write!(f, "a foreign key is violated"),
            DatabaseError::NoIdentity => write!(f, "the published table lacks a replica identity"),
        }
    }
}

/// An entry of a transaction's undo log.
#[derive(Clone, Debug)]
enum Undo {
    Written(TableId, RowId),
    Deleted(TableId, RowId),
    /// The schema was changed from this one.
    Schema(Arc<DatabaseSchema>),
}

#[derive(Clone, Debug, Default)]
struct OpenTransaction {
    undo: Vec<Undo>,
    changes: Vec<LoggedChange>,
    savepoints: Vec<(SmolStr, UndoMark)>,
    has_failed: bool,
    prepared_name: Option<SmolStr>,
}

/// An in-memory database with its change log.
#[derive(Clone, Debug, Default)]
pub struct Database {
    /// Planted bugs that are enabled in the model.
    pub bugs: BugSwitches,
    schema: Arc<DatabaseSchema>,
    heaps: SortedMap<TableId, Heap>,
    open: SortedMap<DatabaseTransaction, OpenTransaction>,
    next_transaction: u64,
    next_row: u64,
    log: ChangeLog,
    /// The replication slot, if a subscriber has created it.
    pub slot: Option<ReplicationSlot>,
}

impl Database {
    /// Rebuilds a database from its log. Open transactions are lost; prepared ones are restored.
    pub fn recover(log: ChangeLog) -> Self {
        let mut database = Database::default();
        for entry in &log.entries {
            let LoggedTransaction { id, step, changes, schema } = entry;
            database.next_transaction = database.next_transaction.max(id.0 + 1);
            database.set_schema(schema);
            if matches!(step, TransactionStep::Committed | TransactionStep::Prepared(_)) {
                database.open.insert(*id, OpenTransaction::default());
                changes.iter().for_each(|change| database.redo(*id, &change.write));
            }
            match step {
                TransactionStep::Prepared(name) => {
                    let transaction = database.open.entry(*id).or_default();
                    transaction.prepared_name = Some(name.clone());
                    transaction.changes = changes.to_vec();
                }
                TransactionStep::RolledBackPrepared(_) => {
                    database.undo(*id, TRANSACTION_START);
                    database.open.remove(id);
                }
                TransactionStep::Committed | TransactionStep::CommittedPrepared(_) => {
                    database.make_visible(*id);
                }
            }
        }
        database.log = log;
        database
    }

    /// Recovers from the log after a crash. The schema and the slot are durable by themselves.
    pub(crate) fn restart(&mut self) {
        let Database { bugs, schema, log, slot, .. } = core::mem::take(self);
        *self = Database { bugs, slot, ..Database::recover(log) };
        self.set_schema(&schema);
    }

    /// Reapplies a logged change.
    fn redo(&mut self, transaction: DatabaseTransaction, write: &LoggedWrite) {
        match write {
            LoggedWrite::Row { table, old, new, .. } => {
                if let Some((id, _)) = old {
                    self.delete_version(transaction, *table, *id);
                }
                if let Some((id, row)) = new {
                    self.next_row = self.next_row.max(id.0 + 1);
                    self.write_version(transaction, *table, *id, Arc::clone(row));
                }
            }
            LoggedWrite::Truncated { tables, .. } => {
                tables.iter().for_each(|table| self.delete_all(transaction, *table));
            }
        }
    }

    /// Asserts that this number of transactions is open, and that all others have left nothing.
    pub(crate) fn assert_consistent(&self, open: usize) {
        assert_eq!(self.open.len(), open, "a transaction that has ended is not open");
        for heap in self.heaps.values() {
            heap.assert_indexed();
            for (_, version) in heap.versions() {
                let mut holders = version.written_by.iter().chain(&version.deleted_by);
                assert!(holders.all(|id| self.open.contains_key(id)), "a lock ends with its owner");
            }
        }
    }

    /// Returns the log of all committed and prepared transactions.
    pub const fn log(&self) -> &ChangeLog {
        &self.log
    }

    /// Takes a database checkpoint. The slot can release the log before it, unless a transaction is
    /// writing.
    pub fn checkpoint(&mut self) {
        let is_quiet = self.open.values().all(|open| open.changes.is_empty());
        if let Some(slot) = self.slot.as_mut()
            && is_quiet
        {
            slot.on_checkpoint(self.log.entries.len());
        }
    }

    /// Clears the log. For use where no reader needs the changes and durability is provided
    /// elsewhere.
    pub fn clear_log(&mut self) {
        self.log.entries.clear();
    }

    /// Returns every row version that an open or prepared transaction has written.
    pub fn written_rows(
        &self,
        transaction: DatabaseTransaction,
    ) -> impl Iterator<Item = (TableId, &[Value])> {
        let changes = self.open.get(&transaction).into_iter().flat_map(|open| &open.changes);
        changes.filter_map(|change| match &change.write {
            LoggedWrite::Row { table, new: Some((_, row)), .. } => Some((*table, &row.values[..])),
            _ => None,
        })
    }

    /// Finds the committed row that matches `values` in unique key number `key`.
    pub fn find(&self, table: TableId, key: usize, values: &[Value]) -> Option<&[Value]> {
        let heap = self.heaps.get(&table)?;
        let mut matching = heap.lookup(key, values).iter().filter_map(|id| heap.get(*id));
        let committed = matching.find(|version| version.written_by.is_none())?;
        Some(&committed.row.values)
    }

    /// Returns the current tables and publications.
    pub fn schema(&self) -> &Arc<DatabaseSchema> {
        &self.schema
    }

    /// Changes the schema, within a transaction if one is given. All transactions see the change at
    /// once.
    ///
    /// # Errors
    /// If there is no such transaction, or it has failed.
    pub fn change_schema(
        &mut self,
        transaction: Option<DatabaseTransaction>,
        change: impl FnOnce(&mut DatabaseSchema),
    ) -> Result<(), DatabaseError> {
        let before = Arc::clone(&self.schema);
        if let Some(id) = transaction {
            self.writable(id)?.undo.push(Undo::Schema(before));
        }
        let mut schema = (*self.schema).clone();
        change(&mut schema);
        self.set_schema(&Arc::new(schema));
        Ok(())
    }

    fn set_schema(&mut self, schema: &Arc<DatabaseSchema>) {
        if Arc::ptr_eq(&self.schema, schema) {
            return;
        }
        self.schema = Arc::clone(schema);
        self.heaps.retain(|id, _| schema.tables.contains_key(id));
        for (id, table) in schema.tables.iter() {
            self.heaps.entry(*id).or_default().set_unique_keys(&table.unique_keys);
        }
    }

    /// Begins a transaction (`BEGIN`), and returns its id.
    pub fn begin(&mut self) -> DatabaseTransaction {
        let id = DatabaseTransaction(self.next_transaction);
        self.next_transaction += 1;
        self.open.insert(id, OpenTransaction::default());
        id
    }

    /// Returns an open transaction that is neither prepared nor failed.
    fn writable(&mut self, id: DatabaseTransaction) -> Result<&mut OpenTransaction, DatabaseError> {
        let open = self.open.get_mut(&id).filter(|open| open.prepared_name.is_none());
        let open = open.ok_or(DatabaseError::Unknown)?;
        if open.has_failed { Err(DatabaseError::Failed) } else { Ok(open) }
    }

    /// Sets a savepoint (`SAVEPOINT`).
    ///
    /// # Errors
    /// If there is no such transaction, or it has failed.
    pub fn savepoint(
        &mut self,
        transaction: DatabaseTransaction,
        name: &str,
    ) -> Result<(), DatabaseError> {
        let open = self.writable(transaction)?;
        let mark = (open.undo.len(), open.changes.len());
        open.savepoints.push((SmolStr::new(name), mark));
        Ok(())
    }

    /// Rolls back to a savepoint and keeps it (`ROLLBACK TO SAVEPOINT`).
    ///
    /// # Errors
    /// If there is no such savepoint.
    pub fn roll_back_to(
        &mut self,
        transaction: DatabaseTransaction,
        name: &str,
    ) -> Result<(), DatabaseError> {
        let open = self.open.get_mut(&transaction).ok_or(DatabaseError::Unknown)?;
        let index = open.savepoints.iter().rposition(|(other, _)| other == name);
        let position = index.ok_or(DatabaseError::Unknown)?;
        open.savepoints.truncate(position + 1);
        open.has_failed = false;
        let (_, mark) = open.savepoints[position];
        self.undo(transaction, mark);
        Ok(())
    }

    /// Releases a savepoint and all later ones (`RELEASE SAVEPOINT`).
    ///
    /// # Errors
    /// If there is no such savepoint.
    pub fn release(
        &mut self,
        transaction: DatabaseTransaction,
        name: &str,
    ) -> Result<(), DatabaseError> {
        let open = self.writable(transaction)?;
        let position = open.savepoints.iter().rposition(|(other, _)| other == name);
        open.savepoints.truncate(position.ok_or(DatabaseError::Unknown)?);
        Ok(())
    }

    /// Commits a transaction, or rolls it back if one of its statements has failed.
    ///
    /// # Errors
    /// If there is no such transaction, or it has failed.
    pub fn commit(&mut self, id: DatabaseTransaction) -> Result<(), DatabaseError> {
        if let Err(error) = self.writable(id) {
            self.roll_back(id);
            return Err(error);
        }
        self.commit_and_log(id, TransactionStep::Committed);
        Ok(())
    }

    /// Rolls back a transaction unless it is prepared.
    pub fn roll_back(&mut self, id: DatabaseTransaction) {
        if self.open.get(&id).is_some_and(|open| open.prepared_name.is_none()) {
            self.undo(id, TRANSACTION_START);
            self.open.remove(&id);
        }
    }

    /// Prepares a transaction under a name. Its changes are logged, but not visible yet.
    ///
    /// # Errors
    /// If there is no such transaction, the name is taken, or the transaction has failed. A failed
    /// transaction is rolled back.
    pub fn prepare(&mut self, id: DatabaseTransaction, name: &str) -> Result<(), DatabaseError> {
        let is_taken = self.find_prepared(name).is_ok();
        let name = SmolStr::new(name);
        let open = match self.writable(id) {
            Ok(open) if !is_taken => open,
            Ok(_) => return Err(DatabaseError::Duplicate),
            Err(error) => {
                self.roll_back(id);
                return Err(error);
            }
        };
        open.prepared_name = Some(name.clone());
        let changes: Arc<[LoggedChange]> = open.changes.as_slice().into();
        self.write_log(id, TransactionStep::Prepared(name), changes);
        Ok(())
    }

    /// Commits a prepared transaction (`COMMIT PREPARED`).
    ///
    /// # Errors
    /// If no transaction is prepared under that name.
    pub fn commit_prepared(&mut self, name: &str) -> Result<(), DatabaseError> {
        let id = self.find_prepared(name)?;
        if self.bugs.has(COMMIT_PREPARED_DISCARDS) {
            return self.rollback_prepared(name);
        }
        self.commit_and_log(id, TransactionStep::CommittedPrepared(name.into()));
        Ok(())
    }

    /// Rolls back a prepared transaction (`ROLLBACK PREPARED`).
    ///
    /// # Errors
    /// If no transaction is prepared under that name.
    pub fn rollback_prepared(&mut self, name: &str) -> Result<(), DatabaseError> {
        let id = self.find_prepared(name)?;
        let changes = self.open[&id].changes.as_slice().into();
        self.undo(id, TRANSACTION_START);
        self.open.remove(&id);
        self.write_log(id, TransactionStep::RolledBackPrepared(name.into()), changes);
        Ok(())
    }

    fn find_prepared(&self, name: &str) -> Result<DatabaseTransaction, DatabaseError> {
        let prepared =
            self.open.iter().find(|(_, open)| open.prepared_name.as_deref() == Some(name));
        prepared.map(|(id, _)| *id).ok_or(DatabaseError::Unknown)
    }

    /// Makes a transaction's changes visible and logs them.
    fn commit_and_log(&mut self, id: DatabaseTransaction, step: TransactionStep) {
        let open = &self.open[&id];
        let has_effect = !open.changes.is_empty()
            || open.undo.iter().any(|undo| matches!(undo, Undo::Schema(_)));
        let changes = open.changes.as_slice().into();
        self.make_visible(id);
        // An empty transaction is not logged, unless it was prepared.
        if has_effect || step != TransactionStep::Committed {
            self.write_log(id, step, changes);
        }
    }

    fn write_log(
        &mut self,
        id: DatabaseTransaction,
        step: TransactionStep,
        changes: Arc<[LoggedChange]>,
    ) {
        let schema = Arc::clone(&self.schema);
        self.log.entries.push(LoggedTransaction { id, step, changes, schema });
    }

    /// Ends a transaction and makes its changes visible to all transactions.
    fn make_visible(&mut self, id: DatabaseTransaction) {
        let Some(open) = self.open.remove(&id) else { return };
        for undo in open.undo {
            match undo {
                Undo::Written(table, row) => {
                    let version = self.heaps.get_mut(&table).and_then(|heap| heap.get_mut(row));
                    if let Some(version) = version {
                        version.written_by = None;
                    }
                }
                Undo::Deleted(table, row) => {
                    self.heaps.entry(table).or_default().remove(row);
                }
                Undo::Schema(_) => {}
            }
        }
    }

    /// Returns the current position of a transaction, for [`Self::undo`].
    pub(super) fn undo_mark(&mut self, id: DatabaseTransaction) -> Result<UndoMark, DatabaseError> {
        let open = self.writable(id)?;
        Ok((open.undo.len(), open.changes.len()))
    }

    /// Undoes a transaction's writes after a position.
    pub(super) fn undo(&mut self, id: DatabaseTransaction, (writes, changes): UndoMark) {
        let Some(open) = self.open.get_mut(&id) else { return };
        open.changes.truncate(changes);
        for undo in open.undo.split_off(writes).into_iter().rev() {
            match undo {
                Undo::Written(table, row) => {
                    self.heaps.entry(table).or_default().remove(row);
                }
                Undo::Deleted(table, row) => {
                    let version = self.heaps.get_mut(&table).and_then(|heap| heap.get_mut(row));
                    if let Some(version) = version {
                        version.deleted_by = None;
                    }
                }
                Undo::Schema(schema) => self.set_schema(&schema),
            }
        }
    }

    pub(super) fn mark_failed(&mut self, id: DatabaseTransaction) {
        self.open.entry(id).or_default().has_failed = true;
    }

    pub(super) fn heap(&self, table: TableId) -> Result<&Heap, DatabaseError> {
        self.heaps.get(&table).ok_or(DatabaseError::Unknown)
    }

    pub(super) fn next_row(&mut self) -> RowId {
        self.next_row += 1;
        RowId(self.next_row - 1)
    }

    pub(super) fn log_change(&mut self, transaction: DatabaseTransaction, write: LoggedWrite) {
        let schema = Arc::clone(&self.schema);
        self.open.entry(transaction).or_default().changes.push(LoggedChange { schema, write });
    }

    pub(super) fn write_version(
        &mut self,
        transaction: DatabaseTransaction,
        table: TableId,
        id: RowId,
        row: Arc<DatabaseRow>,
    ) {
        let version = StoredVersion { row, written_by: Some(transaction), deleted_by: None };
        self.heaps.entry(table).or_default().write(id, version);
        self.open.entry(transaction).or_default().undo.push(Undo::Written(table, id));
    }

    pub(super) fn delete_version(
        &mut self,
        transaction: DatabaseTransaction,
        table: TableId,
        id: RowId,
    ) {
        let version = self.heaps.get_mut(&table).and_then(|heap| heap.get_mut(id));
        let Some(version) = version else { return };
        version.deleted_by = Some(transaction);
        self.open.entry(transaction).or_default().undo.push(Undo::Deleted(table, id));
    }

    /// Deletes all rows of a table that a transaction sees.
    pub(super) fn delete_all(&mut self, transaction: DatabaseTransaction, table: TableId) {
        let Some(heap) = self.heaps.get(&table) else { return };
        let visible = heap.versions().filter(|(_, version)| version.is_visible_to(transaction));
        let ids: Vec<RowId> = visible.map(|(id, _)| id).collect();
        ids.into_iter().for_each(|id| self.delete_version(transaction, table, id));
    }
}

/// Position in a transaction: the lengths of its undo log and of its list of changes.
type UndoMark = (usize, usize);
const TRANSACTION_START: UndoMark = (0, 0);
