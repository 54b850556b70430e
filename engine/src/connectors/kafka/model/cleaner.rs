//! Compaction: of each key only the last record is kept.
//!
//! Rules of Kafka 4.4.0 (`cleanup.policy=compact`): only segments that are closed, older than
//! `min.compaction.lag.ms` and before the first open transaction are compacted. Offsets do not
//! change. Aborted records go at once; tombstones and markers stay for `delete.retention.ms` after
//! the compaction that could have removed them.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::sorted::{SortedMap, SortedSet};

use crate::connectors::kafka::model::log::{Isolation, LogSegment, TopicLog};
use crate::connectors::kafka::model::record::{BatchContent, StoredBatch, StoredRecord};
use crate::connectors::kafka::model::settings::TopicSettings;

/// A compaction in progress.
struct Cleaner<'a> {
    /// The last offset of each key among the new records.
    last: SortedMap<Arc<[u8]>, u64>,
    /// Producers with a batch whose marker is still to come.
    open: SortedSet<u64>,
    settings: &'a TopicSettings,
    keeps_newest: bool,
    now: i64,
}

impl TopicLog {
    /// Compacts the partition if enough of it is new. A cleaner without a bug keeps the newest
    /// record of a key.
    pub(super) fn compact(&mut self, settings: &TopicSettings, keeps_newest: bool, now: i64) {
        let count = self.compactable(settings, now);
        let (from, until) = (self.compacted, self.segments[count].base);
        let old = self.segments[..count].iter().zip(&self.segments[1..]);
        let (new, old): (Vec<_>, Vec<_>) = old.partition(|(_, next)| next.base > from);
        let size = |all: &[(&Arc<LogSegment>, _)]| all.iter().map(|(one, _)| one.size).sum::<u64>();
        let ratio = size(&new) as f64 / (size(&new) + size(&old)) as f64;
        let limit = now.saturating_sub(settings.max_compaction_lag);
        let overdue = new.iter().filter_map(|(segment, _)| segment.batches.first());
        let overdue = overdue.map(|first| first.timestamp).any(|first| first > 0 && first < limit);
        if from >= until || !(overdue || ratio > settings.min_dirty_ratio) {
            return;
        }
        let (last, open) = (self.last_offsets(from, until), SortedSet::new());
        let mut cleaner = Cleaner { last, open, settings, keeps_newest, now };
        let mut new: Vec<LogSegment> = Vec::new();
        // Small segments become one, which has the offset of the first one.
        let mut merged = 0;
        for segment in &self.segments[..count] {
            merged += segment.size;
            if new.is_empty() || merged > settings.segment_bytes {
                new.push(LogSegment::new(segment.base, segment.modified));
                merged = segment.size;
            }
            let at = new.len() - 1;
            new[at].modified = segment.modified;
            for batch in &segment.batches {
                let left = cleaner.clean(batch, self.is_aborted(batch));
                // The last batch of all keeps the end of the partition.
                if !left.is_empty() || self.is_needed(batch) || batch.last + 1 == self.end {
                    new[at].push(left);
                }
            }
        }
        self.segments.splice(..count, new.into_iter().map(Arc::new));
        self.compacted = until;
    }

    /// Number of segments that may be compacted.
    fn compactable(&self, settings: &TopicSettings, now: i64) -> usize {
        let stable = self.range(Isolation::ReadCommitted).end;
        let (lag, old) = (settings.min_compaction_lag, self.compacted);
        let closed = self.segments.iter().zip(&self.segments[1..]);
        let is_ready = |(segment, next): &(&Arc<LogSegment>, &Arc<LogSegment>)| {
            let is_young = lag > 0 && segment.newest() > now.saturating_sub(lag);
            next.base <= stable && (next.base <= old || !is_young)
        };
        closed.take_while(is_ready).count()
    }

    fn last_offsets(&self, from: u64, until: u64) -> SortedMap<Arc<[u8]>, u64> {
        let batches = self.segments.iter().flat_map(|segment| &segment.batches);
        let batches = batches.filter(|batch| batch.first < until && !self.is_aborted(batch));
        let records = batches.flat_map(|batch| batch.records()).filter(|one| one.offset >= from);
        let keys = records.filter_map(|one| Some((one.record.key.clone()?, one.offset)));
        let mut keys: Vec<_> = keys.collect();
        // In order of keys, so that the map is built in linear time.
        keys.sort_unstable();
        keys.into_iter().collect()
    }

    /// Whether a producer's state depends on the batch.
    fn is_needed(&self, batch: &StoredBatch) -> bool {
        let is_control = matches!(batch.content, BatchContent::Control(_));
        batch.producer.is_some_and(|producer| {
            let state = self.producers.get(&producer.id);
            state.is_some_and(|state| state.needs(producer.epoch, batch.last, is_control))
        })
    }
}

impl Cleaner<'_> {
    /// What is left of a batch.
    fn clean(&mut self, batch: &StoredBatch, is_aborted: bool) -> StoredBatch {
        let id = batch.producer.map(|producer| producer.id);
        let is_expired = batch.delete_horizon.is_some_and(|horizon| horizon <= self.now);
        let mut left = batch.clone();
        let can_expire = match &mut left.content {
            BatchContent::Control(marker) => {
                // A marker stays until all batches of its transaction are gone.
                let is_alone = id.is_none_or(|id| !self.open.remove(&id));
                *marker = marker.filter(|_| !(is_alone && is_expired));
                is_alone
            }
            BatchContent::Records(records) => {
                if let Some(id) = id.filter(|_| batch.transactional) {
                    self.open.insert(id);
                }
                let is_last = |one: &StoredRecord| {
                    let last = one.record.key.as_ref().map(|key| self.last.get(key));
                    last.is_some_and(|last| {
                        last.is_none_or(|last| *last <= one.offset && self.keeps_newest)
                    })
                };
                records.retain(|one| {
                    !is_aborted && is_last(one) && (one.record.value.is_some() || !is_expired)
                });
                let newest = records.iter().map(|one| one.record.timestamp).max();
                left.timestamp = newest.unwrap_or(left.timestamp);
                records.iter().any(|one| one.record.value.is_none())
            }
        };
        if can_expire && left.delete_horizon.is_none() {
            left.delete_horizon = Some(self.now.saturating_add(self.settings.delete_retention));
        }
        left
    }
}
