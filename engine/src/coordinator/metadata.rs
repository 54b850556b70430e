//! The coordinator's metadata: a replicated state machine of commands.
//!
//! Everything that must survive the loss of a coordinator is here and changes by [`Command`]s
//! alone. Applying is a pure function of (state, request), and a command that was overtaken is
//! refused, not an error: whoever proposed it learns the outcome when it is applied. A request
//! names its client and a rising sequence (dissertation, 6.3): one that comes again, because its
//! answer was lost, changes nothing and gets the same answer.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;

use super::interval::Experience;
use super::restart::JobFailures;
use crate::model::assignment::Assignment;
use crate::model::checkpoint::{CheckpointKind, Completed, Origin};
use crate::model::codec::{Decode, Encode};
use crate::model::command::{Answer, Command, GenerationEnd, Goal, Request, TransactionProgress};
use crate::model::files::{FileId, FileRef, Part, Replicas};
use crate::model::ids::{Attempt, CheckpointId, Generation};
use crate::model::state_transaction::{TransactionPhase, TxState};
use crate::observation::Call;
use crate::planted::{PlantedBug, Switches};

/// What applying a request did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Applied {
    /// The generation is current now.
    Granted(Arc<Assignment>),
    /// The id belongs to the proposer.
    Reserved(CheckpointId),
    /// The checkpoint is the latest now.
    Completed(Arc<Completed>),
    /// The job has ended with this savepoint.
    Stopped(CheckpointId),
    /// The checkpoint spout stands at this.
    Stepped(TransactionProgress),
    /// Members or goal changed: this is the version now.
    Planned(u32),
    /// The replicas of a file are recorded.
    Recorded,
    /// The checkpoint is given up as unreadable.
    Condemned(CheckpointId),
    /// A register has this value now.
    Updated(u64),
    /// The current generation has failed; the job restarts after this time, if it does.
    Failed(Option<Span>),
    /// Sources may read, or may not.
    Activated(bool),
    /// The topology was killed.
    Killed,
    /// A newer decision had come first; nothing changed.
    Refused,
    /// It was applied before, with this answer; nothing changed.
    Again(Answer),
}

/// The state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Metadata {
    assignment: Option<Arc<Assignment>>,
    /// Completed and retained checkpoints, oldest first.
    completed: Vec<Arc<Completed>>,
    /// All savepoints, oldest first: they are their operators' to delete.
    savepoints: Vec<Arc<Completed>>,
    /// The job has ended, or given up.
    stopped: bool,
    next_checkpoint: u32,
    progress: TransactionProgress,
    /// The only completed checkpoint is unreadable.
    lost: bool,
    /// Supervisors, and whether their workers may be used.
    members: SortedMap<NodeId, bool>,
    goal: Goal,
    /// What was observed of failures and checkpoints.
    experience: Experience,
    registers: SortedMap<u32, u64>,
    /// The newest request of each client, and its answer.
    sessions: SortedMap<NodeId, (u64, Answer)>,
    /// Failures of the job, if a restart strategy counts them.
    failures: JobFailures,
}

/// The register in which the status of the topology is: those of clients have lower numbers.
const STATUS: u32 = 1 << 16;
const INACTIVE: u64 = 1;
const ACTIVE: u64 = 2;
const KILLED: u64 = 3;

impl Metadata {
    /// The metadata of a cluster that begins with these supervisors.
    pub fn new(supervisors: &[NodeId]) -> Self {
        let members = supervisors.iter().map(|supervisor| (*supervisor, true)).collect();
        Metadata { members, ..Metadata::default() }
    }

    /// The same of a job that starts from a savepoint.
    #[must_use]
    pub fn after(mut self, origin: Option<&Origin>) -> Self {
        if let Some(origin) = origin {
            self.completed.push(origin.completed.clone());
            self.next_checkpoint = origin.completed.checkpoint.0;
        }
        self
    }

