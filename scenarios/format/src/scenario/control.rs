//! The settings of the control plane: Raft, clocks, failure detector, scheduler.

use stormglass_sim::settings::Settings;
use stormglass_sim::time::Span;
use stormglass_sim::units::{Between, Names, Share, Size};

/// How a worker's silence is judged.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a detector", plural = "detectors")]
pub enum DetectorKind {
    /// By one timeout: `cluster.heartbeat-timeout`.
    Fixed,
    /// By how unlikely it is after the heartbeats so far (Hayashibara et al. 2004):
    /// `cluster.phi-threshold`.
    Phi,
}

/// Raft, by which the coordinators replicate the metadata. The defaults fit links with
/// latencies of milliseconds and disks that sync in as much.
#[derive(Clone, PartialEq, Eq, Debug, Settings)]
pub struct ConsensusSettings {
    /// A follower that hears from no leader for this time stands for election. Drawn anew from
    /// this range each time.
    #[setting(default = Between { min: Span::millis(150), max: Span::millis(300) })]
    pub election_timeout: Between<Span>,
    /// Longest time between two messages of a leader to a follower.
    #[setting(default = Span::millis(50))]
    pub heartbeat: Span,
    /// Maximum size of the entries in one message. A single larger entry is sent alone.
    #[setting(default = Size(64 << 10))]
    pub append: Size,
    /// Maximum size of the entries in flight to one follower.
    #[setting(default = Size(1 << 20))]
    pub inflight: Size,
    /// Size of the parts in which a snapshot is sent.
    #[setting(default = Size(64 << 10))]
    pub chunk: Size,
    /// The log is compacted into a snapshot after this number of entries.
    #[setting(default = 1_000)]
    pub snapshot_after: u32,
    /// Whether the leader serves reads under a lease instead of asking a quorum each time.
    #[setting(default = false)]
    pub lease: bool,
    /// How much faster one clock may run than another. A lease is safe only within this bound.
    #[setting(default = Share::percent(10))]
    pub drift_bound: Share,
}

/// The clocks of the machines.
#[derive(Clone, PartialEq, Eq, Debug, Settings)]
pub struct ClockSettings {
    /// Maximum rate error of a machine's clocks, faster or slower than true time; drawn for
    /// each machine.
    #[setting(default = Share(0))]
    pub drift: Share,
    /// Maximum time by which a machine's wall clock is ahead of true time at the start; drawn
    /// for each machine.
    #[setting(default = Span::ZERO)]
    pub offset: Span,
}
