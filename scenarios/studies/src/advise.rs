//! The `advise` command's search for the cheapest settings that meet goals for recovery time and
//! latency.
//!
//! Machines cost most, so the search has four steps:
//!
//! 1. Each setting that needs no extra machine is tried, and kept if it helps.
//! 2. The checkpoint interval starts at the value that loses the least time to checkpoints and
//!    failures (by the formulas of Young and Daly), and shrinks until the goals are met.
//! 3. If no interval meets them, step 2 is repeated with a spare worker and with more tasks, fewest
//!    machines first.
//! 4. If waiting for commits is the obstacle, the search is repeated with non-transactional sinks.
//!
//! The search uses the estimates of [`failover`](super::failover). Its result is then simulated,
//! which corrects the estimates, and the search repeats until it ends at settings that were
//! simulated. Times are in seconds.
//!
//! A lever is one change of the settings. The miss of a candidate is its worst ratio of a result to
//! its limit, so a miss above 1 means that a goal is not met.

use std::cell::RefCell;

use serde::Serialize;
use stormglass_cluster::cluster::control::RestartStrategy;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Alignment, Guarantee, Override, Scenario, StateBackend};
use stormglass_sim::settings::TreeNode;
use stormglass_sim::time::Span;

use super::failover::{
    FailoverStudy, MAX_LOAD, NoRecovery, TriedSettings, idle, peak_load, span, with_fault,
};
use super::trade_off::{FIRST_INTERVAL, NEGLIGIBLE_COST, formula};

mod skew;
mod vertices;

pub use skew::HotTask;
pub use vertices::as_vertices;

/// The intervals that can be advised.
const INTERVALS: [f64; 16] = [
    1.0, 2.0, 5.0, 10.0, 15.0, 20.0, 30.0, 45.0, 60.0, 90.0, 120.0, 180.0, 300.0, 600.0, 900.0,
    1_800.0,
];
/// The factors by which tasks and workers can grow.
const GROWTH: [f64; 7] = [1.0, 1.25, 1.5, 2.0, 3.0, 4.0, 8.0];
/// Limit on the tasks of a vertex, if the job states none.
const MAX_TASKS: u16 = 128;
/// Safety margin: the share of each goal's limit that must stay unused.
pub const RESERVE: f64 = 0.1;
/// Largest share of its interval that a checkpoint may take.
const MAX_CHECKPOINT_SHARE: f64 = 0.5;
/// Highest load that leaves enough headroom. A job that barely keeps up needs hours to recover from
/// each failure.
pub const SAFE_LOAD: f64 = 0.8;
/// A change is kept if it brings a time down to this share.
const WORTHWHILE: f64 = 0.9;
/// Factor by which an estimate may miss the goal for recoveries, and still be simulated.
const ESTIMATE_ERROR: f64 = 1.04;
/// Size of the state, in bytes, from which another backend is always considered.
const LARGE_STATE: u64 = 1_000_000_000;
/// Heartbeat interval of fast failure detection.
const HEARTBEAT: Span = Span::secs(1);
/// Number of pauses with which the advised failure detection is tested.
pub const PAUSES: u64 = 20;

/// The goals and the environment of a job.
#[derive(Clone, Copy, Debug)]
pub struct Goals {
    /// Mean time between failures of the whole cluster.
    pub mtbf: Span,
    /// Limit on the recovery time of a failure at the worst moment.
    pub max_recovery: Option<Span>,
    /// Limit on [`TriedSettings::latency`].
    pub max_latency: Option<Span>,
    /// Longest pause of a live worker, such as garbage collection.
    pub pause: Span,
    /// Time after which the service of a transactional sink aborts a transaction.
    pub transaction_timeout: Span,
}

/// A change of the settings.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Lever {
    /// A restart strategy with a short first delay, and without a limit.
    Restarts,
    /// Incremental checkpoints.
    Incremental,
    /// Local recovery, which restores state from the worker's own disk.
    LocalRecovery,
    /// Faster failure detection. The timeout still allows the longest pause and one lost heartbeat.
    Heartbeats,
    /// Unaligned checkpoints.
    Unaligned,
    /// Tasks and workers grow by a factor, and a spare worker is added or not.
    Machines(f64, bool),
    /// Links, disks and restores are twice as fast. This is never advised, only reported.
    Bandwidth,
}

