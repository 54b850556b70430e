//! Compares Flux support with Storm's Flux: the topologies that it builds from YAML files, and one
//! recorded run.

use std::sync::Arc;

use serde_json::{Value, json};
use stormglass::prelude::Hosts;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Scenario, StormGrouping};
use stormglass_multilang::Programs;
use stormglass_multilang_jobs::flux::{FluxComponent, FluxFiles, FluxTopology};
use stormglass_multilang_jobs::storm_job;
use stormglass_tests::runs::{assert_passes, setup_with};
use stormglass_topologies::Registry;

use crate::Outcome;

fn describe(component: &FluxComponent) -> Value {
    let inputs = component.inputs.iter().map(|input| {
        let grouping =
            input.grouping.name().to_uppercase().replace('-', "_").replace("GLOBAL", "FIELDS");
        let mut json = json!({ "from": input.from, "stream": input.stream, "grouping": grouping });
        if matches!(input.grouping, StormGrouping::Fields | StormGrouping::Global) {
            json["fields"] = json!(input.fields);
        }
        json
    });
    let streams = component
        .streams
        .iter()
        .map(|(name, fields)| (name, json!({ "direct": false, "fields": fields })));
    let mut json = json!({
        "class": component.class, "parallelism": component.parallelism, "conf": component.conf,
        "streams": Value::from_iter(streams), "inputs": Value::from_iter(inputs),
    });
    if component.kind.is_subprocess() {
        json["command"] = json!(component.command);
        json["env"] = json!(component.env);
    }
    json
}

/// Replaces each Storm wrapper class with the class inside it, which is the one that the file
/// names.
fn unwrapped(mut built: Value) -> Value {
    for bolt in built["bolts"].as_object_mut().into_iter().flat_map(|bolts| bolts.values_mut()) {
        if let Some(class) = bolt.as_object_mut().and_then(|fields| fields.remove("wraps")) {
            bolt["class"] = class;
        }
    }
    built
}

fn build(case: &Value) -> Result<Value, Diagnostic> {
    let arguments: Vec<&str> =
        case["arguments"].as_array().unwrap().iter().flat_map(Value::as_str).collect();
    let read = |path: &str| {
        case["files"][path].as_str().map(String::from).ok_or(Diagnostic::new(path, "is missing"))
    };
    let filter = arguments.iter().skip_while(|arg| **arg != "--filter").nth(1).copied();
    let environment = serde_json::from_value(case["environment"].clone())
        .ok()
        .filter(|_| arguments.contains(&"--env-filter"));
    let flux = FluxTopology::read(arguments[0], &FluxFiles { read: &read, filter, environment })?;
    let scenario = Scenario::from_tree(flux.scenario(), arguments[0], &[])?;
    let topology = scenario.topology(&Registry::default().with_hosts())?;
    let tasks =
        storm_job(&scenario, &TopologyBuilder::new("")).unwrap().tasks(&topology).into_iter();
    let tasks = tasks.map(|task| task.map_or("__acker", |task| &topology.component_of(task).name));
    let [spouts, bolts] = [true, false].map(|is_spout| {
        Value::from_iter(
            flux.components
                .iter()
                .filter(|(_, component)| component.kind.is_spout() == is_spout)
                .map(|(id, component)| (id, describe(component))),
        )
    });
    Ok(json!({
        "name": Some(&flux.name).filter(|name| !name.is_empty()), "config": flux.config,
        "spouts": spouts, "bolts": bolts, "tasks": Value::from_iter(tasks),
    }))
}

fn compare(recorded: &Value, got: &Value) -> Outcome {
    if recorded == got {
        Outcome::Equal
    } else {
        Outcome::Differs(format!("  recorded {recorded}\n  got      {got}"))
    }
}

/// Runs the topology, and compares the logs of its subprocesses in any order.
fn execute(case: &Value) -> Result<Outcome, &'static str> {
    let folder = crate::multilang::folder(case, "resources")?;
    let file = folder.path().join(case["arguments"][0].as_str().unwrap());
    let (scenario, _) =
        stormglass::files::load_scenario(file.to_str().unwrap(), &["fault=[]".into()]).unwrap();
    let setup =
        setup_with(&Arc::new(scenario), &Registry::default().with_programs(Programs::allowed()), 0);
    let (topology, outcome) = (Arc::clone(&setup.topology), setup.run());
    assert_passes(&outcome);
    let logs = outcome
        .subprocesses
        .logs()
        .into_iter()
        .map(|(_, task, text)| json!([&*topology.component_of(task).name, text]));
    let [recorded, got] =
        [case["log"].as_array().unwrap().clone(), logs.collect()].map(|mut all| {
            all.sort_by_key(Value::to_string);
            Value::from(all)
        });
    Ok(compare(&recorded, &got))
}

pub(crate) fn run(case: &Value) -> Outcome {
    let Some(built) = case.get("built") else {
        return execute(case).unwrap_or_else(Outcome::Skipped);
    };
    match build(case) {
        Ok(got) => compare(&unwrapped(built.clone()), &got),
        Err(_) if built["error"].is_object() => Outcome::Equal,
        Err(error) if error.message.contains("Java class") => {
            Outcome::DiffersByDesign("a Java class is refused by name")
        }
        Err(problem) => Outcome::Differs(problem.to_string()),
    }
}
