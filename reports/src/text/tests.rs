//! Snapshots the message of every finding. A variant without an example fails the test.

use std::sync::Arc;

use stormglass_api::ids::{CheckpointId, Child, ComponentId, Generation, Partition, Root, TaskId};
use stormglass_api::topology::Topology;
use stormglass_api::value::Value;
use stormglass_cluster::observation::{
    AbortReason, Observation, OperationId, RegisterOp, Resource, Suspicion,
};
use stormglass_cluster::raft::{Index, ReplicaId, Term};
use stormglass_format::budget::{DestroyedCopy, LossProof, Name};
use stormglass_format::scenario::{MetricValue, Role, Scenario, Threshold};
use stormglass_runner::difference::AnomalyCounts;
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::{
    CodeFailure, OutsideFault, Overload, Shortfall, TopicFacts, Why,
};
use stormglass_sim::fault::DataLossKind;
use stormglass_sim::machine::Device;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Text;
use stormglass_topologies::Registry;
use stormglass_verdict::bottleneck::Bottleneck;
use stormglass_verdict::checks::{Skipped, Warning};
use stormglass_verdict::evidence::AnyValue;
use stormglass_verdict::finding::{
    ApplicationBug, ClusterFinding as C, ElementKind, Finding as F, FindingTopology, Invariant,
    LogEntry, MissingStep, OpenWork, OrderViolation, OutputRow, RaftFinding as R, RegisterCall,
    SinkWrite, StateRow, StreamElement, TupleId, UserText, Witness, WrongRows,
};
use stormglass_verdict::layout::ClusterLayout;
use stormglass_verdict::pending::{CrashLoop, Obstacle, Pending, StalledActivity, UnfinishedRun};

use super::{describe_proof, describe_topic};
use crate::text::words::Names;

const G1: Generation = Generation(1);
const G2: Generation = Generation(2);
const CHECKPOINT: CheckpointId = CheckpointId(4);
const OLDER: CheckpointId = CheckpointId(3);
const KEY: u64 = 0xfeed;
const FOUND: u64 = 0xbad;
const EXPECTED: u64 = 0x600d;
const ENTRY: LogEntry = LogEntry { index: Index(7), term: Term(2) };

/// Test fixture: the word-count topology on a cluster with three coordinators.
struct Cluster {
    scenario: Scenario,
    topology: Arc<Topology>,
}

impl Cluster {
    fn new() -> Cluster {
        let scenario =
            catalog::load("word-count", &["cluster.coordinators=3", "cluster.clients=1"]).unwrap();
        let topology = scenario.topology(&Registry::default()).unwrap();
        Cluster { scenario, topology }
    }
    fn names(&self) -> Names<'_> {
        Names {
            places: ClusterLayout::new(&self.scenario),
            topology: &self.topology,
            trace: None,
            script: None,
        }
    }
    fn component(&self, name: &str) -> ComponentId {
        self.topology.find(name).unwrap().id
    }
    fn task(&self, name: &str) -> TaskId {
        self.topology.find(name).unwrap().first_task
    }
    fn node(&self, role: Role, number: u32) -> NodeId {
        ClusterLayout::new(&self.scenario).node(role, number).unwrap()
    }
}

fn root(offset: u64) -> Root {
    Root::new(Partition(0), offset)
}

fn changed_row() -> stormglass_runner::difference::RowDifference<String> {
    stormglass_runner::difference::RowDifference {
        missing: vec!["{\"count\":2}".to_string()],
        unexpected: vec!["{\"count\":3}".to_string()],
        repeated: Vec::new(),
    }
}

fn missed(threshold: &str, found: MetricValue) -> F {
    F::ThresholdMissed { threshold: Threshold::parse(threshold).unwrap(), found }
}

/// Asserts that the examples cover all `names`, in order.
#[track_caller]
fn assert_all(names: &[&str], examples: impl Iterator<Item = &'static str>) {
    let mut examples: Vec<&str> = examples.collect();
    examples.dedup();
    assert_eq!(examples, names, "an example is missing, or not in its place");
}

