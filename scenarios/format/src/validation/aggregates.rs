//! Validates the settings of sinks that write whole micro-batches. Any combination of spout kind
//! and state kind may claim any guarantee, so that a run can show how the guarantee is violated.

use stormglass_api::topology::{ComponentKind, Delivery, Topology};
use stormglass_cluster::micro_batches::batch_table::TableKind;

use crate::problem::{InvalidValue, invalid};
use crate::scenario::{Alignment, Guarantee, Operation, RecoveryMechanism, Scenario};

pub(super) fn check(scenario: &Scenario, topology: &Topology) -> Result<(), InvalidValue> {
    let (batches, name) = (scenario.micro_batches, topology.name());
    let sink_with = |delivery: Delivery| {
        let mut sinks = topology.sinks();
        sinks.find(|sink| matches!(sink.kind, ComponentKind::Sink(own) if own == delivery))
    };
    let help = "remove it, or name one in `topology.sinks`";
    let aggregating = sink_with(Delivery::Aggregating);
    if aggregating.is_none() && batches.state != TableKind::Opaque {
        let message = format!("`{name}` has no aggregating sink, so `state` has no effect");
        return invalid("micro-batches.state", message, help);
    }
    if batches.partition_persist {
        let direct = sink_with(Delivery::Plain).or(sink_with(Delivery::Idempotent));
        let Some(sink) = direct.or(aggregating) else {
            let message = format!("`{name}` has no plain or idempotent sink to persist batches");
            return invalid("micro-batches.partition-persist", message, help);
        };
        return check_whole_batches(scenario, &sink.name);
    }
    let Some(sink) = aggregating else { return Ok(()) };
    if scenario.recovery != RecoveryMechanism::MicroBatches {
        let (sink, mechanism) = (&sink.name, scenario.recovery.name());
        let message = format!(
            "`{sink}` aggregates batches, but there are none with recovery = \"{mechanism}\""
        );
        return invalid("recovery", message, "set recovery = \"micro-batches\"");
    }
    check_whole_batches(scenario, &sink.name)
}

/// Rejects settings that would keep a sink from writing whole batches.
fn check_whole_batches(scenario: &Scenario, sink: &str) -> Result<(), InvalidValue> {
    let rule = format!("`{sink}` writes whole batches");
    if scenario.checkpoint.mode != Guarantee::ExactlyOnce {
        return invalid("checkpoint.mode", rule, "remove it");
    }
    if scenario.checkpoint.alignment != Alignment::Aligned {
        return invalid("checkpoint.alignment", rule, "remove it");
    }
    let mut operations = scenario.operations.iter().map(|spec| &spec.operation);
    if operations.any(|operation| matches!(operation, Operation::Savepoint {})) {
        let message = format!("{rule}, and a savepoint of a running job would split one");
        return invalid("operation", message, "use `stop-with-savepoint` or `upgrade`");
    }
    Ok(())
}
