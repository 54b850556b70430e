//! Profiles: generators of plans. A plan first draws which faults it may contain, then its scenes.
//!
//! A scene is a few related actions, such as "isolate the leader, and propose on both sides".
//! Independent random faults rarely coincide in the way that a subtle bug needs. A profile sets the
//! weight of each scene.

use stormglass_cluster::cluster::control::ConsensusSettings;
use stormglass_cluster::raft::Membership;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::{Share, Size};

use super::chance::TestRng;
use super::plan::{Action, FaultPoint, NetworkModel, Plan, ReplicaSet, ReplicaTarget};

mod scenes;

/// A kind of plan.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Profile {
    /// All faults. Each plan enables a random subset.
    Swarm,
    /// Crashes at protocol points, with one entry per message.
    Points,
    /// Leaders that are isolated and return, with one entry per message.
    Isolation,
    /// Membership changes during link cuts, leader crashes and leadership transfers.
    Membership,
    /// Reads from paused or isolated leaders.
    Reads,
    /// Lease reads, with the maximum allowed clock drift.
    Lease,
    /// Frequent snapshots, sent in small chunks over a lossy network.
    Snapshots,
    /// Replicas that crash as they vote and restart at once.
    Votes,
    /// Many entries over a lossy network, with a small in-flight limit.
    Flow,
    /// Only requests, under the faults that the runner draws for any protocol.
    Drawn,
}

impl Profile {
    pub(crate) const ALL: &[Profile] = &[
        Profile::Swarm,
        Profile::Points,
        Profile::Isolation,
        Profile::Membership,
        Profile::Reads,
        Profile::Lease,
        Profile::Snapshots,
        Profile::Votes,
        Profile::Flow,
        Profile::Drawn,
    ];

    /// Generates the plan for a seed.
    pub(crate) fn plan(self, seed: u64) -> Plan {
        let mut rng = TestRng::new(seed, 100 + self as u64);
        let replicas = self.replicas(&mut rng);
        let mut draft =
            Draft { replicas, actions: Vec::new(), now: Instant(rng.millis(0, 700).0), rng };
        let plan = Plan {
            replicas,
            bootstrap: self.bootstrap(&mut draft),
            settings: self.settings(&mut draft.rng),
            network: self.network(&mut draft.rng),
            disk: draft.rng.pick(&[
                (Span::micros(50), Span::micros(200)),
                (Span::micros(500), Span::millis(4)),
                (Span::millis(1), Span::millis(30)),
            ]),
            clocks: self.clocks(replicas, &mut draft.rng),
            actions: Vec::new(),
            end: Instant::ZERO,
        };
        let weights = self.weights(&mut draft.rng);
        let end = draft.now + draft.rng.millis(1500, 4000);
        while draft.now < end {
            let scene = draft.weighted(&weights);
            scene(&mut draft);
        }
        draft.actions.sort_by_key(|(at, _)| *at);
        let end = draft.actions.last().map_or(end, |(at, _)| end.max(*at)) + Span::millis(100);
        Plan { actions: draft.actions, end, ..plan }
    }

    fn replicas(self, rng: &mut TestRng) -> u16 {
        match self {
            Profile::Swarm => rng.within(1, 7) as u16,
            Profile::Membership => rng.within(4, 7) as u16,
            Profile::Votes => rng.pick(&[3, 3, 4]),
            Profile::Points | Profile::Isolation => rng.pick(&[3, 4, 5, 5]),
            _ => rng.within(2, 5) as u16,
        }
    }

    /// Draws the initial membership. Usually all replicas vote; sometimes some are learners or
    /// non-members.
    fn bootstrap(self, draft: &mut Draft) -> Membership {
        let (replicas, rng) = (u64::from(draft.replicas), &mut draft.rng);
        let partial_percent = match self {
            Profile::Membership => 70,
            Profile::Swarm => 30,
            _ => 0,
        };
        let voters = if rng.percent(partial_percent) { rng.within(1, replicas) } else { replicas };
        let learners = rng.below(replicas - voters + 1);
        let ids = |from: u64, to: u64| {
            (from as u16..to as u16).map(stormglass_cluster::raft::ReplicaId).collect()
        };
        Membership {
            voters: ids(0, voters),
            outgoing: Vec::new(),
            learners: ids(voters, voters + learners),
        }
    }