/// A change that was tried.
#[derive(Clone, Debug)]
pub struct TriedLever {
    /// The change of the settings.
    pub lever: Lever,
    /// The settings after the change, with their results.
    pub result: TriedSettings,
    /// Whether the change is part of the advice.
    pub is_kept: bool,
}

/// The result of the search.
#[derive(Clone, Debug)]
pub struct Advice {
    /// The job's current settings, with their results.
    pub today: TriedSettings,
    /// The cheapest settings that meet the goals. If there are none, the settings that come closest
    /// without more machines than the job needs to keep up.
    pub advised: TriedSettings,
    /// The settings to which the first change was made.
    pub reference: TriedSettings,
    /// The changes that were tried, in order.
    pub tried: Vec<TriedLever>,
    /// Number of worker pauses that the advised failure detector mistook for failures.
    pub false_suspicions: u64,
    /// If the advice replaces transactional sinks: the nearest settings that keep them.
    pub with_transactions: Option<TriedSettings>,
    /// A task that has far more work than the others of its vertex, if there is one.
    pub hot_task: Option<HotTask>,
    /// Seconds of overhead per day, from the time account: with the current settings, and with the
    /// advised ones.
    pub lost_per_day: [Option<f64>; 2],
}

/// The parts of [`Advice`] that are found for one kind of sink.
struct SearchResult {
    reference: TriedSettings,
    tried: Vec<TriedLever>,
    advised: TriedSettings,
}

impl TriedSettings {
    /// Returns the checkpoint interval, in seconds.
    pub fn interval(&self) -> f64 {
        self.scenario.checkpoint.interval.as_secs_f64()
    }

    /// Returns the worst recovery time in seconds; infinite if it is unknown.
    pub fn worst_recovery(&self) -> f64 {
        self.worst.map_or(f64::INFINITY, |worst| worst.recovery)
    }

    /// See [`SteadyState::latency`](super::failover::SteadyState::latency); infinite if it is
    /// unknown or keeps growing.
    pub fn latency(&self) -> f64 {
        let steady = self.steady.as_ref().ok().filter(|_| self.load() < 1.0);
        steady.map_or(f64::INFINITY, |steady| steady.latency)
    }

    /// Returns the checkpoint duration in seconds; infinite if it is unknown.
    pub fn checkpoint_time(&self) -> f64 {
        self.steady.as_ref().map_or(f64::INFINITY, |steady| steady.checkpoint)
    }

    /// Returns the shortest interval that leaves a reserve after a checkpoint of this duration.
    pub fn shortest_interval(&self) -> f64 {
        self.checkpoint_time() / MAX_CHECKPOINT_SHARE
    }

    /// Whether checkpoints are short enough for the interval, with a safety margin.
    pub fn checkpoints_fit(&self) -> bool {
        self.shortest_interval() <= self.interval()
    }

    /// Returns the names of the sinks that wait for commits.
    pub fn transactional_sinks(&self) -> Vec<String> {
        let sinks = self.topology.sinks().filter(|sink| sink.has_transactions());
        sinks.map(|sink| sink.name.to_string()).collect()
    }

    /// Returns the time until the job has worked off this much input, while more arrives.
    pub fn time_to_drain(&self, backlog: Span) -> f64 {
        backlog.as_secs_f64() * self.load() / (1.0 - self.load()).max(0.0)
    }

    /// Returns the age that a transaction can reach before a restarted job commits it.
    pub fn transaction_age(&self) -> Option<f64> {
        let steady = self.steady.as_ref().ok().filter(|steady| steady.is_transactional)?;
        Some(steady.commit_wait + self.worst.map_or(0.0, |worst| worst.resumed))
    }
}

/// Returns the scenario with a checkpoint interval, or `None` if that changes nothing.
fn with_interval(scenario: &Scenario, interval: f64) -> Result<Option<Scenario>, Diagnostic> {
    let mut settings = vec![Override::new("checkpoint.interval", span(interval))];
    let pause = span(interval / 2.0);
    if scenario.checkpoint.min_pause > pause {
        settings.push(Override::new("checkpoint.min-pause", pause));
    } else if interval == scenario.checkpoint.interval.as_secs_f64() {
        return Ok(None);
    }
    scenario.set_all(&settings).map(Some)
}

