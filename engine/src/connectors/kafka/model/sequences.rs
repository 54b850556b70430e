//! What a partition remembers of an idempotent producer.
//!
//! Rules of Kafka 4.4.0 (`enable.idempotence`): a batch follows the last one without a gap, a new
//! epoch starts at sequence number 0, and each of the last five batches is recognised when it comes
//! again.

use alloc::collections::VecDeque;

use crate::connectors::kafka::model::error::{TopicError, TopicResult};

/// Number of batches per producer that are recognised.
const REMEMBERED: usize = 5;

#[derive(Clone, Debug)]
pub(super) struct ProducerState {
    epoch: i16,
    /// Sequence numbers and offsets of its last batches: first and last of each.
    batches: VecDeque<([i32; 2], [u64; 2])>,
    /// First offset of the transaction that is open in this partition.
    pub(super) transaction: Option<u64>,
    /// Timestamp of its last batch.
    pub(super) timestamp: i64,
}

/// The sequence number that is `count` after another one. After the largest one comes 0.
pub(super) fn next(sequence: i32, count: usize) -> i32 {
    ((i64::from(sequence) + count as i64) % (1 << 31)) as i32
}

impl ProducerState {
    pub(super) const fn new(epoch: i16) -> Self {
        ProducerState { epoch, batches: VecDeque::new(), transaction: None, timestamp: -1 }
    }

    /// Checks that a batch may come next. If it was appended before, returns its offset.
    pub(super) fn check(&self, epoch: i16, numbers: [i32; 2]) -> TopicResult<Option<u64>> {
        let mut batches = self.batches.iter().filter(|_| epoch == self.epoch);
        if let Some((_, [offset, _])) = batches.clone().find(|(known, _)| *known == numbers) {
            return Ok(Some(*offset));
        }
        let expected = batches.next_back().map_or(0, |([_, last], _)| next(*last, 1));
        match epoch < self.epoch {
            true => Err(TopicError::InvalidProducerEpoch),
            false if numbers[0] != expected => Err(TopicError::OutOfOrderSequence),
            false => Ok(None),
        }
    }

    pub(super) fn appended(&mut self, epoch: i16, numbers: [i32; 2], offsets: [u64; 2]) {
        self.raise(epoch);
        if self.batches.len() == REMEMBERED {
            self.batches.pop_front();
        }
        self.batches.push_back((numbers, offsets));
    }

    /// Takes over an epoch. Sequence numbers of another one mean nothing any more.
    pub(super) fn raise(&mut self, epoch: i16) {
        if epoch != self.epoch {
            self.epoch = epoch;
            self.batches.clear();
        }
    }

    /// Whether compaction must keep a batch, if only as an empty one: the producer's last batch
    /// holds its sequence number, a marker behind it holds its epoch.
    pub(super) fn needs(&self, epoch: i16, last: u64, is_control: bool) -> bool {
        match self.batches.back() {
            Some((_, offsets)) => offsets[1] == last,
            None => is_control && epoch == self.epoch,
        }
    }
}
