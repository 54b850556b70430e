//! Measures the steady state of an abstract job (`topology.vertices`), and its recovery from the
//! loss of a worker.
//!
//! Real failures are days apart, so only the time around one failure is simulated. The recovery
//! time depends on the age of the last checkpoint and of the last heartbeat, so the failure is
//! injected at several moments, spread over both intervals.
//!
//! `failure` chooses the fault, and `steady` measures the job without it. Failures are forked from
//! a `shared_run`. `model` estimates other moments and settings from the simulated ones. Times are
//! in seconds.

#![expect(clippy::disallowed_types, reason = "the cache is shared among runs, outside of them")]

use std::sync::{Arc, Mutex};

use serde::Serialize;
use stormglass_api::topology::Topology;
use stormglass_cluster::cluster::control::CheckpointTimer;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{InputSource, Override, Scenario, StateBackend};
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::{
    Cause, ComponentFacts, RecoveryFacts, RestartFacts, RunOutcome, Shortfall,
};
use stormglass_scenarios::run::Setup;
use stormglass_sim::settings::{SettingsTree, TreeNode};
use stormglass_sim::time::Span;
use stormglass_topologies::Registry;

use crate::campaign::{self, Next};

mod failure;
mod model;
mod scheduling;
mod shared_run;
mod steady;

pub use failure::{Failure, FailureKind};
pub(crate) use model::{MIN_SYNC_TIME, checkpoint_time, sync_time};
pub use model::{longest_snapshot, snapshot_time};
pub(crate) use scheduling::idle;
use scheduling::{SchedulingSettings, SchedulingTimes};
use shared_run::SharedRun;
pub(crate) use steady::completed_checkpoints;

/// Number of evenly spread failure moments. It is prime, to avoid aliasing with round intervals.
pub const MOMENTS: usize = 7;
/// Highest load at which a job is assumed to catch up.
pub const MAX_LOAD: f64 = 0.97;
/// Number of times that a run is tried, each with a longer input.
pub(crate) const ATTEMPTS: usize = 3;
/// Longest input.
pub(crate) const MAX_SECS: f64 = 12.0 * 3_600.0;
/// Share of the period by which the latest failure precedes the completion of a checkpoint. Runs at
/// another scale complete it a little earlier or later.
const LEAD_SHARE: f64 = 0.04;

/// Measurements of a job without faults, after its first checkpoint.
#[derive(Clone, Debug, Serialize)]
pub struct SteadyState {
    /// Median time from the trigger of a checkpoint to its completion.
    pub checkpoint: f64,
    /// Median time between two triggers.
    pub period: f64,
    /// Time from a record to its visible output: with a transactional sink the longest, otherwise
    /// the 99th percentile.
    pub latency: f64,
    /// Longest wait of an output in its sink; zero without transactions.
    #[serde(skip)]
    pub commit_wait: f64,
    /// Whether the job has a transactional sink.
    pub is_transactional: bool,
    /// The load of each component.
    #[serde(skip)]
    pub components: Vec<ComponentFacts>,
    /// The scenario of this run.
    #[serde(skip)]
    pub scenario: Scenario,
    /// Duration of the first checkpoint, which transfers all state.
    first_checkpoint: f64,
    /// Completion time of the checkpoint after which failures are injected.
    #[serde(skip)]
    settled_at: f64,
    /// A moment shortly before the next checkpoint completes, when the last one is oldest.
    #[serde(skip)]
    latest_at: f64,
    #[serde(skip)]
    shared: Option<SharedRun>,
}

/// One simulated failure.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Outage {
    /// Time of the failure.
    pub at: f64,
    /// Duration of the input.
    pub input: f64,
    /// Number of real records that a simulated one stands for.
    pub scale: u64,
    /// Time from the failure until the tasks have new workers.
    pub scheduled: f64,
    /// Time from the failure until they run again.
    pub resumed: f64,
    /// Time from the failure until outputs are on time again.
    pub recovery: f64,
    /// The last part of `recovery`, in which the tasks have caught up and outputs await a commit.
    pub commit_wait: f64,
    /// Whether the run stopped before the end of its input, and so without the final checks.
    #[serde(skip)]
    is_branch: bool,
}

