//! The log of a database: what has changed, transaction by transaction.

use alloc::sync::Arc;
use alloc::vec::Vec;

use smol_str::SmolStr;

use super::rows::{DatabaseRow, DatabaseTransaction, RowId};
use super::schema::DatabaseSchema;
use super::table::TableId;

/// What happened in a database, in the order in which transactions ended or were prepared.
#[derive(Clone, Debug, Default)]
pub struct ChangeLog {
    /// Its entries. The place of an entry is a position of readers.
    pub entries: Vec<LoggedTransaction>,
}

/// An entry of the log.
#[derive(Clone, Debug)]
pub struct LoggedTransaction {
    /// The transaction.
    pub id: DatabaseTransaction,
    /// What it did.
    pub step: TransactionStep,
    /// Its changes; with the end of a prepared transaction, the same that were prepared.
    pub changes: Arc<[LoggedChange]>,
    /// The schema after it.
    pub schema: Arc<DatabaseSchema>,
}

/// What a transaction did.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TransactionStep {
    /// It is committed.
    Committed,
    /// It is prepared under a name: it can be committed even after a crash.
    Prepared(SmolStr),
    /// What was prepared under a name is committed.
    CommittedPrepared(SmolStr),
    /// What was prepared under a name is undone.
    UndonePrepared(SmolStr),
}

/// A change, and the schema when it was made.
#[derive(Clone, Debug)]
pub struct LoggedChange {
    /// The schema.
    pub(super) schema: Arc<DatabaseSchema>,
    /// The change.
    pub(super) write: LoggedWrite,
}

/// A version of a row.
pub(super) type RowVersion = (RowId, Arc<DatabaseRow>);

/// A change.
#[derive(Clone, Debug)]
pub(super) enum LoggedWrite {
    /// A row is new, has a new version, or is gone.
    Row {
        table: TableId,
        old: Option<RowVersion>,
        new: Option<RowVersion>,
        /// Columns with large values that the update left alone.
        untouched: Vec<usize>,
    },
    /// All rows of these tables are gone.
    Truncated { tables: Vec<TableId>, cascade: bool, restart: bool },
}
