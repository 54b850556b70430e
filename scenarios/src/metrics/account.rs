//! The time account: attributes each task's time to work, snapshots, waiting, downtime or idleness.
//!
//! Tasks report their work and their snapshots exactly. The time in between is attributed to the
//! state at the last sample: waiting, down or idle.
//!
//! Work that a restart loses still counts as new work, and an equal amount of later work counts as
//! repeated. If a task is replicated, only the replica on the assigned worker counts.

use std::sync::Arc;

use stormglass_api::ids::{CheckpointId, Root, TaskId};
use stormglass_api::topology::Topology;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::acking::AckingEvent;
use stormglass_cluster::observation::detail::Spent;
use stormglass_format::scenario::RecoveryMechanism;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Between;
use stormglass_sim::watch::Stamp;

use super::progress::RETAINED_CHECKPOINTS;
use crate::checkers::checker::RunDescription;
use crate::checkers::delivery_guarantee::record_sets::RecordSet;
use crate::outcome::account::{TaskTime, TimeAccount, TimeUse};
use crate::protocol_state::{CheckpointTracker, GenerationTracker};

/// The time account of one task.
#[derive(Clone, Copy, Debug, Default)]
struct TaskAccount {
    booked: TaskTime,
    booked_until: Instant,
    state: TimeUse,
    /// Reported time that has not passed yet.
    work_ahead: Span,
    snapshot_ahead: Span,
    /// Work that the state of the task includes.
    kept_work: Span,
    /// Lost work that has not been repeated yet.
    lost_work: Span,
    /// With changelogs: number of tuples that the state includes.
    tuples: u64,
}

impl TaskAccount {
    /// Books the time up to `now`: first the reported work, repeated before new, then snapshots,
    /// and the rest to the sampled state.
    fn advance(&mut self, now: Instant, period: Between<Instant>) {
        let work = self.work_ahead.min(now.since(self.booked_until));
        let repeated = work.min(self.lost_work);
        self.book(TimeUse::RepeatedWork, repeated, period);
        self.book(TimeUse::NewWork, work - repeated, period);
        let snapshot = self.snapshot_ahead.min(now.since(self.booked_until));
        self.book(TimeUse::Snapshots, snapshot, period);
        self.book(self.state, now.since(self.booked_until), period);
        self.kept_work += work;
        self.work_ahead = self.work_ahead - work;
        self.lost_work = self.lost_work - repeated;
        self.snapshot_ahead = self.snapshot_ahead - snapshot;
    }

