//! `replay`: runs a case again and compares the result with the recorded one.

use std::path::{Path, PathBuf};

use clap::Args;
use stormglass_format::problem::Diagnostic;
use stormglass_harness::help::heading;
use stormglass_multilang::Programs;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_studies::failure::case::Case;
use stormglass_studies::failure::regression::RegressionResult;
use stormglass_topologies::Registry;

use super::flink::finding_file::FindingRequest;
use super::flink::saved_job::Detail;
use super::progress::StatusLine;
use super::run;
use crate::command::result::{CommandResult, Error, ExitStatus, exit_status};
use crate::export::OutputArgs;
use crate::files::{self, version};
use crate::summary::Report;
use crate::text::json::OutcomeJson;
use crate::text::words::plural;
use crate::{pinned, shell};

#[derive(Clone, Debug, Args)]
pub struct ReplayArgs {
    /// A case file, or a folder of pinned cases to run as regression tests
    pub case: PathBuf,
    /// Print the result as JSON
    #[arg(long, help_heading = heading::OUTPUT)]
    pub json: bool,
    /// Print what the control plane did, event by event
    #[arg(long, conflicts_with = "json", help_heading = heading::OUTPUT)]
    pub timeline: bool,
    #[command(flatten)]
    pub outputs: OutputArgs,
}

#[derive(serde::Serialize)]
struct ReplayJson<'a> {
    reproduced: bool,
    /// Whether the recorded invariant breaks, even if the run is not the same.
    still_broken: bool,
    recorded_program: &'a str,
    recorded_digest: &'a str,
    recorded_verdict: &'a str,
    outcome: OutcomeJson<'a>,
}

/// # Errors
/// If the file is not a case that this program can read.
pub fn replay(args: &ReplayArgs, registry: &Registry) -> Result<CommandResult, Error> {
    let needs_cluster = args.timeline || args.outputs.paths().count() > 0;
    if args.case.is_dir() {
        if needs_cluster || args.json {
            let folder = args.case.display().to_string();
            let problem = Diagnostic::new(&folder, "options for the output need a single case");
            return Err(problem.help("name one file of the folder").into());
        }
        return Ok(replay_pinned(&args.case, registry)?);
    }
    let request = FindingRequest {
        path: &args.case,
        detail: Detail::Finding,
        json: args.json,
        needs_cluster,
    };
    if let Some(result) = request.answer(registry) {
        return Ok(result?);
    }
    let case = files::read_case(&args.case)?;
    // Without permission to start programs, their recorded answers take their place.
    let recorded =
        case.answers.as_ref().filter(|_| matches!(registry.programs(), Programs::Refused));
    let replaying =
        recorded.map(|answers| registry.clone().with_programs(Programs::recorded(answers)));
    let registry = replaying.as_ref().unwrap_or(registry);
    let mut setup = super::case_setup(&case, registry)?;
    setup.record.control_events = args.timeline;
    setup.record.history = !args.json;
    let (mut outcome, mut outputs) = args.outputs.run(setup.clone())?;
    let reproduced = is_reproduced(&case, &outcome);
    let mut still_broken = breaks_again(&case, &outcome);
    let mut sentence = describe_reproduction(&case, &outcome);
    let is_same_run = case.header.digest == outcome.digest.to_string();
    if !still_broken && !is_same_run && case.header.invariant.is_some() {
        // After a change of the code, the recorded times of the faults can miss their moments.
        let mut by_triggers = setup.clone();
        by_triggers.plan = by_triggers.plan.unresolved();
        let retried = by_triggers.clone().run();
        still_broken = breaks_again(&case, &retried);
        sentence += &describe_retry(&case, &retried);
        // An export on standard output cannot be replaced.
        if still_broken && args.outputs.stdout_output_count() == 0 {
            drop(outputs);
            (outcome, outputs) = args.outputs.run(by_triggers)?;
        }
    }
    run::print_panic_location(&outcome);
    let replay_command = shell::replay(&args.case);
    let report = Report::of_run(&setup, &outcome, &replay_command);
    let report = Report { shrunk: case.shrunk, show_timeline: args.timeline, ..report };
    let mut result = CommandResult::new(String::new(), exit_status(&outcome.verdict));
    if args.json {
        result.text = super::to_json(&ReplayJson {
            reproduced,
            still_broken,
            recorded_program: &case.header.program,
            recorded_digest: &case.header.digest,
            recorded_verdict: &case.header.verdict,
            outcome: OutcomeJson::new(&outcome, &report.names()),
        });
    } else {
        result.text = report.page() + &report.terminal.details(|| "\n".into()) + &sentence;
    }
    if still_broken {
        result.exit = ExitStatus::Broken;
    } else if !reproduced {
        result.exit = ExitStatus::CouldNotJudge;
    }
    args.outputs.finish(&report, outputs, &mut result);
    Ok(result)
}

