//! A task's snapshot, and its file format.
//!
//! A file consists of a checksum (`u64`) followed by the snapshot's fields. The checksum covers
//! state payloads through the fingerprints computed when they were encoded. A file with a wrong
//! checksum or structure is rejected. In the size of a file, state counts with its logical size and
//! everything else with its encoded size.
//!
//! The *logical size* is the size that the simulation charges for. It differs from the encoded size
//! if the job declares sizes for its state.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode, Reader, Sink};
use stormglass_api::ids::Root;
use stormglass_api::state_table::GroupSnapshot;
use stormglass_api::state_table::delta::GroupMerger;
use stormglass_api::state_table::schema::StateSchema;
use stormglass_api::value::prefetch;
use stormglass_sim::hash::Mixer;
use stormglass_sim::payload::Payload;

use crate::model::files::FileRef;

pub mod in_flight;

use in_flight::InFlight;

/// State that one task contributes to a checkpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Snapshot {
    /// For a source: the next record to read in each of its partitions.
    pub positions: Vec<Root>,
    /// For a keyed bolt: its non-empty key groups.
    pub groups: Arc<[GroupSnapshot]>,
    /// For a bolt: the states that it declares, keyed ones first.
    pub states: Arc<[StateSchema]>,
    /// For a bolt with operator or broadcast state: its encoding. For a source that generates
    /// watermarks: its event-time progress. For the sink of a connector: its committables.
    pub operator: Option<Payload>,
    /// Tuples that an unaligned barrier overtook, in order per channel.
    pub in_flight: Vec<InFlight>,
    /// For an incremental snapshot of a keyed bolt: the changes since the files of earlier
    /// checkpoints.
    pub increment: Option<Increment>,
}

/// Changes to a task's key groups since an earlier checkpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Increment {
    /// Earlier files that this increment applies to, in order. Not encoded in the file.
    pub base: Vec<FileRef>,
    /// The logical size of all groups in bytes.
    pub size: u64,
    /// The changes, in the encoding of `state_table::delta`.
    pub changed: Vec<GroupSnapshot>,
    /// Whether the base files must be read and merged with the changes into a new file. Not encoded
    /// in the file.
    pub needs_merge: bool,
}

impl Snapshot {
    /// Returns the logical size in bytes of the full state, including any base files.
    pub fn state_size(&self) -> u64 {
        let operator = self.operator.as_ref().map_or(0, Payload::size);
        let groups = self.groups.iter().map(|group| group.data.size());
        self.increment.as_ref().map_or_else(|| groups.sum(), |increment| increment.size) + operator
    }

    /// Returns the logical size in bytes of the state in this snapshot, excluding base files.
    pub fn changed_size(&self) -> u64 {
        self.payloads().map(Payload::size).sum()
    }

    /// Like [`Snapshot::changed_size`], but without declared sizes.
    pub fn encoded_size(&self) -> u64 {
        self.payloads().map(|data| data.bytes().len() as u64).sum()
    }

    /// Returns the earlier files that an incremental snapshot depends on.
    pub fn base(&self) -> &[FileRef] {
        self.increment.as_ref().map_or(&[], |increment| &increment.base)
    }

    /// Returns all state payloads in file order.
    fn payloads(&self) -> impl Iterator<Item = &Payload> {
        let changed = self.increment.as_ref().map_or(&[][..], |increment| &increment.changed);
        self.groups.iter().chain(changed).map(|group| &group.data).chain(&self.operator)
    }

    /// Merges a full snapshot with the increments that follow it, in order. Returns `None` if
    /// `files` is not such a sequence or is malformed.
    pub fn merge(files: Vec<Snapshot>) -> Option<Snapshot> {
        let mut merger = GroupMerger::default();
        let (first, increments) = files.split_first()?;
        if first.increment.is_some() {
            return None;
        }
        if increments.is_empty() {
            return files.into_iter().next();
        }
        merger.apply_groups(&first.groups)?;
        for file in increments.iter() {
            if !file.groups.is_empty() {
                return None;
            }
            merger.apply_deltas(
                file.increment.as_ref().map_or(&[], |increment| &increment.changed),
            )?;
        }
        let last = files.into_iter().next_back()?;
        Some(Snapshot { groups: merger.finish().into(), increment: None, ..last })
    }

    /// Encodes the snapshot as a file.
    pub fn encode(&self) -> Payload {
        self.encode_with(self.checksum())
    }

    /// Encodes the snapshot with a precomputed checksum, which is also the file's fingerprint.
    pub fn encode_with(&self, checksum: u64) -> Payload {
        let (bytes, logical) = self.payloads().fold((0usize, 0u64), |(bytes, logical), data| {
            // Unchanged groups were last read a checkpoint ago, and lie far apart.
            prefetch(data.bytes().as_ptr());
            (bytes + data.bytes().len(), logical + data.size())
        });
        let mut out = Vec::with_capacity(bytes + 24 * self.groups.len() + 256);
        checksum.put(&mut out);
        self.put(&mut out);
        let weight = (out.len() - bytes) as u64 + logical;
        Payload::with_fingerprint(out, checksum).with_logical_size(weight)
    }

    /// Computes the checksum over all fields.
    pub fn checksum(&self) -> u64 {
        let mut mixer = Mixer::new();
        self.digest(&mut mixer);
        mixer.finish64()
    }

    /// Decodes a file. Returns `None` if it is torn, corrupted or not a snapshot.
    pub fn decode(file: &Payload) -> Option<Snapshot> {
        let (sum, snapshot) = <(u64, Snapshot)>::decode(file.bytes())?;
        (snapshot.checksum() == sum).then_some(snapshot)
    }
}

/// Encodes only the changes, not the list of base files.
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
