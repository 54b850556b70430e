//! The difference between two multisets of rows, for every checker that compares outputs.
//!
//! A multiset is a list of rows, or a map from each row to its number of copies. That number is
//! negative for a row that was retracted more often than added.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

/// The rows that were found more or less often than expected. A row is listed once per copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowDifference<Row> {
    /// Expected rows that were not found.
    pub missing: Vec<Row>,
    /// Duplicates of expected rows.
    pub repeated: Vec<Row>,
    /// Copies of rows that are not expected at all.
    pub unexpected: Vec<Row>,
}

/// The numbers of wrong rows in a sink, which are checked against its delivery guarantee and the
/// allowed anomalies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct AnomalyCounts {
    /// Number of expected rows; the base for limits that are given as a percentage.
    #[serde(skip)]
    pub expected: u64,
    /// Number of expected rows that are absent, and not replaced by a changed row.
    pub missing: u64,
    /// Number of rows that were not expected at all.
    pub changed: u64,
    /// Number of duplicates of expected rows.
    pub repeated: u64,
}

impl AnomalyCounts {
    /// Whether no row is wrong.
    pub const fn is_empty(&self) -> bool {
        self.missing == 0 && !self.has_surplus()
    }

    /// Whether any row is changed or repeated.
    pub const fn has_surplus(&self) -> bool {
        self.changed + self.repeated > 0
    }
}

/// Uses the words of `--allow`: "2 missing rows and 1 repeated row".
impl fmt::Display for AnomalyCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        let kinds = ["missing", "changed", "repeated"];
        for (count, kind) in [self.missing, self.changed, self.repeated].into_iter().zip(kinds) {
            match count {
                0 => {}
                1 => parts.push(format!("1 {kind} row")),
                _ => parts.push(format!("{count} {kind} rows")),
            }
        }
        match &parts[..] {
            [] => f.write_str("no wrong row"),
            [only] => f.write_str(only),
            [others @ .., last] => write!(f, "{} and {last}", others.join(", ")),
        }
    }
}

/// Sums the counts of equal rows, and drops the rows whose sum is 0.
pub fn add_up<Row: Ord>(rows: impl IntoIterator<Item = (Row, i64)>) -> BTreeMap<Row, i64> {
    let mut sums = BTreeMap::new();
    for (row, copies) in rows {
        *sums.entry(row).or_default() += copies;
    }
    sums.retain(|_, copies| *copies != 0);
    sums
}

/// Returns the number of copies of each row.
pub fn count_rows<Row: Ord>(rows: impl IntoIterator<Item = Row>) -> BTreeMap<Row, i64> {
    add_up(rows.into_iter().map(|row| (row, 1)))
}

/// Returns `found` minus `expected` for each row whose counts differ: positive for surplus copies,
/// negative for missing ones.
pub fn subtract<Row: Ord + Clone>(
    found: &BTreeMap<Row, i64>,
    expected: &BTreeMap<Row, i64>,
) -> BTreeMap<Row, i64> {
    let mut surplus = found.clone();
    for (row, copies) in expected {
        *surplus.entry(row.clone()).or_default() -= copies;
    }
    surplus.retain(|_, copies| *copies != 0);
    surplus
}

/// Collapses consecutive equal rows into one row with its count.
pub fn with_copies<Row: PartialEq>(rows: &[Row]) -> impl Iterator<Item = (&Row, i64)> {
    rows.chunk_by(Row::eq).map(|equal| (&equal[0], equal.len() as i64))
}

impl<Row> Default for RowDifference<Row> {
    fn default() -> Self {
        RowDifference { missing: Vec::new(), repeated: Vec::new(), unexpected: Vec::new() }
    }
}

impl<Row: Clone> RowDifference<Row> {
    /// Compares two lists, in which rows with the same `identity` count as equal. Surplus rows are
    /// in the order of `found`, and missing rows in the order of their identities.
    pub fn between<Identity: Ord>(
        expected: impl IntoIterator<Item = Row>,
        found: impl IntoIterator<Item = Row>,
        identity: impl Fn(&Row) -> Identity,
    ) -> Self {
        let mut unmatched = BTreeMap::<_, Vec<Row>>::new();
        for row in expected {
            unmatched.entry(identity(&row)).or_default().push(row);
        }
        let mut difference = Self::default();
        for row in found {
            match unmatched.get_mut(&identity(&row)).map(Vec::pop) {
                Some(Some(_)) => {}
                Some(None) => difference.repeated.push(row),
                None => difference.unexpected.push(row),
            }
        }
        difference.missing = unmatched.into_values().flatten().collect();
        difference
    }

    /// Adds one distinct row, given its expected and its actual number of copies.
    pub fn add(&mut self, row: Row, expected: i64, found: i64) {
        let list = match expected {
            _ if found < expected => &mut self.missing,
            0 => &mut self.unexpected,
            _ => &mut self.repeated,
        };
        list.extend(std::iter::repeat_n(row, found.abs_diff(expected) as usize));
    }

