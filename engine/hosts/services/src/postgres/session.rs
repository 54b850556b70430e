//! One connection of the application: its queued requests, and which of them commit.
//!
//! A commit is a `Query` or an `Execute` of `COMMIT`, or else a `Query` or a `Sync` outside of a
//! transaction block. Requests are forwarded in *pieces*, and one that can commit is a piece of its
//! own.

use std::collections::{BTreeMap, VecDeque};

use super::backend::{Backend, Message};
use super::sql::{Verbs, rewrite};
use crate::service::{Decision, ServiceEvent};

const DEADLOCK: &str = "40P01";
/// The answer to a call that a fault has failed: `disk_full`.
const INJECTED_ERROR: &str = "SERROR\0VERROR\0C53100\0Mcould not extend file: injected fault\0\0";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Stage {
    #[default]
    Free,
    /// The next request is a call, and waits for a decision.
    Held,
    Decided(Decision),
    /// A wait for a lock, during which the backend is stopped.
    Waiting,
}

#[derive(Debug, Default)]
pub(super) struct Session {
    pub(super) address: String,
    /// The bytes that are not yet a whole message.
    pub(super) input: Vec<u8>,
    /// `None` until the client has sent its startup message.
    pub(super) backend: Option<Backend>,
    pub(super) stage: Stage,
    pub(super) has_left: bool,
    /// Whether it has asked for TLS.
    pub(super) wants_tls: bool,
    /// Whether it has run `LISTEN`.
    pub(super) listens: bool,
    /// During a piece that may commit, the id of its transaction, or else the lowest that it can
    /// get.
    pub(super) committing: Option<Transaction>,
    queue: VecDeque<(Message, Verbs)>,
    /// The verbs of the statements (`P`) and the portals (`B`), by name. JDBC sends the text of
    /// `COMMIT` once, and then only its name.
    named: BTreeMap<(u8, Vec<u8>), Verbs>,
    in_block: bool,
    /// Whether the last answer has said that no transaction is open.
    is_idle: bool,
    /// Whether a statement about rows has been executed since the last `Sync`.
    has_statement: bool,
    /// Whether requests are dropped up to the next `Sync`, after an injected error.
    discards: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Transaction {
    Id(u64),
    /// The transaction may not have written yet.
    From(u64),
}

impl Session {
    /// Moves the complete messages of the input to the queue.
    pub(super) fn parse(&mut self) {
        while let Some(mut message) = Message::take(&mut self.input) {
            let strings = Vec::from_iter(message.strings().take(2).map(<[u8]>::to_vec));
            let (first, second) = (&strings[0], strings.last().expect("a split has a part"));
            let named = |kind, name: &Vec<u8>| self.named.get(&(kind, name.clone())).copied();
            let verbs = match message.kind {
                b'Q' => rewrite_text(&mut message, 0, first),
                b'P' => rewrite_text(&mut message, first.len() + 1, second),
                b'B' => named(b'P', second).unwrap_or_default(),
                b'E' => named(b'B', first).unwrap_or_default(),
                _ => Verbs::default(),
            };
            if b"PB".contains(&message.kind) {
                self.named.insert((message.kind, first.clone()), verbs);
            }
            self.listens |= verbs.listens;
            self.discards &= message.kind != b'S';
            match message.kind {
                b'X' => self.has_left = true,
                _ if self.discards => {}
                _ => self.queue.push_back((message, verbs)),
            }
        }
    }

    /// Returns the number of messages in the next piece, if that is complete.
    pub(super) fn next_piece(&self) -> Option<usize> {
        let needs_answer = |(message, verbs): &(Message, Verbs)| {
            b"QSFHcf".contains(&message.kind) || message.kind == b'E' && verbs.commits
        };
        let end = self.queue.iter().position(needs_answer)?;
        let ends_copy = b"cf".contains(&self.queue[end].0.kind);
        Some(if end == 0 || ends_copy { end + 1 } else { end })
    }

    /// Returns the next request, unless the backend ignores it because it reads a `COPY`.
    fn next_request(&self) -> Option<&(Message, Verbs)> {
        self.queue
            .front()
            .filter(|_| self.backend.as_ref().is_some_and(|backend| !backend.is_copying))
    }

    /// If the next request can commit, returns whether its text also writes.
    pub(super) fn may_commit(&self) -> Option<bool> {
        let (message, verbs) = self.next_request()?;
        let commits = match message.kind {
            b'Q' => verbs.commits || !self.in_block && !verbs.begins,
            b'E' => verbs.commits,
            b'S' => !self.in_block,
            _ => false,
        };
        commits.then_some(verbs.writes)
    }

