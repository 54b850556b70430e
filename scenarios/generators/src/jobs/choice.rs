//! Makes one choice among alternatives: by weight, unless the covering array prescribes it.
//!
//! Each alternative draws one random number, its *lot*, per unit of its weight, and the highest lot
//! wins (rendezvous hashing). A new alternative therefore changes only the choices that it wins.
//!
//! A *dimension* is one aspect of a generated job, such as its recovery mechanism. The *covering
//! array* is a stored table that fixes choices for the first seeds, so that alternatives occur in
//! pairs. `<<a|b>>` is an inline choice between texts.

use std::fmt;

use stormglass_sim::hash::Mixer;

/// The covering array: a comment line, then one row per large job.
const ARRAY: &str = include_str!("array.txt");

/// A dimension and one of its alternatives, such as `("recovery", "changelog")`.
pub type Feature = (&'static str, &'static str);

/// Hashes two numbers into one.
pub fn hash(first: u64, second: u64) -> u64 {
    let mut mixer = Mixer::new();
    mixer.pair(first, second);
    mixer.finish64()
}

/// One pending choice: the candidates that a dimension offers at some point of a job's generation.
pub struct Offer<'a> {
    /// Name of the dimension, such as `recovery`.
    pub dimension: &'a str,
    /// The origin of the candidates.
    pub kind: OfferKind,
    /// Identifies this choice: a hash of the seed, the dimension, and the number of earlier choices
    /// in that dimension.
    pub place: u64,
    /// Number of earlier choices in the job, excluding those that were undone.
    pub position: usize,
    /// The alternatives that may be chosen.
    pub candidates: Vec<Candidate<'a>>,
}

/// The source of an offer's candidates.
#[derive(Clone, Copy, PartialEq)]
pub enum OfferKind {
    /// The named alternatives of a dimension.
    Named,
    /// The named alternatives that remain after validation has rejected one.
    Remaining,
    /// The parts of a `<<a|b>>`.
    Parts,
}

/// An alternative in an [`Offer`].
pub struct Candidate<'a> {
    /// Name of the alternative, or the text of a `<<a|b>>` part.
    pub name: &'a str,
    /// Identifies the alternative within its dimension.
    pub id: u64,
    /// The value by which an [`ArrayRow`] selects this candidate.
    pub mark: Mark,
    lot: u64,
}

/// Identifies an alternative of one particular choice in the covering array: a 24-bit hash.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mark(u64);

impl<'a> Offer<'a> {
    pub(super) fn add(&mut self, name: &'a str, id: u64, weight: u64) {
        let key = hash(self.place, id);
        let lot = (0..weight).map(|number| hash(key, number)).max().unwrap_or(0);
        self.candidates.push(Candidate { name, id, mark: Mark(key >> 40), lot });
    }

    /// Returns the index of the candidate with the highest rank. Lots break ties.
    ///
    /// # Panics
    /// If there are no candidates.
    pub fn best(&self, rank: impl Fn(usize) -> i64) -> usize {
        let best = (0..self.candidates.len())
            .max_by_key(|index| (rank(*index), self.candidates[*index].lot));
        best.unwrap_or_else(|| panic!("no alternative of `{}` is allowed", self.dimension))
    }

    /// Returns the index of the candidate that wins by weight alone.
    pub fn favourite(&self) -> usize {
        self.best(|_| 0)
    }
}

/// A row of the covering array: the marks of the choices that it prescribes for a seed, sorted. A
/// mark whose alternative is not offered has no effect.
#[derive(Default)]
pub struct ArrayRow(Vec<Mark>);

impl ArrayRow {
    /// Creates a row from marks in any order.
    pub fn new(mut marks: Vec<Mark>) -> ArrayRow {
        marks.sort_unstable();
        ArrayRow(marks)
    }

    /// Returns the row of a seed, or an empty row if the seed is beyond the array.
    pub fn of_seed(seed: u64) -> ArrayRow {
        let line = usize::try_from(seed).ok().and_then(|seed| ARRAY.lines().skip(1).nth(seed));
        ArrayRow::parse(line.unwrap_or_default())
    }

    fn parse(line: &str) -> ArrayRow {
        let marks = line.split(' ').skip(1).filter_map(|mark| u64::from_str_radix(mark, 16).ok());
        ArrayRow::new(marks.map(Mark).collect())
    }

    /// Returns the index of the candidate that this row prescribes, or else of the one that wins by
    /// weight.
    pub fn choose(&self, offer: &Offer<'_>) -> usize {
        offer.best(|index| i64::from(self.0.binary_search(&offer.candidates[index].mark).is_ok()))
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
