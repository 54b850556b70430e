//! RabbitMQ: the [`model`] of a queue, the broker process that hosts it with its durable storage,
//! the clients for sources and sinks, and the `checker` of its limits.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;

use stormglass_api::ids::ServiceId;
use stormglass_api::topology::{Delivery, Topology};
use stormglass_cluster::connector::sink::{SinkSetup, SinkWriter};
use stormglass_cluster::connector::source::{SourceReader, SourceSetup};
use stormglass_cluster::connector::{Connector, ServiceChecker, ServiceProcess, ServiceSetup};
use stormglass_sim::settings::settings;

mod broker;
#[doc(hidden)]
pub mod bugs;
mod checker;
pub mod model;
mod sink;
mod source;
mod storage;

use model::settings::{QueueKind, QueueSettings};

/// A queue broker with the rules of RabbitMQ.
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RabbitMqSettings {
    /// The queues that spouts read.
    #[setting(default)]
    pub queue: QueueSettings,
    /// Whether the broker drops a message that a sink publishes again. A message is identified by
    /// the tuple that produced it.
    #[setting(default = false)]
    pub remove_duplicates: bool,
}

impl RabbitMqSettings {
    /// Name of the service kind in scenarios.
    pub const KIND: &str = "rabbitmq";
}

impl Connector for RabbitMqSettings {
    fn process(&self, setup: &ServiceSetup<'_>) -> Box<dyn ServiceProcess> {
        Box::new(broker::QueueBroker::new(setup, *self))
    }

    fn check(&self, nodes: u16) -> Result<(), String> {
        if nodes > 1 {
            Err(format!("a queue broker is a single process, not {nodes}: remove `nodes`"))
        } else if self.queue.delivery_limit.is_some() && self.queue.kind == QueueKind::Classic {
            Err("a classic queue does not count deliveries: set queue.kind = \"quorum\"".into())
        } else {
            Ok(())
        }
    }

    fn is_fenced(&self) -> bool {
        true
    }

    fn source(&self, setup: &SourceSetup<'_>) -> Result<Box<dyn SourceReader>, String> {
        let is_auto_ack = setup.recovery.is_at_most_once();
        let has_event_time = setup.component.timing.source.is_some();
        Ok(match setup.recovery.acking().is_some() && !has_event_time {
            true => Box::new(source::SharedQueueReader { is_auto_ack }),
            false => Box::new(source::OrderedQueueReader::new(is_auto_ack)),
        })
    }

    fn checker(&self, topology: &Arc<Topology>, _: ServiceId) -> Option<Box<dyn ServiceChecker>> {
        Some(Box::new(checker::QueueChecker::new(topology, self.queue)))
    }

    fn sink(&self, setup: &SinkSetup<'_>) -> Result<Box<dyn SinkWriter>, String> {
        setup.writer(&[Delivery::Plain], sink::Publisher::default())
    }
}
