//! The interface between the simulator and a service.
//!
//! A *call* is a request that can fail: a commit, another statement, or an HTTP request. The
//! service reports it, and holds its connection until the simulator has made a [`Decision`].

use std::collections::BTreeMap;

use serde_json::Value;

/// The name of the database in events.
pub const DATABASE: &str = "database";
/// The protocol of a client of the database that insists on TLS.
pub const POSTGRES_TLS: &str = "PostgreSQL with TLS";

/// Something that has happened on one connection.
#[derive(Clone, Debug, PartialEq)]
pub enum ServiceEvent {
    /// A call to this system waits for [`Service::decide`].
    Call {
        system: String,
        kind: CallKind,
    },
    /// A call has had its effect. The ids of later effects are higher.
    Effect {
        system: String,
        id: u64,
    },
    /// The service has answered with an error of its own. `code` is an SQLSTATE.
    Error {
        code: String,
        message: String,
    },
    /// A statement waits for a lock of another connection.
    LockWait,
    /// Bytes that tell the client to make its call. Their loss is not that of an answer.
    Permit(Vec<u8>),
    Answer(Vec<u8>),
    Closed,
    /// The client needs a server that does not exist.
    Unserved {
        address: String,
        protocol: &'static str,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallKind {
    /// The commit of a transaction that has written.
    Commit,
    /// Any other statement that reads or writes rows.
    Query,
    Http,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The call has its effect, even if its client has gone.
    Proceed,
    /// The call has no effect, and is answered with an error.
    Fail,
}

/// A row of a table, or a request to a stub.
#[derive(Clone, Debug, PartialEq)]
pub struct StoredRow {
    /// The primary key or the idempotency key; null if there is none.
    pub key: Value,
    pub value: Value,
    /// The upper bound of the id of the [`ServiceEvent::Effect`] that has written the row.
    pub effect: u64,
}

/// A change in the number of copies of a row of a table.
#[derive(Clone, Debug, PartialEq)]
pub struct TableChange {
    pub sink: String,
    pub row: StoredRow,
    pub copies: i64,
    /// Whether it has happened before the input.
    pub is_initial: bool,
}

pub trait Service {
    /// Accepts a connection to `address`, which is `HOST:PORT`.
    fn open(&mut self, connection: u64, address: &str);
    /// Buffers bytes from a client. [`Service::poll`] handles them.
    fn receive(&mut self, connection: u64, bytes: &[u8]);
    /// Notes that a client has gone. Its complete requests are still handled.
    fn close(&mut self, connection: u64);
    /// Returns the next event and its connection, or `None` if there is no work. `now` is in
    /// milliseconds since 1970.
    ///
    /// # Errors
    /// If the run cannot continue, with the reason and its remedy.
    fn poll(&mut self, now: i64) -> Result<Option<(u64, ServiceEvent)>, String>;
    /// Continues a connection after its [`ServiceEvent::Call`].
    fn decide(&mut self, connection: u64, decision: Decision);
    /// Marks the start of the input. What was written until then is set-up, and not output. With
    /// `shifts_ids`, generated ids differ from those of other runs, which reveals them.
    ///
    /// # Errors
    /// As [`Service::poll`].
    fn begin_input(&mut self, shifts_ids: bool) -> Result<(), String>;
    /// Returns the output so far, by the name of its sink; `None` while a lock hides it.
    ///
    /// # Errors
    /// As [`Service::poll`].
    fn sinks(&mut self) -> Result<Option<BTreeMap<String, Vec<StoredRow>>>, String>;
    /// Returns the committed changes of tables since the last call. Together they give all rows.
    ///
    /// # Errors
    /// As [`Service::poll`].
    fn take_table_changes(&mut self) -> Result<Vec<TableChange>, String> {
        Ok(Vec::new())
    }
}
