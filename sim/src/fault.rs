//! Faults as data: everything that a driver can inject into a world.
//!
//! A [`Fault`] can be printed, edited and replayed, and [`World::inject`] applies it. Fault plans
//! decide when, where and how often. Durations start at the time of injection, and a fault with a
//! duration ends by itself. An *armed* fault waits for matching messages or operations and counts
//! each one that it affects as a *hit*.
//!
//! [`World::inject`]: crate::world::World::inject

use core::fmt;

use crate::machine::spec::Domain;
use crate::node::{FileName, MachineId, NodeId};
use crate::time::{Instant, Span};
use crate::units::Names;

mod network;
pub mod partition;

pub use network::{Break, Impairment, Links, Party};

/// A failure, or the repair of one, that is injected into a world at one instant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Crashes a process. The page cache survives, peers receive resets after a link delay, and the
    /// parent receives [`Exited`](crate::node::Event::Exited).
    Crash {
        /// The process to crash.
        node: NodeId,
    },
    /// Restarts a booted process that is down. Its machine must be up.
    Start {
        /// The process to restart.
        node: NodeId,
    },
    /// Crashes a process `after` from now and again `after` each start, `times` times in total. An
    /// incarnation that ends in another way does not count. Armed: each crash is a hit.
    CrashLoop {
        /// The process to crash.
        node: NodeId,
        /// Number of crashes; at least one.
        times: u32,
        /// Lifetime of each incarnation, in true time.
        after: Span,
        /// Delay after each crash, including the last, until the init system restarts a booted
        /// process. Restarting a launched process is up to its parent.
        restart: Span,
    },
    /// Suspends a process: its events wait, and its pending work and effects are delayed.
    /// Overlapping pauses end with the latest one.
    Pause {
        /// The process to suspend.
        node: NodeId,
        /// Length of the pause, in true time.
        duration: Span,
    },
    /// Scales the duration of CPU work that starts during the fault. If several overlap, the
    /// slowest applies.
    SlowCpu {
        /// The machine whose cores slow down.
        machine: MachineId,
        /// Percentage of the usual duration: 200 is half the speed, and less than 100 is faster.
        factor_percent: u32,
        /// Length of the fault, in true time.
        duration: Span,
    },
    /// Cuts a machine's power. Its processes die without notifying peers, unsynced data may be lost
    /// (see [`PowerLoss`]), and a scheduled start is cancelled.
    CrashMachine {
        /// The machine that loses power.
        machine: MachineId,
    },
    /// Starts a machine that is down, together with its booted processes.
    StartMachine {
        /// The machine to start.
        machine: MachineId,
    },
    /// Cuts the power of all machines in a failure domain at once, and cancels their scheduled
    /// starts.
    CrashDomain {
        /// The rack or zone that loses power.
        domain: Domain,
    },
    /// Starts the machines of a failure domain that are down, in order of their ids. The first
    /// starts now.
    StartDomain {
        /// The rack or zone to start.
        domain: Domain,
        /// Delay between consecutive starts; zero starts all at once.
        stagger: Span,
    },
    /// Steps a machine's wall clock. The monotonic clock is not affected.
    StepClock {
        /// The machine whose clock jumps.
        machine: MachineId,
        /// Direction and size of the jump.
        step: ClockStep,
    },
    /// Sets a machine's wall clock to true time plus `offset`; the clock keeps its rate. A zero
    /// offset models a correction by a time service.
    SetClock {
        /// The machine whose clock is set.
        machine: MachineId,
        /// Distance of the new reading from true time.
        offset: ClockStep,
    },
    /// Makes both clocks of a machine run faster or slower than true time, and then return to their
    /// usual rate. The clocks never jump, and every timer fires when the clock reaches its
    /// deadline, even if it was set earlier. A drift replaces an active one.
    DriftClock {
        /// The machine whose clocks drift.
        machine: MachineId,
        /// Rate relative to true time, in parts per million; negative is slower.
        ppm: i32,
        /// Measured in true time.
        duration: Span,
    },
    /// Stops a machine's wall clock. Steps still move it. A new freeze first ends an active one,
    /// according to that one's [`Thaw`].
    FreezeClock {
        /// The machine whose clock stops.
        machine: MachineId,
        /// Measured in true time.
        duration: Span,
        /// Behaviour of the clock when the freeze ends.
        then: Thaw,
    },
    /// Spreads a step of a machine's wall clock evenly over a duration, as time services smear leap
    /// seconds. Smears, strobes and steps add up.
    SmearClock {
        /// The machine whose clock is adjusted.
        machine: MachineId,
        /// Total step. A backward step must be shorter than `duration`, so that the clock keeps
        /// advancing.
        step: ClockStep,
        /// Measured in true time.
        duration: Span,
    },
    /// Steps a machine's wall clock forward now, and then back and forward in turn after each
    /// period. No offset remains at the end. Modelled on Jepsen's `strobe-time!`.
    StrobeClock {
        /// The machine whose clock is strobed.
        machine: MachineId,
        /// Size of each step.
        delta: Span,
        /// Time between steps, in true time.
        period: Span,
        /// Measured in true time.
        duration: Span,
    },
    /// Refuses a process's next requests for more memory at a site. Armed until used up, across
    /// restarts.
    RefuseMemory {
        /// The process whose requests are refused.
        node: NodeId,
        /// The index of the site among the [`Site`](crate::node::Protocol::Site)s.
        site: u16,
        /// Number of requests to refuse.
        count: u32,
    },
    /// Limits a process's memory, across restarts. The process dies now if it is above the limit,
    /// or else when a request exceeds it. Its parent receives
    /// [`OutOfMemory`](crate::node::Exit::OutOfMemory). If several limits overlap, the lowest
    /// applies. Armed: each death is a hit.
    LimitMemory {
        /// The process to limit.
        node: NodeId,
        /// Maximum total over all sites.
        bytes: u64,
        /// Length of the fault, in true time.
        duration: Span,
    },
    /// Blocks all packets on the links, including those in flight. Datagrams are lost, and messages
    /// of connections wait. A link with overlapping cuts works again when the last one ends. Armed:
    /// each blocked packet is a hit.
    Cut {
        /// The links to cut.
        links: Links,
        /// Time until the links heal.
        duration: Span,
    },
    /// Delays, drops, duplicates, reorders or corrupts packets that are sent on the links during
    /// the fault. Each affected packet is a hit; see
    /// [`World::armed_hits`](crate::world::World::armed_hits).
    Impair {
        /// The links to degrade.
        links: Links,
        /// What happens to their packets.
        impairment: Impairment,
        /// Length of the fault, in true time.
        duration: Span,
    },
    /// Ends all cuts and impairments of the links now. Packets that are already delayed stay
    /// delayed.
    Heal {
        /// The links to heal.
        links: Links,
    },
    /// Limits the bandwidth of a machine's NIC in each direction. Data that is still
    /// queued at the end continues at the usual speed. If several limits overlap, the lowest
    /// applies. Each message that passes the NIC is a hit.
    SlowNic {
        /// The machine whose NIC is limited.
        machine: MachineId,
        /// Bytes per second. Zero holds all messages until the fault ends.
        speed: u64,
        /// Length of the fault, in true time.
        duration: Span,
    },
    /// Breaks the connections between two parties without crashing either.
    Break {
        /// With [`Break::HalfOpen`], the party that forgets the connections.
        one: Party,
        /// The party at the other end of the connections.
        other: Party,
        /// What each end notices.
        how: Break,
    },
    /// Applies an action to one message between two processes. Armed until that message is sent.
    Message {
        /// The sender.
        from: NodeId,
        /// The receiver.
        to: NodeId,
        /// Position of the message, where 1 is the next. Both datagrams and messages of connections
        /// count.
        nth: u64,
        /// What happens to the message.
        action: MessageAction,
    },
    /// Multiplies the duration of disk operations that start during the fault by `factor`. If
    /// several overlap, the slowest applies.
    SlowDisk {
        /// The machine whose disk slows down.
        machine: MachineId,
        /// Slowdown factor; at least one.
        factor: u32,
        /// Length of the fault, in true time.
        duration: Span,
    },
    /// Limits the throughput of disk operations that start during the fault, which mainly delays
    /// large ones. If several limits overlap, the lowest applies.
    ThrottleDisk {
        /// The machine whose disk is throttled.
        machine: MachineId,
        /// Maximum throughput; not zero.
        bytes_per_second: u64,
        /// Length of the fault, in true time.
        duration: Span,
    },
    /// Suspends a machine's disk. Pending operations are delayed by `duration`, and so are the
    /// later effects of a process that waits for one in the blocking API.
    StallDisk {
        /// The machine whose disk stalls.
        machine: MachineId,
        /// Length of the stall, in true time.
        duration: Span,
    },
    /// Makes the next matching operations on a machine's disk fail. Armed until used up. An
    /// operation on which the failure has no effect does not count and is not a hit.
    FailDisk {
        /// The machine whose disk fails.
        machine: MachineId,
        /// Which operations fail, and how.
        kind: DiskFailure,
        /// Restricts the failure to files whose names start with this prefix. A directory sync
        /// matches if such a name has changed. A listing matches if its own prefix starts with this
        /// one.
        prefix: FileName,
        /// Number of operations.
        count: u32,
        /// Time from now after which the failure expires; `None` for never.
        within: Option<Span>,
    },
    /// Removes a machine's disk with all its data, and installs an empty one after `duration`.
    /// Until then all operations fail with an I/O error, including pending ones. A process that
    /// waits in the blocking API crashes.
    LoseDisk {
        /// The machine that loses its disk.
        machine: MachineId,
        /// Time until the empty replacement is available.
        duration: Span,
    },
    /// Erases all files of a machine, cached and durable. Pending operations fail, and a process
    /// that waits in the blocking API crashes.
    WipeDisk {
        /// The machine whose disk is erased.
        machine: MachineId,
    },
    /// Flips a bit of a file at rest, in the page cache and on the device.
    RotFile {
        /// The machine that stores the file.
        machine: MachineId,
        /// Name prefix of the candidate files.
        prefix: FileName,
        /// Index among the candidates in name order, modulo their number.
        file: u64,
        /// Index of the bit, modulo the file's length.
        bit: u64,
    },
    /// Overrides the [`DiskSpec`](crate::machine::spec::DiskSpec)'s mode for a machine's next power
    /// loss. The latest override wins. Armed: the power loss is a hit if there was unsynced data.
    NextPowerLoss {
        /// The machine whose next power loss is affected.
        machine: MachineId,
        /// Which unsynced data survives.
        mode: PowerLoss,
    },
}

