//! Checks the settings of the input queues and of the queue to which sinks publish.

use stormglass_api::ids::Partition;
use stormglass_api::topology::{Component, ComponentKind, Topology};
use stormglass_cluster::connector::BoundConnector;
use stormglass_connectors::rabbitmq::RabbitMqSettings;
use stormglass_connectors::rabbitmq::model::settings::{QueueKind, QueueSettings};

use crate::problem::{InvalidValue, invalid};
use crate::scenario::{ActionKind, FaultSpec, Guarantee, Medium, RecoveryMechanism, Scenario};

pub(super) fn check(scenario: &Scenario) -> Result<(), InvalidValue> {
    let Scenario { queue, cluster, .. } = scenario;
    if scenario.broker_medium() != Medium::Queue {
        let help = "set input.medium = \"queue\", or remove it";
        let message = "`queue` has no effect: the input is not in queues";
        return if *queue == QueueSettings::default() {
            Ok(())
        } else {
            invalid("queue", message, help)
        };
    }
    if cluster.brokers > 1 {
        let message = "there is one queue broker, in the place of the broker";
        return invalid("cluster.brokers", message, "write 1, or remove `input.medium`");
    }
    reject_offset_faults(scenario, "a queue has no offsets", "input.medium")?;
    if queue.delivery_limit.is_some() && queue.kind == QueueKind::Classic {
        let message = "a classic queue does not count deliveries";
        return invalid("queue.delivery-limit", message, "set queue.kind = \"quorum\"");
    }
    Ok(())
}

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
            false => "sink.queue".to_string(),
        };
        if RecoveryMechanism::engine_config(scenario).commit_interval().is_some() {
            let message = format!("with \"{}\", sinks publish to topics", scenario.recovery.name());
            return invalid(path, message, "remove it, or set recovery = \"checkpoints\"");
        }
        if scenario.guarantee == Guarantee::AtMostOnce {
            let message = format!("`{name}` publishes a message again until the queue confirms it");
            return invalid(path, message, "remove it, or set guarantee = \"at-least-once\"");
        }
    }
    Ok(())
}

/// Rejects faults that rewind or trim offsets, which the setting `key` rules out.
pub(super) fn reject_offset_faults(
    scenario: &Scenario,
    message: &str,
    key: &str,
) -> Result<(), InvalidValue> {
    let needs_offsets =
        |fault: &FaultSpec| matches!(fault.action.kind(), ActionKind::Rewind | ActionKind::Trim);
    match scenario.faults.iter().position(needs_offsets) {
        Some(at) => invalid(format!("fault.{}", at + 1), message, format!("remove it, or `{key}`")),
        None => Ok(()),
    }
}
