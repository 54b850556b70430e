//! A relational database whose changes can be read, as a state machine without I/O that behaves
//! like PostgreSQL 19.
//!
//! A [`Database`](transactions::Database) has tables with unique and foreign keys. Rows change in
//! [`Statement`](statement::Statement)s of transactions, which have savepoints and can be prepared
//! for a commit in two phases. When a transaction commits, or is prepared, its changes go to the
//! [`ChangeLog`](log::ChangeLog). That is all that has to survive a crash: a database can be
//! recovered from it.
//!
//! A [`ChangeReader`](changes::ChangeReader) reads the log from a position on, as subscribers of
//! logical replication do: whole transactions in the order of their commits, with what
//! [`Publication`](publication::Publication)s say of tables, columns and rows.
//!
//! A change can be a [record](record) of an input, too.
//!
//! What differs from PostgreSQL:
//!
//! * A statement that meets rows of another open transaction does not wait: it fails, and the
//!   caller tries again.
//! * A statement sees all that is committed when it begins (`read committed`).
//! * A change of the schema is visible to other transactions at once.
//! * A transaction is read when it ends, however large it is: none is streamed before.

pub mod changes;
pub mod log;
pub mod publication;
pub mod record;
pub mod rows;
pub mod schema;
pub mod statement;
pub mod table;
#[cfg(test)]
mod tests;
pub mod transactions;
