//! Tracks every restart of a job: its reason, the fault that caused it, and its phases up to the
//! replay.
//!
//! A restart is any granted generation after the first. The coordinator does not report why it
//! grants one, so the reason is inferred from the observations since the previous generation.

use std::ops::Range;

use stormglass_api::ids::{CheckpointId, Generation, Root, TaskId};
use stormglass_cluster::cluster::control::Scheduler;
use stormglass_cluster::observation::{AbortReason, Observation, Suspicion};
use stormglass_format::budget::Name;
use stormglass_format::scenario::RecoveryMechanism;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::{ColdSort, ascending};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::watch::Stamp;

use crate::checkers::checker::RunDescription;
use crate::outcome::{RestartFacts, RestartReason};
use crate::protocol_state::retention::Retention;
use crate::protocol_state::{Backlog, GenerationTracker};

/// Minimum time for which the lag must be low to count as recovered. Also the minimum time after a
/// suspicion from which a heartbeat disputes it.
const SETTLE_TIME: Span = Span::secs(1);

/// A fault that took effect on a process or its machine.
#[derive(Clone, Debug)]
pub(crate) struct InjectedFault {
    /// Number of the fault in the plan, from 1.
    pub(crate) fault: usize,
    pub(crate) at: Instant,
    /// Time at which the fault has healed.
    pub(crate) until: Instant,
    pub(crate) node: NodeId,
    /// Highest source offsets at the time of the fault.
    pub(crate) offsets: Vec<u64>,
    /// Whether the fault repeats by itself, like a crash loop.
    pub(crate) repeats: bool,
}

/// The offsets of the sources, by spout and partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct SourceOffsets<'a> {
    pub(super) highest: &'a [u64],
    /// Offsets of the newest generation.
    pub(super) current: &'a [u64],
    /// Offsets and trigger times of retained checkpoints.
    pub(super) retained: &'a Retention<(Vec<u64>, Instant)>,
}

/// Tracks the restarts of a run and infers their causes.
#[derive(Clone, Debug, Default)]
pub(crate) struct RestartTracker {
    all: Vec<Restart>,
    /// Faults that have not caused a restart.
    unblamed_faults: Vec<InjectedFault>,
    /// Failures that were noticed since the last generation was granted.
    failures: Vec<Failure>,
    /// Time at which a new leader took over since the last grant, and the workers whose heartbeats
    /// it has not received.
    takeover: Option<(Instant, Vec<NodeId>)>,
    /// The previous and the current leader.
    leaders: [Option<NodeId>; 2],
    /// Times of operator requests that have not caused a restart, the latest first.
    requests: Vec<Instant>,
    /// Time and worker count of the last grant.
    last_grant: Option<(Instant, u16)>,
    /// By partition: the offsets that the last restart replays.
    replayed: Vec<Range<u64>>,
    /// Whether the job was stopped, was killed or failed permanently.
    has_ended: bool,
    partitions: usize,
    tasks: usize,
    /// Maximum time from the end of a fault until the resulting failure is detected.
    max_detection_time: Span,
    balances_load: bool,
    /// Whether all copies of a task are active, so that the first one to restore its state is
    /// enough.
    is_active_replication: bool,
}

#[derive(Clone, Debug)]
struct Failure {
    kind: FailureKind,
    detected: Instant,
    /// The process that failed, if that is known, and when it died.
    node: Option<NodeId>,
    died: Option<Instant>,
    /// Highest source offsets at the time of detection.
    offsets: Vec<u64>,
    /// Whether the suspect has sent a heartbeat since, so that the suspicion was probably
    /// withdrawn.
    is_disputed: bool,
}

impl Failure {
    fn new(kind: FailureKind, detected: Instant, node: Option<NodeId>, offsets: &[u64]) -> Self {
        Failure { kind, detected, node, died: None, offsets: offsets.to_vec(), is_disputed: false }
    }
}

#[derive(Clone, Copy, Debug)]
enum FailureKind {
    Suspected(NodeId, Suspicion),
    CheckpointFailed(AbortReason),
    CheckpointUnreadable,
    NewLeader,
}

