//! Validates the event triggers of faults and operations.

use stormglass_sim::units::Between;

use super::target::{check_target, check_time};
use crate::problem::{InvalidValue, invalid};
use crate::scenario::{EventTriggerSpec, Scenario, TriggerSpec};

/// Checks a trigger, and the chain of triggers that it waits for with `after`.
pub(super) fn check(scenario: &Scenario, on: &EventTriggerSpec) -> Result<(), InvalidValue> {
    let when = TriggerSpec::On(on.clone());
    for (depth, on) in on.chain().enumerate() {
        let check_one = || {
            check_counts(on)?;
            on.check_conditions()?;
            if let Some(by) = &on.reporter {
                check_target(scenario, &when, by).map_err(|wrong| wrong.under("by"))?;
            }
            let since =
                on.since.as_ref().map_or(Ok(()), |since| check_time(&scenario.phases, since));
            since.map_err(|wrong| wrong.under("since"))
        };
        check_one().map_err(|wrong| wrong.under(&trigger_path(depth)))?;
    }
    Ok(())
}

fn check_counts(on: &EventTriggerSpec) -> Result<(), InvalidValue> {
    let numbers =
        [("nth", Some(on.nth)), ("checkpoint", on.checkpoint), ("generation", on.generation)];
    for (key, number) in numbers {
        if number.is_some_and(|Between { min, max }| min == 0 || min > max) {
            return invalid(key, format!("`{key}` must be at least 1"), "");
        }
    }
    Ok(())
}

/// Returns the key path of a trigger within its fault. `depth` is the number of `after` levels.
fn trigger_path(depth: usize) -> String {
    format!("on{}", ".after".repeat(depth))
}

/// Returns the components that a trigger chain names, as `(key path, component)`.
pub(super) fn components(on: &EventTriggerSpec) -> Vec<(String, &str)> {
    let mut named = Vec::new();
    for (depth, on) in on.chain().enumerate() {
        let by = on.reporter.as_ref().and_then(|by| by.component());
        for (key, name) in [("of", on.component.as_deref()), ("by", by)] {
            named.extend(name.map(|name| (format!("{}.{key}", trigger_path(depth)), name)));
        }
    }
    named
}
