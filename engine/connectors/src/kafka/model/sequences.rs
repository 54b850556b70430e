//! Per-partition state of an idempotent producer.
//!
//! Rules of Kafka 4.4.0 (`enable.idempotence`): sequence numbers have no gaps, a new epoch starts
//! at sequence number 0, and duplicates of the last five batches are detected.

use alloc::collections::VecDeque;

use crate::kafka::model::error::{TopicError, TopicResult};

/// Number of recent batches per producer whose duplicates are detected.
const BATCHES_TO_RETAIN: usize = 5;

#[derive(Clone, Debug)]
pub(super) struct ProducerState {
    epoch: i16,
    /// First and last sequence number, and first and last offset, of each recent batch.
    batches: VecDeque<([i32; 2], [u64; 2])>,
    /// First offset of the transaction that is open in this partition.
    pub(super) transaction_start: Option<u64>,
    /// Timestamp of the producer's last batch.
    pub(super) timestamp: i64,
}

/// Adds `count` to a sequence number, wrapping from `i32::MAX` to 0.
pub(super) fn increment_sequence(sequence: i32, count: usize) -> i32 {
    ((i64::from(sequence) + count as i64) % (1 << 31)) as i32
}

impl ProducerState {
    pub(super) const fn new(epoch: i16) -> Self {
        ProducerState { epoch, batches: VecDeque::new(), transaction_start: None, timestamp: -1 }
    }

    /// Validates the epoch and sequence numbers of a batch. Returns the original offset of a
    /// duplicate.
    pub(super) fn check(&self, epoch: i16, sequences: [i32; 2]) -> TopicResult<Option<u64>> {
        let mut batches = self.batches.iter().filter(|_| epoch == self.epoch);
        if let Some((_, [offset, _])) = batches.clone().find(|(known, _)| *known == sequences) {
            return Ok(Some(*offset));
        }
        let expected = batches.next_back().map_or(0, |([_, last], _)| increment_sequence(*last, 1));
        match epoch < self.epoch {
            true => Err(TopicError::InvalidProducerEpoch),
            false if sequences[0] != expected => Err(TopicError::OutOfOrderSequence),
            false => Ok(None),
        }
    }

    pub(super) fn record_batch(&mut self, epoch: i16, sequences: [i32; 2], offsets: [u64; 2]) {
        self.set_epoch(epoch);
        if self.batches.len() == BATCHES_TO_RETAIN {
            self.batches.pop_front();
        }
        self.batches.push_back((sequences, offsets));
    }

    /// Sets the epoch. A change of epoch discards the recent batches.
    pub(super) fn set_epoch(&mut self, epoch: i16) {
        if epoch != self.epoch {
            self.epoch = epoch;
            self.batches.clear();
        }
    }

    /// Whether compaction must keep a batch, even if empty. The producer's last batch preserves its
    /// sequence number, and a later marker preserves its epoch.
    pub(super) fn needs_batch(&self, epoch: i16, last_offset: u64, is_control: bool) -> bool {
        match self.batches.back() {
            Some((_, [_, last])) => *last == last_offset,
            None => is_control && epoch == self.epoch,
        }
    }
}
