//! Checks runs that recover from barrier checkpoints.
//!
//! The [`Oracle`] computes the expected state and outputs. The modules here:
//!
//! * `lineage` detects lost and duplicate records.
//! * `direct` checks non-transactional sinks, and `sums` aggregating sinks.
//! * `staging` models the sink system's open transactions, `committed` the tables of a database,
//!   and `expiry` transaction timeouts.
//! * `restore` checks which checkpoints complete and which are restored.
//! * `retained` rolls the checkers back when the engine falls back to an older checkpoint.
//! * `snapshot` carries the checkers' state over a savepoint, and `deployments` their knowledge of
//!   the services.
//!
//! Memory use is proportional to the uncommitted work, plus one bit per record, component and child
//! number. Clones share this memory. An observation only appends to a flat queue; the work is done
//! when a checkpoint completes.
//!
//! A checkpoint *covers* the records and outputs that precede its barrier. A `Root` identifies an
//! input record, and a *cut* is a task's snapshot for a checkpoint.

use std::collections::BTreeSet;
use std::sync::Arc;

use stormglass_api::ids::{
    CheckpointId, Child, CommitNumber, ComponentId, Generation, Partition, Root, TaskId,
};
use stormglass_api::log::InputLog;
use stormglass_api::time::END;
use stormglass_api::topology::{Component, ComponentKind, Delivery};
use stormglass_api::value::Value;
use stormglass_cluster::message::Data;
use stormglass_cluster::model::checkpoint::CheckpointKind;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::files::FileEvent;
use stormglass_cluster::observation::input::InputEvent;
use stormglass_cluster::observation::queue::QueueBrokerEvent;
use stormglass_format::budget::{DestroyedCopy, LossProof, Name};
use stormglass_format::scenario::{Guarantee, StateBackend};
use stormglass_reference::dataflow::Dataflow;
use stormglass_reference::epochs::{self, Oracle, ReopenedWindow};
use stormglass_reference::expected_outputs::{EpochWrites, SinkOutput, TransactionKey};
use stormglass_reference::history::History;
use stormglass_reference::order_free;
use stormglass_reference_sql::run_oracle::JobOracle;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;
use stormglass_verdict::checks::{CheckKind, Skipped, Warning};
use stormglass_verdict::finding::{Finding, Invariant, Subject, Violation, Witness};
use stormglass_verdict::pending::Pending;
use stormglass_verdict::report::{CheckedEvent, Findings};

use super::mechanism::{OracleResults, RecoveryChecker, StoredRows};
use super::record_sets::RecordEffects;
use crate::checkers::checker::{FaultEffects, RunDescription};
use crate::outcome::DuplicateFacts;
use crate::outcome::record_outcomes::{OutcomeEffect, OutcomeRule, RecordOutcome};
use crate::outcome::rows::LostTransaction;

mod committed;
mod deployments;
pub(crate) mod direct;
pub(crate) mod expiry;
pub(crate) mod lineage;
mod restore;
mod retained;
pub(crate) mod snapshot;
mod staging;
mod sums;
#[cfg(test)]
mod tests;

use committed::CommittedRows;
use deployments::EarlierDeployment;
use direct::DirectSinkChecker;
use expiry::{ExpiryCause, ExpiryChecker};
use lineage::Lineage;
use restore::RestoreChecker;
use retained::RetainedStates;
use snapshot::{CheckerSnapshot, StartPoints};
use staging::{PublishResult, Staging};

#[derive(Clone, Debug)]
pub(crate) struct BarrierChecker {
    dataflow: Arc<Dataflow>,
    log: InputLog,
    guarantee: Guarantee,
    /// Whether state must contain every record exactly once. Otherwise duplicates are allowed, but
    /// losses are not.
    exactly_once: bool,
    /// Whether event time is part of checkpoints.
    saves_event_time: bool,
    history: History,
    lineage: Lineage,
    pub(crate) oracle: Oracle,
    restores: RestoreChecker,
    retained: RetainedStates,
    staging: Staging,
    expiry: ExpiryChecker,
    direct: DirectSinkChecker,
    committed: CommittedRows,
    /// The destruction of the sink system's log by a fault, if it happened.
    destroyed_log: Option<DestroyedCopy>,
    /// The oldest outputs that a sink had to commit but aborted or skipped, with that event. They
    /// are lost unless the sink writes them again.
    discarded: Option<(TaskId, CheckpointId, Witness)>,
    is_stopped: bool,
    /// Whether the scenario compares results with reference runs.
    has_reference: bool,
    drains: bool,
    /// Kept only if another deployment can follow.
    pub(crate) start_points: Option<Box<StartPoints>>,
    /// Whether a later deployment checks that the covered outputs become visible.
    pub(crate) defers_commits: bool,
    /// Whether any start so far has mixed the results of different executions.
    mixes_results: bool,
    /// Whether the job has started from non-zero offsets instead of a checkpoint.
    has_resumed: bool,
    earlier: Vec<EarlierDeployment>,
}

