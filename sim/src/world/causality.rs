//! Causality of kernel events: the time, process and cause of each. Recording is optional and does
//! not change the run.
//!
//! The *kernel* is the simulator's event loop. It delivers most events to a *lane*, one thread of a
//! simulated process. An event that arrives at a busy lane waits in the lane's backlog, and is
//! delivered by a later *wake-up* event.
//!
//! An event happens after its cause, and after all earlier events of its process. These two
//! relations form Lamport's *happened before* (Time, Clocks, and the Ordering of Events, 1978).

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt::{Debug, Error, Write};

use crate::node::{Event, NodeId};
use crate::time::Instant;

const CHUNK_EVENTS: usize = 256;

/// A kernel event with its cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CausalEvent {
    /// Time on the simulator's global clock, from which a machine's clock may deviate.
    pub time: Instant,
    /// Process that handled the event; `None` if only the kernel did.
    pub node: Option<NodeId>,
    /// The kind of input that the process received.
    pub kind: CausalKind,
    /// Number of the event whose handler sent the message, set the timer or submitted the disk
    /// operation. `None` for an external cause: a boot, a fault or console input.
    pub cause: Option<u64>,
    /// One-based index of the message's name in [`CausalLog`]; 0 if the event is not a message.
    name: u16,
}

/// Kind of input that an event delivers to a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CausalKind {
    /// No process handled the event.
    Kernel,
    /// The process started.
    Start,
    /// A message from another process.
    Message,
    /// A connection opened, closed or became writable.
    Connection,
    /// A message that the process posted to itself.
    Posted,
    /// A timer fired.
    Timer,
    /// A disk operation completed.
    Disk,
    /// A child process ended.
    Exit,
}

/// All kernel events since recording began, with their causes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CausalLog {
    /// Number of events handled before recording began.
    skipped: u64,
    /// Chunks of [`CHUNK_EVENTS`], which neither growth nor a clone copies.
    full: Vec<Arc<Vec<CausalEvent>>>,
    /// The later events, which include the last one.
    tail: Vec<CausalEvent>,
    /// Interned message names.
    names: Vec<String>,
}

impl CausalLog {
    pub(crate) fn since(skipped: u64) -> Self {
        CausalLog { skipped, ..CausalLog::default() }
    }

    /// Returns an event by its number, as in [`Stamp::event`](crate::watch::Stamp::event).
    pub fn get(&self, event: u64) -> Option<&CausalEvent> {
        let index = usize::try_from(event.checked_sub(self.skipped + 1)?).ok()?;
        match self.full.get(index / CHUNK_EVENTS) {
            Some(chunk) => chunk.get(index % CHUNK_EVENTS),
            None => self.tail.get(index - self.full.len() * CHUNK_EVENTS),
        }
    }

    /// Iterates over all events in order, with their numbers.
    pub fn all(&self) -> impl Iterator<Item = (u64, &CausalEvent)> {
        (self.skipped + 1..).zip(self.full.iter().flat_map(|chunk| chunk.iter()).chain(&self.tail))
    }

    /// Returns the name of the message that an event delivered: its variant, followed by the inner
    /// variant if it only wraps one, as in `Fence` or `Raft Append`.
    pub fn message(&self, event: u64) -> Option<&str> {
        let index = usize::from(self.get(event)?.name).checked_sub(1)?;
        self.names.get(index).map(String::as_str)
    }

    /// Appends the next event.
    pub(crate) fn record(&mut self, time: Instant, cause: u64) {
        let cause = self.resolve_cause(cause);
        if self.tail.len() == CHUNK_EVENTS {
            let chunk = core::mem::replace(&mut self.tail, Vec::with_capacity(CHUNK_EVENTS));
            self.full.push(Arc::new(chunk));
        }
        self.tail.push(CausalEvent { time, node: None, kind: CausalKind::Kernel, cause, name: 0 });
    }

