//! Checkers: each reads observations and reports violated invariants.
//!
//! [`checker`] defines the interface, and [`stormglass_verdict`] the invariants and findings. Each
//! checker is a file that states what it verifies and what it does not. They are grouped by what
//! they check:
//!
//! * [`delivery_guarantee`]: no record is lost or counted twice, under each recovery mechanism.
//! * `control_plane`: Raft, the failure detector, restarts and fencing.
//! * `checkpoints`: the schedule and the files of checkpoints, and the stores.
//! * `data_plane`: tasks, queries and messages between workers.
//! * `connectors`: the external systems.
//!
//! A checker reports each violation. Only the table of [excuses](crate::excuses) can let it pass.
//!
//! To add a checker, implement `Checker` in a new file and add a line to the list below. A checker
//! receives all observations except the frequent ones, which it declares in `READS`.
//!
//! An *observation* is an event that a simulated process reports, and a *witness* is an observation
//! with its time and process. `Checkers` owns all checkers of a run and routes observations to
//! them. In the names of observations, a *cut* is a snapshot taken for a checkpoint.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_api::component::Sometimes;
use stormglass_api::ids::{CheckpointId, Root, TaskId};
use stormglass_api::log::InputLog;
use stormglass_cluster::connector::BoundConnector;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::detail::Detail;
use stormglass_cluster::quiet::QuietSkip;
use stormglass_format::budget::LossProof;
use stormglass_format::plan::PlannedAction;
use stormglass_reference::dataflow::Dataflow;
use stormglass_sim::fault::Fault;
use stormglass_sim::node::{MachineId, NodeId};
use stormglass_sim::time::Instant;
use stormglass_verdict::checks::{CheckFacts, CheckKind, Skipped};
use stormglass_verdict::evidence::Evidence;
use stormglass_verdict::expectations::Expectations;

use crate::checkers::checkpoints::{
    data_loss, early_expiry, files, local_recovery, obsolete_files, schedule, store_memory,
    tolerated_failures,
};
use crate::checkers::connectors::{
    cassandra, cassandra_sink, hdfs, kafka, lookups, old_transactions, postgres, rabbitmq_acks,
    rabbitmq_sink, rabbitmq_source, service_rules,
};
use crate::checkers::control_plane::{
    availability, catch_up, deactivation, false_suspicion, fencing, leader_decisions, leader_term,
    leader_waits, linearizability, membership, missed_failure, operations, permanent_failure,
    profile, raft, rebalance, restart_delay, restart_reason, stable_leader, task_ownership,
};
use crate::checkers::data_plane::{
    clocks, late_tuples, nonces, queryable_state, skipped_records, stall,
};
use crate::checkers::whole_input::{RunEnd, WholeInputCheck};
use crate::excuses::EXCUSES;
use crate::excuses::damage::DamagedService;
use crate::excuses::stalls::{PermanentError, RecordsGone, StateDestroyed};
use crate::outcome::DuplicateFacts;
use crate::outcome::record_outcomes::{OutcomeRule, RecordOutcome};
use crate::outcome::{ErrorFacts, InconclusiveReason, LateRecord, Overload, RunFindings, Why};

pub mod checker;
pub(crate) mod checkpoints;
pub(crate) mod connectors;
pub(crate) mod control_plane;
pub(crate) mod data_plane;
mod deadlines;
pub mod delivery_guarantee;
mod serving_leader;
pub(crate) mod succession;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod whole_input;

use checker::{Checker, ClusterSnapshot, FaultEffects, Frequent, RunDescription, ServiceAddresses};
use checkpoints::files::{DurableFilesChecker, FileDefect};
use data_plane::audit::AuditCheck;
use data_plane::late_tuples::LateReports;
use delivery_guarantee::Recovery;
use delivery_guarantee::barriers::snapshot::CheckerSnapshot;
use delivery_guarantee::mechanism::StoredRows;
use stormglass_reference::event_time::LateEntry;
use stormglass_reference::expected_outputs::SinkOutput;
use stormglass_verdict::finding::{Finding, Subject, Violation, Witness};
use stormglass_verdict::pending::{Obstacle, Pending, UnfinishedRun};
use stormglass_verdict::report::{CheckedEvent, Findings};
use succession::Succession;

