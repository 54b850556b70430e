//! Watermark generation in a source task. A partition's watermark lags its highest event time by
//! the out-of-orderness bound plus 1 ms, and the task's watermark is the minimum over its
//! partitions (Flink 1.20's `BoundedOutOfOrdernessWatermarks` and `WatermarkOutputMultiplexer`).
//!
//! Watermarks depend only on the records, so a replay repeats them. The exception is idleness,
//! which depends on the clock. To report idleness, or anything before its first record, the task
//! runs an execution without a record, called a *tick*.
//!
//! `disorder` is the out-of-orderness bound in milliseconds. A `Root` is the position of a record:
//! its partition and offset.

use alloc::vec::Vec;

use stormglass_sim::sorted::ColdSort;
use stormglass_sim::time::Span;

use crate::codec::{Decode, Encode};
use crate::ids::{Partition, Root};
use crate::planted::PlantedBug;
use crate::time::bugs;
use crate::time::task_watermark::{WatermarkEvent, all_idle, combined_watermark};
use crate::time::{BEGINNING, END, WatermarkStrategy};

#[cfg(test)]
mod tests;

/// Event-time progress of a source task. Part of its snapshot.
#[derive(Clone, PartialEq, Eq, Debug, Default, Encode, Decode)]
pub struct SourceProgress {
    /// Progress of each partition, in ascending order.
    pub partitions: Vec<PartitionTime>,
    /// Last watermark that was sent; `None` at first and after a start from a savepoint.
    pub last_watermark: Option<i64>,
    /// Whether the task has told its subscribers that it is idle.
    pub is_idle: bool,
    /// Number of ticks so far, which gives each tick a unique id.
    pub ticks: u32,
}

/// Event time in one partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct PartitionTime {
    /// The input partition.
    pub partition: Partition,
    /// Highest event time so far; `None` before the first.
    pub highest: Option<i64>,
    /// Whether the partition is idle, so that it does not hold the watermark back.
    pub is_idle: bool,
    /// Whether the partition's last record has been read.
    pub has_ended: bool,
}

/// An active partition of a spout that uses watermark alignment.
#[derive(Clone, Copy, Debug)]
pub struct AlignedPartition {
    /// The record that is read next.
    pub next: Root,
    /// The partition's watermark in milliseconds.
    pub watermark: i64,
    /// Maximum lead over the slowest partition.
    pub drift: Span,
}

impl PartitionTime {
    /// Returns the partition's watermark: the highest event time minus `disorder` minus 1, in
    /// milliseconds. It is [`BEGINNING`] before the first record, and [`END`] after the last.
    #[inline]
    pub fn watermark(&self, disorder: i64) -> i64 {
        match self.highest {
            _ if self.has_ended => END,
            None => BEGINNING,
            Some(highest) => highest.saturating_sub(disorder).saturating_sub(1),
        }
    }
}

impl SourceProgress {
    /// Sets the task's partitions from their next read positions, keeping known progress. `is_end`
    /// returns whether a position is past the last record.
    pub fn init_partitions(&mut self, positions: &[Root], is_end: impl Fn(Root) -> bool) {
        let before = core::mem::take(&mut self.partitions);
        let known =
            |partition| before.iter().find(|progress| progress.partition == partition).copied();
        self.partitions.extend(positions.iter().map(|next| {
            let partition = next.partition();
            let fresh =
                PartitionTime { partition, highest: None, is_idle: false, has_ended: false };
            PartitionTime { has_ended: is_end(*next), ..known(partition).unwrap_or(fresh) }
        }));
        self.partitions.cold_sort_by_key(|progress| progress.partition);
    }

    /// Moves the progress of the partitions for which `reads` is true into a new task's state. The
    /// last watermark is not copied: the new task sends it again, because its receivers may differ.
    /// Nor is idleness, which the new task detects again.
    pub fn redistribute(self, into: &mut SourceProgress, reads: impl Fn(Partition) -> bool) {
        let moved = self.partitions.into_iter().filter(|progress| reads(progress.partition));
        into.partitions.extend(moved.map(|progress| PartitionTime { is_idle: false, ..progress }));
        into.ticks = into.ticks.max(self.ticks);
    }

    #[inline]
    fn partition_mut(&mut self, partition: Partition) -> Option<&mut PartitionTime> {
        self.partitions.iter_mut().find(|progress| progress.partition == partition)
    }

