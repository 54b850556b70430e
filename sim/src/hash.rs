//! Stable hash functions: a 128-bit hash for digests and a 64-bit hash for contents.
//!
//! Widths are fixed, words are little-endian, and there is no per-process key. Equal input gives
//! equal output on every machine and in every release of this crate; a test pins vectors. The
//! hashes are not cryptographic.
//!
//! No hash crate promises these values, which pin the digests and random draws of saved cases.

const K0: u64 = 0x9e37_79b9_7f4a_7c15;
const K1: u64 = 0xd1b5_4a32_d192_ed03;

/// An incremental 128-bit hash of 64-bit words.
///
/// Invariant: for any fixed prefix, `b` is a bijection of the next word, so no state can cancel a
/// single word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mixer {
    a: u64,
    b: u64,
}

impl Default for Mixer {
    #[inline]
    fn default() -> Self {
        Mixer::new()
    }
}

/// The 128-bit product of two words, folded to 64 bits.
#[inline(always)]
const fn fold(x: u64, y: u64) -> u64 {
    let wide = (x as u128).wrapping_mul(y as u128);
    (wide as u64) ^ ((wide >> 64) as u64)
}

impl Mixer {
    /// Creates a hash of empty input.
    #[inline]
    pub const fn new() -> Self {
        Mixer { a: 0x243f_6a88_85a3_08d3, b: 0x1319_8a2e_0370_7344 }
    }

    /// Hashes one word.
    #[inline(always)]
    pub const fn word(&mut self, x: u64) {
        self.a = fold(self.a ^ x, K0) ^ self.b.rotate_left(17);
        self.b = (self.b.rotate_left(29) ^ x).wrapping_mul(K1);
    }

    /// Hashes two words; the order matters.
    #[inline(always)]
    pub const fn pair(&mut self, x: u64, y: u64) {
        self.word(x);
        self.word(y);
    }

    /// Hashes two words at nearly the cost of one; the order matters. Meant for per-tuple and
    /// per-byte paths.
    #[inline(always)]
    pub const fn fast_pair(&mut self, x: u64, y: u64) {
        self.a = fold(self.a ^ x, K0 ^ y) ^ self.b.rotate_left(17);
        self.b = (self.b.rotate_left(29) ^ x).wrapping_mul(K1) ^ y;
    }

    /// Hashes a 128-bit value, low half first.
    #[inline(always)]
    pub const fn wide(&mut self, x: u128) {
        self.word(x as u64);
        self.word((x >> 64) as u64);
    }

    /// Hashes a byte string: its length, then its bytes.
    #[inline]
    pub fn bytes(&mut self, input: &[u8]) {
        self.word(input.len() as u64);
        let mut lanes = [QuickMixer::new(0), QuickMixer::new(1)];
        let (mut words, _) = input.as_chunks();
        // A slice pattern needs no function call, even in the `dev` profile, where little is
        // inlined.
        while let [a, b, c, d, later @ ..] = words {
            lanes[0].add(u64::from_le_bytes(*a), u64::from_le_bytes(*b));
            lanes[1].add(u64::from_le_bytes(*c), u64::from_le_bytes(*d));
            words = later;
        }
        self.fast_pair(lanes[0].0, lanes[1].0);
        self.tail(0, input.as_chunks::<32>().1);
    }

    /// Hashes a short string with a tag. The first word holds the tag and the length, so strings
    /// that differ in either have different encodings.
    #[inline(always)]
    pub fn text(&mut self, tag: u8, bytes: &[u8]) {
        self.tail(u64::from(tag) | (bytes.len() as u64) << 8, bytes);
    }

    /// Hashes a word and some bytes whose length the caller has already hashed.
    #[inline(always)]
    fn tail(&mut self, mut word: u64, mut rest: &[u8]) {
        while let Some((head, tail)) = rest.split_first_chunk::<8>() {
            self.fast_pair(word, u64::from_le_bytes(*head));
            (word, rest) = (0, tail);
        }
        self.fast_pair(word, pack_short(rest));
    }

