//! Checks where the topics lie, and gives each spout its reader.

use stormglass_api::ids::Partition;
use stormglass_api::topology::{Component, SourceBinding, SourceKind, Topology};
use stormglass_cluster::cluster::Recovery;
use stormglass_cluster::connector::BoundConnector;
use stormglass_cluster::connector::source::{BoundReader, SourceReader, SourceSetup};
use stormglass_connectors::brokerless::{BrokerlessReader, RecordStorage};
use stormglass_sim::settings::suggest;

use crate::problem::{InvalidValue, invalid};
use crate::scenario::{Medium, RecoveryMechanism, Scenario, TopicPlace};

/// Checks that each topic lies in one place, and that `broker` is a single system.
pub(super) fn check_places(scenario: &Scenario) -> Result<(), InvalidValue> {
    let (services, provided) = (&scenario.cluster.services, scenario.broker_medium());
    for place in scenario.topic_places() {
        if place.settings.medium.is_some() && place.settings.service.is_some() {
            let message = "the records lie in a `service` or in a `medium`, not in both";
            return invalid(place.path("medium"), message, "remove one of them");
        }
        if let Some(name) = place.service.filter(|name| !services.contains_key(*name)) {
            let help = match services.is_empty() {
                true => format!("add a table `[services.{name}]` with its `kind`"),
                false => suggest(name, services.keys().map(String::as_str), "services"),
            };
            return invalid(place.path("service"), format!("there is no service `{name}`"), help);
        }
        let commits_to_queue = scenario.recovery.uses_acking() && provided == Medium::Queue;
        let need = match place.medium {
            Some(medium) if medium.is_on_broker() && medium != provided => "the records",
            Some(medium) if !medium.is_on_broker() && commits_to_queue => "the offsets",
            _ => continue,
        };
        let message = format!(
            "`broker` is the \"{provided}\" of another topic, and cannot keep {need} of this one"
        );
        let help = "add a table `[services.NAME]` for one of the two systems, and give its topic \
            `service = \"NAME\"` in place of `medium`";
        return invalid(place.path("medium"), message, help);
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
        if let Some(named) = named.filter(|name| scenario.cluster.services.contains_key(*name))
            && place.service != Some(named)
        {
            let message = format!("`{name}` reads a topic that does not lie in `{named}`");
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
                let key = if place.service.is_some() { "service" } else { "medium" };
                let message = format!("`{name}` cannot read `{}`: {reason}", named.unwrap_or(""));
                let help = format!("change `recovery`, or `{}`", place.path(key));
                return invalid(place.path(key), message, help);
            }
        };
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
            "only checkpoints settle the records of a queue, and `checkpoint.interval` is 0"
        }
        (SourceKind::SharedQueue, false) => "only acking can settle the records of a shared queue",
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
