//! Every restart of a job: its reason, the fault that caused it, and its phases up to the replay.
//!
//! A restart is a granted generation after the first one. The coordinator does not say why it
//! grants one; the reason follows from what was observed since the generation before.

use std::ops::Range;

use stormglass_engine::coordinator::schedule::Scheduler;
use stormglass_engine::model::ids::{CheckpointId, Generation, Root, TaskId};
use stormglass_engine::observation::{AbortReason, Observation, Suspicion};
use stormglass_format::scenario::RecoveryMechanism;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::watch::Stamp;

use crate::checkers::checker::Conditions;
use crate::checkers::finding::Name;
use crate::outcome::{RestartFacts, RestartReason};
use crate::protocol_state::{Backlog, Generations};

/// Time for which the lag must be low, or a suspect be heard, until that counts.
const STEADY: Span = Span::secs(1);

/// A fault that took effect on a process or its machine.
#[derive(Clone, Debug)]
pub(crate) struct Struck {
    /// Number of the fault in the plan, from 1.
    pub(crate) fault: usize,
    pub(crate) at: Instant,
    /// When it has healed.
    pub(crate) until: Instant,
    pub(crate) node: NodeId,
    /// The offsets that the sources had reached.
    pub(crate) offsets: Vec<u64>,
    /// Whether it may strike again by itself.
    pub(crate) again: bool,
}

/// The offsets of the sources, by spout and partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct Offsets<'a> {
    /// The furthest that were ever reached.
    pub(super) furthest: &'a [u64],
    /// Offsets of the newest generation.
    pub(super) position: &'a [u64],
}

/// The restarts of a run.
#[derive(Clone, Debug)]
pub(crate) struct Restarts {
    all: Vec<Restart>,
    /// Faults that have not caused a restart.
    struck: Vec<Struck>,
    /// Failures that were noticed since the last generation was granted.
    failures: Vec<Failure>,
    /// When a coordinator took over since then, and the workers that it has not heard running.
    takeover: Option<(Instant, Vec<NodeId>)>,
    /// Requests of operators that have not caused a restart, the latest first.
    requests: Vec<Instant>,
    /// When the last generation was granted, and to how many workers.
    granted: Option<(Instant, u16)>,
    /// By partition: the offsets that the last restart repeats.
    repeated: Vec<Range<u64>>,
    /// Whether the job was stopped or killed, or gave up.
    ended: bool,
    partitions: usize,
    tasks: usize,
    /// Maximum time from the end of a fault until a failure by it is noticed.
    patience: Span,
    balances_load: bool,
    /// Whether every copy of a task works, so that the first one with its state is enough.
    all_copies_work: bool,
}

/// A failure that a coordinator noticed.
#[derive(Clone, Debug)]
struct Failure {
    kind: FailureKind,
    noticed: Instant,
    /// The process that failed, if that is known, and when it died.
    node: Option<NodeId>,
    died: Option<Instant>,
    /// The offsets that the sources had reached when it was noticed.
    offsets: Vec<u64>,
    /// Whether the suspect has been heard running since: the suspicion was probably lifted.
    doubted: bool,
}

#[derive(Clone, Copy, Debug)]
enum FailureKind {
    Suspected(NodeId, Suspicion),
    CheckpointFailed(AbortReason),
    CheckpointUnreadable,
    NewLeader,
}

#[derive(Clone, Debug)]
enum Cause {
    Failure(Failure),
    Planned(RestartReason),
}

/// A restart, as far as it has come.
#[derive(Clone, Debug)]
struct Restart {
    cause: Cause,
    /// The fault that caused it, and when that struck if the failure began then.
    fault: Option<usize>,
    struck: Option<Instant>,
    /// When the generation before it was granted.
    earliest: Instant,
    generation: Generation,
    checkpoint: Option<CheckpointId>,
    granted: Instant,
    /// Whether the coordinator has started the sources.
    running: bool,
    /// By task: whether it has its state.
    restored: Vec<bool>,
    /// The last step of the restore, and the last execution of a repeated record.
    restored_at: Instant,
    replayed_at: Instant,
    /// The offsets that the sources had reached at the failure, until they pass them again.
    offsets: Option<Vec<u64>>,
    /// Since when the lag has been low, and whether that has lasted.
    low_since: Option<Instant>,
    settled: bool,
}

