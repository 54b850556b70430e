//! Log compaction, which keeps only the latest record of each key.
//!
//! Rules of Kafka 4.4.0 (`cleanup.policy=compact`): only segments that are closed, older than
//! `min.compaction.lag.ms` and before the first open transaction are compacted. Offsets do not
//! change. Aborted records are removed immediately. Tombstones and markers are retained for
//! `delete.retention.ms` after the first compaction that could have removed them.
//!
//! A segment is *dirty* if it has records that have not been compacted yet. A batch's *delete
//! horizon* is the time from which its tombstones or its marker may be removed.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_cluster::cluster::topics_between_jobs::Isolation;
use stormglass_sim::sorted::{SortedMap, SortedSet};

use crate::kafka::model::log::{LogSegment, TopicLog};
use crate::kafka::model::record::{BatchContent, StoredBatch, StoredRecord};
use crate::kafka::model::settings::TopicSettings;

struct Cleaner<'a> {
    /// Latest offset of each key in the dirty part of the log.
    offset_map: SortedMap<Arc<[u8]>, u64>,
    /// Producers with a transactional batch whose marker has not been reached yet.
    open_transactions: SortedSet<u64>,
    settings: &'a TopicSettings,
    keeps_newest: bool,
    now: i64,
}

impl TopicLog {
    /// Compacts the partition if enough of it is dirty. `keeps_newest` is false only under the
    /// planted bug `newest-record-compacted`.
    pub(super) fn compact(&mut self, settings: &TopicSettings, keeps_newest: bool, now: i64) {
        let count = self.cleanable_segments(settings, now);
        let (from, until) = (self.first_dirty, self.segments[count].base);
        let cleanable = self.segments[..count].iter().zip(&self.segments[1..]);
        let (dirty, clean): (Vec<_>, Vec<_>) = cleanable.partition(|(_, next)| next.base > from);
        let size = |pairs: &[(&Arc<LogSegment>, _)]| {
            pairs.iter().map(|(segment, _)| segment.size).sum::<u64>()
        };
        let ratio = size(&dirty) as f64 / (size(&dirty) + size(&clean)) as f64;
        let cutoff = now.saturating_sub(settings.max_compaction_lag);
        let first_batches = dirty.iter().filter_map(|(segment, _)| segment.batches.first());
        let overdue =
            first_batches.map(|batch| batch.max_timestamp).any(|time| time > 0 && time < cutoff);
        // Compact only if the dirty ratio is high enough, or a record has waited for
        // `max.compaction.lag.ms`.
        if from >= until || !(overdue || ratio > settings.min_dirty_ratio) {
            return;
        }
        let (offset_map, open_transactions) = (self.last_offsets(from, until), SortedSet::new());
        let mut cleaner = Cleaner { offset_map, open_transactions, settings, keeps_newest, now };
        let mut cleaned: Vec<LogSegment> = Vec::new();
        // Merge small segments. The result has the base offset of the first.
        let mut merged_size = 0;
        for segment in &self.segments[..count] {
            merged_size += segment.size;
            if cleaned.is_empty() || merged_size > settings.segment_bytes {
                cleaned.push(LogSegment::new(segment.base, segment.modified));
                merged_size = segment.size;
            }
            let last = cleaned.len() - 1;
            cleaned[last].modified = segment.modified;
            for batch in &segment.batches {
                let retained = cleaner.clean(batch, self.is_aborted(batch));
                // Keep the last batch, even if empty, to preserve the log end offset.
                if !retained.is_empty()
                    || self.is_needed(batch)
                    || batch.last_offset + 1 == self.end
                {
                    cleaned[last].push(retained);
                }
            }
        }
        if keeps_newest {
            self.assert_compacts_to(&self.segments[..count], &cleaned, now);
        }
        self.segments.splice(..count, cleaned.into_iter().map(Arc::new));
        self.first_dirty = until;
    }