impl BarrierChecker {
    #[cfg_attr(not(test), expect(dead_code, reason = "a test finds those that nobody checks"))]
    pub(crate) const INVARIANTS: &[Invariant] = &[
        Invariant::NoLoss,
        Invariant::NoDuplicate,
        Invariant::StateEqualsOracle,
        Invariant::OutputEqualsOracle,
        Invariant::Repeatable,
        Invariant::EqualsReference,
        Invariant::LegalOrder,
        Invariant::ConsistentCut,
        Invariant::VisibleOnlyWhenComplete,
        Invariant::RestoreLatest,
    ];

    pub(crate) fn new(run: &RunDescription) -> Self {
        let (dataflow, log) = (Arc::clone(&run.dataflow), run.log.clone());
        let exactly_once = run.scenario.checkpoint.mode == Guarantee::ExactlyOnce;
        let mut oracle = Oracle::new(Arc::clone(&dataflow), log.clone());
        oracle.saves_rows = run.scenario.state.backend == StateBackend::Remote;
        if run.scenario.operations.iter().any(|spec| spec.operation.drains()) {
            oracle.allow_drain();
        }
        if !exactly_once {
            // The oracle requires exactly-once processing.
            oracle.disable();
        }
        BarrierChecker {
            exactly_once,
            saves_event_time: run.scenario.checkpoint.event_time,
            history: History::new(dataflow.topology.tasks()),
            lineage: Lineage::new(Arc::clone(&dataflow), log.partitions.len(), exactly_once),
            oracle,
            restores: RestoreChecker::default(),
            retained: RetainedStates::new(run),
            staging: Staging::default(),
            expiry: ExpiryChecker::new(&run.scenario),
            direct: DirectSinkChecker::new(run),
            committed: CommittedRows::new(run.may_destroy),
            destroyed_log: None,
            discarded: None,
            is_stopped: false,
            has_reference: run.scenario.reference_runs,
            drains: run.drains,
            start_points: run.has_upgrades().then(Box::default),
            defers_commits: false,
            mixes_results: false,
            has_resumed: false,
            earlier: Vec::new(),
            dataflow,
            log,
            guarantee: run.scenario.guarantee,
        }
    }

    /// Handles the start of a generation: checks the checkpoint that it restores, and rolls back
    /// the work since then.
    fn on_granted(
        &mut self,
        generation: Generation,
        restore: Option<CheckpointId>,
        event: &mut CheckedEvent<'_>,
    ) {
        if self.is_stopped {
            return event.report(Subject::COORDINATOR, Finding::GrantedAfterEnd { generation }, []);
        }
        if generation <= self.history.generation() {
            return;
        }
        if !self.restores.on_granted(generation, restore, event) {
            self.oracle.disable();
        }
        if let Some(points) = &mut self.start_points {
            points.on_restart();
        }
        self.history.on_granted(generation);
        self.oracle.on_granted(&self.history, self.saves_event_time);
        self.direct.on_granted(&self.dataflow, &self.history, &self.oracle.removed);
    }

    /// Handles a source that starts at the offset `next` without restored state. Earlier records
    /// are no longer expected to take effect.
    fn on_resumed(&mut self, task: TaskId, next: Root) {
        self.has_resumed |= next.offset() > 0;
        let BarrierChecker { dataflow, oracle, has_resumed: true, .. } = self else { return };
        let spout = usize::from(dataflow.topology.component_of(task).id.0);
        oracle.positions[spout][usize::from(next.partition().0)] = next.offset();
        oracle.first_positions.clone_from(&oracle.positions);
        let (partitions, saved) = (self.log.partitions.len(), vec![None; oracle.positions.len()]);
        self.lineage = self.lineage.upgraded(dataflow, partitions, &saved, &oracle.positions);
        self.direct.unrepeated_until = Some(Generation(self.history.generation().0 - 1));
    }

    /// Checks everything that a completed checkpoint covers, and saves the checkers' state for a
    /// fallback.
    fn on_checkpoint_completed(
        &mut self,
        checkpoint: CheckpointId,
        kind: CheckpointKind,
        event: &mut CheckedEvent<'_>,
    ) {
        let BarrierChecker { dataflow, history, .. } = self;
        if !self.restores.on_completed(dataflow, history, event) {
            self.oracle.disable();
            return;
        }
        self.lineage.apply_checkpoint(checkpoint, history, &self.oracle.covered(), event.findings);
        self.oracle.on_checkpoint_completed(checkpoint, history, event.findings);
        self.check_direct_writes(checkpoint, event);
        self.history.drop_covered(checkpoint);
        self.expiry.on_checkpoint_completed(checkpoint);
        self.mark_expired_lost();
        self.retained.save(checkpoint, kind, &self.lineage, &self.oracle);
        if let Some(points) = &mut self.start_points {
            points.save(checkpoint, kind, event.at, &self.lineage, &self.oracle);
        }
    }

