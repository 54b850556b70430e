//! `review`: reports the effects of a change to a project, by testing the savepoint upgrade and
//! running `check` on both versions.
//!
//! `git` checks out the old version. `sinks`, `restore`, `hazards` and `project` produce the
//! findings, and `report` renders them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::{ArgAction, Args};
use stormglass_flink::upgrade::edits::{ScriptEdits, ScriptVersion, implied_values};
use stormglass_flink::upgrade::{UpgradeAllowance, UpgradeOptions};
use stormglass_flink_jobs::load_script;
use stormglass_format::problem::Diagnostic;
use stormglass_harness::command::job_id::JobId;
use stormglass_harness::command::job_reference::JobReference;
use stormglass_harness::command::options::Options;
use stormglass_harness::help::heading;
use stormglass_topologies::Registry;

use self::git::{Repository, RevisionCopy};
use self::report::{ReviewFinding, ReviewReport, Severity, Topic};
use self::sinks::RowSearch;
use super::check::{CheckArgs, examine_job};
use super::saved_job::{default_path, write_case};
use super::upgrade::saved::UpgradeCase;
use super::upgrade::versions::{DEFAULT_RECORDS, ProjectVersion, check_inputs, shared_input};
use super::upgrade::{SAVEPOINT_HEADING, SavepointArgs, UpgradeArgs, upgrade};
use crate::cli::script::ScriptArgs;
use crate::command::result::{CommandResult, Error};
use crate::files;
use crate::files::hosts::Hosts;
use crate::page::Terminal;
use crate::report::json::ResultJson;
use crate::text::script::engine;

mod git;
mod hazards;
mod project;
mod report;
mod restore;
mod sinks;

/// Arguments of `review`.
#[derive(Clone, Debug, Args)]
#[command(mut_arg("file", |file| {
    file.index(1).value_name("OLD").help("The old script or project; with --base, the new one")
}))]
#[command(mut_arg("more", |new| {
    let new = new.index(2).value_name("NEW").num_args(1).action(ArgAction::Set);
    let new = new.required_unless_present("base").conflicts_with("base");
    new.hide_short_help(false).help("The new script or project")
}))]
#[command(mut_arg("arguments", |arguments| arguments.index(3)))]
#[command(mut_arg("out", |out| out.help("Write the cases of the findings into a new folder")))]
#[command(mut_arg("asked", |asked| asked.hide_short_help(true)))]
#[command(mut_arg("seeds", |seeds| seeds.hide_short_help(true)))]
#[command(mut_arg("facts", |facts| facts.hide_short_help(true)))]
#[command(mut_arg("allowed", |allowed| {
    allowed.help("Accept a finding, by the name that is printed; may be repeated").long_help(None)
}))]
pub struct ReviewArgs {
    /// Take the old project from this Git revision, e.g. origin/main
    #[arg(long, value_name = "REVISION", help_heading = heading::JOB)]
    pub base: Option<String>,
    /// Check only that NEW starts from a savepoint of OLD, in detail; also for two jars
    ///
    /// The old job runs until a savepoint, and the new one starts from it. The report says whether
    /// Flink restores the state, and whether the results are right afterwards. --allow then takes
    /// an effect, such as replayed, or unaudited:SINK for a sink whose rows cannot be verified.
    ///
    /// Only the options for inputs, projects, jars, --json and --junit apply besides those below.
    #[arg(long, conflicts_with_all = FULL_REVIEW_IDS, help_heading = heading::VERDICT)]
    pub savepoint_only: bool,
    /// Check the start with execution.state-recovery.ignore-unclaimed-state
    #[arg(long, help_heading = heading::VERDICT, hide_short_help = true)]
    pub ignore_unclaimed_state: bool,
    /// Also write the review as Markdown, for a pull request
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT)]
    pub markdown: Option<PathBuf>,
    /// Also write the findings as SARIF, with their lines
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT)]
    pub sarif: Option<PathBuf>,
    /// Let Markdown, SARIF and JUnit show values of the samples
    #[arg(long, help_heading = heading::OUTPUT, hide_short_help = true)]
    pub show_values: bool,
    /// The arguments that apply to both versions.
    #[command(flatten)]
    pub check: CheckArgs,
    /// The options of --savepoint-only.
    #[command(flatten)]
    pub savepoint: SavepointArgs,
}

