//! A calendar queue (Brown, 1988) that orders timers by timestamp and then by key hash.
//!
//! A timer is appended to the list of its period, which is sorted once, when the period is due.
//! That costs a fraction of the moves in a binary heap.

use alloc::collections::{BTreeMap, BinaryHeap};
use alloc::vec::Vec;
use core::cmp::Reverse;

/// Binary logarithm of a period's length in milliseconds.
const PERIOD_BITS: u32 = 8;
/// Maximum number of timers in [`TimerQueue::take_upcoming`].
const MAX_UPCOMING: usize = 512;

#[derive(Clone, Debug)]
pub(super) struct TimerQueue {
    /// The latest period that was due.
    period: i64,
    /// Packed timers of that period, the earliest last.
    current: Vec<u64>,
    /// Number of leading timers in `current` that `take_upcoming` has not returned yet.
    distant: usize,
    /// The packed timers of each later period, unsorted.
    later: BTreeMap<i64, Vec<u64>>,
    /// Timers that were set after their period was due.
    stragglers: BinaryHeap<Reverse<(i64, i32)>>,
    len: usize,
}

/// Packs a timer's offset within its period and its key hash into one number. The bits are
/// inverted, so that the earliest timer sorts last and can be popped. Flipping the sign bit keeps
/// the order of signed hashes.
#[inline]
fn pack(at: i64, hash: i32) -> u64 {
    !((at as u64 % (1 << PERIOD_BITS)) << 32 | u64::from((hash ^ i32::MIN) as u32))
}

#[inline]
fn unpack(period: i64, timer: u64) -> (i64, i32) {
    (period << PERIOD_BITS | (!timer >> 32) as i64, !timer as i32 ^ i32::MIN)
}

impl Default for TimerQueue {
    fn default() -> Self {
        let (current, later, stragglers) = Default::default();
        TimerQueue { period: i64::MIN, current, distant: 0, later, stragglers, len: 0 }
    }
}

impl TimerQueue {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn push(&mut self, at: i64, hash: i32) {
        self.len += 1;
        match at >> PERIOD_BITS {
            period if period <= self.period => self.stragglers.push(Reverse((at, hash))),
            period => {
                // Reserve twice the mean length of a list, so that most lists never have to grow.
                let (len, periods) = (self.len, self.later.len() + 1);
                let new = || Vec::with_capacity((2 * len / periods).min(512));
                self.later.entry(period).or_insert_with(new).push(pack(at, hash));
            }
        }
    }

    /// Returns the earliest timer if it is due by `until`.
    #[inline]
    pub(super) fn first(&mut self, until: i64) -> Option<(i64, i32)> {
        if self.current.is_empty() && self.period < until >> PERIOD_BITS {
            self.advance(until);
        }
        self.leading_straggler().or(self.next_of_period()).filter(|(at, _)| *at <= until)
    }

    /// Removes the timer that [`TimerQueue::first`] has returned.
    #[inline]
    pub(super) fn pop(&mut self) {
        self.len -= 1;
        match self.leading_straggler() {
            Some(_) => _ = self.stragglers.pop(),
            None => _ = self.current.pop(),
        }
    }

    /// Returns the key hashes of the next timers up to `until`, for prefetching. Returns `None`
    /// until the previously returned timers have been removed.
    #[inline]
    pub(super) fn take_upcoming(&mut self, until: i64) -> Option<impl Iterator<Item = i32>> {
        let (period, len) = (self.period, self.current.len());
        if len > self.distant {
            return None;
        }
        let first_due = self.current.partition_point(|timer| unpack(period, *timer).0 > until);
        self.distant = first_due.max(len.saturating_sub(MAX_UPCOMING));
        let upcoming = &self.current[self.distant..];
        (upcoming.len() > 1)
            .then(|| upcoming.iter().rev().map(move |timer| unpack(period, *timer).1))
    }

    /// Makes the earliest later period the current one, if it begins by `until`.
    #[inline(never)]
    fn advance(&mut self, until: i64) {
        if let Some(next) = self.later.first_entry()
            && *next.key() <= until >> PERIOD_BITS
        {
            (self.period, self.current) = next.remove_entry();
            self.current.sort_unstable();
            self.distant = self.current.len();
        }
    }

    #[inline]
    fn next_of_period(&self) -> Option<(i64, i32)> {
        self.current.last().map(|timer| unpack(self.period, *timer))
    }

    /// Returns the earliest straggler if it precedes all timers in `current`.
    #[inline]
    fn leading_straggler(&self) -> Option<(i64, i32)> {
        let Reverse(first) = *self.stragglers.peek()?;
        self.next_of_period().is_none_or(|next| first < next).then_some(first)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn times() -> impl Strategy<Value = i64> {
        prop_oneof![9 => -600_i64..600, 4 => 254_i64..258, 1 => Just(i64::MIN), 1 => Just(i64::MAX)]
    }

    proptest! {
        #[test]
        fn the_order_is_that_of_a_heap(
            steps in prop::collection::vec((0..3, times(), -2..2), 0..200),
        ) {
            let (mut queue, mut heap) = (TimerQueue::default(), BinaryHeap::new());
            for (action, at, hash) in steps {
                if action > 0 {
                    queue.push(at, hash);
                    heap.push(Reverse((at, hash)));
                    continue;
                }
                let due = heap.peek().map(|first| first.0).filter(|first| first.0 <= at);
                prop_assert_eq!(queue.first(at), due);
                if due.is_some() {
                    queue.pop();
                    heap.pop();
                }
                prop_assert_eq!(queue.len(), heap.len());
            }
        }
    }
}