/// Whether checker `C` has declared in `READS` that it reads this kind of frequent observation.
#[inline(always)]
const fn reads<C: Checker>(kind: Frequent) -> bool {
    let declared = const { Frequent::bits(C::READS) };
    declared & 1 << kind as u16 != 0
}

/// Declares the common checkers. They receive each observation in the listed order.
macro_rules! checkers {
    ($($name:ident: $checker:ty,)+) => {
        /// Checkers that apply to every run, regardless of the recovery mechanism.
        #[derive(Clone, Debug)]
        struct Common {
            $($name: $checker,)+
        }

        impl Common {
            /// Invariants of each checker.
            #[cfg(test)]
            const INVARIANTS: &[&[stormglass_verdict::finding::Invariant]] =
                &[$(<$checker>::INVARIANTS,)+];
            /// Type name of each checker, and the frequent observations that it declares.
            #[cfg(test)]
            const READS: &[(&str, &[Frequent])] = &[$((stringify!($checker), <$checker>::READS),)+];

            fn new(run: &RunDescription) -> Self {
                Common { $($name: <$checker>::new(run),)+ }
            }
            fn succeed(&mut self, old: Self, start: &Succession) {
                $(self.$name.succeed(old.$name, start);)+
            }
            #[inline]
            fn on_executed(
                &mut self,
                at: Instant, node: NodeId,
                batch: &[Observation],
                findings: &mut Findings,
            ) {
                $(if reads::<$checker>(Frequent::Executed) {
                    self.$name.on_executed(at, node, batch, findings);
                })+
            }
            /// Passes observations of one kind to the checkers that read it. Each caller passes a
            /// constant `kind`, so the compiler removes the other checkers.
            #[inline(always)]
            fn on_frequent(
                &mut self,
                kind: Frequent,
                at: Instant,
                node: NodeId,
                batch: &[Observation],
                findings: &mut Findings,
            ) {
                $(if reads::<$checker>(kind) {
                    for &observation in batch {
                        let witness = Witness { at, node, observation };
                        self.$name.on_observation(&mut findings.begin_event(witness));
                    }
                })+
            }
            fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
                $(self.$name.on_observation(event);)+
            }
            fn on_cluster_snapshot(&mut self, view: &ClusterSnapshot<'_>, findings: &mut Findings) {
                $(self.$name.on_cluster_snapshot(view, findings);)+
            }
            fn has_open_deadline(&self, view: &ClusterSnapshot<'_>) -> bool {
                $(self.$name.has_open_deadline(view))||+
            }
            fn on_detail(&mut self, node: NodeId, detail: &Detail) {
                $(self.$name.on_detail(node, detail);)+
            }
            fn on_fault(&mut self, effects: &FaultEffects) {
                $(self.$name.on_fault(effects);)+
            }
            fn on_skip(&mut self, skip: QuietSkip) {
                $(self.$name.on_skip(skip);)+
            }
            fn finish(&mut self, findings: &mut Findings) {
                $(self.$name.finish(findings);)+
            }
            fn undecided(&self) -> Option<&Why> {
                None$(.or_else(|| self.$name.undecided()))+
            }
        }
    };
}

