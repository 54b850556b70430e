//! Properties of the difference, on lists of small numbers.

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
}

#[test]
fn a_retraction_without_its_row_is_a_missing_row() {
    let mut difference = RowDifference::default();
    difference.add("a", 0, -2);
    assert_eq!(difference.missing, ["a", "a"]);
}
