//! The sinks without transactions: what they write is visible as soon as the receiver has it.
//!
//! A plain sink adds its records to what is there; after a restore they come again. An idempotent
//! one writes each under its key, so that a replay writes again what is there already: in the end
//! the last write of each key stands, as if every record had come once. An aggregating one writes
//! when a checkpoint ends its batch (see [`sums`](crate::micro_batches::aggregating_sink)). All have the receiver
//! confirm everything that came before a cut before they acknowledge their part, as Flink's sinks
//! flush in `snapshotState`: nothing that a completed checkpoint covers can be lost.
//!
//! If the cluster has a distributed [`client`], idempotent sinks write there, and the receiver hears
//! nothing of it.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::two_phase::send;
use crate::api::topology::{Component, Delivery, Grouping, Topology};
use crate::api::value::{self, Value};
use crate::connectors::cassandra::client;
use crate::connectors::rabbitmq::publisher::Publisher;
use crate::message::{Data, Transaction};
use crate::micro_batches::aggregating_sink::Sums;
use crate::model::checkpoint::Barrier;
use crate::model::files::TransactionId;
use crate::model::ids::{CheckpointId, TaskId};
use crate::planted::PlantedBug;
use crate::task::links::Env;

/// The writes of one sink task in one attempt.
#[derive(Clone, Debug)]
pub(crate) struct Direct {
    task: TaskId,
    keyed: bool,
    /// What it adds up, if it is aggregating.
    sums: Option<Box<Sums>>,
    /// What a queue has not confirmed, if it publishes to one.
    publisher: Option<Publisher>,
    /// Counts this attempt's records.
    sequence: u32,
    /// Something was written since the last cut.
    written: bool,
    /// The newest cut before which something was written.
    asked: CheckpointId,
    /// The receiver has confirmed everything up to this checkpoint.
    confirmed: CheckpointId,
}

impl Direct {
    pub(crate) fn new(task: TaskId, delivery: Delivery, publishes: bool) -> Self {
        let (asked, confirmed) = (CheckpointId(0), CheckpointId(0));
        let sums = (delivery == Delivery::Aggregating).then(Box::default);
        let keyed = delivery.is_keyed();
        let publisher = publishes.then(Publisher::default);
        Direct { task, keyed, sums, publisher, sequence: 0, written: false, asked, confirmed }
    }

    fn send(&mut self, transaction: Transaction, env: &mut Env) {
        match &mut self.publisher {
            Some(publisher) => publisher.publish(transaction, env),
            None => send(transaction, env),
        }
    }

    fn writer(&self, env: &Env) -> TransactionId {
        let (task, generation, attempt) = (self.task, env.generation, env.attempt);
        TransactionId { task, generation, attempt, number: self.sequence }
    }

    /// Writes a batch. Returns how many records it sent.
    pub(crate) fn execute(&mut self, data: &Arc<Data>, env: &mut Env) -> u32 {
        let (first, data) = (self.writer(env), data.clone());
        self.sequence += data.batch.len() as u32;
        self.written = true;
        let sent = data.batch.len() as u32;
        if !self.keyed {
            self.send(Transaction::Append { first, data }, env);
            return sent;
        }
        let topology = &env.cluster.topology;
        let component = topology.component_of(self.task);
        let (table, keys) = (component.id, keys(topology, component, &data));
        if let Some(sums) = &mut self.sums {
            sums.add(&keys, &data);
            return 0;
        }
        match env.cluster.table {
            Some(_) => client::write(first, table, &keys, &data, env),
            None => self.send(Transaction::Upsert { first, table, keys, data }, env),
        }
        sent
    }

    /// A barrier has come. The receiver hears of an empty batch, too: an earlier attempt may have
    /// written something.
    pub(crate) fn end_batch(&mut self, barrier: &Barrier, env: &mut Env) {
        let writer = self.writer(env);
        if let Some(sums) = &mut self.sums {
            self.written = true;
            let transaction = sums.end(barrier, writer, env);
            send(transaction, env);
        }
    }

    /// Asks the receiver to confirm what was written. Some if it has not confirmed everything.
    pub(crate) fn cut(&mut self, checkpoint: CheckpointId, env: &mut Env) -> Option<CheckpointId> {
        if self.written {
            (self.written, self.asked) = (false, checkpoint);
            let writer = self.writer(env);
            match env.cluster.table.is_some() && self.keyed && self.sums.is_none() {
                true => client::flush(writer, checkpoint, env),
                false => self.send(Transaction::Flush { writer, checkpoint }, env),
            }
        }
        let open = self.asked > self.confirmed && !env.cx.bug(PlantedBug::FlushNotAwaited);
        open.then_some(self.asked)
    }

    /// The receiver has everything up to a checkpoint.
    pub(crate) fn flushed(&mut self, checkpoint: CheckpointId) {
        self.confirmed = self.confirmed.max(checkpoint);
        self.publisher.iter_mut().for_each(|publisher| publisher.confirmed(checkpoint));
    }

    /// The connection to the receiver is open again. Returns how many records it sent.
    pub(crate) fn publish_again(&mut self, env: &mut Env) -> u32 {
        self.publisher.as_mut().map_or(0, |publisher| publisher.publish_again(env))
    }
}

/// The key of each tuple: the fingerprint of the fields by which it reached the sink.
fn keys(topology: &Topology, component: &Component, data: &Data) -> Vec<u64> {
    let emitter = topology.component_of(data.from).id;
    let mut key: Vec<Value> = Vec::new();
    let of_tuple = data.batch.iter().map(|(head, values)| {
        let mut inputs = component.inputs.iter();
        let by = inputs.find(|input| input.from == emitter && input.stream == head.stream);
        let Some(Grouping::Fields(fields)) = by.map(|input| &input.grouping) else {
            unreachable!("the builder checks that inputs of keyed sinks are fields-grouped")
        };
        key.clear();
        key.extend(fields.iter().map(|at| values[usize::from(*at)].clone()));
        value::fingerprint(&key)
    });
    of_tuple.collect()
}
