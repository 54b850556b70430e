//! Java's hash codes and random numbers: the basis of Storm's groupings.
//!
//! Hash codes have 32 bits and wrap. Follows the documentation of the Java class library: `String`,
//! `Long`, `Double`, `Boolean`, `Arrays.hashCode(byte[])`, `Arrays.deepHashCode(Object[])` and
//! `java.util.Random`.
//!
//! No maintained crate has Java's hash codes of these values without `std`.

use crate::value::Value;

/// Returns the `hashCode()` of the Java object that corresponds to a value; 0 for null. Byte
/// strings and lists are hashed by their contents.
#[inline(always)]
pub fn hash_code(value: &Value) -> i32 {
    match value {
        Value::Str(s) => ascii_hash_code(s.as_bytes()).unwrap_or_else(|| hash_code_slow(value)),
        Value::Int(n) => long_hash_code(*n as u64),
        other => hash_code_slow(other),
    }
}

#[inline(never)]
fn hash_code_slow(value: &Value) -> i32 {
    match value {
        Value::Null => 0,
        Value::Bool(true) => 1231,
        Value::Bool(false) => 1237,
        Value::Int(_) => hash_code(value),
        Value::Str(s) => s.encode_utf16().fold(0, |h, unit| combine(h, unit.into())),
        Value::Float(x) => {
            long_hash_code(if x.is_nan() { 0x7ff8_0000_0000_0000 } else { x.to_bits() })
        }
        Value::Bytes(b) => bytes(b.iter().copied()),
        Value::List(items) => deep_hash_code(items.iter()),
    }
}

/// `Arrays.deepHashCode` over values in order: the hash of a selection of fields.
#[inline(always)]
pub fn deep_hash_code<'a>(values: impl Iterator<Item = &'a Value>) -> i32 {
    let mut hash = 1;
    for value in values {
        hash = combine(hash, hash_code(value));
    }
    hash
}

/// `Arrays.hashCode(byte[])`: bytes are signed.
pub fn bytes(bytes: impl Iterator<Item = u8>) -> i32 {
    bytes.fold(1, |hash, byte| combine(hash, i32::from(byte as i8)))
}

/// Fast path of `String.hashCode`: the UTF-16 code units of ASCII text equal its bytes. `None` for
/// other text.
#[inline(always)]
fn ascii_hash_code(text: &[u8]) -> Option<i32> {
    // Text of 4 to 8 bytes needs no loop, whose end is hard to predict. Pad it to 8 bytes with
    // leading zeros, which add nothing. Then combine adjacent bytes, pairs and halves in one word.
    if let (Some(first), Some(last), ..=8) = (text.first_chunk(), text.last_chunk(), text.len()) {
        let [first, last] = [first, last].map(|half| u64::from(u32::from_le_bytes(*half)));
        let bytes = first << (64 - 8 * text.len()) | last << 32;
        let pairs = (bytes & 0x00ff_00ff_00ff_00ff) * 31 + (bytes >> 8 & 0x00ff_00ff_00ff_00ff);
        let halves = (pairs & 0xffff_0000_ffff) * 31_u64.pow(2) + (pairs >> 16 & 0xffff_0000_ffff);
        let hash = (halves as i32).wrapping_mul(31_i32.pow(4)).wrapping_add((halves >> 32) as i32);
        return (bytes & 0x8080_8080_8080_8080 == 0).then_some(hash);
    }
    let mut hash = 0;
    for byte in text {
        if !byte.is_ascii() {
            return None;
        }
        hash = combine(hash, i32::from(*byte));
    }
    Some(hash)
}

/// Adds the hash of an element to the hash of a sequence.
#[inline(always)]
const fn combine(hash: i32, element: i32) -> i32 {
    hash.wrapping_mul(31).wrapping_add(element)
}

/// `Long.hashCode`, and `Double.hashCode` over the bits.
const fn long_hash_code(bits: u64) -> i32 {
    (bits ^ (bits >> 32)) as u32 as i32
}

/// `Math.floorMod` of a hash and a positive number.
///
/// # Panics
/// If `n` is zero.
#[inline]
pub const fn floor_mod(hash: i32, n: u16) -> u16 {
    assert!(n > 0, "nothing to choose from");
    // Divisions are slow, and most numbers of key groups are powers of two.
    match n.is_power_of_two() {
        true => hash as u16 & (n - 1),
        false => hash.rem_euclid(n as i32) as u16,
    }
}

/// Flink's `MathUtils.murmurHash` of a hash code: never negative.
#[inline]
pub fn murmur_hash(code: i32) -> i32 {
    // The mask turns `i32::MIN` into 0. `checked_abs` would branch on a random sign.
    (murmur_words(0, [code as u32]) as i32).wrapping_abs() & i32::MAX
}

/// Returns the 32-bit Murmur3 hash of a sequence of 32-bit words.
#[inline]
pub fn murmur_words(seed: u32, words: impl IntoIterator<Item = u32>) -> u32 {
    let (mut h, mut bytes) = (seed, 0);
    for word in words {
        h ^= word.wrapping_mul(0xcc9e_2d51).rotate_left(15).wrapping_mul(0x1b87_3593);
        (h, bytes) = (h.rotate_left(13).wrapping_mul(5).wrapping_add(0xe654_6b64), bytes + 4);
    }
    h ^= bytes;
    h = (h ^ (h >> 16)).wrapping_mul(0x85eb_ca6b);
    h = (h ^ (h >> 13)).wrapping_mul(0xc2b2_ae35);
    h ^ (h >> 16)
}

/// `java.util.Random`: a linear congruential generator of 48 bits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Random(u64);

impl Random {
    const MULTIPLIER: u64 = 0x5_deec_e66d;
    const MASK: u64 = (1 << 48) - 1;

    /// `new Random(seed)`: only the low 48 bits of a seed matter.
    pub const fn new(seed: i64) -> Self {
        Random((seed as u64 ^ Random::MULTIPLIER) & Random::MASK)
    }

    /// Advances the state and returns its high `bits` bits.
    const fn next(&mut self, bits: u32) -> u32 {
        self.0 = self.0.wrapping_mul(Random::MULTIPLIER).wrapping_add(11) & Random::MASK;
        (self.0 >> (48 - bits)) as u32
    }

    /// `nextInt()`: any of the 2^32 numbers.
    pub const fn next_int(&mut self) -> i32 {
        self.next(32) as i32
    }

    /// `nextInt(bound)`: one of `0..bound`.
    ///
    /// # Panics
    /// If the bound is not positive (Java throws, too).
    pub const fn next_int_below(&mut self, bound: i32) -> i32 {
        assert!(bound > 0, "bound must be positive");
        if bound & (bound - 1) == 0 {
            return ((bound as i64 * self.next(31) as i64) >> 31) as i32;
        }
        loop {
            let word = self.next(31) as i32;
            let remainder = word % bound;
            // A value in the last, incomplete block of `bound` numbers below 2^31 would bias the
            // result. Java detects it by overflow and draws again.
            if (word - remainder).checked_add(bound - 1).is_some() {
                return remainder;
            }
        }
    }
}

#[cfg(test)]
mod tests;
