//! Ranks the alternatives of a choice by what they add to the array.

use stormglass_generators::jobs::choice::{Offer, hash};

use super::coverage::{Coverage, Usage};
use super::pairs::GROUPS;

/// Number of seeds that have each single alternative, and most pairs.
pub const FIRST_SEEDS: u64 = 300;
/// From this seed on, each choice takes a missing alternative. Before it a growing share does, so
/// that no job gets all rare alternatives at once.
pub(super) const URGENT_FROM: u64 = 200;
/// Number of seeds in which a single alternative is still preferred.
const WANTED_SEEDS: i64 = 3;

// Scores. A pair that a later choice may complete scores the worth of its group.
const COMPLETED_PAIR_FACTOR: i64 = 10;
const MISSING_ALTERNATIVE: i64 = 10_000;
const RARE_ALTERNATIVE: i64 = 20;
/// Score per missing alternative that needs this one, counted for at most three.
const NEEDED_ALTERNATIVE: i64 = 100;
/// Cost of a surplus of three choices plus 2.5 % of the offers.
const SURPLUS_COST: i64 = 80;
/// Per point of [`Aim::rank`]. It outweighs all other scores.
const AIMED: i64 = 1 << 40;

/// Steers a job towards some target alternatives, through choices that are known to be compatible
/// with each of them.
pub(super) struct Aim {
    targets: Vec<usize>,
    needs: Vec<usize>,
    /// Per target and alternative: whether a job had both.
    companions: Vec<Vec<bool>>,
}

impl Aim {
    pub(super) fn new(coverage: &Coverage, targets: &[usize]) -> Aim {
        let mut aim = Aim { targets: targets.to_vec(), needs: Vec::new(), companions: Vec::new() };
        for target in targets.iter().map(|at| &coverage.alternatives[*at]) {
            let mut has_met = vec![false; coverage.alternatives.len()];
            for job in target.jobs.iter().step_by(target.jobs.len() / 100 + 1) {
                coverage.jobs[*job].iter().for_each(|at| has_met[*at] = true);
            }
            aim.companions.push(has_met);
            aim.needs.extend(&target.needs);
        }
        aim
    }

    /// Ranks targets first, then companions. Among those, it prefers what a target needs.
    pub(super) fn rank(&self, coverage: &Coverage, at: usize) -> i64 {
        let lacks = |list: &[usize]| i64::from(list.contains(&at) && !coverage.is_in_job(at));
        let met = self.companions.iter().filter(|has_met| has_met.get(at) == Some(&true)).count();
        8 * lacks(&self.targets) + 2 * met as i64 + lacks(&self.needs)
    }
}

/// The greedy choices of one seed.
pub(super) struct Greedy {
    seed: u64,
    aim: Aim,
    /// Per alternative: the number of missing alternatives that need it.
    demand: Vec<i64>,
}

impl Greedy {
    pub(super) fn new(coverage: &Coverage, seed: u64, targets: &[usize]) -> Greedy {
        let mut demand = vec![0; coverage.alternatives.len()];
        if seed < FIRST_SEEDS {
            let missing = coverage.alternatives.iter().filter(|known| known.usage.seeds == 0);
            missing.flat_map(|known| &known.needs).for_each(|at| demand[*at] += 1);
        }
        Greedy { seed, aim: Aim::new(coverage, targets), demand }
    }

    pub(super) fn choose(&self, coverage: &Coverage, offer: &Offer<'_>, known: &[usize]) -> usize {
        let is_urgent = hash(offer.place, self.seed) % URGENT_FROM < self.seed;
        offer.best(|candidate| {
            let at = known[candidate];
            let usage = &coverage.alternatives[at].usage;
            let gain = match coverage.is_in_job(at) {
                true => 0,
                false if is_urgent => pair_score(coverage, at) + self.single_score(usage, at),
                false => pair_score(coverage, at),
            };
            AIMED * self.aim.rank(coverage, at) + gain - surplus_cost(usage)
        })
    }

    fn single_score(&self, usage: &Usage, at: usize) -> i64 {
        let own = match usage.seeds {
            0 => MISSING_ALTERNATIVE,
            seeds => RARE_ALTERNATIVE * (WANTED_SEEDS - seeds).max(0),
        };
        own + NEEDED_ALTERNATIVE * self.demand.get(at).copied().unwrap_or(0).min(3)
    }
}

fn pair_score(coverage: &Coverage, at: usize) -> i64 {
    let mut score = 0;
    for pair in &coverage.alternatives[at].pairs {
        let pair = &coverage.pairs[*pair];
        if !pair.is_open() {
            continue;
        }
        if coverage.is_in_job(pair.earlier) || coverage.is_in_job(pair.later) {
            score += COMPLETED_PAIR_FACTOR * GROUPS[pair.group].worth;
        } else if pair.earlier == at {
            score += GROUPS[pair.group].worth;
        }
    }
    score
}

/// Returns the penalty for steering to an alternative more often than its weight suggests. It grows
/// steeply, because the weights favour jobs that are cheap and have the strongest oracle.
fn surplus_cost(usage: &Usage) -> i64 {
    SURPLUS_COST * usage.surplus.pow(3) / (3 + usage.offers / 40).pow(3)
}
