//! The coordinator's metadata: a replicated state machine of commands.
//!
//! All state that must survive the loss of a coordinator is here, and only [`Command`]s change it.
//! Applying a request is a pure function of the state and the request. A stale command is refused,
//! which is not an error: the proposer learns the outcome when the command is applied. A request
//! carries its client and an increasing sequence number (Raft thesis 6.3), so a retry changes
//! nothing and gets the same answer.
//!
//! The *goal* is the requested numbers of workers and executors; its version rises with each
//! rebalance or change of membership. The *checkpoint spout* drives the transactions of Storm's
//! stateful bolts. *Registers* are numbered integers that clients read and write.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode, Reader, Sink};
use stormglass_api::ids::{Attempt, CheckpointId, Generation, Partition};
use stormglass_api::planted::BugSwitches;
use stormglass_cluster::cluster::deployments::{
    InheritedMetadata, deployment_of, first_generation,
};
use stormglass_cluster::model::assignment::Assignment;
use stormglass_cluster::model::checkpoint::{
    CheckpointKind, CompletedCheckpoint, InitialSavepoint,
};
use stormglass_cluster::model::command::JobFailures;
use stormglass_cluster::model::command::{
    Answer, Command, GenerationEnd, LeaderAndIsr, PlacementGoal, Request, TransactionProgress,
};
use stormglass_cluster::model::files::{FileId, FileRef, Replicas, SnapshotHandle};
use stormglass_cluster::model::state_transaction::{TransactionPhase, TxState};
use stormglass_cluster::observation::RegisterOp;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;

use super::interval::FailureHistory;
use crate::coordinator::bugs;

/// Outcome of applying a request to the metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApplyResult {
    /// The assignment's generation is now the current one.
    Granted(Arc<Assignment>),
    /// The checkpoint id is reserved for the proposer.
    Reserved(CheckpointId),
    /// The checkpoint is now the latest completed one.
    Completed(Arc<CompletedCheckpoint>),
    /// The job has ended with this savepoint.
    Stopped(CheckpointId),
    /// The checkpoint spout moved to this state.
    Stepped(TransactionProgress),
    /// A membership or rebalance command was applied. Holds the current version of the goal.
    GoalVersion(u32),
    /// The new replica sets of files were recorded.
    ReplicasRecorded,
    /// The checkpoint was marked as unreadable.
    MarkedUnreadable(CheckpointId),
    /// Value of the register, or leadership of the partition, after the operation.
    Updated(u64),
    /// The current generation has failed. Holds the restart delay; `None` if the job fails for
    /// good.
    Failed(Option<Span>),
    /// The topology was activated (`true`) or deactivated (`false`).
    Activated(bool),
    /// The topology was killed.
    Killed,
    /// The command is stale and changed nothing.
    Refused,
    /// The request is a retry and changed nothing. Holds the original answer.
    Duplicate(Answer),
}

/// State that the coordinators replicate through Raft.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Metadata {
    assignment: Option<Arc<Assignment>>,
    /// Completed and retained checkpoints, oldest first.
    completed: Vec<Arc<CompletedCheckpoint>>,
    /// All savepoints, oldest first. The engine never deletes a savepoint.
    savepoints: Vec<Arc<CompletedCheckpoint>>,
    /// Whether the job has ended: stopped with a savepoint, killed, or failed for good.
    is_stopped: bool,
    last_reserved: u32,
    progress: TransactionProgress,
    /// Whether the only remaining completed checkpoint is unreadable.
    is_state_lost: bool,
    /// Every supervisor that has ever been a member, and whether its workers may be used now.
    members: SortedMap<NodeId, bool>,
    goal: PlacementGoal,
    /// Statistics of failures and checkpoint costs, for the adaptive checkpoint interval.
    experience: FailureHistory,
    values: ClientValues,
    /// Sequence number and answer of each client's newest request.
    sessions: SortedMap<NodeId, (u64, Answer)>,
    /// Failures of the job, if a restart strategy counts them.
    failures: JobFailures,
}

