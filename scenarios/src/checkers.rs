//! Checkers: each reads observations and reports broken invariants.
//!
//! [`checker`] has the interface, [`finding`] the invariants and the ways to break them, and
//! [`pending`] the work that a run has not finished. Each checker is a file that states what it
//! verifies and what it does not. They are grouped by what they check:
//!
//! * [`recovery`]: no record is lost or counted twice, under each recovery mechanism.
//! * `control_plane`: Raft, the failure detector, restarts and fencing.
//! * `checkpoints`: the files of checkpoints, and the stores.
//! * `data_plane`: tasks, queries and messages between workers.
//! * `connectors`: the external systems.
//!
//! To add a checker, implement `Checker` in a file of its own and add a line to the list below.

use std::sync::Arc;

use stormglass_engine::model::ids::CheckpointId;
use stormglass_engine::model::log::InputLog;
use stormglass_engine::observation::Observation;
use stormglass_engine::observation::detail::Detail;
use stormglass_format::budget::Proof;
use stormglass_format::plan::PlannedAction;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;

use crate::checkers::checkpoints::{data_loss, files, store_memory, tolerated_failures};
use crate::checkers::connectors::{
    cassandra, hdfs, kafka, lookups, postgres, rabbitmq_sink, rabbitmq_source,
};
use crate::checkers::control_plane::{
    availability, deactivation, false_suspicion, fencing, leader_term, linearizability, membership,
    missed_failure, raft, restart_delay, restart_reason, task_ownership,
};
use crate::checkers::data_plane::{late_tuples, nonces, queryable_state, skipped_records, stall};
use crate::oracle::dataflow::Dataflow;
use crate::oracle::whole_input::{RunEnd, WholeInputCheck};
use crate::outcome::{CheckFacts, CheckKind, ErrorFacts, LateRecord, Skipped, Unjudged, Why};

pub mod checker;
pub(crate) mod checkpoints;
pub(crate) mod connectors;
pub(crate) mod control_plane;
pub(crate) mod data_plane;
pub mod finding;
pub mod pending;
pub mod recovery;
#[cfg(test)]
mod tests;

use checker::{Checker, Conditions, Findings, Inflicted, Look, Seen};
use checkpoints::files::{FileLook, Files};
use data_plane::late_tuples::{Late, LateReports};
use finding::{Finding, Subject, Violation, Witness};
use pending::{Pending, Standstill};
use recovery::Recovery;
use recovery::barriers::snapshot::CheckerSnapshot;