checkers! {
    raft: raft::RaftChecker,
    linearizability: linearizability::LinearizabilityChecker,
    suspicions: false_suspicion::SuspicionChecker,
    owners: task_ownership::SingleOwnerChecker,
    tolerance: tolerated_failures::ToleranceChecker,
    queries: queryable_state::QueryChecker,
    fencing: fencing::FencingChecker,
    poison_input: skipped_records::PoisonInputChecker,
    data_loss: data_loss::LossProofs,
    availability: availability::AvailabilityChecker,
    catch_up: catch_up::CatchUpChecker,
    files: files::DurableFilesChecker,
    local_recovery: local_recovery::LocalRecoveryChecker,
    restarts: restart_reason::RestartReasonChecker,
    decisions: leader_decisions::DecisionChecker,
    waits: leader_waits::LeaderWaitChecker,
    restart_delay: restart_delay::RestartStrategyChecker,
    profile: profile::ProfileChecker,
    permanent_failure: permanent_failure::PermanentFailureChecker,
    missed_failure: missed_failure::DetectionChecker,
    leader_term: leader_term::LeaderTermChecker,
    stall: stall::StallChecker,
    clocks: clocks::ClockChecker,
    memory: store_memory::MemoryChecker,
    members: membership::MembershipChecker,
    brokers: kafka::BrokerChecker,
    queues: rabbitmq_source::InputQueueChecker,
    messages: rabbitmq_sink::OutputQueueChecker,
    tables: lookups::TableChecker,
    table_updates: cassandra::TableUpdateChecker,
    table_outputs: cassandra_sink::TableOutputChecker,
    queue_acks: rabbitmq_acks::QueueAckChecker,
    old_transactions: old_transactions::OldTransactionChecker,
    growing_files: hdfs::GrowingFilesChecker,
    activity: deactivation::ActivityChecker,
    databases: postgres::DatabaseViewChecker,
    nonces: nonces::NonceChecker,
    schedule: schedule::ScheduleChecker,
    early_expiry: early_expiry::EarlyExpiryChecker,
    obsolete_files: obsolete_files::ObsoleteFileChecker,
    stable_leader: stable_leader::StableLeaderChecker,
    rebalance: rebalance::RebalanceChecker,
    operations: operations::OperationChecker,
    services: service_rules::ServiceRules,
}

/// All checkers of one deployment of a job, and their findings.
#[derive(Clone, Debug)]
pub(crate) struct Checkers {
    pub(crate) dataflow: Arc<Dataflow>,
    common: Common,
    pub(crate) recovery: Recovery,
    pub(crate) audit: AuditCheck,
    pub(crate) whole_input: WholeInputCheck,
    late: LateReports,
    /// The bolt task and the record of each failed tuple that nothing replays.
    pub(crate) failed_tuples: Vec<(TaskId, Root)>,
    /// Whether each situation that code reports with `Sometimes` has occurred.
    sometimes: BTreeMap<&'static str, bool>,
    /// Whether a checker had an open deadline at the last cluster snapshot.
    pub(crate) has_open_deadline: bool,
    injected: FaultEffects,
    findings: Findings,
    /// Whether the next deployment's checkers verify the transactions that are still open.
    defers_commits: bool,
    stores: Vec<NodeId>,
    services: ServiceAddresses,
}

impl Checkers {
    pub(crate) fn new(run: &RunDescription) -> Self {
        let mut findings = Findings::new(Arc::clone(&run.dataflow.topology), EXCUSES);
        let network = &run.scenario.network;
        if network.loss.0 > 0 || network.worker_bandwidth.is_some() {
            findings.reported.evidence.add(permanent_failure::LossyNetwork);
        }
        Checkers {
            dataflow: Arc::clone(&run.dataflow),
            common: Common::new(run),
            recovery: Recovery::new(run),
            audit: AuditCheck::new(run),
            whole_input: WholeInputCheck::new(run),
            late: LateReports::default(),
            failed_tuples: Vec::new(),
            sometimes: BTreeMap::new(),
            has_open_deadline: false,
            injected: FaultEffects { clock_ppm: run.clock_ppm, ..FaultEffects::default() },
            findings,
            defers_commits: false,
            stores: run.stores.clone(),
            services: run.services.clone(),
        }
    }

    /// Initializes the checkers for a run that starts from another run's savepoint.
    pub(crate) fn inherit(
        &mut self,
        log: &InputLog,
        savepoint: CheckpointId,
        snapshot: &CheckerSnapshot,
    ) {
        self.recovery.inherit(savepoint, snapshot);
        // The replays of the earlier deployment are unknown.
        self.whole_input.exact = None;
        if snapshot.stems_from_offsets() {
            // These offsets refer to the compacted log.
            self.whole_input.uncompacted = None;
        }
        self.common.databases.inherit(log, snapshot.positions());
    }

