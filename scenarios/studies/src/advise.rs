//! Searches for the cheapest settings that meet goals for recovery time and latency.
//!
//! Machines cost most, so the search has three steps:
//!
//! 1. Each setting that needs no machine is tried, and kept if it helps.
//! 2. The interval starts where the least time is lost to checkpoints and failures (Young and
//!    Daly), and shrinks until the goals are met.
//! 3. If none meets them, step 2 is repeated with a spare worker and with more tasks, fewest
//!    machines first.
//!
//! All results are simulated by [`failover`](super::failover). Times are in seconds.

use serde::Serialize;
use stormglass_cluster::cluster::control::RestartStrategy;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Alignment, Guarantee, Override, Scenario, StateBackend};
use stormglass_sim::settings::TreeNode;
use stormglass_sim::time::Span;

use super::failover::{
    FailoverStudy, MAX_LOAD, NoRecovery, TriedSettings, peak_load, span, with_fault,
};
use super::sweep::useful_work::FormulaParameters;

mod vertices;

pub use vertices::measure_vertices;

/// The intervals that can be advised.
const INTERVALS: [f64; 17] = [
    0.5, 1.0, 2.0, 5.0, 10.0, 15.0, 20.0, 30.0, 45.0, 60.0, 90.0, 120.0, 180.0, 300.0, 600.0,
    900.0, 1_800.0,
];
/// The factors by which tasks and workers can grow.
const GROWTH: [f64; 7] = [1.0, 1.25, 1.5, 2.0, 3.0, 4.0, 8.0];
/// Limit on the tasks of a vertex, if the job states none.
const MAX_TASKS: u16 = 128;
/// A change is kept if it brings a time down to this share.
const WORTHWHILE: f64 = 0.9;
/// Least time for which a checkpoint is taken to stop processing.
const MIN_STANDSTILL: f64 = 0.01;
/// Size of the state, in bytes, from which another backend is considered.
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
    Incremental,
    LocalRecovery,
    /// Faster failure detection. The timeout still allows the longest pause and one lost heartbeat.
    Heartbeats,
    Unaligned,
    /// Tasks and workers grow by a factor, and a spare worker is added or not.
    Machines(f64, bool),
    /// Links, disks and restores are twice as fast. This is never advised, only reported.
    Bandwidth,
}

/// A change that was tried.
#[derive(Clone, Debug)]
pub struct TriedLever {
    pub lever: Lever,
    pub result: TriedSettings,
    pub is_kept: bool,
}

/// The result of the search.
#[derive(Clone, Debug)]
pub struct Advice {
    pub today: TriedSettings,
    /// The cheapest settings that meet the goals. If there are none, the nearest without more
    /// machines than the job needs to keep up.
    pub advised: TriedSettings,
    /// The settings to which the first change was made.
    pub reference: TriedSettings,
    pub tried: Vec<TriedLever>,
    /// Number of pauses that the advised settings took for failures.
    pub false_suspicions: u64,
}

impl TriedSettings {
    pub fn interval(&self) -> f64 {
        self.scenario.checkpoint.interval.as_secs_f64()
    }

    /// Infinite if it is unknown.
    pub fn worst_recovery(&self) -> f64 {
        self.worst.map_or(f64::INFINITY, |worst| worst.recovery)
    }

    /// See [`SteadyState::latency`](super::failover::SteadyState::latency); infinite if unknown.
    pub fn latency(&self) -> f64 {
        self.steady.as_ref().map_or(f64::INFINITY, |steady| steady.latency)
    }

    /// Infinite if it is unknown.
    pub fn checkpoint_time(&self) -> f64 {
        self.steady.as_ref().map_or(f64::INFINITY, |steady| steady.checkpoint)
    }

    /// Returns the age that a transaction can reach before a restarted job commits it.
    pub fn transaction_age(&self) -> Option<f64> {
        let steady = self.steady.as_ref().ok().filter(|steady| steady.is_transactional)?;
        Some(steady.latency + self.worst.map_or(0.0, |worst| worst.resumed))
    }

    /// Returns the seconds that are lost per day to checkpoints, downtime and repeated work.
    pub fn lost_per_day(&self, mtbf: Span) -> Option<f64> {
        let steady = self.steady.as_ref().ok()?;
        let formula = formula(&self.scenario, mtbf, self.outages?.resumed + steady.checkpoint);
        Some(86_400.0 * (1.0 - formula.useful_work(steady.period)))
    }
}

fn formula(scenario: &Scenario, mtbf: Span, restart: f64) -> FormulaParameters {
    let topology = &scenario.topology;
    let pauses = topology.vertices.iter().map(|(name, vertex)| {
        topology.snapshot_cpu.get(name).unwrap_or(&vertex.snapshot_cpu).as_secs_f64()
    });
    FormulaParameters {
        cost: pauses.fold(MIN_STANDSTILL, f64::max),
        mtbf: mtbf.as_secs_f64(),
        restart,
    }
}

