//! Metrics of a run, computed from observations and injected faults.
//!
//! `Metrics` tracks source offsets, lag, latency and checkpoints itself, and passes observations on
//! to the trackers in the submodules. A `Root` identifies an input record by partition and offset.
//! An `Identity` is a self-check that the simulator's own measurements must satisfy.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::ids::{CheckpointId, Child, Partition, Root, Sender, TaskId};
use stormglass_api::log::InputLog;
use stormglass_api::topology::{Component, Topology};
use stormglass_cluster::model::checkpoint::CheckpointKind;
use stormglass_cluster::observation::acking::AckingEvent;
use stormglass_cluster::observation::detail::TimeSpent;
use stormglass_cluster::observation::wire::WireEvent;
use stormglass_cluster::observation::{AbortReason, Observation, Suspicion};
use stormglass_cluster::quiet::QuietSkip;
use stormglass_format::scenario::{RecoveryMechanism, Scenario};
use stormglass_inputs::records;
use stormglass_sim::fault::Fault;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::{SortedMap, SortedSet};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Between;
use stormglass_sim::watch::Stamp;
use stormglass_verdict::pending::{Obstacle, StalledActivity};

use crate::checkers::checker::RunDescription;
use crate::outcome::account::Identity;
use crate::outcome::{CheckpointFacts, ComponentFacts, FlowFacts, IntervalFact};
use crate::protocol_state::ProtocolTracker;
use crate::protocol_state::generations::GenerationTracker;
use crate::protocol_state::retention::Retention;

mod account;
mod backlog;
mod detection;
pub(crate) mod event_times;
mod first_outputs;
mod histogram;
mod initial_backlog;
mod leaders;
mod load;
mod moved_state;
mod progress;
pub(crate) mod recorder;
mod recovery;
mod restarts;
pub(crate) mod series;
#[cfg(test)]
mod tests;
mod timeliness;
pub(crate) mod utilization;

use account::Accountant;
use backlog::BacklogTracker;
use detection::DetectionMetrics;
use first_outputs::FirstOutputs;
pub(crate) use histogram::Histogram;
use leaders::LeaderMetrics;
pub(crate) use load::LoadSampler;
use moved_state::MovedState;
use progress::ProgressTracker;
use recorder::HistoryRecorder;
pub(crate) use recovery::{ActiveFault, FaultHistory};
pub(crate) use restarts::InjectedFault;
use restarts::{RestartTracker, SourceOffsets};
pub(crate) use timeliness::{Baseline, RecoveryMeasurement, Timeliness};

/// Time without progress after which an activity counts as stalled.
const STALL_THRESHOLD: Span = Span::secs(10);

#[derive(Clone, Debug)]
pub(crate) struct Metrics {
    topology: Arc<Topology>,
    log: InputLog,
    /// Number of real records that a simulated one stands for.
    pub(crate) scale: u64,
    pub(crate) restarts: RestartTracker,
    /// Compares the run with one without faults, if the recovery time is measured.
    pub(crate) timeliness: Option<Box<Timeliness>>,
    pub(crate) leaders: LeaderMetrics,
    pub(crate) detection: DetectionMetrics,
    /// By task: index of its component's first partition in the offset lists, which have one entry
    /// per spout and partition.
    first_index: Vec<usize>,
    /// Highest read position ever reached, by spout and partition.
    pub(crate) max_offsets: Vec<u64>,
    /// Number of records of each partition that had arrived at the last sample.
    pub(crate) arrived: Vec<u64>,
    /// Arrival time of the first record that is not counted in `arrived`.
    next_arrival: Instant,
    /// Cached lag of the last sample; `None` if it has changed since.
    lag: Option<u64>,
    /// Start offsets, by spout and partition. A partition that a spout does not read starts at its
    /// end.
    start_offsets: Vec<u64>,
    /// Total number of records that the spouts must read.
    to_read: u64,
    /// Sum of the offsets at the start of the run, including those of a savepoint.
    initial_offset_sum: u64,
    /// Sum of the offsets at which this deployment has started.
    deployed_offset_sum: u64,
    /// Highest read positions of the earlier deployments, by spout and partition.
    earlier_offsets: Vec<u64>,
    /// Time at which this deployment read its first record.
    pub(crate) reading_at: Option<Instant>,
    pub(crate) after_upgrade: Option<initial_backlog::InitialCatchUp>,
    /// Next offset to read in the newest generation, by spout and partition.
    positions: Vec<u64>,
    /// Offsets committed at the broker, if the job commits them there.
    committed: Vec<u64>,
    pending_offsets: SortedMap<CheckpointId, Vec<u64>>,
    /// Source offsets and trigger times of retained checkpoints.
    retained: Retention<(Vec<u64>, Instant)>,
    records_read: u64,
    /// Number of tuples executed by bolts and sinks.
    hops: u64,
    pub(crate) backlog: BacklogTracker,
    pub(crate) catch_up: Option<initial_backlog::InitialCatchUp>,
    /// Last time at which a record was read for the first time.
    last_new_read: Instant,
    pub(crate) work: ProgressTracker,
    pub(crate) account: Accountant,
    pub(crate) moved_state: MovedState,
    first_outputs: FirstOutputs,
    pub(crate) violated_identities: SortedMap<Identity, u64>,
    latency: Histogram,
    checkpoint_time: Histogram,
    last_checkpoint_time: Span,
    /// The age of the savepoint or checkpoint of an upgrade when this job was submitted.
    pub(crate) inherited_age: Option<Span>,
    empty_checkpoint_time: Span,
    pub(crate) checkpoints: CheckpointFacts,
    /// The checkpoints in progress.
    open: SortedSet<CheckpointId>,
    last_trigger: Instant,
    /// Number of checkpoint aborts since the last completed checkpoint, by reason.
    aborted: SortedMap<AbortReason, u64>,
    /// Reasons for which workers of the newest generation are suspected.
    suspicions: SortedSet<Suspicion>,
    /// Number of restarts since the last completed checkpoint, by reason.
    restarted: SortedMap<Suspicion, u64>,
    published: Vec<u64>,
    /// Number of messages that workers refused, by defect.
    pub(crate) refused: SortedMap<&'static str, u64>,
    faults_start: Instant,
    /// Number of samples of each lag value before the fault phase.
    lag_samples: SortedMap<u64, u64>,
    /// 99th percentile of the lag before the fault phase; `None` until that phase starts.
    normal_lag: Option<u64>,
    max_lag: u64,
    /// Records the time series and process lifetimes, if requested.
    pub(crate) recorder: Option<Box<HistoryRecorder>>,
}

