//! The interface between a process and its host.
//!
//! A node is one operating-system process without I/O: it reacts to one [`Event`] at a time and
//! acts only through its [`Context`]. This module does not import the world. Any implementation of
//! [`Context`] can host a [`Process`]: the simulated [`World`](crate::world::World) does, and so
//! does a small harness in the tests.
//!
//! A process has one or more *lanes* (threads), and each of its starts is an *incarnation*. The
//! *watcher* is the code outside the simulation, such as the checkers, that receives the
//! observations of all processes.
//!
//! # Time inside a handler
//!
//! A handler is atomic: its state changes and observations happen at the instant at which it runs.
//! Each [`Context::spend`] delays the effects that *follow* in the handler (sends, writes, timers,
//! disk operations, launches) until the work ends. A crash before then loses those effects.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt;

use crate::hash::Mixer;
use crate::payload::Payload;
pub use crate::shared_server::SharedServer;
use crate::time::{Instant, Span};

/// Id of a machine, counted from zero. A machine owns a disk, a NIC, cores and clocks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MachineId(pub u16);

/// Address of a process: a machine and a port. A restarted process has the same id and a higher
/// incarnation.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
// This field order lets the frequent comparisons of ids read both fields as one word.
#[repr(C)]
pub struct NodeId {
    /// Distinguishes the processes of one machine.
    pub port: u16,
    /// The machine that the process runs on.
    pub machine: MachineId,
}

/// A thread of a process. Events of one lane are handled in order, and wait while it is busy.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Lane(pub u16);

/// A pending timer, unique within a run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct TimerId(pub u64);

/// A connection, unique within a run; both ends know it by the same id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ConnId(pub u64);

/// An asynchronous disk operation, unique within a run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct DiskTicket(pub u64);

/// A message between processes: an immutable value with a size on the wire.
///
/// Sharing inside (an `Arc`) is fine as long as nothing reachable can change.
pub trait Message: Clone + fmt::Debug + Send + Sync + 'static {
    /// Bytes on the wire, headers included.
    fn wire_size(&self) -> u64;
    /// Hashes the contents into a digest. Bulk data should contribute a precomputed fingerprint.
    fn digest(&self, into: &mut Mixer);
    /// The lane of the receiving process that handles it.
    fn lane(&self) -> Lane {
        Lane(0)
    }
    /// Returns the message with one bit flipped, for a network without checksums. `bit` is taken
    /// modulo the length. Returns `None`, the default, if the receiver cannot decode the result.
    fn corrupt(&self, _bit: u64) -> Option<Self> {
        None
    }
    /// Returns the message with at least one byte cut off its end. `by` is taken modulo the length.
    /// Returns `None`, the default, if the message is not a byte string.
    fn truncate(&self, _by: u64) -> Option<Self> {
        None
    }
}

/// A typed event that a process reports. Observations are always created but formatted only on
/// demand, so they should be small.
pub trait Observation: Clone + fmt::Debug + Send + Sync + 'static {
    /// Hashes the contents into a digest.
    fn digest(&self, into: &mut Mixer);
    /// Whether the observation follows from events that are already in the digest, and is left out
    /// of it.
    fn is_implied(&self) -> bool {
        false
    }
}

/// A closed set of names (probes, buggify points, sites): an enum that can list itself.
pub trait Name: Copy + fmt::Debug + Eq + Send + Sync + 'static {
    /// Every variant, each at its own index.
    const ALL: &'static [Self];
    /// The position in [`Name::ALL`].
    fn index(self) -> usize;
    /// Returns the kebab-case name that users type and read.
    fn name(self) -> &'static str;
}

/// The empty set of names, for protocols without probes, planted bugs, buggify points or sites.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoName {}
impl Name for NoName {
    const ALL: &'static [Self] = &[];
    fn index(self) -> usize {
        match self {}
    }
    fn name(self) -> &'static str {
        match self {}
    }
}

/// Identity of a planted bug. The set of bugs is open: any crate can add to those of a protocol.
pub trait BugId: Copy + fmt::Debug + Send + Sync + 'static {
    /// Returns a number that no other bug of the protocol has. Look-ups are fastest if the low bits
    /// differ.
    fn id(self) -> u64;
}

