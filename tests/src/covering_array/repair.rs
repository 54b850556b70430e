//! Adds new alternatives to the covering array without a full search, so that all other jobs stay
//! the same.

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
///
/// # Errors
/// If no job can take an alternative, or the array cannot be written.
pub fn add_alternatives() -> Fallible<()> {
    let path = root().join(ARRAY_FILE);
    let mut lines = Vec::from_iter(fs::read_to_string(&path)?.lines().map(String::from));
    let draw = |seed| GeneratedJob::draw_among(seed, &|_| true);
    let mut jobs = Vec::from_iter((0..FIRST_SEEDS).map(draw));
    let offered = BTreeSet::from_iter(jobs.iter().flat_map(|job| job.offered.clone()));
    let missing = Vec::from_iter(offered.into_iter().filter(|feature| count(&jobs, feature) == 0));
    for wanted in &missing {
        let (offering, others): (Vec<_>, Vec<_>) =
            (0..jobs.len()).partition(|at| jobs[*at].offered.contains(wanted));
        // Choosing the features that all offering jobs share leads another job to the same offer.
        let features = offering.iter().map(|at| jobs[*at].features.clone());
        let mut shared = features.reduce(|shared, next| &shared & &next).unwrap_or_default();
        shared.retain(|(dimension, _)| *dimension != wanted.0);
        for at in offering.into_iter().chain(others.into_iter().rev()) {
            if count(&jobs, wanted) == JOBS_PER_ALTERNATIVE {
                break;
            }
            let Some((row, job)) = steer(at as u64, *wanted, &shared) else { continue };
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

/// Returns the row with which a job chooses `wanted` and `shared`, and otherwise repeats its old
/// choices.
fn steer(
    seed: u64,
    wanted: Feature,
    shared: &BTreeSet<Feature>,
) -> Option<(ArrayRow, GeneratedJob)> {
    let (old, marks) = (ArrayRow::of_seed(seed), RefCell::new(BTreeSet::new()));
    let steered = GeneratedJob::draw_with(seed, &|_| true, &[], &|offer| {
        let mut features =
            offer.candidates.iter().map(|candidate| (offer.dimension, candidate.name));
        let at = features.position(|feature| feature == wanted || shared.contains(&feature));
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
