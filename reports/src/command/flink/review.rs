//! `review`: the effects of a change to a project, from an upgrade and a check of both versions.
//!
//! `git` supplies an old version. `sinks`, `restore`, `hazards` and `project` make the findings of
//! the `report`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::{ArgAction, Args};
use stormglass_flink::upgrade::UpgradeOptions;
use stormglass_flink::upgrade::edits::{ScriptEdits, ScriptVersion, implied_values};
use stormglass_flink_jobs::load_script;
use stormglass_format::problem::Diagnostic;
use stormglass_harness::help::heading;
use stormglass_topologies::Registry;

use self::git::{Repository, RevisionCopy};
use self::report::{ReviewFinding, ReviewReport, Severity, Topic};
use self::sinks::RowSearch;
use super::check::{CheckArgs, examine_job};
use super::saved_job::{default_path, write_case};
use super::upgrade::saved::UpgradeCase;
use super::upgrade::versions::{DEFAULT_RECORDS, ProjectVersion, check_inputs, shared_input};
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
    file.index(1).value_name("PROJECT").help("The old script or project; with --base, the new one")
}))]
#[command(mut_arg("more", |new| {
    let new = new.index(2).value_name("NEW").num_args(1).action(ArgAction::Set);
    let new = new.required_unless_present("base").conflicts_with("base");
    new.hide_short_help(false).help("The new script or project")
}))]
#[command(mut_arg("arguments", |arguments| arguments.index(3).hide(true)))]
#[command(mut_arg("out", |out| out.help("Write the cases of the findings into a new folder")))]
#[command(mut_arg("asked", |asked| asked.hide_short_help(true)))]
#[command(mut_arg("seeds", |seeds| seeds.hide_short_help(true)))]
#[command(mut_arg("facts", |facts| facts.hide_short_help(true)))]
#[command(mut_arg("allowed", |allowed| {
    allowed.help("Accept a finding, by the name that is printed; may be repeated").long_help(None)
}))]
pub struct ReviewArgs {
    /// Take the old project from this revision of git, e.g. origin/main
    #[arg(long, value_name = "REVISION", help_heading = heading::JOB)]
    pub base: Option<String>,
    /// Judge the start with execution.state-recovery.ignore-unclaimed-state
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
}

/// Copies a revision, and turns the paths of `args` into those that lead to its files.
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

fn unknown_past(problem: &Diagnostic) -> ReviewFinding {
    let line = problem.location.as_ref().map_or(String::new(), |at| format!(":{}", at.line));
    ReviewFinding::note(Topic::Rows, "not compared, nor is the savepoint tried")
        .rated(Severity::Unjudged, "the old version does not open")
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
    let [was, is] = versions.map(|version| {
        let parsed = version.parsed();
        ScriptVersion::new(parsed.script(), version.text(), parsed.unplanned.is_none())
    });
    findings.extend(project::findings(versions));
    // A connector's path and a descriptor give records, too.
    if findings.is_empty()
        && was.is_spelt_like(&is)
        && old.samples(seed).ok() != new.samples(seed).ok()
    {
        findings.push(project::edited(vec!["samples".into()]));
    }
    report.is_changed = !findings.is_empty() || !was.is_spelt_like(&is);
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
    let (edits, hosted) = (ScriptEdits::new([&was, &is]), case.hosted(&new.registry)?);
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
pub fn review(args: &ReviewArgs, registry: &Registry) -> Result<CommandResult, Error> {
    let (mut check, here) = (args.check.clone(), Path::new(""));
    check.script.allowed.retain(|id| !ReviewReport::is_own_id(id));
    let check = &check;
    let name = check.more.first().unwrap_or(&check.file);
    let mut earlier = check.clone();
    earlier.script.expected.clear();
    let copy = args.base.as_ref().map(|base| check_out(base, &mut earlier)).transpose()?;
    let root = copy.as_ref().map_or(here, |copy| &copy.root);
    let exposed = |root: &Path, name: &str, args: &CheckArgs| {
        let project = files::project::Project::open(root, name, &args.script.project.settings());
        project.map(|project| project.exposed).unwrap_or_default()
    };
    // A change can come from anybody, so it must not choose which variables a report shows.
    let (shown, trusted) = (exposed(here, name, check), exposed(root, &earlier.file, &earlier));
    if let Some(variable) = shown.difference(&trusted).next() {
        let message = format!("only the new version reads ${{{variable}}} from the environment");
        let help = format!("add --var {variable}=VALUE if the review may show its value");
        return Err(Diagnostic::new(name, message).help(help).into());
    }
    let load = |side: usize, values: &BTreeMap<String, String>| {
        let (root, name, args) = [(root, &earlier.file, &earlier), (here, name, check)][side];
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
        let text = format!("taken to be as in the other version: {}", sinks::list(assumed));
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
    for (name, case) in cases {
        let path = default_path(&new.scenario, &name);
        let moved = check.out.as_ref().zip(path.file_name()).map(|(out, file)| out.join(file));
        write_case(&moved.unwrap_or(path), &case, &mut result);
    }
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
        result.write_file(path, &report.page(Terminal::NONE).junit(&report.new, "review"));
    }
    if let Some(path) = &args.sarif {
        let repository = Repository::of_project(&report.new).ok();
        let path_of = |file: &str| {
            let inner = repository.as_ref().and_then(|it| it.inner_path(file.as_ref()));
            inner.unwrap_or(file.into()).display().to_string().replace('\\', "/")
        };
        result.write_file(path, &report.page(Terminal::NONE).sarif(&path_of));
    }
}
