//! Checks `topology.vertices`.

use stormglass_sim::settings::suggest;

use crate::problem::{InvalidValue, invalid};
use crate::scenario::{Exchange, RecoveryMechanism, Scenario, Vertex};

pub(super) fn check(scenario: &Scenario) -> Result<(), InvalidValue> {
    let (choice, flows) = (&scenario.topology, scenario.vertex_flows());
    if scenario.state.bytes_per_key.is_some() && !choice.vertices.is_empty() {
        let message = "`state.bytes-per-key` cannot be combined with `topology.vertices`";
        return invalid("state.bytes-per-key", message, "remove it");
    }
    for (name, vertex) in &choice.vertices {
        let path = |key: &str| format!("topology.vertices.{name}.{key}");
        if let Some(from) = vertex.inputs.keys().find(|from| !choice.vertices.contains_key(*from)) {
            let help = suggest(from, choice.vertices.keys().map(String::as_str), "vertices");
            return invalid(path("inputs"), format!("there is no vertex `{from}`"), help);
        }
        check_calls(vertex, scenario.recovery)
            .map_err(|wrong| wrong.under(&format!("topology.vertices.{name}")))?;
        if vertex.inputs.is_empty() && vertex.state.0 > 0 {
            let message = "a source keeps only its offsets";
            return invalid(path("state"), message, "move `state` to a downstream vertex");
        }
        if vertex.skew > 1.0 && !vertex.inputs.values().any(|input| *input == Exchange::Hash) {
            let message = "`skew` needs an input by \"hash\"";
            return invalid(path("skew"), message, "remove it; a topic has `shares`");
        }
    }
    match choice.vertices.keys().find(|name| !flows.contains_key(name.as_str())) {
        Some(name) => invalid(
            format!("topology.vertices.{name}.inputs"),
            format!("the inputs of `{name}` form a cycle"),
            "remove one of them",
        ),
        None => Ok(()),
    }
}

fn check_calls(vertex: &Vertex, recovery: RecoveryMechanism) -> Result<(), InvalidValue> {
    let needs_wait = |key: &str| {
        invalid(key, format!("`{key}` needs `wait`"), "add the time of a call: wait = \"50ms\"")
    };
    match (vertex.wait, vertex.mean_wait, vertex.calls) {
        (None, Some(_), _) => needs_wait("mean-wait"),
        (None, _, Some(_)) => needs_wait("calls"),
        (Some(wait), Some(mean), _) if !(wait.min..=wait.max).contains(&mean) => invalid(
            "mean-wait",
            format!("a mean of {mean} is outside the range of `wait`"),
            format!("write {} to {}", wait.min, wait.max),
        ),
        (.., Some(_)) if recovery == RecoveryMechanism::Changelog => invalid(
            "calls",
            "with recovery = \"changelog\", each call blocks its task",
            "remove `calls`, and raise `tasks`",
        ),
        _ => Ok(()),
    }
}
