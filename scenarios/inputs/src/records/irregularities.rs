//! Irregularities of an input: uneven partitions, bursts, shifting hot keys, poison records and
//! duplicates. Every random value is keyed by the seed, its purpose and its number, so adding or
//! removing one irregularity does not affect the others.

use stormglass_api::component::RecordText;
use stormglass_api::log::{PartitionLog, ProducerRetry};
use stormglass_format::scenario::{Burst, InputSettings};
use stormglass_format::units::Quantum;
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::sorted::ColdSort;
use stormglass_sim::time::Span;
use stormglass_sim::units::{Between, Rate, Share};

/// Replacement for a corrupted character.
const UNREADABLE: char = '\u{fffd}';
/// Maximum delay until a record is published again.
const MAX_REPEAT_DELAY: Span = Span::secs(1);

/// Returns the `number`-th random value from `range` for a seed and purpose.
fn sample<T: Quantum>(range: Between<T>, seed: u64, purpose: &str, number: u64) -> T {
    let mut rng = RandomStream::new(seed, &[fingerprint(purpose.as_bytes()), number]);
    T::of_word(rng.between(range.min.word(), range.max.word()))
}

/// Returns the broker's retention time for a seed, or `None` if records are kept forever.
pub fn retention(input: &InputSettings, seed: u64) -> Option<Span> {
    input.retention.map(|range| sample(range, seed, "input.retention", 0))
}

/// Smooth weighted round-robin over the partitions. Each receives records in proportion to its
/// share, spread as evenly as possible.
pub(super) struct WeightedRoundRobin {
    /// Share (0 once ended) and accumulated deficit of each partition.
    weights: Vec<(i64, i64)>,
    /// Number of partitions that still receive records.
    open: usize,
    is_uniform: bool,
    last: usize,
}

impl WeightedRoundRobin {
    pub(super) fn new(partitions: usize, shares: &[u32]) -> Self {
        let given = shares.iter().map(|share| i64::from(*share)).cycle();
        let weights: Vec<_> = match shares.is_empty() {
            true => vec![(1, 0); partitions],
            false => given.take(partitions).map(|share| (share, 0)).collect(),
        };
        let open = weights.iter().filter(|(share, _)| *share > 0).count();
        WeightedRoundRobin { weights, open, is_uniform: shares.is_empty(), last: partitions - 1 }
    }

    /// Returns the next partition, or `None` if all have ended.
    #[inline(always)]
    pub(super) fn next(&mut self) -> Option<usize> {
        if self.is_uniform && self.open == self.weights.len() {
            self.last = if self.last + 1 < self.open { self.last + 1 } else { 0 };
            return Some(self.last);
        }
        self.next_slow()
    }

    /// Chooses the next partition if the shares differ or some partition has ended.
    fn next_slow(&mut self) -> Option<usize> {
        if self.open == 0 {
            return None;
        }
        if self.is_uniform {
            let mut after = (self.last + 1..self.weights.len()).chain(0..=self.last);
            self.last = after.find(|partition| self.weights[*partition].0 > 0)?;
            return Some(self.last);
        }
        // Each partition earns its share. The one that is furthest behind is chosen, and pays the
        // sum.
        let sum: i64 = self.weights.iter().map(|(share, _)| share).sum();
        self.weights.iter_mut().for_each(|(share, behind)| *behind += *share);
        let open = self.weights.iter().enumerate().filter(|(_, (share, _))| *share > 0);
        let (next, _) = open.max_by_key(|(_, (_, behind))| *behind)?;
        self.weights[next].1 -= sum;
        Some(next)
    }

    /// Stops assigning records to a partition.
    pub(super) fn end(&mut self, partition: usize) {
        self.weights[partition] = (0, 0);
        self.open -= 1;
    }
}

/// Generator of arrival times. Without bursts it matches [`Rate::time_for`], but carries a
/// remainder instead of dividing for each record.
///
/// The gap between two records follows the rate at the arrival of the earlier one.
pub(super) struct Arrivals {
    rate: Rate,
    burst: Option<Burst>,
    seed: u64,
    /// Current factor by which a burst multiplies the rate.
    factor: u64,
    /// Time between two records, as whole nanoseconds and a remainder.
    gap: (u64, u64),
    nanos: u64,
    /// Accumulated remainder, in units of `1 / (rate.records * factor)` ns.
    remainder: u64,
    /// Time of the next rate change, in nanoseconds.
    next_change: u64,
    changes: u64,
}

impl Arrivals {
    pub(super) fn new(rate: Rate, burst: Option<Burst>, seed: u64) -> Self {
        let first = |burst: Burst| sample(burst.every, seed, "input.burst.every", 0).as_nanos();
        let mut arrivals = Arrivals {
            rate,
            burst,
            seed,
            factor: 1,
            gap: (0, 0),
            nanos: 0,
            remainder: 0,
            next_change: burst.map_or(u64::MAX, first),
            changes: 0,
        };
        arrivals.set_gap();
        arrivals
    }

    fn set_gap(&mut self) {
        let denominator = self.rate.records * self.factor;
        let per = self.rate.per.as_nanos();
        self.gap = (per / denominator, per % denominator);
    }