    /// Checks a savepoint on a copy of the checker, because a failover can restore an older
    /// checkpoint. The next checkpoint covers the same executions again.
    fn preview_savepoint(
        &self,
        savepoint: CheckpointId,
        kind: CheckpointKind,
        event: &mut CheckedEvent<'_>,
    ) {
        let first = event.findings.expected.as_ref().map_or(0, |expected| expected.steps.len());
        let known = event.findings.violations().len();
        self.clone().on_checkpoint_completed(savepoint, kind, event);
        let is_violated = event.findings.violations().len() > known;
        if let Some(expected) = &mut event.findings.expected {
            expected.settle_preview(first, is_violated);
        }
    }

    /// Counts and compares the writes of non-transactional sinks that a completed checkpoint
    /// covers.
    fn check_direct_writes(&mut self, checkpoint: CheckpointId, event: &mut CheckedEvent<'_>) {
        let visible =
            self.direct.take_covered(&self.dataflow, checkpoint, &self.history, event.findings);
        for EpochWrites { task, outputs, .. } in &visible {
            let outputs: Vec<SinkOutput> = outputs.iter().map(|(_, output)| *output).collect();
            let generation = self.history.generation_of(*task);
            self.count_outputs((*task, generation, checkpoint), &outputs, event);
        }
        let expected = std::mem::take(&mut self.oracle.direct_writes);
        if !self.oracle.is_disabled {
            self.direct.compare(&self.dataflow, &visible, expected, &self.history, event.findings);
        }
    }

    /// Counts newly visible outputs, and reports duplicates under exactly-once.
    fn count_outputs(
        &mut self,
        (task, generation, checkpoint): TransactionKey,
        outputs: &[SinkOutput],
        event: &mut CheckedEvent<'_>,
    ) {
        let duplicate = self.lineage.on_published(task, outputs);
        if let Some(tuple) = duplicate
            && self.exactly_once
        {
            let finding = Finding::PublishedTwice { task, tuple, checkpoint, generation };
            event.report(self.dataflow.subject(task), finding, []);
        }
    }

    /// Marks expired transactions that a completed checkpoint covers as lost.
    fn mark_expired_lost(&mut self) {
        let BarrierChecker { restores, oracle, lineage, .. } = self;
        self.expiry.mark_lost(restores, &mut oracle.outputs, lineage);
    }

    /// Checks that the job ended with its newest checkpoint and with all outputs visible.
    fn on_stopped(&mut self, event: &mut CheckedEvent<'_>) {
        self.is_stopped = true;
        self.restores.on_stopped(event);
        let pending = self.oracle.outputs.pending().filter(|_| !self.oracle.is_disabled);
        if let Some((task, outputs, checkpoint)) = pending {
            let finding = Finding::EndedEarly { task, outputs, checkpoint };
            event.report(self.dataflow.subject(task), finding, []);
        }
    }

    /// Checks the rows that a service holds at the end of the run. After a loss of disk data,
    /// checks only a part of them and returns the reason.
    pub(crate) fn check_final_rows(
        &mut self,
        stored: &StoredRows,
        findings: &mut Findings,
    ) -> Result<(), Skipped> {
        let StoredRows { rows, data_lost_until } = stored;
        let service = rows.first().and_then(|row| self.direct.services.service_of(row.node));
        self.committed.compare(&self.dataflow, service, stored, findings);
        if data_lost_until.is_some() {
            self.direct.check_rows_since_restart(&self.dataflow, rows, findings);
            return Err(Skipped::DiskDataLost);
        }
        for row in rows {
            if let Observation::RowKept { task, .. } = row.observation
                && !self.is_sink(task, |delivery| delivery == Delivery::Idempotent)
            {
                continue;
            }
            let mut event = findings.begin_event(*row);
            self.direct.on_observation(&self.dataflow, &self.history, &mut event);
        }
        Ok(())
    }

    /// Limits the input of the final comparisons to the records before a stop. A drained job must
    /// have ended its event time, as its reference run does at the end of that input.
    fn cut_input_at_stop(&mut self, findings: &mut Findings) {
        let knows_outputs =
            if self.exactly_once { !self.oracle.is_disabled } else { self.pending().is_none() };
        if !(self.has_reference && self.is_stopped && knows_outputs) || self.uncovered().is_none() {
            return;
        }
        self.oracle.is_cut_at_stop = true;
        for sink in self.dataflow.topology.sinks() {
            if self.drains && self.watermark_before(sink) < Some(END) {
                let finding = Finding::DrainIncomplete { component: sink.id };
                findings.report(self.dataflow.subject_of(sink.id), finding, []);
            }
        }
    }

