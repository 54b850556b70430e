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
use crate::command::result::{CommandResult, Error, ExitStatus};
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
    let (outcome, outputs) = args.outputs.run(setup.clone())?;
    run::print_panic_location(&outcome);
    let reproduced = is_reproduced(&case, &outcome);
    let replay_command = shell::replay(&args.case);
    let report = Report::of_run(&setup, &outcome, &replay_command);
    let report = Report { shrunk: case.shrunk, show_timeline: args.timeline, ..report };
    let mut result = run::command_result(&report, args.json);
    if args.json {
        result.text = super::to_json(&ReplayJson {
            reproduced,
            recorded_digest: &case.header.digest,
            recorded_verdict: &case.header.verdict,
            outcome: OutcomeJson::new(&outcome, &report.names()),
        });
    } else {
        let sentence = describe_reproduction(&case, &outcome, registry);
        result.text += &report.terminal.details(|| "\n".into());
        result.text += &format!("{}\n", sentence.trim_end());
    }
    if !reproduced {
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

fn is_reproduced(case: &Case, outcome: &RunOutcome) -> bool {
    let same_verdict = case.header.verdict == outcome.verdict.name()
        && case.header.invariant.as_deref() == broken_invariant(outcome);
    same_verdict && case.header.digest == outcome.digest.to_string()
}

/// Describes whether the result matches the recorded one, and if not, what differs.
fn describe_reproduction(case: &Case, outcome: &RunOutcome, registry: &Registry) -> String {
    let name = |verdict: &str, invariant: Option<&str>| {
        invariant.map_or(verdict.to_string(), |invariant| format!("{verdict} ({invariant})"))
    };
    let recorded = name(&case.header.verdict, case.header.invariant.as_deref());
    let current = name(outcome.verdict.name(), broken_invariant(outcome));
    let (program, digest) = (version::program(), outcome.digest.to_string());
    if is_reproduced(case, outcome) {
        return "reproduced: same digest, same verdict".to_string();
    }
    if digest == case.header.digest {
        return format!(
            "not reproduced: the same run (same digest) has another verdict now\n  \
             recorded  {recorded}, by {}\n  now       {current}, by {program}",
            case.header.program
        );
    }
    format!(
        "not reproduced: the code, or a file that the scenario reads, has changed since\n  \
         recorded  {}  {recorded}, by {}\n  now       {digest}  {current}, by {program}\n{}",
        case.header.digest,
        case.header.program,
        replay_by_triggers(case, registry)
    )
}

/// Reruns the case with faults fired by their triggers, and describes whether the same invariant
/// still breaks. The recorded fault times are meaningless after a code change.
fn replay_by_triggers(case: &Case, registry: &Registry) -> String {
    let Some(recorded) = &case.header.invariant else { return String::new() };
    let Ok(mut setup) = super::case_setup(case, registry) else { return String::new() };
    setup.plan = setup.plan.unresolved();
    let outcome = setup.run();
    let result = match broken_invariant(&outcome) {
        Some(invariant) if invariant == recorded => {
            format!("the same invariant breaks ({invariant})")
        }
        Some(invariant) => format!("another invariant breaks ({invariant})"),
        None => match outcome.own_faults().filter(|fault| fault.at.is_none()).count() {
            0 => format!("no invariant breaks: {}", outcome.verdict.name()),
            n => format!("no invariant breaks; not reached: {}", plural(n as u64, "fault")),
        },
    };
    format!("replayed by triggers instead of fixed times: {result}")
}