#[derive(Clone, Debug)]
enum RestartCause {
    Failure(Failure),
    Planned(RestartReason),
}

#[derive(Clone, Debug)]
struct Restart {
    cause: RestartCause,
    fault: Option<usize>,
    /// Injection time of that fault, if the failure began with it.
    injected_at: Option<Instant>,
    previous_grant: Instant,
    generation: Generation,
    checkpoint: Option<CheckpointId>,
    checkpoint_age: Option<Span>,
    granted: Instant,
    /// Number of tasks that continue.
    spared: u16,
    /// Whether the coordinator has started the sources.
    is_running: bool,
    /// By task: whether it has restored its state.
    restored: Vec<bool>,
    /// Time of the last step of the restore.
    restored_at: Instant,
    /// Time of the last execution of a replayed record.
    replayed_at: Instant,
    /// Source offsets at the time of the failure; `None` once the sources have reached them again.
    replay_until: Option<Vec<u64>>,
    /// Time since which the lag has been low.
    low_since: Option<Instant>,
    /// Whether the lag has been low for `SETTLE_TIME`.
    is_settled: bool,
}

impl RestartTracker {
    pub(super) fn new(run: &RunDescription) -> RestartTracker {
        let scenario = &run.scenario;
        let mut requests = run.rebalance_times.clone();
        requests.cold_sort_by(|a, b| b.cmp(a));
        let silence =
            scenario.cluster.heartbeat_timeout.max(scenario.network.to_services().tcp_timeout);
        RestartTracker {
            requests,
            partitions: run.log.partitions.len(),
            tasks: run.dataflow.topology.tasks().into(),
            max_detection_time: silence + scenario.cluster.monitor_interval,
            balances_load: scenario.cluster.scheduler == Scheduler::Load,
            is_active_replication: scenario.recovery == RecoveryMechanism::ActiveReplication,
            ..Default::default()
        }
    }

    /// Records a fault that took effect.
    pub(crate) fn on_fault(&mut self, fault: InjectedFault) {
        self.unblamed_faults.push(fault);
    }

    /// Whether a restart is due or in progress, or the sources are still catching up after one.
    pub(crate) fn is_recovering(&self) -> bool {
        let is_due = self.failures.iter().any(|failure| !failure.is_disputed);
        !self.has_ended && (is_due || self.all.last().is_some_and(|last| !last.is_settled))
    }

    /// Whether the job was stopped, was killed or failed permanently.
    pub(crate) fn job_ended(&self) -> bool {
        self.has_ended
    }

    /// Returns the work that the sources have left after a failure, once the job runs again.
    pub(crate) fn backlog(&self) -> Option<Backlog> {
        let is_behind =
            |last: &&Restart| last.is_running && !last.is_settled && last.failure().is_some();
        let last = self.all.last().filter(is_behind)?;
        Some(if last.replay_until.is_some() { Backlog::Replay } else { Backlog::Lag })
    }

    pub(crate) fn last_failure_time(&self) -> Option<Instant> {
        self.all.last().map(Restart::began)
    }

    /// Returns the time of the first failure whose restart came after `time`.
    pub(super) fn first_failure_time(&self, time: Instant) -> Option<Instant> {
        self.all.iter().find(|restart| restart.granted >= time).map(Restart::began)
    }

