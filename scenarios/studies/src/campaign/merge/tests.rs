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
