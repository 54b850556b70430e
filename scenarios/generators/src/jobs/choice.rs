//! One choice among alternatives: by weight, unless the covering array steers it.
//!
//! Each alternative draws one lot per unit of its weight, and the highest lot wins (rendezvous
//! hashing). So a new alternative changes only the choices that it wins.

use std::fmt;

use stormglass_sim::hash::Mixer;

/// A line of comment, then one row per large job.
const ARRAY: &str = include_str!("array.txt");

/// A dimension and one of its alternatives, such as `("recovery", "changelog")`.
pub type Feature = (&'static str, &'static str);

pub fn hash(first: u64, second: u64) -> u64 {
    let mut mixer = Mixer::new();
    mixer.pair(first, second);
    mixer.finish64()
}

pub struct Offer<'a> {
    pub dimension: &'a str,
    pub kind: OfferKind,
    /// Hash of the seed, the dimension, and the number of its earlier choices in the job.
    pub place: u64,
    /// Number of all earlier choices, without those that were taken back.
    pub position: usize,
    pub candidates: Vec<Candidate<'a>>,
}

#[derive(Clone, Copy, PartialEq)]
pub enum OfferKind {
    Named,
    /// The named alternatives that remain after a refusal.
    Remaining,
    /// The parts of a `<<a|b>>`.
    Parts,
}

pub struct Candidate<'a> {
    pub name: &'a str,
    /// Identifies the alternative within its dimension.
    pub id: u64,
    pub mark: Mark,
    lot: u64,
}

/// Hash of an alternative at a place, in 24 bits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mark(u64);

impl<'a> Offer<'a> {
    pub(super) fn add(&mut self, name: &'a str, id: u64, weight: u64) {
        let key = hash(self.place, id);
        let lot = (0..weight).map(|number| hash(key, number)).max().unwrap_or(0);
        self.candidates.push(Candidate { name, id, mark: Mark(key >> 40), lot });
    }

    /// Returns the index of the candidate with the highest rank. Lots decide among equal ranks.
    pub fn best(&self, rank: impl Fn(usize) -> i64) -> usize {
        let best =
            (0..self.candidates.len()).max_by_key(|at| (rank(*at), self.candidates[*at].lot));
        best.unwrap_or_else(|| panic!("no alternative of `{}` is allowed", self.dimension))
    }

    /// Returns the index of the candidate that a free draw takes.
    pub fn favourite(&self) -> usize {
        self.best(|_| 0)
    }
}

/// The steered choices of a seed, sorted. A mark whose alternative is not offered has no effect.
#[derive(Default)]
pub struct ArrayRow(Vec<Mark>);

impl ArrayRow {
    pub fn new(mut marks: Vec<Mark>) -> ArrayRow {
        marks.sort_unstable();
        ArrayRow(marks)
    }

    /// Returns an empty row for a seed beyond the array.
    pub fn of_seed(seed: u64) -> ArrayRow {
        let line = usize::try_from(seed).ok().and_then(|seed| ARRAY.lines().skip(1).nth(seed));
        ArrayRow::parse(line.unwrap_or_default())
    }

    fn parse(line: &str) -> ArrayRow {
        let marks = line.split(' ').skip(1).filter_map(|mark| u64::from_str_radix(mark, 16).ok());
        ArrayRow::new(marks.map(Mark).collect())
    }

    pub fn choose(&self, offer: &Offer<'_>) -> usize {
        offer.best(|at| i64::from(self.0.binary_search(&offer.candidates[at].mark).is_ok()))
    }
}

impl fmt::Display for ArrayRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|Mark(mark)| write!(f, " {mark:06x}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offer(place: u64, weights: &[u64]) -> Offer<'static> {
        let (kind, candidates) = (OfferKind::Named, Vec::new());
        let mut offer = Offer { dimension: "", kind, place, position: 0, candidates };
        (0..).zip(weights).for_each(|(id, weight)| offer.add("", id, *weight));
        offer
    }

    #[test]
    fn a_new_alternative_wins_its_share_and_changes_no_other_choice() {
        let mut wins = 0;
        for place in 0..1_000 {
            match offer(place, &[1, 3, 6]).favourite() {
                2 => wins += 1,
                old => assert_eq!(old, offer(place, &[1, 3]).favourite()),
            }
        }
        assert!((540..660).contains(&wins), "{wins}");
    }

    #[test]
    fn a_written_row_steers_only_its_own_place() {
        let row = ArrayRow::new(vec![offer(0, &[99, 1]).candidates[1].mark]);
        let row = ArrayRow::parse(&format!("7:{row}"));
        assert_eq!(row.choose(&offer(0, &[99, 1])), 1);
        for other in [offer(1, &[99, 1]), offer(0, &[99])] {
            assert_eq!(row.choose(&other), other.favourite());
        }
    }
}
