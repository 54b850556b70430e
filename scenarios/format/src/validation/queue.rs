//! Checks the components that use a queue broker.

use stormglass_api::ids::Partition;
use stormglass_api::topology::{Component, ComponentKind, Topology};
use stormglass_cluster::connector::BoundConnector;
use stormglass_connectors::rabbitmq::RabbitMqSettings;

use crate::problem::{InvalidValue, invalid};
use crate::scenario::{Guarantee, Scenario};

/// Checks the spouts and sinks that use a queue broker.
pub(super) fn check_clients(scenario: &Scenario, topology: &Topology) -> Result<(), InvalidValue> {
    let uses_queue = |component: &&Component| {
        component
            .service
            .is_some_and(|id| topology.service(id).settings::<RabbitMqSettings>().is_some())
    };
    for component in topology.components().iter().filter(uses_queue) {
        let name = &component.name;
        if let ComponentKind::Spout(_) = component.kind {
            let topic = scenario.place_of(Partition(component.partitions.start));
            if topic.settings.repeats.is_some() {
                let message = "a queue does not recognise records that are published again";
                return invalid(topic.path("repeats"), message, "remove it, or use another medium");
            }
            continue;
        }
        let path = match scenario.topology.services.contains_key(name.as_str()) {
            true => format!("topology.services.{name}"),
            false => "services.sink-system".to_string(),
        };
        if scenario.guarantee == Guarantee::AtMostOnce {
            let message = format!("`{name}` publishes a message again until the queue confirms it");
            return invalid(path, message, "remove it, or set guarantee = \"at-least-once\"");
        }
    }
    Ok(())
}
