//! Coordinator settings: scheduling, failure detection, rebalancing, the checkpoint interval,
//! restart strategies and Raft.

use core::ops::RangeInclusive;

use stormglass_sim::settings::POSITIVE;
use stormglass_sim::settings::{SettingsValue, settings};
use stormglass_sim::time::Span;
use stormglass_sim::units::{Between, Size};
use stormglass_sim::units::{Names, Share};

/// Minimum period of heartbeats, polls and checkpoints. Below it, a run would do nothing else.
pub const MIN_PERIOD: Span = Span::micros(100);

/// Strategy for placing executors on workers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a scheduler", plural = "schedulers")]
pub enum Scheduler {
    /// Storm's `EvenScheduler`.
    Even,
    /// Storm's `DefaultScheduler`.
    Default,
    /// Places executors that exchange tuples on the same worker, or else on the same machine.
    Local,
    /// Places executors by measured load.
    Load,
    /// Flink's slot sharing: the tasks with the same index in all components share a worker.
    SlotSharing,
}

/// The engine whose control plane the coordinators, supervisors and workers imitate.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ControlPlane {
    /// A new leader adopts the running tasks. Tasks and leadership move away from a live process
    /// that cannot reach its peers or its disk, which neither Flink nor Storm does.
    Own,
    /// Storm 2.8: supervisors adopt their workers, and Nimbus blacklists absent supervisors.
    Storm,
    /// Flink 2.3: no task outlives its JobManager.
    Flink {
        /// A worker drops its tasks after this time without an answer from the leader.
        heartbeat_timeout: Span,
        /// Time for which a silent JobManager keeps the leadership.
        session_timeout: Span,
        /// Whether a standby takes over after that time. Otherwise the job ends.
        has_standby: bool,
    },
}

impl ControlPlane {
    /// Whether this is Flink's control plane.
    pub const fn is_flink(self) -> bool {
        matches!(self, ControlPlane::Flink { .. })
    }
}

/// Time from the end of a JobManager's session until its standby deploys the job: it reads the job
/// graph, and waits for slots. Measured with Flink 2.3.0 by `tests/flink/faults.py`.
pub const TAKEOVER_TIME: Span = Span::secs(1);

/// Flink's adaptive scheduler: after a failure the job continues on the workers that are left, and
/// it spreads over those that return at the next checkpoint.
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AdaptiveScheduler {
    /// Whether the job is in reactive mode, where it never has as many workers as it wants.
    #[setting(default = false)]
    pub reactive: bool,
    /// Time after the restart delay for which a job waits for missing workers. If absent, 10s, or
    /// none in reactive mode.
    #[setting(default, draw = "'500ms'|'3s'", when = "fault")]
    pub scale_down_wait: Option<Span>,
    /// Time for which a job that can grow waits for more workers, unless it has all that it wants.
    #[setting(default = Span::secs(60), draw = "'1s'", when = "fault")]
    pub scale_up_wait: Span,
    /// Minimum time that a job runs before it grows.
    #[setting(default = Span::secs(30), draw = "'0s'|'1s'", when = "fault")]
    pub cooldown: Span,
}

impl AdaptiveScheduler {
    /// Returns the wait for missing workers, with the defaults of Flink 2.3's `AdaptiveScheduler`.
    pub fn wait_for_missing_workers(&self) -> Span {
        self.scale_down_wait.unwrap_or(if self.reactive { Span::ZERO } else { Span::secs(10) })
    }
}

/// Rule for when periodic checkpoints are triggered.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Names)]
#[names(what = "a checkpoint timer", plural = "timers")]
pub enum CheckpointTimer {
    /// One interval after each start, restart and trigger.
    FullInterval,
    /// Flink 2.3 with its default scheduler.
    Flink,
    /// As in Flink 2.3 with the adaptive scheduler, which treats each restart as a new start.
    FlinkAdaptive,
    /// As in Flink 1.20, which chooses a random initial delay after each start and restart.
    FlinkRandom,
}

/// Kind and parameters of a failure detector.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Detector {
    /// Suspects a process after a fixed time without a heartbeat.
    Fixed {
        /// Time without a heartbeat after which the process is suspected.
        timeout: Span,
    },
    /// A phi accrual detector (Hayashibara et al., 2004): suspects a process when its silence is
    /// improbably long, given the past heartbeat intervals.
    Phi {
        /// Phi at which a process is suspected, in thousandths. Must exceed 301: half of all
        /// intervals are longer than the mean, and `log10(2)` is 0.301.
        threshold_milli: u32,
        /// Number of intervals in the history; at least 2.
        window: u16,
        /// Lower bound of the standard deviation, which regular heartbeats would make zero.
        min_deviation: Span,
        /// Delay that is always tolerated, for garbage collection or congestion.
        acceptable_pause: Span,
        /// Initial estimate of the interval; should be the interval at which heartbeats are sent.
        first_estimate: Span,
    },
}