    /// The current assignment.
    pub fn assignment(&self) -> Option<&Arc<Assignment>> {
        self.assignment.as_ref()
    }
    /// The current generation; 0 before the first.
    pub fn generation(&self) -> Generation {
        self.assignment.as_ref().map_or(Generation(0), |a| a.generation)
    }
    /// The latest completed checkpoint.
    pub fn latest(&self) -> Option<&Arc<Completed>> {
        self.completed.last()
    }
    /// The completed checkpoints that are still kept, oldest first.
    pub fn retained(&self) -> &[Arc<Completed>] {
        &self.completed
    }
    /// The latest completed checkpoint that is no savepoint: tasks may build on it.
    pub fn latest_checkpoint(&self) -> Option<&Arc<Completed>> {
        self.completed.iter().rev().find(|completed| !completed.kind.is_savepoint())
    }
    /// All savepoints, oldest first, retained or not.
    pub fn savepoints(&self) -> &[Arc<Completed>] {
        &self.savepoints
    }
    /// The savepoint that the job is to end with, or has ended with.
    pub fn ending(&self) -> Option<&Arc<Completed>> {
        self.latest().filter(|latest| latest.kind.stops())
    }
    /// Whether the job has ended, or given up.
    pub fn is_stopped(&self) -> bool {
        self.stopped
    }
    /// Whether sources may read; none if nobody has asked for a change yet.
    pub fn active(&self) -> Option<bool> {
        self.registers.get(&STATUS).map(|status| *status == ACTIVE)
    }
    /// Whether the topology was killed.
    pub fn is_killed(&self) -> bool {
        self.registers.get(&STATUS) == Some(&KILLED)
    }
    /// The checkpoint id that was given out last.
    pub fn last_reserved(&self) -> CheckpointId {
        CheckpointId(self.next_checkpoint)
    }
    /// The answer to a request that was applied before, as far as it is known.
    pub fn answered(&self, client: NodeId, sequence: u64) -> Option<Answer> {
        let (newest, answer) = self.sessions.get(&client)?;
        (sequence <= *newest).then(|| answer.filter(|_| sequence == *newest))
    }
    /// How far the checkpoint spout has come.
    pub fn progress(&self) -> TransactionProgress {
        self.progress
    }
    /// Whether no completed checkpoint is readable, though there was one: its state is gone.
    pub fn is_lost(&self) -> bool {
        self.lost
    }
    /// How the topology is to be spread.
    pub fn goal(&self) -> &Goal {
        &self.goal
    }
    /// What was observed of failures and checkpoints.
    pub fn experience(&self) -> &Experience {
        &self.experience
    }
    /// Failures of the job, if a restart strategy counts them.
    pub fn failures(&self) -> &JobFailures {
        &self.failures
    }
    /// Whether the current generation has failed, and is not replaced yet.
    pub fn has_failed(&self) -> bool {
        self.assignment.as_ref().is_some_and(|of| of.generation == self.failures.generation)
    }
    /// Whether a generation is current, and has not failed.
    fn is_current(&self, generation: Generation) -> bool {
        generation == self.generation() && !self.has_failed() && !self.is_killed()
    }
    /// The supervisors whose workers may be used, in the order of their addresses.
    pub fn supervisors(&self) -> impl Iterator<Item = NodeId> {
        self.members.iter().filter(|(_, active)| **active).map(|(supervisor, _)| *supervisor)
    }
    /// Whether a supervisor has ever been a member.
    pub fn knows(&self, supervisor: NodeId) -> bool {
        self.members.contains_key(&supervisor)
    }
    /// The value of a register; 0 for one that was never written.
    pub fn register(&self, key: u16) -> u64 {
        self.registers.get(&key.into()).copied().unwrap_or(0)
    }
    /// Whether a request, or a later one of its client, was applied before.
    pub fn is_retry(&self, request: &Request) -> bool {
        self.sessions.get(&request.client).is_some_and(|(newest, _)| request.sequence <= *newest)
    }
    /// Forgets what a client has asked before, so that its next request counts as new.
    pub fn forget(&mut self, client: NodeId) {
        self.sessions.remove(&client);
    }

    /// Applies a request, keeping at most `retained` completed checkpoints.
    pub fn apply(&mut self, request: Request, retained: u16, switches: Switches) -> Applied {
        let Request { client, sequence, command } = request;
        if let Some((newest, answer)) = self.sessions.get(&client).filter(|(n, _)| sequence <= *n) {
            // An older one's answer is gone: its client has gone on, and does not wait for it.
            return Applied::Again(answer.filter(|_| sequence == *newest));
        }
        let applied = self.change(command, retained, switches);
        self.sessions.insert(client, (sequence, applied.answer()));
        applied
    }