/// The ids of the options that only a full review has.
const FULL_REVIEW_IDS: [&str; 15] = [
    "base",
    "markdown",
    "sarif",
    "show_values",
    "seeds",
    "asked",
    "rate",
    "keys",
    "out",
    "expected",
    "facts",
    "flink_version",
    "flink_config",
    "audit",
    "functions",
];

/// Returns the reference of a review's cases to the new version, which is at `path`.
fn new_version(options: &Options, path: &str) -> JobReference {
    JobReference::for_run(options, Some(path), "", &["more", "inputs", "allowed"])
}

/// Runs `review --savepoint-only`.
fn review_savepoint(
    args: &ReviewArgs,
    registry: &Registry,
    options: &Options,
) -> Result<CommandResult, Diagnostic> {
    let CheckArgs { file, more, script, json, junit, .. } = &args.check;
    let allowed = script.allowed.iter().map(|name| UpgradeAllowance::parse(name));
    let allowed: Result<_, String> = allowed.collect();
    let request = UpgradeArgs {
        old: file,
        new: &more[0],
        job: ScriptArgs { allowed: Vec::new(), ..script.clone() },
        savepoint: &args.savepoint,
        ignore_unclaimed_state: args.ignore_unclaimed_state,
        allowed: allowed.map_err(|why| Diagnostic::new("--allow", why))?,
        json: *json,
        junit: junit.as_deref(),
        reference: new_version(options, &more[0]),
    };
    upgrade(&request, registry)
}

/// Copies a Git revision, and rewrites the paths in `args` to point into the copy.
fn check_out(revision: &str, args: &mut CheckArgs) -> Result<RevisionCopy, Diagnostic> {
    let (repository, script) = (Repository::of_project(&args.file)?, &mut args.script);
    let project = &mut script.project;
    let lists = [&mut project.init, &mut project.catalog, &mut project.exclude];
    for name in lists.into_iter().flatten().chain([&mut args.file]) {
        *name = repository.portable_path(Path::new(name)).display().to_string();
    }
    for path in script.functions.iter_mut().chain(&mut script.flink_config) {
        *path = repository.portable_path(path);
    }
    let copy = repository.check_out(revision)?;
    for paths in [&mut project.init, &mut project.catalog] {
        paths.retain(|path| copy.root.join(path).exists());
    }
    Ok(copy)
}

/// Returns the finding for an old version that cannot be loaded.
fn unknown_past(problem: &Diagnostic) -> ReviewFinding {
    let line = problem.location.as_ref().map_or(String::new(), |at| format!(":{}", at.line));
    ReviewFinding::note(Topic::Rows, "neither rows nor the savepoint are checked")
        .rated(Severity::Inconclusive, "the old version cannot be loaded")
        .with_evidence(format!("{}{line}: {}", problem.source, problem.message))
        .with_id("old-version")
}

