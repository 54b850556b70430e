//! Bolts and sinks where acking takes the place of barriers: trees are acked, checkpoint tuples are
//! passed on, and a keyed bolt's state is prepared, committed and rolled back.
//!
//! Rules after Storm's `BaseStatefulBoltExecutor`, `StatefulBoltExecutor` and
//! `CheckpointTupleForwarder` (SEMANTICS 1.4): a task acts on a step when it has come from all
//! tasks of all its inputs; nothing is blocked meanwhile, so that what overtakes is counted twice
//! after a rollback; a stateful bolt acks what it has executed when it is committed, and not
//! before.
//!
//! In reading order: [`txids`], which transaction may follow which; [`versions`], the states of a
//! keyed task; here, what a task does with them.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::sorted::{SortedMap, ascending};

use crate::acker::{Outgoing, edge};
use crate::api::topology::{Component, ComponentKind, Topology};
use crate::api::tuple::Head;
use crate::message::acking::{Ack, Acks, CheckpointTuple, Emission};
use crate::message::{Data, Message};
use crate::model::checkpoint::{Barrier, CheckpointKind, Pace};
use crate::model::ids::{CheckpointId, TaskId, Tree, Txid};
use crate::model::state_transaction::{Action, TxState};
use crate::names::Probe;
use crate::observation::Observation;
use crate::observation::acking::{Acking, Versioning};
use crate::planted::PlantedBug;
use crate::state::snapshot::Snapshot;
use crate::task::links::{Env, Place};
use crate::task::outbox::Outbox;
use crate::task::snapshot_upload::Parts;
use crate::task::states::States;
use crate::task::timer_tokens;

mod txids;
pub mod versions;

use versions::Versions;

/// What a bolt or sink task keeps of trees and transactions.
#[derive(Clone, Debug)]
pub(crate) struct Stepping {
    task: TaskId,
    /// Whether the checkpoint spout sends to it: it reads from a spout.
    pub(crate) is_first: bool,
    /// In how many copies a step comes.
    copies: usize,
    /// Copies of steps that have not all come.
    arrived: SortedMap<Emission, usize>,
    last: Txid,
    outgoing: Outgoing,
    timer_set: bool,
    /// For a keyed bolt.
    versions: Option<Box<Versions<States, Ack>>>,
    /// For a sink: deliveries that are not visible yet, and what to ack then.
    delivering: VecDeque<(u32, Vec<Ack>)>,
    delivery: u32,
}

impl Stepping {
    /// Those of a task; none for a source.
    pub(crate) fn new(topology: &Topology, component: &Component, task: TaskId) -> Self {
        let inputs = ascending(component.inputs.iter().map(|input| input.from));
        let of = |id| topology.component(id);
        let is_spout = |id: &_| matches!(of(*id).kind, ComponentKind::Spout(_));
        let is_first = inputs.iter().any(is_spout);
        let bolts = inputs.iter().filter(|id| !is_spout(id));
        let tasks: usize = bolts.map(|id| usize::from(of(*id).parallelism)).sum();
        Stepping {
            task,
            is_first,
            copies: tasks + usize::from(is_first),
            arrived: SortedMap::new(),
            last: Txid(0),
            outgoing: Outgoing::default(),
            timer_set: false,
            versions: None,
            delivering: VecDeque::new(),
            delivery: 0,
        }
    }

    /// A keyed task has its state: what was prepared last where that is to be committed, what was
    /// committed last otherwise.
    pub(crate) fn restored(
        &mut self,
        states: &mut States,
        version: Option<CheckpointId>,
        at: TxState,
        env: &mut Env,
    ) {
        self.last = at.decided();
        let versions = Versions::restored(states.clone(), version, at);
        self.versions = Some(Box::new(versions));
        self.tell(version, Versioning::Restored, states, env);
    }

    fn tell(
        &self,
        version: Option<CheckpointId>,
        how: Versioning,
        states: &mut States,
        env: &mut Env,
    ) {
        // A watermark that a restore forgets is no part of a version.
        let clock = env.cluster.topology.component_of(self.task).timing.clock;
        let print = states.print(clock.filter(|_| !env.cluster.checkpoint.event_time));
        let (task, generation) = (self.task, env.generation);
        let told = Acking::Versioned { task, generation, version, how, print };
        env.cx.observe(Observation::Acking(told));
    }

    /// Whether tuples may be executed: a keyed bolt waits until its state is initialised.
    pub(crate) fn may_execute(&self) -> bool {
        self.versions.as_ref().is_none_or(|versions| versions.is_initialised())
    }

    /// A tuple was acked or has failed. A keyed bolt's acks wait for the commit.
    pub(crate) fn executed(&mut self, ack: Ack) {
        match &mut self.versions {
            Some(versions) if ack.edges.is_some() => versions.executed(ack),
            _ => self.outgoing.push(ack),
        }
    }

    /// A sink has written a batch, which it acks when the receiver has it: returns the number by
    /// which it asks for that.
    pub(crate) fn written(&mut self, data: &Data) -> CheckpointId {
        let (from, to) = (data.from, self.task);
        let ack = |head: &Head| {
            let Head { root, tree, child, .. } = *head;
            Ack { root, tree, edges: Some(edge(root, tree, child, from, to)) }
        };
        let followed = data.batch.heads().filter(|(head, _)| head.tree != Tree::NONE);
        let acks = followed.map(|(head, _)| ack(head)).collect();
        self.delivery += 1;
        self.delivering.push_back((self.delivery, acks));
        CheckpointId(self.delivery)
    }

