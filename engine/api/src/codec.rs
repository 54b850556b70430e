//! Binary serialization and digests, both derived from a type's fields.
//!
//! A type derives [`Encode`] to write its fields in order to a [`Sink`]. A `Vec<u8>` stores them
//! little-endian with fixed widths, and a [`DigestSink`] packs them into words. A type that also
//! derives `Decode` can be read back from the bytes.
//!
//! A *digest* is a running hash, with which two runs are compared.
//!
//! `postcard` is not used because it cannot feed a digest from the same fields, with a fingerprint
//! in place of bulk data.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::{Bound, RangeInclusive};

use smol_str::SmolStr;
pub use stormglass_derive::{Decode, Encode};
use stormglass_sim::hash::Mixer;
use stormglass_sim::node::{Lane, NodeId};
use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use crate::ids::{
    Addressee, Attempt, CheckpointId, Child, CommitNumber, ComponentId, ControlSender, Generation,
    KeyGroup, Partition, Root, Sender, StreamId, TaskId, Tree, Txid,
};

/// Initial buffer capacity, enough for most values.
const INITIAL_CAPACITY: usize = 256;

/// Destination for the fields of encoded values.
pub trait Sink {
    /// Writes a number that is `bytes` wide (1 to 8).
    fn number(&mut self, n: u64, bytes: usize);
    /// Writes the items of a list, without a length prefix.
    fn items(&mut self, items: &[impl Encode]);
    /// Writes a byte string together with its length.
    fn bytes(&mut self, data: &[u8]);
    /// Writes a large value. A digest calls only `fingerprint`, and a byte buffer only `write`.
    fn bulk(&mut self, fingerprint: impl FnOnce() -> u64, write: impl FnOnce(&mut Vec<u8>));
}

/// A value that can write its fields to a [`Sink`].
pub trait Encode {
    /// Width in bytes if the value is a single number; otherwise 0.
    const WIDTH: usize = 0;

    /// Writes the fields in order.
    fn put(&self, to: &mut impl Sink);

    /// Mixes the fields into a digest.
    #[inline]
    fn digest(&self, into: &mut Mixer) {
        let mut digest = DigestSink { mixer: *into, word: 0, bits: 0 };
        self.put(&mut digest);
        digest.flush();
        *into = digest.mixer;
    }
}

/// A value that can be read from the bytes of its fields.
pub trait Decode: Encode + Sized {
    /// Reads a value from the front of `reader`; `None` if the bytes are malformed.
    fn take(reader: &mut Reader<'_>) -> Option<Self>;

    /// Serializes the value to a new buffer, in the format that [`Decode::decode`] reads.
    fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(INITIAL_CAPACITY);
        self.put(&mut out);
        out
    }

    /// Deserializes a value; `None` if the bytes are malformed or any are left over.
    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader(bytes);
        Self::take(&mut reader).filter(|_| reader.0.is_empty())
    }
}

impl Sink for Vec<u8> {
    #[inline(always)]
    fn number(&mut self, n: u64, bytes: usize) {
        self.extend_from_slice(&n.to_le_bytes()[..bytes]);
    }
    #[inline]
    fn bytes(&mut self, data: &[u8]) {
        self.number(data.len() as u64, 4);
        self.extend_from_slice(data);
    }
    fn items(&mut self, items: &[impl Encode]) {
        self.reserve(size_of_val(items));
        for item in items {
            item.put(self);
        }
    }
    fn bulk(&mut self, _: impl FnOnce() -> u64, write: impl FnOnce(&mut Vec<u8>)) {
        write(self);
    }
}

/// Packs numbers into the words of a digest.
#[derive(Debug)]
pub struct DigestSink {
    mixer: Mixer,
    word: u64,
    /// Number of bits in `word`, below 64.
    bits: usize,
}

impl DigestSink {
    #[inline(always)]
    fn flush(&mut self) {
        if self.bits > 0 {
            self.mixer.word(self.word);
            (self.word, self.bits) = (0, 0);
        }
    }
}

