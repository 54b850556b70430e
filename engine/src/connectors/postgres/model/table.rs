//! What the tables of a database look like.

use alloc::vec::Vec;

use smol_str::SmolStr;

use crate::api::value::Value;

/// A table. Older tables have lower numbers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct TableId(pub u32);

/// The definition of a table.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct TableSchema {
    /// Its namespace.
    pub namespace: SmolStr,
    /// Its name there.
    pub name: SmolStr,
    /// Its columns. Those that are dropped keep their place.
    pub columns: Vec<ColumnSchema>,
    /// No two rows have the same values in these columns, unless one of them is null. A key that
    /// is dropped keeps its place, without columns.
    pub unique_keys: Vec<Vec<usize>>,
    /// Which of the unique keys is the primary one.
    pub primary_key: Option<usize>,
    /// What identifies an old row to those who read changes.
    pub identity: ReplicaIdentity,
    /// What its rows refer to.
    pub foreign_keys: Vec<ForeignKey>,
    /// Its changes are not logged, and its rows do not survive a crash.
    pub is_unlogged: bool,
    /// It has no rows of its own: they are in its partitions.
    pub is_partitioned: bool,
    /// The table whose partition it is.
    pub partition_of: Option<TableId>,
}

/// A column of a table.
#[derive(Clone, PartialEq, Debug)]
pub struct ColumnSchema {
    /// Its name.
    pub name: SmolStr,
    /// What rows have there that are older than the column.
    pub initial: Value,
    /// It is never null.
    pub is_required: bool,
    /// It is gone.
    pub is_dropped: bool,
    /// Where large values are.
    pub storage: ColumnStorage,
    /// Whether its value follows from those of other columns.
    pub generated: GeneratedColumn,
}

/// Where the large values of a column are.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ColumnStorage {
    /// Always in the row (`PLAIN`, and `MAIN`).
    Inline,
    /// Outside of a row that is too large (`EXTERNAL`).
    Outside,
    /// The same, if they are still large when they are compressed (`EXTENDED`).
    Compressed,
}

/// Whether the value of a column follows from those of other columns.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum GeneratedColumn {
    /// It does not.
    #[default]
    None,
    /// It does, and is stored.
    Stored,
    /// It does, and is computed when it is read.
    Virtual,
}

/// What identifies an old row to those who read changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum ReplicaIdentity {
    /// The primary key, if there is one.
    #[default]
    Default,
    /// One of the unique keys.
    Key(usize),
    /// The whole row.
    Full,
    /// Nothing.
    Nothing,
}

/// Columns that refer to a key of another table.
#[derive(Clone, PartialEq, Debug)]
pub struct ForeignKey {
    /// The columns.
    pub columns: Vec<usize>,
    /// The other table.
    pub table: TableId,
    /// The columns of the other table, in the same order.
    pub key: Vec<usize>,
    /// What happens when the other row is deleted.
    pub on_delete: ReferentialAction,
    /// What happens when its key changes.
    pub on_update: ReferentialAction,
}

/// What happens to a row when the row that it refers to changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum ReferentialAction {
    /// The statement fails.
    #[default]
    Refuse,
    /// It changes or is deleted, too.
    Cascade,
    /// Its reference becomes null.
    SetNull,
}

impl ColumnSchema {
    /// A column of small values that may be null.
    pub fn new(name: &str) -> Self {
        ColumnSchema {
            name: SmolStr::new(name),
            initial: Value::Null,
            is_required: false,
            is_dropped: false,
            storage: ColumnStorage::Inline,
            generated: GeneratedColumn::None,
        }
    }
}

impl TableSchema {
    /// The columns that identify an old row. None if all do, or nothing does.
    pub fn identity_key(&self) -> Option<&[usize]> {
        let key = match self.identity {
            ReplicaIdentity::Default => self.primary_key?,
            ReplicaIdentity::Key(key) => key,
            ReplicaIdentity::Full | ReplicaIdentity::Nothing => return None,
        };
        self.unique_keys.get(key).map(Vec::as_slice).filter(|key| !key.is_empty())
    }

    /// The values of a row, also of columns that are newer than the row.
    pub fn complete(&self, values: &[Value]) -> Vec<Value> {
        let newer = self.columns.iter().skip(values.len()).map(|column| &column.initial);
        values.iter().chain(newer).cloned().collect()
    }
}