impl Metrics {
    pub(crate) fn new(run: &RunDescription, fault_phase: Between<Instant>) -> Self {
        let (topology, log) = (Arc::clone(&run.dataflow.topology), run.log.clone());
        let (mut first_index, mut start_offsets) = (vec![0], Vec::new());
        for component in topology.components() {
            first_index.extend(component.tasks().map(|_| start_offsets.len()));
            if component.is_spout() {
                // Partitions that the spout does not read count as fully read.
                start_offsets.extend((0..).zip(log.partitions.iter()).map(|(partition, log)| {
                    if component.partitions.contains(&partition) { 0 } else { log.len() }
                }));
            }
        }
        let spouts = start_offsets.len() as u64 / log.partitions.len().max(1) as u64;
        let last_arrival = Instant::ZERO + records::duration(&log);
        Metrics {
            first_index,
            scale: run.scenario.effective_scale(),
            restarts: RestartTracker::new(run),
            timeliness: None,
            leaders: LeaderMetrics::default(),
            detection: DetectionMetrics::default(),
            to_read: spouts * log.len() - start_offsets.iter().sum::<u64>(),
            max_offsets: start_offsets.clone(),
            initial_offset_sum: start_offsets.iter().sum(),
            deployed_offset_sum: start_offsets.iter().sum(),
            earlier_offsets: start_offsets.clone(),
            reading_at: None,
            after_upgrade: run.has_upgrades().then(|| initial_backlog::InitialCatchUp::new(run)),
            arrived: vec![0; log.partitions.len()],
            next_arrival: Instant::ZERO,
            lag: None,
            positions: start_offsets.clone(),
            committed: start_offsets.clone(),
            start_offsets,
            pending_offsets: SortedMap::new(),
            retained: Retention::new(run.scenario.checkpoint.retained),
            records_read: 0,
            hops: 0,
            backlog: BacklogTracker::new(topology.tasks(), first_arrival(&log), last_arrival)
                .with_initial(run.scenario.input.backlog)
                .with_calls(&topology),
            catch_up: run.scenario.input.backlog.map(|_| initial_backlog::InitialCatchUp::new(run)),
            last_new_read: Instant::ZERO,
            work: ProgressTracker::new(&topology),
            account: Accountant::new(run, fault_phase),
            moved_state: MovedState::new(&run.scenario, topology.tasks()),
            first_outputs: FirstOutputs::new(&topology, log.partitions.len()),
            violated_identities: SortedMap::new(),
            open: SortedSet::new(),
            latency: Histogram::default(),
            checkpoint_time: Histogram::default(),
            last_checkpoint_time: Span::ZERO,
            inherited_age: None,
            empty_checkpoint_time: Span::ZERO,
            checkpoints: CheckpointFacts::default(),
            last_trigger: Instant::ZERO,
            aborted: SortedMap::new(),
            suspicions: SortedSet::new(),
            restarted: SortedMap::new(),
            published: vec![0; topology.components().len()],
            refused: SortedMap::new(),
            faults_start: fault_phase.min,
            lag_samples: SortedMap::new(),
            normal_lag: None,
            max_lag: 0,
            recorder: None,
            topology,
            log,
        }
    }

