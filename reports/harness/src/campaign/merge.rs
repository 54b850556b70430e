//! The `merge` command: combines the run folders of a campaign that ran in shards.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::PathBuf;

use stormglass_runner::parallel::Shard;

use super::args::MergeArgs;
use super::failures::Reproducer;
use super::folder::{self, CommandEnd, Manifest as _, RunFolder};
use super::manifest::CampaignManifest;
use super::results::JobResults;
use super::{job_count, page};
use crate::command::kinds::Kinds;
use crate::command::options::Options;
use crate::exit::{CommandError, CommandResult};
use crate::values;

#[cfg(test)]
mod tests;

/// The whole campaign, reconstructed from the manifests of its shards.
struct MergedCampaign {
    manifest: CampaignManifest,
    seeds: MergedSeeds,
    /// Limit at which a shard stopped, if any: the time limit or the maximum number of failed runs.
    limit_reached: Option<CommandEnd>,
}

/// Merges the rows of the shards into a new run folder, and reports them as one campaign.
///
/// # Errors
/// If the folders belong to different campaigns, disagree on a run, or cannot be read or written.
pub(crate) fn merge(
    args: &MergeArgs,
    kinds: &Kinds,
    options: &Options,
) -> Result<CommandResult, CommandError> {
    let MergedCampaign { manifest, seeds, limit_reached } = MergedCampaign::read(&args.folders)?;
    let mut all_results = Vec::new();
    for saved in &manifest.scenarios {
        let kind = kinds.named(&saved.kind, &args.folders[0].display().to_string())?;
        let job = kind.restore(saved, &manifest.bugs, options)?;
        all_results.push(JobResults::new(job, manifest.seeds.join(", "), seeds.count()));
    }
    let merged = RunFolder::merge(&args.out, &manifest, &args.folders)?;
    folder::read_rows(&args.out, |row, _| JobResults::add(&mut all_results, row))?;
    args.folders.iter().try_for_each(|folder| JobResults::add_times(&mut all_results, folder))?;
    let reproducer = Reproducer {
        bugs: &manifest.bugs,
        folder: Some(&args.out),
        shards: &args.folders,
        shrinks: !args.report.no_shrink,
        jobs: job_count(None),
        is_interrupted: &|| false,
    };
    reproducer.run(&mut all_results)?;
    let mut missing = String::new();
    for JobResults { tally, seeds: recorded, .. } in &mut all_results {
        tally.missing = format_seed_ranges(&seeds.missing(recorded));
        if !tally.missing.is_empty() {
            missing += &format!("missing: {}: {}\n", tally.scenario, tally.missing);
        }
    }
    let stop_reason = limit_reached.map(|end| match end {
        CommandEnd::MaxFail => "stopped at the maximum number of failed runs".to_string(),
        _ => "stopped by the time limit".to_string(),
    });
    let mut result = page::report(&all_results, &args.report, stop_reason, Some(&args.out));
    result.notes += &missing;
    if missing.is_empty() {
        merged.write_end(limit_reached.unwrap_or(CommandEnd::Complete))?;
    }
    Ok(result)
}

impl MergedCampaign {
    fn read(folders: &[PathBuf]) -> Result<MergedCampaign, CommandError> {
        let mut merged = CampaignManifest::read(&folders[0])?;
        let (mut all_seeds, mut limit_reached) = (MergedSeeds::default(), None);
        for folder in folders {
            let manifest = CampaignManifest::read(folder)?;
            let problem = |message| format!("{}: {message}", folder.display());
            if let Some(differs) = manifest.difference(&merged) {
                let message =
                    format!("not from the same campaign as {}: {differs}", folders[0].display());
                return Err(problem(message).into());
            }
            let shard = values::shard(&manifest.shard).map_err(problem)?;
            let end = folder::read_end(folder);
            limit_reached = limit_reached.or(end.filter(|end| *end != CommandEnd::Complete));
            for text in &manifest.seeds {
                all_seeds.add(values::seeds(text).map_err(problem)?, shard, end.is_some());
            }
        }
        merged.seeds = all_seeds.ranges.iter().map(|range| format!("{range:?}")).collect();
        merged.shard = Shard::WHOLE.to_string();
        Ok(MergedCampaign { manifest: merged, seeds: all_seeds, limit_reached })
    }
}

/// The union of the seed ranges that the shards were asked to run.
#[derive(Clone, Debug, Default)]
struct MergedSeeds {
    /// Sorted and disjoint.
    ranges: Vec<Range<u64>>,
    /// Seeds of the shards that ended without interruption. A limit may have kept some of them
    /// from running, but they are not missing.
    ended: Vec<(Range<u64>, Shard)>,
}

impl MergedSeeds {
    /// Adds the seed range that was given to `shard`.
    fn add(&mut self, seeds: Range<u64>, shard: Shard, has_ended: bool) {
        if has_ended {
            self.ended.push((seeds.clone(), shard));
        }
        self.ranges.push(seeds);
        self.ranges = coalesce(std::mem::take(&mut self.ranges));
    }

    fn count(&self) -> u64 {
        self.ranges.iter().map(|range| range.end - range.start).sum()
    }

    /// Returns the seeds that an interrupted or absent shard did not run.
    fn missing(&self, recorded: &BTreeSet<u64>) -> Vec<Range<u64>> {
        let mut gaps: Vec<Range<u64>> = Vec::new();
        let is_ended = |seed: u64| {
            self.ended.iter().any(|(range, shard)| range.contains(&seed) && shard.contains(seed))
        };
        for seed in self.ranges.iter().cloned().flatten() {
            if recorded.contains(&seed) || is_ended(seed) {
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
