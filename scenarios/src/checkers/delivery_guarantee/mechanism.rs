//! Interface of the checkers for recovery mechanisms.
//!
//! A record is identified by its `Root` (partition and offset), and a tuple that derives from it by
//! an additional `Child` id. `Executed` reports that a task processed a tuple, `Staged` that an
//! output entered a sink transaction, and a *cut* is a task's snapshot for a checkpoint.

use std::collections::BTreeSet;

use stormglass_api::ids::{CheckpointId, Child, ComponentId, Partition, Root, TaskId};
use stormglass_api::topology::Component;
use stormglass_api::value::Value;
use stormglass_cluster::message::Data;
use stormglass_cluster::observation::Observation;
use stormglass_format::budget::DestroyedCopy;
use stormglass_reference::epochs::ReopenedWindow;
use stormglass_reference::event_time::LateEntry;
use stormglass_reference::history::History;
use stormglass_reference::order_free::TupleWatermarks;
use stormglass_reference::results::SinkResults;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;
use stormglass_verdict::checks::Warning;
use stormglass_verdict::finding::Witness;
use stormglass_verdict::pending::Pending;
use stormglass_verdict::report::{CheckedEvent, Findings};

use super::barriers::snapshot::CheckerSnapshot;
use super::record_sets::RecordEffects;
use crate::checkers::checker::FaultEffects;
use crate::outcome::DuplicateFacts;
use crate::outcome::journal::SpoutTuple;
use crate::outcome::record_outcomes::{OutcomeRule, RecordOutcome};
use crate::outcome::rows::LostTransaction;

#[derive(Clone, Copy, Debug)]
pub(crate) struct OracleResults<'a> {
    /// By component.
    pub(crate) results: &'a [SinkResults],
    pub(crate) watermarks: &'a TupleWatermarks,
    pub(crate) late: &'a [LateEntry],
}

/// The final rows of a service.
pub(crate) struct StoredRows {
    /// The observations that it would report after a restart.
    pub(crate) rows: Vec<Witness>,
    /// The time of its last crash, if a fault has destroyed data on its disk. Earlier writes can be
    /// lost.
    pub(crate) data_lost_until: Option<Instant>,
}

/// Tracks the records of a run, and checks the guarantees of its recovery mechanism.
///
/// Observations are dispatched statically. The other methods are called rarely.
pub(crate) trait RecoveryChecker {
    /// Handles the report that a tuple of a record was behind the watermark of a task.
    fn on_late(&mut self, _task: TaskId, _root: Root, _child: Child) {}
    /// Handles the report that a record now carries this tuple of a hosted spout.
    fn on_carried(&mut self, _root: Root, _tuple: SpoutTuple) {}
    /// Whether the late tuples of a record at a bolt were only repeats, or were rolled back.
    fn was_on_time(&self, _bolt: ComponentId, _root: Root) -> bool {
        false
    }
    /// Whether the job has emitted tuples whose loss this checker cannot see.
    fn has_untracked_tuples(&self) -> bool {
        false
    }

    /// Handles a batch of [`Observation::Executed`], all from one task and generation. This is the
    /// most frequent observation.
    fn on_executed(
        &mut self,
        at: Instant,
        node: NodeId,
        batch: &[Observation],
        findings: &mut Findings,
    ) where
        Self: Sized;
    /// Handles a batch of [`Observation::Staged`], all from one transaction.
    #[inline]
    fn on_staged(&mut self, _batch: &[Observation])
    where
        Self: Sized,
    {
    }
    /// Handles a batch of [`Observation::GroupCut`] or [`Observation::OperatorCut`], all from one
    /// task's snapshot.
    #[inline]
    fn on_snapshot_state(&mut self, _at: Instant, _node: NodeId, _batch: &[Observation])
    where
        Self: Sized,
    {
    }
    /// Handles any other observation, except `Stepped`, `Heard`, `Accepted`, `Raft` and `Applied`.
    fn on_observation(&mut self, event: &mut CheckedEvent<'_>)
    where
        Self: Sized;
    /// Handles the tuples that a sink task receives.
    fn on_sink_batch(&mut self, _data: &Data) {}
    fn on_fault(&mut self, _effects: &FaultEffects) {}
    /// Runs the checks that need the complete run, and records which checks ran or were skipped.
    fn finish(&mut self, findings: &mut Findings);
    /// Checks that the spouts of a killed job have skipped no record since its last checkpoint.
    fn check_uncommitted_reads(&self, _findings: &mut Findings) {}

    /// Returns the work that remains until the whole input has taken effect.
    fn pending(&self) -> Option<Pending>;
    /// Returns the first offset of a partition that a restart may still read.
    fn committed_offset(&self, _partition: Partition) -> u64 {
        0
    }
    /// Returns the offset of a partition before which all records are checkpointed or acked. A
    /// restart may read acked ones again, to rebuild state.
    fn completed_offset(&self, partition: Partition) -> u64 {
        self.committed_offset(partition)
    }
    /// Number of records that were read and have no durable effect yet.
    fn in_flight(&self) -> u64;
    /// Returns the source task and root of the oldest open tuple tree that began after `since`.
    fn oldest_tree_since(&self, _since: Instant) -> Option<(TaskId, Root)> {
        None
    }
    /// Returns the numbers of updates and outputs that took effect more than once.
    fn duplicates(&self) -> DuplicateFacts;
    /// Returns the effects that records have had at a component.
    fn effects(&self, component: ComponentId) -> RecordEffects<'_>;

    /// Returns the windows that reopened because checkpoints do not save event time.
    fn reopened_windows(&self) -> Vec<ReopenedWindow> {
        Vec::new()
    }

    /// Disables the re-execution of user code, in a run whose verdict is not used.
    fn disable_oracle(&mut self) {}

    /// Makes the oracle keep checksums in place of the results of sinks, where they suffice.
    fn keep_only_checksums(&mut self) {}

    /// Returns the history of executions, if nothing else reads [`Observation::Ended`].
    fn history_mut(&mut self) -> Option<&mut History> {
        None
    }
    /// Returns the oracle's results up to the last completed checkpoint, if the oracle is enabled.
    fn oracle_results(&self) -> Option<OracleResults<'_>> {
        None
    }
    /// Whether the sinks may have extra or missing rows from deployments that this one does not
    /// continue.
    fn has_mixed_results(&self) -> bool {
        false
    }