impl<T: Name> BugId for T {
    fn id(self) -> u64 {
        self.index() as u64
    }
}

/// The types that the processes of a cluster share.
pub trait Protocol: 'static {
    /// The messages that processes exchange.
    type Message: Message;
    /// The events that processes report to the watcher.
    type Observation: Observation;
    /// Rare situations that a process can report having reached.
    type Probe: Name;
    /// Deliberate bugs that a test world may enable.
    type PlantedBug: BugId;
    /// Legal but rare paths that a test world may make likely.
    type BuggifyPoint: Name;
    /// Allocation sites at which processes reserve memory.
    type Site: Name;
    /// Initial state of a child process, see [`Context::launch`].
    type Image;
}

/// A sans-I/O process: a plain value that reacts to events.
///
/// The value handed to a host is the *pristine image*. After every crash the process restarts as a
/// copy of it and receives [`Event::Start`]. Only data on the machine's disk survives. A world can
/// be cloned if its processes can.
pub trait Process: Sized + fmt::Debug + 'static {
    /// The shared protocol; can be `Self` if there is only one type of process.
    type Protocol: Protocol<Image: Into<Self>>;

    /// Reacts to one event. `lane` is the thread that handles it.
    fn on_event(
        &mut self,
        lane: Lane,
        event: Event<MessageOf<Self>>,
        cx: &mut dyn Context<Self::Protocol>,
    );
}

/// The message type of a process.
pub type MessageOf<P> = <<P as Process>::Protocol as Protocol>::Message;
/// The observation type of a process.
pub type ObservationOf<P> = <<P as Process>::Protocol as Protocol>::Observation;
/// The probe type of a process.
pub type ProbeOf<P> = <<P as Process>::Protocol as Protocol>::Probe;
/// The planted bug type of a process.
pub type BugOf<P> = <<P as Process>::Protocol as Protocol>::PlantedBug;
/// The buggify point type of a process.
pub type BuggifyPointOf<P> = <<P as Process>::Protocol as Protocol>::BuggifyPoint;
/// The allocation site type of a process.
pub type SiteOf<P> = <<P as Process>::Protocol as Protocol>::Site;

/// Reason why a connection ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CloseReason {
    /// No process listens at the address.
    Refused,
    /// The peer closed the connection gracefully, and all its writes have arrived.
    Closed,
    /// The peer died or does not know the connection.
    Reset,
    /// Data or keep-alive probes stayed unacknowledged for too long.
    TimedOut,
}

/// Reason why a child process ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Exit {
    /// The process called [`Context::exit`].
    Finished,
    /// The process crashed because of a fault or an error of its own.
    Crashed,
    /// Another process on the same machine called [`Context::kill`].
    Killed,
    /// The process exceeded its memory limit.
    OutOfMemory,
}

/// An input to a process.
#[derive(Clone, Debug)]
// A word-sized tag keeps the fields aligned, so that moving an event copies whole words. With a
// one-byte tag the copies straddle earlier stores, and every move stalls on store forwarding.
#[repr(u64)]
pub enum Event<M> {
    /// The first event of every incarnation.
    Start,
    /// A datagram arrived; see [`Context::send`].
    Datagram {
        /// The sender's address; it may have died since.
        from: NodeId,
        /// The contents.
        message: M,
    },
    /// A connection that this process initiated is open.
    Opened {
        /// The id that [`Context::connect`] returned.
        conn: ConnId,
        /// The process that accepted the connection.
        peer: NodeId,
    },
    /// Another process opened a connection to this one.
    Accepted {
        /// The new connection.
        conn: ConnId,
        /// The process that opened it.
        peer: NodeId,
    },
    /// The next message of a connection, in the order it was written.
    Received {
        /// The connection that carried the message.
        conn: ConnId,
        /// The sender.
        peer: NodeId,
        /// The contents.
        message: M,
    },
    /// A connection that refused a write has buffer space again.
    Writable {
        /// The connection that accepts writes again.
        conn: ConnId,
    },
    /// A connection is gone; its id will not be seen again.
    Closed {
        /// The connection that ended.
        conn: ConnId,
        /// The process at the other end.
        peer: NodeId,
        /// Why it ended.
        reason: CloseReason,
    },
    /// A message that this process posted to one of its own lanes.
    Posted {
        /// The value passed to [`Context::post`].
        message: M,
    },
    /// A timer fired.
    Timer {
        /// The id that [`Context::set_timer`] returned.
        timer: TimerId,
        /// The value passed to [`Context::set_timer`].
        token: u64,
    },
    /// A disk operation completed.
    Disk {
        /// The ticket that [`Context::disk`] returned.
        ticket: DiskTicket,
        /// The data that was read, or the error.
        result: Result<DiskReply, DiskError>,
    },
    /// A child of this process ended.
    Exited {
        /// The address of the child.
        node: NodeId,
        /// Why it ended.
        exit: Exit,
    },
}

