//! `sweep` as a comparison: runs `variants` of a job under the same faults.
//!
//! A variant is the job with another recovery mechanism or other settings, or another scenario.
//! Each variant is one cell of the sweep's grid.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::time::Instant;

use stormglass_format::problem::Diagnostic;
use stormglass_harness::case_file::safe_name;
use stormglass_harness::signals::Signals;
use stormglass_scenarios::outcome::Verdict;
use stormglass_studies::campaign::Next;
use stormglass_studies::sweep::{Sweep, SweepResults, SweepRun};
use stormglass_topologies::Registry;

use super::sweep::args::SweepArgs;
use super::sweep::record_progress;
use super::sweep::show::SweepReport;
use crate::command::panics;
use crate::command::progress::Progress;
use crate::command::result::{CommandResult, Error};
use crate::figure::{Drawing, bars};
use crate::kinds::classify::Kind;
use crate::text::words::Names;
use crate::{files, shell};

#[cfg(test)]
mod tests;
mod variants;

use variants::Variants;

/// Runs each variant with each seed, and reports their measures side by side.
///
/// # Errors
/// If the arguments or an input file are invalid, or the output folder cannot be written.
pub fn compare(args: &SweepArgs, registry: &Registry) -> Result<CommandResult, Error> {
    let Variants { mut sweep, files, skipped } = variants::read(args, registry)?;
    sweep.bugs = crate::command::bugs(&args.bugs)?;
    let folder = args.out.as_deref();
    if let Some(folder) = folder {
        crate::command::create_output_folder(folder)?;
    }
    let mut report = SweepReport {
        swept: SweepResults::new(&sweep.grid, []),
        scenario: &sweep.cells[0].scenario,
        drawing: &Drawing::Bars,
        figure: None,
        command: &shell::command(&repeat_arguments(args, &sweep.seeds)),
        notes: skipped.into_iter().map(|why| ("left out", why)).collect(),
        replays: Vec::new(),
    };
    note_variants(&sweep, &mut report);

    let (signals, start) = (Signals::listen(), Instant::now());
    let mut progress = Progress::new(&report.scenario.name, sweep.runs());
    let mut warned = BTreeSet::new();
    let load = |cell: usize, file: &str| files[cell].load(file);
    sweep.run(registry, &load, crate::command::job_count(args.jobs), &|_| true, |run| {
        record_progress(&mut progress, &run);
        for (name, text) in Names::new(&run.scenario, &run.topology).warnings(&run.outcome) {
            if warned.insert((run.row.cell, name)) {
                report.notes.push(("warning", first_with(&run, &text)));
            }
        }
        add_run(run, &mut report, folder);
        let is_late = args.time_limit.is_some_and(|limit| start.elapsed() >= limit);
        if is_late || signals.exit_status().is_some() { Next::Stop } else { Next::Continue }
    })?;
    progress.finish();
    // Panics during the runs are already reported as verdicts.
    let _ = panics::take_last();
    if report.swept.runs() < sweep.runs() {
        let cause = if signals.exit_status().is_some() { "a signal" } else { "the time limit" };
        report.notes.push(("stopped", format!("by {cause}")));
    }

    let mut verdicts = Vec::new();
    for point in &mut report.swept.points {
        point.skips_inconclusive = true;
        let (inconclusive, runs) = (point.count(Verdict::Inconclusive), point.runs.len() as u64);
        verdicts.push(Verdict::of_inconclusive(inconclusive, runs, args.max_inconclusive));
    }
    if let Some(text) = bars::significant_differences(&report.swept) {
        report.notes.insert(0, ("summary", text));
    }
    let mut result = report.show(folder, args.json, &verdicts);
    result.exit = signals.exit_status().unwrap_or(result.exit);
    Ok(result)
}

/// Adds a note for each variant that the table shows by number instead of by name, and for each
/// that cannot share the faults of the first.
fn note_variants(sweep: &Sweep, report: &mut SweepReport<'_>) {
    for sentence in bars::name_definitions(&report.swept) {
        report.notes.push(("name", sentence));
    }
    for variant in &sweep.cells {
        let label = &variant.label;
        if !variant.shares_faults {
            let text = format!(
                "{label} differs from {} in its input, faults or operations, so they do not share \
                 faults",
                sweep.cells[0].label
            );
            report.notes.push(("faults", text));
        }
    }
}

/// Prefixes a note with the variant and the seed of the first run to which it applies.
fn first_with(run: &SweepRun, text: &str) -> String {
    format!("{}, first with seed {}: {text}", run.row.at.join(", "), run.row.seed)
}

/// Adds a run to the report. The first failed and the first inconclusive run of each variant get a
/// note.
pub(super) fn add_run(run: SweepRun, report: &mut SweepReport<'_>, folder: Option<&Path>) {
    let (row, names) = (&run.row, Names::new(&run.scenario, &run.topology));
    let mut note = |label, text: String| report.notes.push((label, first_with(&run, &text)));
    let point = &mut report.swept.points[row.cell];
    let is_first = point.runs.iter().all(|earlier| earlier.facts.verdict != row.facts.verdict);
    if is_first && let Some(violation) = run.outcome.violations().first() {
        note("failed", names.finding(&violation.finding));
        report.replays.push(save_case(&run, folder).unwrap_or_else(|why| why.to_string()));
    } else if is_first && let Some(reason) = run.outcome.inconclusive_reason() {
        note("inconclusive", names.inconclusive_reason(reason));
    }
    point.runs.push(run.row);
}

/// Saves a failed run as a case, and returns the command that replays it.
fn save_case(run: &SweepRun, folder: Option<&Path>) -> Result<String, Diagnostic> {
    let path = files::case_path(&run.scenario, &run.outcome);
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let label = safe_name(&run.row.at.join("-"));
    let name = name.replace(".case.json", &format!("-{label}.case.json"));
    let path = folder.map_or_else(|| path.with_file_name(&name), |folder| folder.join(&name));
    let kind = Kind::of_scenario(&run.scenario).name();
    files::save_case(&run.scenario, &run.outcome, kind, Some(&path))?;
    Ok(shell::replay(&path))
}

fn repeat_arguments(args: &SweepArgs, seeds: &Range<u64>) -> Vec<String> {
    let mut words = vec!["sweep".to_string()];
    words.extend(args.scenarios.iter().cloned());
    let recovery = (!args.recovery.is_empty()).then(|| args.recovery.join(","));
    words.extend(shell::options("recovery", recovery));
    words.extend(shell::options("set", &args.settings));
    words.extend(shell::options("against", &args.against));
    words.extend(shell::options("bug", &args.bugs));
    words.extend(shell::options("seeds", [format!("{seeds:?}")]));
    words
}
