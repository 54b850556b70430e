//! Watermark generation in a source task.
//!
//! Event time is tracked per partition. Watermarks normally follow a record. When a partition ends
//! or becomes idle without one, a *tick* emits them instead. A `Root` identifies an input record by
//! partition and offset; `next` is the next unread one.

use alloc::boxed::Box;
use alloc::vec::Vec;

use stormglass_api::ids::{Child, ControlSender, Partition, Root, Sender, TaskId, Tree};
use stormglass_api::log::{InputLog, PartitionEnd};
use stormglass_api::time::source_watermarks::{AlignedPartition, SourceProgress};
use stormglass_api::time::task_watermark::WatermarkEvent;
use stormglass_api::time::{END, WatermarkStrategy};
use stormglass_api::topology::Component;
use stormglass_cluster::message::Message;
use stormglass_cluster::message::fetch::Records;
use stormglass_sim::time::{Instant, Span};

use crate::task::bugs;
use crate::task::emitter::Emitter;
use crate::task::links::Env;

/// Event-time state of a source task.
#[derive(Clone, Debug)]
pub(super) struct SourceTime {
    pub(super) strategy: WatermarkStrategy,
    pub(super) progress: SourceProgress,
    /// The broker's log, known after the first reply.
    log: Option<InputLog>,
    /// Number of fetch replies.
    pub(super) replies: u64,
    last_record_at: Vec<(Partition, Instant)>,
    /// Event time of the slowest source task, as the coordinator last sent it.
    pub(super) slowest: i64,
    last_report_at: Option<Instant>,
    /// The ticks that have emitted a watermark or a status since a record last emitted one.
    last_ticks: Vec<Tick>,
    /// Whether the final watermark or the idle status was sent in an older generation, and so may
    /// have been lost.
    must_repeat_status: bool,
    /// Set by [`bugs::IDLENESS_SKIPPED`].
    hides_idleness: bool,
}

/// A source execution that reads no record, and only emits watermarks or an idle status.
#[derive(Clone, Copy, Debug)]
struct Tick {
    next: Root,
    id: Child,
    marks: [Option<WatermarkEvent>; 3],
}

impl Tick {
    fn emit(&self, cx: &mut Emitter) {
        cx.begin(self.next, self.id, false);
        cx.observe_executed(Sender::BROKER, None);
        // No record is read, so these watermarks belong to no tuple tree.
        cx.outbox.begin_tree(Tree::NONE);
        self.marks.iter().flatten().for_each(|mark| cx.emit_mark(*mark));
    }
}

/// Interval at which a source reports its event time for watermark alignment. Flink's
/// `pipeline.watermark-alignment` update interval is 1 s.
const ALIGNMENT_INTERVAL: Span = Span::millis(500);

impl SourceTime {
    /// Returns `None` unless the component generates watermarks.
    pub(super) fn new(component: &Component) -> Option<Box<Self>> {
        let strategy = component.timing.source?.strategy;
        Some(Box::new(SourceTime {
            strategy,
            progress: SourceProgress::default(),
            log: None,
            replies: 0,
            last_record_at: Vec::new(),
            slowest: END,
            last_report_at: None,
            last_ticks: Vec::new(),
            must_repeat_status: false,
            hides_idleness: false,
        }))
    }

    pub(super) fn is_aligned(&self) -> bool {
        self.strategy.drift.is_some()
    }

    /// Returns the event time of the partition of `next`, if it is active and watermarks are
    /// aligned.
    pub(super) fn aligned_partition(&self, next: Root) -> Option<AlignedPartition> {
        let mut active = self.progress.partitions.iter().filter(|progress| !progress.is_idle);
        let time = active.find(|progress| progress.partition == next.partition())?;
        let watermark = time.watermark(self.strategy.disorder.as_millis());
        Some(AlignedPartition { next, watermark, drift: self.strategy.drift? })
    }

    /// Sends the task's event time to the coordinator, if watermarks are aligned and it is due.
    pub(super) fn report(&mut self, task: TaskId, env: &mut Env) {
        if self.is_aligned()
            && self.last_report_at.is_none_or(|last| env.cx.now().since(last) >= ALIGNMENT_INTERVAL)
        {
            self.last_report_at = Some(env.cx.now());
            let time = self.progress.min_watermark(self.strategy.disorder.as_millis());
            let (generation, from) = (env.generation, ControlSender::Task(task));
            env.send_to_coordinator(Message::SourceTime { generation, from, time });
        }
    }

