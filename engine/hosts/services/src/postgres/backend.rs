//! One connection to the server, in version 3 of PostgreSQL's protocol.
//!
//! A *backend* is the process of the server that serves it. This module knows which answers the
//! backend still owes, so that it can read exactly until the backend is idle, or waits for a lock.

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, Signal, kill_process};

use crate::budget::{Budget, footprint};

/// Real time in which a backend must send something.
const TIMEOUT: Timespec = Timespec { tv_sec: 60, tv_nsec: 0 };
pub(super) const PROTOCOL_3: u32 = 3 << 16;

/// A message of either side. `kind` is its letter in the protocol's documentation.
#[derive(Clone, Debug)]
pub(super) struct Message {
    pub(super) kind: u8,
    pub(super) body: Vec<u8>,
}

impl Message {
    pub(super) fn new(kind: u8, body: impl Into<Vec<u8>>) -> Message {
        Message { kind, body: body.into() }
    }

    /// Removes the first message from `bytes`, if it is complete.
    pub(super) fn take(bytes: &mut Vec<u8>) -> Option<Message> {
        let (kind, rest) = bytes.split_first()?;
        let length = (u32::from_be_bytes(*rest.first_chunk()?) as usize).max(4);
        let message = Message::new(*kind, rest.get(4..length)?);
        bytes.drain(..=length);
        Some(message)
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        [&[self.kind][..], &(self.body.len() as u32 + 4).to_be_bytes(), &self.body].concat()
    }

    /// Returns the parts of the body between its zero bytes.
    pub(super) fn strings(&self) -> impl Iterator<Item = &[u8]> {
        self.body.split(|byte| *byte == 0)
    }

    /// Returns a field of an error or a notice.
    pub(super) fn field(&self, letter: u8) -> String {
        let field = self.strings().find_map(|field| field.strip_prefix(&[letter]));
        String::from_utf8_lossy(field.unwrap_or_default()).into_owned()
    }

    /// Returns the columns of a `DataRow` as text. A null is empty.
    fn columns(&self) -> Vec<String> {
        let (mut columns, mut rest) = (Vec::new(), &self.body[2..]);
        while let Some((length, after)) = rest.split_first_chunk() {
            let column;
            (column, rest) = after.split_at(i32::from_be_bytes(*length).max(0) as usize);
            columns.push(String::from_utf8_lossy(column).into_owned());
        }
        columns
    }
}

/// The reason why a backend has nothing more to say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Silence {
    Idle,
    /// A wait for a lock, which the backend has reported.
    Waiting,
    Ended,
}

#[derive(Debug)]
pub(super) struct Backend {
    socket: UnixStream,
    input: Vec<u8>,
    /// A backend that waits for a lock reads nothing, so a write must not block.
    unsent: Vec<u8>,
    /// The kinds of the messages that it has not answered yet.
    owed: VecDeque<u8>,
    /// Whether it skips messages up to the next `Sync`, as it does after an error.
    skips: bool,
    /// Whether it reads the data of a `COPY`.
    pub(super) is_copying: bool,
    pub(super) process_id: i32,
    pub(super) answers: Vec<Message>,
    /// Limits the answers of each [`Backend::read`].
    pub(super) budget: Budget,
}

/// Whether `ReadyForQuery` answers a message: `Query`, `Sync` and `FunctionCall`.
fn ends_in_ready(kind: &u8) -> bool {
    b"QSF".contains(kind)
}

impl Backend {
    /// Sends a startup message. The server's greeting, or its error, is then in `answers`.
    pub(super) fn open<'a>(
        socket: io::Result<UnixStream>,
        parameters: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> Result<Backend, String> {
        let socket = socket.and_then(|socket| socket.set_nonblocking(true).map(|()| socket));
        let text = String::from_iter(parameters.map(|(name, value)| format!("{name}\0{value}\0")));
        let body = [&PROTOCOL_3.to_be_bytes(), text.as_bytes(), b"\0"].concat();
        let mut backend = Backend {
            socket: socket.map_err(|error| format!("PostgreSQL cannot be reached: {error}"))?,
            input: Vec::new(),
            // This message alone has no kind.
            unsent: Message::new(0, body).encode().split_off(1),
            owed: (*b"S").into(),
            skips: false,
            is_copying: false,
            process_id: 0,
            answers: Vec::new(),
            budget: Budget::new(u64::MAX),
        };
        backend.read()?;
        Ok(backend)
    }

