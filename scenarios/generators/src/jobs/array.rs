//! Searches for the covering array: the choices by which the first seeds cover all alternatives,
//! and the pairs of `pairs`.
//!
//! The search is greedy, one seed after the other, as in AETG (Cohen et al., 1997). Libraries for
//! this need all dimensions and constraints in advance. Here both show only while jobs are drawn.
//!
//! A pair *can meet* if an accepted job had it. Before a pair is given up, jobs are forced to it.

use std::cell::RefCell;
use std::collections::BTreeMap;

use stormglass_format::problem::Diagnostic;

use self::coverage::{Coverage, Pair, Strategy};
pub use self::ranking::FIRST_SEEDS;
use self::ranking::{Aim, Greedy, URGENT_FROM};
use super::choice::ArrayRow;
use super::draft::GeneratedJob;
use super::pairs::GROUPS;

mod coverage;
mod ranking;

/// Number of seeds that the array steers.
pub const ARRAY_SEEDS: u64 = 1_000;
/// Maximum number of seeds that aim at one missing alternative or pair.
const SEEDS_PER_TARGET: u32 = 3;
/// Maximum number of jobs in one try to force a pair. It ends when both alternatives were offered.
const DRAWS_PER_TRY: u32 = 3;

const HEADER: &str =
    "# Written by `stormglass update-pairs`: each seed with the marks of its steered choices.\n";

pub struct CoveringArray {
    /// The contents of `array.txt`.
    pub text: String,
    pub groups: Vec<GoalGroup>,
    /// The errors of draws that gave no job. Each is a defect.
    pub failures: Vec<Diagnostic>,
}

pub struct GoalGroup {
    pub name: &'static str,
    pub goals: Vec<CoverageGoal>,
}

/// An alternative or a pair.
pub struct CoverageGoal {
    pub name: String,
    /// Whether any accepted job had it.
    pub is_possible: bool,
    pub first_seed: Option<u64>,
}

impl CoveringArray {
    /// Draws some thousand jobs, and runs none. It gives a pair up after `tries` to force it.
    /// `on_stage` receives the name of each stage that begins.
    pub fn search(tries: u32, on_stage: &dyn Fn(&str)) -> CoveringArray {
        let mut search = Search::default();
        on_stage("finding the alternatives");
        // A rehearsal shows the alternatives, and most of the pairs that can meet.
        for seed in 0..FIRST_SEEDS {
            search.steer(seed, &[]);
            search.coverage.record_job(Some(seed));
        }
        on_stage("forcing the required pairs");
        search.force_pairs(tries, |pair| GROUPS[pair.group].is_required);
        search.coverage.forget_seeds();
        let mut text = HEADER.to_string();
        for seed in 0..ARRAY_SEEDS {
            if seed % 100 == 0 {
                on_stage(&format!("steering seed {seed} of {ARRAY_SEEDS}"));
            }
            text += &format!("{seed}:{}\n", search.add_seed(seed));
        }
        on_stage("forcing the pairs that no seed has");
        search.force_pairs(tries, |pair| !pair.was_forced);
        CoveringArray { text, groups: goal_groups(&search.coverage), failures: search.failures }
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

    /// Forces the wanted pairs that have not met. Each round knows more companions than the last.
    fn force_pairs(&mut self, tries: u32, is_wanted: fn(&Pair) -> bool) {
        let pairs = &self.coverage.pairs;
        let wanted = Vec::from_iter((0..pairs.len()).filter(|at| is_wanted(&pairs[*at])));
        for &at in (0..tries).flat_map(|_| &wanted) {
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

fn goal_groups(coverage: &Coverage) -> Vec<GoalGroup> {
    let Coverage { alternatives, pairs, .. } = coverage;
    let label = |at: usize| format!("{}: {}", alternatives[at].dimension, alternatives[at].name);
    let empty = |name: &'static str| GoalGroup { name, goals: Vec::new() };
    let mut groups = Vec::from_iter(GROUPS.iter().map(|group| empty(group.name)));
    for &Pair { earlier, later, group, has_met, first_seed, .. } in pairs {
        let name = format!("{} with {}", label(earlier), label(later));
        groups[group].goals.push(CoverageGoal { name, is_possible: has_met, first_seed });
    }
    let (mut named, mut parts) = (empty("single alternatives"), empty("single parts of texts"));
    for (at, known) in alternatives.iter().enumerate() {
        let group = if known.is_part { &mut parts } else { &mut named };
        let (is_possible, first_seed) = (!known.jobs.is_empty(), known.usage.first_seed);
        group.goals.push(CoverageGoal { name: label(at), is_possible, first_seed });
    }
    groups.extend([named, parts]);
    groups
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
    fn only_the_choices_that_stay_in_a_job_are_covered() {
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
