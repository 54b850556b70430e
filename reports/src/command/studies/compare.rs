//! `compare`: runs variants under the same faults and reports their differences.
//!
//! `variants` builds the variants from the arguments, and this file runs them. `results` aggregates
//! the runs of each variant, `page` renders the table for the terminal, and `figure` plots it.

use std::ops::Range;
use std::path::Path;
use std::time::Instant;

use stormglass_format::problem::Diagnostic;
use stormglass_harness::signals::Signals;
use stormglass_studies::campaign::{self, Next};
use stormglass_topologies::Registry;

use crate::command::panics;
use crate::command::progress::Progress;
use crate::command::result::{CommandResult, Error};
use crate::figure::table;
use crate::page::Terminal;
use crate::plot::{png, svg};
use crate::{files, shell};

mod args;
mod figure;
mod page;
mod results;
#[cfg(test)]
mod tests;
mod variants;

pub use args::CompareArgs;
use results::Results;
use variants::Variants;

const DEFAULT_SEEDS: u64 = 50;

/// # Errors
/// If the arguments or an input file are invalid, or the output folder cannot be written.
pub fn compare(args: &CompareArgs, registry: &Registry) -> Result<CommandResult, Error> {
    let mut variants = variants::read(args, registry)?;
    variants.comparison.bugs = crate::command::bugs(&args.bugs)?;
    if let Some(folder) = &args.out {
        crate::command::create_output_folder(folder)?;
    }
    let signals = Signals::listen();
    let results = run(args, registry, &variants, &signals)?;
    let _ = panics::take_last();
    let text = match args.json {
        true => results.json(),
        false => page::page(&results, Terminal::of_stdout()),
    };
    let mut output = CommandResult::new(text, results.exit_status(args.max_unjudged));
    if let Some(folder) = &args.out {
        output.record_write_error(write_outputs(folder, &results));
        if !args.json {
            let folder = folder.display();
            output.text += &format!(
                "\nindex.html, figure.svg, figure.png, comparison.csv and runs.csv are in \
                 {folder}\n"
            );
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
    campaign::run(&run_seed, crate::command::job_count(args.jobs), seeds, &|_| true, |runs| {
        for (number, run) in runs.iter().enumerate() {
            let broken = results.add(number, run, args.out.as_deref());
            let broken = broken.map(|guarantee| match run.outcome.verdict.is_hazard() {
                true => format!("the result, by a hazard, with {}", results.label(number)),
                false => format!("{guarantee} with {}", results.label(number)),
            });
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

fn repeat_arguments(args: &CompareArgs, seeds: &Range<u64>) -> Vec<String> {
    let mut words = vec!["compare".to_string()];
    words.extend(args.scenarios.iter().cloned());
    let recovery = (!args.recovery.is_empty()).then(|| args.recovery.join(","));
    words.extend(shell::options("recovery", recovery));
    words.extend(shell::options("set", &args.settings));
    words.extend(shell::options("against", &args.against));
    words.extend(shell::options("bug", &args.bugs));
    words.extend(shell::options("seeds", [format!("{seeds:?}")]));
    words
}

fn write_outputs(folder: &Path, results: &Results) -> Result<(), Diagnostic> {
    let plot = figure::plot(results);
    let outputs = [
        ("figure.svg", svg(&plot).into_bytes()),
        ("figure.png", png(&plot)),
        ("index.html", page::html(results, &plot).into_bytes()),
        ("comparison.csv", results.csv().into_bytes()),
        ("comparison.json", results.json().into_bytes()),
        ("runs.csv", table::runs_csv(&results.runs).into_bytes()),
    ];
    outputs.iter().try_for_each(|(name, bytes)| files::write(&folder.join(name), bytes))
}