    /// Inherits what the previous deployment's checkers know about services and faults.
    pub(crate) fn succeed(&mut self, old: Checkers, start: &Succession) {
        self.sometimes = old.sometimes();
        for damaged in old.findings.reported.evidence.all::<DamagedService>() {
            self.evidence().add(damaged.clone());
        }
        self.common.succeed(old.common, start);
        self.recovery.barriers_mut().succeed(old.recovery.barriers().clone(), start);
        (self.whole_input.exact, self.injected) = (None, old.injected);
        if !start.mixes_results {
            self.late = old.late;
        }
        self.share_fault_effects();
    }

    /// Processes a report on a transaction of an earlier deployment, and returns the outputs that
    /// become visible. `renumbered` is the same report, with the old task replaced by its successor
    /// `heir`.
    pub(crate) fn on_earlier_transaction(
        &mut self,
        deployment: usize,
        witness: Witness,
        heir: TaskId,
        renumbered: Observation,
    ) -> Vec<SinkOutput> {
        if !matches!(renumbered, Observation::PreCommitted { .. }) {
            let event = Witness { observation: renumbered, ..witness };
            self.common.old_transactions.on_observation(&mut self.findings.begin_event(event));
        }
        let checker = self.recovery.barriers_mut();
        checker.on_earlier_transaction(deployment, heir, witness, &mut self.findings)
    }

    /// Swaps the state of the service checks that jobs share with `other`.
    pub(crate) const fn swap_shared_tables(&mut self, other: &mut Self) {
        std::mem::swap(&mut self.common.services.shared, &mut other.common.services.shared);
    }

    /// Leaves the open transactions of a cancelled job to the checkers of its next deployment.
    pub(crate) fn defer_commits(&mut self) {
        self.defers_commits = true;
        self.recovery.barriers_mut().defers_commits = true;
    }

    /// Processes an observation that `node` reported at true time `at`.
    #[inline]
    pub(crate) fn on_observation(&mut self, at: Instant, node: NodeId, observation: &Observation) {
        let batch = std::slice::from_ref(observation);
        match observation {
            Observation::Executed { .. } => self.on_executed(at, node, batch),
            Observation::Staged { .. } => self.on_staged(at, node, batch),
            Observation::Heard { .. } => self.on_frequent(Frequent::Heard, at, node, batch),
            Observation::GroupCut { .. } | Observation::OperatorCut { .. } => {
                self.on_snapshots(at, node, batch);
            }
            Observation::Stepped { .. } => self.on_frequent(Frequent::Stepped, at, node, batch),
            Observation::Accepted { .. } => self.on_frequent(Frequent::Accepted, at, node, batch),
            Observation::Raft(_) => self.on_frequent(Frequent::Raft, at, node, batch),
            Observation::Applied { .. } => self.on_frequent(Frequent::Applied, at, node, batch),
            _ => self.on_other(at, node, observation),
        }
    }

    /// Fast path for [`Observation::GroupCut`] or [`Observation::OperatorCut`]. Each checkpoint
    /// produces many.
    #[inline]
    pub(crate) fn on_snapshots(&mut self, at: Instant, node: NodeId, batch: &[Observation]) {
        match batch {
            [Observation::GroupCut { .. }, ..] => {
                self.on_frequent(Frequent::GroupCut, at, node, batch)
            }
            _ => self.on_frequent(Frequent::OperatorCut, at, node, batch),
        }
        self.recovery.on_snapshot_state(at, node, batch);
    }

    /// Fast path for [`Observation::Executed`], the most frequent observation. Takes all inputs of
    /// a batch.
    #[inline]
    pub(crate) fn on_executed(&mut self, at: Instant, node: NodeId, batch: &[Observation]) {
        self.findings.now = at;
        self.common.on_executed(at, node, batch, &mut self.findings);
        self.recovery.on_executed(at, node, batch, &mut self.findings);
        if let Some(exact) = &mut self.whole_input.exact {
            batch.iter().for_each(|observation| exact.on_observation(observation));
        }
    }

    /// Fast path for [`Observation::Staged`]. Takes outputs of one transaction.
    #[inline]
    pub(crate) fn on_staged(&mut self, at: Instant, node: NodeId, batch: &[Observation]) {
        self.on_frequent(Frequent::Staged, at, node, batch);
        self.recovery.on_staged(batch);
    }

