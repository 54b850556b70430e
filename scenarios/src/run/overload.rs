//! Decides whether a job has more work than its cluster can do.
//!
//! A busy resource proves nothing, because a defect can waste it. The proof is a run without
//! faults. Either its backlog grows while it advances, or its work exceeds the timeouts and a third
//! run with longer ones advances. Such a run has no replays: if those exhaust the store's rate
//! limit, the proof is that the stuck job itself finishes without the limit. Nor has it the backlog
//! of an outage: the proof is that the stuck job works it off with a longer checkpoint timeout.
//!
//! An unfinished job without such a proof breaks `progress`.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use stormglass_api::ids::TaskId;
use stormglass_cluster::observation::{AbortReason, Suspicion};
use stormglass_cluster::probes::Probe;
use stormglass_engine::node::Node;
use stormglass_format::scenario::{Phase, Role};
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::bottleneck::Bottleneck;
use stormglass_verdict::pending::{Obstacle, Pending};

use super::inspect::load::store_bytes;
use super::setup::Setup;
use super::topology_run::TopologyRun;
use super::{Run, baseline};
use crate::metrics::series::SAMPLE_INTERVAL;
use crate::metrics::{first_arrival, milli_per_second};
use crate::outcome::overload::{Overload, OverloadTrial, Shortfall};

/// An input that arrives within less than this time is a burst. The job need not keep up with its
/// rate.
const MAX_BURST: Span = Span::secs(1);
/// Delay at the end of the input from which a growing backlog is more than a warning.
const MAX_DELAY: Span = Span::secs(60);
/// Factor by which the third run extends all timeouts.
const PATIENCE: u64 = 1_000;
/// Number of copies that try a longer checkpoint timeout. One may be lucky, and not need it.
const BACKLOG_TRIALS: u64 = 4;

impl TopologyRun {
    /// Tries to prove the overload that this run suggests, unless that was tried before.
    pub(super) fn try_overload(&mut self) {
        // A trial of a job that advanced does not tell why it has stopped since.
        let is_stuck = self.progress.is_out_of_time(&self.cluster, &self.faults);
        let was_advancing = self.overload == OverloadTrial::Refuted { was_stuck: false }
            || self.overload.proved().is_some_and(Overload::is_tolerable);
        if is_stuck && was_advancing {
            self.overload = OverloadTrial::Untried;
        }
        let checkers = &self.cluster.world.watcher().checkers;
        let is_decided = !checkers.violations().is_empty() || checkers.aborted_at().is_some();
        if is_decided || self.overload != OverloadTrial::Untried {
            return;
        }
        let suspected = self.suspected_overload();
        let is_in_backlog = is_stuck && self.expires_in_backlog();
        if suspected.is_none() && !is_in_backlog && !self.may_hide_growth() {
            return;
        }
        let proof = catch_unwind(AssertUnwindSafe(|| {
            let proved = match suspected {
                None if is_in_backlog => None,
                _ if self.cluster.setup.has_faults() => self.overload_without_faults(suspected),
                Some(stuck @ Overload::Stuck(_)) => self.overload_with_longer_timeouts(stuck),
                _ => suspected,
            };
            proved.or_else(|| {
                (is_in_backlog && (1..=BACKLOG_TRIALS).any(|fork| self.works_off_backlog(fork)))
                    .then_some(Overload::BacklogTooLarge)
            })
        }));
        let refuted = OverloadTrial::Refuted { was_stuck: is_stuck };
        self.overload = proof.ok().flatten().map_or(refuted, OverloadTrial::Proved);
    }

    /// Whether a busy job has finished late, and faults can have made its backlog unsteady.
    fn may_hide_growth(&self) -> bool {
        self.progress.complete_at.is_some()
            && self.cluster.setup.has_faults()
            && self.resources.during_input.bottleneck().is_some()
            && self.cluster.world.watcher().metrics.backlog.has_grown()
    }

    /// Returns `None` for a job that is stuck and idle, even if it was overloaded before.
    pub(super) fn suspected_overload(&self) -> Option<Overload> {
        let TopologyRun { cluster, faults, progress, .. } = self;
        if progress.complete_at.is_some() || progress.is_advancing(cluster.world.now()) {
            return self.shortfall().map(Overload::FallsBehind);
        }
        if !progress.is_out_of_time(cluster, faults) {
            return None;
        }
        let is_declined = cluster.world.watcher().metrics.has_aborted(AbortReason::Declined);
        if is_declined && cluster.world.probe_hits(Probe::MemoryRefused) > 0 {
            return Some(Overload::StateTooLarge);
        }
        let throttled = self.are_replays_throttled().then_some(Bottleneck::StoreRequests);
        self.resources.while_stuck.bottleneck().or(throttled).map(Overload::Stuck)
    }

