//! Verifies that no output of a completed checkpoint is lost because its transaction timed out at
//! the sink system (`no-loss`). If the scenario assumes that outages are shorter than the
//! transaction timeout and an outage was longer, the loss is counted and allowed.
//!
//! The *outage* of a transaction is the time from the sink's snapshot that ends it until the first
//! commit request, or until the end of the run if there was none. It includes delays at the
//! sink system. If this time is shorter than the timeout, the outage is instead measured from the
//! earliest time at which the transaction can have begun: the sink's previous snapshot or its
//! restore. The reason is that the timeout counts from the first record, as in Kafka.
//!
//! Outputs that were stored only in a log that a fault destroyed are excused and counted.
//!
//! Does not verify: that the sink system waits for the full timeout, unless outputs are lost by it.
//! Otherwise an early expiry costs a restart, which a threshold on `restarts` finds.

use std::ops::RangeBounds;

use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_cluster::observation::Observation;
use stormglass_format::budget::LossProof;
use stormglass_format::scenario::{Assumption, Scenario};
use stormglass_reference::dataflow::Dataflow;
use stormglass_reference::expected_outputs::{ExpectedOutputs, SinkOutput, TransactionKey};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{Finding, Violation, Witness};
use stormglass_verdict::report::Findings;

use super::lineage::Lineage;
use super::restore::RestoreChecker;
use super::staging::Staging;
use crate::outcome::record_outcomes::{Acceptance, OutcomeEffect, OutcomeRule, RecordOutcome};
use crate::outcome::rows::LostTransaction;

/// Tracks transactions that timed out or can no longer be committed.
#[derive(Clone, Debug, Default)]
pub(crate) struct ExpiryChecker {
    timeout: Span,
    assumes_short_outages: bool,
    /// Earliest possible start time of each sink task's current transaction.
    start_times: SortedMap<TaskId, Instant>,
    /// Transactions that their sink has ended, and that the sink system may not have yet.
    ended: SortedMap<TransactionKey, OpenPeriod>,
    /// Transactions that are pre-committed but not visible, with the time of the pre-commit.
    pre_committed: SortedMap<TransactionKey, (OpenPeriod, Instant)>,
    /// Time of the first commit request for each transaction whose expiry was not yet durable at
    /// the sink system.
    rejected_commits: SortedMap<TransactionKey, Instant>,
    expired: Vec<ExpiredTransaction>,
    /// Time of the last restore of each task.
    restores: SortedMap<TaskId, Instant>,
    /// Time at which the rate limit of its service has last refused a request of each task.
    throttled: SortedMap<TaskId, Instant>,
    /// The loss that long outages excuse, if any. Set by `finish`.
    pub(crate) assumed_loss: Option<RecordOutcome>,
}

/// The period in which a transaction was open at its sink.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct OpenPeriod {
    /// Earliest possible start time.
    began: Instant,
    /// Time of the snapshot that ended the transaction.
    ended: Instant,
}

impl OpenPeriod {
    /// Returns the outage, given the time of the commit request.
    fn outage(&self, requested_at: Instant, timeout: Span) -> Span {
        let since = requested_at.since(self.ended);
        if since >= timeout { since } else { requested_at.since(self.began) }
    }
}

#[derive(Clone, Debug)]
struct ExpiredTransaction {
    key: TransactionKey,
    outputs: Vec<SinkOutput>,
    open: OpenPeriod,
    commit_requested: Option<Instant>,
    /// Whether a completed checkpoint covers the transaction, so that its outputs are lost.
    is_lost: bool,
    cause: ExpiryCause,
}

impl ExpiredTransaction {
    fn new(
        key: TransactionKey,
        open: OpenPeriod,
        cause: ExpiryCause,
        staging: &mut Staging,
    ) -> Self {
        let outputs = staging.uncommitted.take(key).unwrap_or_default();
        ExpiredTransaction { key, outputs, open, commit_requested: None, is_lost: false, cause }
    }

    /// Whether a timeout has lost outputs of a completed checkpoint.
    fn is_timeout_loss(&self) -> bool {
        self.is_lost && !self.outputs.is_empty() && matches!(self.cause, ExpiryCause::TimedOut(_))
    }
}

/// Reason why a transaction never becomes visible.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ExpiryCause {
    TimedOut(Witness),
    /// The log of the sink system or service was destroyed.
    Destroyed,
    /// The transaction is at the sink system, but no coordinator or no time is left to commit it.
    Abandoned,
}

impl ExpiryChecker {
    pub(crate) fn new(scenario: &Scenario) -> Self {
        let assumption = Assumption::OutageBelowTransactionTimeout;
        ExpiryChecker {
            timeout: scenario.sink.transaction_timeout,
            assumes_short_outages: scenario.assume.contains(&assumption),
            ..Default::default()
        }
    }

