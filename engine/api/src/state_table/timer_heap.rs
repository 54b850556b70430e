//! A timer heap that reproduces the firing order of Flink 1.20's `HeapPriorityQueue`.
//!
//! The order of timers with equal timestamps depends on every sift operation, so the standard
//! library's heap cannot be used.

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
    /// With a `deadline`, holds back the timers that are inserted from now on until the next flush.
    /// With `None`, they go straight into the heap.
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
        let Some(mut index) = self.heap.iter().position(|other| *other == timer) else { return };
        self.heap.swap_remove(index);
        // The last timer has moved into the gap. Sift it down while its earlier child precedes it.
        while let Some(child) = (2 * index + 1..self.heap.len().min(2 * index + 3))
            .min_by_key(|child| self.heap[*child].0)
            && self.heap[child].0 < self.heap[index].0
        {
            self.heap.swap(index, child);
            index = child;
        }
        self.sift_up(index);
    }

    fn sift_up(&mut self, mut index: usize) {
        while (1..self.heap.len()).contains(&index)
            && self.heap[index].0 < self.heap[(index - 1) / 2].0
        {
            self.heap.swap(index, (index - 1) / 2);
            index = (index - 1) / 2;
        }
    }
}
