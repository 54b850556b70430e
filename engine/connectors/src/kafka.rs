//! Kafka: the [`model`] of topics, the [`broker`] processes that host it, and its clients.
//!
//! The default services, `broker` (input) and `sink-system` (output), are Kafka services. A
//! `source` reads the input, alone or in a consumer [`group`]. A [`sink`] publishes to a topic,
//! which another job can read (see [`joined`]). Jobs with `recovery = "changelog"` also keep their
//! changelogs here.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;

use stormglass_api::ids::{ServiceId, TaskId};
use stormglass_api::topology::{Delivery, Topology};
use stormglass_cluster::cluster::Recovery;
use stormglass_cluster::connector::sink::{SinkSetup, SinkWriter};
use stormglass_cluster::connector::source::{SourceReader, SourceSetup};
use stormglass_cluster::connector::{Connector, ServiceChecker, ServiceProcess, ServiceSetup};
use stormglass_sim::node::{IoStep, NodeId};
use stormglass_sim::settings::Ranges;
use stormglass_sim::settings::check_range;
use stormglass_sim::settings::settings;

pub mod broker;
#[doc(hidden)]
pub mod bugs;
pub mod group;
pub mod joined;
mod layout;
mod messages;
pub mod model;
mod producer;
pub mod sink;
pub(crate) mod source;
mod state;

/// Maximum number of brokers of a service. The in-sync set is a mask of 16 bits.
const MAX_BROKERS: u16 = 15;

/// Kafka brokers, each of which has a replica of every partition. Transactions time out after
/// sink.transaction-timeout.
#[settings]
#[derive(Clone, Copy, Debug)]
pub struct KafkaSettings {
    /// Number of partitions of each sink's topic. If absent, one for each task of the sink. Tasks
    /// that share a partition delay each other's records until their transactions end.
    #[setting(default, range = 1..=1_000)]
    pub partitions: Option<u16>,
    /// Whether a new leader drops the records that a sink resends (Kafka's `enable.idempotence`).
    /// Only plain sinks can run without it, and then write duplicates.
    #[setting(default = true)]
    pub idempotence: bool,
    /// Makes the tasks of each spout, or with changelogs all threads, members of a consumer group.
    /// If absent, each task has fixed partitions, as in Flink.
    #[setting(default)]
    pub group: Option<group::ConsumerGroupSettings>,
}

impl KafkaSettings {
    /// Name of the kind in scenarios.
    pub const KIND: &str = "kafka";
}

impl Connector for KafkaSettings {
    fn steps(&self) -> &'static [IoStep] {
        &[IoStep::Written, IoStep::Renamed, IoStep::Synced, IoStep::Sent]
    }

    fn process(&self, setup: &ServiceSetup<'_>) -> Box<dyn ServiceProcess> {
        Box::new(broker::Broker::new(self.partitions, self.idempotence, self.group, setup))
    }

    fn check(&self, nodes: u16) -> Result<(), String> {
        check_range("nodes", nodes, 1..=MAX_BROKERS)?;
        self.check_ranges()?;
        if !self.idempotence && nodes == 1 {
            return Err("`idempotence = false` has no effect with a single broker, because sinks \
                        never resend to it; use a named service with `nodes = 3`"
                .into());
        }
        self.group.as_ref().map_or(Ok(()), group::ConsumerGroupSettings::check)
    }

    fn is_fenced(&self) -> bool {
        true
    }

    fn answers_pings(&self) -> bool {
        true
    }

    fn source(&self, setup: &SourceSetup<'_>) -> Result<Box<dyn SourceReader>, String> {
        // With changelogs the reader joins no group: as in Kafka Streams, a rebalance moves whole
        // tasks, each with its partitions.
        match self.group.filter(|_| !matches!(setup.recovery, Recovery::Changelog(_))) {
            Some(settings) => group::reader::GroupReader::subscribe(settings, setup),
            None => Ok(Box::new(source::TopicSource::default())),
        }
    }

    fn joined_source(
        &self,
        nodes: &[NodeId],
        task: TaskId,
        own: Box<dyn SourceReader>,
    ) -> Option<Box<dyn SourceReader>> {
        Some(Box::new(source::JoinedSource::new(nodes, task, own)))
    }

    fn checker(
        &self,
        topology: &Arc<Topology>,
        service: ServiceId,
    ) -> Option<Box<dyn ServiceChecker>> {
        Some(Box::new(group::checker::GroupChecker::new(topology, service, self.group?)))
    }

    fn sink(&self, setup: &SinkSetup<'_>) -> Result<Box<dyn SinkWriter>, String> {
        let service = setup.component.service.map(|id| setup.topology.service(id));
        if service.is_some_and(|service| service.name != "sink-system") {
            setup.require(&[Delivery::Transactional, Delivery::Plain, Delivery::Idempotent])?;
        }
        if !self.idempotence {
            let explain = |rule| format!("with `idempotence = false` {rule}");
            setup.require(&[Delivery::Plain]).map_err(explain)?;
        }
        Ok(Box::new(sink::TopicWriter::new(setup.delivery, self.partitions)))
    }
}
