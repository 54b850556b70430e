//! The order in which Flink's heap state returns the entries of a small map: that of a `HashMap`.
//!
//! This order breaks ties in downstream operators, and so affects the final tables. The order
//! within a bucket is not imitated, nor the size of a map that has shrunk or was restored.

use stormglass_api::grouping::java::murmur_words;
use stormglass_api::value::Value;
use stormglass_sql_functions::decimal;
use stormglass_sql_functions::types::SqlType;

/// Maximum number of entries that are ordered. More would cost time, and mostly share buckets.
pub const MAX_ORDERED: usize = 24;

/// Number of buckets of a new map.
const INITIAL_BUCKETS: usize = 16;

/// Returns the bucket of a hash code in a map that has grown to this number of entries.
pub fn bucket(hash: u32, entries: usize) -> usize {
    let buckets = (entries * 4).div_ceil(3).next_power_of_two().max(INITIAL_BUCKETS);
    (hash ^ hash >> 16) as usize % buckets
}

/// Returns the hash code of a `BinaryRowData` with these columns of a row. Collections count as 0.
pub fn row_hash(row: &[Value], columns: &[(usize, SqlType)]) -> u32 {
    // The kind of the row takes 8 bits before the null bits.
    let header = (columns.len() + 8).div_ceil(64);
    // Build the row's binary layout in 8-byte words: the header, one slot per field, and then the
    // variable-length data, to which a slot points by its offset (high half) and length.
    let mut words = vec![0_u64; header + columns.len()];
    for (field, (column, ty)) in columns.iter().enumerate() {
        let offset = (words.len() as u64 * 8) << 32;
        let slot = match (&row[*column], ty) {
            (Value::Null, SqlType::Decimal(19.., _)) => {
                words.extend([0; 2]);
                offset
            }
            (value, SqlType::Decimal(19.., _)) => {
                let units = decimal::unpack(value);
                // The leading bytes that Java's `BigInteger.toByteArray` omits.
                let spare = (units.max(!units).leading_zeros() as usize - 1) / 8;
                let bytes = &units.to_be_bytes()[spare..];
                words.extend(bytes.chunks(8).map(word).chain([0]).take(2));
                offset | bytes.len() as u64
            }
            // A short string is stored in its slot, with a flag and its length in the top byte.
            (Value::Str(text), _) if text.len() < 8 => {
                word(text.as_bytes()) | (0x80 | text.len() as u64) << 56
            }
            (Value::Str(text), _) => {
                words.extend(text.as_bytes().chunks(8).map(word));
                offset | text.len() as u64
            }
            (Value::Int(number), SqlType::Int | SqlType::Date) => (*number as u32).into(),
            (Value::Int(number), _) => *number as u64,
            (Value::Float(number), SqlType::Float) => (*number as f32).to_bits().into(),
            (Value::Float(number), _) => number.to_bits(),
            (value, _) => (*value == Value::Bool(true)).into(),
        };
        words[header + field] = slot;
        words[(field + 8) / 64] |= u64::from(row[*column] == Value::Null) << ((field + 8) % 64);
    }
    murmur_words(42, words.iter().flat_map(|word| [*word as u32, (word >> 32) as u32]))
}

/// Returns up to 8 bytes as a little-endian number.
fn word(bytes: &[u8]) -> u64 {
    bytes.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte))
}
