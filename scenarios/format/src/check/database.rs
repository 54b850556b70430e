//! Checks the settings for input from a database's change log, and for sinks that write to a
//! database.

use stormglass_engine::api::topology::{ComponentKind, Delivery, Topology};

use crate::problem::{InvalidValue, invalid};
use crate::scenario::{DatabaseSettings, InputSource, Medium, RecoveryMechanism, Scenario};

/// Recovery mechanisms whose sinks publish to topics.
const TOPIC_MECHANISMS: [RecoveryMechanism; 2] =
    [RecoveryMechanism::Changelog, RecoveryMechanism::ActiveReplication];

pub(super) fn check(scenario: &Scenario) -> Result<(), InvalidValue> {
    let Scenario { database, cluster, .. } = scenario;
    if scenario.broker_medium() != Medium::Database {
        let message = "`database` has no effect: the input is not in the log of a database";
        let help = "set input.medium = \"database\", or remove it";
        return match *database == DatabaseSettings::default() {
            true => Ok(()),
            false => invalid("database", message, help),
        };
    }
    if scenario.recovery.uses_acking() {
        let message = "a database does not keep the positions of those who read its changes";
        let help = "set recovery = \"checkpoints\", which keep them";
        return invalid("input.medium", message, help);
    }
    if cluster.brokers > 1 {
        let help = "remove it, or `input.medium`";
        return invalid("cluster.brokers", "a database has no replicas", help);
    }
    let input = scenario.topic_in(Medium::Database).map_or(&scenario.input, |of| of.settings);
    let InputSource::Generator { .. } = input.source else {
        let message = "the input is not what an application does to a database";
        let help = "set input.generator, such as { name = \"orders\" }";
        return invalid("input", message, help);
    };
    let unsupported = [("poison", input.poison.is_some()), ("repeats", input.repeats.is_some())];
    match unsupported.iter().find(|(_, is_set)| *is_set) {
        Some((key, _)) => {
            let message = "a database writes each change once, and as it is";
            invalid(format!("input.{key}"), message, "remove it, or `input.medium`")
        }
        None => Ok(()),
    }
}

/// Checks that `database.view` names an idempotent sink, whose rows can be compared with the
/// tables.
pub(super) fn check_view(scenario: &Scenario, topology: &Topology) -> Result<(), InvalidValue> {
    let Some(name) = &scenario.database.view else { return Ok(()) };
    if TOPIC_MECHANISMS.contains(&scenario.recovery) {
        let message = format!(
            "with \"{}\", sinks publish to topics: `{name}` has no rows to compare",
            scenario.recovery.name()
        );
        return invalid("database.view", message, "remove it, or set recovery = \"checkpoints\"");
    }
    let sink = topology.components().iter().find(|component| component.name == name.as_str());
    match sink.map(|sink| &sink.kind) {
        Some(ComponentKind::Sink(Delivery::Idempotent)) => Ok(()),
        _ => {
            let message = format!("`{name}` is no idempotent sink: it has no rows to compare");
            invalid("database.view", message, "name a sink of this kind, or remove it")
        }
    }
}

/// Checks that every sink can write to a database table if `sink.database` is set.
pub(super) fn check_sinks(scenario: &Scenario, topology: &Topology) -> Result<(), InvalidValue> {
    let aggregating = topology
        .components()
        .iter()
        .find(|of| matches!(of.kind, ComponentKind::Sink(Delivery::Aggregating)));
    let path = "sink.database";
    if !scenario.sink.database {
        Ok(())
    } else if TOPIC_MECHANISMS.contains(&scenario.recovery) {
        let message = format!("with \"{}\", sinks publish to topics", scenario.recovery.name());
        invalid(path, message, "remove it, or set recovery = \"checkpoints\"")
    } else if scenario.cluster.table_nodes > 0 {
        let message = "idempotent sinks write to the distributed table";
        invalid(path, message, "remove it, or `cluster.table-nodes`")
    } else if scenario.sink.queue.is_some() {
        invalid(path, "sinks publish to a queue", "remove it, or `sink.queue`")
    } else if let Some(sink) = aggregating {
        let message = format!("`{}` is an aggregating sink, which has no table there", sink.name);
        invalid(path, message, "remove it, or make the sink transactional or idempotent")
    } else {
        Ok(())
    }
}
