//! What makes an input uneven. Every draw is keyed by the seed, its purpose and its number, so that
//! one disorder more or fewer changes no other record.

use smol_str::SmolStr;
use stormglass_engine::api::component::Record;
use stormglass_engine::model::log::Repeat;
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::time::Span;

use crate::scenario::{Burst, InputSettings};
use crate::units::{Between, Quantum, Rate, Share};

/// Replaces a character that is damaged.
const UNREADABLE: char = '\u{fffd}';
/// Maximum time until a repeated publication.
const REPEATED_WITHIN: Span = Span::secs(1);

/// The `number`-th value of a range that a seed draws.
fn drawn<T: Quantum>(range: Between<T>, seed: u64, purpose: &str, number: u64) -> T {
    let mut draw = RandomStream::new(seed, &[fingerprint(purpose.as_bytes()), number]);
    T::of_word(draw.between(range.min.word(), range.max.word()))
}

/// How long the broker of a seed keeps records; for good if absent.
pub fn retention(input: &InputSettings, seed: u64) -> Option<Span> {
    input.retention.map(|range| drawn(range, seed, "input.retention", 0))
}

/// Whose turn it is among the partitions: each gets as many records as its share says, as evenly as
/// possible. With equal shares they take turns.
pub(super) struct Turns {
    /// By partition: its share, 0 if it gets no more, and by how much it is behind.
    all: Vec<(i64, i64)>,
    /// How many get more.
    open: usize,
    equal: bool,
    last: usize,
}

impl Turns {
    pub(super) fn new(partitions: usize, shares: &[u32]) -> Self {
        let given = shares.iter().map(|share| i64::from(*share)).cycle();
        let all: Vec<_> = match shares.is_empty() {
            true => vec![(1, 0); partitions],
            false => given.take(partitions).map(|share| (share, 0)).collect(),
        };
        let open = all.iter().filter(|(share, _)| *share > 0).count();
        Turns { all, open, equal: shares.is_empty(), last: partitions - 1 }
    }

    /// The next partition; none if all have ended.
    #[inline(always)]
    pub(super) fn next(&mut self) -> Option<usize> {
        if self.equal && self.open == self.all.len() {
            self.last = if self.last + 1 < self.open { self.last + 1 } else { 0 };
            return Some(self.last);
        }
        self.next_uneven()
    }

    fn next_uneven(&mut self) -> Option<usize> {
        if self.open == 0 {
            return None;
        }
        if self.equal {
            let mut after = (self.last + 1..self.all.len()).chain(0..=self.last);
            self.last = after.find(|partition| self.all[*partition].0 > 0)?;
            return Some(self.last);
        }
        let sum: i64 = self.all.iter().map(|(share, _)| share).sum();
        self.all.iter_mut().for_each(|(share, behind)| *behind += *share);
        let open = self.all.iter().enumerate().filter(|(_, (share, _))| *share > 0);
        let (next, _) = open.max_by_key(|(_, (_, behind))| *behind)?;
        self.all[next].1 -= sum;
        Some(next)
    }

    /// A partition gets no more.
    pub(super) fn end(&mut self, partition: usize) {
        self.all[partition] = (0, 0);
        self.open -= 1;
    }
}

/// When records arrive: whole nanoseconds, and a remainder carried along. As
/// [`arrival`](super::arrival) without bursts, and without a division a record.
///
/// In a burst the gap between two records is that of the moment at which the first one arrives.
pub(super) struct Arrivals {
    rate: Rate,
    burst: Option<Burst>,
    seed: u64,
    /// Factor by which the rate is raised at the moment.
    times: u64,
    /// From record to record: nanoseconds, and parts of one.
    gap: (u64, u64),
    nanos: u64,
    /// In parts of `rate.records * times`.
    carried: u64,
    /// When the rate changes next, and how often it has.
    turn: u64,
    turns: u64,
}

impl Arrivals {
    pub(super) fn new(rate: Rate, burst: Option<Burst>, seed: u64) -> Self {
        let (gap, turn) = ((0, 0), u64::MAX);
        let mut arrivals =
            Arrivals { rate, burst, seed, times: 1, gap, nanos: 0, carried: 0, turn, turns: 0 };
        arrivals.set_gap();
        if let Some(burst) = burst {
            arrivals.turn = drawn(burst.every, seed, "input.burst.every", 0).as_nanos();
        }
        arrivals
    }

    fn set_gap(&mut self) {
        let parts = self.rate.records * self.times;
        let per = self.rate.per.as_nanos();
        self.gap = (per / parts, per % parts);
    }