impl Outage {
    /// Returns `None` if the tasks never run again.
    fn new(
        at: f64,
        input: f64,
        scale: u64,
        recovery: &RecoveryFacts,
        restarts: &[RestartFacts],
    ) -> Option<Outage> {
        let restart = successful_restart(restarts)?;
        let scheduled = restart.decided().as_secs_f64() - at;
        let [.., commit_wait] = recovery.phases();
        Some(Outage {
            at,
            input,
            scale,
            scheduled,
            resumed: scheduled + restart.restore.as_secs_f64(),
            recovery: recovery.length().as_secs_f64(),
            commit_wait: commit_wait.as_secs_f64(),
            is_branch: false,
        })
    }

    /// Returns the time from the failure until the tasks have caught up.
    pub fn caught_up(&self) -> f64 {
        self.recovery - self.commit_wait
    }

    /// Returns the same failure with the worst timing for commits: the tasks catch up just after a
    /// checkpoint trigger, where that is possible. If the checkpoint timer restarts with the job, a
    /// longer replay only shortens the wait, until the tasks miss that trigger. The phase of other
    /// timers is random.
    fn with_longest_commit_wait(self, steady: &SteadyState) -> Outage {
        let job = &steady.scenario;
        let starts_anew = matches!(
            job.checkpoint.timer,
            CheckpointTimer::FullInterval | CheckpointTimer::FlinkAdaptive
        );
        // A failure can come a little later than a simulated one, and be detected later.
        let backlog = LEAD_SHARE * steady.period + detection_period(job).as_secs_f64();
        let delay = backlog * peak_load(job) / steady.spare_capacity();
        if starts_anew && self.commit_wait > steady.checkpoint + delay {
            return self;
        }
        let commit_wait = self.commit_wait.max(steady.commit_wait);
        Outage { recovery: self.caught_up() + commit_wait, commit_wait, ..self }
    }

    /// Estimates the same failure, if the tasks get their workers after another time.
    fn scheduled_after(self, scheduled: f64, load: f64) -> Outage {
        let delay = scheduled - self.scheduled;
        let (resumed, recovery) = (self.resumed + delay, self.recovery + delay / (1.0 - load));
        Outage { scheduled, resumed, recovery, ..self }
    }
}

/// A summary of the failures at all moments.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Outages {
    /// Mean time until the tasks run again.
    pub resumed: f64,
    /// Mean recovery time.
    pub mean: f64,
    /// The failure with the median recovery time. A transactional sink is on time again only at a
    /// commit, so no failure need be near the mean.
    pub typical: Outage,
    /// The failure with the longest recovery time.
    pub worst: Outage,
}

/// The reason why a job has no recovery time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum NoRecovery {
    /// The job has no time left to catch up.
    Overloaded,
    /// Checkpoints do not complete, even without faults.
    NoCheckpoints,
    /// The job takes no checkpoints, so a failure loses its state.
    CheckpointsOff,
    /// The restart strategy ends the job.
    GivesUp,
    /// An invariant is violated, as when transactions time out.
    InvariantViolated,
    /// The recovery outlasts the longest input.
    TooSlow,
}

/// A measurement, or the reason why there is none.
pub type Measurement<T> = Result<T, NoRecovery>;

/// Settings with their results.
#[derive(Clone, Debug)]
pub struct TriedSettings {
    /// The job with these settings.
    pub scenario: Scenario,
    /// The topology of that job.
    pub topology: Arc<Topology>,
    /// Set if the run without faults falls behind.
    pub shortfall: Option<Shortfall>,
    /// The measurements without faults.
    pub steady: Measurement<SteadyState>,
    /// The worst failure so far.
    pub worst: Measurement<Outage>,
    /// The failures at all moments; `None` if only the moment just before a checkpoint completes
    /// was tried.
    pub outages: Option<Outages>,
    /// Whether the results are computed from those of other settings.
    pub is_estimate: bool,
}

impl TriedSettings {
    /// Frees the memory of the run from which further failures would branch off.
    pub(crate) fn drop_run(&mut self) {
        if let Ok(steady) = &mut self.steady {
            steady.shared = None;
        }
    }

