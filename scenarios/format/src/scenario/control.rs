//! The settings of the control plane: Raft, clocks, failure detector, scheduler.

use core::ops::RangeInclusive;

use stormglass_cluster::cluster::MIN_PERIOD;
use stormglass_sim::settings::settings;
use stormglass_sim::time::Span;
use stormglass_sim::units::{Between, Names, Share, Size};

/// Failure detector for workers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a detector", plural = "detectors")]
pub enum DetectorKind {
    /// A fixed timeout: `cluster.heartbeat-timeout`.
    Fixed,
    /// The phi-accrual detector, which rates a gap by the heartbeats so far (Hayashibara et al.
    /// 2004): `cluster.phi-threshold`.
    Phi,
}

/// Raft counts bytes in 32 bits.
const RAFT_SIZES: RangeInclusive<Size> = Size(1)..=Size(u32::MAX as u64);

/// Raft, by which the coordinators replicate the metadata. The defaults suit link latencies and
/// disk syncs of a few milliseconds.
#[settings]
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConsensusSettings {
    /// Time without a message from a leader after which a follower starts an election. Chosen at
    /// random from this range each time.
    #[setting(default = Between { min: Span::millis(150), max: Span::millis(300) })]
    #[setting(draw = "'250ms..400ms'|'400ms..450ms'")]
    #[setting(when = "!cluster.coordinators=1")]
    pub election_timeout: Between<Span>,
    /// Longest time between two messages of a leader to a follower.
    #[setting(default = Span::millis(50))]
    #[setting(draw = "'70ms'", when = "fault, !cluster.coordinators=1", range = MIN_PERIOD..)]
    pub heartbeat: Span,
    /// Maximum size of the entries in one message. A single larger entry is sent alone.
    #[setting(default = Size(64 << 10))]
    #[setting(draw = "'1B'", when = "!cluster.coordinators=1", range = RAFT_SIZES)]
    pub append: Size,
    /// Maximum size of the entries in flight to one follower.
    #[setting(default = Size(1 << 20))]
    #[setting(draw = "'400B'")]
    #[setting(when = "!cluster.coordinators=1, !state.backend=memory", range = RAFT_SIZES)]
    pub inflight: Size,
    /// Size of the parts in which a snapshot is sent.
    #[setting(default = Size(64 << 10))]
    #[setting(draw = "'500B'")]
    #[setting(when = "!cluster.coordinators=1, !state.backend=memory", range = RAFT_SIZES)]
    pub chunk: Size,
    /// The log is compacted into a snapshot after this number of entries.
    #[setting(default = 1_000, draw = "5|20", range = 1..)]
    pub snapshot_after: u32,
    /// Whether the leader serves reads under a lease instead of asking a quorum each time.
    #[setting(default = false)]
    pub lease: bool,
    /// Maximum relative difference between the rates of two clocks. A lease is safe only within
    /// this bound.
    #[setting(default = Share::percent(10), draw = "'50%'", when = "lease=true")]
    pub drift_bound: Share,
}

/// The clocks of the machines.
#[settings]
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClockSettings {
    /// Maximum rate error of a machine's clocks, faster or slower than true time; drawn for
    /// each machine.
    #[setting(default = Share(0), draw = "'2%'", range = Share(0)..=Share::percent(50))]
    pub drift: Share,
    /// Maximum time by which a machine's wall clock is ahead of true time at the start; drawn
    /// for each machine.
    #[setting(default = Span::ZERO, draw = "'1s'")]
    pub offset: Span,
}