    /// The arrival of the next record.
    #[inline(always)]
    pub(super) fn next(&mut self) -> u64 {
        let parts = self.rate.records * self.times;
        self.nanos += self.gap.0;
        self.carried += self.gap.1;
        if self.carried >= parts {
            self.carried -= parts;
            self.nanos += 1;
        }
        while self.nanos >= self.turn {
            self.change();
        }
        self.nanos
    }

    /// A burst begins or ends.
    #[cold]
    fn change(&mut self) {
        let Some(Burst { times, every, lasting }) = self.burst else { return };
        self.turns += 1;
        let (number, before) = (self.turns / 2, self.times);
        let lasts = match self.turns % 2 {
            1 => {
                self.times = drawn(times, self.seed, "input.burst.times", number).into();
                drawn(lasting, self.seed, "input.burst.for", number)
            }
            _ => {
                self.times = 1;
                drawn(every, self.seed, "input.burst.every", number)
            }
        };
        self.turn = self.turn.saturating_add(lasts.as_nanos());
        self.carried = self.carried * self.times / before;
        self.set_gap();
    }
}

/// Which words are frequent at the moment: their ranks rotate by a draw each time.
pub(super) struct Shifts {
    every: Option<Between<Span>>,
    vocabulary: u32,
    seed: u64,
    by: u32,
    next: u64,
    shifts: u64,
}

impl Shifts {
    pub(super) fn new(every: Option<Between<Span>>, vocabulary: u32, seed: u64) -> Self {
        let first = |every: Between<Span>| drawn(every, seed, "input.words.shift", 0).as_nanos();
        let next = every.map_or(u64::MAX, first);
        Shifts { every, vocabulary, seed, by: 0, next, shifts: 0 }
    }

    /// The number of the word that has a rank at a moment; moments do not fall.
    pub(super) fn shifted(&mut self, rank: u32, nanos: u64) -> u32 {
        while nanos >= self.next
            && let Some(every) = self.every
        {
            self.shifts += 1;
            let all = Between { min: 0, max: self.vocabulary - 1 };
            self.by = drawn(all, self.seed, "input.words.shift.by", self.shifts);
            let lasts = drawn(every, self.seed, "input.words.shift", self.shifts);
            self.next = self.next.saturating_add(lasts.as_nanos());
        }
        match self.by {
            0 => rank,
            by => ((u64::from(rank) + u64::from(by)) % u64::from(self.vocabulary)) as u32,
        }
    }
}

/// A choice of records, each by a draw of its own.
struct Chosen {
    share: u32,
    draw: RandomStream,
}

impl Chosen {
    fn new(share: Between<Share>, seed: u64, purpose: &str) -> Self {
        let Share(share) = drawn(share, seed, purpose, 0);
        Chosen { share, draw: RandomStream::new(seed, &[fingerprint(purpose.as_bytes()), 1, 1]) }
    }
    fn next(&mut self) -> bool {
        self.draw.below(1_000_000) < u64::from(self.share)
    }
}

/// Makes records unreadable.
pub(super) struct Poison {
    chosen: Chosen,
    seed: u64,
    records: u64,
}

impl Poison {
    pub(super) fn new(share: Between<Share>, seed: u64) -> Self {
        Poison { chosen: Chosen::new(share, seed, "input.poison"), seed, records: 0 }
    }

    /// Perhaps replaces one character of the next record by one that is none.
    pub(super) fn spoil(&mut self, text: &mut SmolStr) {
        self.records += 1;
        if !self.chosen.next() {
            return;
        }
        let letters = text.chars().count().max(1) as u32;
        let at = Between { min: 0, max: letters - 1 };
        let at = drawn(at, self.seed, "input.poison.at", self.records) as usize;
        let before = text.chars().take(at);
        *text = before.chain([UNREADABLE]).chain(text.chars().skip(at + 1)).collect();
    }
}

/// What is published again, by partition, in the order of time.
pub(super) fn repeats(logs: &[Vec<Record>], share: Between<Share>, seed: u64) -> Vec<Vec<Repeat>> {
    let mut chosen = Chosen::new(share, seed, "input.repeats");
    let after = Between { min: Span::millis(1), max: REPEATED_WITHIN };
    let mut all = Vec::with_capacity(logs.len());
    for (partition, records) in (0..).zip(logs) {
        let mut of_partition = Vec::new();
        for (of, record) in (0..).zip(records) {
            if chosen.next() {
                let number = partition << 48 | of;
                let after = drawn(after, seed, "input.repeats.after", number);
                of_partition.push(Repeat { at: record.arrival + after, of });
            }
        }
        of_partition.sort_by_key(|repeat| (repeat.at, repeat.of));
        all.push(of_partition);
    }
    all
}
