//! The change log of a database, one entry per transaction step.

use alloc::sync::Arc;
use alloc::vec::Vec;

use smol_str::SmolStr;

use super::rows::{DatabaseRow, DatabaseTransaction, RowId};
use super::schema::DatabaseSchema;
use super::table::TableId;

/// Changes of a database, in the order in which transactions ended or were prepared.
#[derive(Clone, Debug, Default)]
pub struct ChangeLog {
    /// Log entries. A reader's position is an index into this list.
    pub entries: Vec<LoggedTransaction>,
}

/// A log entry: one step of a transaction, with the transaction's changes.
#[derive(Clone, Debug)]
pub struct LoggedTransaction {
    /// Id of the transaction.
    pub id: DatabaseTransaction,
    /// The step that this entry records.
    pub step: TransactionStep,
    /// Changes of the transaction. The commit or rollback of a prepared transaction repeats them.
    pub changes: Arc<[LoggedChange]>,
    /// Schema at the time of this entry.
    pub schema: Arc<DatabaseSchema>,
}

/// A step of a transaction that is written to the log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TransactionStep {
    /// Committed in one phase.
    Committed,
    /// Prepared under this name: the transaction can be committed even after a crash.
    Prepared(SmolStr),
    /// The transaction that was prepared under this name is committed.
    CommittedPrepared(SmolStr),
    /// The transaction that was prepared under this name is rolled back.
    RolledBackPrepared(SmolStr),
}

/// A change, with the schema at the time it was made.
#[derive(Clone, Debug)]
pub struct LoggedChange {
    pub(super) schema: Arc<DatabaseSchema>,
    pub(super) write: LoggedWrite,
}

pub(super) type RowVersion = (RowId, Arc<DatabaseRow>);

#[derive(Clone, Debug)]
pub(super) enum LoggedWrite {
    /// An insert (no `old`), an update, or a delete (no `new`).
    Row {
        table: TableId,
        old: Option<RowVersion>,
        new: Option<RowVersion>,
        /// Columns with out-of-line values that the update did not change.
        unchanged_toast: Vec<usize>,
    },
    Truncated {
        tables: Vec<TableId>,
        cascade: bool,
        restart_identity: bool,
    },
}
