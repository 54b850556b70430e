//! Tests of the seed ranges of merged shards.

use super::*;

#[test]
fn ranges_that_touch_are_one() {
    assert_eq!(coalesce(vec![0..9, 0..9, 0..9, 11..12]), [0..9, 11..12]);
    assert_eq!(coalesce(vec![20..30, 5..10, 0..5]), [0..10, 20..30]);
    assert_eq!(coalesce(vec![0..10, 2..4, 12..13]), [0..10, 12..13]);
}

#[test]
fn only_seeds_of_interrupted_or_absent_shards_are_missing() {
    let mut seeds = MergedSeeds::default();
    seeds.add(0..9, Shard { number: 1, total: 3 }, true);
    seeds.add(0..9, Shard { number: 2, total: 3 }, false);
    assert_eq!(seeds.count(), 9);
    assert_eq!(seeds.missing(&BTreeSet::from([0, 1])), [2..3, 4..6, 7..9]);
}

#[test]
fn missing_seeds_are_listed_as_ranges() {
    assert_eq!(format_seed_ranges(&[3..4, 5..8, 9..10]), "3, 5..8, 9");
    let odd: Vec<_> = (0..12).map(|n| 2 * n + 1..2 * n + 2).collect();
    assert_eq!(format_seed_ranges(&odd), "1, 3, 5, 7, 9, 11, 13, 15, 17, 19 and 2 more");
    assert_eq!(format_seed_ranges(&[]), "");
}
