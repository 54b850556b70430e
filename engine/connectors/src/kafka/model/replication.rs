//! Replication support in a partition log: leader epochs, truncation and the high watermark.
//!
//! Each batch has the epoch of the leader that appended it. Two logs are equal up to the end of the
//! latest epoch that both know, and a follower drops the rest (KIP-101, KIP-279).

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::kafka::model::log::{LeaderEpoch, LogSegment, TopicLog};
use crate::kafka::model::record::StoredBatch;
use crate::kafka::model::settings::TopicSettings;

impl TopicLog {
    pub(crate) fn epochs(&self) -> &[LeaderEpoch] {
        &self.epochs
    }

    /// Makes all later batches belong to a leader epoch.
    pub(crate) fn begin_epoch(&mut self, epoch: u32) {
        self.epochs.retain(|known| known.start < self.end);
        assert!(self.epochs.last().is_none_or(|last| last.epoch <= epoch), "epochs never decrease");
        if self.epochs.last().is_none_or(|last| last.epoch < epoch) {
            self.epochs.push(LeaderEpoch { epoch, start: self.end });
        }
    }

    /// Makes the records below an offset readable, and no others.
    pub(crate) fn set_high_watermark(&mut self, offset: u64) {
        self.high_watermark = Some(offset);
    }

    /// Appends a batch that a leader has validated. Compaction may have left a gap before it.
    pub(crate) fn append_replica(
        &mut self,
        batch: StoredBatch,
        settings: &TopicSettings,
        now: i64,
    ) {
        assert!(batch.base_offset >= self.end, "a replica's batches do not overlap");
        self.epochs.retain(|known| known.start < self.end);
        self.end = batch.base_offset;
        self.begin_epoch(batch.leader_epoch);
        self.push(batch, settings, now);
    }

    /// Returns the offset up to which this log equals that of a leader with these epochs.
    pub(crate) fn common_end(&self, leader: &[LeaderEpoch]) -> u64 {
        let mut end = self.end;
        // Find the latest epoch that both logs know. They match until it ends in either log.
        for local in self.epochs.iter().rev() {
            if let Some(index) = leader.iter().position(|other| other.epoch == local.epoch) {
                return leader.get(index + 1).map_or(end, |next| end.min(next.start));
            }
            end = local.start;
        }
        end
    }

    /// Removes the batches from offset `end` on, which is the start of a batch.
    pub(crate) fn truncate(&mut self, end: u64, now: i64) {
        assert!(end <= self.end, "truncation adds no offset");
        if end <= self.start {
            let epochs = core::mem::take(&mut self.epochs);
            return self.restart_at(end, &epochs, now);
        }
        self.segments.retain(|segment| segment.base < end);
        let last = self.segments.pop().expect("a segment has the log start offset");
        let mut rest = LogSegment::new(last.base, now);
        let kept = last.batches.iter().take_while(|batch| batch.last_offset < end);
        kept.for_each(|batch| rest.push((**batch).clone()));
        self.segments.push(Arc::new(rest));
        (self.end, self.first_dirty) = (end, self.first_dirty.min(end));
        self.epochs.retain(|known| known.start < end);
        // Rebuild the producer and transaction state from the remaining batches.
        self.producers.clear();
        self.aborted.clear();
        for batch in Vec::from_iter(self.batches_from(0).flatten().cloned()) {
            self.track_producer(&batch);
        }
    }

    /// Removes all batches and continues at offset `start`. Keeps those of `epochs` that began
    /// before it.
    pub(crate) fn restart_at(&mut self, start: u64, epochs: &[LeaderEpoch], now: i64) {
        *self = TopicLog {
            segments: Vec::from([Arc::new(LogSegment::new(start, now))]),
            start,
            end: start,
            first_dirty: start,
            epochs: epochs.iter().copied().filter(|known| known.start < start).collect(),
            high_watermark: self.high_watermark,
            ..TopicLog::new(now)
        };
    }
}
