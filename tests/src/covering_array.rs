//! Computes the covering array of generated jobs: the choices with which the first seeds cover
//! every alternative, and the pairs of alternatives listed in `pairs`. Here a seed is the number of
//! a large job.
//!
//! The search is greedy, one seed after the other, as in AETG (Cohen et al., 1997). Existing
//! libraries need all dimensions and constraints in advance, whereas here both are discovered only
//! while jobs are drawn.
//!
//! A pair is feasible (it *can meet*) if some valid job had it. Before a pair is considered
//! infeasible, the search tries to force jobs to have it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;

use stormglass_format::problem::Diagnostic;
use stormglass_generators::jobs::GeneratedJob;
use stormglass_generators::jobs::choice::ArrayRow;

use self::coverage::{Coverage, Pair, Strategy};
use self::pairs::GROUPS;
pub use self::pairs::paired_dimensions;
pub use self::ranking::FIRST_SEEDS;
use self::ranking::{Aim, Greedy, URGENT_FROM};
pub use self::repair::add_alternatives;
use crate::Fallible;
use crate::sources::root;

mod coverage;
mod pairs;
mod ranking;
mod repair;

/// Number of seeds that the array steers.
const ARRAY_SEEDS: u64 = 1_000;
/// Maximum number of seeds that aim at one missing alternative or pair.
const SEEDS_PER_TARGET: u32 = 3;
/// Maximum number of jobs in one attempt to force a pair. The attempt ends once both alternatives
/// were offered.
const DRAWS_PER_TRY: u32 = 3;

const ARRAY_FILE: &str = "scenarios/generators/src/jobs/array.txt";
const HEADER: &str =
    "# Written by `cargo xtask refresh pairs`: each seed with the marks of its steered choices.\n";
/// The page with the table of pairs, and the beginning of that table.
const GUIDE_FILE: &str = "reports/guide/find-a-bug.md";
const TABLE_START: &str = "| pairs | all | can meet |";

/// Draws a few thousand jobs without running them. Writes the array, and its table in the guide.
///
/// # Errors
/// If a file cannot be written, or a draw gives no valid job.
pub fn refresh() -> Fallible<()> {
    let mut search = Search::default();
    // A first pass discovers the alternatives, and most of the feasible pairs.
    for seed in 0..FIRST_SEEDS {
        search.steer(seed, &[]);
        search.coverage.record_job(Some(seed));
    }
    search.force_pairs(|pair| GROUPS[pair.group].is_required);
    search.coverage.forget_seeds();
    let mut text = HEADER.to_string();
    for seed in 0..ARRAY_SEEDS {
        text += &format!("{seed}:{}\n", search.add_seed(seed));
    }
    fs::write(root().join(ARRAY_FILE), text)?;

    search.force_pairs(|pair| !pair.was_forced);
    print_missing(&search.coverage);
    let page = fs::read_to_string(root().join(GUIDE_FILE))?;
    let old_table = page.split("\n\n").find(|part| part.starts_with(TABLE_START));
    let old_table = old_table.ok_or(format!("{GUIDE_FILE} lacks the table `{TABLE_START}`"))?;
    fs::write(root().join(GUIDE_FILE), page.replace(old_table, &table(&search.coverage)))?;

    for problem in &search.failures {
        println!("{problem}");
    }
    match search.failures.len() {
        0 => Ok(()),
        count => Err(format!("{count} draws gave no valid job; each is a defect").into()),
    }
}

#[derive(Default)]
struct Search {
    coverage: Coverage,
    /// Number of seeds that have aimed at an alternative or a pair.
    aimed: BTreeMap<Vec<usize>, u32>,
    failures: Vec<Diagnostic>,
}

impl Search {
    /// Draws the current job of the coverage. After a failure that job has no choices.
    fn draw(&mut self, seed: u64, strategy: &Strategy<'_>) {
        self.coverage.draws += 1;
        let coverage = RefCell::new(&mut self.coverage);
        let job = GeneratedJob::draw_with(seed, &|_| true, &[], &|offer| {
            coverage.borrow_mut().choose(offer, strategy)
        });
        self.coverage.keep_steps(job.as_ref().map_or(0, |job| job.choices));
        self.failures.extend(job.err());
    }

    fn steer(&mut self, seed: u64, targets: &[usize]) -> ArrayRow {
        let greedy = Greedy::new(&self.coverage, seed, targets);
        self.draw(seed, &|coverage, offer, known| greedy.choose(coverage, offer, known));
        self.coverage.record_row()
    }

    fn add_seed(&mut self, seed: u64) -> ArrayRow {
        let targets = self.next_targets(seed).unwrap_or_default();
        let row = self.steer(seed, &targets);
        // Only the job that a campaign draws from the row counts.
        self.draw(seed, &|_, offer, _| row.choose(offer));
        self.coverage.record_job(Some(seed));
        row
    }