#[test]
fn every_finding_has_its_sentence() {
    let cluster = Cluster::new();
    let [words, count, publish] = ["words", "count", "publish"].map(|name| cluster.task(name));
    let [counts, sink] = ["count", "publish"].map(|name| cluster.component(name));
    let (name, places) = (Name("page-views".to_string()), ClusterLayout::new(&cluster.scenario));
    let submitted = FindingTopology { name, places, topology: Arc::clone(&cluster.topology) };
    let (worker, leader) = (cluster.node(Role::Worker, 2), cluster.node(Role::Coordinator, 1));
    let client = cluster.node(Role::Client, 1);
    let (generation, checkpoint, key, root) = (G2, CHECKPOINT, KEY, root(7));
    let tuple = TupleId { root, child: Child(3) };
    let other = TupleId { root, child: Child(4) };
    let result = StreamElement { id: tuple, kind: ElementKind::TimerResult(999) };
    let watermark = StreamElement { id: other, kind: ElementKind::Watermark(1200) };
    let (found, expected, task, outputs) = (FOUND, EXPECTED, count, 12);
    let error = || UserText("too large: 29924".to_string());
    let grouping = || Name("fields".to_string());
    let operation = OperationId { client, number: 5 };
    let written = |tuple, fingerprint| SinkWrite { tuple, fingerprint, key };
    let at = |seconds: u64| Instant::ZERO + Span::secs(seconds);
    let register_call = |call, answer, until| RegisterCall {
        operation,
        call,
        answer,
        invoked_at: at(1),
        replied_at: until,
    };
    let row = |n: i64| Some(StateRow { key: vec![Value::from("a")], cells: vec![Value::from(n)] });
    let after = Span::secs(60);
    let pending = Pending::Records { partition: Partition(0), covered: 0, records: 250 };
    let (role, node, times) = (Role::SinkSystem, Some(cluster.node(Role::SinkSystem, 1)), 31);
    let failing = Some(CrashLoop { role, processes: 1, total: 1, node, exits: times });
    let all = [
        F::RecordsWithoutEffect { component: counts, records: 16, first: vec![root] },
        F::RecordsWithoutEffect { component: sink, records: 1, first: vec![root] },
        F::OutputsMissing { task: publish, outputs, checkpoint, generation, first: root },
        F::AcknowledgedLost { sink: Name("publish".into()), outputs: 3, first: root },
        F::OutputsLate { task: publish, outputs: 1, checkpoint },
        F::EndedEarly { task: publish, outputs, checkpoint },
        F::OutputsExpired {
            outputs,
            task: publish,
            checkpoint,
            outage: Span::secs(12),
            timeout: Span::secs(10),
            enough: Some(Span::secs(14)),
        },
        F::PassedEarly { root, component: counts },
        F::PassedEarly { root, component: sink },
        F::AcknowledgedEarly { root, component: counts },
        F::DroppedEarly { root },
        F::DroppedUnasked,
        F::SkippedRecord { root },
        F::RowReverted { task: publish, key },
        F::RowForgotten { component: sink, key },
        F::RowMissing { component: sink, key, root },
        F::NotRebuilt { root, component: counts },
        F::SumIncomplete { component: sink, key, found: 3, expected: 4 },
        F::SumCountedAgain { component: sink, key, found: 5, expected: 4 },
        F::CountedTwice { task, tuple, from: words.into(), checkpoint, generation },
        F::PublishedTwice { task: publish, tuple, checkpoint, generation },
        F::ResultRepeated { component: sink, rows: 4, example: WrongRows::default() },
        F::CommittedTwice { task: publish, tuple },
        F::KeyGroupDiffers {
            task,
            owner: task,
            group: 5,
            checkpoint,
            keys: 2,
            found,
            expected_keys: 1,
            expected,
        },
        F::KeyGroupDiffers {
            task,
            owner: words,
            group: 5,
            checkpoint,
            keys: 2,
            found,
            expected_keys: 2,
            expected: found,
        },
        F::KeyGroupMissing { component: counts, group: 5, checkpoint, keys: 2 },
        F::OperatorStateDiffers { task, checkpoint, found: Some(found), expected },
        F::QueryDiffers { task, generation },
        F::SavedRowDiffers { task, generation },
        F::WrongKeyGroup { task, tuple: tuple.into(), found: None, expected: Some(5) },
        F::WatermarkBeforeResult { task, from: words.into(), missing: result },
        F::TupleBeforeWatermark { task, from: words.into(), watermark },
        F::FailsInOracle { task, tuple: tuple.into(), error: error() },
        F::CallsDiffer { task, tuple: tuple.into(), found: 1, expected: 2 },
        F::UndeclaredState { task, tuple: tuple.into(), cell: 1 },
        F::EmitsInOracle { task, tuple: tuple.into() },
        F::FailsInOtherOrder { component: counts, root, error: error() },
        F::OrderMatters { component: counts, found: row(1), expected: row(2) },
        F::PublishedUnstaged { task: publish, outputs, staged: 10, checkpoint },
        F::OutputUnexpected { task: publish, tuple, checkpoint },
        F::OutputDiffers { task: publish, tuple, checkpoint, found, expected },
        F::OutputReplaced { task: publish, tuple, checkpoint, expected: other },
        F::WriteDiffers {
            task: publish,
            found: written(tuple, found),
            expected: written(other, expected),
        },
        F::RowDiffers { component: sink, key, generation, found, expected, root },
        F::SumDiffers { component: sink, key, found: -3, expected: 4 },
        F::RowUnexpected { component: sink, key, generation },
        F::RowRolledBack { component: sink, key, generation },
        F::CommittedRowsDiffer { component: sink, rows: 1, committed: 2 },
        F::OutputsDependOnOrder {
            component: sink,
            outputs,
            example: Some(OutputRow(vec![Value::from("a"), Value::from(2)])),
        },
        F::TableDiffers {
            component: sink,
            rows: 2,
            example: WrongRows(vec![(vec![Value::from("a"), Value::from(2)], -1)]),
        },
        F::FlinkDiffers {
            component: sink,
            version: Name("2.3.0".into()),
            reference: Name("the batch result".into()),
            rows: 1,
            example: WrongRows::default(),
        },
        F::PlanDiffers { component: sink, rows: 1, example: WrongRows::default() },
        F::OperatorDiffers {
            task,
            difference: UserText("did not emit (1)".into()),
            root: Some(root),
        },
        F::ControlStepDiffers { step: UserText("group emits another row".to_string()) },
        F::StateInField { component: counts, root },
        F::RowsDependOnField {
            component: counts,
            others: Some(Name("split".into())),
            root: Some(root),
        },
        F::RowsDependOnMemory {
            sink: Name("publish".into()),
            bolts: Name("count".into()),
            difference: changed_row(),
        },
        F::NotRepeatable { component: counts, root },
        F::RehearsalDiffers { seed: 7 },
        F::DrainIncomplete { component: sink },
        F::SkipDiffers {
            until: Span::mins(9),
            worked: Span::mins(6),
            reference_worked: Span::mins(7),
        },
        F::BranchDiffers { branched: Span::secs(3) },
        F::ScaleDiffers { place: Name("count".into()), percent: 50 },
        F::ScaleFails { scale: 50 },
        F::SampleDiffers { seed: 7 },
        F::ExecutedBeforeRestore { task, root, generation },
        F::OutOfOrder {
            task,
            tuple: tuple.into(),
            from: words.into(),
            generation,
            why: OrderViolation::NextTuple(other.into()),
        },
        F::ElementMissing {
            task,
            from: words,
            generation,
            missing: watermark,
            earlier: Some(result),
        },
        F::NeverSent { task, tuple },
        F::OrderChanged { task, tuple, expected: other },
        F::Misrouted {
            task: words,
            tuple: TupleId { root, child: Child::ROOT }.into(),
            child: Child(3),
            grouping: grouping(),
            found: count,
            expected: TaskId(count.0 + 1),
        },
        F::NoSuchTask {
            task: words,
            tuple: TupleId { root, child: Child::ROOT }.into(),
            child: Child(3),
            grouping: grouping(),
            to: counts,
            index: 9,
            tasks: 4,
        },
        F::SentAfterSnapshot { task, tuple: tuple.into(), from: words, checkpoint },
        F::OffsetDiffers {
            task: words,
            checkpoint,
            generation,
            partition: Partition(0),
            found: None,
            expected: 7,
        },
        F::TuplesLeftOut { from: words, to: count, tuples: 3, checkpoint, first: tuple.into() },
        F::InFlightMiscounted { from: words, to: count, checkpoint, found: 3, expected: 2 },
        F::InFlightDiffers {
            task,
            from: words,
            to: count,
            checkpoint,
            tuples: 3,
            first: tuple.into(),
        },
        F::InFlightInvented { task, from: publish, to: words, checkpoint, tuples: 3 },
        F::CompletedOutOfOrder { checkpoint: OLDER, previous: CHECKPOINT },
        F::CompletedAfterEnd { checkpoint },
        F::CompletedWithout { checkpoint, generation, task, omission: MissingStep::Snapshot },
        F::CommittedUnprepared { version: CHECKPOINT, task },
        F::EndedWithoutSavepoint { checkpoint },
        F::GrantedAfterEnd { generation },
        F::ExecutedAfterEnd { task, root },
        F::PublishedEarly {
            task: publish,
            root: Some(root),
            generation,
            checkpoint,
            savepoint: None,
        },
        F::PublishedEarly {
            task: publish,
            root: None,
            generation,
            checkpoint,
            savepoint: Some(OLDER),
        },
        F::ServiceRuleViolated {
            service: Name("lake".to_string()),
            rule: UserText("has two snapshots with the number 4".to_string()),
        },
        F::GenerationReused { generation: G1, newest: G2 },
        F::StartedUnfenced { task, generation, resource: Resource::Store, fenced: 1, required: 2 },
        F::AcceptedOld { resource: Resource::Broker, task, generation: G1, newer: G2 },
        F::AcceptedFenced { resource: Resource::Store, task, generation: G1, newer: G2 },
        F::RowOverwritten { task: publish, key, generation: G1, newer: G2 },
        F::CompletedTooLate { checkpoint, generation: G1, newest: G2 },
        F::StateDeclaredLost { generation },
        F::OldCheckpointUnreadable { checkpoint: OLDER },
        F::CheckpointUndamaged { checkpoint },
        F::CheckpointReadable { checkpoint },
        F::RestoresOld { generation, found: Some(OLDER), expected: Some(CHECKPOINT) },
        F::NeverGranted { task, generation },
        F::RestoredOther { task, generation, found: None, expected: Some(CHECKPOINT) },
        F::RestoredTwice { task, generation },
        F::VersionDiffers { task, found: None, expected: Some(CHECKPOINT) },
        F::VersionAltered { task, version: Some(CHECKPOINT) },
        F::LoggedStateAltered { task, transactions: 3 },
        F::BegunTooLate { task: words, root, expected: root, window: Span::secs(10) },
        F::AnswerUnasked { operation },
        F::AnswersDiffer { operation, first: 1, second: 2 },
        F::NoOrder {
            register: 3,
            start: Some(0),
            operations: vec![
                register_call(RegisterOp::Set(9), Some(9), Some(at(2))),
                register_call(RegisterOp::Add(1), Some(10), Some(at(3))),
                register_call(RegisterOp::Read, None, None),
            ],
            earlier: 2,
        },
        F::SuspectedEarly {
            by: leader,
            worker,
            silence: Span::millis(4_900),
            timeout: Span::secs(5),
        },
        F::ClaimsOldTasks { worker, generation: G1, lasted: Span::secs(11), newest: G2 },
        F::FailedOverEarly { failed: 1, tolerated: Some(2) },
        F::ValueInvented { generation },
        F::ValueOutdated { generation: G1, newer: G2 },
        F::ReadInvented { task, generation },
        F::FailedEarly { task: words, root, waited: Span::secs(3), timeout: Span::secs(30) },
        F::TooManyPending { task: words, pending: 251, most: 250 },
        F::SinkFailed { task: publish },
        F::Hangs { work: OpenWork::Tree { task: words, root }, waited: Span::secs(2) },
        F::Unfinished {
            what: UnfinishedRun { after, pending, crash_loop: failing, obstacle: None },
        },
        F::Panicked { message: error(), event: 123, seed: 7, executing: Some((task, root)) },
        F::Panicked { message: error(), event: 123, seed: 7, executing: None },
        F::AssertionFailed {
            process: Some(leader),
            message: UserText("terms rise".to_string()),
            event: 123,
            seed: 7,
        },
        F::CheckPanicked {
            check: Name("the `whole_input` check of publish".to_string()),
            message: error(),
            seed: 7,
        },
        F::RowsDiffer {
            sink: Name("publish".to_string()),
            file: Name("counts.jsonl".to_string()),
            difference: stormglass_runner::difference::RowDifference {
                missing: vec!["{\"count\":2}".to_string(); 2],
                unexpected: vec!["{\"count\":3}".to_string()],
                repeated: Vec::new(),
            },
        },
        F::RuleViolated {
            rule: Name("conserved".into()),
            place: Some(Name("src/lib.rs:7".into())),
            values: None,
            lasted: Some(Span::secs(13)),
            sink: Name("publish".into()),
            commit: changed_row(),
        },
        F::RowAnomalies {
            sink: Name("count-out".into()),
            counts: AnomalyCounts { expected: 9, missing: 2, changed: 1, repeated: 0 },
            missing: Some(UserText("{}".into())),
            extra: None,
            cause: Some(UserText("`count` forgets".into())),
        },
        F::SubprocessFailed {
            component: sink,
            error: UserText("it has ended".into()),
            output: UserText("KeyError".into()),
        },
        F::OperatorDiverged {
            operator: UserText("Map (Count)".into()),
            cause: UserText("state in a field".into()),
            effect: UserText("It emits 1 instead of 8".into()),
            steps: UserText("3.200s  count[0] emits `1`, instead of `8`".into()),
            example: WrongRows::default(),
        },
        F::HazardOccurred {
            hazard: Name("ttl".to_string()),
            component: sink,
            rows: 2,
            example: WrongRows(vec![(vec![Value::from("a"), Value::from(2)], -1)]),
            cause: UserText("job.sql:3: a group expires, and starts again".to_string()),
        },
        F::OutcomeRefused {
            rule: Name("late-rows".into()),
            count: 3,
            effect: Name("rows lost".into()),
            place: Name("orders".into()),
            detail: None,
        },
        F::FaultsChangeRows {
            rule: Name("timing".into()),
            sink: Name("publish".into()),
            difference: changed_row(),
            cause: UserText("`count` reads the clock".into()),
        },
        F::Harm {
            warning: Box::new(Warning::TransactionsLeft { sink: Name("publish".into()), count: 2 }),
        },
        F::NoCheckpoints { effects: UserText("the first failure ends the job".into()) },
        F::UpgradeRefused {
            effect: Name("refused at task start".into()),
            owner: Name("count".into()),
            reason: Name("the state has another key".into()),
        },
        F::UpgradeHarmed {
            effect: Name("lost".into()),
            owner: Name("count".into()),
            state: Name("total".into()),
        },
        missed("latency.p99 < 2s", MetricValue::Time(Span::millis(2_300))),
        missed("lag.max <= 500", MetricValue::Records(12_000)),
        missed("throughput >= 1k/s", MetricValue::Rate(981_530)),
        F::ThresholdUnknown {
            threshold: Threshold::parse("recovery-time.max < 1s").unwrap(),
            why: stormglass_format::scenario::UnknownRecovery::BaselineSilent,
        },
        R::EarlyChange { index: Index(7), term: Term(2) }.for_replica(leader),
        C::RestartedInVain { generation }.for_process(leader),
        F::Application {
            place: Name("out".into()),
            what: ApplicationBug {
                invariant: Invariant::SameRows,
                name: "commit-before-effect",
                rows: None,
                details: AnyValue::new(()),
            },
        },
        F::Submitted { of: submitted.into(), finding: Box::new(F::SinkFailed { task: publish }) },
    ];
    assert_all(F::NAMES, all.iter().map(F::name));
    let names = cluster.names();
    let lines = all.iter().map(|what| format!("{}: {}\n", what.name(), names.finding(what)));
    insta::assert_snapshot!(lines.collect::<String>());
}