    #[inline(always)]
    pub(crate) fn on_frequent(
        &mut self,
        kind: Frequent,
        at: Instant,
        node: NodeId,
        batch: &[Observation],
    ) {
        self.findings.now = at;
        self.common.on_frequent(kind, at, node, batch, &mut self.findings);
    }

    /// Handles a task's snapshot, source position or acknowledgement, or an infrequent observation.
    #[inline(never)]
    pub(crate) fn on_other(&mut self, at: Instant, node: NodeId, observation: &Observation) {
        let batch = std::slice::from_ref(observation);
        let witness = Witness { at, node, observation: *observation };
        match observation {
            Observation::Cut { .. } => self.on_frequent(Frequent::Cut, at, node, batch),
            Observation::Position { .. } => self.on_frequent(Frequent::Position, at, node, batch),
            Observation::CheckpointAcked { .. } => {
                self.on_frequent(Frequent::CheckpointAcked, at, node, batch)
            }
            _ => self.common.on_observation(&mut self.findings.begin_event(witness)),
        }
        self.audit.on_observation(node, observation);
        if let Some(exact) = &mut self.whole_input.exact {
            exact.on_observation(observation);
        }
        if let Some(observation) = self.common.brokers.as_sinks_see(*observation) {
            let witness = Witness { observation, ..witness };
            self.recovery.on_observation(&mut self.findings.begin_event(witness));
        }
    }

    /// Processes a report that does not fit into an observation.
    pub(crate) fn on_detail(&mut self, node: NodeId, detail: &Detail) {
        if let Detail::Late { task, execution: (root, child, _), tuple } = detail
            && tuple.kind.is_late_tuple()
        {
            self.recovery.on_late(*task, *root, *child);
        }
        match detail {
            // An enabled oracle finds late tuples itself. It is disabled mid-run only if the run
            // has failed or has no verdict.
            Detail::Late { .. } if self.recovery.oracle_results().is_some() => {}
            Detail::Late { task, execution, tuple } => self.late.add(*task, *execution, tuple),
            Detail::UntrackedFailed { task, root } => self.failed_tuples.push((*task, *root)),
            Detail::TimerOverdue { bolt, watermark, due } => {
                self.audit.auditor.on_overdue_timer(*bolt, *watermark, *due);
            }
            _ => {}
        }
        self.common.on_detail(node, detail);
    }

    /// Passes a report of any type to the checker that reads it.
    pub(crate) fn on_report(&mut self, at: Instant, node: NodeId, report: &dyn std::any::Any) {
        self.findings.now = at;
        if let Some(event) = report.downcast_ref() {
            return self.audit.on_event(node, event, &mut self.findings);
        }
        if let Some(&Sometimes { name, condition }) = report.downcast_ref() {
            *self.sometimes.entry(name).or_default() |= condition;
            return;
        }
        if let Some(failure) = report.downcast_ref() {
            return self.common.poison_input.on_subprocess_failure(failure);
        }
        if let Some(expected) = &mut self.findings.expected
            && let Some(state) = report.downcast_ref()
        {
            return expected.add_saved(state);
        }
        self.common.services.on_report(node, report, &mut self.findings);
    }

