//! `merge`: combines the run folders of a campaign that ran in shards.

use std::ops::Range;
use std::path::{Path, PathBuf};

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_studies::campaign::manifest::{CampaignManifest, SavedScenario};
use stormglass_studies::campaign::merge::{MergedRows, MergedSeeds, RowConflict};
use stormglass_topologies::Registry;

use super::failures::{self, Explainer};
use super::manifest;
use super::report::ReportOptions;
use super::results::ScenarioResults;
use crate::cli::values::{seeds, shard};
use crate::command::campaign::args::MergeArgs;
use crate::command::folder::{self, CommandEnd, Folder, Manifest as _};
use crate::command::result::{CommandResult, Error};
use crate::command::studies::sweep::merge as sweep;
use crate::files::Files;

#[cfg(test)]
mod tests;

/// The campaign that all shards together were to run.
struct MergedCampaign {
    manifest: CampaignManifest,
    seeds: MergedSeeds,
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
    let mut rows = MergedRows::default();
    for folder in &args.folders {
        folder::read_rows(folder, |row, line| {
            rows.add(row, line, folder.as_path())
                .map_err(|conflict| describe_conflict(conflict, folder))
        })?;
    }
    let mut merged = Folder::create(&args.out, &campaign.manifest)?;
    let bugs = crate::command::bugs(&campaign.manifest.bugs)?;
    let mut scenarios = Vec::new();
    for saved in &campaign.manifest.scenarios {
        scenarios.push(load_scenario(saved, &campaign)?);
    }
    for (row, line) in rows.into_rows() {
        merged.append_lines(&line)?;
        if let Some(results) = scenarios.iter_mut().find(|done| done.scenario.name == row.scenario)
        {
            results.add(row);
        }
    }
    for folder in &args.folders {
        let times = folder::read_times(folder)?;
        for results in &mut scenarios {
            results.time += times.get(&results.scenario.name).copied().unwrap_or_default();
        }
    }
    let budget = failures::budget(args.no_shrink, None);
    let mut explainer = Explainer { registry, bugs: &bugs, folder: Some(&args.out), budget };
    for results in &mut scenarios {
        explainer.explain(results, &|| false);
        results.tally.missing = format_seed_ranges(&campaign.seeds.missing(&results.seeds));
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
        let mut first: Option<CampaignManifest> = None;
        let (mut all_seeds, mut limit_reached) = (MergedSeeds::default(), None);
        for folder in folders {
            let manifest = CampaignManifest::read(folder)?;
            let problem = |message| Diagnostic::new(&folder.display().to_string(), message);
            if let Some(difference) = first.as_ref().and_then(|whole| manifest.difference(whole)) {
                let differs = manifest::describe(difference);
                let message =
                    format!("not of the same campaign as {}: {differs}", folders[0].display());
                return Err(problem(message));
            }
            let shard = shard(&manifest.shard).map_err(problem)?;
            let end = folder::read_end(folder);
            limit_reached = limit_reached.or(end.filter(|end| *end != CommandEnd::Complete));
            for text in &manifest.seeds {
                all_seeds.add(seeds(text).map_err(problem)?, shard, end.is_some());
            }
            first.get_or_insert(manifest);
        }
        let mut manifest = first.expect("the command line requires a folder");
        let ranges = all_seeds.ranges();
        manifest.seeds = ranges.iter().map(|r| format!("{}..{}", r.start, r.end)).collect();
        manifest.shard = "1/1".to_string();
        Ok(MergedCampaign { manifest, seeds: all_seeds, limit_reached })
    }
}

fn describe_conflict(conflict: RowConflict<&Path>, folder: &Path) -> Diagnostic {
    let RowConflict { scenario, seed, earlier } = conflict;
    let earlier = earlier.display();
    let message = format!("{scenario} with seed {seed} has another result here than in {earlier}");
    let help = "the folders were written by different versions of the program";
    Diagnostic::new(&folder.display().to_string(), message).help(help)
}

fn load_scenario(
    saved: &SavedScenario,
    campaign: &MergedCampaign,
) -> Result<ScenarioResults, Diagnostic> {
    let scenario = Scenario::parse_with(&saved.text, &saved.source, &saved.settings)?;
    let files = Files::of_scenario(&saved.source, &saved.text);
    let mut results = ScenarioResults::new(scenario, files, campaign.manifest.seeds.join(", "));
    results.tally.wanted = campaign.seeds.count();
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
