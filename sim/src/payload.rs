//! Immutable, shared bulk data whose logical size is independent of its length.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::ops::Range;

use crate::hash::checksum;

/// An immutable byte string for which networks and disks charge its *logical* size.
///
/// Cloning shares the bytes. The fingerprint is computed once, at creation, so that digesting the
/// payload on every hop is cheap. The logical size may be larger or smaller than the length:
/// megabytes can simulate a terabyte of state, and a 9-byte encoding can stand for a 4-byte one.
#[derive(Clone)]
pub struct Payload {
    contents: Arc<Contents>,
    logical_size: u64,
}

struct Contents {
    bytes: Bytes,
    fingerprint: u64,
    /// Checksum of the bytes, if it has been computed.
    checksum: Option<u64>,
}

enum Bytes {
    /// A `Vec` and not a boxed slice, because the conversion could copy the bytes.
    Owned(Vec<u8>),
    Slice(Arc<Contents>, Range<usize>),
}

impl Contents {
    #[inline]
    fn bytes(&self) -> &[u8] {
        match &self.bytes {
            Bytes::Owned(bytes) => bytes,
            Bytes::Slice(parent, range) => parent.slice(range),
        }
    }

    #[inline(never)]
    fn slice(&self, range: &Range<usize>) -> &[u8] {
        &self.bytes()[range.clone()]
    }
}

impl Payload {
    #[inline]
    fn from_parts(bytes: Bytes, fingerprint: u64, checksum: Option<u64>) -> Self {
        let contents = Arc::new(Contents { bytes, fingerprint, checksum });
        Payload { logical_size: contents.bytes().len() as u64, contents }
    }

    /// Creates a payload whose logical size is its length.
    pub fn new(bytes: impl Into<Vec<u8>>) -> Self {
        let bytes = bytes.into();
        let fingerprint = checksum(&bytes);
        Payload::from_parts(Bytes::Owned(bytes), fingerprint, Some(fingerprint))
    }

    /// Creates a payload with a precomputed fingerprint. Equal fingerprints must imply equal bytes,
    /// which holds for a hash of the fingerprints of all parts.
    pub fn with_fingerprint(bytes: impl Into<Vec<u8>>, fingerprint: u64) -> Self {
        Payload::from_parts(Bytes::Owned(bytes.into()), fingerprint, None)
    }

    /// Creates a payload with a logical size that is independent of its length.
    pub fn with_size(bytes: impl Into<Vec<u8>>, logical_size: u64) -> Self {
        Payload::new(bytes).with_logical_size(logical_size)
    }

    /// Sets the logical size and keeps the bytes.
    #[must_use]
    pub fn with_logical_size(self, logical_size: u64) -> Self {
        Payload { logical_size, ..self }
    }

    /// Returns a payload that shares a range of the bytes.
    ///
    /// # Panics
    /// If the range is out of bounds.
    #[must_use]
    pub fn slice(&self, range: Range<usize>) -> Self {
        let fingerprint = checksum(&self.bytes()[range.clone()]);
        Payload::from_parts(
            Bytes::Slice(self.contents.clone(), range),
            fingerprint,
            Some(fingerprint),
        )
    }

    /// Concatenates payloads and adds their logical sizes. Copies nothing if they are all slices of
    /// one payload, in order.
    pub fn concat(parts: &[Payload]) -> Self {
        let size = parts.iter().map(Payload::size).sum();
        match (parts, Payload::sliced_from(parts)) {
            ([only], _) => only.clone(),
            // The parts are exactly one payload again, so reuse its bytes and its checksum.
            (_, Some(whole)) if let Some(sum) = whole.checksum => {
                let whole_range = Bytes::Slice(whole.clone(), 0..whole.bytes().len());
                Payload::from_parts(whole_range, sum, Some(sum)).with_logical_size(size)
            }
            _ => {
                Payload::with_size(Vec::from_iter(parts.iter().map(Payload::bytes)).concat(), size)
            }
        }
    }

    /// Returns the contents that consist of exactly these slices.
    fn sliced_from(parts: &[Payload]) -> Option<&Arc<Contents>> {
        let Bytes::Slice(whole, _) = &parts.first()?.contents.bytes else { return None };
        let end = parts.iter().try_fold(0, |start, part| match &part.contents.bytes {
            Bytes::Slice(bytes, range) if Arc::ptr_eq(bytes, whole) && range.start == start => {
                Some(range.end)
            }
            _ => None,
        })?;
        (end == whole.bytes().len()).then_some(whole)
    }

    /// Creates a payload without bytes, of logical size zero.
    pub fn empty() -> Self {
        Payload::new(Vec::new())
    }

    /// Returns the actual bytes, whose length may differ from the logical size.
    #[inline]
    pub fn bytes(&self) -> &[u8] {
        self.contents.bytes()
    }
    /// Logical size in bytes, which networks and disks charge.
    #[inline]
    pub fn size(&self) -> u64 {
        self.logical_size
    }
    /// Returns the fingerprint of the bytes. The logical size is not part of it.
    #[inline]
    pub fn fingerprint(&self) -> u64 {
        self.contents.fingerprint
    }
    /// Returns the checksum of the bytes, even if the fingerprint was supplied by the caller.
    pub fn checksum(&self) -> u64 {
        self.contents.checksum.unwrap_or_else(|| checksum(self.bytes()))
    }
    /// Computes the checksum once and stores it for this payload and its clones.
    #[must_use]
    pub fn cache_checksum(mut self) -> Self {
        let checksum = Some(self.checksum());
        if let Some(contents) = Arc::get_mut(&mut self.contents) {
            contents.checksum = checksum;
            return self;
        }
        let whole_range = Bytes::Slice(self.contents.clone(), 0..self.bytes().len());
        let cached = Payload::from_parts(whole_range, self.fingerprint(), checksum);
        cached.with_logical_size(self.logical_size)
    }
}

impl PartialEq for Payload {
    fn eq(&self, other: &Self) -> bool {
        self.logical_size == other.logical_size && self.bytes() == other.bytes()
    }
}
impl Eq for Payload {}

impl fmt::Debug for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Payload({} B, {:016x})", self.logical_size, self.fingerprint())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_concatenation_depends_only_on_the_bytes_of_its_parts() {
        let whole = Payload::with_fingerprint(*b"abc", 7).cache_checksum();
        let slices = [
            whole.slice(0..1),
            whole.slice(1..2),
            whole.slice(2..3),
            Payload::new(*b"xyd").slice(2..3),
        ];
        for text in ["abc", "ab", "bc", "ac", "acb", "abd", "abcc", ""] {
            let parts = text.bytes().map(|letter| slices[usize::from(letter - b'a')].clone());
            let (found, expected) = (Payload::concat(&Vec::from_iter(parts)), Payload::new(text));
            assert_eq!((found.fingerprint(), &found), (expected.fingerprint(), &expected));
        }
    }
}
