//! Checks runs that recover by checkpoints with barriers.
//!
//! In reading order: `chunks` and `history` keep what tasks did and no completed checkpoint covers;
//! `lineage` counts records; `epochs` evaluates them, with `outputs` as its memory of what must
//! become visible; `direct` does so for sinks without transactions, with the `sums` of aggregating
//! ones; `staging` has what the receiver holds, `committed` what the tables of a database must
//! have, and `expiry` says what a transaction timeout excuses. `restore` checks which checkpoints
//! complete and which are restored; `retained` goes back with the engine to an older one;
//! `snapshot` is handed on from run to run.
//!
//! Memory follows what is uncommitted, but for one bit per record, component and child number; a
//! clone shares it. The path of an observation is a push into a flat queue; the work is done when a
//! checkpoint completes.

use std::sync::Arc;

use stormglass_engine::api::topology::{ComponentKind, Delivery};
use stormglass_engine::model::checkpoint::CheckpointKind;
use stormglass_engine::model::ids::{CheckpointId, Partition, TaskId};
use stormglass_engine::model::log::InputLog;
use stormglass_engine::observation::{Observation, Resource};
use stormglass_format::budget::{Destroyed, Proof};
use stormglass_format::scenario::{Guarantee, StateBackend};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;

use super::mechanism::{Evaluated, Mechanism};
use crate::checkers::checker::{Conditions, Findings, Inflicted, Seen};
use crate::checkers::finding::{Finding, Invariant, Subject, Witness};
use crate::checkers::pending::Pending;
use crate::oracle::dataflow::Dataflow;
use crate::oracle::epochs::Oracle;
use crate::oracle::{epochs, order_free};
use crate::outcome::{CheckKind, DuplicateFacts, ReopenedWindow, Skipped, Why};

pub(crate) mod chunks;
mod committed;
pub(crate) mod direct;
pub(crate) mod expiry;
pub(crate) mod history;
pub(crate) mod lineage;
pub(crate) mod outputs;
mod restore;
mod retained;
pub(crate) mod snapshot;
mod staging;
mod sums;
#[cfg(test)]
mod tests;

use committed::CommittedRows;
use direct::Direct;
use expiry::{Expiry, Fate};
use history::History;
use lineage::Lineage;
use outputs::Name;
use restore::Restores;
use retained::Retained;
use snapshot::{CheckerSnapshot, Snapshots, Withheld};
use staging::{Published, Staging};

/// What is known of a run with barriers.
#[derive(Clone, Debug)]
pub(crate) struct Barriers {
    dataflow: Arc<Dataflow>,
    log: InputLog,
    guarantee: Guarantee,
    /// Whether state has every record exactly once. Otherwise duplicates are allowed, and nothing
    /// else.
    exact: bool,
    /// Whether event time is part of checkpoints.
    keeps_time: bool,
    history: History,
    lineage: Lineage,
    pub(crate) oracle: Oracle,
    restores: Restores,
    retained: Retained,
    snapshots: Snapshots,
    staging: Staging,
    expiry: Expiry,
    direct: Direct,
    committed: CommittedRows,
    /// What destroyed the log of the receiver, if anything did.
    receiver_log: Option<Destroyed>,
    /// The job has ended.
    stopped: bool,
}

impl Barriers {
    /// The invariants that it checks.
    #[cfg_attr(not(test), expect(dead_code, reason = "a test finds those that nobody checks"))]
    pub(crate) const INVARIANTS: &[Invariant] = &[
        Invariant::NoLoss,
        Invariant::NoDuplicate,
        Invariant::StateEqualsOracle,
        Invariant::OutputEqualsOracle,
        Invariant::Repeatable,
        Invariant::LegalOrder,
        Invariant::ConsistentCut,
        Invariant::VisibleOnlyWhenComplete,
        Invariant::RestoreLatest,
    ];

    pub(crate) fn new(run: &Conditions) -> Self {
        let (dataflow, log) = (Arc::clone(&run.dataflow), run.log.clone());
        let exact = run.scenario.barriers.mode == Guarantee::ExactlyOnce;
        let mut oracle = Oracle::new(Arc::clone(&dataflow), log.clone());
        oracle.saves_rows = run.scenario.state.backend == StateBackend::Remote;
        if !exact {
            // It expects every record exactly once: of anything else it cannot judge.
            oracle.go_blind();
        }
        Barriers {
            exact,
            keeps_time: run.scenario.checkpoint.event_time,
            history: History::new(dataflow.topology.tasks()),
            lineage: Lineage::new(Arc::clone(&dataflow), log.partitions.len(), exact),
            oracle,
            restores: Restores::default(),
            retained: Retained::new(run),
            snapshots: Snapshots::default(),
            staging: Staging::default(),
            expiry: Expiry::new(&run.scenario),
            direct: Direct::new(&dataflow, &run.scenario),
            committed: CommittedRows::default(),
            receiver_log: None,
            stopped: false,
            dataflow,
            log,
            guarantee: run.scenario.guarantee,
        }
    }

