//! Random streams for inputs and fault plans: ChaCha8, keyed by the seed and the purpose.

use core::convert::Infallible;

use rand::rand_core::TryRng;
pub use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::hash::Mixer;
use crate::time::Span;

pub(crate) mod rng;

/// A seeded ChaCha8 generator.
#[derive(Clone, Debug)]
pub struct RandomStream(ChaCha8Rng);

impl RandomStream {
    /// Creates the stream for a seed and a purpose. Equal arguments give equal streams; different
    /// arguments give independent ones.
    pub fn new(seed: u64, purpose: &[u64]) -> Self {
        let mut mixer = Mixer::new();
        mixer.pair(seed, purpose.len() as u64);
        purpose.iter().for_each(|word| mixer.word(*word));
        let mut key = [0; 32];
        key[..8].copy_from_slice(&seed.to_le_bytes());
        key[8..24].copy_from_slice(&mixer.finish().to_le_bytes());
        RandomStream::from_seed(key)
    }
}

impl SeedableRng for RandomStream {
    type Seed = [u8; 32];
    fn from_seed(seed: [u8; 32]) -> Self {
        RandomStream(ChaCha8Rng::from_seed(seed))
    }
}

// Implemented by hand so that the generator is compiled with this crate's optimisation level.
impl TryRng for RandomStream {
    type Error = Infallible;
    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok(self.0.next_u32())
    }
    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(self.0.next_u64())
    }
    fn try_fill_bytes(&mut self, out: &mut [u8]) -> Result<(), Infallible> {
        self.0.fill_bytes(out);
        Ok(())
    }
}

/// Distributions over a random generator. They are implemented here because those of `rand` may
/// return different values in a later version.
pub trait Draw: Rng {
    /// Returns a uniformly distributed number in `0..n`.
    ///
    /// # Panics
    /// If `n` is zero.
    fn below(&mut self, n: u64) -> u64 {
        assert!(n > 0, "the range 0..0 is empty");
        // Lemire's method: take the high half of the product, and reject the biased products.
        let excess = n.wrapping_neg() % n;
        loop {
            let wide = u128::from(self.next_u64()) * u128::from(n);
            if wide as u64 >= excess {
                return (wide >> 64) as u64;
            }
        }
    }
    /// Returns an exponentially distributed time: the gap between two events of a Poisson process.
    fn exponential(&mut self, mean: Span) -> Span {
        // 53 bits, never zero, so the result is at most 36.7 times the mean.
        let uniform = ((self.next_u64() >> 11) + 1) as f64 / (1u64 << 53) as f64;
        Span::nanos((-libm::log(uniform) * mean.as_nanos() as f64) as u64)
    }
    /// Returns a uniformly distributed number in `min..=max`.
    ///
    /// # Panics
    /// If the range is empty or covers all of `u64`.
    fn between(&mut self, min: u64, max: u64) -> u64 {
        min + self.below(max - min + 1)
    }
}

impl<R: Rng> Draw for R {}