    pub(super) fn on_observation(
        &mut self,
        at: Stamp,
        observation: &Observation,
        generations: &GenerationTracker,
        offsets: SourceOffsets<'_>,
    ) {
        let now = at.time;
        let mut add_failure =
            |kind, node| self.failures.push(Failure::new(kind, now, node, offsets.highest));
        match *observation {
            Observation::Suspected { node, reason } => {
                add_failure(FailureKind::Suspected(node, reason), Some(node));
            }
            Observation::JobFailed { reason, .. } => {
                add_failure(FailureKind::CheckpointFailed(reason), None);
            }
            Observation::CheckpointUnreadable { .. } => {
                add_failure(FailureKind::CheckpointUnreadable, None);
            }
            Observation::SessionExpired { .. } => {
                add_failure(FailureKind::NewLeader, self.leaders[0])
            }
            Observation::Leads { .. } => {
                self.leaders = [self.leaders[1], Some(at.node)];
                let tasks = generations.history.last().into_iter().flat_map(|last| &last.tasks);
                let workers = ascending(tasks.map(|(_, node)| *node));
                // After several elections, keep the time of the first leader that could have
                // detected the failure.
                let earlier = self.takeover.take().filter(|(_, missing)| !missing.is_empty());
                self.takeover = Some((earlier.map_or(now, |(since, _)| since), workers));
            }
            // Only a leader that has adopted the running generation takes checkpoints.
            Observation::CheckpointTriggered { .. } => self.takeover = None,
            Observation::Granted { generation, workers, restore } => {
                if let Some((granted, before)) = self.last_grant.replace((now, workers)) {
                    let cause = self.infer_cause(now, granted, before, workers, offsets.highest);
                    self.add_restart(now, cause, granted, generation, restore, offsets);
                    let last = self.all.last_mut().expect("just added");
                    for task in generations.spared.tasks(generation) {
                        last.spared += 1;
                        last.on_restored(now, task);
                    }
                }
                self.failures.clear();
                self.takeover = None;
            }
            Observation::Running { generation } => {
                if let Some(last) =
                    self.all.last_mut().filter(|restart| restart.generation == generation)
                {
                    (last.is_running, last.restored_at) = (true, now);
                }
            }
            Observation::Restored { task, generation, .. } => {
                let is_active =
                    self.is_active_replication || generations.worker(task) == Some(at.node);
                let last = self.all.last_mut().filter(|last| last.generation == generation);
                if is_active && let Some(last) = last {
                    last.on_restored(now, task);
                }
            }
            Observation::Stopped { .. }
            | Observation::Killed { .. }
            | Observation::FailureCounted { delay: None, .. } => self.has_ended = true,
            _ => {}
        }
    }

    /// Records that the leader received a heartbeat from a worker of the newest generation.
    #[inline]
    pub(crate) fn on_heartbeat(&mut self, now: Instant, worker: NodeId) {
        if let Some((_, missing)) = &mut self.takeover {
            missing.retain(|node| *node != worker);
        }
        for failure in self.failures.iter_mut().filter(|failure| failure.node == Some(worker)) {
            failure.is_disputed |= now.since(failure.detected) >= SETTLE_TIME;
        }
    }

    /// Records that the newest generation executed tuples of these records.
    #[inline]
    pub(super) fn on_executed(&mut self, now: Instant, mut roots: impl Iterator<Item = Root>) {
        let Some(last) = self.all.last_mut() else { return };
        let is_repeated = |root: Root| {
            let repeated = self.replayed.get(usize::from(root.partition().0));
            repeated.is_some_and(|offsets| offsets.contains(&root.offset()))
        };
        if roots.any(is_repeated) {
            last.replayed_at = now;
        }
    }

    /// Infers why a generation is granted `now`, given the time `granted` of the previous grant.
    /// Tries in order: an undisputed failure, a leader change, an operator request, more workers,
    /// and load balancing.
    fn infer_cause(
        &mut self,
        now: Instant,
        granted: Instant,
        workers_before: u16,
        workers: u16,
        highest_offsets: &[u64],
    ) -> RestartCause {
        if let Some(failure) = self.failures.iter().find(|failure| !failure.is_disputed) {
            return RestartCause::Failure(failure.clone());
        }
        let takeover = self.takeover.take().map(|(noticed, missing)| {
            let has_fault = |node: &NodeId| {
                self.unblamed_faults.iter().any(|fault| fault.node.machine == node.machine)
            };
            let node = missing.iter().copied().find(has_fault).or(missing.first().copied());
            Failure::new(FailureKind::NewLeader, noticed, node, highest_offsets)
        });
        if let Some(failure) =
            takeover.as_ref().filter(|failure| failure.node.is_some() || self.is_retry())
        {
            return RestartCause::Failure(failure.clone());
        }
        // A restart after a failure may have fulfilled an older request.
        let request = self.requests.iter().position(|at| *at <= now);
        let is_new = request.is_some_and(|latest| self.requests[latest] > granted);
        let spreads = workers > workers_before;
        if request.is_some() && (is_new || !spreads) {
            self.requests.pop();
            return RestartCause::Planned(RestartReason::Operation);
        }
        if spreads {
            return RestartCause::Planned(RestartReason::Spread);
        }
        if self.balances_load {
            return RestartCause::Planned(RestartReason::Load);
        }
        let unexplained = RestartCause::Planned(RestartReason::Unexplained);
        self.failures.last().cloned().or(takeover).map_or(unexplained, RestartCause::Failure)
    }

