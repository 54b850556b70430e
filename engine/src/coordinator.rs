//! The coordinator: the cluster's master (Storm's Nimbus, Flink's JobManager), one of several.
//!
//! Every coordinator keeps a [`metadata_replica`] of the [`metadata`]. The one that leads has
//! `leader`: it hears workers and supervisors, suspects, decides (pure functions in [`decide`] and
//! [`schedule`]), and changes the metadata by proposals alone. A new generation goes through three
//! stages: *fencing* (every service refuses older generations), *deploying* (workers restore their
//! tasks), *running*. If there is a [`restart`] strategy, one that fails is counted, and its tasks
//! are given up until the job restarts. [`file_copies`] knows which store has which file of a
//! checkpoint.
//!
//! **Invariant:** a coordinator has duties only from the moment when it has applied an entry of its
//! own term to the moment when it learns of a later one, and decides nothing but by committed
//! entries: one that was deposed and does not know it yet can decide nothing, and what it still
//! says is of decisions that hold.

use alloc::boxed::Box;
use alloc::sync::Arc;

use stormglass_sim::node::{Event, NodeId};

use crate::cluster::Cluster;
use crate::coordinator::env::{Env, Job, Ledger};
use crate::coordinator::leader::Duties;
use crate::coordinator::metadata::{Applied, Metadata};
use crate::coordinator::metadata_replica::ReplicaOutput;
use crate::coordinator::reads::{Reads, Wanted};
use crate::message::{Ask, Asked, Message};
use crate::model::checkpoint::{CheckpointKind, Completed};
use crate::model::codec::Decode;
use crate::model::command::{Asker, Command, Request, TransactionProgress};
use crate::model::ids::TaskId;
use crate::model::state_transaction::{TransactionPhase, TxState};
use crate::names::Probe;
use crate::observation::acking::Acking;
use crate::observation::{Call, Observation};
use crate::planted::{PlantedBug, RareEvent, Switches};
use crate::protocol::Cx;
use crate::raft::types::Refusal;
use crate::raft::{self, Body, Entry, RaftSnapshot};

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
mod workers;

/// The coordinator process.
#[derive(Clone, Debug)]
pub struct Coordinator {
    ledger: Ledger,
    reads: Reads,
    /// The job and its duties, while it leads.
    leading: Option<Box<(Job, Duties)>>,
}

impl Coordinator {
    /// A coordinator of this cluster.
    pub fn new(cluster: Arc<Cluster>) -> Self {
        Coordinator { ledger: Ledger::new(cluster), reads: Reads::default(), leading: None }
    }

    /// The metadata as this coordinator knows it.
    pub fn metadata(&self) -> &Metadata {
        &self.ledger.metadata
    }

    /// Who votes, by its log; none while that is being read.
    pub fn membership(&self) -> Option<&raft::Membership> {
        self.ledger.replica.membership()
    }