impl Goals {
    /// Returns the recovery time and the latency as multiples of their limits. Without a limit
    /// that is 0, and without a result it is infinite.
    pub fn ratios(&self, candidate: &TriedSettings) -> [f64; 2] {
        [(candidate.worst_recovery(), self.max_recovery), (candidate.latency(), self.max_latency)]
            .map(|(time, limit)| time / limit.map_or(f64::MAX, Span::as_secs_f64))
    }

    /// Whether settings recover, and meet both limits.
    pub fn are_met(&self, candidate: &TriedSettings) -> bool {
        self.miss(candidate) <= 1.0
    }

    /// Returns the larger of the two ratios: above 1, a goal is missed.
    fn miss(&self, candidate: &TriedSettings) -> f64 {
        self.ratios(candidate).into_iter().fold(0.0, f64::max)
    }
}

impl Lever {
    /// Returns the settings of this change; `None` if it does not apply.
    fn settings(self, scenario: &Scenario, goals: &Goals) -> Option<Vec<Override>> {
        let Scenario { state, cluster, barriers, network, topology, .. } = scenario;
        let is_large =
            topology.vertices.values().map(|vertex| vertex.state.0).sum::<u64>() >= LARGE_STATE;
        let is_local = matches!(state.backend, StateBackend::Log | StateBackend::Embedded);
        let is_aligned = barriers.alignment == Alignment::Aligned;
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
            Lever::Unaligned if is_aligned && barriers.mode == Guarantee::ExactlyOnce => vec![
                Override::new("checkpoint.alignment", "unaligned"),
                Override::new("checkpoint.max-concurrent", 1),
                Override::new("state.local-recovery", false),
            ],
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
                    settings
                        .extend(Lever::Heartbeats.settings(scenario, goals).unwrap_or_default());
                }
                for (name, flow) in scenario.vertex_flows().into_iter().filter(|_| factor > 1.0) {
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
    pub study: FailoverStudy<'a>,
    pub goals: Goals,
    /// Called before settings are simulated.
    pub on_candidate: &'a dyn Fn(&Scenario),
}

impl Adviser<'_> {
    fn probe(&self, scenario: Scenario) -> Result<TriedSettings, Diagnostic> {
        (self.on_candidate)(&scenario);
        self.study.probe(scenario)
    }

    fn at_interval(&self, scenario: &Scenario, interval: f64) -> Result<TriedSettings, Diagnostic> {
        let mut settings = vec![Override::new("checkpoint.interval", span(interval))];
        let pause = span(interval / 2.0);
        if scenario.checkpoint.min_pause > pause {
            settings.push(Override::new("checkpoint.min-pause", pause));
        }
        self.probe(scenario.set_all(&settings)?)
    }

    /// Returns the longest interval worth trying. A transaction gets a third of its timeout, which
    /// leaves the rest for a failure.
    fn longest_interval(&self, known: &TriedSettings) -> f64 {
        let steady = known.steady.as_ref().ok();
        let formula = formula(&known.scenario, self.goals.mtbf, 0.0);
        // A longer interval repeats more records, and is not worth less than 1 % of the time.
        let optimum = formula
            .optimal_period()
            .min(known.interval().max(100.0 * formula.cost))
            .max(steady.map_or(0.0, |steady| 3.0 * steady.checkpoint));
        let latency = self.goals.max_latency.map_or(f64::MAX, |limit| limit.as_secs_f64() * 0.999);
        let limit = match steady.is_none_or(|steady| steady.is_transactional) {
            true => latency.min(self.goals.transaction_timeout.as_secs_f64() / 3.0),
            false => f64::MAX,
        };
        INTERVALS
            .into_iter()
            .rfind(|interval| *interval <= optimum.min(limit))
            .unwrap_or(INTERVALS[0])
    }