#[test]
fn every_finding_about_raft_has_its_sentence() {
    let cluster = Cluster::new();
    let [leader, rival] = [1, 2].map(|number| cluster.node(Role::Coordinator, number));
    let (index, term, entry, newer) = (Index(7), Term(2), ENTRY, Term(3));
    let all = [
        R::TwoLeaders { term, rival },
        R::ElectedWithoutQuorum { term, votes: 1, voters: 3 },
        R::VoteForgotten { found: Term(1), vote: ReplicaId(0), term },
        R::VotedInOldTerm { vote: ReplicaId(0), term, newest: newer },
        R::VotedTwice { term, first: ReplicaId(0), second: ReplicaId(2), restarted: true },
        R::LogTruncated { found: Index(3), expected: index },
        R::AppendedWithGap { entry, last: Index(3) },
        R::AppendedOldTerm { entry, newer },
        R::EntriesDiffer { entry },
        R::HistoriesDiffer { entry },
        R::LeaderLacksEntry { term: newer, entry, committed_in: term },
        R::CommittedBeyondLog { index, last: Index(3) },
        R::CommittedUnknown { index },
        R::CommittedOther { entry, expected: newer },
        R::CommittedRemoved { from: Index(3), committed: index },
        R::SnapshotUncommitted { entry },
        R::AppliedOther { entry, expected: newer },
        R::AppliedUncommitted { entry },
        R::AppliedAltered { entry },
        R::AppliedOutOfOrder { entry, after: Some(Index(3)) },
        R::AppliedOutOfOrder { entry, after: None },
        R::AppliedDifferently { entry, first: term },
        R::AppliedDifferently { entry, first: newer },
        R::CommittedWithoutQuorum { index, having: vec![leader], voters: 3 },
        R::DroppedBySnapshot { entry, last: Index(9) },
        R::OtherMembership { voters: 2, joint: true, expected: 2, expected_joint: false },
        R::OverlappingChange { index, pending: Index(3) },
        R::EarlyChange { index, term },
    ];
    assert_all(R::NAMES, all.iter().map(R::name));
    let names = cluster.names();
    let lines =
        all.map(|what| format!("{}: {}\n", what.name(), names.finding(&what.for_replica(leader))));
    insta::assert_snapshot!(lines.concat());
}