/// Status that an operator has given the topology.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TopologyStatus {
    Inactive = 1,
    Active = 2,
    Killed = 3,
}

/// Values that clients set: their registers, the Kafka partition leaders, and the topology's
/// status.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct ClientValues {
    registers: SortedMap<u16, u64>,
    leaders: SortedMap<Partition, LeaderAndIsr>,
    /// `None` until an operator changes it.
    status: Option<TopologyStatus>,
}

/// Tag of the status among the encoded values. The tag of a register is its key.
const STATUS_TAG: u32 = 1 << 16;
/// Tag of the leadership of partition 0. The other partitions follow.
const FIRST_LEADER_TAG: u32 = STATUS_TAG + 1;

impl Encode for ClientValues {
    fn put(&self, to: &mut impl Sink) {
        let registers = self.registers.iter().map(|(key, value)| (u32::from(*key), *value));
        let status = self.status.map(|status| (STATUS_TAG, status as u64));
        let leaders = self.leaders.iter();
        let leaders =
            leaders.map(|(at, leader)| (FIRST_LEADER_TAG + u32::from(at.0), leader.to_answer()));
        registers.chain(status).chain(leaders).collect::<Vec<_>>().put(to);
    }
}

impl Decode for ClientValues {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        use TopologyStatus::{Active, Inactive, Killed};
        let mut values = ClientValues::default();
        for (tag, value) in Vec::<(u32, u64)>::take(reader)? {
            if tag == STATUS_TAG {
                values.status = Some(
                    [Inactive, Active, Killed]
                        .into_iter()
                        .find(|status| *status as u64 == value)?,
                );
            } else if let Some(partition) = tag.checked_sub(FIRST_LEADER_TAG) {
                let partition = Partition(partition.try_into().ok()?);
                values.leaders.insert(partition, LeaderAndIsr::from_answer(value));
            } else {
                values.registers.insert(tag.try_into().ok()?, value);
            }
        }
        Some(values)
    }
}

const _: () = assert!(STATUS_TAG > u16::MAX as u32, "no register has the tag of the status");

impl Metadata {
    /// Creates the metadata of a new cluster whose members are `supervisors`.
    pub fn new(supervisors: &[NodeId]) -> Self {
        let members = supervisors.iter().map(|supervisor| (*supervisor, true)).collect();
        Metadata { members, ..Metadata::default() }
    }

    /// Makes the job start from the savepoint `origin`, if there is one.
    #[must_use]
    pub fn with_origin(mut self, origin: Option<&InitialSavepoint>) -> Self {
        if let Some(origin) = origin {
            self.completed.push(origin.completed.clone());
            self.last_reserved = origin.completed.checkpoint.0;
        }
        self
    }

    /// Takes over the last checkpoint id and the partition leaders from an earlier deployment.
    #[must_use]
    pub fn inheriting(mut self, inherited: &InheritedMetadata) -> Self {
        self.last_reserved = self.last_reserved.max(inherited.last_checkpoint.0);
        self.values.leaders = inherited.leaders.clone();
        self
    }

    /// Returns the leader and the in-sync replicas of a Kafka partition, once it has them.
    pub fn leadership(&self, partition: Partition) -> Option<LeaderAndIsr> {
        self.values.leaders.get(&partition).copied()
    }

    /// Returns the metadata that a later deployment of the job inherits.
    pub fn for_deployment(&self, deployment: usize) -> InheritedMetadata {
        let leaders = self.values.leaders.clone();
        InheritedMetadata { deployment, last_checkpoint: self.last_reserved(), leaders }
    }

    /// Returns the generation that the next grant must have: the successor of the current one, or
    /// else the first of `deployment`.
    pub fn next_generation(&self, deployment: usize) -> Generation {
        match &self.assignment {
            Some(assignment) => Generation(assignment.generation.0 + 1),
            None => first_generation(deployment),
        }
    }

