//! Assertions on a partition log. Most bugs in segments, epochs and cleanup would be invisible to
//! consumers.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_cluster::cluster::topics_between_jobs::Isolation;

use super::{LogSegment, TopicLog};
use crate::kafka::model::settings::TopicSettings;

impl TopicLog {
    /// Asserts that the offsets, the epochs and the last batch agree.
    pub(crate) fn assert_consistent(&self) {
        let offsets = [self.segments[0].base, self.start, self.first_dirty, self.end];
        assert!(offsets.is_sorted(), "the offsets of a log lie within its segments");
        assert!(
            self.epochs.is_sorted_by(|old, new| old.epoch < new.epoch && old.start < new.start),
            "leader epochs ascend"
        );
        let newest_start = self.epochs.last().map_or(0, |newest| newest.start);
        assert!(newest_start.max(self.active().base) <= self.end, "nothing begins after the end");
        let Some(last) = self.active().batches.last() else { return };
        assert!(last.last_offset < self.end, "a log has no batch after its end");
        // The last batch must carry the epoch that was current at its offset.
        let covering = self.epochs.iter().rfind(|known| known.start <= last.base_offset);
        let epoch = covering.map_or(0, |known| known.epoch);
        assert_eq!(last.leader_epoch, epoch, "a log knows the epoch of each batch");
    }

    /// Asserts that the active segment is within limits that have never changed.
    pub(crate) fn assert_rolled(&self, settings: &TopicSettings) {
        let LogSegment { batches, size, .. } = self.active();
        let [first, .., last] = &batches[..] else { return };
        let span = last.max_timestamp - first.max_timestamp;
        assert!(span <= settings.segment_time, "a segment ends after `segment.ms`");
        assert!(first.size() + last.size() <= *size, "a segment counts its bytes");
        assert!(*size <= settings.segment_bytes, "a segment ends at `segment.bytes`");
    }

    /// Asserts that retention has nothing more to delete.
    pub(crate) fn assert_trimmed(&self, settings: &TopicSettings, now: i64) {
        let second = self.segments.get(1);
        assert!(second.is_none_or(|next| next.base > self.start), "deleted segments are freed");
        let oldest = &self.segments[0].batches;
        if !settings.cleanup.delete || settings.retention < 0 || oldest.is_empty() {
            return;
        }
        let replicated = self.range(Isolation::ReadUncommitted).end;
        let is_needed = oldest.iter().rev().any(|batch| {
            batch.last_offset >= replicated || now - batch.max_timestamp <= settings.retention
        });
        assert!(is_needed, "a segment is deleted after `retention.ms`");
    }

    /// Asserts that at most half of the closed segments is dirty, in a log without transactions.
    pub(crate) fn assert_mostly_compacted(&self) {
        let bytes_before = |end: u64| -> u64 {
            let earlier = self.segments.iter().filter(|segment| segment.base < end);
            earlier.map(|segment| segment.size).sum()
        };
        let (clean, closed) = (bytes_before(self.first_dirty), bytes_before(self.active().base));
        assert!(closed <= 2 * clean, "a log is compacted when half of it is dirty");
    }

    /// Asserts that `cleaned` has exactly the last committed record of each key in `original`,
    /// except for expired tombstones.
    pub(crate) fn assert_compacts_to(
        &self,
        original: &[Arc<LogSegment>],
        cleaned: &[LogSegment],
        now: i64,
    ) {
        let mut latest = BTreeMap::new();
        let batches = original.iter().flat_map(|segment| &segment.batches);
        for batch in batches.filter(|batch| !self.is_aborted(batch)) {
            let keeps_tombstones = batch.delete_horizon.is_none_or(|horizon| now < horizon);
            for stored in batch.records().iter().filter(|stored| stored.offset >= self.start) {
                let Some(key) = stored.record.key.clone() else { continue };
                let stays = stored.record.value.is_some() || keeps_tombstones;
                latest.insert(key, stays.then_some(stored.offset));
            }
        }
        let mut expected: Vec<u64> = latest.into_values().flatten().collect();
        expected.sort_unstable();
        let mut retained: Vec<u64> = Vec::new();
        for batch in cleaned.iter().flat_map(|segment| &segment.batches) {
            let records = batch.records();
            retained.extend(records.iter().map(|stored| stored.offset));
            let has_tombstone = records.iter().any(|stored| stored.record.value.is_none());
            assert!(!has_tombstone || batch.delete_horizon.is_some(), "tombstones expire");
        }
        retained.retain(|offset| *offset >= self.start);
        assert!(retained == expected, "compaction keeps exactly the last record of each key");
    }
}
