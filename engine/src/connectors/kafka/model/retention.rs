//! Deletion of old segments.
//!
//! Rules of Kafka 4.4.0: segments go from the oldest on, as a whole, until the first one that has
//! to stay. The segment that is written to goes, too, and so do records of an open transaction.

use crate::connectors::kafka::model::error::{TopicError, TopicResult};
use crate::connectors::kafka::model::log::{LogSegment, TopicLog};
use crate::connectors::kafka::model::settings::TopicSettings;

impl TopicLog {
    /// Deletes what is before the beginning, beyond `retention.bytes` or older than `retention.ms`.
    pub(super) fn apply_retention(&mut self, settings: &TopicSettings, now: i64) {
        let next = self.segments.iter().skip(1);
        let before = next.take_while(|next| next.base <= self.start).count();
        self.segments.drain(..before);
        if !settings.cleanup.delete {
            return;
        }
        if let Ok(limit) = u64::try_from(settings.retention_bytes) {
            let size: u64 = self.segments.iter().map(|segment| segment.size).sum();
            let mut excess = size.checked_sub(limit);
            self.delete_while(now, |segment| {
                excess = excess.and_then(|excess| excess.checked_sub(segment.size));
                excess.is_some()
            });
        }
        if settings.retention >= 0 {
            let limit = now.saturating_sub(settings.retention);
            self.delete_while(now, |segment| segment.newest() < limit);
        }
    }

    /// Deletes segments from the oldest on while `is_old` returns true. An empty one that is
    /// written to stays.
    fn delete_while(&mut self, now: i64, mut is_old: impl FnMut(&LogSegment) -> bool) {
        let old = self.segments.iter().take_while(|one| one.base < self.end && is_old(one));
        let count = old.count();
        if count == self.segments.len() {
            self.roll(now);
        }
        self.segments.drain(..count);
        if count > 0 {
            self.raise_start(self.segments[0].base);
        }
    }

    /// Deletes all records before an offset; none is the end. Returns the new beginning.
    pub(super) fn delete_records(&mut self, before: Option<u64>) -> TopicResult<u64> {
        let before = before.unwrap_or(self.end);
        if before > self.end {
            return Err(TopicError::OffsetOutOfRange);
        }
        self.raise_start(before);
        Ok(self.start)
    }

    fn raise_start(&mut self, start: u64) {
        self.start = self.start.max(start);
        self.compacted = self.compacted.max(self.start);
        self.aborted.retain(|(_, [_, marker])| *marker >= self.start);
    }
}
