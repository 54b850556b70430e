//! Logical decoding: subscribers read whole transactions in commit order.

use alloc::vec::Vec;

use smol_str::SmolStr;

use stormglass_api::value::Value;

use super::log::{
    ChangeLog, LoggedChange, LoggedTransaction, LoggedWrite, RowVersion, TransactionStep,
};
use super::publication::ChangeKind;
use super::rows::DatabaseRow;
use super::schema::DatabaseSchema;
use super::table::{ColumnSchema, ReplicaIdentity, TableId, TableSchema};

/// A message to a subscriber.
#[derive(Clone, PartialEq, Debug)]
pub enum ChangeEvent {
    /// Start of a committed transaction.
    Begin,
    /// End of a committed transaction.
    Commit,
    /// Start of a transaction that was prepared under this name.
    BeginPrepare(SmolStr),
    /// End of a transaction that was prepared under this name.
    Prepare(SmolStr),
    /// The transaction that was prepared under this name is committed.
    CommitPrepared(SmolStr),
    /// The transaction that was prepared under this name is rolled back.
    RollbackPrepared(SmolStr),
    /// An insert, update or delete of one row.
    Row(RowChange),
    /// A `TRUNCATE` of one or more tables.
    Truncate {
        /// Names of the tables that were truncated together.
        tables: Vec<SmolStr>,
        /// Whether `CASCADE` was given, so that referencing tables are included.
        cascade: bool,
        /// Whether `RESTART IDENTITY` was given.
        restart_identity: bool,
    },
}

/// A change of one row, as a subscriber receives it.
#[derive(Clone, PartialEq, Debug)]
pub struct RowChange {
    /// Name of the table that the change is published as.
    pub table: SmolStr,
    /// Id of that table.
    pub table_id: TableId,
    /// Index in the table of each column of `old` and `new`.
    pub columns: Vec<usize>,
    /// Whether the row was inserted, updated or deleted.
    pub kind: ChangeKind,
    /// Replica identity of the old row; `None` for an insert, or an update that keeps the key.
    pub old: Option<OldRow>,
    /// New row, by column. `None` stands for an unchanged out-of-line (TOAST) value.
    pub new: Vec<Option<Value>>,
}

/// Replica identity of a row before a change.
#[derive(Clone, PartialEq, Debug)]
pub enum OldRow {
    /// Only the key. All other columns are null.
    Key(Vec<Value>),
    /// The whole row (`REPLICA IDENTITY FULL`).
    Whole(Vec<Value>),
}

/// A subscriber of logical replication.
#[derive(Clone, Debug)]
pub struct ChangeReader {
    /// Names of the subscribed publications.
    publications: Vec<SmolStr>,
    /// Whether transactions are decoded when they are prepared, instead of when they commit.
    is_two_phase: bool,
    /// Index of the next log entry to read.
    position: usize,
}

/// A row in the column order of the table that it is published as.
struct MappedRow {
    values: Vec<Value>,
    /// Columns with out-of-line values that the update did not change.
    unchanged_toast: Vec<usize>,
}

impl ChangeReader {
    /// Creates a reader of `publications` that starts at log entry `position`.
    pub fn new(publications: &[SmolStr], is_two_phase: bool, position: usize) -> Self {
        ChangeReader { publications: publications.to_vec(), is_two_phase, position }
    }

    /// Returns the index of the next log entry to read.
    pub const fn position(&self) -> usize {
        self.position
    }

    /// Skips ahead to `position`. An earlier position is ignored.
    pub fn advance(&mut self, position: usize) {
        self.position = self.position.max(position);
    }

    /// Decodes all log entries from the current position to the end.
    pub fn read(&mut self, log: &ChangeLog) -> Vec<ChangeEvent> {
        core::iter::from_fn(|| self.read_transaction(log)).flatten().collect()
    }

