//! A priority queue of timers. Timers are bucketed into short periods, and each bucket is sorted
//! when it becomes due. That is faster than one heap of all timers, and shows which rows to
//! prefetch.
//!
//! The engine's queue is not shared on purpose: if it lost, delayed or reordered a timer, the
//! oracle would do the same, and agree with the wrong outputs.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

/// A period has 2^7 milliseconds.
const PERIOD_BITS: u32 = 7;

/// The time of a timer, and the hash of its key.
pub(super) type QueuedTimer = (i64, i32);

#[derive(Clone, Debug, Default)]
pub(super) struct TimerQueue {
    /// The period that was opened last. Opening a period sorts its timers into `open`.
    period: Option<i64>,
    /// Remaining timers of that period, packed and sorted.
    open: Vec<u64>,
    /// The timers up to the end of `period` that were added after it was opened.
    added: BinaryHeap<Reverse<QueuedTimer>>,
    /// The packed timers of later periods.
    later: BTreeMap<i64, Vec<u64>>,
    len: usize,
}

/// Packs a timer's offset within its period and its hash into one number. An earlier timer gives a
/// higher number, so it sorts to the end of `open`, where removal is cheap.
fn pack((time, hash): QueuedTimer) -> u64 {
    !((time.rem_euclid(1 << PERIOD_BITS) as u64) << 32 | u64::from((hash ^ i32::MIN) as u32))
}

fn unpack(period: i64, packed: u64) -> QueuedTimer {
    (period << PERIOD_BITS | (!packed >> 32) as i64, !packed as i32 ^ i32::MIN)
}

impl TimerQueue {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn push(&mut self, timer: QueuedTimer) {
        let period = timer.0 >> PERIOD_BITS;
        match Some(period) <= self.period {
            true => self.added.push(Reverse(timer)),
            false => {
                // With twice the mean length as capacity, most buckets never reallocate.
                let (len, periods) = (self.len, self.later.len() + 1);
                let new = || Vec::with_capacity((2 * len / periods).min(512));
                self.later.entry(period).or_insert_with(new).push(pack(timer));
            }
        }
        self.len += 1;
    }

    /// Opens the next period, if the last one is used up and the next begins by `until`. Returns
    /// whether it did.
    #[inline]
    pub(super) fn open_period(&mut self, until: i64) -> bool {
        if self.open.is_empty()
            && let Some(next) = self.later.first_entry()
            && *next.key() <= until >> PERIOD_BITS
        {
            (self.period, self.open) = (Some(*next.key()), next.remove());
            self.open.sort_unstable();
            return true;
        }
        false
    }

    /// Returns the timers with which the period was opened and that are left, in order.
    pub(super) fn upcoming(&self) -> impl Iterator<Item = QueuedTimer> {
        self.open.iter().rev().map(|packed| unpack(self.period.unwrap_or(0), *packed))
    }

    /// Returns the earliest timer of the opened periods.
    #[inline]
    pub(super) fn peek(&self) -> Option<QueuedTimer> {
        self.upcoming().next().into_iter().chain(self.added.peek().map(|timer| timer.0)).min()
    }

    /// Removes the timer of [`TimerQueue::peek`].
    #[inline]
    pub(super) fn pop(&mut self) {
        if self.added.is_empty() || self.peek() == self.upcoming().next() {
            self.open.pop();
        } else {
            self.added.pop();
        }
        self.len -= 1;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn time() -> impl Strategy<Value = i64> {
        prop_oneof![9 => -400i64..400, 9 => 126i64..130, 1 => Just(i64::MIN), 1 => Just(i64::MAX)]
    }

    proptest! {
        /// A step with a hash adds a timer, and one without takes a timer up to its time.
        #[test]
        fn timers_are_sorted(steps in prop::collection::vec((time(), any::<Option<i32>>()), 99)) {
            let (mut queue, mut all) = (TimerQueue::default(), Vec::new());
            for (time, hash) in steps {
                if let Some(hash) = hash {
                    queue.push((time, hash));
                    all.push((time, hash));
                    continue;
                }
                all.sort_by_key(|timer| Reverse(*timer));
                queue.open_period(time);
                let due = queue.peek().filter(|timer| timer.0 <= time).inspect(|_| queue.pop());
                prop_assert_eq!(due, all.pop_if(|timer| timer.0 <= time));
                prop_assert_eq!(queue.len(), all.len());
            }
        }
    }
}