    /// Returns the input rate as a share of the job's maximum throughput.
    pub fn load(&self) -> f64 {
        let measured = self.shortfall.map(|rates| rates.arrive as f64 / rates.most.max(1) as f64);
        measured.unwrap_or_else(|| peak_load(&self.scenario))
    }
}

/// Simulates the loss of a worker under different settings.
pub struct FailoverStudy<'a> {
    /// Resolves the topologies of scenarios by name.
    pub registry: &'a Registry,
    /// The failure to simulate.
    pub failure: Failure,
    /// Number of parallel simulations; at least one.
    pub(crate) jobs: usize,
    /// Called before each long simulation.
    on_run: &'a (dyn Fn(&Scenario) + Sync),
    /// Cache of the measured scheduling times, by the settings that affect them.
    scheduling: Mutex<Vec<(SchedulingSettings, Option<SchedulingTimes>)>>,
}

/// Converts seconds to a duration, rounded up to milliseconds.
pub fn span(seconds: f64) -> Span {
    Span::millis(libm::ceil(seconds.min(1e9) * 1e3) as u64)
}

/// Whether tasks can restore from their local disks: local recovery is enabled, and the state
/// backend supports it.
pub fn recovers_locally(Scenario { state, .. }: &Scenario) -> bool {
    state.local_recovery && matches!(state.backend, StateBackend::Log | StateBackend::Embedded)
}

/// Returns the vertex with the busiest task, and the share of the time for which that has work.
pub fn bottleneck(scenario: &Scenario) -> (&str, f64) {
    let loads = scenario.vertex_flows().into_iter().map(|(name, flow)| (name, flow.load));
    loads.max_by(|(_, a), (_, b)| a.total_cmp(b)).unwrap_or_default()
}

/// Returns the share of the time for which the busiest task, or the cores of the busiest machine,
/// have work. Only a run shows other limits: see [`TriedSettings::load`].
pub fn peak_load(scenario: &Scenario) -> f64 {
    bottleneck(scenario).1.max(scenario.core_load())
}

/// Returns the period with which the time to detect a failure repeats: that of the heartbeats, or
/// of the coordinator's check of them.
pub(crate) fn detection_period(Scenario { cluster, .. }: &Scenario) -> Span {
    cluster.heartbeat_interval.max(cluster.monitor_interval)
}

/// Returns the settings with which generated words arrive in all topics for this time.
pub(super) fn set_input_duration(scenario: &Scenario, duration: Span) -> Vec<Override> {
    let others = scenario.topics.iter().map(|(name, topic)| (vec!["topics", name], topic));
    let mut settings = Vec::new();
    for (path, topic) in others.chain([(vec!["input"], &scenario.input)]) {
        let below = |keys: &[&'static str]| [&path[..], keys].concat();
        settings.extend(topic.duration.map(|_| Override::at(&below(&["for"]), duration)));
        if scenario.origin.has_key(&below(&["words"]).join("."))
            || !matches!(topic.source, InputSource::Words { .. })
        {
            let count = (topic.rate.as_per_second() * duration.as_secs_f64()) as u64 + 1;
            settings.push(Override::at(&below(&["words", "count"]), count));
        }
    }
    settings
}

/// Returns the overrides that replace a table. The first one drops the old table, which would
/// otherwise be merged with the new.
fn replace_table(key: &str, table: TreeNode) -> [Override; 2] {
    [Override::new(key, false), Override::new(key, table)]
}

/// Returns a scenario with an input of this duration, no backlog or operation, and at most this
/// fault.
///
/// # Errors
/// If the scenario is invalid.
pub fn with_fault(
    scenario: &Scenario,
    seconds: f64,
    fault: Option<TreeNode>,
) -> Result<Scenario, Diagnostic> {
    let mut settings = Vec::new();
    let input = scenario.origin.document().and_then(|tree| tree.find("input"));
    if let Some(input) = input
        && scenario.input.backlog.is_some()
    {
        let kept = input.entries().iter().filter(|entry| entry.key != "backlog");
        settings.extend(replace_table("input", TreeNode::table(kept.cloned().collect())));
    }
    if !scenario.rescaled_from.is_empty() {
        settings.extend(replace_table("rescaled-from", TreeNode::table(Vec::new())));
    }
    settings.extend(set_input_duration(scenario, span(seconds)));
    let others = ["chaos", "operation", "submit", "thresholds"]
        .into_iter()
        .filter(|key| scenario.origin.has_key(key));
    settings.extend(others.map(|key| Override::new(key, SettingsTree::List(Vec::new()))));
    settings.push(Override::new("fault", SettingsTree::List(Vec::from_iter(fault))));
    settings.push(Override::new("phases.faults", "0%..100%"));
    scenario.set_all(&settings)
}

/// Returns the scenario at the scale of another, which has a longer input.
fn at_scale_of(scenario: &Scenario, longer: &Scenario) -> Result<Scenario, Diagnostic> {
    scenario.set_all(&[Override::new("scale", longer.effective_scale())])
}

/// Returns the first restart after which the tasks run.
fn successful_restart(restarts: &[RestartFacts]) -> Option<&RestartFacts> {
    restarts.iter().find(|restart| !restart.replay.is_zero() || !restart.interrupted)
}

fn why_not_recovered(outcome: &RunOutcome) -> Option<NoRecovery> {
    if outcome.verdict.is_failure() {
        return Some(NoRecovery::InvariantViolated);
    }
    match outcome.inconclusive_reason()?.cause {
        Cause::JobFailed => Some(NoRecovery::GivesUp),
        Cause::Overloaded => Some(NoRecovery::Overloaded),
        _ => None,
    }
}

/// Returns the duration of an input that allows this time for the recovery from a failure.
fn input_for(at: f64, allowed: f64) -> f64 {
    60.0 * libm::ceil((at + allowed.min(MAX_SECS)) / 60.0)
}

fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values[(values.len() - 1) / 2]
}