    /// Replaces the cause of the last event. A wake-up uses this to take on the cause of the
    /// waiting event that it delivers.
    pub(crate) fn set_last_cause(&mut self, cause: u64) {
        let cause = self.resolve_cause(cause);
        if let Some(last) = self.tail.last_mut() {
            last.cause = cause;
        }
    }

    /// Returns `event` if a process handled it, and otherwise its cause. This skips kernel-only
    /// events, such as an arrival at a busy lane.
    fn resolve_cause(&self, event: u64) -> Option<u64> {
        match self.get(event) {
            Some(CausalEvent { node: None, cause, .. }) => *cause,
            Some(_) => Some(event),
            None => None,
        }
    }

    /// Records that the last event was delivered to `node`.
    pub(crate) fn record_delivery<M: Debug>(&mut self, node: NodeId, event: &Event<M>) {
        let name = match event {
            Event::Datagram { message, .. } | Event::Received { message, .. } => {
                self.intern_name(message)
            }
            _ => 0,
        };
        let Some(last) = self.tail.last_mut() else { return };
        (last.node, last.name) = (Some(node), name);
        last.kind = match event {
            Event::Start => CausalKind::Start,
            Event::Datagram { .. } | Event::Received { .. } => CausalKind::Message,
            Event::Opened { .. }
            | Event::Accepted { .. }
            | Event::Writable { .. }
            | Event::Closed { .. } => CausalKind::Connection,
            Event::Posted { .. } => CausalKind::Posted,
            Event::Timer { .. } => CausalKind::Timer,
            Event::Disk { .. } => CausalKind::Disk,
            Event::Exited { .. } => CausalKind::Exit,
        };
    }

    /// Returns the one-based index of a message's name in `names`, and adds the name if it is new.
    fn intern_name(&mut self, message: &impl Debug) -> u16 {
        let mut prefix = PrefixWriter(String::with_capacity(64));
        // The writer returns an error to stop formatting once it has enough text.
        let _ = write!(prefix, "{message:?}");
        let name = variant_name(prefix.0);
        let index = self.names.iter().position(|known| *known == name).unwrap_or_else(|| {
            self.names.push(name);
            self.names.len() - 1
        });
        u16::try_from(index + 1).unwrap_or(0)
    }
}

/// Collects the start of a message's debug text. Messages may be large, and the name comes first.
struct PrefixWriter(String);

impl Write for PrefixWriter {
    fn write_str(&mut self, text: &str) -> Result<(), Error> {
        self.0.push_str(text);
        let has_names = text.contains([' ', ',', ')', '[']) || self.0.len() >= 64;
        if has_names { Err(Error) } else { Ok(()) }
    }
}

/// Cuts the `Debug` text of a message down to its variant's name, followed by that of a wrapped
/// variant: `Raft(Append { .. })` gives `Raft Append`.
fn variant_name(mut text: String) -> String {
    fn word(text: &str) -> &str {
        text.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default()
    }
    let outer = word(&text);
    let mut end = outer.len();
    // An inner name that starts with the outer one, as in `Append(AppendRequest { .. })`, would
    // only repeat it, and is left out.
    if let Some(inner) = text[end..].strip_prefix('(').map(word)
        && inner.starts_with(char::is_uppercase)
        && !inner.starts_with(outer)
    {
        let bracket = end;
        end += 1 + inner.len();
        text.replace_range(bracket..=bracket, " ");
    }
    text.truncate(end);
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::MachineId;

    #[test]
    fn events_keep_their_numbers_and_causes_across_chunks() {
        let mut log = CausalLog::since(7);
        for last in 8..8 + 3 * CHUNK_EVENTS as u64 {
            log.record(Instant::ZERO, last - 1);
            log.record_delivery(NodeId { port: 0, machine: MachineId(0) }, &Event::<()>::Start);
            assert_eq!(log.get(last).unwrap().cause, (last > 8).then_some(last - 1));
            assert_eq!(log.get(last + 1), None);
        }
        assert_eq!(log.all().count(), 3 * CHUNK_EVENTS);
        assert!(log.all().all(|(number, event)| log.get(number) == Some(event)));
    }
}