impl Restarts {
    pub(super) fn new(run: &Conditions) -> Restarts {
        let scenario = &run.scenario;
        let mut requests = run.requests.clone();
        requests.sort_by(|a, b| b.cmp(a));
        let silence = scenario.cluster.heartbeat_timeout.max(scenario.network.patience);
        Restarts {
            all: Vec::new(),
            struck: Vec::new(),
            failures: Vec::new(),
            takeover: None,
            requests,
            granted: None,
            repeated: Vec::new(),
            ended: false,
            partitions: run.log.partitions.len(),
            tasks: run.dataflow.topology.tasks().into(),
            patience: silence + scenario.cluster.monitor_interval,
            balances_load: scenario.cluster.scheduler == Scheduler::Load,
            all_copies_work: scenario.recovery == RecoveryMechanism::ActiveReplication,
        }
    }

    /// Notes a fault that took effect.
    pub(crate) fn struck(&mut self, struck: Struck) {
        self.struck.push(struck);
    }

    /// Whether a restart is due or under way, or the sources are still behind after it.
    pub(crate) fn is_open(&self) -> bool {
        let is_due = self.failures.iter().any(|failure| !failure.doubted);
        !self.ended && (is_due || self.all.last().is_some_and(|last| !last.settled))
    }

    /// Whether the job was stopped or killed, or gave up.
    pub(crate) fn job_ended(&self) -> bool {
        self.ended
    }

    /// The work that the sources have left after a failure, once the job runs again.
    pub(crate) fn backlog(&self) -> Option<Backlog> {
        let is_behind = |last: &&Restart| last.running && !last.settled && last.failure().is_some();
        let last = self.all.last().filter(is_behind)?;
        Some(if last.offsets.is_some() { Backlog::Replay } else { Backlog::Lag })
    }

    /// When the failure behind the last restart occurred.
    pub(super) fn last_began(&self) -> Option<Instant> {
        self.all.last().map(Restart::began)
    }

    pub(super) fn observed(
        &mut self,
        at: Stamp,
        what: &Observation,
        generations: &Generations,
        offsets: Offsets<'_>,
    ) {
        let now = at.time;
        let mut failed = |kind, node| {
            let (offsets, died, doubted) = (offsets.furthest.to_vec(), None, false);
            self.failures.push(Failure { kind, noticed: now, node, died, offsets, doubted });
        };
        match *what {
            Observation::Suspected { node, reason } => {
                failed(FailureKind::Suspected(node, reason), Some(node));
            }
            Observation::JobFailed { reason, .. } => {
                failed(FailureKind::CheckpointFailed(reason), None);
            }
            Observation::CheckpointUnreadable { .. } => {
                failed(FailureKind::CheckpointUnreadable, None);
            }
            Observation::Leads { .. } => {
                let tasks = generations.all.last().into_iter().flat_map(|last| &last.tasks);
                let mut workers: Vec<NodeId> = tasks.map(|(_, node)| *node).collect();
                workers.sort_unstable();
                workers.dedup();
                // After several elections, the first leader could have noticed the failure.
                let earlier = self.takeover.take().filter(|(_, missing)| !missing.is_empty());
                self.takeover = Some((earlier.map_or(now, |(since, _)| since), workers));
            }
            // Only a leader that has adopted the running generation takes checkpoints.
            Observation::CheckpointTriggered { .. } => self.takeover = None,
            Observation::Granted { generation, workers, restore } => {
                if let Some(before) = self.granted.replace((now, workers)) {
                    let cause = self.cause(now, before, workers, offsets.furthest);
                    self.restart(now, cause, before.0, (generation, restore), offsets);
                }
                self.failures.clear();
                self.takeover = None;
            }
            Observation::Running { generation } => {
                if let Some(last) = self.all.last_mut().filter(|of| of.generation == generation) {
                    (last.running, last.restored_at) = (true, now);
                }
            }
            Observation::Restored { task, generation, .. } => {
                let works = self.all_copies_work || generations.worker(task) == Some(at.node);
                let last = self.all.last_mut().filter(|of| works && of.generation == generation);
                if let Some(last) = last {
                    last.on_restored(now, task);
                }
            }
            Observation::Stopped { .. }
            | Observation::Killed { .. }
            | Observation::FailureCounted { delay: None, .. } => self.ended = true,
            _ => {}
        }
    }