    /// Removes from `from` the partitions that are too far ahead of the slowest one, local or
    /// remote.
    pub(super) fn align(&self, from: &mut Vec<Root>) {
        let Some(drift) = self.strategy.drift else { return };
        let disorder = self.strategy.disorder.as_millis();
        let local_slowest = self.progress.min_watermark(disorder);
        let latest = local_slowest.min(self.slowest).saturating_add(drift.as_millis());
        from.retain(|next| !self.progress.is_ahead_of(next.partition(), latest, disorder));
    }

    /// Whether `next` lies past the last record of a bounded partition.
    #[inline]
    fn is_end(&self, next: Root) -> bool {
        let partition = usize::from(next.partition().0);
        let log = self.log.as_ref().filter(|log| !log.is_unbounded);
        log.map(|log| &log.partitions[partition]).is_some_and(|log| match log.end() {
            PartitionEnd::Known => next.offset() >= log.len(),
            PartitionEnd::Open | PartitionEnd::Sealed => self.progress.has_ended(next.partition()),
        })
    }

    /// Handles a fetch reply. Returns the position of a partition that must be announced as
    /// finished or idle before any record is read.
    pub(super) fn on_fetch_reply(
        &mut self,
        records: &Records,
        positions: &[Root],
        cx: &mut Emitter,
    ) -> Option<Root> {
        let now = cx.env.cx.now();
        self.replies += 1;
        if self.log.is_none() {
            self.log = Some(records.log.clone());
            self.hides_idleness =
                self.strategy.idle.is_some() && cx.is_planted(bugs::IDLENESS_SKIPPED);
            self.last_record_at = positions.iter().map(|next| (next.partition(), now)).collect();
            self.init_partitions(positions);
            let all_ended = self.progress.partitions.iter().all(|progress| progress.has_ended);
            let must_announce = all_ended && !self.progress.has_sent_end();
            return positions.first().copied().filter(|_| must_announce);
        }
        for (partition, last_record_at) in &mut self.last_record_at {
            if records.ranges.iter().any(|(other, ..)| other == partition) {
                *last_record_at = now;
            }
        }
        let idle = self.strategy.idle?;
        let has_become_idle = |next: &&Root| {
            let entry =
                self.last_record_at.iter().find(|(partition, _)| *partition == next.partition());
            entry.is_some_and(|(_, heard)| now.since(*heard) >= idle)
                && self.progress.is_active(next.partition())
        };
        positions.iter().find(has_become_idle).copied()
    }

    /// Returns the time at which the next partition becomes idle, unless it gets a record.
    pub(super) fn next_idleness(&self) -> Option<Instant> {
        let idle = self.strategy.idle.filter(|_| !self.hides_idleness)?;
        let active =
            self.last_record_at.iter().filter(|(partition, _)| self.progress.is_active(*partition));
        active.map(|(_, heard)| *heard + idle).min()
    }

    /// Marks the partition of `next` as idle, and emits the resulting watermark or status without a
    /// record.
    pub(super) fn tick(&mut self, next: Root, cx: &mut Emitter) {
        self.progress.mark_idle(next.partition());
        self.emit_tick(next, Child::tick, None, cx);
    }

    /// Emits the last ticks again. They keep their ids, so the outputs that they cause keep theirs.
    pub(super) fn repeat_ticks(&self, cx: &mut Emitter) {
        self.last_ticks.iter().for_each(|tick| tick.emit(cx));
    }

    /// Called when the task keeps its state through a restart, which may have lost its last status.
    pub(super) fn on_continued(&mut self) {
        self.must_repeat_status = self.progress.has_sent_end() || self.progress.is_idle;
    }

