//! Adapts a user's handler to the simulator's process interface, and splits and coalesces stream
//! data as TCP does.
//!
//! A *lane* is a simulated thread. All handlers run on the lane `MAIN`. A *report* is a check or a
//! journal entry. If it follows a blocking disk operation, it waits on another lane until that
//! operation has finished.

use std::convert::Infallible;
use std::fmt;
use std::rc::Rc;

use stormglass_sim::node::{CloseReason, ConnId, Context, Event, Lane, NodeId, Process};
use stormglass_sim::time::Span;

use super::messages::{UserMessage, Wire};
use super::{Handler, Host, HostState, MAIN, StreamEvent};
use crate::fault::roster::WRITE;
use crate::host::recorder::{Reporter, Shared};
use crate::panics;
use crate::trace::EntryKind;

/// Maximum time for which bytes wait to be read, so that later ones can join them.
const MAX_READ_DELAY: Span = Span::micros(200);

pub(crate) type Start<M> = Rc<dyn Fn(&mut Host<M>) -> Result<Box<dyn Handler<M>>, String>>;

/// A user's handler as a process of the simulator. Not `Clone`, so that its world cannot be cloned
/// either.
pub(crate) struct Hosted<M: UserMessage> {
    /// `None` until the process has started.
    pub(crate) handler: Option<Box<dyn Handler<M>>>,
    state: HostState,
    shared: Rc<Shared>,
    start: Start<M>,
}

impl<M: UserMessage> Hosted<M> {
    pub(crate) fn new(start: Start<M>, shared: Rc<Shared>) -> Self {
        Hosted { handler: None, state: HostState::default(), shared, start }
    }

    /// Returns a fresh process for the next incarnation.
    pub(crate) fn incarnate(&self) -> Self {
        Hosted::new(self.start.clone(), self.shared.clone())
    }
}

/// A real crash runs no destructor, so one must neither reach the disk nor fail the run.
impl<M: UserMessage> Drop for Hosted<M> {
    fn drop(&mut self) {
        if let Some(handle) = &self.state.disk {
            handle.slot().disk = None;
        }
        panics::drop_quietly(self.handler.take());
    }
}

impl<M: UserMessage> fmt::Debug for Hosted<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Hosted")
    }
}

impl<M: UserMessage> From<Infallible> for Hosted<M> {
    fn from(never: Infallible) -> Self {
        match never {}
    }
}

impl<M: UserMessage> Process for Hosted<M> {
    type Protocol = Wire<M>;

    #[inline(always)]
    fn on_event(&mut self, lane: Lane, event: Event<Wire<M>>, cx: &mut dyn Context<Wire<M>>) {
        let (shared, state) = (&self.shared, &mut self.state);
        match (event, self.handler.as_deref_mut()) {
            // Fast path: a message, with no journal to write, no disk to lend and no waiting
            // report.
            (Event::Datagram { from, message: Wire::User(_, message) }, Some(handler))
                if state.is_plain(shared) && state.reports.is_empty() =>
            {
                handler.on_message(from, message, &mut Host { cx, shared, state });
            }
            (event, _) => self.on_any_event(lane, event, cx),
        }
    }
}

impl<M: UserMessage> Hosted<M> {
    #[inline(never)]
    fn on_any_event(&mut self, lane: Lane, event: Event<Wire<M>>, cx: &mut dyn Context<Wire<M>>) {
        let host = &mut Host { cx, shared: &self.shared, state: &mut self.state };
        if lane == MAIN && !host.state.reports.is_empty() {
            host.run_reports(|_, _| true);
        }
        host.lend_disk();
        match (event, self.handler.as_deref_mut()) {
            (Event::Datagram { from, message: Wire::User(number, message) }, Some(handler)) => {
                host.log_io(EntryKind::Receives, Some(from), number, format_args!("{message:?}"));
                handler.on_message(from, message, host);
            }
            (Event::Posted { message: Wire::Due(event) }, _) => {
                host.run_reports(|on, cause| on <= lane && cause == event)
            }
            (Event::Start, _) => {
                host.log_io(EntryKind::Starts, None, host.incarnation().into(), format_args!(""));
                self.handler = (self.start)(host).map_err(|error| host.exit(error)).ok();
            }
            (event, Some(handler)) => host.dispatch(event, handler),
            (_, None) => {}
        }
    }
}

