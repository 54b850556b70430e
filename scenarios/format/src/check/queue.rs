//! Checks the settings of the input queues and of the queue to which sinks publish.

use stormglass_engine::api::topology::{Component, ComponentKind, Topology};
use stormglass_engine::connectors::rabbitmq::model::settings::{QueueKind, QueueSettings};

use crate::problem::{InvalidValue, invalid};
use crate::scenario::{ActionKind, FaultSpec, Guarantee, Medium, RecoveryMechanism, Scenario};

pub(super) fn check(scenario: &Scenario) -> Result<(), InvalidValue> {
    let Scenario { queue, input, .. } = scenario;
    if input.medium != Medium::Queue {
        let help = "set input.medium = \"queue\", or remove it";
        let message = "`queue` has no effect: the input is not in queues";
        return if *queue == QueueSettings::default() {
            Ok(())
        } else {
            invalid("queue", message, help)
        };
    }
    let acking_mechanisms = [RecoveryMechanism::Acking, RecoveryMechanism::StatefulBolts];
    if !acking_mechanisms.contains(&scenario.recovery)
        || scenario.guarantee != Guarantee::AtLeastOnce
    {
        let message = "a queue waits for the acknowledgement of each record, and delivers it again \
            after a failure";
        let help =
            "set recovery = \"acking\" or \"stateful-bolts\", and guarantee = \"at-least-once\"";
        return invalid("input.medium", message, help);
    }
    if input.repeats.is_some() || scenario.topics.values().any(|topic| topic.repeats.is_some()) {
        let message = "a queue does not recognise records that are published again";
        return invalid("input.repeats", message, "remove it, or `input.medium`");
    }
    reject_offset_faults(scenario, "a queue has no offsets")?;
    if queue.delivery_limit.is_some() && queue.kind == QueueKind::Classic {
        let message = "a classic queue does not count deliveries";
        return invalid("queue.delivery-limit", message, "set queue.kind = \"quorum\"");
    }
    Ok(())
}

/// Checks that `sink.queue` is only used with acking, which waits for the queue's confirmations,
/// and without keyed sinks.
pub(super) fn check_publishers(
    scenario: &Scenario,
    topology: &Topology,
) -> Result<(), InvalidValue> {
    let keyed = |of: &&Component| matches!(of.kind, ComponentKind::Sink(how) if how.is_keyed());
    if scenario.sink.queue.is_none() {
        Ok(())
    } else if !scenario.recovery.uses_acking() || scenario.guarantee != Guarantee::AtLeastOnce {
        let message = "only acking waits until a queue has confirmed each message; with \
            checkpoints, transactional sinks publish in sessions that these commit";
        let help = "remove it, or set recovery = \"acking\" and guarantee = \"at-least-once\"";
        invalid("sink.queue", message, help)
    } else if let Some(sink) = topology.components().iter().find(keyed) {
        let message =
            format!("`{}` writes rows under keys, which a queue does not have", sink.name);
        invalid("sink.queue", message, format!("set topology.sinks.{} = \"plain\"", sink.name))
    } else {
        Ok(())
    }
}

/// Rejects faults that rewind or trim offsets, which only a log has.
pub(super) fn reject_offset_faults(scenario: &Scenario, message: &str) -> Result<(), InvalidValue> {
    let needs_offsets =
        |fault: &FaultSpec| matches!(fault.action.kind(), ActionKind::Rewind | ActionKind::Trim);
    match scenario.faults.iter().position(needs_offsets) {
        Some(at) => invalid(format!("fault.{}", at + 1), message, "remove it, or `input.medium`"),
        None => Ok(()),
    }
}
