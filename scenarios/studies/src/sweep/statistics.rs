//! Summary statistics and curve fitting.
//!
//! `statrs` uses the platform's transcendental functions; these results are equal on all machines.

use serde::Serialize;

#[cfg(test)]
mod tests;

/// Summary statistics of samples. All fields are zero if there are no samples.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Summary {
    pub samples: u64,
    pub mean: f64,
    /// Standard error of the mean; 0 for fewer than two samples.
    pub error: f64,
    pub min: f64,
    pub p5: f64,
    pub p50: f64,
    pub p95: f64,
    pub max: f64,
}

impl Summary {
    /// Summarizes samples given in any order.
    pub fn of(samples: &[f64]) -> Summary {
        let mut sorted = samples.to_vec();
        sorted.sort_by(f64::total_cmp);
        let (Some(min), Some(max)) = (sorted.first(), sorted.last()) else {
            return Summary::default();
        };
        let (mean, error) = mean(samples);
        let percentile = |percent: f64| quantile(&sorted, percent / 100.0);
        Summary {
            samples: samples.len() as u64,
            mean,
            error,
            min: *min,
            p5: percentile(5.0),
            p50: percentile(50.0),
            p95: percentile(95.0),
            max: *max,
        }
    }
}

/// Returns the mean and its standard error.
pub fn mean(samples: &[f64]) -> (f64, f64) {
    if samples.is_empty() {
        return (0.0, 0.0);
    }
    let n = samples.len() as f64;
    let mean = samples.iter().sum::<f64>() / n;
    let squares: f64 = samples.iter().map(|sample| (sample - mean) * (sample - mean)).sum();
    match samples.len() {
        1 => (mean, 0.0),
        _ => (mean, libm::sqrt(squares / (n - 1.0) / n)),
    }
}

/// Returns a quantile of sorted samples, with linear interpolation between the two nearest.
pub(crate) fn quantile(sorted: &[f64], fraction: f64) -> f64 {
    let rank = fraction * (sorted.len() - 1) as f64;
    let (below, rest) = (rank as usize, rank - libm::floor(rank));
    let above = sorted[(below + 1).min(sorted.len() - 1)];
    sorted[below] + (above - sorted[below]) * rest
}

/// Median difference between paired measurements, with a confidence interval.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct PairedDifference {
    pub pairs: u64,
    pub median: f64,
    /// 95 % confidence interval of the median, from the sign test, which assumes nothing about the
    /// distribution. `None` for fewer than six pairs.
    pub interval: Option<(f64, f64)>,
}

impl PairedDifference {
    /// Summarizes the differences of pairs, given in any order.
    pub fn of(differences: &[f64]) -> PairedDifference {
        let mut sorted = differences.to_vec();
        sorted.sort_by(f64::total_cmp);
        if sorted.is_empty() {
            return PairedDifference::default();
        }
        let ends = |skipped: usize| (sorted[skipped], sorted[sorted.len() - 1 - skipped]);
        PairedDifference {
            pairs: sorted.len() as u64,
            median: quantile(&sorted, 0.5),
            interval: sign_test_cutoff(sorted.len()).map(ends),
        }
    }

    /// Whether the confidence interval lies above zero.
    pub fn is_positive(&self) -> bool {
        self.interval.is_some_and(|(low, _)| low > 0.0)
    }
}

/// Returns how many of `n` sorted differences the sign test's interval excludes at each end.
///
/// This is the largest `k` with `P(X <= k) <= 2.5 %`, where `X` is the number of heads in `n` fair
/// coin tosses. `None` if even `k = 0` is more probable.
fn sign_test_cutoff(n: usize) -> Option<usize> {
    // Binomial coefficients, scaled so that the middle one is 1, to avoid overflow for large `n`.
    let mut weights = Vec::with_capacity(n / 2 + 1);
    let mut weight = 1.0;
    for heads in (0..=n / 2).rev() {
        weights.push(weight);
        weight *= heads as f64 / (n - heads + 1) as f64;
    }
    let half: f64 = weights.iter().sum();
    // The coefficients are symmetric. For an even `n`, both halves share the middle one.
    let total = if n.is_multiple_of(2) { 2.0 * half - 1.0 } else { 2.0 * half };
    let mut sum = 0.0;
    let unlikely = weights.iter().rev().take_while(|weight| {
        sum += **weight;
        sum <= 0.025 * total
    });
    unlikely.count().checked_sub(1)
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct DataPoint {
    /// Invariant: greater than 0.
    pub x: f64,
    pub y: f64,
    /// Standard error of `y`; 0 if unknown.
    pub error: f64,
}

/// A cubic polynomial in `ln(x)`, fitted to data points.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Cubic {
    /// Coefficients of the powers 0 to 3 of `(ln(x) - centre) / scale`.
    coefficients: [f64; 4],
    centre: f64,
    scale: f64,
    /// Minimum and maximum `x` of the data points.
    x_range: (f64, f64),
}

