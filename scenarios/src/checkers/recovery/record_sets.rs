//! Which records count: sets of offsets, and one for each child of a record.
//!
//! The sets are bitmaps that cost nothing where they are full. Few chunks are in between at any
//! time, so a clone copies them.

use std::collections::BTreeMap;

use smallvec::SmallVec;
use stormglass_engine::api::topology::{Component, ComponentKind};
use stormglass_engine::model::ids::{Child, Partition, Root};

use crate::oracle::dataflow::Dataflow;
use crate::outcome::DuplicateFacts;

/// Words in a chunk; 64 offsets each.
const WORDS: usize = 64;
const OFFSETS: u64 = WORDS as u64 * 64;

/// A part of a set: one bit an offset.
#[derive(Clone, Debug, Default)]
pub(crate) enum Chunk {
    #[default]
    Empty,
    Part(Box<[u64; WORDS]>),
    Full,
}

impl Chunk {
    /// One that is full needs no memory.
    #[inline(never)]
    fn shrink(&mut self) {
        if matches!(self, Chunk::Part(words) if words.iter().rev().all(|word| *word == u64::MAX)) {
            *self = Chunk::Full;
        }
    }
}

/// Up to this number of offsets are kept one by one: what a timer emits has many child numbers, of
/// few records each.
const FEW: usize = 3;

/// A set of offsets.
#[derive(Clone, Debug)]
pub(crate) enum Offsets {
    Few(SmallVec<[u64; FEW]>),
    Many(Vec<Chunk>),
}

impl Default for Offsets {
    fn default() -> Self {
        Offsets::Few(SmallVec::new())
    }
}

impl Offsets {
    /// Adds an offset. False if it was there before.
    #[inline(always)]
    pub(crate) fn insert(&mut self, offset: u64) -> bool {
        if let Offsets::Many(chunks) = self
            && let Some(chunk) = chunks.get_mut((offset / OFFSETS) as usize)
            && let Chunk::Part(words) = chunk
        {
            let (word, bit) = (&mut words[(offset % OFFSETS / 64) as usize], 1 << (offset % 64));
            let new = *word & bit == 0;
            *word |= bit;
            if *word == u64::MAX {
                chunk.shrink();
            }
            return new;
        }
        self.insert_seldom(offset)
    }
    #[cold]
    #[inline(never)]
    fn insert_seldom(&mut self, offset: u64) -> bool {
        match self {
            Offsets::Many(chunks) => {
                let at = (offset / OFFSETS) as usize;
                if at >= chunks.len() {
                    chunks.resize(at + 1, Chunk::Empty);
                }
                if let Chunk::Full = chunks[at] {
                    return false;
                }
                chunks[at] = Chunk::Part(Box::new([0; WORDS]));
                self.insert(offset)
            }
            Offsets::Few(few) if few.contains(&offset) => false,
            Offsets::Few(few) if few.len() < FEW => {
                few.push(offset);
                true
            }
            Offsets::Few(few) => {
                let few = std::mem::take(few);
                *self = Offsets::Many(Vec::new());
                few.into_iter().chain([offset]).for_each(|offset| _ = self.insert(offset));
                true
            }
        }
    }
    /// Whether an offset is in.
    pub(crate) fn contains(&self, offset: u64) -> bool {
        let chunks = match self {
            Offsets::Few(few) => return few.contains(&offset),
            Offsets::Many(chunks) => chunks,
        };
        match chunks.get((offset / OFFSETS) as usize) {
            None | Some(Chunk::Empty) => false,
            Some(Chunk::Part(words)) => {
                words[(offset % OFFSETS / 64) as usize] >> (offset % 64) & 1 == 1
            }
            Some(Chunk::Full) => true,
        }
    }
    /// Adds the set to a plain one, one bit an offset.
    pub(crate) fn add_to(&self, plain: &mut [u64]) {
        let chunks = match self {
            Offsets::Few(few) => {
                let there = few.iter().filter(|offset| **offset / 64 < plain.len() as u64);
                let there: SmallVec<[u64; FEW]> = there.copied().collect();
                there.iter().for_each(|at| plain[(at / 64) as usize] |= 1 << (at % 64));
                return;
            }
            Offsets::Many(chunks) => chunks,
        };
        for (chunk, plain) in chunks.iter().zip(plain.chunks_mut(WORDS)) {
            for (at, word) in plain.iter_mut().enumerate() {
                *word |= match chunk {
                    Chunk::Empty => 0,
                    Chunk::Part(words) => words[at],
                    Chunk::Full => u64::MAX,
                };
            }
        }
    }
}

/// Records of all partitions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Records(pub(crate) Vec<Offsets>);