    /// Records the first time at which a self-check fails.
    #[inline]
    pub(crate) fn check(&mut self, identity: Identity, holds: bool, now: Instant) {
        if !holds {
            self.violated_identities.entry(identity).or_insert(now.nanos());
        }
    }

    #[inline]
    pub(crate) fn on_time_spent(
        &mut self,
        at: Stamp,
        spent: &TimeSpent,
        generations: &GenerationTracker,
    ) {
        let TimeSpent { task, generation, on, time } = *spent;
        if generations.is_assigned(task, generation, at.node) {
            self.account.on_spent(at.time, task, on, time);
            let is_loaded = at.time >= self.moved_state.loaded_at[task.index()];
            self.check(Identity::MovedStateTakesTime, is_loaded, at.time);
        }
    }

    /// Handles the [`Observation::Executed`] of all inputs of one batch. This is the hot path.
    #[inline]
    pub(crate) fn on_executed(
        &mut self,
        at: Stamp,
        batch: &[Observation],
        generations: &GenerationTracker,
    ) {
        let Some(&Observation::Executed { task, from, generation, root, .. }) = batch.first()
        else {
            return;
        };
        let (now, inputs) = (at.time, batch.len() as u64);
        let is_current = generations.is_current(task, generation);
        if is_current {
            // Executions of older generations have no effect.
            self.work.on_executed(task, inputs);
            if !self.account.mechanism.takes_checkpoints()
                && generations.worker(task) == Some(at.node)
            {
                self.find_repeated_work(batch);
            }
            if let Some(arrival) = self.arrival(root) {
                self.backlog.on_executed(now, task, arrival);
                for catch_up in self.catch_up.iter_mut().chain(&mut self.after_upgrade) {
                    catch_up.on_executed(now, arrival);
                }
            }
            self.restarts.on_executed(now, batch.iter().filter_map(root_of));
            if self.timeliness.is_some() {
                self.record_execution_delay(now, task, batch);
            }
        }
        if from != Sender::BROKER {
            self.hops += inputs;
            if let Some(recorder) = &mut self.recorder {
                recorder.series.bucket_at(now).hops += inputs;
            }
            return;
        }
        let record = |observation: &Observation| match *observation {
            Observation::Executed { root, child: Child::ROOT, .. } => Some(root),
            _ => None,
        };
        // Most records have consecutive offsets; handle each such range at once.
        let mut rest = batch;
        while let Some((first, after)) = rest.split_first() {
            rest = after;
            let Some(first) = record(first) else { continue };
            let is_consecutive = |(nth, observation): &(usize, &Observation)| {
                record(observation) == Some(Root(first.0.wrapping_add(*nth as u64 + 1)))
            };
            let more = after.iter().enumerate().take_while(is_consecutive).count();
            self.on_records_read(now, task, first, more as u64 + 1, is_current);
            rest = &after[more..];
        }
    }

    /// Passes each execution of a record to the time account, which recognizes replays.
    #[inline(never)]
    fn find_repeated_work(&mut self, batch: &[Observation]) {
        for observation in batch {
            if let Observation::Executed { task, from, root, child, .. } = *observation
                && (from != Sender::BROKER || child == Child::ROOT)
                && self.arrival(root).is_some()
            {
                self.account.on_executed(task, root);
            }
        }
    }

    /// Passes the arrival times of a batch's records to the comparison with the fault-free run.
    #[inline(never)]
    fn record_execution_delay(&mut self, now: Instant, task: TaskId, batch: &[Observation]) {
        let Some(mut timeliness) = self.timeliness.take() else { return };
        let component = self.topology.component_of(task).id;
        let last_failure = self.restarts.last_failure_time();
        // One record in the current bucket represents the rest of its partition.
        let (bucket_start, mut recent) = (timeliness.bucket_start(now), None::<Root>);
        let arrivals = batch.iter().filter_map(root_of).filter_map(|root| {
            if recent.is_some_and(|first| first.partition() == root.partition() && first <= root) {
                return None;
            }
            let arrival = self.arrival(root)?;
            recent = (arrival >= bucket_start).then_some(root);
            Some(arrival)
        });
        timeliness.on_batch(now, component, arrivals, last_failure);
        self.timeliness = Some(timeliness);
    }

    /// Returns the arrival time of a record; `None` for a timer.
    #[inline]
    fn arrival(&self, root: Root) -> Option<Instant> {
        let log = self.log.partitions.get(usize::from(root.partition().0))?;
        log.arrival(root.offset())
    }

