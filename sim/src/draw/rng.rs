//! Counter-based random numbers: every draw is a function of (seed, fork, purpose, owner, number).
//!
//! ChaCha8 (from `rand_chacha`, whose output is stable across versions) runs once per stream to
//! derive a 128-bit key. A draw is a keyed hash finaliser over its number, and needs no state
//! besides the key. A link or a process therefore costs 16 bytes instead of a generator's 304,
//! draws can be made in any order, and adding or removing a draw changes no other. Golden vectors
//! pin the output.

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::hash::Mixer;

#[cfg(test)]
mod tests;

/// Purpose of a random stream. The discriminant is an input of every draw: never renumber.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u64)]
pub(crate) enum Purpose {
    /// A process's own stream; the owner is its address and incarnation.
    Process = 1,
    /// Latency, loss, duplication and reordering; the owner is an ordered pair of machines.
    Link = 2,
    /// Survival of unsynced data and other disk faults; the owner is a machine.
    Disk = 3,
    /// Whether a buggify point fires; the owner is the fingerprint of its name.
    BuggifyPoint = 5,
}

/// Root from which all random streams of a run are derived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RngRoot {
    seed: u64,
    /// Hash of all fork numbers that lead from the original world to this one; zero for the
    /// original.
    fork: u64,
}

impl RngRoot {
    pub(crate) const fn new(seed: u64) -> Self {
        RngRoot { seed, fork: 0 }
    }

    pub(crate) const fn seed(&self) -> u64 {
        self.seed
    }

    /// Returns the root for fork `n` of this run.
    pub(crate) const fn forked(&self, n: u64) -> Self {
        let mut mixer = Mixer::new();
        mixer.pair(self.fork, n);
        RngRoot { seed: self.seed, fork: mixer.finish64() }
    }

    /// Derives the stream of `owner` for `purpose`.
    pub(crate) fn draws(&self, purpose: Purpose, owner: u64) -> Draws {
        let mut stream_id = Mixer::new();
        stream_id.pair(self.fork, purpose as u64);
        stream_id.word(owner);
        let mut generator = ChaCha8Rng::seed_from_u64(self.seed);
        generator.set_stream(stream_id.finish64());
        Draws { key: generator.next_u64(), salt: generator.next_u64() }
    }
}

/// A random stream that can be read at any position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Draws {
    key: u64,
    salt: u64,
}

/// The increment of SplitMix64, whose finaliser `Draws::word` adapts.
const GAMMA: u64 = 0x9e37_79b9_7f4a_7c15;
/// An odd multiplier that spreads the `aspect` of a draw over all bits.
const ASPECT: u64 = 0xd6e8_feb8_6659_fd93;

impl Draws {
    /// Returns the word at position `number`. `aspect` distinguishes several draws at one position.
    #[inline(always)]
    pub(crate) const fn word(&self, number: u64, aspect: u64) -> u64 {
        let mut z = self.key.wrapping_add(number.wrapping_mul(GAMMA));
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = z.wrapping_add(self.salt).wrapping_add(aspect.wrapping_mul(ASPECT));
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// Returns a random number in `0..n`.
    #[inline(always)]
    pub(crate) fn below(&self, number: u64, aspect: u64, n: u64) -> u64 {
        assert!(n > 0, "an empty range has no member");
        ((u128::from(self.word(number, aspect)) * u128::from(n)) >> 64) as u64
    }

    /// Returns true with a probability of `ppm` millionths.
    #[inline(always)]
    pub(crate) fn ppm(&self, number: u64, aspect: u64, ppm: u32) -> bool {
        ppm > 0 && self.below(number, aspect, 1_000_000) < u64::from(ppm)
    }
}