    /// Returns the 128-bit hash of the input so far.
    #[inline]
    pub const fn finish(self) -> u128 {
        let lo = fold(self.a ^ self.b.rotate_left(32), K1);
        let hi = fold(self.b ^ K0, K1 ^ self.a.rotate_left(11)) ^ self.b;
        ((hi as u128) << 64) | lo as u128
    }

    /// The low 64 bits of [`Mixer::finish`].
    #[inline]
    pub const fn finish64(self) -> u64 {
        self.finish() as u64
    }
}

/// Packs up to seven bytes into a word that is unique among inputs of the same length.
#[inline(always)]
fn pack_short(bytes: &[u8]) -> u64 {
    // Read four to seven bytes as two possibly overlapping halves, and fewer byte by byte.
    match (bytes.first_chunk::<4>(), bytes.last_chunk::<4>()) {
        (Some(first), Some(last)) => {
            let (first, last) = (u32::from_le_bytes(*first), u32::from_le_bytes(*last));
            u64::from(first) | u64::from(last) << 32
        }
        _ => match bytes {
            [first, .., last] | [first @ last] => {
                let middle = bytes[bytes.len() / 2];
                u64::from(*first) | u64::from(middle) << 8 | u64::from(*last) << 16
            }
            [] => 0,
        },
    }
}

/// An incremental 64-bit hash with one multiplication per step, for per-tuple and per-byte paths.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuickMixer(u64);

impl QuickMixer {
    /// Starts a hash with one word.
    #[inline]
    pub const fn new(first: u64) -> Self {
        // Multiplied, so that a small difference here cannot cancel one in the next word.
        QuickMixer(first.wrapping_mul(K0) ^ K1)
    }

    /// Hashes two words; the order matters.
    #[inline(always)]
    pub const fn add(&mut self, x: u64, y: u64) {
        // Add the old state, so that a zero factor does not erase it.
        let before = self.0 ^ x;
        self.0 = fold(before, K0 ^ y).wrapping_add(before);
    }

    /// Hashes a word and a string.
    #[inline(always)]
    pub fn text(&mut self, word: u64, bytes: &[u8]) {
        let (words, rest) = bytes.as_chunks();
        for word in words {
            self.add(u64::from_le_bytes(*word), 0);
        }
        self.add(word ^ (bytes.len() as u64).rotate_right(16), pack_short(rest));
    }

    /// Returns the hash of the input so far.
    #[inline]
    pub const fn finish(self) -> u64 {
        self.0
    }
}