    /// Returns the assignment of the current generation; `None` before the first.
    pub fn assignment(&self) -> Option<&Arc<Assignment>> {
        self.assignment.as_ref()
    }
    /// The current generation; 0 before the first.
    pub fn generation(&self) -> Generation {
        self.assignment.as_ref().map_or(Generation(0), |a| a.generation)
    }
    /// Returns the checkpoint or savepoint that a failover restores.
    pub fn latest(&self) -> Option<&Arc<CompletedCheckpoint>> {
        self.completed.last()
    }
    /// The completed checkpoints that are still kept, oldest first.
    pub fn retained(&self) -> &[Arc<CompletedCheckpoint>] {
        &self.completed
    }
    /// Returns the latest completed checkpoint that is not a savepoint. Incremental snapshots may
    /// reuse its files.
    pub fn latest_checkpoint(&self) -> Option<&Arc<CompletedCheckpoint>> {
        self.completed.iter().rev().find(|completed| !completed.kind.is_savepoint())
    }
    /// All savepoints, retained or not, and the checkpoints of a cancelled job; oldest first.
    pub fn savepoints(&self) -> &[Arc<CompletedCheckpoint>] {
        &self.savepoints
    }
    /// Returns the savepoint that the job is stopping with, or has stopped with.
    pub fn final_savepoint(&self) -> Option<&Arc<CompletedCheckpoint>> {
        self.latest().filter(|latest| latest.kind.stops_job())
    }
    /// Whether the job has ended: stopped with a savepoint, killed, or failed for good.
    pub fn is_stopped(&self) -> bool {
        self.is_stopped
    }
    /// Whether sources may read; `None` if the topology's status was never changed.
    pub fn active(&self) -> Option<bool> {
        self.values.status.map(|status| status == TopologyStatus::Active)
    }
    /// Whether an operator has killed the topology.
    pub fn is_killed(&self) -> bool {
        self.values.status == Some(TopologyStatus::Killed)
    }
    /// Returns the highest checkpoint id that was ever reserved.
    pub fn last_reserved(&self) -> CheckpointId {
        CheckpointId(self.last_reserved)
    }
    /// Returns the answer to a request that was already applied, or `None` for a new request. Only
    /// the answer to a client's newest request is cached: older requests get `Some(None)`.
    pub fn cached_answer(&self, client: NodeId, sequence: u64) -> Option<Answer> {
        let (newest, answer) = self.sessions.get(&client)?;
        (sequence <= *newest).then(|| answer.filter(|_| sequence == *newest))
    }
    /// Returns the transaction state of the checkpoint spout.
    pub fn progress(&self) -> TransactionProgress {
        self.progress
    }
    /// Whether checkpoints have completed but none of them is readable.
    pub fn is_state_lost(&self) -> bool {
        self.is_state_lost
    }
    /// Returns the requested numbers of workers and executors.
    pub fn goal(&self) -> &PlacementGoal {
        &self.goal
    }
    /// Returns the statistics of failures and checkpoint costs.
    pub fn experience(&self) -> &FailureHistory {
        &self.experience
    }
    /// Failures of the job, if a restart strategy counts them.
    pub fn failures(&self) -> &JobFailures {
        &self.failures
    }
    /// Whether the current generation has failed and has not been replaced yet.
    pub fn has_failed(&self) -> bool {
        self.assignment
            .as_ref()
            .is_some_and(|assignment| assignment.generation == self.failures.generation)
    }
    /// Whether `generation` is current, has not failed, and the topology was not killed.
    fn is_current(&self, generation: Generation) -> bool {
        generation == self.generation() && !self.has_failed() && !self.is_killed()
    }
    /// The supervisors whose workers may be used, in the order of their addresses.
    pub fn supervisors(&self) -> impl Iterator<Item = NodeId> {
        self.members.iter().filter(|(_, active)| **active).map(|(supervisor, _)| *supervisor)
    }
    /// Whether a supervisor is a member of the cluster, or was one before it left.
    pub fn was_ever_member(&self, supervisor: NodeId) -> bool {
        self.members.contains_key(&supervisor)
    }
    /// The value of a register; 0 for one that was never written.
    pub fn register(&self, key: u16) -> u64 {
        self.values.registers.get(&key).copied().unwrap_or(0)
    }
    /// Whether this request, or a later one of the same client, was already applied.
    pub fn is_retry(&self, request: &Request) -> bool {
        self.cached_answer(request.client, request.sequence).is_some()
    }
    /// Drops a client's session, so that its next request counts as new.
    pub fn drop_session(&mut self, client: NodeId) {
        self.sessions.remove(&client);
    }

