//! The source connector: positions, fetching and replay for a user's spout.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Instant;

use super::emitter::Emitter;
use super::links::{Env, at_once};
use super::outbox::Outbox;
use crate::acker::TreeVerdict;
use crate::acker::tracker::Tracker;
use crate::api::component::{Record, Spout};
use crate::api::topology::Component;
use crate::api::value::Value;
use crate::cluster::Recovery;
use crate::event_time::progress::{AlignedPartition, PartitionTime, SourceProgress};
use crate::message::Message;
use crate::message::fetch::{Fetch, Records};
use crate::micro_batches::batch_ends::BatchEnds;
use crate::model::checkpoint::Barrier;
use crate::model::ids::{CheckpointId, Child, Partition, Root, TaskId, Tree};
use crate::names::Probe;
use crate::observation::Observation;
use crate::observation::acking::Acking;
use crate::observation::input::InputEvent;
use crate::planted::PlantedBug;
use crate::state::snapshot::Snapshot;
use crate::task::links::Failed;
use crate::task::timer_tokens;

mod brokerless;
pub(crate) mod state;
mod watermarks;

use brokerless::Alone;
use state::SourceState;
use watermarks::SourceTime;

/// A source task. Partition `p` belongs to the task with index `p % tasks` of its component.
#[derive(Clone, Debug)]
pub(crate) struct Source {
    pub(crate) task: TaskId,
    spout: Box<dyn Spout>,
    index: u16,
    /// The record to read next, for each of its partitions.
    positions: Vec<Root>,
    /// Partitions whose next record is gone for good.
    lost: Vec<Partition>,
    fetching: bool,
    /// The poll timer is set.
    resting: bool,
    /// The topology is inactive: nothing is read until that changes.
    inactive: bool,
    /// What it reads without a broker.
    alone: Alone,
    last_cut: CheckpointId,
    /// The job ends with the savepoint that was cut last: nothing more is read.
    ended: bool,
    /// Follows what becomes of its records, if acking is used.
    pub(crate) tracker: Option<Box<Tracker>>,
    /// Its event time, if it makes watermarks.
    time: Option<Box<SourceTime>>,
    /// The spout's state of each partition, if it keeps one.
    partitions: SortedMap<Partition, Value>,
    /// With micro-batches: since when it has been reading one.
    batch: Option<Instant>,
    /// Where its batches end, if they have the same records each time.
    ends: Option<Box<BatchEnds>>,
    /// Records of a queue that are done, and that have failed. The queue does not know yet.
    pub(crate) settled: (Vec<Root>, Vec<Root>),
}

impl Source {
    pub(crate) fn new(task: TaskId, spout: Box<dyn Spout>, component: &Component) -> Self {
        let index = task.0 - component.first_task.0;
        let (positions, last_cut, tracker) = (Vec::new(), CheckpointId(0), None);
        let (fetching, resting, alone) = (false, false, Alone::default());
        let (lost, ended) = (Vec::new(), false);
        Source {
            task,
            spout,
            index,
            positions,
            lost,
            fetching,
            resting,
            inactive: false,
            alone,
            last_cut,
            ended,
            tracker,
            time: SourceTime::new(component),
            partitions: SortedMap::new(),
            batch: None,
            ends: None,
            settled: (Vec::new(), Vec::new()),
        }
    }

    /// Its partitions, from their beginning.
    pub(crate) fn beginning(&self, env: &Env) -> Vec<Root> {
        let component = env.cluster.topology.component_of(self.task);
        let all = component.partitions.start..component.partitions.end.min(env.cluster.partitions);
        let mine = all.map(Partition).filter(|p| component.reader_of(*p) == Some(self.index));
        mine.map(|partition| Root::new(partition, 0)).collect()
    }

    /// Reads on at these positions; everything below is done.
    pub(crate) fn seek(&mut self, positions: Vec<Root>) {
        self.tracker = Some(Box::new(Tracker::new(&positions)));
        self.positions = positions;
    }

