//! Tuples as bolts receive them, and the batches in which tuples travel between tasks.
//!
//! A tuple's *root* is the source record from which it derives, and its *child* id distinguishes it
//! from the other tuples of that record. A *fingerprint* is a 64-bit hash of contents.

use alloc::vec::Vec;

use stormglass_sim::hash::QuickMixer;

use crate::codec::{Decode, Encode, Reader, Sink};
use crate::ids::{Child, ComponentId, Generation, Root, StreamId, Tree};
use crate::topology::stream::Fields;
use crate::value::{Value, fingerprint, prefetch, prefetch_values, push_new};

/// Header of a tuple: the engine's metadata about it. 24 bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Head {
    /// Record at the root of the tuple's tree.
    pub root: Root,
    /// Position of the tuple in the tree.
    pub child: Child,
    /// Hash of the grouping fields (0 unless fields-grouped), which determines task and key group.
    pub hash: i32,
    /// Stream on which the tuple was emitted.
    pub stream: StreamId,
    /// Number of values.
    pub arity: u16,
    /// Tuple tree; none unless acking tracks the tuple.
    pub tree: Tree,
}

/// Identifies a tuple that a bolt has received (Storm's `MessageId`). The bolt uses it to
/// [ack](crate::component::BoltContext::ack) the tuple,
/// [fail](crate::component::BoltContext::fail) it, or anchor other tuples to it. The id may be
/// kept in a field, but is invalid after a restart of the job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct MessageId {
    /// Generation in which the task received the tuple.
    pub generation: Generation,
    /// Number by which the receiving task identifies the tuple within that generation.
    pub number: u64,
}

impl MessageId {
    /// Generation that received the tuple; changes with each restart of the job.
    pub const fn generation(self) -> Generation {
        self.generation
    }
}

/// A tuple that a bolt executes: its values, and where it came from.
#[derive(Clone, Copy, Debug)]
pub struct Tuple<'a> {
    /// The values, in the order of the declared fields.
    pub values: &'a [Value],
    /// Field names of the stream, in the order of `values`.
    pub fields: &'a Fields,
    /// Component that emitted the tuple.
    pub source: ComponentId,
    /// Name of the stream on which the tuple arrived.
    pub stream: &'a str,
    /// Index of the input on which the tuple arrived, from 0 in the order of subscription.
    pub input: usize,
    /// Record at the root of the tuple's tree.
    pub root: Root,
    /// Id for acking, failing and anchoring with
    /// [`BoltContext`](crate::component::BoltContext).
    pub id: MessageId,
}

impl<'a> Tuple<'a> {
    /// Returns the value of the field with this name, or `None` if the stream has no such field.
    #[inline]
    pub fn get(&self, field: &str) -> Option<&'a Value> {
        self.fields.index_of(field).map(|index| &self.values[index])
    }
}

/// Builder of a [`Batch`]: the tuple headers, and all values in one contiguous vector.
///
/// Invariant: the arities of the heads add up to the number of values.
#[derive(Clone, Debug, Default)]
pub struct OpenBatch {
    /// Headers, each with a slot for the fingerprint of the tuple's values.
    heads: Vec<(Head, u64)>,
    values: Vec<Value>,
    /// Sum of the [`Value::size`] of all values.
    values_size: u64,
    /// Whether any value may own heap memory.
    has_heap_values: bool,
}

/// Tuples of one channel, in order, with their size and fingerprint.
#[derive(Clone, Debug, Default)]
pub struct Batch {
    /// Each head has the fingerprint of its values, or zero.
    tuples: OpenBatch,
    size: u64,
    fingerprint: u64,
    /// Whether the receiver is a bolt, in which case values are not fingerprinted.
    to_bolt: bool,
}

/// Skips the destructors of inline values: a sink drops its batches long after receiving them, and
/// reading the values again would be slow.
impl Drop for Batch {
    fn drop(&mut self) {
        if !self.tuples.has_heap_values {
            // Not `drain`, which reads each value to distinguish it from the end of the iterator.
            core::mem::take(&mut self.tuples.values).into_iter().for_each(core::mem::forget);
        }
    }
}

impl PartialEq for Batch {
    fn eq(&self, other: &Self) -> bool {
        self.tuples.heads == other.tuples.heads && self.tuples.values == other.tuples.values
    }
}
impl Eq for Batch {}

/// Flag in the highest bit of the encoded length, set if the batch is `to_bolt`.
const TO_BOLT: u32 = 1 << 31;