    /// Rolls back to the previous checkpoint, because no store has an intact copy of the newest.
    #[cold]
    fn on_checkpoint_unreadable(&mut self, checkpoint: CheckpointId, event: &mut CheckedEvent<'_>) {
        let BarrierChecker { restores, retained, .. } = self;
        if !restores.on_unreadable(checkpoint, retained.is_store_damaged, event) {
            return self.oracle.disable();
        }
        self.direct.sums.is_incomparable = true;
        match retained.fall_back(checkpoint, &self.oracle, self.dataflow.topology.name()) {
            Some(before) => {
                let (lineage, oracle) = &*before;
                self.lineage.roll_back(lineage);
                self.oracle.roll_back(oracle, checkpoint);
            }
            // No checkpoint is left to restore.
            None => {
                restores.is_unrecoverable = true;
                self.oracle.disable();
            }
        }
    }

    /// Returns the outputs of a commit, unless it was reported before.
    fn take_published(
        &mut self,
        transaction: TransactionKey,
        records: u32,
        commit: CommitNumber,
        event: &mut CheckedEvent<'_>,
    ) -> Option<Vec<SinkOutput>> {
        let (task, _, checkpoint) = transaction;
        let result = self.staging.publish(transaction, records, commit);
        if commit == CommitNumber::WHOLE || self.staging.uncommitted.size_of(transaction) == 0 {
            self.expiry.on_finished(transaction);
        }
        match result {
            PublishResult::AlreadyVisible => None,
            PublishResult::Committed(outputs) => Some(outputs),
            PublishResult::CountMismatch(staged) => {
                let outputs = records.into();
                let finding = Finding::PublishedUnstaged { task, outputs, staged, checkpoint };
                event.report(self.dataflow.subject(task), finding, []);
                None
            }
        }
    }

    /// Checks a transaction that has become visible atomically.
    fn on_published(
        &mut self,
        transaction: TransactionKey,
        outputs: &[SinkOutput],
        event: &mut CheckedEvent<'_>,
    ) {
        let (task, generation, checkpoint) = transaction;
        self.committed.on_published(&self.dataflow, task, outputs, event.at);
        if let Some(points) = self.start_points.as_mut()
            && !outputs.is_empty()
        {
            let last = points.last_outputs.entry(task).or_insert(checkpoint);
            *last = checkpoint.max(*last);
        }
        let root = outputs.first().map(|(root, ..)| *root);
        let covering = match self.restores.check_publish(transaction) {
            Ok(covering) => Some(covering),
            Err(savepoint) => {
                let finding =
                    Finding::PublishedEarly { task, root, generation, checkpoint, savepoint };
                event.report(self.dataflow.subject(task), finding, self.restores.last_completion);
                savepoint
            }
        };
        if covering.is_some_and(|covering| self.restores.is_unreadable(covering)) {
            // A generation committed the transaction although it could not restore the checkpoint.
            // The outputs will be published again, which the final verdict reports.
            return;
        }
        self.count_outputs(transaction, outputs, event);
        let Some(covering) = covering else {
            return self.oracle.outputs.on_published_early(transaction, outputs);
        };
        let transaction = (task, generation, covering);
        if self.oracle.outputs.close_if_equal(transaction, outputs) {
            return;
        }
        for &output in outputs {
            let mismatch = self.oracle.outputs.check_output(transaction, output);
            if let Some(finding) = mismatch
                && !self.oracle.is_disabled
            {
                event.report(self.dataflow.subject(task), finding, []);
            }
        }
    }

    /// Reports an execution before the task's restore or after the end of the job. Tasks of older
    /// generations may not know yet that the job has ended.
    #[cold]
    fn report_untimely_execution(&self, restored: bool, event: &mut CheckedEvent<'_>) {
        let Observation::Executed { task, generation, root, .. } = event.observation else {
            return;
        };
        if !restored {
            let finding = Finding::ExecutedBeforeRestore { task, root, generation };
            event.report(self.dataflow.subject(task), finding, []);
        }
        // A hosted bolt can be notified of the last savepoint's completion after the job has ended.
        let is_notification =
            root.is_timer() && self.dataflow.topology.component_of(task).is_hosted();
        if self.is_stopped && !is_notification && generation == self.history.generation_of(task) {
            event.report(self.dataflow.subject(task), Finding::ExecutedAfterEnd { task, root }, []);
        }
    }

    /// Whether a task belongs to a sink whose delivery mode satisfies `accepts`.
    fn is_sink(&self, task: TaskId, accepts: impl Fn(Delivery) -> bool) -> bool {
        let component = self.dataflow.component(task);
        let kind = component.map(|component| &component.kind);
        matches!(kind, Some(ComponentKind::Sink(delivery)) if accepts(*delivery))
    }

    /// Returns a transaction that a completed checkpoint covers but that is not visible. Always
    /// `None` under exactly-once, where the oracle tracks the expected outputs.
    fn unpublished(&self) -> Option<TransactionKey> {
        let covered = |transaction: &TransactionKey| self.restores.covering(*transaction).is_some();
        let uncommitted = self.staging.uncommitted.sizes().map(|(key, _)| key);
        uncommitted.filter(|_| !self.exactly_once).find(covered)
    }