    /// Returns the arrival time of the next record, in nanoseconds.
    #[inline(always)]
    pub(super) fn next(&mut self) -> u64 {
        let denominator = self.rate.records * self.factor;
        let (whole, remainder) = self.gap;
        self.nanos += whole;
        self.remainder += remainder;
        if self.remainder >= denominator {
            self.remainder -= denominator;
            self.nanos += 1;
        }
        while self.nanos >= self.next_change {
            self.toggle_burst();
        }
        self.nanos
    }

    /// Begins a burst on each odd change, and ends it on each even one.
    #[cold]
    fn toggle_burst(&mut self) {
        let Some(Burst { times, every, duration }) = self.burst else { return };
        self.changes += 1;
        let (number, old_factor) = (self.changes / 2, self.factor);
        let duration = match self.changes % 2 {
            1 => {
                self.factor = sample(times, self.seed, "input.burst.times", number).into();
                sample(duration, self.seed, "input.burst.for", number)
            }
            _ => {
                self.factor = 1;
                sample(every, self.seed, "input.burst.every", number)
            }
        };
        self.next_change = self.next_change.saturating_add(duration.as_nanos());
        self.remainder = self.remainder * self.factor / old_factor;
        self.set_gap();
    }
}

/// Shifting word popularity: each shift rotates the ranks by a random offset.
pub(super) struct RankRotation {
    every: Option<Between<Span>>,
    vocabulary: u32,
    seed: u64,
    offset: u32,
    next_shift: u64,
    shifts: u64,
}

impl RankRotation {
    pub(super) fn new(every: Option<Between<Span>>, vocabulary: u32, seed: u64) -> Self {
        let first = |every: Between<Span>| sample(every, seed, "input.words.shift", 0).as_nanos();
        let next = every.map_or(u64::MAX, first);
        RankRotation { every, vocabulary, seed, offset: 0, next_shift: next, shifts: 0 }
    }

    /// Returns the index of the word that has `rank` at time `nanos`. Times must not decrease.
    pub(super) fn word_index(&mut self, rank: u32, nanos: u64) -> u32 {
        while nanos >= self.next_shift
            && let Some(every) = self.every
        {
            self.shifts += 1;
            let offsets = Between { min: 0, max: self.vocabulary - 1 };
            self.offset = sample(offsets, self.seed, "input.words.shift.by", self.shifts);
            let period = sample(every, self.seed, "input.words.shift", self.shifts);
            self.next_shift = self.next_shift.saturating_add(period.as_nanos());
        }
        match self.offset {
            0 => rank,
            offset => ((u64::from(rank) + u64::from(offset)) % u64::from(self.vocabulary)) as u32,
        }
    }
}

/// Bernoulli sampler that selects each record independently.
struct RecordSampler {
    ppm: u32,
    rng: RandomStream,
}

impl RecordSampler {
    fn new(share: Between<Share>, seed: u64, purpose: &str) -> Self {
        let Share(ppm) = sample(share, seed, purpose, 0);
        let rng = RandomStream::new(seed, &[fingerprint(purpose.as_bytes()), 1, 1]);
        RecordSampler { ppm, rng }
    }
    fn next(&mut self) -> bool {
        self.rng.below(1_000_000) < u64::from(self.ppm)
    }
}

/// Injector of unreadable records.
pub(super) struct Poison {
    sampler: RecordSampler,
    seed: u64,
    records: u64,
}

impl Poison {
    pub(super) fn new(share: Between<Share>, seed: u64) -> Self {
        Poison { sampler: RecordSampler::new(share, seed, "input.poison"), seed, records: 0 }
    }

    /// Replaces one character of the record with U+FFFD if the sampler selects the record.
    pub(super) fn maybe_corrupt(&mut self, text: &mut RecordText) {
        self.records += 1;
        if !self.sampler.next() {
            return;
        }
        let letters = text.chars().count().max(1) as u32;
        let positions = Between { min: 0, max: letters - 1 };
        let index = sample(positions, self.seed, "input.poison.at", self.records) as usize;
        let before = text.chars().take(index);
        *text = before
            .chain([UNREADABLE])
            .chain(text.chars().skip(index + 1))
            .collect::<String>()
            .into();
    }
}

/// Returns the records that are published a second time, per partition and sorted by time.
pub(super) fn repeats(
    logs: &[PartitionLog],
    share: Between<Share>,
    seed: u64,
) -> Vec<Vec<ProducerRetry>> {
    let mut sampler = RecordSampler::new(share, seed, "input.repeats");
    let delays = Between { min: Span::millis(1), max: MAX_REPEAT_DELAY };
    let mut by_partition = Vec::with_capacity(logs.len());
    for (partition, records) in (0..).zip(logs) {
        let mut repeats = Vec::new();
        for (offset, arrival) in (0..).zip(records.arrivals()) {
            if sampler.next() {
                let number = partition << 48 | offset;
                let after = sample(delays, seed, "input.repeats.after", number);
                repeats.push(ProducerRetry { at: arrival + after, offset });
            }
        }
        repeats.cold_sort_by_key(|repeat| (repeat.at, repeat.offset));
        by_partition.push(repeats);
    }
    by_partition
}
