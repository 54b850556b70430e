//! What a sink has published to a queue: messages stay here until the queue has confirmed them, and
//! are published again over a new connection.

use alloc::collections::VecDeque;
use alloc::sync::Arc;

use crate::message::{Message, Transaction};
use crate::model::ids::CheckpointId;
use crate::names::Probe;
use crate::planted::PlantedBug;
use crate::task::links::Env;

/// What one sink task in one attempt has published, and the queue has not confirmed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Publisher(VecDeque<Arc<Transaction>>);

impl Publisher {
    /// Publishes something, or asks for a confirmation. Without a connection that waits until there
    /// is one.
    pub(crate) fn publish(&mut self, transaction: Transaction, env: &mut Env) {
        let transaction = Arc::new(transaction);
        if env.links.receiver.open {
            let message = Message::Transaction(Arc::clone(&transaction));
            env.links.receiver.send(message, env.cx);
        }
        self.0.push_back(transaction);
    }

    /// The queue has confirmed all that was published before the request with this number.
    pub(crate) fn confirmed(&mut self, up_to: CheckpointId) {
        let is_over = |of: &Arc<Transaction>| match **of {
            Transaction::Flush { checkpoint, .. } => checkpoint <= up_to,
            _ => false,
        };
        let over = self.0.iter().rposition(is_over).map_or(0, |last| last + 1);
        self.0.drain(..over);
    }

    /// The connection is open again. Returns the number of messages that are published again.
    pub(crate) fn publish_again(&mut self, env: &mut Env) -> u32 {
        if let Some(Transaction::Flush { writer, checkpoint }) = self.0.back().map(|last| &**last)
            && env.cx.bug(PlantedBug::UnconfirmedForgotten)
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