    /// Continues where `before` was. Answers that it awaited will not come.
    pub(crate) fn continue_from(&mut self, before: Source, env: &mut Env) {
        let (fetching, resting, alone) = (false, false, Alone::default());
        *self = Source { fetching, resting, alone, ..before };
        if env.cluster.medium.is_queue() {
            self.lose_queue(env);
        } else if self.is_waiting() && env.cx.bug(PlantedBug::PendingForgotten) {
            self.seek(self.positions.clone());
        }
    }

    /// Takes the place of `before`: answers and timers that it awaited are still to come, and an
    /// inactive topology stays inactive.
    pub(crate) fn awaits_as(&mut self, before: &Source) {
        self.inactive = before.inactive;
        (self.fetching, self.resting) = (before.fetching, before.resting);
    }

    /// Reads, or reads nothing until told otherwise. What it has asked for counts.
    pub(crate) fn activate(&mut self, active: bool) {
        self.inactive = !active;
    }

    pub(crate) fn is_inactive(&self) -> bool {
        self.inactive
    }

    /// Whether records are under way.
    fn is_waiting(&self) -> bool {
        self.tracker.as_ref().is_some_and(|tracker| tracker.pending.under_way() > 0)
    }

    /// For each of its partitions, the offset of the record to read next.
    pub(crate) fn read_up_to(&self) -> Vec<(Partition, u64)> {
        self.positions.iter().map(|next| (next.partition(), next.offset())).collect()
    }

    /// The same, once it has read an answer.
    pub(crate) fn read_after(&self, records: &Records) -> Vec<(Partition, u64)> {
        let mut positions = self.read_up_to();
        for (partition, next) in &mut positions {
            let of_it = records.ranges.iter().filter(|range| range.0 == *partition);
            *next = of_it.map(|(_, _, to)| *to).fold(*next, u64::max);
        }
        positions
    }

    /// Takes its positions from a snapshot, or starts at the beginning of its partitions.
    pub(crate) fn restore(&mut self, snapshot: &Snapshot, from_checkpoint: bool, env: &mut Env) {
        let cluster = env.cluster;
        let component = cluster.topology.component_of(self.task);
        let kept = SourceState::decode(component, &cluster.recovery, snapshot.operator.as_ref());
        if snapshot.operator.is_some() && !env.cx.bug(PlantedBug::SourceTimeForgotten) {
            self.partitions = kept.partitions;
            if let Some(time) = &mut self.time {
                time.progress = match cluster.checkpoint.event_time {
                    true => kept.time,
                    false => SourceProgress { ticks: kept.time.ticks, ..SourceProgress::default() },
                };
            }
        }
        if !from_checkpoint {
            self.positions = self.beginning(env);
            let repeats = cluster.recovery.repeats_batches();
            self.ends = repeats.then(|| Box::new(BatchEnds::new(&self.positions, &[])));
            return;
        }
        self.positions.clone_from(&snapshot.positions);
        for position in &mut self.positions {
            if env.cx.bug(PlantedBug::RestoreOneTooFar) {
                *position = Root::new(position.partition(), position.offset() + 1);
            }
        }
        if cluster.recovery.repeats_batches() && !env.cx.bug(PlantedBug::BatchEndForgotten) {
            self.ends = Some(Box::new(BatchEnds::new(&self.positions, &kept.ends)));
        }
    }

