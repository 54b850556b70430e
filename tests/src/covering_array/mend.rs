//! Adds new alternatives to the array without a search. All other jobs stay as they are.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs;

use stormglass_generators::jobs::choice::ArrayRow;
use stormglass_generators::jobs::{Feature, GeneratedJob};

use super::{ARRAY_FILE, FIRST_SEEDS};
use crate::Fallible;
use crate::sources::root;

const JOBS_PER_ALTERNATIVE: usize = 2;

/// Steers some of the first jobs to each named alternative that they lack.
pub fn add_alternatives() -> Fallible<()> {
    let path = root().join(ARRAY_FILE);
    let mut lines = Vec::from_iter(fs::read_to_string(&path)?.lines().map(String::from));
    let draw = |seed| GeneratedJob::draw_among(seed, &|_| true);
    let mut jobs = Vec::from_iter((0..FIRST_SEEDS).map(draw));
    let offered = BTreeSet::from_iter(jobs.iter().flat_map(|job| job.offered.clone()));
    let missing = Vec::from_iter(offered.into_iter().filter(|feature| count(&jobs, feature) == 0));
    for wanted in &missing {
        for at in 0..jobs.len() {
            if !jobs[at].offered.contains(wanted) || count(&jobs, wanted) == JOBS_PER_ALTERNATIVE {
                continue;
            }
            let Some((row, job)) = steer(at as u64, *wanted) else { continue };
            if jobs[at].features.difference(&job.features).all(|lost| count(&jobs, lost) > 1) {
                (lines[at + 1], jobs[at]) = (format!("{at}:{row}"), job);
                println!("{wanted:?} is in row {}", lines[at + 1]);
            }
        }
    }
    fs::write(path, lines.join("\n") + "\n")?;
    match missing.iter().find(|feature| count(&jobs, feature) == 0) {
        Some(feature) => Err(format!("no job has room for {feature:?}: refresh `pairs`").into()),
        None => Ok(()),
    }
}

fn count(jobs: &[GeneratedJob], feature: &Feature) -> usize {
    jobs.iter().filter(|job| job.features.contains(feature)).count()
}

/// Returns the row with which a job takes an alternative, and else makes its old choices.
fn steer(seed: u64, wanted: Feature) -> Option<(ArrayRow, GeneratedJob)> {
    let (old, marks) = (ArrayRow::of_seed(seed), RefCell::new(BTreeSet::new()));
    let steered = GeneratedJob::draw_with(seed, &|_| true, &[], &|offer| {
        let mut candidates = offer.candidates.iter();
        let at = candidates.position(|candidate| (offer.dimension, candidate.name) == wanted);
        let at = at.unwrap_or_else(|| old.choose(offer));
        if at != offer.favourite() {
            marks.borrow_mut().insert(offer.candidates[at].mark);
        }
        at
    });
    steered.ok()?;
    let row = ArrayRow::new(Vec::from_iter(marks.into_inner()));
    let job = GeneratedJob::draw_with(seed, &|_| true, &[], &|offer| row.choose(offer)).ok()?;
    job.features.contains(&wanted).then_some((row, job))
}
