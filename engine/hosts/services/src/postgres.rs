//! A real PostgreSQL in lock step with the simulator.
//!
//! Each run has its own `server`. Each connection of the application is a `session` with one
//! `backend`, and at most one backend runs at a time. A backend that waits for a lock is stopped
//! with `SIGSTOP` until that is free, because waiters that wake together would race. The `sql` of
//! the application is rewritten where it depends on real time. The `tables` are the sinks.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};

use rustix::process::Signal;

use self::backend::{Backend, Message, PROTOCOL_3, Silence};
use self::server::{ADMIN, APPLICATION, Cluster, Server};
use self::session::{Session, Stage, Transaction};
use crate::budget::Budget;
use crate::service::{
    CallKind, DATABASE, Decision, POSTGRES_TLS, Service, ServiceEvent, TableChange,
};
use crate::tables::{Tables, changes, difference};

mod backend;
mod server;
mod session;
mod sql;
mod tables;
#[cfg(test)]
mod tests;

/// The codes that take the place of a version in the first message of a client.
const CANCEL_REQUEST: u32 = 80_877_102;
const TLS_REQUEST: u32 = 80_877_103;
const GSS_REQUEST: u32 = 80_877_104;
/// Returns the id after that of the newest transaction that has ended.
const HORIZON: &str = "SELECT pg_snapshot_xmax(pg_current_snapshot())";

/// A prepared database, from which each run starts.
#[derive(Debug)]
pub struct Postgres {
    cluster: Cluster,
    started: AtomicU64,
}

impl Postgres {
    /// Whether the programs of a server are on this machine, or the user has named their folder.
    pub fn is_installed() -> bool {
        server::is_installed()
    }

    /// Creates a database, and runs `schema`, the text of `file`, in it with `psql`. Needs
    /// PostgreSQL 13 or later.
    ///
    /// # Errors
    /// If PostgreSQL is not installed or does not start, or with the line of a failed statement.
    pub fn create(file: &str, schema: &str) -> Result<Postgres, String> {
        Ok(Postgres { cluster: Cluster::create(file, schema)?, started: AtomicU64::new(0) })
    }

    /// Starts a server for one run. `seed` determines the results of `random()`. `budget` limits
    /// each answer, and the rows of all tables.
    ///
    /// # Errors
    /// If it does not start.
    pub fn start(&self, seed: u64, budget: Budget) -> Result<Box<dyn Service>, String> {
        let number = self.started.fetch_add(1, Ordering::Relaxed);
        let (server, admin) = self.cluster.start_copy(&number.to_string())?;
        let mut reader = server.connect(APPLICATION, &self.cluster.database)?;
        reader.budget = budget;
        Ok(Box::new(Database {
            sessions: BTreeMap::new(),
            admin,
            reader,
            server,
            name: self.cluster.database.clone(),
            requested_name: None,
            seed,
            clock: 0,
            waiting: Vec::new(),
            events: VecDeque::new(),
            shifts_ids: false,
            before_input: None,
            taken: None,
            changes: Tables::new(),
            is_read: true,
        }))
    }
}

#[derive(Debug)]
struct Database {
    sessions: BTreeMap<u64, Session>,
    /// The simulator's own connection.
    admin: Backend,
    /// Reads the tables as the application's role, because that can run the application's casts.
    reader: Backend,
    /// Declared after the connections, which therefore end before it.
    server: Server,
    name: String,
    /// The name by which the application knows the database.
    requested_name: Option<String>,
    seed: u64,
    /// The time that the server has been told last.
    clock: i64,
    /// The connections whose backends are stopped, in the order in which they began to wait.
    waiting: Vec<u64>,
    events: VecDeque<(u64, ServiceEvent)>,
    shifts_ids: bool,
    before_input: Option<Tables>,
    /// The tables at the last call of `take_table_changes`.
    taken: Option<Tables>,
    changes: Tables,
    /// Whether `changes` is current.
    is_read: bool,
}

