//! The transactional sink: two-phase commit, driven by checkpoints.
//!
//! Follows Flink's `TwoPhaseCommitSinkFunction`. A snapshot pre-commits the current transaction and
//! begins the next. A completed checkpoint commits every pending transaction up to it, with retries
//! until the receiver replies. An aborted checkpoint leaves its transaction pending, to be
//! committed with a later one. A restore commits the transactions in the snapshot and aborts the
//! rest. Completion notifications may be lost, duplicated or reordered: each subsumes all earlier
//! ones.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::time::Span;

use crate::message::{Data, ExpiredTransaction, Message, ReceiverRequest};
use crate::model::files::TransactionId;
use crate::model::ids::{CheckpointId, TaskId};
use crate::model::permit::CommitPermit;
use crate::names::Probe;
use crate::observation::Observation;
use crate::state::snapshot::Snapshot;
use crate::task::links::{Env, Failed};
use crate::task::{bugs, timer_tokens};

/// Number of buffered tuples at which the current transaction's records are sent before its
/// pre-commit.
pub(crate) const WRITE_THRESHOLD: usize = 2_000;
/// Delay before retrying a commit at a busy receiver.
const RETRY_DELAY: Span = Span::millis(100);

/// The transactions of one sink task in one attempt.
#[derive(Clone, Debug)]
pub(crate) struct TwoPhaseWriter {
    task: TaskId,
    /// Records of the current transaction that have not been sent.
    unsent: Vec<Arc<Data>>,
    unsent_tuples: usize,
    /// Whether the current transaction has records at the receiver.
    has_begun: bool,
    /// Number of the current transaction within this attempt.
    number: u32,
    /// Pre-committed and not known to be committed, oldest first.
    pending: Vec<(TransactionId, CheckpointId)>,
    /// Checkpoint up to which the receiver has confirmed every pre-commit.
    confirmed: CheckpointId,
    /// Permit of the newest completed checkpoint that the sink was notified of.
    permit: Option<CommitPermit>,
    /// Whether the timer to retry a commit is set.
    is_retry_scheduled: bool,
}

/// Commits the transactions in a restored checkpoint, and aborts the others of older generations.
pub(crate) fn recover(
    task: TaskId,
    snapshot: &Snapshot,
    permit: Option<CommitPermit>,
    env: &mut Env,
) {
    let generation = env.generation;
    let mut ids: Vec<TransactionId> = snapshot.transactions.iter().map(|(id, _)| *id).collect();
    if ids.len() > 1 && env.cx.bug(bugs::NEWEST_TRANSACTION_RECOVERED) {
        ids.drain(..ids.len() - 1);
    }
    send(ReceiverRequest::Recover { task, generation, ids, permit }, env);
}

pub(crate) fn send(transaction: ReceiverRequest, env: &mut Env) {
    env.links.receiver.send(Message::Transaction(Arc::new(transaction)), env.cx);
}

impl TwoPhaseWriter {
    pub(crate) fn new(task: TaskId) -> Self {
        TwoPhaseWriter {
            task,
            unsent: Vec::new(),
            unsent_tuples: 0,
            has_begun: false,
            number: 0,
            pending: Vec::new(),
            confirmed: CheckpointId(0),
            permit: None,
            is_retry_scheduled: false,
        }
    }

    fn current_id(&self, env: &Env) -> TransactionId {
        let (task, generation, attempt) = (self.task, env.generation, env.attempt);
        TransactionId { task, generation, attempt, number: self.number }
    }

    /// Adds a batch to the current transaction. The first batch is sent immediately, to begin the
    /// transaction at the receiver. Returns the number of records sent.
    pub(crate) fn execute(&mut self, data: &Arc<Data>, env: &mut Env) -> u32 {
        self.unsent.push(data.clone());
        self.unsent_tuples += data.batch.len();
        if self.has_begun && self.unsent_tuples < WRITE_THRESHOLD {
            return 0;
        }
        let sent = self.unsent_tuples as u32;
        let batches = core::mem::take(&mut self.unsent);
        (self.unsent_tuples, self.has_begun) = (0, true);
        let id = self.current_id(env);
        send(ReceiverRequest::Write { id, batches }, env);
        sent
    }

    /// Pre-commits the current transaction, and records all pending ones in `snapshot`. Returns the
    /// checkpoint up to which the receiver must still confirm them, if any. That checkpoint may be
    /// an aborted one.
    pub(crate) fn pre_commit(
        &mut self,
        checkpoint: CheckpointId,
        snapshot: &mut Snapshot,
        env: &mut Env,
    ) -> Option<CheckpointId> {
        assert!(
            self.pending.last().is_none_or(|(_, ends)| *ends < checkpoint),
            "a checkpoint ends one transaction, after all earlier ones"
        );
        assert!(self.has_begun || self.unsent.is_empty(), "the first batch begins a transaction");
        assert_eq!(
            self.unsent.iter().map(|data| data.batch.len()).sum::<usize>(),
            self.unsent_tuples,
            "unsent tuples are counted"
        );
        if self.has_begun {
            let id = self.current_id(env);
            let batches = core::mem::take(&mut self.unsent);
            self.pending.push((id, checkpoint));
            (self.unsent_tuples, self.has_begun) = (0, false);
            self.number += 1;
            send(ReceiverRequest::PreCommit { id, checkpoint, batches }, env);
        }
        snapshot.transactions.clone_from(&self.pending);
        let newest = self.pending.last().map(|(_, ends)| *ends);
        newest.filter(|ends| *ends > self.confirmed)
    }

