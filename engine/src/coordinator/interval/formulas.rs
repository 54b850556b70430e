//! Formulas for the optimal checkpoint interval.
//!
//! All times in a formula have the same, arbitrary unit. `cost` is the time for which a checkpoint
//! pauses processing, `mtbf` the mean time between failures, and `restart` the downtime after a
//! failure. The formulas return `tau`, the *computing time* between two checkpoints. The *period*
//! from one trigger to the next is `tau + cost`, which the settings call the interval.
//!
//! The formulas assume Poisson failures, fixed cost and restart times, and that there is always
//! input to process.

/// Branch point of Lambert's W: the smallest argument with a real value.
const BRANCH_POINT: f64 = -1.0 / core::f64::consts::E;
/// Number of Halley steps; three suffice from the initial guess for any argument.
const HALLEY_STEPS: u32 = 6;

/// J. W. Young, "A first order approximation to the optimum checkpoint interval" (1974).
pub fn young(cost: f64, mtbf: f64) -> f64 {
    libm::sqrt(2.0 * cost * mtbf)
}

/// J. T. Daly, "A higher order estimate of the optimum checkpoint interval for restart dumps"
/// (2006): his higher-order estimate.
pub fn daly(cost: f64, mtbf: f64) -> f64 {
    if cost >= 2.0 * mtbf {
        return mtbf;
    }
    let ratio = cost / (2.0 * mtbf);
    young(cost, mtbf) * (1.0 + libm::sqrt(ratio) / 3.0 + ratio / 9.0) - cost
}

/// The exact optimum, which maximizes [`useful_work`] for any restart time (Jayasekara,
/// Karunasekera and Harwood, 2019).
pub fn optimum(cost: f64, mtbf: f64) -> f64 {
    mtbf * (1.0 + lambert_w0(-libm::exp(-cost / mtbf - 1.0)))
}

/// Returns the fraction of time spent on work that is never redone, for a trigger-to-trigger
/// `period`. A failure stops processing for `restart`, and another failure during the restart makes
/// it start over.
///
/// Returns 0 if the period is not longer than the cost.
pub fn useful_work(period: f64, cost: f64, mtbf: f64, restart: f64) -> f64 {
    if period <= cost {
        return 0.0;
    }
    (period - cost) / mtbf / (libm::exp(restart / mtbf) * libm::expm1(period / mtbf))
}

/// Converts a restart time during which no failure can occur into the equally costly `restart`
/// argument of [`useful_work`]. Both models have the same optimum.
pub fn equivalent_restart(restart: f64, mtbf: f64) -> f64 {
    mtbf * libm::log1p(restart / mtbf)
}

/// The principal branch of Lambert's W: the `w >= -1` with `w * exp(w) = x`. Returns -1 below the
/// branch point `-1/e`, which an argument may miss through rounding.
pub fn lambert_w0(x: f64) -> f64 {
    if x <= BRANCH_POINT {
        return -1.0;
    }
    // Corless et al., "On the Lambert W function" (1996), 4.22: the series about the branch point.
    let p = libm::sqrt((2.0 * (core::f64::consts::E * x + 1.0)).max(0.0));
    if p < 1e-3 {
        // Halley's step would divide by almost zero here, and the series is accurate enough.
        return -1.0 + p * (1.0 + p * (-1.0 / 3.0 + p * (11.0 / 72.0 - p * 43.0 / 540.0)));
    }
    let mut w = if x < -0.2 {
        -1.0 + p * (1.0 + p * (-1.0 / 3.0 + p * (11.0 / 72.0)))
    } else if x < core::f64::consts::E {
        libm::log1p(x) * (1.0 - libm::log1p(libm::log1p(x)) / (2.0 + libm::log1p(x)))
    } else {
        libm::log(x) - libm::log(libm::log(x))
    };
    for _ in 0..HALLEY_STEPS {
        let power = libm::exp(w);
        let residual = w * power - x;
        w -= residual / (power * (w + 1.0) - (w + 2.0) * residual / (2.0 * w + 2.0));
    }
    w
}

#[cfg(test)]
mod tests;
