//! Each excuse applies where its cause reaches, and a real bug beside that cause still fails.

use std::sync::Arc;

use stormglass_api::ids::{CheckpointId, ComponentId, Generation, Partition, Root, TaskId};
use stormglass_format::budget::{DestroyedCopy, LossProof, Name};
use stormglass_format::scenario::Role;
use stormglass_runner::difference::AnomalyCounts;
use stormglass_sim::fault::DataLossKind;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::checks::Warning;
use stormglass_verdict::decision::RunFindings;
use stormglass_verdict::evidence::AnyValue;
use stormglass_verdict::finding::{
    ApplicationBug, ClusterFinding, Finding, FindingTopology, Invariant, Subject, UserText,
    Violation,
};
use stormglass_verdict::inconclusive::{Cause, CodeFailure, InconclusiveReason, Why};
use stormglass_verdict::layout::ClusterLayout;
use stormglass_verdict::overload::Overload;
use stormglass_verdict::pending::{CrashLoop, Pending, UnfinishedRun};
use stormglass_verdict::report::Findings;

use super::EXCUSES;
use super::comparison::{
    DeadLetters, ExactState, Ignored, PendingRecords, SameRowCount, SameWithoutRestores,
    UnknownRepeats, UnstableSink,
};
use super::damage::DamagedService;
use super::general::{Allowed, NotSimulated, OutsideModel};
use super::stalls::{PermanentError, RecordsGone, StateDestroyed};
use crate::checkers::control_plane::permanent_failure::LossyNetwork;
use crate::checkers::tests::with_settings;

const DAMAGED: NodeId = NodeId::new(4, 1);
const OF_OTHER_SERVICE: NodeId = NodeId::new(9, 1);
const BEFORE: Instant = Instant(1);
const CAUSE: Instant = Instant(2);
const AFTER: Instant = Instant(3);

/// The cause of an excuse, a violation that it explains, and some that it does not.
struct Example {
    cause: RunFindings,
    explained: Violation,
    bugs: Vec<Violation>,
}

fn violation(finding: Finding) -> Violation {
    Violation { subject: Subject::Cluster, finding, at: AFTER, events: Vec::new() }
}

fn early(violation: &Violation) -> Violation {
    Violation { at: BEFORE, ..violation.clone() }
}

fn name(text: &str) -> Name {
    Name(text.into())
}

fn loss() -> Violation {
    violation(Finding::SkippedRecord { root: Root(1) })
}

fn stall(exiting: Option<NodeId>) -> Violation {
    let crash_loop = exiting.map(|node| CrashLoop {
        role: Role::Service,
        processes: 1,
        total: 1,
        node: Some(node),
        exits: 9,
    });
    let pending = Pending::Waiting { batches: 1 };
    let what = UnfinishedRun { after: Span::secs(60), pending, crash_loop, obstacle: None };
    violation(Finding::Unfinished { what })
}

fn refusal(rule: &str) -> Violation {
    let effect = name("record lost");
    let place = name("orders");
    violation(Finding::OutcomeRefused { rule: name(rule), count: 1, effect, place, detail: None })
}

fn other_job() -> FindingTopology {
    let run = with_settings(&["cluster.coordinators=1"], 1);
    let topology = Arc::clone(&run.dataflow.topology);
    FindingTopology { name: name("other"), places: ClusterLayout::new(&run.scenario), topology }
}

fn harm(warning: Warning) -> Violation {
    violation(Finding::Harm { warning: Box::new(warning) })
}

fn wrong_rows(sink: &str, missing: u64, changed: u64) -> Violation {
    let counts = AnomalyCounts { expected: 10, missing, changed, repeated: 0 };
    let sink = name(sink);
    violation(Finding::RowAnomalies { sink, counts, missing: None, extra: None, cause: None })
}

fn topology_bug(invariant: Invariant, component: &str) -> Violation {
    let what = ApplicationBug { invariant, name: "bug", rows: None, details: AnyValue::new(()) };
    let finding = Finding::Application { place: name(component), what };
    Violation { subject: Subject::Component(name(component)), ..violation(finding) }
}

fn destroyed_copy() -> DestroyedCopy {
    let how = DataLossKind::Rotted;
    DestroyedCopy { node: DAMAGED, who: name("db"), file: name("log"), how, at: CAUSE, fault: None }
}

fn with_fact<T: std::any::Any + std::fmt::Debug + Eq + Send + Sync>(fact: T) -> RunFindings {
    let mut findings = RunFindings::default();
    findings.evidence.add(fact);
    findings
}

fn with_reason(reason: InconclusiveReason) -> RunFindings {
    RunFindings { inconclusive_reasons: vec![reason], ..RunFindings::default() }
}