    /// Handles an abort or commit after which `task` should have no pending outputs for the
    /// checkpoints that `is_affected` selects. If it has some, remembers the event as their
    /// possible loss, unless an earlier such loss is still open.
    fn on_discarded(
        &mut self,
        task: TaskId,
        is_affected: impl Fn(CheckpointId) -> bool,
        event: Witness,
    ) {
        let pending = || self.oracle.outputs.all_pending().map(|(task, _, due)| (task, due));
        if self.discarded.is_none_or(|(task, due, _)| pending().all(|other| other != (task, due))) {
            let first = pending().find(|(owner, due)| *owner == task && is_affected(*due));
            self.discarded = first.map(|(task, due)| (task, due, event));
        }
    }

    /// Reports discarded outputs that never became visible, at the time of their loss.
    fn report_discarded(&self, findings: &mut Findings) {
        let Some((task, due, event)) = self.discarded.filter(|_| !self.oracle.is_disabled) else {
            return;
        };
        let (mut outputs, mut missing) = (self.oracle.outputs.clone(), Findings::default());
        outputs.retain(&|owner, checkpoint| (owner, checkpoint) == (task, due));
        outputs.finish(&self.dataflow, &mut missing);
        if let Some(loss) = missing.violations().first() {
            findings.raise(Violation { at: event.at, events: vec![event], ..loss.clone() });
        }
    }

    /// Reports the records and outputs that completed checkpoints cover, and that have no effect.
    fn check_commits(&mut self, findings: &mut Findings) {
        self.expiry.finish(&self.dataflow, findings.now, findings);
        if self.retained.all_lost {
            return;
        }
        self.report_discarded(findings);
        let mut covered = self.oracle.covered();
        // Like records in flight, those that a queue has removed need no effect.
        covered.in_flight.extend(self.oracle.removed.iter().flatten());
        self.lineage.finish(&covered, &self.log, findings);
        if !self.oracle.is_disabled {
            self.oracle.outputs.finish(&self.dataflow, findings);
        }
    }

    /// Returns input that completed checkpoints do not cover, if there is any.
    fn uncovered(&self) -> Option<Pending> {
        let mut spouts = self.oracle.positions.iter().zip(&self.oracle.removed);
        let behind = spouts.find_map(|(positions, removed)| {
            let ends = self.log.partitions.iter().map(|partition| partition.len());
            let mut ranges = (0..).map(Partition).zip(positions.iter().copied().zip(ends));
            let (partition, (covered, records)) = ranges.find(|&(partition, (next, end))| {
                (next..end).any(|offset| !removed.contains(&Root::new(partition, offset)))
            })?;
            Some(Pending::Records { partition, covered, records })
        });
        behind
            .or_else(|| self.oracle.pending_in_flight())
            .or_else(|| self.oracle.pending_final_watermark())
            // After a queue has removed records, a final watermark is not awaited, but may come.
            .or_else(|| self.direct.pending_writes().filter(|_| self.oracle.has_removed_input()))
    }
}

impl RecoveryChecker for BarrierChecker {
    fn on_sink_batch(&mut self, data: &Data) {
        self.committed.on_batch(&self.dataflow.topology, data);
    }

    #[inline]
    fn on_executed(
        &mut self,
        at: Instant,
        node: NodeId,
        batch: &[Observation],
        findings: &mut Findings,
    ) {
        let restored = self.history.on_executed(at, batch);
        if !restored || self.is_stopped {
            for observation in batch {
                let mut event =
                    findings.begin_event(Witness { at, node, observation: *observation });
                self.report_untimely_execution(restored, &mut event);
            }
        }
    }

    #[inline]
    fn on_staged(&mut self, batch: &[Observation]) {
        self.staging.uncommitted.stage(batch, |output| output);
    }

