//! Open and timed-out transactions of the receiver.
//!
//! As in Kafka, a transaction older than the timeout is aborted unless its commit is decided. Its
//! writer is fenced, so a paused writer cannot continue unnoticed. Each transaction has its own
//! writer, as in Flink's Kafka sink, so the transaction id is what is fenced.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Instant;

use crate::connectors::receiver::log::{Frame, TransactionExpiry};
use crate::message::Data;
use crate::model::files::TransactionId;
use crate::model::ids::{CheckpointId, Generation, TaskId};
use crate::model::permit::CommitPermit;
use crate::model::sink_output::{SinkOutput, TransactionRecords};

/// Open and timed-out transactions, by id.
#[derive(Clone, Debug, Default)]
pub(crate) struct TransactionStore {
    open: SortedMap<TransactionId, OpenTransaction>,
    /// Transactions that timed out. Invariant: none of them is also open.
    expired: SortedMap<TransactionId, TransactionExpiry>,
}

/// A transaction that is not visible yet.
#[derive(Clone, Debug)]
pub(crate) struct OpenTransaction {
    pub(crate) records: Arc<TransactionRecords>,
    /// Checkpoint that ends the transaction; set by the pre-commit.
    pub(crate) checkpoint: Option<CheckpointId>,
    /// Start time by the machine's wall clock.
    pub(crate) started_at: Instant,
    /// Deadline by the monotonic clock.
    expires: Instant,
    decision: CommitDecision,
    /// Planted bug only: whether the records were made visible before the commit.
    pub(crate) is_visible: bool,
}

/// Decided outcome of an open transaction, which may not be durable yet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum CommitDecision {
    Undecided,
    Committing,
    Expiring,
}

impl TransactionStore {
    /// Restores a pre-committed transaction from the log.
    pub(crate) fn restore(
        &mut self,
        id: TransactionId,
        (checkpoint, started_at, expires): (CheckpointId, Instant, Instant),
        records: Arc<TransactionRecords>,
    ) {
        let (checkpoint, decision, is_visible) =
            (Some(checkpoint), CommitDecision::Undecided, false);
        let open =
            OpenTransaction { records, checkpoint, started_at, expires, decision, is_visible };
        self.open.insert(id, open);
    }

    /// Returns the open transactions.
    pub(crate) fn iter_open(&self) -> impl Iterator<Item = (TransactionId, &OpenTransaction)> {
        self.open.iter().map(|(id, open)| (*id, open))
    }

    /// Returns an open transaction.
    pub(crate) fn get_mut(&mut self, id: TransactionId) -> Option<&mut OpenTransaction> {
        self.open.get_mut(&id)
    }

    /// Reinserts a transaction that was removed.
    pub(crate) fn put_back(&mut self, id: TransactionId, open: OpenTransaction) {
        self.open.insert(id, open);
    }

    /// Removes an open transaction.
    pub(crate) fn remove(&mut self, id: TransactionId) -> Option<OpenTransaction> {
        self.open.remove(&id)
    }

    /// Returns the summary of a transaction that has timed out or is expiring.
    pub(crate) fn expired(&self, id: TransactionId) -> Option<TransactionExpiry> {
        let open = || self.open.get(&id).filter(|open| open.decision == CommitDecision::Expiring);
        self.expired.get(&id).copied().or_else(|| open().map(OpenTransaction::as_expired))
    }

    /// Adds records to a transaction, and begins it if necessary. `started_at` is by the wall
    /// clock, `expires` by the monotonic clock.
    pub(crate) fn write(
        &mut self,
        id: TransactionId,
        batches: &[Arc<Data>],
        started_at: Instant,
        expires: Instant,
    ) {
        assert!(!self.expired.contains_key(&id), "a transaction that timed out stays closed");
        let fresh = || OpenTransaction {
            records: Arc::default(),
            checkpoint: None,
            started_at,
            expires,
            decision: CommitDecision::Undecided,
            is_visible: false,
        };
        let open = self.open.entry(id).or_insert_with(fresh);
        assert!(open.checkpoint.is_none(), "a pre-committed transaction takes no records");
        let TransactionRecords { outputs, value_bytes: values } = Arc::make_mut(&mut open.records);
        outputs.reserve(batches.iter().map(|data| data.batch.len()).sum());
        for data in batches {
            outputs.extend(data.batch.heads().map(SinkOutput::new));
            *values += data.batch.values_size();
        }
    }

