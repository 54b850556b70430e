//! `run`: one run with its verdict and summary.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use stormglass_engine::api::topology::Topology;
use stormglass_format::plan::Plan;
use stormglass_format::problem::Problem;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::failure::case::Case;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_topologies::Registry;

use crate::cli::{CommandResult, Error, ExitStatus, RunArgs, last_panic};
use crate::page::Terminal;
use crate::stderr::note;
use crate::summary::Report;
use crate::text::json::Judged;
use crate::{files, shell};

/// Runs a scenario.
///
/// # Errors
/// What is wrong with the arguments or with a file that they name.
pub fn run(args: &RunArgs, registry: &Registry) -> Result<CommandResult, Error> {
    if !args.rescale.is_empty() {
        return Ok(super::rescale::run(args, registry)?);
    }
    let (scenario, files) = files::scenario(&args.scenario, &args.settings)?;
    let scenario = Arc::new(scenario);
    let bugs = super::bugs(&args.bugs)?;
    let load = |name: &str| files.load(name);
    let mut setup = match &args.plan {
        Some(path) => {
            let source = path.display().to_string();
            let plan = Plan::from_json(&files::read(path)?, &source)?;
            plan.check(&scenario, &source)?;
            Setup::with_plan(&scenario, registry, &load, plan)?
        }
        None => Setup::new(&scenario, registry, &load, args.seed)?,
    };
    setup.bugs = bugs;
    setup.record = args.timeline;
    setup.chronicle = !args.json;
    let (scenario, topology) = (Arc::clone(&setup.scenario), Arc::clone(&setup.topology));
    let (outcome, outputs) = args.outputs.run(setup)?;
    note_panic(&outcome);
    let kept = keep(&scenario, &outcome, args.case.as_deref());
    let repeat = match &kept {
        Ok(Some(path)) if !outcome.violations().is_empty() => shell::replay(path),
        _ => shell::command(&repeat(args)),
    };
    let report = report(&scenario, &topology, &outcome, &repeat, args.timeline);
    let mut answer = answer(&report, args.json);
    args.outputs.finish(&report, outputs, &mut answer);
    answer.unwritten(kept.map(|_| ()));
    Ok(answer)
}

/// Writes the case of a run if it is broken or if a path is given; returns its path.
fn keep(
    scenario: &Scenario,
    outcome: &RunOutcome,
    wanted: Option<&Path>,
) -> Result<Option<PathBuf>, Problem> {
    if wanted.is_none() && outcome.violations().is_empty() {
        return Ok(None);
    }
    let path = wanted.map_or_else(|| files::case_path(outcome), Path::to_path_buf);
    files::write_case(&Case::new(scenario, outcome)?, &path)?;
    Ok(Some(path))
}

/// Reports where the engine or a user's code panicked: the outcome has only the message.
pub(super) fn note_panic(outcome: &RunOutcome) {
    let panicked = outcome.violations().iter().any(|v| v.invariant().name() == "no-panic");
    if let Some(panic) = last_panic().filter(|_| panicked) {
        note!("note: {panic}\nnote: RUST_BACKTRACE=1 shows a backtrace");
    }
}

/// A run for standard output.
pub(super) fn report<'a>(
    scenario: &'a Scenario,
    topology: &'a Topology,
    outcome: &'a RunOutcome,
    repeat: &'a str,
    timeline: bool,
) -> Report<'a> {
    let terminal = Terminal::of_stdout();
    Report { scenario, topology, outcome, repeat, timeline, terminal, shrunk: None }
}

/// A run as text or JSON.
pub(super) fn answer(report: &Report<'_>, json: bool) -> CommandResult {
    let text = match json {
        true => super::json(&Judged::new(report.outcome, &report.names())),
        false => report.page(),
    };
    CommandResult::new(text, ExitStatus::of(&report.outcome.verdict))
}

/// The arguments that repeat a run.
pub(super) fn repeat(args: &RunArgs) -> Vec<String> {
    let mut words = vec!["run".to_string(), args.scenario.clone()];
    match &args.plan {
        Some(plan) => words.extend(["--plan".to_string(), plan.display().to_string()]),
        None => words.extend(["--seed".to_string(), args.seed.to_string()]),
    }
    words.extend(args.settings.iter().flat_map(|s| ["--set".to_string(), s.clone()]));
    words.extend(args.rescale.iter().flat_map(|r| ["--rescale".to_string(), r.clone()]));
    words.extend(args.bugs.iter().flat_map(|bug| ["--bug".to_string(), bug.clone()]));
    words
}
