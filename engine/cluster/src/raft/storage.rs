//! File format of a replica's log: a sequence of frames, each holding one batch of writes.
//!
//! The driver appends a [frame](crate::model::frame), syncs the file, and only then appends the
//! next one; writes issued meanwhile are batched into the next frame. So only the last frame can be
//! torn, and recovery can truncate it because it was never confirmed. A bad frame followed by a
//! good one was once confirmed and is *corrupt*: the replica must not continue without it, so
//! recovery fails.
//!
//! The first frame may have no successor that distinguishes corruption from a torn write. It is
//! therefore never appended, but made durable before the file gets its name, both for a new log and
//! for a rewritten one. A bad first frame is always corrupt.
//!
//! Corruption of the last of several frames looks like a torn write. So after a period without
//! writes the driver appends an empty frame, the *seal*. Nothing waits for the seal to be durable.
//! Until then [`salvage`] repairs one flipped bit. More corruption in that frame still looks torn.
//! A follower that loses committed entries before the seal gets them again from the leader.

use alloc::vec::Vec;
use core::fmt;

use stormglass_api::codec::{Decode, Encode, Reader};
use stormglass_api::planted::{BugSwitches, PlantedBug};

use crate::model::frame::{FrameEncoder, read_frame, repair_frame};
use crate::raft::bugs;
use crate::raft::entry::{Entry, RaftDurableState};
use crate::raft::output::RaftWrite;
use crate::raft::types::Term;

#[cfg(test)]
mod tests;

/// Error for a frame that was once confirmed and cannot be read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CorruptRaftLog {
    /// Byte offset of the frame in the file.
    pub offset: usize,
}

impl fmt::Display for CorruptRaftLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the log is corrupt at byte {}, in data that had been synced", self.offset)
    }
}

impl FrameEncoder {
    /// Encodes the writes as one frame, which is a seal if there are none. The previous frame must
    /// be durable before this one is appended.
    pub fn encode(&mut self, writes: &[RaftWrite]) -> Vec<u8> {
        const TYPICAL_FRAME_BYTES: usize = 1_024;
        self.next_frame(TYPICAL_FRAME_BYTES, |out| writes.iter().for_each(|write| write.put(out)))
    }
}

/// Encodes the whole state as a compacted file of one frame. Calls `on_bug` if the site of a
/// planted bug is reached.
pub fn rewrite(
    durable: &RaftDurableState,
    switches: &BugSwitches,
    mut on_bug: impl FnMut(PlantedBug),
) -> Vec<u8> {
    let RaftDurableState { mut term, mut vote, .. } = *durable;
    let fresh = (Term(1).min(term), None);
    let bug = bugs::RAFT_VOTE_LOST_ON_COMPACTION;
    if switches.reports(bug) && (term, vote) != fresh {
        on_bug(bug);
        (term, vote) = if switches.has(bug) { fresh } else { (term, vote) };
    }
    let mut writes = alloc::vec![RaftWrite::HardState { term, vote }];
    writes.extend(durable.snapshot.iter().map(|snapshot| RaftWrite::Snapshot(snapshot.clone())));
    if !durable.entries.is_empty() {
        writes.push(RaftWrite::Entries(durable.entries.clone()));
    }
    FrameEncoder::default().encode(&writes)
}

/// Decodes a file. Returns the state and the number of bytes in complete frames. The remaining
/// bytes look like a torn write: see [`salvage`].
///
/// # Errors
/// If an unreadable frame is the first or precedes a readable one, if a frame is not at the offset
/// where it was written, or if frames contradict each other.
pub fn recover(bytes: &[u8]) -> Result<(RaftDurableState, usize), CorruptRaftLog> {
    let (mut durable, mut position) = (RaftDurableState::default(), 0);
    while position < bytes.len() {
        let current = read_frame(0, bytes, position)
            .filter(|(written_at, ..)| *written_at == position as u64);
        let Some((_, body, end)) = current else {
            let has_later_frame =
                (position..bytes.len()).any(|later| read_frame(0, bytes, later).is_some());
            return if has_later_frame || position == 0 {
                Err(CorruptRaftLog { offset: position })
            } else {
                Ok((durable, position))
            };
        };
        let mut reader = Reader(body);
        while !reader.0.is_empty() {
            let write = RaftWrite::take(&mut reader).ok_or(CorruptRaftLog { offset: position })?;
            replay_write(&mut durable, write).ok_or(CorruptRaftLog { offset: position })?;
        }
        position = end;
    }
    Ok((durable, position))
}

/// Returns the bytes to keep of a file in which [`recover`] accepts only `valid_len` bytes. The
/// next frame is kept if it can be repaired, because it may have been confirmed before it was
/// corrupted. If it was torn instead, the repair completes the write, which is as safe as dropping
/// it.
#[must_use]
pub fn salvage(bytes: &[u8], valid_len: usize) -> Vec<u8> {
    let mut salvaged = bytes[..valid_len].to_vec();
    salvaged.extend(repair_frame(bytes, valid_len).unwrap_or_default());
    salvaged
}

/// Replays a write onto the state. Returns `None` if the write contradicts the state.
fn replay_write(durable: &mut RaftDurableState, write: RaftWrite) -> Option<()> {
    let base = durable.snapshot.as_ref().map_or(0, |snapshot| snapshot.index.0);
    match write {
        RaftWrite::HardState { term, vote } => (durable.term, durable.vote) = (term, vote),
        RaftWrite::Entries(entries) => {
            // The new entries replace the log from their first index on, and must leave no gap.
            let keep = entries.first()?.index.0.checked_sub(base + 1)?;
            let keep = usize::try_from(keep).ok().filter(|keep| *keep <= durable.entries.len())?;
            durable.entries.truncate(keep);
            durable.entries.extend(entries);
            let follows = |(number, entry): (u64, &Entry)| entry.index.0 == base + number;
            if !(1..).zip(&durable.entries).skip(keep).all(follows) {
                return None;
            }
        }
        RaftWrite::Snapshot(snapshot) => {
            let covered = usize::try_from(snapshot.index.0.checked_sub(base)?).ok()?;
            let last = covered.checked_sub(1).and_then(|index| durable.entries.get(index));
            // The entries after a snapshot stay only if the log agrees with it at its last index.
            if last.is_some_and(|entry| entry.term == snapshot.term) {
                durable.entries.drain(..covered);
            } else {
                durable.entries.clear();
            }
            durable.snapshot = Some(snapshot);
        }
    }
    Some(())
}