/// Adds the findings to the report, and returns their cases by name.
fn compare(
    old: Result<&ProjectVersion, &Diagnostic>,
    new: &ProjectVersion,
    args: &ReviewArgs,
    report: &mut ReviewReport,
) -> Result<Vec<(String, String)>, Error> {
    let examine = |ProjectVersion { scenario, files, registry, .. }: &ProjectVersion| {
        examine_job(&args.check, scenario.clone(), files, registry)
    };
    let (mut cases, findings) = (Vec::new(), &mut report.findings);
    let old = match old {
        Ok(old) => old,
        Err(problem) => {
            findings.push(unknown_past(problem));
            findings.extend(hazards::findings(None, &examine(new)?, &[], &mut cases));
            return Ok(cases);
        }
    };
    let (versions, seed) = ([old, new], args.check.seeds.start);
    check_inputs(versions, &args.check.script)?;
    let scripts = versions.map(ProjectVersion::parsed);
    let [old_script, new_script] = versions.map(|version| {
        let parsed = version.parsed();
        ScriptVersion::new(parsed.script(), version.text(), parsed.unplanned.is_none())
    });
    findings.extend(project::findings(versions));
    // Even if nothing else has changed, the samples can differ, because records can also come from
    // a connector's path or a descriptor file.
    if findings.is_empty()
        && old_script.is_spelt_like(&new_script)
        && old.samples(seed).ok() != new.samples(seed).ok()
    {
        findings.push(project::edited(vec!["samples".into()]));
    }
    report.is_changed = !findings.is_empty() || !old_script.is_spelt_like(&new_script);
    if !report.is_changed {
        return Ok(cases);
    }
    let ignores_unclaimed = args.ignore_unclaimed_state;
    let case = UpgradeCase {
        jobs: versions.map(|version| version.scenario.clone()),
        numbers: None,
        input: shared_input(versions, seed, DEFAULT_RECORDS)?,
        options: UpgradeOptions { ignores_unclaimed, ..UpgradeOptions::default() },
        allowed: Vec::new(),
    };
    let (edits, hosted) =
        (ScriptEdits::new([&old_script, &new_script]), case.hosted(&new.registry)?);
    let sample = (old.has_samples() || new.has_samples()).then_some(&case.input);
    let records = DEFAULT_RECORDS as usize;
    let facts = &new.scenario.topology.facts;
    let search = RowSearch { scripts, hosted: hosted.as_ref(), sample, facts, seed, records };
    findings.extend(search.findings(&edits));
    findings.extend(sinks::declarations(&edits, scripts));
    findings.extend(restore::findings(case, versions, &edits.sinks, &mut cases)?);
    findings.extend(match (examine(old), examine(new)) {
        (before, Ok(after)) => hazards::findings(before.ok(), &after, &edits.sinks, &mut cases),
        (_, Err(error)) => vec![hazards::refusal(&error.problem)],
    });
    Ok(cases)
}

