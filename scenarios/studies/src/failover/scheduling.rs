//! Measures the time from the loss of a worker until its tasks have workers again.
//!
//! Heartbeats, the restart strategy and free slots decide this time. So it is simulated once for
//! all settings that agree in these, on a job without state and almost without records.

use stormglass_cluster::cluster::control::RestartStrategy;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{ClusterSettings, Override, Scenario};
use stormglass_sim::time::Span;

use super::{FailoverStudy, MOMENTS, detection_period, successful_restart, why_not_recovered};

/// Difference up to which two failures count as scheduled after the same time.
const RESOLUTION: f64 = 0.02;

/// The settings on which the time depends.
#[derive(Clone, PartialEq)]
pub(super) struct SchedulingSettings {
    cluster: ClusterSettings,
    restarts: Option<RestartStrategy>,
    has_free_worker: bool,
    has_one_machine: bool,
}

impl SchedulingSettings {
    pub(super) fn of(scenario: &Scenario) -> SchedulingSettings {
        let mut cluster = scenario.cluster.clone();
        let slots = (std::mem::take(&mut cluster.workers) - 1).saturating_mul(cluster.slots);
        cluster.restore_bandwidth = None;
        let has_free_worker = scenario.vertex_flows().values().all(|flow| flow.tasks <= slots);
        SchedulingSettings {
            cluster,
            restarts: scenario.restart_strategy,
            has_free_worker,
            has_one_machine: slots == 0,
        }
    }
}

/// The times for failures that are spread evenly over a heartbeat interval.
#[derive(Clone, Copy)]
pub(super) struct SchedulingTimes {
    heartbeat: f64,
    times: [f64; MOMENTS],
}

impl SchedulingTimes {
    /// Returns the time for a failure at a moment of a run.
    pub(super) fn at(&self, moment: f64) -> f64 {
        self.times[(moment / self.heartbeat * MOMENTS as f64) as usize % MOMENTS]
    }

    pub(super) fn longest(&self) -> f64 {
        self.times.into_iter().fold(0.0, f64::max)
    }
}

/// Returns the job with almost no records.
pub(crate) fn idle(scenario: &Scenario) -> Result<Scenario, Diagnostic> {
    // The sources of a scaled job poll less often.
    let mut settings = vec![Override::new("scale", 2), Override::new("input.rate", "1/s")];
    for name in scenario.topics.keys() {
        settings.push(Override::at(&["topics", name.as_str(), "rate"], "1/s"));
    }
    scenario.set_all(&settings)
}

impl FailoverStudy<'_> {
    /// Returns `None` if the idle job does not recover from each failure.
    pub(super) fn scheduling_times(&self, scenario: &Scenario) -> Option<SchedulingTimes> {
        let settings = SchedulingSettings::of(scenario);
        let mut known = self.scheduling.lock().expect("a panic ends the study");
        if let Some((_, times)) = known.iter().find(|(other, _)| *other == settings) {
            return *times;
        }
        let times = self.measure_scheduling(scenario);
        known.push((settings, times));
        times
    }

    /// Simulates a failure at each of `MOMENTS` points of a heartbeat interval, on the job without
    /// state and records.
    fn measure_scheduling(&self, scenario: &Scenario) -> Option<SchedulingTimes> {
        let interval = scenario.checkpoint.interval.min(Span::secs(10));
        let mut settings = vec![Override::new("checkpoint.interval", interval)];
        for name in scenario.topology.vertices.keys().map(String::as_str) {
            settings.push(Override::at(&["topology", "vertices", name, "state"], "0B"));
            settings.push(Override::at(&["topology", "snapshot-cpu", name], Span::ZERO));
        }
        let (job, cluster) = (idle(scenario).ok()?.set_all(&settings).ok()?, &scenario.cluster);
        let heartbeat = detection_period(scenario).as_secs_f64();
        let running = cluster.deploy_time + cluster.load_time + cluster.init_time + Span::secs(5);
        // Fail after a whole number of heartbeat intervals, once the job is running.
        let beats = libm::ceil(running.as_secs_f64() / heartbeat);
        let measure = |moment: usize| {
            let at = heartbeat * (beats + (moment as f64 + 0.5) / MOMENTS as f64);
            let outcome = self.setup(&self.scenario_of(&job, at, at + 10.0).ok()?).ok()?.run();
            let restart = successful_restart(&outcome.restarts)?;
            why_not_recovered(&outcome).is_none().then(|| restart.decided().as_secs_f64() - at)
        };
        let mut times = [measure(0)?; MOMENTS];
        times[MOMENTS - 1] = measure(MOMENTS - 1)?;
        // The wait for a new worker can hide the phase of the heartbeats. If it does, the first and
        // the last time agree, and the moments between them need no runs.
        let detected = cluster.heartbeat_timeout.as_secs_f64() + heartbeat;
        if times[0] < detected || (times[0] - times[MOMENTS - 1]).abs() > RESOLUTION {
            for (moment, time) in times.iter_mut().enumerate().take(MOMENTS - 1).skip(1) {
                *time = measure(moment)?;
            }
        }
        Some(SchedulingTimes { heartbeat, times })
    }
}
