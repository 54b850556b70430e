//! Incremental update of a key group's encoding, which hashes only the added and removed bytes.
//!
//! Per-row checksums are not stored. Each old byte is either copied or subtracted from the
//! fingerprint, and each new byte is added. If a stale row is kept or the wrong one is dropped, the
//! fingerprint therefore differs from the oracle's, just as if all rows had been rehashed.
//!
//! An encoding is the number of keys as `u32`, followed by each key with its row. Its *fingerprint*
//! is the wrapping sum of the checksums of these rows.

use alloc::vec::Vec;

use stormglass_sim::hash::checksum;

use super::values::{count_and_sum, encode_values};
use crate::value::Value;

/// Builds a new encoding from the `previous` one, front to back, by keeping, dropping and inserting
/// rows.
pub(super) struct Splice<'a> {
    previous: &'a [u8],
    /// Number of bytes in `previous` that were copied or dropped.
    read: usize,
    out: Vec<u8>,
    /// Number and fingerprint of the rows in `out` and in the rest of `previous`.
    rows: u32,
    sum: u64,
}

impl<'a> Splice<'a> {
    /// Starts from an encoding with the fingerprint `sum`.
    pub(super) fn new(previous: &'a [u8], sum: u64) -> Self {
        let header = previous.first_chunk::<4>().expect("an encoding has its number of keys");
        let mut out = Vec::with_capacity(previous.len() + previous.len() / 8);
        out.extend_from_slice(header);
        Splice { previous, read: header.len(), out, rows: u32::from_le_bytes(*header), sum }
    }

    /// Returns the length of the new encoding so far.
    pub(super) fn len(&self) -> usize {
        self.out.len()
    }

    /// Copies a range of rows, the first of which has this key. Drops the old rows before it.
    pub(super) fn keep(&mut self, rows: core::ops::Range<usize>, key: &[Value]) {
        let (bytes, start) = (&self.previous[rows.clone()], self.out.len());
        // Check that the range starts at the expected row. If rows are dropped before it,
        // `drop_until` parses them, which proves that a row starts here.
        if rows.start == self.read {
            encode_values(key, &mut self.out);
            assert!(bytes.starts_with(&self.out[start..]), "a row starts with its key");
            self.out.truncate(start);
        }
        self.drop_until(rows.start);
        self.out.extend_from_slice(bytes);
        self.read = rows.end;
    }

    pub(super) fn insert(&mut self, key: &[Value], row: &[Value]) {
        let start = self.out.len();
        encode_values(key, &mut self.out);
        encode_values(row, &mut self.out);
        self.rows += 1;
        self.sum = self.sum.wrapping_add(checksum(&self.out[start..]));
    }

    /// Subtracts the unread old rows before the byte offset `end` from the count and the
    /// fingerprint.
    fn drop_until(&mut self, end: usize) {
        let (rows, sum) = count_and_sum(&self.previous[self.read..end]).expect("rows are whole");
        (self.rows, self.sum) = (self.rows - rows, self.sum.wrapping_sub(sum));
    }

    /// Drops the remaining old rows, which must leave `keys` rows. Returns bytes and fingerprint.
    pub(super) fn finish(mut self, keys: u32) -> (Vec<u8>, u64) {
        self.drop_until(self.previous.len());
        assert_eq!(self.rows, keys, "an encoding has a row for each key");
        self.out[..4].copy_from_slice(&keys.to_le_bytes());
        (self.out, self.sum)
    }
}