    /// The receiver has all that a sink wrote up to a number, and shows it.
    pub(crate) fn confirmed(&mut self, up_to: CheckpointId, env: &mut Env) {
        while let Some((_, acks)) = self.delivering.pop_front_if(|(n, _)| *n <= up_to.0) {
            acks.into_iter().for_each(|ack| self.outgoing.push(ack));
        }
        self.settle(env);
    }

    /// After a handler that may have acked: sees to it that the ackers hear of it in time.
    pub(crate) fn settle(&mut self, env: &mut Env) {
        if !self.outgoing.is_empty() && !self.timer_set {
            self.timer_set = true;
            let token = timer_tokens::acks(self.task, env.generation);
            env.cx.set_timer(env.lane(self.task), env.cluster.flow.flush, token);
        }
    }

    /// The timer fired.
    pub(crate) fn flush(&mut self, env: &mut Env) {
        self.timer_set = false;
        for (to, acks) in self.outgoing.take() {
            let (generation, lane) = (env.generation, env.lane(to));
            let message = Message::Acks(Arc::new(Acks { generation, to, lane, acks }));
            match env.place(to) {
                Place::Here => env.cx.post(lane, message),
                Place::Peer(peer) => env.send(peer, self.task, message),
            }
        }
    }

    /// A copy of a checkpoint tuple came. True if the task may execute now and might not before.
    pub(crate) fn step(
        &mut self,
        step: CheckpointTuple,
        states: Option<&mut States>,
        parts: &mut Parts,
        outbox: &mut Outbox,
        env: &mut Env,
    ) -> bool {
        let arrived = self.arrived.entry(step.emission).or_default();
        *arrived += 1;
        if *arrived < self.copies {
            return false;
        }
        // Older ones were given up.
        self.arrived.retain(|emission, _| *emission > step.emission);
        if step.txid < self.last {
            self.report(&step, true, env);
            return false;
        }
        let could = self.may_execute();
        match states {
            None => {
                self.pass_on(&step, outbox, env);
                self.report(&step, true, env);
            }
            Some(states) => self.act(step, states, parts, outbox, env),
        }
        self.last = match step.action {
            Action::Rollback if !env.cx.bug(PlantedBug::RollbackKeepsTxid) => Txid(step.txid.0 - 1),
            _ => step.txid,
        };
        !could && self.may_execute()
    }

    /// A keyed task does a step.
    fn act(
        &mut self,
        step: CheckpointTuple,
        states: &mut States,
        parts: &mut Parts,
        outbox: &mut Outbox,
        env: &mut Env,
    ) {
        let CheckpointTuple { action, txid, version, .. } = step;
        let versions = self.versions.as_mut().expect("it was restored before it runs");
        let done = match action {
            Action::Prepare => {
                // Encoded before it is shared, so that the copy need not be again.
                states.print(None);
                if !versions.prepare(txid, version, states) {
                    return self.report(&step, false, env);
                }
                if env.cx.bug(PlantedBug::AckOnPrepare) {
                    let acks = versions.take_prepared();
                    acks.into_iter().for_each(|ack| self.outgoing.push(ack));
                    self.settle(env);
                }
                self.tell(Some(version), Versioning::Prepared, states, env);
                let mut snapshot = Snapshot::default();
                states.cut(self.task, version, &mut snapshot, env);
                // The coordinator hears of it when it is durable.
                let (kind, base) = (CheckpointKind::Checkpoint, None);
                let barrier = Barrier { checkpoint: version, kind, base, pace: Pace::Waits };
                parts.upload(barrier, &snapshot, None, env);
                return self.pass_on(&step, outbox, env);
            }
            Action::Commit => {
                let acks = versions.commit(txid);
                let done = acks.is_some();
                acks.into_iter().flatten().for_each(|ack| self.outgoing.push(ack));
                done
            }
            Action::Rollback => {
                let keeps =
                    versions.has_prepared() && env.cx.bug(PlantedBug::RollbackKeepsPrepared);
                // Their updates are undone, too.
                outbox.fail_held();
                outbox.take_acks().for_each(|ack| self.outgoing.push(ack));
                let (back, lost) = versions.roll_back(states, keeps);
                let acks = !lost.is_empty() && env.cx.bug(PlantedBug::RollbackAcksInputs);
                for ack in lost {
                    self.outgoing.push(if acks { ack } else { Ack { edges: None, ..ack } });
                }
                parts.forget(version, env);
                env.cx.probe(Probe::RolledBack);
                self.tell(back, Versioning::RolledBack, states, env);
                true
            }
            Action::InitState => {
                versions.initialise();
                true
            }
        };
        self.flush(env);
        if done {
            self.pass_on(&step, outbox, env);
        }
        self.report(&step, done, env);
    }

    /// A step is done here: all who read from this task are next.
    fn pass_on(&self, step: &CheckpointTuple, outbox: &mut Outbox, env: &mut Env) {
        outbox.flush_now(env);
        for to in outbox.targets() {
            let (from, lane) = (self.task, env.lane(to));
            let message = Message::Step(CheckpointTuple { from, to, lane, ..*step });
            match env.place(to) {
                Place::Here => env.cx.post(lane, message),
                Place::Peer(peer) => env.send(peer, self.task, message),
            }
        }
    }

    fn report(&self, step: &CheckpointTuple, done: bool, env: &mut Env) {
        let (emission, generation, task) = (step.emission, env.generation, self.task);
        env.tell_coordinator(Message::Stepped { emission, generation, task, done });
    }
}
