//! `compare`: runs variants under the same faults, and says how they differ.
//!
//! `variants` reads what is to be compared; this file runs it; `results` has what is said of each
//! variant; `page` is the table for the terminal, and `figure` the plot with its title.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use stormglass_format::problem::Problem;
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

/// Default number of seeds.
const SEEDS: u64 = 50;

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
/// What is wrong with the arguments or with a file that they name, or that the folder cannot be
/// written.
pub fn compare(args: &CompareArgs, registry: &Registry) -> Result<CommandResult, Error> {
    let mut variants = variants::read(args, registry)?;
    variants.comparison.bugs = super::bugs(&args.bugs)?;
    if let Some(folder) = &args.out {
        super::new_folder(folder)?;
    }
    let signals = Signals::listen();
    let results = run(args, registry, &variants, &signals)?;
    let _ = cli::last_panic();
    let text = match args.json {
        true => results.json(),
        false => page::page(&results, Terminal::of_stdout()),
    };
    let mut answer = CommandResult::new(text, results.exit(args.max_unjudged));
    if let Some(folder) = &args.out {
        answer.unwritten(write(folder, &results));
        if !args.json {
            let folder = folder.display();
            answer.text +=
                &format!("\nfigure.svg, figure.png, comparison.csv and runs.csv are in {folder}\n");
        }
    }
    answer.exit = signals.exit().unwrap_or(answer.exit);
    Ok(answer)
}

/// Runs all seeds, or as many as there is time for.
fn run(
    args: &CompareArgs,
    registry: &Registry,
    variants: &Variants,
    signals: &Signals,
) -> Result<Results, Problem> {
    let seeds = args.seeds.clone().unwrap_or(0..SEEDS);
    let until = args.time_limit.map(|limit| Instant::now() + limit);
    let mut results = Results::new(variants, seeds.clone(), shell::command(&repeat(args, &seeds)));
    let comparison = &variants.comparison;
    let runs = (seeds.end - seeds.start).saturating_mul(comparison.variants.len() as u64);
    let mut progress = Progress::new(&results.name, runs);
    let one = |seed| comparison.run(registry, &|of, file| variants.files[of].load(file), seed);
    campaign::run(&one, super::jobs(args.jobs), seeds, &|_| true, |runs| {
        for (number, run) in runs.iter().enumerate() {
            let broken = results.add(number, run, args.out.as_deref());
            let broken =
                broken.map(|guarantee| format!("{guarantee} with {}", results.label(number)));
            progress.step(run.outcome.seed, run.outcome.is_vacuous(), broken);
        }
        if until.is_some_and(|until| Instant::now() >= until) {
            results.stopped = Some("stopped by the time limit");
        }
        if signals.exit().is_some() {
            results.stopped = Some("interrupted");
        }
        if results.stopped.is_some() { Next::Stop } else { Next::Continue }
    })?;
    progress.finish();
    Ok(results)
}

/// The arguments that repeat a comparison.
fn repeat(args: &CompareArgs, seeds: &Range<u64>) -> Vec<String> {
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

/// Writes everything into the folder.
fn write(folder: &Path, results: &Results) -> Result<(), Problem> {
    let plot = figure::plot(results);
    let all = [
        ("figure.svg", svg(&plot).into_bytes()),
        ("figure.png", png(&plot)),
        ("comparison.csv", results.csv().into_bytes()),
        ("comparison.json", results.json().into_bytes()),
        ("runs.csv", table::runs(&results.runs).into_bytes()),
    ];
    all.iter().try_for_each(|(name, bytes)| files::write(&folder.join(name), bytes))
}