    /// Asks the broker, unless an answer is awaited, the task is stalled or may not run.
    pub(crate) fn poll(&mut self, stalled: bool, env: &mut Env) {
        let may = env.running
            && !self.ended
            && !self.inactive
            && !self.awaits_batch(&env.cluster.recovery);
        let has_input = !self.positions.is_empty() || env.cluster.medium.is_queue();
        if self.fetching || stalled || !may || !has_input {
            return;
        }
        let (mut from, limit) = match &mut self.tracker {
            None => (self.fetched().to_vec(), self.limit(env)),
            Some(tracker) => match tracker.wanted(&self.positions, env) {
                Some(wanted) => wanted,
                None => return,
            },
        };
        if !self.lost.is_empty() {
            from.retain(|root| !self.lost.contains(&root.partition()));
            if from.is_empty() {
                return;
            }
        }
        if let Some(time) = &mut self.time {
            time.align(&mut from, self.task, env);
            if from.is_empty() {
                return self.rest(env);
            }
        }
        let fetch = Fetch {
            task: self.task,
            generation: env.generation,
            from: from.iter().map(|root| (root.partition(), root.offset())).collect(),
            limit,
            lane: env.lane(self.task),
        };
        if env.cluster.medium.log().is_some() {
            return self.read_alone(&fetch, env);
        }
        self.fetching = true;
        env.links.broker.send(Message::Fetch(Arc::new(fetch)), env.cx);
    }

    /// Begins to read the batch after a completed checkpoint. False if it has nothing to read.
    pub(crate) fn begin_batch(&mut self, after: Option<CheckpointId>, now: Instant) -> bool {
        self.batch = Some(now).filter(|_| !self.positions.is_empty());
        if let Some(ends) = &mut self.ends {
            ends.begin(after, &self.positions);
        }
        self.batch.is_some()
    }

    /// Whether it is reading a batch.
    pub(crate) fn reads_batch(&self) -> bool {
        self.batch.is_some()
    }

    /// Whether it has to wait until the next batch begins.
    fn awaits_batch(&self, recovery: &Recovery) -> bool {
        recovery.batches().is_some() && self.batch.is_none()
    }

    /// The record to fetch next, for each of its partitions.
    fn fetched(&self) -> &[Root] {
        self.ends.as_ref().map_or(&self.positions, |ends| ends.seen())
    }

    /// Whether no answer is awaited and no timer is set that would ask for one.
    pub(crate) fn is_idle(&self) -> bool {
        !self.fetching && !self.resting && !self.ended
    }

    /// How many records it takes at once from each partition. Of hundreds of them it takes a few
    /// each, most of which have none: it would ask again for each record otherwise.
    fn limit(&self, env: &Env) -> u32 {
        let (partitions, fetch) = (self.positions.len() as u64, env.cluster.flow.fetch);
        let cpu = env.cluster.topology.component_of(self.task).cpu;
        let least = if partitions > 100 { fetch.min(8) } else { 1 };
        at_once(cpu * partitions, fetch).max(least)
    }

    /// Whether it may read new records: the job is not about to end, the broker still has the next
    /// ones, no slower source may have to come first, and few enough are under way.
    pub(crate) fn may_read(&self, recovery: &Recovery) -> bool {
        let max_pending = recovery.acking().map_or(u32::MAX, |of| of.max_pending);
        let under_way = self.tracker.as_ref().map_or(0, |tracker| tracker.pending.under_way());
        let waits = self.time.as_ref().is_some_and(|time| time.may_wait());
        let waits = waits || self.awaits_batch(recovery);
        !self.ended
            && !self.inactive
            && self.lost.is_empty()
            && !waits
            && under_way < max_pending as usize
    }

    /// Whether an answer is awaited.
    pub(crate) fn is_fetching(&self) -> bool {
        self.fetching
    }

    /// The awaited answer will not come.
    pub(crate) fn forget_fetch(&mut self) {
        self.fetching = false;
    }

    /// After an answer: asks again at once if there was a full one, rests otherwise.
    pub(crate) fn poll_again(&mut self, stalled: bool, env: &mut Env) {
        if !self.is_idle() || stalled || self.awaits_batch(&env.cluster.recovery) {
            return;
        }
        self.rest(env);
    }

    fn rest(&mut self, env: &mut Env) {
        if !core::mem::replace(&mut self.resting, true) {
            let token = timer_tokens::poll(self.task, env.generation);
            env.cx.set_timer(env.lane(self.task), env.cluster.flow.poll, token);
        }
    }

