//! Tuples, alone and in batches.

use alloc::vec::Vec;

use stormglass_sim::hash::QuickMixer;

use crate::api::stream::Fields;
use crate::api::value::{Value, fingerprint};
use crate::model::codec::{Decode, Encode, Reader, Sink};
use crate::model::ids::{Child, ComponentId, Generation, Root, StreamId, Tree};

/// What the engine knows of a tuple besides its values. 24 bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Head {
    /// The record at the root of its tree.
    pub root: Root,
    /// Its place in the tree.
    pub child: Child,
    /// The hash of its grouping fields (0 unless fields-grouped): decides task and key group.
    pub hash: i32,
    /// The stream of its emitter that it came on.
    pub stream: StreamId,
    /// How many values it has.
    pub arity: u16,
    /// Its tree; none unless acking follows it.
    pub tree: Tree,
}

/// Names a tuple that a bolt has received (Storm's `MessageId`): by it the bolt can
/// [ack](crate::api::component::BoltContext::ack) the tuple,
/// [fail](crate::api::component::BoltContext::fail) it, or anchor others to it. It may be kept in a
/// field; once the job has restarted, it names nothing any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct MessageId {
    pub(crate) generation: Generation,
    pub(crate) number: u64,
}

impl MessageId {
    /// The generation that received the tuple: it is another one after each restart of the job.
    pub const fn generation(self) -> Generation {
        self.generation
    }
}

/// A tuple as a bolt sees it.
#[derive(Clone, Copy, Debug)]
pub struct Tuple<'a> {
    /// The values, in the order of the declared fields.
    pub values: &'a [Value],
    /// The declared fields.
    pub fields: &'a Fields,
    /// The component that emitted it.
    pub source: ComponentId,
    /// The name of the stream it came on.
    pub stream: &'a str,
    /// The input it came over: the number of the subscription, from 0 in the order in which the
    /// component subscribes.
    pub input: usize,
    /// The record at the root of its tree.
    pub root: Root,
    /// Its name, for [`BoltContext`](crate::api::component::BoltContext).
    pub id: MessageId,
}

impl<'a> Tuple<'a> {
    /// The value of a declared field.
    pub fn get(&self, field: &str) -> Option<&'a Value> {
        self.fields.index_of(field).map(|at| &self.values[at])
    }
}

/// Tuples that are collected for a [`Batch`]: heads, and all values in one run.
///
/// Invariant: the arities of the heads add up to the number of values.
#[derive(Clone, Debug, Default)]
pub struct OpenBatch {
    /// Each with room for the fingerprint of its values.
    heads: Vec<(Head, u64)>,
    values: Vec<Value>,
}

/// Tuples of one channel, in order, with their size and fingerprint.
#[derive(Clone, Debug)]
pub struct Batch {
    /// Each head has the fingerprint of its values, or zero.
    tuples: OpenBatch,
    size: u64,
    print: u64,
    /// The fingerprints of values are left out.
    to_bolt: bool,
    /// All values are numbers or short strings, which own no memory.
    plain: bool,
}

impl Default for Batch {
    fn default() -> Self {
        Batch { tuples: OpenBatch::default(), size: 0, print: 0, to_bolt: false, plain: true }
    }
}

