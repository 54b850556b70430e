//! `merge`: combines the run folders of a campaign that ran in shards.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::campaign::Shard;
use stormglass_topologies::Registry;

use super::failures::{self, Explainer};
use super::manifest::{Manifest, SavedScenario};
use super::row::RunRow;
use super::{ReportOptions, ScenarioResults};
use crate::cli::values::{seeds, shard};
use crate::cli::{CommandResult, Error, MergeArgs};
use crate::command::folder::{self, CommandEnd, Folder, Manifest as _};
use crate::command::sweep::merge as sweep;
use crate::files::Files;

#[cfg(test)]
mod tests;

/// A row with its original text and its folder.
struct SourcedRow<'a> {
    row: RunRow,
    line: String,
    folder: &'a Path,
}

/// The campaign that all shards together were to run.
struct MergedCampaign {
    manifest: Manifest,
    ranges: Vec<Range<u64>>,
    /// Seeds of the folders whose campaign ended without interruption. Absent rows among these
    /// seeds are not reported as missing.
    ended: Vec<(Range<u64>, Shard)>,
    /// Limit at which a shard stopped, if any: the time limit or the maximum number of broken runs.
    limit_reached: Option<CommandEnd>,
}

/// Merges run folders.
///
/// # Errors
/// If the folders belong to different campaigns, disagree on a run, or cannot be read or written.
pub fn merge(args: &MergeArgs, registry: &Registry) -> Result<CommandResult, Error> {
    if sweep::is_sweep(args) {
        return sweep::merge(args);
    }
    let campaign = MergedCampaign::read(&args.folders)?;
    let mut rows: BTreeMap<(String, u64), SourcedRow<'_>> = BTreeMap::new();
    for folder in &args.folders {
        folder::read_rows(folder, |row, line| add_row(&mut rows, row, line, folder))?;
    }
    let mut merged = Folder::create(&args.out, &campaign.manifest)?;
    let bugs = crate::command::bugs(&campaign.manifest.bugs)?;
    let mut scenarios = Vec::new();
    for saved in &campaign.manifest.scenarios {
        scenarios.push(load_scenario(saved, &campaign, registry)?);
    }
    for SourcedRow { row, line, .. } in rows.into_values() {
        merged.append_lines(&line)?;
        if let Some(results) = scenarios.iter_mut().find(|done| done.scenario.name == row.scenario)
        {
            results.add(row);
        }
    }
    for folder in &args.folders {
        let times = folder::read_times(folder)?;
        for results in &mut scenarios {
            results.tally.time += times.get(&results.scenario.name).copied().unwrap_or_default();
        }
    }
    let budget = failures::budget(args.no_shrink, None);
    let mut explainer = Explainer { registry, bugs: &bugs, folder: Some(&args.out), budget };
    for results in &mut scenarios {
        explainer.explain(results, &|| false);
        results.tally.missing = format_seed_ranges(&campaign.missing_seeds(results));
    }
    let (junit, json, coverage) = (args.junit.as_deref(), args.json, args.coverage);
    let stop_reason = campaign.limit_reached.map(|end| match end {
        CommandEnd::MaxFail => "stopped at the maximum number of broken runs".to_string(),
        _ => "stopped by the time limit".to_string(),
    });
    let (folder, max_unjudged) = (Some(&*args.out), args.max_unjudged);
    let options = ReportOptions { json, coverage, junit, folder, max_unjudged, stop_reason };
    let mut result = options.report(&scenarios);
    let missing = scenarios.iter().filter(|done| !done.tally.missing.is_empty());
    for ScenarioResults { tally, .. } in missing {
        result.notes.push_str(&format!("missing: {}: {}\n", tally.scenario, tally.missing));
    }
    if scenarios.iter().all(|done| done.tally.missing.is_empty()) {
        merged.write_end(campaign.limit_reached.unwrap_or(CommandEnd::Complete))?;
    }
    Ok(result)
}