    /// Replaces the last ticks with one that repeats the final watermark or the idle status, if a
    /// restart may have lost it. Returns whether it did. The tick gets a new id, because no output
    /// of an older tick was rolled back.
    pub(super) fn renew_status(&mut self, next: Root) -> bool {
        let progress = &mut self.progress;
        let is_due = core::mem::take(&mut self.must_repeat_status)
            && (progress.has_sent_end() || progress.is_idle);
        if is_due {
            progress.ticks += 1;
            let watermark = progress.last_watermark.map(WatermarkEvent::Watermark);
            let idle = (!progress.has_sent_end()).then_some(WatermarkEvent::Idle);
            let (id, marks) = (Child::tick(progress.ticks), [None, watermark, idle]);
            self.last_ticks = alloc::vec![Tick { next, id, marks }];
        }
        is_due
    }

    /// Ends the partitions whose last records a queue has removed, each with a tick.
    pub(super) fn end_skipped_partitions(&mut self, positions: &[Root], cx: &mut Emitter) {
        for next in positions {
            if self.is_end(*next) && !self.progress.has_ended(next.partition()) {
                self.progress.on_record(next.partition(), None, true);
                self.tick(*next, cx);
            }
        }
    }

    /// Ends the sealed partitions whose records are all read, each with a tick.
    pub(super) fn end_sealed_partitions(
        &mut self,
        records: &Records,
        positions: &[Root],
        cx: &mut Emitter,
    ) {
        if !records.log.is_unbounded {
            for next in positions.iter() {
                let partition = next.partition();
                let end = records.log.partitions[usize::from(partition.0)].sealed_end();
                if end == Some(next.offset()) && !self.progress.has_ended(partition) {
                    self.end_partition(*next, cx);
                }
            }
        }
    }

    /// Ends all partitions at their positions, each with a tick.
    pub(super) fn drain(&mut self, positions: &[Root], cx: &mut Emitter) {
        if self.log.is_none() {
            // Without a fetch reply, the partitions are not set yet.
            self.log = Some(cx.env.cluster.input.clone());
            self.init_partitions(positions);
        }
        for next in positions {
            self.end_partition(*next, cx);
            if positions.len() > 1 && cx.is_planted(bugs::DRAIN_ENDS_ONE_PARTITION) {
                break;
            }
        }
    }

    fn init_partitions(&mut self, positions: &[Root]) {
        let mut progress = self.progress.clone();
        progress.init_partitions(positions, |next| self.is_end(next));
        self.progress = progress;
    }

    fn end_partition(&mut self, next: Root, cx: &mut Emitter) {
        let active = self.progress.mark_active(next.partition());
        self.progress.on_record(next.partition(), None, true);
        self.emit_tick(next, Child::end_tick, active, cx);
    }

    /// Emits a tick with the watermark and status that are now due, preceded by `active` if the
    /// source has just become active. `id` turns the tick's number into its id.
    fn emit_tick(
        &mut self,
        next: Root,
        id: fn(u32) -> Child,
        active: Option<WatermarkEvent>,
        cx: &mut Emitter,
    ) {
        self.progress.ticks += 1;
        let [watermark, idle] = self.progress.poll_events(&self.strategy, |bug| cx.is_planted(bug));
        let tick = Tick { next, id: id(self.progress.ticks), marks: [active, watermark, idle] };
        tick.emit(cx);
        if tick.marks.iter().any(Option::is_some) {
            self.last_ticks.push(tick);
        }
    }

    /// Reactivates the record's partition if it was idle.
    #[inline]
    pub(super) fn before_record(&mut self, record: Root, cx: &mut Emitter) {
        if let Some(mark) = self.progress.mark_active(record.partition()) {
            self.last_ticks.clear();
            cx.emit_mark(mark);
        }
    }

    /// Advances event time after a record, and emits the resulting watermark, if any.
    #[inline]
    pub(super) fn after_record(&mut self, record: Root, cx: &mut Emitter) {
        let next = Root::new(record.partition(), record.offset() + 1);
        let is_last = self.is_end(next) && !cx.is_planted(bugs::END_OF_INPUT_MISSED);
        self.progress.on_record(record.partition(), cx.take_max_time(), is_last);
        let marks = self.progress.poll_events(&self.strategy, |bug| cx.is_planted(bug));
        for mark in marks.iter().flatten() {
            self.last_ticks.clear();
            cx.emit_mark(*mark);
        }
    }
}