/// Returns a limit minus the safety margin.
fn usable(limit: Option<Span>) -> f64 {
    limit.map_or(f64::MAX, |limit| limit.as_secs_f64() * (1.0 - RESERVE))
}

impl Goals {
    /// Returns the recovery time and the latency as multiples of their limits minus the safety
    /// margin. A ratio is 0 without a limit, and infinite without a result.
    pub fn ratios(&self, candidate: &TriedSettings) -> [f64; 2] {
        [(candidate.worst_recovery(), self.max_recovery), (candidate.latency(), self.max_latency)]
            .map(|(time, limit)| time / usable(limit))
    }

    /// Whether settings recover, and leave a reserve in both limits and in the interval.
    pub fn are_met(&self, candidate: &TriedSettings) -> bool {
        let [recovery, latency] = self.ratios(candidate);
        let limit = if candidate.is_estimate { ESTIMATE_ERROR } else { 1.0 };
        recovery <= limit && latency <= 1.0 && candidate.checkpoints_fit()
    }

    /// Returns the largest ratio, including that of checkpoints: above 1, a goal is missed.
    fn miss(&self, candidate: &TriedSettings) -> f64 {
        let of_checkpoints = candidate.shortest_interval() / candidate.interval();
        self.ratios(candidate).into_iter().fold(of_checkpoints, f64::max)
    }
}

impl Lever {
    /// Returns the settings of this change; `None` if it does not apply.
    fn settings(self, current: &TriedSettings, goals: &Goals) -> Option<Vec<Override>> {
        let scenario = &current.scenario;
        let Scenario { state, cluster, network, topology, .. } = scenario;
        let bytes: u64 = topology.vertices.values().map(|vertex| vertex.state.0).sum();
        let is_large = bytes >= LARGE_STATE || bytes > 0 && !current.checkpoints_fit();
        let is_local = matches!(state.backend, StateBackend::Log | StateBackend::Embedded);
        let is_aligned = scenario.checkpoint.alignment == Alignment::Aligned;
        let timeout = goals.pause + HEARTBEAT * 2;
        Some(match self {
            // The first setting drops the old parameters, which would be merged with the new.
            Lever::Restarts => vec![
                Override::new("restart-strategy", false),
                Override::new("restart-strategy.exponential-delay", TreeNode::default()),
            ],
            Lever::Incremental
                if !state.incremental
                    && state.backend != StateBackend::Remote
                    && (is_large || is_local) =>
            {
                vec![
                    Override::new("state.backend", "embedded"),
                    Override::new("state.incremental", true),
                    Override::new("state.local-recovery", is_local && state.local_recovery),
                    Override::new("state.max-files", 1_000),
                ]
            }
            // With a spare worker, the tasks need not return to their files.
            Lever::LocalRecovery
                if is_local && !state.local_recovery && is_aligned && cluster.spares == 0 =>
            {
                vec![Override::new("state.local-recovery", true)]
            }
            Lever::Heartbeats
                if cluster.heartbeat_timeout != timeout
                    && cluster.heartbeat_interval >= HEARTBEAT =>
            {
                let timeout = timeout.max((cluster.deploy_time + cluster.load_time) * 2);
                vec![
                    Override::new("cluster.heartbeat-interval", HEARTBEAT),
                    Override::new("cluster.heartbeat-timeout", timeout),
                ]
            }
            Lever::Unaligned
                if is_aligned && scenario.checkpoint.mode == Guarantee::ExactlyOnce =>
            {
                vec![
                    Override::new("checkpoint.alignment", "unaligned"),
                    Override::new("checkpoint.max-concurrent", 1),
                    Override::new("state.local-recovery", false),
                ]
            }
            Lever::Machines(factor, has_spare) if !has_spare || cluster.spares == 0 => {
                let grown = |count: u16| libm::ceil(f64::from(count) * factor) as u16;
                let added = u16::from(has_spare) * cluster.slots;
                let spare_workers = cluster.spares / cluster.slots;
                let workers = grown(cluster.workers - spare_workers)
                    .checked_add(spare_workers + u16::from(has_spare))?;
                let mut settings = vec![
                    Override::new("cluster.spares", u64::from(cluster.spares + added)),
                    Override::new("cluster.workers", u64::from(workers)),
                ];
                // A spare worker helps only if the failure is detected before a new one is there.
                if has_spare {
                    settings.extend(Lever::Heartbeats.settings(current, goals).unwrap_or_default());
                }
                if factor > 1.0 {
                    for (name, flow) in scenario.vertex_flows() {
                        let limit = topology.vertices[name].max_tasks.or(topology.max_parallelism);
                        let limited = grown(flow.tasks).min(limit.unwrap_or(MAX_TASKS));
                        let tasks = u64::from(limited.max(flow.tasks));
                        settings.push(Override::at(&["topology", "parallelism", name], tasks));
                        if topology.vertices[name].inputs.is_empty() {
                            settings.push(match scenario.topics.contains_key(name) {
                                true => Override::at(&["topics", name, "partitions"], tasks),
                                false => Override::new("input.partitions", tasks),
                            });
                        }
                    }
                }
                settings
            }
            Lever::Bandwidth if is_large => {
                let speeds = [
                    ("network.bandwidth", network.bandwidth),
                    ("network.worker-bandwidth", network.worker_bandwidth),
                    ("disk.bandwidth", Some(scenario.disk.bandwidth)),
                    ("cluster.restore-bandwidth", cluster.restore_bandwidth),
                ];
                speeds
                    .iter()
                    .filter_map(|(key, speed)| {
                        Some(Override::new(key, format!("{}B/s", (*speed)?.0.saturating_mul(2))))
                    })
                    .collect()
            }
            _ => return None,
        })
    }
}