#[test]
fn every_finding_about_the_cluster_has_its_sentence() {
    let cluster = Cluster::new();
    let node = |role| cluster.node(role, 1);
    let (worker, store, leader) = (node(Role::Worker), node(Role::Store), node(Role::Coordinator));
    let broker = node(Role::Broker);
    let (table, key) = (cluster.component("publish"), KEY);
    let (task, checkpoint, waited) = (cluster.task("words"), CHECKPOINT, Span::secs(3));
    let file = Name("checkpoint/0000000004/g1-a1-t1-0".to_string());
    let setting = Name("checkpoint.interval".into());
    let all = [
        (worker, C::FollowsOldLeader { term: Term(2), newer: Term(3) }),
        (worker, C::LocalStateUnused { checkpoint, task }),
        (store, C::FileNotDurable { checkpoint, task }),
        (store, C::ReplicaMissing { checkpoint, task }),
        (store, C::FileGone { checkpoint, file: file.clone() }),
        (store, C::ReplicaNotReplaced { checkpoint, task, waited }),
        (leader, C::TooFewReplicas { checkpoint, task, waited }),
        (node(Role::Coordinator), C::CoordinatorLags { entries: 7, waited }),
        (leader, C::SteppedDownInVain { term: Term(2) }),
        (leader, C::NotTransferred { waited }),
        (node(Role::Client), C::NothingCommitted { waited }),
        (worker, C::SuspectedWhileRestoring { silence: waited, timeout: Span::secs(10) }),
        (worker, C::NotSuspected { silence: Span::secs(13), generation: G1 }),
        (leader, C::DeploymentNotExpired { waited, timeout: Span::secs(1) }),
        (worker, C::NotRegistered { waited }),
        (worker, C::StartedUndeployed { generation: G2 }),
        (leader, C::CountedInVain { generation: G2 }),
        (leader, C::RestartedInVain { generation: G2 }),
        (worker, C::ExitedInVain { generation: G2 }),
        (leader, C::FailedInVain { healthy: waited }),
        (leader, C::StrategyIgnored { generation: G2, found: Some(waited), expected: None }),
        (leader, C::RestartedEarly { generation: G2, waited, delay: Span::secs(10) }),
        (leader, C::ActedEarly { action: Name("took over".into()), waited, least: Span::secs(60) }),
        (worker, C::TasksOutliveLeader { timeout: waited }),
        (leader, C::TriggeredEarly { checkpoint, waited, setting, least: Span::secs(10) }),
        (leader, C::TooManyCheckpoints { checkpoint, most: 2 }),
        (leader, C::NotTriggered { waited, interval: Span::secs(1) }),
        (leader, C::ExpiredEarly { checkpoint, waited, timeout: Span::secs(10) }),
        (leader, C::NotExpired { checkpoint, timeout: waited }),
        (leader, C::NotFailedOver { generation: G1, tolerated: 2 }),
        (leader, C::TooManyWorkers { generation: G2, found: 3, requested: 2 }),
        (leader, C::OtherExecutors { component: table, found: 3, requested: 2 }),
        (leader, C::NotRebalanced { generation: G1, waited }),
        (node(Role::Client), C::NotServed { request: 1, waited }),
        (node(Role::Client), C::ConfirmedInVain { request: 1 }),
        (node(Role::Client), C::RefusedInVain { request: 1 }),
        (worker, C::ReadAgain { task, root: root(17), generation: G1 }),
        (worker, C::TaskIdle { task, waited }),
        (worker, C::TimerOverdue { task, waited }),
        (worker, C::IdleTooLate { task, waited }),
        (worker, C::IdleTooEarly { task, waited }),
        (worker, C::NoMember { generation: G2 }),
        (broker, C::CommittedMissing { partition: Partition(1), end: 7, committed: 9 }),
        (broker, C::ReplicaBehind { partition: Partition(1), kept: 7, committed: 9 }),
        (broker, C::BelowMinInSync { partition: Partition(1), replicas: 1 }),
        (broker, C::TwoBrokersLead { partition: Partition(1), epoch: 3 }),
        (broker, C::OutOfTurn { task, root: root(17), next: root(12) }),
        (broker, C::TwoActiveReaders { task, other: cluster.task("count"), root: root(17) }),
        (broker, C::DeliveredAgain { task, root: root(17) }),
        (node(Role::SinkSystem), C::MessageInvented { task, root: root(17) }),
        (node(Role::SinkSystem), C::MessageRepeated { task, root: root(17) }),
        (node(Role::SinkSystem), C::MessageDropped { task, root: root(17) }),
        (node(Role::SinkSystem), C::MessageLost { component: table, root: root(17) }),
        (worker, C::StaleRow { table, key }),
        (worker, C::UnwrittenRow { table, key }),
        (store, C::CounterOff { table, key, found: 6, least: 7, most: 9 }),
        (store, C::ConditionIgnored { table, key }),
        (store, C::BatchInParts { table, key }),
        (store, C::RowNotReplicated { table, key, waited }),
        (store, C::TooFewCopies { table, key, needed: 2 }),
        (store, C::RowInvented { table, key }),
        (broker, C::AppendedWithoutLease { folder: Partition(1), lease: 3, newest: 5 }),
        (broker, C::AppendedElsewhere { folder: Partition(1), from: 7, end: 9 }),
        (broker, C::AppendedLost { folder: Partition(1), end: 7, before: 9 }),
        (broker, C::ReadTooEarly { task, folder: Partition(1), to: 9, end: 7 }),
        (broker, C::RenameLost { folder: Partition(1), end: 7, before: 9 }),
        (broker, C::UnderReplicated { partition: Partition(1), in_sync: 2, waited }),
        (broker, C::FileTooLong { folder: Partition(1), end: 10 }),
        (node(Role::SinkSystem), C::TransactionLeft { task, generation: G1 }),
        (broker, C::NeverAcknowledged { root: root(17), waited }),
        (worker, C::OutputNotWritten { table, key }),
        (worker, C::ConditionMetInVain { table, key }),
        (leader, C::RunsInactive { task, generation: G2, killed: false }),
        (node(Role::SinkSystem), C::ViewDiffers { rows: 3, all: 500 }),
        (node(Role::SinkSystem), C::TopicDiffers { sink: ComponentId(1), records: 3 }),
        (worker, C::NonceAgain { incarnation: 2, count: 17 }),
        (node(Role::Worker), C::StateLeaked { task, key: Name("7".into()) }),
        (store, C::MemoryHeld { bytes: 14_600 }),
        (worker, C::MemoryLeaked { bytes: 600, site: Name("snapshot".into()) }),
        (store, C::FileKept { file, waited }),
        (store, C::UploadKept { parts: 3, checkpoint, task, waited }),
        (worker, C::TreesKept { task, trees: 12, lifetime: Span::secs(10) }),
    ];
    assert_all(C::NAMES, all.iter().map(|(_, what)| what.name()));
    let names = cluster.names();
    let lines = all.map(|(process, what)| {
        format!("{}: {}\n", what.name(), names.finding(&what.for_process(process)))
    });
    insta::assert_snapshot!(lines.concat());
}

