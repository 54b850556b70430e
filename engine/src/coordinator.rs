//! The coordinator: the cluster's master (Storm's Nimbus, Flink's JobManager), one of several.
//!
//! Every coordinator keeps a [`metadata_replica`] of the [`metadata`]. The leader monitors workers
//! and supervisors, detects failures, makes decisions (pure functions in [`decide`] and
//! [`schedule`]), and changes the metadata only through proposals. Each assignment of tasks to
//! workers is a *generation*, which passes through three stages: *fencing* (every service rejects
//! older generations), *deploying* (workers restore their tasks) and *running*. With a [`restart`]
//! strategy, a failed generation is counted, and its tasks are cancelled until the job restarts.
//! [`file_copies`] tracks which store has which checkpoint file.
//!
//! **Invariant:** a coordinator acts as leader only from applying an entry of its own term until it
//! learns of a later term, and decides only through committed entries. A deposed leader that has
//! not noticed yet can decide nothing, and its messages concern only decisions that remain valid.

use alloc::boxed::Box;
use alloc::sync::Arc;

use stormglass_api::codec::Decode;
use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_api::planted::{BugSwitches, BuggifyPoint};
use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::{ClientOperation, ClientRequest, Message};
use stormglass_cluster::model::checkpoint::{CheckpointKind, CompletedCheckpoint};
use stormglass_cluster::model::command::{ClientRequestId, Command, Request, TransactionProgress};
use stormglass_cluster::model::state_transaction::{TransactionPhase, TxState};
use stormglass_cluster::observation::acking::AckingEvent;
use stormglass_cluster::observation::detail::Detail;
use stormglass_cluster::observation::{Observation, RegisterOp};
use stormglass_cluster::probes::Probe;
use stormglass_cluster::quiet::{QuietSkip, TimerRole};
use stormglass_cluster::raft;
use stormglass_cluster::raft::types::RaftRefusal;
use stormglass_cluster::raft::{Entry, EntryBody, RaftSnapshot};
use stormglass_sim::node::{Event, NodeId};

use crate::coordinator::detector::session::Session;
use crate::coordinator::env::{Env, Job, MetadataLog};
use crate::coordinator::leader::Leader;
use crate::coordinator::metadata::{ApplyResult, Metadata};
use crate::coordinator::metadata_replica::ReplicaOutput;
use crate::coordinator::reads::{PendingReads, ReadTarget};
use crate::kafka_controller::KafkaController;

#[doc(hidden)]
pub mod bugs;
mod checkpoint_files;
pub mod decide;
pub mod detector;
pub(crate) mod env;
pub mod file_copies;
pub mod interval;
mod leader;
pub mod metadata;
pub mod metadata_replica;
mod reads;
pub mod rebalance;
pub mod restart;
pub mod schedule;
mod survivors;
mod watermark_alignment;
mod worker_pool;

/// The coordinator process: a replica of the metadata, and the cluster's master while it leads.
#[derive(Clone, Debug)]
pub struct Coordinator {
    log: MetadataLog,
    reads: PendingReads,
    session: Session,
    kafka: KafkaController,
    /// Job state and leader state; present only while this coordinator leads.
    leading: Option<Box<(Job, Leader)>>,
}

impl Coordinator {
    /// Creates a coordinator, which loads its metadata log when it starts.
    pub fn new(cluster: Arc<Cluster>) -> Self {
        Coordinator {
            log: MetadataLog::new(cluster),
            reads: PendingReads::default(),
            session: Session::default(),
            kafka: KafkaController::default(),
            leading: None,
        }
    }

    /// The metadata that this coordinator has applied.
    pub fn metadata(&self) -> &Metadata {
        &self.log.metadata
    }

    /// Returns the state of Raft; `None` while the log is being loaded.
    pub fn raft(&self) -> Option<&raft::Raft> {
        self.log.replica.raft()
    }

    /// Whether this coordinator leads, and waits for workers to deploy their tasks.
    pub fn is_deploying(&self) -> bool {
        self.leading.as_deref().is_some_and(|(job, _)| job.stage == decide::Stage::Deploying)
    }