impl Sink for DigestSink {
    // When inlined, the number of free bits in the word is a constant, so the branches vanish.
    #[inline(always)]
    fn number(&mut self, n: u64, bytes: usize) {
        // `bits` is already below 64, but `% 64` lets the compiler see that nothing overflows.
        let before = self.bits % 64;
        let end = before + 8 * bytes;
        self.word |= n << before;
        self.bits = end % 64;
        if end >= 64 {
            self.mixer.word(self.word);
            // Carry the bits that did not fit. Two shifts avoid a shift by 64 if `before` is 0.
            self.word = n >> 1 >> (63 - before);
        }
    }
    fn items(&mut self, items: &[impl Encode]) {
        // A local copy stays in registers.
        let mut local = DigestSink { ..*self };
        for item in items {
            item.put(&mut local);
        }
        *self = local;
    }
    fn bytes(&mut self, data: &[u8]) {
        self.flush();
        self.mixer.text(0, data);
    }
    #[inline]
    fn bulk(&mut self, fingerprint: impl FnOnce() -> u64, _: impl FnOnce(&mut Vec<u8>)) {
        self.number(fingerprint(), 8);
    }
}

/// Reads fixed-width little-endian numbers off a byte string.
#[derive(Debug)]
pub struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    /// Reads the next `len` bytes. Returns `None` and consumes nothing if fewer remain.
    #[inline]
    pub fn take(&mut self, len: usize) -> Option<&'a [u8]> {
        let (head, rest) = self.0.split_at_checked(len)?;
        self.0 = rest;
        Some(head)
    }
    /// Reads a number that is `bytes` wide (1 to 8).
    #[inline]
    pub fn number(&mut self, bytes: usize) -> Option<u64> {
        let mut word = [0; 8];
        word[..bytes].copy_from_slice(self.take(bytes)?);
        Some(u64::from_le_bytes(word))
    }
    /// Reads a four-byte number. Returns `None` if fewer bytes remain.
    #[inline]
    pub fn u32(&mut self) -> Option<u32> {
        self.number(4).map(|n| n as u32)
    }
    /// Reads a `u32` length, then that number of bytes.
    pub fn bytes(&mut self) -> Option<&'a [u8]> {
        let len = self.u32()? as usize;
        self.take(len)
    }
    /// Reads a `u32` count, then that number of elements. Returns `None` if any element is
    /// malformed.
    pub fn list<T>(
        &mut self,
        mut read_element: impl FnMut(&mut Self) -> Option<T>,
    ) -> Option<Vec<T>> {
        let count = self.u32()?;
        // Limit the capacity: corrupt bytes can hold any count.
        let mut elements =
            Vec::with_capacity((count as usize).min(self.0.len()).min(INITIAL_CAPACITY));
        for _ in 0..count {
            elements.push(read_element(self)?);
        }
        Some(elements)
    }
}

/// Implements the codec for types that are a single number.
macro_rules! numbers {
    ($($ty:ty, $bytes:literal: $encode:expr, $decode:expr;)*) => {$(
        impl Encode for $ty {
            const WIDTH: usize = $bytes;
            #[inline(always)]
            fn put(&self, to: &mut impl Sink) {
                let number: fn(&$ty) -> u64 = $encode;
                to.number(number(self), $bytes);
            }
        }
        impl Decode for $ty {
            fn take(reader: &mut Reader<'_>) -> Option<Self> {
                let value: fn(u64) -> Option<$ty> = $decode;
                value(reader.number($bytes)?)
            }
        }
    )*};
}