impl SteadyState {
    /// Returns the time of one of the [`MOMENTS`].
    fn moment(&self, index: u64) -> f64 {
        let window = self.period.max(detection_period(&self.scenario).as_secs_f64());
        self.settled_at + window * (index as f64 + 0.5) / MOMENTS as f64
    }

    /// Simulates a failure, and makes it the worst case: adds the longest commit wait, and assumes
    /// that rescheduling takes `slowest`.
    fn worst_case(
        &self,
        at: f64,
        slowest: f64,
        simulate: impl FnOnce(f64) -> Result<Measurement<Outage>, Diagnostic>,
    ) -> Result<Measurement<Outage>, Diagnostic> {
        // A simulated task keeps only its newest snapshot on disk, while Flink also keeps that of
        // the last completed checkpoint. So the failure comes before the trigger, and is moved.
        let outage = match at == self.latest_at && recovers_locally(&self.scenario) {
            true => simulate((at - self.checkpoint).max(self.settled_at))?
                .map(|earlier| earlier.moved(at, earlier.scheduled, self)),
            false => simulate(at)?,
        };
        Ok(outage.map(|outage| {
            let worst = outage.with_longest_commit_wait(self);
            worst.scheduled_after(slowest.max(worst.scheduled), peak_load(&self.scenario))
        }))
    }

    /// Returns a generous estimate of the recovery time.
    fn estimate_recovery(&self, failure: &Failure) -> f64 {
        let Scenario { cluster, topology, .. } = &self.scenario;
        let (flows, load) = (self.scenario.vertex_flows(), peak_load(&self.scenario));
        let per_task = topology
            .vertices
            .iter()
            .map(|(name, vertex)| vertex.state.0 / u64::from(flows[name.as_str()].tasks));
        let largest = per_task.max().unwrap_or(0);
        let restore =
            cluster.restore_bandwidth.map_or(0.0, |speed| largest as f64 / speed.0 as f64);
        let replaced =
            failure.wait(&self.scenario).max(cluster.heartbeat_timeout + cluster.restart_delay);
        let restart = replaced + cluster.init_time;
        let downtime = restart.as_secs_f64() + restore.max(self.first_checkpoint);
        let cycle = self.period + self.checkpoint;
        // The backlog drains at the spare capacity. The 30 % and the two cycles are a margin.
        // Frequent snapshots of large state can take more than that margin.
        let backlog = downtime + load * cycle;
        (1.3 * backlog / (1.0 - load)).max(backlog / self.spare_capacity()) + 2.0 * cycle
    }
}

