//! The Zipf distribution as an integer table, and a word for each rank.
//!
//! `rand_distr` does not promise the same samples in later versions, and saved cases depend on
//! them.

use smol_str::SmolStr;

/// Zipf sampler over ranks from 0. The weight of rank `r` is `1 / (r + 1)^skew`.
///
/// Weights are integers: `2^40 / (r + 1)^skew`, rounded down and at least 1. Skews 0 and 1 use
/// integer division. Other skews use `libm::pow`, which gives the same result on every machine.
/// Sampling compares only integers.
#[derive(Clone, Debug)]
pub struct Zipf {
    /// Cumulative weights: entry `r` sums the ranks up to and including `r`. Strictly increasing.
    cumulative: Vec<u64>,
    /// Guide table: the lowest possible rank for each slice of the random range.
    guide: Vec<u32>,
}

const WEIGHT_SCALE: u64 = 1 << 40;
/// Base-2 logarithm of the number of slices in the guide table.
const GUIDE_BITS: u32 = 12;

impl Zipf {
    /// Creates the distribution over `ranks` ranks, with the exponent in parts per million.
    ///
    /// # Panics
    /// If `ranks` is 0 or above 2^23.
    pub fn new(ranks: u32, skew_ppm: u32) -> Self {
        assert!((1..=1 << 23).contains(&ranks), "from 1 to 2^23 ranks");
        let mut sum = 0;
        let cumulative: Vec<u64> = (1..=u64::from(ranks))
            .map(|rank| {
                sum += weight(rank, skew_ppm).max(1);
                sum
            })
            .collect();
        let guide = (0..=1u64 << GUIDE_BITS).scan(0, |rank, slice| {
            let slice_start = (u128::from(slice) * u128::from(sum)) >> GUIDE_BITS;
            while (*rank as usize) < cumulative.len() - 1
                && u128::from(cumulative[*rank as usize]) <= slice_start
            {
                *rank += 1;
            }
            Some(*rank)
        });
        let guide = guide.collect();
        Zipf { cumulative, guide }
    }

    /// Maps a uniformly random 64-bit value to a rank.
    #[inline]
    pub fn rank(&self, random: u64) -> u32 {
        let sum = self.cumulative[self.cumulative.len() - 1];
        let point = ((u128::from(random) * u128::from(sum)) >> 64) as u64;
        let slice = (random >> (64 - GUIDE_BITS)) as usize;
        let (low, high) = (self.guide[slice] as usize, self.guide[slice + 1] as usize);
        (low + self.cumulative[low..high].partition_point(|end| *end <= point)) as u32
    }

    /// Returns the weight of a rank, and the sum of all weights.
    pub fn share(&self, rank: u32) -> (u64, u64) {
        let rank = rank as usize;
        let before = rank.checked_sub(1).map_or(0, |before| self.cumulative[before]);
        (self.cumulative[rank] - before, self.cumulative[self.cumulative.len() - 1])
    }
}

fn weight(rank: u64, skew_ppm: u32) -> u64 {
    match skew_ppm {
        0 => WEIGHT_SCALE,
        1_000_000 => WEIGHT_SCALE / rank,
        ppm => (WEIGHT_SCALE as f64 / libm::pow(rank as f64, f64::from(ppm) / 1e6)) as u64,
    }
}

const CONSONANTS: &[u8; 16] = b"tnsrhldcmfpgwbvk";
const VOWELS: &[u8; 5] = b"eaoiu";
const SYLLABLES: u32 = (CONSONANTS.len() * VOWELS.len()) as u32;

/// Returns the unique word of a rank. Frequent ranks get short words.
pub fn word(rank: u32) -> SmolStr {
    // Bijective numeration: one syllable for the first 80 ranks, two for the next 6,400, ...
    let mut letters = [0u8; 12];
    let (mut rest, mut at) = (rank + 1, letters.len());
    while rest > 0 {
        let syllable = ((rest - 1) % SYLLABLES) as usize;
        rest = (rest - 1) / SYLLABLES;
        letters[at - 1] = VOWELS[syllable / CONSONANTS.len()];
        letters[at - 2] = CONSONANTS[syllable % CONSONANTS.len()];
        at -= 2;
    }
    SmolStr::new(std::str::from_utf8(&letters[at..]).expect("letters"))
}