    /// Returns whether each declared or reported situation was reached.
    pub(crate) fn sometimes(&self) -> BTreeMap<&'static str, bool> {
        let topology = &self.dataflow.topology;
        let of_components = topology.components().iter().flat_map(|component| &component.sometimes);
        let of_services =
            topology.services().iter().flat_map(|service| service.connector().sometimes());
        let mut reached = self.sometimes.clone();
        for &name in of_components.chain(of_services) {
            reached.entry(name).or_default();
        }
        reached
    }

    /// Disables the audit and the re-execution of user code, in a run whose verdict is not used.
    pub(crate) fn disable_oracle(&mut self) {
        self.recovery.disable_oracle();
        self.audit.is_off = true;
        self.audit.auditor.forget_keys();
    }

    /// Whether a result checksum differs, so that the run must be repeated with whole tables.
    pub(crate) fn needs_tables(&self) -> bool {
        self.findings.needs_tables
    }

    pub(crate) fn on_fault(&mut self, action: &PlannedAction) {
        self.injected.add(action);
        self.share_fault_effects();
    }

    /// Handles a fault that has destroyed durable data on a machine, or is armed to do so.
    pub(crate) fn on_damaged_disk(&mut self, at: Instant, machine: MachineId) {
        let uses_disk = |nodes: &[NodeId]| nodes.iter().any(|node| node.machine == machine);
        for processes in self.services.0.iter().filter(|processes| uses_disk(processes)) {
            let damaged = DamagedService { at, processes: processes.clone() };
            self.findings.reported.evidence.add(damaged);
        }
        self.injected.is_store_damaged |= uses_disk(&self.stores);
        self.share_fault_effects();
    }

    fn share_fault_effects(&mut self) {
        self.common.on_fault(&self.injected);
        self.recovery.on_fault(&self.injected);
    }

    /// Handles one step of a fault. Unlike the planned action, a step names the affected machine.
    pub(crate) fn on_fault_step(&mut self, step: &Fault) {
        self.common.local_recovery.on_fault_step(step);
    }

    pub(crate) fn on_cluster_snapshot(&mut self, snapshot: &ClusterSnapshot<'_>) {
        self.findings.now = snapshot.now;
        self.common.on_cluster_snapshot(snapshot, &mut self.findings);
        self.has_open_deadline = self.common.has_open_deadline(snapshot);
        snapshot.file_defects.iter().for_each(|file| self.check_file(file));
    }

    pub(crate) fn on_skip(&mut self, skip: QuietSkip) {
        self.common.on_skip(skip);
    }

    /// Checks a file that is reported as lost or not durable.
    pub(crate) fn check_file(&mut self, file: &FileDefect) {
        match file {
            FileDefect::Lost(proof) if !self.common.data_loss.is_sound(proof) => {
                DurableFilesChecker::report_lost(proof, &mut self.findings);
            }
            file => DurableFilesChecker::report_not_durable(file, &mut self.findings),
        }
    }

    /// Checks the final rows of a service, as it would return them after a restart, or records why
    /// there are none.
    pub(crate) fn on_final_rows(&mut self, service: &str, rows: Result<StoredRows, Skipped>) {
        let result = rows.and_then(|rows| {
            self.recovery.barriers_mut().check_final_rows(&rows, &mut self.findings)
        });
        self.findings
            .checks
            .push(CheckFacts::new(CheckKind::FinalRows, result).with_subject(service));
    }

    pub(crate) fn report(&mut self, subject: Subject, finding: Finding) {
        self.findings.report(subject, finding, []);
    }

    /// As `report`, at a time after the last observation.
    pub(crate) fn report_at(&mut self, now: Instant, subject: Subject, finding: Finding) {
        self.findings.now = now;
        self.report(subject, finding);
    }

    /// Starts recording the oracle's expected rows for a trace, and its steps too unless
    /// `is_brief`.
    pub(crate) fn keep_expectations(&mut self, is_brief: bool) {
        let expectations =
            if is_brief { Expectations::without_steps() } else { Expectations::default() };
        self.findings.expected = Some(Box::new(expectations));
    }

    pub(crate) fn expectations(&self) -> Option<&Expectations> {
        self.findings.expected.as_deref()
    }

    /// Runs the checks that need the whole run.
    pub(crate) fn finish(&mut self) {
        if let Some(at) = self.aborted_at()
            && !self.defers_commits
        {
            self.recovery.on_abandoned(at, self.findings.now);
        }
        self.common.finish(&mut self.findings);
        let is_complete = self.is_complete() && self.recovery.has_finished();
        self.common
            .databases
            .compare(is_complete && self.aborted_at().is_none(), &mut self.findings);
        if is_complete && self.aborted_at().is_none() {
            self.common.brokers.check_acknowledged(&mut self.findings);
        }
        self.recovery.finish(&mut self.findings);
        if self.killed_at().is_some() && !self.recovery.has_finished() {
            self.recovery.check_uncommitted_reads(&mut self.findings);
            self.findings.record_check(CheckKind::AfterLastCommit, Err(Skipped::Unfinished));
        }
        self.audit.finish(&mut self.findings);
        let undecided = self.common.undecided().map(|_| Skipped::AlreadyDecided);
        self.findings.record_check(CheckKind::Cluster, undecided.map_or(Ok(()), Err));
    }

    /// Compares the sinks' final tables with those computed from the whole input.
    pub(crate) fn compare_tables(&mut self, end: &RunEnd<'_>) {
        let late =
            self.recovery.oracle_results().map_or(&self.late.entries[..], |results| results.late);
        self.whole_input.finish(&*self.recovery, &self.audit, late, end, &mut self.findings);
    }

    pub(crate) fn record_check(&mut self, check: CheckKind, result: Result<(), Skipped>) {
        self.findings.record_check(check, result);
    }

    /// Returns the checks that ran and those that were skipped.
    pub(crate) fn checks(&self) -> Vec<CheckFacts> {
        if !self.findings.checks.is_empty() {
            return self.findings.checks.clone();
        }
        use CheckKind::{Cluster, NoDuplicate, NoLoss, Outputs, State, WholeInput};
        let checks = [NoLoss, NoDuplicate, State, Outputs, WholeInput, Cluster].into_iter();
        checks.map(|check| CheckFacts::new(check, Err(Skipped::AlreadyDecided))).collect()
    }

    /// Returns the records that arrived too late for a bolt, and the number of distinct ones.
    pub(crate) fn late_records(&self) -> (Vec<LateRecord>, u64) {
        let late: &[LateEntry] =
            self.recovery.oracle_results().map_or(&self.late.entries, |results| results.late);
        late_tuples::late_records(late, |root| self.dataflow.topology.record_name(root))
    }

    /// Whether the job has an error that ends the run at once.
    pub(crate) fn has_fatal_error(&self) -> bool {
        self.common.poison_input.fatal_error().is_some()
    }

    /// Returns the facts that excuses read, so that the simulator can add to them.
    pub(crate) const fn evidence(&mut self) -> &mut Evidence {
        &mut self.findings.reported.evidence
    }

    /// Returns the violations without an excuse, in the order of discovery.
    pub(crate) fn violations(&self) -> &[Violation] {
        self.findings.violations()
    }

    /// Whether the whole input is processed (or the job has ended), and all outputs are visible or
    /// known to be lost.
    pub(crate) fn is_complete(&self) -> bool {
        self.recovery.pending().is_none()
    }

    /// Whether the run must continue to see a broker's replicas get in sync, or get its records.
    pub(crate) fn awaits_replicas(&self) -> bool {
        self.common.brokers.awaits_replicas()
    }

    /// Returns the time at which the job failed permanently or was killed, if it did.
    pub(crate) fn aborted_at(&self) -> Option<Instant> {
        self.failure().map(|(at, _)| *at).or(self.killed_at())
    }

    /// Returns what the control plane of a profile has done.
    pub(crate) fn profile(&self) -> &profile::ProfileChecker {
        &self.common.profile
    }

    /// Returns the time and cause of the job's permanent failure.
    pub(crate) fn failure(&self) -> Option<&(Instant, Why)> {
        self.common.restart_delay.permanent_failure().or(self.common.poison_input.fatal_error())
    }

    pub(crate) fn killed_at(&self) -> Option<Instant> {
        self.common.activity.killed_at()
    }

    /// Returns the record outcomes for the data that is provably gone.
    pub(crate) fn destroyed_data(&self) -> Vec<RecordOutcome> {
        let mut record_outcomes = self.recovery.destroyed_data();
        if let Some(loss) =
            record_outcomes.iter_mut().rfind(|loss| loss.rule == OutcomeRule::DestroyedCheckpoint)
        {
            loss.proofs = self.checkpoint_loss_proofs();
        }
        let committed = |partition| self.recovery.committed_offset(partition);
        record_outcomes.extend(
            self.common.poison_input.dropped_records(committed).filter(|_| !self.is_complete()),
        );
        record_outcomes
    }

    /// Returns the records that queues have removed, so that their spouts cannot read them.
    pub(crate) fn removed_records(&self) -> BTreeSet<Root> {
        let spouts = self.dataflow.topology.spouts();
        spouts.flat_map(|spout| self.recovery.removed_records(spout)).collect()
    }

    /// Returns the work that keeps [`Checkers::is_complete`] false.
    pub(crate) fn pending(&self) -> Option<Pending> {
        let pending = self.recovery.pending()?;
        let committed = |partition| self.recovery.committed_offset(partition);
        let input_pending = match pending {
            Pending::Outputs { .. } => None,
            _ => self.common.poison_input.pending(committed),
        };
        Some(input_pending.unwrap_or(pending))
    }

    /// Accepts the runner's proof that data is permanently lost. Ignores a proof whose destroyed
    /// copies do not support its claim.
    pub(crate) fn on_loss_proof(&mut self, proof: LossProof) {
        if !self.common.data_loss.is_sound(&proof) {
            return;
        }
        if let LossProof::Outputs { log } = &proof {
            self.recovery.on_output_log_destroyed(log);
        }
        self.evidence().add(proof);
    }

    fn checkpoint_loss_proofs(&self) -> Vec<LossProof> {
        self.common.data_loss.for_checkpoints(&self.findings.reported.evidence)
    }

    /// Returns the records on which a spout or bolt returned an error.
    pub(crate) fn errors(&self) -> Vec<ErrorFacts> {
        self.common.poison_input.errors()
    }

    /// Reports a run that did not finish within `phases.recovery`, with the evidence on its state
    /// and its input.
    pub(crate) fn on_unfinished(&mut self, mut unfinished: UnfinishedRun) {
        if self.common.activity.is_inactive() && unfinished.pending != Pending::Stop {
            unfinished.obstacle = Some(Obstacle::Inactive);
        }
        let now = self.findings.now;
        if self.recovery.is_state_lost() {
            let proofs = self.checkpoint_loss_proofs();
            self.evidence().add(StateDestroyed(proofs));
        }
        let input = &self.common.poison_input;
        if self.has_lost_needed_records() {
            self.evidence().add(RecordsGone(Vec::new()));
        } else if let Some(reason) = input.proof().or_else(|| input.replay_proof(now)) {
            self.evidence().add(PermanentError(reason));
        }
        let evidence = &self.findings.reported.evidence;
        let ends_commits =
            |proof: &LossProof| matches!(proof, LossProof::Quorum { .. } | LossProof::Core { .. });
        if evidence.all().any(ends_commits) && !evidence.has::<Overload>() {
            self.recovery.on_abandoned(now, now);
        }
        let subject = match (unfinished.crash_loop, unfinished.pending) {
            (Some(failing), _) => Subject::Role(failing.role),
            (None, Pending::Outputs { task, .. }) => self.dataflow.subject(task),
            (None, Pending::RecordFails { component, .. }) => self.dataflow.subject_of(component),
            (None, _) => Subject::Cluster,
        };
        self.findings.report(subject, Finding::Unfinished { what: unfinished }, []);
    }

    /// Whether the broker has dropped records that a source still needs.
    pub(crate) fn has_lost_needed_records(&self) -> bool {
        let committed = |partition| self.recovery.committed_offset(partition);
        self.common.poison_input.dropped_records(committed).is_some()
    }

    /// Returns the sink and the record of each output that a broker has lost under at-most-once.
    pub(crate) fn lost_outputs(&self) -> Vec<(String, Root)> {
        self.common.brokers.lost_outputs()
    }

    /// Returns what the run has repeated or lost within its guarantee.
    pub(crate) fn duplicates(&self) -> DuplicateFacts {
        let facts = self.recovery.duplicates();
        DuplicateFacts { lost: facts.lost + self.lost_outputs().len() as u64, ..facts }
    }

    /// Returns all that the checkers have found.
    pub(crate) fn findings(&self) -> RunFindings {
        let mut findings = self.findings.reported.clone();
        if let Some(why) = self.common.undecided() {
            findings.inconclusive_reasons.insert(0, InconclusiveReason::undecided(why.clone()));
        } else if let Some((_, why)) = self.failure()
            && !self.defers_commits
        {
            findings.inconclusive_reasons.insert(0, InconclusiveReason::job_failed(why.clone()));
        }
        findings
    }
}
