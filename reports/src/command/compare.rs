//! `compare`: runs variants under the same faults and reports their differences.
//!
//! `variants` builds the variants from the arguments, and this file runs them. `results` aggregates
//! the runs of each variant, `page` renders the table for the terminal, and `figure` plots it.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use stormglass_format::problem::Diagnostic;
use stormglass_format::units::Share;
use stormglass_scenarios::campaign::{self, Next};
use stormglass_topologies::Registry;

use super::progress::Progress;
use super::signals::Signals;
use crate::cli::{self, CommandResult, Error, values};
use crate::figure::table;
use crate::page::Terminal;
use crate::plot::{png, svg};
use crate::{files, shell};

mod figure;
mod page;
mod results;
#[cfg(test)]
mod tests;
mod variants;

use results::Results;
use variants::Variants;

const DEFAULT_SEEDS: u64 = 50;

/// Arguments of `compare`.
#[derive(Clone, Debug, Args)]
pub struct CompareArgs {
    /// A shipped scenario (see `list`), or the path of a .toml file; several are compared with each
    /// other
    #[arg(required = true, value_name = "SCENARIO")]
    pub scenarios: Vec<String>,
    /// Compare recovery mechanisms, e.g. checkpoints,stateful-bolts, or all
    #[arg(long, value_name = "NAMES", value_delimiter = ',', conflicts_with = "against")]
    pub recovery: Vec<String>,
    /// Compare with the same scenario after this change, e.g. checkpoint.interval=10s; several
    /// changes are made together
    #[arg(long, value_name = "KEY=VALUE")]
    pub against: Vec<String>,
    /// Seeds of each variant: N, A..B, A..=B or commit:HASH+N [default: 50]
    #[arg(short, long, value_name = "SEEDS", value_parser = values::seeds)]
    pub seeds: Option<Range<u64>>,
    /// Seeds that run in parallel [default: number of CPUs]
    #[arg(short, long, value_name = "N", value_parser = values::jobs)]
    pub jobs: Option<usize>,
    /// Write a figure, the table and each run into a new folder
    #[arg(short, long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Start no new seeds after this long, e.g. 10m
    #[arg(long, value_name = "TIME", value_parser = values::wall)]
    pub time_limit: Option<Duration>,
    /// Exit with 0 although at most this share of a variant's runs could not be judged
    #[arg(long, value_name = "SHARE", default_value = "5%", value_parser = values::share)]
    pub max_unjudged: Share,
    /// Change a key of each variant, e.g. input.rate=5k/s; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub settings: Vec<String>,
    /// Plant a bug in every run (see `list --bugs`); may be repeated
    #[arg(long = "bug", value_name = "NAME")]
    pub bugs: Vec<String>,
    /// Print the results as JSON
    #[arg(long)]
    pub json: bool,
}

/// Compares variants.
///
/// # Errors
/// If the arguments or an input file are invalid, or the output folder cannot be written.
pub fn compare(args: &CompareArgs, registry: &Registry) -> Result<CommandResult, Error> {
    let mut variants = variants::read(args, registry)?;
    variants.comparison.bugs = super::bugs(&args.bugs)?;
    if let Some(folder) = &args.out {
        super::create_output_folder(folder)?;
    }
    let signals = Signals::listen();
    let results = run(args, registry, &variants, &signals)?;
    let _ = cli::take_last_panic();
    let text = match args.json {
        true => results.json(),
        false => page::page(&results, Terminal::of_stdout()),
    };
    let mut output = CommandResult::new(text, results.exit_status(args.max_unjudged));
    if let Some(folder) = &args.out {
        output.record_write_error(write_outputs(folder, &results));
        if !args.json {
            let folder = folder.display();
            output.text +=
                &format!("\nfigure.svg, figure.png, comparison.csv and runs.csv are in {folder}\n");
        }
    }
    output.exit = signals.exit_status().unwrap_or(output.exit);
    Ok(output)
}

/// Runs all seeds, unless the time limit or a signal stops the comparison.
fn run(
    args: &CompareArgs,
    registry: &Registry,
    variants: &Variants,
    signals: &Signals,
) -> Result<Results, Diagnostic> {
    let seeds = args.seeds.clone().unwrap_or(0..DEFAULT_SEEDS);
    let deadline = args.time_limit.map(|limit| Instant::now() + limit);
    let mut results =
        Results::new(variants, seeds.clone(), shell::command(&repeat_arguments(args, &seeds)));
    let comparison = &variants.comparison;
    let runs = (seeds.end - seeds.start).saturating_mul(comparison.variants.len() as u64);
    let mut progress = Progress::new(&results.name, runs);
    let run_seed =
        |seed| comparison.run(registry, &|variant, file| variants.files[variant].load(file), seed);
    campaign::run(&run_seed, super::job_count(args.jobs), seeds, &|_| true, |runs| {
        for (number, run) in runs.iter().enumerate() {
            let broken = results.add(number, run, args.out.as_deref());
            let broken =
                broken.map(|guarantee| format!("{guarantee} with {}", results.label(number)));
            progress.record_run(run.outcome.seed, run.outcome.is_vacuous(), broken);
        }
        if deadline.is_some_and(|until| Instant::now() >= until) {
            results.stop_reason = Some("stopped by the time limit");
        }
        if signals.exit_status().is_some() {
            results.stop_reason = Some("interrupted");
        }
        if results.stop_reason.is_some() { Next::Stop } else { Next::Continue }
    })?;
    progress.finish();
    Ok(results)
}

/// Returns the arguments that repeat the comparison.
fn repeat_arguments(args: &CompareArgs, seeds: &Range<u64>) -> Vec<String> {
    let mut words = vec!["compare".to_string()];
    words.extend(args.scenarios.iter().cloned());
    let mut option = |name: &str, value: &str| {
        words.extend([format!("--{name}"), value.to_string()]);
    };
    if !args.recovery.is_empty() {
        option("recovery", &args.recovery.join(","));
    }
    args.settings.iter().for_each(|setting| option("set", setting));
    args.against.iter().for_each(|setting| option("against", setting));
    args.bugs.iter().for_each(|bug| option("bug", bug));
    option("seeds", &format!("{}..{}", seeds.start, seeds.end));
    words
}

/// Writes the figure, the tables and the JSON results into `folder`.
fn write_outputs(folder: &Path, results: &Results) -> Result<(), Diagnostic> {
    let plot = figure::plot(results);
    let all = [
        ("figure.svg", svg(&plot).into_bytes()),
        ("figure.png", png(&plot)),
        ("comparison.csv", results.csv().into_bytes()),
        ("comparison.json", results.json().into_bytes()),
        ("runs.csv", table::runs_csv(&results.runs).into_bytes()),
    ];
    all.iter().try_for_each(|(name, bytes)| files::write(&folder.join(name), bytes))
}
