//! The event time of a source task: what it says of it, and when.

use alloc::boxed::Box;
use alloc::vec::Vec;

use stormglass_sim::time::{Instant, Span};

use crate::api::time::{END, WatermarkStrategy};
use crate::api::topology::Component;
use crate::event_time::progress::{AlignedPartition, SourceProgress};
use crate::message::Message;
use crate::message::fetch::Records;
use crate::model::ids::{Child, Partition, Root, TaskId, Tree};
use crate::model::log::InputLog;
use crate::observation::Observation;
use crate::planted::PlantedBug;
use crate::task::emitter::Emitter;
use crate::task::links::Env;

/// Event time in a source task.
#[derive(Clone, Debug)]
pub(super) struct SourceTime {
    strategy: WatermarkStrategy,
    pub(super) progress: SourceProgress,
    /// What the broker has, once it has answered.
    log: Option<InputLog>,
    /// When each partition gave a record last.
    heard: Vec<(Partition, Instant)>,
    /// How far the slowest source has come, and when this one told of itself last.
    pub(super) slowest: i64,
    told: Option<Instant>,
}

/// How often a source says how far it has come, if others wait for it (Flink's
/// `pipeline.watermark-alignment` update interval, there 1 s).
const ALIGNMENT: Span = Span::millis(500);

impl SourceTime {
    /// None unless the component makes watermarks.
    pub(super) fn new(component: &Component) -> Option<Box<Self>> {
        let (_, _, strategy) = component.timing.source?;
        let (progress, log, heard) = (SourceProgress::default(), None, Vec::new());
        let (slowest, told) = (END, None);
        Some(Box::new(SourceTime { strategy, progress, log, heard, slowest, told }))
    }

    /// Whether sources wait for slower ones.
    pub(super) fn may_wait(&self) -> bool {
        self.strategy.drift.is_some()
    }

    /// Event time in the partition of a position, if it has to wait for others or they for it.
    pub(super) fn aligned(&self, next: Root) -> Option<AlignedPartition> {
        let mut awake = self.progress.partitions.iter().filter(|of| !of.idle);
        let time = awake.find(|of| of.partition == next.partition())?;
        let watermark = time.watermark(self.strategy.disorder.as_millis());
        Some(AlignedPartition { next, watermark, drift: self.strategy.drift? })
    }

    /// Leaves out partitions that have to wait for slower ones, here or elsewhere.
    pub(super) fn align(&mut self, from: &mut Vec<Root>, task: TaskId, env: &mut Env) {
        let Some(drift) = self.strategy.drift else { return };
        let disorder = self.strategy.disorder.as_millis();
        let here = self.progress.slowest(disorder);
        if self.told.is_none_or(|told| env.cx.now().since(told) >= ALIGNMENT) {
            self.told = Some(env.cx.now());
            let (generation, time) = (env.generation, here);
            env.tell_coordinator(Message::SourceTime { generation, task, time });
        }
        let latest = here.min(self.slowest).saturating_add(drift.as_millis());
        from.retain(|next| !self.progress.is_beyond(next.partition(), latest, disorder));
    }

    fn is_end(&self, next: Root) -> bool {
        let partition = usize::from(next.partition().0);
        let log = self.log.as_ref().filter(|log| !log.endless);
        log.is_some_and(|log| next.offset() >= log.partitions[partition].len())
    }

    /// The broker answered. Some if that has to be told before anything is read: a partition at its
    /// end, or one that has become idle.
    pub(super) fn answered(
        &mut self,
        records: &Records,
        positions: &[Root],
        cx: &mut Emitter,
    ) -> Option<Root> {
        let now = cx.env.cx.now();
        if self.log.is_none() {
            self.log = Some(records.log.clone());
            self.heard = positions.iter().map(|next| (next.partition(), now)).collect();
            let mut progress = core::mem::take(&mut self.progress);
            progress.begin(positions, |next| self.is_end(next));
            self.progress = progress;
            let all_ended = self.progress.partitions.iter().all(|of| of.ended);
            return positions.first().copied().filter(|_| all_ended && !self.progress.is_told());
        }
        for (partition, heard) in &mut self.heard {
            if records.ranges.iter().any(|(of, ..)| of == partition) {
                *heard = now;
            }
        }
        let idle = self.strategy.idle?;
        let rests = |next: &&Root| {
            let of = self.heard.iter().find(|(of, _)| *of == next.partition());
            of.is_some_and(|(_, heard)| now.since(*heard) >= idle)
                && self.progress.is_awake(next.partition())
        };
        positions.iter().find(rests).copied()
    }

    /// Says something of event time without a record.
    pub(super) fn tick(&mut self, next: Root, task: TaskId, cx: &mut Emitter) {
        self.progress.ticks += 1;
        let (generation, from, group) = (cx.env.generation, TaskId::BROKER, None);
        let (root, child) = (next, Child::tick(self.progress.ticks));
        cx.env.note(Observation::Executed { task, from, generation, root, child, group });
        cx.begin(root, child, false);
        // No record is read, so no acker expects these marks.
        cx.outbox.follow(Tree::NONE);
        self.progress.rest(next.partition());
        self.tell(cx);
    }

    /// A record is about to be read.
    pub(super) fn before(&mut self, record: Root, cx: &mut Emitter) {
        if let Some(mark) = self.progress.wake(record.partition()) {
            cx.mark(mark);
        }
    }

    /// A record was read.
    pub(super) fn after(&mut self, record: Root, cx: &mut Emitter) {
        let next = Root::new(record.partition(), record.offset() + 1);
        let is_last = self.is_end(next) && !cx.env.cx.bug(PlantedBug::EndOfInputMissed);
        self.progress.read(record.partition(), cx.take_highest(), is_last);
        self.tell(cx);
    }

    fn tell(&mut self, cx: &mut Emitter) {
        let news = self.progress.news(&self.strategy, |bug| cx.env.cx.bug(bug));
        news.into_iter().flatten().for_each(|mark| cx.mark(mark));
    }
}
