//! The transactions of a database.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use smol_str::SmolStr;

use super::log::{ChangeLog, LoggedChange, LoggedTransaction, LoggedWrite, TransactionStep};
use super::rows::{DatabaseTransaction, Heap, RowId, StoredVersion};
use super::schema::DatabaseSchema;
use super::table::TableId;
use crate::api::value::Value;

/// Why a database refuses something.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DatabaseError {
    /// There is no such transaction, savepoint or table.
    Unknown,
    /// A statement of the transaction has failed: it can only be undone.
    Failed,
    /// Another open transaction has changed the row, or has written one with the same key.
    Locked(DatabaseTransaction),
    /// There is a row with the same values in a unique key.
    Duplicate,
    /// A column that is never null has no value.
    Missing,
    /// A row refers to one that does not exist, or another table refers to what would go.
    Reference,
    /// A publication could not say which row this was: its table has no replica identity, or the
    /// publication looks at other columns.
    NoIdentity,
}

impl fmt::Display for DatabaseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DatabaseError::Unknown => write!(f, "there is no such transaction, savepoint or table"),
            DatabaseError::Failed => write!(f, "a statement failed before: undo the transaction"),
            DatabaseError::Locked(by) => write!(f, "transaction {} has locked the row", by.0),
            DatabaseError::Duplicate => write!(f, "a unique key has these values already"),
            DatabaseError::Missing => write!(f, "a column that is never null has no value"),
            DatabaseError::Reference => write!(f, "a foreign key would refer to nothing"),
            DatabaseError::NoIdentity => write!(f, "the published table lacks a replica identity"),
        }
    }
}

/// How to undo a write.
#[derive(Clone, Debug)]
enum Undo {
    /// This version was written.
    Written(TableId, RowId),
    /// This version was deleted.
    Deleted(TableId, RowId),
    /// The schema was this one.
    Schema(Arc<DatabaseSchema>),
}

/// An open transaction.
#[derive(Clone, Debug, Default)]
struct OpenTransaction {
    undo: Vec<Undo>,
    changes: Vec<LoggedChange>,
    /// By name, with what was done before: the numbers of writes and changes.
    savepoints: Vec<(SmolStr, (usize, usize))>,
    has_failed: bool,
    /// Its name, if it is prepared.
    prepared: Option<SmolStr>,
}

/// A database.
#[derive(Clone, Debug, Default)]
pub struct Database {
    schema: Arc<DatabaseSchema>,
    heaps: BTreeMap<TableId, Heap>,
    open: BTreeMap<DatabaseTransaction, OpenTransaction>,
    next_transaction: u64,
    next_row: u64,
    log: ChangeLog,
}