impl<M: UserMessage> Host<'_, M> {
    /// Runs the first waiting reports, while `is_due` accepts their lane and event.
    fn run_reports(&mut self, is_due: impl Fn(Lane, u64) -> bool) {
        let now = self.reporter();
        while let Some((_, _, event, report)) =
            self.state.reports.pop_front_if(|(lane, _, event, _)| is_due(*lane, *event))
        {
            self.run_report(report, Reporter { event, ..now });
        }
    }

    fn dispatch(&mut self, event: Event<Wire<M>>, handler: &mut dyn Handler<M>) {
        match event {
            Event::Timer { timer, token } => match self.state.unread.get(&ConnId(token)) {
                // A timer set by `read_later` uses the stream id as its token.
                Some((bytes, _, read_timer)) if *read_timer == timer => {
                    let total = bytes.len() as u64;
                    // One read in three returns a random prefix of the bytes.
                    let len = if self.below(3) == 0 { 1 + self.below(total) } else { total };
                    self.read(ConnId(token), len as usize, handler);
                }
                _ => {
                    self.log(EntryKind::Timer, format_args!("{token}"));
                    handler.on_timer(token, self);
                }
            },
            Event::Received { conn, peer, message: Wire::Bytes(bytes) } => {
                match self.state.unread.get_mut(&conn) {
                    Some((unread, ..)) => unread.extend(bytes),
                    None => self.read_later(conn, peer, bytes.into()),
                }
            }
            Event::Opened { conn, peer } => {
                self.log(EntryKind::Stream, format_args!("is connected to {peer}"));
                handler.on_stream(conn, StreamEvent::Opened(peer), self);
            }
            Event::Accepted { conn, peer } => {
                self.log(EntryKind::Stream, format_args!("accepts a stream from {peer}"));
                handler.on_stream(conn, StreamEvent::Accepted(peer), self);
            }
            Event::Writable { conn } => handler.on_stream(conn, StreamEvent::Writable, self),
            Event::Closed { conn, peer, reason } => {
                self.state.closing = Some(conn);
                self.read(conn, usize::MAX, handler);
                let how = match reason {
                    CloseReason::Refused => "is refused",
                    CloseReason::Closed => "is closed",
                    CloseReason::Reset => "is reset",
                    CloseReason::TimedOut => "times out",
                };
                if self.state.closing.take().is_some() {
                    self.act(|host| {
                        host.log(EntryKind::Stream, format_args!("the stream with {peer} {how}"))
                    });
                    handler.on_stream(conn, StreamEvent::Closed(reason), self);
                }
            }
            Event::Disk { ticket, result } => {
                self.log(EntryKind::Disk, format_args!("result {result:?}"));
                self.act(|host| host.pass(WRITE));
                handler.on_disk(ticket, result, self);
            }
            Event::Posted { message: Wire::Command(command) } => handler.on_command(&command, self),
            other => unreachable!("no host causes {other:?}"),
        }
    }

    /// Buffers `bytes`, and sets a timer that passes them to the handler after a random delay.
    fn read_later(&mut self, stream: ConnId, peer: NodeId, bytes: Vec<u8>) {
        if !bytes.is_empty() {
            let delay = Span(self.below(MAX_READ_DELAY.0));
            let timer = self.cx.set_timer(MAIN, delay, stream.0);
            self.state.unread.insert(stream, (bytes, peer, timer));
        }
    }

    /// Passes up to `len` unread bytes to the handler.
    fn read(&mut self, stream: ConnId, len: usize, handler: &mut dyn Handler<M>) {
        let Some((mut bytes, peer, timer)) = self.state.unread.remove(&stream) else { return };
        self.cancel_timer(timer);
        self.read_later(stream, peer, bytes.split_off(len.min(bytes.len())));
        self.log_io(
            EntryKind::Receives,
            Some(peer),
            0,
            format_args!("\"{}\"", bytes.escape_ascii()),
        );
        handler.on_stream(stream, StreamEvent::Data(bytes), self);
    }
}