    fn change(&mut self, command: Command, retained: u16, switches: Switches) -> Applied {
        match command {
            Command::Grant { generation, basis, ended, workers, tasks, executors } => {
                if generation.0 != self.generation().0 + 1 || self.stopped {
                    return Applied::Refused;
                }
                self.ended(ended);
                let attempt = Attempt(self.assignment.as_ref().map_or(0, |a| a.attempt.0) + 1);
                let assignment =
                    Assignment { generation, attempt, basis, workers, tasks, executors };
                let assignment = Arc::new(assignment);
                self.assignment = Some(assignment.clone());
                Applied::Granted(assignment)
            }
            Command::Reserve { generation } => {
                if !self.is_current(generation) {
                    return Applied::Refused;
                }
                self.next_checkpoint += 1;
                Applied::Reserved(CheckpointId(self.next_checkpoint))
            }
            Command::Complete(completed) => self.complete(completed, retained, switches),
            Command::Stop { generation, checkpoint } => self.stop(generation, checkpoint),
            Command::Step { generation, to, parts } => {
                self.step(generation, to, parts, retained, switches)
            }
            Command::Replicas { id, stores } => self.record(id, stores),
            Command::Condemn { checkpoint, generation } => self.condemn(checkpoint, generation),
            Command::Join { supervisor } => self.set_member(supervisor, true),
            Command::Leave { supervisor } => self.set_member(supervisor, false),
            Command::Rebalance { workers, executors } => {
                self.goal.workers = workers.or(self.goal.workers);
                self.goal.executors.extend(executors);
                self.planned()
            }
            Command::Update { key, call } => {
                let register = self.registers.entry(key.into()).or_default();
                match call {
                    Call::Read => {}
                    Call::Set(value) => *register = value,
                    Call::Add(value) => *register = register.wrapping_add(value),
                    Call::Swap(from, to) if *register == from => *register = to,
                    Call::Swap(..) => {}
                }
                Applied::Updated(*register)
            }
            Command::Fail { ended, failures } => self.fail(ended, failures),
            Command::Activate { .. } if self.stopped => Applied::Refused,
            Command::Activate { active } => {
                self.registers.insert(STATUS, if active { ACTIVE } else { INACTIVE });
                Applied::Activated(active)
            }
            Command::Kill => {
                self.registers.insert(STATUS, KILLED);
                self.stopped = true;
                self.completed.clear();
                Applied::Killed
            }
        }
    }

    fn fail(&mut self, ended: GenerationEnd, failures: JobFailures) -> Applied {
        if !self.is_current(failures.generation) || self.stopped {
            return Applied::Refused;
        }
        self.ended(ended);
        self.failures = failures;
        self.stopped = self.failures.delay.is_none();
        Applied::Failed(self.failures.delay)
    }

    /// A generation is over.
    fn ended(&mut self, GenerationEnd { failed, ran }: GenerationEnd) {
        self.experience.ran(ran);
        if failed {
            self.experience.failed();
        }
    }

    fn complete(&mut self, completed: Completed, retained: u16, switches: Switches) -> Applied {
        let newest = self.latest().map_or(CheckpointId(0), |latest| latest.checkpoint);
        let newest = self.savepoints.last().map_or(newest, |last| last.checkpoint.max(newest));
        let ended = self.ending().is_some();
        if !self.is_current(completed.generation) || completed.checkpoint <= newest || ended {
            return Applied::Refused;
        }
        self.experience.ran(completed.ran);
        self.experience.stopped(completed.stopped());
        let completed = Arc::new(self.with_known_replicas(completed));
        if completed.kind.is_savepoint() {
            self.savepoints.push(completed.clone());
        }
        if !completed.kind.is_savepoint() || !switches.has(PlantedBug::SavepointNotRestored) {
            self.completed.push(completed.clone());
        }
        self.subsume(retained);
        Applied::Completed(completed)
    }

    /// Drops what need not be retained (Flink's `CheckpointSubsumeHelper`): never the newest, and
    /// never the latest that is no savepoint, unless the job ends: tasks build on its files.
    fn subsume(&mut self, retained: u16) {
        let ends = self.ending().is_some();
        let base = self.latest_checkpoint().map(|base| base.checkpoint).filter(|_| !ends);
        let newest = self.latest().map(|latest| latest.checkpoint);
        let mut surplus = self.completed.len().saturating_sub(usize::from(retained.max(1)));
        self.completed.retain(|completed| {
            let held = [base, newest].contains(&Some(completed.checkpoint));
            let drops = surplus > 0 && !held;
            surplus -= usize::from(drops);
            !drops
        });
    }

    fn stop(&mut self, generation: Generation, checkpoint: CheckpointId) -> Applied {
        let due = self.ending().map(|ending| ending.checkpoint);
        if !self.is_current(generation) || due != Some(checkpoint) || self.stopped {
            return Applied::Refused;
        }
        self.stopped = true;
        Applied::Stopped(checkpoint)
    }

