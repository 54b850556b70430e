//! `replay`: runs a case again and compares the result with the recorded one.

use std::path::{Path, PathBuf};

use clap::Args;
use stormglass_format::problem::Diagnostic;
use stormglass_generators::DrawScenario;
use stormglass_harness::case_file::{self, Reproduction};
use stormglass_harness::help::heading;
use stormglass_multilang::Programs;
use stormglass_runner::case_header::CaseHeader;
use stormglass_runner::verdict::Verdict;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_studies::failure::case::Case;
use stormglass_studies::failure::regression::{self, RegressionResult};
use stormglass_topologies::Registry;

use super::flink::check::saved::SavedHazard;
use super::flink::saved_job::{Detail, Rerun};
use super::flink::upgrade::saved::SavedUpgrade;
use super::progress::StatusLine;
use super::run;
use crate::command::result::{CommandResult, Error};
use crate::export::OutputArgs;
use crate::files::hosts::Hosts;
use crate::files::{self, CaseFile, Files, version};
use crate::page::Terminal;
use crate::report::{Page, PagePart, Urgency};
use crate::shell;
use crate::summary::Report;
use crate::text::describe_pinned;
use crate::text::json::OutcomeJson;
use crate::text::words::{Names, plural};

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

/// The input of a case that runs without a cluster.
#[derive(serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
enum SavedFinding {
    Check(Box<SavedHazard>),
    Upgrade(Box<SavedUpgrade>),
}

fn rerun_finding(
    path: &Path,
    body: &serde_json::Value,
    detail: Detail,
    registry: &Registry,
) -> Result<Rerun, Diagnostic> {
    match serde_json::from_value(body["finding"].clone()) {
        Ok(SavedFinding::Check(hazard)) => hazard.rerun(detail, registry),
        Ok(SavedFinding::Upgrade(upgrade)) => upgrade.rerun(detail, registry),
        Err(error) => Err(Diagnostic::new(
            &path.display().to_string(),
            format!("`finding` is invalid: {error}"),
        )
        .help("write the case again with `check` or `upgrade`")),
    }
}

/// Replays a case of `check` or `upgrade`. Returns `None` for the case of a run.
pub(super) fn replay_finding(
    path: &Path,
    detail: Detail,
    is_json: bool,
    registry: &Registry,
) -> Result<Option<CommandResult>, Diagnostic> {
    let CaseFile::Finding(recorded, body) = files::read_any_case(path)? else { return Ok(None) };
    let Rerun { page, json, header } = rerun_finding(path, &body, detail, registry)?;
    Ok(Some(conclude(&Reproduction::new(&recorded, header), page, is_json.then_some(json))))
}

fn conclude(
    reproduction: &Reproduction<'_>,
    mut page: Page,
    json: Option<impl serde::Serialize>,
) -> CommandResult {
    let mut text = reproduction.conclude(&mut page, Terminal::of_stdout());
    if let Some(outcome) = json {
        text = super::to_json(&serde_json::json!({
            "reproduced": reproduction.is_exact(),
            "still_broken": reproduction.still_broken,
            "recorded_program": reproduction.recorded.program,
            "recorded_digest": reproduction.recorded.digest,
            "recorded_verdict": reproduction.recorded.verdict,
            "outcome": outcome,
        }));
    }
    CommandResult::new(text, page.verdict)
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
        let progress = StatusLine::start();
        let page = replay_folder(&args.case, registry, &|name| progress.show(name))?;
        return Ok(CommandResult::new(page.text(Terminal::of_stdout()), page.verdict));
    }
    if !needs_cluster
        && let Some(result) = replay_finding(&args.case, Detail::Finding, args.json, registry)?
    {
        return Ok(result);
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
    let now = CaseHeader { program: version::program(), ..Case::header_of(&outcome) };
    let is_same_run = case.header.digest == now.digest;
    let (mut reproduction, mut retry) = (Reproduction::new(&case.header, now), None);
    reproduction.still_broken = breaks_again(&case, &outcome);
    if !reproduction.still_broken && !is_same_run && case.header.invariant.is_some() {
        // After a change of the code, the recorded times of the faults can miss their moments.
        let mut by_triggers = setup.clone();
        by_triggers.plan = by_triggers.plan.unresolved();
        let retried = by_triggers.clone().run();
        reproduction.still_broken = breaks_again(&case, &retried);
        retry = Some(describe_retry(&case, &retried));
        // An export on standard output cannot be replaced.
        if reproduction.still_broken && args.outputs.stdout_output_count() == 0 {
            drop(outputs);
            (outcome, outputs) = args.outputs.run(by_triggers)?;
        }
    }
    run::print_panic_location(&outcome);
    let replay_command = shell::replay(&args.case);
    let report = Report::of_run(&setup, &outcome, &replay_command);
    let report = Report { shrunk: case.shrunk, show_timeline: args.timeline, ..report };
    let names = report.names();
    let json = args.json.then(|| OutcomeJson::new(&outcome, &names));
    let mut result = conclude(&reproduction, report.page(), json);
    result.text.extend(retry.filter(|_| !args.json));
    args.outputs.finish(&report, outputs, &mut result);
    Ok(result)
}