    /// Pre-commits a transaction that was just written to, and returns its log frame.
    pub(crate) fn pre_commit(&mut self, id: TransactionId, checkpoint: CheckpointId) -> Frame {
        let open = self.open.get_mut(&id).expect("just written to");
        assert!(open.decision == CommitDecision::Undecided, "a pre-commit precedes the decision");
        open.checkpoint = Some(checkpoint);
        open.as_frame(id, checkpoint)
    }

    /// Marks the pre-committed transactions in `ids` that the permit covers as committing, and
    /// returns their ids.
    pub(crate) fn begin_commit(
        &mut self,
        ids: &[TransactionId],
        permit: Option<CommitPermit>,
    ) -> Vec<TransactionId> {
        let Some(permit) = permit else { return Vec::new() };
        let mut covered = Vec::new();
        for id in ids {
            let Some(open) = self.open.get_mut(id) else { continue };
            let covers_checkpoint = open.checkpoint.is_some_and(|ends| ends <= permit.checkpoint());
            let covers_attempt =
                (id.generation, id.attempt) <= (permit.generation(), permit.attempt());
            if covers_checkpoint && covers_attempt && open.decision != CommitDecision::Expiring {
                open.decision = CommitDecision::Committing;
                covered.push(*id);
            }
        }
        covered
    }

    /// Removes and returns the undecided transactions of a task's generations before `than`. Also
    /// forgets their timed-out transactions.
    pub(crate) fn abort_older(
        &mut self,
        task: TaskId,
        than: Generation,
    ) -> Vec<(TransactionId, OpenTransaction)> {
        let is_older = |id: &TransactionId| id.task == task && id.generation < than;
        self.expired.retain(|id, _| !is_older(id));
        let ids = self
            .open
            .iter()
            .filter(|(id, open)| is_older(id) && open.decision == CommitDecision::Undecided);
        let ids: Vec<TransactionId> = ids.map(|(id, _)| *id).collect();
        ids.into_iter().filter_map(|id| Some((id, self.open.remove(&id)?))).collect()
    }

    /// Marks the transactions past their deadline as expiring, and returns them.
    pub(crate) fn begin_expiry(&mut self, now: Instant) -> Vec<(TransactionId, TransactionExpiry)> {
        let mut due = Vec::new();
        for (id, open) in self.open.iter_mut() {
            if open.decision == CommitDecision::Undecided && open.expires <= now {
                open.decision = CommitDecision::Expiring;
                due.push((*id, open.as_expired()));
            }
        }
        due
    }

    /// Returns the earliest deadline of an undecided transaction.
    pub(crate) fn next_expiry(&self) -> Option<Instant> {
        let undecided =
            self.open.values().filter(|open| open.decision == CommitDecision::Undecided);
        undecided.map(|open| open.expires).min()
    }

    /// Removes a timed-out transaction. Returns false if it was already removed.
    pub(crate) fn discard(&mut self, id: TransactionId) -> bool {
        self.open.remove(&id).is_some()
    }

    /// Rejects further writes to a timed-out transaction.
    pub(crate) fn fence(&mut self, id: TransactionId, expired: TransactionExpiry) {
        assert!(!self.open.contains_key(&id), "a fenced transaction is not open");
        self.expired.insert(id, expired);
    }

    /// Returns the frames for a compacted log. No commit may be waiting for a sync.
    pub(crate) fn frames(&self) -> Vec<Frame> {
        let mut frames = Vec::new();
        let expired: Vec<(TransactionId, TransactionExpiry)> =
            self.expired.iter().map(|(id, of)| (*id, *of)).collect();
        if !expired.is_empty() {
            frames.push(Frame::Expired { transactions: expired });
        }
        let pre_commit_frame = |(id, open): (&TransactionId, &OpenTransaction)| {
            Some(open.as_frame(*id, open.checkpoint?))
        };
        frames.extend(self.open.iter().filter_map(pre_commit_frame));
        frames
    }
}

impl OpenTransaction {
    fn as_frame(&self, id: TransactionId, checkpoint: CheckpointId) -> Frame {
        Frame::PreCommit {
            id,
            checkpoint,
            started_at: self.started_at,
            records: self.records.clone(),
        }
    }
    fn as_expired(&self) -> TransactionExpiry {
        let records = self.records.outputs.len() as u32;
        TransactionExpiry { checkpoint: self.checkpoint, records, started_at: self.started_at }
    }
}
