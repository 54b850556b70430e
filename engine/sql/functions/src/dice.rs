//! Seeded random numbers for use outside of a simulation. Each is a hash of the seed, the purpose
//! and the number of the draw.
//!
//! The `rand` crate is not used: its distributions may change between versions, and saved cases
//! must keep reproducing.

use stormglass_sim::hash::Mixer;

#[derive(Clone, Debug)]
pub struct Dice {
    key: u64,
    draws: u64,
}

impl Dice {
    pub fn new(seed: u64, purpose: &[u64]) -> Dice {
        let mut mixer = Mixer::new();
        mixer.pair(seed, purpose.len() as u64);
        purpose.iter().for_each(|word| mixer.word(*word));
        Dice { key: mixer.finish64(), draws: 0 }
    }

    /// Returns a number in `0..count`, or 0 if that range is empty.
    pub fn below(&mut self, count: u64) -> u64 {
        self.between(0, count.saturating_sub(1))
    }

    /// Returns one of `values`, which must not be empty.
    pub fn pick<'a, T>(&mut self, values: &'a [T]) -> &'a T {
        &values[self.below(values.len() as u64) as usize]
    }

    /// Returns a number in `min..=max`.
    pub fn between(&mut self, min: u64, max: u64) -> u64 {
        self.draws += 1;
        let mut mixer = Mixer::new();
        mixer.pair(self.key, self.draws);
        min + (mixer.finish() % (u128::from(max - min) + 1)) as u64
    }
}
