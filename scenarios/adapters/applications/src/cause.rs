//! Root-cause analysis for Kafka applications: names the likely bug behind a wrong result, from the
//! Kafka requests of the run.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use stormglass_kafka_wire::events::BrokerEvent;
use stormglass_runner::difference::RowDifference;
use stormglass_runner::fault::FaultKind;
use stormglass_verdict::finding::Invariant;

use self::calls::CallBug;
use crate::job::Guarantee;
use crate::ledger::{Entry, Ledger};
use crate::outcome::{ApplicationEvent, ApplicationOutcome, HistoryEntry, SESSION_EXPIRED};
use crate::plan::EXPIRE_TRANSACTION;
use crate::quiet::is_changelog;
use crate::reference::SinkRule;
use crate::rows::{Row, has_lower_value};
use crate::storm::bug::{TopologyBug, TopologyBugKind};
use crate::storm::trace::Trace;

pub mod calls;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    /// Even without faults, the rows differ from those of a run on a single partition.
    MissingRepartition,
    /// No record was processed twice, but rows that depend on earlier records differ.
    StateWithoutChangelog {
        changelogs: BTreeSet<String>,
    },
    /// A consumer started at the end of a partition, or records were never fetched.
    OffsetReset,
    /// All offsets are committed, and yet rows are missing.
    CommitBeforeEffect,
    /// The group's offsets stay one behind the end of each partition.
    LastOffsetCommitted,
    OffsetsOutsideTransaction,
    /// A member whose session had expired has committed offsets in a transaction, without saying
    /// who it is.
    OffsetsWithoutGeneration,
    /// A consumer was told to wait for offsets in an open transaction, and has then fetched
    /// records that were committed.
    PendingOffsetsIgnored,
    /// A consumer with `read_uncommitted` has received aborted records of this topic.
    ReadsUncommitted {
        topic: String,
    },
    /// The input has aborted records, and no redelivery explains the surplus rows.
    AbortedInputProcessed,
    /// Records that only their leader had confirmed were lost with it.
    LeaderOnlyAcks {
        records: u64,
    },
    /// A producer has sent other records under a sequence number that it had used.
    SequenceReused,
    /// Rows are missing after a write to this topic has failed.
    IgnoredWriteError {
        topic: String,
    },
    /// Even without faults, the producer refuses records as too large.
    RefusedRecords {
        topic: String,
        records: u64,
    },
    /// Rows are missing after a transaction has timed out.
    IgnoredTransactionTimeout,
    RetryWithoutIdempotence {
        records: u64,
    },
    /// Consumers repeatedly left their group between two polls. Old clients give no reason.
    RebalanceLoop {
        times: u64,
        reason: String,
    },
    /// Records were redelivered, and no transaction rolled back their effects.
    EffectBeforeCommit {
        records: u64,
        /// Whether lost state can be a further cause.
        is_stateful: bool,
    },
    /// Instances repeatedly exited by themselves.
    CrashLoop {
        times: u64,
    },
    /// An instance has stopped polling for good after a fault, and has not exited.
    StuckInstance {
        instance: usize,
    },
    /// Values are too low, after a member whose session had expired wrote old state to a changelog.
    StaleChangelog,
    /// A bolt fails records even without faults, and their spout gives them up.
    FailedTuples {
        records: u64,
    },
    /// A rule of `--always` is false after a commit to `sink`, which has added the `unexpected`
    /// rows and removed the `missing` ones. `values` is its false row.
    RuleViolated {
        rule: String,
        sink: String,
        values: Option<String>,
        /// Whether it is still false at the end.
        lasts: bool,
        commit: RowDifference<String>,
    },
    /// A sink differs from the result of its query in `--expect`.
    UnexpectedRows {
        sink: String,
        difference: RowDifference<String>,
    },
    /// A bug in the calls to a database, an HTTP service or a file.
    Call(CallBug),
    /// A bug in a component of a topology.
    Storm(TopologyBug),
    Unknown,
}