    /// Applies a request, keeping at most `retained` completed checkpoints.
    pub fn apply(
        &mut self,
        request: Request,
        retained: u16,
        switches: &BugSwitches,
    ) -> ApplyResult {
        let Request { client, sequence, command } = request;
        if let Some(answer) = self.cached_answer(client, sequence) {
            // An older request's answer is not cached: its client no longer waits for it.
            return ApplyResult::Duplicate(answer);
        }
        let (generation, last_reserved, was_stopped) =
            (self.generation(), self.last_reserved, self.is_stopped);
        let author = generation_of(&command);
        let applied = self.apply_command(command, retained, switches);
        assert!(
            author.is_none_or(|author| author == generation) || applied == ApplyResult::Refused,
            "a command of another generation is refused"
        );
        assert_eq!(
            self.generation() != generation,
            matches!(applied, ApplyResult::Granted(_)),
            "only a grant changes the generation"
        );
        assert!(self.last_reserved >= last_reserved, "no checkpoint id is reserved twice");
        assert!(self.is_stopped || !was_stopped, "a stopped job stays stopped");
        self.assert_invariants();
        self.sessions.insert(client, (sequence, applied.answer()));
        applied
    }

    fn assert_invariants(&self) {
        let is_ascending = |checkpoints: &[Arc<CompletedCheckpoint>]| {
            checkpoints.is_sorted_by(|a, b| a.checkpoint < b.checkpoint)
        };
        assert!(is_ascending(&self.completed), "retained checkpoints are ordered by id");
        assert!(is_ascending(&self.savepoints), "savepoints are ordered by id");
        assert!(self.failures.generation <= self.generation(), "only a granted generation fails");
        if self.is_killed() {
            assert!(self.is_stopped, "a killed job is stopped");
            assert!(self.completed.is_empty(), "a killed job retains no checkpoint");
        } else if self.is_state_lost {
            assert!(!self.completed.is_empty(), "lost state is not taken for empty state");
        }
    }