#[test]
fn every_reason_has_its_sentence() {
    let cluster = Cluster::new();
    let (component, task) = (cluster.component("count"), cluster.task("publish"));
    let (gone, root) = (CHECKPOINT, root(7));
    let (outage, timeout) = (Span::secs(12), Span::secs(10));
    let (store, worker) = (cluster.node(Role::Store, 1), cluster.node(Role::Supervisor, 1));
    let unfinished = |pending, failing| Why::Unfinished {
        what: UnfinishedRun { after: Span::secs(60), pending, crash_loop: failing, obstacle: None },
    };
    let blocked_by = |obstacle| Why::Unfinished {
        what: UnfinishedRun {
            after: Span::secs(60),
            pending: Pending::Records { partition: Partition(0), covered: 0, records: 9 },
            crash_loop: None,
            obstacle: Some(obstacle),
        },
    };
    let aborted = |reason| {
        blocked_by(Obstacle::Aborted { times: 12, reason, is_message_timeout: false, timeout })
    };
    let still = |what| {
        blocked_by(Obstacle::Stalled { activity: what, since: Instant::ZERO + Span::secs(7) })
    };
    let restarted = |reason| blocked_by(Obstacle::Restarted { times: 12, reason, timeout });
    let stores = CrashLoop { role: Role::Store, processes: 2, total: 3, node: None, exits: 9 };
    let error = UserText("not a word".to_string());
    let what = Observation::TaskFailed { task, generation: G2 };
    let last = Witness { at: Instant::ZERO + Span::secs(7), node: worker, observation: what };
    let partition = Partition(0);
    let all = [
        Why::NeverDisturbed,
        Why::Unaudited { sink: Name("totals".into()), reason: Name("unknown-state".into()) },
        Why::TooManyOrders { register: 3, operations: 41 },
        Shortfall {
            most: 81_600,
            arrive: 100_000,
            bottleneck: Some(Bottleneck::Task(task)),
            is_tolerable: false,
        }
        .why(),
        Why::Overloaded {
            what: Box::new(Overload {
                bottleneck: Some(Bottleneck::Device(store, Device::Disk)),
                ..Overload::default()
            }),
        },
        Why::Overloaded {
            what: Box::new(Overload {
                exceeded: vec!["cluster.deploy-timeout".into()],
                restarts: 7,
                bottleneck: Some(Bottleneck::Device(worker, Device::Cpu)),
                remedy: vec!["cluster.deploy-timeout=100s".into()],
                shortfall: None,
            }),
        },
        Why::EventLimit { limit: 1_000_000, task: Some(task) },
        Why::MemoryLimit { limit: 1_000_000, task: None },
        unfinished(Pending::Stop, None),
        blocked_by(Obstacle::Inactive),
        blocked_by(Obstacle::Alignment { partition: Partition(1), by: Partition(0) }),
        unfinished(Pending::Acknowledgements { partition, done: 9, records: 250 }, None),
        unfinished(Pending::Committed { partition, committed: 9, records: 250 }, None),
        unfinished(Pending::Waiting { batches: 1 }, None),
        unfinished(Pending::InFlight { tuples: 3 }, Some(stores)),
        unfinished(Pending::Outputs { task, outputs: Some(1), checkpoint: gone }, None),
        unfinished(Pending::RecordsGone { next: root, records: 5 }, None),
        unfinished(Pending::RecordFails { root, component, times: 31 }, None),
        still(StalledActivity::Decision),
        still(StalledActivity::Checkpoints),
        still(StalledActivity::Tasks),
        aborted(AbortReason::Expired),
        aborted(AbortReason::Declined),
        restarted(Suspicion::DeployTimeout),
        restarted(Suspicion::TaskFailed),
        Why::OutsideModel {
            finding: Box::new(F::DroppedUnasked),
            faults: vec![OutsideFault {
                number: 2,
                action: "trim",
                target: Name("broker".into()),
                reason: "input files are never deleted".into(),
            }],
        },
        CodeFailure {
            record: Some((root, UserText("%&!".into()))),
            ..CodeFailure::new(component, error.clone())
        }
        .into(),
        CodeFailure { needs_replay: true, ..CodeFailure::new(component, error.clone()) }.into(),
        Why::NotRepeatable { component, why: error.clone() },
        Why::RowsNotComparable { why: error.clone() },
        Why::TimingDecides {
            sink: Name("sum-out".into()),
            key: Name("topology.components.sum.key".into()),
        },
        Why::RecordsUnaccounted { records: 2 },
        Why::JobFailed { failures: 4, strategy: Name("fixed-delay".to_string()), last },
        Why::JobManagerLost,
        Why::NoSavepoint { error: None },
        Why::InvalidRule { error: UserText("the rule `conserved` panics".into()) },
        Why::Gap { warning: Box::new(Warning::RetriesEnded { operator: Name("enrich".into()) }) },
        Why::Application { details: AnyValue::new(()) },
        Why::NotSimulated { reason: Name("`LOOKUP` in line 3 has no effect here".into()) },
    ];
    assert_all(Why::NAMES, all.iter().map(Why::name));
    let names = cluster.names();
    let lines = all.map(|why| format!("{}: {}\n", why.name(), names.why_inconclusive(&why)));
    let copy = |node_name: &str, how| DestroyedCopy {
        node: NodeId::new(1, 1),
        who: Name(node_name.to_string()),
        file: Name("receiver/transactions.log".to_string()),
        how,
        at: Instant::ZERO + Span::millis(5_100),
        fault: Some(1),
    };
    let wiped = copy("coordinator-1", DataLossKind::Wiped);
    let rotted = copy("coordinator-2", DataLossKind::Rotted);
    let file = Name("checkpoint/17".to_string());
    let copies = vec![copy("store-1", DataLossKind::NeverSynced)];
    let proofs = [
        LossProof::Quorum { voters: 3, logs: vec![wiped, rotted] },
        LossProof::Core { part: Name("store".into()) },
        LossProof::Checkpoint { checkpoint: 4, file, holders: Vec::new(), copies },
        LossProof::Outputs { log: copy("sink-system", DataLossKind::Overwritten) },
        LossProof::Assumption { outage, timeout },
    ];
    let proofs = proofs.map(|proof| describe_proof(&proof) + "\n");
    insta::assert_snapshot!(lines.concat() + &proofs.concat());
}

