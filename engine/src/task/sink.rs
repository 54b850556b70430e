//! A sink task: what it receives goes to the receiver, in one of three ways.
//!
//! [`two_phase`] writes transactions that checkpoints end and their completions commit; [`direct`]
//! writes at once, plain or under keys, or the sums of each batch, and has everything durable
//! before it participates in a checkpoint. If the receiver is a queue broker, [`publisher`] keeps
//! what that has not confirmed.
//!
//! A receiver that is slow slows the sink down, and with it whoever sends to the sink: no more than
//! a window of records is on its way that the receiver has not said to have taken.

use alloc::sync::Arc;

use super::inputs::Inputs;
use super::links::Env;
use crate::api::topology::Delivery;
use crate::api::tuple::Head;
use crate::cluster::Cluster;
use crate::connectors::receiver::log::{Output, TransactionRecords};
use crate::message::{Data, Gone, Message};
use crate::model::checkpoint::Barrier;
use crate::model::ids::{CheckpointId, TaskId};
use crate::model::permit::CommitPermit;
use crate::names::Probe;
use crate::observation::Observation;
use crate::planted::PlantedBug;
use crate::state::snapshot::Snapshot;
use crate::task::links::Failed;

mod direct;
mod two_phase;

use direct::Direct;
use two_phase::TwoPhase;

/// Records that may be on their way to the receiver, besides those of the end of a transaction:
/// twice what a sink sends at once.
const WINDOW: u32 = 2 * two_phase::WRITE_AFTER as u32;

/// A sink task.
#[derive(Clone, Debug)]
pub(crate) struct Sink {
    task: TaskId,
    pub(crate) inputs: Inputs,
    way: Way,
    /// Records that the receiver has not said to have taken.
    sent: u32,
}

#[derive(Clone, Debug)]
enum Way {
    TwoPhase(TwoPhase),
    Direct(Direct),
    /// What it publishes belongs to a transaction of its task.
    Topic(TransactionRecords),
}

impl Sink {
    pub(crate) fn new(task: TaskId, inputs: Inputs, delivery: Delivery, cluster: &Cluster) -> Self {
        let recovery = &cluster.recovery;
        let way = match recovery.delivers(delivery) {
            _ if recovery.commit_interval().is_some() => Way::Topic(TransactionRecords::default()),
            Delivery::Transactional => Way::TwoPhase(TwoPhase::new(task)),
            direct => Way::Direct(Direct::new(task, direct, cluster.publishes)),
        };
        Sink { task, inputs, way, sent: 0 }
    }

    /// Whether it may send more before the receiver has taken some.
    pub(crate) fn has_room(&self) -> bool {
        self.sent < WINDOW
    }

    /// Whether it has to wait until the receiver has taken more.
    pub(crate) fn is_full(&self, env: &mut Env) -> bool {
        let full = !self.has_room();
        if full {
            env.cx.probe(Probe::SinkStalled);
        }
        full && !env.cx.bug(PlantedBug::SinkWindowIgnored)
    }

    /// The receiver has taken so many more.
    pub(crate) fn taken(&mut self, tuples: u32) {
        self.sent = self.sent.saturating_sub(tuples);
    }

    /// The connection to the receiver is open again: publishes what that has not confirmed.
    pub(crate) fn publish_again(&mut self, env: &mut Env) {
        if let Way::Direct(way) = &mut self.way {
            self.sent = way.publish_again(env);
        }
    }

    /// Commits what a restored checkpoint covers and throws away what older generations left.
    pub(crate) fn recover(
        &mut self,
        snapshot: &Snapshot,
        permit: Option<CommitPermit>,
        env: &mut Env,
    ) {
        two_phase::recover(self.task, snapshot, permit, env);
    }