    /// Decodes the next log entry, if there is one.
    pub fn read_transaction(&mut self, log: &ChangeLog) -> Option<Vec<ChangeEvent>> {
        let entry = log.entries.get(self.position)?;
        let mut events = Vec::new();
        let changes = || entry.changes.iter().filter_map(|change| self.decode(change));
        match &entry.step {
            TransactionStep::CommittedPrepared(name) if self.is_two_phase => {
                events.push(ChangeEvent::CommitPrepared(name.clone()));
            }
            TransactionStep::RolledBackPrepared(name) if self.is_two_phase => {
                events.push(ChangeEvent::RollbackPrepared(name.clone()));
            }
            TransactionStep::Prepared(name) if self.is_two_phase => {
                events.push(ChangeEvent::BeginPrepare(name.clone()));
                // Skip the changes if the transaction has been rolled back since.
                let later = &log.entries[self.position..];
                let is_undone = |other: &LoggedTransaction| {
                    other.id == entry.id
                        && matches!(other.step, TransactionStep::RolledBackPrepared(_))
                };
                if !later.iter().any(is_undone) {
                    events.extend(changes());
                }
                events.push(ChangeEvent::Prepare(name.clone()));
            }
            TransactionStep::Committed | TransactionStep::CommittedPrepared(_) => {
                events.extend(changes());
                if !events.is_empty() {
                    events.insert(0, ChangeEvent::Begin);
                    events.push(ChangeEvent::Commit);
                }
            }
            TransactionStep::Prepared(_) | TransactionStep::RolledBackPrepared(_) => {}
        }
        self.position += 1;
        Some(events)
    }

    fn decode(&self, change: &LoggedChange) -> Option<ChangeEvent> {
        let schema = &change.schema;
        match &change.write {
            LoggedWrite::Row { table, old, new, unchanged_toast } => {
                self.decode_row(schema, *table, [old.as_ref(), new.as_ref()], unchanged_toast)
            }
            LoggedWrite::Truncated { tables, cascade, restart_identity } => {
                let is_published = |table: &&TableId| {
                    let published = schema.published(&self.publications, **table);
                    published.is_some_and(|published| {
                        published.as_table == **table && published.publishes(ChangeKind::Truncate)
                    })
                };
                let published = tables.iter().filter(is_published);
                let tables: Vec<SmolStr> =
                    published.map(|id| schema.tables[id].name.clone()).collect();
                let (cascade, restart_identity) = (*cascade, *restart_identity);
                let has_tables = !tables.is_empty();
                has_tables.then_some(ChangeEvent::Truncate { tables, cascade, restart_identity })
            }
        }
    }

    /// Converts a logged row change to a message, applying replica identity, row filters and column
    /// list. Returns `None` if it is not published.
    fn decode_row(
        &self,
        schema: &DatabaseSchema,
        id: TableId,
        [old, new]: [Option<&RowVersion>; 2],
        unchanged_toast: &[usize],
    ) -> Option<ChangeEvent> {
        let kind = match (old, new) {
            (None, _) => ChangeKind::Insert,
            (_, None) => ChangeKind::Delete,
            _ => ChangeKind::Update,
        };
        let published = schema.published(&self.publications, id)?;
        if !published.publishes(kind) {
            return None;
        }
        let (table, target) = (&schema.tables[&id], &schema.tables[&published.as_table]);
        let old = old.and_then(|(_, row)| old_identity(table, row, new.map(|(_, row)| &**row)));
        if kind == ChangeKind::Delete && old.is_none() {
            return None;
        }
        let old = old.map(|(is_whole, values)| (is_whole, map_columns(table, target, values, &[])));
        let new =
            new.map(|(_, row)| map_columns(table, target, row.values.clone(), unchanged_toast));
        let accepts = |row: &MappedRow| {
            let filters = published.filters(kind);
            filters.is_none_or(|row_filters| {
                row_filters.iter().any(|filter| (filter.accepts)(&row.values))
            })
        };
        let (kind, old, new) = apply_row_filter(kind, old, new, accepts)?;
        let columns = published.publications[0].columns(published.as_table, target);
        let pick = |values: &[Value]| columns.iter().map(|index| values[*index].clone()).collect();
        let old = old.map(|(is_whole, row)| match is_whole {
            true => OldRow::Whole(pick(&row.values)),
            false => OldRow::Key(pick(&row.values)),
        });
        let value = |row: &MappedRow, index: &usize| {
            (!row.unchanged_toast.contains(index)).then(|| row.values[*index].clone())
        };
        let new = new.map(|row| columns.iter().map(|index| value(&row, index)).collect());
        let (table, new) = (target.name.clone(), new.unwrap_or_default());
        let table_id = published.as_table;
        Some(ChangeEvent::Row(RowChange { table, table_id, columns, kind, old, new }))
    }
}

