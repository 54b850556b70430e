//! A replica's disk: a file of frames, and the frame being written.
//!
//! The file format allows one frame in flight at a time. Writes that arrive meanwhile are batched
//! into the next frame.

use stormglass_engine::model::frame::FrameEncoder;
use stormglass_engine::planted::{BugSwitches, PlantedBug};
use stormglass_engine::raft::storage::{recover, rewrite};
use stormglass_engine::raft::{
    Entry, PersistId, Raft, RaftDurableState, RaftWrite, ReplicaId, Term,
};

use super::chance::TestRng;

/// Change that a frame makes once it is durable.
#[derive(Clone, Debug)]
pub(crate) enum Change {
    /// Term and vote.
    HardState(Term, Option<ReplicaId>),
    /// Entries that replace the log from the first entry's index on.
    Entries(Vec<Entry>),
    /// Entire contents of a rewritten file.
    File(RaftDurableState),
}

#[derive(Clone, Debug)]
struct PendingFrame {
    through: PersistId,
    bytes: Vec<u8>,
    /// Whether the frame replaces the whole file atomically.
    replaces_file: bool,
    changes: Vec<Change>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Disk {
    file: Vec<u8>,
    waiting: Vec<(PersistId, RaftWrite)>,
    in_flight: Option<PendingFrame>,
}

impl Disk {
    /// Queues a write.
    pub(crate) fn write(&mut self, id: PersistId, write: RaftWrite) {
        self.waiting.push((id, write));
    }

    /// Starts a frame with all queued writes, unless one is in flight. Returns whether it did.
    pub(crate) fn begin(
        &mut self,
        raft: &Raft,
        switches: &BugSwitches,
        reached: impl FnMut(PlantedBug),
    ) -> bool {
        let Some((through, _)) = self.waiting.last().filter(|_| self.in_flight.is_none()) else {
            return false;
        };
        let through = *through;
        let writes: Vec<RaftWrite> = self.waiting.drain(..).map(|(_, write)| write).collect();
        let has_snapshot = writes.iter().any(|write| matches!(write, RaftWrite::Snapshot(_)));
        let replaces_file = has_snapshot || self.file.is_empty();
        let (bytes, changes) = if has_snapshot {
            let durable = raft.state_to_persist();
            (rewrite(&durable, switches, reached), vec![Change::File(durable)])
        } else {
            let bytes = FrameEncoder::after(self.file.len()).encode(&writes);
            (bytes, writes.into_iter().map(change).collect())
        };
        self.in_flight = Some(PendingFrame { through, bytes, replaces_file, changes });
        true
    }

    /// Makes the frame in flight durable, and returns its last write id and its changes.
    pub(crate) fn complete(&mut self) -> Option<(PersistId, Vec<Change>)> {
        let PendingFrame { through, bytes, replaces_file: anew, changes } =
            self.in_flight.take()?;
        if anew {
            self.file.clear();
        }
        self.file.extend(bytes);
        Some((through, changes))
    }

    /// Simulates a power loss. The frame in flight survives entirely, in part or not at all, as
    /// drawn from the seed `keep`.
    pub(crate) fn crash(&mut self, keep: u64) -> Vec<Change> {
        let mut rng = TestRng::new(keep, 0);
        self.waiting.clear();
        if rng.percent(30) {
            return self.complete().map_or(Vec::new(), |(_, changes)| changes);
        }
        if let Some(torn) = self.in_flight.take().filter(|flight| !flight.replaces_file)
            && rng.percent(50)
        {
            let part = rng.below(torn.bytes.len() as u64) as usize;
            self.file.extend(&torn.bytes[..part]);
        }
        Vec::new()
    }

    /// Reads the disk when a replica starts.
    ///
    /// # Errors
    /// If the file is corrupt.
    pub(crate) fn recover(&mut self) -> Result<RaftDurableState, String> {
        let (durable, valid_len) = recover(&self.file).map_err(|rotten| rotten.to_string())?;
        self.file.truncate(valid_len);
        Ok(durable)
    }
}

fn change(write: RaftWrite) -> Change {
    match write {
        RaftWrite::HardState { term, vote } => Change::HardState(term, vote),
        RaftWrite::Entries(entries) => Change::Entries(entries),
        RaftWrite::Snapshot(_) => unreachable!("the file is written anew"),
    }
}
