//! Observations of queues.

use stormglass_derive::Facts;

use crate::connectors::rabbitmq::model::messages::DeathReason;
use crate::model::codec::Encode;
use crate::model::ids::{Child, ComponentId, Generation, Root, TaskId};

/// One thing that a queue broker tells.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Facts, Encode)]
pub enum Queueing {
    /// A source task receives a record.
    #[name = "queue-delivered"]
    #[text = "{task} of {generation} receives {root}, which came back {returns:time}"]
    Delivered {
        /// The source task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
        /// The record.
        root: Root,
        /// Number of times that it came back before.
        returns: u32,
    },
    /// A record comes back to its queue, since its tree failed or its reader is gone.
    #[name = "queue-returned"]
    #[text = "{root} is back in the queue of {component}"]
    Returned {
        /// Whose queue.
        component: ComponentId,
        /// The record.
        root: Root,
    },
    /// The acknowledgement of a record is durable: nobody will receive it again.
    #[name = "queue-acknowledged"]
    #[text = "{root} is done in the queue of {component}"]
    Acknowledged {
        /// Whose queue.
        component: ComponentId,
        /// The record.
        root: Root,
    },
    /// A queue gives a record up.
    #[name = "queue-died"]
    #[text = "{root} is a dead letter of the queue of {component}: {reason}"]
    Died {
        /// Whose queue.
        component: ComponentId,
        /// The record.
        root: Root,
        /// Why.
        reason: DeathReason,
    },
    /// A task acknowledges a record. That is not durable yet.
    #[name = "queue-settled"]
    #[text = "{root} is acknowledged in the queue of {component}"]
    Settled {
        /// Whose queue.
        component: ComponentId,
        /// The record.
        root: Root,
    },
    /// A restarted broker has a message that a sink published.
    #[name = "message-found"]
    #[text = "has a message of {task} from {root}"]
    Found {
        /// The sink task.
        task: TaskId,
        /// The record at the root of its tree.
        root: Root,
        /// Its place in the tree.
        child: Child,
    },
    /// A broker that sinks publish to has started, and told of all messages that it has.
    #[name = "messages-recovered"]
    #[text = "has {messages:message} of sinks"]
    Recovered {
        /// How many.
        messages: u64,
    },
}
