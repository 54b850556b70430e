//! Atomic replacement of a file: after any failure, either the old or the new contents exist.
//!
//! The new file is written under a temporary name and synced. It is renamed only after the sync has
//! completed, because a rename may survive a power loss that the contents do not. The replacement
//! is done once the directory is synced too. After a failure no further operation is issued, and a
//! later read may find either file.

use alloc::vec::Vec;

use stormglass_sim::node::{DiskError, DiskOp, DiskReply, DiskTicket, FileName};
use stormglass_sim::payload::Payload;

/// State machine that replaces a file. The caller supplies the function that submits disk
/// operations, and passes their results back.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FileReplacement {
    temp_file: FileName,
    file: FileName,
    /// Operations that have not completed. Cleared after a failure.
    pending: Vec<DiskTicket>,
    /// Step to take when all pending operations have completed.
    next: NextStep,
}

/// Check that a new file must pass before it is renamed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReplacementCheck {
    /// The contents have been synced.
    Synced,
    /// The contents can also be read back. This guards against a silently lost write when the old
    /// file is the only copy.
    ReadBack,
}

/// Status of a replacement after a disk operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReplacementProgress {
    /// The replacement is not finished, or the operation did not belong to it.
    Pending,
    /// The new file is renamed, and both contents and name are durable.
    Done,
    /// The durable contents are unknown until the file is read again.
    Failed,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum NextStep {
    /// Read back the new file, whose contents must have this fingerprint.
    Read(u64),
    /// Compare the data read with this fingerprint, then rename.
    Compare(u64),
    /// Rename the new file and sync the directory.
    Rename,
    Done,
}

impl FileReplacement {
    /// Starts writing `data` to `temp_file`, which will replace `file`.
    ///
    /// # Panics
    /// If the two names are equal.
    pub fn begin(
        temp_file: FileName,
        file: FileName,
        data: Payload,
        check: ReplacementCheck,
        mut disk: impl FnMut(DiskOp) -> DiskTicket,
    ) -> Self {
        assert!(temp_file != file, "the old file stays intact until the rename");
        let next = match check {
            ReplacementCheck::Synced => NextStep::Rename,
            ReplacementCheck::ReadBack => NextStep::Read(data.fingerprint()),
        };
        let write = disk(DiskOp::Write { file: temp_file.clone(), data });
        let sync = disk(DiskOp::Sync { file: temp_file.clone() });
        FileReplacement { temp_file, file, pending: Vec::from([write, sync]), next }
    }

    /// Handles a completed disk operation and submits the next ones.
    pub fn on_disk(
        &mut self,
        ticket: DiskTicket,
        result: Result<&DiskReply, &DiskError>,
        mut disk: impl FnMut(DiskOp) -> DiskTicket,
    ) -> ReplacementProgress {
        let Some(index) = self.pending.iter().position(|pending| *pending == ticket) else {
            return ReplacementProgress::Pending;
        };
        self.pending.remove(index);
        let Ok(reply) = result else { return self.fail() };
        if !self.pending.is_empty() {
            return ReplacementProgress::Pending;
        }
        match (self.next, reply) {
            (NextStep::Read(expected), _) => {
                self.pending.push(disk(DiskOp::Read { file: self.temp_file.clone() }));
                self.next = NextStep::Compare(expected);
            }
            (NextStep::Compare(expected), DiskReply::Data(data))
                if data.fingerprint() == expected =>
            {
                self.rename(disk);
            }
            (NextStep::Compare(_), _) => return self.fail(),
            (NextStep::Rename, _) => self.rename(disk),
            (NextStep::Done, _) => return ReplacementProgress::Done,
        }
        ReplacementProgress::Pending
    }

    fn rename(&mut self, mut disk: impl FnMut(DiskOp) -> DiskTicket) {
        assert!(self.pending.is_empty(), "a file is renamed only after its sync");
        let (from, to) = (self.temp_file.clone(), self.file.clone());
        self.pending.extend([disk(DiskOp::Rename { from, to }), disk(DiskOp::SyncDir)]);
        self.next = NextStep::Done;
    }

    fn fail(&mut self) -> ReplacementProgress {
        self.pending.clear();
        ReplacementProgress::Failed
    }
}

#[cfg(test)]
mod tests;