    /// Records that a source task read consecutive records.
    fn on_records_read(
        &mut self,
        now: Instant,
        task: TaskId,
        first: Root,
        mut records: u64,
        is_current: bool,
    ) {
        self.reading_at.get_or_insert(now);
        let index = self.offset_index(task, first);
        let next = first.offset() + records;
        if self.account.mechanism == RecoveryMechanism::ActiveReplication {
            // If a task is replicated, only the replica that is ahead counts.
            let ahead = self.positions[index].min(self.max_offsets[index]);
            records = records.min(next.saturating_sub(ahead));
        }
        self.records_read += records;
        self.first_outputs.on_read(first.partition(), next);
        if let Some(recorder) = &mut self.recorder {
            let new = next.saturating_sub(self.max_offsets[index]).min(records);
            recorder.on_read(now, new, records - new);
        }
        if is_current {
            // A failed record may be read again after later ones.
            self.positions[index] = self.positions[index].max(next);
            self.lag = None;
        }
        if next > self.max_offsets[index] {
            self.max_offsets[index] = next;
            self.last_new_read = now;
        }
    }

    /// Handles a task that resumes in place: a source continues from its position, not from the
    /// committed offset.
    fn on_task_continued(&mut self, task: TaskId) {
        let component = self.topology.component_of(task);
        if !component.is_spout() {
            return;
        }
        let index = task.0 - component.first_task.0;
        self.lag = None;
        for partition in (0..self.log.partitions.len() as u16).map(Partition) {
            if component.reader_of(partition) == Some(index) {
                let slot = self.offset_index(task, Root::new(partition, 0));
                // With at-most-once delivery, the committed offset may be ahead of all reads.
                self.positions[slot] = self.max_offsets[slot].max(self.committed[slot]);
            }
        }
    }

    /// Records outputs that have become visible to readers.
    pub(crate) fn on_visible(
        &mut self,
        now: Instant,
        task: TaskId,
        roots: &[Root],
        is_transaction: bool,
    ) {
        let sink = self.topology.component_of(task).id;
        self.published[usize::from(sink.0)] += roots.len() as u64;
        // A separate loop lets the CPU overlap the cache misses on these old records.
        let mut arrivals = Vec::with_capacity(roots.len());
        let mut oldest = Instant(u64::MAX);
        for arrival in roots.iter().filter_map(|root| self.arrival(*root)) {
            oldest = oldest.min(arrival);
            arrivals.push(arrival);
        }
        if let Some(arrival) = arrivals.first() {
            self.backlog.on_visible(now, task, *arrival);
        }
        let latencies = arrivals.iter().map(|at| now.since(*at).as_nanos());
        histogram::for_each_run(latencies, |latency, outputs| {
            self.latency.add_times(latency, outputs);
            if let Some(recorder) = &mut self.recorder {
                recorder.series.on_visible(now, Span::nanos(latency), outputs);
            }
        });
        if let Some(timeliness) = self.timeliness.as_mut()
            && !roots.is_empty()
        {
            let oldest = (!arrivals.is_empty()).then_some(oldest);
            // Outside of transactions, a restart repeats outputs that were on time before.
            let mut not_before = self.restarts.last_failure_time().filter(|_| !is_transaction);
            if let Some(arrival) = oldest {
                let is_first = is_transaction || self.first_outputs.insert(sink, roots[0], arrival);
                if is_first {
                    timeliness.on_first_output(now, sink, arrival);
                }
                if !timeliness.cuts_delays_short {
                    if is_first {
                        not_before = None;
                    } else if self.first_outputs.failed.contains(&roots[0]) {
                        not_before = self.restarts.first_failure_time(arrival);
                    }
                }
            }
            timeliness.on_visible(now, sink, is_transaction, oldest, not_before);
        }
    }

    /// Handles any observation other than `Executed`. `protocols` must have handled it already.
    #[inline(always)]
    pub(crate) fn on_observation(
        &mut self,
        at: Stamp,
        observation: &Observation,
        protocols: &ProtocolTracker,
    ) {
        match *observation {
            // These are most checkpoint observations, and no metric uses them.
            Observation::RowSaved { .. }
            | Observation::Stepped { .. }
            | Observation::CheckpointAcked { .. }
            | Observation::Accepted { .. } => {}
            Observation::Cut { .. } => {
                self.work.on_observation(observation, &protocols.generations);
                self.account.on_observation(at, observation, &protocols.generations);
            }
            Observation::Position { task, checkpoint, next, .. } => {
                let index = self.offset_index(task, next);
                let positions = self
                    .pending_offsets
                    .entry(checkpoint)
                    .or_insert_with(|| self.start_offsets.clone());
                positions[index] = next.offset();
            }
            _ => self.on_infrequent(at, observation, protocols),
        }
    }