    fn granted(&mut self, seen: &mut Seen<'_>) {
        let Observation::Granted { generation, .. } = seen.what else { return };
        if self.stopped {
            return seen.report(Subject::COORDINATOR, Finding::GrantedAfterEnd { generation }, []);
        }
        if generation <= self.history.generation() {
            return;
        }
        if !self.restores.granted(&self.dataflow, seen) {
            self.oracle.go_blind();
        }
        self.history.granted(generation);
        self.oracle.granted(generation, self.keeps_time);
        self.direct.granted(&self.dataflow);
    }

    fn completed(
        &mut self,
        (checkpoint, kind): (CheckpointId, CheckpointKind),
        seen: &mut Seen<'_>,
    ) {
        let Barriers { dataflow, history, .. } = self;
        if !self.restores.completes(dataflow, history, seen) {
            self.oracle.go_blind();
            return;
        }
        self.lineage.fold(checkpoint, history, &self.oracle.covered(), seen.findings);
        self.oracle.complete(checkpoint, history, seen.findings);
        self.written_at_once(checkpoint, seen);
        self.history.covered(checkpoint);
        self.expiry.completed(checkpoint);
        self.settle_expired();
        self.retained.keep((checkpoint, kind), &self.lineage, &self.oracle);
        self.snapshots.keep((checkpoint, kind), &self.lineage, &self.oracle);
    }

    /// What sinks without transactions wrote before a checkpoint that completed: now it counts.
    fn written_at_once(&mut self, checkpoint: CheckpointId, seen: &mut Seen<'_>) {
        let visible =
            self.direct.complete(&self.dataflow, checkpoint, &self.history, seen.findings);
        for direct::Due { task, outputs, .. } in &visible {
            let outputs: Vec<outputs::Output> = outputs.iter().map(|(_, output)| *output).collect();
            let generation = self.history.generation();
            self.count_outputs((*task, generation, checkpoint), &outputs, seen);
        }
        let due = std::mem::take(&mut self.oracle.direct);
        if !self.oracle.blind {
            let due = (due, self.history.generation());
            self.direct.compare(&self.dataflow, &visible, due, seen.findings);
        }
    }

    /// Outputs that became visible count: each once.
    fn count_outputs(
        &mut self,
        (task, generation, checkpoint): Name,
        outputs: &[outputs::Output],
        seen: &mut Seen<'_>,
    ) {
        let twice = self.lineage.published(task, outputs);
        if let Some(tuple) = twice.filter(|_| self.exact) {
            let what = Finding::PublishedTwice { task, tuple, checkpoint, generation };
            seen.report(self.dataflow.subject(task), what, []);
        }
    }

    /// What timed out and is covered by a completed checkpoint is lost.
    fn settle_expired(&mut self) {
        let Barriers { restores, oracle, lineage, .. } = self;
        self.expiry.settle(restores, &mut oracle.outputs, lineage);
    }

    /// The job ended: with its newest checkpoint, and with everything visible.
    fn ended(&mut self, seen: &mut Seen<'_>) {
        self.stopped = true;
        self.restores.stopped(seen);
        let pending = self.oracle.outputs.pending().filter(|_| !self.oracle.blind);
        if let Some((task, outputs, checkpoint)) = pending {
            let what = Finding::EndedEarly { task, outputs, checkpoint };
            seen.report(self.dataflow.subject(task), what, []);
        }
    }

    /// No store has a sound copy of the newest checkpoint: everything is as with the one before.
    #[cold]
    fn unreadable(&mut self, checkpoint: CheckpointId, seen: &mut Seen<'_>) {
        let Barriers { restores, retained, .. } = self;
        if !restores.unreadable(retained.destroyed, seen) {
            return self.oracle.go_blind();
        }
        self.snapshots.gone(checkpoint);
        self.direct.sums.ahead = true;
        match retained.before(checkpoint) {
            Some(before) => {
                self.lineage.go_back(&before.0);
                self.oracle.go_back(&before.1, checkpoint);
            }
            // It was the last one: nothing continues from here.
            None => {
                restores.strand();
                self.oracle.go_blind();
            }
        }
    }