    /// Moves `booked_until` forward by `time`, and counts the part within the measured `period` as
    /// `usage`.
    #[inline(always)]
    fn book(&mut self, usage: TimeUse, time: Span, period: Between<Instant>) {
        if !time.is_zero() {
            let from = self.booked_until.max(period.min);
            self.booked_until += time;
            self.booked.0[usage as usize] += self.booked_until.min(period.max).since(from);
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Accountant {
    topology: Arc<Topology>,
    pub(super) mechanism: RecoveryMechanism,
    period: Between<Instant>,
    /// The total of the previous deployments.
    earlier: Option<TimeAccount>,
    tasks: Vec<TaskAccount>,
    /// The work of each task that a checkpoint includes.
    saved_work: SortedMap<CheckpointId, Vec<Span>>,
    /// Without checkpoints: the records that each spout has read, and those that were read again.
    read: Vec<RecordSet>,
    replayed: RecordSet,
}

impl Accountant {
    pub(super) fn new(run: &RunDescription, fault_phase: Between<Instant>) -> Self {
        let topology = Arc::clone(&run.dataflow.topology);
        let has_failure_rate = run.scenario.faults.iter().any(|fault| fault.poisson.is_some());
        let whole_run = Between { min: Instant::ZERO, max: Instant::FAR };
        let no_records = RecordSet::empty(run.log.partitions.len());
        Accountant {
            mechanism: run.scenario.recovery,
            period: if has_failure_rate { fault_phase } else { whole_run },
            earlier: None,
            tasks: vec![TaskAccount::default(); topology.tasks().into()],
            saved_work: SortedMap::new(),
            read: vec![no_records.clone(); topology.components().len()],
            replayed: no_records,
            topology,
        }
    }

    /// Continues the previous deployment's account. Tasks count as down since that deployment
    /// ended.
    pub(super) fn succeed(&mut self, old: &Accountant, now: Instant) {
        let earlier = old.facts(now);
        self.period.min = self.period.min.max(earlier.until);
        self.tasks.iter_mut().for_each(|task| task.state = TimeUse::Down);
        self.earlier = Some(earlier).filter(|earlier| !earlier.length().is_zero());
    }

    fn advanced(&mut self, now: Instant, task: TaskId) -> &mut TaskAccount {
        let account = &mut self.tasks[task.index()];
        account.advance(now, self.period);
        account
    }

    pub(super) fn on_spent(&mut self, now: Instant, task: TaskId, on: Spent, time: Span) {
        let account = self.advanced(now, task);
        match on {
            Spent::Work { tuples } => {
                account.work_ahead += time;
                account.tuples += tuples;
            }
            Spent::Snapshot => account.snapshot_ahead += time,
        }
    }

    /// Finds repeated work by its record, in a job without checkpoints.
    pub(super) fn on_executed(&mut self, task: TaskId, record: Root) {
        let component = self.topology.component_of(task);
        if component.is_spout() {
            let read = &mut self.read[usize::from(component.id.0)];
            if !read.contains(record) {
                return read.insert(record);
            }
            self.replayed.insert(record);
        }
        if component.is_spout() || self.mechanism.uses_acking() && self.replayed.contains(record) {
            self.tasks[task.index()].lost_work += component.busy_time();
        }
    }

    pub(super) fn on_observation(
        &mut self,
        at: Stamp,
        observation: &Observation,
        generations: &GenerationTracker,
    ) {
        match *observation {
            Observation::Cut { task, generation, checkpoint }
                if generations.is_current(task, generation) =>
            {
                let account = &self.tasks[task.index()];
                let no_work = || vec![Span::ZERO; self.tasks.len()];
                let saved = self.saved_work.entry(checkpoint).or_insert_with(no_work);
                saved[task.index()] = account.kept_work + account.work_ahead;
            }
            Observation::CheckpointCompleted { checkpoint, .. } => {
                self.saved_work.retain(|id, _| id.0 + RETAINED_CHECKPOINTS >= checkpoint.0);
            }
            Observation::Granted { generation, restore, .. } => {
                for task in (1..=self.topology.tasks()).map(TaskId) {
                    if generations.spared.generation_of(task, generation) == generation {
                        self.on_restart(at.time, task, restore);
                    }
                }
            }
            Observation::Acking(AckingEvent::Began { task, tuples, .. })
                if generations.worker(task) == Some(at.node) =>
            {
                let account = &mut self.tasks[task.index()];
                let lost = std::mem::replace(&mut account.tuples, tuples).saturating_sub(tuples);
                account.lost_work += self.topology.component_of(task).busy_time() * lost;
            }
            Observation::Stopped { .. } | Observation::Killed { .. } => {
                self.period.max = self.period.max.min(at.time);
            }
            _ => {}
        }
    }

    /// Ends a task's work, and marks the work since the restored checkpoint as lost.
    fn on_restart(&mut self, now: Instant, task: TaskId, restore: Option<CheckpointId>) {
        self.end_work(now, task);
        if self.mechanism.takes_checkpoints() {
            let account = &mut self.tasks[task.index()];
            let saved = restore.and_then(|checkpoint| self.saved_work.get(&checkpoint));
            let saved = saved.map_or(Span::ZERO, |work| work[task.index()]).min(account.kept_work);
            account.lost_work += account.kept_work - saved;
            account.kept_work = saved;
        }
    }

    /// Ends a task's current activity. Returns whether it ended before its reported time had
    /// passed.
    pub(crate) fn end_work(&mut self, now: Instant, task: TaskId) -> bool {
        let TaskAccount { work_ahead, snapshot_ahead, .. } = self.advanced(now, task);
        !(std::mem::take(work_ahead) + std::mem::take(snapshot_ahead)).is_zero()
    }

    /// Sets the state of a task. A sample during its work cannot tell waiting from idle time.
    pub(crate) fn on_sample(&mut self, now: Instant, task: TaskId, state: TimeUse) {
        let account = self.advanced(now, task);
        if state == TimeUse::Down || (account.work_ahead + account.snapshot_ahead).is_zero() {
            account.state = state;
        } else if account.state == TimeUse::Down {
            account.state = TimeUse::Idle;
        }
    }

    /// Accounts for skipped quiet time, including the snapshots of its `empty` checkpoints.
    pub(crate) fn on_skip(
        &mut self,
        now: Instant,
        length: Span,
        empty: u64,
        checkpoints: &CheckpointTracker,
    ) {
        for task in (1..=self.topology.tasks()).map(TaskId) {
            self.on_sample(now, task, TimeUse::Idle);
            if checkpoints.participates(task) {
                let time = self.topology.component_of(task).snapshot_cpu * empty;
                self.tasks[task.index()].snapshot_ahead += time.min(length);
            }
        }
    }

    /// Returns the account up to `now`, added to that of earlier deployments.
    pub(crate) fn facts(&self, now: Instant) -> TimeAccount {
        let until = self.period.max.min(now);
        let empty = TimeAccount { from: self.period.min.min(until), until, components: Vec::new() };
        let TimeAccount { from, mut components, .. } = self.earlier.clone().unwrap_or(empty);
        for component in self.topology.components() {
            let known =
                components.iter().position(|time| time.component == component.name.as_str());
            let mut time = known.map(|index| components.remove(index)).unwrap_or_default();
            time.component = component.name.to_string();
            let tasks = time.by_task.len().max(component.parallelism.into());
            time.by_task.resize(tasks, TaskTime::default());
            for (task, sum) in component.tasks().zip(&mut time.by_task) {
                let mut account = self.tasks[task.index()];
                account.advance(now, self.period);
                sum.include(&account.booked);
                time.all.include(&account.booked);
            }
            components.push(time);
        }
        TimeAccount { from, until, components }
    }
}