    #[inline]
    fn on_snapshot_state(&mut self, at: Instant, node: NodeId, batch: &[Observation]) {
        self.history.on_snapshot_state(at, node, batch);
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Granted { generation, restore, .. } => {
                self.on_granted(generation, restore, event)
            }
            Observation::Spared { .. } => {
                self.history.spared.on_observation(&event.observation);
                self.restores.spared.on_observation(&event.observation);
            }
            Observation::Restored { task, .. } => {
                self.expiry.on_restored(task, event.at);
                self.restores.on_restored(&self.dataflow, event);
                self.history.on_observation(event);
            }
            Observation::CheckpointCompleted { checkpoint, kind, .. }
                if !kind.is_recovery_point() =>
            {
                self.preview_savepoint(checkpoint, kind, event);
            }
            Observation::CheckpointCompleted { checkpoint, kind, .. } => {
                self.on_checkpoint_completed(checkpoint, kind, event);
            }
            Observation::Input(InputEvent::Resumed { task, generation, next })
                if generation == self.history.generation_of(task) =>
            {
                self.on_resumed(task, next)
            }
            Observation::Stopped { .. } => self.on_stopped(event),
            Observation::Files(FileEvent::SlowedDown { task, .. }) => {
                self.expiry.on_throttled(task, event.at);
            }
            Observation::CheckpointUnreadable { checkpoint } => {
                self.on_checkpoint_unreadable(checkpoint, event);
            }
            Observation::StateLost { .. } if self.restores.is_unrecoverable => {
                self.retained.on_state_lost()
            }
            Observation::StateLost { generation } => {
                event.report(Subject::COORDINATOR, Finding::StateDeclaredLost { generation }, []);
            }
            Observation::Cut { task, generation, checkpoint } => {
                if self.is_sink(task, |delivery| delivery == Delivery::Transactional) {
                    self.expiry.on_snapshot((task, generation, checkpoint), event.at);
                }
                self.history.on_observation(event);
            }
            Observation::PreCommitted { task, generation, checkpoint, records } => {
                self.staging.uncommitted.seal((task, generation, checkpoint), records);
                self.expiry.on_pre_committed((task, generation, checkpoint), event.at);
            }
            Observation::TransactionAborted { task, generation, checkpoint: Some(id), .. } => {
                self.staging.uncommitted.abort((task, generation, id));
                self.expiry.on_finished((task, generation, id));
                let covering = self.restores.covering((task, generation, id));
                self.on_discarded(task, |due| Some(due) == covering, **event);
            }
            Observation::Published { task, generation, checkpoint, records, commit } => {
                let key = (task, generation, checkpoint);
                if let Some(outputs) = self.take_published(key, records, commit, event) {
                    self.on_published(key, &outputs, event);
                    self.on_discarded(task, |due| due <= checkpoint, **event);
                }
            }
            Observation::TransactionExpired { .. } | Observation::TransactionLost { .. } => {
                self.expiry.on_observation(**event, &mut self.staging);
                self.mark_expired_lost();
            }
            Observation::Queue(QueueBrokerEvent::Died { component, root, .. }) => {
                if !self.oracle.removed[usize::from(component.0)].insert(root) {
                    self.direct.on_removed_later(component);
                }
            }
            Observation::Queue(QueueBrokerEvent::Settled { component, root }) => {
                let spout = usize::from(component.0);
                let covered = self.oracle.positions[spout][usize::from(root.partition().0)];
                if root.offset() >= covered && !self.oracle.removed[spout].contains(&root) {
                    let finding = Finding::AcknowledgedEarly { root, component };
                    event.report(self.dataflow.subject_of(component), finding, []);
                }
            }
            Observation::RowKept { .. } => {
                self.direct.on_recovering(event.node);
                self.direct.on_observation(&self.dataflow, &self.history, event);
            }
            Observation::Queue(_)
            | Observation::Input(InputEvent::BatchCommitted { .. })
            | Observation::Appended { .. }
            | Observation::Upserted { .. }
            | Observation::Aggregated { .. }
            | Observation::Table(_)
            | Observation::ServiceReturned { .. }
            | Observation::RowsKept { .. } => {
                self.direct.on_observation(&self.dataflow, &self.history, event);
            }
            Observation::TaskFailed { task, .. } if self.is_sink(task, |_| true) => {
                event.report(self.dataflow.subject(task), Finding::SinkFailed { task }, []);
            }
            _ => self.history.on_observation(event),
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        self.oracle.release_buffers();
        self.cut_input_at_stop(findings);
        if !self.defers_commits {
            let topology = &self.dataflow.topology;
            self.earlier.iter_mut().for_each(|earlier| earlier.finish(topology, findings));
            self.check_commits(findings);
        }
        let BarrierChecker { dataflow, oracle, .. } = self;
        if self.retained.all_lost {
            // Faults destroyed all checkpoints. The final verdict reports the loss.
            for check in
                [CheckKind::NoLoss, CheckKind::NoDuplicate, CheckKind::State, CheckKind::Outputs]
            {
                findings.record_check(check, Err(Skipped::AlreadyDecided));
            }
            return findings.record_order_check(&dataflow.topology, Err(Skipped::AlreadyDecided));
        }
        findings.record_guarantee_checks(self.guarantee);
        let oracle_status = match (oracle.is_disabled, self.exactly_once) {
            (false, _) => Ok(()),
            (true, false) => return,
            (true, true) => Err(Skipped::AlreadyDecided),
        };
        findings.record_check(CheckKind::State, oracle_status.clone());
        findings.record_check(CheckKind::Outputs, oracle_status.clone());
        let order_check = oracle_status.and_then(|()| {
            if self.has_finished() {
                let Oracle { removed, late, .. } = &self.oracle;
                self.direct.finish(&self.dataflow, removed, late, findings);
            } else if !self.oracle.is_cut_at_stop {
                return Err(Skipped::Unfinished);
            }
            order_free::compare(&self.dataflow, &self.log, self.oracle.ordered_run(), findings)
        });
        findings.record_order_check(&self.dataflow.topology, order_check);
    }

