//! The subcommands that only this binary has, one module each. Those that work for every kind of
//! job are in [`stormglass_harness::command`].

pub mod budget;
pub mod flink;
pub mod list;
pub mod new;
pub(crate) mod panics;
pub mod result;
pub mod studies;

use std::fmt::Display;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use stormglass_api::planted::PlantedBug;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Override, Scenario};
use stormglass_harness::campaign::job_count;
use stormglass_harness::output::Unwritable;
pub(crate) use stormglass_harness::output::to_json;
pub(crate) use stormglass_harness::progress;
use stormglass_scenarios::run::Setup;
use stormglass_studies::failure::case::Case;
use stormglass_studies::planted_bugs as planted;
use stormglass_topologies::Registry;

use crate::command::result::Error;
use crate::files::{self, Files};
use crate::shell;
use crate::summary::script_notes::distinct;

/// Looks up planted bugs by name and removes duplicates.
pub(crate) fn bugs(names: &[String]) -> Result<Vec<PlantedBug>, Diagnostic> {
    Ok(distinct(planted::find_engine_bugs(names)?.into_iter()))
}

/// Loads the scenario that an argument names, and sets up the run of a seed.
fn load_setup(
    name: &str,
    settings: &[Override],
    seed: u64,
    registry: &Registry,
) -> Result<Setup, Diagnostic> {
    let (scenario, files) = files::load_job(name, settings, registry)?;
    Setup::new(&scenario.into(), registry, &|name| files.load(name), seed)
}

/// Sets up the run of a saved case. If an input file cannot be loaded, the error explains that
/// the case has no copy of it.
pub(crate) fn case_setup(case: &Case, registry: &Registry) -> Result<Setup, Diagnostic> {
    let files = Files::of_case(case);
    files::note_missing_secrets(&case.scenario()?, registry);
    let lacks_file = AtomicBool::new(false);
    let load =
        |name: &str| files.load(name).inspect_err(|_| lacks_file.store(true, Ordering::Relaxed));
    let setup = case.setup(registry, &load);
    let setup = setup.map_err(|problem| match lacks_file.load(Ordering::Relaxed) {
        true if problem.source == "--set" => Diagnostic::new(&case.source, problem.message)
            .help("the case has no copy of this file: use it in the working directory of its run"),
        _ => problem,
    })?;
    files::jar::complete_commands(&setup.scenario, registry);
    Ok(setup)
}

/// Returns the argument by which a command loads this scenario again.
pub(crate) fn scenario_argument<'a>(scenario: &'a Scenario, files: &Files) -> &'a str {
    let source = scenario.origin.source();
    source.strip_suffix(".toml").filter(|_| *files == Files::Shipped).unwrap_or(source)
}

/// Returns the arguments of the `run` command that repeats a run.
pub(crate) fn run_arguments(
    scenario: &str,
    seed: u64,
    settings: &[impl Display],
    bugs: &[String],
) -> Vec<String> {
    let run = ["run", scenario, "--seed", &seed.to_string()].map(String::from).to_vec();
    [run, shell::options("set", settings), shell::options("bug", bugs)].concat()
}

/// Creates an output folder before any run starts, so that no result is lost to a bad path.
pub(crate) fn create_output_folder(folder: &Path) -> Result<(), Error> {
    std::fs::create_dir_all(folder).map_err(|error| Unwritable::new(folder, &error).into())
}