fn with_violation(violation: Violation) -> RunFindings {
    RunFindings { violations: vec![violation], ..RunFindings::default() }
}

/// Damage explains `finding` only in its own service and afterwards, and never `other`.
fn of_damage(finding: ClusterFinding, other: ClusterFinding) -> Example {
    let explained = violation(finding.clone().for_process(DAMAGED));
    Example {
        cause: with_fact(DamagedService { at: CAUSE, processes: vec![DAMAGED] }),
        bugs: vec![
            early(&explained),
            violation(finding.for_process(OF_OTHER_SERVICE)),
            violation(other.for_process(DAMAGED)),
        ],
        explained,
    }
}

/// The cause of a stall explains neither a loss nor another violation of `progress`.
fn of_stall(cause: RunFindings) -> Example {
    let bugs = vec![loss(), violation(Finding::SinkFailed { task: TaskId(1) })];
    Example { cause, explained: stall(None), bugs }
}

fn example(excuse: &str) -> Example {
    let partition = Partition(0);
    let table = ComponentId(0);
    let error = || UserText("an error".into());
    let reason = InconclusiveReason::undecided(Why::RowsNotComparable { why: error() });
    match excuse {
        "allowed" => Example {
            cause: with_fact(Allowed(vec!["transactions-left:ledger".into()])),
            explained: harm(Warning::TransactionsLeft { sink: name("ledger"), count: 1 }),
            bugs: vec![
                harm(Warning::TransactionsLeft { sink: name("archive"), count: 1 }),
                harm(Warning::OpenFileChanged { sink: name("ledger") }),
            ],
        },
        "broker-disk-damaged" => of_damage(
            ClusterFinding::UnderReplicated { partition, in_sync: 1, waited: Span::secs(30) },
            ClusterFinding::TwoBrokersLead { partition, epoch: 2 },
        ),
        "replica-disk-damaged" => of_damage(
            ClusterFinding::TooFewCopies { table, key: 1, needed: 2 },
            ClusterFinding::RowInvented { table, key: 1 },
        ),
        "transaction-log-damaged" => of_damage(
            ClusterFinding::TransactionLeft { task: TaskId(1), generation: Generation(1) },
            ClusterFinding::BelowMinInSync { partition, replicas: 1 },
        ),
        "checkpoint-destroyed" => {
            let unreadable =
                |id| violation(Finding::CheckpointReadable { checkpoint: CheckpointId(id) });
            let proof = LossProof::Checkpoint {
                checkpoint: 7,
                file: name("log"),
                holders: vec![DAMAGED],
                copies: vec![destroyed_copy()],
            };
            let bugs = vec![unreadable(8), early(&unreadable(7))];
            Example { cause: with_fact(proof), explained: unreadable(7), bugs }
        }
        "lossy-network" => {
            let gave_up = ClusterFinding::FailedInVain { healthy: Span::secs(60) };
            let early_failover = Finding::FailedOverEarly { failed: 1, tolerated: Some(3) };
            Example {
                cause: with_fact(LossyNetwork),
                explained: violation(gave_up.for_process(DAMAGED)),
                bugs: vec![violation(early_failover), stall(None)],
            }
        }
        "overloaded" => of_stall(with_fact(Overload::default())),
        "state-destroyed" => of_stall(with_fact(StateDestroyed(Vec::new()))),
        "quorum-destroyed" => {
            of_stall(with_fact(LossProof::Quorum { voters: 1, logs: vec![destroyed_copy()] }))
        }
        "output-log-destroyed" => Example {
            cause: with_fact(LossProof::Outputs { log: destroyed_copy() }),
            explained: stall(Some(DAMAGED)),
            bugs: vec![stall(Some(OF_OTHER_SERVICE)), stall(None), loss()],
        },
        "no-healthy-core" => of_stall(with_fact(LossProof::Core { part: name("store") })),
        "input-destroyed" => of_stall(with_fact(RecordsGone(Vec::new()))),
        "code-fails" => {
            let failure = CodeFailure::new(table, error());
            of_stall(with_fact(PermanentError(InconclusiveReason::job_failed(failure.into()))))
        }
        "ignored" => Example {
            cause: with_fact(Ignored(name("count"))),
            explained: topology_bug(Invariant::NoLoss, "count"),
            bugs: vec![topology_bug(Invariant::NoLoss, "split"), wrong_rows("count", 1, 0)],
        },
        "batch-absorbed" => Example {
            cause: with_fact(ExactState(name("max"))),
            explained: topology_bug(Invariant::NoDuplicate, "max"),
            bugs: vec![
                topology_bug(Invariant::NoDuplicate, "sum"),
                topology_bug(Invariant::NoLoss, "max"),
            ],
        },
        "repeats-unknown" => Example {
            cause: with_fact(UnknownRepeats { sink: name("out"), reason }),
            explained: wrong_rows("out", 0, 1),
            bugs: vec![wrong_rows("out", 1, 0), wrong_rows("other", 0, 1)],
        },
        "records-pending" => Example {
            cause: with_fact(PendingRecords(reason)),
            explained: wrong_rows("out", 1, 0),
            bugs: vec![wrong_rows("out", 1, 1), topology_bug(Invariant::NoLoss, "split")],
        },
        "dead-letters" => Example {
            cause: with_fact(DeadLetters { sink: name("out"), rows: 1 }),
            explained: wrong_rows("out", 1, 0),
            bugs: vec![wrong_rows("out", 2, 0), wrong_rows("out", 1, 1), wrong_rows("other", 1, 0)],
        },
        "order-or-time" => {
            let diverged = Finding::OperatorDiverged {
                operator: UserText("out".into()),
                cause: error(),
                effect: error(),
                steps: error(),
                example: Default::default(),
            };
            Example {
                cause: with_fact(SameWithoutRestores(name("out"))),
                explained: wrong_rows("out", 1, 1),
                bugs: vec![wrong_rows("other", 1, 1), violation(diverged)],
            }
        }
        "only-counted" => Example {
            cause: with_fact(SameRowCount(name("out"))),
            explained: wrong_rows("out", 0, 1),
            bugs: vec![wrong_rows("other", 0, 1), loss()],
        },
        "differs-without-faults" => Example {
            cause: with_fact(UnstableSink { sink: name("out"), loses_rows: false, reason }),
            explained: wrong_rows("out", 1, 1),
            bugs: vec![wrong_rows("out", 1, 0), wrong_rows("other", 1, 1)],
        },
        "follows-topology-bug" => Example {
            cause: with_violation(topology_bug(Invariant::NoLoss, "split")),
            explained: wrong_rows("out", 1, 0),
            bugs: vec![topology_bug(Invariant::NoLoss, "count")],
        },
        "not-repeatable" => {
            let why = Why::NotRepeatable { component: table, why: error() };
            Example {
                cause: with_reason(InconclusiveReason::undecided(why)),
                explained: loss(),
                bugs: vec![other_job().attach(loss())],
            }
        }
        "not-simulated" => Example {
            cause: with_fact(NotSimulated(name("a hint"))),
            explained: refusal("late-rows"),
            bugs: vec![loss(), stall(None)],
        },
        "fails-without-faults" => {
            let reason = InconclusiveReason::job_failed(Why::JobManagerLost);
            let cause = with_reason(InconclusiveReason { is_fault_free: true, ..reason });
            Example { cause, explained: stall(None), bugs: vec![loss()] }
        }
        "outside-model" => {
            let persistent = vec![stall(None).signature()];
            let cause = with_fact(OutsideModel { faults: Vec::new(), since: CAUSE, persistent });
            Example { cause, explained: loss(), bugs: vec![early(&loss()), stall(None)] }
        }
        "run-incomplete" => Example {
            cause: with_reason(InconclusiveReason::new(Cause::JobFailed, Why::JobManagerLost)),
            explained: refusal("retention"),
            bugs: vec![refusal("parse-errors"), loss()],
        },
        "follows-failure" => Example {
            cause: with_violation(loss()),
            explained: refusal("late-rows"),
            bugs: vec![harm(Warning::OpenFileChanged { sink: name("ledger") })],
        },
        "code-not-deterministic" => Example {
            cause: with_violation(violation(Finding::RehearsalDiffers { seed: 1 })),
            explained: violation(Finding::StateInField { component: table, root: Root(1) }),
            bugs: vec![loss()],
        },
        _ => panic!("the excuse `{excuse}` needs an example"),
    }
}

#[test]
fn each_excuse_applies_only_with_its_cause_and_leaves_the_bugs_beside_it() {
    for excuse in EXCUSES {
        let Example { cause, explained, bugs } = example(excuse.name);
        excuse.assert_bounds(EXCUSES, &cause, &explained, &bugs);
    }
}

#[test]
fn an_excused_violation_is_counted_and_stands_for_no_later_one() {
    let Example { cause, explained, bugs } = example("replica-disk-damaged");
    let mut findings = Findings::new(other_job().topology, EXCUSES);
    findings.reported = cause;
    findings.raise(explained.clone());
    findings.raise(explained);
    findings.raise(bugs[1].clone());
    assert_eq!(findings.reported.excused[0].times, 2);
    assert_eq!(findings.violations(), &bugs[1..2]);
    assert_eq!(bugs[1].invariant(), Invariant::ReplicasAgree);
}