    fn settings(self, rng: &mut TestRng) -> ConsensusSettings {
        let single = matches!(self, Profile::Points | Profile::Isolation) || rng.percent(30);
        let append_bytes = if single { 1 } else { rng.pick(&[64, 300, 4096]) };
        let lease = match self {
            Profile::Lease => true,
            Profile::Swarm => rng.percent(25),
            _ => false,
        };
        ConsensusSettings {
            heartbeat: rng.pick(&[Span::millis(30), Span::millis(60)]),
            append: Size(append_bytes),
            inflight: Size(match self {
                Profile::Flow => rng.pick(&[64, 200]),
                _ => rng.pick(&[64, 1000, 100_000]),
            }),
            chunk: Size(rng.pick(&[16, 100, 2000])),
            lease,
            drift_bound: Share(DRIFT_PPM),
            ..ConsensusSettings::default()
        }
    }

    fn network(self, rng: &mut TestRng) -> NetworkModel {
        let bad = rng.percent(match self {
            Profile::Flow | Profile::Snapshots => 90,
            Profile::Swarm => 50,
            _ => 20,
        });
        let mut rate = |max: u64| if bad { rng.below(max) as u32 } else { 0 };
        let (loss_ppm, duplicate_ppm, late_ppm) = (rate(150_000), rate(100_000), rate(100_000));
        NetworkModel {
            delay: rng.pick(&[
                (Span::micros(200), Span::millis(1)),
                (Span::millis(1), Span::millis(5)),
                (Span::millis(1), Span::millis(20)),
            ]),
            loss_ppm,
            duplicate_ppm,
            late_ppm,
            // Some messages arrive many terms late.
            late: rng.pick(&[Span::millis(20), Span::millis(400), Span::secs(3)]),
        }
    }

    /// Draws the clock rates. They differ by at most `DRIFT_PPM`, the bound that leases rely on.
    fn clocks(self, replicas: u16, rng: &mut TestRng) -> Vec<u64> {
        let has_drift = match self {
            Profile::Lease => true,
            _ => rng.percent(30),
        };
        let extremes = [1_000_000, 1_000_000 + u64::from(DRIFT_PPM)];
        let first_is_slow = rng.percent(50);
        let mut rate = |id: u16| {
            let between = extremes[0] + rng.below(u64::from(DRIFT_PPM));
            match (has_drift, first_is_slow) {
                (false, _) => extremes[0],
                (true, true) => extremes[usize::from(id > 0)],
                (true, false) if rng.percent(70) => rng.pick(&extremes),
                (true, false) => between,
            }
        };
        (0..replicas).map(&mut rate).collect()
    }
}

/// Maximum rate difference between two clocks, which leases rely on.
const DRIFT_PPM: u32 = 400_000;

/// Function that appends related actions to a plan.
type Scene = fn(&mut Draft);

/// Plan under construction.
struct Draft {
    replicas: u16,
    rng: TestRng,
    now: Instant,
    actions: Vec<(Instant, Action)>,
}

impl Draft {
    fn weighted(&mut self, weights: &[(u64, Scene)]) -> Scene {
        let all: u64 = weights.iter().map(|(weight, _)| weight).sum();
        let mut drawn = self.rng.below(all);
        for (weight, scene) in weights {
            if drawn < *weight {
                return *scene;
            }
            drawn -= weight;
        }
        unreachable!("it is below the sum")
    }
    fn act(&mut self, action: Action) {
        self.actions.push((self.now, action));
    }
    fn crash(&mut self, target: ReplicaTarget, down: Span) {
        self.act(Action::Crash { target, down });
    }
    fn isolate_at(&mut self, target: ReplicaTarget, at: FaultPoint, during: Span) {
        self.act(Action::IsolateAt { target, at, nth: 1, during });
    }
    fn crash_at(&mut self, target: ReplicaTarget, at: FaultPoint, nth: u8, down: Span) {
        self.act(Action::CrashAt { target, at, nth, down });
    }
    fn wait(&mut self, from: u64, to: u64) {
        self.now += self.rng.millis(from, to);
    }
    fn replica(&mut self) -> u16 {
        self.rng.below(self.replicas.into()) as u16
    }
    fn mask(&mut self) -> u8 {
        self.rng.below(1 << self.replicas) as u8
    }
    /// Draws a target. Half of the draws select the leader.
    fn any_target(&mut self) -> ReplicaTarget {
        match self.rng.below(4) {
            0 | 1 => ReplicaTarget::Leader,
            2 => ReplicaTarget::Other(self.replica()),
            _ => ReplicaTarget::Replica(self.replica()),
        }
    }
    /// Draws a set of the leader and at most `max_others` other replicas.
    fn leader_with(&mut self, max_others: u64) -> ReplicaSet {
        let others = self.rng.below(max_others + 1);
        let mask = (0..others).fold(0, |mask, _| mask | 1 << self.replica());
        ReplicaSet { mask, leader: Some(true) }
    }
}