/// Searches settings for a scenario with `topology.vertices`.
pub struct Adviser<'a> {
    /// Simulates and estimates the failures of each candidate.
    pub study: FailoverStudy<'a>,
    goals: Goals,
    simulated: RefCell<Vec<TriedSettings>>,
}

impl<'a> Adviser<'a> {
    /// Creates an adviser that has simulated nothing yet.
    pub fn new(study: FailoverStudy<'a>, goals: Goals) -> Self {
        Adviser { study, goals, simulated: RefCell::default() }
    }

    /// Returns the results of a scenario that has been simulated before.
    fn known(&self, scenario: &Scenario) -> Option<TriedSettings> {
        self.simulated.borrow().iter().find(|known| known.scenario == *scenario).cloned()
    }

    fn remember(&self, settings: TriedSettings) -> TriedSettings {
        let mut simulated = self.simulated.borrow_mut();
        simulated.retain(|known| known.scenario != settings.scenario);
        simulated.iter_mut().for_each(TriedSettings::drop_run);
        simulated.push(settings.clone());
        settings
    }

    /// Returns the results of settings. They are simulated only if they cannot be estimated.
    fn estimate(&self, scenario: Scenario) -> Result<TriedSettings, Diagnostic> {
        let result = match self.known(&scenario) {
            None => self.study.estimate(&scenario, &self.simulated.borrow())?,
            known => known,
        };
        result.map_or_else(|| self.simulate(scenario), Ok)
    }

    /// Returns the simulated steady state and worst failure.
    fn simulate(&self, scenario: Scenario) -> Result<TriedSettings, Diagnostic> {
        self.known(&scenario).map_or_else(|| Ok(self.remember(self.study.probe(scenario)?)), Ok)
    }

    /// Like [`Adviser::simulate`], with the failures at other moments.
    fn complete(&self, scenario: Scenario) -> Result<TriedSettings, Diagnostic> {
        let mut settings = self.study.interpolate(self.simulate(scenario)?)?;
        settings.drop_run();
        Ok(self.remember(settings))
    }

    /// Like [`Adviser::complete`], with the worst failure in a whole run.
    fn confirm(&self, scenario: Scenario) -> Result<TriedSettings, Diagnostic> {
        Ok(self.remember(self.study.confirm(self.complete(scenario)?)?))
    }

    fn at_interval(
        &self,
        known: &TriedSettings,
        interval: f64,
    ) -> Result<TriedSettings, Diagnostic> {
        match with_interval(&known.scenario, interval)? {
            Some(changed) => self.estimate(changed),
            None => Ok(known.clone()),
        }
    }

