//! Compact sets of record offsets and tuples, used to detect lost and duplicate effects.
//!
//! The sets are chunked bitmaps in which full chunks use no memory. Few chunks are partially filled
//! at any time, so a clone simply copies them.
//!
//! A tuple is identified by its `root`, the input record that it stems from, and its `child` number
//! within that record's tuple tree.

use hashbrown::HashTable;
use smallvec::SmallVec;
use stormglass_api::ids::{Child, Partition, Root};
use stormglass_api::topology::{Component, ComponentKind};
use stormglass_reference::dataflow::Dataflow;
use stormglass_sim::hash::QuickMixer;

use crate::outcome::DuplicateFacts;

const CHUNK_WORDS: usize = 64;
const CHUNK_OFFSETS: u64 = CHUNK_WORDS as u64 * 64;

/// A fixed-size piece of a bitmap, with one bit per offset.
#[derive(Clone, Debug, Default)]
pub(crate) enum Chunk {
    #[default]
    Empty,
    Partial(Box<[u64; CHUNK_WORDS]>),
    Full,
}

impl Chunk {
    /// Frees the bitmap if all bits are set.
    #[inline(never)]
    fn shrink(&mut self) {
        if matches!(self, Chunk::Partial(words) if words.iter().rev().all(|word| *word == u64::MAX))
        {
            *self = Chunk::Full;
        }
    }
}

/// Size up to which a set needs no allocation.
const MAX_INLINE: usize = 3;

/// A set of offsets in one partition.
#[derive(Clone, Debug)]
pub(crate) enum OffsetSet {
    /// Sorted offsets, as long as a bitmap would be larger. Timer outputs have many child numbers
    /// with few records each.
    Sparse {
        sorted: SmallVec<u64, MAX_INLINE>,
        /// The last offset plus one. Reading it from the list would miss the CPU cache.
        end: u64,
    },
    Bitmap(Vec<Chunk>),
}

impl Default for OffsetSet {
    fn default() -> Self {
        OffsetSet::Sparse { sorted: SmallVec::new(), end: 0 }
    }
}

impl OffsetSet {
    /// Adds an offset. Returns false if it was already present.
    #[inline(always)]
    pub(crate) fn insert(&mut self, offset: u64) -> bool {
        if let OffsetSet::Bitmap(chunks) = self
            && let Some(chunk) = chunks.get_mut((offset / CHUNK_OFFSETS) as usize)
            && let Chunk::Partial(words) = chunk
        {
            let word = &mut words[(offset % CHUNK_OFFSETS / 64) as usize];
            let bit = 1 << (offset % 64);
            let new = *word & bit == 0;
            *word |= bit;
            if *word == u64::MAX {
                chunk.shrink();
            }
            return new;
        }
        self.insert_slow(offset)
    }
    /// Inserts an offset whose chunk is not partially filled, or into a sparse set, which becomes a
    /// bitmap once that is smaller.
    #[cold]
    #[inline(never)]
    fn insert_slow(&mut self, offset: u64) -> bool {
        match self {
            OffsetSet::Bitmap(chunks) => {
                let at = (offset / CHUNK_OFFSETS) as usize;
                if at >= chunks.len() {
                    chunks.resize(at + 1, Chunk::Empty);
                }
                if let Chunk::Full = chunks[at] {
                    return false;
                }
                chunks[at] = Chunk::Partial(Box::new([0; CHUNK_WORDS]));
                self.insert(offset)
            }
            OffsetSet::Sparse { sorted, end }
                if offset < *end && sorted.binary_search(&offset).is_ok() =>
            {
                false
            }
            OffsetSet::Sparse { sorted, end }
                if sorted.len() < MAX_INLINE.max(offset as usize / 64) =>
            {
                if offset < *end {
                    let at = sorted.partition_point(|other| *other < offset);
                    sorted.insert(at, offset);
                } else {
                    sorted.push(offset);
                    *end = offset + 1;
                }
                true
            }
            OffsetSet::Sparse { sorted, .. } => {
                let sorted = std::mem::take(sorted);
                *self = OffsetSet::Bitmap(Vec::new());
                sorted.into_iter().chain([offset]).for_each(|offset| _ = self.insert(offset));
                true
            }
        }
    }
    pub(crate) fn contains(&self, offset: u64) -> bool {
        let chunks = match self {
            OffsetSet::Sparse { sorted, .. } => return sorted.binary_search(&offset).is_ok(),
            OffsetSet::Bitmap(chunks) => chunks,
        };
        match chunks.get((offset / CHUNK_OFFSETS) as usize) {
            None | Some(Chunk::Empty) => false,
            Some(Chunk::Partial(words)) => {
                words[(offset % CHUNK_OFFSETS / 64) as usize] >> (offset % 64) & 1 == 1
            }
            Some(Chunk::Full) => true,
        }
    }
    /// Adds the offsets to a flat bitmap, ignoring those beyond its end.
    pub(crate) fn add_to(&self, bitmap: &mut [u64]) {
        let chunks = match self {
            OffsetSet::Sparse { sorted, .. } => {
                for offset in sorted {
                    if let Some(word) = bitmap.get_mut((offset / 64) as usize) {
                        *word |= 1 << (offset % 64);
                    }
                }
                return;
            }
            OffsetSet::Bitmap(chunks) => chunks,
        };
        for (chunk, target) in chunks.iter().zip(bitmap.chunks_mut(CHUNK_WORDS)) {
            for (at, word) in target.iter_mut().enumerate() {
                *word |= match chunk {
                    Chunk::Empty => 0,
                    Chunk::Partial(words) => words[at],
                    Chunk::Full => u64::MAX,
                };
            }
        }
    }
}