    /// Returns the workers that are connected to this coordinator as their leader.
    pub fn registered_workers(&self) -> impl Iterator<Item = NodeId> {
        self.leading.iter().flat_map(|leading| leading.0.workers.keys().copied())
    }

    /// Returns the oldest checkpoint that this coordinator waits for as the leader.
    pub fn oldest_checkpoint(&self) -> Option<CheckpointId> {
        let (job, leader) = self.leading.as_deref()?;
        leader
            .recovery
            .oldest_checkpoint(self.metadata())
            .filter(|_| job.stage == decide::Stage::Running)
    }

    /// Returns the number of checkpoints in progress, if this coordinator leads a running job.
    pub fn open_checkpoints(&self) -> Option<usize> {
        let (job, leader) = self.leading.as_deref()?;
        (job.stage == decide::Stage::Running)
            .then(|| leader.recovery.open_checkpoints(self.metadata()))
    }

    /// Whether no failover, rebalance, checkpoint or repair is in progress.
    pub(crate) fn is_idle(&self) -> bool {
        self.leading.as_deref().is_none_or(|(job, leader)| leader.is_idle(job))
    }

    /// Tells the simulator how a timer is affected when it skips quiet time, in which the cluster
    /// is idle.
    pub(crate) fn timer_role(&self, token: u64) -> TimerRole {
        match self.leading.as_deref() {
            _ if token == metadata_replica::RAFT_TIMER => TimerRole::Heartbeat,
            Some((job, leader)) => leader.timer_role(token, job, &self.log),
            None => TimerRole::Poll,
        }
    }

    pub(crate) fn on_skip(&mut self, skip: QuietSkip) {
        self.log.replica.skipped += skip.length;
        if let Some((_, leader)) = self.leading.as_deref_mut() {
            self.session.expires_at += skip.length;
            leader.on_skip(skip);
        }
    }

