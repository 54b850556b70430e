//! Validates where each topic is stored, and binds each spout to its reader.

use stormglass_api::ids::Partition;
use stormglass_api::topology::{Component, SourceBinding, SourceKind, Topology};
use stormglass_cluster::cluster::Recovery;
use stormglass_cluster::connector::BoundConnector;
use stormglass_cluster::connector::source::{BoundReader, SourceReader, SourceSetup};
use stormglass_connectors::brokerless::{BrokerlessReader, RecordStorage};
use stormglass_connectors::kafka::KafkaSettings;
use stormglass_connectors::rabbitmq::RabbitMqSettings;

use crate::problem::{InvalidValue, invalid};
use crate::scenario::{InputSource, Role};
use crate::scenario::{Medium, RecoveryMechanism, Scenario, TopicPlace};

/// Checks that each topic is stored in exactly one place, which can hold its records.
pub(super) fn check_places(scenario: &Scenario) -> Result<(), InvalidValue> {
    let cluster = &scenario.cluster;
    if !cluster.is_kafka(Role::Broker) && scenario.topic_in(Medium::Topic).is_none() {
        return invalid("services.broker", "no topic is stored in `broker`", "remove it");
    }
    for place in scenario.topic_places() {
        if place.settings.medium.is_some() && place.settings.service.is_some() {
            let message = "use either `service` or `medium`, not both";
            return invalid(place.path("medium"), message, "remove one of them");
        }
        if let Some(name) = place.service
            && cluster.named_services().all(|(known, _)| known != name)
        {
            let help = super::service::suggest_service(scenario, name);
            return invalid(place.path("service"), format!("there is no service `{name}`"), help);
        }
        let kind = scenario.kind_at(&place);
        if kind.is_none()
            && scenario.recovery.uses_acking()
            && cluster.kind_of("broker") == RabbitMqSettings::KIND
        {
            let message = "`broker` is a queue, and cannot keep the offsets of this topic";
            let help = "give the queue another name, and name it as the `service` of its topics";
            return invalid(place.path("medium"), message, help);
        }
        let InputSource::Topic { compacted_until, .. } = place.settings.source else { continue };
        if place.service.is_none()
            && !matches!(kind, Some(KafkaSettings::KIND | RabbitMqSettings::KIND))
        {
            let message = "a sink publishes to a topic or to a queue";
            return invalid(place.path("medium"), message, "remove it, or `services.broker`");
        }
        if compacted_until.is_some()
            && (place.service.is_some() || kind != Some(KafkaSettings::KIND))
        {
            let message = "only a topic can be compacted";
            return invalid(place.path("topic.compacted-until"), message, "remove it");
        }
    }
    Ok(())
}

pub(super) fn place_of<'a>(scenario: &'a Scenario, spout: &Component) -> TopicPlace<'a> {
    scenario.place_of(Partition(spout.partitions.start))
}

/// Gives each spout its reader. The spouts must be bound to their services.
pub(super) fn bind(scenario: &Scenario, topology: &mut Topology) -> Result<(), InvalidValue> {
    let recovery = &RecoveryMechanism::engine_config(scenario);
    let mut readers = Vec::new();
    for component in topology.spouts() {
        let (place, name) = (place_of(scenario, component), &component.name);
        let service = component.service.map(|id| topology.service(id));
        let named = service.map(|service| service.name.as_str());
        if let Some(named) = named.filter(|name| *name != Role::Broker.name())
            && place.service != Some(named)
        {
            let message = format!("`{name}` reads a topic that is not stored in `{named}`");
            let help = format!("remove it, and set {} = \"{named}\"", place.path("service"));
            return invalid(format!("topology.services.{name}"), message, help);
        }
        let setup = SourceSetup { topology, component, recovery };
        let reader = service.map(|service| {
            service.connector().source(&setup).and_then(|source| check(scenario, source, &setup))
        });
        let reader = match reader.transpose() {
            Ok(reader) => reader,
            Err(reason) => {
                let key = if place.service.is_some() {
                    place.path("service")
                } else if scenario.cluster.services.contains_key(Role::Broker.name()) {
                    "services.broker.kind".into()
                } else {
                    place.path("medium")
                };
                let message = format!("`{name}` cannot read `{}`: {reason}", named.unwrap_or(""));
                let help = format!("change `recovery`, or `{key}`");
                return invalid(key, message, help);
            }
        };
        // Without a broker, the spout reads the records itself. A service's reader is wrapped, if
        // any.
        let storage = match place.medium {
            Some(Medium::Spout) => RecordStorage::Generated,
            Some(Medium::LocalFiles) => RecordStorage::LocalFiles,
            Some(Medium::StoredFiles) => RecordStorage::StoredFiles,
            _ => {
                readers.extend(reader.map(|reader| (component.id, reader)));
                continue;
            }
        };
        readers.push((component.id, Box::new(BrokerlessReader::new(storage, reader))));
    }
    for (spout, reader) in readers {
        topology.bind_source(spout, SourceBinding::new(reader));
    }
    Ok(())
}

/// Returns the reader if it can serve the spout under the job's recovery mechanism.
fn check(
    scenario: &Scenario,
    mut reader: Box<dyn SourceReader>,
    SourceSetup { component, recovery, .. }: &SourceSetup<'_>,
) -> Result<Box<dyn SourceReader>, String> {
    let reads_again =
        matches!(recovery, Recovery::Replay(..)) || recovery.commit_interval().is_some();
    let reason = match (reader.kind(), recovery.acking().is_some()) {
        (SourceKind::OrderedQueue | SourceKind::SharedQueue, _) if reads_again => {
            "a queue removes acknowledged records, and this recovery mechanism needs a log"
        }
        (SourceKind::OrderedQueue, _) if scenario.checkpoint.are_off() => {
            "only checkpoints acknowledge the records of a queue, and `checkpoint.interval` is 0"
        }
        (SourceKind::SharedQueue, false) => "a shared queue needs acking",
        (SourceKind::SharedQueue, true) if component.timing.source.is_some() => {
            "watermarks need the order of a partition, which a shared queue does not keep"
        }
        (SourceKind::Log | SourceKind::OrderedQueue, true) if reader.committer().is_none() => {
            "acking commits offsets, and the reader has no committer"
        }
        _ => return Ok(reader),
    };
    Err(reason.to_string())
}