/// The kind of disk operation that fails, and the way it fails.
///
/// Lost and misdirected writes model a device without its own cache: a process reads back what is
/// really stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskFailure {
    /// Reads and listings fail with an I/O error.
    Reads,
    /// Writes, appends, renames and removals fail with an I/O error and change nothing.
    Writes,
    /// Syncs fail and make nothing durable. A later sync still can.
    Syncs,
    /// Syncs report success but make nothing durable. A later sync still can.
    LyingSyncs,
    /// File syncs fail and the page cache drops the unsynced data, as on Linux ("fsyncgate";
    /// Rebello et al., Can Applications Recover from fsync Failures?, 2020). A later sync succeeds
    /// without that data.
    ForgetfulSyncs,
    /// Writes and appends fail for lack of space and change nothing.
    Full,
    /// Reads return data with one random bit flipped. The stored data is intact.
    CorruptReads,
    /// Reads flip one random bit on the device and in the page cache, so later reads are wrong too.
    RottenReads,
    /// Reads return data from the same offset of another file, or from another sector, padded with
    /// zeros to the requested length. Only files that match the failure's prefix are mixed up.
    MisdirectedReads,
    /// Writes and appends report success but are lost. The file grows as expected, but keeps its
    /// old bytes, or zeros where it had none.
    PhantomWrites,
    /// Like `PhantomWrites`, but the data also overwrites durable contents at the same offset of
    /// another file, or in another sector. The overwritten file does not grow. Only files that
    /// match the failure's prefix are mixed up.
    MisdirectedWrites,
}