    /// Notes that the leader heard a worker that has the tasks of the newest generation.
    #[inline]
    pub(crate) fn heard(&mut self, now: Instant, worker: NodeId) {
        if let Some((_, missing)) = &mut self.takeover {
            missing.retain(|node| *node != worker);
        }
        for failure in self.failures.iter_mut().filter(|of| of.node == Some(worker)) {
            failure.doubted |= now.since(failure.noticed) >= STEADY;
        }
    }

    /// Notes that the newest generation executed tuples of some records.
    #[inline]
    pub(super) fn executed(&mut self, now: Instant, mut roots: impl Iterator<Item = Root>) {
        let Some(last) = self.all.last_mut() else { return };
        let is_repeated = |root: Root| {
            let repeated = self.repeated.get(usize::from(root.partition().0));
            repeated.is_some_and(|offsets| offsets.contains(&root.offset()))
        };
        if roots.any(is_repeated) {
            last.replayed_at = now;
        }
    }

    /// The cause of a generation that is granted now to `workers` workers.
    fn cause(
        &mut self,
        now: Instant,
        (granted, workers_before): (Instant, u16),
        workers: u16,
        furthest: &[u64],
    ) -> Cause {
        if let Some(failure) = self.failures.iter().find(|failure| !failure.doubted) {
            return Cause::Failure(failure.clone());
        }
        let takeover = self.takeover.take().map(|(noticed, missing)| {
            let hit = |node: &NodeId| self.struck.iter().any(|of| of.node.machine == node.machine);
            let node = missing.iter().copied().find(hit).or(missing.first().copied());
            let (kind, offsets) = (FailureKind::NewLeader, furthest.to_vec());
            Failure { kind, noticed, node, died: None, offsets, doubted: false }
        });
        if let Some(failure) = takeover.as_ref().filter(|of| of.node.is_some() || self.is_retry()) {
            return Cause::Failure(failure.clone());
        }
        // A restart after a failure may have fulfilled an older request.
        let request = self.requests.iter().position(|at| *at <= now);
        let is_new = request.is_some_and(|latest| self.requests[latest] > granted);
        let spreads = workers > workers_before;
        if request.is_some() && (is_new || !spreads) {
            self.requests.pop();
            return Cause::Planned(RestartReason::Operation);
        }
        if spreads {
            return Cause::Planned(RestartReason::Spread);
        }
        let planned = match self.balances_load {
            true => return Cause::Planned(RestartReason::Load),
            false => Cause::Planned(RestartReason::Unexplained),
        };
        self.failures.last().cloned().or(takeover).map_or(planned, Cause::Failure)
    }

    /// The fault that caused a failure, and whether the failure began with it. A fault that was
    /// active recently comes first, and among those one on the same machine. Each is blamed once.
    fn blame(&mut self, failure: &Failure) -> Option<(Struck, bool)> {
        let there = |of: &Struck| failure.node.is_some_and(|node| node.machine == of.node.machine);
        let recent = |of: &Struck| failure.noticed.since(of.until) <= self.patience;
        let last = |fits: &dyn Fn(&Struck) -> bool| {
            self.struck.iter().rposition(|of| of.at <= failure.noticed && fits(of))
        };
        // Without a leader, nobody notices a failure for any length of time.
        let unwatched = matches!(failure.kind, FailureKind::NewLeader);
        let direct = last(&|of| there(of) && (unwatched || recent(of)))
            .or_else(|| last(&recent).filter(|_| !self.is_retry()));
        let at = direct.or_else(|| last(&there))?;
        let struck = &self.struck[at];
        let struck = if struck.again { struck.clone() } else { self.struck.remove(at) };
        Some((struck, direct.is_some()))
    }

    /// Whether the last restart has failed before the job ran again.
    fn is_retry(&self) -> bool {
        self.all.last().is_some_and(|last| !last.running)
    }

