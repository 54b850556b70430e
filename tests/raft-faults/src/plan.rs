//! Test plans: a cluster configuration and timed actions, which are translated to faults of the
//! protocol runner.

use stormglass_cluster::cluster::control::ConsensusSettings;
use stormglass_cluster::raft::{Membership, RaftPoint};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Names;

/// Target replica, resolved when the action runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ReplicaTarget {
    /// The leader that was elected last.
    Leader,
    /// The leader that was elected first, if several replicas consider themselves leader.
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
#[derive(Clone, Copy, PartialEq, Eq, Debug, Names)]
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
    Propose {
        to: ReplicaTarget,
        commands: u8,
        bytes: u16,
    },
    /// A client reads. With `again`, it retries its last read from this replica.
    Read {
        from: ReplicaTarget,
        again: bool,
    },
    /// An operator requests a membership change. Voters and learners are bit masks.
    Change {
        at: ReplicaTarget,
        voters: u8,
        learners: u8,
    },
    /// An operator requests a leadership transfer.
    Transfer {
        at: ReplicaTarget,
        to: ReplicaTarget,
    },
    /// A replica takes a snapshot, padded with `bytes` bytes.
    Compact {
        target: ReplicaTarget,
        bytes: u16,
    },
    /// A replica loses power and restarts after `down`.
    Crash {
        target: ReplicaTarget,
        down: Span,
    },
    /// A replica crashes when it passes point `at` for the `nth` time from now.
    CrashAt {
        target: ReplicaTarget,
        at: FaultPoint,
        nth: u8,
        down: Span,
    },
    /// A replica is isolated when it passes point `at` for the `nth` time from now.
    IsolateAt {
        target: ReplicaTarget,
        at: FaultPoint,
        nth: u8,
        during: Span,
    },
    Pause {
        target: ReplicaTarget,
        during: Span,
    },
    /// A replica's disk is slowed down.
    SlowDisk {
        target: ReplicaTarget,
        during: Span,
    },
    /// Cuts the links from a set of replicas to the others, and the reverse links if `both`.
    Cut {
        from: ReplicaSet,
        both: bool,
        during: Span,
    },
    /// Cuts the link from one replica to another.
    CutLink {
        from: ReplicaTarget,
        to: ReplicaTarget,
        during: Span,
    },
    /// The messages to a replica are delivered a second time.
    Replay {
        to: ReplicaTarget,
        during: Span,
        after: Span,
    },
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
    /// Number of replicas, including non-members.
    pub(crate) replicas: u16,
    /// Initial membership.
    pub(crate) bootstrap: Membership,
    pub(crate) settings: ConsensusSettings,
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
    /// Returns the actions and the network faults in the runner's one-line fault syntax.
    pub(crate) fn faults(&self) -> Vec<String> {
        let (NetworkModel { loss_ppm, duplicate_ppm, late_ppm, late, .. }, end) =
            (self.network, self.end);
        let network = [
            (loss_ppm, "lose-packets all".to_string()),
            (duplicate_ppm, "duplicate-packets all".to_string()),
            (late_ppm, format!("duplicate-packets all late {late}")),
            (late_ppm, format!("reorder-packets all late {late}")),
        ];
        let network = network
            .iter()
            .filter(|entry| entry.0 > 0)
            .map(|(ppm, fault)| format!("{fault} at 0s for {end} ways out share {ppm}ppm"));
        network.chain((0..self.actions.len()).filter_map(|index| self.fault(index))).collect()
    }

    fn fault(&self, index: usize) -> Option<String> {
        let (start, action) = self.actions[index];
        let heal = self.actions[index..].iter().find(|entry| entry.1 == Action::Heal);
        let until_healed =
            |during: Span| during.min(heal.map_or(self.end, |entry| entry.0).since(start));
        let name = |target| match target {
            ReplicaTarget::Leader => "leader".to_string(),
            ReplicaTarget::OldLeader => "leader#1".to_string(),
            ReplicaTarget::Replica(id) => format!("replica-{}", id % self.replicas + 1),
            ReplicaTarget::Other(n) => format!("!leader#{}", n % (self.replicas - 1).max(1) + 1),
        };
        let command = |target, text: String| format!("command {} with {text}", name(target));
        let all = (1 << self.replicas) - 1;
        let text = match action {
            Action::Propose { to, commands, bytes } => {
                command(to, format!("propose:{commands}:{bytes}"))
            }
            Action::Read { from, again } => {
                command(from, if again { "read-again" } else { "read" }.into())
            }
            Action::Change { at, voters, learners } => {
                command(at, format!("change:{}:{}", voters & all, learners & !voters & all))
            }
            Action::Transfer { at, to: ReplicaTarget::Replica(id) } => {
                command(at, format!("transfer:{id}"))
            }
            Action::Transfer { at, to: ReplicaTarget::Other(n) } => {
                command(at, format!("transfer-to-other:{}", n % (self.replicas - 1).max(1)))
            }
            Action::Transfer { .. } => unreachable!("no scene transfers to a leader"),
            Action::Compact { target, bytes } => command(target, format!("compact:{bytes}")),
            Action::Crash { target, down } => format!("crash-machine {} down {down}", name(target)),
            Action::CrashAt { target, at, nth, down } => {
                format!("crash-machine {} on {} nth {nth} down {down}", name(target), at.name())
            }
            Action::IsolateAt { target, at, nth, during } => {
                format!("isolate {} on {} nth {nth} for {during}", name(target), at.name())
            }
            Action::Pause { target, during } => format!("pause {} for {during}", name(target)),
            Action::SlowDisk { target, during } => {
                format!("slow-disk {} for {during}", name(target))
            }
            Action::Cut { from, both, during } => {
                let ids = (0..self.replicas).filter(|id| from.mask >> id & 1 == 1);
                let mut side = Vec::from_iter(ids.map(ReplicaTarget::Replica).map(name));
                side.extend(
                    from.leader.map(|is_in| if is_in { "leader" } else { "-leader" }.to_string()),
                );
                side.first()?;
                format!("cut {} symmetric {both} for {}", side.join(","), until_healed(during))
            }
            Action::CutLink { from, to, during } => {
                format!(
                    "cut {} to {} symmetric false for {}",
                    name(from),
                    name(to),
                    until_healed(during)
                )
            }
            Action::Replay { to, during, after } => {
                let copies = format!("ways out share 100% after {after}");
                format!("duplicate-packets all to {} for {during} {copies}", name(to))
            }
            Action::Heal => return None,
        };
        Some(format!("{text} at {start}"))
    }
}