    /// A transaction became visible, all of it at once.
    fn published(&mut self, name: Name, records: u32, seen: &mut Seen<'_>) {
        let (task, generation, checkpoint) = name;
        let who = || self.dataflow.subject(task);
        self.expiry.over(name);
        let outputs = match self.staging.publish(name, records) {
            Published::Again => return,
            Published::Now(outputs) => outputs,
            Published::Unknown(staged) => {
                let (outputs, staged) = (records.into(), staged as u64);
                let what = Finding::PublishedUnstaged { task, outputs, staged, checkpoint };
                return seen.report(who(), what, []);
            }
        };
        self.committed.published(&self.dataflow, task, &outputs);
        let first = outputs.first().map(|(root, ..)| *root);
        let covering = match self.restores.publishes(name) {
            Ok(covering) => Some(covering),
            Err(savepoint) => {
                let root = first;
                let what =
                    Finding::PublishedEarly { task, root, generation, checkpoint, savepoint };
                seen.report(who(), what, self.restores.last);
                None
            }
        };
        if covering.is_some_and(|covering| self.restores.is_unreadable(covering)) {
            // A generation that could not start from it committed it all the same. It is as visible
            // as what had been before, and comes again: the end says so.
            return;
        }
        self.count_outputs(name, &outputs, seen);
        let Some(covering) = covering else { return };
        let name = (task, generation, covering);
        self.snapshots.published(name, &outputs);
        if self.oracle.outputs.published_as_expected(name, &outputs) {
            return;
        }
        for output in outputs {
            let wrong = self.oracle.outputs.published(name, output);
            if let Some(what) = wrong.filter(|_| !self.oracle.blind) {
                seen.report(self.dataflow.subject(task), what, []);
            }
        }
    }

    /// A task executed something before it had restored its state, or after the job had ended.
    /// Older generations may not know yet that it has.
    #[cold]
    fn out_of_time(&self, restored: bool, seen: &mut Seen<'_>) {
        let Observation::Executed { task, generation, root, .. } = seen.what else { return };
        if !restored {
            let what = Finding::ExecutedBeforeRestore { task, root, generation };
            seen.report(self.dataflow.subject(task), what, []);
        }
        if self.stopped && generation == self.history.generation() {
            seen.report(self.dataflow.subject(task), Finding::ExecutedAfterEnd { task, root }, []);
        }
    }

    /// Whether a task is one of a sink with such a delivery.
    fn is_sink(&self, task: TaskId, is: impl Fn(Delivery) -> bool) -> bool {
        let component = self.dataflow.component(task);
        component.is_some_and(|of| matches!(of.kind, ComponentKind::Sink(delivery) if is(delivery)))
    }

    /// A transaction that a completed checkpoint covers and nobody can read. Where the oracle
    /// knows what is due, it is the one to ask.
    fn unpublished(&self) -> Option<Name> {
        let covered = |(_, generation, checkpoint): &Name| {
            self.restores.covering(*checkpoint, *generation).is_some()
        };
        self.staging.held().filter(|_| !self.exact).find(covered)
    }

    /// By spout: the offsets that completed checkpoints have reached.
    fn spouts(&self) -> impl Iterator<Item = &Vec<u64>> {
        self.oracle.positions.iter().filter(|positions| !positions.is_empty())
    }

    /// What completed checkpoints do not cover.
    fn uncovered(&self) -> Option<Pending> {
        let behind = self.spouts().find_map(|positions| {
            let ends = self.log.partitions.iter().map(|partition| partition.len());
            let mut both = positions.iter().zip(ends).enumerate();
            let (at, (&covered, records)) = both.find(|(_, (next, end))| **next < *end)?;
            Some(Pending::Records { partition: Partition(at as u16), covered, records })
        });
        behind.or_else(|| self.oracle.under_way()).or_else(|| self.oracle.awaited_end())
    }
}

impl Mechanism for Barriers {
    #[inline]
    fn executed(
        &mut self,
        (at, node): (Instant, NodeId),
        all: &[Observation],
        findings: &mut Findings,
    ) {
        let restored = self.history.executed(at, all);
        if !restored || self.stopped {
            for what in all {
                let mut seen = findings.at(Witness { at, node, what: *what });
                self.out_of_time(restored, &mut seen);
            }
        }
    }

    #[inline]
    fn staged(&mut self, all: &[Observation]) {
        let Some(&Observation::Staged { task, generation, checkpoint, .. }) = all.first() else {
            return;
        };
        let mut outputs = Vec::with_capacity(all.len());
        outputs.extend(all.iter().filter_map(|one| match *one {
            Observation::Staged { root, child, print, .. } => Some((root, child, print)),
            _ => None,
        }));
        self.staging.stage((task, generation, checkpoint), outputs);
    }