/// Returns whether the old row's replica identity is the whole row, and its values. Returns `None`
/// if the key is unchanged or the table has no identity.
fn old_identity(
    table: &TableSchema,
    old: &DatabaseRow,
    new: Option<&DatabaseRow>,
) -> Option<(bool, Vec<Value>)> {
    let mut values = table.pad_row(&old.values);
    if table.identity == ReplicaIdentity::Full {
        return Some((true, values));
    }
    let key = table.identity_key()?;
    let is_unchanged = |index: &usize| {
        let is_equal = new.is_some_and(|new| new.values.get(*index) == values.get(*index));
        is_equal && !old.toasted.contains(index)
    };
    if key.iter().all(is_unchanged) {
        return None;
    }
    for (index, value) in values.iter_mut().enumerate() {
        if !key.contains(&index) {
            *value = Value::Null;
        }
    }
    Some((false, values))
}

/// Maps a row of `table` to the column order of `target`, the table that it is published as.
fn map_columns(
    table: &TableSchema,
    target: &TableSchema,
    values: Vec<Value>,
    unchanged_toast: &[usize],
) -> MappedRow {
    let values = table.pad_row(&values);
    if core::ptr::eq(table, target) {
        return MappedRow { values, unchanged_toast: unchanged_toast.to_vec() };
    }
    let source_index = |column: &ColumnSchema| {
        table.columns.iter().position(|source| source.name == column.name && !source.is_dropped)
    };
    let source_indexes: Vec<Option<usize>> = target.columns.iter().map(source_index).collect();
    let is_untouched = |index: &usize| {
        source_indexes[*index].is_some_and(|source| unchanged_toast.contains(&source))
    };
    MappedRow {
        values: source_indexes
            .iter()
            .map(|index| index.map_or(Value::Null, |index| values[index].clone()))
            .collect(),
        unchanged_toast: (0..source_indexes.len()).filter(is_untouched).collect(),
    }
}

/// Old version of a row, with a flag that is true for the whole row and false for only the key.
type OldVersion = Option<(bool, MappedRow)>;

/// Applies a row filter to a change. An update that moves a row into or out of the filter becomes
/// an insert or a delete.
fn apply_row_filter(
    kind: ChangeKind,
    old: OldVersion,
    new: Option<MappedRow>,
    accepts: impl Fn(&MappedRow) -> bool,
) -> Option<(ChangeKind, OldVersion, Option<MappedRow>)> {
    let (Some((_, before)), Some(after)) = (&old, &new) else {
        let known = old.as_ref().map(|(_, row)| row).or(new.as_ref())?;
        return accepts(known).then_some((kind, old, new));
    };
    match (accepts(before), accepts(after)) {
        (true, true) => Some((kind, old, new)),
        (true, false) => Some((ChangeKind::Delete, old, None)),
        (false, true) => {
            let values = after.values.clone();
            let is_unknown = |index: &usize| before.values[*index] == Value::Null;
            let unchanged_toast =
                after.unchanged_toast.iter().copied().filter(is_unknown).collect();
            Some((ChangeKind::Insert, None, Some(MappedRow { values, unchanged_toast })))
        }
        (false, false) => None,
    }
}
