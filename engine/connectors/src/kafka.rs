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

pub mod broker;
#[doc(hidden)]
pub mod bugs;
pub mod group;
pub mod joined;
mod layout;
mod messages;
pub mod model;
mod producer;
mod settings;
pub mod sink;
pub(crate) mod source;
mod state;

pub use settings::{Acks, KafkaSettings};

stormglass_sim::limits! {
    /// The topics in the brokers of an application.
    MAX_TOPICS: usize = 1_000, "topics", JobError;
    /// A topic that an application creates.
    MAX_TOPIC_PARTITIONS: i32 = 1_000, "partitions", JobError;
}

/// Maximum number of brokers of a service. The in-sync set is a mask of 16 bits.
const MAX_BROKERS: u16 = 15;

impl Connector for KafkaSettings {
    fn steps(&self) -> &'static [IoStep] {
        &[IoStep::Written, IoStep::Renamed, IoStep::Synced, IoStep::Sent]
    }

    fn process(&self, setup: &ServiceSetup<'_>) -> Box<dyn ServiceProcess> {
        Box::new(broker::Broker::new(*self, setup))
    }

    fn check(&self, nodes: u16) -> Result<(), String> {
        check_range("nodes", nodes, 1..=MAX_BROKERS)?;
        self.check_ranges()?;
        check_range("min-insync-replicas", self.min_insync_replicas, 1..=nodes)?;
        let default = KafkaSettings::default();
        let for_replicas = [
            ("idempotence = false", !self.idempotence),
            ("acks", self.acks != default.acks),
            (
                "broker-session-timeout",
                self.broker_session_timeout != default.broker_session_timeout,
            ),
            ("replica-lag-time", self.replica_lag_time != default.replica_lag_time),
        ];
        if let Some((key, _)) = for_replicas.iter().find(|(_, is_set)| *is_set && nodes == 1) {
            return Err(format!(
                "`{key}` has no effect with a single broker, because no other can take over; use \
                 a named service with `nodes = 3`"
            ));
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
        if !self.is_idempotent() {
            let setting =
                if self.idempotence { "`acks` below \"all\"" } else { "`idempotence = false`" };
            let explain = |rule| format!("with {setting} {rule}");
            setup.require(&[Delivery::Plain]).map_err(explain)?;
        }
        Ok(Box::new(sink::TopicWriter::new(setup.delivery, *self)))
    }
}