    #[inline]
    fn cut(&mut self, at: (Instant, NodeId), all: &[Observation]) {
        self.history.cut(at, all);
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        match seen.what {
            Observation::Granted { .. } => self.granted(seen),
            Observation::Restored { task, .. } => {
                self.expiry.restored(task, seen.at);
                self.restores.restored(&self.dataflow, seen);
                self.history.observed(seen);
            }
            Observation::CheckpointCompleted { checkpoint, kind, .. } => {
                self.completed((checkpoint, kind), seen);
            }
            Observation::Stopped { .. } => self.ended(seen),
            Observation::CheckpointUnreadable { checkpoint } => {
                self.unreadable(checkpoint, seen);
            }
            Observation::StateLost { .. } if self.restores.stranded => self.retained.lost(),
            Observation::StateLost { generation } => {
                seen.report(Subject::COORDINATOR, Finding::StateDeclaredLost { generation }, []);
            }
            Observation::Cut { task, generation, checkpoint } => {
                if self.is_sink(task, |delivery| delivery == Delivery::Transactional) {
                    self.expiry.cut((task, generation, checkpoint), seen.at);
                }
                self.history.observed(seen);
            }
            Observation::PreCommitted { task, generation, checkpoint, records } => {
                self.staging.seal((task, generation, checkpoint), records);
                self.expiry.pre_committed((task, generation, checkpoint), seen.at);
            }
            Observation::TransactionAborted { task, generation, checkpoint: Some(c), .. } => {
                self.staging.abort((task, generation, c));
                self.expiry.over((task, generation, c));
            }
            Observation::Published { task, generation, checkpoint, records } => {
                self.published((task, generation, checkpoint), records, seen);
            }
            Observation::TransactionExpired { .. } | Observation::TransactionLost { .. } => {
                self.expiry.observed(**seen, &mut self.staging);
                self.settle_expired();
            }
            Observation::Appended { .. }
            | Observation::Upserted { .. }
            | Observation::Aggregated { .. }
            | Observation::ServiceReturned { resource: Resource::Receiver, .. }
            | Observation::RowKept { .. }
            | Observation::RowsKept { .. } => {
                self.direct.observed(&self.dataflow, self.history.generation(), seen);
            }
            Observation::TaskFailed { task, .. } if self.is_sink(task, |_| true) => {
                seen.report(self.dataflow.subject(task), Finding::SinkFailed { task }, []);
            }
            _ => self.history.observed(seen),
        }
    }

