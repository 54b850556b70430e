//! The corpus: stored jobs that come first in `general`, because they reach the most per unit of
//! cost.
//!
//! A job is stored as its [`Recipe`], so it stays valid when the scenario format changes. A change
//! of the generator alters some of the jobs, though, and the corpus slowly loses its advantage.
//! `cargo xtask corpus` then grows a new one.

use std::fmt;

use stormglass_sim::draw::RandomStream;

use super::choice::{Feature, Offer};
use super::draft::Draft;
use super::series::Series;
use super::{cluster, keys};

/// A comment line, and then one recipe for each of the first seeds.
const CORPUS: &str = include_str!("corpus.txt");

/// A freshly drawn job, and the mutations that are applied to it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Recipe {
    /// Number of the fresh job.
    pub job: u64,
    /// The seed of each mutation.
    pub mutations: Vec<u64>,
}

impl Recipe {
    /// Returns the number of seeds that the corpus occupies. Fresh jobs follow, from number 0 on.
    pub fn stored() -> u64 {
        CORPUS.lines().count() as u64 - 1
    }

    /// Returns the recipe of a fresh job without mutations.
    pub const fn fresh(job: u64) -> Recipe {
        Recipe { job, mutations: Vec::new() }
    }

    /// Returns the recipe of a seed of `general`.
    pub fn of_seed(seed: u64) -> Recipe {
        if let Some(job) = seed.checked_sub(Recipe::stored()) {
            return Recipe::fresh(job);
        }
        let line = CORPUS.lines().nth(seed as usize + 1).unwrap_or_default();
        let mut numbers = line.split(' ').map(|word| word.parse().expect("the corpus has numbers"));
        Recipe { job: numbers.next().unwrap_or_default(), mutations: numbers.collect() }
    }
}

impl fmt::Display for Recipe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.job)?;
        self.mutations.iter().try_for_each(|mutation| write!(f, " {mutation}"))
    }
}

/// Changes the faults or the settings of a finished job. An invalid change has no effect.
pub(super) fn mutate(draft: &mut Draft<'_>, mutation: u64) {
    if !cluster::can_mutate(draft) {
        return;
    }
    // A mutation may combine what the job's series keeps apart.
    draft.position.series = Series::Large;
    draft.allowed = &|(_, name): Feature| name != "none";
    draft.chooser = &|offer: &Offer<'_>| offer.favourite();
    (draft.attempt_hash, draft.random) = (mutation, RandomStream::new(mutation, &[]));
    let mut mutant = draft.clone();
    match mutant.between(0, 9) {
        0..=2 => cluster::add_interruption(&mut mutant),
        3..=7 => cluster::add_alternative(&mut mutant),
        8 => remove_fault(&mut mutant),
        _ => _ = keys::draw(&mut mutant),
    }
    if mutant.validate(draft.overrides).is_ok() {
        *draft = mutant;
    }
}

fn remove_fault(draft: &mut Draft<'_>) {
    let list = draft.job.settings.get("fault").cloned().unwrap_or_default();
    let mut lines = Vec::from_iter(list.lines());
    // The first and the last line have the brackets, and one fault must remain.
    if lines.len() > 3 {
        lines.remove(draft.between(1, lines.len() as u64 - 2) as usize);
        draft.set("fault", lines.join("\n"));
    }
}
