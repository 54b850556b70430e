//! Checks `topology.vertices`.

use stormglass_sim::settings::suggest;

use crate::problem::{InvalidValue, invalid};
use crate::scenario::{Exchange, RecoveryMechanism, Scenario, Vertex};

pub(super) fn check(scenario: &Scenario) -> Result<(), InvalidValue> {
    let (choice, flows) = (&scenario.topology, scenario.vertex_flows());
    let others = [
        ("topology.sql", choice.sql.is_some()),
        ("topology.settings", !choice.settings.0.entries().is_empty()),
        ("state.bytes-per-key", scenario.state.bytes_per_key.is_some()),
    ];
    if let Some((key, _)) = others.iter().find(|(_, is_set)| *is_set && !choice.vertices.is_empty())
    {
        return invalid(*key, format!("`{key}` does not go with `topology.vertices`"), "remove it");
    }
    for (name, vertex) in &choice.vertices {
        let path = |key: &str| format!("topology.vertices.{name}.{key}");
        if let Some(from) = vertex.inputs.keys().find(|from| !choice.vertices.contains_key(*from)) {
            let help = suggest(from, choice.vertices.keys().map(String::as_str), "vertices");
            return invalid(path("inputs"), format!("there is no vertex `{from}`"), help);
        }
        let ranges = [
            ("tasks", vertex.tasks.into(), 1.0, 32_768.0),
            ("calls", vertex.calls.unwrap_or(1).into(), 1.0, 1e6),
            ("selectivity", vertex.selectivity, 0.0, 1e9),
            ("intake", vertex.intake, 0.0, 1e9),
            ("skew", vertex.skew, 1.0, 32_768.0),
        ];
        if let Some((key, value, min, max)) =
            ranges.iter().find(|(_, value, min, max)| !(min..=max).contains(&value))
        {
            let message = format!("`{key}` is {value}");
            return invalid(path(key), message, format!("write a number from {min} to {max}"));
        }
        check_calls(vertex, scenario.recovery)
            .map_err(|wrong| wrong.under(&format!("topology.vertices.{name}")))?;
        if vertex.state.0 > 1_000_000_000_000_000 {
            return invalid(path("state"), "the state is too large", "write at most 1000TB");
        }
        if vertex.inputs.is_empty() && vertex.state.0 > 0 {
            let message = "a source keeps only its offsets";
            return invalid(path("state"), message, "move `state` to a vertex behind it");
        }
        if vertex.skew > 1.0 && !vertex.inputs.values().any(|input| *input == Exchange::Hash) {
            let message = "`skew` needs an input by \"hash\"";
            return invalid(path("skew"), message, "remove it; a topic has `shares`");
        }
    }
    match choice.vertices.keys().find(|name| !flows.contains_key(name.as_str())) {
        Some(name) => invalid(
            format!("topology.vertices.{name}.inputs"),
            format!("the inputs of `{name}` lead in a circle"),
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
            format!("a mean of {mean} lies outside of `wait`"),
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