/// The unsynced file contents and directory changes that survive a power loss.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Names)]
#[names(what = "a power loss mode", plural = "modes")]
pub enum PowerLoss {
    /// Each sector, directory change and new file length survives or not, independently and at
    /// random. A later write may survive although an earlier one is lost.
    #[default]
    Scattered,
    /// A torn write: a random prefix of each file's sectors and a prefix of the directory changes
    /// survive.
    Torn,
    /// Like `Scattered`, but half of the sectors that do not survive hold random bytes where they
    /// were to change. Durable data is intact.
    Garbage,
    /// Nothing unsynced survives: the disk is as of the last syncs.
    Nothing,
    /// Everything survives, as if it had been synced.
    Everything,
}

/// A jump of a wall clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockStep {
    /// Into the future.
    Forward(Span),
    /// Into the past, at most to the clock's origin.
    Back(Span),
}

impl ClockStep {
    /// Returns the step in nanoseconds, negative for a backward step.
    pub fn nanos(self) -> i128 {
        match self {
            ClockStep::Forward(span) => i128::from(span.0),
            ClockStep::Back(span) => -i128::from(span.0),
        }
    }
}

/// Behaviour of a wall clock after a freeze.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a way to unfreeze", plural = "ways to unfreeze")]
pub enum Thaw {
    /// The clock jumps to the time that it would have shown.
    Jumps,
    /// The clock resumes where it stopped, and stays behind.
    Resumes,
}

