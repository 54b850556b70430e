//! What a task puts into a checkpoint, and its file format.
//!
//! A file is a checksum of everything after it (`u64`), then the snapshot's fields. The checksum
//! takes the bytes of state by their fingerprint, which was computed when they were encoded. A file
//! whose checksum or shape is wrong is no snapshot. A file weighs its bytes, but state weighs its
//! logical size.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::hash::Mixer;
use stormglass_sim::payload::Payload;

use crate::model::codec::{Decode, Encode, Reader, Sink};
use crate::model::files::{FileRef, TransactionId};
use crate::model::ids::{CheckpointId, Root};
use crate::state::GroupSnapshot;
use crate::state::delta::Layers;
use crate::state::schema::StateName;

pub mod in_flight;

use in_flight::InFlight;

/// One task's part of a checkpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Snapshot {
    /// For a source: the record to read next, for each of its partitions.
    pub positions: Vec<Root>,
    /// For a keyed bolt: its key groups that are not empty.
    pub groups: Arc<[GroupSnapshot]>,
    /// For a sink: its pre-committed transactions, with the checkpoint that ends each.
    pub transactions: Vec<(TransactionId, CheckpointId)>,
    /// For a bolt: the states that it declares, keyed ones first.
    pub states: Vec<StateName>,
    /// For a bolt with operator or broadcast state: its encoding. For a source that makes
    /// watermarks: how far event time has come.
    pub operator: Option<Payload>,
    /// What a barrier overtook: of each channel in order.
    pub in_flight: Vec<InFlight>,
    /// For a keyed bolt whose groups are in files of earlier checkpoints: what has changed since.
    pub increment: Option<Increment>,
}

/// What has changed of a task's key groups since an earlier checkpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Increment {
    /// The files that hold the rest, in order. The new file does not say which.
    pub base: Vec<FileRef>,
    /// The logical size of all groups in bytes.
    pub size: u64,
    /// The changes, in the encoding of `state::delta`.
    pub changed: Vec<GroupSnapshot>,
    /// The rest has to be read and written again with them. The file does not say so.
    pub merges: bool,
}

impl Snapshot {
    /// The logical size of the state that it stands for, in bytes.
    pub fn state_size(&self) -> u64 {
        let operator = self.operator.as_ref().map_or(0, Payload::size);
        let groups = self.groups.iter().map(|group| group.data.size());
        self.increment.as_ref().map_or_else(|| groups.sum(), |of| of.size) + operator
    }

    /// The size of what it brings itself, in bytes: of an increment that of the changes.
    pub fn changed_size(&self) -> u64 {
        self.state().map(Payload::size).sum()
    }

    /// The files that hold what is not in its own.
    pub fn base(&self) -> &[FileRef] {
        self.increment.as_ref().map_or(&[], |of| &of.base)
    }

    /// State of all kinds, as it lies in the file.
    fn state(&self) -> impl Iterator<Item = &Payload> {
        let changed = self.increment.as_ref().map_or(&[][..], |of| &of.changed);
        self.groups.iter().chain(changed).map(|group| &group.data).chain(&self.operator)
    }

    /// What files make together: a whole one, and increments in order, each over those before it.
    /// None if they are no such files.
    pub fn over(files: Vec<Snapshot>) -> Option<Snapshot> {
        let mut layers = Layers::default();
        let (first, increments) = files.split_first()?;
        if first.increment.is_some() {
            return None;
        }
        if increments.is_empty() {
            return files.into_iter().next();
        }
        layers.lay(&first.groups)?;
        for file in increments.iter() {
            if !file.groups.is_empty() {
                return None;
            }
            layers.lay_changes(file.increment.as_ref().map_or(&[], |of| &of.changed))?;
        }
        let last = files.into_iter().next_back()?;
        Some(Snapshot { groups: layers.finish().into(), increment: None, ..last })
    }

    /// The file's contents.
    pub fn encode(&self) -> Payload {
        self.encode_with(self.checksum())
    }

    /// The file's contents with this checksum, which is also the file's fingerprint.
    pub(crate) fn encode_with(&self, sum: u64) -> Payload {
        let bytes: usize = self.state().map(|data| data.bytes().len()).sum();
        let logical: u64 = self.state().map(Payload::size).sum();
        let mut out = Vec::with_capacity(bytes + 24 * self.groups.len() + 256);
        sum.put(&mut out);
        self.put(&mut out);
        let weight = (out.len() - bytes) as u64 + logical;
        Payload::vouched(out, sum).weighed(weight)
    }

    /// The checksum over all fields.
    pub(crate) fn checksum(&self) -> u64 {
        let mut mixer = Mixer::new();
        self.digest(&mut mixer);
        mixer.finish64()
    }

    /// Reads a file; none if it is torn, rotten or not a snapshot.
    pub fn decode(file: &Payload) -> Option<Snapshot> {
        let (sum, snapshot) = <(u64, Snapshot)>::decode(file.bytes())?;
        (snapshot.checksum() == sum).then_some(snapshot)
    }
}

/// Its file does not say which others hold the rest.
impl Encode for Increment {
    fn put(&self, to: &mut impl Sink) {
        self.changed.put(to);
    }
}
impl Decode for Increment {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        Some(Increment { changed: Vec::take(reader)?, ..Increment::default() })
    }
}

#[cfg(test)]
mod tests;