    /// Marks a partition active before its next record is read. Returns the status to send first if
    /// the task was idle.
    #[inline]
    pub fn mark_active(&mut self, partition: Partition) -> Option<WatermarkEvent> {
        if let Some(progress) = self.partition_mut(partition) {
            progress.is_idle = false;
        }
        core::mem::take(&mut self.is_idle).then_some(WatermarkEvent::Active)
    }

    /// Records that a record was read. `time` is the highest event time of its tuples.
    #[inline]
    pub fn on_record(&mut self, partition: Partition, time: Option<i64>, is_last: bool) {
        if let Some(progress) = self.partition_mut(partition) {
            progress.highest = progress.highest.max(time);
            progress.has_ended |= is_last;
        }
    }

    /// Marks a partition idle, unless it has ended.
    pub fn mark_idle(&mut self, partition: Partition) {
        if let Some(progress) = self.partition_mut(partition).filter(|progress| !progress.has_ended)
        {
            progress.is_idle = true;
        }
    }

    /// Whether the task has read the last record of a partition.
    #[inline]
    pub fn has_ended(&self, partition: Partition) -> bool {
        self.partitions.iter().any(|progress| progress.partition == partition && progress.has_ended)
    }

    /// Whether a partition is neither idle nor ended.
    #[inline]
    pub fn is_active(&self, partition: Partition) -> bool {
        self.partitions.iter().any(|progress| {
            progress.partition == partition && !progress.is_idle && !progress.has_ended
        })
    }

    /// Returns the minimum watermark of the partitions that are not idle.
    pub fn min_watermark(&self, disorder: i64) -> i64 {
        let active = self.partitions.iter().filter(|progress| !progress.is_idle);
        active.map(|progress| progress.watermark(disorder)).min().unwrap_or(END)
    }

    /// Whether a partition has not ended and its watermark is above `limit`.
    pub fn is_ahead_of(&self, partition: Partition, limit: i64, disorder: i64) -> bool {
        let progress = self.partitions.iter().find(|progress| progress.partition == partition);
        progress.is_some_and(|progress| !progress.has_ended && progress.watermark(disorder) > limit)
    }

    /// Whether the final watermark has been sent.
    pub fn has_sent_end(&self) -> bool {
        self.last_watermark == Some(END)
    }

    /// Returns the events to send: the next watermark if it has advanced far enough, then `Idle` if
    /// all partitions have just become idle.
    #[inline]
    pub fn poll_events(
        &mut self,
        strategy: &WatermarkStrategy,
        mut bug: impl FnMut(PlantedBug) -> bool,
    ) -> [Option<WatermarkEvent>; 2] {
        let mut disorder = strategy.disorder.as_millis();
        if disorder > 0 && bug(bugs::DISORDER_IGNORED) {
            disorder = 0;
        }
        // After most records, an active partition is still short of the next watermark.
        let sent = self.last_watermark.unwrap_or(BEGINNING);
        let due = sent.saturating_add(strategy.every.as_millis().max(1));
        let holds_back =
            |progress: &PartitionTime| !progress.is_idle && progress.watermark(disorder) < due;
        if !self.is_idle && self.partitions.iter().any(holds_back) {
            return [None; 2];
        }
        self.combine_partitions(strategy, disorder)
    }

    /// The slow path of `poll_events`: computes the task's watermark and idleness, and records what
    /// is sent.
    #[inline(never)]
    fn combine_partitions(
        &mut self,
        strategy: &WatermarkStrategy,
        disorder: i64,
    ) -> [Option<WatermarkEvent>; 2] {
        let statuses =
            self.partitions.iter().map(|progress| (progress.watermark(disorder), progress.is_idle));
        let (watermark, is_idle) = (combined_watermark(statuses.clone()), all_idle(statuses));
        let sent = self.last_watermark.unwrap_or(BEGINNING);
        // A watermark must advance by `strategy.every`, unless it is the final one or the task is
        // idle.
        let is_due = watermark > sent
            && !strategy.is_in_batch(sent, watermark)
            && (watermark >= sent.saturating_add(strategy.every.as_millis())
                || watermark == END
                || is_idle);
        if is_due {
            self.last_watermark = Some(watermark);
        }
        let events = [
            is_due.then_some(WatermarkEvent::Watermark(watermark)),
            (is_idle && !self.is_idle).then_some(WatermarkEvent::Idle),
        ];
        self.is_idle = is_idle;
        events
    }
}