    #[inline(never)]
    fn on_infrequent(&mut self, at: Stamp, observation: &Observation, protocols: &ProtocolTracker) {
        let now = at.time;
        match *observation {
            Observation::Appended { task, root, .. } | Observation::Upserted { task, root, .. } => {
                return self.on_visible(now, task, &[root], false);
            }
            Observation::Published { task, .. } => {
                self.on_visible(now, task, &protocols.transactions.visible, true);
            }
            Observation::Acking(AckingEvent::Kept { component, next }) => {
                let index = self.offset_index(self.topology.component(component).first_task, next);
                self.committed[index] = next.offset();
                // Records below the committed offset are never read again.
                self.positions[index] = self.positions[index].max(next.offset());
                self.lag = None;
            }
            Observation::Acking(AckingEvent::Failed { root, .. }) => {
                self.first_outputs.failed.insert(root);
            }
            Observation::Acking(AckingEvent::Acked { root, .. }) => {
                self.first_outputs.failed.remove(&root);
            }
            Observation::Acking(AckingEvent::Continued { task, .. }) => {
                self.on_task_continued(task)
            }
            Observation::Granted { generation, restore, .. } => {
                for reason in std::mem::take(&mut self.suspicions) {
                    *self.restarted.entry(reason).or_default() += 1;
                }
                self.first_outputs.on_restart();
                self.checkpoints.restored += u64::from(restore.is_some());
                self.lag = None;
                match restore.and_then(|checkpoint| self.retained.get(checkpoint)) {
                    Some((positions, _)) => self.positions.clone_from(positions),
                    None => self.positions.clone_from(&self.committed),
                }
                for task in protocols.generations.spared.tasks(generation) {
                    self.on_task_continued(task);
                }
            }
            Observation::CheckpointTriggered { checkpoint, .. } => {
                self.open.insert(checkpoint);
                self.checkpoints.triggered += 1;
                self.last_trigger = now;
            }
            Observation::CheckpointCompleted { checkpoint, kind, bytes, .. } => {
                self.open.remove(&checkpoint);
                self.checkpoints.completed += 1;
                (self.aborted, self.suspicions, self.restarted) = Default::default();
                self.checkpoints.savepoints += u64::from(kind.is_savepoint());
                if let Some(positions) = self.pending_offsets.remove(&checkpoint) {
                    let tracked = protocols.checkpoints.get(checkpoint);
                    let triggered = tracked.map_or(now, |tracked| tracked.triggered);
                    self.retained.push(checkpoint, kind, (positions, triggered));
                }
                self.pending_offsets.retain(|id, _| *id > checkpoint);
                self.checkpoints.last_bytes = bytes;
                if let Some(completed) = protocols.checkpoints.get(checkpoint) {
                    self.last_checkpoint_time = now.since(completed.triggered);
                    self.checkpoint_time.add(self.last_checkpoint_time.as_nanos());
                    if let Some(timeliness) = &mut self.timeliness {
                        timeliness.last_trigger = completed.triggered;
                    }
                }
            }
            Observation::CheckpointUnreadable { checkpoint } => self.retained.remove(checkpoint),
            Observation::InFlight { bytes, .. } => self.checkpoints.in_flight_bytes += bytes,
            Observation::IntervalChanged { interval } => {
                self.checkpoints.intervals.push(IntervalFact { at: now, interval });
            }
            Observation::CheckpointAborted { checkpoint, reason, .. } => {
                self.pending_offsets.remove(&checkpoint);
                // A deposed leader, or a rollback that fails, reports an abort again.
                if self.open.remove(&checkpoint) {
                    *self.checkpoints.aborted.entry(reason).or_default() += 1;
                }
                *self.aborted.entry(reason).or_default() += 1;
            }
            Observation::Suspected { reason, .. } => _ = self.suspicions.insert(reason),
            Observation::Wire(WireEvent::FrameRefused { fault, .. }) => {
                *self.refused.entry(fault.text()).or_default() += 1;
            }
            _ => {}
        }
        if let Some(recorder) = &mut self.recorder {
            recorder.on_observation(at, observation);
        }
        self.work.on_observation(observation, &protocols.generations);
        self.account.on_observation(at, observation, &protocols.generations);
        let offsets = SourceOffsets {
            highest: &self.max_offsets,
            current: &self.positions,
            retained: &self.retained,
        };
        self.restarts.on_observation(at, observation, &protocols.generations, offsets);
        self.leaders.on_observation(at, observation, &protocols.leadership);
        self.detection.on_observation(at, observation);
    }

