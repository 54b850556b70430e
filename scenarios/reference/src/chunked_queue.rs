//! A queue that is appended to one value at a time and dropped from the front in bulk. Cloning is
//! cheap, because full chunks are shared.

use std::collections::VecDeque;
use std::ops::{Index, IndexMut};
use std::sync::Arc;

use stormglass_api::value::prefetch_values;

const CHUNK_SIZE: usize = 256;

/// A chunked queue. Positions are absolute: they count all values ever pushed.
///
/// Invariants: every chunk of `full` has `CHUNK_SIZE` values, and `tail` has at most that many.
/// `base` is the position of the first stored value, and `base <= start <= end()`.
#[derive(Clone, Debug)]
pub struct ChunkedQueue<T> {
    full: VecDeque<Arc<Vec<T>>>,
    tail: Vec<T>,
    base: u64,
    start: u64,
}

impl<T> Default for ChunkedQueue<T> {
    fn default() -> Self {
        ChunkedQueue { full: VecDeque::new(), tail: Vec::new(), base: 0, start: 0 }
    }
}

impl<T> ChunkedQueue<T> {
    /// Appends a value at position [`ChunkedQueue::end`].
    #[inline]
    pub fn push(&mut self, value: T) {
        self.make_room();
        self.tail.push(value);
    }
    #[inline]
    fn make_room(&mut self) {
        if self.tail.len() == CHUNK_SIZE {
            let full = std::mem::replace(&mut self.tail, Vec::with_capacity(CHUNK_SIZE));
            self.full.push_back(Arc::new(full));
        }
    }
    /// Appends the result of `map` for each of `items`.
    #[inline]
    pub(crate) fn extend<F>(&mut self, mut items: &[F], map: impl Fn(&F) -> T) {
        while !items.is_empty() {
            self.make_room();
            let (fitting, rest) = items.split_at(items.len().min(CHUNK_SIZE - self.tail.len()));
            self.tail.extend(fitting.iter().map(&map));
            // The next batch is likely as long, and a chunk is too old to be in the CPU cache.
            let room = self.tail.spare_capacity_mut();
            prefetch_values(&room[..room.len().min(items.len())]);
            items = rest;
        }
    }
    /// The value pushed last, unless it was dropped.
    #[inline]
    pub(crate) fn last_mut(&mut self) -> Option<&mut T> {
        self.tail.last_mut()
    }
    /// Returns the value `later` positions before the last one, unless it was dropped.
    #[inline]
    pub(crate) fn nth_back_mut(&mut self, later: usize) -> Option<&mut T>
    where
        T: Clone,
    {
        let Some(later) = later.checked_sub(self.tail.len()) else {
            return self.tail.iter_mut().nth_back(later);
        };
        let chunk = self.full.iter_mut().nth_back(later / CHUNK_SIZE)?;
        Arc::make_mut(chunk).iter_mut().nth_back(later % CHUNK_SIZE)
    }
    /// The position of the first value that was not dropped.
    pub(crate) fn start(&self) -> u64 {
        self.start
    }
    /// The position of the next value to be pushed.
    #[inline]
    pub fn end(&self) -> u64 {
        self.base + (self.full.len() * CHUNK_SIZE + self.tail.len()) as u64
    }
    /// Drops the values before a position.
    pub(crate) fn drop_to(&mut self, position: u64) {
        self.start = position.clamp(self.start, self.end());
        while !self.full.is_empty() && self.base + CHUNK_SIZE as u64 <= self.start {
            self.full.pop_front();
            self.base += CHUNK_SIZE as u64;
        }
        if self.start == self.end() {
            self.base = self.start;
            self.tail.clear();
        }
    }
    /// The values before a position, as slices in order.
    pub fn until(&self, position: u64) -> impl Iterator<Item = &[T]> {
        self.range(self.start, position)
    }
    /// The values from one position up to another, as slices in order.
    pub(crate) fn range(&self, from: u64, to: u64) -> impl Iterator<Item = &[T]> {
        let pieces = self.full.iter().map(|chunk| chunk.as_slice());
        let mut base = self.base;
        pieces.chain([self.tail.as_slice()]).filter_map(move |piece| {
            let end = base + piece.len() as u64;
            let (first, last) = (from.clamp(base, end) - base, to.clamp(base, end) - base);
            base = end;
            (first < last).then(|| &piece[first as usize..last as usize])
        })
    }
}

/// Indexes by absolute position, which must be in `start()..end()`.
impl<T> Index<u64> for ChunkedQueue<T> {
    type Output = T;
    fn index(&self, position: u64) -> &T {
        let at = (position - self.base) as usize;
        match at.checked_sub(self.full.len() * CHUNK_SIZE) {
            Some(at) => &self.tail[at],
            None => &self.full[at / CHUNK_SIZE][at % CHUNK_SIZE],
        }
    }
}

impl<T: Clone> IndexMut<u64> for ChunkedQueue<T> {
    fn index_mut(&mut self, position: u64) -> &mut T {
        let later = self.end() - 1 - position;
        self.nth_back_mut(later as usize).expect("the position was not dropped")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_outlast_a_drop_and_a_clone_keeps_its_values() {
        let mut queue = ChunkedQueue::default();
        (0..1000_u64).for_each(|value| queue.push(value));
        queue.drop_to(300);
        let clone = queue.clone();
        (300..1000).for_each(|at| queue[at] += at);
        assert!((300..1000).all(|at| (clone[at], queue[at]) == (at, 2 * at)));
    }
}
