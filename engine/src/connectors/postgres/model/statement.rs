//! Statements: changes of rows that take effect together or not at all.

use alloc::collections::{BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::log::LoggedWrite;
use super::publication::ChangeKind;
use super::rows::{DatabaseRow, DatabaseTransaction, RowId, StoredVersion, key_of};
use super::schema::DatabaseSchema;
use super::table::{ColumnSchema, ForeignKey, ReferentialAction, TableId, TableSchema};
use super::transactions::{Database, DatabaseError};
use crate::api::value::Value;

/// A statement of a transaction.
#[derive(Debug)]
pub struct Statement<'a> {
    database: &'a mut Database,
    by: DatabaseTransaction,
    schema: Arc<DatabaseSchema>,
    /// Rows that have changed, and whose foreign keys have not been looked at.
    changed: VecDeque<ChangedRow>,
}

/// A row that has changed: its values before and after.
#[derive(Debug)]
struct ChangedRow {
    table: TableId,
    old: Option<Arc<DatabaseRow>>,
    new: Option<Arc<DatabaseRow>>,
}

impl Database {
    /// Runs a statement, then what foreign keys make of it. If it fails, nothing of it stays, and
    /// the transaction can only be undone, unless a row was locked.
    ///
    /// # Errors
    /// If a write is refused.
    pub fn execute<T>(
        &mut self,
        by: DatabaseTransaction,
        run: impl FnOnce(&mut Statement) -> Result<T, DatabaseError>,
    ) -> Result<T, DatabaseError> {
        let place = self.place(by)?;
        let schema = Arc::clone(self.schema());
        let mut statement = Statement { database: self, by, schema, changed: VecDeque::new() };
        let result = run(&mut statement).and_then(|result| statement.finish().map(|()| result));
        if let Err(error) = result {
            self.undo(by, place);
            if !matches!(error, DatabaseError::Locked(_)) {
                self.fail(by);
            }
        }
        result
    }

    /// The rows of a table that are committed, with all their columns, in the order in which they
    /// were written.
    pub fn committed(&self, table: TableId) -> Vec<Vec<Value>> {
        let (Ok(heap), Some(schema)) = (self.heap(table), self.schema().tables.get(&table)) else {
            return Vec::new();
        };
        let committed = heap.versions().filter(|(_, version)| version.written_by.is_none());
        committed.map(|(_, version)| schema.complete(&version.row.values)).collect()
    }
}

