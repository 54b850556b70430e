//! Statements: changes of rows that take effect together or not at all.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::value::Value;

use super::log::{LoggedWrite, RowVersion};
use super::publication::ChangeKind;
use super::rows::{DatabaseRow, DatabaseTransaction, RowId, key_of};
use super::schema::DatabaseSchema;
use super::table::{ColumnSchema, ForeignKey, ReferentialAction, TableId, TableSchema};
use super::transactions::{Database, DatabaseError};

/// A running statement, through which a transaction reads and writes rows.
#[derive(Debug)]
pub struct Statement<'a> {
    database: &'a mut Database,
    transaction: DatabaseTransaction,
    schema: Arc<DatabaseSchema>,
    /// Changed rows whose foreign keys have not been checked yet.
    unchecked_rows: VecDeque<ChangedRow>,
}

/// A row that has changed: its values before and after.
#[derive(Debug)]
struct ChangedRow {
    table: TableId,
    old: Option<Arc<DatabaseRow>>,
    new: Option<Arc<DatabaseRow>>,
}

impl Database {
    /// Runs a statement, then checks foreign keys and applies their actions. On failure the
    /// statement is undone, and the transaction can only be rolled back, unless the error is a row
    /// lock.
    ///
    /// # Errors
    /// If a write is refused.
    pub fn execute<T>(
        &mut self,
        transaction: DatabaseTransaction,
        run: impl FnOnce(&mut Statement) -> Result<T, DatabaseError>,
    ) -> Result<T, DatabaseError> {
        let mark = self.undo_mark(transaction)?;
        let schema = Arc::clone(self.schema());
        let mut statement =
            Statement { database: self, transaction, schema, unchecked_rows: VecDeque::new() };
        let result = run(&mut statement)
            .and_then(|result| statement.enforce_foreign_keys().map(|()| result));
        if let Err(error) = result {
            self.undo(transaction, mark);
            if !matches!(error, DatabaseError::Locked(_)) {
                self.mark_failed(transaction);
            }
        }
        result
    }

    /// Returns a table's committed rows with all columns, in write order.
    pub fn committed_rows(&self, table: TableId) -> Vec<Vec<Value>> {
        let (Ok(heap), Some(schema)) = (self.heap(table), self.schema().tables.get(&table)) else {
            return Vec::new();
        };
        let committed = heap.versions().filter(|(_, version)| version.written_by.is_none());
        committed.map(|(_, version)| schema.pad_row(&version.row.values)).collect()
    }
}