/// A refused write, with the message that was not sent.
#[derive(Clone, Debug)]
pub enum WriteError<M> {
    /// The buffer is full; [`Event::Writable`] follows.
    Full(M),
    /// The connection is unknown or closed.
    Gone(M),
}

/// The name of a file: a path with `/` between its parts.
pub type FileName = Arc<str>;

/// An asynchronous disk operation. Operations of one process start in the order of submission.
#[derive(Clone, Debug)]
pub enum DiskOp {
    /// Reads a whole file; [`DiskReply::Data`].
    Read {
        /// The file to read.
        file: FileName,
    },
    /// Replaces a file's contents in the page cache, creating the file if necessary.
    Write {
        /// The file to write.
        file: FileName,
        /// The new contents.
        data: Payload,
    },
    /// Appends to a file in the page cache, creating the file if necessary.
    Append {
        /// The file to extend.
        file: FileName,
        /// The data to append.
        data: Payload,
    },
    /// Makes a file's contents durable. Its *name* needs [`DiskOp::SyncDir`] if it is new.
    Sync {
        /// The file to sync.
        file: FileName,
    },
    /// Renames a file, replacing any file named `to`; durable after [`DiskOp::SyncDir`].
    Rename {
        /// The current name.
        from: FileName,
        /// The new name.
        to: FileName,
    },
    /// Removes a file; durable after [`DiskOp::SyncDir`].
    Remove {
        /// The file to remove.
        file: FileName,
    },
    /// Makes the names of all files durable: creations, renames and removals.
    SyncDir,
    /// Lists the files whose names start with a prefix, in order; [`DiskReply::Names`].
    List {
        /// Name prefix; empty for all files.
        prefix: FileName,
    },
}

/// Result of a successful disk operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskReply {
    /// The operation returns no data.
    Done,
    /// A file's contents.
    Data(Payload),
    /// The file names of a listing, in ascending order.
    Names(Vec<FileName>),
}

/// An I/O step of a process, which the kernel reports to the watcher.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum IoStep {
    /// A read or a listing of files has completed.
    Read,
    /// A write or an append has completed, and is not durable yet.
    Written,
    /// A rename or a removal has completed, and is not durable yet.
    Renamed,
    /// A sync of a file or of the directory has completed.
    Synced,
    /// The process sends a message.
    Sent,
}

impl IoStep {
    pub(crate) fn of(op: &DiskOp) -> IoStep {
        match op {
            DiskOp::Read { .. } | DiskOp::List { .. } => IoStep::Read,
            DiskOp::Write { .. } | DiskOp::Append { .. } => IoStep::Written,
            DiskOp::Rename { .. } | DiskOp::Remove { .. } => IoStep::Renamed,
            DiskOp::Sync { .. } | DiskOp::SyncDir => IoStep::Synced,
        }
    }
}

/// Reason why a disk operation failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DiskError {
    /// The file does not exist.
    NotFound,
    /// The device failed. After a failed sync, the durable contents are unknown.
    Io,
    /// No space is left.
    Full,
    /// A read extends past the end of the file.
    PastEnd,
}

impl fmt::Display for DiskError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            DiskError::NotFound => "no such file",
            DiskError::Io => "I/O error",
            DiskError::Full => "no space left",
            DiskError::PastEnd => "read past the end",
        })
    }
}
impl core::error::Error for DiskError {}