    /// Returns the longest interval worth trying. A transaction gets a third of its timeout, which
    /// leaves the rest for a failure.
    fn longest_interval(&self, known: &TriedSettings) -> f64 {
        let steady = known.steady.as_ref().ok().filter(|_| known.shortfall.is_none());
        let formula = formula(&known.scenario, self.goals.mtbf);
        let interval = if known.interval() > 0.0 { known.interval() } else { FIRST_INTERVAL };
        // A longer interval replays more records, which is not worth a saving of less than 1 % of
        // the time.
        let optimum = formula
            .optimal_period()
            .min(interval.max(formula.cost / NEGLIGIBLE_COST))
            .max(steady.map_or(0.0, |steady| 3.0 * steady.checkpoint));
        let latency = usable(self.goals.max_latency) * 0.999;
        let limit = match !known.transactional_sinks().is_empty() {
            true => latency.min(self.goals.transaction_timeout.as_secs_f64() / 3.0),
            false => f64::MAX,
        };
        // Snapshots may take half of the time that is not needed for records.
        let shortest = 2.0 * formula.cost / (1.0 - known.load().min(SAFE_LOAD));
        let shortest = INTERVALS.into_iter().find(|interval| *interval >= shortest);
        let limit = optimum.min(limit).max(shortest.unwrap_or(f64::MAX));
        INTERVALS.into_iter().rfind(|interval| *interval <= limit).unwrap_or(INTERVALS[0])
    }

    /// Returns the longest interval that meets the goals, or else the one that comes nearest. It
    /// exceeds `longest` only if checkpoints need that.
    fn best_interval(
        &self,
        known: &TriedSettings,
        longest: f64,
    ) -> Result<TriedSettings, Diagnostic> {
        let (goals, mut nearest) = (&self.goals, None::<TriedSettings>);
        let (scenario, mut limit) = (&known.scenario, longest);
        for interval in INTERVALS.into_iter().rev() {
            if interval > limit {
                continue;
            }
            let next = self.at_interval(known, interval)?;
            if !next.checkpoints_fit() {
                return nearest.map_or_else(|| self.lengthen_interval(next), Ok);
            }
            let recovery = next.worst_recovery();
            let [recovery_ratio, latency_ratio] = goals.ratios(&next);
            // Shortening the interval by a second saves at most the time to replay that second, and
            // to wait for a commit.
            let gain = 1.0 / (1.0 - peak_load(scenario));
            let excess =
                if recovery_ratio > 1.0 { recovery - recovery / recovery_ratio } else { 0.0 };
            let shortening = excess / gain;
            limit = (interval - shortening / 2.0).max(interval / 4.0);
            // Give up if only the recovery is too slow, and the interval is too small a part of it
            // to close the gap.
            let is_hopeless =
                latency_ratio <= 1.0 && shortening > interval && interval * gain < recovery / 5.0;
            let is_last = goals.are_met(&next)
                || is_hopeless
                || next.worst.is_err_and(|why| why != NoRecovery::InvariantViolated);
            // A shorter interval must be at least 2 % nearer to the goals.
            let keeps_nearest = nearest
                .as_ref()
                .is_some_and(|nearest| goals.miss(nearest) * 0.98 <= goals.miss(&next));
            if goals.are_met(&next) || !keeps_nearest {
                nearest = Some(next);
            }
            if is_last {
                break;
            }
        }
        Ok(nearest.expect("the longest interval is one of the list"))
    }

    /// Raises the interval until checkpoints fit into it, if any interval is long enough.
    fn lengthen_interval(&self, mut current: TriedSettings) -> Result<TriedSettings, Diagnostic> {
        for interval in INTERVALS {
            if current.worst.is_ok()
                && !current.checkpoints_fit()
                && interval >= current.shortest_interval()
            {
                let next = self.at_interval(&current, interval)?;
                if next.worst.is_err() {
                    break;
                }
                current = next;
            }
        }
        Ok(current)
    }

    /// Returns the larger clusters that may leave time to catch up, fewest machines first.
    fn clusters(&self, current: &TriedSettings) -> Result<Vec<(Lever, Scenario)>, Diagnostic> {
        let mut clusters = Vec::new();
        for factor in GROWTH {
            for has_spare in [false, true] {
                let lever = Lever::Machines(factor, has_spare);
                let is_larger = factor > 1.0 || has_spare;
                if let Some(settings) = lever.settings(current, &self.goals)
                    && is_larger
                {
                    clusters.push((lever, current.scenario.set_all(&settings)?));
                }
            }
        }
        clusters.retain(|(_, changed)| peak_load(changed) <= MAX_LOAD);
        clusters.sort_by_key(|(_, changed)| changed.cluster.workers);
        clusters.dedup_by(|(_, a), (_, b)| a == b);
        Ok(clusters)
    }