impl Database {
    fn session(&mut self, id: u64) -> &mut Session {
        self.sessions.get_mut(&id).expect("it is listed")
    }

    /// Returns the number that a query selects; `None` for no row or a null.
    fn number(&mut self, sql: &str) -> Result<Option<u64>, String> {
        Ok(self.admin.query(sql)?.concat().concat().parse().ok())
    }

    /// Does the next piece of work of a session. Returns whether there was any.
    fn step(&mut self, id: u64, now: i64) -> Result<bool, String> {
        let session = self.session(id);
        if matches!(session.stage, Stage::Held | Stage::Waiting) {
            return Ok(false);
        } else if session.backend.is_none() {
            return self.greet(id);
        }
        session.parse();
        let Some(count) = session.next_piece() else { return self.end_if_left(id) };
        if std::mem::replace(&mut self.clock, now) != now {
            self.admin.query(&format!("SELECT setval('stormglass.clock', {now})"))?;
        }
        let is_commit = self.prepare_commit(id)?;
        let session = self.session(id);
        match std::mem::take(&mut session.stage) {
            Stage::Free if is_commit || session.ends_statement() => {
                session.stage = Stage::Held;
                let kind = if is_commit { CallKind::Commit } else { CallKind::Query };
                self.events.push_back((id, ServiceEvent::Call { system: DATABASE.into(), kind }));
                return Ok(true);
            }
            Stage::Decided(Decision::Fail) => session.fail(is_commit),
            _ => session.forward(count),
        }
        self.run(id)?;
        self.wake_free_backends().and(Ok(true))
    }

    /// Notes the transaction that the next request commits. Returns whether that is known to write.
    fn prepare_commit(&mut self, id: u64) -> Result<bool, String> {
        let session = self.session(id);
        let Some(text_writes) = session.may_commit() else { return Ok(false) };
        let (process, is_simple) = (session.backend().process_id, session.is_simple());
        let own =
            self.number(&format!("SELECT backend_xid FROM pg_stat_get_activity({process})"))?;
        let transaction = match own {
            None if is_simple => self.number(HORIZON)?.map(Transaction::From),
            _ => own.map(Transaction::Id),
        };
        self.session(id).committing = transaction;
        Ok(own.is_some() || text_writes)
    }

    /// Lets a backend work until it is idle, waits for a lock or ends.
    fn run(&mut self, id: u64) -> Result<(), String> {
        let mut silence = self.session(id).backend().read()?;
        while silence == Silence::Waiting && !self.is_blocked(id)? {
            silence = self.session(id).backend().read()?;
        }
        let session = self.session(id);
        let mut events = session.take_answers(id);
        if silence == Silence::Waiting {
            session.backend().signal(Signal::STOP);
            session.stage = Stage::Waiting;
            self.waiting.push(id);
            events.push(ServiceEvent::LockWait);
        } else if session.backend().is_done() {
            // Not each commit is recognised, such as one within a procedure.
            self.is_read = false;
            self.report_commit(id)?;
        }
        if silence == Silence::Ended {
            self.sessions.remove(&id);
            events.push(ServiceEvent::Closed);
        }
        self.events.extend(events.into_iter().map(|event| (id, event)));
        Ok(())
    }

    /// Reports the effect of the last request, if that has committed a write.
    fn report_commit(&mut self, id: u64) -> Result<(), String> {
        let transaction = match self.session(id).committing.take() {
            Some(Transaction::Id(own)) => Some(own),
            Some(Transaction::From(old)) => {
                self.number(HORIZON)?.filter(|new| *new > old).map(|new| new - 1)
            }
            None => None,
        };
        if let Some(transaction) = transaction {
            self.events
                .push_back((id, ServiceEvent::Effect { system: DATABASE.into(), id: transaction }));
            if self.shifts_ids {
                tables::shift_ids(&mut self.admin)?;
            }
        }
        Ok(())
    }