impl Outages {
    /// Summarizes the failures at all moments. `latest` is the failure just before a checkpoint
    /// completes. It is excluded from the means.
    fn summarize(outages: &[Outage], latest: Outage, steady: &SteadyState) -> Outages {
        let mean =
            |time: fn(&Outage) -> f64| outages.iter().map(time).sum::<f64>() / outages.len() as f64;
        let median = median(outages.iter().map(|outage| outage.recovery));
        let lowest = |cost: &dyn Fn(&Outage) -> f64| {
            let lower = |best, next: &Outage| if cost(next) < cost(&best) { *next } else { best };
            outages.iter().fold(latest, lower)
        };
        // The oldest checkpoint can coincide with the slowest detection.
        let worst = lowest(&|outage| -outage.with_longest_commit_wait(steady).recovery)
            .with_longest_commit_wait(steady);
        let slowest = lowest(&|outage| -outage.scheduled);
        Outages {
            resumed: mean(|outage| outage.resumed),
            mean: mean(|outage| outage.recovery),
            typical: *outages.iter().find(|outage| outage.recovery == median).unwrap_or(&latest),
            worst: worst.scheduled_after(slowest.scheduled, peak_load(&steady.scenario)),
        }
    }
}

impl<'a> FailoverStudy<'a> {
    /// Creates a study that runs up to `jobs` simulations in parallel, and calls `on_run` before
    /// each long one.
    pub fn new(
        registry: &'a Registry,
        failure: impl Into<Failure>,
        jobs: usize,
        on_run: &'a (dyn Fn(&Scenario) + Sync),
    ) -> Self {
        FailoverStudy {
            registry,
            failure: failure.into(),
            jobs,
            on_run,
            scheduling: Mutex::default(),
        }
    }

    pub(super) fn setup(&self, scenario: &Scenario) -> Result<Setup, Diagnostic> {
        Setup::new(&Arc::new(scenario.clone()), self.registry, &catalog::file, 0)
    }

    /// Returns the topology, without generating the input.
    ///
    /// # Errors
    /// If the scenario is invalid.
    pub fn topology(&self, scenario: &Scenario) -> Result<Arc<Topology>, Diagnostic> {
        Ok(self.setup(&with_fault(&idle(scenario)?, 10.0, None)?)?.topology.clone())
    }

    /// Simulates settings without faults, and with one failure.
    ///
    /// # Errors
    /// If the scenario is invalid.
    pub fn probe(&self, scenario: Scenario) -> Result<TriedSettings, Diagnostic> {
        let (mut steady, shortfall) = self.steady_state(&scenario)?;
        let worst = match &mut steady {
            _ if shortfall.is_some() || peak_load(&scenario) > MAX_LOAD => {
                Err(NoRecovery::Overloaded)
            }
            Ok(steady) => self.worst_outage(steady)?,
            Err(why) => Err(*why),
        };
        let topology = self.setup(&scenario)?.topology.clone();
        Ok(TriedSettings {
            scenario,
            topology,
            shortfall,
            steady,
            worst,
            outages: None,
            is_estimate: false,
        })
    }

    /// Simulates the failure with the oldest checkpoint. Adds the slowest scheduling and commit.
    fn worst_outage(&self, steady: &mut SteadyState) -> Result<Measurement<Outage>, Diagnostic> {
        let mut shared = steady.shared.take();
        let slowest = self.scheduling_times(&steady.scenario).map_or(0.0, |times| times.longest());
        let worst =
            steady.worst_case(steady.latest_at, slowest, |at| self.outage(steady, at, &mut shared));
        steady.shared = shared;
        worst
    }

    /// Repeats the worst failure in a whole run, with all checks and a simulated baseline, if it
    /// was only simulated as a branch of the shared run. The worse result counts.
    ///
    /// # Errors
    /// If the scenario is invalid.
    pub(crate) fn confirm(&self, tried: TriedSettings) -> Result<TriedSettings, Diagnostic> {
        let (Ok(steady), Ok(branch @ Outage { is_branch: true, .. })) =
            (&tried.steady, tried.worst)
        else {
            return Ok(tried);
        };
        let whole =
            steady.worst_case(branch.at, branch.scheduled, |at| self.whole_outage(steady, at))?;
        let worst = whole.map(|whole| match whole.recovery > branch.recovery {
            true => whole,
            false => Outage { is_branch: false, ..branch },
        });
        let outages =
            tried.outages.zip(worst.ok()).map(|(summary, worst)| Outages { worst, ..summary });
        Ok(TriedSettings { worst, outages, ..tried })
    }