impl Records {
    pub(crate) fn none_of(partitions: usize) -> Records {
        Records(vec![Offsets::default(); partitions])
    }
    pub(crate) fn insert(&mut self, root: Root) {
        if let Some(offsets) = self.0.get_mut(usize::from(root.partition().0)) {
            offsets.insert(root.offset());
        }
    }
}

/// Marks by partition, then by child.
#[derive(Clone, Debug, Default)]
pub(crate) struct Track {
    /// How often a tuple may count again: once more for each checkpoint that was lost.
    pub(crate) repeats: u32,
    marks: Vec<Marks>,
}

/// The marks of one partition, with a further layer for each legal repetition.
#[derive(Clone, Debug, Default)]
struct Marks {
    /// The first layer of the child that came first: most components get one child of a record, and
    /// of all records the same.
    first: Option<(Child, Offsets)>,
    /// All others, by child and layer.
    others: BTreeMap<(Child, u32), Offsets>,
}

impl Marks {
    /// Each child's first layer.
    fn children(&self) -> impl Iterator<Item = (Child, &Offsets)> {
        let others = self.others.iter().filter(|((_, layer), _)| *layer == 0);
        let first = self.first.iter().map(|(child, offsets)| (*child, offsets));
        first.chain(others.map(|((child, _), offsets)| (*child, offsets)))
    }
}

impl Track {
    /// Those of a component, without marks: by emitting component if it is keyed, one for all if it
    /// is a sink, none otherwise.
    pub(crate) fn of(component: &Component, dataflow: &Dataflow) -> Vec<Track> {
        let tracks = match component.kind {
            ComponentKind::Sink(_) => 1,
            _ if component.is_keyed() => dataflow.parts.len(),
            _ => 0,
        };
        vec![Track::default(); tracks]
    }
    /// Whether a child of a record is marked.
    pub(crate) fn has(&self, root: Root, child: Child) -> bool {
        let Some(marks) = self.marks.get(usize::from(root.partition().0)) else { return false };
        let offsets = match &marks.first {
            Some((first, offsets)) if *first == child => Some(offsets),
            _ => marks.others.get(&(child, 0)),
        };
        offsets.is_some_and(|offsets| offsets.contains(root.offset()))
    }
    /// The marked children of a record.
    pub(crate) fn children(&self, root: Root) -> impl Iterator<Item = Child> {
        let marks = self.marks.get(usize::from(root.partition().0)).into_iter();
        let marked = marks.flat_map(Marks::children);
        marked.filter(move |(_, of)| of.contains(root.offset())).map(|(child, _)| child)
    }
    /// Adds the marked records of a partition to a plain set.
    pub(crate) fn add_to(&self, partition: Partition, plain: &mut [u64]) {
        let marks = self.marks.get(usize::from(partition.0)).into_iter();
        marks.flat_map(Marks::children).for_each(|(_, offsets)| offsets.add_to(plain));
    }
    /// Removes all marks.
    pub(crate) fn clear(&mut self) {
        self.marks.clear();
    }
    /// Takes over the marks of another one.
    pub(crate) fn inherit(&mut self, from: &Track) {
        self.marks.clone_from(&from.marks);
    }
    /// Marks a record. False if it is marked as often as it can legally be.
    #[inline]
    pub(crate) fn mark(&mut self, root: Root, child: Child) -> bool {
        if let Some(marks) = self.marks.get_mut(usize::from(root.partition().0))
            && let Some((first, offsets)) = &mut marks.first
            && *first == child
            && offsets.insert(root.offset())
        {
            return true;
        }
        self.mark_seldom(root, child)
    }
    #[cold]
    fn mark_seldom(&mut self, root: Root, child: Child) -> bool {
        if root.is_timer() {
            // No record: the oracle alone says what timers do.
            return true;
        }
        let partition = usize::from(root.partition().0);
        if partition >= self.marks.len() {
            self.marks.resize(partition + 1, Marks::default());
        }
        let Marks { first, others } = &mut self.marks[partition];
        let (first, offsets) = first.get_or_insert_with(|| (child, Offsets::default()));
        let is_first = *first == child;
        if is_first && offsets.insert(root.offset()) {
            return true;
        }
        (u32::from(is_first)..=self.repeats)
            .any(|layer| others.entry((child, layer)).or_default().insert(root.offset()))
    }
}

/// What counted more than once in keyed components and in sinks; `repeated` says it of each.
pub(crate) fn duplicates(dataflow: &Dataflow, repeated: impl Fn(usize) -> u64) -> DuplicateFacts {
    let mut all = DuplicateFacts::default();
    for (at, component) in dataflow.topology.components().iter().enumerate() {
        match component.kind {
            ComponentKind::Sink(_) => all.outputs += repeated(at),
            _ => all.updates += repeated(at),
        }
    }
    all
}
