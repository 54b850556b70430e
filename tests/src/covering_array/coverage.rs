//! Tracks the alternatives and pairs that drawn jobs have had, and the seeds that cover them.

use std::collections::BTreeMap;

use stormglass_generators::jobs::choice::{ArrayRow, Mark, Offer, OfferKind, hash};
use stormglass_sim::hash::fingerprint;

use super::pairs::{GROUPS, paired_dimensions};

/// Alternatives, pairs and jobs refer to each other by their indices in these lists.
#[derive(Default)]
pub(super) struct Coverage {
    pub(super) alternatives: Vec<KnownAlternative>,
    pub(super) pairs: Vec<Pair>,
    /// The alternatives of each accepted job.
    pub(super) jobs: Vec<Vec<usize>>,
    /// Number of jobs that were begun.
    pub(super) draws: u64,
    indices: BTreeMap<u64, usize>,
    /// The alternatives of paired dimensions.
    paired: Vec<usize>,
    /// The choices of the current job.
    steps: Vec<Step>,
}

#[derive(Default)]
pub(super) struct KnownAlternative {
    pub(super) dimension: String,
    pub(super) name: String,
    pub(super) is_part: bool,
    /// The alternatives that were already chosen every time that this one was offered.
    pub(super) needs: Vec<usize>,
    pub(super) jobs: Vec<usize>,
    pub(super) pairs: Vec<usize>,
    /// The last draw that offered it.
    pub(super) offered_in: u64,
    pub(super) usage: Usage,
    times_in_job: u32,
}

/// Counts over the rows of the array.
#[derive(Default)]
pub(super) struct Usage {
    pub(super) first_seed: Option<u64>,
    pub(super) seeds: i64,
    pub(super) offers: i64,
    /// Choices that were steered to the alternative, less those that were steered away from it.
    pub(super) surplus: i64,
}

#[derive(Default)]
pub(super) struct Pair {
    pub(super) earlier: usize,
    pub(super) later: usize,
    /// Index in [`GROUPS`].
    pub(super) group: usize,
    pub(super) has_met: bool,
    pub(super) was_forced: bool,
    pub(super) first_seed: Option<u64>,
}

impl Pair {
    /// Whether no seed covers it, although one might.
    pub(super) fn is_open(&self) -> bool {
        self.first_seed.is_none() && (self.has_met || !self.was_forced)
    }
}

struct Step {
    offered: Vec<usize>,
    favourite: usize,
    chosen: usize,
    /// `None` if a draw by weight alone makes this choice anyway.
    mark: Option<Mark>,
}

/// Returns the index of a candidate. The slice maps each candidate to its index in the coverage.
pub(super) type Strategy<'a> = dyn Fn(&Coverage, &Offer<'_>, &[usize]) -> usize + 'a;

impl Coverage {
    pub(super) fn is_in_job(&self, alternative: usize) -> bool {
        self.alternatives[alternative].times_in_job > 0
    }

    /// Makes and records a choice of the current job.
    pub(super) fn choose(&mut self, offer: &Offer<'_>, strategy: &Strategy<'_>) -> usize {
        self.keep_steps(offer.position);
        let offered = self.learn_offer(offer);
        let (at, favourite) = (strategy(self, offer, &offered), offer.favourite());
        let is_steered = at != favourite || offer.kind == OfferKind::Remaining;
        let mark = is_steered.then_some(offer.candidates[at].mark);
        self.alternatives[offered[at]].times_in_job += 1;
        self.steps.push(Step { favourite: offered[favourite], chosen: offered[at], mark, offered });
        at
    }

    /// Undoes all but the first `count` choices of the current job.
    pub(super) fn keep_steps(&mut self, count: usize) {
        for step in self.steps.split_off(count.min(self.steps.len())) {
            self.alternatives[step.chosen].times_in_job -= 1;
        }
    }

    fn learn_offer(&mut self, offer: &Offer<'_>) -> Vec<usize> {
        let (dimension, mut offered) = (fingerprint(offer.dimension.as_bytes()), Vec::new());
        for candidate in &offer.candidates {
            let next = self.alternatives.len();
            let at = *self.indices.entry(hash(dimension, candidate.id)).or_insert(next);
            if at == next {
                self.add_alternative(offer, candidate.name);
            }
            let mut needs = std::mem::take(&mut self.alternatives[at].needs);
            needs.retain(|needed| self.is_in_job(*needed));
            self.alternatives[at].needs = needs;
            self.alternatives[at].offered_in = self.draws;
            offered.push(at);
        }
        offered
    }

    fn add_alternative(&mut self, offer: &Offer<'_>, name: &str) {
        let (new, needs) = (self.alternatives.len(), self.chosen());
        self.alternatives.push(KnownAlternative {
            dimension: offer.dimension.to_string(),
            name: name.to_string(),
            is_part: offer.kind == OfferKind::Parts,
            needs,
            ..KnownAlternative::default()
        });
        if paired_dimensions().any(|dimension| dimension == offer.dimension) {
            for other in self.paired.clone() {
                self.add_pair(other, new);
                self.add_pair(new, other);
            }
            self.paired.push(new);
        }
    }

    fn add_pair(&mut self, earlier: usize, later: usize) {
        let [first, second] = [earlier, later].map(|at| self.alternatives[at].dimension.as_str());
        let Some(group) = GROUPS.iter().position(|group| group.joins(first, second)) else {
            return;
        };
        self.alternatives[earlier].pairs.push(self.pairs.len());
        self.alternatives[later].pairs.push(self.pairs.len());
        self.pairs.push(Pair { earlier, later, group, ..Pair::default() });
    }

    /// Returns the alternatives of the current job, each once.
    fn chosen(&self) -> Vec<usize> {
        let mut chosen = Vec::from_iter(self.steps.iter().map(|step| step.chosen));
        chosen.sort_unstable();
        chosen.dedup();
        chosen
    }

    /// Records the current job as accepted, and as the job of a seed if there is one.
    pub(super) fn record_job(&mut self, seed: Option<u64>) {
        let chosen = self.chosen();
        for &at in &chosen {
            let KnownAlternative { jobs, usage, .. } = &mut self.alternatives[at];
            jobs.push(self.jobs.len());
            usage.first_seed = usage.first_seed.or(seed);
            usage.seeds += i64::from(seed.is_some());
            for &pair in &self.alternatives[at].pairs {
                let pair = &mut self.pairs[pair];
                if pair.earlier == at && self.alternatives[pair.later].times_in_job > 0 {
                    pair.has_met = true;
                    pair.first_seed = pair.first_seed.or(seed);
                }
            }
        }
        self.jobs.push(chosen);
    }

    /// Counts the steered choices of the current job, and returns them.
    pub(super) fn record_row(&mut self) -> ArrayRow {
        for step in &self.steps {
            for &at in &step.offered {
                self.alternatives[at].usage.offers += 1;
            }
            self.alternatives[step.chosen].usage.surplus += 1;
            self.alternatives[step.favourite].usage.surplus -= 1;
        }
        ArrayRow::new(self.steps.iter().filter_map(|step| step.mark).collect())
    }

    /// Starts an empty array, but keeps what is known about the alternatives.
    pub(super) fn forget_seeds(&mut self) {
        self.alternatives.iter_mut().for_each(|known| known.usage = Usage::default());
        self.pairs.iter_mut().for_each(|pair| pair.first_seed = None);
    }
}
