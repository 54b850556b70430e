//! Sets up the multilang subprocesses of a scenario, and checks the permission to start them.
//!
//! These subprocesses are Storm shell components and the Python files of SQL functions. `Programs`
//! says where their replies come from, or that starting them is refused.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::{Value as Json, json};
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_format::problem::{Diagnostic, InvalidValue, invalid};
use stormglass_format::scenario::{ComponentSpec, Scenario, folder_of};
use stormglass_format::secrets::with_inherited;
use stormglass_format::storm_topology::components::{TICKS, json_table};
use stormglass_multilang::{
    ExternalProgram, Programs, PythonFile, Secrets, ShellBolt, ShellSpec, ShellSpout, StormJob,
};
use stormglass_sim::time::Span;
use stormglass_sql_formats::function_calls::JsonFunctions;
use stormglass_sql_plan::Script;
use stormglass_topologies::Registry;

use crate::settings::StormSettings;

const KRYO: &str = "topology.kryo.register";
/// The Storm settings, among the defaults below, that a component may override.
const PER_COMPONENT: [&str; 3] = [TICKS, "topology.max.spout.pending", "topology.debug"];

/// The source of the answers in one run, and the files of its SQL functions by name.
pub(crate) struct RunPrograms {
    programs: Programs,
    seed: u64,
    pub(crate) files: BTreeMap<String, Arc<PythonFile>>,
}

#[derive(Debug)]
struct PythonCode(Arc<PythonFile>);

impl JsonFunctions for PythonCode {
    fn call(&self, name: &str, arguments: &str) -> Result<String, String> {
        self.0.call(name, arguments)
    }
}

fn program(
    scenario: &Scenario,
    storm: &StormSettings,
    command: Vec<String>,
    env: BTreeMap<String, String>,
    folder: &str,
) -> ExternalProgram {
    let run = scenario.origin.host_state::<RunPrograms>();
    let (programs, seed) = run.map(|run| (run.programs.clone(), run.seed)).unwrap_or_default();
    let folder = folder_of(scenario.origin.source()).join(folder);
    ExternalProgram {
        command,
        env,
        folder,
        timeout: storm.timeout,
        seed,
        programs,
        secrets: with_inherited(scenario.origin.secrets()),
    }
}

fn component_program(
    scenario: &Scenario,
    storm: &StormSettings,
    spec: &ComponentSpec,
) -> ExternalProgram {
    program(scenario, storm, spec.command.clone(), spec.env.clone(), &storm.folder)
}

/// Returns the scenario of one run, whose subprocesses get their answers from `programs`.
///
/// # Errors
/// If it has programs, and these are refused. The error lists them.
pub(crate) fn with_programs(
    mut scenario: Scenario,
    programs: &Programs,
    seed: u64,
) -> Result<Scenario, Diagnostic> {
    let storm = StormSettings::of(&scenario)?;
    let python = |file: &String| {
        let command = vec![PythonFile::INTERPRETER.into(), file.clone()];
        program(&scenario, &storm, command, BTreeMap::new(), "")
    };
    let files = scenario.topology.functions.values().map(|function| &function.file);
    let files = BTreeMap::from_iter(files.map(|file| (file.clone(), python(file))));
    let shells = scenario.topology.components.values().filter(|spec| spec.kind.is_subprocess());
    let external = shells.map(|spec| component_program(&scenario, &storm, spec));
    let external = Vec::from_iter(external.chain(files.values().cloned()));
    let commands: BTreeSet<String> =
        external.iter().map(|program| format!("\n{program}")).collect();
    if let Programs::Refused = programs {
        let commands = String::from_iter(commands);
        let mut help = format!("add --allow-programs if you trust these commands:{commands}");
        if Secrets::names_in(&commands).next().is_some() {
            help += "\nsecrets in them are masked: read the full commands in the file";
        }
        let problem = Diagnostic::new(scenario.origin.source(), "this job would start programs");
        return Err(problem.help(help));
    }
    let programs = programs.for_job(&external);
    let open = |program| {
        Arc::new(PythonFile::new(ExternalProgram { programs: programs.clone(), seed, ..program }))
    };
    let files = files.into_iter().map(|(name, program)| (name, open(program))).collect();
    let run = Arc::new(RunPrograms { programs, seed, files });
    let code = |file: &str| Some(Box::new(PythonCode(Arc::clone(run.files.get(file)?))) as _);
    scenario.origin = scenario.origin.with_host_state(run.clone(), &code)?;
    Ok(scenario)
}