/// Effect of a fault on a single message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageAction {
    /// A datagram is lost; a message of a connection is retransmitted.
    Drop,
    /// The message arrives later by this time.
    Delay(Span),
    /// A datagram arrives twice, the copy with a latency of its own. A connection drops the copy.
    Duplicate,
    /// A datagram arrives normally, and a copy is sent after this time, even if the sender has
    /// died. A connection drops the copy.
    Replay(Span),
    /// Flips the bit with this index, modulo the message's length. With checksums this equals
    /// [`Drop`](Self::Drop).
    Corrupt(u64),
    /// The message arrives but the reply does not. The next datagram in the opposite direction is
    /// lost; a connection is reset at both ends instead of carrying the reply.
    LoseReply,
    /// A man in the middle alters a message of a connection, undetected by the network and the
    /// transport. Applies only to byte strings: messages that implement
    /// [`Message::corrupt`](crate::node::Message::corrupt).
    Tamper {
        /// The change to the message.
        how: Tampering,
        /// Index of the bit to flip, or number of bytes to cut off, modulo the message's length.
        at: u64,
    },
}

/// The change that a man in the middle makes to a message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a way to tamper", plural = "ways to tamper")]
pub enum Tampering {
    /// One bit flips.
    Flip,
    /// The end of the message is missing.
    Truncate,
    /// The message arrives twice.
    Replay,
}

/// Immediate effect of injecting a fault.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Effect {
    /// Whether the fault changed anything. False, for example, for a crash of a process that is
    /// down, and for an armed fault that has not hit yet.
    pub took_effect: bool,
    /// Set for an armed fault; [`World::armed_hits`](crate::world::World::armed_hits) counts its
    /// hits. An impairment takes effect when it begins, and its hits show whether it affected a
    /// packet.
    pub armed: Option<ArmedId>,
    /// Number of processes that died.
    pub processes_lost: u64,
    /// Number of affected messages in flight: lost datagrams, and messages of connections that must
    /// be retransmitted or will never arrive.
    pub messages_lost: u64,
    /// Bytes of unsynced file contents that were lost.
    pub bytes_lost: u64,
    /// Number of directory changes that were lost.
    pub names_lost: u64,
}

/// Corruption or loss of file contents that were durable, or were acknowledged as durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataLoss {
    /// Current name of the file, or its last name if it was removed.
    pub file: FileName,
    /// Cause of the loss.
    pub kind: DataLossKind,
    /// Time of the loss. For a lost write this is the sync that acknowledged it; for a lying
    /// sync, the power loss.
    pub at: Instant,
}

/// Cause of a [`DataLoss`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DataLossKind {
    /// A bit flipped.
    Rotted,
    /// A misdirected write overwrote the contents.
    Overwritten,
    /// A sync succeeded although an earlier write was lost or misdirected.
    NeverWritten,
    /// A power loss destroyed data that a lying sync had reported as durable.
    NeverSynced,
    /// The disk was wiped, or lost.
    Wiped,
}

/// Id of an armed fault. Ids are assigned in order of injection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ArmedId(pub u32);

/// Reason why a fault cannot be injected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultError {
    /// The world has no machine with this id.
    UnknownMachine(MachineId),
    /// Nothing was ever started at this address.
    UnknownNode(NodeId),
    /// [`Fault::Start`] of a launched process, which only its parent can start.
    NotBooted(NodeId),
    /// [`Fault::Start`] on a machine that is down.
    MachineDown(MachineId),
    /// The domain contains no machine.
    UnknownDomain(Domain),
    /// The protocol has no memory site with this index.
    UnknownSite(u16),
    /// A count, factor, speed or period is zero.
    Zero,
    /// The clock would stand still or run backwards.
    InvalidClockRate,
    /// The latency distribution fails [`Latency::is_valid`](crate::net::Latency::is_valid).
    InvalidLatency,
}

impl fmt::Display for FaultError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FaultError::UnknownMachine(machine) => write!(f, "there is no machine {machine}"),
            FaultError::UnknownNode(node) => write!(f, "no process was ever started at {node}"),
            FaultError::NotBooted(node) => write!(f, "{node} can only be started by its parent"),
            FaultError::MachineDown(machine) => write!(f, "machine {machine} is down"),
            FaultError::UnknownDomain(domain) => write!(f, "no machine is in {domain}"),
            FaultError::UnknownSite(site) => write!(f, "there is no memory site {site}"),
            FaultError::Zero => {
                f.write_str("counts, factors, speeds and periods must be above zero")
            }
            FaultError::InvalidLatency => f.write_str("the latency distribution is invalid"),
            FaultError::InvalidClockRate => f.write_str("the clock would stop or run backwards"),
        }
    }
}
impl core::error::Error for FaultError {}