/// A set of records, indexed by partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct RecordSet(pub(crate) Vec<OffsetSet>);

impl RecordSet {
    pub(crate) fn empty(partitions: usize) -> RecordSet {
        RecordSet(vec![OffsetSet::default(); partitions])
    }
    pub(crate) fn contains(&self, root: Root) -> bool {
        let offsets = self.0.get(usize::from(root.partition().0));
        offsets.is_some_and(|offsets| offsets.contains(root.offset()))
    }
    /// Adds the records of a partition to a flat bitmap.
    pub(crate) fn add_to(&self, partition: Partition, bitmap: &mut [u64]) {
        if let Some(offsets) = self.0.get(usize::from(partition.0)) {
            offsets.add_to(bitmap);
        }
    }
    #[inline]
    pub(crate) fn insert(&mut self, root: Root) {
        if let Some(offsets) = self.0.get_mut(usize::from(root.partition().0)) {
            offsets.insert(root.offset());
        }
    }
}

/// The records that have reached a keyed bolt or a sink, or need not reach it.
pub(crate) struct RecordEffects<'a> {
    pub(crate) applied: &'a [TupleSet],
    pub(crate) exempt: &'a RecordSet,
    pub(crate) duplicates: u64,
    /// The records that earlier deployments have processed.
    pub(crate) earlier: Option<&'a RecordSet>,
}

/// The set of tuples that have taken effect, by partition and child number.
#[derive(Clone, Debug, Default)]
pub(crate) struct TupleSet {
    /// Number of times that a tuple may legally repeat: once for each lost checkpoint.
    pub(crate) allowed_repeats: u32,
    partitions: Vec<PartitionTuples>,
}

/// Tuples of one partition, with an additional layer for each legal repetition.
#[derive(Clone, Debug, Default)]
struct PartitionTuples {
    /// Layer 0 of the first child numbers seen. Most components receive one child per record, or
    /// the two of an update, always with the same numbers.
    first: [Option<(Child, OffsetSet)>; 2],
    /// All other offsets, by child number and layer.
    others: HashTable<((Child, u32), OffsetSet)>,
}

#[inline]
fn hash_layer((child, layer): (Child, u32)) -> u64 {
    let mut mixer = QuickMixer::new(0);
    mixer.add(layer.into(), child.0.into());
    mixer.finish()
}

impl PartitionTuples {
    /// Returns layer 0 of each child number, in no particular order.
    fn children(&self) -> impl Iterator<Item = (Child, &OffsetSet)> {
        let others = self.others.iter().filter(|((_, layer), _)| *layer == 0);
        let first = self.first.iter().flatten().map(|(child, offsets)| (*child, offsets));
        first.chain(others.map(|((child, _), offsets)| (*child, offsets)))
    }
}