/// Blocking API of the machine's disk, for embedded storage engines.
///
/// Each call returns at once in the simulation. Its device time occupies the lane and delays the
/// effects that follow in the handler, like [`Context::spend`] but without using a core.
pub trait BlockingDisk {
    /// Returns the length of a file in bytes.
    ///
    /// # Errors
    /// If the file does not exist, or the device fails.
    fn len(&mut self, file: &str) -> Result<u64, DiskError>;
    /// Fills `out` from `offset`.
    ///
    /// # Errors
    /// If the file does not exist or is too short, or the device fails.
    fn read_at(&mut self, file: &str, offset: u64, out: &mut [u8]) -> Result<(), DiskError>;
    /// Writes at `offset`, creating the file or extending it with zeros if necessary.
    ///
    /// # Errors
    /// If the device fails or is full.
    fn write_at(&mut self, file: &str, offset: u64, data: &[u8]) -> Result<(), DiskError>;
    /// Truncates the file, or extends it with zeros, to `len` bytes.
    ///
    /// # Errors
    /// If the device fails or is full.
    fn set_len(&mut self, file: &str, len: u64) -> Result<(), DiskError>;
    /// As [`DiskOp::Sync`].
    ///
    /// # Errors
    /// If the file does not exist, or the device fails.
    fn sync(&mut self, file: &str) -> Result<(), DiskError>;
    /// As [`DiskOp::Rename`].
    ///
    /// # Errors
    /// If `from` does not exist, or the device fails.
    fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError>;
    /// As [`DiskOp::Remove`].
    ///
    /// # Errors
    /// If the file does not exist, or the device fails.
    fn remove(&mut self, file: &str) -> Result<(), DiskError>;
    /// As [`DiskOp::SyncDir`].
    ///
    /// # Errors
    /// If the device fails.
    fn sync_dir(&mut self) -> Result<(), DiskError>;
}

/// A machine's disk while a handler owns it, see [`Context::lend_disk`].
pub trait LentDisk: BlockingDisk + Send + core::any::Any {
    /// Time from the instant of the handler until the last operation completes.
    fn delay(&self) -> Span;
}

/// The host's API for a process while it handles an event. Object-safe.
pub trait Context<P: Protocol> {
    /// The process's own address.
    fn me(&self) -> NodeId;
    /// Number of times that a process has started at this address, including this one.
    fn incarnation(&self) -> u32;
    /// Reads the machine's monotonic clock at the instant of the handler. The clock restarts at
    /// zero when the machine boots.
    fn now(&self) -> Instant;
    /// Reads the monotonic clock counted from the start of the run, across reboots. Meant for
    /// models of the outside world, such as input that arrives at a fixed rate.
    fn elapsed(&self) -> Instant {
        self.now()
    }
    /// Reads the machine's wall clock, which may be skewed, stepped or frozen. Safety must never
    /// depend on it.
    fn wall_clock(&self) -> Instant;

    /// Sends a datagram, which may be lost, duplicated, delayed or reordered.
    fn send(&mut self, to: NodeId, message: P::Message);
    /// Opens a connection; [`Event::Opened`] or [`Event::Closed`] follows. Writes are accepted at
    /// once and are sent when the connection is open.
    fn connect(&mut self, to: NodeId) -> ConnId;
    /// Writes into a connection's bounded buffer.
    ///
    /// # Errors
    /// If the buffer is full or the connection is closed. The error returns the message.
    fn write(&mut self, conn: ConnId, message: P::Message) -> Result<(), WriteError<P::Message>>;
    /// Closes a connection gracefully. Earlier writes still arrive, and then the peer receives
    /// [`CloseReason::Closed`]. This end receives no further events for the connection.
    fn close(&mut self, conn: ConnId);
    /// Posts a message to one of the process's own lanes, in order and at no cost.
    fn post(&mut self, lane: Lane, message: P::Message);

    /// Sets a timer on the machine's monotonic clock; it fires on `lane` with `token`.
    fn set_timer(&mut self, lane: Lane, after: Span, token: u64) -> TimerId;
    /// Cancels a timer in O(1). Returns false if it has already fired or been cancelled. A
    /// cancelled timer is never delivered, even if it was waiting for its lane.
    fn cancel_timer(&mut self, timer: TimerId) -> bool;