    fn restart(
        &mut self,
        now: Instant,
        cause: Cause,
        earliest: Instant,
        (generation, checkpoint): (Generation, Option<CheckpointId>),
        offsets: Offsets<'_>,
    ) {
        let (mut fault, mut struck, mut reached) = (None, None, offsets.furthest);
        let blamed = if let Cause::Failure(failure) = &cause {
            reached = &failure.offsets;
            fault = self.all.last().and_then(|last| last.fault).filter(|_| self.is_retry());
            self.blame(failure).map(|blamed| (blamed, failure.died))
        } else {
            None
        };
        if let Some(((of, direct), died)) = &blamed {
            (fault, struck) = (Some(of.fault), direct.then_some(of.at));
            // A process that died later than the fault struck has worked until then.
            if *direct && !of.again && died.is_none_or(|died| died <= of.at) {
                reached = &of.offsets;
            }
        }
        let reached = reached.to_vec();
        self.repeated = vec![0..0; self.partitions];
        for (place, (from, to)) in offsets.position.iter().zip(&reached).enumerate() {
            let known = &mut self.repeated[place % self.partitions];
            if from < to {
                let start = if known.is_empty() { *from } else { known.start.min(*from) };
                *known = start..known.end.max(*to);
            }
        }
        self.all.push(Restart {
            cause,
            fault,
            struck,
            earliest,
            generation,
            checkpoint,
            granted: now,
            running: false,
            restored: vec![false; self.tasks],
            restored_at: now,
            replayed_at: now,
            offsets: Some(reached),
            low_since: None,
            settled: false,
        });
    }

    /// Looks up when suspects died. A failure began no earlier, though its fault was armed before.
    pub(super) fn look(&mut self, died: impl Fn(NodeId) -> Option<Instant>) {
        let last = self.all.last_mut().and_then(|last| match &mut last.cause {
            Cause::Failure(failure) => Some(failure),
            Cause::Planned(_) => None,
        });
        for failure in self.failures.iter_mut().chain(last).filter(|of| of.died.is_none()) {
            failure.died = failure.node.and_then(&died).filter(|died| *died <= failure.noticed);
        }
    }

    /// Notes the positions of the sources, and whether their lag is as low as before the faults.
    pub(super) fn sampled(&mut self, now: Instant, position: &[u64], is_low: bool) {
        let Some(last) = self.all.last_mut().filter(|of| of.running && !of.settled) else { return };
        last.offsets.take_if(|offsets| position.iter().zip(&*offsets).all(|(next, to)| next >= to));
        match is_low && last.has_replayed() {
            true => last.settled = now.since(*last.low_since.get_or_insert(now)) >= STEADY,
            false => last.low_since = None,
        }
    }

    /// All restarts. The phases of one end no later than the next one begins.
    pub(crate) fn facts(&self, now: Instant, name: impl Fn(NodeId) -> String) -> Vec<RestartFacts> {
        let limits = self.all.iter().skip(1).map(Restart::began).chain([now]);
        self.all.iter().zip(limits).map(|(restart, limit)| restart.facts(limit, &name)).collect()
    }
}

impl Restart {
    fn failure(&self) -> Option<&Failure> {
        match &self.cause {
            Cause::Failure(failure) => Some(failure),
            Cause::Planned(_) => None,
        }
    }

    fn on_restored(&mut self, now: Instant, task: TaskId) {
        if !std::mem::replace(&mut self.restored[usize::from(task.0) - 1], true) {
            self.restored_at = now;
        }
    }

    fn has_restored(&self) -> bool {
        self.running && self.restored.iter().all(|restored| *restored)
    }

    fn has_replayed(&self) -> bool {
        self.offsets.is_none() && self.has_restored()
    }

    fn began(&self) -> Instant {
        let Some(failure) = self.failure() else { return self.granted };
        self.struck.max(failure.died).unwrap_or(failure.noticed).max(self.earliest)
    }

    fn facts(&self, limit: Instant, name: &impl Fn(NodeId) -> String) -> RestartFacts {
        let began = self.began();
        let noticed = self.failure().map_or(began, |failure| failure.noticed);
        let restored = if self.has_restored() { self.restored_at.min(limit) } else { limit };
        let replayed = if self.has_replayed() { self.replayed_at } else { Instant::FAR };
        let reason = match &self.cause {
            Cause::Planned(reason) => reason.clone(),
            Cause::Failure(failure) => match failure.kind {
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
            checkpoint: self.checkpoint.map(|id| id.0),
            began,
            detection: noticed.since(began),
            decision: self.granted.since(noticed),
            restore: restored.since(self.granted),
            replay: replayed.min(limit).since(restored),
            interrupted: replayed.max(self.restored_at) > limit,
        }
    }
}
