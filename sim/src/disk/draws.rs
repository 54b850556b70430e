//! Per-file random numbers, which decide the effects of disk faults.

use crate::draw::rng::Draws;
use crate::hash::Mixer;
use crate::time::Instant;

/// Random draws keyed by a file name and a time, and therefore independent of all other events.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FileDraws {
    draws: Draws,
    number: u64,
}

impl FileDraws {
    pub(crate) fn new(draws: Draws, at: Instant, file: &str) -> Self {
        let mut key = Mixer::new();
        key.word(at.0);
        key.bytes(file.as_bytes());
        FileDraws { draws, number: key.finish64() }
    }

    /// Returns a random number in `0..n`. `aspect` distinguishes several draws with the same key.
    pub(crate) fn below(&self, aspect: u64, n: u64) -> u64 {
        self.draws.below(self.number, aspect, n)
    }
}
