//! Checks the settings of aggregating sinks, whose guarantee depends on the kinds of spout and
//! state (see the engine's `micro_batches`).

use stormglass_api::topology::{ComponentKind, Delivery, Topology};
use stormglass_cluster::cluster::MicroBatchSettings;
use stormglass_cluster::micro_batches::batch_table::TableKind;
use stormglass_cluster::micro_batches::spouts::SpoutKind;

use crate::problem::{InvalidValue, invalid};
use crate::scenario::{Alignment, Guarantee, Operation, RecoveryMechanism, Scenario};

pub(super) fn check(scenario: &Scenario, topology: &Topology) -> Result<(), InvalidValue> {
    let MicroBatchSettings { spout, state } = scenario.micro_batches;
    let is_aggregating =
        |kind: &ComponentKind| matches!(kind, ComponentKind::Sink(Delivery::Aggregating));
    let Some(sink) = topology.components().iter().find(|component| is_aggregating(&component.kind))
    else {
        if state == TableKind::Opaque {
            return Ok(());
        }
        let message =
            format!("`{}` has no aggregating sink that would have a state", topology.name());
        let help = "remove it, or name one in `topology.sinks`";
        return invalid("micro-batches.state", message, help);
    };
    if scenario.recovery != RecoveryMechanism::MicroBatches {
        let (sink, mechanism) = (&sink.name, scenario.recovery.name());
        let message =
            format!("`{sink}` adds up batches, and there are none with recovery = \"{mechanism}\"");
        return invalid("recovery", message, "set recovery = \"micro-batches\"");
    }
    check_whole_batches(scenario)?;
    if (spout, state) == (SpoutKind::Opaque, TableKind::Transactional) {
        let message = "records are lost: a transactional state ignores a batch that comes again, \
            and that of an opaque spout has other records then";
        return invalid("micro-batches.state", message, "set micro-batches.state = \"opaque\"");
    }
    if scenario.guarantee != Guarantee::ExactlyOnce {
        return Ok(());
    }
    let help = |key: &str| {
        format!("set micro-batches.{key} = \"opaque\", or guarantee = \"at-least-once\"")
    };
    if spout == SpoutKind::Plain {
        let message = "a plain spout repeats records in a new batch, so that they count again";
        return invalid("micro-batches.spout", message, help("spout"));
    }
    if state == TableKind::Plain {
        let message = "a plain state does not notice that a batch comes again: it counts again";
        return invalid("micro-batches.state", message, help("state"));
    }
    Ok(())
}

/// Rejects settings that would keep aggregating sinks from applying whole batches, one at a time.
fn check_whole_batches(scenario: &Scenario) -> Result<(), InvalidValue> {
    let sinks = "aggregating sinks add up whole batches";
    if scenario.checkpoint.max_concurrent > 1 {
        let message = format!("{sinks}, one at a time");
        return invalid("checkpoint.max-concurrent", message, "remove it");
    }
    if scenario.checkpoint.mode != Guarantee::ExactlyOnce {
        return invalid("checkpoint.mode", sinks, "remove it");
    }
    if scenario.checkpoint.alignment != Alignment::Aligned {
        return invalid("checkpoint.alignment", sinks, "remove it");
    }
    let mut operations = scenario.operations.iter().map(|spec| &spec.operation);
    if operations.any(|operation| matches!(operation, Operation::Savepoint {})) {
        let message = format!("{sinks}, and a savepoint would end one early");
        return invalid("operation", message, "remove the savepoint");
    }
    Ok(())
}
