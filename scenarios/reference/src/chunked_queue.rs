//! A queue that is appended to one value at a time and dropped from the front in bulk. Cloning is
//! cheap, because full chunks are shared.

use std::collections::VecDeque;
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
    #[inline]
    pub(crate) fn push(&mut self, value: T) {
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
    /// The value after which `later` others were pushed, unless it was dropped.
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
    pub(crate) fn end(&self) -> u64 {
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