impl Cause {
    /// Returns the name by which failures are grouped.
    pub fn name(&self) -> &'static str {
        match self {
            Cause::MissingRepartition => "missing-repartition",
            Cause::StateWithoutChangelog { .. } => "state-without-changelog",
            Cause::OffsetReset => "offset-reset",
            Cause::CommitBeforeEffect => "commit-before-effect",
            Cause::LastOffsetCommitted => "last-offset-committed",
            Cause::OffsetsOutsideTransaction => "offsets-outside-transaction",
            Cause::OffsetsWithoutGeneration => "offsets-without-generation",
            Cause::PendingOffsetsIgnored => "pending-offsets-ignored",
            Cause::ReadsUncommitted { .. } => "reads-uncommitted",
            Cause::AbortedInputProcessed => "aborted-input-processed",
            Cause::LeaderOnlyAcks { .. } => "leader-only-acks",
            Cause::SequenceReused => "sequence-reused",
            Cause::IgnoredWriteError { .. } => "ignored-write-error",
            Cause::RefusedRecords { .. } => "refused-records",
            Cause::IgnoredTransactionTimeout => "ignored-transaction-timeout",
            Cause::RetryWithoutIdempotence { .. } => "retry-without-idempotence",
            Cause::RebalanceLoop { .. } => "rebalance-loop",
            Cause::EffectBeforeCommit { .. } => "effect-before-commit",
            Cause::CrashLoop { .. } => "crash-loop",
            Cause::StuckInstance { .. } => "stuck-instance",
            Cause::StaleChangelog => "stale-changelog",
            Cause::FailedTuples { .. } => "failed-tuples",
            Cause::RuleViolated { .. } => Invariant::Always.name(),
            Cause::UnexpectedRows { .. } => Invariant::ExpectedRows.name(),
            Cause::Call(bug) => bug.kind.name(),
            Cause::Storm(bug) => bug.kind.name(),
            Cause::Unknown => "unknown-cause",
        }
    }

    /// Returns `RebalanceLoop` if a consumer left its group and rejoined it, or if sessions kept
    /// expiring.
    pub(crate) fn rebalance_loop(run: &ApplicationOutcome) -> Option<Cause> {
        let dropouts = &run.deliveries.dropouts;
        Some(Cause::RebalanceLoop {
            times: dropouts.len() as u64,
            reason: dropouts
                .last()
                .filter(|last| *last != SESSION_EXPIRED || dropouts.len() > 1)?
                .clone(),
        })
    }

    /// Returns the cause of a run that stalled before it finished.
    pub(crate) fn of_stall(run: &ApplicationOutcome) -> Cause {
        let exits = run
            .history
            .iter()
            .filter(|entry| matches!(entry.event, ApplicationEvent::Exited { .. }));
        let times = exits.count() as u64;
        let crashes = (times > run.faults().count() as u64).then_some(Cause::CrashLoop { times });
        CallBug::of_stall(run)
            .map(Cause::Call)
            .or(Cause::rebalance_loop(run))
            .or(crashes)
            .or(run.deliveries.stuck_instance.map(|instance| Cause::StuckInstance { instance }))
            .unwrap_or(Cause::Unknown)
    }

    /// Returns the cause of missing rows in a sink, if Kafka has lost or refused a write to it, or
    /// to a topic that the application reads.
    fn of_lost_write(sink: &str, rule: &SinkRule, run: &ApplicationOutcome) -> Option<Cause> {
        let read = BTreeSet::from_iter(run.requests().filter_map(|event| match event {
            BrokerEvent::Fetched { first, .. } => Some(first.topic.as_str()),
            _ => None,
        }));
        let matters = |topic: &str| topic == sink || read.contains(topic);
        let (mut truncated, mut refusal, mut has_expired) = (0, None, false);
        for event in run.requests() {
            match event {
                BrokerEvent::Truncated { first, records } if matters(&first.topic) => {
                    truncated += records
                }
                BrokerEvent::SequenceReused { first } if matters(&first.topic) => {
                    return Some(Cause::SequenceReused);
                }
                BrokerEvent::Rejected { topic } if matters(topic) => {
                    refusal = Some(Cause::IgnoredWriteError { topic: topic.clone() });
                }
                BrokerEvent::TransactionExpired { .. } => has_expired = true,
                _ => {}
            }
        }
        // The transaction of a killed instance expires, too, but nobody goes on after that.
        let is_aimed =
            run.faults().any(|(index, _)| run.plan.faults[index].command == EXPIRE_TRANSACTION);
        let timeout = rule.is_transactional && has_expired && is_aimed;
        (truncated > 0)
            .then_some(Cause::LeaderOnlyAcks { records: truncated })
            .or(refusal)
            .or(timeout.then_some(Cause::IgnoredTransactionTimeout))
    }

    /// Returns the cause of surplus rows under exactly-once, if a consumer has processed records
    /// that it should not have. `is_atomic` says that rows and offsets share their transactions.
    fn of_wrong_read(
        run: &ApplicationOutcome,
        baseline: &ApplicationOutcome,
        is_atomic: bool,
    ) -> Option<Cause> {
        let is_told_to_wait = run.requests().any(|event| match event {
            BrokerEvent::Refused { error, .. } => error == "UnstableOffsetCommit",
            _ => false,
        });
        let [goes_back, always_does] =
            [run, baseline].map(|run| Ledger::of(run).has_fetch_after_commit());
        if let Some(topic) = run.deliveries.aborted_reads.first() {
            Some(Cause::ReadsUncommitted { topic: topic.clone() })
        } else if is_atomic && has_anonymous_zombie(run) {
            Some(Cause::OffsetsWithoutGeneration)
        } else {
            (is_atomic && is_told_to_wait && goes_back && !always_does)
                .then_some(Cause::PendingOffsetsIgnored)
        }
    }

    /// Returns the cause of a difference in a sink. `baseline` is the run without faults.
    pub(crate) fn of_difference(
        sink: &str,
        difference: &RowDifference<Row>,
        record: Option<&Entry>,
        rule: &SinkRule,
        run: &ApplicationOutcome,
        baseline: &ApplicationOutcome,
    ) -> Cause {
        let deliveries = &run.deliveries;
        let commits_outside = run
            .requests()
            .any(|event| matches!(event, BrokerEvent::Committed { in_transaction: false, .. }));
        let commits_inside = baseline
            .requests()
            .any(|event| matches!(event, BrokerEvent::Committed { in_transaction: true, .. }));
        let is_one_behind = |lags: &[u64]| !lags.is_empty() && lags.iter().all(|lag| *lag == 1);
        // Committing the last processed offset instead of the next one leaves a lag of 1.
        let commits_last_offset = is_one_behind(&baseline.deliveries.lags);
        // If offsets and output commit in one transaction, redelivery cannot explain a difference.
        let is_atomic = rule.is_transactional && commits_inside && !commits_last_offset;
        let (redelivered, resent) = (deliveries.repeated, run.resent());
        // The topics in which a consumer started at the end of a partition.
        let skipped_topics = |run: &ApplicationOutcome| {
            BTreeSet::from_iter(run.requests().filter_map(|event| match event {
                BrokerEvent::BeganAtEnd { first } => Some(first.topic.clone()),
                _ => None,
            }))
        };
        let has_skipped = deliveries.skipped > baseline.deliveries.skipped
            || !skipped_topics(run).is_subset(&skipped_topics(baseline));
        // An application that copies timestamps also writes identical records after a redelivery.
        let loses_responses = |(index, _): (usize, _)| {
            matches!(run.plan.faults[index].kind, FaultKind::BreakConnections | FaultKind::Isolate)
        };
        let only_grows = rule.only_grows || !rule.floors.is_empty();
        let is_undercount = only_grows && has_lower_value(difference, &rule.left_out);
        let lacks_rows = !difference.missing.is_empty()
            && (is_undercount || !difference.has_surplus() || !rule.is_stateful);
        let has_extra_rows =
            rule.guarantee == Guarantee::ExactlyOnce && difference.has_surplus() && !is_undercount;
        let call_bug = CallBug::of_difference((sink, rule), difference, record, [run, baseline]);
        // A timeout is only a suspicion, which the life of a record overrules.
        let lost_write = Cause::of_lost_write(sink, rule, run).filter(|cause| {
            *cause != Cause::IgnoredTransactionTimeout || call_bug.iter().all(|bug| bug.is_inferred)
        });
        if !difference.missing.is_empty() && has_skipped {
            Cause::OffsetReset
        } else if lacks_rows && let Some(cause) = lost_write {
            cause
        } else if has_extra_rows && let Some(cause) = Cause::of_wrong_read(run, baseline, is_atomic)
        {
            cause
        } else if let Some(bug) = call_bug {
            Cause::Call(bug)
        } else if run.plan.has_aborted_input
            && !rule.is_stateful
            && !difference.unexpected.is_empty()
        {
            // The aborted records are copies, so only the markers can give new rows.
            Cause::AbortedInputProcessed
        } else if let Some(trace) = &run.trace {
            // Record accounting has found no bug, so only a bolt that buffers or writes can have
            // lost rows.
            let buffering = baseline.trace.iter().flat_map(Trace::buffering_bolts);
            let mut bolts = Vec::from_iter(buffering);
            if bolts.is_empty() {
                bolts.extend(trace.topology.last_bolts.iter().cloned());
            }
            match (difference.missing.is_empty(), difference.unexpected.is_empty(), &bolts[..]) {
                (false, true, [bolt]) => {
                    Cause::Storm(TopologyBug::new(TopologyBugKind::AckBeforeWork, bolt, Vec::new()))
                }
                (true, true, _) if redelivered > 0 => {
                    Cause::EffectBeforeCommit { records: redelivered, is_stateful: false }
                }
                _ => Cause::Unknown,
            }
        } else if (rule.is_stateful || baseline.plan.is_in_step)
            && difference.has_surplus()
            && (is_atomic || is_undercount || redelivered + resent == 0)
        {
            // Rows depend on earlier records, and duplicates cannot explain the wrong ones.
            Cause::StateWithoutChangelog { changelogs: changelogs(baseline) }
        } else if !difference.missing.is_empty() && difference.unexpected.is_empty() {
            let has_committed_all =
                !deliveries.lags.is_empty() && deliveries.lags.iter().sum::<u64>() == 0;
            match has_committed_all {
                true if rule.system.is_none()
                    && record.is_some_and(|entry| is_dropped_send(run, entry)) =>
                {
                    Cause::IgnoredWriteError { topic: sink.into() }
                }
                true => Cause::CommitBeforeEffect,
                false => Cause::Unknown,
            }
        } else if resent > 0 && (redelivered == 0 || run.faults().any(loses_responses)) {
            Cause::RetryWithoutIdempotence { records: resent }
        } else if redelivered == 0 || is_atomic {
            if run.plan.has_aborted_input { Cause::AbortedInputProcessed } else { Cause::Unknown }
        } else if commits_last_offset {
            Cause::LastOffsetCommitted
        } else if rule.is_transactional && commits_outside {
            Cause::OffsetsOutsideTransaction
        } else {
            Cause::rebalance_loop(run).unwrap_or(Cause::EffectBeforeCommit {
                records: redelivered,
                is_stateful: rule.is_stateful,
            })
        }
    }
}