    /// Takes a batch.
    pub(crate) fn execute(&mut self, data: &Arc<Data>, env: &mut Env) {
        let (task, from, generation) = (self.task, data.from, env.generation);
        env.cx.show(&Message::Data(Arc::clone(data)));
        env.notes.extend(data.batch.heads().map(|&(Head { root, child, .. }, _)| {
            Observation::Executed { task, from, generation, root, child, group: None }
        }));
        env.tell();
        self.sent += match &mut self.way {
            Way::TwoPhase(way) => way.execute(data, env),
            Way::Direct(way) => way.execute(data, env),
            Way::Topic(records) => {
                records.outputs.extend(data.batch.heads().map(Output::new));
                records.values += data.batch.values_size();
                0
            }
        };
    }

    /// Gives what it has published since, if a transaction of its task publishes it.
    pub(crate) fn take_published(&mut self, onto: &mut TransactionRecords) {
        if let Way::Topic(records) = &mut self.way {
            onto.outputs.append(&mut records.outputs);
            onto.values += core::mem::take(&mut records.values);
        }
    }

    /// Takes its part of a checkpoint. Some if the receiver has to confirm what came before it: up
    /// to which checkpoint. That may be one that was given up.
    pub(crate) fn cut(
        &mut self,
        barrier: &Barrier,
        snapshot: &mut Snapshot,
        env: &mut Env,
    ) -> Option<CheckpointId> {
        let checkpoint = barrier.checkpoint;
        match &mut self.way {
            Way::TwoPhase(way) => way.cut(checkpoint, snapshot, env),
            Way::Direct(way) => {
                way.end_batch(barrier, env);
                way.cut(checkpoint, env)
            }
            Way::Topic(_) => None,
        }
    }

    /// Where acking takes the place of barriers: asks the receiver to confirm what was written,
    /// under a number.
    pub(crate) fn confirm(&mut self, number: CheckpointId, env: &mut Env) {
        if let Way::Direct(way) = &mut self.way {
            way.cut(number, env);
        }
    }

    /// The receiver has confirmed everything up to a checkpoint: its log is in order.
    pub(crate) fn pre_committed(&mut self, checkpoint: CheckpointId) {
        match &mut self.way {
            Way::TwoPhase(way) => way.pre_committed(checkpoint),
            Way::Direct(way) => way.flushed(checkpoint),
            Way::Topic(_) => {}
        }
    }

    /// A checkpoint is complete: everything up to it becomes visible.
    pub(crate) fn commit(&mut self, permit: CommitPermit, env: &mut Env) -> Result<(), Failed> {
        match &mut self.way {
            Way::TwoPhase(way) => way.commit(permit, env),
            Way::Direct(_) | Way::Topic(_) => Ok(()),
        }
    }

    /// The receiver has made everything up to a checkpoint visible.
    pub(crate) fn committed(&mut self, checkpoint: CheckpointId) {
        if let Way::TwoPhase(way) = &mut self.way {
            way.committed(checkpoint);
        }
    }

    /// A checkpoint is given up. Its transaction stays pending, and is committed with a later one.
    pub(crate) fn abandoned(&mut self, checkpoint: CheckpointId, env: &mut Env) {
        if let Way::TwoPhase(way) = &mut self.way {
            way.abandoned(checkpoint, env);
        }
    }

    /// The receiver cannot commit at this moment.
    pub(crate) fn busy(&mut self, env: &mut Env) {
        if let Way::TwoPhase(way) = &mut self.way {
            way.busy(env);
        }
    }

    /// Asks again for what the receiver was too busy to commit.
    pub(crate) fn retry(&mut self, env: &mut Env) {
        if let Way::TwoPhase(way) = &mut self.way {
            way.retry(env);
        }
    }

    /// A transaction timed out at the receiver: its records are lost.
    pub(crate) fn gone(&mut self, gone: &Gone, env: &mut Env) {
        if let Way::TwoPhase(way) = &mut self.way {
            way.gone(gone, env);
        }
    }

    /// Whether nothing is left to commit.
    pub(crate) fn is_settled(&self) -> bool {
        match &self.way {
            Way::TwoPhase(way) => way.is_settled(),
            Way::Direct(_) | Way::Topic(_) => true,
        }
    }
}