    fn is_blocked(&mut self, id: u64) -> Result<bool, String> {
        let process = self.session(id).backend().process_id;
        Ok(self.number(&format!("SELECT (pg_blocking_pids({process}))[1]"))?.is_some())
    }

    fn wake(&mut self, id: u64) -> Result<(), String> {
        self.waiting.retain(|other| *other != id);
        let session = self.session(id);
        session.stage = Stage::Free;
        session.backend().signal(Signal::CONT);
        self.run(id)
    }

    /// Continues the backends whose locks have become free, one at a time. Then collects the
    /// notifications that idle backends have sent.
    fn wake_free_backends(&mut self) -> Result<(), String> {
        let mut next = 0;
        while let Some(id) = self.waiting.get(next).copied() {
            next = if self.is_blocked(id)? { next + 1 } else { self.wake(id).map(|()| 0)? };
        }
        for (id, session) in self.sessions.iter_mut().filter(|(_, session)| session.listens) {
            let notifications = session.take_notifications(*id)?;
            self.events.extend(notifications.into_iter().map(|event| (*id, event)));
        }
        Ok(())
    }

    /// Ends a session whose client has gone. Returns whether it did.
    fn end_if_left(&mut self, id: u64) -> Result<bool, String> {
        if !self.session(id).has_left {
            return Ok(false);
        }
        let session = self.sessions.remove(&id).expect("it is listed");
        let event = match session.wants_tls && session.backend.is_none() {
            true => {
                ServiceEvent::Unserved { address: session.address.clone(), protocol: POSTGRES_TLS }
            }
            false => ServiceEvent::Closed,
        };
        drop(session);
        self.events.push_back((id, event));
        self.wake_free_backends().and(Ok(true))
    }

    /// Handles a message that precedes a session. Returns whether there was one.
    fn greet(&mut self, id: u64) -> Result<bool, String> {
        let session = self.session(id);
        // These messages have no kind.
        let mut bytes = [&[0], &session.input[..]].concat();
        let Some(message) = Message::take(&mut bytes) else { return self.end_if_left(id) };
        session.input = bytes;
        let (code, rest) = message.body.split_first_chunk().unwrap_or((&[0; 4], &[]));
        match u32::from_be_bytes(*code) {
            code @ (TLS_REQUEST | GSS_REQUEST) => {
                session.wants_tls = code == TLS_REQUEST;
                self.events.push_back((id, ServiceEvent::Answer(b"N".to_vec())));
            }
            CANCEL_REQUEST => {
                (session.has_left, session.wants_tls) = (true, false);
                self.cancel(rest.first_chunk().map_or(0, |key| u32::from_be_bytes(*key).into()))?;
            }
            PROTOCOL_3 => self.start_session(id, &String::from_utf8_lossy(rest))?,
            _ => {
                return Err(format!("{} is no PostgreSQL client of protocol 3.0", session.address));
            }
        }
        Ok(true)
    }

    /// Cancels the statement of a connection. Only one that waits can be running.
    fn cancel(&mut self, id: u64) -> Result<(), String> {
        if self.waiting.contains(&id) {
            let process = self.session(id).backend().process_id;
            self.admin.query(&format!("SELECT pg_cancel_backend({process})"))?;
            self.wake(id)?;
        }
        self.wake_free_backends()
    }

