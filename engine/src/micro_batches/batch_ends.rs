//! Where the batches of a transactional spout end: the same records must come again.
//!
//! While it reads a batch, a source looks ahead. Each checkpoint says how far it has looked: there
//! ends the batch after that checkpoint, whoever reads it, however often. The records behind the
//! end are fetched again when their batch begins.

use alloc::vec::Vec;

use crate::model::ids::{CheckpointId, Root};

/// The batch that is being read, and the next one. All positions are in the order of partitions.
#[derive(Clone, Debug, Default)]
pub(crate) struct BatchEnds {
    /// Where the batch ends.
    ends: Vec<Root>,
    /// How far the source has looked.
    seen: Vec<Root>,
    /// Where the next batch ends: so says the last part of a checkpoint, or what was restored.
    next: Vec<Root>,
    /// The checkpoint of that part.
    cut: Option<CheckpointId>,
}

impl BatchEnds {
    /// Starts at these positions. A checkpoint says where the next batch ends; without one it is
    /// empty.
    pub(crate) fn new(positions: &[Root], said: &[Root]) -> Self {
        let end = |next: &Root| {
            let of_it = said.iter().find(|end| end.partition() == next.partition());
            of_it.map_or(*next, |end| *end.max(next))
        };
        BatchEnds { next: positions.iter().map(end).collect(), ..BatchEnds::default() }
    }

    /// A batch begins, or comes again if the last part of a checkpoint does not count: `after` is
    /// the newest checkpoint that is complete.
    pub(crate) fn begin(&mut self, after: Option<CheckpointId>, positions: &[Root]) {
        if self.cut.is_none() || self.cut == after {
            self.ends.clone_from(&self.next);
        }
        self.seen = positions.to_vec();
    }

    /// What is to be fetched next.
    pub(crate) fn seen(&self) -> &[Root] {
        &self.seen
    }

    /// The records of a partition up to this one are known. Returns where the batch ends, if that
    /// is before.
    pub(crate) fn look(&mut self, at: usize, to: u64) -> u64 {
        self.seen[at] = Root::new(self.seen[at].partition(), to);
        to.min(self.ends[at].offset())
    }

    /// Whether a source that has read up to these positions has the whole batch.
    pub(crate) fn is_whole(&self, positions: &[Root]) -> bool {
        self.ends == positions
    }

    /// Takes part in a checkpoint, which says where the next batch ends.
    pub(crate) fn cut(&mut self, checkpoint: CheckpointId) {
        self.next.clone_from(&self.seen);
        self.cut = Some(checkpoint);
    }

    /// Where the next batch ends.
    pub(crate) fn next(&self) -> &[Root] {
        &self.next
    }
}
