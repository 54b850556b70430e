//! Estimates the results of untried settings from the simulated results of similar ones.
//!
//! Formulas over bytes, bandwidths and loads give only the ratio between the two results. Estimates
//! err on the optimistic side: a simulation corrects an optimistic estimate, but nothing would
//! reveal a needless machine.

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Alignment, Scenario, StateBackend};
use stormglass_sim::time::Span;
use stormglass_sim::units::Bandwidth;

use super::scheduling::SchedulingSettings;
use super::{
    FailoverStudy, FailureKind, LEAD_SHARE, MAX_LOAD, MOMENTS, NoRecovery, Outage, Outages,
    SteadyState, TriedSettings, detection_period, peak_load, recovers_locally,
};

/// Minimum time for which a checkpoint is assumed to stop processing.
pub(crate) const MIN_SYNC_TIME: f64 = 0.01;
/// Factor by which a checkpoint may exceed its formula without any time being attributed to
/// alignment.
const OVERHEAD: f64 = 1.25;
/// Share of a recovery by which the estimate for a moment may differ from its simulation.
const TOLERANCE: f64 = 0.05;

/// Returns the synchronous snapshot time, in which a checkpoint stops processing, in seconds.
pub(crate) fn sync_time(job: &Scenario) -> f64 {
    longest_snapshot(job).as_secs_f64().max(MIN_SYNC_TIME)
}

/// Returns the time for which a snapshot blocks the tasks of a vertex.
pub fn snapshot_time(job: &Scenario, vertex: &str) -> Span {
    if job.recovery.uses_changelogs() {
        return Span::ZERO;
    }
    let stated = job.topology.snapshot_cpu.get(vertex).copied();
    stated.unwrap_or(job.topology.vertices[vertex].snapshot_cpu)
}

/// Returns the longest time for which a snapshot blocks any vertex; zero if the job has no
/// vertices.
pub fn longest_snapshot(job: &Scenario) -> Span {
    job.topology.vertices.keys().map(|name| snapshot_time(job, name)).max().unwrap_or_default()
}

fn transfer_time(bytes: f64, speed: Option<Bandwidth>) -> f64 {
    speed.map_or(0.0, |speed| bytes / speed.0 as f64)
}

/// Returns the time to move bytes between the store and workers with equal shares.
fn store_time(Scenario { network, disk, .. }: &Scenario, bytes: f64, workers: f64) -> f64 {
    transfer_time(bytes, network.bandwidth)
        .max(transfer_time(bytes, Some(disk.bandwidth)))
        .max(transfer_time(bytes / workers, network.worker_bandwidth))
}

fn working_machines(Scenario { cluster, .. }: &Scenario) -> f64 {
    cluster.workers.saturating_sub(cluster.spares / cluster.slots).max(1).into()
}

/// Returns the duration of a checkpoint by formula, in seconds: the synchronous snapshot time plus
/// the upload of the state, or of its changes.
pub(crate) fn checkpoint_time(scenario: &Scenario) -> f64 {
    let Scenario { state, checkpoint, topology, .. } = scenario;
    let is_incremental = state.incremental
        || scenario.recovery.uses_changelogs()
        || state.backend == StateBackend::Remote;
    let interval = checkpoint.interval.max(checkpoint.min_pause).as_secs_f64();
    let bytes = scenario.vertex_flows().into_iter().map(|(name, flow)| {
        let vertex = &topology.vertices[name];
        (vertex.state.0 as f64).min(if is_incremental { flow.changes * interval } else { f64::MAX })
    });
    sync_time(scenario) + store_time(scenario, bytes.sum(), working_machines(scenario))
}

/// Adjusts a measured time when its formula changes from `old` to `new`. Time in excess of the
/// formula comes from a limit that the formula ignores, and need not grow with it.
fn rescaled(measured: f64, old: f64, new: f64) -> f64 {
    (measured * new / old).min(measured.max(new))
}

impl SteadyState {
    /// Returns the time to work off a downtime and the replay, after a failure at a moment.
    pub(super) fn catch_up_time(&self, at: f64, downtime: f64) -> f64 {
        let replayed = self.checkpoint + (at - self.settled_at).rem_euclid(self.period);
        MIN_SYNC_TIME + (downtime + replayed) * peak_load(&self.scenario) / self.spare_capacity()
    }

    /// Returns the share of time that is left for a backlog after new records and snapshots.
    pub(super) fn spare_capacity(&self) -> f64 {
        let spare = 1.0 - peak_load(&self.scenario) - sync_time(&self.scenario) / self.period;
        spare.max(1.0 - MAX_LOAD)
    }