    /// The slowest of all sources that wait for one another has come to this time.
    pub(crate) fn align(&mut self, slowest: i64) {
        if let Some(time) = &mut self.time {
            time.slowest = slowest;
        }
    }

    /// The partitions with aligned watermarks.
    pub(crate) fn aligned_partitions(&self) -> impl Iterator<Item = AlignedPartition> {
        self.positions.iter().filter_map(|next| self.time.as_ref()?.aligned(*next))
    }

    /// The poll timer fired.
    pub(crate) fn rested(&mut self) {
        self.resting = false;
    }

    /// Turns records into tuples.
    pub(crate) fn records(
        &mut self,
        records: &Records,
        outbox: &mut Outbox,
        env: &mut Env,
    ) -> Result<(), Failed> {
        self.fetching = false;
        if self.ended {
            return Ok(());
        }
        let cluster = env.cluster;
        let component = cluster.topology.component_of(self.task);
        let count: u64 = records.ranges.iter().map(|(_, from, to)| to - from).sum();
        env.work(self.task, component.cpu, count);
        let (mut full, limit) = (false, u64::from(self.limit(env)));
        let mut cx = Emitter::new((self.task, component), (None, None), outbox, env);
        if let Some(time) = &mut self.time
            && let Some(next) = time.answered(records, &self.positions, &mut cx)
        {
            time.tick(next, self.task, &mut cx);
        }
        for &(partition, from, to) in &records.ranges {
            let log = &records.log.partitions[usize::from(partition.0)];
            if cluster.medium.is_queue() {
                for offset in from..to {
                    let root = Root::new(partition, offset);
                    self.read_seldom(root, &log.records()[offset as usize], &mut cx)?;
                }
                full = true;
                continue;
            }
            if let Some(tracker) = self.tracker.as_ref().filter(|tracker| tracker.reads_again()) {
                // One record each, wherever it lies.
                let root = Root::new(partition, from);
                if !tracker.pending.is_waiting(root) {
                    cx.env.cx.probe(Probe::OldRecordsSkipped);
                    continue;
                }
                self.read_seldom(root, &log.records()[from as usize], &mut cx)?;
                let next = Root::new(partition, from + 1);
                let is_old = |at: &Root| at.partition() == partition && next < *at;
                if self.positions.iter().any(is_old) && cx.env.cx.bug(PlantedBug::NextReadAgain) {
                    self.read_seldom(next, &log.records()[next.offset() as usize], &mut cx)?;
                }
                continue;
            }
            let Some((at, from)) = self.wanted(partition, from, to, cx.env) else { continue };
            full |= to - from == limit;
            let to = self.ends.as_mut().map_or(to, |ends| ends.look(at, to));
            let of_partition = || self.partitions.remove(&partition).unwrap_or(Value::Null);
            cx.remembered = component.remembers.then(of_partition);
            let first = Root::new(partition, from);
            let unread = &log.records()[from as usize..to.max(from) as usize];
            for (root, record) in (first.0..).zip(unread) {
                self.positions[at] = Root(root + 1);
                self.read(Root(root), record, &mut cx)?;
            }
            if let Some(value) = cx.remembered.take().filter(|value| *value != Value::Null) {
                self.partitions.insert(partition, value);
            }
        }
        env.tell();
        self.settle(env);
        for &(partition, asked, start) in &records.gone {
            self.gone(Root::new(partition, asked), start, env);
        }
        // A batch ends where there is no more, and with the interval at the latest; one that must
        // have the same records each time, when it has them.
        let interval = cluster.checkpoint.interval;
        let is_whole = self.ends.as_ref().is_none_or(|ends| ends.is_whole(&self.positions));
        self.batch.take_if(|since| is_whole && (!full || env.cx.now().since(*since) >= interval));
        if full {
            self.poll(outbox.is_stalled(), env);
        }
        Ok(())
    }

