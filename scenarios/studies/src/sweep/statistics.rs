//! Summary statistics of samples.
//!
//! Unlike those of `statrs`, which uses the platform's transcendental functions, these results are
//! equal on all machines.

use serde::Serialize;

#[cfg(test)]
mod tests;

/// Summary statistics of samples. All fields are zero if there are no samples.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Summary {
    /// Number of samples.
    pub samples: u64,
    /// The arithmetic mean.
    pub mean: f64,
    /// Standard error of the mean; 0 for fewer than two samples.
    pub error: f64,
    /// The smallest sample.
    pub min: f64,
    /// The 5th percentile.
    pub p5: f64,
    /// The median.
    pub p50: f64,
    /// The 95th percentile.
    pub p95: f64,
    /// The largest sample.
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
        let n = samples.len() as f64;
        let mean = samples.iter().sum::<f64>() / n;
        let squares: f64 = samples.iter().map(|sample| (sample - mean) * (sample - mean)).sum();
        let error = if n > 1.0 { libm::sqrt(squares / (n - 1.0) / n) } else { 0.0 };
        Summary {
            samples: samples.len() as u64,
            mean,
            error,
            min: *min,
            p5: quantile(&sorted, 0.05),
            p50: quantile(&sorted, 0.5),
            p95: quantile(&sorted, 0.95),
            max: *max,
        }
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
    /// Number of pairs.
    pub pairs: u64,
    /// Median of the differences.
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

/// A measured point of a curve.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct DataPoint {
    /// The value of the varied setting. Invariant: greater than 0.
    pub x: f64,
    /// The measured value.
    pub y: f64,
    /// Standard error of `y`; 0 if unknown.
    pub error: f64,
}
