//! What checks a run that recovers by one mechanism: its checker half.

use stormglass_engine::model::ids::{CheckpointId, Partition};
use stormglass_engine::observation::Observation;
use stormglass_format::budget::{Destroyed, Proof};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;

use super::barriers::snapshot::{CheckerSnapshot, Withheld};
use crate::checkers::checker::{Findings, Inflicted, Seen};
use crate::checkers::data_plane::late_tuples::Late;
use crate::checkers::finding::Witness;
use crate::checkers::pending::Pending;
use crate::oracle::order_free::Watermarks;
use crate::oracle::results::Results;
use crate::outcome::{DuplicateFacts, ReopenedWindow, Why};

/// The results of an oracle.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Evaluated<'a> {
    /// By component.
    pub(crate) results: &'a [Results],
    pub(crate) watermarks: &'a Watermarks,
    pub(crate) late: &'a [Late],
}

/// Follows the records of a run, and checks what its recovery mechanism promises.
///
/// Observations come without dynamic dispatch; all else is asked seldom.
pub(crate) trait Mechanism {
    /// Takes note of [`Observation::Executed`], which is most of what is observed: inputs that one
    /// task executed in one generation, with the instant and the process.
    fn executed(&mut self, at: (Instant, NodeId), all: &[Observation], findings: &mut Findings)
    where
        Self: Sized;
    /// Takes note of [`Observation::Staged`], likewise: outputs of one transaction.
    #[inline]
    fn staged(&mut self, _all: &[Observation])
    where
        Self: Sized,
    {
    }
    /// Takes note of [`Observation::GroupCut`] or [`Observation::OperatorCut`], likewise: state in
    /// one task's part of a checkpoint.
    #[inline]
    fn cut(&mut self, _at: (Instant, NodeId), _all: &[Observation])
    where
        Self: Sized,
    {
    }
    /// Takes note of any other observation, except [`Observation::Stepped`].
    fn observed(&mut self, seen: &mut Seen<'_>)
    where
        Self: Sized;
    /// Takes note of the rows that a database has in the end, as it would tell them after a
    /// restart.
    fn tables(&mut self, _rows: &[Witness], _findings: &mut Findings) {}
    /// A fault has struck.
    fn on_fault(&mut self, _inflicted: &Inflicted) {}
    /// Checks what needs the whole run, and lists the checks that ran and those that did not.
    fn finish(&mut self, findings: &mut Findings);

    /// What is missing until the whole input has its effect.
    fn pending(&self) -> Option<Pending>;
    /// The first offset of a partition that a restart may still read.
    fn passed(&self, _of: Partition) -> u64 {
        0
    }
    /// Number of records that were read and have no durable effect yet.
    fn in_flight(&self) -> u64;
    /// What took effect more than once.
    fn duplicates(&self) -> DuplicateFacts;

    /// The windows that opened again because event time is no part of checkpoints.
    fn reopened(&self) -> Vec<ReopenedWindow> {
        Vec::new()
    }

    /// The results of the oracle up to the last completed checkpoint, if it has followed the run.
    fn evaluated(&self) -> Option<Evaluated<'_>> {
        None
    }
    /// Whether sources have read the whole input, and its effects are durable.
    fn has_finished(&self) -> bool {
        self.pending().is_none()
    }

    /// The log of the receiver was destroyed.
    fn receiver_destroyed(&mut self, _log: &Destroyed) {}
    /// Nobody decides anything any more, since an instant: too few coordinators are left, or the
    /// job has given up.
    fn abandoned(&mut self, _since: Instant, _now: Instant) {}
    /// Whether no state is left that a generation could start from.
    fn is_lost(&self) -> bool {
        false
    }
    /// Why destroyed checkpoints leave something that cannot be judged.
    fn lost_checkpoints(&self) -> Option<&Why> {
        None
    }
    /// Why lost outputs cannot be judged.
    fn lost_outputs(&self) -> Option<(Why, Proof)> {
        None
    }

    /// What is known up to the savepoint with which the job has ended, if it has.
    fn at_the_end(&self) -> Option<CheckerSnapshot> {
        None
    }
    /// What is known up to a retained checkpoint.
    fn at_checkpoint(&self, _of: CheckpointId) -> Result<CheckerSnapshot, Withheld> {
        Err(Withheld::Unknown)
    }
    /// From now on, what is known up to each retained checkpoint is kept, of which there are at
    /// most so many.
    fn keep_snapshots(&mut self, _most: u16) {}
    /// The run starts from a savepoint of another run.
    fn inherit(&mut self, _savepoint: CheckpointId, _known: &CheckerSnapshot) {}
}
