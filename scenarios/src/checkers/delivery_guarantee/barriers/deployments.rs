//! Tracks the sink transactions that are still open when a deployment ends.
//!
//! The old deployment's checker verifies their commits. A transaction is *due* if all later
//! deployments have restored a checkpoint that covers it. It must then become visible (`no-loss`).
//! A deployment that starts from offsets skips the transaction's records without committing it,
//! which counts as a loss caused by that start.

use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_api::topology::{Component, Topology};
use stormglass_cluster::observation::Observation;
use stormglass_reference::expected_outputs::SinkOutput;
use stormglass_verdict::finding::{FindingTopology, Witness};
use stormglass_verdict::pending::Pending;
use stormglass_verdict::report::Findings;

use super::BarrierChecker;
use super::snapshot::CheckerSnapshot;
use crate::checkers::delivery_guarantee::mechanism::RecoveryChecker;
use crate::checkers::succession::{Renumbering, Succession};
use crate::outcome::rows::LostTransaction;

/// A deployment that has ended, with the checker that still verifies its open transactions.
#[derive(Clone, Debug)]
pub(super) struct EarlierDeployment {
    pub(super) checker: BarrierChecker,
    owner: FindingTopology,
    /// The oldest checkpoint that a later deployment has restored.
    restored: Option<CheckpointId>,
    /// The checkpoint at whose offsets the next deployment has started.
    resumed: Option<CheckpointId>,
}

/// Outputs of a completed checkpoint that no later deployment commits or computes again.
#[derive(Clone, Debug)]
pub(crate) struct SkippedOutputs {
    pub(crate) deployment: usize,
    pub(crate) sink: String,
    pub(crate) outputs: u64,
}

impl EarlierDeployment {
    /// Returns the task of `new` that must commit the outputs of a checkpoint, if they are due.
    fn committer(&self, task: TaskId, checkpoint: CheckpointId, new: &Topology) -> Option<TaskId> {
        let heir = Renumbering { old: &self.owner.topology, new }.task(task);
        heir.filter(|_| Some(checkpoint) <= self.restored)
    }

    /// Returns the task, number and checkpoint of the covered outputs that are not visible yet.
    fn unpublished(&self) -> Vec<(TaskId, u64, CheckpointId)> {
        let BarrierChecker { oracle, staging, restores, exactly_once, .. } = &self.checker;
        if *exactly_once {
            return oracle.outputs.all_pending().collect();
        }
        let sizes = staging.sizes();
        sizes.filter_map(|(key, outputs)| Some((key.0, outputs, restores.covering(key)?))).collect()
    }

    /// Returns the lost transactions that are due, each with the task of `new` that inherits it.
    pub(super) fn lost_transactions(&self, new: &Topology) -> Vec<LostTransaction<'_>> {
        let due = self.checker.expiry.lost_transactions().filter_map(|lost| {
            Some(LostTransaction { task: self.committer(lost.task, lost.checkpoint, new)?, ..lost })
        });
        due.collect()
    }

    /// Whether this deployment has published the outputs of all records that `other` has covered.
    fn has_overtaken(&self, other: &EarlierDeployment) -> bool {
        let Some(points) = &self.checker.start_points else { return false };
        let (reached, covered) =
            (points.published.concat(), other.checker.oracle.positions.concat());
        reached.len() == covered.len()
            && reached.iter().zip(&covered).all(|(reached, covered)| reached >= covered)
            && self.unpublished().is_empty()
            && self.checker.expiry.lost_transactions().next().is_none()
    }

    pub(super) fn pending(&self, new: &Topology) -> Option<Pending> {
        self.unpublished().into_iter().find_map(|(task, outputs, checkpoint)| {
            let task = self.committer(task, checkpoint, new)?;
            Some(Pending::Outputs { task, outputs: Some(outputs), checkpoint })
        })
    }

    /// Reports the due outputs that are not visible.
    pub(super) fn finish(&mut self, new: &Topology, findings: &mut Findings) {
        if !self.checker.defers_commits {
            return;
        }
        let mut checker = self.checker.clone();
        let is_due = |task, checkpoint| self.committer(task, checkpoint, new).is_some();
        let last = checker.restores.last_completed();
        let mut sinks = self.owner.topology.sinks();
        if !sinks.all(|sink| last.is_none_or(|last| is_due(sink.first_task, last))) {
            checker.lineage.exempt_at_sinks(&checker.oracle.covered());
        }
        checker.oracle.outputs.retain(&is_due);
        checker.expiry.retain(&is_due);
        let mut earlier_findings = Findings::default();
        earlier_findings.now = findings.now;
        checker.check_commits(&mut earlier_findings);
        self.checker.expiry.assumed_loss = checker.expiry.assumed_loss;
        self.pass_on(&earlier_findings, findings);
    }

    /// Raises this deployment's violations in the run's `findings`, attributed to its own topology.
    fn pass_on(&self, earlier_findings: &Findings, findings: &mut Findings) {
        earlier_findings
            .violations()
            .iter()
            .for_each(|found| findings.raise(self.owner.attach(found.clone())));
    }
}

