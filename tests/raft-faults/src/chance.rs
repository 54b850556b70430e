//! Random numbers that depend only on a seed and on the number of earlier draws.

use stormglass_sim::hash::Mixer;
use stormglass_sim::time::Span;

/// Counter-based random number generator.
#[derive(Clone, Debug)]
pub(crate) struct TestRng {
    seed: u64,
    drawn: u64,
}

impl TestRng {
    /// Creates a generator. Different values of `purpose` give independent streams.
    pub(crate) fn new(seed: u64, purpose: u64) -> Self {
        let mut mixer = Mixer::new();
        mixer.pair(seed, purpose);
        TestRng { seed: mixer.finish64(), drawn: 0 }
    }
    pub(crate) fn next_u64(&mut self) -> u64 {
        self.drawn += 1;
        let mut mixer = Mixer::new();
        mixer.pair(self.seed, self.drawn);
        mixer.finish64()
    }
    /// Returns a number in `0..n`.
    pub(crate) fn below(&mut self, n: u64) -> u64 {
        ((u128::from(self.next_u64()) * u128::from(n)) >> 64) as u64
    }
    /// Returns a number in `from..=to`.
    pub(crate) fn within(&mut self, from: u64, to: u64) -> u64 {
        from + self.below(to - from + 1)
    }
    /// Returns true with the given probability in percent.
    pub(crate) fn percent(&mut self, probability: u64) -> bool {
        self.below(100) < probability
    }
    /// Returns a span in `from..=to`.
    pub(crate) fn span(&mut self, (from, to): (Span, Span)) -> Span {
        Span(self.within(from.0, to.0))
    }
    /// Returns a span of `from..=to` milliseconds, with microsecond resolution.
    pub(crate) fn millis(&mut self, from: u64, to: u64) -> Span {
        Span::micros(self.within(from * 1000, to * 1000))
    }
    /// Returns a random element.
    pub(crate) fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len() as u64) as usize]
    }
}