    /// Returns a named alternative or a required pair that greedy choices have missed.
    fn next_targets(&mut self, seed: u64) -> Option<Vec<usize>> {
        let Coverage { alternatives, pairs, .. } = &self.coverage;
        let mut missing: Vec<Vec<usize>> = Vec::new();
        if seed >= URGENT_FROM {
            let named = (0..alternatives.len()).filter(|at| !alternatives[*at].is_part);
            missing
                .extend(named.filter(|at| alternatives[*at].usage.seeds == 0).map(|at| vec![at]));
        }
        if seed >= ARRAY_SEEDS / 2 {
            let open = pairs.iter().filter(|pair| pair.is_open() && GROUPS[pair.group].is_required);
            missing.extend(open.map(|pair| vec![pair.earlier, pair.later]));
        }
        let targets = missing.into_iter().min_by_key(|targets| self.aimed.get(targets).copied())?;
        let seeds = self.aimed.entry(targets.clone()).or_default();
        *seeds += 1;
        (*seeds <= SEEDS_PER_TARGET).then_some(targets)
    }

    /// Tries to force the wanted pairs that no job has had yet.
    fn force_pairs(&mut self, is_wanted: fn(&Pair) -> bool) {
        let pairs = &self.coverage.pairs;
        let wanted = Vec::from_iter((0..pairs.len()).filter(|at| is_wanted(&pairs[*at])));
        for at in wanted {
            let Pair { earlier, later, has_met, .. } = self.coverage.pairs[at];
            if !has_met {
                self.coverage.pairs[at].was_forced = true;
                self.force(&[earlier, later]);
            }
        }
    }

    fn force(&mut self, targets: &[usize]) {
        let aim = Aim::new(&self.coverage, targets);
        for _ in 0..DRAWS_PER_TRY {
            let seed = ARRAY_SEEDS + self.coverage.draws;
            self.draw(seed, &|coverage, offer, known| {
                offer.best(|candidate| aim.rank(coverage, known[candidate]))
            });
            if targets.iter().all(|at| self.coverage.is_in_job(*at)) {
                self.coverage.record_job(None);
            }
            let Coverage { alternatives, draws, .. } = &self.coverage;
            if targets.iter().all(|at| alternatives[*at].offered_in == *draws) {
                return;
            }
        }
    }
}

/// Prints the alternatives that the first seeds lack, and the required pairs that all seeds lack.
fn print_missing(Coverage { alternatives, pairs, .. }: &Coverage) {
    let label = |at: usize| format!("{}: {}", alternatives[at].dimension, alternatives[at].name);
    for (at, known) in alternatives.iter().enumerate() {
        if known.usage.first_seed.is_none_or(|seed| seed >= FIRST_SEEDS) {
            println!("the first {FIRST_SEEDS} seeds lack {}", label(at));
        }
    }
    for pair in pairs {
        if pair.is_open() && GROUPS[pair.group].is_required {
            println!("no seed has {} with {}", label(pair.earlier), label(pair.later));
        }
    }
}

fn table(Coverage { alternatives, pairs, .. }: &Coverage) -> String {
    let mut text = format!(
        "{TABLE_START} in {FIRST_SEEDS} jobs | in {ARRAY_SEEDS} jobs |\n\
         | --- | --- | --- | --- | --- |"
    );
    let mut add_row = |name: &str, possible: usize, first_seeds: Vec<Option<u64>>| {
        let below = |end: u64| first_seeds.iter().flatten().filter(|seed| **seed < end).count();
        let (all, early, covered) = (first_seeds.len(), below(FIRST_SEEDS), below(ARRAY_SEEDS));
        text += &format!("\n| {name} | {all} | {possible} | {early} | {covered} |");
    };
    for (at, group) in GROUPS.iter().enumerate() {
        let own = pairs.iter().filter(|pair| pair.group == at);
        let possible = own.clone().filter(|pair| pair.has_met).count();
        add_row(group.name, possible, own.map(|pair| pair.first_seed).collect());
    }
    for (name, is_part) in [("single alternatives", false), ("single parts of texts", true)] {
        let own = alternatives.iter().filter(|known| known.is_part == is_part);
        let possible = own.clone().filter(|known| !known.jobs.is_empty()).count();
        add_row(name, possible, own.map(|known| known.usage.first_seed).collect());
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(search: &Search, dimension: &str, name: &str) -> usize {
        let mut all = search.coverage.alternatives.iter();
        all.position(|known| known.dimension == dimension && known.name == name).unwrap()
    }

    #[test]
    fn a_row_gives_its_seed_the_pair_that_it_aims_at() {
        let mut search = Search::default();
        search.add_seed(0);
        let pair = [("job", "topology"), ("recovery", "concurrent")];
        let targets = pair.map(|(dimension, name)| find(&search, dimension, name));
        for seed in 1..4 {
            let row = search.steer(seed, &targets);
            let job = GeneratedJob::draw_with(seed, &|_| true, &[], &|offer| row.choose(offer));
            let features = job.unwrap().features;
            assert!(pair.iter().all(|feature| features.contains(feature)), "{features:?}");
        }
    }

    #[test]
    #[ignore = "slow: a few seconds"]
    fn medium_only_the_choices_that_stay_in_a_job_are_covered() {
        for seed in 0..6 {
            let mut search = Search::default();
            let row = search.add_seed(seed);
            let job = GeneratedJob::draw_with(seed, &|_| true, &[], &|offer| row.choose(offer));
            let features = job.unwrap().features;
            for known in search.coverage.alternatives.iter().filter(|known| !known.is_part) {
                let feature = (known.dimension.as_str(), known.name.as_str());
                let is_in_job = features.iter().any(|other| *other == feature);
                assert_eq!(known.usage.first_seed.is_some(), is_in_job, "{feature:?}");
            }
        }
    }
}