    fn tables(&mut self, rows: &[Witness], findings: &mut Findings) {
        let Barriers { dataflow, direct, history, .. } = self;
        self.committed.compare(dataflow, rows, findings);
        for row in rows {
            let is_keyed = match row.what {
                Observation::RowKept { task, .. } => dataflow
                    .component(task)
                    .is_some_and(|of| matches!(of.kind, ComponentKind::Sink(Delivery::Idempotent))),
                _ => true,
            };
            if is_keyed {
                direct.observed(dataflow, history.generation(), &mut findings.at(*row));
            }
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        let Barriers { dataflow, oracle, .. } = self;
        let now = findings.now;
        self.expiry.finish(dataflow, now, findings);
        if self.retained.lost {
            // Every copy was destroyed: what is missing is excused, and the end says so.
            for check in
                [CheckKind::NoLoss, CheckKind::NoDuplicate, CheckKind::State, CheckKind::Outputs]
            {
                findings.note(check, Err(Skipped::CheckpointsLost));
            }
            return findings.note_any_order(dataflow, Err(Skipped::CheckpointsLost));
        }
        self.lineage.finish(&oracle.covered(), findings);
        findings.note_guarantee(self.guarantee);
        let followed = match (oracle.blind, self.exact) {
            (false, _) => Ok(()),
            (true, false) => Err(Skipped::NoOracle),
            (true, true) if self.restores.stranded => Err(Skipped::CheckpointsLost),
            (true, true) => Err(Skipped::AfterViolation),
        };
        findings.note(CheckKind::State, followed.clone());
        findings.note(CheckKind::Outputs, followed.clone());
        let any_order = followed.and_then(|()| {
            self.oracle.outputs.finish(&self.dataflow, findings);
            if self.uncovered().is_some() {
                return Err(Skipped::Unfinished);
            }
            self.direct.finish(&self.dataflow, findings);
            let of_run = (&self.oracle.tables[..], &self.oracle.results[..]);
            let input = (&self.log, self.oracle.backwards.as_deref());
            order_free::compare(&self.dataflow, input, of_run, &self.oracle.watermarks, findings)
        });
        findings.note_any_order(&self.dataflow, any_order);
    }

    fn on_fault(&mut self, inflicted: &Inflicted) {
        self.retained.destroyed = inflicted.destroyed;
    }

    fn pending(&self) -> Option<Pending> {
        let outputs = || {
            let (task, outputs, checkpoint) = self.oracle.outputs.pending()?;
            Some(Pending::Outputs { task, outputs: Some(outputs), checkpoint })
        };
        self.uncovered().filter(|_| !self.stopped).or_else(outputs).or_else(|| {
            let (task, _, checkpoint) = self.unpublished().or_else(|| self.expiry.unasked())?;
            Some(Pending::Outputs { task, outputs: None, checkpoint })
        })
    }

    fn passed(&self, of: Partition) -> u64 {
        self.spouts().filter_map(|at| at.get(usize::from(of.0)).copied()).min().unwrap_or(0)
    }

    fn in_flight(&self) -> u64 {
        let read = |partition: u16| {
            let by_spout = self.dataflow.topology.components().iter().filter_map(|spout| {
                if !matches!(spout.kind, ComponentKind::Spout(_)) {
                    return None;
                }
                let task = epochs::reader(spout, partition.into());
                let entries = self.history.task(task)?.entries.until(u64::MAX).flatten();
                let of_partition =
                    entries.filter(|entry| entry.root.partition() == Partition(partition));
                Some(of_partition.count() as u64)
            });
            by_spout.max().unwrap_or(0)
        };
        (0..self.log.partitions.len() as u16).map(read).sum()
    }

    fn duplicates(&self) -> DuplicateFacts {
        let counted = self.lineage.duplicates();
        let again = match self.oracle.blind {
            true => 0,
            false => self.direct.sums.counted_again() + self.direct.stale().count() as u64,
        };
        DuplicateFacts { outputs: counted.outputs + self.direct.repeated + again, ..counted }
    }

    fn reopened(&self) -> Vec<ReopenedWindow> {
        self.oracle.reopened()
    }

    fn evaluated(&self) -> Option<Evaluated<'_>> {
        let Oracle { results, watermarks, late, blind, .. } = &self.oracle;
        (!blind).then_some(Evaluated { results, watermarks, late })
    }

    fn has_finished(&self) -> bool {
        // The oracle knows the outputs that are not visible yet.
        self.uncovered().is_none() && (!self.oracle.blind || self.pending().is_none())
    }

    fn receiver_destroyed(&mut self, log: &Destroyed) {
        self.expiry.void(log.at, Fate::Destroyed, &mut self.staging);
        self.settle_expired();
        self.direct.sums.destroy();
        self.receiver_log.get_or_insert_with(|| log.clone());
    }

    /// What is at the receiver is not lost: with nobody to decide nobody comes for it.
    fn abandoned(&mut self, since: Instant, now: Instant) {
        self.expiry.void(now, Fate::Waits, &mut self.staging);
        self.expiry.excuse(since);
        self.settle_expired();
    }

    fn is_lost(&self) -> bool {
        self.retained.lost
    }

    fn lost_checkpoints(&self) -> Option<&Why> {
        self.retained.undecided.as_ref()
    }

    fn lost_outputs(&self) -> Option<(Why, Proof)> {
        let outputs = self.expiry.destroyed() + self.direct.sums.destroyed;
        let log = self.receiver_log.clone().filter(|_| outputs > 0);
        let destroyed = log.map(|log| (Why::OutputsDestroyed { outputs }, Proof::Outputs { log }));
        destroyed.or_else(|| self.expiry.undecided.clone())
    }

    fn at_the_end(&self) -> Option<CheckerSnapshot> {
        self.stopped.then(|| CheckerSnapshot::new(&self.lineage, &self.oracle))
    }

    fn at_checkpoint(&self, of: CheckpointId) -> Result<CheckerSnapshot, Withheld> {
        self.snapshots.at(of, self.unpublished())
    }

    fn keep_snapshots(&mut self, most: u16) {
        self.snapshots.keep_most(most);
    }

    fn inherit(&mut self, savepoint: CheckpointId, known: &CheckerSnapshot) {
        known.restore(&mut self.lineage, &mut self.oracle);
        self.restores.inherit(savepoint);
        self.retained.keep((savepoint, CheckpointKind::Savepoint), &self.lineage, &self.oracle);
    }
}