/// Runs each case of a folder as a regression test, which passes once its bug is fixed.
pub(crate) fn replay_folder(
    folder: &Path,
    registry: &Registry,
    on_case: &dyn Fn(&str),
) -> Result<Page, Diagnostic> {
    let paths = case_file::paths_in(folder).map_err(|message| Diagnostic::new("", message))?;
    let (mut verdicts, mut parts) = (Vec::new(), Vec::new());
    for path in &paths {
        let name = path.display().to_string();
        on_case(&name);
        let (verdict, text) = files::read_any_case(path)
            .and_then(|case| judge_pinned(path, &case, registry, &|_| {}))
            .unwrap_or_else(|problem| (Verdict::CouldNotJudge, problem.to_string()));
        verdicts.push(verdict);
        if verdict != Verdict::Holds {
            let mut part = PagePart::titled(name);
            text.lines().for_each(|line| part.paragraph(line));
            part.urgency = if verdict.is_failure() { Urgency::Failure } else { Urgency::Unjudged };
            parts.push(part);
        }
    }
    let (passed, all) = (paths.len() - parts.len(), plural(paths.len() as u64, "pinned case"));
    let verdict = Verdict::of(verdicts);
    let mut page = Page::new(verdict, verdict.label(), format!("{passed} of {all} passed"));
    page.extend(parts);
    Ok(page)
}

/// Runs any case as a regression test, and returns the verdict with its reason.
pub(super) fn judge_pinned(
    path: &Path,
    case: &CaseFile,
    registry: &Registry,
    on_input: &dyn Fn(PathBuf),
) -> Result<(Verdict, String), Diagnostic> {
    let case: &Case = match case {
        CaseFile::Run(case) => case.as_ref(),
        CaseFile::Finding(_, body) => {
            let page = rerun_finding(path, body, Detail::Finding, registry)?.page;
            return Ok((page.verdict, format!("{}: {}", page.label, page.sentence)));
        }
    };
    let inputs = Files::of_case(case);
    let result = regression::check(case, registry, &|name: &str| {
        on_input(files::folder_of(&case.source).join(name));
        inputs.load(name)
    })?;
    let verdict = match result {
        RegressionResult::Passed => return Ok((Verdict::Holds, String::new())),
        RegressionResult::Regressed { .. } => Verdict::Broken,
        _ => Verdict::CouldNotJudge,
    };
    let scenario = case.scenario()?.drawn(case.plan.seed);
    let topology = scenario.topology(registry)?;
    Ok((verdict, describe_pinned(&result, &Names::new(&scenario, &topology))))
}

/// Whether the recorded invariant is among those that a run breaks.
fn breaks_again(case: &Case, outcome: &RunOutcome) -> bool {
    let recorded = case.header.invariant.as_deref();
    outcome.violations().iter().any(|violation| Some(violation.invariant().name()) == recorded)
}

/// Describes the run of a case whose faults were fired by their triggers.
fn describe_retry(case: &Case, outcome: &RunOutcome) -> String {
    let result = match Case::header_of(outcome).invariant {
        Some(_) if breaks_again(case, outcome) => "still broken".to_string(),
        Some(invariant) => format!("another invariant breaks ({invariant})"),
        None => match outcome.own_faults().filter(|fault| fault.at.is_none()).count() {
            0 => format!("no invariant breaks: {}", outcome.verdict.name()),
            n => format!("no invariant breaks; not reached: {}", plural(n as u64, "fault")),
        },
    };
    format!("replayed by triggers instead of fixed times: {result}\n")
}