/// Returns the defaults of Storm that subprocesses commonly read.
fn storm_defaults(scenario: &Scenario) -> Json {
    json!({
        "storm.id": format!("{}-1-0", scenario.topology.name),
        "storm.cluster.mode": "distributed",
        "topology.name": scenario.topology.name,
        "topology.workers": scenario.cluster.workers,
        "topology.acker.executors": null,
        "topology.debug": false,
        "topology.enable.message.timeouts": true,
        "topology.max.spout.pending": null,
        "topology.message.timeout.secs": scenario.acking.message_timeout.as_secs_f64() as u64,
        "topology.shellbolt.max.pending": 100,
        TICKS: null,
    })
}

/// Returns the facts that the subprocesses share, if they are added to `builder`.
///
/// # Errors
/// If `topology.storm` is invalid.
pub fn storm_job(scenario: &Scenario, builder: &TopologyBuilder) -> Result<StormJob, Diagnostic> {
    Ok(shared_facts(scenario, &StormSettings::of(scenario)?, builder))
}

fn shared_facts(scenario: &Scenario, storm: &StormSettings, builder: &TopologyBuilder) -> StormJob {
    let mut conf = storm_defaults(scenario).as_object().cloned().unwrap_or_default();
    conf.extend(json_table(&storm.conf.0));
    if let Some(Json::Array(classes)) = conf.get(KRYO) {
        // Storm turns the list into a map from classes to their serializers.
        let entries = |json: &Json| {
            json.as_object().cloned().unwrap_or_else(|| {
                json.as_str().map(|class| (class.into(), Json::Null)).into_iter().collect()
            })
        };
        conf.insert(KRYO.into(), classes.iter().flat_map(entries).collect());
    }
    let hidden_sinks = scenario.result_sinks(builder).into_iter().map(|[name, ..]| name).collect();
    StormJob { conf, hidden_sinks, is_strict: storm.strict }
}

/// Returns the command, streams and Storm configuration of the shell component `name`.
fn shell_spec(
    scenario: &Scenario,
    name: &str,
    builder: &TopologyBuilder,
    job: &Arc<StormJob>,
    storm: &StormSettings,
) -> Result<ShellSpec, InvalidValue> {
    let (spec, defaults) = (&scenario.topology.components[name], storm_defaults(scenario));
    let mut conf = json_table(&spec.conf.0);
    conf.retain(|key, _| {
        PER_COMPONENT.contains(&key.as_str())
            || defaults.get(key).is_none() && key != "topology.subprocess.timeout.secs"
    });
    let tick = match conf.get(TICKS).unwrap_or(&job.conf[TICKS]) {
        Json::Null => None,
        period if let Some(seconds @ ..=86_400) = period.as_u64() => {
            (seconds > 0).then_some(Span::secs(seconds))
        }
        other => {
            let message = format!("{TICKS} is {other}");
            let help = "write whole seconds, up to a day";
            return invalid(format!("topology.components.{name}.conf"), message, help);
        }
    };
    let direct =
        scenario.read_streams(builder, name).into_iter().filter(|(_, is_direct)| *is_direct);
    Ok(ShellSpec {
        program: Arc::new(component_program(scenario, storm, spec)),
        streams: spec.declared_streams(),
        direct_streams: direct.map(|(stream, _)| stream).collect(),
        conf,
        tick,
        idle_calls: storm.idle_calls,
        job: Arc::clone(job),
    })
}

pub(crate) fn build(
    scenario: &Scenario,
    registry: &Registry,
    loaded: Option<&Script>,
) -> Result<TopologyBuilder, Diagnostic> {
    let storm = StormSettings::of(scenario)?;
    let job = OnceCell::new();
    scenario.builder_with(registry, loaded, &|builder, name| {
        let job = job.get_or_init(|| Arc::new(shared_facts(scenario, &storm, builder)));
        let shell = shell_spec(scenario, name, builder, job, &storm)?;
        let spec = &scenario.topology.components[name];
        Ok(match spec.kind.is_spout() {
            true => builder.spout(name, ShellSpout::new(shell), spec.tasks),
            false => builder.bolt(name, ShellBolt::new(shell), spec.tasks),
        })
    })
}
