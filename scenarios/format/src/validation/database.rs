//! Checks the settings for input from a database's change log.

use stormglass_api::topology::{ComponentKind, Delivery, Topology};
use stormglass_cluster::connector::BoundConnector;
use stormglass_connectors::postgres::debezium::service::DebeziumSettings;

use crate::problem::{InvalidValue, invalid};
use crate::scenario::{InputSource, Scenario, TopicPlace};

pub(super) fn check(scenario: &Scenario) -> Result<(), InvalidValue> {
    let mut captured = scenario.topic_places().filter(|place| scenario.is_captured(place));
    captured.try_for_each(|place| check_statements(&place))
}

/// Checks a topic whose records are the statements that an application runs on a database.
fn check_statements(place: &TopicPlace<'_>) -> Result<(), InvalidValue> {
    let input = place.settings;
    match &input.source {
        InputSource::Csv { key, timestamp, headers, .. }
            if key.is_some() || timestamp.is_some() || !headers.is_empty() =>
        {
            let message =
                "the records are the change events of a database, not the rows of the file";
            return invalid(place.path("csv"), message, "remove `key`, `timestamp` and `headers`");
        }
        InputSource::Csv { .. } if input.partitions > 1 => {
            let message =
                "a file holds statements for one table, but each partition is a separate table";
            return invalid(place.path("partitions"), message, "set partitions = 1");
        }
        InputSource::Csv { .. } | InputSource::Generator { .. } => {}
        _ => {
            let message = "the input does not consist of database statements";
            let help = "set `generator`, such as { name = \"orders\" }, or `csv`";
            return invalid(place.path("").trim_end_matches('.'), message, help);
        }
    }
    let once = "a database logs each change once and intact";
    let unsupported = [
        ("poison", input.poison.is_some(), once),
        ("repeats", input.repeats.is_some(), once),
        (
            "retention",
            input.retention.is_some(),
            "a database keeps its changes until they are read",
        ),
    ];
    match unsupported.iter().find(|(_, is_set, _)| *is_set) {
        Some((key, _, message)) => invalid(place.path(key), *message, "remove it"),
        None => Ok(()),
    }
}

/// Checks that each `view` names an idempotent sink, whose rows can be compared with the tables.
pub(super) fn check_view(scenario: &Scenario, topology: &Topology) -> Result<(), InvalidValue> {
    for service in topology.services() {
        let settings = service.settings::<DebeziumSettings>();
        let Some(name) = settings.and_then(|settings| settings.view.as_ref()) else { continue };
        let path = format!("services.{}.view", service.name);
        if scenario.recovery.uses_changelogs() {
            let message = format!(
                "with \"{}\", sinks publish to topics: `{name}` has no rows to compare",
                scenario.recovery.name()
            );
            return invalid(path, message, "remove it, or set recovery = \"checkpoints\"");
        }
        let kind = topology.sinks().find(|sink| sink.name == name.as_str()).map(|sink| &sink.kind);
        if !matches!(kind, Some(ComponentKind::Sink(Delivery::Idempotent))) {
            let message = format!("`{name}` is not an idempotent sink: it has no rows to compare");
            return invalid(path, message, "name a sink of this kind, or remove it");
        }
    }
    Ok(())
}