    /// Estimates the steady state of other settings.
    fn with_settings(&self, scenario: &Scenario, is_transactional: bool) -> SteadyState {
        let formula = checkpoint_time(scenario);
        let mut checkpoint = rescaled(self.checkpoint, checkpoint_time(&self.scenario), formula);
        let is_aligned = |scenario: &Scenario| scenario.checkpoint.alignment == Alignment::Aligned;
        // Time well above the formula is attributed to alignment, which unaligned checkpoints
        // avoid.
        if is_aligned(&self.scenario) && !is_aligned(scenario) && checkpoint > OVERHEAD * formula {
            checkpoint = formula;
        }
        let period = (scenario.checkpoint.interval.as_secs_f64())
            .max(checkpoint + scenario.checkpoint.min_pause.as_secs_f64());
        let commit_wait = if is_transactional { period + checkpoint } else { 0.0 };
        // The latency without the commit wait is assumed to fall in proportion to the load.
        let relief = (peak_load(scenario) / peak_load(&self.scenario)).min(1.0);
        let transit = match is_transactional == self.is_transactional {
            true => (self.latency - self.commit_wait) * relief,
            false => 0.0,
        };
        SteadyState {
            checkpoint,
            period,
            latency: transit + commit_wait,
            commit_wait,
            is_transactional,
            components: Vec::new(),
            scenario: scenario.clone(),
            latest_at: self.settled_at + period * (1.0 - LEAD_SHARE),
            shared: None,
            ..*self
        }
    }
}

impl TriedSettings {
    /// Returns a sort key that is lowest for the settings that best predict a scenario.
    fn distance(&self, target: &Scenario) -> impl Ord + use<> {
        let simulated = &self.scenario;
        (
            // The cluster decides whether tasks return to their files, and whether a job recovers.
            (recovers_locally(simulated) || self.worst.is_err())
                && simulated.cluster != target.cluster,
            simulated.state.incremental != target.state.incremental,
            simulated.checkpoint.alignment != target.checkpoint.alignment,
            recovers_locally(simulated) != recovers_locally(target),
            (working_machines(simulated) - working_machines(target)).abs() as u64,
            simulated.topology.sinks != target.topology.sinks,
            SchedulingSettings::of(simulated) != SchedulingSettings::of(target),
            simulated.checkpoint.interval.0.abs_diff(target.checkpoint.interval.0),
            self.worst.is_err(),
        )
    }
}