    /// Adds the failures at all other moments.
    ///
    /// # Errors
    /// If the scenario is invalid.
    pub fn complete(&self, candidate: TriedSettings) -> Result<TriedSettings, Diagnostic> {
        let (Ok(steady), Ok(latest), None) =
            (&candidate.steady, candidate.worst, candidate.outages)
        else {
            return Ok(candidate);
        };
        let run =
            |moment: u64| self.outage(steady, steady.moment(moment), &mut steady.shared.clone());
        let mut outages = Vec::new();
        campaign::run(&run, self.jobs, 0..MOMENTS as u64, &|_| true, |outage| {
            outages.push(outage);
            Next::Continue
        })?;
        let outages: Measurement<Vec<Outage>> = outages.into_iter().collect();
        let outages = outages.map(|outages| Outages::summarize(&outages, latest, steady));
        Ok(TriedSettings {
            worst: outages.map(|outages| outages.worst),
            outages: outages.ok(),
            ..candidate
        })
    }

    /// Returns the scenario of a failure.
    ///
    /// # Errors
    /// If the scenario is invalid.
    pub fn scenario_of(
        &self,
        scenario: &Scenario,
        at: f64,
        input: f64,
    ) -> Result<Scenario, Diagnostic> {
        with_fault(scenario, input, Some(self.failure.fault(scenario, at, input)))
    }

    /// Simulates the loss of a worker at a time, with an input that outlasts the recovery.
    fn outage(
        &self,
        steady: &SteadyState,
        at: f64,
        shared: &mut Option<SharedRun>,
    ) -> Result<Measurement<Outage>, Diagnostic> {
        match self.branched_outage(
            steady,
            at,
            input_for(at, steady.estimate_recovery(&self.failure)),
            shared,
        )? {
            Some(outage) => Ok(Ok(outage)),
            None => self.whole_outage(steady, at),
        }
    }

    /// Like [`FailoverStudy::outage`], with runs from the start to the end of their input.
    fn whole_outage(
        &self,
        steady: &SteadyState,
        at: f64,
    ) -> Result<Measurement<Outage>, Diagnostic> {
        let scenario = &steady.scenario;
        let mut allowed = steady.estimate_recovery(&self.failure);
        // The first attempt ends soon after the expected recovery, unless a second restart follows.
        let times = self.scheduling_times(scenario).filter(|_| !scenario.cluster.spread_tasks);
        let mut expected = times.map(|times| {
            let downtime = times.longest() + self.restore_time(scenario);
            1.1 * (downtime + steady.catch_up_time(at, downtime)) + steady.latency + 5.0
        });
        for _ in 0..ATTEMPTS + usize::from(expected.is_some()) {
            let input = input_for(at, allowed);
            let mut job = self.scenario_of(scenario, at, input)?;
            let early_end = expected.take().map(|time| at + time).filter(|end| *end < input);
            if let Some(end) = early_end {
                job = at_scale_of(&self.scenario_of(scenario, at, end)?, &job)?;
            }
            (self.on_run)(&job);
            let outcome = self.setup(&job)?.recording(|record| record.recovery_time = true).run();
            if let Some(why) = why_not_recovered(&outcome) {
                return Ok(Err(why));
            }
            let scale = job.effective_scale();
            if let Some(recovery) = outcome.longest_recovery()
                && outcome.recovery_time.known().is_some()
                && !outcome.recoveries.iter().any(|recovery| recovery.outlasts_input)
                && let Some(outage) = Outage::new(at, input, scale, recovery, &outcome.restarts)
            {
                return Ok(Ok(outage));
            }
            if early_end.is_some() {
                continue;
            }
            if allowed >= MAX_SECS {
                break;
            }
            allowed *= 3.0;
        }
        Ok(Err(NoRecovery::TooSlow))
    }
}