impl Cubic {
    /// Number of steps in the search for the maximum.
    const STEPS: usize = 2_000;

    /// Fits by least squares, weighted by inverse variance if all errors are known. Returns `None`
    /// for fewer than four distinct `x` values.
    pub fn fit(points: &[DataPoint]) -> Option<Cubic> {
        let logs: Vec<f64> = points.iter().map(|point| libm::log(point.x)).collect();
        let low = logs.iter().copied().fold(f64::INFINITY, f64::min);
        let high = logs.iter().copied().fold(f64::NEG_INFINITY, f64::max);
        let (centre, scale) = ((low + high) / 2.0, (high - low) / 2.0);
        let errors_known = points.iter().all(|point| point.error > 0.0);
        let (mut matrix, mut right) = ([[0.0; 4]; 4], [0.0; 4]);
        for (point, log) in points.iter().zip(&logs) {
            let z = (log - centre) / scale;
            let powers = [1.0, z, z * z, z * z * z];
            let weight = if errors_known { 1.0 / (point.error * point.error) } else { 1.0 };
            for row in 0..4 {
                right[row] += weight * powers[row] * point.y;
                for column in 0..4 {
                    matrix[row][column] += weight * powers[row] * powers[column];
                }
            }
        }
        let coefficients = solve(matrix, right).filter(|_| scale > 0.0)?;
        Some(Cubic { coefficients, centre, scale, x_range: (libm::exp(low), libm::exp(high)) })
    }

    pub fn value_at(&self, x: f64) -> f64 {
        let z = (libm::log(x) - self.centre) / self.scale;
        let [a, b, c, d] = self.coefficients;
        a + z * (b + z * (c + z * d))
    }

    /// Returns the `x` within the range of the data points at which the curve is highest.
    pub fn argmax(&self) -> f64 {
        let (low, high) = self.x_range;
        let x = |step: usize| low * libm::pow(high / low, step as f64 / Self::STEPS as f64);
        let steps = (0..=Self::STEPS).map(x);
        steps
            .max_by(|a, b| self.value_at(*a).total_cmp(&self.value_at(*b)))
            .expect("there are steps")
    }
}

/// Solves four linear equations by Gaussian elimination; `None` if the matrix is singular.
fn solve(mut matrix: [[f64; 4]; 4], mut right: [f64; 4]) -> Option<[f64; 4]> {
    for column in 0..4 {
        let size = |row: &usize| libm::fabs(matrix[*row][column]);
        let pivot = (column..4).max_by(|a, b| size(a).total_cmp(&size(b)))?;
        let scale = matrix[0][0].max(f64::MIN_POSITIVE);
        let tolerance = scale * 1e-12;
        if size(&pivot).is_nan() || size(&pivot) <= tolerance {
            return None;
        }
        matrix.swap(column, pivot);
        right.swap(column, pivot);
        for row in column + 1..4 {
            let factor = matrix[row][column] / matrix[column][column];
            let above = matrix[column];
            matrix[row].iter_mut().zip(above).for_each(|(cell, above)| *cell -= factor * above);
            right[row] -= factor * right[column];
        }
    }
    let mut unknowns = [0.0; 4];
    for row in (0..4).rev() {
        let known: f64 = (row + 1..4).map(|column| matrix[row][column] * unknowns[column]).sum();
        unknowns[row] = (right[row] - known) / matrix[row][row];
    }
    Some(unknowns)
}