    /// Submits a disk operation; [`Event::Disk`] follows on `lane`.
    fn disk(&mut self, lane: Lane, op: DiskOp) -> DiskTicket;
    /// Returns the blocking API of the disk. Its calls occupy `lane`.
    fn blocking_disk(&mut self, lane: Lane) -> &mut dyn BlockingDisk;
    /// Moves the disk out of the host, for a library that cannot borrow it. The handler must call
    /// [`Context::return_disk`] before its next effect and before it ends. `None` if the host
    /// cannot lend its disk, or has stopped the handler.
    fn lend_disk(&mut self) -> Option<Box<dyn LentDisk>> {
        None
    }
    /// Takes a lent disk back. Its operations occupy `lane`.
    fn return_disk(&mut self, _lane: Lane, _disk: Box<dyn LentDisk>) {}
    /// True time from the instant of the handler until its next effect.
    fn delay(&self) -> Span {
        Span::ZERO
    }

    /// Returns the next word of the process's own random stream.
    fn random(&mut self) -> u64;
    /// Returns a number in `0..n` from the process's own random stream.
    ///
    /// # Panics
    /// If `n` is zero.
    fn below(&mut self, n: u64) -> u64 {
        assert!(n > 0, "an empty range has no member");
        ((u128::from(self.random()) * u128::from(n)) >> 64) as u64
    }

    /// Uses `duration` of CPU time on `lane`. Later effects of the handler, and the lane's next
    /// event, wait until the work ends.
    fn spend(&mut self, lane: Lane, duration: Span);

    /// Returns the state that this process shares with the others on its machine, if they form
    /// [one server](crate::world::World::share_server).
    fn shared_server(&mut self) -> Option<&mut SharedServer> {
        let machine = self.me().machine;
        self.shared_server_at(machine)
    }
    /// Returns the shared server state of any machine, even while that machine is down.
    fn shared_server_at(&mut self, _machine: MachineId) -> Option<&mut SharedServer> {
        None
    }

    /// Blocks `lane` as [`Context::spend`] does, but uses no core.
    fn sleep(&mut self, lane: Lane, duration: Span);

    /// Whether the disk has pending requests but transfers nothing, as Linux's `/proc/diskstats`
    /// would show. Distinguishes a hung disk from one that works on a large request.
    fn disk_hangs(&self) -> bool {
        false
    }

    /// Sets the memory reservation of a part of the process (a task, a connection) at a site.
    /// Returns false, and keeps the old reservation, if an increase is refused.
    ///
    /// A process whose total exceeds its memory limit dies at once, and the rest of the handler has
    /// no effect. Hosts other than a test world grant every request.
    fn reserve(&mut self, site: P::Site, part: u32, bytes: u64) -> bool;

    /// Counts work that a part of the process (a task, a connection) does within this handler
    /// toward the limits of the run. Takes no virtual time.
    ///
    /// # Panics
    /// If the work exceeds a limit, see [`World::limit_work`](crate::world::World::limit_work).
    fn charge(&mut self, _part: u32, _work: Work) {}

    /// Like [`Context::charge`], for memory that is in use until the run ends.
    fn charge_kept(&mut self, _part: u32, _bytes: u64) {}

    /// Starts a child process on the same machine from a pristine image; [`Event::Exited`] reports
    /// its end. Does nothing and returns false if the port is taken.
    fn launch(&mut self, port: u16, image: P::Image) -> bool;
    /// Kills a process of the same machine. Its parent sees [`Exit::Killed`].
    fn kill(&mut self, port: u16);
    /// Ends this process after the handler.
    fn exit(&mut self);