/// Encodes all tuples, or only their fingerprint, as the encoder's output (`Sink`) requires.
impl Encode for Batch {
    #[inline]
    fn put(&self, to: &mut impl Sink) {
        let encode_tuples = |out: &mut Vec<u8>| {
            (self.len() as u32 | if self.to_bolt { TO_BOLT } else { 0 }).put(out);
            for (head, values) in self.iter() {
                head.put(out);
                values.iter().for_each(|value| value.encode(out));
            }
        };
        to.bulk(|| self.fingerprint(), encode_tuples);
    }
}
impl Decode for Batch {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        let len = reader.u32()?;
        let mut batch = OpenBatch::default();
        for _ in 0..len & !TO_BOLT {
            let head = Head::take(reader)?;
            let values = (0..head.arity).map(|_| Value::decode(&mut reader.0));
            batch.push(head, &values.collect::<Option<Vec<Value>>>()?);
        }
        // An empty batch never has the `to_bolt` flag.
        (len != TO_BOLT).then(|| batch.close(len & TO_BOLT != 0))
    }
}

/// Size of a tuple's header on the wire, in bytes.
pub const HEAD_SIZE: u64 = 24;

impl OpenBatch {
    /// Creates an empty batch with capacity for `tuples` tuples of `arity` values each.
    pub fn with_capacity(tuples: usize, arity: usize) -> Self {
        let mut heads = Vec::with_capacity(tuples);
        let mut values = Vec::with_capacity(tuples * arity);
        prefetch_values(heads.spare_capacity_mut());
        prefetch_values(values.spare_capacity_mut());
        OpenBatch { heads, values, ..OpenBatch::default() }
    }
    /// Adds a tuple at the end, and returns the size of its values.
    ///
    /// # Panics
    /// If the head's arity is not the number of values.
    #[inline(always)]
    pub fn push(&mut self, head: Head, values: &[Value]) -> u64 {
        assert!(usize::from(head.arity) == values.len(), "a head counts its values");
        // `with_capacity` prefetches only the start of a long batch, so keep prefetching 48 values
        // ahead.
        if let Some(later) = self.values.spare_capacity_mut().get(48..52) {
            prefetch(later.as_ptr());
            prefetch(later.as_ptr().wrapping_byte_add(64));
        }
        self.heads.push((head, 0));
        let mut size = 0_u64;
        for value in values {
            let pushed = value.push_inline(&mut self.values);
            size = size.wrapping_add(pushed.unwrap_or_else(|| self.push_slow(value)));
        }
        self.values_size += size;
        size
    }
    /// Appends a copy of any value, and returns its size.
    #[inline(never)]
    fn push_slow(&mut self, value: &Value) -> u64 {
        self.has_heap_values |= value.owns_memory();
        match *value {
            Value::Float(number) => push_new(&mut self.values, || Value::Float(number)),
            Value::Bool(is_true) => push_new(&mut self.values, || Value::Bool(is_true)),
            _ => self.values.push(value.clone()),
        }
        value.size()
    }
    /// Returns the number of tuples.
    #[inline]
    pub fn len(&self) -> usize {
        self.heads.len()
    }
    /// Whether the batch has no tuples.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.heads.is_empty()
    }

    /// Finishes the batch: computes size and fingerprints. The values of a batch `to_bolt` are not
    /// fingerprinted, because state and outputs have their own fingerprints.
    #[inline]
    pub fn close(mut self, to_bolt: bool) -> Batch {
        if self.is_empty() {
            return Batch::default();
        }
        let size = HEAD_SIZE * self.len() as u64 + self.values_size;
        // Separate loops, so that each keeps its variables in registers.
        let mut rest = self.values.as_slice();
        if !to_bolt {
            for (head, values_hash) in self.heads.iter_mut() {
                *values_hash = fingerprint(take_values(&mut rest, head));
            }
        }
        let mut hasher = QuickMixer::new(size << 1 | u64::from(to_bolt));
        for (Head { root, child, hash, stream, tree, .. }, values_hash) in &self.heads {
            let child_and_hash = u64::from(child.0) << 32 | u64::from(*hash as u32);
            let stream_and_tree = u64::from(stream.0) << 32 | u64::from(tree.0);
            hasher.add(root.0 ^ values_hash, child_and_hash ^ stream_and_tree.rotate_left(21));
        }
        Batch { tuples: self, size, fingerprint: hasher.finish(), to_bolt }
    }
}

