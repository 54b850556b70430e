//! The `merge` command: combines the run folders of a campaign that ran in shards.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;
use std::path::PathBuf;

use stormglass_runner::parallel::Shard;

use super::args::{MergeArgs, ReportArgs};
use super::baseline::Baseline;
use super::failures::Reproducer;
use super::folder::{self, CommandEnd, Manifest as _, RunFolder};
use super::manifest::CampaignManifest;
use super::results::{JobResults, tell_apart};
use super::tally::FailureGroup;
use super::totals::{self, Recorder};
use super::{job_count, page};
use crate::command::job_reference::JobReference;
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

/// Sums the totals of the shards in a new run folder, and reports them as one campaign. The shards
/// are read one at a time.
///
/// # Errors
/// If the folders belong to different campaigns, overlap in part, or cannot be read or written.
pub(crate) fn merge(
    args: &MergeArgs,
    kinds: &Kinds,
    options: &Options,
) -> Result<CommandResult, CommandError> {
    let mut report = args.report.clone();
    let MergedCampaign { manifest, seeds, limit_reached } =
        MergedCampaign::read(&args.folders, &mut report)?;
    let mut baseline = Baseline::read(report.baseline.as_deref(), report.update_baseline)?;
    let mut all_results = Vec::new();
    for (saved, json) in manifest.scenarios.iter().zip(&manifest.references) {
        let kind = kinds.named(&saved.kind, &args.folders[0].display().to_string())?;
        let job = kind.restore(saved, &manifest.bugs, options)?;
        let mut reference = JobReference::from_json(json, "".as_ref(), options)?;
        if let Some(id) = json.get("id") {
            reference.id = serde_json::from_value(id.clone())?;
        }
        let mut results = JobResults::new(job, reference, &manifest.bugs, Some(&args.out));
        (results.tally.seeds, results.tally.wanted) = (manifest.seeds.join(", "), seeds.count());
        all_results.push(results);
    }
    tell_apart(&mut all_results);
    baseline.apply_to(&mut all_results);
    let mut recorded = vec![BTreeSet::new(); all_results.len()];
    let shards = add_shards(&args.folders, &mut all_results, &mut recorded)?;
    let mut merged = RunFolder::create(&args.out, &manifest)?;
    shards.iter().try_for_each(|(shard, bytes)| merged.rows.append_rows(shard, *bytes))?;
    let mut missing = String::new();
    for (JobResults { tally, .. }, recorded) in all_results.iter_mut().zip(recorded) {
        tally.missing = format_seed_ranges(&seeds.missing(&recorded));
        recorded.into_iter().for_each(|seed| tally.done.push(seed));
        if !tally.missing.is_empty() {
            missing += &format!("missing: {}: {}\n", tally.scenario, tally.missing);
        }
    }
    let mut recorder = Recorder::new(merged, all_results.iter().map(|results| &results.tally));
    all_results.first().map_or(Ok(()), |first| recorder.save(0, &first.tally))?;
    let reproducer = Reproducer {
        writes_pages: true,
        shards: &args.folders,
        shrinks: !report.no_shrink,
        jobs: job_count(None),
        is_interrupted: &|| false,
    };
    reproducer.run(&mut all_results)?;
    let end = limit_reached.unwrap_or(CommandEnd::Complete);
    baseline.conclude(&mut all_results, &report, Some(end))?;
    let stop_reason = limit_reached.map(|end| match end {
        CommandEnd::MaxFail => "stopped at the maximum number of failed runs".to_string(),
        _ => "stopped by the time limit".to_string(),
    });
    let mut result = page::report(&all_results, &report, stop_reason, Some(&args.out));
    result.notes += &missing;
    if missing.is_empty() {
        recorder.folder.write_end(end)?;
    }
    Ok(result)
}

/// Adds the totals of each folder to the results, and its seeds to those `recorded` for each job. A
/// folder is skipped if larger ones have all its seeds. Returns the others, with the lengths of
/// their rows.
fn add_shards<'a>(
    folders: &'a [PathBuf],
    all_results: &mut [JobResults],
    recorded: &mut [BTreeSet<u64>],
) -> Result<Vec<(&'a PathBuf, u64)>, CommandError> {
    let mut by_size = Vec::new();
    for folder in folders {
        let runs: u64 = totals::read(folder)?.jobs.iter().map(|tally| tally.runs).sum();
        by_size.push((Reverse(runs), folder));
    }
    by_size.sort();
    let mut added = Vec::new();
    for (Reverse(runs), folder) in by_size {
        let (shard, mut repeated, mut has_own_failure) = (totals::read(folder)?, 0, false);
        for ((tally, seeds), results) in shard.jobs.iter().zip(&mut *recorded).zip(&*all_results) {
            repeated += tally.done.iter().filter(|seed| !seeds.insert(*seed)).count() as u64;
            let is_seen = |new: &FailureGroup| {
                results.tally.failures.iter().any(|group| group.signature == new.signature)
            };
            has_own_failure |= !tally.failures.iter().all(is_seen);
        }
        if repeated == 0 {
            let jobs = all_results.iter_mut().zip(shard.jobs);
            jobs.for_each(|(results, tally)| results.tally.merge(tally));
            added.push((folder, shard.row_bytes));
        } else if repeated < runs || has_own_failure {
            return Err(format!(
                "{}: other folders have {repeated} of its {runs} runs, which would count twice\n\
                 help: merge folders whose seeds do not overlap",
                folder.display()
            )
            .into());
        } else {
            let jobs = all_results.iter_mut().zip(shard.jobs);
            jobs.for_each(|(results, tally)| results.tally.add_pinned(tally.pinned));
        }
    }
    Ok(added)
}

impl MergedCampaign {
    /// Reads the manifests, and adds the baseline and the policy of any shard to `report`.
    fn read(folders: &[PathBuf], report: &mut ReportArgs) -> Result<MergedCampaign, CommandError> {
        let mut merged = CampaignManifest::read(&folders[0])?;
        let (mut all_seeds, mut limit_reached) = (MergedSeeds::default(), None);
        let has_own_baseline = report.baseline.is_some();
        for folder in folders {
            let manifest = CampaignManifest::read(folder)?;
            let problem = |message| format!("{}: {message}", folder.display());
            if let Some(differs) = manifest.difference(&merged) {
                let message =
                    format!("not from the same campaign as {}: {differs}", folders[0].display());
                return Err(problem(message).into());
            }
            report.policy.allow_untested.extend(manifest.policy.allow_untested);
            report.policy.require.extend(manifest.policy.require);
            if let Some(path) = manifest.baseline.filter(|_| !has_own_baseline)
                && *report.baseline.get_or_insert(path.clone()) != path
            {
                let message = "it has another baseline\nhelp: choose one with --baseline FILE";
                return Err(problem(message.into()).into());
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
        for names in [&mut report.policy.allow_untested, &mut report.policy.require] {
            *names = BTreeSet::from_iter(names.drain(..)).into_iter().collect();
        }
        (merged.baseline, merged.policy) = (report.baseline.clone(), report.policy.clone());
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