    /// Returns the fault that caused a failure, and whether the failure began with it. Prefers a
    /// recently active fault, and among those one on the same machine. A fault is blamed only once,
    /// unless it repeats.
    fn blame(&mut self, failure: &Failure) -> Option<(InjectedFault, bool)> {
        let is_on_machine = |fault: &InjectedFault| {
            failure.node.is_some_and(|node| node.machine == fault.node.machine)
        };
        let is_recent =
            |fault: &InjectedFault| failure.detected.since(fault.until) <= self.max_detection_time;
        let find_last = |predicate: &dyn Fn(&InjectedFault) -> bool| {
            self.unblamed_faults
                .iter()
                .rposition(|fault| fault.at <= failure.detected && predicate(fault))
        };
        // Without a leader, a failure can stay undetected for any length of time.
        let was_leaderless = matches!(failure.kind, FailureKind::NewLeader);
        let direct =
            find_last(&|fault| is_on_machine(fault) && (was_leaderless || is_recent(fault)))
                .or_else(|| find_last(&is_recent).filter(|_| !self.is_retry()));
        let index = direct.or_else(|| find_last(&is_on_machine))?;
        let blamed = &self.unblamed_faults[index];
        let blamed =
            if blamed.repeats { blamed.clone() } else { self.unblamed_faults.remove(index) };
        Some((blamed, direct.is_some()))
    }

    /// Whether the last restart has failed before the job ran again.
    fn is_retry(&self) -> bool {
        self.all.last().is_some_and(|last| !last.is_running)
    }

    /// Records a restart, the fault to blame for it, and the offsets that it must replay.
    fn add_restart(
        &mut self,
        now: Instant,
        cause: RestartCause,
        previous_grant: Instant,
        generation: Generation,
        checkpoint: Option<CheckpointId>,
        offsets: SourceOffsets<'_>,
    ) {
        let (mut fault, mut injected_at, mut reached) = (None, None, offsets.highest);
        let blamed = if let RestartCause::Failure(failure) = &cause {
            reached = &failure.offsets;
            fault = self.all.last().and_then(|last| last.fault).filter(|_| self.is_retry());
            self.blame(failure).map(|blamed| (blamed, failure.died))
        } else {
            None
        };
        if let Some(((injected, direct), died)) = &blamed {
            (fault, injected_at) = (Some(injected.fault), direct.then_some(injected.at));
            // A process that died after the injection kept working until then, so the fault's
            // offsets are too old.
            if *direct && !injected.repeats && died.is_none_or(|died| died <= injected.at) {
                reached = &injected.offsets;
            }
        }
        let reached = reached.to_vec();
        // The replay spans from the restored offsets to those reached at the failure, merged over
        // all spouts of a partition.
        self.replayed = vec![0..0; self.partitions];
        for (index, (from, to)) in offsets.current.iter().zip(&reached).enumerate() {
            let range = &mut self.replayed[index % self.partitions];
            if from < to {
                let start = if range.is_empty() { *from } else { range.start.min(*from) };
                *range = start..range.end.max(*to);
            }
        }
        let restored = checkpoint.and_then(|checkpoint| offsets.retained.get(checkpoint));
        self.all.push(Restart {
            cause,
            fault,
            injected_at,
            previous_grant,
            generation,
            checkpoint,
            checkpoint_age: restored.map(|(_, triggered)| now.since(*triggered)),
            granted: now,
            spared: 0,
            is_running: false,
            restored: vec![false; self.tasks],
            restored_at: now,
            replayed_at: now,
            replay_until: Some(reached),
            low_since: None,
            is_settled: false,
        });
    }