    /// Whether a restart has skipped records, because their offsets were auto-committed.
    fn has_resumed(&self) -> bool {
        false
    }
    /// Returns the records of a spout that were skipped by a start from offsets, or left unread by
    /// a stop.
    fn records_outside_deployments(&self, _spout: &Component) -> BTreeSet<Root> {
        BTreeSet::new()
    }
    /// Whether the job stopped early. It is then compared with a reference run whose input ends at
    /// the stop.
    fn is_cut_at_stop(&self) -> bool {
        false
    }
    /// Whether a sink depends on the state of a different job, or on drained event time.
    fn is_upgraded(&self, _sink: &Component) -> bool {
        false
    }
    /// Returns the records that the queue of a spout has removed, such as dead letters. With an
    /// oracle they have no effect on its results. Otherwise they may have had one.
    fn removed_records(&self, _spout: &Component) -> BTreeSet<Root> {
        BTreeSet::new()
    }
    /// Returns the lowest watermark of the bolts before a sink, if the oracle or a drain gives it.
    fn watermark_before(&self, _sink: &Component) -> Option<i64> {
        None
    }
    /// Whether the job was stopped when no further row could reach this sink.
    fn has_stopped_after_completing(&self, _sink: &Component) -> bool {
        false
    }
    /// Whether the job was stopped with unfired processing-time timers before this sink.
    fn has_stopped_before_timers(&self, _sink: &Component) -> bool {
        false
    }
    /// Returns the keys that have a processing-time timer in the oracle's last checkpoint.
    fn keys_awaiting_clock(&self, _bolt: &Component) -> Vec<Vec<Value>> {
        Vec::new()
    }
    /// Whether sources have read the whole input, and its effects are durable.
    fn has_finished(&self) -> bool {
        self.pending().is_none()
    }

    /// Handles the destruction of the log of the sink system, or of a service that sinks write to.
    fn on_output_log_destroyed(&mut self, _log: &DestroyedCopy) {}
    /// Handles the permanent end of coordination at `since`: too few coordinators are left, or the
    /// job has failed for good.
    fn on_abandoned(&mut self, _since: Instant, _now: Instant) {}
    /// Handles the end of a run whose job still works. Transactions that the sink system holds are
    /// pending, not lost, unless they were pre-committed before `overdue_before` and no rate limit
    /// has held them back.
    fn on_cut_short(&mut self, _overdue_before: Instant) {}
    /// Whether no state is left that a generation could start from.
    fn is_state_lost(&self) -> bool {
        false
    }
    /// Returns the record outcomes for the data that faults have provably destroyed.
    fn destroyed_data(&self) -> Vec<RecordOutcome> {
        Vec::new()
    }
    /// Warns of the prepared transactions that have outlived the recovery of their task.
    fn open_transactions(&self) -> Vec<Warning> {
        Vec::new()
    }
    /// Returns the transactions that had to be committed, but will never be visible.
    fn lost_transactions(&self) -> Vec<LostTransaction<'_>> {
        Vec::new()
    }
    fn has_lost_outputs(&self) -> bool {
        self.destroyed_data().iter().any(|loss| loss.rule != OutcomeRule::DestroyedCheckpoint)
    }

    /// Initializes the checker for a run that starts from another run's savepoint.
    fn inherit(&mut self, _savepoint: CheckpointId, _snapshot: &CheckerSnapshot) {}
}