    /// Aborts the open checkpoints that can no longer complete after an observation. A new leader
    /// has applied all completions of earlier ones.
    pub(crate) fn abort_orphans(
        &mut self,
        at: Stamp,
        observation: &Observation,
        protocols: &mut ProtocolTracker,
    ) {
        use Observation::{CheckpointTriggered, Granted, Killed, Leads, Stopped};
        let is_leader = protocols.leadership.leader == Some(at.node);
        let (reason, orphans) = match *observation {
            Leads { .. } if is_leader => (AbortReason::LeaderLost, self.open.to_vec()),
            CheckpointTriggered { checkpoint, .. } if !is_leader => {
                (AbortReason::LeaderLost, vec![checkpoint])
            }
            Granted { .. } | Stopped { .. } | Killed { .. } => {
                (AbortReason::Superseded, self.open.to_vec())
            }
            _ => return,
        };
        for checkpoint in orphans {
            self.open.remove(&checkpoint);
            *self.checkpoints.aborted.entry(reason).or_default() += 1;
            protocols.checkpoints.record_abort(at.time, checkpoint, reason);
        }
    }

    /// Starts from the source offsets of a savepoint.
    pub(crate) fn inherit(&mut self, savepoint: CheckpointId, positions: Vec<u64>) {
        assert_eq!(positions.len(), self.start_offsets.len(), "one per spout and partition");
        self.initial_offset_sum = positions.iter().sum();
        self.deployed_offset_sum = self.initial_offset_sum;
        self.max_offsets.clone_from(&positions);
        self.positions.clone_from(&positions);
        self.lag = None;
        self.retained.push(savepoint, CheckpointKind::Savepoint, (positions, Instant::ZERO));
    }

    /// Continues the previous deployment's measurements.
    pub(crate) fn succeed(&mut self, old: Metrics, now: Instant) {
        self.account.succeed(&old.account, now);
        if let Some((inherited, (_, triggered))) = self.retained.newest_mut() {
            *triggered = old.retained.get(inherited).map_or(old.last_trigger, |(_, at)| *at);
            self.inherited_age = Some(now.since(*triggered));
        }
        if let Some(catch_up) = &mut self.after_upgrade {
            catch_up.start_at(now);
        }
        let (furthest, partitions) = (Vec::from_iter(old.furthest_offsets()), self.arrived.len());
        for (spout, offsets) in
            self.topology.spouts().zip(self.earlier_offsets.chunks_mut(partitions))
        {
            let mut before = old.topology.spouts().zip(furthest.chunks(partitions));
            if let Some((_, read)) = before.find(|(old, _)| old.partitions == spout.partitions) {
                offsets.copy_from_slice(read);
            }
        }
        for (sink, outputs) in old.published() {
            let Some(sink) = self.topology.find(&sink) else { continue };
            self.published[usize::from(sink.id.0)] = outputs;
            if let Some(before) = old.topology.find(&sink.name) {
                self.first_outputs.inherit(sink.id, &old.first_outputs, before.id);
            }
        }
        self.initial_offset_sum = self.start_offsets.iter().sum();
        (self.leaders, self.detection) = (old.leaders.totals(), old.detection.without_workers());
        (self.records_read, self.hops) = (old.records_read, old.hops);
        (self.last_new_read, self.refused) = (old.last_new_read, old.refused);
        (self.latency, self.max_lag, self.catch_up) = (old.latency, old.max_lag, old.catch_up);
        (self.lag_samples, self.normal_lag) = (old.lag_samples, old.normal_lag);
        (self.checkpoints, self.checkpoint_time) = (old.checkpoints, old.checkpoint_time);
        (self.open, self.violated_identities) = (old.open, old.violated_identities);
        (self.recorder, self.timeliness) = (old.recorder, old.timeliness);
        let components = self.topology.components().len();
        if let Some(timeliness) = &mut self.timeliness {
            timeliness.grow_to(components);
        }
    }

    /// Returns the highest read positions of all deployments.
    fn furthest_offsets(&self) -> impl Iterator<Item = u64> {
        self.max_offsets
            .iter()
            .zip(&self.earlier_offsets)
            .map(|(current, earlier)| *current.max(earlier))
    }

    pub(crate) fn on_fault(&mut self, now: Instant, fault: &Fault, protocols: &ProtocolTracker) {
        self.leaders.on_fault(now, fault, &protocols.leadership);
        self.detection.on_fault(now, fault);
    }

    /// Returns the number of records read plus the number of tuples executed.
    pub(crate) fn work_done(&self) -> u64 {
        self.hops + self.records_read
    }

    /// Returns the number of records that a source task could read but has not. Records become
    /// readable in groups of `batch_size`, and at the end of their partition.
    pub(crate) fn lag_of(&self, task: TaskId, now: Instant, batch_size: u64) -> u64 {
        if self.lag == Some(0) && now < self.next_arrival {
            return 0;
        }
        let component = self.topology.component_of(task);
        let index = task.0 - component.first_task.0;
        let indices = self.first_index[usize::from(task.0)]..;
        let logs = self.log.partitions.iter().zip(&self.arrived);
        let partitions = (0..).map(Partition).zip(logs).zip(&self.positions[indices]);
        let assigned =
            partitions.filter(|((partition, _), _)| component.reader_of(*partition) == Some(index));
        let lags = assigned.map(|((_, (log, known)), next)| {
            // On a slow clock, `now` can precede records that are known to have arrived.
            let is_earlier = known.checked_sub(1).and_then(|last| log.arrival(last)) > Some(now);
            let end = if is_earlier { log.end_at(now) } else { log.end_after(*known, now) };
            let readable = if end == log.len() { end } else { end - end % batch_size };
            readable.saturating_sub(*next)
        });
        lags.sum()
    }