    fn check_uncommitted_reads(&self, findings: &mut Findings) {
        // After a fallback, a task may still run from the offsets of the lost checkpoint.
        if !self.restores.has_fallen_back() {
            self.oracle.check_uncommitted_reads(&self.history, findings);
        }
    }

    fn on_fault(&mut self, effects: &FaultEffects) {
        self.retained.is_store_damaged = effects.is_store_damaged;
    }

    fn pending(&self) -> Option<Pending> {
        let outputs = || {
            let (task, outputs, checkpoint) = self.oracle.outputs.pending()?;
            Some(Pending::Outputs { task, outputs: Some(outputs), checkpoint })
        };
        let earlier = || self.earlier.iter().find_map(|old| old.pending(&self.dataflow.topology));
        self.uncovered().filter(|_| !self.is_stopped).or_else(outputs).or_else(earlier).or_else(
            || {
                let (task, _, checkpoint) =
                    self.unpublished().or_else(|| self.expiry.awaiting_commit())?;
                Some(Pending::Outputs { task, outputs: None, checkpoint })
            },
        )
    }

    fn committed_offset(&self, partition: Partition) -> u64 {
        let spouts = self.oracle.positions.iter();
        spouts.filter_map(|next| next.get(usize::from(partition.0)).copied()).min().unwrap_or(0)
    }

    fn in_flight(&self) -> u64 {
        let read = |partition: u16| {
            let by_spout = self.dataflow.topology.spouts().filter_map(|spout| {
                let task = epochs::reader_task(spout, partition.into())?;
                let entries = self.history.task(task)?.entries.until(u64::MAX).flatten();
                let of_partition =
                    entries.filter(|entry| entry.root.partition() == Partition(partition));
                Some(of_partition.count() as u64)
            });
            by_spout.max().unwrap_or(0)
        };
        (0..self.log.partitions.len() as u16).map(read).sum()
    }

    fn on_late(&mut self, task: TaskId, root: Root, _: Child) {
        self.direct.reported_late.insert((task, root));
    }

    fn duplicates(&self) -> DuplicateFacts {
        let mut counted = self.lineage.duplicates();
        for earlier in self.earlier.iter().map(|old| old.checker.lineage.duplicates()) {
            counted.updates += earlier.updates;
            counted.outputs += earlier.outputs;
        }
        let extra_writes = match self.oracle.is_disabled {
            true => 0,
            false => self.direct.sums.duplicates() + self.direct.stale_rows().count() as u64,
        };
        DuplicateFacts {
            outputs: counted.outputs + self.direct.duplicates() + extra_writes,
            ..counted
        }
    }

    fn reopened_windows(&self) -> Vec<ReopenedWindow> {
        self.oracle.reopened_windows()
    }

    fn disable_oracle(&mut self) {
        self.oracle.disable_and_release();
    }

    fn keep_only_checksums(&mut self) {
        self.oracle.keep_only_checksums(JobOracle::of(&self.dataflow.topology).is_some());
    }

    fn history_mut(&mut self) -> Option<&mut History> {
        Some(&mut self.history)
    }

