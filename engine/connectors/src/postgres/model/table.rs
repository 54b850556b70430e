//! Table definitions.

use alloc::vec::Vec;

use smol_str::SmolStr;

use stormglass_api::value::Value;

/// Id of a table. Older tables have lower numbers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct TableId(pub u32);

/// Definition of a table.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct TableSchema {
    /// The PostgreSQL schema that contains the table, such as `public`.
    pub namespace: SmolStr,
    /// Name of the table, without its namespace.
    pub name: SmolStr,
    /// Columns of the table. A dropped column keeps its index.
    pub columns: Vec<ColumnSchema>,
    /// Column indexes of each unique key. Rows with a null in the key never conflict. A dropped key
    /// keeps its index and has no columns.
    pub unique_keys: Vec<Vec<usize>>,
    /// Index of the primary key in `unique_keys`.
    pub primary_key: Option<usize>,
    /// Columns that identify an old row to change readers.
    pub identity: ReplicaIdentity,
    /// References from this table to other tables.
    pub foreign_keys: Vec<ForeignKey>,
    /// Whether changes are not logged, so that rows do not survive a crash.
    pub is_unlogged: bool,
    /// Whether the table stores its rows in partitions and has none of its own.
    pub is_partitioned: bool,
    /// Parent table, if this table is a partition.
    pub partition_of: Option<TableId>,
}

/// Definition of a column.
#[derive(Clone, PartialEq, Debug)]
pub struct ColumnSchema {
    /// Name of the column.
    pub name: SmolStr,
    /// Value of the column in rows that were written before it was added.
    pub initial: Value,
    /// Constant `DEFAULT` of the column; null if it has none.
    pub default: Value,
    /// Zero of the column's type: 0, false or the empty string.
    pub zero: Value,
    /// Whether the column is `NOT NULL`.
    pub is_required: bool,
    /// Whether the column was dropped. It keeps its index.
    pub is_dropped: bool,
    /// How large values are stored.
    pub storage: ColumnStorage,
    /// Whether and how the value is computed from other columns.
    pub generated: GeneratedColumn,
}

/// TOAST strategy of a column: how its large values are stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ColumnStorage {
    /// Always in the row (`PLAIN`, and `MAIN`).
    Inline,
    /// Moved out of line if the row is too large (`EXTERNAL`).
    External,
    /// Compressed, then moved out of line if the row is still too large (`EXTENDED`).
    Compressed,
}

/// Whether and how a column is computed from other columns.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum GeneratedColumn {
    /// An ordinary column.
    #[default]
    None,
    /// Computed on write and stored.
    Stored,
    /// Computed on read.
    Virtual,
}

/// Columns that identify an old row to change readers (PostgreSQL's `REPLICA IDENTITY`).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum ReplicaIdentity {
    /// The primary key, if there is one.
    #[default]
    Default,
    /// The unique key with this index.
    Key(usize),
    /// The whole row.
    Full,
    /// No identity: updates and deletes cannot be published.
    Nothing,
}

/// Columns that refer to a key of another table.
#[derive(Clone, PartialEq, Debug)]
pub struct ForeignKey {
    /// Referencing columns.
    pub columns: Vec<usize>,
    /// The referenced table.
    pub table: TableId,
    /// Referenced columns, in the same order as `columns`.
    pub referenced_columns: Vec<usize>,
    /// Action when the referenced row is deleted (`ON DELETE`).
    pub on_delete: ReferentialAction,
    /// Action when the referenced key changes (`ON UPDATE`).
    pub on_update: ReferentialAction,
}

/// Effect on a row when the row that it references is updated or deleted.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum ReferentialAction {
    /// The statement fails.
    #[default]
    Refuse,
    /// The referencing row is updated or deleted too.
    Cascade,
    /// The referencing columns are set to null.
    SetNull,
}

impl ColumnSchema {
    /// Creates a nullable column with inline storage.
    pub fn new(name: &str) -> Self {
        ColumnSchema {
            name: SmolStr::new(name),
            initial: Value::Null,
            default: Value::Null,
            zero: Value::Int(0),
            is_required: false,
            is_dropped: false,
            storage: ColumnStorage::Inline,
            generated: GeneratedColumn::None,
        }
    }
}

impl TableSchema {
    /// Returns the key columns of the replica identity; `None` if the identity is the whole row or
    /// there is none.
    pub fn identity_key(&self) -> Option<&[usize]> {
        let key = match self.identity {
            ReplicaIdentity::Default => self.primary_key?,
            ReplicaIdentity::Key(key) => key,
            ReplicaIdentity::Full | ReplicaIdentity::Nothing => return None,
        };
        self.unique_keys.get(key).map(Vec::as_slice).filter(|key| !key.is_empty())
    }

    /// Pads a row with the initial values of the columns that were added after it was written.
    pub fn pad_row(&self, values: &[Value]) -> Vec<Value> {
        let newer = self.columns.iter().skip(values.len()).map(|column| &column.initial);
        values.iter().chain(newer).cloned().collect()
    }
}
