//! The table of the Flink options that are simulated.
//!
//! `names.txt` lists the deprecated keys of each option. It also lists Flink's other options, which
//! are ignored.

use stormglass_sim::settings::nearest;
use stormglass_sql_plan::{FlinkVersion, LengthEnforcer, ScriptSettings, UpsertMaterialize};

use self::Effect::{Barriers, Insert, Job, RestartParameter, Scenario, Upgrade};
use super::values::OptionValue;
use super::values::ValueType::{
    self, Choice, Duration, Flag, Real, RestartStrategy, Size, StateBackend, TimeZone, Whole,
};

#[derive(Debug)]
pub struct FlinkOption {
    /// The current key.
    pub key: &'static str,
    pub values: ValueType,
    /// Flink's default, for an option that sets a key of a scenario.
    pub default: Option<&'static str>,
    pub effect: Effect,
}

/// What an option changes in a simulation.
#[derive(Debug)]
pub enum Effect {
    /// Sets this key of a scenario.
    Scenario(&'static str),
    /// Sets this key of a scenario, which needs `recovery = "checkpoints"`.
    Barriers(&'static str),
    /// Sets the parameter with the same name of this restart strategy, if that is chosen.
    RestartParameter(&'static str),
    /// Changes the plan of the inserts that follow.
    Insert(fn(&mut ScriptSettings, &OptionValue)),
    /// Changes the plan of the job. The value at its last insert counts.
    Job(fn(&mut ScriptSettings, &OptionValue)),
    /// Decides whether a savepoint can be restored. A run ignores it.
    Upgrade,
}

pub const CHECKPOINT_INTERVAL: &str = "execution.checkpointing.interval";
pub const CHECKPOINT_TIMEOUT: &str = "execution.checkpointing.timeout";
pub const MIN_PAUSE: &str = "execution.checkpointing.min-pause";
pub const MAX_CONCURRENT: &str = "execution.checkpointing.max-concurrent-checkpoints";
pub const TOLERABLE_FAILURES: &str = "execution.checkpointing.tolerable-failed-checkpoints";
pub const CHECKPOINT_MODE: &str = "execution.checkpointing.mode";
pub const UNALIGNED: &str = "execution.checkpointing.unaligned.enabled";
pub const ALIGNED_TIMEOUT: &str = "execution.checkpointing.aligned-checkpoint-timeout";
pub const RETAINED: &str = "execution.checkpointing.num-retained";
pub const INTERRUPTIBLE_TIMERS: &str =
    "execution.checkpointing.unaligned.interruptible-timers.enabled";
pub const INCREMENTAL: &str = "execution.checkpointing.incremental";
pub const STATE_BACKEND: &str = "state.backend.type";
pub const LOCAL_RECOVERY: &str = "execution.state-recovery.from-local";
pub const RESTART_STRATEGY: &str = "restart-strategy.type";
pub const INITIAL_BACKOFF: &str = "restart-strategy.exponential-delay.initial-backoff";
pub const MAX_BACKOFF: &str = "restart-strategy.exponential-delay.max-backoff";
pub const HEARTBEAT_INTERVAL: &str = "heartbeat.interval";
pub const HEARTBEAT_TIMEOUT: &str = "heartbeat.timeout";
pub const HEARTBEAT_FAILURES: &str = "heartbeat.rpc-failure-threshold";
pub const SCHEDULER: &str = "jobmanager.scheduler";
pub const SCHEDULER_MODE: &str = "scheduler-mode";
pub const SCALE_UP_WAIT: &str =
    "jobmanager.adaptive-scheduler.executing.resource-stabilization-timeout";
pub const HIGH_AVAILABILITY: &str = "high-availability.type";
pub const SESSION_TIMEOUT: &str = "high-availability.zookeeper.client.session-timeout";
pub const LEASE_DURATION: &str = "high-availability.kubernetes.leader-election.lease-duration";
pub const BUFFER_TIMEOUT: &str = "execution.buffer-timeout.interval";
pub const PARALLELISM: &str = "parallelism.default";
pub const TABLE_PARALLELISM: &str = "table.exec.resource.default-parallelism";
pub const RUNTIME_MODE: &str = "execution.runtime-mode";
pub const STATE_TTL: &str = "table.exec.state.ttl";
pub const MINI_BATCH_LATENCY: &str = "table.exec.mini-batch.allow-latency";
pub const MINI_BATCH_SIZE: &str = "table.exec.mini-batch.size";
pub const IGNORE_UNCLAIMED: &str = "execution.state-recovery.ignore-unclaimed-state";
pub const SAVEPOINT_PATH: &str = "execution.state-recovery.path";
pub const CHAINING: &str = "pipeline.operator-chaining.enabled";
pub const MAX_PARALLELISM: &str = "pipeline.max-parallelism";
pub const UID_GENERATION: &str = "table.exec.uid.generation";
pub const SEGMENT_SIZE: &str = "taskmanager.memory.segment-size";

/// Prefixes of keys that plugins read, or that end with a name of the user's choice.
const OPEN_PREFIXES: &str = "\
    containerized. env. external-resource. flink.hadoop. flink.yarn. fs. gs. \
    high-availability. job.autoscaler. kubernetes. metrics. pipeline.global-job-parameters. \
    presto. python. s3. s3a. security. sql-client. sql-gateway. state.backend.forst.metrics. \
    state.backend.rocksdb.metrics. table.catalog-store. table.exec.emit. traces. yarn.";

/// A run caps the parallelism at Flink's default number of key groups.
const TASKS: ValueType = Whole { min: -1, cut_to: 128 };
const COUNT: ValueType = Whole { min: 0, cut_to: u32::MAX };
const TIME: ValueType = Duration { min_millis: 0 };

/// A later row overrides an earlier one with the same effect.
pub static OPTIONS: &[FlinkOption] = &[
    // Checkpoints.
    row(CHECKPOINT_INTERVAL, Duration { min_millis: 10 }, Scenario("checkpoint.interval")),
    row(CHECKPOINT_TIMEOUT, Duration { min_millis: 10 }, Scenario("checkpoint.timeout"))
        .or("10 min"),
    row(MIN_PAUSE, TIME, Scenario("checkpoint.min-pause")).or("0 s"),
    row(MAX_CONCURRENT, Whole { min: 1, cut_to: 128 }, Scenario("checkpoint.max-concurrent"))
        .or("1"),
    row(TOLERABLE_FAILURES, COUNT, Scenario("checkpoint.tolerated-failures")).or("0"),
    row(CHECKPOINT_MODE, Choice(&["EXACTLY_ONCE", "AT_LEAST_ONCE"]), Barriers("checkpoint.mode"))
        .or("EXACTLY_ONCE"),
    row(UNALIGNED, Flag, Barriers("checkpoint.alignment")).or("false"),
    row(ALIGNED_TIMEOUT, TIME, Barriers("checkpoint.aligned-timeout")).or("0 s"),
    row(RETAINED, Whole { min: 0, cut_to: u16::MAX as u32 }, Scenario("checkpoint.retained"))
        .or("1"),
    row(INTERRUPTIBLE_TIMERS, Flag, Barriers("checkpoint.interruptible-timers")).or("false"),
    row(
        "execution.checkpointing.interval-during-backlog",
        TIME,
        Barriers("checkpoint.interval-during-backlog"),
    ),
    // Restarts.
    row(RESTART_STRATEGY, RestartStrategy, Barriers("restart-strategy")),
    row("restart-strategy.fixed-delay.attempts", COUNT, FIXED),
    row("restart-strategy.fixed-delay.delay", TIME, FIXED),
    row("restart-strategy.failure-rate.max-failures-per-interval", COUNT, RATE),
    row("restart-strategy.failure-rate.failure-rate-interval", TIME, RATE),
    row("restart-strategy.failure-rate.delay", TIME, RATE),
    row(INITIAL_BACKOFF, TIME, EXPONENTIAL),
    row(MAX_BACKOFF, TIME, EXPONENTIAL),
    row("restart-strategy.exponential-delay.backoff-multiplier", Real, EXPONENTIAL),
    row("restart-strategy.exponential-delay.jitter-factor", Real, EXPONENTIAL),
    row("restart-strategy.exponential-delay.reset-backoff-threshold", TIME, EXPONENTIAL),
    row(
        "restart-strategy.exponential-delay.attempts-before-reset-backoff",
        Whole { min: 1, cut_to: u32::MAX },
        EXPONENTIAL,
    ),
    // The cluster.
    row(HEARTBEAT_INTERVAL, TIME, Scenario("cluster.heartbeat-interval")).or("10 s"),
    row(HEARTBEAT_TIMEOUT, TIME, Scenario("cluster.heartbeat-timeout")).or("50 s"),
    row(
        HEARTBEAT_FAILURES,
        Whole { min: i32::MIN, cut_to: u16::MAX as u32 },
        Barriers("cluster.heartbeat-failures"),
    )
    .or("2"),
    row(
        "jobmanager.execution.failover-strategy",
        Choice(&["full", "region"]),
        Scenario("cluster.failover"),
    )
    .or("region"),
    row(
        SCHEDULER,
        Choice(&["Default", "Ng", "Adaptive", "AdaptiveBatch"]),
        Scenario("cluster.failover"),
    ),
    row(
        "slot.request.timeout",
        Duration { min_millis: 1 },
        Scenario("cluster.worker-start-timeout"),
    ),
    row(SCHEDULER_MODE, Choice(&["REACTIVE"]), Scenario("cluster.adaptive.reactive")),
    row(
        "jobmanager.adaptive-scheduler.submission.resource-stabilization-timeout",
        TIME,
        Scenario("cluster.adaptive.scale-down-wait"),
    ),
    row(
        "jobmanager.adaptive-scheduler.executing.cooldown-after-rescaling",
        TIME,
        Scenario("cluster.adaptive.cooldown"),
    ),
    row(SCALE_UP_WAIT, TIME, Scenario("cluster.adaptive.scale-up-wait")),
    row(HIGH_AVAILABILITY, ValueType::HighAvailability, Scenario("cluster.high-availability")),
    row(SESSION_TIMEOUT, Duration { min_millis: 1 }, Scenario("cluster.session-timeout")),
    row(LEASE_DURATION, Duration { min_millis: 1 }, Scenario("cluster.session-timeout")),
    row(BUFFER_TIMEOUT, TIME, Scenario("flow.flush")).or("100 ms"),
    // Network buffers. Setting any of these limits channels by bytes, so none has a default.
    row(SEGMENT_SIZE, Size, Scenario("flow.buffers.size")),
    row(
        "taskmanager.network.memory.buffer-debloat.enabled",
        Flag,
        Scenario("flow.buffers.debloat"),
    ),
    row(
        "taskmanager.network.memory.buffer-debloat.target",
        TIME,
        Scenario("flow.buffers.debloat-target"),
    ),
    // State.
    row(STATE_BACKEND, StateBackend, Barriers("state.backend")).or("hashmap"),
    row(INCREMENTAL, Flag, Barriers("state.incremental")).or("false"),
    row(LOCAL_RECOVERY, Flag, Scenario("state.local-recovery")).or("false"),
    // The planner.
    row(PARALLELISM, TASKS, Job(set_parallelism)),
    row(TABLE_PARALLELISM, TASKS, Job(set_parallelism)),
    row(
        RUNTIME_MODE,
        Choice(&["STREAMING", "AUTOMATIC", "BATCH"]),
        Insert(|plan, value| plan.is_batch = value.is("batch")),
    ),
    row(
        "table.local-time-zone",
        TimeZone,
        Insert(|plan, value| plan.time_zone = value.name().map(String::from)),
    ),
    row(STATE_TTL, TIME, Insert(|plan, value| plan.state_ttl = value.positive_span())),
    row(
        "table.exec.source.idle-timeout",
        TIME,
        Insert(|plan, value| plan.idle_timeout = value.positive_span()),
    ),
    row(
        "table.exec.source.cdc-events-duplicate",
        Flag,
        Insert(|plan, value| plan.cdc_events_duplicate = value.is_true()),
    ),
    row(
        "table.exec.mini-batch.enabled",
        Flag,
        Insert(|plan, value| plan.has_mini_batch = value.is_true()),
    ),
    row(
        MINI_BATCH_LATENCY,
        TIME,
        Insert(|plan, value| plan.mini_batch_latency = value.positive_span()),
    ),
    row(
        MINI_BATCH_SIZE,
        Whole { min: -1, cut_to: u32::MAX },
        Insert(|plan, value| plan.mini_batch_size = value.positive_number()),
    ),
    row(
        "table.optimizer.agg-phase-strategy",
        Choice(&["AUTO", "TWO_PHASE", "ONE_PHASE"]),
        Insert(|plan, value| plan.is_one_phase = value.is("one-phase")),
    ),
    row(
        "table.optimizer.non-deterministic-update.strategy",
        Choice(&["IGNORE", "TRY_RESOLVE"]),
        Insert(|plan, value| plan.try_resolve = value.is("try-resolve")),
    ),
    row(
        "table.exec.sink.upsert-materialize",
        Choice(&["NONE", "AUTO", "FORCE"]),
        Insert(|plan, value| {
            plan.upsert_materialize = match value.name() {
                Some("none") => UpsertMaterialize::None,
                Some("force") => UpsertMaterialize::Force,
                _ => UpsertMaterialize::Auto,
            }
        }),
    ),
    row(
        "table.exec.sink.require-on-conflict",
        Flag,
        Insert(|plan, value| plan.allows_missing_on_conflict = !value.is_true()),
    ),
    row(
        "table.exec.sink.not-null-enforcer",
        Choice(&["ERROR", "DROP"]),
        Insert(|plan, value| plan.drops_nulls = value.is("drop")),
    ),
    row(
        "table.exec.sink.type-length-enforcer",
        Choice(&["IGNORE", "TRIM_PAD", "ERROR"]),
        Insert(|plan, value| {
            plan.length_enforcer = match value.name() {
                Some("trim-pad") => LengthEnforcer::TrimPad,
                Some("error") => LengthEnforcer::Error,
                _ => LengthEnforcer::Ignore,
            }
        }),
    ),
    // Other commands.
    row(IGNORE_UNCLAIMED, Flag, Upgrade),
    row(CHAINING, Flag, Upgrade),
    row(MAX_PARALLELISM, Whole { min: -1, cut_to: u32::MAX }, Upgrade),
    row(UID_GENERATION, Choice(&["PLAN_ONLY", "ALWAYS", "DISABLED"]), Upgrade),
];

const FIXED: Effect = RestartParameter("fixed-delay");
const RATE: Effect = RestartParameter("failure-rate");
const EXPONENTIAL: Effect = RestartParameter("exponential-delay");

const fn row(key: &'static str, values: ValueType, effect: Effect) -> FlinkOption {
    FlinkOption { key, values, default: None, effect }
}

fn set_parallelism(plan: &mut ScriptSettings, value: &OptionValue) {
    plan.parallelism = value.positive_number().map(|tasks| tasks as u16).or(plan.parallelism);
}

impl FlinkOption {
    /// Sets Flink's default value.
    const fn or(self, default: &'static str) -> FlinkOption {
        FlinkOption { default: Some(default), ..self }
    }

    /// Whether it sets a key of a scenario, with or without a script.
    pub fn sets_scenario(&self) -> bool {
        matches!(self.effect, Scenario(_) | Barriers(_) | RestartParameter(_))
    }

    pub fn acts_on_script(&self) -> bool {
        !matches!(self.effect, Upgrade)
    }
}

/// Returns the keys of each option of a release, in the order in which Flink tries them. The
/// current key is the first. Without a release, these are the options of 2.3.
pub fn keys_in(version: FlinkVersion) -> impl Iterator<Item = std::str::Split<'static, char>> {
    NAMES.lines().filter_map(move |line| keys_of_line(line, version))
}

/// A line starts with the major release that has the option, or with `*` for both.
const NAMES: &str = include_str!("names.txt");

/// Returns the keys on a line of `names.txt`, or `None` if the line is for another release.
fn keys_of_line(line: &str, version: FlinkVersion) -> Option<std::str::Split<'_, char>> {
    let release_prefix = if version == FlinkVersion::V1_20 { "1 " } else { "2 " };
    Some(line.strip_prefix("* ").or(line.strip_prefix(release_prefix))?.split(' '))
}

/// Returns the current key of each option of a release that has this key.
fn current_keys_in(version: FlinkVersion, key: &str) -> impl Iterator<Item = &'static str> {
    // Searching the text is much faster than splitting each line.
    NAMES.match_indices(key).filter_map(move |(at, _)| {
        let line = NAMES[NAMES[..at].rfind('\n')? + 1..].lines().next()?;
        keys_of_line(line, version).filter(|keys| keys.clone().any(|known| known == key))?.next()
    })
}

