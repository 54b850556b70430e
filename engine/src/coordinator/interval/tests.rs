//! Tests of the controller on hand-made histories.

use std::vec::Vec;

use stormglass_sim::units::Share;

use super::*;

const SETTINGS: Adaptive =
    Adaptive { min: Span::secs(2), max: Span::secs(600), hysteresis: Share::percent(10) };
const INITIAL: Span = Span::secs(30);

/// Returns a history with failures at these gaps, in seconds, and a checkpoint cost of 1 s.
fn history_of(gaps: impl IntoIterator<Item = f64>) -> FailureHistory {
    let mut experience = FailureHistory::default();
    experience.record_checkpoint(Span::secs(1));
    for gap in gaps {
        experience.add_running_time(Span::nanos((gap * 1e9) as u64));
        experience.record_failure();
    }
    experience
}

/// Returns the gaps of a Poisson process, from a linear congruential generator (Knuth's MMIX).
fn poisson(seed: u64, mean: f64) -> impl Iterator<Item = f64> {
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    core::iter::repeat_with(move || {
        for _ in 0..2 {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        }
        -mean * libm::log(((state >> 11) + 1) as f64 / (1u64 << 53) as f64)
    })
}

fn decision(experience: &FailureHistory, interval: Span) -> IntervalDecision {
    let facts =
        IntervalFacts { settings: &SETTINGS, initial: INITIAL, interval, history: experience };
    decide(&facts)
}

/// Returns the chosen interval divided by the optimal one.
fn ratio(experience: &FailureHistory, mtbf: f64) -> f64 {
    let best = formulas::optimum(1.0, mtbf) + 1.0;
    target(INITIAL, experience).as_secs_f64() / best
}

#[test]
fn the_interval_that_is_set_holds_until_something_is_known() {
    assert_eq!(decision(&FailureHistory::default(), INITIAL), IntervalDecision::Keep);
    // With a known cost and no failures, the prior reproduces roughly the configured interval.
    let mut experience = FailureHistory::default();
    experience.record_checkpoint(Span::secs(1));
    assert_eq!(decision(&experience, INITIAL), IntervalDecision::Keep);
    let prior = target(INITIAL, &experience).as_secs_f64();
    assert!((29.0..32.0).contains(&prior), "{prior}");
}

#[test]
fn the_bounds_hold_at_once() {
    let outside = Span::secs(1);
    let facts = IntervalFacts {
        settings: &SETTINGS,
        initial: outside,
        interval: outside,
        history: &FailureHistory::default(),
    };
    assert_eq!(decide(&facts), IntervalDecision::Change(SETTINGS.min));
    assert_eq!(decision(&history_of([0.1; 40]), INITIAL), IntervalDecision::Change(SETTINGS.min));
    assert_eq!(decision(&history_of([1e7; 40]), INITIAL), IntervalDecision::Change(SETTINGS.max));
    // An interval that is already at the bound stays there.
    assert_eq!(decision(&history_of([0.1; 40]), SETTINGS.min), IntervalDecision::Keep);
}

#[test]
fn small_changes_are_not_made() {
    let experience = history_of([20.0; 40]);
    let IntervalDecision::Change(best) = decision(&experience, INITIAL) else {
        panic!("30 s is far off")
    };
    let keeps = |percent| decision(&experience, best.scale(percent, 100)) == IntervalDecision::Keep;
    assert_eq!([88, 93, 100, 110, 114].map(keeps), [false, true, true, true, false]);
}

#[test]
fn a_checkpoint_that_costs_nothing_is_taken_as_often_as_may_be() {
    let mut experience = FailureHistory::default();
    experience.record_checkpoint(Span::ZERO);
    assert_eq!(decision(&experience, INITIAL), IntervalDecision::Change(SETTINGS.min));
}

#[test]
fn the_cost_is_an_average_of_the_last() {
    let mut experience = FailureHistory::default();
    for cost in [1, 3, 2] {
        experience.record_checkpoint(Span::secs(cost));
    }
    assert_eq!(experience.cost, Span::secs(2));
    (0..20).for_each(|_| experience.record_checkpoint(Span::secs(5)));
    let cost = experience.cost.as_secs_f64();
    assert!((4.98..=5.0).contains(&cost), "{cost}");
}