    fn apply_command(
        &mut self,
        command: Command,
        retained: u16,
        switches: &BugSwitches,
    ) -> ApplyResult {
        match command {
            Command::Grant { generation, goal_version, ended, workers, tasks, executors } => {
                if generation != self.next_generation(deployment_of(generation)) || self.is_stopped
                {
                    return ApplyResult::Refused;
                }
                self.record_generation_end(ended);
                let attempt = Attempt(self.assignment.as_ref().map_or(0, |a| a.attempt.0) + 1);
                let assignment =
                    Assignment { generation, attempt, goal_version, workers, tasks, executors };
                let assignment = Arc::new(assignment);
                self.assignment = Some(assignment.clone());
                ApplyResult::Granted(assignment)
            }
            Command::Reserve { generation } => {
                if !self.is_current(generation) {
                    return ApplyResult::Refused;
                }
                self.last_reserved += 1;
                ApplyResult::Reserved(CheckpointId(self.last_reserved))
            }
            Command::Complete(completed) => self.complete(completed, retained, switches),
            Command::Stop { generation, checkpoint } => self.stop(generation, checkpoint),
            Command::Step { generation, to, parts } => {
                self.step_transaction(generation, to, parts, retained, switches)
            }
            Command::SetReplicas { id, stores } => self.record_replicas(id, stores),
            Command::MarkUnreadable { checkpoint, generation } => {
                self.mark_unreadable(checkpoint, generation)
            }
            Command::Join { supervisor } => self.set_member(supervisor, true),
            Command::Leave { supervisor } => self.set_member(supervisor, false),
            Command::Rebalance { workers, executors } => {
                self.goal.workers = workers.or(self.goal.workers);
                self.goal.executors.extend(executors);
                self.bump_goal_version()
            }
            Command::Update { key, call } => {
                let register = self.values.registers.entry(key).or_default();
                match call {
                    RegisterOp::Read => {}
                    RegisterOp::Set(value) => *register = value,
                    RegisterOp::Add(value) => *register = register.wrapping_add(value),
                    RegisterOp::Swap(from, to) if *register == from => *register = to,
                    RegisterOp::Swap(..) => {}
                }
                ApplyResult::Updated(*register)
            }
            Command::AlterPartition { partition, expected, new } => {
                let current = self.values.leaders.entry(partition).or_insert(new);
                if Some(*current) == expected {
                    *current = new;
                }
                ApplyResult::Updated(current.to_answer())
            }
            Command::Fail { ended, failures } => self.fail(ended, failures),
            Command::Activate { .. } if self.is_stopped => ApplyResult::Refused,
            Command::Activate { active } => {
                self.values.status =
                    Some(if active { TopologyStatus::Active } else { TopologyStatus::Inactive });
                ApplyResult::Activated(active)
            }
            // Cancelling is a kill that keeps the retained checkpoints, by filing them as
            // savepoints.
            Command::Cancel => {
                for completed in self.completed.iter().filter(|entry| !entry.kind.is_savepoint()) {
                    let id = completed.checkpoint;
                    let index = self.savepoints.partition_point(|other| other.checkpoint < id);
                    self.savepoints.insert(index, Arc::clone(completed));
                }
                self.apply_command(Command::Kill, retained, switches)
            }
            Command::Kill => {
                self.values.status = Some(TopologyStatus::Killed);
                self.is_stopped = true;
                self.completed.clear();
                ApplyResult::Killed
            }
        }
    }

    fn fail(&mut self, ended: GenerationEnd, failures: JobFailures) -> ApplyResult {
        if failures.generation != self.generation() || self.is_stopped {
            return ApplyResult::Refused;
        }
        self.record_generation_end(ended);
        self.failures = failures;
        self.is_stopped = self.failures.delay.is_none();
        ApplyResult::Failed(self.failures.delay)
    }

    /// Adds the running time and the failure, if any, of a finished generation to the statistics.
    fn record_generation_end(&mut self, GenerationEnd { failed, running_time }: GenerationEnd) {
        self.experience.add_running_time(running_time);
        if failed {
            self.experience.record_failure();
        }
    }

    /// Records a completed checkpoint or savepoint. Refuses it if its generation has ended, a newer
    /// one has completed, or the job is stopping.
    fn complete(
        &mut self,
        completed: CompletedCheckpoint,
        retained: u16,
        switches: &BugSwitches,
    ) -> ApplyResult {
        let newest = self.latest().map_or(CheckpointId(0), |latest| latest.checkpoint);
        let newest = self.savepoints.last().map_or(newest, |last| last.checkpoint.max(newest));
        let is_stopping = self.final_savepoint().is_some();
        if !self.is_current(completed.generation) || completed.checkpoint <= newest || is_stopping {
            return ApplyResult::Refused;
        }
        self.experience.add_running_time(completed.running_time);
        self.experience.record_checkpoint(completed.max_pause());
        let completed = Arc::new(self.with_known_replicas(completed));
        if completed.kind.is_savepoint() {
            self.savepoints.push(completed.clone());
        }
        let is_forgotten =
            completed.kind.is_savepoint() && switches.has(bugs::SAVEPOINT_NOT_RESTORED);
        if completed.kind.is_recovery_point() && !is_forgotten {
            self.completed.push(completed.clone());
        }
        self.subsume(retained);
        ApplyResult::Completed(completed)
    }

