//! The order in which Flink fires timers of equal time: that of its `HeapPriorityQueue`.
//!
//! The order follows from each move in the heap, so no other heap gives it.

use alloc::vec::Vec;

use stormglass_sim::sorted::ColdSort;

/// Time and key hash of each timer. Only the times are compared.
#[derive(Clone, Debug, Default)]
pub(crate) struct TimerHeap {
    heap: Vec<(i64, i32)>,
    /// Timers of the rows in Flink's `RecordsWindowBuffer`, which sets them when it is flushed.
    buffered: Vec<(i64, i32)>,
    /// The earliest deadline of these rows.
    flush_at: Option<i64>,
    is_buffering: bool,
}

impl TimerHeap {
    /// Buffers the following timers if they belong to a row with a deadline.
    pub(crate) fn buffer(&mut self, deadline: Option<i64>) {
        self.is_buffering = deadline.is_some();
        self.flush_at = self.flush_at.into_iter().chain(deadline).min();
    }

    /// Inserts the buffered timers if the watermark has reached the deadline of one row.
    pub(crate) fn flush(&mut self, watermark: i64) {
        if self.flush_at.take_if(|deadline| *deadline <= watermark).is_some() {
            self.is_buffering = false;
            core::mem::take(&mut self.buffered).into_iter().for_each(|timer| self.insert(timer));
        }
    }

    /// Inserts all timers again, in the order of the key groups of their key hashes.
    pub(crate) fn rebuild(&mut self, key_group: &dyn Fn(i32) -> Option<i32>) {
        let mut timers = core::mem::take(&mut self.heap);
        timers.cold_sort_by_key(|(_, hash)| key_group(*hash));
        self.is_buffering = false;
        timers.into_iter().for_each(|timer| self.insert(timer));
    }

    pub(super) fn first(&self) -> Option<(i64, i32)> {
        self.heap.first().copied()
    }

    pub(super) fn insert(&mut self, timer: (i64, i32)) {
        if self.is_buffering {
            return self.buffered.push(timer);
        }
        self.heap.push(timer);
        self.sift_up(self.heap.len() - 1);
    }

    pub(super) fn remove(&mut self, timer: (i64, i32)) {
        let Some(mut at) = self.heap.iter().position(|other| *other == timer) else { return };
        self.heap.swap_remove(at);
        while let Some(child) =
            (2 * at + 1..self.heap.len().min(2 * at + 3)).min_by_key(|child| self.heap[*child].0)
            && self.heap[child].0 < self.heap[at].0
        {
            self.heap.swap(at, child);
            at = child;
        }
        self.sift_up(at);
    }

    fn sift_up(&mut self, mut at: usize) {
        while (1..self.heap.len()).contains(&at) && self.heap[at].0 < self.heap[(at - 1) / 2].0 {
            self.heap.swap(at, (at - 1) / 2);
            at = (at - 1) / 2;
        }
    }
}
