//! Measures the throughput of a job that is slower than its input.
//!
//! Such a shortfall does not prove an overload. It starts the progress test in `overload`, and
//! supplies the rates for the report.

use stormglass_api::ids::TaskId;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::bottleneck::Bottleneck;

use crate::metrics::{first_arrival, milli_per_second};
use crate::outcome::Shortfall;
use crate::run::setup::Setup;
use crate::run::topology_run::TopologyRun;

/// An input that arrives within less than this time is a burst. The job need not keep up with its
/// rate.
const MAX_BURST: Span = Span::secs(1);
/// Delay at the end of the input from which a growing backlog is tested.
const MAX_DELAY: Span = Span::secs(60);

impl TopologyRun {
    /// Sets `shortfall` once the job seems to fall behind. Faults cause backlogs too, so the rate
    /// is that of the run without them.
    pub(in crate::run) fn measure_shortfall(&mut self) {
        let observer = self.cluster.world.watcher();
        let has_failed =
            !observer.checkers.violations().is_empty() || observer.checkers.aborted_at().is_some();
        if self.is_rate_measured || has_failed {
            return;
        }
        let apparent = self.apparent_shortfall();
        // Faults can make the growth of a backlog unsteady.
        let may_hide_growth = self.progress.complete_at.is_some()
            && self.resources.during_input.bottleneck().is_some()
            && observer.metrics.backlog.has_grown();
        self.is_rate_measured = apparent.is_some() || may_hide_growth;
        self.shortfall = apparent;
        if self.is_rate_measured && self.cluster.setup.has_faults() {
            let control = Self::repeat(Setup::clone(&self.cluster.setup).without_faults());
            self.shortfall = control.and_then(|control| control.shortfall);
        }
    }

    pub(super) fn is_far_behind(&self) -> bool {
        let growth = self.cluster.world.watcher().metrics.backlog.growth();
        growth.is_some_and(|growth| growth.age >= MAX_DELAY)
    }

    /// Returns a shortfall that is severe enough to start the progress test.
    pub(in crate::run) fn severe_shortfall(&self) -> Option<Shortfall> {
        self.shortfall.filter(|shortfall| !shortfall.is_tolerable)
    }

    /// Returns the rates of this run if it has finished or advances, but does not keep up.
    pub(in crate::run) fn apparent_shortfall(&self) -> Option<Shortfall> {
        let is_finished = self.progress.complete_at.is_some();
        if !is_finished && !self.progress.is_advancing(self.cluster.world.now()) {
            return None;
        }
        let Setup { scenario, topology, log, upgrade, .. } = &*self.cluster.setup;
        let metrics = &self.cluster.world.watcher().metrics;
        let backlog = scenario.input.backlog.unwrap_or_default();
        let input_end = Instant::ZERO + backlog + self.progress.input_duration;
        let duration =
            Some(input_end.since(first_arrival(log))).filter(|time| *time >= MAX_BURST)?;
        let arrive = milli_per_second(log.len() * scenario.effective_scale(), duration);
        let records = if upgrade.is_some() { metrics.records_of_deployment() } else { log.len() };
        let rate = |time| milli_per_second(records * scenario.effective_scale(), time);
        // A scenario that sets the length of its recovery phase accepts any job that finishes
        // within it.
        let has_own_limit = scenario.phases.recovery.is_some();

        let tasks = (1..=topology.tasks()).map(TaskId);
        let (busy, task) = tasks.map(|task| (metrics.work.busy_time(task), task)).max()?;
        // A task that was busy for longer than the input lasted limits the rate.
        if is_finished && busy > duration {
            let (most, bottleneck) = (rate(busy), Some(Bottleneck::Task(task)));
            return Some(Shortfall { most, arrive, bottleneck, is_tolerable: has_own_limit });
        }
        // Otherwise, derive the rate from the growth of the backlog.
        let growth = metrics.backlog.growth()?;
        let by_growth = (u128::from(arrive) * u128::from(growth.passed_ppm) / 1_000_000) as u64;
        // Large batches can make the growth look steeper than it is.
        let deployed = self.cluster.setup.old_run().map_or(Instant::ZERO, |old| old.start.at);
        let start = deployed.max(first_arrival(log));
        let overall = self.progress.complete_at.map_or(0, |end| rate(end.since(start)));
        Some(Shortfall {
            most: by_growth.max(overall),
            arrive,
            bottleneck: self.resources.during_input.bottleneck(),
            is_tolerable: is_finished && (has_own_limit || !self.is_far_behind()),
        })
    }
}
