//! Publishing to a queue. Messages are retained until the queue confirms them, and are republished
//! after a reconnect.

use alloc::collections::VecDeque;
use alloc::sync::Arc;

use crate::connectors::rabbitmq::bugs;
use crate::message::{Message, ReceiverRequest};
use crate::model::ids::CheckpointId;
use crate::names::Probe;
use crate::task::links::Env;

/// Unconfirmed messages of one sink task in one attempt.
#[derive(Clone, Debug, Default)]
pub(crate) struct Publisher(VecDeque<Arc<ReceiverRequest>>);

impl Publisher {
    /// Publishes records or a flush request. Without a connection, the message is sent after the
    /// reconnect.
    pub(crate) fn publish(&mut self, transaction: ReceiverRequest, env: &mut Env) {
        let transaction = Arc::new(transaction);
        if env.links.receiver.is_open {
            let message = Message::Transaction(Arc::clone(&transaction));
            env.links.receiver.send(message, env.cx);
        }
        self.0.push_back(transaction);
    }

    /// Drops the messages up to the flush request that the queue has confirmed.
    pub(crate) fn on_confirmed(&mut self, up_to: CheckpointId) {
        let is_confirmed_flush = |transaction: &Arc<ReceiverRequest>| match **transaction {
            ReceiverRequest::Flush { checkpoint, .. } => checkpoint <= up_to,
            _ => false,
        };
        let confirmed = self.0.iter().rposition(is_confirmed_flush).map_or(0, |last| last + 1);
        self.0.drain(..confirmed);
    }

    /// Republishes all retained messages. Returns the number of records in them.
    pub(crate) fn republish(&mut self, env: &mut Env) -> u32 {
        if let Some(ReceiverRequest::Flush { writer, checkpoint }) =
            self.0.back().map(|last| &**last)
            && env.cx.bug(bugs::UNCONFIRMED_FORGOTTEN)
        {
            let confirmed = Message::PreCommitted { id: *writer, checkpoint: *checkpoint };
            env.cx.post(env.lane(writer.task), confirmed);
            self.0.clear();
        }
        if !self.0.is_empty() {
            env.cx.probe(Probe::PublishedAgain);
        }
        for transaction in &self.0 {
            env.links.receiver.send(Message::Transaction(Arc::clone(transaction)), env.cx);
        }
        self.0.iter().map(|transaction| transaction.records()).sum()
    }
}