/// Advances `state` and returns the next word of the generator SplitMix64.
#[inline]
pub const fn split_mix(state: &mut u64) -> u64 {
    *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let z = (*state ^ (*state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// Returns a 64-bit checksum of contents of any length.
#[inline(never)] // Callers in crates without optimisation get this crate's code.
pub fn checksum(contents: &[u8]) -> u64 {
    let mut mixer = Mixer::new();
    mixer.bytes(contents);
    mixer.finish64()
}

/// Returns the fingerprint of a name or a request. Its values are part of the stored formats: they
/// key the generated input of cases and snapshots, and the recorded answers of subprocesses.
pub fn fingerprint(mut bytes: &[u8]) -> u64 {
    let mut mixer = Mixer::new();
    mixer.word(bytes.len() as u64);
    if bytes.len() >= 64 {
        // Four short dependency chains run faster than one long chain.
        let mut others = [Mixer::new(); 3];
        let (rounds, rest) = bytes.as_chunks::<32>();
        for round in rounds {
            let (words, _) = round.as_chunks();
            mixer.word(u64::from_le_bytes(words[0]));
            for (other, word) in others.iter_mut().zip(&words[1..]) {
                other.word(u64::from_le_bytes(*word));
            }
        }
        let [x, y, z] = others;
        mixer.word(x.a ^ y.a.rotate_left(21) ^ z.a.rotate_left(42));
        mixer.word(x.b ^ y.b.rotate_left(21) ^ z.b.rotate_left(42));
        bytes = rest;
    }
    let (words, rest) = bytes.as_chunks();
    for word in words {
        mixer.word(u64::from_le_bytes(*word));
    }
    if !rest.is_empty() {
        mixer.word(rest.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte)));
    }
    mixer.finish64()
}

/// A digest of a run: equal digests mean equal histories. Printed as 32 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Digest(pub u128);

impl core::fmt::Display for Digest {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}
impl core::fmt::Debug for Digest {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        core::fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn golden_vectors_are_pinned() {
        let bytes: Vec<u8> = (0..=255).collect();
        let fingerprints: Vec<u64> =
            [0, 1, 8, 63, 64, 100, 256].map(|n| fingerprint(&bytes[..n])).to_vec();
        assert_eq!(
            fingerprints,
            [
                10735268278452430596,
                8903210404800645376,
                547578387568544987,
                12727389869171241687,
                1377955773831588358,
                12662727759730796104,
                8953836889568481131,
            ]
        );
        let mut mixer = Mixer::new();
        mixer.pair(1, 2);
        mixer.wide(3);
        assert_eq!(mixer.finish(), 121902000171596491267257996702033909539);
    }

    #[test]
    fn checksums_are_pinned() {
        let bytes: Vec<u8> = (0..=255).collect();
        let sums: Vec<u64> = [0, 1, 8, 31, 32, 100, 256].map(|n| checksum(&bytes[..n])).to_vec();
        assert_eq!(
            sums,
            [
                5634185547918224558,
                14664379443164373375,
                6183691744902375644,
                13027892314218833490,
                9653512158288210491,
                14255626482667895699,
                7200917092009912737,
            ]
        );
    }

    fn quick(bytes: &[u8]) -> u64 {
        let mut mixer = QuickMixer::new(0);
        mixer.text(0, bytes);
        mixer.finish()
    }

    #[test]
    fn every_bit_of_every_length_counts() {
        for hash in [fingerprint, checksum, quick] {
            let mut seen = BTreeSet::new();
            for len in [0usize, 1, 2, 3, 4, 7, 8, 9, 31, 63, 64, 65, 96, 100, 128, 200] {
                let mut bytes = alloc::vec![0u8; len];
                assert!(seen.insert(hash(&bytes)));
                for bit in 0..len * 8 {
                    bytes[bit / 8] ^= 1 << (bit % 8);
                    assert!(seen.insert(hash(&bytes)), "bit {bit} of {len} bytes");
                    bytes[bit / 8] ^= 1 << (bit % 8);
                }
            }
        }
    }

    #[test]
    fn order_counts_across_the_lanes_of_a_long_string() {
        for hash in [fingerprint, checksum, quick] {
            let mut seen = BTreeSet::new();
            for word in 0..16usize {
                let mut bytes = [0u8; 128];
                bytes[word * 8] = 1;
                assert!(seen.insert(hash(&bytes)));
                for other in word + 1..16 {
                    let mut both = bytes;
                    both[other * 8] = 1;
                    assert!(seen.insert(hash(&both)), "{word} {other}");
                }
            }
        }
    }

    #[test]
    fn no_word_erases_those_before_it() {
        for word in [0, K0, !K0, K0 ^ 1, K1] {
            let after = |first| {
                let mut mixer = QuickMixer::new(first);
                mixer.add(0, word);
                mixer.finish()
            };
            assert_eq!((0..100).map(after).collect::<BTreeSet<_>>().len(), 100, "{word:x}");
        }
    }

    #[test]
    fn the_first_two_words_do_not_cancel_each_other() {
        let hash = |pair: u64| {
            let mut mixer = QuickMixer::new(pair / 200);
            mixer.add(pair % 200, 0);
            mixer.finish()
        };
        assert_eq!((0..40_000).map(hash).collect::<BTreeSet<_>>().len(), 40_000);
    }

    #[test]
    fn a_digest_prints_as_32_digits() {
        assert_eq!(alloc::format!("{}", Digest(0xab)), "000000000000000000000000000000ab");
    }
}