/// Runs each case of a folder as a regression test, which passes once its bug is fixed.
fn replay_pinned(folder: &Path, registry: &Registry) -> Result<CommandResult, Diagnostic> {
    let (paths, progress) = (pinned::case_paths(folder)?, StatusLine::start());
    let (mut failures, mut has_regressed) = (Vec::new(), false);
    for path in &paths {
        progress.show(&path.display().to_string());
        let run = |case| Ok((pinned::run_case(&case, registry)?, case));
        let failure = match files::read_case(path).and_then(run) {
            Ok((RegressionResult::Passed, _)) => continue,
            Ok((result, case)) => {
                has_regressed |= matches!(result, RegressionResult::Regressed { .. });
                pinned::describe_result(&case, &result, registry)
            }
            Err(problem) => problem.to_string(),
        };
        failures.push(format!("{}: {}\n", path.display(), failure.trim_end()));
    }
    let exit = match failures.len() {
        0 => ExitStatus::Holds,
        _ if has_regressed => ExitStatus::Broken,
        _ => ExitStatus::CouldNotJudge,
    };
    let (passed, all) = (paths.len() - failures.len(), plural(paths.len() as u64, "pinned case"));
    let text = format!("{}: {passed} of {all} passed\n{}", exit.label(), failures.concat());
    Ok(CommandResult::new(text, exit))
}

fn broken_invariant(outcome: &RunOutcome) -> Option<&'static str> {
    outcome.violations().first().map(|violation| violation.invariant().name())
}

/// Whether the recorded invariant is among those that a run breaks.
fn breaks_again(case: &Case, outcome: &RunOutcome) -> bool {
    let recorded = case.header.invariant.as_deref();
    outcome.violations().iter().any(|violation| Some(violation.invariant().name()) == recorded)
}

fn is_reproduced(case: &Case, outcome: &RunOutcome) -> bool {
    let same_verdict = case.header.verdict == outcome.verdict.name()
        && case.header.invariant.as_deref() == broken_invariant(outcome);
    same_verdict && case.header.digest == outcome.digest.to_string()
}

/// Describes whether the result matches the recorded one, and if not, what differs.
fn describe_reproduction(case: &Case, outcome: &RunOutcome) -> String {
    if is_reproduced(case, outcome) {
        return "reproduced: same digest, same verdict\n".to_string();
    }
    let name = |verdict: &str, invariant: Option<&str>| {
        invariant.map_or(verdict.to_string(), |invariant| format!("{verdict} ({invariant})"))
    };
    let recorded = name(&case.header.verdict, case.header.invariant.as_deref());
    let current = name(outcome.verdict.name(), broken_invariant(outcome));
    let (program, digest) = (version::program(), outcome.digest.to_string());
    let label = if breaks_again(case, outcome) { "still broken" } else { "not reproduced" };
    let reason = if digest == case.header.digest {
        "the same run (same digest) has another verdict now"
    } else if program == case.header.program {
        "the build is the same, so a file has changed since, or the job is not deterministic"
    } else {
        "the case is of another build, and the run has changed since"
    };
    format!(
        "{label}: {reason}\n  recorded  {}  {recorded}, by {}\n  \
         now       {digest}  {current}, by {program}\n",
        case.header.digest, case.header.program
    )
}

/// Describes the run of a case whose faults were fired by their triggers.
fn describe_retry(case: &Case, outcome: &RunOutcome) -> String {
    let result = match broken_invariant(outcome) {
        Some(_) if breaks_again(case, outcome) => "still broken".to_string(),
        Some(invariant) => format!("another invariant breaks ({invariant})"),
        None => match outcome.own_faults().filter(|fault| fault.at.is_none()).count() {
            0 => format!("no invariant breaks: {}", outcome.verdict.name()),
            n => format!("no invariant breaks; not reached: {}", plural(n as u64, "fault")),
        },
    };
    format!("replayed by triggers instead of fixed times: {result}\n")
}
