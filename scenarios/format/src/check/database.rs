//! Checks what an input in the log of a database needs, and sinks that write to one.

use stormglass_engine::api::topology::{ComponentKind, Delivery, Topology};

use crate::problem::{Wrong, wrong};
use crate::scenario::{DatabaseSettings, InputSource, Medium, RecoveryMechanism, Scenario};

/// The mechanisms whose sinks publish to topics.
const BY_TOPICS: [RecoveryMechanism; 2] =
    [RecoveryMechanism::Changelog, RecoveryMechanism::ActiveReplication];

pub(super) fn check(scenario: &Scenario) -> Result<(), Wrong> {
    let Scenario { database, input, cluster, .. } = scenario;
    if input.medium != Medium::Database {
        let message = "`database` has no effect: the input is not in the log of a database";
        let help = "set input.medium = \"database\", or remove it";
        return match *database == DatabaseSettings::default() {
            true => Ok(()),
            false => wrong("database", message, help),
        };
    }
    if scenario.recovery.acks() {
        let message = "a database does not keep the positions of those who read its changes";
        let help = "set recovery = \"checkpoints\", which keep them";
        return wrong("input.medium", message, help);
    }
    if cluster.brokers > 1 {
        let help = "remove it, or `input.medium`";
        return wrong("cluster.brokers", "a database has no replicas", help);
    }
    let InputSource::Generator { .. } = input.source else {
        let message = "the input is not what an application does to a database";
        let help = "set input.generator, such as { name = \"orders\" }";
        return wrong("input", message, help);
    };
    let disorder = [("poison", input.poison.is_some()), ("repeats", input.repeats.is_some())];
    match disorder.iter().find(|(_, is_set)| *is_set) {
        Some((key, _)) => {
            let message = "a database writes each change once, and as it is";
            wrong(format!("input.{key}"), message, "remove it, or `input.medium`")
        }
        None => Ok(()),
    }
}

/// The sink with a copy of the tables writes rows.
pub(super) fn view(scenario: &Scenario, topology: &Topology) -> Result<(), Wrong> {
    let Some(name) = &scenario.database.view else { return Ok(()) };
    if BY_TOPICS.contains(&scenario.recovery) {
        let message = format!(
            "with \"{}\", sinks publish to topics: `{name}` has no rows to compare",
            scenario.recovery.name()
        );
        return wrong("database.view", message, "remove it, or set recovery = \"checkpoints\"");
    }
    let sink = topology.components().iter().find(|component| component.name == name.as_str());
    match sink.map(|sink| &sink.kind) {
        Some(ComponentKind::Sink(Delivery::Idempotent)) => Ok(()),
        _ => {
            let message = format!("`{name}` is no idempotent sink: it has no rows to compare");
            wrong("database.view", message, "name a sink of this kind, or remove it")
        }
    }
}

/// Each sink has a table in the database.
pub(super) fn sinks(scenario: &Scenario, topology: &Topology) -> Result<(), Wrong> {
    let sums = topology
        .components()
        .iter()
        .find(|of| matches!(of.kind, ComponentKind::Sink(Delivery::Aggregating)));
    let path = "sink.database";
    if !scenario.sink.database {
        Ok(())
    } else if BY_TOPICS.contains(&scenario.recovery) {
        let message = format!("with \"{}\", sinks publish to topics", scenario.recovery.name());
        wrong(path, message, "remove it, or set recovery = \"checkpoints\"")
    } else if scenario.cluster.table_nodes > 0 {
        let message = "idempotent sinks write to the distributed table";
        wrong(path, message, "remove it, or `cluster.table-nodes`")
    } else if scenario.sink.queue.is_some() {
        wrong(path, "sinks publish to a queue", "remove it, or `sink.queue`")
    } else if let Some(sink) = sums {
        let message = format!("`{}` is an aggregating sink, which has no table there", sink.name);
        wrong(path, message, "remove it, or make the sink transactional or idempotent")
    } else {
        Ok(())
    }
}