impl BarrierChecker {
    /// Inherits the transactions and rows that the previous deployment left in the services.
    pub(crate) fn succeed(&mut self, mut old: BarrierChecker, start: &Succession) {
        let numbers = Renumbering { old: &start.old.topology, new: &self.dataflow.topology };
        self.oracle.is_upgraded |=
            start.restores_other_results && !(self.has_reference && self.oracle.has_own_state());
        if start.restores_other_results || start.restores_drained_state {
            self.oracle.start_reference();
        }
        self.mixes_results = start.mixes_results || old.mixes_results;
        self.oracle.take_over_queues(&old.oracle);
        self.lineage.exempt_at_sinks(&self.oracle.covered());
        if let Some(checkpoint) = start.resumed {
            self.retained.replace_start(checkpoint, &self.lineage, &self.oracle);
        }
        let mut direct = std::mem::take(&mut old.direct);
        old.direct.services = direct.services.clone();
        direct.on_ended(&old.dataflow);
        if start.mixes_results || old.mixes_results && start.restored < old.last_completed() {
            direct.unrepeated_until = Some(old.history.generation());
        }
        self.direct.succeed(direct, numbers);
        self.committed = std::mem::take(&mut old.committed).renumbered(numbers);
        self.destroyed_log.clone_from(&old.destroyed_log);
        self.earlier = std::mem::take(&mut old.earlier);
        let Succession { restored, resumed, .. } = *start;
        let owner = start.old.clone();
        self.earlier.push(EarlierDeployment { checker: old, owner, restored, resumed });
        for earlier in &mut self.earlier {
            earlier.restored = earlier.restored.min(restored);
            earlier.checker.restores.on_start_from(restored);
        }
    }

    /// Checks a report on a transaction of an earlier deployment, and returns the outputs that
    /// become visible. `heir` is the task that has replaced its writer.
    pub(crate) fn on_earlier_transaction(
        &mut self,
        deployment: usize,
        heir: TaskId,
        witness: Witness,
        findings: &mut Findings,
    ) -> Vec<SinkOutput> {
        let (earlier, mut earlier_findings) = (&mut self.earlier[deployment], Findings::default());
        let (checker, mut visible) = (&mut earlier.checker, Vec::new());
        let event = &mut earlier_findings.begin_event(witness);
        match witness.observation {
            Observation::Staged { .. } => checker.on_staged(&[witness.observation]),
            Observation::Published { task, generation, checkpoint, records, commit } => {
                let key = (task, generation, checkpoint);
                if let Some(outputs) = checker.take_published(key, records, commit, event) {
                    checker.on_published(key, &outputs, event);
                    visible = outputs;
                }
            }
            // These outputs stay pending.
            Observation::TransactionAborted { task, generation, checkpoint: Some(id), .. }
                if checker.restores.covering((task, generation, id)).is_some() => {}
            _ => checker.on_observation(event),
        }
        earlier.pass_on(&earlier_findings, findings);
        self.committed.on_published(&self.dataflow, heir, &visible, witness.at);
        visible
    }

    /// Returns the checkpoint of each earlier deployment from which the offsets of this one stem.
    fn ancestors(&self) -> Vec<Option<CheckpointId>> {
        let mut ancestors = vec![None; self.earlier.len()];
        let mut wanted = self.earlier.last().and_then(|last| last.resumed);
        for (index, ancestor) in ancestors.iter_mut().enumerate().rev() {
            let before = &self.earlier[..index];
            // The ids of checkpoints rise across all deployments.
            if before.iter().all(|old| old.checker.last_completed() < wanted) {
                (*ancestor, wanted) = (wanted, before.last().and_then(|old| old.resumed));
            }
        }
        ancestors
    }

    /// Returns, by earlier deployment and sink, the covered outputs that a start from offsets has
    /// skipped.
    pub(crate) fn skipped_outputs(&self) -> Vec<SkippedOutputs> {
        let (ancestors, mut skipped) = (self.ancestors(), Vec::new());
        for (deployment, earlier) in self.earlier.iter().enumerate() {
            let mut later = self.earlier.iter().zip(&ancestors).skip(deployment + 1);
            // Nothing is missing if a later deployment, which is not an ancestor of this one, has
            // published the outputs of the same records.
            if earlier.resumed < ancestors[deployment]
                && later.any(|(other, ancestor)| ancestor.is_none() && other.has_overtaken(earlier))
            {
                continue;
            }
            let mut invisible = earlier.unpublished();
            let lost = earlier.checker.expiry.lost_transactions();
            invisible.extend(lost.map(|transaction| {
                (transaction.task, transaction.outputs.len() as u64, transaction.checkpoint)
            }));
            invisible.retain(|&(task, _, checkpoint)| {
                Some(checkpoint) <= ancestors[deployment]
                    && earlier.committer(task, checkpoint, &self.dataflow.topology).is_none()
            });
            for sink in earlier.owner.topology.sinks() {
                let own =
                    invisible.iter().filter(|(task, ..)| sink.tasks().any(|own| own == *task));
                let outputs: u64 = own.map(|(_, outputs, _)| outputs).sum();
                let sink = sink.name.to_string();
                if outputs > 0 {
                    skipped.push(SkippedOutputs { deployment, sink, outputs });
                }
            }
        }
        skipped
    }

    /// Returns the last transaction with outputs that a sink has published, or may still publish.
    pub(crate) fn last_output(&self, sink: &Component) -> Option<CheckpointId> {
        let published = self.start_points.iter().flat_map(|points| points.last_outputs.clone());
        let due = self
            .staging
            .sizes()
            .filter(|(key, outputs)| *outputs > 0 && self.restores.check_publish(*key).is_ok());
        let transactions = published.chain(due.map(|((task, _, id), _)| (task, id)));
        transactions
            .filter(|(task, _)| sink.tasks().any(|sink_task| sink_task == *task))
            .map(|(_, id)| id)
            .max()
    }

    pub(crate) fn last_completed(&self) -> Option<CheckpointId> {
        self.restores.last_completed()
    }

    /// Returns the state at the last completed checkpoint.
    pub(crate) fn last_snapshot(&self) -> CheckerSnapshot {
        CheckerSnapshot::new(&self.lineage, &self.oracle)
    }
}
