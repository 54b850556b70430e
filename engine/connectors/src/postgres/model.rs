//! A relational database with change data capture, modeled on PostgreSQL 19 as a state machine
//! without I/O.
//!
//! A [`Database`](transactions::Database) has tables with unique and foreign keys. Rows change in
//! [`Statement`](statement::Statement)s of transactions, which support savepoints and two-phase
//! commit. When a transaction commits or is prepared, its changes go to the
//! [`ChangeLog`](log::ChangeLog). Only the log has to survive a crash: the database can be
//! recovered from it.
//!
//! A [`ChangeReader`](changes::ChangeReader) reads the log from a position on, like a subscriber of
//! logical replication: whole transactions in commit order, limited to the tables, columns and rows
//! that [`Publication`](publication::Publication)s select. A [`slot`] keeps its position.
//!
//! A change can also be written as an input [`record`].
//!
//! Differences from PostgreSQL:
//!
//! * A statement that conflicts with another open transaction does not wait: it fails, and the
//!   caller retries.
//! * A statement sees all that is committed when it begins (`read committed`).
//! * A change of the schema is visible to other transactions at once.
//! * A transaction is read only when it ends, however large it is: there is no streaming.

pub mod changes;
pub mod log;
pub mod publication;
pub mod record;
pub mod rows;
pub mod schema;
pub mod slot;
pub mod statement;
pub mod table;
#[cfg(test)]
mod tests;
pub mod transactions;