impl TupleSet {
    /// Creates the empty sets of a component: one per emitting component if it is keyed, a single
    /// set if it is a sink, and none otherwise.
    pub(crate) fn for_component(component: &Component, dataflow: &Dataflow) -> Vec<TupleSet> {
        let count = match component.kind {
            ComponentKind::Sink(_) => 1,
            _ if component.is_keyed() => dataflow.routing.len(),
            _ => 0,
        };
        vec![TupleSet::default(); count]
    }
    pub(crate) fn contains(&self, root: Root, child: Child) -> bool {
        let Some(tuples) = self.partitions.get(usize::from(root.partition().0)) else {
            return false;
        };
        let offsets = match tuples.first.iter().flatten().find(|(first, _)| *first == child) {
            Some((_, offsets)) => Some(offsets),
            None => {
                let found =
                    tuples.others.find(hash_layer((child, 0)), |(key, _)| *key == (child, 0));
                found.map(|(_, offsets)| offsets)
            }
        };
        offsets.is_some_and(|offsets| offsets.contains(root.offset()))
    }
    /// Whether the set has any tuple of a record.
    pub(crate) fn has_record(&self, root: Root) -> bool {
        let tuples = self.partitions.get(usize::from(root.partition().0)).into_iter();
        tuples
            .flat_map(PartitionTuples::children)
            .any(|(_, offsets)| offsets.contains(root.offset()))
    }
    /// Adds the records of a partition that have any tuple in the set to a flat bitmap.
    pub(crate) fn add_to(&self, partition: Partition, bitmap: &mut [u64]) {
        let tuples = self.partitions.get(usize::from(partition.0)).into_iter();
        tuples.flat_map(PartitionTuples::children).for_each(|(_, offsets)| offsets.add_to(bitmap));
    }
    pub(crate) fn clear(&mut self) {
        self.partitions.clear();
    }
    /// Replaces the contents with those of `from`, keeping `allowed_repeats`.
    pub(crate) fn inherit(&mut self, from: &TupleSet) {
        self.partitions.clone_from(&from.partitions);
    }
    /// Adds a tuple. Returns false if it has already occurred as often as allowed.
    #[inline(always)]
    pub(crate) fn insert(&mut self, root: Root, child: Child) -> bool {
        // Fast path: a new tuple with one of the two child numbers in `first`.
        if let Some(tuples) = self.partitions.get_mut(usize::from(root.partition().0))
            && let is_second = matches!(tuples.first[1], Some((second, _)) if second == child)
            && let Some((first, offsets)) = &mut tuples.first[usize::from(is_second)]
            && *first == child
            && offsets.insert(root.offset())
        {
            return true;
        }
        self.insert_slow(root, child)
    }
    /// Inserts a tuple into the first layer of its child number that lacks it. Returns false if all
    /// allowed layers have it.
    #[inline(never)]
    fn insert_slow(&mut self, root: Root, child: Child) -> bool {
        if root.is_timer() {
            // Timer outputs have no record. Only the oracle checks them.
            return true;
        }
        let partition = usize::from(root.partition().0);
        if partition >= self.partitions.len() {
            self.partitions.resize(partition + 1, PartitionTuples::default());
        }
        let PartitionTuples { first, others } = &mut self.partitions[partition];
        let is_taken = matches!(first[0], Some((other, _)) if other != child);
        let (first, offsets) =
            first[usize::from(is_taken)].get_or_insert_with(|| (child, OffsetSet::default()));
        let is_first = *first == child;
        if is_first && offsets.insert(root.offset()) {
            return true;
        }
        // Layer 0 of a first child is not in `others`, and has just been tried.
        (u32::from(is_first)..=self.allowed_repeats).any(|layer| {
            let key = (child, layer);
            let entry = others.entry(hash_layer(key), |old| old.0 == key, |old| hash_layer(old.0));
            let (_, offsets) = entry.or_insert_with(|| (key, OffsetSet::default())).into_mut();
            offsets.insert(root.offset())
        })
    }
}

/// Sums up the duplicate state updates and outputs. `repeated` returns the count for a component.
pub(crate) fn count_duplicates(
    dataflow: &Dataflow,
    repeated: impl Fn(usize) -> u64,
) -> DuplicateFacts {
    let mut total = DuplicateFacts::default();
    for (index, component) in dataflow.topology.components().iter().enumerate() {
        match component.kind {
            ComponentKind::Sink(_) => total.outputs += repeated(index),
            _ => total.updates += repeated(index),
        }
    }
    total
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_child_repeats_as_often_as_allowed() {
        let mut set = TupleSet { allowed_repeats: 1, ..TupleSet::default() };
        let root = Root::new(Partition(1), 7);
        for round in 0..3 {
            for child in [5, 0, 9].map(Child) {
                assert_eq!(set.contains(root, child), round > 0);
                assert_eq!(set.insert(root, child), round < 2);
            }
            assert_eq!(set.partitions[1].children().count(), 3);
            assert!(set.has_record(root));
        }
    }
}