impl Statement<'_> {
    /// A table.
    ///
    /// # Errors
    /// If there is none.
    fn table(&self, table: TableId) -> Result<&TableSchema, DatabaseError> {
        self.schema.tables.get(&table).ok_or(DatabaseError::Unknown)
    }

    /// The rows that the transaction sees, with all their columns.
    ///
    /// # Errors
    /// If there is no such table.
    pub fn rows(&self, table: TableId) -> Result<Vec<(RowId, Vec<Value>)>, DatabaseError> {
        let schema = self.table(table)?;
        let seen = self.database.heap(table)?.versions();
        let seen = seen.filter(|(_, version)| version.is_visible(self.by));
        Ok(seen.map(|(id, version)| (id, schema.complete(&version.row.values))).collect())
    }

    /// The row with the same values as these in one of the unique keys.
    ///
    /// # Errors
    /// If there is no such table, or another transaction may be about to change the answer.
    pub fn find(
        &self,
        table: TableId,
        key: usize,
        values: &[Value],
    ) -> Result<Option<RowId>, DatabaseError> {
        let heap = self.database.heap(table)?;
        for id in heap.same(key, values) {
            let Some(version) = heap.get(*id) else { continue };
            let others = [version.written_by, version.deleted_by].into_iter().flatten();
            if let Some(other) = others.into_iter().find(|other| *other != self.by) {
                return Err(DatabaseError::Locked(other));
            }
            if version.is_visible(self.by) {
                return Ok(Some(*id));
            }
        }
        Ok(None)
    }

    /// Writes a version of a row after checks of its columns and unique keys.
    fn write(
        &mut self,
        table: TableId,
        values: Vec<Value>,
        outside: Vec<usize>,
    ) -> Result<(RowId, Arc<DatabaseRow>), DatabaseError> {
        let schema = Arc::clone(&self.schema);
        let schema = schema.tables.get(&table).ok_or(DatabaseError::Unknown)?;
        let is_missing = |(at, column): (usize, &ColumnSchema)| {
            let is_null = values.get(at).is_none_or(|value| *value == Value::Null);
            column.is_required && !column.is_dropped && is_null
        };
        if schema.columns.iter().enumerate().any(is_missing) {
            return Err(DatabaseError::Missing);
        }
        for key in 0..schema.unique_keys.len() {
            if self.find(table, key, &values)?.is_some() {
                return Err(DatabaseError::Duplicate);
            }
        }
        let row = Arc::new(DatabaseRow::new(schema, values, outside));
        let id = self.database.next_row();
        let version =
            StoredVersion { row: Arc::clone(&row), written_by: Some(self.by), deleted_by: None };
        self.database.write_version(self.by, table, id, version);
        Ok((id, row))
    }

    /// Notes a change for the log and for foreign keys.
    fn changed(
        &mut self,
        table: TableId,
        old: Option<(RowId, Arc<DatabaseRow>)>,
        new: Option<(RowId, Arc<DatabaseRow>)>,
        untouched: Vec<usize>,
    ) {
        let row = |of: &Option<(RowId, Arc<DatabaseRow>)>| of.as_ref().map(|(_, row)| row.clone());
        self.changed.push_back(ChangedRow { table, old: row(&old), new: row(&new) });
        if !self.schema.tables[&table].is_unlogged {
            self.database.log_change(self.by, LoggedWrite::Row { table, old, new, untouched });
        }
    }

    /// Inserts a row.
    ///
    /// # Errors
    /// If there is one with the same key, or a value is missing.
    pub fn insert(&mut self, table: TableId, values: Vec<Value>) -> Result<RowId, DatabaseError> {
        let new = self.write(table, values, Vec::new())?;
        let id = new.0;
        self.changed(table, None, Some(new), Vec::new());
        Ok(id)
    }

    /// Deletes a version of a row that the transaction sees, and returns it.
    fn take(
        &mut self,
        table: TableId,
        id: RowId,
        kind: ChangeKind,
    ) -> Result<Arc<DatabaseRow>, DatabaseError> {
        let version = self.database.heap(table)?.get(id).ok_or(DatabaseError::Unknown)?;
        if let Some(other) = version.deleted_by.filter(|other| *other != self.by) {
            return Err(DatabaseError::Locked(other));
        }
        if !version.is_visible(self.by) {
            return Err(DatabaseError::Unknown);
        }
        if !self.schema.allows(table, kind) {
            return Err(DatabaseError::NoIdentity);
        }
        let row = Arc::clone(&version.row);
        self.database.delete_version(self.by, table, id);
        Ok(row)
    }

    /// Gives a row new values in some columns. Large values of others stay where they are.
    ///
    /// # Errors
    /// If the row is gone or locked, there is one with the same key, or a value is missing.
    pub fn update(
        &mut self,
        table: TableId,
        id: RowId,
        set: &[(usize, Value)],
    ) -> Result<RowId, DatabaseError> {
        let old = self.take(table, id, ChangeKind::Update)?;
        let mut values = self.table(table)?.complete(&old.values);
        for (at, value) in set {
            *values.get_mut(*at).ok_or(DatabaseError::Unknown)? = value.clone();
        }
        let is_set = |column: &usize| set.iter().any(|(at, _)| at == column);
        let untouched: Vec<usize> = old.outside.iter().copied().filter(|at| !is_set(at)).collect();
        let new = self.write(table, values, untouched.clone())?;
        let new_id = new.0;
        self.changed(table, Some((id, old)), Some(new), untouched);
        Ok(new_id)
    }

    /// Deletes a row.
    ///
    /// # Errors
    /// If the row is gone or locked.
    pub fn delete(&mut self, table: TableId, id: RowId) -> Result<(), DatabaseError> {
        let old = self.take(table, id, ChangeKind::Delete)?;
        self.changed(table, Some((id, old)), None, Vec::new());
        Ok(())
    }

    /// Inserts a row, or gives the one with the same primary key these values.
    ///
    /// # Errors
    /// If the row is locked, or the values break another rule.
    pub fn upsert(&mut self, table: TableId, values: Vec<Value>) -> Result<RowId, DatabaseError> {
        let key = self.table(table)?.primary_key.ok_or(DatabaseError::Unknown)?;
        match self.find(table, key, &values)? {
            Some(id) => {
                let set: Vec<(usize, Value)> = values.into_iter().enumerate().collect();
                self.update(table, id, &set)
            }
            None => self.insert(table, values),
        }
    }

    /// Empties tables, and with `cascade` those that refer to them. `restart` resets what numbers
    /// their rows; it is for those who read changes.
    ///
    /// # Errors
    /// If another table refers to one of them, or another transaction has changed one.
    pub fn truncate(
        &mut self,
        tables: &[TableId],
        cascade: bool,
        restart: bool,
    ) -> Result<(), DatabaseError> {
        let mut all: Vec<TableId> = Vec::new();
        let mut next: BTreeSet<TableId> = BTreeSet::new();
        for table in tables {
            if !all.contains(table) {
                all.push(*table);
            }
        }
        loop {
            let refers = |(id, table): &(&TableId, &TableSchema)| {
                !all.contains(id) && table.foreign_keys.iter().any(|key| all.contains(&key.table))
            };
            next.extend(self.schema.tables.iter().filter(refers).map(|(id, _)| *id));
            if next.is_empty() {
                break;
            } else if !cascade {
                return Err(DatabaseError::Reference);
            }
            all.extend(core::mem::take(&mut next));
        }
        for table in &all {
            let versions = self.database.heap(*table)?.versions();
            let mut writers = versions.flat_map(|(_, of)| [of.written_by, of.deleted_by]).flatten();
            if let Some(other) = writers.find(|other| *other != self.by) {
                return Err(DatabaseError::Locked(other));
            }
        }
        all.iter().for_each(|table| self.database.delete_all(self.by, *table));
        all.retain(|table| !self.schema.tables[table].is_unlogged);
        if !all.is_empty() {
            let write = LoggedWrite::Truncated { tables: all, cascade, restart };
            self.database.log_change(self.by, write);
        }
        Ok(())
    }

    /// Checks foreign keys, and does what they say. What that changes comes behind the rest.
    fn finish(&mut self) -> Result<(), DatabaseError> {
        let schema = Arc::clone(&self.schema);
        while let Some(changed) = self.changed.pop_front() {
            for key in &schema.tables[&changed.table].foreign_keys {
                self.check_reference(key, &changed)?;
            }
            for (table, of) in &schema.tables {
                for key in of.foreign_keys.iter().filter(|key| key.table == changed.table) {
                    self.follow(*table, key, &changed)?;
                }
            }
        }
        Ok(())
    }

    /// A row refers to one that exists.
    fn check_reference(&self, key: &ForeignKey, of: &ChangedRow) -> Result<(), DatabaseError> {
        let values = |row: &Option<Arc<DatabaseRow>>| key_of(&key.columns, &row.as_ref()?.values);
        let refers_to = values(&of.new);
        if refers_to.is_none() || refers_to == values(&of.old) {
            return Ok(());
        }
        let rows = self.rows(key.table)?;
        let exists = rows.iter().any(|(_, values)| key_of(&key.key, values) == refers_to);
        if exists { Ok(()) } else { Err(DatabaseError::Reference) }
    }

    /// Does to rows of a table what its foreign key says after a change of the other table.
    fn follow(
        &mut self,
        table: TableId,
        key: &ForeignKey,
        of: &ChangedRow,
    ) -> Result<(), DatabaseError> {
        let values = |row: &Option<Arc<DatabaseRow>>| key_of(&key.key, &row.as_ref()?.values);
        let (before, after) = (values(&of.old), values(&of.new));
        if before.is_none() || before == after {
            return Ok(());
        }
        let action = if of.new.is_some() { key.on_update } else { key.on_delete };
        let refers = |(_, values): &(RowId, Vec<Value>)| key_of(&key.columns, values) == before;
        for (id, _) in self.rows(table)?.into_iter().filter(refers) {
            let new = match (action, &of.new) {
                (ReferentialAction::Refuse, _) => {
                    // Another row may have taken the key over.
                    let others = self.rows(key.table)?;
                    if others.iter().any(|(_, values)| key_of(&key.key, values) == before) {
                        return Ok(());
                    }
                    return Err(DatabaseError::Reference);
                }
                (ReferentialAction::Cascade, None) => {
                    self.delete(table, id)?;
                    continue;
                }
                (ReferentialAction::Cascade, Some(new)) => {
                    key.key.iter().map(|at| new.values[*at].clone()).collect()
                }
                (ReferentialAction::SetNull, _) => alloc::vec![Value::Null; key.columns.len()],
            };
            let set: Vec<(usize, Value)> = key.columns.iter().copied().zip(new).collect();
            self.update(table, id, &set)?;
        }
        Ok(())
    }
}
