//! Tests of the per-run distribution.

use super::RunDistribution;

#[test]
fn the_median_run_is_the_middle_one() {
    let spread = |numbers: &[u64]| {
        let mut spread = RunDistribution::default();
        numbers.iter().for_each(|number| spread.add(*number));
        spread
    };
    assert_eq!(spread(&[]).median(), None);
    assert_eq!(spread(&[1, 2, 3, 4]).median(), Some(2), "half of all have at most this");
    let json = serde_json::to_string(&spread(&[9, 1, 5])).unwrap();
    assert_eq!(json, r#"{"1":1,"5":1,"9":1}"#);
}
