//! The cause of a wrong result, from the requests of its run.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use stormglass_kafka_wire::events::BrokerEvent;
use stormglass_runner::difference::RowDifference;
use stormglass_runner::fault::FaultKind;

use crate::outcome::{ProgramEvent, ProgramOutcome};
use crate::quiet::CHANGELOG;
use crate::reference::SinkRule;
use crate::rows::{Row, has_lower_value};
use crate::storm::mistake::{Mistake, MistakeKind};
use crate::storm::trace::Trace;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    /// The rows differ from those on one partition, without any fault.
    MissingRepartition,
    /// No record counted twice, and yet rows that depend on earlier records differ.
    StateWithoutChangelog {
        changelogs: BTreeSet<String>,
    },
    /// A consumer has begun at the end of a partition, or records were never fetched.
    OffsetReset,
    /// All offsets are committed, and yet rows are missing.
    CommitBeforeEffect,
    /// The group's offsets stay one behind the end of each partition.
    LastOffsetCommitted,
    OffsetsOutsideTransaction,
    RetryWithoutIdempotence {
        records: u64,
    },
    /// Members have left their group this often between two polls. Old clients give no reason.
    RebalanceLoop {
        times: u64,
        reason: String,
    },
    /// This many records were delivered again, and no transaction took their effects back.
    EffectBeforeCommit {
        records: u64,
        /// Whether lost state can be a further cause.
        is_stateful: bool,
    },
    /// Instances have ended by themselves this often.
    CrashLoop {
        times: u64,
    },
    /// A mistake in a component of a topology.
    Storm(Mistake),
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
            Cause::RetryWithoutIdempotence { .. } => "retry-without-idempotence",
            Cause::RebalanceLoop { .. } => "rebalance-loop",
            Cause::EffectBeforeCommit { .. } => "effect-before-commit",
            Cause::CrashLoop { .. } => "crash-loop",
            Cause::Storm(mistake) => mistake.kind.name(),
            Cause::Unknown => "unknown-cause",
        }
    }

    pub(crate) fn rebalance_loop(run: &ProgramOutcome) -> Option<Cause> {
        let dropouts = &run.deliveries.dropouts;
        Some(Cause::RebalanceLoop {
            times: dropouts.len() as u64,
            reason: dropouts.last()?.clone(),
        })
    }

    /// Returns the cause of a run that has not come to its end.
    pub(crate) fn of_stall(run: &ProgramOutcome) -> Cause {
        let exits =
            run.history.iter().filter(|entry| matches!(entry.event, ProgramEvent::Exited { .. }));
        let times = exits.count() as u64;
        let crashes = (times > run.faults().count() as u64).then_some(Cause::CrashLoop { times });
        Cause::rebalance_loop(run).or(crashes).unwrap_or(Cause::Unknown)
    }

    /// Returns the cause of a difference in a sink. `calm` is the run without faults.
    pub(crate) fn of_difference(
        difference: &RowDifference<Row>,
        rule: &SinkRule,
        run: &ProgramOutcome,
        calm: &ProgramOutcome,
    ) -> Cause {
        let deliveries = &run.deliveries;
        let commits_outside = run
            .requests()
            .any(|event| matches!(event, BrokerEvent::Committed { in_transaction: false, .. }));
        let commits_inside = calm
            .requests()
            .any(|event| matches!(event, BrokerEvent::Committed { in_transaction: true, .. }));
        let is_one_behind = |lags: &[u64]| !lags.is_empty() && lags.iter().all(|lag| *lag == 1);
        let commits_last = is_one_behind(&calm.deliveries.lags);
        let is_atomic = rule.is_transactional && commits_inside && !commits_last;
        let (records, resent) = (deliveries.repeated, run.resent());
        let skips = |run: &ProgramOutcome| {
            BTreeSet::from_iter(run.requests().filter_map(|event| match event {
                BrokerEvent::BeganAtEnd { first } => Some(first.topic.clone()),
                _ => None,
            }))
        };
        let has_skipped =
            deliveries.skipped > calm.deliveries.skipped || !skips(run).is_subset(&skips(calm));
        // A program that copies timestamps also writes equal records after a second delivery.
        let loses_answers = |(index, _): (usize, _)| {
            matches!(run.plan.faults[index].kind, FaultKind::BreakConnections | FaultKind::Isolate)
        };
        let is_undercount = rule.only_grows && has_lower_value(difference, &rule.left_out);
        if !difference.missing.is_empty() && has_skipped {
            Cause::OffsetReset
        } else if let Some(trace) = &run.trace {
            // The account has no mistake, so only a bolt that buffers or writes can have lost rows.
            let buffering = calm.trace.iter().flat_map(Trace::buffering_bolts);
            let mut bolts = Vec::from_iter(buffering);
            if bolts.is_empty() {
                bolts.extend(trace.topology.last_bolts.iter().cloned());
            }
            match (difference.missing.is_empty(), difference.unexpected.is_empty(), &bolts[..]) {
                (false, true, [bolt]) => {
                    Cause::Storm(Mistake::new(MistakeKind::AckBeforeWork, bolt, Vec::new()))
                }
                (true, true, _) if records > 0 => {
                    Cause::EffectBeforeCommit { records, is_stateful: false }
                }
                _ => Cause::Unknown,
            }
        } else if (rule.is_stateful || calm.plan.is_in_step)
            && difference.has_surplus()
            && (is_atomic || is_undercount || records + resent == 0)
        {
            Cause::StateWithoutChangelog { changelogs: changelogs(calm) }
        } else if !difference.missing.is_empty() && difference.unexpected.is_empty() {
            let has_committed_all =
                !deliveries.lags.is_empty() && deliveries.lags.iter().sum::<u64>() == 0;
            if has_committed_all { Cause::CommitBeforeEffect } else { Cause::Unknown }
        } else if resent > 0 && (records == 0 || run.faults().any(loses_answers)) {
            Cause::RetryWithoutIdempotence { records: resent }
        } else if records == 0 || is_atomic {
            Cause::Unknown
        } else if commits_last {
            Cause::LastOffsetCommitted
        } else if rule.is_transactional && commits_outside {
            Cause::OffsetsOutsideTransaction
        } else {
            Cause::rebalance_loop(run)
                .unwrap_or(Cause::EffectBeforeCommit { records, is_stateful: rule.is_stateful })
        }
    }
}

fn changelogs(run: &ProgramOutcome) -> BTreeSet<String> {
    let written = run.requests().filter_map(|event| match event {
        BrokerEvent::Appended { first, .. } => Some(&first.topic),
        _ => None,
    });
    written.filter(|topic| topic.ends_with(CHANGELOG)).cloned().collect()
}
