//! Checks what queues need: those of the input, and the one that sinks publish to.

use stormglass_engine::api::topology::{Component, ComponentKind, Topology};
use stormglass_engine::connectors::rabbitmq::model::settings::{QueueKind, QueueSettings};

use crate::problem::{Wrong, wrong};
use crate::scenario::{ActionKind, FaultSpec, Guarantee, Medium, RecoveryMechanism, Scenario};

pub(super) fn check(scenario: &Scenario) -> Result<(), Wrong> {
    let Scenario { queue, input, .. } = scenario;
    if input.medium != Medium::Queue {
        let help = "set input.medium = \"queue\", or remove it";
        let message = "`queue` has no effect: the input is not in queues";
        return if *queue == QueueSettings::default() {
            Ok(())
        } else {
            wrong("queue", message, help)
        };
    }
    let acks = [RecoveryMechanism::Acking, RecoveryMechanism::StatefulBolts];
    if !acks.contains(&scenario.recovery) || scenario.guarantee != Guarantee::AtLeastOnce {
        let message = "a queue waits for the acknowledgement of each record, and delivers it again \
            after a failure";
        let help =
            "set recovery = \"acking\" or \"stateful-bolts\", and guarantee = \"at-least-once\"";
        return wrong("input.medium", message, help);
    }
    if input.repeats.is_some() || scenario.topics.values().any(|topic| topic.repeats.is_some()) {
        let message = "a queue does not recognise records that are published again";
        return wrong("input.repeats", message, "remove it, or `input.medium`");
    }
    no_offsets(scenario, "a queue has no offsets")?;
    if queue.delivery_limit.is_some() && queue.kind == QueueKind::Classic {
        let message = "a classic queue does not count deliveries";
        return wrong("queue.delivery-limit", message, "set queue.kind = \"quorum\"");
    }
    Ok(())
}

/// Sinks publish to a queue where acks wait for its confirmations.
pub(super) fn publishers(scenario: &Scenario, topology: &Topology) -> Result<(), Wrong> {
    let keyed = |of: &&Component| matches!(of.kind, ComponentKind::Sink(how) if how.is_keyed());
    if scenario.sink.queue.is_none() {
        Ok(())
    } else if !scenario.recovery.acks() || scenario.guarantee != Guarantee::AtLeastOnce {
        let message = "only acking waits until a queue has confirmed each message; with \
            checkpoints, transactional sinks publish in sessions that these commit";
        let help = "remove it, or set recovery = \"acking\" and guarantee = \"at-least-once\"";
        wrong("sink.queue", message, help)
    } else if let Some(sink) = topology.components().iter().find(keyed) {
        let message =
            format!("`{}` writes rows under keys, which a queue does not have", sink.name);
        wrong("sink.queue", message, format!("set topology.sinks.{} = \"plain\"", sink.name))
    } else {
        Ok(())
    }
}

/// No fault is about offsets, which only a log has.
pub(super) fn no_offsets(scenario: &Scenario, message: &str) -> Result<(), Wrong> {
    let of_log =
        |fault: &FaultSpec| matches!(fault.action.kind(), ActionKind::Rewind | ActionKind::Trim);
    match scenario.faults.iter().position(of_log) {
        Some(at) => wrong(format!("fault.{}", at + 1), message, "remove it, or `input.medium`"),
        None => Ok(()),
    }
}