    /// What of an answer is to be read: in which of its partitions, and from which offset on.
    /// Records from before its position have been read; beyond it, some would be missing.
    fn wanted(
        &mut self,
        partition: Partition,
        from: u64,
        to: u64,
        env: &mut Env,
    ) -> Option<(usize, u64)> {
        let at = self.positions.iter().position(|root| root.partition() == partition)?;
        let next = self.fetched()[at].offset();
        if from == next {
            return Some((at, from));
        }
        if env.cx.bug(PlantedBug::FetchedOffsetUnchecked) {
            return Some((at, from));
        }
        env.cx.probe(Probe::OldRecordsSkipped);
        (from < next && next < to).then_some((at, next))
    }

    /// The record that is next in a partition is not kept any more. What is missing cannot be read
    /// by anybody: this source says so and leaves the partition alone, for its owner to decide.
    fn gone(&mut self, asked: Root, start: u64, env: &mut Env) {
        let partition = asked.partition();
        if env.cx.bug(PlantedBug::OffsetResetSilent) {
            let next = self.positions.iter_mut().find(|next| **next == asked);
            return next.into_iter().for_each(|next| *next = Root::new(partition, start));
        }
        if !self.lost.contains(&partition) {
            self.lost.push(partition);
            let (task, generation) = (self.task, env.generation);
            let told = InputEvent::Lost { task, generation, next: asked, start };
            env.cx.observe(Observation::Input(told));
        }
    }

    /// A checkpoint is given up: its trigger, should it come yet, is no news.
    pub(crate) fn abort(&mut self, checkpoint: CheckpointId) {
        self.last_cut = self.last_cut.max(checkpoint);
    }

    #[inline(never)]
    fn read_seldom(&mut self, root: Root, record: &Record, cx: &mut Emitter) -> Result<(), Failed> {
        self.read(root, record, cx)
    }

    /// Turns one record into tuples.
    #[inline(always)]
    fn read(&mut self, root: Root, record: &Record, cx: &mut Emitter) -> Result<(), Failed> {
        let (task, generation, child) = (self.task, cx.env.generation, Child::ROOT);
        let number = self.tracker.as_mut().map(|tracker| tracker.pending.emitted(root));
        if let Some(number) = number {
            let follows = cx.env.cluster.recovery.follows();
            cx.outbox.follow(if follows { Tree::new(task, number) } else { Tree::NONE });
        }
        let (from, group) = (TaskId::BROKER, None);
        cx.env.note(Observation::Executed { task, from, generation, root, child, group });
        cx.begin(root, child, false);
        if let Some(time) = &mut self.time {
            time.before(root, cx);
        }
        let outcome = self.spout.next(record, cx);
        let unused = cx.unused();
        if unused != 0 {
            cx.env.note(Observation::Ended { task, generation, root, unused });
        }
        outcome.map_err(|error| cx.on_error(error))?;
        if let Some(time) = &mut self.time {
            if let Some(error) = cx.untimed.take() {
                return Err(cx.on_error(error));
            }
            time.after(root, cx);
        }
        if let (Some(number), Some(tracker)) = (number, &mut self.tracker) {
            let verdict = tracker.acker.init(root, number, cx.outbox.edges());
            self.judged(root, number, verdict, cx.env);
        }
        Ok(())
    }