    /// Returns the number of leading segments that may be compacted.
    fn cleanable_segments(&self, settings: &TopicSettings, now: i64) -> usize {
        let stable = self.range(Isolation::ReadCommitted).end;
        let (lag, first_dirty) = (settings.min_compaction_lag, self.first_dirty);
        let closed = self.segments.iter().zip(&self.segments[1..]);
        let is_ready = |(segment, next): &(&Arc<LogSegment>, &Arc<LogSegment>)| {
            let is_young = lag > 0 && segment.largest_timestamp() > now.saturating_sub(lag);
            next.base <= stable && (next.base <= first_dirty || !is_young)
        };
        closed.take_while(is_ready).count()
    }

    /// Returns the latest offset of each key between `from` and `until`, ignoring aborted records.
    fn last_offsets(&self, from: u64, until: u64) -> SortedMap<Arc<[u8]>, u64> {
        let batches = self.segments.iter().flat_map(|segment| &segment.batches);
        let batches = batches.filter(|batch| batch.base_offset < until && !self.is_aborted(batch));
        let batches = batches.filter(|batch| batch.last_offset >= from);
        let records = batches.flat_map(|batch| batch.records().into_owned());
        let records = records.filter(|stored| stored.offset >= from);
        let keys = records.filter_map(|stored| Some((stored.record.key?, stored.offset)));
        let mut keys: Vec<_> = keys.collect();
        // Sort by key, so that the map is built in linear time.
        keys.sort_unstable();
        keys.into_iter().collect()
    }

    /// Whether the start of a leader epoch or a producer's state depends on the batch.
    fn is_needed(&self, batch: &StoredBatch) -> bool {
        if self.epochs.iter().any(|epoch| epoch.start == batch.base_offset) {
            return true;
        }
        let is_control = matches!(batch.content, BatchContent::Control(_));
        batch.producer.is_some_and(|producer| {
            let state = self.producers.get(&producer.id);
            state.is_some_and(|state| {
                state.needs_batch(producer.epoch, batch.last_offset, is_control)
            })
        })
    }
}

impl Cleaner<'_> {
    /// Returns the batch without the records or the marker that compaction removes.
    fn clean(&mut self, batch: &StoredBatch, is_aborted: bool) -> StoredBatch {
        let id = batch.producer.map(|producer| producer.id);
        let is_expired = batch.delete_horizon.is_some_and(|horizon| horizon <= self.now);
        let mut retained = batch.clone();
        if let BatchContent::Shared(_) = batch.content {
            retained.content = BatchContent::Records(batch.records().into_owned());
        }
        let can_expire = match &mut retained.content {
            BatchContent::Shared(_) => unreachable!("the records were copied"),
            BatchContent::Control(marker) => {
                // A marker is kept until all batches of its transaction are removed.
                let is_orphaned = id.is_none_or(|id| !self.open_transactions.remove(&id));
                *marker = marker.filter(|_| !(is_orphaned && is_expired));
                is_orphaned
            }
            BatchContent::Records(records) => {
                if let Some(id) = id
                    && batch.is_transactional
                {
                    self.open_transactions.insert(id);
                }
                let is_latest = |stored: &StoredRecord| {
                    let Some(key) = &stored.record.key else { return false };
                    let latest = self.offset_map.get(key);
                    latest.is_none_or(|offset| *offset <= stored.offset && self.keeps_newest)
                };
                records.retain(|stored| {
                    !is_aborted
                        && is_latest(stored)
                        && (stored.record.value.is_some() || !is_expired)
                });
                let newest = records.iter().map(|stored| stored.record.timestamp).max();
                retained.max_timestamp = newest.unwrap_or(retained.max_timestamp);
                records.iter().any(|stored| stored.record.value.is_none())
            }
        };
        if can_expire && retained.delete_horizon.is_none() {
            retained.delete_horizon = Some(self.now.saturating_add(self.settings.delete_retention));
        }
        retained
    }
}