    /// Runs the search.
    ///
    /// # Errors
    /// If the scenario is invalid.
    pub fn advise(&self, scenario: &Scenario) -> Result<Advice, Diagnostic> {
        let goals = &self.goals;
        let today = self.complete(scenario.clone())?;
        let (mut best, mut with_transactions) = (self.confirmed_search(scenario)?, None);
        if self.is_held_up_by_commits(&best) {
            let sinks = today.transactional_sinks().into_iter();
            let settings =
                sinks.map(|sink| Override::at(&["topology", "sinks", sink.as_str()], "idempotent"));
            let without_transactions =
                self.confirmed_search(&scenario.set_all(&Vec::from_iter(settings))?)?;
            if goals.are_met(&without_transactions.advised) {
                with_transactions =
                    Some(std::mem::replace(&mut best, without_transactions).advised);
            }
        }
        let SearchResult { reference, mut tried, advised } = best;
        if !goals.are_met(&advised)
            && let Some(settings) = Lever::Bandwidth.settings(&advised, goals)
        {
            let faster = self.estimate(advised.scenario.set_all(&settings)?)?;
            let mut result = self.best_interval(&faster, advised.interval())?;
            if goals.are_met(&result) {
                result = self.simulate(result.scenario)?;
            }
            tried.push(TriedLever { lever: Lever::Bandwidth, result, is_kept: false });
        }
        Ok(Advice {
            lost_per_day: [self.lost_per_day(&today)?, self.lost_per_day(&advised)?],
            false_suspicions: self.false_suspicions(&advised.scenario)?,
            hot_task: self.hot_task(&today)?,
            advised: self.confirm(advised.scenario)?,
            // Today's settings can be the advised ones.
            today: self.known(scenario).unwrap_or(today),
            reference,
            tried,
            with_transactions,
        })
    }

    fn lost_per_day(&self, settings: &TriedSettings) -> Result<Option<f64>, Diagnostic> {
        if settings.worst.is_err() {
            return Ok(None);
        }
        let share = self.study.overhead(&settings.scenario, self.goals.mtbf)?;
        Ok(share.map(|share| share * Span::hours(24).as_secs_f64()))
    }

    /// Whether the goals are missed, and may be met without transactions.
    fn is_held_up_by_commits(&self, SearchResult { advised, tried, .. }: &SearchResult) -> bool {
        let goals = &self.goals;
        let may_recover = |settings: &TriedSettings| match settings.worst {
            Ok(worst) => worst.caught_up() <= usable(goals.max_recovery),
            Err(why) => why == NoRecovery::InvariantViolated,
        };
        let is_late = advised.worst.is_ok() && advised.latency() > usable(goals.max_latency);
        let mut results = tried.iter().map(|trial| &trial.result).chain([advised]);
        !goals.are_met(advised)
            && !advised.transactional_sinks().is_empty()
            && (is_late || results.any(may_recover))
    }

    /// Repeats the search until its result is simulated.
    fn confirmed_search(&self, scenario: &Scenario) -> Result<SearchResult, Diagnostic> {
        let (goals, mut has_missed) = (&self.goals, false);
        loop {
            let mut searched = self.search(&self.estimate(scenario.clone())?)?;
            if goals.are_met(&searched.advised) {
                // Take the winner to the next level of evidence (estimate, one failure, all
                // moments, whole run), then search again with that result.
                match searched.advised {
                    advised @ TriedSettings { outages: Some(_), .. } => {
                        let advised = self.confirm(advised.scenario)?;
                        if goals.are_met(&advised) {
                            return Ok(SearchResult { advised, ..searched });
                        }
                        advised
                    }
                    advised if advised.is_estimate => self.simulate(advised.scenario)?,
                    advised => self.complete(advised.scenario)?,
                };
                continue;
            }
            // A miss is confirmed by the nearest settings, and by the best larger cluster.
            let larger = (searched.tried.iter_mut())
                .filter(|trial| matches!(trial.lever, Lever::Machines(..)))
                .map(|trial| &mut trial.result)
                .filter(|larger| has_missed && goals.miss(larger) < goals.miss(&searched.advised))
                .min_by(|a, b| goals.miss(a).total_cmp(&goals.miss(b)));
            let mut is_confirmed = std::mem::replace(&mut has_missed, true);
            for settings in larger.into_iter().chain([&mut searched.advised]) {
                if settings.is_estimate {
                    *settings = self.simulate(settings.scenario.clone())?;
                    is_confirmed &= !goals.are_met(settings);
                }
            }
            if is_confirmed {
                return Ok(searched);
            }
        }
    }

