//! The API for a user's process: a [`Handler`] receives events, and acts through its [`Host`].
//!
//! A handler takes no virtual time, but each blocking disk operation delays the effects that follow
//! it: messages, timers, observations and checks. These are lost if the process dies first.
//!
//! A lane is a simulated thread of a process. A report is a call to the `Recorder`, which holds the
//! checks and the journal of the run. A point is a place in the code at which a fault can be
//! injected.

use std::any::{Any, type_name};
use std::cell::Cell;
use std::collections::VecDeque;
use std::fmt::{self, Debug, Display};
use std::panic::Location;
use std::rc::Rc;

use stormglass_sim::node::{
    CloseReason, ConnId, Context, DiskError, DiskOp, DiskReply, DiskTicket, Lane, NodeId, TimerId,
    WriteError,
};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use crate::disk::DiskHandle;
use crate::fault::roster::{SEND, SYNC, address};
pub use crate::host::recorder::Reporter;
use crate::host::recorder::{Action, Recorder, Shared};
use crate::outcome::FailureEvidence;
use crate::trace::EntryKind;

pub mod disk;
pub(crate) mod messages;
pub(crate) mod process;
pub(crate) mod recorder;

pub use messages::UserMessage;
use messages::{Wire, Yield};

/// The lane on which all handlers run. Other lanes only serve as timers for delayed reports.
const MAIN: Lane = Lane(0);

/// A process whose messages have the type `M`. It need not be `Clone`, `Debug` or `Send`.
///
/// If an event arrives whose method is not implemented, the run ends with an error.
pub trait Handler<M: UserMessage>: Any {
    /// Receives a message that another process passed to [`Host::send`].
    fn on_message(&mut self, _from: NodeId, _message: M, host: &mut Host<M>) {
        host.refuse_event(type_name::<Self>(), "on_message");
    }
    /// Receives the token of [`Host::set_timer`].
    fn on_timer(&mut self, _token: u64, host: &mut Host<M>) {
        host.refuse_event(type_name::<Self>(), "on_timer");
    }
    /// Receives an event of a byte stream; see [`Host::connect`].
    fn on_stream(&mut self, _stream: ConnId, _event: StreamEvent, host: &mut Host<M>) {
        host.refuse_event(type_name::<Self>(), "on_stream");
    }
    /// Receives the result of [`Host::submit`].
    fn on_disk(
        &mut self,
        _ticket: DiskTicket,
        _result: Result<DiskReply, DiskError>,
        host: &mut Host<M>,
    ) {
        host.refuse_event(type_name::<Self>(), "on_disk");
    }
    /// Receives the text of a `command` in the fault plan.
    fn on_command(&mut self, _command: &str, host: &mut Host<M>) {
        host.refuse_event(type_name::<Self>(), "on_command");
    }
}

/// The return value of a function that starts a process: a handler, or a `Result` with one. After
/// an error, the process exits and restarts. `Form` only keeps the two implementations from
/// overlapping.
pub trait Started<M, Form> {
    /// Boxes the handler.
    ///
    /// # Errors
    /// The message of the start function's error.
    fn into_handler(self) -> Result<Box<dyn Handler<M>>, String>;
}

impl<M: UserMessage, H: Handler<M>> Started<M, ()> for H {
    fn into_handler(self) -> Result<Box<dyn Handler<M>>, String> {
        Ok(Box::new(self))
    }
}

impl<M: UserMessage, H: Handler<M>, E: Display> Started<M, (E,)> for Result<H, E> {
    fn into_handler(self) -> Result<Box<dyn Handler<M>>, String> {
        self.map_err(|error| error.to_string())?.into_handler()
    }
}

/// An event of a byte stream, which behaves like a TCP connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamEvent {
    /// This process has connected to the peer.
    Opened(NodeId),
    /// The peer has connected to this process.
    Accepted(NodeId),
    /// The next bytes: any part of a write, or parts of several.
    Data(Vec<u8>),
    /// A stream that rejected a write has buffer space again.
    Writable,
    /// The stream is closed, and delivers no more events.
    Closed(CloseReason),
}

type Report = Box<dyn FnOnce(&mut Recorder, Reporter)>;

/// The host's state for one incarnation.
#[derive(Default)]
struct HostState {
    disk: Option<DiskHandle>,
    /// Reports that are delayed until the preceding work finishes, each with its lane, delay and
    /// event number.
    reports: VecDeque<(Lane, Span, u64, Report)>,
    /// Bytes that have arrived, with their sender and the timer of the next read.
    unread: SortedMap<ConnId, (Vec<u8>, NodeId, TimerId)>,
    /// A stream that gets `Closed` after its last bytes, unless the handler closes it first.
    closing: Option<ConnId>,
}