    /// Counts the partition of a record as read to its end by a spout.
    pub(crate) fn on_drained(&mut self, spout: &Component, record: Root) {
        let index = self.offset_index(spout.first_task, record);
        self.positions[index] = self.log.partitions[usize::from(record.partition().0)].len();
        self.lag = None;
    }

    /// Samples the lag; called every `SAMPLE_INTERVAL`. `deaths` has the last crash time of each
    /// suspect.
    pub(crate) fn sample(&mut self, now: Instant, deaths: &[(NodeId, Option<Instant>)]) {
        if !deaths.is_empty() {
            let death_of =
                |node| deaths.iter().find(|(dead, _)| *dead == node).and_then(|(_, at)| *at);
            self.restarts.resolve_death_times(death_of);
            self.detection.classify(death_of);
        }
        if now >= self.next_arrival {
            self.update_arrivals(now);
        }
        let lag = self.lag.unwrap_or_else(|| {
            let behind = self.arrived.iter().cycle().zip(&self.positions);
            behind.map(|(arrived, next)| arrived.saturating_sub(*next)).sum()
        });
        self.lag = Some(lag);
        self.max_lag = self.max_lag.max(lag);
        if let Some(recorder) = &mut self.recorder {
            recorder.on_sample(now, self.arrived.iter().sum(), lag);
        }
        if now < self.faults_start {
            *self.lag_samples.entry(lag).or_default() += 1;
        } else if self.normal_lag.is_none() {
            let mut remaining = (self.lag_samples.values().sum::<u64>() * 99).div_ceil(100).max(1);
            let reaches_p99 = |(_, times): &(&u64, &u64)| {
                remaining = remaining.saturating_sub(**times);
                remaining == 0
            };
            self.normal_lag =
                Some(self.lag_samples.iter().find(reaches_p99).map_or(0, |(lag, _)| *lag));
        }
        let normal_lag = self.normal_lag.unwrap_or(u64::MAX);
        self.restarts.on_sample(now, &self.positions, lag <= normal_lag);
    }

    /// Uses the last checkpoint's duration as the duration of skipped checkpoints.
    pub(crate) fn on_empty_checkpoint(&mut self) {
        self.empty_checkpoint_time = self.last_checkpoint_time;
    }

    /// Counts the samples and the empty checkpoints that a skip leaves out.
    pub(crate) fn on_skip(&mut self, now: Instant, skip: QuietSkip, checkpoints: u64) {
        self.checkpoints.triggered += checkpoints;
        self.checkpoints.completed += checkpoints;
        self.checkpoint_time.add_times(self.empty_checkpoint_time.as_nanos(), checkpoints);
        self.last_trigger += skip.checkpoint_delay;
        let samples = self.faults_start.since(now).min(skip.length).as_nanos()
            / series::SAMPLE_INTERVAL.as_nanos();
        *self.lag_samples.entry(self.lag.unwrap_or(0)).or_default() += samples.saturating_sub(1);
    }

    /// Counts the records that have arrived since the last sample.
    fn update_arrivals(&mut self, now: Instant) {
        (self.next_arrival, self.lag) = (Instant::FAR, None);
        for (arrived, log) in self.arrived.iter_mut().zip(self.log.partitions.iter()) {
            *arrived = log.end_after(*arrived, now);
            let next = log.arrival(*arrived);
            self.next_arrival = self.next_arrival.min(next.unwrap_or(Instant::FAR));
        }
    }

    /// Returns the number of restarts for this reason since the last checkpoint completed.
    pub(crate) fn restarts_for(&self, reason: Suspicion) -> u64 {
        self.restarted.get(&reason).copied().unwrap_or(0)
    }

    pub(crate) fn checkpoint_facts(&self) -> CheckpointFacts {
        let duration = self.checkpoint_time.quantiles();
        CheckpointFacts { duration, open: self.open.len() as u64, ..self.checkpoints.clone() }
    }

    /// Returns the index of a record's partition in the lists by spout and partition.
    #[inline]
    fn offset_index(&self, reader: TaskId, root: Root) -> usize {
        self.first_index[usize::from(reader.0)] + usize::from(root.partition().0)
    }

