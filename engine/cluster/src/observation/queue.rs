//! Observations of message queue brokers: deliveries, acknowledgements, requeues and dead letters.

use stormglass_api::codec::Encode;
use stormglass_api::ids::{Child, ComponentId, Generation, Root, TaskId};
use stormglass_derive::{Facts, IsFact};
use stormglass_sim::units::Names;

/// An event that a queue broker reports.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Facts, Encode)]
pub enum QueueBrokerEvent {
    /// A source task receives a record.
    #[name = "queue-delivered"]
    #[text = "{task} of {generation} receives {root}, requeued {returns:time}"]
    Delivered {
        /// The source task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// The record.
        root: Root,
        /// Number of times that the record was requeued before.
        returns: u32,
    },
    /// A record is requeued because its tuple tree failed or its consumer was lost.
    #[name = "queue-returned"]
    #[text = "{root} is back in the queue of {component}"]
    Returned {
        /// The component that reads the queue.
        component: ComponentId,
        /// The record.
        root: Root,
    },
    /// The acknowledgement of a record is durable: it will not be delivered again.
    #[name = "queue-acknowledged"]
    #[text = "{root} is durably acknowledged in the queue of {component}"]
    Acknowledged {
        /// The component that reads the queue.
        component: ComponentId,
        /// The record.
        root: Root,
    },
    /// A queue moves a record to the dead letters.
    #[name = "queue-died"]
    #[text = "{root} is a dead letter of the queue of {component}: {reason}"]
    Died {
        /// The component that reads the queue.
        component: ComponentId,
        /// The record.
        root: Root,
        /// Reason why the record is a dead letter.
        reason: DeathReason,
    },
    /// A task acknowledges a record. The acknowledgement is not durable yet.
    #[name = "queue-settled"]
    #[text = "{root} is acknowledged in the queue of {component}"]
    Settled {
        /// The component that reads the queue.
        component: ComponentId,
        /// The record.
        root: Root,
    },
    /// A restarted broker has a message that a sink published.
    #[name = "message-found"]
    #[text = "has a message of {task} from {root}"]
    Found {
        /// The generation that has published it.
        generation: Generation,
        /// The sink task.
        task: TaskId,
        /// The record at the root of its tree.
        root: Root,
        /// Id of the message within its tuple tree.
        child: Child,
    },
    /// A broker that sinks publish to has started, and reported all messages that it has.
    #[name = "messages-recovered"]
    #[text = "recovered {messages:message} from sinks"]
    Recovered {
        /// Number of messages.
        messages: u64,
    },
    /// A broker confirms a message of a sink. It has added the message, or had it already.
    #[name = "message-confirmed"]
    #[text = "confirms message {sequence} of {task} of {generation}, from {root}"]
    Confirmed {
        /// The sink task.
        task: TaskId,
        /// Generation of the sink task.
        generation: Generation,
        /// Index among the task's messages in this generation, from 0.
        sequence: u32,
        /// The record at the root of its tree.
        root: Root,
        /// Id of the message within its tuple tree.
        child: Child,
        /// Fingerprint of the values.
        print: u64,
    },
}

/// Reason for dead-lettering a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Names, IsFact)]
#[form = "death"]
pub enum DeathReason {
    /// A consumer rejected the message.
    Rejected,
    /// The time to live expired.
    Expired,
    /// The queue was full.
    #[text = "the queue is full"]
    MaxLength,
    /// The message was requeued more often than the delivery limit allows.
    #[text = "delivery limit exceeded"]
    DeliveryLimit,
}