impl HostState {
    /// Whether there is no journal to write and no disk to lend.
    #[inline(always)]
    fn is_plain(&self, shared: &Shared) -> bool {
        !shared.is_traced && self.disk.is_none()
    }
}

/// A process's access to its machine, the network and the checks, while it handles an event.
pub struct Host<'a, M: UserMessage> {
    cx: &'a mut dyn Context<Wire<M>>,
    shared: &'a Rc<Shared>,
    state: &'a mut HostState,
}

/// Records the last disk operations in the journal, even after a panic.
impl<M: UserMessage> Drop for Host<'_, M> {
    #[inline(always)]
    fn drop(&mut self) {
        self.return_disk();
        self.state.disk.take_if(|handle| handle.is_last());
    }
}

impl<M: UserMessage> Host<'_, M> {
    /// Returns the address of this process.
    pub fn me(&self) -> NodeId {
        self.cx.me()
    }

    /// Returns the position of this process in its group, from 0.
    pub fn index(&self) -> usize {
        let members = &self.shared.recorder.borrow().roster.members;
        let process = usize::from(self.me().machine.0);
        members[..process].iter().filter(|member| member.group == members[process].group).count()
    }

    /// Returns the addresses of a group's members, or the address of the process with this name.
    ///
    /// # Panics
    /// If no group or process has that name.
    pub fn group(&self, name: &str) -> Vec<NodeId> {
        let mut recorder = self.shared.recorder.borrow_mut();
        let members =
            recorder.roster.group(name).inspect_err(|error| recorder.refuse(error.clone()));
        members.expect("the group exists").into_iter().map(address).collect()
    }

    /// Returns the number of starts of this process, including this one.
    pub fn incarnation(&self) -> u32 {
        self.cx.incarnation()
    }

    /// Reads the monotonic clock at the start of the handler. It is 0 when the machine boots.
    pub fn now(&self) -> Instant {
        self.cx.now()
    }

    /// Reads the wall clock, which faults step in both directions.
    pub fn wall_clock(&self) -> Instant {
        self.cx.wall_clock()
    }

    /// Returns a seeded random number in `0..n`.
    pub fn below(&mut self, n: u64) -> u64 {
        self.cx.below(n)
    }

    /// Sends a message, which may be lost, late, overtaken or duplicated.
    #[inline]
    pub fn send(&mut self, to: NodeId, message: M) {
        let number = self.shared.messages.get() + 1;
        self.shared.messages.set(number);
        match self.state.is_plain(self.shared) && !self.shared.is_armed.get() {
            true => self.cx.send(to, Wire::User(number, message)),
            false => self.send_recorded(to, number, message),
        }
    }

    #[inline(never)]
    fn send_recorded(&mut self, to: NodeId, number: u64, message: M) {
        self.act(|host| {
            host.log_io(EntryKind::Sends, Some(to), number, format_args!("{message:?}"));
            host.cx.send(to, Wire::User(number, message));
            host.pass(SEND);
        });
    }

    /// Sets a timer on the monotonic clock. A crash cancels it.
    pub fn set_timer(&mut self, after: Span, token: u64) -> TimerId {
        self.act(|host| {
            host.log(EntryKind::SetsTimer, format_args!("{token} to {after}"));
            host.cx.set_timer(MAIN, after, token)
        })
    }

    /// Cancels a timer. Does nothing if it has already fired.
    pub fn cancel_timer(&mut self, timer: TimerId) {
        self.cx.cancel_timer(timer);
    }

    /// Opens a byte stream, which accepts writes at once. `Opened` or `Closed` follows.
    pub fn connect(&mut self, to: NodeId) -> ConnId {
        self.act(|host| {
            host.log(EntryKind::Stream, format_args!("connects to {to}"));
            host.cx.connect(to)
        })
    }

    /// Writes all of `bytes` to a stream, or nothing.
    ///
    /// # Errors
    /// If the stream is closed, or its buffer is full.
    pub fn write(&mut self, stream: ConnId, bytes: &[u8]) -> Result<(), WriteError<()>> {
        self.act(|host| match host.cx.write(stream, Wire::Bytes(bytes.into())) {
            Ok(()) => {
                host.log(EntryKind::Sends, format_args!("\"{}\"", bytes.escape_ascii()));
                host.pass(SEND);
                Ok(())
            }
            Err(WriteError::Full(_)) => Err(WriteError::Full(())),
            Err(WriteError::Gone(_)) => Err(WriteError::Gone(())),
        })
    }

    /// Closes a stream. Earlier writes still arrive; this end gets no more events.
    pub fn close(&mut self, stream: ConnId) {
        if let Some((_, _, timer)) = self.state.unread.remove(&stream) {
            self.cancel_timer(timer);
        }
        self.state.closing.take_if(|closing| *closing == stream);
        self.act(|host| host.cx.close(stream));
    }

    /// Returns a handle of the machine's disk, whose operations block the process.
    pub fn disk(&mut self) -> DiskHandle {
        self.act(|host| {
            host.state.disk.get_or_insert_with(|| DiskHandle::new(host.shared.is_traced)).clone()
        })
    }

    /// Starts a disk operation in the background. Operations complete in order.
    pub fn submit(&mut self, operation: DiskOp) -> DiskTicket {
        self.act(|host| {
            host.log(EntryKind::Disk, format_args!("start of {operation:?}"));
            let is_sync = matches!(operation, DiskOp::Sync { .. } | DiskOp::SyncDir);
            let ticket = host.cx.disk(MAIN, operation);
            if is_sync {
                host.pass(SYNC);
            }
            ticket
        })
    }

    /// Uses CPU time, which delays the rest of the handler and the next events.
    pub fn spend(&mut self, duration: Span) {
        self.act(|host| host.cx.spend(MAIN, duration));
    }

    /// Ends this process, as after a fatal error. It restarts 100 ms later. The handler should
    /// return: nothing that it does afterwards has an effect, except a panic.
    pub fn exit(&mut self, why: impl Display) {
        let why = why.to_string();
        self.report(|recorder, reporter| {
            recorder.log(reporter, EntryKind::Exits, &why);
            recorder.counts.exits += 1;
            recorder.last_exits.insert(reporter.process, why);
            recorder.schedule(reporter.at, Action::Exit(reporter.process));
        });
        // Later effects of the handler then fall after the exit.
        self.spend(Span(1));
    }

    /// Whether a client should start another operation.
    ///
    /// After the faults have ended, a process for which this returned true must
    /// [complete](Host::complete) one more operation. From then on it returns false.
    pub fn has_load(&mut self) -> bool {
        let reporter = self.act(Self::reporter);
        self.shared.recorder.borrow_mut().has_load(reporter)
    }

    /// Reports that an operation has completed. A run without any completed operation is
    /// inconclusive.
    pub fn complete(&mut self, operation: impl Display) {
        let text = operation.to_string();
        self.report(move |recorder, reporter| recorder.on_completion(reporter, &text));
    }

    /// Adds a line to the timeline and to explanations. The text is formatted only in traced runs.
    pub fn note(&mut self, text: impl Display) {
        self.act(|host| host.log(EntryKind::Note, format_args!("{text}")));
    }

    /// Passes a value to the [monitors](crate::system::System::monitor) of its type.
    pub fn observe(&mut self, observation: impl Debug + 'static) {
        self.report(move |recorder, reporter| {
            recorder.record(reporter, EntryKind::Observes, &format!("{observation:?}"));
            recorder.on_observation(reporter, &observation);
        });
    }

    /// Fails the run unless `condition` is true.
    #[track_caller]
    pub fn always(&mut self, name: &'static str, condition: bool) {
        let location = Location::caller();
        let evidence =
            (!condition).then(|| FailureEvidence::False { location: location.to_string() });
        self.report(move |recorder, reporter| recorder.check(name, reporter, evidence));
    }

    /// Reports whether a [declared](crate::system::System::sometimes) situation is reached.
    pub fn sometimes(&mut self, name: &'static str, condition: bool) {
        self.report(move |recorder, _| match recorder.counts.sometimes.get_mut(name) {
            Some(count) => *count += u64::from(condition),
            None => recorder.refuse_undeclared("sometimes", name),
        });
    }

    /// Reports whether this process has a [declared](crate::system::System::role) role now.
    pub fn role(&mut self, name: &'static str, holds: bool) {
        self.report(move |recorder, reporter| recorder.set_role(reporter, name, holds));
    }

    /// Marks a [declared](crate::system::System::point) point in the code, at which a fault can be
    /// injected. Returns true if the process is certain to die here.
    pub fn point(&mut self, name: &'static str) -> bool {
        if !self.shared.recorder.borrow().roster.points.contains(&name) {
            self.report(move |recorder, _| recorder.refuse_undeclared("point", name));
        }
        *self.shared.recorder.borrow_mut().counts.sometimes.entry(name).or_default() += 1;
        self.act(|host| host.pass(name))
    }

    fn refuse_event(&mut self, handler: &str, method: &str) {
        let error = format!("`{handler}` received an event for `{method}`; implement that method");
        self.report(|recorder, _| recorder.refuse(error));
    }

    /// Runs `action` after the preceding disk operations, with the disk returned to the simulator.
    #[inline(always)]
    fn act<T>(&mut self, action: impl FnOnce(&mut Self) -> T) -> T {
        self.return_disk();
        let result = action(self);
        self.lend_disk();
        result
    }

    #[inline(always)]
    fn lend_disk(&mut self) {
        if let Some(handle) = &self.state.disk {
            handle.slot().disk = self.cx.lend_disk();
        }
    }

    #[inline(always)]
    fn return_disk(&mut self) {
        if let Some(handle) = self.state.disk.clone() {
            self.settle(&handle);
        }
    }

    /// Takes the disk back from its handle, and records the operations.
    fn settle(&mut self, handle: &DiskHandle) {
        let mut slot = handle.slot();
        if let Some(disk) = slot.disk.take() {
            self.cx.return_disk(MAIN, disk);
        }
        for step in slot.done.drain(..) {
            let mut reporter = self.reporter();
            reporter.at = reporter.at + step.delay - self.cx.delay();
            self.shared.recorder.borrow_mut().log(reporter, EntryKind::Disk, &step.text);
            if step.is_error {
                self.shared.recorder.borrow_mut().last_disk_error = Some(reporter);
            }
            if let Some(point) = step.point {
                // The `sync` point is reached 1 ns early, so that a fault can still prevent the
                // sync.
                self.pass_at(
                    Reporter { at: reporter.at - Span(u64::from(point == SYNC)), ..reporter },
                    point,
                );
            }
        }
    }

    /// Returns this process, the current event and the true time of the next effect.
    fn reporter(&mut self) -> Reporter {
        let answer = Cell::new(Reporter::default());
        self.cx.detail(&answer);
        Reporter { at: answer.get().at + self.cx.delay(), ..answer.get() }
    }

    /// Notes that the process reaches `point`. Returns true if a fault is certain to kill it there.
    #[inline(always)]
    fn pass(&mut self, point: &str) -> bool {
        self.shared.is_armed.get() && {
            let reporter = self.reporter();
            self.pass_at(reporter, point)
        }
    }

    /// Like `pass`, at the time of `reporter`. If a fault is due, yields to the driver, which
    /// injects it.
    fn pass_at(&mut self, reporter: Reporter, point: &str) -> bool {
        let mut recorder = self.shared.recorder.borrow_mut();
        let Some(kills) = recorder.on_point(reporter, point) else { return false };
        self.shared.is_armed.set(!recorder.armed.is_empty());
        // The fault comes between the effects so far and the later ones.
        self.cx.spend(MAIN, Span(1));
        self.cx.observe(Yield);
        kills
    }

    fn log(&mut self, kind: EntryKind, text: fmt::Arguments<'_>) {
        self.log_io(kind, None, 0, text);
    }

    #[inline(always)]
    fn log_io(
        &mut self,
        kind: EntryKind,
        peer: Option<NodeId>,
        number: u64,
        text: fmt::Arguments<'_>,
    ) {
        if self.shared.is_traced {
            self.add_entry(kind, peer, number, text);
        }
    }

    #[cold]
    fn add_entry(
        &mut self,
        kind: EntryKind,
        peer: Option<NodeId>,
        number: u64,
        text: fmt::Arguments<'_>,
    ) {
        let reporter = self.reporter();
        if let Some(entry) =
            self.shared.recorder.borrow_mut().log(reporter, kind, &text.to_string())
        {
            (entry.peer, entry.number) = (peer.map(|peer| peer.machine.0.into()), number);
        }
    }

    /// Calls `report` when the preceding work has finished, unless the process dies first.
    pub(crate) fn report(&mut self, report: impl FnOnce(&mut Recorder, Reporter) + 'static) {
        self.queue_report(Box::new(report));
    }

    fn queue_report(&mut self, report: Report) {
        self.act(|host| {
            let (delay, reporter) = (host.cx.delay(), host.reporter());
            if delay.is_zero() {
                return host.run_report(report, reporter);
            }
            let last = host.state.reports.back().map(|&(lane, delay, ..)| (lane, delay));
            let (mut lane, last_delay) = last.unwrap_or((MAIN, Span::ZERO));
            if delay > last_delay {
                // The report waits on a busy lane, so that a pause delays it as much as the work
                // that precedes it.
                lane.0 = lane.0.saturating_add(1);
                host.cx.spend(lane, Span::ZERO);
                host.cx.post(lane, Wire::Due(reporter.event));
            }
            host.state.reports.push_back((lane, delay, reporter.event, report));
        });
    }

    /// Calls `report` now. Yields to the driver if that ends the run or schedules an action.
    fn run_report(&mut self, report: Report, reporter: Reporter) {
        let mut recorder = self.shared.recorder.borrow_mut();
        let actions = recorder.agenda.len();
        if !recorder.is_over() {
            report(&mut recorder, reporter);
        }
        if recorder.is_over() || recorder.agenda.len() > actions {
            self.cx.observe(Yield);
        }
    }
}
