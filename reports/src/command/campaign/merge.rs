//! `merge`: the run folders of a campaign that ran in shards, as one.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};

use stormglass_format::problem::Problem;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::campaign::Shard;
use stormglass_topologies::Registry;

use super::failures::{self, Explainer};
use super::manifest::{Manifest, Written};
use super::row::Row;
use super::{Done, Show};
use crate::cli::values::{seeds, shard};
use crate::cli::{CommandResult, Error, MergeArgs};
use crate::command::folder::{self, End, Folder, Manifest as _};
use crate::command::sweep::merge as sweep;
use crate::files::Files;

#[cfg(test)]
mod tests;

/// A row, and the folder that it comes from.
struct Known<'a> {
    row: Row,
    line: String,
    folder: &'a Path,
}

/// What all folders together were to run.
struct Whole {
    manifest: Manifest,
    ranges: Vec<Range<u64>>,
    /// Seeds of folders whose campaign ended by itself: where it has no row, it was not to run.
    ended: Vec<(Range<u64>, Shard)>,
    /// Whether a campaign ended at its time limit or its maximum of broken runs.
    limited: Option<End>,
}

/// Merges run folders.
///
/// # Errors
/// If they are not of one campaign, do not agree on a run, or cannot be read or written.
pub fn merge(args: &MergeArgs, registry: &Registry) -> Result<CommandResult, Error> {
    if sweep::is_sweep(args) {
        return sweep::merge(args);
    }
    let whole = Whole::read(&args.folders)?;
    let mut rows: BTreeMap<(String, u64), Known<'_>> = BTreeMap::new();
    for folder in &args.folders {
        folder::read(folder, |row, line| add(&mut rows, row, line, folder))?;
    }
    let mut merged = Folder::begin(&args.out, &whole.manifest)?;
    let bugs = crate::command::bugs(&whole.manifest.bugs)?;
    let mut done = Vec::new();
    for written in &whole.manifest.scenarios {
        done.push(scenario(written, &whole, registry)?);
    }
    for Known { row, line, .. } in rows.into_values() {
        merged.write(&line)?;
        if let Some(done) = done.iter_mut().find(|done| done.scenario.name == row.scenario) {
            done.add(row);
        }
    }
    for folder in &args.folders {
        let times = folder::times(folder)?;
        for one in &mut done {
            one.tally.time += times.get(&one.scenario.name).copied().unwrap_or_default();
        }
    }
    let budget = failures::budget(args.no_shrink, None);
    let mut explainer = Explainer { registry, bugs: &bugs, folder: Some(&args.out), budget };
    for one in &mut done {
        explainer.explain(one, &|| false);
        one.tally.missing = listed(&whole.missing(one));
    }
    let (junit, json, coverage) = (args.junit.as_deref(), args.json, args.coverage);
    let stopped = whole.limited.map(|end| match end {
        End::MaxFail => "stopped at the maximum number of broken runs".to_string(),
        _ => "stopped by the time limit".to_string(),
    });
    let (folder, unjudged) = (Some(&*args.out), args.max_unjudged);
    let show = Show { json, coverage, junit, folder, unjudged, stopped };
    let mut answer = show.answer(&done);
    let missing = done.iter().filter(|done| !done.tally.missing.is_empty());
    for Done { tally, .. } in missing {
        answer.notes.push_str(&format!("missing: {}: {}\n", tally.scenario, tally.missing));
    }
    if done.iter().all(|done| done.tally.missing.is_empty()) {
        merged.end(whole.limited.unwrap_or(End::Complete))?;
    }
    Ok(answer)
}

impl Whole {
    fn read(folders: &[PathBuf]) -> Result<Whole, Problem> {
        let (mut whole, mut ranges): (Option<Manifest>, Vec<Range<u64>>) = (None, Vec::new());
        let (mut ended, mut limited) = (Vec::new(), None);
        for folder in folders {
            let its = Manifest::read(folder)?;
            let problem = |message| Problem::new(&folder.display().to_string(), message);
            if let Some(differs) = whole.as_ref().and_then(|whole| its.differs_from(whole)) {
                let message =
                    format!("not of the same campaign as {}: {differs}", folders[0].display());
                return Err(problem(message));
            }
            let shard = shard(&its.shard).map_err(problem)?;
            let end = folder::end(folder);
            limited = limited.or(end.filter(|end| *end != End::Complete));
            for text in &its.seeds {
                let range = seeds(text).map_err(problem)?;
                ended.extend(end.map(|_| (range.clone(), shard)));
                ranges.push(range);
            }
            whole.get_or_insert(its);
        }
        let mut manifest = whole.expect("the command line requires a folder");
        let ranges = together(ranges);
        manifest.seeds = ranges.iter().map(|r| format!("{}..{}", r.start, r.end)).collect();
        manifest.shard = "1/1".to_string();
        Ok(Whole { manifest, ranges, ended, limited })
    }

    /// The seeds that a scenario was to run and has no row of.
    fn missing(&self, done: &Done) -> Vec<Range<u64>> {
        let mut gaps: Vec<Range<u64>> = Vec::new();
        let is_ended =
            |seed: u64| self.ended.iter().any(|(of, shard)| of.contains(&seed) && shard.has(seed));
        for seed in self.ranges.iter().cloned().flatten() {
            if done.seeds.contains(&seed) || is_ended(seed) {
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

/// Ranges in order; those that touch each other become one.
fn together(mut ranges: Vec<Range<u64>>) -> Vec<Range<u64>> {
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

/// Adds a row, unless another folder has the same.
fn add<'a>(
    rows: &mut BTreeMap<(String, u64), Known<'a>>,
    row: Row,
    line: &str,
    folder: &'a Path,
) -> Result<(), Problem> {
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
        return Err(Problem::new(&folder.display().to_string(), message).help(help));
    }
    rows.insert(key, Known { row, line: line.to_string(), folder });
    Ok(())
}

fn scenario(written: &Written, whole: &Whole, registry: &Registry) -> Result<Done, Problem> {
    let scenario = Scenario::parse_with(&written.text, &written.source, &written.settings)?;
    let files = Files::of(&written.source, &written.text);
    // The stock program does not know a user's topology: it describes failures in fewer words.
    let topology = scenario.topology(registry).ok();
    let mut done = Done::new(scenario, topology, files, whole.manifest.seeds.join(", "));
    done.tally.wanted = whole.ranges.iter().map(|range| range.end - range.start).sum();
    Ok(done)
}

/// Seeds as people write them, at most ten ranges: `3, 5..9 and 20 more`.
fn listed(gaps: &[Range<u64>]) -> String {
    const RANGES: usize = 10;
    let words = |gap: &Range<u64>| match gap.end - gap.start {
        1 => gap.start.to_string(),
        _ => format!("{}..{}", gap.start, gap.end),
    };
    let first = gaps.iter().take(RANGES).map(words).collect::<Vec<_>>().join(", ");
    match gaps.iter().skip(RANGES).map(|gap| gap.end - gap.start).sum::<u64>() {
        0 => first,
        rest => format!("{first} and {rest} more"),
    }
}