    /// A prepared transaction takes the next checkpoint id as its name. Once it is to be committed,
    /// what was prepared under that name is what a restore takes.
    fn step(
        &mut self,
        generation: Generation,
        to: TxState,
        parts: Vec<Arc<Part>>,
        retained: u16,
        switches: Switches,
    ) -> Applied {
        let Some(assignment) = self.assignment.clone().filter(|_| self.is_current(generation))
        else {
            return Applied::Refused;
        };
        if !self.progress.state.leads_to(to) {
            return Applied::Refused;
        }
        self.progress.state = to;
        match to.phase {
            TransactionPhase::Preparing => {
                self.next_checkpoint += 1;
                self.progress.version = CheckpointId(self.next_checkpoint);
            }
            TransactionPhase::Committing => {
                let (checkpoint, attempt) = (self.progress.version, assignment.attempt);
                let ran = Span::ZERO;
                let kind = CheckpointKind::Checkpoint;
                let completed = Completed { checkpoint, kind, generation, attempt, parts, ran };
                let kept = self.complete(completed, retained, switches);
                assert!(matches!(kept, Applied::Completed(_)), "ids rise");
            }
            TransactionPhase::Committed => {}
        }
        Applied::Stepped(self.progress)
    }

    /// Tasks that build on files of an older checkpoint know their replicas as they were then.
    fn with_known_replicas(&self, mut completed: Completed) -> Completed {
        let id = completed.checkpoint;
        let mut known: Option<SortedMap<FileId, Replicas>> = None;
        let is_older = |file: &FileRef| file.id.checkpoint != id;
        for (at, part) in completed.parts.iter_mut().enumerate() {
            let same = |older: &Arc<Completed>| {
                older.parts.get(at).is_some_and(|of| of.files == part.files)
            };
            // An idle task names what it named last time.
            if !part.files.iter().any(is_older) || self.completed.last().is_some_and(same) {
                continue;
            }
            let known = known.get_or_insert_with(|| {
                let files = self
                    .completed
                    .iter()
                    .flat_map(|older| &older.parts)
                    .flat_map(|part| &part.files);
                files.map(|file| (file.id, file.replicas)).collect()
            });
            for file in &mut Arc::make_mut(part).files {
                file.replicas = known.get(&file.id).copied().unwrap_or(file.replicas);
            }
        }
        completed
    }

    fn record(&mut self, id: FileId, stores: Replicas) -> Applied {
        let mut known = false;
        let all = self.completed.iter_mut().chain(&mut self.savepoints);
        for completed in all.filter(|c| c.files().any(|file| file == id)) {
            let parts = &mut Arc::make_mut(completed).parts;
            for part in parts.iter_mut().filter(|part| part.files.iter().any(|f| f.id == id)) {
                let files = &mut Arc::make_mut(part).files;
                files.iter_mut().filter(|f| f.id == id).for_each(|file| file.replicas = stores);
                known = true;
            }
        }
        if known { Applied::Recorded } else { Applied::Refused }
    }

    fn condemn(&mut self, checkpoint: CheckpointId, generation: Generation) -> Applied {
        let latest = self.latest().is_some_and(|latest| latest.checkpoint == checkpoint);
        if generation != self.generation() || !latest || self.lost {
            return Applied::Refused;
        }
        if self.completed.len() == 1 {
            self.lost = true;
        } else {
            self.completed.pop();
        }
        Applied::Condemned(checkpoint)
    }

    fn set_member(&mut self, supervisor: NodeId, active: bool) -> Applied {
        if self.members.insert(supervisor, active) == Some(active) {
            return Applied::Planned(self.goal.version);
        }
        self.planned()
    }

    fn planned(&mut self) -> Applied {
        self.goal.version += 1;
        Applied::Planned(self.goal.version)
    }
}

impl Applied {
    /// What the client is told.
    pub fn answer(&self) -> Answer {
        match self {
            Applied::Granted(assignment) => Some(assignment.generation.0.into()),
            Applied::Reserved(checkpoint) => Some(checkpoint.0.into()),
            Applied::Completed(completed) => Some(completed.checkpoint.0.into()),
            Applied::Stopped(checkpoint) => Some(checkpoint.0.into()),
            Applied::Stepped(progress) => Some(progress.state.txid.0.into()),
            Applied::Planned(version) => Some((*version).into()),
            Applied::Updated(value) => Some(*value),
            Applied::Recorded | Applied::Failed(_) | Applied::Killed => Some(0),
            Applied::Activated(active) => Some((*active).into()),
            Applied::Condemned(checkpoint) => Some(checkpoint.0.into()),
            Applied::Refused => None,
            Applied::Again(answer) => *answer,
        }
    }
}

#[cfg(test)]
mod tests;