    /// Drops the oldest checkpoints beyond `retained` (Flink's `CheckpointSubsumeHelper`). Always
    /// keeps the newest one. Unless the job is stopping, also keeps the latest one that is not a
    /// savepoint, because tasks reuse its files.
    fn subsume(&mut self, retained: u16) {
        let is_stopping = self.final_savepoint().is_some();
        let base = self.latest_checkpoint().map(|base| base.checkpoint).filter(|_| !is_stopping);
        let newest = self.latest().map(|latest| latest.checkpoint);
        let at_least = self.completed.len().min(retained.into());
        let mut surplus = self.completed.len().saturating_sub(usize::from(retained.max(1)));
        self.completed.retain(|completed| {
            let is_pinned = [base, newest].contains(&Some(completed.checkpoint));
            let drops = surplus > 0 && !is_pinned;
            surplus -= usize::from(drops);
            !drops
        });
        assert_eq!(
            self.latest().map(|latest| latest.checkpoint),
            newest,
            "the newest checkpoint is retained"
        );
        assert!(
            self.completed.len() <= usize::from(retained.max(2)),
            "older checkpoints are subsumed"
        );
        assert!(self.completed.len() >= at_least, "as many checkpoints are retained as requested");
    }

    fn stop(&mut self, generation: Generation, checkpoint: CheckpointId) -> ApplyResult {
        let expected = self.final_savepoint().map(|ending| ending.checkpoint);
        if !self.is_current(generation) || expected != Some(checkpoint) || self.is_stopped {
            return ApplyResult::Refused;
        }
        self.is_stopped = true;
        ApplyResult::Stopped(checkpoint)
    }

    /// Moves the checkpoint spout to the state `to`. Preparing a transaction reserves the next
    /// checkpoint id as its version. Committing it makes that version the checkpoint to restore
    /// from.
    fn step_transaction(
        &mut self,
        generation: Generation,
        to: TxState,
        parts: Vec<Arc<SnapshotHandle>>,
        retained: u16,
        switches: &BugSwitches,
    ) -> ApplyResult {
        let Some(assignment) = self.assignment.clone().filter(|_| self.is_current(generation))
        else {
            return ApplyResult::Refused;
        };
        if !self.progress.state.leads_to(to) {
            return ApplyResult::Refused;
        }
        self.progress.state = to;
        match to.phase {
            TransactionPhase::Preparing => {
                self.last_reserved += 1;
                self.progress.version = CheckpointId(self.last_reserved);
            }
            TransactionPhase::Committing => {
                let (checkpoint, attempt) = (self.progress.version, assignment.attempt);
                let running_time = Span::ZERO;
                let kind = CheckpointKind::Checkpoint;
                let completed = CompletedCheckpoint {
                    checkpoint,
                    kind,
                    generation,
                    attempt,
                    parts,
                    running_time,
                };
                let result = self.complete(completed, retained, switches);
                assert!(matches!(result, ApplyResult::Completed(_)), "ids rise");
            }
            TransactionPhase::Committed => {}
        }
        ApplyResult::Stepped(self.progress)
    }