impl Batch {
    /// Splits the batch into consecutive batches of at most `max_len` tuples, which must be at
    /// least 1.
    pub fn split(&self, max_len: usize) -> Vec<Batch> {
        let (mut tuples, mut batches) = (self.iter().peekable(), Vec::new());
        while let Some((_, first)) = tuples.peek() {
            let mut piece = OpenBatch::with_capacity(max_len.min(self.len()), first.len());
            tuples.by_ref().take(max_len).for_each(|(head, values)| _ = piece.push(*head, values));
            batches.push(piece.close(self.to_bolt));
        }
        batches
    }
    /// Whether the receiver is a bolt, in which case values are not fingerprinted.
    #[inline]
    pub fn is_to_bolt(&self) -> bool {
        self.to_bolt
    }
    /// Number of tuples.
    #[inline]
    pub fn len(&self) -> usize {
        self.tuples.len()
    }
    /// Whether the batch has no tuples.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.tuples.is_empty()
    }
    /// Size on the wire in bytes.
    #[inline]
    pub fn size(&self) -> u64 {
        self.size
    }
    /// Returns the size of the values in bytes, without tuple headers.
    #[inline]
    pub fn values_size(&self) -> u64 {
        self.size - HEAD_SIZE * self.len() as u64
    }
    /// The fingerprint of heads and values.
    #[inline]
    pub fn fingerprint(&self) -> u64 {
        self.fingerprint
    }
    /// Headers in order, each with the fingerprint of its tuple's values (zero unless the receiver
    /// is a sink).
    #[inline]
    pub fn heads(&self) -> core::slice::Iter<'_, (Head, u64)> {
        self.tuples.heads.iter()
    }
    /// Returns the header and the values of each tuple, in order.
    #[inline]
    pub fn iter(&self) -> impl Iterator<Item = (&Head, &[Value])> {
        let mut rest = self.tuples.values.as_slice();
        self.heads().map(move |(head, _)| (head, take_values(&mut rest, head)))
    }

    /// Tuples in order, grouped into consecutive runs of the same stream.
    pub fn by_stream(
        &self,
    ) -> impl Iterator<Item = (StreamId, impl Iterator<Item = (&Head, &[Value])> + Clone)> {
        let mut remaining = self.tuples.values.as_slice();
        let mut heads = self.tuples.heads.as_slice();
        core::iter::from_fn(move || {
            let (first, _) = heads.first()?;
            let (stream, mut rest) = (first.stream, remaining);
            let run_len = heads.iter().take_while(|(head, _)| head.stream == stream).count();
            let run = &heads[..run_len];
            heads = &heads[run_len..];
            // Usually there is only one run.
            if !heads.is_empty() {
                let value_count: usize = run.iter().map(|(head, _)| usize::from(head.arity)).sum();
                remaining = &remaining[value_count..];
            }
            Some((stream, run.iter().map(move |(head, _)| (head, take_values(&mut rest, head)))))
        })
    }
}

/// Splits the values of one tuple off the front of `rest`.
#[inline(always)]
fn take_values<'a>(rest: &mut &'a [Value], head: &Head) -> &'a [Value] {
    let values;
    (values, *rest) = rest.split_at(head.arity.into());
    values
}

#[cfg(test)]
mod tests {
    use alloc::sync::Arc;

    use proptest::collection::vec;

    use super::*;

    #[test]
    fn texts_of_any_length_replace_each_other() {
        let (mut values, mut last) = (Vec::new(), Value::Null);
        for text in [0, 23, 24, 22, 1].map(|len| "x".repeat(len)) {
            crate::value::push_text(&mut values, &text);
            last.clone_from(&text.as_str().into());
            assert_eq!((last.as_str(), last.owns_memory()), (Some(&*text), text.len() > 23));
            assert_eq!(values.last(), Some(&last));
        }
    }

    proptest::proptest! {
        #[test]
        fn a_batch_copies_and_releases_its_values(rows in vec(vec(0..7usize, 0..5), 0..5)) {
            let list = Arc::new(alloc::vec![Value::Null]);
            let [short, long] = [23, 24].map(|len| Value::from("x".repeat(len)));
            let shared = Value::List(Arc::clone(&list));
            let kinds = [Value::Null, true.into(), Value::Int(-1), 0.5.into(), short, long, shared];
            let (mut copied, mut expected) = (OpenBatch::default(), Vec::new());
            for row in rows {
                let row = Vec::from_iter(row.iter().map(|kind| kinds[*kind].clone()));
                let (root, child, arity) = (Root(0), Child::ROOT, row.len() as u16);
                let (stream, tree) = (StreamId(0), Tree::NONE);
                let head = Head { root, child, hash: 0, stream, arity, tree };
                assert_eq!(copied.push(head, &row), row.iter().map(Value::size).sum::<u64>());
                expected.push(row);
            }
            assert!(copied.close(false).iter().map(|(_, values)| values.to_vec()).eq(expected));
            assert_eq!(Arc::strong_count(&list), 2);
        }
    }
}