    /// Whether the next request is a `Query`, which can write and commit in one step.
    pub(super) fn is_simple(&self) -> bool {
        self.queue.front().is_some_and(|(message, _)| message.kind == b'Q')
    }

    /// Whether the next request completes a statement about rows. Pools also send empty ones.
    pub(super) fn ends_statement(&self) -> bool {
        self.next_request().is_some_and(|(message, verbs)| match message.kind {
            b'Q' => verbs.reads || verbs.writes,
            kind => kind == b'S' && self.has_statement,
        })
    }

    pub(super) fn backend(&mut self) -> &mut Backend {
        self.backend.as_mut().expect("the client has sent its startup message")
    }

    /// Sends a piece, with a `Flush` so that the backend answers it.
    pub(super) fn forward(&mut self, count: usize) {
        let mut piece = Vec::new();
        for (message, verbs) in self.queue.drain(..count) {
            self.has_statement |= message.kind == b'E' && (verbs.reads || verbs.writes);
            self.has_statement &= message.kind != b'S';
            piece.push(message);
        }
        piece.push(Message::new(b'H', []));
        self.is_idle = false;
        self.backend().send(&piece);
    }

    /// Answers the next request with an error. A failed commit ends its transaction, and another
    /// statement leaves it aborted.
    pub(super) fn fail(&mut self, is_commit: bool) {
        _ = self.backend().query(if is_commit { "ROLLBACK" } else { "SELECT 1 / 0" });
        self.backend().answers.push(Message::new(b'E', INJECTED_ERROR));
        (self.in_block, self.committing) = (self.in_block && !is_commit, None);
        self.has_statement = false;
        // The backend answers a `Sync` with the `ReadyForQuery` that the client now expects.
        if self.is_simple() {
            self.queue[0] = (Message::new(b'S', []), Verbs::default());
        }
        while self.queue.pop_front_if(|(message, _)| message.kind != b'S').is_some() {}
        self.discards = self.queue.is_empty();
    }

    /// Returns the notifications for a client that is idle. A round trip ensures that the backend
    /// has sent them.
    pub(super) fn take_notifications(
        &mut self,
        connection: u64,
    ) -> Result<Vec<ServiceEvent>, String> {
        if self.stage != Stage::Free || !self.is_idle {
            return Ok(Vec::new());
        }
        let backend = self.backend();
        backend.send(&[Message::new(b'S', [])]);
        backend.read()?;
        backend.answers.retain(|answer| answer.kind == b'A');
        Ok(self.take_answers(connection))
    }

    /// Takes the answers of the backend, without what differs between runs. `connection` replaces
    /// process ids. Returns an event for each error, and then the bytes.
    pub(super) fn take_answers(&mut self, connection: u64) -> Vec<ServiceEvent> {
        let (mut events, mut bytes) = (Vec::new(), Vec::new());
        for mut answer in std::mem::take(&mut self.backend().answers) {
            match (answer.kind, &answer.body[..]) {
                (b'Z', status) => (self.in_block, self.is_idle) = (status != b"I", status == b"I"),
                (b'C', b"BEGIN\0" | b"START TRANSACTION\0") => self.in_block = true,
                (b'C', b"COMMIT\0") => self.in_block = false,
                (b'C', b"ROLLBACK\0") => self.committing = None,
                (b'K', _) => answer.body = (connection << 32).to_be_bytes().to_vec(),
                (b'A', _) => answer.body[..4].fill(0),
                (b'E', _) => {
                    let (code, message) = (answer.field(b'C'), answer.field(b'M'));
                    if code == DEADLOCK {
                        // Its detail has the ids of processes.
                        let kept = answer.strings().filter(|field| !field.starts_with(b"D"));
                        answer.body = Vec::from_iter(kept).join(&0);
                    }
                    self.committing = None;
                    events.push(ServiceEvent::Error { code, message });
                }
                _ => {}
            }
            bytes.extend(answer.encode());
        }
        events.extend((!bytes.is_empty()).then_some(ServiceEvent::Answer(bytes)));
        events
    }
}

/// Rewrites the SQL `text`, which is at `start` in the body of a message. Returns its verbs.
fn rewrite_text(message: &mut Message, start: usize, text: &[u8]) -> Verbs {
    let Some(sql) = str::from_utf8(text).ok().filter(|_| start < message.body.len()) else {
        return Verbs::default();
    };
    message.body.splice(start..start + text.len(), rewrite(sql).bytes());
    Verbs::of(sql)
}
