//! Batch boundaries of a transactional spout, whose replayed batches must have the same records.
//!
//! While it reads a batch, a source fetches beyond the batch's end. Each checkpoint stores how far
//! it has fetched, and that is the end of the following batch in every attempt. Records beyond the
//! end are fetched again when their batch begins.
//!
//! A position is a `Root`: a partition and an offset in it.

use alloc::vec::Vec;

use stormglass_api::ids::{CheckpointId, Root};

/// End positions of the current and the next batch. All vectors are in partition order.
#[derive(Clone, Debug, Default)]
pub struct BatchEnds {
    current_end: Vec<Root>,
    /// Positions up to which the source has fetched.
    fetched: Vec<Root>,
    /// End of the next batch, as stored in the last snapshot taken or restored.
    next_end: Vec<Root>,
    last_checkpoint: Option<CheckpointId>,
}

impl BatchEnds {
    /// Starts at `positions`, with the end of the next batch from a checkpoint. Without
    /// `restored_ends` that batch is empty.
    pub fn new(positions: &[Root], restored_ends: &[Root]) -> Self {
        let end = |next: &Root| {
            let restored = restored_ends.iter().find(|end| end.partition() == next.partition());
            restored.map_or(*next, |end| *end.max(next))
        };
        BatchEnds { next_end: positions.iter().map(end).collect(), ..BatchEnds::default() }
    }

    /// Begins the next batch, or repeats the current one if the last snapshot's checkpoint did not
    /// complete. `after` is the newest completed checkpoint.
    pub fn begin(&mut self, after: Option<CheckpointId>, positions: &[Root]) {
        if self.last_checkpoint.is_none() || self.last_checkpoint == after {
            self.current_end.clone_from(&self.next_end);
        }
        self.fetched = positions.to_vec();
    }

    /// Returns the positions to fetch next.
    pub fn fetched(&self) -> &[Root] {
        &self.fetched
    }

    /// Records that the partition at `index` was fetched up to offset `to`. Returns `to`, capped at
    /// the end of the batch.
    pub fn advance_fetched(&mut self, index: usize, to: u64) -> u64 {
        self.fetched[index] = Root::new(self.fetched[index].partition(), to);
        to.min(self.current_end[index].offset())
    }

    /// Whether `positions` have reached the end of the batch.
    pub fn is_complete(&self, positions: &[Root]) -> bool {
        self.current_end == positions
    }

    /// Fixes the end of the next batch at the fetched positions, for a checkpoint.
    pub fn on_checkpoint(&mut self, checkpoint: CheckpointId) {
        self.next_end.clone_from(&self.fetched);
        self.last_checkpoint = Some(checkpoint);
    }

    /// Returns the checkpoint of the latest snapshot, or `None` if there was none since the task
    /// started.
    pub fn last_checkpoint(&self) -> Option<CheckpointId> {
        self.last_checkpoint
    }

    /// Returns the end positions of the next batch, which a snapshot must store.
    pub fn next_end(&self) -> &[Root] {
        &self.next_end
    }
}