impl MergedCampaign {
    fn read(folders: &[PathBuf]) -> Result<MergedCampaign, Diagnostic> {
        let (mut first, mut ranges): (Option<Manifest>, Vec<Range<u64>>) = (None, Vec::new());
        let (mut ended, mut limit_reached) = (Vec::new(), None);
        for folder in folders {
            let manifest = Manifest::read(folder)?;
            let problem = |message| Diagnostic::new(&folder.display().to_string(), message);
            if let Some(differs) = first.as_ref().and_then(|whole| manifest.differs_from(whole)) {
                let message =
                    format!("not of the same campaign as {}: {differs}", folders[0].display());
                return Err(problem(message));
            }
            let shard = shard(&manifest.shard).map_err(problem)?;
            let end = folder::read_end(folder);
            limit_reached = limit_reached.or(end.filter(|end| *end != CommandEnd::Complete));
            for text in &manifest.seeds {
                let range = seeds(text).map_err(problem)?;
                ended.extend(end.map(|_| (range.clone(), shard)));
                ranges.push(range);
            }
            first.get_or_insert(manifest);
        }
        let mut manifest = first.expect("the command line requires a folder");
        let ranges = coalesce(ranges);
        manifest.seeds = ranges.iter().map(|r| format!("{}..{}", r.start, r.end)).collect();
        manifest.shard = "1/1".to_string();
        Ok(MergedCampaign { manifest, ranges, ended, limit_reached })
    }

    /// Returns the seeds that were requested for a scenario but have no row.
    fn missing_seeds(&self, results: &ScenarioResults) -> Vec<Range<u64>> {
        let mut gaps: Vec<Range<u64>> = Vec::new();
        let is_ended = |seed: u64| {
            self.ended.iter().any(|(of, shard)| of.contains(&seed) && shard.contains(seed))
        };
        for seed in self.ranges.iter().cloned().flatten() {
            if results.seeds.contains(&seed) || is_ended(seed) {
                continue;
            }
            match gaps.last_mut() {
                Some(gap) if gap.end == seed => gap.end += 1,
                _ => gaps.push(seed..seed + 1),
            }
        }
        gaps
    }
}

/// Sorts ranges, and merges those that touch or overlap.
fn coalesce(mut ranges: Vec<Range<u64>>) -> Vec<Range<u64>> {
    ranges.sort_by_key(|range| (range.start, range.end));
    let mut out: Vec<Range<u64>> = Vec::new();
    for range in ranges {
        match out.last_mut() {
            Some(last) if range.start <= last.end => last.end = last.end.max(range.end),
            _ => out.push(range),
        }
    }
    out
}

/// Adds a row. An identical duplicate is ignored, and a conflicting one is an error.
fn add_row<'a>(
    rows: &mut BTreeMap<(String, u64), SourcedRow<'a>>,
    row: RunRow,
    line: &str,
    folder: &'a Path,
) -> Result<(), Diagnostic> {
    let key = (row.scenario.clone(), row.seed);
    if let Some(known) = rows.get(&key) {
        if known.line == line {
            return Ok(());
        }
        let message = format!(
            "{} with seed {} has another result here than in {}",
            row.scenario,
            row.seed,
            known.folder.display()
        );
        let help = "the folders were written by different versions of the program";
        return Err(Diagnostic::new(&folder.display().to_string(), message).help(help));
    }
    rows.insert(key, SourcedRow { row, line: line.to_string(), folder });
    Ok(())
}

fn load_scenario(
    saved: &SavedScenario,
    campaign: &MergedCampaign,
    registry: &Registry,
) -> Result<ScenarioResults, Diagnostic> {
    let scenario = Scenario::parse_with(&saved.text, &saved.source, &saved.settings)?;
    let files = Files::of_scenario(&saved.source, &saved.text);
    // The stock binary does not know a user's topology, and then describes failures in less detail.
    let topology = scenario.topology(registry).ok();
    let mut results =
        ScenarioResults::new(scenario, topology, files, campaign.manifest.seeds.join(", "));
    results.tally.wanted = campaign.ranges.iter().map(|range| range.end - range.start).sum();
    Ok(results)
}

/// Formats seed ranges, at most ten of them: `3, 5..9 and 20 more`.
fn format_seed_ranges(gaps: &[Range<u64>]) -> String {
    const MAX_RANGES: usize = 10;
    let format_range = |gap: &Range<u64>| match gap.end - gap.start {
        1 => gap.start.to_string(),
        _ => format!("{}..{}", gap.start, gap.end),
    };
    let first = gaps.iter().take(MAX_RANGES).map(format_range).collect::<Vec<_>>().join(", ");
    match gaps.iter().skip(MAX_RANGES).map(|gap| gap.end - gap.start).sum::<u64>() {
        0 => first,
        rest => format!("{first} and {rest} more"),
    }
}