/// Whether a record without a row was in flight during a fault of the brokers or the network, and
/// the instance that has committed it has lived on. No crash can then have lost the row.
fn is_dropped_send(run: &ApplicationOutcome, record: &Entry) -> bool {
    let (Some(fetched), Some(committed)) = (record.fetches.first(), record.committed) else {
        return false;
    };
    let is_commit = |entry: &&HistoryEntry| {
        entry.at == committed
            && matches!(entry.event, ApplicationEvent::Broker(BrokerEvent::Committed { .. }))
    };
    let Some(instance) = run.history.iter().find(is_commit).map(|commit| commit.instance) else {
        return false;
    };
    let is_cut = |(index, entry): (usize, &HistoryEntry)| {
        let fault = &run.plan.faults[index];
        let cuts = matches!(fault.kind, FaultKind::BreakConnections | FaultKind::Isolate);
        (entry.broker.is_some() || cuts && entry.instance == instance)
            && entry.at <= committed
            && *fetched <= entry.at + fault.duration
    };
    let ends = |entry: &HistoryEntry| match entry.event {
        ApplicationEvent::Fault(index) => run.plan.faults[index].kind == FaultKind::Crash,
        ApplicationEvent::Exited { .. } | ApplicationEvent::Started => true,
        _ => false,
    };
    let mut later = run.history.iter().filter(|entry| entry.at >= committed);
    run.faults().any(is_cut) && !later.any(|entry| entry.instance == instance && ends(entry))
}

/// Whether an instance has committed offsets without a generation after its session had expired.
fn has_anonymous_zombie(run: &ApplicationOutcome) -> bool {
    let mut zombies = BTreeSet::new();
    for HistoryEntry { instance, event, .. } in &run.history {
        match event {
            ApplicationEvent::Broker(BrokerEvent::Expired { .. }) => _ = zombies.insert(instance),
            ApplicationEvent::Broker(BrokerEvent::Committed { is_anonymous: true, .. })
                if zombies.contains(instance) =>
            {
                return true;
            }
            ApplicationEvent::Started => _ = zombies.remove(instance),
            _ => {}
        }
    }
    false
}

/// Returns the changelog topics that the run wrote to.
fn changelogs(run: &ApplicationOutcome) -> BTreeSet<String> {
    let written = run.requests().filter_map(|event| match event {
        BrokerEvent::Appended { first, .. } => Some(&first.topic),
        _ => None,
    });
    written.filter(|topic| is_changelog(topic)).cloned().collect()
}