    /// Takes the first three steps.
    fn search(&self, start: &TriedSettings) -> Result<SearchResult, Diagnostic> {
        let (goals, mut tried) = (&self.goals, Vec::new());
        let mut reference = self.at_interval(start, self.longest_interval(start))?;
        if reference.load() > MAX_LOAD {
            reference = self.keep_up(&reference)?.unwrap_or(reference);
        }
        if reference.worst.err() == Some(NoRecovery::NoCheckpoints) {
            let timeout = Override::new("checkpoint.timeout", Span::hours(2));
            reference = self.estimate(reference.scenario.set_all(&[timeout])?)?;
        }
        let current = self.try_levers(start, reference.clone(), &mut tried)?;
        let longest = self.longest_interval(&current);
        let mut advised = self.best_interval(&current, longest)?;
        // No machine makes commits more frequent than the shortest interval.
        let is_in_reach =
            advised.transactional_sinks().is_empty() || INTERVALS[0] < usable(goals.max_latency);
        if !goals.are_met(&advised) && is_in_reach {
            advised = self.add_machines(&advised, longest, &mut tried)?.unwrap_or(advised);
        }
        // A later change can include or undo an earlier one.
        let timeout = |settings: &TriedSettings| settings.scenario.cluster.heartbeat_timeout;
        for trial in &mut tried {
            match trial.lever {
                Lever::Heartbeats => trial.is_kept |= timeout(&advised) != timeout(start),
                Lever::LocalRecovery => trial.is_kept &= advised.scenario.state.local_recovery,
                _ => {}
            }
        }
        Ok(SearchResult { reference, tried, advised })
    }

    /// Returns the smallest cluster on which an overloaded job keeps up with a reserve.
    fn keep_up(&self, overloaded: &TriedSettings) -> Result<Option<TriedSettings>, Diagnostic> {
        let mut load = overloaded.load();
        for (lever, scenario) in self.clusters(overloaded)? {
            let Lever::Machines(factor, false) = lever else { continue };
            // Limits other than tasks and cores show only in a run that exceeds them.
            let has_other_limit = peak_load(&overloaded.scenario) <= MAX_LOAD;
            if peak_load(&scenario) > SAFE_LOAD
                || has_other_limit && overloaded.load() / factor > SAFE_LOAD
            {
                continue;
            }
            let result = self.estimate(scenario)?;
            if result.shortfall.is_none() {
                return Ok(Some(result));
            }
            if result.load() > std::mem::replace(&mut load, result.load()) * WORTHWHILE {
                break;
            }
        }
        Ok(None)
    }

    /// Tries each change that needs no machine in turn. Returns the settings with all that help.
    fn try_levers(
        &self,
        today: &TriedSettings,
        mut current: TriedSettings,
        tried: &mut Vec<TriedLever>,
    ) -> Result<TriedSettings, Diagnostic> {
        let goals = &self.goals;
        for lever in [
            Lever::Restarts,
            Lever::Incremental,
            Lever::LocalRecovery,
            Lever::Heartbeats,
            Lever::Unaligned,
        ] {
            let gives_up =
                [current.worst.err(), today.worst.err()].contains(&Some(NoRecovery::GivesUp));
            let has_fixed_delay = matches!(
                today.scenario.restart_strategy,
                Some(RestartStrategy::FixedDelay { .. } | RestartStrategy::FailureRate { .. })
            );
            let applies = lever != Lever::Restarts || gives_up || has_fixed_delay;
            let Some(settings) = lever.settings(&current, goals).filter(|_| applies) else {
                continue;
            };
            let mut result = self.estimate(current.scenario.set_all(&settings)?)?;
            // No formula predicts the alignment time.
            if lever == Lever::Unaligned && self.helps(&current, &result) {
                current = self.simulate(current.scenario)?;
                result = self.estimate(result.scenario)?;
                if self.helps(&current, &result) {
                    result = self.simulate(result.scenario)?;
                }
            }
            let cluster = &current.scenario.cluster;
            // A timeout this short would mistake the longest pause for a failure.
            let is_hasty = cluster.heartbeat_timeout < goals.pause + cluster.heartbeat_interval;
            let is_needed =
                lever == Lever::Restarts && gives_up || lever == Lever::Heartbeats && is_hasty;
            let is_kept = is_needed || self.helps(&current, &result);
            if is_kept {
                current = result.clone();
            }
            tried.push(TriedLever { lever, result, is_kept });
        }
        Ok(current)
    }