impl Statement<'_> {
    fn table(&self, table: TableId) -> Result<&TableSchema, DatabaseError> {
        self.schema.tables.get(&table).ok_or(DatabaseError::Unknown)
    }

    /// Returns the rows that are visible to the transaction, with all columns.
    ///
    /// # Errors
    /// If there is no such table.
    pub fn rows(&self, table: TableId) -> Result<Vec<(RowId, Vec<Value>)>, DatabaseError> {
        let schema = self.table(table)?;
        let versions = self.database.heap(table)?.versions();
        let visible = versions.filter(|(_, version)| version.is_visible_to(self.transaction));
        Ok(visible.map(|(id, version)| (id, schema.pad_row(&version.row.values))).collect())
    }

    /// Finds the row that matches `values` in unique key number `key`.
    ///
    /// # Errors
    /// If there is no such table, or another open transaction has written or deleted a matching
    /// row.
    pub fn find(
        &self,
        table: TableId,
        key: usize,
        values: &[Value],
    ) -> Result<Option<RowId>, DatabaseError> {
        let heap = self.database.heap(table)?;
        for id in heap.lookup(key, values) {
            let Some(version) = heap.get(*id) else { continue };
            let mut writers = [version.written_by, version.deleted_by].into_iter().flatten();
            if let Some(other) = writers.find(|other| *other != self.transaction) {
                return Err(DatabaseError::Locked(other));
            }
            if version.is_visible_to(self.transaction) {
                return Ok(Some(*id));
            }
        }
        Ok(None)
    }

    /// Writes a row version after checking its required columns and unique keys.
    fn write(
        &mut self,
        table: TableId,
        values: Vec<Value>,
        toasted: Vec<usize>,
    ) -> Result<RowVersion, DatabaseError> {
        let schema = self.table(table)?;
        let is_missing = |(index, column): (usize, &ColumnSchema)| {
            let is_null = values.get(index).is_none_or(|value| *value == Value::Null);
            column.is_required && !column.is_dropped && is_null
        };
        if schema.columns.iter().enumerate().any(is_missing) {
            return Err(DatabaseError::NullViolation);
        }
        for key in 0..schema.unique_keys.len() {
            if self.find(table, key, &values)?.is_some() {
                return Err(DatabaseError::Duplicate);
            }
        }
        let row = Arc::new(DatabaseRow::new(schema, values, toasted));
        let id = self.database.next_row();
        self.database.write_version(self.transaction, table, id, Arc::clone(&row));
        Ok((id, row))
    }

    /// Logs a change and queues it for the foreign key checks.
    fn record_change(
        &mut self,
        table: TableId,
        old: Option<RowVersion>,
        new: Option<RowVersion>,
        unchanged_toast: Vec<usize>,
    ) {
        let row = |row: &Option<RowVersion>| row.as_ref().map(|(_, row)| row.clone());
        self.unchecked_rows.push_back(ChangedRow { table, old: row(&old), new: row(&new) });
        if !self.schema.tables[&table].is_unlogged {
            self.database.log_change(
                self.transaction,
                LoggedWrite::Row { table, old, new, unchanged_toast },
            );
        }
    }

    /// Inserts a row.
    ///
    /// # Errors
    /// If a row with the same key exists, or a required value is missing.
    pub fn insert(&mut self, table: TableId, values: Vec<Value>) -> Result<RowId, DatabaseError> {
        let (id, row) = self.write(table, values, Vec::new())?;
        self.record_change(table, None, Some((id, row)), Vec::new());
        Ok(id)
    }

    /// Deletes a row version that is visible to the transaction, and returns its values.
    fn delete_visible(
        &mut self,
        table: TableId,
        id: RowId,
        kind: ChangeKind,
    ) -> Result<Arc<DatabaseRow>, DatabaseError> {
        let version = self.database.heap(table)?.get(id).ok_or(DatabaseError::Unknown)?;
        if let Some(other) = version.deleted_by.filter(|other| *other != self.transaction) {
            return Err(DatabaseError::Locked(other));
        }
        if !version.is_visible_to(self.transaction) {
            return Err(DatabaseError::Unknown);
        }
        if !self.schema.allows_change(table, kind) {
            return Err(DatabaseError::NoIdentity);
        }
        let row = Arc::clone(&version.row);
        self.database.delete_version(self.transaction, table, id);
        Ok(row)
    }

    /// Sets some columns of a row. Out-of-line values of the other columns are not rewritten.
    ///
    /// # Errors
    /// If the row is deleted or locked, a row with the new key exists, or a required value is
    /// missing.
    pub fn update(
        &mut self,
        table: TableId,
        id: RowId,
        set: &[(usize, Value)],
    ) -> Result<RowId, DatabaseError> {
        let old = self.delete_visible(table, id, ChangeKind::Update)?;
        let mut values = self.table(table)?.pad_row(&old.values);
        for (index, value) in set {
            *values.get_mut(*index).ok_or(DatabaseError::Unknown)? = value.clone();
        }
        let is_set = |column: &usize| set.iter().any(|(index, _)| index == column);
        let unchanged_toast: Vec<usize> =
            old.toasted.iter().copied().filter(|index| !is_set(index)).collect();
        let (new_id, new) = self.write(table, values, unchanged_toast.clone())?;
        self.record_change(table, Some((id, old)), Some((new_id, new)), unchanged_toast);
        Ok(new_id)
    }

    /// Deletes a row.
    ///
    /// # Errors
    /// If the row is gone or locked.
    pub fn delete(&mut self, table: TableId, id: RowId) -> Result<(), DatabaseError> {
        let old = self.delete_visible(table, id, ChangeKind::Delete)?;
        self.record_change(table, Some((id, old)), None, Vec::new());
        Ok(())
    }

    /// Inserts a row, or updates the row with the same primary key.
    ///
    /// # Errors
    /// If the row is locked, or the values violate a constraint.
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

    /// Empties tables and, with `cascade`, the tables that reference them. `restart_identity` is
    /// only passed on to change readers.
    ///
    /// # Errors
    /// If another table refers to one of them, or another transaction has changed one.
    pub fn truncate(
        &mut self,
        tables: &[TableId],
        cascade: bool,
        restart_identity: bool,
    ) -> Result<(), DatabaseError> {
        let mut truncated: Vec<TableId> = Vec::new();
        for table in tables {
            if !truncated.contains(table) {
                truncated.push(*table);
            }
        }
        loop {
            // Add the tables that reference a truncated one, until none is left.
            let refers = |(id, table): &(&TableId, &TableSchema)| {
                !truncated.contains(id)
                    && table.foreign_keys.iter().any(|key| truncated.contains(&key.table))
            };
            let referencing =
                Vec::from_iter(self.schema.tables.iter().filter(refers).map(|(id, _)| *id));
            if referencing.is_empty() {
                break;
            } else if !cascade {
                return Err(DatabaseError::ForeignKeyViolation);
            }
            truncated.extend(referencing);
        }
        for table in &truncated {
            let versions = self.database.heap(*table)?.versions();
            let mut writers = versions
                .flat_map(|(_, version)| [version.written_by, version.deleted_by])
                .flatten();
            if let Some(other) = writers.find(|other| *other != self.transaction) {
                return Err(DatabaseError::Locked(other));
            }
        }
        truncated.iter().for_each(|table| self.database.delete_all(self.transaction, *table));
        truncated.retain(|table| !self.schema.tables[table].is_unlogged);
        if !truncated.is_empty() {
            let write = LoggedWrite::Truncated { tables: truncated, cascade, restart_identity };
            self.database.log_change(self.transaction, write);
        }
        Ok(())
    }

    /// Checks the foreign keys of all changed rows and applies their referential actions. Rows
    /// changed by an action are checked last.
    fn enforce_foreign_keys(&mut self) -> Result<(), DatabaseError> {
        let schema = Arc::clone(&self.schema);
        while let Some(changed) = self.unchecked_rows.pop_front() {
            for key in &schema.tables[&changed.table].foreign_keys {
                self.check_reference(key, &changed)?;
            }
            for (table, table_schema) in schema.tables.iter() {
                for key in table_schema.foreign_keys.iter().filter(|key| key.table == changed.table)
                {
                    self.apply_action(*table, key, &changed)?;
                }
            }
        }
        Ok(())
    }

    /// Checks that the row referenced by a changed row exists.
    fn check_reference(&self, key: &ForeignKey, changed: &ChangedRow) -> Result<(), DatabaseError> {
        let values = |row: &Option<Arc<DatabaseRow>>| key_of(&key.columns, &row.as_ref()?.values);
        let refers_to = values(&changed.new);
        if refers_to.is_none() || refers_to == values(&changed.old) {
            return Ok(());
        }
        let rows = self.rows(key.table)?;
        let exists =
            rows.iter().any(|(_, values)| key_of(&key.referenced_columns, values) == refers_to);
        if exists { Ok(()) } else { Err(DatabaseError::ForeignKeyViolation) }
    }

    /// Applies a foreign key's action to the rows of `table` that reference a changed row.
    fn apply_action(
        &mut self,
        table: TableId,
        key: &ForeignKey,
        changed: &ChangedRow,
    ) -> Result<(), DatabaseError> {
        let values =
            |row: &Option<Arc<DatabaseRow>>| key_of(&key.referenced_columns, &row.as_ref()?.values);
        let (before, after) = (values(&changed.old), values(&changed.new));
        if before.is_none() || before == after {
            return Ok(());
        }
        let action = if changed.new.is_some() { key.on_update } else { key.on_delete };
        let refers = |(_, values): &(RowId, Vec<Value>)| key_of(&key.columns, values) == before;
        for (id, _) in self.rows(table)?.into_iter().filter(refers) {
            let new = match (action, &changed.new) {
                (ReferentialAction::Refuse, _) => {
                    // Another row may have taken the key over.
                    let others = self.rows(key.table)?;
                    let is_taken_over = others
                        .iter()
                        .any(|(_, row)| key_of(&key.referenced_columns, row) == before);
                    return is_taken_over.then_some(()).ok_or(DatabaseError::ForeignKeyViolation);
                }
                (ReferentialAction::Cascade, None) => {
                    self.delete(table, id)?;
                    continue;
                }
                (ReferentialAction::Cascade, Some(new)) => {
                    key.referenced_columns.iter().map(|index| new.values[*index].clone()).collect()
                }
                (ReferentialAction::SetNull, _) => alloc::vec![Value::Null; key.columns.len()],
            };
            let set: Vec<(usize, Value)> = key.columns.iter().copied().zip(new).collect();
            self.update(table, id, &set)?;
        }
        Ok(())
    }
}
