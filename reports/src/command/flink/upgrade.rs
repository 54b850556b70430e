//! `review --savepoint-only`: checks whether a changed script or jar can restore the state in a
//! Flink savepoint of the old one.

use std::path::{Path, PathBuf};

use clap::Args;
use stormglass_flink::upgrade::{UpgradeAllowance, UpgradeOptions};
use stormglass_format::problem::Diagnostic;
use stormglass_harness::command::job_reference::JobReference;
use stormglass_sim::time::Span;
use stormglass_topologies::Registry;

use self::report::SAMPLE_ROWS;
use self::saved::{MAX_PAUSE, UpgradeCase};
use self::versions::{DEFAULT_RECORDS, ProjectVersion, check_inputs, shared_input};
use super::saved_job::{default_path, write_case};
use crate::cli::script::ScriptArgs;
use crate::cli::values;
use crate::command::result::CommandResult;
use crate::files;
use crate::page::Terminal;

mod jars;
mod page;
pub(super) mod report;
pub(crate) mod saved;
pub(super) mod versions;

pub(super) const SAVEPOINT_HEADING: &str = "With --savepoint-only";

/// The options of `review` that apply only with `--savepoint-only`.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = SAVEPOINT_HEADING)]
pub struct SavepointArgs {
    /// Time between the stop and the start, in which state can expire, e.g. 2h
    #[arg(long, value_name = "TIME", value_parser = values::span)]
    pub pause: Option<Span>,
    /// Fire all windows before the savepoint, as `flink stop --drain` does
    #[arg(long)]
    pub drain: bool,
    /// Take the savepoint in the native format of the state backend
    #[arg(long, hide_short_help = true)]
    pub native: bool,
    /// Number of generated records per table [default: 200], or per source of a jar (1000)
    #[arg(long, value_name = "N", hide_short_help = true)]
    #[arg(value_parser = clap::value_parser!(u32).range(2..=1_000_000))]
    pub records: Option<u32>,
    /// Seed of the generated records: decimal, or hexadecimal after 0x
    #[arg(long, value_name = "N", default_value = "0", value_parser = values::seed)]
    #[arg(hide_short_help = true)]
    pub seed: u64,
    /// Write the upgrade as a case for `replay` and `explain` [default: in stormglass-runs, if it
    /// fails]
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    pub case: Option<PathBuf>,
}

/// An upgrade to check, and the output options for its report.
pub(super) struct UpgradeArgs<'a> {
    /// The script, project or jar of the running job.
    pub(super) old: &'a str,
    /// The script, project or jar that starts from the old job's savepoint.
    pub(super) new: &'a str,
    /// The arguments that apply to both versions.
    pub(super) job: ScriptArgs,
    pub(super) savepoint: &'a SavepointArgs,
    pub(super) ignore_unclaimed_state: bool,
    pub(super) allowed: Vec<UpgradeAllowance>,
    pub(super) json: bool,
    pub(super) junit: Option<&'a Path>,
    /// The reference of the case to the new version.
    pub(super) reference: JobReference,
}

/// Runs the old script, and starts the new one from its state.
///
/// # Errors
/// If a script or an input file is invalid.
pub(super) fn upgrade(
    args: &UpgradeArgs,
    registry: &Registry,
) -> Result<CommandResult, Diagnostic> {
    if files::jar::is_jar(args.old) {
        return jars::upgrade(args, registry);
    }
    if args.job.jar.backend.is_some() {
        let problem = Diagnostic::new("--backend", "scripts are upgraded with state on the heap");
        return Err(problem.help("remove it"));
    }
    let pause = args.savepoint.pause.unwrap_or_default();
    if pause > MAX_PAUSE {
        return Err(Diagnostic::new("--pause", "this is too long").help("write at most 10 years"));
    }
    let job = &args.job;
    let load = |name| ProjectVersion::load(Path::new(""), name, job, Vec::new(), registry);
    let (old, new) = (load(args.old)?, load(args.new)?);
    new.project.print_notes();
    check_inputs([&old, &new], job)?;
    let input = shared_input(
        [&old, &new],
        args.savepoint.seed,
        args.savepoint.records.unwrap_or(DEFAULT_RECORDS),
    )?;
    let options = UpgradeOptions {
        pause,
        drains: args.savepoint.drain,
        is_native: args.savepoint.native,
        ignores_unclaimed: args.ignore_unclaimed_state,
    };
    // A script can contain several jobs. `numbers` selects the pair of an old and a new job to run.
    let mut case = UpgradeCase {
        jobs: [old.scenario, new.scenario],
        numbers: None,
        input,
        options,
        allowed: args.allowed.clone(),
    };
    // The report is that of the job with the worst verdict.
    let mut reports = Vec::new();
    for numbers in case.job_pairs().into_iter().rev() {
        case.numbers = numbers;
        reports.push((numbers, case.run(&new.registry)?));
    }
    let worst = reports.into_iter().max_by_key(|(_, report)| report.starts[0].decision);
    case.numbers = worst.as_ref().and_then(|(numbers, _)| *numbers);
    let report = worst.map_or_else(|| case.run(&new.registry), |(_, report)| Ok(report))?;
    let terminal = Terminal::of_stdout();
    let text = match args.json {
        true => page::json(&report, args.savepoint.seed),
        false => page::page(&report, terminal, SAMPLE_ROWS).text(terminal),
    };
    let mut result = CommandResult::new(text, report.starts[0].decision);
    let default =
        report.starts[0].decision.is_failure().then(|| default_path(&case.jobs[1], "upgrade"));
    if let Some(path) = args.savepoint.case.clone().or(default) {
        write_case(&path, &case.to_json(&report), &args.reference, &mut result);
    }
    if let Some(path) = args.junit {
        let page = page::page(&report, Terminal::NONE, SAMPLE_ROWS);
        let job = args.reference.id.in_project();
        result.write_file(path, &page.junit(&job, &format!("upgrade from {}", report.old)));
    }
    Ok(result)
}