    /// Whether a change shortens one of the times by enough, and harms no goal. While a goal is
    /// missed, a smaller step towards it counts, too.
    fn helps(&self, before: &TriedSettings, after: &TriedSettings) -> bool {
        let times = |settings: &TriedSettings| {
            let recovery = settings.worst.map_or(f64::INFINITY, |worst| worst.caught_up());
            let downtime = settings.worst.map_or(f64::INFINITY, |worst| worst.resumed);
            // The duration of a checkpoint matters only as a share of the interval.
            let checkpoint = settings.checkpoint_time() + settings.interval() / 4.0;
            [recovery, downtime, settings.latency() + 1.0, checkpoint]
        };
        let (old @ [old_recovery, ..], new @ [new_recovery, ..]) = (times(before), times(after));
        let share = if self.goals.are_met(before) { WORTHWHILE } else { 0.95 };
        old.into_iter().zip(new).any(|(old, new)| new < old * share)
            && new_recovery * WORTHWHILE <= old_recovery
            && self.goals.miss(after) <= self.goals.miss(before).max(1.0) * 1.02
    }

    /// Returns the smallest larger cluster that meets the goals.
    fn add_machines(
        &self,
        nearest: &TriedSettings,
        longest: f64,
        tried: &mut Vec<TriedLever>,
    ) -> Result<Option<TriedSettings>, Diagnostic> {
        // The last miss without a spare worker, and with one.
        let mut previous = [self.goals.miss(nearest), f64::INFINITY];
        for (lever, scenario) in self.clusters(nearest)? {
            let Lever::Machines(factor @ ..=4.0, has_spare) = lever else { break };
            let mut result = self.estimate(scenario.clone())?;
            // Checkpoints may now fit into the interval that the latency allows.
            if !self.goals.are_met(&result) && result.interval() > longest {
                result = self.at_interval(&result, longest)?;
            }
            let miss = self.goals.miss(&result);
            // Another interval can make up for a narrow miss.
            if miss <= 1.2 {
                let start = if miss <= 1.0 { longest } else { result.interval() };
                result = self.best_interval(&result, start)?;
            }
            let is_kept = self.goals.are_met(&result);
            tried.push(TriedLever { lever, result: result.clone(), is_kept });
            if is_kept {
                return Ok(Some(result));
            }
            // Stop if three more steps like this one would not be enough.
            let step = miss / std::mem::replace(&mut previous[usize::from(has_spare)], miss);
            if factor >= 2.0
                && scenario.cluster.spares > 0
                && (miss.is_infinite() || miss * step * step * step > 1.0)
            {
                break;
            }
        }
        Ok(None)
    }

    /// Pauses a worker of the idle job `PAUSES` times, and returns how often it is wrongly
    /// suspected. A generous heartbeat timeout is not simulated.
    fn false_suspicions(&self, scenario: &Scenario) -> Result<u64, Diagnostic> {
        let (pause, cluster) = (self.goals.pause, &scenario.cluster);
        if cluster.heartbeat_timeout > (pause + cluster.heartbeat_interval) * 3 {
            return Ok(0);
        }
        // The fraction of a heartbeat interval moves each pause to another phase of the heartbeats.
        let every = pause * 3 + cluster.heartbeat_interval.scale(2 * PAUSES + 1, PAUSES);
        let mut fault = TreeNode::default();
        fault.set("at", every);
        fault.set("every", every);
        fault.set("times", PAUSES);
        fault.set("pause.who", "worker-1");
        fault.set("pause.for", pause);
        let scenario =
            with_fault(&idle(scenario)?, (every * (PAUSES + 2)).as_secs_f64(), Some(fault))?;
        let outcome = self.study.setup(&scenario)?.run();
        Ok(outcome.detection.wrong)
    }
}
