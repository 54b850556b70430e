//! Finds Storm settings that can affect a topology's result but are not simulated.

use std::collections::BTreeSet;

use serde_json::Value as Json;
use stormglass_flink_rules::unsimulated::UnsimulatedInput;
use stormglass_sim::settings::nearest;

use super::components::{TICKS, json_table};
use crate::scenario::{ComponentRole, Guarantee, Scenario};

const ACKERS: &str = "topology.acker.executors";
const MAX_PENDING: &str = "topology.max.spout.pending";
const TIMEOUT: &str = "topology.message.timeout.secs";
const HAS_TIMEOUTS: &str = "topology.enable.message.timeouts";
const JAVA: &str = "Storm runs this Java class";

pub(crate) fn unsimulated(scenario: &Scenario) -> Vec<UnsimulatedInput> {
    let (mut inputs, mut limits) = (Vec::new(), BTreeSet::new());
    // Kafka spouts and sinks need no host, so these settings are checked here.
    let shared = scenario.topology.storm.0.find("conf").map(json_table).unwrap_or_default();
    for (key, value) in &shared {
        let difference = difference(key, value).or_else(|| missing_key(key, value, scenario));
        inputs.extend(difference.map(|text| UnsimulatedInput::new(key, text)).or(misspelt(key)));
    }
    for spec in scenario.topology.components.values() {
        let component_conf = json_table(&spec.conf.0);
        inputs.extend(component_conf.keys().filter_map(|key| misspelt(key)));
        if spec.kind.is_spout() {
            limits.insert(
                component_conf.get(MAX_PENDING).or(shared.get(MAX_PENDING)).and_then(Json::as_u64),
            );
        }
        if matches!(spec.kind, ComponentRole::KafkaSpout | ComponentRole::Sink) {
            inputs.extend(
                component_conf.iter().filter_map(|(key, value)| kafka_property(key, value)),
            );
        }
    }
    if limits.len() > 1 {
        inputs.push(UnsimulatedInput::new(MAX_PENDING, "all spouts get the lowest limit"));
    }
    inputs
}

/// Returns what Storm would do differently with this setting, if anything.
fn difference(key: &str, value: &Json) -> Option<&'static str> {
    let is_empty = value.is_null()
        || value.as_array().is_some_and(Vec::is_empty)
        || value.as_object().is_some_and(|map| map.is_empty());
    let is_own_class = value.as_str().is_some_and(|class| !class.starts_with("org.apache.storm."));
    Some(match key {
        _ if is_empty => return None,
        HAS_TIMEOUTS if value == false => "Storm never replays a tuple that is lost or slow",
        "topology.executor.overflow.limit" if value != 0 => "Storm drops tuples above this limit",
        "topology.testing.always.try.serialize" if value == true => {
            "Storm also serializes the tuples within a worker"
        }
        "topology.environment" => "Storm sets these variables; here only `setEnv` does",
        "topology.auto.task.hooks" | "topology.kryo.decorators" => JAVA,
        "topology.multilang.serializer" | "topology.tuple.serializer" | "topology.kryo.factory"
            if is_own_class =>
        {
            JAVA
        }
        _ => return None,
    })
}

/// Finds a setting that is passed to subprocesses, but has no effect on the simulation because the
/// matching scenario key is not set.
fn missing_key(key: &str, value: &Json, scenario: &Scenario) -> Option<&'static str> {
    let lacks = |path| !scenario.origin.has_key(path);
    Some(match (key, value.as_u64()?) {
        (TIMEOUT, _) if lacks("acking.message-timeout") => "set `acking.message-timeout`, too",
        (MAX_PENDING, 1..) if lacks("acking.max-pending") => "set `acking.max-pending`, too",
        (ACKERS, 0) if scenario.guarantee != Guarantee::AtMostOnce => {
            "set guarantee = \"at-most-once\", too"
        }
        _ => return None,
    })
}

/// Detects a key that looks like a misspelling of a setting that affects the result.
fn misspelt(key: &str) -> Option<UnsimulatedInput> {
    const DECISIVE: [&str; 5] = [ACKERS, MAX_PENDING, TIMEOUT, HAS_TIMEOUTS, TICKS];
    /// Valid Storm settings whose names could be mistaken for misspellings of those above.
    const SIMILAR: [&str; 6] = [
        "topology.acker.tasks",
        "topology.eventlogger.executors",
        "topology.flush.tuple.freq.millis",
        "topology.shellbolt.max.pending",
        "topology.subprocess.timeout.secs",
        "topology.worker.timeout.secs",
    ];
    let meant = nearest(key, DECISIVE.into_iter().chain(SIMILAR))?;
    (meant != key && DECISIVE.contains(&meant)).then(|| UnsimulatedInput::misspelt(key, meant))
}

/// Checks a property of `KafkaSpoutConfig.Builder` or `KafkaBolt`.
pub fn kafka_property(name: &str, value: &Json) -> Option<UnsimulatedInput> {
    let difference = match name {
        "processingGuarantee" if value != "AT_LEAST_ONCE" => "Storm can lose records",
        "firstPollOffsetStrategy" if value != "UNCOMMITTED_EARLIEST" && value != "EARLIEST" => {
            "Storm can skip records"
        }
        "retry" => "Storm can drop a record after its last retry",
        "fireAndForget" if value == true => "Storm acks a tuple before it is written",
        _ => return None,
    };
    Some(UnsimulatedInput::new(name, difference))
}