    /// Reports an observation. Takes no virtual time.
    fn observe(&mut self, observation: P::Observation);
    /// Reports several observations, in order, as one batch.
    fn observe_all(&mut self, observations: &[P::Observation]) {
        observations.iter().for_each(|observation| self.observe(observation.clone()));
    }
    /// Passes an accepted message to watchers that need more than observations hold. The message is
    /// not part of the run's digest.
    fn show(&mut self, _message: &P::Message) {}
    /// Reports a value that does not fit into an observation, such as a text or a row. The value is
    /// not part of the run's digest, and no trigger can wait for it.
    fn detail(&mut self, _detail: &dyn core::any::Any) {}
    /// Calls code outside the simulation through the watcher, which writes the answer into `call`.
    /// The answer must be a function of the calls so far. A crashed process gets no answer.
    fn call_outside(&mut self, _call: &mut dyn core::any::Any) {}
    /// Whether a last-resort timeout must not fire, after
    /// [`World::suspend_timeouts`](crate::world::World::suspend_timeouts).
    fn are_timeouts_suspended(&self) -> bool {
        false
    }
    /// The factor of [`World::speed_up`](crate::world::World::speed_up), normally 1.
    fn speed(&self) -> u64 {
        1
    }
    /// Scales a duration by [`Context::speed`], for work that a process models with a timer.
    fn work_time(&self, normal: Span) -> Span {
        match self.speed() {
            0 | 1 => normal,
            speed => Span(normal.0.div_ceil(speed)),
        }
    }
    /// Whether the watcher wants costly [details](Context::detail) about each step. The answer must
    /// not change what a process does.
    fn is_traced(&self) -> bool {
        false
    }
    /// Whether traced details must include copies of values, and not only counts.
    fn traces_values(&self) -> bool {
        false
    }
    /// Whether any checker still reads [details](Context::detail). Once false, it stays false.
    fn is_audited(&self) -> bool {
        true
    }
    /// Marks that a rare situation was reached.
    fn probe(&mut self, probe: P::Probe);
    /// Returns whether a buggify point fires here. Always false outside a test world.
    fn buggify(&mut self, event: P::BuggifyPoint) -> bool;
    /// Implements the method `bug` of `dyn Context`.
    fn reach_bug(&mut self, bug: P::PlantedBug) -> bool;
    /// Returns whether a planted bug is enabled, without counting an occasion. Meant for components
    /// that have no context and receive their switches as a value. Such a component reports the
    /// bugs that it reaches, and its driver then calls [`Context::reach_bug`].
    fn bug_is_on(&self, bug: P::PlantedBug) -> bool;
    /// Whether components without a context should also report reaching disabled planted bugs,
    /// because occasions are being counted.
    fn bugs_are_watched(&self) -> bool {
        false
    }
    /// Whether any planted bug is enabled or watched. If not, a handler may omit its calls of
    /// [`Context::reach_bug`].
    fn has_bugs(&self) -> bool {
        true
    }
}

/// Whether this build has planted bugs. The build that measures coverage for the corpus has none,
/// so that the code of the bugs is no goal of the search.
pub const HAS_PLANTED_BUGS: bool = !cfg!(without_planted_bugs);

impl<P: Protocol> dyn Context<P> + '_ {
    /// Returns whether a planted bug acts here, and counts the occasion. Always false outside a
    /// test world.
    #[inline(always)]
    pub fn bug(&mut self, bug: P::PlantedBug) -> bool {
        HAS_PLANTED_BUGS && self.reach_bug(bug)
    }
}

/// Work done by the real machine that runs the simulation, as opposed to simulated work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Work {
    /// Number of events, or of steps that cost about as much.
    pub events: u64,
    /// Bytes of memory that were allocated.
    pub bytes: u64,
}

impl NodeId {
    /// Creates the address of `port` on the machine with this number.
    pub const fn new(machine: u16, port: u16) -> Self {
        NodeId { machine: MachineId(machine), port }
    }
    /// Packs the machine and the port into one word, for digests.
    #[inline]
    pub const fn word(self) -> u64 {
        ((self.machine.0 as u64) << 16) | self.port as u64
    }
}
/// Orders by machine, then port, in one comparison, because many maps are keyed by process.
impl Ord for NodeId {
    fn cmp(&self, other: &Self) -> Ordering {
        self.word().cmp(&other.word())
    }
}
impl PartialOrd for NodeId {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
impl fmt::Display for MachineId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "m{}", self.0)
    }
}
impl fmt::Debug for MachineId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "m{}:{}", self.machine.0, self.port)
    }
}
impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
