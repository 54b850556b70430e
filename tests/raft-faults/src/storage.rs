//! A replica's Raft log file. Its format allows only one frame in flight, so writes that arrive
//! meanwhile are batched into the next frame.

use stormglass_api::planted::BugSwitches;
use stormglass_cluster::model::frame::FrameEncoder;
use stormglass_cluster::raft::storage::rewrite;
use stormglass_cluster::raft::{
    PersistId, Raft, RaftDurableState, RaftMessage, RaftWrite, ReplicaId,
};
use stormglass_harness::prelude::*;

use crate::checker::{RaftChecker, StepResult};

pub(crate) const FILE: &str = "raft";
const NEW_FILE: &str = "raft.new";

/// A frame on its way to the disk.
pub(crate) struct Frame {
    /// Position in the file; a frame at 0 replaces the file.
    offset: usize,
    bytes: Vec<u8>,
    writes: Vec<RaftWrite>,
    /// The whole state, if the frame has a snapshot.
    whole: Option<RaftDurableState>,
}

impl Frame {
    pub(crate) fn is_in(&self, file: &[u8]) -> bool {
        file.get(self.offset..) == Some(&self.bytes)
    }

    pub(crate) fn on_durable(self, id: ReplicaId, checker: &mut RaftChecker) -> StepResult {
        if let Some(state) = &self.whole {
            return checker.on_durable_file(id, state);
        }
        self.writes.into_iter().try_for_each(|write| match write {
            RaftWrite::HardState { term, vote } => checker.on_durable_hard_state(id, term, vote),
            RaftWrite::Entries(entries) => checker.on_durable_entries(id, &entries),
            RaftWrite::Snapshot(_) => unreachable!("the file is written anew"),
        })
    }
}

#[derive(Default)]
pub(crate) struct Storage {
    pub(crate) len: usize,
    pub(crate) waiting: Vec<(PersistId, RaftWrite)>,
    /// The last operation and the last write of the frame in flight.
    pub(crate) in_flight: Option<(DiskTicket, PersistId)>,
}

impl Storage {
    /// Starts a frame with all waiting writes, unless one is in flight.
    pub(crate) fn flush(
        &mut self,
        raft: &Raft,
        switches: &BugSwitches,
        host: &mut Host<RaftMessage>,
    ) -> Option<Frame> {
        let through = self.waiting.last().filter(|_| self.in_flight.is_none())?.0;
        let writes = Vec::from_iter(self.waiting.drain(..).map(|entry| entry.1));
        let whole = writes
            .iter()
            .any(|write| matches!(write, RaftWrite::Snapshot(_)))
            .then(|| raft.state_to_persist());
        let (offset, bytes) = match &whole {
            Some(state) => (0, rewrite(state, switches, |_| {})),
            None => (self.len, FrameEncoder::after(self.len).encode(&writes)),
        };
        let data = Payload::new(bytes.clone());
        let last = if offset > 0 {
            host.submit(DiskOp::Append { file: FILE.into(), data });
            DiskOp::Sync { file: FILE.into() }
        } else {
            host.submit(DiskOp::Write { file: NEW_FILE.into(), data });
            host.submit(DiskOp::Sync { file: NEW_FILE.into() });
            host.submit(DiskOp::Rename { from: NEW_FILE.into(), to: FILE.into() });
            DiskOp::SyncDir
        };
        (self.len, self.in_flight) = (offset + bytes.len(), Some((host.submit(last), through)));
        Some(Frame { offset, bytes, writes, whole })
    }
}