    /// Handles the confirmation of a pre-commit, which covers all earlier ones because the
    /// receiver's log is ordered.
    pub(crate) fn on_pre_committed(&mut self, checkpoint: CheckpointId) {
        self.confirmed = self.confirmed.max(checkpoint);
    }

    /// Commits all transactions up to a completed checkpoint.
    pub(crate) fn commit(&mut self, permit: CommitPermit, env: &mut Env) -> Result<(), Failed> {
        let newer = |known: &CommitPermit| known.checkpoint() > permit.checkpoint();
        self.permit = self.permit.filter(newer).or(Some(permit));
        if !self.commit_covered(permit, env) && env.cx.bug(bugs::NOTIFY_PRECONDITION) {
            let (task, generation) = (self.task, env.generation);
            env.cx.observe(Observation::TaskFailed { task, generation });
            return Err(Failed);
        }
        Ok(())
    }

    /// Requests the commit of all transactions that a permit covers. Returns false if there are
    /// none.
    fn commit_covered(&self, permit: CommitPermit, env: &mut Env) -> bool {
        let covered = self.pending.iter().filter(|(_, ends)| *ends <= permit.checkpoint());
        let ids: Vec<TransactionId> = covered.map(|(id, _)| *id).collect();
        let any = !ids.is_empty();
        if any {
            let (task, generation) = (self.task, env.generation);
            send(ReceiverRequest::Commit { task, generation, ids, permit }, env);
        }
        any
    }

    /// Drops the transactions up to a checkpoint, which the receiver has committed.
    pub(crate) fn on_committed(&mut self, checkpoint: CheckpointId) {
        self.pending.retain(|(_, ends)| *ends > checkpoint);
    }

    pub(crate) fn is_fully_committed(&self) -> bool {
        self.pending.is_empty()
    }

    /// Handles an aborted checkpoint, whose transaction must stay pending.
    pub(crate) fn on_checkpoint_aborted(&mut self, checkpoint: CheckpointId, env: &mut Env) {
        let is_aborted = |(_, ends): &(TransactionId, CheckpointId)| *ends == checkpoint;
        if self.pending.iter().any(is_aborted) && env.cx.bug(bugs::ABORTED_WITH_CHECKPOINT) {
            self.pending.retain(|pending| !is_aborted(pending));
        }
    }

    /// Schedules a retry after the receiver replied that it cannot commit right now.
    pub(crate) fn on_busy(&mut self, env: &mut Env) {
        env.cx.probe(Probe::CommitRetried);
        let Some(permit) = self.permit else { return };
        if env.cx.bug(bugs::COMMITTABLE_FORGOTTEN) {
            return self.on_committed(permit.checkpoint());
        }
        if !self.is_retry_scheduled {
            self.is_retry_scheduled = true;
            let lane = env.lane(self.task);
            env.cx.set_timer(
                lane,
                RETRY_DELAY,
                timer_tokens::retry_commit(self.task, env.generation),
            );
        }
    }

    /// Resends the commit that the receiver was too busy for.
    pub(crate) fn retry_commit(&mut self, env: &mut Env) {
        self.is_retry_scheduled = false;
        if let Some(permit) = self.permit {
            self.commit_covered(permit, env);
        }
    }

    /// Handles a transaction that timed out at the receiver.
    ///
    /// If it was pre-committed, its records are lost: the loss is reported and the job continues.
    /// Otherwise no checkpoint may cover it, and a new generation must rewrite its records. The
    /// connection is closed until then, because the confirmation of a later transaction would also
    /// cover this one.
    pub(crate) fn on_transaction_expired(&mut self, gone: &ExpiredTransaction, env: &mut Env) {
        let Some(checkpoint) = gone.checkpoint else {
            if env.cx.bug(bugs::FENCED_SINK_CONTINUES) {
                return;
            }
            env.links.receiver.close(env.cx);
            let receiver = env.links.receiver.node;
            return env.report_broken(receiver, None);
        };
        self.pending.retain(|(id, _)| *id != gone.id);
        let ExpiredTransaction { id: TransactionId { task, generation, .. }, records, age, .. } =
            *gone;
        let lost = Observation::TransactionLost { task, generation, checkpoint, records, age };
        env.cx.observe(lost);
    }
}