    fn oracle_results(&self) -> Option<OracleResults<'_>> {
        let Oracle { results, watermarks, late, is_disabled, .. } = &self.oracle;
        (!is_disabled).then_some(OracleResults { results, watermarks, late })
    }

    fn has_resumed(&self) -> bool {
        self.has_resumed
    }

    fn has_mixed_results(&self) -> bool {
        self.mixes_results || !self.skipped_outputs().is_empty()
    }

    fn records_outside_deployments(&self, spout: &Component) -> BTreeSet<Root> {
        self.oracle.records_outside_deployments(spout)
    }

    fn is_cut_at_stop(&self) -> bool {
        self.oracle.is_cut_at_stop
    }

    fn is_upgraded(&self, sink: &Component) -> bool {
        let mut bolts = self.dataflow.upstream(sink);
        let is_timed = bolts.any(|bolt| bolt.timing.watermark_slot.is_some());
        self.oracle.is_upgraded || self.oracle.reference_start.is_some() && is_timed
    }

    fn removed_records(&self, spout: &Component) -> BTreeSet<Root> {
        match self.oracle.is_disabled {
            true => self.oracle.removed[usize::from(spout.id.0)].clone(),
            false => self.oracle.unread_records(spout),
        }
    }

    fn watermark_before(&self, sink: &Component) -> Option<i64> {
        if self.oracle.is_disabled {
            return (self.drains && self.oracle.is_cut_at_stop).then_some(END);
        }
        Some(self.oracle.watermark_before(sink))
    }

    fn has_stopped_after_completing(&self, sink: &Component) -> bool {
        let is_complete = |component: &Component| {
            let positions = self.oracle.positions[usize::from(component.id.0)].iter();
            positions.zip(self.log.partitions.iter()).all(|(next, log)| *next == log.len())
                && component.timing.watermark_slot.is_none()
                && component.timing.timer_slot.is_none()
                && component.reads.is_empty()
        };
        self.is_stopped
            && !self.oracle.is_disabled
            && self.oracle.pending_in_flight().is_none()
            && self.dataflow.upstream(sink).all(is_complete)
    }

    fn has_stopped_before_timers(&self, sink: &Component) -> bool {
        self.is_stopped
            && !self.oracle.is_disabled
            && self.dataflow.upstream(sink).any(|bolt| !self.keys_awaiting_clock(bolt).is_empty())
    }

    fn keys_awaiting_clock(&self, bolt: &Component) -> Vec<Vec<Value>> {
        self.oracle.keys_awaiting_clock(bolt)
    }

    fn has_finished(&self) -> bool {
        // An enabled oracle knows the outputs that are not visible yet.
        !self.defers_commits
            && self.uncovered().is_none()
            && (!self.oracle.is_disabled || self.pending().is_none())
    }

    fn on_output_log_destroyed(&mut self, log: &DestroyedCopy) {
        self.earlier.iter_mut().for_each(|old| old.checker.on_output_log_destroyed(log));
        let service = self.direct.services.service_of(log.node);
        let dataflow = &self.dataflow;
        let is_there = |task: TaskId| {
            dataflow.component(task).is_some_and(|component| component.service == service)
        };
        self.expiry.expire_all(..=log.at, is_there, ExpiryCause::Destroyed, &mut self.staging);
        self.mark_expired_lost();
        let keeps_sums = self.dataflow.topology.sinks().any(|sink| {
            sink.service == service
                && matches!(sink.kind, ComponentKind::Sink(Delivery::Aggregating))
        });
        if keeps_sums {
            self.direct.sums.on_log_destroyed();
        }
        self.destroyed_log.get_or_insert_with(|| log.clone());
    }

    /// Transactions at the sink system are not lost: without a coordinator, they just stay
    /// uncommitted.
    fn on_abandoned(&mut self, since: Instant, now: Instant) {
        self.earlier.iter_mut().for_each(|old| old.checker.on_abandoned(since, now));
        self.expiry.expire_all(..=now, |_| true, ExpiryCause::Abandoned, &mut self.staging);
        self.expiry.excuse_timeouts(since);
        self.mark_expired_lost();
    }

    fn on_cut_short(&mut self, overdue_before: Instant) {
        self.expiry.abandon_pending(overdue_before, &mut self.staging);
        self.mark_expired_lost();
    }

    fn is_state_lost(&self) -> bool {
        self.retained.all_lost
    }

    fn effects(&self, component: ComponentId) -> RecordEffects<'_> {
        let mut effects = self.lineage.effects(component);
        effects.duplicates += self.direct.duplicates_by_sink.get(&component.0).unwrap_or(&0);
        effects
    }

    fn open_transactions(&self) -> Vec<Warning> {
        let mut warnings = Vec::new();
        for sink in self.dataflow.topology.sinks() {
            let transactions =
                self.staging.sizes().filter(|(key, _)| sink.tasks().any(|task| task == key.0));
            let count = transactions
                .filter(|(key, _)| self.expiry.has_outlived_restore(*key))
                .count() as u64;
            if count > 0 {
                warnings
                    .push(Warning::TransactionsLeft { sink: Name(sink.name.to_string()), count });
            }
        }
        warnings
    }

    fn lost_transactions(&self) -> Vec<LostTransaction<'_>> {
        let topology = &self.dataflow.topology;
        let earlier = self.earlier.iter().flat_map(|old| old.lost_transactions(topology));
        earlier.chain(self.expiry.lost_transactions()).collect()
    }

    fn destroyed_data(&self) -> Vec<RecordOutcome> {
        let mut record_outcomes =
            Vec::from_iter(self.earlier.iter().flat_map(|old| old.checker.destroyed_data()));
        record_outcomes
            .extend(self.retained.record_outcomes.iter().chain(&self.expiry.assumed_loss).cloned());
        let outputs = self.expiry.destroyed_outputs() + self.direct.sums.destroyed_records;
        if let Some(log) = self.destroyed_log.clone()
            && outputs > 0
        {
            let loss = RecordOutcome::new(
                OutcomeRule::DestroyedOutputs,
                OutcomeEffect::Lost,
                &log.who.0,
                outputs,
            );
            record_outcomes
                .push(RecordOutcome { proofs: vec![LossProof::Outputs { log }], ..loss });
        }
        record_outcomes
    }

    fn inherit(&mut self, savepoint: CheckpointId, snapshot: &CheckerSnapshot) {
        snapshot.restore(&mut self.lineage, &mut self.oracle);
        self.restores.inherit(savepoint);
        self.retained.save(savepoint, CheckpointKind::Savepoint, &self.lineage, &self.oracle);
    }
}