/// A sink drops its batches long after it got them. Plain values are not read again for that.
impl Drop for Batch {
    fn drop(&mut self) {
        if self.plain {
            // Not `drain`, which reads each value to tell it from the end.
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

/// The highest bit of a length says that the batch is `to_bolt`.
const TO_BOLT: u32 = 1 << 31;

/// All tuples, or their fingerprint.
impl Encode for Batch {
    fn put(&self, to: &mut impl Sink) {
        let all = |out: &mut Vec<u8>| {
            (self.len() as u32 | if self.to_bolt { TO_BOLT } else { 0 }).put(out);
            for (head, values) in self.iter() {
                head.put(out);
                values.iter().for_each(|value| value.encode(out));
            }
        };
        to.bulk(|| self.fingerprint(), all);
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
        // An empty batch is for nobody.
        (len != TO_BOLT).then(|| batch.close(len & TO_BOLT != 0))
    }
}

/// Bytes that the wire spends on a tuple's head.
pub const HEAD_SIZE: u64 = 24;

impl OpenBatch {
    /// With room for `tuples` tuples of `arity` values.
    pub fn with_capacity(tuples: usize, arity: usize) -> Self {
        OpenBatch { heads: Vec::with_capacity(tuples), values: Vec::with_capacity(tuples * arity) }
    }
    /// Adds a tuple at the end.
    ///
    /// # Panics
    /// If the head's arity is not the number of values.
    #[inline(always)]
    pub fn push(&mut self, head: Head, values: &[Value]) {
        assert!(usize::from(head.arity) == values.len(), "a head counts its values");
        self.heads.push((head, 0));
        for value in values {
            self.values.push(value.clone());
        }
    }
    /// Adds a tuple at the end: `read` appends its values and returns its head, of which the arity
    /// does not matter. None if it returns none; then the batch is of no use.
    #[inline]
    pub(crate) fn push_read(
        &mut self,
        read: impl FnOnce(&mut Vec<Value>) -> Option<Head>,
    ) -> Option<()> {
        let before = self.values.len();
        let head = read(&mut self.values)?;
        let arity = u16::try_from(self.values.len() - before).ok()?;
        self.heads.push((Head { arity, ..head }, 0));
        Some(())
    }
    /// Number of tuples.
    pub fn len(&self) -> usize {
        self.heads.len()
    }
    /// True without a tuple.
    pub fn is_empty(&self) -> bool {
        self.heads.is_empty()
    }

    /// Computes size and fingerprints. A batch `to_bolt` has no fingerprints of values, because
    /// state and outputs have their own.
    pub fn close(mut self, to_bolt: bool) -> Batch {
        if self.is_empty() {
            return Batch::default();
        }
        let (mut size, mut plain) = (HEAD_SIZE * self.len() as u64, true);
        for value in &self.values {
            size += value.plain_size().unwrap_or_else(|| {
                plain = false;
                value.size()
            });
        }
        // Each loop does one thing, and keeps what it needs in registers.
        let mut rest = self.values.as_slice();
        for (head, print) in self.heads.iter_mut().filter(|_| !to_bolt) {
            *print = fingerprint(take(&mut rest, head));
        }
        let mut mixer = QuickMixer::new(size << 1 | u64::from(to_bolt));
        for (Head { root, child, hash, stream, tree, .. }, print) in &self.heads {
            let place = u64::from(child.0) << 32 | u64::from(*hash as u32);
            let way = u64::from(stream.0) << 32 | u64::from(tree.0);
            mixer.add(root.0 ^ print, place ^ way.rotate_left(21));
        }
        Batch { tuples: self, size, print: mixer.finish(), to_bolt, plain }
    }
}

impl Batch {
    /// The same tuples in batches of at most `most`.
    pub(crate) fn split(&self, most: usize) -> Vec<Batch> {
        let (mut tuples, mut all) = (self.iter().peekable(), Vec::new());
        while let Some((_, first)) = tuples.peek() {
            let mut piece = OpenBatch::with_capacity(most.min(self.len()), first.len());
            tuples.by_ref().take(most).for_each(|(head, values)| piece.push(*head, values));
            all.push(piece.close(self.to_bolt));
        }
        all
    }
    /// Whether it has no fingerprints of values.
    pub(crate) fn is_to_bolt(&self) -> bool {
        self.to_bolt
    }
    /// Number of tuples.
    pub fn len(&self) -> usize {
        self.tuples.len()
    }
    /// True without a tuple.
    pub fn is_empty(&self) -> bool {
        self.tuples.is_empty()
    }
    /// Size on the wire in bytes.
    pub fn size(&self) -> u64 {
        self.size
    }
    /// Size of the values alone.
    pub fn values_size(&self) -> u64 {
        self.size - HEAD_SIZE * self.len() as u64
    }
    /// The fingerprint of heads and values.
    pub fn fingerprint(&self) -> u64 {
        self.print
    }
    /// The heads in order, each with the fingerprint of its tuple's values if a sink gets them.
    pub fn heads(&self) -> core::slice::Iter<'_, (Head, u64)> {
        self.tuples.heads.iter()
    }
    /// The tuples in order.
    pub fn iter(&self) -> impl Iterator<Item = (&Head, &[Value])> {
        let mut rest = self.tuples.values.as_slice();
        self.heads().map(move |(head, _)| (head, take(&mut rest, head)))
    }

    /// The tuples in order, in runs of one stream.
    pub(crate) fn by_stream(
        &self,
    ) -> impl Iterator<Item = (StreamId, impl Iterator<Item = (&Head, &[Value])>)> {
        let mut later = self.tuples.values.as_slice();
        let mut heads = self.tuples.heads.as_slice();
        core::iter::from_fn(move || {
            let (stream, mut rest, run) = (heads.first()?.0.stream, later, heads);
            let tuples = heads.iter().take_while(|(head, _)| head.stream == stream).count();
            heads = &heads[tuples..];
            // As a rule there is one run.
            if !heads.is_empty() {
                later = &later[run[..tuples].iter().map(|of| usize::from(of.0.arity)).sum()..];
            }
            Some((stream, run[..tuples].iter().map(move |(head, _)| (head, take(&mut rest, head)))))
        })
    }
}

/// Takes the values of a tuple off the front.
#[inline(always)]
fn take<'a>(rest: &mut &'a [Value], head: &Head) -> &'a [Value] {
    let values;
    (values, *rest) = rest.split_at(head.arity.into());
    values
}