    /// Records the restore of a task as the start of its first transaction.
    pub(crate) fn on_restored(&mut self, task: TaskId, at: Instant) {
        self.start_times.insert(task, at);
        self.restores.insert(task, at);
    }

    /// Whether a transaction is still prepared, as it was when its task last recovered.
    pub(super) fn has_outlived_restore(&self, key: TransactionKey) -> bool {
        self.pre_committed.get(&key).is_some_and(|(_, at)| Some(at) < self.restores.get(&key.0))
    }

    /// Ends a sink's transaction, which may be empty, and begins the next.
    pub(crate) fn on_snapshot(&mut self, key: TransactionKey, at: Instant) {
        let (task, ..) = key;
        let began = self.start_times.insert(task, at);
        self.ended.insert(key, OpenPeriod { began: began.unwrap_or(at), ended: at });
    }

    /// Drops transactions before a completed checkpoint that never reached the sink system: they
    /// were empty.
    pub(crate) fn on_checkpoint_completed(&mut self, checkpoint: CheckpointId) {
        self.ended.retain(|(_, _, ended_by), _| *ended_by >= checkpoint);
    }

    /// Records a pre-commit. Repeated pre-commits are ignored.
    pub(crate) fn on_pre_committed(&mut self, key: TransactionKey, at: Instant) {
        let open = self.ended.remove(&key).unwrap_or(OpenPeriod { began: at, ended: at });
        self.pre_committed.entry(key).or_insert((open, at));
    }

    /// Stops tracking a transaction that was committed or aborted.
    pub(crate) fn on_finished(&mut self, key: TransactionKey) {
        self.pre_committed.remove(&key);
    }

    /// Handles the expiry of a transaction, or a commit request that failed because of it.
    pub(crate) fn on_observation(&mut self, event: Witness, staging: &mut Staging) {
        match event.observation {
            Observation::TransactionExpired { task, generation, checkpoint: Some(id), .. } => {
                let key = (task, generation, id);
                let open = self.pre_committed.remove(&key).map(|(open, _)| open);
                let unknown = OpenPeriod { began: event.at, ended: event.at };
                let open = open.or(self.ended.remove(&key)).unwrap_or(unknown);
                let cause = ExpiryCause::TimedOut(event);
                let mut expired = ExpiredTransaction::new(key, open, cause, staging);
                if !self.expired.iter().any(|known| known.key == key) {
                    expired.commit_requested = self.rejected_commits.remove(&key);
                    self.expired.push(expired);
                }
            }
            Observation::TransactionLost { task, generation, checkpoint, .. } => {
                let key = (task, generation, checkpoint);
                match self.expired.iter_mut().find(|known| known.key == key) {
                    Some(known) => {
                        known.commit_requested = known.commit_requested.or(Some(event.at))
                    }
                    None => drop(self.rejected_commits.entry(key).or_insert(event.at)),
                }
            }
            _ => {}
        }
    }

    /// Expires all uncommitted transactions that the selected tasks pre-committed in a period.
    pub(crate) fn expire_all(
        &mut self,
        period: impl RangeBounds<Instant>,
        is_selected: impl Fn(TaskId) -> bool,
        cause: ExpiryCause,
        staging: &mut Staging,
    ) {
        let (expiring, remaining): (SortedMap<_, _>, _) = std::mem::take(&mut self.pre_committed)
            .into_iter()
            .partition(|((task, ..), (_, at))| period.contains(at) && is_selected(*task));
        self.pre_committed = remaining;
        for (key, (open, _)) in expiring {
            self.expired.push(ExpiredTransaction::new(key, open, cause, staging));
        }
    }

    pub(crate) fn on_throttled(&mut self, task: TaskId, at: Instant) {
        self.throttled.insert(task, at);
    }

    /// Gives up the transactions whose commit is not overdue: they were pre-committed from `since`
    /// on, or their service has throttled their task since then.
    pub(crate) fn abandon_pending(&mut self, since: Instant, staging: &mut Staging) {
        self.expire_all(since.., |_| true, ExpiryCause::Abandoned, staging);
        let throttled = self.throttled.clone();
        let is_throttled = |task| throttled.get(&task).is_some_and(|at| *at >= since);
        self.expire_all(.., is_throttled, ExpiryCause::Abandoned, staging);
    }

    /// Excuses the timeouts from `since` on, when no coordinator could request a commit.
    pub(crate) fn excuse_timeouts(&mut self, since: Instant) {
        for expired in &mut self.expired {
            if matches!(expired.cause, ExpiryCause::TimedOut(seen) if seen.at >= since) {
                expired.cause = ExpiryCause::Abandoned;
            }
        }
    }

    /// Drops the expired transactions that no deployment is required to commit.
    pub(super) fn retain(&mut self, is_due: &dyn Fn(TaskId, CheckpointId) -> bool) {
        self.expired.retain(|&ExpiredTransaction { key: (task, _, id), .. }| is_due(task, id));
    }