    /// Updates the replica sets of files reused from older checkpoints. Tasks report the sets that
    /// they saw when they wrote the files, which may be out of date.
    fn with_known_replicas(&self, mut completed: CompletedCheckpoint) -> CompletedCheckpoint {
        let id = completed.checkpoint;
        let mut known: Option<SortedMap<FileId, Replicas>> = None;
        let is_older = |file: &FileRef| file.id.checkpoint() != Some(id);
        for (index, part) in completed.parts.iter_mut().enumerate() {
            let has_same_files = |older: &Arc<CompletedCheckpoint>| {
                older.parts.get(index).is_some_and(|older| older.files == part.files)
            };
            // An idle task reports the same files as last time.
            if !part.files.iter().any(is_older) || self.completed.last().is_some_and(has_same_files)
            {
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

    fn record_replicas(&mut self, id: FileId, stores: Replicas) -> ApplyResult {
        let mut is_referenced = false;
        let checkpoints = self.completed.iter_mut().chain(&mut self.savepoints);
        for completed in checkpoints.filter(|completed| completed.files().any(|file| file == id)) {
            let parts = &mut Arc::make_mut(completed).parts;
            for part in parts.iter_mut().filter(|part| part.files.iter().any(|file| file.id == id))
            {
                let files = &mut Arc::make_mut(part).files;
                files
                    .iter_mut()
                    .filter(|file| file.id == id)
                    .for_each(|file| file.replicas = stores);
                is_referenced = true;
            }
        }
        if is_referenced { ApplyResult::ReplicasRecorded } else { ApplyResult::Refused }
    }

    /// Drops the latest checkpoint, so that the previous one is restored. If it is the only one, it
    /// stays and the state counts as lost.
    fn mark_unreadable(&mut self, checkpoint: CheckpointId, generation: Generation) -> ApplyResult {
        let is_latest = self.latest().is_some_and(|latest| latest.checkpoint == checkpoint);
        if generation != self.generation() || !is_latest || self.is_state_lost {
            return ApplyResult::Refused;
        }
        if self.completed.len() == 1 {
            self.is_state_lost = true;
        } else {
            self.completed.pop();
        }
        ApplyResult::MarkedUnreadable(checkpoint)
    }

    fn set_member(&mut self, supervisor: NodeId, active: bool) -> ApplyResult {
        if self.members.insert(supervisor, active) == Some(active) {
            return ApplyResult::GoalVersion(self.goal.version);
        }
        self.bump_goal_version()
    }

    fn bump_goal_version(&mut self) -> ApplyResult {
        self.goal.version += 1;
        ApplyResult::GoalVersion(self.goal.version)
    }
}

/// Returns the generation on whose behalf a command was proposed, if any.
fn generation_of(command: &Command) -> Option<Generation> {
    match command {
        Command::Reserve { generation }
        | Command::Stop { generation, .. }
        | Command::Step { generation, .. }
        | Command::MarkUnreadable { generation, .. } => Some(*generation),
        Command::Complete(completed) => Some(completed.generation),
        Command::Fail { failures, .. } => Some(failures.generation),
        _ => None,
    }
}

impl ApplyResult {
    /// Returns the answer for the client: a number whose meaning depends on the command, or `None`
    /// if the command was refused.
    pub fn answer(&self) -> Answer {
        match self {
            ApplyResult::Granted(assignment) => Some(assignment.generation.0.into()),
            ApplyResult::Reserved(checkpoint) => Some(checkpoint.0.into()),
            ApplyResult::Completed(completed) => Some(completed.checkpoint.0.into()),
            ApplyResult::Stopped(checkpoint) => Some(checkpoint.0.into()),
            ApplyResult::Stepped(progress) => Some(progress.state.txid.0.into()),
            ApplyResult::GoalVersion(version) => Some((*version).into()),
            ApplyResult::Updated(value) => Some(*value),
            ApplyResult::ReplicasRecorded | ApplyResult::Failed(_) | ApplyResult::Killed => Some(0),
            ApplyResult::Activated(active) => Some((*active).into()),
            ApplyResult::MarkedUnreadable(checkpoint) => Some(checkpoint.0.into()),
            ApplyResult::Refused => None,
            ApplyResult::Duplicate(answer) => *answer,
        }
    }
}

#[cfg(test)]
mod tests;
