//! Bolts and sinks with acking instead of barriers: they ack tuples and forward checkpoint tuples,
//! and keyed bolts prepare, commit and roll back their state.
//!
//! Follows Storm 2.8's `BaseStatefulBoltExecutor`, `StatefulBoltExecutor` and
//! `CheckpointTupleForwarder`. A task executes a *step* (init-state, prepare, commit or rollback)
//! once it has arrived from every upstream task. Inputs are not blocked meanwhile, so tuples that
//! overtake the step count twice after a rollback. A stateful bolt acks executed tuples only when
//! their transaction commits.
//!
//! `txids` checks the order of transactions, [`versions`] holds the state versions of a keyed
//! task, and this file applies both to a task.
//!
//! The coordinator's *checkpoint spout* issues each step as a checkpoint tuple. An `Emission`
//! identifies one attempt to issue it.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::{Addressee, CheckpointId, ControlSender, Root, TaskId, Tree, Txid};
use stormglass_api::topology::{Component, Topology};
use stormglass_api::tuple::Head;
use stormglass_cluster::message::acking::{Ack, Acks, CheckpointTuple, Emission};
use stormglass_cluster::message::{Data, Message};
use stormglass_cluster::model::checkpoint::{Barrier, BarrierAlignment, CheckpointKind};
use stormglass_cluster::model::snapshot::Snapshot;
use stormglass_cluster::model::state_transaction::{CheckpointAction, TxState};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::acking::{AckingEvent, StateVersionChange};
use stormglass_cluster::probes::Probe;
use stormglass_sim::sorted::{SortedMap, ascending};

use crate::acker::{AckBuffer, edge_id};
use crate::recovery::stateful_bolts::bugs;
use crate::task::links::{Env, TaskLocation};
use crate::task::outbox::Outbox;
use crate::task::snapshot_upload::SnapshotUploads;
use crate::task::states::States;
use crate::task::timer_tokens::TaskTimer;

mod txids;
pub mod versions;

use versions::StateVersions;

/// Acking and transaction state of a bolt or sink task.
#[derive(Clone, Debug, Default)]
pub(crate) struct StepExecutor {
    task: TaskId,
    /// Whether the task reads from a spout, and so receives steps directly from the checkpoint
    /// spout.
    pub(crate) follows_spout: bool,
    /// Number of copies of each step that the task receives.
    expected_copies: usize,
    /// Number of copies received of each incomplete step.
    arrived: SortedMap<Emission, usize>,
    last_txid: Txid,
    outgoing: AckBuffer,
    timer_set: bool,
    /// State versions; only for a keyed bolt.
    versions: Option<Box<StateVersions<States, Ack>>>,
    /// A sink's writes that are not visible yet, each with the acks to send when it is.
    pending_writes: VecDeque<(u32, Vec<Ack>)>,
    write_count: u32,
    /// For each source task, its last tick whose effects are not in a committed state yet.
    ticks: SortedMap<TaskId, UncommittedTick>,
}

/// A tick: watermarks or an idle status that a source emitted without a record. Replaying records
/// does not repeat them.
#[derive(Clone, Copy, Debug)]
struct UncommittedTick {
    root: Root,
    /// The last transaction that does not include the tick.
    after: Txid,
    is_undone: bool,
}

impl StepExecutor {
    pub(crate) fn new(topology: &Topology, component: &Component, task: TaskId) -> Self {
        let lookup = |id| topology.component(id);
        let is_spout = |id: &_| lookup(*id).is_spout();
        let follows_spout = component.inputs.iter().any(|input| is_spout(&input.from));
        let bolts = component.inputs.iter().filter(|input| !is_spout(&input.from));
        let tasks = ascending(bolts.flat_map(|input| topology.senders(task, input))).len();
        StepExecutor {
            task,
            follows_spout,
            expected_copies: tasks + usize::from(follows_spout),
            ..StepExecutor::default()
        }
    }

    /// Records a keyed task's restored state, which is the last prepared version if it is to be
    /// committed, and otherwise the last committed one.
    pub(crate) fn on_restored(
        &mut self,
        states: &mut States,
        version: Option<CheckpointId>,
        tx_state: TxState,
        env: &mut Env,
    ) {
        assert!(self.versions.is_none(), "a task is restored once per generation");
        self.last_txid = tx_state.decided();
        let versions = StateVersions::restored(states.clone(), version, tx_state);
        self.versions = Some(Box::new(versions));
        self.observe_version(version, StateVersionChange::Restored, states, env);
    }

    /// Reports to the checkers that the state was restored, prepared or rolled back, with its
    /// fingerprint.
    fn observe_version(
        &self,
        version: Option<CheckpointId>,
        change: StateVersionChange,
        states: &mut States,
        env: &mut Env,
    ) {
        // Exclude the watermark from the fingerprint if a restore forgets it.
        let watermark_slot = env.component(self.task).timing.watermark_slot;
        let print =
            states.fingerprint(watermark_slot.filter(|_| !env.cluster.checkpoint.event_time));
        let (task, generation) = (self.task, env.generation);
        if let Some(version) = version
            && change != StateVersionChange::Prepared
            && env.cx.traces_values()
        {
            states.trace_snapshot(task, version, None, env);
        }
        let event = AckingEvent::Versioned { task, generation, version, how: change, print };
        env.cx.observe(Observation::Acking(event));
    }

