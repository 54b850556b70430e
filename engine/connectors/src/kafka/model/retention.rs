//! Deletion of old segments.
//!
//! Rules of Kafka 4.4.0: whole segments are deleted, oldest first, up to the first one that must be
//! retained. The active segment and the records of open transactions are not exempt. Records above
//! the high watermark are.

use stormglass_cluster::cluster::topics_between_jobs::Isolation;

use crate::kafka::model::error::{TopicError, TopicResult};
use crate::kafka::model::log::{LogSegment, TopicLog};
use crate::kafka::model::settings::TopicSettings;

impl TopicLog {
    /// Deletes segments that are below the log start offset, beyond `retention.bytes` or older than
    /// `retention.ms`. `expires_early` is true only under the planted bug `segment-expires-early`.
    pub(super) fn apply_retention(
        &mut self,
        settings: &TopicSettings,
        expires_early: bool,
        now: i64,
    ) {
        let successors = self.segments.iter().skip(1);
        let below_start = successors.take_while(|next| next.base <= self.start).count();
        self.segments.drain(..below_start);
        if !settings.cleanup.delete {
            return;
        }
        // Delete a segment only if the log stays at or above the limit. A negative limit means
        // none.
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
            self.delete_while(now, |segment| match segment.batches.first() {
                Some(first) if expires_early && !first.records().is_empty() => {
                    first.records()[0].record.timestamp < limit
                }
                _ => segment.largest_timestamp() < limit,
            });
        }
    }

    /// Deletes segments, oldest first, while `is_old` returns true. An empty active segment is
    /// kept.
    fn delete_while(&mut self, now: i64, mut is_old: impl FnMut(&LogSegment) -> bool) {
        let readable = self.range(Isolation::ReadUncommitted).end;
        let is_replicated = |segment: &LogSegment| {
            segment.batches.last().is_none_or(|last| last.last_offset < readable)
        };
        let old = self.segments.iter().take_while(|segment| {
            segment.base < self.end && is_replicated(segment) && is_old(segment)
        });
        let count = old.count();
        if count == self.segments.len() {
            self.roll(now);
        }
        self.segments.drain(..count);
        if count > 0 {
            self.advance_start(self.segments[0].base);
        }
    }

    /// Deletes all records before an offset (`None`: the log end). Returns the new log start
    /// offset.
    pub(super) fn delete_records(&mut self, before: Option<u64>) -> TopicResult<u64> {
        let end = self.range(Isolation::ReadUncommitted).end;
        let before = before.unwrap_or(end);
        if before > end {
            return Err(TopicError::OffsetOutOfRange);
        }
        self.advance_start(before);
        Ok(self.start)
    }

    fn advance_start(&mut self, start: u64) {
        self.start = self.start.max(start);
        self.first_dirty = self.first_dirty.max(self.start);
        self.aborted.retain(|(_, [_, marker])| *marker >= self.start);
    }
}
