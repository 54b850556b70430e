//! `run --rescale`: an operation that changes the parallelism halfway through the input.

use std::sync::Arc;

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{
    Operation, OperationSpec, Override, RecoveryMechanism, Scenario, Time,
};
use stormglass_scenarios::run::Setup;
use stormglass_sim::settings::{SettingsTree, SettingsValue};
use stormglass_sim::units::{Between, Share};
use stormglass_topologies::Registry;

use crate::files::Files;

/// Parses the value of `--rescale`: `COMPONENT=TASKS`.
pub(super) fn tasks_of(text: &str) -> Result<(String, u16), &'static str> {
    const HELP: &str = "write the component and its number of tasks: count=7";
    let (component, tasks) = text.split_once('=').ok_or(HELP)?;
    Ok((component.trim().into(), tasks.trim().parse().map_err(|_| HELP)?))
}

/// Returns the settings that add the operation to those of a scenario.
pub(super) fn settings(
    scenario: Scenario,
    files: &Files,
    rescale: &[(String, u16)],
    seed: u64,
    registry: &Registry,
) -> Result<Vec<Override>, Diagnostic> {
    let mut settings = Vec::new();
    if scenario.recovery == RecoveryMechanism::ActiveReplication {
        settings.extend(spare_tasks(&scenario, rescale, registry)?);
    }
    let operation = Operation::rescale(rescale.iter().cloned().collect(), scenario.recovery);
    let operations = if scenario.operations.is_empty() {
        let at = Time::Share(Between::just(Share::percent(50)));
        vec![OperationSpec { at, on: None, operation, timeout: None }]
    } else {
        // The position among the other operations depends on the times that the seed draws.
        let mut setup = Setup::new(&Arc::new(scenario), registry, &|name| files.load(name), seed)?;
        let middle = setup.scenario.pace.busy.middle(setup.input_duration());
        setup.plan.add_rescale(operation, middle);
        setup.plan.operation_specs()
    };
    let operations = operations.iter().map(SettingsValue::write);
    let setting = Override::new("operation", SettingsTree::List(operations.collect()));
    settings.push(setting.with_origin("--rescale"));
    Ok(settings)
}

/// Returns the settings that give a job enough tasks for a rescale, on as many threads as before.
/// These tasks model the hash ranges of VoltDB, which has many more ranges than threads.
fn spare_tasks(
    scenario: &Scenario,
    rescale: &[(String, u16)],
    registry: &Registry,
) -> Result<Vec<Override>, Diagnostic> {
    let topology = scenario.topology(registry)?;
    let mut settings = Vec::new();
    for (name, tasks) in rescale {
        if let Some(component) =
            topology.find(name).filter(|component_spec| component_spec.parallelism < *tasks)
        {
            let threads = scenario.topology.executors.get(name).unwrap_or(&component.parallelism);
            settings.push(Override::at(&["topology", "parallelism", name], tasks.write()));
            settings.push(Override::at(&["topology", "executors", name], threads.write()));
        }
    }
    Ok(settings)
}