    /// Whether tuples may be executed. A keyed bolt waits until its state is initialized.
    pub(crate) fn may_execute(&self) -> bool {
        self.versions.as_ref().is_none_or(|versions| versions.is_initialised())
    }

    /// Queues the ack or failure of an executed tuple. A keyed bolt's acks wait for the commit.
    pub(crate) fn on_executed(&mut self, ack: Ack) {
        match &mut self.versions {
            Some(versions) if ack.edges.is_some() => versions.on_executed(ack),
            _ => self.outgoing.push(ack),
        }
    }

    /// Remembers the last source tick in an executed batch, if a rollback could undo it.
    pub(crate) fn note_ticks(&mut self, data: &Data, env: &Env) {
        let timing = &env.component(data.from).timing;
        let is_tick = |head: &Head| head.tree == Tree::NONE && Some(head.stream) == timing.stream;
        if self.versions.is_some()
            && timing.source.is_some()
            && let Some((head, _)) = data.batch.heads().rfind(|(head, _)| is_tick(head))
        {
            let is_undone = self.ticks.get(&data.from).is_some_and(|tick| tick.is_undone);
            let tick = UncommittedTick { root: head.root, after: self.last_txid, is_undone };
            self.ticks.insert(data.from, tick);
        }
    }

    /// Fails the ticks that a rollback has undone, so that their sources repeat them. This is
    /// deferred to the next step, because until then a downstream task could roll back their
    /// results again.
    fn settle_ticks(&mut self, step: &CheckpointTuple, env: &mut Env) {
        let mut failed = Vec::new();
        self.ticks.retain(|source, tick| match step.action {
            CheckpointAction::Rollback => {
                tick.is_undone = true;
                true
            }
            _ if tick.is_undone => {
                failed.push((*source, Ack { root: tick.root, tree: Tree::NONE, edges: None }));
                false
            }
            CheckpointAction::Commit => tick.after >= step.txid,
            CheckpointAction::Prepare | CheckpointAction::InitState => true,
        });
        for (source, ack) in failed {
            self.send_acks(source, Vec::from([ack]), env);
        }
    }

    /// Holds the acks for a batch that a sink has written until the sink system confirms it.
    /// Returns the number under which to request the confirmation.
    pub(crate) fn on_written(&mut self, data: &Data) -> CheckpointId {
        let (from, to) = (data.from, self.task);
        let ack = |head: &Head| {
            let Head { root, tree, child, .. } = *head;
            Ack { root, tree, edges: Some(edge_id(root, tree, child, from, to)) }
        };
        let tracked = data.batch.heads().filter(|(head, _)| head.tree != Tree::NONE);
        let acks = tracked.map(|(head, _)| ack(head)).collect();
        self.write_count += 1;
        self.pending_writes.push_back((self.write_count, acks));
        CheckpointId(self.write_count)
    }

    /// Releases the acks of all writes up to `up_to`, which the sink system has made visible.
    pub(crate) fn on_confirmed(&mut self, up_to: CheckpointId, env: &mut Env) {
        while let Some((_, acks)) = self.pending_writes.pop_front_if(|(write, _)| *write <= up_to.0)
        {
            acks.into_iter().for_each(|ack| self.outgoing.push(ack));
        }
        self.schedule_flush(env);
    }

    /// Sets the flush timer if acks are buffered.
    pub(crate) fn schedule_flush(&mut self, env: &mut Env) {
        if !self.outgoing.is_empty() && !self.timer_set {
            self.timer_set = true;
            env.set_timer(self.task, env.cluster.flow.flush, TaskTimer::Acks);
        }
    }

    /// Sends the buffered acks to their ackers.
    pub(crate) fn flush(&mut self, env: &mut Env) {
        self.timer_set = false;
        for (to, acks) in self.outgoing.take() {
            self.send_acks(to, acks, env);
        }
    }

    fn send_acks(&self, to: TaskId, acks: Vec<Ack>, env: &mut Env) {
        let (generation, lane) = (env.generation, env.lane(to));
        self.send(to, Message::Acks(Arc::new(Acks { generation, to, lane, acks })), env);
    }