// Each entry gives a type, its width in bytes, and its conversions to and from `u64`. Among the
// ids, a `Lane` is a thread of a simulated process, a `Root` is an input record, a `Child` is a
// tuple that descends from such a record, and a `Tree` is the tuple tree of one read of a record.
numbers! {
    bool, 1: |value| u64::from(*value), |n| [false, true].get(n as usize).copied();
    u16, 2: |n| u64::from(*n), |n| Some(n as u16);
    u32, 4: |n| u64::from(*n), |n| Some(n as u32);
    u64, 8: |n| *n, Some;
    i32, 4: |n| u64::from(*n as u32), |n| Some(n as i32);
    i64, 8: |n| *n as u64, |n| Some(n as i64);
    Lane, 2: |lane| lane.0.into(), |n| Some(Lane(n as u16));
    NodeId, 4: |node| node.word(), |n| Some(NodeId::new((n >> 16) as u16, n as u16));
    Span, 8: |span| span.as_nanos(), |n| Some(Span::nanos(n));
    Instant, 8: |at| at.nanos(), |n| Some(Instant(n));
    Attempt, 4: |value| value.0.into(), |n| Some(Attempt(n as u32));
    CheckpointId, 4: |value| value.0.into(), |n| Some(CheckpointId(n as u32));
    Child, 4: |value| value.0.into(), |n| Some(Child(n as u32));
    ComponentId, 2: |value| value.0.into(), |n| Some(ComponentId(n as u16));
    Generation, 4: |value| value.0.into(), |n| Some(Generation(n as u32));
    KeyGroup, 2: |value| value.0.into(), |n| Some(KeyGroup(n as u16));
    Partition, 2: |value| value.0.into(), |n| Some(Partition(n as u16));
    Root, 8: |value| value.0, |n| Some(Root(n));
    StreamId, 2: |value| value.0.into(), |n| Some(StreamId(n as u16));
    TaskId, 2: |value| value.0.into(), |n| Some(TaskId(n as u16));
    Tree, 4: |value| value.0.into(), |n| Some(Tree(n as u32));
    Txid, 4: |value| value.0.into(), |n| Some(Txid(n as u32));
    // Tasks are numbered from 1, which leaves 0 for the other case.
    Sender, 2: |peer| peer.task().map_or(0, |task| task.0.into()),
        |n| Some(if n == 0 { Sender::BROKER } else { TaskId(n as u16).into() });
    Addressee, 2: |peer| if let Addressee::Task(task) = peer { task.0.into() } else { 0 },
        |n| Some(if n == 0 { Addressee::AllTasks } else { Addressee::Task(TaskId(n as u16)) });
    ControlSender, 2: |peer| if let ControlSender::Task(task) = peer { task.0.into() } else { 0 },
        |n| Some(match n {
            0 => ControlSender::Coordinator,
            _ => ControlSender::Task(TaskId(n as u16)),
        });
}

/// Used only for digests. [`CommitNumber::WHOLE`] writes nothing.
impl Encode for CommitNumber {
    fn put(&self, to: &mut impl Sink) {
        if *self != CommitNumber::WHOLE {
            self.0.put(to);
        }
    }
}

/// A presence byte, then the value. A single number keeps its width when it is absent, which keeps
/// digests fast.
impl<T: Encode> Encode for Option<T> {
    #[inline(always)]
    fn put(&self, to: &mut impl Sink) {
        to.number(self.is_some().into(), 1);
        match self {
            Some(value) => value.put(to),
            None if T::WIDTH > 0 => to.number(0, T::WIDTH),
            None => {}
        }
    }
}
impl<T: Decode> Decode for Option<T> {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        if bool::take(reader)? {
            return T::take(reader).map(Some);
        }
        reader.take(T::WIDTH)?;
        Some(None)
    }
}

impl<T: Encode> Encode for Bound<T> {
    fn put(&self, to: &mut impl Sink) {
        match self {
            Bound::Unbounded => to.number(0, 1),
            Bound::Included(value) | Bound::Excluded(value) => {
                to.number(if matches!(self, Bound::Included(_)) { 1 } else { 2 }, 1);
                value.put(to);
            }
        }
    }
}
impl<T: Decode> Decode for Bound<T> {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        match reader.number(1)? {
            0 => Some(Bound::Unbounded),
            1 => T::take(reader).map(Bound::Included),
            2 => T::take(reader).map(Bound::Excluded),
            _ => None,
        }
    }
}

impl<T: Encode> Encode for RangeInclusive<T> {
    fn put(&self, to: &mut impl Sink) {
        self.start().put(to);
        self.end().put(to);
    }
}
impl<T: Decode> Decode for RangeInclusive<T> {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        Some(T::take(reader)?..=T::take(reader)?)
    }
}

impl<T: Encode + ?Sized> Encode for Arc<T> {
    #[inline]
    fn put(&self, to: &mut impl Sink) {
        (**self).put(to);
    }
}
impl<T: Decode> Decode for Arc<T> {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        T::take(reader).map(Arc::new)
    }
}