    /// Reacts to one event.
    pub fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        // A leader that stood still for long must find that out before it acts on anything.
        if self.ledger.replica.tick(cx) {
            self.settle(cx);
        }
        match event {
            Event::Start => self.ledger.replica.start(cx),
            Event::Disk { ticket, result } => {
                if self.ledger.replica.on_disk(ticket, result, cx).is_err() {
                    return cx.exit();
                }
            }
            Event::Datagram { from, message: Message::Raft(message) } => {
                self.ledger.replica.receive(from, Arc::unwrap_or_clone(message), cx);
            }
            Event::Datagram { from, message: Message::Ask(ask) } => self.asked(from, &ask, cx),
            Event::Timer { timer, .. } if self.ledger.replica.takes_timer(timer) => {}
            event => {
                self.duty(event, cx);
                // Most of what comes are heartbeats, and they decide nothing.
                if self.ledger.is_settled(cx.now()) {
                    return;
                }
            }
        }
        self.settle(cx);
    }

    /// What only a leader takes.
    fn duty(&mut self, event: Event<Message>, cx: &mut Cx) {
        let Some((job, duties)) = self.leading.as_deref_mut() else {
            // Whoever comes here with a connection must look elsewhere.
            if let Event::Received { conn, .. } = event {
                cx.close(conn);
            }
            return;
        };
        duties.on_event(event, &mut Env { cx, ledger: &mut self.ledger, job });
    }

    /// Carries out what the replica asks for, until nothing is left; then looks who leads.
    fn settle(&mut self, cx: &mut Cx) {
        self.ledger.propose_held(cx);
        loop {
            while let Some(told) = self.ledger.replica.next(cx) {
                match told {
                    ReplicaOutput::Apply(entry) => self.apply(&entry, cx),
                    ReplicaOutput::Restore(snapshot) => self.restore(&snapshot),
                    ReplicaOutput::ReadReady(request) => {
                        self.reads.ready(request, &self.ledger, cx)
                    }
                    ReplicaOutput::ReadLost(request) => self.reads.lost(request, &self.ledger, cx),
                    ReplicaOutput::SteppedDown => self.resign(cx),
                }
            }
            if self.leading.is_some() || !self.ledger.replica.may_lead() {
                break;
            }
            let term = self.ledger.replica.term();
            cx.observe(Observation::Leads { term });
            let leading = Duties::begin(&mut self.ledger, cx);
            let (job, duties) = &mut **self.leading.insert(Box::new(leading));
            duties.consider(&mut Env { cx, ledger: &mut self.ledger, job });
        }
        let Ledger { replica, metadata, .. } = &mut self.ledger;
        let early = cx.rare(RareEvent::LogCompactedEarly);
        replica.compact_if_long(early, || metadata.encode().into());
        // A snapshot is one more thing to write.
        let told = replica.next(cx);
        assert!(told.is_none(), "a snapshot of its own changes nothing for the coordinator");
        replica.settle(cx);
    }

    fn resign(&mut self, cx: &mut Cx) {
        self.ledger.forget_held();
        if let Some((mut job, duties)) = self.leading.take().map(|leading| *leading) {
            duties.resign(&mut Env { cx, ledger: &mut self.ledger, job: &mut job });
        }
    }

    fn restore(&mut self, snapshot: &RaftSnapshot) {
        let metadata = Metadata::decode(&snapshot.data);
        self.ledger.metadata = metadata.expect("a checked snapshot holds metadata");
    }

    /// A client asks something. Retries are the same operation, and answered as one.
    fn asked(&mut self, client: NodeId, ask: &Ask, cx: &mut Cx) {
        let number = ask.number;
        if let Asked::Call(key, Call::Read) = ask.what {
            // Raft knows when a new leader may answer, and who else might.
            return self.reads.ask(client, number, Wanted::Register(key), &mut self.ledger, cx);
        }
        if let Asked::Placement = ask.what {
            return self.reads.ask(client, number, Wanted::Placement, &mut self.ledger, cx);
        }
        if self.leading.is_none() {
            let leader = self.ledger.replica.leader().filter(|leader| *leader != cx.me());
            return cx.send(client, Message::Elsewhere { number, leader });
        }
        let sequence = u64::from(number);
        let command = match &ask.what {
            Asked::Savepoint(kind) => {
                return self.asked_savepoint(*kind, Asker { client, sequence }, cx);
            }
            Asked::Placement => return,
            Asked::Call(key, call) => Command::Update { key: *key, call: *call },
            Asked::Command(command) => command.clone(),
            Asked::Transfer => {
                let begun = self.ledger.replica.transfer(cx).map(|()| true);
                return reply(client, number, begun, cx);
            }
            Asked::Membership { voters, learners } => {
                let (voters, learners) = (voters.clone(), learners.clone());
                let done = self.ledger.replica.change_membership(voters, learners, cx);
                return reply(client, number, done, cx);
            }
        };
        let request = Request { client, sequence, command };
        self.ledger.replica.propose(request.encode().into(), cx);
    }

    /// An operator wants a savepoint. Its completion is the request that is decided.
    fn asked_savepoint(&mut self, kind: CheckpointKind, asker: Asker, cx: &mut Cx) {
        let Asker { client, sequence } = asker;
        if let Some(answer) = self.ledger.metadata.answered(client, sequence) {
            return cx.send(client, Message::Answer { number: sequence as u32, answer });
        }
        if let Some((job, duties)) = self.leading.as_deref_mut() {
            duties.savepoint(kind, asker, &mut Env { cx, ledger: &mut self.ledger, job });
        }
    }

    /// An entry is committed: every replica applies it, and tells what it decides.
    fn apply(&mut self, entry: &Entry, cx: &mut Cx) {
        let (index, term, print) = (entry.index, entry.term, raft::print(&entry.body));
        cx.observe(Observation::Applied { index, term, print });
        let Body::Command(bytes) = &entry.body else { return };
        let request = Request::decode(bytes).expect("a checked entry holds a request");
        let metadata = &mut self.ledger.metadata;
        if metadata.is_retry(&request) && cx.bug(PlantedBug::RetryAppliedTwice) {
            metadata.forget(request.client);
        }
        if metadata.is_retry(&request) {
            cx.probe(Probe::RetryRecognised);
        }
        let retained = self.ledger.cluster.checkpoint.retained;
        let switches = switches_for(&request.command, cx);
        let applied = metadata.apply(request.clone(), retained, switches);
        self.announce(&applied, cx);
        if let Some((job, duties)) = self.leading.as_deref_mut() {
            duties.applied(&request, &applied, &mut Env { cx, ledger: &mut self.ledger, job });
            // Coordinators ask themselves, too, and know already.
            if request.client != cx.me() {
                let (number, answer) = (request.sequence as u32, applied.answer());
                cx.send(request.client, Message::Answer { number, answer });
            }
        }
    }

    /// Tells a decision.
    fn announce(&self, applied: &Applied, cx: &mut Cx) {
        match applied {
            Applied::Granted(assignment) => {
                let generation = assignment.generation;
                let latest = self.ledger.metadata.latest();
                if latest.is_some_and(|latest| latest.kind.is_savepoint()) {
                    cx.probe(Probe::SavepointRestored);
                }
                let restore = latest.map(|completed| completed.checkpoint);
                let workers = assignment.workers.len() as u16;
                cx.observe(Observation::Granted { generation, workers, restore });
                for (task, node) in (1..).map(TaskId).zip(&assignment.tasks) {
                    cx.observe(Observation::Assigned { generation, task, node: *node });
                }
            }
            Applied::Completed(completed) => {
                let Completed { checkpoint, kind, generation, .. } = **completed;
                let bytes = completed.bytes();
                let done = Observation::CheckpointCompleted { checkpoint, kind, generation, bytes };
                cx.observe(done);
            }
            Applied::Stopped(checkpoint) => {
                let generation = self.ledger.metadata.generation();
                cx.observe(Observation::Stopped { generation, checkpoint: *checkpoint });
            }
            Applied::Stepped(TransactionProgress { state: TxState { txid, phase }, version }) => {
                let (txid, phase, version) = (*txid, *phase, *version);
                let generation = self.ledger.metadata.generation();
                let stepped = Acking::Stepped { generation, txid, phase, version };
                cx.observe(Observation::Acking(stepped));
                // What is prepared everywhere is what a restore takes from now on.
                let latest = self.ledger.metadata.latest().cloned();
                if let Some(latest) = latest.filter(|_| phase == TransactionPhase::Committing) {
                    self.announce(&Applied::Completed(latest), cx);
                }
            }
            Applied::Failed(delay) => {
                let (generation, delay) = (self.ledger.metadata.generation(), *delay);
                cx.observe(Observation::FailureCounted { generation, delay });
            }
            Applied::Activated(active) => {
                let (generation, active) = (self.ledger.metadata.generation(), *active);
                cx.observe(Observation::Activated { generation, active });
            }
            Applied::Killed => {
                let generation = self.ledger.metadata.generation();
                cx.observe(Observation::Killed { generation });
            }
            Applied::Condemned(checkpoint) => {
                cx.observe(Observation::CheckpointUnreadable { checkpoint: *checkpoint });
            }
            _ => {}
        }
    }
}

/// The planted bugs that concern a command.
fn switches_for(command: &Command, cx: &mut Cx) -> Switches {
    match command {
        Command::Complete(completed) if completed.kind.is_savepoint() => {
            Switches::of(|bug| bug == PlantedBug::SavepointNotRestored && cx.bug(bug))
        }
        _ => Switches::NONE,
    }
}

/// Tells a client whether something is done. What is not yet it will ask again.
fn reply(client: NodeId, number: u32, done: Result<bool, Refusal>, cx: &mut Cx) {
    let answer = match done {
        Ok(true) => Some(0),
        Err(Refusal::BadMembership) => None,
        Ok(false) | Err(_) => return,
    };
    cx.send(client, Message::Answer { number, answer });
}
