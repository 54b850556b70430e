//! `replay`: runs a case again and compares the result with the recorded one.

use std::path::{Path, PathBuf};

use clap::Args;
use stormglass_format::problem::Diagnostic;
use stormglass_harness::help::heading;
use stormglass_multilang::Programs;
use stormglass_runner::case_header::CaseHeader;
use stormglass_runner::verdict::Verdict;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_studies::failure::case::Case;
use stormglass_studies::failure::regression::RegressionResult;
use stormglass_topologies::Registry;

use super::flink::check::saved::SavedHazard;
use super::flink::saved_job::{Detail, Rerun};
use super::flink::upgrade::saved::SavedUpgrade;
use super::progress::StatusLine;
use super::run;
use crate::command::result::{CommandResult, Error, ExitStatus};
use crate::export::OutputArgs;
use crate::files::{self, version};
use crate::page::Terminal;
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

/// The result of any case, beside the recorded one.
struct Reproduction<'a> {
    recorded: &'a CaseHeader,
    now: CaseHeader,
    /// Whether the recorded invariant breaks, even if the run is not the same.
    still_broken: bool,
}

impl Reproduction<'_> {
    fn is_exact(&self) -> bool {
        *self.recorded == CaseHeader { program: self.recorded.program.clone(), ..self.now.clone() }
    }

    /// Describes whether the result matches the recorded one, and if not, what differs.
    fn describe(&self) -> String {
        let (recorded, now) = (self.recorded, &self.now);
        let reason = if self.is_exact() {
            return "reproduced: same digest, same verdict\n".to_string();
        } else if now.digest == recorded.digest {
            "the same run (same digest) has another verdict now"
        } else if now.program == recorded.program {
            "the build is the same, so a file has changed since, or the job is not deterministic"
        } else {
            "the case is of another build, and the run has changed since"
        };
        let [recorded, now] = [recorded, now].map(|header| {
            let CaseHeader { program, digest, verdict, invariant } = header;
            let invariant = invariant.as_ref().map_or(String::new(), |name| format!(" ({name})"));
            format!("{digest}  {verdict}{invariant}, by {program}")
        });
        let label = if self.still_broken { "still broken" } else { "not reproduced" };
        format!("{label}: {reason}\n  recorded  {recorded}\n  now       {now}\n")
    }

    fn json(&self, outcome: impl serde::Serialize) -> String {
        super::to_json(&serde_json::json!({
            "reproduced": self.is_exact(),
            "still_broken": self.still_broken,
            "recorded_program": self.recorded.program,
            "recorded_digest": self.recorded.digest,
            "recorded_verdict": self.recorded.verdict,
            "outcome": outcome,
        }))
    }

    /// Returns the exit status, given that of the new result alone.
    fn exit(&self, own: ExitStatus) -> ExitStatus {
        let fails = self.still_broken || own == ExitStatus::Broken;
        let is_doubtful = !self.is_exact() || own == ExitStatus::CouldNotJudge;
        let findings =
            [fails.then_some(Verdict::Broken), is_doubtful.then_some(Verdict::CouldNotJudge)];
        Verdict::of(findings.into_iter().flatten()).into()
    }
}

/// The input of a case that runs without a cluster.
#[derive(serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
enum SavedFinding {
    Check(Box<SavedHazard>),
    Upgrade(Box<SavedUpgrade>),
}

/// A request to run a case of `check` or `upgrade` again.
pub(super) struct FindingRequest<'a> {
    pub(super) path: &'a Path,
    pub(super) detail: Detail,
    pub(super) json: bool,
    /// Whether the command has options that need a run on a cluster.
    pub(super) needs_cluster: bool,
}

impl FindingRequest<'_> {
    /// Returns `None` for any other file, whose reader reports its errors.
    pub(super) fn answer(&self, registry: &Registry) -> Option<Result<CommandResult, Diagnostic>> {
        let (recorded, mut keys) = CaseHeader::from_json(&files::read(self.path).ok()?).ok()?;
        let problem = |message: &str| Diagnostic::new(&self.path.display().to_string(), message);
        let rerun = match serde_json::from_value(keys.remove("finding")?) {
            _ if self.needs_cluster => Err(problem("this case runs as it is, without a cluster")
                .help("give no option but --json")),
            Ok(SavedFinding::Check(hazard)) => hazard.rerun(self.detail, registry),
            Ok(SavedFinding::Upgrade(upgrade)) => upgrade.rerun(self.detail, registry),
            Err(error) => Err(problem(&format!("`finding` is invalid: {error}"))
                .help("write the case again with `check` or `upgrade`")),
        };
        Some(rerun.map(|Rerun { page, json, header: now }| {
            let still_broken = now.invariant.is_some() && now.invariant == recorded.invariant;
            let reproduction = Reproduction { recorded: &recorded, now, still_broken };
            let text = match self.json {
                true => reproduction.json(json),
                false => page.text(Terminal::of_stdout()) + "\n" + &reproduction.describe(),
            };
            CommandResult::new(text, reproduction.exit(page.exit))
        }))
    }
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
    let mut now = CaseHeader::new(
        outcome.digest.to_string(),
        outcome.verdict.name(),
        broken_invariant(&outcome),
    );
    now.program = version::program();
    let still_broken = breaks_again(&case, &outcome);
    let mut reproduction = Reproduction { recorded: &case.header, now, still_broken };
    let mut sentence = reproduction.describe();
    let is_same_run = case.header.digest == outcome.digest.to_string();
    if !still_broken && !is_same_run && case.header.invariant.is_some() {
        // After a change of the code, the recorded times of the faults can miss their moments.
        let mut by_triggers = setup.clone();
        by_triggers.plan = by_triggers.plan.unresolved();
        let retried = by_triggers.clone().run();
        reproduction.still_broken = breaks_again(&case, &retried);
        sentence += &describe_retry(&case, &retried);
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
    let text = match args.json {
        true => reproduction.json(OutcomeJson::new(&outcome, &report.names())),
        false => report.page() + &report.terminal.details(|| "\n".into()) + &sentence,
    };
    let mut result = CommandResult::new(text, reproduction.exit(outcome.verdict.into()));
    args.outputs.finish(&report, outputs, &mut result);
    Ok(result)
}

/// Runs each case of a folder as a regression test, which passes once its bug is fixed.
fn replay_pinned(folder: &Path, registry: &Registry) -> Result<CommandResult, Diagnostic> {
    let (paths, progress) = (pinned::case_paths(folder)?, StatusLine::start());
    let (mut failures, mut findings) = (Vec::new(), Vec::new());
    for path in &paths {
        progress.show(&path.display().to_string());
        let run = |case| Ok((pinned::run_case(&case, registry)?, case));
        let failure = match files::read_case(path).and_then(run) {
            Ok((RegressionResult::Passed, _)) => continue,
            Ok((result, case)) => {
                if matches!(result, RegressionResult::Regressed { .. }) {
                    findings.push(Verdict::Broken);
                }
                pinned::describe_result(&case, &result, registry)
            }
            Err(problem) => problem.to_string(),
        };
        findings.push(Verdict::CouldNotJudge);
        failures.push(format!("{}: {}\n", path.display(), failure.trim_end()));
    }
    let exit = ExitStatus::from(Verdict::of(findings));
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