    pub(super) fn send(&mut self, messages: &[Message]) {
        for Message { kind, .. } in messages {
            self.skips &= *kind != b'S';
            self.is_copying &= !b"cf".contains(kind);
            // During a `COPY`, the server ignores a `Sync`.
            if b"QSFPBDEC".contains(kind) && !self.skips && !self.is_copying {
                self.owed.push_back(*kind);
            }
        }
        self.unsent.extend(messages.iter().flat_map(Message::encode));
    }

    /// Writes what fits, waits, and reads what has arrived. Returns whether the socket is open.
    fn transfer(&mut self) -> Result<bool, String> {
        // If the backend has ended, the read shows that.
        let written = self.socket.write(&self.unsent).unwrap_or(0);
        self.unsent.drain(..written);
        let flags =
            if self.unsent.is_empty() { PollFlags::IN } else { PollFlags::IN | PollFlags::OUT };
        if poll(&mut [PollFd::new(&self.socket, flags)], Some(&TIMEOUT)) == Ok(0) {
            return Err(format!("PostgreSQL has not answered in {} s", TIMEOUT.tv_sec));
        }
        let result = self.socket.read_to_end(&mut self.input);
        Ok(result.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock))
    }

    pub(super) fn is_done(&self) -> bool {
        self.owed.is_empty()
    }

    /// Adds to `answers` until the backend is silent.
    pub(super) fn read(&mut self) -> Result<Silence, String> {
        let mut is_open = true;
        let mut budget = self.budget;
        while !self.is_done() && !self.is_copying {
            let Some(message) = Message::take(&mut self.input) else {
                if !is_open {
                    return Ok(Silence::Ended);
                }
                is_open = self.transfer()?;
                continue;
            };
            budget.charge(footprint(&message.body));
            if let Err(reason) = budget.check() {
                // The rest of the answer may be endless.
                _ = self.socket.shutdown(Shutdown::Both);
                return Err(reason);
            }
            if message.kind != b'N' || message.field(b'V') != "LOG" {
                self.on_answer(message);
            } else if message.field(b'M').contains("still waiting for") {
                return Ok(Silence::Waiting);
            }
        }
        Ok(Silence::Idle)
    }

    fn on_answer(&mut self, message: Message) {
        let is_extended = !self.owed.front().is_some_and(ends_in_ready);
        match message.kind {
            b'K' => {
                self.process_id = message.body.first_chunk().map_or(0, |id| i32::from_be_bytes(*id))
            }
            b'G' => self.is_copying = true,
            b'Z' => while self.owed.pop_front().is_some_and(|kind| !ends_in_ready(&kind)) {},
            b'E' if is_extended => {
                while self.owed.pop_front_if(|kind| *kind != b'S').is_some() {}
                self.skips = self.is_done();
            }
            // Each of these is the last answer to one message of the extended protocol.
            b'1' | b'2' | b'3' | b'T' | b'n' | b'C' | b'I' | b's' if is_extended => {
                self.owed.pop_front();
            }
            _ => {}
        }
        self.answers.push(message);
    }

    /// Runs statements of the simulator, and returns their rows. The client sees no answer of them.
    pub(super) fn query(&mut self, sql: &str) -> Result<Vec<Vec<String>>, String> {
        let earlier = self.answers.len();
        self.send(&[Message::new(b'Q', format!("{sql}\0"))]);
        let silence = self.read()?;
        let answers = self.answers.split_off(earlier);
        match answers.iter().find(|answer| answer.kind == b'E') {
            Some(error) => Err(format!("PostgreSQL refuses `{sql:.60}`: {}", error.field(b'M'))),
            None if silence != Silence::Idle => Err("PostgreSQL has ended a connection".into()),
            None => {
                Ok(answers.iter().filter(|row| row.kind == b'D').map(Message::columns).collect())
            }
        }
    }

    pub(super) fn signal(&self, signal: Signal) {
        if let Some(process) = Pid::from_raw(self.process_id) {
            _ = kill_process(process, signal);
        }
    }
}

/// Waits for the end of the backend. It closes its side only after it has freed its locks.
impl Drop for Backend {
    fn drop(&mut self) {
        let timeout = Some(std::time::Duration::from_secs(TIMEOUT.tv_sec.cast_unsigned()));
        let blocking =
            self.socket.set_nonblocking(false).and(self.socket.set_read_timeout(timeout));
        if blocking.and(self.socket.shutdown(Shutdown::Write)).is_ok() {
            _ = io::copy(&mut self.socket, &mut io::sink());
        }
    }
}