    /// Whether commits expire, which causes replays, while the store's rate limit is the
    /// bottleneck.
    fn are_replays_throttled(&self) -> bool {
        self.cluster.setup.scenario.recovery.uses_acking()
            && self.cluster.world.watcher().metrics.has_expired_checkpoints()
            && self.resources.since_progress.bottleneck() == Some(Bottleneck::StoreRequests)
    }

    /// Measures the rate of a job that does not keep up with its input.
    fn shortfall(&self) -> Option<Shortfall> {
        let Setup { scenario, topology, log, upgrade, .. } = &*self.cluster.setup;
        let metrics = &self.cluster.world.watcher().metrics;
        let backlog = scenario.input.backlog.unwrap_or_default();
        let input_end = Instant::ZERO + backlog + self.progress.input_duration;
        let duration =
            Some(input_end.since(first_arrival(log))).filter(|time| *time >= MAX_BURST)?;
        let arrive = milli_per_second(log.len() * scenario.effective_scale(), duration);
        let records = if upgrade.is_some() { metrics.records_of_deployment() } else { log.len() };
        let rate = |time| milli_per_second(records * scenario.effective_scale(), time);
        let is_finished = self.progress.complete_at.is_some();
        let has_own_limit = scenario.phases.lull.is_some();

        let tasks = (1..=topology.tasks()).map(TaskId);
        let (busy, task) = tasks.map(|task| (metrics.work.busy_time(task), task)).max()?;
        if is_finished && busy > duration {
            let (most, bottleneck) = (rate(busy), Some(Bottleneck::Task(task)));
            return Some(Shortfall { most, arrive, bottleneck, is_tolerable: has_own_limit });
        }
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
            is_tolerable: is_finished && (has_own_limit || growth.age < MAX_DELAY),
        })
    }

    fn overload_without_faults(&self, suspected: Option<Overload>) -> Option<Overload> {
        let control = finish_without_faults(Setup::clone(&self.cluster.setup));
        // Each run must work off its own backlog.
        let proved = control.overload.proved().filter(|it| *it != Overload::BacklogTooLarge);
        let severe = proved.filter(|overload| !overload.is_tolerable());
        match suspected {
            _ if self.progress.complete_at.is_some() => {
                proved.filter(|overload| matches!(overload, Overload::FallsBehind(_)))
            }
            Some(Overload::FallsBehind(_)) => proved,
            Some(stuck @ Overload::Stuck(_)) if control.cluster.setup.cannot_start() => {
                (self.expires_in_backlog() && self.has_slow_checkpoint_without_faults())
                    .then_some(stuck)
            }
            Some(stuck @ Overload::Stuck(bottleneck)) => severe
                .or_else(|| self.overload_of_recovery(bottleneck, &control))
                .or_else(|| self.overload_of_replays(&control))
                .or_else(|| self.hides_slow_checkpoints(&control).then_some(stuck)),
            _ => severe,
        }
    }

    /// Whether checkpoints are too slow although the `control` run has not shown it. That run may
    /// never get the savepoint of an upgrade. Or a throttled store removes the uploads of writers
    /// that back off, so that most checkpoints fail before they can expire.
    fn hides_slow_checkpoints(&self, control: &Self) -> bool {
        let may_lose_uploads = self.cluster.world.watcher().metrics.has_aborted(AbortReason::Io)
            && self.resources.while_stuck.bottleneck() == Some(Bottleneck::StoreRequests);
        (may_lose_uploads || control.cluster.setup.next_hand_over().is_some())
            && self.expires_in_backlog()
            && self.has_slow_checkpoint_without_faults()
    }

    /// Replaces a control run that proves nothing by one with longer timeouts. This deployment
    /// must finish in it, with a checkpoint that outlasts the old timeout and all earlier ones.
    fn has_slow_checkpoint_without_faults(&self) -> bool {
        let (setup, deployment) = (&self.cluster.setup, self.cluster.setup.deployment());
        let mut run =
            start_without_faults(with_longer_timeouts(&setup.until_deployment(deployment)));
        run.first.overload = OverloadTrial::Off;
        let end = self.cluster.world.now() + self.progress.lull;
        let step = |run: &mut Run| run.now() < end && run.advance(run.now() + SAMPLE_INTERVAL);
        let slowest = |run: &Run| run.observer().metrics.checkpoint_facts().duration.max;
        while run.first.cluster.setup.deployment() < deployment && step(&mut run) {}
        let limit = slowest(&run).max(setup.scenario.checkpoint.timeout);
        while run.first.progress.complete_at.is_none() && step(&mut run) {}
        run.first.progress.complete_at.is_some() && slowest(&run) > limit
    }

    /// Tries whether the timeout that keeps this job stuck also expires without faults, although
    /// the `control` run has finished.
    fn overload_of_recovery(&self, bottleneck: Bottleneck, control: &Self) -> Option<Overload> {
        let (setup, world) = (&self.cluster.setup, &self.cluster.world);
        if bottleneck == Bottleneck::StateTransfer || control.progress.complete_at.is_none() {
            return None;
        }
        match world.watcher().metrics.obstacle(&setup.scenario, &self.load, world.now())? {
            Obstacle::Aborted { reason: AbortReason::Expired, .. } => {
                let has_expired = control.cluster.world.watcher().metrics.has_expired_checkpoints();
                has_expired.then_some(Overload::Stuck(bottleneck))
            }
            // Each deployment leaves out the worker that was too slow for the one before.
            Obstacle::Restarted { reason: Suspicion::DeployTimeout, .. } => {
                let smaller = finish_without_faults(with_one_worker_fewer(setup)?);
                let Overload::Stuck(bottleneck) = smaller.overload.proved()? else { return None };
                Some(Overload::NeedsAllWorkers(bottleneck))
            }
            _ => None,
        }
    }

    fn overload_of_replays(&self, control: &Self) -> Option<Overload> {
        let is_proved = control.progress.complete_at.is_some()
            && self.are_replays_throttled()
            && self.finishes_without_rate_limit();
        is_proved.then_some(Overload::ReplaysThrottled)
    }

    /// Continues a copy of this stuck run with a store that admits all requests. A defect stays in
    /// the state of the copy, so no restart may heal it.
    fn finishes_without_rate_limit(&self) -> bool {
        let (now, mut copy) = (self.cluster.world.now(), self.clone());
        let store = self.cluster.layout.node(Role::Store, 1);
        let store = store.and_then(|node| copy.cluster.world.process_mut(node));
        let Some(Node::Store(store)) = store else { return false };
        store.lift_rate_limit();
        let mut run = resume_for_trial(copy);
        run.advance(now + self.progress.lull);
        run.first.progress.complete_at.is_some()
            && run.first.cluster.restarts().len() == self.cluster.restarts().len()
            && run.observer().checkers.violations().is_empty()
    }

    /// Whether records wait for a checkpoint, and checkpoints expire.
    fn expires_in_backlog(&self) -> bool {
        let observer = self.cluster.world.watcher();
        !self.progress.has_finished(&self.cluster)
            && observer.metrics.has_aborted(AbortReason::Expired)
            && matches!(observer.checkers.pending(), Some(Pending::Records { .. }))
    }

    /// Continues a copy of this stuck run with a longer checkpoint timeout. It must need that time,
    /// and for work: in no checkpoint may idle time exceed busy time by the old timeout. Lost
    /// messages cause many waits, so on a lossy network that limit is for each of them. Moving
    /// state to or from a store is work.
    fn works_off_backlog(&self, fork: u64) -> bool {
        let (timeout, mut copy) = (self.cluster.setup.scenario.checkpoint.timeout, self.clone());
        copy.cluster.world = copy.cluster.world.fork(fork);
        copy.cluster.world.watcher_mut().checkers.set_checkpoint_timeout(extended(timeout));
        for node in self.cluster.layout.iter_nodes(Role::Coordinator) {
            if let Some(Node::Coordinator(coordinator)) = copy.cluster.world.process_mut(node) {
                coordinator.set_checkpoint_timeout(extended(timeout));
            }
        }
        let mut run = resume_for_trial(copy);
        let workers = self.cluster.layout.machines_of(Role::Worker);
        let done = |run: &Run| {
            let metrics = &run.observer().metrics;
            (metrics.work_done() + store_bytes(&run.first.cluster), metrics.checkpoints.completed)
        };
        let is_lossy = self.cluster.setup.scenario.network.loss.0 > 0;
        let mut idle = Span::ZERO;
        while !run.first.progress.has_finished(&run.first.cluster) {
            let (work_before, completed_before) = done(&run);
            if idle > timeout || !run.advance(run.now() + SAMPLE_INTERVAL) {
                return false;
            }
            if let Some(at) = run.first.resources.long_transfer_at {
                let TopologyRun { progress, faults, .. } = &mut run.first;
                progress.on_busy(at, at, faults);
            }
            let (work, completed) = done(&run);
            let is_between = run.observer().phases(run.now()).contains(Phase::BetweenCheckpoints);
            let is_working = work > work_before
                || workers.iter().any(|machine| run.world().is_working(*machine));
            idle = if is_between || completed > completed_before || is_working && is_lossy {
                Span::ZERO
            } else if is_working {
                idle - idle.min(SAMPLE_INTERVAL)
            } else {
                idle + SAMPLE_INTERVAL
            };
        }
        // The pending checkpoint still expires. It may cause a restart if those have not helped.
        let failovers = self.failover_times();
        let has_retried = failovers.last().is_some_and(|at| {
            *at > self.faults.healed_at + timeout && *at > self.progress.advanced_at
        });
        run.first.failover_times().len() <= failovers.len() + usize::from(has_retried)
            && run.observer().metrics.checkpoint_facts().duration.max > timeout
            && run.observer().checkers.violations().is_empty()
    }

    fn failover_times(&self) -> Vec<Instant> {
        let restarts = self.cluster.restarts().into_iter();
        restarts.filter(|it| it.reason.is_failure()).map(|it| it.decided()).collect()
    }

    /// Repeats a stuck run with longer timeouts, for as long as it keeps a resource busy, moves
    /// state or waits for replays. Returns the overload if it finishes, or advances after the time
    /// at which this run has ended.
    fn overload_with_longer_timeouts(&self, stuck: Overload) -> Option<Overload> {
        let (ended, lull) = (self.cluster.world.now(), self.progress.lull);
        let mut patient = start_without_faults(with_longer_timeouts(&self.cluster.setup));
        patient.first.overload = OverloadTrial::Off;
        let mut is_running = patient.advance(ended);
        loop {
            let run = &mut patient.first;
            if run.progress.complete_at.is_some() || run.progress.advanced_at > ended {
                let severe = |shortfall| Shortfall { is_tolerable: false, ..shortfall };
                return Some(run.shortfall().map(severe).map_or(stuck, Overload::FallsBehind));
            }
            let is_busy = std::mem::take(&mut run.resources.while_stuck).bottleneck().is_some()
                || run
                    .resources
                    .long_transfer_at
                    .is_some_and(|at| at + lull > run.cluster.world.now())
                || run.progress.advanced_at + lull > run.cluster.world.now();
            let restarts = run.cluster.restarts();
            let has_failed = restarts.iter().any(|restart| restart.reason.is_failure());
            if !is_running || has_failed || !(is_busy || run.may_await_replays()) {
                return None;
            }
            is_running = patient.advance(patient.now() + lull);
        }
    }

    /// Whether tuples that the last restart has dropped may still have to time out. A spout that
    /// survives a rebalance replays them only then, as in Storm.
    fn may_await_replays(&self) -> bool {
        let (scenario, now) = (&self.cluster.setup.scenario, self.cluster.world.now());
        // A tree expires after two timeouts at the latest. The third is for its replay.
        let wait = scenario.acking.message_timeout * 3;
        let restarted_at = self.cluster.restarts().last().map(|restart| restart.decided());
        scenario.recovery.uses_acking() && restarted_at.is_some_and(|at| now < at + wait)
    }
}