/// Runs the `review` command.
///
/// # Errors
/// If the arguments or the new project are invalid.
pub fn review(
    args: &ReviewArgs,
    registry: &Registry,
    options: &Options,
) -> Result<CommandResult, Error> {
    if args.savepoint_only {
        return Ok(review_savepoint(args, registry, options)?);
    }
    // `clap` would waive a `requires` next to any option that conflicts with --savepoint-only.
    for given in &options.given {
        if given.definition.get_help_heading() == Some(SAVEPOINT_HEADING) {
            let problem = Diagnostic::new(&given.words()[0], "a full review has no such option");
            return Err(problem.help("add --savepoint-only, or leave it out").into());
        }
    }
    if files::jar::is_jar(&args.check.file) {
        let problem = Diagnostic::new(&args.check.file, "a full review needs SQL");
        return Err(problem.help("add --savepoint-only to compare two jars").into());
    }
    let (mut check, here) = (args.check.clone(), Path::new(""));
    check.script.allowed.retain(|id| !ReviewReport::is_own_id(id));
    let check = &check;
    let name = check.more.first().unwrap_or(&check.file);
    let mut old_args = check.clone();
    old_args.script.expected.clear();
    let copy = args.base.as_ref().map(|base| check_out(base, &mut old_args)).transpose()?;
    let root = copy.as_ref().map_or(here, |copy| &copy.root);
    let exposed = |root: &Path, name: &str, args: &CheckArgs| {
        let project = files::project::Project::open(root, name, &args.script.project.settings());
        project.map(|project| project.exposed).unwrap_or_default()
    };
    // The change is untrusted, so it must not be able to print environment variables in a report.
    let (shown, trusted) = (exposed(here, name, check), exposed(root, &old_args.file, &old_args));
    if let Some(variable) = shown.difference(&trusted).next() {
        let message = format!("only the new version reads ${{{variable}}} from the environment");
        let help = format!("add --var {variable}=VALUE if the review may show its value");
        return Err(Diagnostic::new(name, message).help(help).into());
    }
    // Side 0 is the old version, and side 1 the new one.
    let load = |side: usize, values: &BTreeMap<String, String>| {
        let (root, name, args) = [(root, &old_args.file, &old_args), (here, name, check)][side];
        let mut script = args.script.clone();
        script.project.vars.extend(values.clone());
        ProjectVersion::load(root, name, &script, check.settings(), registry)
    };
    let (mut new, mut old) = (load(1, &BTreeMap::new())?, load(0, &BTreeMap::new()));
    new.project.print_notes();
    let mut assumed = Vec::new();
    match &mut old {
        Err(problem) if copy.is_none() && !Path::new(&check.file).exists() => {
            return Err(problem.clone().into());
        }
        Err(_) => {}
        Ok(old) => {
            // A placeholder without a value is assumed to equal what the other version has in its
            // place. Load that version again with the assumed values.
            let implied = implied_values([old.parsed().script(), new.parsed().script()]);
            for (side, version) in [old, &mut new].into_iter().enumerate() {
                if !implied[side].is_empty()
                    && let Ok(filled) = load(side, &implied[side])
                {
                    *version = filled;
                    assumed.extend(implied[side].keys().map(|name| format!("${{{name}}}")));
                }
            }
        }
    }
    if let Some(folder) = &check.out {
        crate::command::create_output_folder(folder)?;
    }
    let mut report = ReviewReport {
        old: args.base.as_ref().unwrap_or(&check.file).clone(),
        new: name.clone(),
        main_file: new.project.script.jobs.first().unwrap_or(name).clone(),
        engine: engine(load_script(&new.scenario, new.registry.flink_host())?.as_ref()),
        is_changed: true,
        findings: Vec::new(),
    };
    let cases = compare(old.as_ref(), &new, args, &mut report)?;
    if !assumed.is_empty() {
        let text = format!("assumed equal to the other version: {}", sinks::list(assumed));
        report.findings.push(ReviewFinding::note(Topic::Limit, text));
    }
    if let Some(copy) = &copy {
        let evidence = report.findings.iter_mut().flat_map(|finding| &mut finding.evidence);
        evidence.for_each(|text| *text = copy.without_folder(text));
    }
    report.accept(&args.check.script.allowed);
    let terminal = Terminal::of_stdout();
    let text = match check.json {
        true => ResultJson::new(&report.page(terminal.short()), Some(check.seeds.start))
            .document(&report),
        false => report.page(terminal).text(terminal),
    };
    let mut result = CommandResult::new(text, report.decision());
    let of_finding = new_version(options, name);
    // A finding has its own rows, but the case of a run needs the samples.
    let of_run = JobReference::for_run(options, Some(name), "", &["more", "allowed"]);
    for (name, case) in cases {
        let job = if name.ends_with("-run") { &of_run } else { &of_finding };
        let path = default_path(&new.scenario, &name);
        let moved = check.out.as_ref().zip(path.file_name()).map(|(out, file)| out.join(file));
        write_case(&moved.unwrap_or(path), &case, job, &mut result);
    }
    // The files below may be published, so leave out evidence that could quote samples or
    // environment variables.
    if !args.show_values
        && (!trusted.is_empty() || new.has_samples() || !old.is_ok_and(|old| !old.has_samples()))
    {
        report = report.without_evidence();
    }
    write_files(args, &report, &mut result);
    Ok(result)
}

fn write_files(args: &ReviewArgs, report: &ReviewReport, result: &mut CommandResult) {
    if let Some(path) = &args.markdown {
        result.write_file(path, &report.page(Terminal::of_stdout()).markdown());
    }
    if let Some(path) = &args.check.junit {
        let job = JobId::new(&report.new, "", &[]).in_project();
        result.write_file(path, &report.page(Terminal::NONE).junit(&job, "review"));
    }
    if let Some(path) = &args.sarif {
        let repository = Repository::of_project(&report.new).ok();
        let path_of = |file: &str| {
            let inner =
                repository.as_ref().and_then(|repository| repository.inner_path(file.as_ref()));
            inner.unwrap_or(file.into()).display().to_string().replace('\\', "/")
        };
        result.write_file(path, &report.page(Terminal::NONE).sarif(&path_of));
    }
}
