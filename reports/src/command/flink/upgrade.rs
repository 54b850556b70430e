//! `upgrade`: the effect of a changed script or jar on the state in a savepoint of Flink.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use stormglass_flink::upgrade::{GivenRecords, UpgradeAllowance, UpgradeInput, UpgradeOptions};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Override, Scenario, ScenarioScript};
use stormglass_harness::help::heading;
use stormglass_multilang::Programs;
use stormglass_scenarios::run::Setup;
use stormglass_sim::settings::suggest;
use stormglass_sim::time::Span;
use stormglass_topologies::Registry;

use self::saved::{MAX_PAUSE, UpgradeCase};
use super::saved_job::{default_path, write_case};
use crate::cli::jar::JarArgs;
use crate::cli::script::{self, ScriptArgs};
use crate::cli::values;
use crate::command::result::{CommandResult, ExitStatus};
use crate::files::{self, Files};
use crate::page::Terminal;

mod jars;
mod render;
mod report;
pub(super) mod saved;

const DEFAULT_RECORDS: u32 = 200;

/// Arguments of `upgrade`.
#[derive(Clone, Debug, Args)]
pub struct UpgradeArgs {
    /// The .sql script or the .jar of the running job
    pub old: String,
    /// The script or jar that is to start from its savepoint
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
    pub jar: JarArgs,
}

/// Loads a script, which reads at most one table from a file.
fn load(
    file: &String,
    input: Option<&(String, PathBuf)>,
    args: &UpgradeArgs,
    registry: &Registry,
) -> Result<(Scenario, Files), Diagnostic> {
    if !files::script::is_script(file) {
        return Err(Diagnostic::new(file, "this is not a script").help("name a .sql file"));
    }
    let mut settings = Vec::new();
    let (inputs, jar) = (Vec::from_iter(input.cloned()), args.jar.clone());
    ScriptArgs { inputs, jar, ..ScriptArgs::default() }.add_settings(
        Some(file),
        &mut settings,
        registry,
    )?;
    settings.extend(input.map(|(name, _)| Override::at(&["topics", name, "partitions"], 1)));
    // The ids of operators depend on their chains, so the job keeps Flink's default.
    let parallelism = Override::at(&["topology", "jar", "options", "parallelism.default"], "1");
    settings.extend(registry.flink().map(|_| parallelism));
    files::load_job(file, &settings, registry)
}

/// Reads the files of `--input` as `run` does, and returns their records by place.
fn read_inputs(
    args: &UpgradeArgs,
    scripts: [&ScenarioScript; 2],
    registry: &Registry,
) -> Result<BTreeMap<String, GivenRecords>, Diagnostic> {
    let mut given = BTreeMap::new();
    let tables = scripts.map(|origin| origin.script().sources());
    for input @ (name, _) in &args.inputs {
        let Some(side) =
            tables.iter().position(|read| read.iter().any(|table| table.name == *name))
        else {
            let names = tables.iter().flatten().map(|table| table.name.as_str());
            let help = suggest(name, BTreeSet::from_iter(names).iter().copied(), "tables");
            return Err(Diagnostic::new("--input", format!("no script reads `{name}`")).help(help));
        };
        let (scenario, files) = load(&scripts[side].file, Some(input), args, registry)?;
        let setup = Setup::new(&Arc::new(scenario), registry, &|name| files.load(name), args.seed)?;
        let topics = setup.scenario.script_topics();
        for (table, topic) in topics.into_iter().filter(|(table, _)| table.name == *name) {
            let places =
                setup.scenario.topic_places().filter(|place| std::ptr::eq(place.settings, topic));
            let logs = places
                .flat_map(|place| place.partitions)
                .map(|partition| &setup.log.partitions[usize::from(partition)]);
            let records = logs.flat_map(|log| log.records()).collect();
            let records = GivenRecords { records, epoch: setup.scenario.pace.epoch };
            if given.insert(table.place.clone(), records).is_some() {
                let problem = Diagnostic::new("--input", format!("`{name}` has two files"));
                return Err(problem.help("put its records into one file"));
            }
        }
    }
    Ok(given)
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
    // A script starts a program only with `--flink`.
    let registry = &registry.clone().with_programs(Programs::Allowed);
    let pause = args.pause.unwrap_or_default();
    if pause > MAX_PAUSE {
        return Err(Diagnostic::new("--pause", "this is too long").help("write at most 10 years"));
    }
    let scenarios =
        [load(&args.old, None, args, registry)?.0, load(&args.new, None, args, registry)?.0];
    let loaded =
        scenarios.each_ref().map(|scenario| scenario.origin.script().expect("a script implies it"));
    let scripts = loaded.map(ScenarioScript::script);
    let given = read_inputs(args, loaded, registry)?;
    let records = args.records.unwrap_or(DEFAULT_RECORDS) as usize;
    let input = UpgradeInput::generate(scripts, &given, args.seed, records);
    let input =
        input.map_err(|error| Diagnostic::new("upgrade", error.message).help(error.help))?;
    let options = UpgradeOptions {
        pause,
        drains: args.drain,
        is_native: args.native,
        ignores_unclaimed: args.ignore_unclaimed_state,
    };
    let case = UpgradeCase { jobs: scenarios, input, options, allowed: args.allowed.clone() };
    let report = case.run(registry)?.with_samples();
    let text = match args.json {
        true => render::json(&report, args.seed),
        false => render::page(&report, Terminal::of_stdout()),
    };
    let mut result = CommandResult::new(text, report.starts[0].exit);
    let default =
        (result.exit == ExitStatus::Broken).then(|| default_path(&case.jobs[1], "upgrade"));
    if let Some(path) = args.case.clone().or(default) {
        write_case(&path, &case.to_json(&report), &mut result);
    }
    if let Some(path) = &args.junit {
        result.record_write_error(files::write(path, render::junit(&report).as_bytes()));
    }
    Ok(result)
}