    /// Looks up when suspects died. A failure begins no earlier than that, even if its fault was
    /// armed before.
    pub(super) fn resolve_death_times(&mut self, died: impl Fn(NodeId) -> Option<Instant>) {
        let last = self.all.last_mut().and_then(|last| match &mut last.cause {
            RestartCause::Failure(failure) => Some(failure),
            RestartCause::Planned(_) => None,
        });
        for failure in self.failures.iter_mut().chain(last).filter(|failure| failure.died.is_none())
        {
            failure.died = failure.node.and_then(&died).filter(|died| *died <= failure.detected);
        }
    }

    /// Records the source positions, and whether the lag is as low as before the faults.
    pub(super) fn on_sample(&mut self, now: Instant, position: &[u64], is_low: bool) {
        let Some(last) =
            self.all.last_mut().filter(|restart| restart.is_running && !restart.is_settled)
        else {
            return;
        };
        last.replay_until
            .take_if(|offsets| position.iter().zip(&*offsets).all(|(next, to)| next >= to));
        match is_low && last.has_replayed() {
            true => last.is_settled = now.since(*last.low_since.get_or_insert(now)) >= SETTLE_TIME,
            false => last.low_since = None,
        }
    }

    /// Returns all restarts. The phases of each end no later than the start of the next.
    pub(crate) fn facts(&self, now: Instant, name: impl Fn(NodeId) -> String) -> Vec<RestartFacts> {
        let limits = self.all.iter().skip(1).map(Restart::began).chain([now]);
        self.all.iter().zip(limits).map(|(restart, limit)| restart.facts(limit, &name)).collect()
    }
}

impl Restart {
    fn failure(&self) -> Option<&Failure> {
        match &self.cause {
            RestartCause::Failure(failure) => Some(failure),
            RestartCause::Planned(_) => None,
        }
    }

    fn on_restored(&mut self, now: Instant, task: TaskId) {
        if !std::mem::replace(&mut self.restored[task.index()], true) {
            self.restored_at = now;
        }
    }

    fn has_restored(&self) -> bool {
        self.is_running && self.restored.iter().all(|restored| *restored)
    }

    fn has_replayed(&self) -> bool {
        self.replay_until.is_none() && self.has_restored()
    }

    /// Returns when the restart began: at the fault or the death of the process if known, or else
    /// at the detection. A planned restart begins at its grant.
    fn began(&self) -> Instant {
        let Some(failure) = self.failure() else { return self.granted };
        self.injected_at.max(failure.died).unwrap_or(failure.detected).max(self.previous_grant)
    }

    fn facts(&self, limit: Instant, name: &impl Fn(NodeId) -> String) -> RestartFacts {
        let began = self.began();
        let noticed = self.failure().map_or(began, |failure| failure.detected);
        let restored = if self.has_restored() { self.restored_at.min(limit) } else { limit };
        let replayed = if self.has_replayed() { self.replayed_at } else { Instant::FAR };
        let reason = match &self.cause {
            RestartCause::Planned(reason) => reason.clone(),
            RestartCause::Failure(failure) => match failure.kind {
                FailureKind::Suspected(node, why) => {
                    RestartReason::Suspected(Name(name(node)), why)
                }
                FailureKind::CheckpointFailed(why) => RestartReason::CheckpointFailed(why),
                FailureKind::CheckpointUnreadable => RestartReason::CheckpointUnreadable,
                FailureKind::NewLeader => RestartReason::NewLeader,
            },
        };
        RestartFacts {
            generation: self.generation.0,
            reason,
            fault: self.fault,
            spared: std::num::NonZero::new(self.spared),
            checkpoint: self.checkpoint.map(|id| id.0),
            checkpoint_age: self.checkpoint_age,
            began,
            detection: noticed.since(began),
            rescheduling: self.granted.since(noticed),
            restore: restored.since(self.granted),
            replay: replayed.min(limit).since(restored),
            interrupted: replayed.max(self.restored_at) > limit,
        }
    }
}
