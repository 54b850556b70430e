//! The order in which Flink fires timers of equal time: that of its `HeapPriorityQueue`.
//!
//! The order follows from each move in the heap, so no other heap gives it.

use alloc::vec::Vec;

/// Time and key hash of each timer. Only the times are compared.
#[derive(Clone, Debug, Default)]
pub(super) struct TimerHeap(Vec<(i64, i32)>);

impl TimerHeap {
    pub(super) fn first(&self) -> Option<(i64, i32)> {
        self.0.first().copied()
    }

    pub(super) fn insert(&mut self, timer: (i64, i32)) {
        self.0.push(timer);
        self.sift_up(self.0.len() - 1);
    }

    pub(super) fn remove(&mut self, timer: (i64, i32)) {
        let Some(mut at) = self.0.iter().position(|other| *other == timer) else { return };
        self.0.swap_remove(at);
        while let Some(child) =
            (2 * at + 1..self.0.len().min(2 * at + 3)).min_by_key(|child| self.0[*child].0)
            && self.0[child].0 < self.0[at].0
        {
            self.0.swap(at, child);
            at = child;
        }
        self.sift_up(at);
    }

    fn sift_up(&mut self, mut at: usize) {
        while (1..self.0.len()).contains(&at) && self.0[at].0 < self.0[(at - 1) / 2].0 {
            self.0.swap(at, (at - 1) / 2);
            at = (at - 1) / 2;
        }
    }
}