/// Returns the option with this current or deprecated key.
pub fn find(key: &str) -> Option<&'static FlinkOption> {
    let current = |key: &str| OPTIONS.iter().find(|option| option.key == key);
    current(key).or_else(|| current_keys_in(FlinkVersion::Any, key).find_map(current))
}

fn keys_of_all_releases() -> impl Iterator<Item = std::str::Split<'static, char>> {
    keys_in(FlinkVersion::V2_3).chain(keys_in(FlinkVersion::V1_20))
}

/// Returns the newest key of any option of Flink, simulated or not.
pub fn current_key(key: &str) -> Option<&'static str> {
    if let Some(option) = OPTIONS.iter().find(|option| option.key == key) {
        return Some(option.key);
    }
    current_keys_in(FlinkVersion::V2_3, key).chain(current_keys_in(FlinkVersion::V1_20, key)).next()
}

pub fn has_open_prefix(key: &str) -> bool {
    OPEN_PREFIXES.split(' ').any(|prefix| key.starts_with(prefix))
}

/// Returns the key that an unknown one resembles, or has behind a wrong prefix.
pub fn meant_key(key: &str) -> Option<&'static str> {
    if current_key(key).is_some() || has_open_prefix(key) {
        return None;
    }
    let nested = key.match_indices('.').find_map(|(at, _)| find(&key[at + 1..]));
    nested.map(|option| option.key).or_else(|| nearest(key, keys_of_all_releases().flatten()))
}
