//! Checks the formulas against published values and against each other.

use std::vec::Vec;

use super::*;

fn assert_close(actual: f64, expected: f64, tolerance: f64) {
    assert!(
        (actual - expected).abs() <= tolerance,
        "{actual} is not {expected} within {tolerance}"
    );
}

/// Daly (2006), captions of the figures: a cost of 5 minutes and a restart of 10 minutes have their
/// optimum at 117, 57 and 9.1 minutes for an MTBF of 24 hours, 6 hours and 15 minutes.
#[test]
fn daly_published_these() {
    for (mtbf, higher, exact) in
        [(1_440.0, 116.69, 116.69), (360.0, 56.71, 56.71), (15.0, 9.14, 9.17)]
    {
        assert_close(daly(5.0, mtbf), higher, 0.005);
        assert_close(optimum(5.0, mtbf), exact, 0.005);
    }
}

#[test]
fn one_failure_in_19_days_fits_half_an_hour() {
    // At a cost of 1 s, Young's interval of 1,800 s corresponds to an MTBF of 18.75 days.
    assert_close(young(1.0, 18.75 * 86_400.0), 1_800.0, 1e-6);
}

/// Rows: MTBF, cost and optimal period in seconds, and the useful work without restart time.
#[test]
fn the_table_of_optima() {
    let table = [
        (600.0, 1.0, 34.98, 0.943),
        (600.0, 5.0, 79.2, 0.876),
        (600.0, 30.0, 200.0, 0.716),
        (600.0, 60.0, 290.0, 0.617),
        (3_600.0, 30.0, 475.0, 0.876),
        (86_400.0, 5.0, 931.0, 0.989),
    ];
    for (mtbf, cost, period, useful) in table {
        let best = optimum(cost, mtbf) + cost;
        assert!((best / period - 1.0).abs() < 0.004, "{best} is not {period}");
        assert_close(useful_work(best, cost, mtbf, 0.0), useful, 0.000_5);
    }
}

#[test]
fn no_other_period_is_better() {
    for cost in [1e-4, 0.01, 0.05, 0.5, 2.0, 10.0] {
        let best = optimum(cost, 1.0) + cost;
        let most = useful_work(best, cost, 1.0, 0.3);
        for percent in 1..400 {
            let other = best * f64::from(percent) / 100.0;
            assert!(useful_work(other, cost, 1.0, 0.3) <= most, "{other} is better than {best}");
        }
        // The optimum does not depend on the restart time.
        let is_optimal = [0.0, 0.3, 3.0].map(|restart| {
            let work = |period| useful_work(period, cost, 1.0, restart);
            work(best) > work(best * 1.01) && work(best) > work(best * 0.99)
        });
        assert_eq!(is_optimal, [true; 3]);
    }
}

#[test]
fn no_time_is_left_beside_the_cost() {
    assert_eq!(useful_work(1.0, 1.0, 20.0, 0.0), 0.0);
    assert_eq!(daly(2.0, 1.0), 1.0);
    assert_eq!(daly(3.0, 1.0), 1.0);
}

#[test]
fn a_failure_free_restart_costs_its_own_time() {
    let restart = equivalent_restart(1.0, 20.0);
    assert_close(libm::exp(restart / 20.0), 1.0 + 1.0 / 20.0, 1e-15);
    assert!(restart < 1.0);
}

#[test]
fn w_is_the_inverse() {
    let near: Vec<f64> =
        (1..=48).map(|n| BRANCH_POINT * (1.0 - libm::exp2(-f64::from(n)))).collect();
    let across = (-36..=1_000).map(|n| f64::from(n) / 100.0);
    let far = (1..=300).map(|n| libm::exp10(f64::from(n)));
    for x in near.into_iter().chain(across).chain(far) {
        let w = lambert_w0(x);
        assert!(w >= -1.0, "W({x}) = {w}");
        let round_trip = w * libm::exp(w);
        // The exponential amplifies the error of its argument.
        let within = 4.0 * f64::EPSILON * x.abs() * (2.0 + w.abs());
        assert!((round_trip - x).abs() <= within, "W({x}) = {w} gives {round_trip}");
    }
    assert_eq!(lambert_w0(0.0), 0.0);
    assert_eq!(lambert_w0(BRANCH_POINT), -1.0);
    assert_eq!(lambert_w0(-1.0), -1.0);
    assert_close(lambert_w0(1.0), 0.567_143_290_409_783_8, 1e-15);
    assert_close(lambert_w0(core::f64::consts::E), 1.0, 1e-15);
}

/// Near the branch point `W` is close to -1, so the test checks the relative error of `1 + W`.
#[test]
fn w_is_exact_at_the_branch_point() {
    for n in 1..=13 {
        // With the cost in units of the MTBF, `y = 1 + W` satisfies y = 1 - exp(-y - cost).
        let cost = libm::exp10(-f64::from(n));
        let mut y = young(cost, 1.0);
        for _ in 0..60 {
            let residual = y + libm::expm1(-y - cost);
            y -= residual / -libm::expm1(-y - cost);
        }
        // The argument is rounded in its last bit, and the square root amplifies that error.
        let within = y * (1e-13 + f64::EPSILON / cost);
        assert_close(optimum(cost, 1.0), y, within);
    }
}