#[test]
fn time_without_failures_makes_the_interval_longer() {
    let mut experience = history_of([]);
    let mut targets = Vec::new();
    for _ in 0..6 {
        experience.add_running_time(Span::secs(2_000));
        targets.push(target(INITIAL, &experience));
    }
    assert!(targets.is_sorted() && targets[0] > INITIAL, "{targets:?}");
    // 12,000 s without a failure is evidence against one per 450 s, but not for a rate of zero.
    assert!(targets[5] < Span::secs(300), "{targets:?}");
}

/// After 30 failures the interval is within 25 % of the optimum in at least 95 % of runs,
/// regardless of the configured interval.
#[test]
fn thirty_failures_are_enough() {
    for initial in [1, 7, 30, 300] {
        let (mtbf, initial) = (20.0, Span::secs(initial));
        let best = formulas::optimum(1.0, mtbf) + 1.0;
        let within = |seed: &u64| {
            let experience = history_of(poisson(*seed, mtbf).take(30));
            (target(initial, &experience).as_secs_f64() / best - 1.0).abs() <= 0.25
        };
        let good = (0..1_000).filter(within).count();
        assert!(good >= 950, "{good} of 1,000 from an interval of {initial}");
    }
}

/// In the long run the interval is unbiased and stable.
#[test]
fn many_failures_are_better() {
    let ratios: Vec<f64> =
        (0..400).map(|seed| ratio(&history_of(poisson(seed, 20.0).take(300)), 20.0)).collect();
    let mean = ratios.iter().sum::<f64>() / 400.0;
    let variance = ratios.iter().map(|ratio| (ratio - mean) * (ratio - mean)).sum::<f64>() / 400.0;
    assert!((0.98..1.02).contains(&mean), "{mean}");
    assert!(libm::sqrt(variance) < 0.08, "{variance}");
}

/// The controller follows a tenfold change of the rate: a rise within 24 failures, which come
/// quickly, and a fall within 12, because long gaps are evidence too.
#[test]
fn a_changed_rate_is_followed() {
    for (before, after, failures) in [(200.0, 20.0, 24), (20.0, 200.0, 12)] {
        let near = |seed: &u64| {
            let then = poisson(seed + 7_000, after).take(failures);
            let experience = history_of(poisson(*seed, before).take(100).chain(then));
            (ratio(&experience, after) - 1.0).abs() < 0.5
        };
        let good = (0..200).filter(near).count();
        assert!(good >= 170, "{good} of 200 from {before} to {after}");
    }
}

#[test]
fn a_rate_is_found_wherever_it_is() {
    for (failures, exponent) in [0.0, 0.5, 1.0, 32.0]
        .into_iter()
        .zip([0; 4])
        .flat_map(|(k, _)| (-6..=9).map(move |exponent| (k, exponent)))
    {
        let nanos = (libm::exp10(f64::from(exponent)) * 1e9) as u64;
        let window =
            FailureRate { failures_micro: (failures * 1e6) as u64, running: Span::nanos(nanos) };
        for initial in [1e-3, 1.0, 1e6] {
            let found = rate(&window, initial, 1.0);
            let log_ratio = libm::log(found * initial * initial / 2.0);
            let residual = failures - found * window.running.as_secs_f64() - log_ratio / 4.0;
            assert!(residual.abs() < 1e-9 * (1.0 + failures), "{window:?} {initial}: {found}");
        }
    }
}

#[test]
fn failures_count_before_the_first_checkpoint_does() {
    let mut experience = FailureHistory::default();
    assert_eq!(decision(&experience, INITIAL), IntervalDecision::Keep);
    for _ in 0..3 {
        experience.add_running_time(Span::secs(20));
        experience.record_failure();
    }
    let IntervalDecision::Change(interval) = decision(&experience, INITIAL) else { panic!() };
    assert!(interval < Span::secs(20), "a checkpoint has to fit between two failures: {interval}");
}
