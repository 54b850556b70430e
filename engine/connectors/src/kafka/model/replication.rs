//! The rules of replication: the in-sync set, the high watermark, leader epochs and truncation.
//! The broker process and the brokers behind the wire protocol both follow them.
//!
//! Each batch has the epoch of the leader that appended it. Two logs are equal up to the end of the
//! latest epoch that both know, and a follower drops the rest (KIP-101, KIP-279).

use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use stormglass_cluster::model::command::LeaderAndIsr;
use stormglass_sim::time::{Instant, Span};

use crate::kafka::model::log::{LeaderEpoch, LogSegment, TopicLog};
use crate::kafka::model::record::StoredBatch;
use crate::kafka::model::settings::TopicSettings;

/// Time after its last catch-up within which a follower may join the in-sync set.
pub(crate) const CATCH_UP_TIME: Span = Span::secs(1);

/// The state that the leader of a partition keeps about its replicas, during one epoch.
#[derive(Clone, Debug)]
pub struct LeaderState {
    /// Log end at the election. These records may already be committed, so a replica needs them to
    /// join the in-sync set (KAFKA-7128).
    epoch_start: u64,
    /// In-sync set of the pending request to the controller. The request may take effect at any
    /// time, so commits also wait for these replicas (KIP-497).
    pub(crate) proposed_isr: u16,
    /// By broker index. The leader's own entry is not used.
    pub(crate) followers: Vec<FollowerProgress>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct FollowerProgress {
    /// End of the records on the follower's disk; `None` until it has reported.
    pub(crate) durable_end: Option<u64>,
    pub(crate) caught_up_at: Instant,
}

impl LeaderState {
    /// Creates the state of a leader that is elected now, with a log that ends at `epoch_start`.
    pub fn new(brokers: usize, epoch_start: u64, now: Instant) -> Self {
        let followers = vec![FollowerProgress { durable_end: None, caught_up_at: now }; brokers];
        LeaderState { epoch_start, proposed_isr: 0, followers }
    }

    /// Records the end of a follower's log. Returns whether it has caught up with `leader_end`.
    pub fn on_report(&mut self, broker: usize, end: u64, leader_end: u64, now: Instant) -> bool {
        let follower = &mut self.followers[broker];
        follower.durable_end = Some(end);
        if end >= leader_end {
            follower.caught_up_at = now;
        }
        end >= leader_end
    }

    /// Returns the followers for which a commit waits.
    pub fn awaited(&self, leadership: LeaderAndIsr) -> impl Iterator<Item = usize> + use<> {
        let awaited = (leadership.in_sync | self.proposed_isr) & !(1 << leadership.leader);
        (0..self.followers.len()).filter(move |broker| awaited >> broker & 1 == 1)
    }

    /// Returns the end of the records that the leader and all those followers have. It is the next
    /// high watermark, if at least `min.insync.replicas` are in sync.
    pub fn replicated_end(&self, leadership: LeaderAndIsr, leader_end: u64) -> u64 {
        let ends = self.awaited(leadership).map(|broker| self.followers[broker].durable_end);
        ends.map(Option::unwrap_or_default).fold(leader_end, u64::min)
    }

    /// Returns the in-sync set without the followers that lag by more than `max_lag`
    /// (`replica.lag.time.max.ms`), and with those that have caught up.
    pub fn wanted_isr(
        &self,
        leadership: LeaderAndIsr,
        high_watermark: u64,
        max_lag: Span,
        now: Instant,
    ) -> u16 {
        // Kafka looks for lagging followers twice per lag time.
        let checked_at = now - Span::nanos(now.nanos() % (max_lag.as_nanos() / 2));
        let mut in_sync = 1 << leadership.leader;
        for (broker, follower) in self.followers.iter().enumerate() {
            let is_wanted = if leadership.is_in_sync(broker) {
                checked_at.since(follower.caught_up_at) <= max_lag
            } else {
                follower.durable_end >= Some(high_watermark.max(self.epoch_start))
                    && now.since(follower.caught_up_at) <= CATCH_UP_TIME
            };
            in_sync |= u16::from(is_wanted) << broker;
        }
        in_sync
    }
}

impl TopicLog {
    pub(crate) fn epochs(&self) -> &[LeaderEpoch] {
        &self.epochs
    }

    /// Makes all later batches belong to a leader epoch.
    pub fn begin_epoch(&mut self, epoch: u32) {
        self.epochs.retain(|known| known.start < self.end);
        assert!(self.epochs.last().is_none_or(|last| last.epoch <= epoch), "epochs never decrease");
        if self.epochs.last().is_none_or(|last| last.epoch < epoch) {
            self.epochs.push(LeaderEpoch { epoch, start: self.end });
        }
    }

    /// Returns the latest epoch up to `epoch`, and the offset at which it ends, as
    /// `OffsetForLeaderEpoch` does. Returns `None` if `epoch` has not begun.
    pub fn end_of_epoch(&self, epoch: u32) -> Option<(u32, u64)> {
        let later = self.epochs.partition_point(|known| known.epoch <= epoch);
        let found = self.epochs[..later].last().map_or(epoch, |known| known.epoch);
        let end = self.epochs.get(later).map_or(self.end, |next| next.start);
        (epoch <= self.epochs.last()?.epoch).then_some((found, end))
    }

    /// Makes the records below an offset readable, and no others.
    pub fn set_high_watermark(&mut self, offset: u64) {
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
    pub fn truncate(&mut self, end: u64, now: i64) {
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