/// Lists the checkers. They see each observation in this order.
macro_rules! checkers {
    ($($name:ident: $checker:ty,)+) => {
        /// Those that check every run, whatever it recovers by.
        #[derive(Clone, Debug)]
        struct Common {
            $($name: $checker,)+
        }

        impl Common {
            /// The invariants of each.
            #[cfg(test)]
            const INVARIANTS: &[&[finding::Invariant]] = &[$(<$checker>::INVARIANTS,)+];

            fn new(run: &Conditions) -> Self {
                Common { $($name: <$checker>::new(run),)+ }
            }
            #[inline]
            fn executed(&mut self, all: &[Observation]) {
                $(self.$name.executed(all);)+
            }
            #[inline]
            fn heard(&mut self, seen: &mut Seen<'_>) {
                $(self.$name.heard(seen);)+
            }
            fn observed(&mut self, seen: &mut Seen<'_>) {
                $(self.$name.observed(seen);)+
            }
            fn looked(&mut self, look: &Look<'_>, findings: &mut Findings) {
                $(self.$name.looked(look, findings);)+
            }
            fn on_detail(&mut self, node: NodeId, detail: &Detail) {
                $(self.$name.on_detail(node, detail);)+
            }
            fn on_fault(&mut self, inflicted: &Inflicted) {
                $(self.$name.on_fault(inflicted);)+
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
    raft: raft::Raft,
    linear: linearizability::Linear,
    suspicions: false_suspicion::Suspicions,
    owners: task_ownership::Owners,
    tolerance: tolerated_failures::Tolerance,
    queries: queryable_state::Queries,
    fencing: fencing::Fencing,
    poison_input: skipped_records::PoisonInput,
    excuses: data_loss::Excuses,
    available: availability::Available,
    files: files::Files,
    restarts: restart_reason::Restarts,
    delays: restart_delay::Delays,
    silence: missed_failure::Silence,
    following: leader_term::Following,
    stall: stall::Stall,
    memory: store_memory::Memory,
    members: membership::Members,
    brokers: kafka::Brokers,
    queues: rabbitmq_source::Queues,
    messages: rabbitmq_sink::Messages,
    tables: lookups::Tables,
    table_updates: cassandra::TableUpdates,
    growing_files: hdfs::GrowingFiles,
    activity: deactivation::Activity,
    databases: postgres::Databases,
    nonces: nonces::Nonces,
}

/// All checkers of one run.
#[derive(Clone, Debug)]
pub(crate) struct Checkers {
    pub(crate) dataflow: Arc<Dataflow>,
    common: Common,
    pub(crate) recovery: Recovery,
    whole_input: WholeInputCheck,
    late: LateReports,
    inflicted: Inflicted,
    findings: Findings,
    /// What was missing at the end, though nothing more could be done.
    stuck: Option<Standstill>,
    /// Why the input kept the run from finishing, if that was proved.
    excused: Option<Unjudged>,
    /// Why the job's own settings keep it from reading all of its input.
    pub(crate) held: Option<Why>,
}

impl Checkers {
    /// Before the first observation of a run.
    pub(crate) fn new(run: &Conditions) -> Self {
        Checkers {
            dataflow: Arc::clone(&run.dataflow),
            common: Common::new(run),
            recovery: Recovery::new(run),
            whole_input: WholeInputCheck::new(run),
            late: LateReports::default(),
            inflicted: Inflicted { clock_ppm: run.clock_ppm, ..Inflicted::default() },
            findings: Findings::default(),
            stuck: None,
            excused: None,
            held: None,
        }
    }

    /// The run starts from a savepoint of another run.
    pub(crate) fn inherit(
        &mut self,
        log: &InputLog,
        savepoint: CheckpointId,
        known: &CheckerSnapshot,
    ) {
        self.recovery.inherit(savepoint, known);
        self.common.databases.inherit(log, known.positions());
    }

    /// Takes note of an observation, which `node` made at the true time `at`.
    #[inline]
    pub(crate) fn observed(&mut self, at: Instant, node: NodeId, what: &Observation) {
        let one = std::slice::from_ref(what);
        match what {
            Observation::Executed { .. } => self.executed(at, node, one),
            Observation::Staged { .. } => self.staged(at, one),
            Observation::Heard { .. } => self.heard(Witness { at, node, what: *what }),
            Observation::GroupCut { .. } | Observation::OperatorCut { .. } => {
                self.cut(at, node, one);
            }
            Observation::Stepped { .. } => self.stepped(Witness { at, node, what: *what }),
            _ => self.seldom(at, node, what),
        }
    }

    /// Takes note of [`Observation::Heard`], which is most of what a cluster at rest does.
    #[inline]
    pub(crate) fn heard(&mut self, seen: Witness) {
        self.common.heard(&mut self.findings.at(seen));
    }

    /// Takes note of [`Observation::GroupCut`] and [`Observation::OperatorCut`]: each checkpoint
    /// makes many of them, and they concern nobody but who follows the records.
    #[inline]
    pub(crate) fn cut(&mut self, at: Instant, node: NodeId, all: &[Observation]) {
        self.findings.now = at;
        self.recovery.cut((at, node), all);
    }

    /// Takes note of [`Observation::Stepped`]: each task makes several for each checkpoint.
    #[inline]
    pub(crate) fn stepped(&mut self, seen: Witness) {
        self.common.stall.observed(&mut self.findings.at(seen));
    }

    /// Takes note of [`Observation::Executed`], which is most of what is observed: all inputs of
    /// a batch.
    #[inline]
    pub(crate) fn executed(&mut self, at: Instant, node: NodeId, all: &[Observation]) {
        self.findings.now = at;
        self.common.executed(all);
        self.recovery.executed((at, node), all, &mut self.findings);
    }

    /// Takes note of [`Observation::Staged`], likewise: outputs of one transaction.
    #[inline]
    pub(crate) fn staged(&mut self, at: Instant, all: &[Observation]) {
        self.findings.now = at;
        self.recovery.staged(all);
    }

    #[inline(never)]
    fn seldom(&mut self, at: Instant, node: NodeId, what: &Observation) {
        let mut seen = self.findings.at(Witness { at, node, what: *what });
        // Each checkpoint makes many of these, and they concern few.
        match seen.what {
            Observation::Position { .. } | Observation::CheckpointAcked { .. } => {}
            Observation::Cut { .. } => self.common.stall.observed(&mut seen),
            Observation::Accepted { .. } => self.common.fencing.observed(&mut seen),
            _ => self.common.observed(&mut seen),
        }
        self.recovery.observed(&mut seen);
    }

    /// Takes note of a report that does not fit into an observation.
    pub(crate) fn on_detail(&mut self, node: NodeId, detail: &Detail) {
        match detail {
            // An oracle stops only when the run is broken or not judged.
            Detail::Late { .. } if self.recovery.evaluated().is_some() => {}
            Detail::Late { task, execution, tuple } => self.late.add(*task, *execution, tuple),
            _ => self.common.on_detail(node, detail),
        }
    }

    /// A fault strikes.
    pub(crate) fn on_fault(&mut self, action: &PlannedAction) {
        let mut inflicted = self.inflicted;
        inflicted.add(action);
        self.inflict(inflicted);
    }

    fn inflict(&mut self, inflicted: Inflicted) {
        self.inflicted = inflicted;
        self.common.on_fault(&inflicted);
        self.recovery.on_fault(&inflicted);
    }

    /// Takes note of a look at the world.
    pub(crate) fn looked(&mut self, look: &Look<'_>) {
        self.findings.now = look.now;
        self.common.looked(look, &mut self.findings);
        look.files.iter().for_each(|file| self.looked_at(file));
    }

    /// Takes note of what is wrong with a file.
    pub(crate) fn looked_at(&mut self, file: &FileLook) {
        match file {
            FileLook::Gone(proof) if !self.common.excuses.is_sound(proof) => {
                Files::gone(proof, &mut self.findings);
            }
            file => Files::not_durable(file, &mut self.findings),
        }
    }

    /// Takes note of the rows that a database has in the end, as it would tell them after a
    /// restart.
    pub(crate) fn tables(&mut self, rows: &[Witness]) {
        self.recovery.tables(rows, &mut self.findings);
    }

    /// The end of the run: the checks that need all of it.
    pub(crate) fn finish(&mut self) {
        if let Some(at) = self.given_up() {
            self.recovery.abandoned(at, self.findings.now);
        }
        self.common.finish(&mut self.findings);
        let is_complete = self.is_complete() && self.recovery.has_finished();
        self.common.databases.compare(is_complete && self.given_up().is_none(), &mut self.findings);
        self.recovery.finish(&mut self.findings);
        let undecided = self.common.undecided().map(|_| Skipped::Undecided);
        self.findings.note(CheckKind::Cluster, undecided.map_or(Ok(()), Err));
    }

    /// The end of the run: compares the tables of sinks with those of the whole input.
    pub(crate) fn compare_tables(&mut self, end: &RunEnd<'_>) {
        let late = self.recovery.evaluated().map_or(&self.late.all[..], |of| of.late);
        self.whole_input.finish((&*self.recovery, late), end, &mut self.findings);
    }

    /// The checks that ran, and those that did not.
    pub(crate) fn checks(&self) -> Vec<CheckFacts> {
        if !self.findings.checks.is_empty() {
            return self.findings.checks.clone();
        }
        let always =
            [CheckKind::NoLoss, CheckKind::NoDuplicate, CheckKind::State, CheckKind::Outputs];
        let all = always.into_iter().chain([CheckKind::WholeInput, CheckKind::Cluster]);
        all.map(|check| CheckFacts::new(check, Err(Skipped::CutShort))).collect()
    }

    /// The records that came too late for a bolt, and the number of different ones.
    pub(crate) fn late(&self) -> (Vec<LateRecord>, u64) {
        let all: &[Late] = self.recovery.evaluated().map_or(&self.late.all, |of| of.late);
        late_tuples::records(all, |root| self.dataflow.topology.record_name(root))
    }

    /// Whether the job has an error that ends the run at once.
    pub(crate) fn has_fatal_error(&self) -> bool {
        self.common.poison_input.fatal().is_some()
    }

    /// The first violation of each invariant, in the order of discovery.
    pub(crate) fn violations(&self) -> &[Violation] {
        self.findings.all()
    }

    /// Whether the whole input has its effect, or the job has ended, and all outputs are visible or
    /// known to be lost.
    pub(crate) fn is_complete(&self) -> bool {
        self.recovery.pending().is_none()
    }

    /// When the job gave up or was killed, if it did or was: nothing will complete it.
    pub(crate) fn given_up(&self) -> Option<Instant> {
        self.failure().map(|(at, _)| *at).or(self.killed())
    }

    /// When and why the job failed for good.
    fn failure(&self) -> Option<&(Instant, Why)> {
        self.common.delays.given_up().or(self.common.poison_input.fatal())
    }

    /// When the topology was killed, if it was.
    pub(crate) fn killed(&self) -> Option<Instant> {
        self.common.activity.killed()
    }

    /// What is missing for [`Checkers::is_complete`].
    pub(crate) fn pending(&self) -> Option<Pending> {
        let pending = self.recovery.pending()?;
        let of_input = match pending {
            Pending::Outputs { .. } => None,
            _ => self.common.poison_input.pending(|partition| self.recovery.passed(partition)),
        };
        Some(of_input.unwrap_or(pending))
    }

    /// The runner proves that something is gone for good. A proof that does not follow from what it
    /// says was destroyed is none.
    pub(crate) fn prove(&mut self, proof: Proof) {
        if !self.common.excuses.is_sound(&proof) {
            return;
        }
        if let Proof::Outputs { log } = &proof {
            self.recovery.receiver_destroyed(log);
        }
        self.common.excuses.accept(proof);
    }

    /// Records on which a spout or bolt returned an error.
    pub(crate) fn errors(&self) -> Vec<ErrorFacts> {
        self.common.poison_input.errors()
    }

    /// The runner says that the run did not finish before the end of the lull.
    pub(crate) fn progress(&mut self, what: Standstill) {
        if self.given_up().is_some() {
            return;
        }
        if self.common.activity.is_inactive() {
            self.stuck = Some(what);
            return;
        }
        // Without a checkpoint to start from, anybody to decide, or input that can be used, there
        // is no progress to be had.
        self.excused = self.common.poison_input.proof(|of| self.recovery.passed(of));
        let why = self.common.excuses.of_standstill(&what).cloned();
        if let Some(Proof::Quorum { .. }) = why {
            self.recovery.abandoned(self.findings.now, self.findings.now);
        }
        if why.is_some() || self.recovery.is_lost() || self.excused.is_some() {
            self.stuck = Some(what);
            return;
        }
        let subject = match (what.failing, what.pending) {
            (Some(failing), _) => Subject::Role(failing.role),
            (None, Pending::Outputs { task, .. }) => self.dataflow.subject(task),
            (None, Pending::RecordFails { component, .. }) => self.dataflow.subject_of(component),
            (None, _) => Subject::Cluster,
        };
        self.findings.report(subject, Finding::Unfinished { what }, []);
    }

    /// What nobody can judge, though nothing wrong was found in it.
    pub(crate) fn unjudged(&self) -> Option<Unjudged> {
        if let Some(why) = self.common.undecided().or(self.held.as_ref()) {
            return Some(Unjudged::undecided(why.clone()));
        }
        if let Some((_, why)) = self.failure() {
            return Some(Unjudged::failed(why.clone()));
        }
        if self.stuck.is_some() && self.common.activity.is_inactive() {
            return Some(Unjudged::undecided(Why::LeftInactive));
        }
        let excuses = &self.common.excuses;
        if let Some(why) = self.recovery.lost_checkpoints() {
            return Some(Unjudged::beyond(why.clone(), excuses.of_checkpoints()));
        }
        let first = self.stuck.and_then(|what| {
            Some((Why::Unfinished { what }, excuses.of_standstill(&what)?.clone()))
        });
        let first = first.or_else(|| self.recovery.lost_outputs());
        let first = first.map(|(why, proof)| Unjudged::beyond(why, vec![proof]));
        first.or_else(|| self.excused.clone())
    }
}
