//! Messages about checkpoints that are turned off, or that a run only assumes.

use stormglass_flink_rules::has_moving_start;
use stormglass_format::host::Hosting;
use stormglass_format::scenario::{Scenario, ScenarioScript};

pub(crate) const TURN_OFF: &str = "--set checkpoint.interval=0s";

/// Returns the effects that a script has on Flink without checkpoints, the most certain one first.
pub(crate) fn effects(scenario: &Scenario, parsed: &ScenarioScript) -> Vec<String> {
    let uncommitted_sinks = parsed.committing_sinks().into_iter().filter(|_| parsed.is_endless());
    let failure_effect = if scenario.has_default_restarts_of_flink() {
        "a failure ends the job"
    } else if parsed.script().sources().into_iter().any(has_moving_start) {
        "a restart can skip records"
    } else {
        "a restart rereads all input"
    };
    uncommitted_sinks
        .map(|sink| format!("{sink} commits no rows"))
        .chain([failure_effect.into()])
        .collect()
}

/// States the assumption for a script that does not mention checkpoints. `option` turns them off.
pub(crate) fn assumption(scenario: &Scenario, option: &str) -> Option<String> {
    let parsed = scenario.origin.script().filter(|_| scenario.assumes_checkpoints())?;
    Some(format!("checkpointing is on; if off ({option}), {}", effects(scenario, parsed)[0]))
}

pub(crate) fn remedy(scenario: &Scenario) -> &'static str {
    match scenario.origin.script().is_some() || scenario.hosting() == Hosting::Job {
        true => "set 'execution.checkpointing.interval'",
        false => "set `checkpoint.interval`",
    }
}