impl Database {
    /// The database that has written this log. What was open is gone, what was prepared is not.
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
                    transaction.prepared = Some(name.clone());
                    transaction.changes = changes.to_vec();
                }
                TransactionStep::UndonePrepared(_) => database.undo(*id, (0, 0)),
                TransactionStep::Committed | TransactionStep::CommittedPrepared(_) => {
                    database.keep(*id);
                }
            }
            if !matches!(step, TransactionStep::Prepared(_)) {
                database.open.remove(id);
            }
        }
        database.log = log;
        database
    }

    /// Does what a logged change did.
    fn redo(&mut self, by: DatabaseTransaction, write: &LoggedWrite) {
        match write {
            LoggedWrite::Row { table, old, new, .. } => {
                if let Some((id, _)) = old {
                    self.delete_version(by, *table, *id);
                }
                if let Some((id, row)) = new {
                    self.next_row = self.next_row.max(id.0 + 1);
                    let version =
                        StoredVersion { row: row.clone(), written_by: Some(by), deleted_by: None };
                    self.write_version(by, *table, *id, version);
                }
            }
            LoggedWrite::Truncated { tables, .. } => {
                tables.iter().for_each(|table| self.delete_all(by, *table));
            }
        }
    }

    /// All that is committed or prepared.
    pub const fn log(&self) -> &ChangeLog {
        &self.log
    }

    /// Forgets the log, where nobody reads changes and something else survives a crash.
    pub fn forget_changes(&mut self) {
        self.log.entries.clear();
    }

    /// The rows that an open or prepared transaction has written, each in all its versions.
    pub fn written(&self, by: DatabaseTransaction) -> impl Iterator<Item = (TableId, &[Value])> {
        let changes = self.open.get(&by).into_iter().flat_map(|open| &open.changes);
        changes.filter_map(|change| match &change.write {
            LoggedWrite::Row { table, new: Some((_, row)), .. } => Some((*table, &row.values[..])),
            _ => None,
        })
    }

    /// The committed row that has the values of this one in a unique key.
    pub fn find(&self, table: TableId, key: usize, values: &[Value]) -> Option<&[Value]> {
        let heap = self.heaps.get(&table)?;
        let mut same = heap.same(key, values).iter().filter_map(|id| heap.get(*id));
        let committed = same.find(|version| version.written_by.is_none())?;
        Some(&committed.row.values)
    }

    /// Its schema.
    pub fn schema(&self) -> &Arc<DatabaseSchema> {
        &self.schema
    }

    /// Changes the schema, in a transaction if one is given. All see it at once.
    ///
    /// # Errors
    /// If there is no such transaction, or it has failed.
    pub fn change_schema(
        &mut self,
        by: Option<DatabaseTransaction>,
        change: impl FnOnce(&mut DatabaseSchema),
    ) -> Result<(), DatabaseError> {
        let before = Arc::clone(&self.schema);
        if let Some(by) = by {
            self.writing(by)?.undo.push(Undo::Schema(before));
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
        for (id, table) in &schema.tables {
            self.heaps.entry(*id).or_default().index(&table.unique_keys);
        }
    }

    /// Begins a transaction.
    pub fn begin(&mut self) -> DatabaseTransaction {
        let id = DatabaseTransaction(self.next_transaction);
        self.next_transaction += 1;
        self.open.insert(id, OpenTransaction::default());
        id
    }

    /// A transaction that may still write.
    fn writing(&mut self, id: DatabaseTransaction) -> Result<&mut OpenTransaction, DatabaseError> {
        let open = self.open.get_mut(&id).filter(|open| open.prepared.is_none());
        let open = open.ok_or(DatabaseError::Unknown)?;
        if open.has_failed { Err(DatabaseError::Failed) } else { Ok(open) }
    }

    /// Marks a place in a transaction to which it can be undone.
    ///
    /// # Errors
    /// If there is no such transaction, or it has failed.
    pub fn save(&mut self, by: DatabaseTransaction, name: &str) -> Result<(), DatabaseError> {
        let open = self.writing(by)?;
        let place = (open.undo.len(), open.changes.len());
        open.savepoints.push((SmolStr::new(name), place));
        Ok(())
    }

    /// Undoes what a transaction did after a savepoint, which stays.
    ///
    /// # Errors
    /// If there is no such savepoint.
    pub fn undo_to(&mut self, by: DatabaseTransaction, name: &str) -> Result<(), DatabaseError> {
        let open = self.open.get_mut(&by).ok_or(DatabaseError::Unknown)?;
        let at = open.savepoints.iter().rposition(|(of, _)| of == name);
        let at = at.ok_or(DatabaseError::Unknown)?;
        open.savepoints.truncate(at + 1);
        open.has_failed = false;
        let place = open.savepoints[at].1;
        self.undo(by, place);
        Ok(())
    }

    /// Forgets a savepoint, and those after it.
    ///
    /// # Errors
    /// If there is no such savepoint.
    pub fn release(&mut self, by: DatabaseTransaction, name: &str) -> Result<(), DatabaseError> {
        let open = self.writing(by)?;
        let at = open.savepoints.iter().rposition(|(of, _)| of == name);
        open.savepoints.truncate(at.ok_or(DatabaseError::Unknown)?);
        Ok(())
    }

    /// Commits a transaction. If one of its statements has failed, it is undone instead.
    ///
    /// # Errors
    /// If there is no such transaction, or it has failed.
    pub fn commit(&mut self, id: DatabaseTransaction) -> Result<(), DatabaseError> {
        let open = match self.writing(id) {
            Ok(open) => core::mem::take(open),
            Err(DatabaseError::Failed) => {
                self.roll_back(id);
                return Err(DatabaseError::Failed);
            }
            Err(error) => return Err(error),
        };
        self.end(id, open, TransactionStep::Committed);
        Ok(())
    }

    /// Undoes a transaction that is not prepared.
    pub fn roll_back(&mut self, id: DatabaseTransaction) {
        if self.open.get(&id).is_some_and(|open| open.prepared.is_none()) {
            self.undo(id, (0, 0));
            self.open.remove(&id);
        }
    }

    /// Prepares a transaction under a name: what it did is durable, and nobody sees it yet.
    ///
    /// # Errors
    /// If there is no such transaction, or it has failed: then it is undone.
    pub fn prepare(&mut self, id: DatabaseTransaction, name: &str) -> Result<(), DatabaseError> {
        let name = SmolStr::new(name);
        let is_taken = self.open.values().any(|open| open.prepared.as_ref() == Some(&name));
        let open = match self.writing(id) {
            Ok(open) if !is_taken => open,
            Ok(_) => return Err(DatabaseError::Duplicate),
            Err(error) => {
                self.roll_back(id);
                return Err(error);
            }
        };
        open.prepared = Some(name.clone());
        let changes: Arc<[LoggedChange]> = open.changes.as_slice().into();
        self.write_log(id, TransactionStep::Prepared(name), changes);
        Ok(())
    }

    /// Commits or undoes what was prepared under a name.
    ///
    /// # Errors
    /// If nothing is prepared under it.
    pub fn decide(&mut self, name: &str, commits: bool) -> Result<(), DatabaseError> {
        let mut all = self.open.iter();
        let found = all.find(|(_, open)| open.prepared.as_deref() == Some(name));
        let id = *found.ok_or(DatabaseError::Unknown)?.0;
        let name = SmolStr::new(name);
        if commits {
            let open = self.open.get_mut(&id).map(core::mem::take).unwrap_or_default();
            self.end(id, open, TransactionStep::CommittedPrepared(name));
        } else {
            let changes = self.open[&id].changes.as_slice().into();
            self.undo(id, (0, 0));
            self.open.remove(&id);
            self.write_log(id, TransactionStep::UndonePrepared(name), changes);
        }
        Ok(())
    }

    /// Keeps what a transaction did, and logs it.
    fn end(&mut self, id: DatabaseTransaction, open: OpenTransaction, step: TransactionStep) {
        let has_effect = !open.changes.is_empty()
            || open.undo.iter().any(|undo| matches!(undo, Undo::Schema(_)));
        let changes = open.changes.as_slice().into();
        self.open.insert(id, open);
        self.keep(id);
        self.open.remove(&id);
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

    /// Makes what a transaction did visible to all.
    fn keep(&mut self, id: DatabaseTransaction) {
        let Some(open) = self.open.get_mut(&id) else { return };
        for undo in core::mem::take(&mut open.undo) {
            match undo {
                Undo::Written(table, row) => {
                    let version = self.heaps.get_mut(&table).and_then(|heap| heap.get_mut(row));
                    version.into_iter().for_each(|version| version.written_by = None);
                }
                Undo::Deleted(table, row) => {
                    self.heaps.entry(table).or_default().remove(row);
                }
                Undo::Schema(_) => {}
            }
        }
    }

    /// Where a transaction is now, as a place for [`Self::undo`].
    pub(super) fn place(&mut self, id: DatabaseTransaction) -> Result<Place, DatabaseError> {
        let open = self.writing(id)?;
        Ok((open.undo.len(), open.changes.len()))
    }

    /// Undoes what a transaction did after a place.
    pub(super) fn undo(&mut self, id: DatabaseTransaction, (writes, changes): Place) {
        let Some(open) = self.open.get_mut(&id) else { return };
        open.changes.truncate(changes);
        for undo in open.undo.split_off(writes).into_iter().rev() {
            match undo {
                Undo::Written(table, row) => {
                    self.heaps.entry(table).or_default().remove(row);
                }
                Undo::Deleted(table, row) => {
                    let version = self.heaps.get_mut(&table).and_then(|heap| heap.get_mut(row));
                    version.into_iter().for_each(|version| version.deleted_by = None);
                }
                Undo::Schema(schema) => self.set_schema(&schema),
            }
        }
    }

    /// A statement of a transaction has failed.
    pub(super) fn fail(&mut self, id: DatabaseTransaction) {
        self.open.entry(id).or_default().has_failed = true;
    }

    pub(super) fn heap(&self, table: TableId) -> Result<&Heap, DatabaseError> {
        self.heaps.get(&table).ok_or(DatabaseError::Unknown)
    }

    pub(super) fn next_row(&mut self) -> RowId {
        self.next_row += 1;
        RowId(self.next_row - 1)
    }

    pub(super) fn log_change(&mut self, by: DatabaseTransaction, write: LoggedWrite) {
        let schema = Arc::clone(&self.schema);
        self.open.entry(by).or_default().changes.push(LoggedChange { schema, write });
    }

    pub(super) fn write_version(
        &mut self,
        by: DatabaseTransaction,
        table: TableId,
        id: RowId,
        version: StoredVersion,
    ) {
        self.heaps.entry(table).or_default().write(id, version);
        self.open.entry(by).or_default().undo.push(Undo::Written(table, id));
    }

    pub(super) fn delete_version(&mut self, by: DatabaseTransaction, table: TableId, id: RowId) {
        let version = self.heaps.get_mut(&table).and_then(|heap| heap.get_mut(id));
        let Some(version) = version else { return };
        version.deleted_by = Some(by);
        self.open.entry(by).or_default().undo.push(Undo::Deleted(table, id));
    }

    /// Deletes all rows of a table that a transaction sees.
    pub(super) fn delete_all(&mut self, by: DatabaseTransaction, table: TableId) {
        let Some(heap) = self.heaps.get(&table) else { return };
        let seen = heap.versions().filter(|(_, version)| version.is_visible(by));
        let seen: Vec<RowId> = seen.map(|(id, _)| id).collect();
        seen.into_iter().for_each(|id| self.delete_version(by, table, id));
    }
}

/// A place in a transaction: numbers of writes and of changes.
type Place = (usize, usize);