    /// Sum of the offsets that sources have committed without a checkpoint.
    pub(crate) fn committed_offsets(&self) -> u64 {
        self.committed.iter().sum()
    }

    /// Returns a monotonic measure of the job's progress. With acking, records are re-executed
    /// without a restore, so progress is the sum of the read and committed offsets.
    pub(crate) fn progress(&self, acking: bool) -> u64 {
        match acking {
            true => self.max_offsets.iter().chain(&self.committed).sum(),
            false => self.work.progress().iter().sum(),
        }
    }

    pub(crate) fn component_facts(&self, load: &LoadSampler) -> Vec<ComponentFacts> {
        load.facts(first_arrival(&self.log), &self.work)
    }

    /// Diagnoses why no checkpoint has completed recently. Checks, in order: an uncommitted
    /// decision, repeated restarts unless checkpoints have expired more often, aborted checkpoints,
    /// and stalled checkpoints or tasks.
    pub(crate) fn obstacle(
        &self,
        scenario: &Scenario,
        load: &LoadSampler,
        now: Instant,
    ) -> Option<Obstacle> {
        let stalled = |activity, since| {
            (now.since(since) >= STALL_THRESHOLD).then_some(Obstacle::Stalled { activity, since })
        };
        if let Some(since) = self.leaders.uncommitted_since()
            && let Some(decision) = stalled(StalledActivity::Decision, since)
        {
            return Some(decision);
        }
        let is_failure = |(reason, _): &(&AbortReason, &u64)| **reason != AbortReason::Superseded;
        let aborted = self.aborted.iter().filter(is_failure);
        let aborted = aborted.map(|(reason, times)| (*times, *reason)).max();
        let by_count = |(reason, times): (&Suspicion, &u64)| (*times, *reason);
        if let Some((times, reason)) = self.restarted.iter().map(by_count).max()
            && times > 2
            && aborted.is_none_or(|(aborts, why)| why != AbortReason::Expired || aborts <= times)
        {
            let timeout = scenario.cluster.deploy_timeout;
            return Some(Obstacle::Restarted { times, reason, timeout });
        }
        if let Some((times, reason)) = aborted {
            let is_message_timeout = scenario.recovery == RecoveryMechanism::StatefulBolts;
            let timeout = match is_message_timeout {
                true => scenario.acking.message_timeout,
                false => scenario.checkpoint.timeout,
            };
            return Some(Obstacle::Aborted { times, reason, is_message_timeout, timeout });
        }
        let barriers = scenario.recovery.takes_checkpoints();
        let checkpoints =
            barriers.then(|| stalled(StalledActivity::Checkpoints, self.last_trigger)).flatten();
        checkpoints.or_else(|| stalled(StalledActivity::Tasks, load.worked_until))
    }

    /// Returns the number of different records that this deployment has read.
    pub(crate) fn records_of_deployment(&self) -> u64 {
        let read = self.max_offsets.iter().sum::<u64>().saturating_sub(self.deployed_offset_sum);
        read * self.log.len() / self.to_read.max(1)
    }

    pub(crate) fn flow_facts(&self, kernel_events: u64, late: u64) -> FlowFacts {
        let new = self.furthest_offsets().sum::<u64>() - self.initial_offset_sum;
        // Several spouts may read the same record; count it once.
        let records = new * self.log.len() / self.to_read.max(1);
        let reading = self.last_new_read.since(first_arrival(&self.log));
        FlowFacts {
            read: self.records_read,
            records,
            // Saturates if records were skipped, which the checkers report.
            replayed: self.records_read.saturating_sub(new),
            hops: self.hops,
            records_per_second_milli: milli_per_second(
                records.saturating_sub(1) * self.scale,
                reading,
            ),
            latency: self.latency.quantiles(),
            warm_up_lag: self.normal_lag.unwrap_or(0) * self.scale,
            max_lag: self.max_lag * self.scale,
            late,
            kernel_events,
        }
    }

    /// Returns the number of visible outputs, by sink name.
    pub(crate) fn published(&self) -> BTreeMap<String, u64> {
        let sinks = self.topology.sinks();
        sinks.map(|c| (c.name.to_string(), self.published[usize::from(c.id.0)])).collect()
    }
}

pub(crate) fn first_arrival(log: &InputLog) -> Instant {
    let first = log.partitions.iter().filter_map(|partition| partition.arrival(0));
    first.min().unwrap_or(Instant::ZERO)
}

/// Returns the source record of an executed tuple.
#[inline]
const fn root_of(observation: &Observation) -> Option<Root> {
    match *observation {
        Observation::Executed { root, .. } => Some(root),
        _ => None,
    }
}

/// Returns a rate in thousandths per second.
pub(crate) fn milli_per_second(count: u64, time: Span) -> u64 {
    Span::secs(1_000).scale(count, time.as_nanos().max(1)).as_nanos()
}
