use super::*;

#[test]
fn samples_are_told_in_a_few_numbers() {
    assert_eq!(Summary::of(&[]), Summary::default());
    let single = Summary::of(&[3.0]);
    assert_eq!(
        (single.samples, single.mean, single.error, single.p5, single.p95),
        (1, 3.0, 0.0, 3.0, 3.0)
    );
    let all = Summary::of(&[4.0, 0.0, 3.0, 1.0, 2.0]);
    assert_eq!(
        (all.mean, all.min, all.p5, all.p50, all.p95, all.max),
        (2.0, 0.0, 0.2, 2.0, 3.8, 4.0)
    );
    assert!((all.error - libm::sqrt(0.5)).abs() < 1e-12);
}

/// The expected values come from exact integer sums of binomial coefficients.
#[test]
fn the_interval_of_a_difference_is_that_of_the_sign_test() {
    for (pairs, skipped) in [
        (1, None),
        (5, None),
        (6, Some(0)),
        (8, Some(0)),
        (9, Some(1)),
        (10, Some(1)),
        (12, Some(2)),
        (15, Some(3)),
        (20, Some(5)),
        (25, Some(7)),
        (50, Some(17)),
        (100, Some(39)),
    ] {
        assert_eq!(sign_test_cutoff(pairs), skipped, "{pairs} pairs");
    }
    assert_eq!(sign_test_cutoff(10_000), Some(4_901));
}

#[test]
fn a_difference_beyond_chance_has_an_interval_without_zero() {
    assert_eq!(PairedDifference::of(&[]), PairedDifference::default());
    let few = PairedDifference::of(&[1.0; 5]);
    assert_eq!((few.median, few.interval, few.is_positive()), (1.0, None, false));
    let all: Vec<f64> = (0..10).map(f64::from).collect();
    let some = PairedDifference::of(&all);
    assert_eq!((some.pairs, some.median, some.interval), (10, 4.5, Some((1.0, 8.0))));
    assert!(some.is_positive());
    let less: Vec<f64> = all.iter().map(|value| value - 1.0).collect();
    assert!(!PairedDifference::of(&less).is_positive());
    assert!(!PairedDifference::of(&[0.0; 50]).is_positive());
}