    /// Returns the longest interval that meets the goals, or else the one that comes nearest.
    fn best_interval(
        &self,
        scenario: &Scenario,
        longest: f64,
    ) -> Result<TriedSettings, Diagnostic> {
        let (goals, mut nearest) = (&self.goals, None::<TriedSettings>);
        let mut limit = longest;
        for interval in INTERVALS.into_iter().rev() {
            if interval > limit {
                continue;
            }
            let mut next = self.at_interval(scenario, interval)?;
            if goals.are_met(&next) {
                next = self.study.complete(next)?;
            }
            let recovery = next.worst_recovery();
            let [recovery_ratio, latency_ratio] = goals.ratios(&next);
            // A second less saves at most the time to repeat it, and to wait for a commit.
            let gain = 1.0 / (1.0 - peak_load(scenario));
            let excess =
                if recovery_ratio > 1.0 { recovery - recovery / recovery_ratio } else { 0.0 };
            let shortening = excess / gain;
            limit = (interval - shortening / 2.0).max(interval / 4.0);
            let is_hopeless =
                latency_ratio <= 1.0 && shortening > interval && interval * gain < recovery / 5.0;
            let is_last = goals.are_met(&next)
                || is_hopeless
                || interval <= next.checkpoint_time()
                || next.worst.is_err_and(|why| why != NoRecovery::Broken);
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

    /// Returns the changes of machines that leave time to catch up, fewest machines first.
    fn clusters(&self, scenario: &Scenario) -> Result<Vec<(Lever, Scenario)>, Diagnostic> {
        let mut clusters = Vec::new();
        for factor in GROWTH {
            for has_spare in [false, true] {
                let lever = Lever::Machines(factor, has_spare);
                if let Some(settings) = lever.settings(scenario, &self.goals) {
                    clusters.push((lever, scenario.set_all(&settings)?));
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
        let (goals, mut tried) = (&self.goals, Vec::new());
        let today = self.study.complete(self.probe(scenario.clone())?)?;
        let mut start = scenario.clone();
        if today.worst.is_err() && peak_load(scenario) > MAX_LOAD {
            // A job that barely keeps up would need hours after each failure.
            let roomy =
                self.clusters(scenario)?.into_iter().find(|(_, changed)| peak_load(changed) <= 0.8);
            start = roomy.map_or(start, |(_, changed)| changed);
        }
        if today.steady.is_err() {
            start = start.set_all(&[Override::new("checkpoint.timeout", Span::hours(2))])?;
        }
        let reference =
            self.study.complete(self.at_interval(&start, self.longest_interval(&today))?)?;
        let current = self.try_levers(&today, reference.clone(), &mut tried)?;
        let longest = self.longest_interval(&current);
        let mut advised = match goals.are_met(&current) && current.interval() == longest {
            true => current.clone(),
            false => self.best_interval(&current.scenario, longest)?,
        };
        if !goals.are_met(&advised) {
            advised = self.add_machines(&advised, longest, &mut tried)?.unwrap_or(advised);
        }
        if !goals.are_met(&advised)
            && let Some(settings) = Lever::Bandwidth.settings(&advised.scenario, goals)
        {
            let result =
                self.best_interval(&advised.scenario.set_all(&settings)?, advised.interval())?;
            tried.push(TriedLever { lever: Lever::Bandwidth, result, is_kept: false });
        }
        let false_suspicions = self.false_suspicions(&advised.scenario)?;
        let advised = self.study.complete(advised)?;
        Ok(Advice { today, advised, reference, tried, false_suspicions })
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
            let Some(settings) = lever.settings(&current.scenario, goals).filter(|_| applies)
            else {
                continue;
            };
            let result = self.study.complete(self.probe(current.scenario.set_all(&settings)?)?)?;
            let cluster = &current.scenario.cluster;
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
            let recovery = settings.outages.map_or(f64::INFINITY, |outages| outages.mean);
            let downtime = settings.outages.map_or(f64::INFINITY, |outages| outages.resumed);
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
        let clusters = self.clusters(&nearest.scenario)?.into_iter();
        for (lever, scenario) in clusters.filter(|(lever, _)| *lever != Lever::Machines(1.0, false))
        {
            let Lever::Machines(factor @ ..=4.0, has_spare) = lever else { break };
            let mut result = self.probe(scenario.clone())?;
            let miss = self.goals.miss(&result);
            // Another interval can make up for a narrow miss.
            if miss <= 1.2 {
                let start = if miss <= 1.0 { longest } else { nearest.interval() };
                result = self.best_interval(&scenario, start)?;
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

    fn false_suspicions(&self, scenario: &Scenario) -> Result<u64, Diagnostic> {
        let (pause, cluster) = (self.goals.pause, &scenario.cluster);
        // The fraction of a heartbeat interval moves each pause to another phase of the heartbeats.
        let every = pause * 3 + cluster.heartbeat_interval.scale(2 * PAUSES + 1, PAUSES);
        let mut fault = TreeNode::default();
        fault.set("at", every);
        fault.set("every", every);
        fault.set("times", PAUSES);
        fault.set("pause.who", "worker-1");
        fault.set("pause.for", pause);
        let scenario = with_fault(scenario, (every * (PAUSES + 2)).as_secs_f64(), Some(fault))?;
        let outcome = self.study.setup(&scenario)?.run();
        Ok(outcome.detection.wrong)
    }

    /// Simulates the advised settings at several intervals around today's and the advised one.
    ///
    /// # Errors
    /// If the scenario is invalid.
    pub fn curve(
        &self,
        Advice { today, advised, .. }: &Advice,
    ) -> Result<Vec<TriedSettings>, Diagnostic> {
        let from = (advised.interval() / 4.0).min(today.interval());
        let to = (advised.interval() * 3.0).max(today.interval());
        let to = to.min(self.goals.transaction_timeout.as_secs_f64() * 0.9).max(from);
        // Five intervals on a logarithmic scale, except those close to the advised one.
        let intervals = (0..5).map(|step| from * libm::pow(to / from, f64::from(step) / 4.0));
        let others =
            intervals.filter(|interval| !(0.75..1.33).contains(&(interval / advised.interval())));
        let others = others
            .map(|interval| self.study.complete(self.at_interval(&advised.scenario, interval)?));
        let mut points = others.chain([Ok(advised.clone())]).collect::<Result<Vec<_>, _>>()?;
        points.sort_by_key(|settings| settings.scenario.checkpoint.interval);
        Ok(points)
    }
}