#[test]
fn every_invariant_is_stated() {
    let lines =
        Invariant::ALL.iter().map(|invariant| format!("{invariant}: {}\n", invariant.statement()));
    insta::assert_snapshot!(lines.collect::<String>());
}

#[test]
fn a_topic_says_what_its_readers_miss_or_see_twice_or_late() {
    let facts = TopicFacts {
        record_outcomes: Default::default(),
        assumptions: Vec::new(),
        findings: Default::default(),
        subprocesses: Default::default(),
        scenario: "page-views".to_string(),
        verdict: "failed (no-loss)".to_string(),
        held: false,
        sink: "publish".to_string(),
        isolation: "read-committed",
        aborted: 119,
        lost: 1,
        repeated: 2,
        late: 960,
        longest_wait: Span::millis(3_016),
        waited_for: "publish[0]".to_string(),
        compacted: 2_500,
        is_copy: false,
    };
    insta::assert_snapshot!(describe_topic(&facts).join("\n"));
}

#[test]
fn every_skipped_check_and_every_warning_has_its_sentence() {
    let cluster = Cluster::new();
    let name = |text: &str| Name(text.to_string());
    let [spout, bolt, sink] = ["words", "count", "publish"].map(name);
    let skipped = [
        Skipped::NotRepeated,
        Skipped::Unfinished,
        Skipped::AlreadyDecided,
        Skipped::EventTimeLost,
        Skipped::Overtaken,
        Skipped::UsesClock,
        Skipped::FailsInOtherOrder { error: UserText("too large".to_string()) },
        Skipped::NeedsCluster { component: name("enrich") },
        Skipped::DrawsDiffer { bolt: name("sample") },
        Skipped::InputRemoved,
        Skipped::Upgraded,
        Skipped::LargeInput { records: 2_000 },
        Skipped::EffectsRepeated { restarts: 1, replayed: 1_200 },
        Skipped::NoReference,
        Skipped::Abstained { reason: UserText("the check's own words".to_string()) },
        Skipped::RowsNotListed,
        Skipped::DiskDataLost,
        Skipped::UnknownState { bolt: name("count"), key: OutputRow(vec![7.into()]) },
        Skipped::UnstableRows,
        Skipped::NoSample,
    ];
    assert_all(Skipped::NAMES, skipped.iter().map(Skipped::name));
    let (time, partition, newest) = (Span::secs(40), 2, Some(name("2026-01-01 00:00:00.000")));
    let warnings = [
        Warning::NothingPublished { sink: sink.clone(), records: 300 },
        Warning::UserCode {
            component: sink.clone(),
            note: UserText("it has failed 2 of its tuples".into()),
        },
        Warning::WorkerEnds { component: sink.clone(), cause: UserText("Storm ends".into()) },
        Warning::StateExpires { sink: sink.clone(), effect: UserText("state expires".into()) },
        Warning::NoCheckpoints { effects: UserText("the first failure ends the job".into()) },
        Warning::LockWait { service: Name("db".into()), waited: Span::secs(3) },
        Warning::LockNotReleased { service: Name("db".into()), waited: Span::secs(60) },
        Warning::HeldBack { service: Name("out".into()), age: Span::secs(3) },
        Warning::TransactionsExpired { count: 3, timeout: Span::secs(10) },
        Warning::OutageExceedsTransactions { outage: Span::secs(62), timeout: Span::secs(60) },
        Warning::RecoveryOutlastsTtl {
            bolt: name("first"),
            state: name("seen"),
            ttl: Span::secs(1),
            delay: Span::secs(2),
        },
        Warning::GroupLeft { count: 2, service: name("events"), interval: Span::secs(300) },
        Warning::ProfileDiffers {
            engine: Name("Flink".into()),
            fault: Some(2),
            difference: UserText("no task fails".into()),
        },
        Warning::HighAvailabilityAssumed,
        Warning::FlinkKeepsWorker { left: 2 },
        Warning::StormKeepsWorker { left: 2 },
        Warning::KafkaKeepsLeader { broker: Name("broker-2".into()) },
        Warning::KafkaLacksReplicas { service: Name("out".into()) },
        Warning::KafkaMarkersWait { service: Name("out".into()) },
        Warning::KafkaConsumersWait { service: Name("out".into()) },
        Warning::KafkaShutsDown { service: Name("out".into()) },
        Warning::KafkaControllerShared { service: Name("out".into()) },
        Warning::FlinkLacksSlots { left: 2, needed: 3 },
        Warning::TransactionsLeft { sink: sink.clone(), count: 2 },
        Warning::FlinkDefect { place: name("line 6"), defect: UserText("a defect".into()) },
        Warning::FlinkDefectMet {
            place: name("line 6"),
            sink: sink.clone(),
            kind: name("lag-default"),
            defect: UserText("a defect".into()),
        },
        Warning::FlinkDefectUnsearched {
            place: name("line 6"),
            sink: sink.clone(),
            kind: name("lag-default"),
            defect: UserText("a defect".into()),
        },
        Warning::SpoutRanDry { spout: sink.clone(), tuples: 20 },
        Warning::FallsBehind { job: Name("enrich".into()), most: 26_700, arrive: 40_000 },
        Warning::WatermarkStood {
            bolt: bolt.clone(),
            time,
            spout: spout.clone(),
            topic: name("rates"),
            partition,
            newest,
            idles: false,
        },
        Warning::WatermarkStands {
            bolt,
            waiting: 300,
            spout,
            topic: name("rates"),
            partition,
            newest: None,
            idles: true,
        },
        Warning::NothingToLookUp { bolt: name("known"), service: name("words") },
        Warning::EmptyColumn {
            table: name("orders"),
            column: name("amount"),
            place: name("orders.jsonl"),
            cause: UserText("there is no field `amount`".into()),
        },
        Warning::NullColumns {
            sink: name("totals"),
            columns: name("`total`"),
            is_generated: true,
            cause: UserText("probably TRY_CAST to INT fails".into()),
        },
        Warning::MisreadTime {
            table: name("orders"),
            column: name("ms"),
            error: UserText("1,000 times too large".into()),
        },
        Warning::TightWatermark {
            table: name("orders"),
            delay: name("1 s"),
            records: 3,
            disorder: name("20 s"),
        },
        Warning::UnusedTimes { table: name("orders"), records: 3 },
        Warning::MetadataIgnored {
            table: name("orders"),
            column: name("offset"),
            place: name("orders.jsonl"),
        },
        Warning::RowsAfterCommit {
            sink: name("archive"),
            rows: 2,
            file: name("hr=1/part-3"),
            is_generated: false,
        },
        Warning::PartitionCommitFails {
            sink: name("archive"),
            error: UserText("no time".into()),
            is_generated: false,
        },
        Warning::SettingUnused { setting: name("sink.service"), is_database: false },
        Warning::SettingInapplicable { setting: name("ordered"), condition: name("`wait`") },
        Warning::KafkaSettingUnused { setting: name("services.bus.group"), is_for_spouts: true },
        Warning::UpstreamSettingUnused { setting: name("submit"), is_of_topic: false },
        Warning::CoarseScale { scale: 500, fitting: 20 },
        Warning::BacklogReported { setting: name("checkpoint.interval-during-backlog") },
        Warning::BugNotReached { bug: name("zombie-accepted") },
        Warning::UpgradeAnomaly {
            effect: name("lost"),
            component: name("count"),
            state: name("total"),
        },
        Warning::OpenFileChanged { sink: name("archive") },
        Warning::OpenFileAbandoned { sink: name("archive") },
        Warning::OpenFileHidden { sink: name("archive") },
        Warning::SavepointClaimed,
        Warning::RetriesEnded { operator: name("enrich") },
        Warning::StartsElsewhere {
            source: name("orders"),
            position: name("'latest-offset'"),
            has_offsets: true,
        },
        Warning::FailoverBehindSavepoint { sink: name("archive") },
        Warning::OffsetsNotCommitted { source: name("orders"), records: 4 },
        Warning::BugNotNoticed { bug: name("zombie-accepted"), times: 2 },
    ];
    assert_all(Warning::NAMES, warnings.iter().map(Warning::name));
    let names = cluster.names();
    let skipped = skipped.iter().map(|why| format!("{}: {}\n", why.name(), names.skip_reason(why)));
    let warnings =
        warnings.iter().map(|warning| format!("{}: {}\n", warning.name(), names.warning(warning)));
    insta::assert_snapshot!(skipped.chain(warnings).collect::<String>());
}