    /// Returns the covered transactions that will never be visible.
    pub(super) fn lost_transactions(&self) -> impl Iterator<Item = LostTransaction<'_>> {
        let lost = self.expired.iter().filter(|expired| expired.is_lost);
        lost.map(|transaction| LostTransaction {
            task: transaction.key.0,
            checkpoint: transaction.key.2,
            outputs: &transaction.outputs,
        })
    }

    /// Returns the number of outputs of completed checkpoints that were destroyed with a log.
    pub(crate) fn destroyed_outputs(&self) -> u64 {
        let lost = self.expired.iter().filter(|expired| expired.is_lost);
        let destroyed = lost.filter(|expired| expired.cause == ExpiryCause::Destroyed);
        destroyed.map(|expired| expired.outputs.len() as u64).sum()
    }

    /// Marks expired transactions that a completed checkpoint covers as lost, so that other checks
    /// do not report their outputs as missing too.
    pub(crate) fn mark_lost(
        &mut self,
        restores: &RestoreChecker,
        expected: &mut ExpectedOutputs,
        lineage: &mut Lineage,
    ) {
        for expired in self.expired.iter_mut().filter(|expired| !expired.is_lost) {
            let (task, generation, _) = expired.key;
            let Some(covering) = restores.covering(expired.key) else { continue };
            expired.is_lost = true;
            for output in &expired.outputs {
                // Ignore mismatches: the output is not visible anyway.
                let _ = expected.check_output((task, generation, covering), *output);
            }
            lineage.exempt_outputs(task, &expired.outputs);
        }
    }

    /// Returns a lost transaction without a commit request, if the scenario assumes short outages.
    /// The run must continue until the length of its outage is known.
    pub(crate) fn awaiting_commit(&self) -> Option<TransactionKey> {
        let is_awaiting = |expired: &&ExpiredTransaction| {
            self.assumes_short_outages
                && expired.is_timeout_loss()
                && expired.commit_requested.is_none()
        };
        self.expired.iter().find(is_awaiting).map(|expired| expired.key)
    }

    /// Reports lost outputs at the end of the run, unless outages beyond the assumption explain
    /// them.
    pub(crate) fn finish(&mut self, dataflow: &Dataflow, now: Instant, findings: &mut Findings) {
        let ExpiryChecker { timeout, assumes_short_outages: assumed, .. } = *self;
        let outage = |expired: &ExpiredTransaction| {
            expired.open.outage(expired.commit_requested.unwrap_or(now), timeout)
        };
        let lost = || self.expired.iter().filter(|expired| expired.is_timeout_loss());
        let outputs: u64 = lost().map(|expired| expired.outputs.len() as u64).sum();
        // Without a commit request, an outage is no excuse.
        let is_excused = |expired: &&ExpiredTransaction| {
            assumed && expired.commit_requested.is_some() && outage(expired) >= timeout
        };
        let Some(longest) = lost().map(outage).max() else {
            return;
        };
        let round_to_millis = |span: Span| Span::millis(span.as_nanos() / 1_000_000);
        // A sufficient timeout in whole seconds, from the earliest start to the commit request.
        // Unknown if a request never came.
        let open_time = |expired: &ExpiredTransaction| {
            Some(expired.commit_requested?.since(expired.open.began))
        };
        let open_times: Option<Vec<Span>> = lost().map(open_time).collect();
        let longest_open = open_times.and_then(|times| times.into_iter().max());
        let enough = longest_open.map(|open| Span::secs(open.as_nanos() / 1_000_000_000 + 1));
        match lost().find(|expired| !is_excused(expired)) {
            Some(first) => {
                let ((task, _, checkpoint), outage) = (first.key, round_to_millis(outage(first)));
                let finding =
                    Finding::OutputsExpired { outputs, task, checkpoint, outage, timeout, enough };
                let events: Vec<Witness> = match first.cause {
                    ExpiryCause::TimedOut(seen) => vec![seen],
                    ExpiryCause::Destroyed | ExpiryCause::Abandoned => Vec::new(),
                };
                let at = events.first().map_or(now, |seen| seen.at);
                let subject = dataflow.subject(task);
                findings.raise(Violation { subject, finding, at, events });
            }
            None => {
                let job = dataflow.topology.name();
                self.assumed_loss = Some(RecordOutcome {
                    detail: enough
                        .map(|time| format!("a timeout of {time} would have been enough")),
                    accepted: Some(Acceptance::Allowed),
                    proofs: vec![LossProof::Assumption { outage: longest, timeout }],
                    ..RecordOutcome::new(
                        OutcomeRule::ExpiredOutputs,
                        OutcomeEffect::Lost,
                        job,
                        outputs,
                    )
                });
            }
        }
    }
}