/// Gives the copy of a stuck run another lull to finish its current deployment. It gets no further
/// fault, which could stall a sound job or heal a defect.
fn resume_for_trial(mut copy: TopologyRun) -> Run {
    copy.cluster.world.watcher_mut().cancel_triggers();
    let setup = &mut copy.cluster.setup;
    *setup = Arc::new(setup.until_deployment(setup.deployment()));
    copy.progress.advanced_at = copy.cluster.world.now();
    copy.overload = OverloadTrial::Off;
    Run::resume(copy)
}

/// Starts a run of which only the timing is used.
fn start_without_faults(setup: Setup) -> Run {
    let mut run = Run::start(setup.without_faults());
    baseline::keep_only_timing(&mut run.first);
    run
}

fn finish_without_faults(setup: Setup) -> TopologyRun {
    let mut run = start_without_faults(setup);
    while run.advance(Instant::FAR) {}
    run.first.try_overload();
    run.first
}

fn with_one_worker_fewer(setup: &Setup) -> Option<Setup> {
    let mut setup = setup.clone();
    let scenario = Arc::make_mut(&mut setup.scenario);
    scenario.cluster.workers -= 1;
    // Operations can name the missing worker.
    scenario.operations.clear();
    setup.plan.operations.clear();
    (scenario.cluster.workers > 0).then_some(setup)
}

fn extended(timeout: Span) -> Span {
    timeout + timeout.min(Span::hours(1)) * PATIENCE
}

fn with_longer_timeouts(setup: &Setup) -> Setup {
    let mut setup = setup.clone();
    let scenario = Arc::make_mut(&mut setup.scenario);
    let timeouts = [
        &mut scenario.checkpoint.timeout,
        &mut scenario.acking.message_timeout,
        &mut scenario.cluster.deploy_timeout,
        &mut scenario.cluster.heartbeat_timeout,
    ];
    let of_uploads = scenario.store.objects.as_mut().map(|objects| &mut objects.abandoned_after);
    for timeout in timeouts.into_iter().chain(of_uploads) {
        *timeout = extended(*timeout);
    }
    setup
}