    /// Connects a client as the role `app`, whatever user and database its startup message names.
    fn start_session(&mut self, id: u64, text: &str) -> Result<(), String> {
        let words = Vec::from_iter(text.split('\0'));
        let mut parameters =
            BTreeMap::from_iter(words.as_chunks().0.iter().map(|[name, value]| (*name, *value)));
        let user = parameters.insert("user", APPLICATION).unwrap_or_default();
        let (name, options) =
            (self.name.clone(), sql::rewrite(parameters.get("options").unwrap_or(&"")));
        let requested = parameters.insert("database", &name).unwrap_or(user);
        parameters.insert("options", &options);
        parameters.retain(|name, _| !name.is_empty() && !sql::DISABLED_SETTINGS.contains(name));
        let known = self.requested_name.get_or_insert(requested.into());
        if known != requested {
            return Err(format!(
                "the application uses the databases `{known}` and `{requested}`, but a run has \
                 one; give it one name, and a schema for each use"
            ));
        }
        // Migrations may name the user as an owner. The role exists from the second connection on.
        if user != ADMIN {
            _ = self
                .admin
                .query(&format!("CREATE ROLE \"{}\" ROLE app", user.replace('"', "\"\"")));
        }
        let mut backend = Backend::open(self.server.socket(), parameters.into_iter())?;
        if let Some(error) = backend.answers.iter().find(|answer| answer.kind == b'E') {
            return Err(format!("PostgreSQL refuses a connection: {}", error.field(b'M')));
        }
        backend.budget = self.reader.budget;
        let mixed = self.seed.wrapping_mul(1_000_003).wrapping_add(id) % 1_000_000_007;
        backend.query(&format!("SELECT setseed({mixed} / 1000000007.0)"))?;
        self.session(id).backend = Some(backend);
        self.run(id)
    }
}

impl Service for Database {
    fn open(&mut self, connection: u64, address: &str) {
        self.sessions.entry(connection).or_default().address = address.into();
    }

    fn receive(&mut self, connection: u64, bytes: &[u8]) {
        if let Some(session) = self.sessions.get_mut(&connection) {
            session.input.extend(bytes);
        }
    }

    /// As on a real server, a backend that waits goes on until its statement ends.
    fn close(&mut self, connection: u64) {
        if let Some(session) = self.sessions.get_mut(&connection) {
            session.has_left = true;
        }
    }

    fn poll(&mut self, now: i64) -> Result<Option<(u64, ServiceEvent)>, String> {
        for id in Vec::from_iter(self.sessions.keys().copied()) {
            while self.events.is_empty() && self.sessions.contains_key(&id) && self.step(id, now)? {
            }
        }
        Ok(self.events.pop_front())
    }

    fn decide(&mut self, connection: u64, decision: Decision) {
        if let Some(session) = self.sessions.get_mut(&connection) {
            session.stage = Stage::Decided(decision);
        }
    }

    fn begin_input(&mut self, shifts_ids: bool) -> Result<(), String> {
        let locked = "a transaction that changes the schema is still open when the input begins";
        self.before_input = Some(tables::read(&mut self.reader)?.ok_or(locked)?);
        self.shifts_ids = shifts_ids;
        if shifts_ids { tables::shift_ids(&mut self.admin) } else { Ok(()) }
    }

    fn sinks(&mut self) -> Result<Option<Tables>, String> {
        if let Some(before) = self.before_input.as_ref().filter(|_| !self.is_read) {
            let Some(after) = tables::read(&mut self.reader)? else { return Ok(None) };
            (self.changes, self.is_read) = (changes(before, &after), true);
        }
        Ok(Some(self.changes.clone()))
    }

    fn take_table_changes(&mut self) -> Result<Vec<TableChange>, String> {
        let Some(first) = &self.before_input else { return Ok(Vec::new()) };
        let Some(now) = tables::read(&mut self.reader)? else { return Ok(Vec::new()) };
        let changes = match &self.taken {
            Some(taken) => difference(taken, &now, false),
            None => {
                [difference(&Tables::new(), first, true), difference(first, &now, false)].concat()
            }
        };
        self.taken = Some(now);
        Ok(changes)
    }
}

/// Kills the stopped backends, which could not end by themselves. The server then ends all others.
impl Drop for Database {
    fn drop(&mut self) {
        for id in std::mem::take(&mut self.waiting) {
            self.session(id).backend().signal(Signal::KILL);
        }
    }
}
