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
