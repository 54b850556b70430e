//! Searches a text eight bytes at once. A field is too short to pay for a call of `memchr`.
//!
//! A search returns marks: a word that has the top bit of each byte that was found.

const LOW_BITS: u64 = repeated(0x7f);

#[inline(always)]
pub const fn repeated(byte: u8) -> u64 {
    u64::from_le_bytes([byte; 8])
}

/// Returns the eight bytes from `start` on, the first one lowest. Those beyond the text are zero.
#[inline(always)]
pub fn word_at(text: &[u8], start: usize) -> u64 {
    let Some(rest @ [_, ..]) = text.get(start..) else { return 0 };
    match (rest.first_chunk(), text.last_chunk()) {
        (Some(word), _) => u64::from_le_bytes(*word),
        (None, Some(last)) => u64::from_le_bytes(*last) >> (64 - 8 * rest.len()),
        (None, None) => short_word(rest),
    }
}

fn short_word(bytes: &[u8]) -> u64 {
    bytes.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte))
}

/// Marks the bytes below a limit of 1 to 128.
#[inline(always)]
pub const fn below(word: u64, limit: u8) -> u64 {
    !((word & LOW_BITS).wrapping_add(repeated(0x80 - limit)) | word | LOW_BITS)
}

#[inline(always)]
pub const fn equal(word: u64, byte: u8) -> u64 {
    below(word ^ repeated(byte), 1)
}

/// Returns the position of the first mark, or 8.
#[inline(always)]
pub const fn first(marks: u64) -> usize {
    marks.trailing_zeros() as usize / 8
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn marks_agree_with_a_loop(
            text in vec(any::<u8>(), 0..20), start in 0..22usize, limit in 1..=128u8,
        ) {
            let word = word_at(&text, start);
            let bytes: [u8; 8] = core::array::from_fn(|at| *text.get(start + at).unwrap_or(&0));
            assert_eq!(word.to_le_bytes(), bytes);
            let marks = below(word, limit);
            assert_eq!(first(marks), bytes.iter().take_while(|byte| **byte >= limit).count());
            assert_eq!(marks.to_le_bytes(), bytes.map(|byte| u8::from(byte < limit) << 7));
        }
    }
}