impl FailoverStudy<'_> {
    /// Returns the time from the scheduling of the tasks until they run.
    pub(crate) fn restore_time(&self, scenario: &Scenario) -> f64 {
        let Scenario { state, cluster, topology, .. } = scenario;
        let (mut bytes, mut per_task, workers) = (0.0, 0.0, working_machines(scenario));
        for (name, flow) in scenario.vertex_flows() {
            let size = topology.vertices[name].state.0 as f64;
            (bytes, per_task) = (bytes + size, f64::max(per_task, size / f64::from(flow.tasks)));
        }
        let download = match (recovers_locally(scenario), self.failure.kind) {
            _ if state.backend == StateBackend::Remote => 0.0,
            (true, FailureKind::Process) => 0.0,
            (true, _) => store_time(scenario, bytes / workers, 1.0),
            (false, _) => store_time(scenario, bytes, workers),
        };
        let start = (cluster.deploy_time + cluster.init_time).as_secs_f64().max(MIN_SYNC_TIME);
        let speed = cluster.restore_bandwidth.filter(|_| download > 0.0);
        start + download.max(transfer_time(per_task, speed))
    }

    /// Estimates the result of [`FailoverStudy::probe`] from the nearest `simulated` settings.
    /// Returns `None` if those do not recover.
    pub(crate) fn estimate(
        &self,
        scenario: &Scenario,
        simulated: &[TriedSettings],
    ) -> Result<Option<TriedSettings>, Diagnostic> {
        let Some(nearest) = simulated.iter().min_by_key(|known| known.distance(scenario)) else {
            return Ok(None);
        };
        let topology = match nearest.scenario.topology == scenario.topology {
            true => nearest.topology.clone(),
            false => self.topology(scenario)?,
        };
        let estimate = TriedSettings {
            scenario: scenario.clone(),
            topology,
            shortfall: None,
            steady: Err(NoRecovery::Overloaded),
            worst: Err(NoRecovery::Overloaded),
            outages: None,
            is_estimate: true,
        };
        if peak_load(scenario) > MAX_LOAD {
            return Ok(Some(estimate));
        }
        let (Ok(old), Ok(known)) = (&nearest.steady, nearest.worst) else { return Ok(None) };
        let Some(times) = self.scheduling_times(scenario) else { return Ok(None) };
        let schedules_alike =
            SchedulingSettings::of(scenario) == SchedulingSettings::of(&old.scenario);
        let scheduled = if schedules_alike { known.scheduled } else { times.longest() };
        let steady = old.with_settings(scenario, !estimate.transactional_sinks().is_empty());
        let [before, after] = [&old.scenario, scenario].map(|job| self.restore_time(job));
        let resumed = scheduled + rescaled(known.resumed - known.scheduled, before, after);
        let at = steady.latest_at;
        let catch_up = known.catch_up_factor(old) * steady.catch_up_time(at, resumed);
        // After catching up, outputs wait for the next trigger and for that checkpoint to complete.
        let until_trigger = (-catch_up).rem_euclid(steady.period);
        let commit_wait = (until_trigger + steady.checkpoint).min(steady.commit_wait);
        let recovery = resumed + catch_up + commit_wait;
        let worst = Outage { at, scheduled, resumed, recovery, commit_wait, ..known };
        let worst = Ok(worst.with_longest_commit_wait(&steady));
        Ok(Some(TriedSettings { steady: Ok(steady), worst, ..estimate }))
    }

    /// Like [`FailoverStudy::complete`], but simulates only the median failure if that agrees with
    /// its estimate from the worst one.
    pub(crate) fn interpolate(&self, probed: TriedSettings) -> Result<TriedSettings, Diagnostic> {
        let (Ok(steady), Ok(worst), None) = (&probed.steady, probed.worst, probed.outages) else {
            return Ok(probed);
        };
        let Some(times) = self.scheduling_times(&probed.scenario) else {
            return self.complete(probed);
        };
        let estimates = |known: Outage| {
            let moments = (0..MOMENTS as u64).map(|moment| steady.moment(moment));
            let mut by_catch_up =
                Vec::from_iter(moments.map(|at| known.moved(at, times.at(at), steady)));
            by_catch_up.sort_by(|a, b| a.caught_up().total_cmp(&b.caught_up()));
            by_catch_up
        };
        let expected = estimates(worst)[MOMENTS / 2];
        let agrees = |typical: &Outage| {
            let expected = expected.scheduled_after(typical.scheduled, probed.load());
            let step = detection_period(&probed.scenario).as_secs_f64() / MOMENTS as f64;
            (typical.scheduled - times.at(typical.at)).abs() <= step + TOLERANCE * typical.resumed
                && (typical.caught_up() - expected.caught_up()).abs() <= TOLERANCE * worst.recovery
        };
        let simulated = self.outage(steady, expected.at, &mut steady.shared.clone())?;
        let Some(typical) = simulated.ok().filter(agrees) else {
            return self.complete(probed);
        };
        let mut by_catch_up = estimates(typical);
        by_catch_up[MOMENTS / 2] = typical;
        let worst = Outages::summarize(&[typical], worst, steady).worst;
        let outages =
            Some(Outages { typical, worst, ..Outages::summarize(&by_catch_up, worst, steady) });
        Ok(TriedSettings { worst: Ok(worst), outages, ..probed })
    }
}

impl Outage {
    /// Returns the time to catch up as a multiple of that by the formula.
    fn catch_up_factor(&self, steady: &SteadyState) -> f64 {
        (self.caught_up() - self.resumed) / steady.catch_up_time(self.at, self.resumed)
    }

    /// Estimates the same failure at another moment. Commits keep their time relative to the
    /// restart.
    pub(super) fn moved(self, at: f64, scheduled: f64, steady: &SteadyState) -> Outage {
        let resumed = scheduled + self.resumed - self.scheduled;
        let catch_up = self.catch_up_factor(steady) * steady.catch_up_time(at, resumed);
        // A commit needs a whole checkpoint after the catch-up. There is no wait at all if the
        // barriers of a checkpoint queue behind the backlog.
        let until_trigger = self.recovery - self.resumed - catch_up - steady.checkpoint;
        let commit_wait = match self.commit_wait > 0.0 {
            true => until_trigger.rem_euclid(steady.period) + steady.checkpoint,
            false => 0.0,
        };
        let recovery = resumed + catch_up + commit_wait;
        Outage { at, scheduled, resumed, recovery, commit_wait, ..self }
    }
}