    /// Whether the two sides were equal.
    pub fn is_empty(&self) -> bool {
        self.missing.is_empty() && !self.has_surplus()
    }

    /// Whether any row is duplicated or unexpected.
    pub fn has_surplus(&self) -> bool {
        self.surplus().next().is_some()
    }

    /// Returns the unexpected rows, and then the repeated ones.
    pub fn surplus(&self) -> impl Iterator<Item = &Row> {
        self.unexpected.iter().chain(&self.repeated)
    }

    /// Converts each row.
    pub fn map<Other>(&self, convert: impl Fn(&Row) -> Other) -> RowDifference<Other> {
        let [missing, repeated, unexpected] = [&self.missing, &self.repeated, &self.unexpected]
            .map(|rows| rows.iter().map(&convert).collect());
        RowDifference { missing, repeated, unexpected }
    }

    /// Returns the missing rows that no unexpected row with the same `key` replaces.
    pub fn unreplaced<Key: Ord>(&self, key: impl Fn(&Row) -> Key) -> Vec<&Row> {
        RowDifference::between(&self.missing, &self.unexpected, |row| key(row)).missing
    }

    /// Counts the wrong rows, given the number of `expected` ones. Each unexpected row counts as
    /// changed, and cancels one missing row with the same `key`.
    pub fn counts<Key: Ord>(&self, expected: u64, key: impl Fn(&Row) -> Key) -> AnomalyCounts {
        AnomalyCounts {
            expected,
            missing: self.unreplaced(key).len() as u64,
            changed: self.unexpected.len() as u64,
            repeated: self.repeated.len() as u64,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn rows() -> impl Strategy<Value = Vec<u8>> {
        vec(0..8u8, 0..20)
    }

    fn compare(expected: &[u8], found: &[u8]) -> RowDifference<u8> {
        RowDifference::between(expected.to_vec(), found.to_vec(), |row| *row)
    }

    fn sorted(rows: impl IntoIterator<Item = u8>) -> Vec<u8> {
        let mut rows = Vec::from_iter(rows);
        rows.sort_unstable();
        rows
    }

    proptest! {
        #[test]
        fn the_difference_turns_one_side_into_the_other(expected in rows(), found in rows()) {
            let difference = compare(&expected, &found);
            prop_assert_eq!(
                sorted(expected.iter().chain(difference.surplus()).copied()),
                sorted(found.iter().chain(&difference.missing).copied())
            );
            prop_assert!(difference.surplus().all(|row| !difference.missing.contains(row)));
            prop_assert!(difference.repeated.iter().all(|row| expected.contains(row)));
            prop_assert!(difference.unexpected.iter().all(|row| !expected.contains(row)));
            prop_assert!(compare(&found, &sorted(found.clone())).is_empty());
        }

        #[test]
        fn lists_and_counts_give_the_same_difference(expected in rows(), found in rows()) {
            let listed = compare(&expected, &sorted(found.clone()));
            let (expected, found) = (count_rows(expected), count_rows(found));
            let mut counted = RowDifference::default();
            for row in 0..8 {
                counted.add(row, *expected.get(&row).unwrap_or(&0), *found.get(&row).unwrap_or(&0));
            }
            prop_assert_eq!(&counted, &listed);
            let missing = with_copies(&listed.missing).map(|(row, copies)| (*row, -copies));
            let signed = add_up(listed.surplus().map(|row| (*row, 1)).chain(missing));
            prop_assert_eq!(subtract(&found, &expected), signed);
        }

        #[test]
        fn only_the_identity_of_a_row_is_compared(expected in rows(), found in rows()) {
            let half = |row: &u8| row / 2;
            let halves = |rows: &[u8]| Vec::from_iter(rows.iter().map(half));
            let of_halves = compare(&halves(&expected), &halves(&found));
            prop_assert_eq!(RowDifference::between(expected, found, half).map(half), of_halves);
        }
    }

    #[test]
    fn a_changed_row_replaces_only_a_missing_row_of_its_key() {
        let difference = compare(&[10, 20, 30], &[11, 30, 30, 40]);
        let counts = |missing| AnomalyCounts { expected: 3, missing, changed: 2, repeated: 1 };
        assert_eq!(difference.counts(3, |row| row / 10), counts(1));
        assert_eq!(difference.counts(3, |_| ()), counts(0));
        assert_eq!(counts(1).to_string(), "1 missing row, 2 changed rows and 1 repeated row");
        assert_eq!(counts(0).to_string(), "2 changed rows and 1 repeated row");
    }

    #[test]
    fn a_retraction_without_its_row_is_a_missing_row() {
        let mut difference = RowDifference::default();
        difference.add("a", 0, -2);
        assert_eq!(difference.missing, ["a", "a"]);
    }
}