    /// Something became of a tree.
    pub(crate) fn judged(
        &mut self,
        root: Root,
        number: u16,
        verdict: Option<TreeVerdict>,
        env: &mut Env,
    ) {
        let (Some(tracker), Some(verdict)) = (&mut self.tracker, verdict) else { return };
        let (task, generation) = (self.task, env.generation);
        let (news, told) = match verdict {
            TreeVerdict::Acked => {
                let told = Acking::Acked { task, generation, root };
                (tracker.pending.acked(root, number), told)
            }
            TreeVerdict::Failed => {
                let timed_out = false;
                let told = Acking::Failed { task, generation, root, timed_out };
                (tracker.pending.failed(root, number), told)
            }
        };
        if !news {
            return env.cx.probe(Probe::LateTree);
        }
        env.tell();
        env.cx.observe(Observation::Acking(told));
        match verdict {
            TreeVerdict::Acked => self.spout.ack(root),
            TreeVerdict::Failed => {
                tracker.gave_up(task, root, env);
                self.spout.fail(root);
            }
        }
        if env.cluster.medium.is_queue() {
            let (done, failed) = &mut self.settled;
            if verdict == TreeVerdict::Acked { done } else { failed }.push(root);
        }
    }

    /// The time of its records makes a turn.
    pub(crate) fn turn(&mut self, env: &mut Env) {
        let Some(tracker) = &mut self.tracker else { return };
        if !tracker.acker.is_due() || !env.cx.bug(PlantedBug::AckerWithoutTicks) {
            tracker.acker.rotate();
        }
        let timed_out = tracker.pending.rotate();
        self.fail(&timed_out, true, env);
        if env.cluster.medium.is_queue() {
            self.settled.1.extend(timed_out);
            self.settle(env);
        }
    }

    /// Gives records up: their time is over, or they are lost.
    pub(crate) fn fail(&mut self, roots: &[Root], timed_out: bool, env: &mut Env) {
        let Some(tracker) = &mut self.tracker else { return };
        let (task, generation) = (self.task, env.generation);
        for &root in roots {
            if timed_out {
                env.cx.probe(Probe::TreeTimedOut);
            }
            let told = Acking::Failed { task, generation, root, timed_out };
            env.cx.observe(Observation::Acking(told));
            tracker.gave_up(task, root, env);
            self.spout.fail(root);
        }
    }

    /// Number of trees that its acker has not seen the end of.
    pub(crate) fn trees(&self) -> u64 {
        self.tracker.as_ref().map_or(0, |tracker| tracker.acker.trees())
    }

    /// Event time in its partitions; none unless it makes watermarks.
    pub(crate) fn times(&self) -> &[PartitionTime] {
        self.time.as_ref().map_or(&[], |time| &time.progress.partitions)
    }

    /// Whether it reads no more in this generation, because the job was to end with a savepoint.
    pub(crate) fn has_stopped(&self) -> bool {
        self.ended
    }

    /// Whether a trigger is news.
    pub(crate) fn may_cut(&self, checkpoint: CheckpointId) -> bool {
        checkpoint > self.last_cut
    }

    /// This source's part of a checkpoint: its positions.
    pub(crate) fn cut(&mut self, barrier: Barrier, env: &mut Env) -> Snapshot {
        let checkpoint = barrier.checkpoint;
        self.last_cut = checkpoint;
        if let Some(ends) = &mut self.ends {
            ends.cut(checkpoint);
        }
        self.ended |= barrier.kind.stops();
        let (task, generation) = (self.task, env.generation);
        env.cx.observe(Observation::Cut { task, generation, checkpoint });
        for &next in &self.positions {
            env.cx.observe(Observation::Position { task, generation, checkpoint, next });
        }
        self.snapshot(env)
    }

    /// The record to read next, for each of its partitions.
    pub(crate) fn positions(&self) -> &[Root] {
        &self.positions
    }

    /// All that it has to know to continue elsewhere.
    pub(crate) fn snapshot(&self, env: &Env) -> Snapshot {
        let time = self.time.as_ref().map(|time| time.progress.clone()).unwrap_or_default();
        let ends = self.ends.as_ref().map_or_else(Vec::new, |ends| ends.next().to_vec());
        let kept = SourceState { partitions: self.partitions.clone(), time, ends };
        let component = env.cluster.topology.component_of(self.task);
        let operator = kept.encode(component, &env.cluster.recovery);
        Snapshot { positions: self.positions.clone(), operator, ..Snapshot::default() }
    }
}