    /// Handles one copy of a checkpoint tuple. Returns true if this unblocks the execution of
    /// tuples.
    pub(crate) fn on_checkpoint_tuple(
        &mut self,
        step: CheckpointTuple,
        states: Option<&mut States>,
        uploads: &mut SnapshotUploads,
        outbox: &mut Outbox,
        env: &mut Env,
    ) -> bool {
        let arrived = self.arrived.entry(step.emission).or_default();
        *arrived += 1;
        if *arrived < self.expected_copies {
            return false;
        }
        // Older emissions were abandoned.
        self.arrived.retain(|emission, _| *emission > step.emission);
        // A step of an older transaction is reported as done without being executed.
        if step.txid < self.last_txid {
            env.cx.probe(Probe::StaleStep);
            self.report(&step, true, env);
            return false;
        }
        let could_execute = self.may_execute();
        // After a rollback, the rows of queued batches must be requested again.
        let refetches = step.action == CheckpointAction::Rollback
            && states.as_ref().is_some_and(|states| states.remote_ref().is_some());
        match states {
            None => {
                self.forward(&step, outbox, env);
                self.report(&step, true, env);
            }
            Some(states) => self.execute_step(step, states, uploads, outbox, env),
        }
        self.settle_ticks(&step, env);
        self.last_txid = match step.action {
            CheckpointAction::Rollback if !env.cx.bug(bugs::ROLLBACK_KEEPS_TXID) => {
                Txid(step.txid.0 - 1)
            }
            _ => step.txid,
        };
        refetches || !could_execute && self.may_execute()
    }

    /// Executes a step on a keyed task's state.
    fn execute_step(
        &mut self,
        step: CheckpointTuple,
        states: &mut States,
        uploads: &mut SnapshotUploads,
        outbox: &mut Outbox,
        env: &mut Env,
    ) {
        let CheckpointTuple { action, txid, version, .. } = step;
        let versions = self.versions.as_mut().expect("it was restored before it runs");
        let done = match action {
            CheckpointAction::Prepare => {
                // Encode before the state is cloned, so that the clone need not be encoded again.
                states.fingerprint(None);
                // Only remote state is saved as the changes since the committed version.
                let base = versions.committed_version().filter(|_| states.remote_ref().is_some());
                if !versions.prepare(txid, version, states) {
                    return self.report(&step, false, env);
                }
                if env.cx.bug(bugs::ACK_ON_PREPARE) {
                    let acks = versions.take_prepared();
                    acks.into_iter().for_each(|ack| self.outgoing.push(ack));
                    self.schedule_flush(env);
                }
                self.observe_version(Some(version), StateVersionChange::Prepared, states, env);
                let mut snapshot = Snapshot::default();
                states.snapshot_state(self.task, version, &mut snapshot, env);
                // The task acknowledges the step when the upload is durable.
                let barrier = Barrier {
                    checkpoint: version,
                    kind: CheckpointKind::Checkpoint,
                    base,
                    alignment: BarrierAlignment::Aligned,
                };
                states.make_incremental(&barrier, uploads, &mut snapshot, env);
                uploads.forget_before(base.unwrap_or(version));
                states.save(barrier, snapshot, uploads, env);
                return self.forward(&step, outbox, env);
            }
            CheckpointAction::Commit => {
                let acks = versions.commit(txid);
                let done = acks.is_some();
                acks.into_iter().flatten().for_each(|ack| self.outgoing.push(ack));
                done
            }
            CheckpointAction::Rollback => {
                let keeps_prepared =
                    versions.has_prepared() && env.cx.bug(bugs::ROLLBACK_KEEPS_PREPARED);
                // The rollback also undoes the updates of held tuples.
                outbox.fail_held();
                outbox.take_acks().for_each(|ack| self.outgoing.push(ack));
                let (restored, lost) = versions.roll_back(states, keeps_prepared);
                let acks_lost = !lost.is_empty() && env.cx.bug(bugs::ROLLBACK_ACKS_INPUTS);
                for ack in lost {
                    self.outgoing.push(if acks_lost { ack } else { Ack { edges: None, ..ack } });
                }
                uploads.abort(version, env);
                states.on_rolled_back(restored, uploads);
                env.cx.probe(Probe::RolledBack);
                self.observe_version(restored, StateVersionChange::RolledBack, states, env);
                true
            }
            CheckpointAction::InitState => {
                versions.initialise();
                true
            }
        };
        self.flush(env);
        if done {
            self.forward(&step, outbox, env);
        }
        self.report(&step, done, env);
    }

    /// Forwards a completed step to all downstream tasks.
    fn forward(&self, step: &CheckpointTuple, outbox: &mut Outbox, env: &mut Env) {
        outbox.flush_now(env);
        for to in outbox.targets() {
            let (from, lane) = (ControlSender::Task(self.task), env.lane(to));
            let message =
                Message::Step(CheckpointTuple { from, to: Addressee::Task(to), lane, ..*step });
            self.send(to, message, env);
        }
    }

    fn send(&self, to: TaskId, message: Message, env: &mut Env) {
        match env.location(to) {
            TaskLocation::Local => env.cx.post(env.lane(to), message),
            TaskLocation::Peer(peer) => env.send(peer, self.task, message),
        }
    }

    /// Reports to the coordinator whether the task has completed a step.
    fn report(&self, step: &CheckpointTuple, done: bool, env: &mut Env) {
        let (emission, generation, task) = (step.emission, env.generation, self.task);
        env.send_to_coordinator(Message::StepDone { emission, generation, task, done });
    }
}
