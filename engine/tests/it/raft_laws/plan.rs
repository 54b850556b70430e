//! Plans: a cluster configuration and timed actions, as plain data that can be printed and shrunk.

use stormglass_engine::raft::{Membership, RaftPoint, ReplicaSettings};
use stormglass_sim::time::{Instant, Span};

/// Target replica, resolved when the action runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ReplicaTarget {
    /// The leader with the highest term.
    Leader,
    /// The leader with the lowest term, if several replicas consider themselves leader.
    OldLeader,
    /// A replica by its number.
    Replica(u16),
    /// A replica other than the leader, by its position among those replicas.
    Other(u16),
}

/// Set of target replicas, resolved when the action runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ReplicaSet {
    /// One bit per replica.
    pub(crate) mask: u8,
    /// If set, includes or excludes the leader regardless of its bit.
    pub(crate) leader: Option<bool>,
}

/// Protocol point at which a fault can fire.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum FaultPoint {
    /// Any [`RaftPoint`].
    Any,
    /// [`RaftPoint::Campaigned`].
    Campaigned,
    /// [`RaftPoint::VoteGranted`].
    VoteGranted,
    /// [`RaftPoint::Elected`].
    Elected,
    /// [`RaftPoint::Appended`].
    Appended,
    /// [`RaftPoint::Truncated`].
    Truncated,
    /// [`RaftPoint::Persisted`].
    Persisted,
    /// [`RaftPoint::Committed`].
    Committed,
    /// [`RaftPoint::MembershipChanged`].
    MembershipChanged,
    /// [`RaftPoint::Compacted`] or [`RaftPoint::SnapshotInstalled`].
    Snapshot,
    /// [`RaftPoint::TransferBegan`].
    TransferBegan,
    /// The replica has sent a vote request.
    VoteRequested,
    /// The replica has sent a reply that grants its vote.
    VoteSent,
    /// The replica has acknowledged entries.
    Acknowledged,
}

impl FaultPoint {
    pub(crate) fn matches(self, point: &RaftPoint) -> bool {
        match point {
            _ if self == FaultPoint::Any => true,
            RaftPoint::Campaigned { .. } => self == FaultPoint::Campaigned,
            RaftPoint::VoteGranted { .. } => self == FaultPoint::VoteGranted,
            RaftPoint::Elected { .. } => self == FaultPoint::Elected,
            RaftPoint::Appended { .. } => self == FaultPoint::Appended,
            RaftPoint::Truncated { .. } => self == FaultPoint::Truncated,
            RaftPoint::Persisted { .. } => self == FaultPoint::Persisted,
            RaftPoint::Committed { .. } => self == FaultPoint::Committed,
            RaftPoint::MembershipChanged { .. } => self == FaultPoint::MembershipChanged,
            RaftPoint::Compacted { .. } | RaftPoint::SnapshotInstalled { .. } => {
                self == FaultPoint::Snapshot
            }
            RaftPoint::TransferBegan { .. } => self == FaultPoint::TransferBegan,
            _ => false,
        }
    }
}

/// Fault or request that a plan applies to a cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Action {
    /// A client proposes commands of `bytes` bytes each.
    Propose { to: ReplicaTarget, commands: u8, bytes: u16 },
    /// A client reads. With `again`, it retries its last read from this replica.
    Read { from: ReplicaTarget, again: bool },
    /// An operator requests a membership change. Voters and learners are bit masks.
    Change { at: ReplicaTarget, voters: u8, learners: u8 },
    /// An operator requests a leadership transfer.
    Transfer { at: ReplicaTarget, to: ReplicaTarget },
    /// A replica takes a snapshot, padded with `bytes` bytes.
    Compact { target: ReplicaTarget, bytes: u16 },
    /// A replica loses power and restarts after `down`. The seed `keep` decides which pending
    /// writes survive.
    Crash { target: ReplicaTarget, keep: u64, down: Span },
    /// A replica crashes when it passes point `at` for the `nth` time from now.
    CrashAt { target: ReplicaTarget, at: FaultPoint, nth: u8, keep: u64, down: Span },
    /// A replica is isolated when it passes point `at` for the `nth` time from now.
    IsolateAt { target: ReplicaTarget, at: FaultPoint, nth: u8, during: Span },
    /// A replica is paused.
    Pause { target: ReplicaTarget, during: Span },
    /// A replica's disk is slowed down.
    SlowDisk { target: ReplicaTarget, during: Span },
    /// Cuts the links from a set of replicas to the others, and the reverse links if `both`.
    Cut { from: ReplicaSet, both: bool, during: Span },
    /// Cuts the link from one replica to another.
    CutLink { from: ReplicaTarget, to: ReplicaTarget, during: Span },
    /// Heals all cuts.
    Heal,
}

/// Background delay and faults of the network.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct NetworkModel {
    /// Range of the one-way latency.
    pub(crate) delay: (Span, Span),
    /// Probability that a message is lost.
    pub(crate) loss_ppm: u32,
    /// Probability that a message arrives twice.
    pub(crate) duplicate_ppm: u32,
    /// Probability that a message is held back.
    pub(crate) late_ppm: u32,
    /// Maximum extra delay of a message that is held back.
    pub(crate) late: Span,
}

/// Cluster configuration and the actions to run on it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Plan {
    /// Seed of all random decisions during the run.
    pub(crate) seed: u64,
    /// Number of replicas, including non-members.
    pub(crate) replicas: u16,
    /// Initial membership.
    pub(crate) bootstrap: Membership,
    pub(crate) settings: ReplicaSettings,
    pub(crate) network: NetworkModel,
    /// Range of the time that a write takes to become durable.
    pub(crate) disk: (Span, Span),
    /// Rate of each replica's clock, in millionths of true time.
    pub(crate) clocks: Vec<u64>,
    /// Actions in order of time.
    pub(crate) actions: Vec<(Instant, Action)>,
    /// End of the fault phase.
    pub(crate) end: Instant,
}

impl Plan {
    /// Returns a shorter plan that still fails. Removes halves of the actions, then quarters and so
    /// on, whenever `fails` still holds.
    pub(crate) fn shrink(mut self, mut fails: impl FnMut(&Plan) -> bool) -> Plan {
        let mut size = self.actions.len().div_ceil(2);
        while size > 0 {
            let mut at = 0;
            while at < self.actions.len() {
                let mut fewer = self.clone();
                fewer.actions.drain(at..(at + size).min(self.actions.len()));
                if fails(&fewer) {
                    self = fewer;
                } else {
                    at += size;
                }
            }
            size /= 2;
        }
        self
    }

    /// Formats the plan for a failure report.
    pub(crate) fn describe(&self) -> String {
        let mut text = format!(
            "seed {}: {} replicas, voters {:?}, learners {:?}\n{:?}\n{:?}\n\
             disk {:?}, clocks {:?}\n",
            self.seed,
            self.replicas,
            self.bootstrap.voters,
            self.bootstrap.learners,
            self.settings,
            self.network,
            self.disk,
            self.clocks
        );
        for (at, action) in &self.actions {
            text += &format!("{at} {action:?}\n");
        }
        text + &format!("{} end of the storm\n", self.end)
    }
}
