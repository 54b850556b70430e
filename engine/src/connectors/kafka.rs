//! Kafka: the [`model`] of topics, the [`broker`] processes that host it, and its clients.
//!
//! The default services `broker` and `receiver` are of this kind. Sources read the input from it
//! (`source`), [`sink`]s publish to it, and jobs that recover as Kafka Streams does keep their
//! changelogs in it.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;

use stormglass_sim::settings::Settings;

use crate::api::topology::Delivery;
use crate::connector::sink::{SinkSetup, SinkWriter};
use crate::connector::source::{SourceReader, SourceSetup};
use crate::connector::{Connector, ServiceProcess, ServiceSetup};

pub mod broker;
#[doc(hidden)]
pub mod bugs;
pub mod model;
pub mod sink;
mod source;
mod state;

/// Maximum number of brokers of a service. The in-sync set is a mask of 16 bits.
const MAX_BROKERS: u16 = 15;

/// Kafka brokers, of which each has a replica of every partition. Transactions time out after
/// sink.transaction-timeout.
#[derive(Clone, Copy, Debug, Settings)]
pub struct KafkaSettings {
    /// Number of partitions of each sink's topic. If absent, one for each task of the sink. Tasks
    /// that share a partition hold up each other's records until their transactions end.
    #[setting(default)]
    pub partitions: Option<u16>,
}

impl KafkaSettings {
    /// Name of the kind in scenarios.
    pub const KIND: &str = "kafka";
}

impl Connector for KafkaSettings {
    fn process(&self, setup: &ServiceSetup<'_>) -> Box<dyn ServiceProcess> {
        Box::new(broker::Broker::new(self.partitions, setup))
    }

    fn check(&self, nodes: u16) -> Result<(), String> {
        if self.partitions == Some(0) {
            return Err("a topic cannot have 0 partitions: write at least 1".into());
        }
        match nodes {
            ..=MAX_BROKERS => Ok(()),
            _ => Err(format!("{nodes} brokers are too many: write at most {MAX_BROKERS} `nodes`")),
        }
    }

    fn is_fenced(&self) -> bool {
        true
    }

    fn source(&self, _: &SourceSetup<'_>) -> Result<Box<dyn SourceReader>, String> {
        Ok(Box::new(source::TopicSource::default()))
    }

    fn sink(&self, setup: &SinkSetup<'_>) -> Result<Box<dyn SinkWriter>, String> {
        let service = setup.component.service.map(|id| setup.topology.service(id));
        if service.is_some_and(|service| service.name != "receiver") {
            setup.require(&[Delivery::Transactional, Delivery::Plain, Delivery::Idempotent])?;
        }
        Ok(Box::new(sink::TopicWriter::new(setup.delivery)))
    }
}