    /// Handles one event from the host: a message, a timer or a completed disk operation.
    pub fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        // Tick Raft first: after a long pause, a leader must notice its expired deadlines before it
        // acts on anything.
        if self.log.replica.tick(cx) {
            self.drive_replica(cx);
        }
        match event {
            Event::Start => self.log.replica.start(cx),
            Event::Disk { ticket, result } => {
                if self.log.replica.on_disk(ticket, result, cx).is_err() {
                    return cx.exit();
                }
            }
            Event::Datagram { from, message: Message::Raft(message) } => {
                self.log.replica.on_message(from, Arc::unwrap_or_clone(message), cx);
            }
            Event::Datagram { from, message: Message::ClientRequest(request) } => {
                self.on_client_request(from, &request, cx)
            }
            Event::Datagram { message: Message::SessionAlive { remaining }, .. } => {
                self.session = Session::until(self.session.expires_at.max(cx.now() + remaining));
                if let Some((job, leader)) = self.leading.as_deref_mut() {
                    leader.on_session_alive(&mut Env { cx, log: &mut self.log, job });
                }
            }
            Event::Posted { message: Message::NimbusDown { duration } } => {
                cx.observe(Observation::NimbusDown { duration });
                self.log.nimbus_returns_at = self.log.nimbus_returns_at.max(cx.now() + duration);
            }
            Event::Timer { timer, .. } if self.log.replica.claim_timer(timer) => {}
            event => {
                self.on_leader_event(event, cx);
                // Most events are heartbeats, which lead to no proposal.
                if self.log.is_idle(cx.now()) {
                    // An idle replica has at most reports of planted bugs.
                    self.log.replica.poll_output(cx);
                    return self.assert_nothing_left_undone();
                }
            }
        }
        self.drive_replica(cx);
        self.assert_nothing_left_undone();
    }

    /// Asserts that no step is outstanding after an event. A later heartbeat would trigger a missed
    /// step anyway, which would hide the bug from the checkers.
    fn assert_nothing_left_undone(&self) {
        self.log.replica.assert_nothing_left_undone();
        if let Some((job, leader)) = self.leading.as_deref() {
            leader.assert_failures_are_handled(job, &self.log);
        }
    }

    fn on_leader_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        let Some((job, leader)) = self.leading.as_deref_mut() else {
            // Close the connection, so that the peer looks for the leader.
            if let Event::Received { conn, .. } = event {
                cx.close(conn);
            }
            return;
        };
        let env = &mut Env { cx, log: &mut self.log, job };
        if let Event::Datagram { from, message: Message::Service(envelope) } = &event
            && let Some(heartbeat) = envelope.body()
        {
            return self.kafka.on_heartbeat(*from, heartbeat, env);
        }
        if !leader.is_standby() && self.session.is_lost(env.log, env.cx.now()) {
            leader.take_over(env);
        }
        leader.on_event(event, env);
        if !leader.is_standby() {
            self.session = Session::renewed(&self.log, cx.now());
        }
    }

    /// Processes the replica's outputs until none is left, takes up leadership if elected, and
    /// compacts the log if due.
    fn drive_replica(&mut self, cx: &mut Cx) {
        self.log.propose_queued(cx);
        loop {
            while let Some(output) = self.log.replica.poll_output(cx) {
                match output {
                    ReplicaOutput::Apply(entry) => self.apply(&entry, cx),
                    ReplicaOutput::Restore(snapshot) => self.restore(&snapshot),
                    ReplicaOutput::ReadReady(request) => {
                        self.reads.on_read_ready(request, &self.log, cx);
                        if let Some((job, leader)) = self.leading.as_deref_mut() {
                            leader.on_read_ready(request, &mut Env { cx, log: &mut self.log, job });
                        }
                    }
                    ReplicaOutput::ReadLost(request) => {
                        self.reads.on_read_lost(request, &self.log, cx)
                    }
                    ReplicaOutput::SteppedDown => self.resign(cx),
                }
            }
            if self.leading.is_some() || !self.log.replica.may_lead() {
                break;
            }
            let term = self.log.replica.term();
            cx.observe(Observation::Leads { term });
            let standby = self.session.standby(&self.log, cx.now());
            if standby.is_none() {
                self.session = Session::renewed(&self.log, cx.now());
            }
            let leading = Leader::start(&mut self.log, standby, cx);
            let (job, leader) = &mut **self.leading.insert(Box::new(leading));
            leader.reconcile(&mut Env { cx, log: &mut self.log, job });
        }
        assert_eq!(
            self.leading.is_some(),
            self.log.replica.may_lead(),
            "a coordinator leads exactly while its replica is a ready leader"
        );
        assert!(
            self.reads.is_empty() || self.log.replica.leader() == Some(cx.me()),
            "a coordinator that does not lead has redirected its readers"
        );
        self.session.pass_on(&self.log, cx);
        let MetadataLog { replica, metadata, .. } = &mut self.log;
        let compact_early = cx.buggify(BuggifyPoint::LogCompactedEarly);
        replica.compact_if_long(compact_early, || {
            let snapshot = metadata.encode();
            assert!(
                Metadata::decode(&snapshot).is_some_and(|restored| restored.encode() == snapshot),
                "a snapshot restores all that it holds"
            );
            snapshot.into()
        });
        // Poll once more, so that a new snapshot is written.
        let output = replica.poll_output(cx);
        assert!(output.is_none(), "a snapshot of its own changes nothing for the coordinator");
        replica.after_event(cx);
    }

    fn resign(&mut self, cx: &mut Cx) {
        self.log.clear_queued();
        self.kafka = KafkaController::default();
        if let Some((mut job, leader)) = self.leading.take().map(|leading| *leading) {
            leader.resign(&mut Env { cx, log: &mut self.log, job: &mut job });
        }
    }

    fn restore(&mut self, snapshot: &RaftSnapshot) {
        let metadata = Metadata::decode(&snapshot.data);
        self.log.metadata = metadata.expect("a checked snapshot holds metadata");
    }

    /// Handles a client request. A retry is the same operation, and gets the same reply.
    fn on_client_request(&mut self, client: NodeId, client_request: &ClientRequest, cx: &mut Cx) {
        let number = client_request.number;
        if let ClientOperation::Call(key, RegisterOp::Read) = client_request.operation {
            // Raft determines when a new leader may serve reads, and where to redirect.
            return self.reads.start(client, number, ReadTarget::Register(key), &mut self.log, cx);
        }
        if let ClientOperation::Placement = client_request.operation {
            return self.reads.start(client, number, ReadTarget::Placement, &mut self.log, cx);
        }
        if self.leading.is_none() {
            let leader = self.log.replica.leader().filter(|leader| *leader != cx.me());
            return cx.send(client, Message::NotLeader { number, leader });
        }
        let sequence = u64::from(number);
        let command = match &client_request.operation {
            ClientOperation::Savepoint(kind) => {
                return self.on_savepoint_request(*kind, ClientRequestId { client, sequence }, cx);
            }
            ClientOperation::Placement => return,
            // The operator tries again.
            ClientOperation::Command(
                Command::Rebalance { .. }
                | Command::Activate { .. }
                | Command::Kill
                | Command::Cancel,
            ) if cx.now() < self.log.nimbus_returns_at => return,
            ClientOperation::Call(key, call) => Command::Update { key: *key, call: *call },
            ClientOperation::Command(Command::Rebalance { workers: Some(_), executors })
                if cx.bug(bugs::REBALANCE_KEEPS_WORKERS) =>
            {
                Command::Rebalance { workers: None, executors: executors.clone() }
            }
            ClientOperation::Command(Command::Activate { .. })
                if cx.bug(bugs::ACTIVATION_ONLY_CONFIRMED) =>
            {
                return reply(client, number, Ok(true), cx);
            }
            ClientOperation::Command(command) => command.clone(),
            ClientOperation::Transfer => {
                let started = self.log.replica.transfer(cx).map(|()| true);
                return reply(client, number, started, cx);
            }
            ClientOperation::Membership { voters, learners } => {
                let (voters, learners) = (voters.clone(), learners.clone());
                let done = self.log.replica.change_membership(voters, learners, cx);
                return reply(client, number, done, cx);
            }
        };
        let request = Request { client, sequence, command };
        self.log.replica.propose(request.encode().into(), cx);
    }

    /// Handles a savepoint request. The command that completes the savepoint is logged as this
    /// request.
    fn on_savepoint_request(
        &mut self,
        kind: CheckpointKind,
        requester: ClientRequestId,
        cx: &mut Cx,
    ) {
        let ClientRequestId { client, sequence } = requester;
        if let Some(answer) = self.log.metadata.cached_answer(client, sequence) {
            return cx.send(client, Message::Answer { number: sequence as u32, answer });
        }
        if let Some((job, leader)) = self.leading.as_deref_mut() {
            leader.on_savepoint_request(kind, requester, &mut Env { cx, log: &mut self.log, job });
        }
    }

    /// Applies a committed entry and reports its outcome. Runs on every replica.
    fn apply(&mut self, entry: &Entry, cx: &mut Cx) {
        let (index, term, fingerprint) = (entry.index, entry.term, raft::fingerprint(&entry.body));
        cx.observe(Observation::Applied { index, term, print: fingerprint });
        let EntryBody::Command(bytes) = &entry.body else { return };
        let request = Request::decode(bytes).expect("a checked entry holds a request");
        let metadata = &mut self.log.metadata;
        if metadata.is_retry(&request) && cx.bug(bugs::RETRY_APPLIED_TWICE) {
            metadata.drop_session(request.client);
        }
        if metadata.is_retry(&request) {
            cx.probe(Probe::RetryRecognised);
        }
        let retained = self.log.cluster.checkpoint.retained;
        let switches = switches_for(&request.command, cx);
        let applied = metadata.apply(request.clone(), retained, &switches);
        if let (ApplyResult::Granted(assignment), Some((job, _))) =
            (&applied, self.leading.as_deref_mut())
        {
            job.survivors.on_granted(assignment, &self.log.cluster, cx);
        }
        self.observe_applied(&applied, cx);
        if let Some((job, leader)) = self.leading.as_deref_mut() {
            leader.on_applied(&request, &applied, &mut Env { cx, log: &mut self.log, job });
            // The coordinator's own proposals need no reply.
            if request.client != cx.me() {
                let (number, answer) = (request.sequence as u32, applied.answer());
                cx.send(request.client, Message::Answer { number, answer });
            } else if let Command::AlterPartition { partition, .. } = request.command {
                self.kafka.on_applied(partition, &self.log.metadata, cx);
            }
        }
    }

    /// Reports the outcome of an applied command to the checkers.
    fn observe_applied(&self, applied: &ApplyResult, cx: &mut Cx) {
        let generation = self.log.metadata.generation();
        match applied {
            ApplyResult::Granted(assignment) => {
                let generation = assignment.generation;
                let latest = self.log.metadata.latest();
                if latest.is_some_and(|latest| latest.kind.is_savepoint()) {
                    cx.probe(Probe::SavepointRestored);
                }
                let restore = latest.map(|completed| completed.checkpoint);
                let workers = assignment.workers.len() as u16;
                for &(worker, incarnation) in assignment.workers.iter() {
                    cx.detail(&Detail::WorkerGranted { generation, worker, incarnation });
                }
                cx.observe(Observation::Granted { generation, workers, restore });
                for (task, node) in (1..).map(TaskId).zip(&assignment.tasks) {
                    cx.observe(Observation::Assigned { generation, task, node: *node });
                }
            }
            ApplyResult::Completed(completed) => {
                let CompletedCheckpoint { checkpoint, kind, generation, .. } = **completed;
                let bytes = completed.bytes();
                let done = Observation::CheckpointCompleted { checkpoint, kind, generation, bytes };
                cx.observe(done);
            }
            ApplyResult::Stopped(checkpoint) => {
                cx.observe(Observation::Stopped { generation, checkpoint: *checkpoint });
            }
            ApplyResult::Stepped(TransactionProgress {
                state: TxState { txid, phase },
                version,
            }) => {
                let (txid, phase, version) = (*txid, *phase, *version);
                let stepped = AckingEvent::Stepped { generation, txid, phase, version };
                cx.observe(Observation::Acking(stepped));
                // State that all tasks have prepared is the restore point from now on.
                let latest = self.log.metadata.latest().cloned();
                if let Some(latest) = latest
                    && phase == TransactionPhase::Committing
                {
                    self.observe_applied(&ApplyResult::Completed(latest), cx);
                }
            }
            ApplyResult::Failed(delay) => {
                cx.observe(Observation::FailureCounted { generation, delay: *delay });
            }
            ApplyResult::Activated(active) => {
                cx.observe(Observation::Activated { generation, active: *active });
            }
            ApplyResult::Killed => {
                cx.observe(Observation::Killed { generation });
            }
            ApplyResult::MarkedUnreadable(checkpoint) => {
                cx.observe(Observation::CheckpointUnreadable { checkpoint: *checkpoint });
            }
            _ => {}
        }
    }
}

/// Returns the active planted bugs that affect applying `command`.
fn switches_for(command: &Command, cx: &mut Cx) -> BugSwitches {
    match command {
        Command::Complete(completed) if completed.kind.is_savepoint() => {
            BugSwitches::new(Some(bugs::SAVEPOINT_NOT_RESTORED).filter(|bug| cx.bug(*bug)))
        }
        _ => BugSwitches::NONE,
    }
}

/// Replies to a client once its request is done or is invalid. Otherwise the client retries.
fn reply(client: NodeId, number: u32, done: Result<bool, RaftRefusal>, cx: &mut Cx) {
    let answer = match done {
        Ok(true) => Some(0),
        Err(RaftRefusal::BadMembership) => None,
        Ok(false) | Err(_) => return,
    };
    cx.send(client, Message::Answer { number, answer });
}
