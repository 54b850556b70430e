//! `upgrade`: the effect of a changed script or jar on the state in a savepoint of Flink.

use std::path::{Path, PathBuf};

use clap::Args;
use stormglass_flink::upgrade::{UpgradeAllowance, UpgradeOptions};
use stormglass_format::problem::Diagnostic;
use stormglass_harness::help::heading;
use stormglass_sim::time::Span;
use stormglass_topologies::Registry;

use self::report::SAMPLE_ROWS;
use self::saved::{MAX_PAUSE, UpgradeCase};
use self::versions::{DEFAULT_RECORDS, ProjectVersion, check_inputs, shared_input};
use super::saved_job::{default_path, write_case};
use crate::cli::jar::JarArgs;
use crate::cli::project::ProjectArgs;
use crate::cli::script::{self, ScriptArgs};
use crate::cli::values;
use crate::command::result::CommandResult;
use crate::files;
use crate::page::Terminal;

mod jars;
mod page;
pub(super) mod report;
pub(crate) mod saved;
pub(super) mod versions;

/// Arguments of `upgrade`.
#[derive(Clone, Debug, Args)]
pub struct UpgradeArgs {
    /// The script, project or jar of the running job
    pub old: String,
    /// The script, project or jar that is to start from its savepoint
    pub new: String,
    /// Judge the start with execution.state-recovery.ignore-unclaimed-state
    #[arg(long, help_heading = "Savepoint", hide_short_help = true)]
    pub ignore_unclaimed_state: bool,
    /// Accept an effect, such as replayed, or unaudited:SINK; may be repeated
    #[arg(long = "allow", value_name = "EFFECT", value_delimiter = ',')]
    #[arg(value_parser = UpgradeAllowance::parse, help_heading = heading::VERDICT)]
    pub allowed: Vec<UpgradeAllowance>,
    /// Time between the stop and the start, in which state can expire, e.g. 2h
    #[arg(long, value_name = "TIME", value_parser = values::span, help_heading = "Savepoint")]
    pub pause: Option<Span>,
    /// Fire all windows before the savepoint, as `flink stop --drain` does
    #[arg(long, help_heading = "Savepoint")]
    pub drain: bool,
    /// Take the savepoint in the native format of the state backend
    #[arg(long, help_heading = "Savepoint", hide_short_help = true)]
    pub native: bool,
    /// Read a table from a sample; may be repeated
    ///
    /// A .csv file needs a header. Tables without a file get generated rows.
    #[arg(long = "input", value_name = "TABLE=FILE", value_parser = script::input)]
    #[arg(help_heading = heading::JOB)]
    pub inputs: Vec<(String, PathBuf)>,
    /// Number of generated records per table [default: 200], or per source of a jar (1000)
    #[arg(long, value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u32).range(2..=1_000_000))]
    #[arg(help_heading = heading::JOB, hide_short_help = true)]
    pub records: Option<u32>,
    /// Seed of the generated records: decimal, or hexadecimal after 0x
    #[arg(short, long, value_name = "N", default_value = "0", value_parser = values::seed)]
    #[arg(help_heading = heading::JOB, hide_short_help = true)]
    pub seed: u64,
    /// Write the upgrade as a case for `replay` and `explain` [default: in stormglass-runs, if it
    /// fails]
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT, hide_short_help = true)]
    pub case: Option<PathBuf>,
    /// Print the report as JSON
    #[arg(long, help_heading = heading::OUTPUT)]
    pub json: bool,
    /// Write the report to a file as JUnit XML
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT)]
    pub junit: Option<PathBuf>,
    #[command(flatten)]
    pub project: ProjectArgs,
    #[command(flatten)]
    pub jar: JarArgs,
}

impl UpgradeArgs {
    fn job(&self) -> ScriptArgs {
        let UpgradeArgs { inputs, project, jar, .. } = self.clone();
        ScriptArgs { inputs, project, jar, ..ScriptArgs::default() }
    }
}

/// Runs the old script, and starts the new one from its state.
///
/// # Errors
/// If a script or an input file is invalid.
pub fn upgrade(args: &UpgradeArgs, registry: &Registry) -> Result<CommandResult, Diagnostic> {
    if files::jar::is_jar(&args.old) {
        return jars::upgrade(args, registry);
    }
    if args.jar.backend.is_some() {
        let problem = Diagnostic::new("--backend", "scripts are upgraded with state on the heap");
        return Err(problem.help("remove it"));
    }
    let pause = args.pause.unwrap_or_default();
    if pause > MAX_PAUSE {
        return Err(Diagnostic::new("--pause", "this is too long").help("write at most 10 years"));
    }
    let job = args.job();
    let load = |name| ProjectVersion::load(Path::new(""), name, &job, Vec::new(), registry);
    let (old, new) = (load(&args.old)?, load(&args.new)?);
    new.project.print_notes();
    check_inputs([&old, &new], &job)?;
    let input = shared_input([&old, &new], args.seed, args.records.unwrap_or(DEFAULT_RECORDS))?;
    let options = UpgradeOptions {
        pause,
        drains: args.drain,
        is_native: args.native,
        ignores_unclaimed: args.ignore_unclaimed_state,
    };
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
    let worst = reports.into_iter().max_by_key(|(_, it)| it.starts[0].decision);
    case.numbers = worst.as_ref().and_then(|(numbers, _)| *numbers);
    let report = worst.map_or_else(|| case.run(&new.registry), |(_, report)| Ok(report))?;
    let terminal = Terminal::of_stdout();
    let text = match args.json {
        true => page::json(&report, args.seed),
        false => page::page(&report, terminal, SAMPLE_ROWS).text(terminal),
    };
    let mut result = CommandResult::new(text, report.starts[0].decision);
    let default =
        report.starts[0].decision.is_failure().then(|| default_path(&case.jobs[1], "upgrade"));
    if let Some(path) = args.case.clone().or(default) {
        write_case(&path, &case.to_json(&report), &mut result);
    }
    if let Some(path) = &args.junit {
        let page = page::page(&report, Terminal::NONE, SAMPLE_ROWS);
        result.write_file(path, &page.junit(&report.new, &format!("upgrade from {}", report.old)));
    }
    Ok(result)
}