impl Detector {
    /// Returns this detector, adjusted for processes that send heartbeats at the longer `interval`.
    pub fn for_interval(&self, interval: Span) -> Detector {
        let mut detector = *self;
        match &mut detector {
            Detector::Fixed { timeout } => *timeout += interval,
            Detector::Phi { first_estimate, .. } => *first_estimate = interval,
        }
        detector
    }
}

/// Conditions under which uneven load triggers a new assignment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RebalanceSettings {
    /// Load that the most loaded worker must exceed, in per mille of the mean. The scheduler moves
    /// nothing below its own `TRIGGER_PERMILLE`.
    pub threshold_permille: u32,
    /// Minimum load of the most loaded worker, in per mille of a core. An idle cluster is not
    /// rebalanced.
    pub busy_permille: u32,
    /// Minimum time since the last reassignment of any cause. Load while catching up is not
    /// representative.
    pub cool_down: Span,
}

/// Adaptation of the checkpoint interval to the failures and costs observed during the run.
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Adaptive {
    /// Shortest interval.
    #[setting(range = POSITIVE)]
    pub min: Span,
    /// Longest interval.
    pub max: Span,
    /// Minimum relative change of the interval. Changes up to this share are ignored.
    #[setting(default = Share::percent(10), draw = "'0%'|'50%'")]
    #[setting(range = Share(0)..=Share::percent(100))]
    pub hysteresis: Share,
}

/// Allowed restart delays. With a longer delay, the job would not restart before the run ends.
const DELAYS: RangeInclusive<Span> = Span::ZERO..=Span::secs(3_600);

/// A Flink restart strategy: how often a failed job restarts, and after which delay. Set exactly
/// one of these keys.
#[settings]
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum RestartStrategy {
    /// The job restarts a limited number of times, always after the same delay.
    FixedDelay {
        /// Maximum number of restarts. The next failure ends the job.
        #[setting(default = 1)]
        attempts: u32,
        /// Time from a failure until the job restarts.
        #[setting(default = Span::secs(1), range = DELAYS)]
        delay: Span,
    },
    /// The delay grows with each failure, and is reset once the job has run without failures for a
    /// while.
    ExponentialDelay {
        /// Delay after the first failure.
        #[setting(default = Span::secs(1), range = POSITIVE)]
        initial_backoff: Span,
        /// Longest delay.
        #[setting(default = Span::secs(60), range = DELAYS)]
        max_backoff: Span,
        /// Factor by which the delay grows with each failure.
        #[setting(default = 1.5, draw = "1.1|4.0", range = 1.001..=1_000.0)]
        backoff_multiplier: f64,
        /// Maximum random change of a delay, as a fraction of the delay: 0.1 is 10%.
        #[setting(default = 0.1, draw = "0.0|0.5", range = 0.0..=1.0)]
        jitter_factor: f64,
        /// Time without a failure after a restart that resets the delay to its initial value.
        #[setting(default = Span::secs(3_600), draw = "'500ms'|'2s'", range = POSITIVE)]
        reset_backoff_threshold: Span,
        /// Maximum number of restarts before the delay is reset. The next failure ends the job. If
        /// absent, there is no limit.
        #[setting(default, draw = "100", range = 1..)]
        attempts_before_reset_backoff: Option<u32>,
    },
    /// The job restarts unless it fails too often.
    FailureRate {
        /// Number of failures in one interval that the job survives.
        #[setting(default = 1, range = 1..=1_000)]
        max_failures_per_interval: u32,
        /// Length of the interval in which failures are counted.
        #[setting(default = Span::secs(60), range = POSITIVE)]
        failure_rate_interval: Span,
        /// Time from a failure until the job restarts.
        #[setting(default = Span::secs(1), range = DELAYS)]
        delay: Span,
    },
    /// The first failure ends the job.
    #[setting(key = "none")]
    NoRestart {},
}

impl RestartStrategy {
    /// Returns the strategy with this name, with its defaults.
    #[inline]
    pub fn named(name: &str) -> Option<RestartStrategy> {
        RestartStrategy::read(&name.into()).ok()
    }

    /// Whether each failed region uses an attempt. `exponential-delay` merges the failures that
    /// occur before its restart (FLIP-364).
    pub const fn counts_regions(&self) -> bool {
        matches!(self, RestartStrategy::FixedDelay { .. } | RestartStrategy::FailureRate { .. })
    }

    /// Returns the longest delay that this strategy can impose.
    pub const fn longest_delay(&self) -> Span {
        match *self {
            RestartStrategy::FixedDelay { delay, .. }
            | RestartStrategy::FailureRate { delay, .. } => delay,
            RestartStrategy::ExponentialDelay { max_backoff, .. } => max_backoff,
            RestartStrategy::NoRestart {} => Span::ZERO,
        }
    }
}

/// Raft counts bytes in 32 bits.
const RAFT_SIZES: RangeInclusive<Size> = Size(1)..=Size(u32::MAX as u64);

/// Raft, by which the coordinators replicate the metadata. The defaults suit link latencies and
/// disk syncs of a few milliseconds.
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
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
