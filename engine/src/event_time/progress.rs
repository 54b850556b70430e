//! The watermarks of a source task: of each of its partitions the highest time so far less the
//! allowed disorder, and of these the lowest (Flink's `BoundedOutOfOrdernessWatermarks` and
//! `WatermarkOutputMultiplexer`).
//!
//! They follow from the records alone, so that a replay repeats them; but for one thing: that a
//! partition is idle is decided by the clock. Then, and when there is something to say before the
//! first record, the task says it in an execution without a record, a *tick*.

use alloc::vec::Vec;

use stormglass_sim::time::Span;

use crate::api::time::{BEGINNING, END, WatermarkStrategy};
use crate::event_time::clock::{Mark, are_idle, lowest};
use crate::model::codec::{Decode, Encode};
use crate::model::ids::{Partition, Root};
use crate::planted::PlantedBug;

/// How far event time has come in a source task. It is part of a checkpoint.
#[derive(Clone, PartialEq, Eq, Debug, Default, Encode, Decode)]
pub struct SourceProgress {
    /// By partition, ascending.
    pub partitions: Vec<PartitionTime>,
    /// The last watermark that was sent; none since the last start from a savepoint.
    pub sent: Option<i64>,
    /// Whether the task has said that it is idle.
    pub idle: bool,
    /// Ticks so far.
    pub ticks: u32,
}

/// Event time in one partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct PartitionTime {
    /// Which.
    pub partition: Partition,
    /// The highest time so far; none before the first.
    pub highest: Option<i64>,
    /// It does not hold the others back for now.
    pub idle: bool,
    /// Its last record has been read.
    pub ended: bool,
}

/// A partition whose spout aligns watermarks, and that is not idle.
#[derive(Clone, Copy, Debug)]
pub struct AlignedPartition {
    /// The record that is read next.
    pub next: Root,
    /// The watermark of the partition.
    pub watermark: i64,
    /// How far it may be ahead of the slowest partition.
    pub drift: Span,
}

impl PartitionTime {
    pub(crate) fn watermark(&self, disorder: i64) -> i64 {
        match self.highest {
            _ if self.ended => END,
            None => BEGINNING,
            Some(highest) => highest.saturating_sub(disorder).saturating_sub(1),
        }
    }
}

impl SourceProgress {
    /// Takes up the partitions of a task at their next records; `is_end` says whether there is one.
    pub(crate) fn begin(&mut self, positions: &[Root], is_end: impl Fn(Root) -> bool) {
        let before = core::mem::take(&mut self.partitions);
        let known = |partition| before.iter().find(|of| of.partition == partition).copied();
        self.partitions.extend(positions.iter().map(|next| {
            let partition = next.partition();
            let fresh = PartitionTime { partition, highest: None, idle: false, ended: false };
            PartitionTime { ended: is_end(*next), ..known(partition).unwrap_or(fresh) }
        }));
        self.partitions.sort_by_key(|of| of.partition);
    }

    /// Gives a new task's share what belongs to the partitions that it reads. It says again what it
    /// knows: those who hear it may be others.
    pub(crate) fn share(self, into: &mut SourceProgress, reads: impl Fn(Partition) -> bool) {
        into.partitions.extend(self.partitions.into_iter().filter(|of| reads(of.partition)));
        into.ticks = into.ticks.max(self.ticks);
    }

    fn of(&mut self, partition: Partition) -> Option<&mut PartitionTime> {
        self.partitions.iter_mut().find(|of| of.partition == partition)
    }

    /// The next record of a partition is to be read. Some if that has to be told before.
    pub(crate) fn wake(&mut self, partition: Partition) -> Option<Mark> {
        if let Some(of) = self.of(partition) {
            of.idle = false;
        }
        core::mem::take(&mut self.idle).then_some(Mark::Active)
    }

    /// A record was read, whose tuples bear times up to this one.
    pub(crate) fn read(&mut self, partition: Partition, time: Option<i64>, is_last: bool) {
        if let Some(of) = self.of(partition) {
            of.highest = of.highest.max(time);
            of.ended |= is_last;
        }
    }

    /// Nothing comes for now in a partition.
    pub(crate) fn rest(&mut self, partition: Partition) {
        if let Some(of) = self.of(partition).filter(|of| !of.ended) {
            of.idle = true;
        }
    }

    /// Whether a partition may still have a say.
    pub(crate) fn is_awake(&self, partition: Partition) -> bool {
        self.partitions.iter().any(|of| of.partition == partition && !of.idle && !of.ended)
    }

    /// How far the slowest partition has come that may still have a say.
    pub(crate) fn slowest(&self, disorder: i64) -> i64 {
        let awake = self.partitions.iter().filter(|of| !of.idle);
        awake.map(|of| of.watermark(disorder)).min().unwrap_or(END)
    }

    /// Whether a partition has come further than this.
    pub(crate) fn is_beyond(&self, partition: Partition, latest: i64, disorder: i64) -> bool {
        let of = self.partitions.iter().find(|of| of.partition == partition);
        of.is_some_and(|of| !of.ended && of.watermark(disorder) > latest)
    }

    /// Whether the end was told.
    pub(crate) fn is_told(&self) -> bool {
        self.sent == Some(END)
    }

    /// What there is to send: the next watermark if it is far enough ahead, then whether all is
    /// idle.
    pub(crate) fn news(
        &mut self,
        strategy: &WatermarkStrategy,
        mut bug: impl FnMut(PlantedBug) -> bool,
    ) -> [Option<Mark>; 2] {
        let mut disorder = strategy.disorder.as_millis();
        if disorder > 0 && bug(PlantedBug::DisorderIgnored) {
            disorder = 0;
        }
        let all = self.partitions.iter().map(|of| (of.watermark(disorder), of.idle));
        let (now, rests) = (lowest(all.clone()), are_idle(all));
        let sent = self.sent.unwrap_or(BEGINNING);
        let is_due = now > sent
            && (now >= sent.saturating_add(strategy.every.as_millis()) || now == END || rests);
        if is_due {
            self.sent = Some(now);
        }
        let news =
            [is_due.then_some(Mark::Watermark(now)), (rests && !self.idle).then_some(Mark::Idle)];
        self.idle = rests;
        news
    }
}