impl Encode for [u8] {
    fn put(&self, to: &mut impl Sink) {
        to.bytes(self);
    }
}
/// Implements the codec for types that are a byte string.
macro_rules! byte_strings {
    ($($ty:ty: $decode:expr;)*) => {$(
        impl Encode for $ty {
            fn put(&self, to: &mut impl Sink) {
                to.bytes(self.as_ref());
            }
        }
        impl Decode for $ty {
            fn take(reader: &mut Reader<'_>) -> Option<Self> {
                let value: fn(&[u8]) -> Option<$ty> = $decode;
                value(reader.bytes()?)
            }
        }
    )*};
}
byte_strings! {
    Vec<u8>: |bytes| Some(bytes.to_vec());
    String: |bytes| core::str::from_utf8(bytes).ok().map(String::from);
    SmolStr: |bytes| core::str::from_utf8(bytes).ok().map(SmolStr::new);
}
impl Decode for Arc<[u8]> {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        reader.bytes().map(Arc::from)
    }
}

/// The logical size, then the bytes. The logical size is the one that the simulation accounts for,
/// and may differ from the number of bytes.
impl Encode for Payload {
    #[inline]
    fn put(&self, to: &mut impl Sink) {
        to.number(self.size(), 8);
        to.bulk(|| self.fingerprint(), |out| out.bytes(self.bytes()));
    }
}
impl Decode for Payload {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        let size = reader.number(8)?;
        reader.bytes().map(|bytes| Payload::with_size(bytes, size))
    }
}

impl<T: Encode, E: Encode> Encode for Result<T, E> {
    fn put(&self, to: &mut impl Sink) {
        to.number(self.is_ok().into(), 1);
        match self {
            Ok(value) => value.put(to),
            Err(error) => error.put(to),
        }
    }
}
impl<T: Encode> Encode for [T] {
    #[inline]
    fn put(&self, to: &mut impl Sink) {
        to.number(self.len() as u64, 4);
        if !self.is_empty() {
            to.items(self);
        }
    }
}
impl<T: Encode> Encode for Vec<T> {
    #[inline]
    fn put(&self, to: &mut impl Sink) {
        self[..].put(to);
    }
}
impl<T: Decode> Decode for Vec<T> {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        reader.list(T::take)
    }
}
impl<T: Decode> Decode for Arc<[T]> {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        Vec::take(reader).map(Arc::from)
    }
}

/// Implements the codec for ordered maps: the number of entries, then each key with its value.
macro_rules! maps {
    ($($map:ident)*) => {$(
        impl<K: Encode + Ord, V: Encode> Encode for $map<K, V> {
            fn put(&self, to: &mut impl Sink) {
                to.number(self.len() as u64, 4);
                for (key, value) in self.iter() {
                    key.put(to);
                    value.put(to);
                }
            }
        }
        impl<K: Decode + Ord, V: Decode> Decode for $map<K, V> {
            fn take(reader: &mut Reader<'_>) -> Option<Self> {
                Some(reader.list(<(K, V)>::take)?.into_iter().collect())
            }
        }
    )*};
}
maps!(SortedMap BTreeMap);

impl<A: Encode, B: Encode> Encode for (A, B) {
    #[inline]
    fn put(&self, to: &mut impl Sink) {
        self.0.put(to);
        self.1.put(to);
    }
}
impl<A: Decode, B: Decode> Decode for (A, B) {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        Some((A::take(reader)?, B::take(reader)?))
    }
}
impl<A: Decode, B: Decode, C: Decode> Decode for (A, B, C) {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        Some((A::take(reader)?, B::take(reader)?, C::take(reader)?))
    }
}
impl<A: Encode, B: Encode, C: Encode> Encode for (A, B, C) {
    #[inline]
    fn put(&self, to: &mut impl Sink) {
        self.0.put(to);
        self.1.put(to);
        self.2.put(to);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn a_digest_of_numbers_mixes_the_words_of_their_encoding(list: Vec<(bool, u64, i32)>) {
            let (mut digest, mut expected) = (Mixer::new(), Mixer::new());
            list.digest(&mut digest);
            for word in list.encode().chunks(8) {
                expected.word(Reader(word).number(word.len()).expect("it has that width"));
            }
            assert_eq!(digest, expected);
        }
    }
}
