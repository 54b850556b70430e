//! Latency distributions.

use crate::draw::rng::Draws;
use crate::time::Span;

#[cfg(test)]
mod tests;

/// Distribution of one-way latencies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Latency {
    /// Uniform over `min..=max`.
    Uniform {
        /// Shortest latency.
        min: Span,
        /// Longest latency, inclusive.
        max: Span,
    },
    /// A minimum plus an exponentially distributed delay, which models queueing.
    Exponential {
        /// Shortest latency.
        min: Span,
        /// Mean of the delay that is added to `min`.
        mean: Span,
        /// Larger samples are clamped to this value.
        max: Span,
    },
    /// A heavy tail: the latency exceeds `t * min` with probability `t^(-shape / 100)`.
    Pareto {
        /// Minimum and most likely latency; not zero.
        min: Span,
        /// Shape parameter in hundredths; not zero. Smaller is heavier: at 100 the mean is
        /// infinite, at 200 the variance.
        shape: u32,
        /// Larger samples are clamped to this value.
        max: Span,
    },
}

impl Latency {
    /// Returns the minimum of the distribution.
    pub const fn shortest(self) -> Span {
        match self {
            Latency::Uniform { min, .. }
            | Latency::Exponential { min, .. }
            | Latency::Pareto { min, .. } => min,
        }
    }

    /// Whether `min <= max` and, for Pareto, `min` and `shape` are positive.
    pub fn is_valid(self) -> bool {
        match self {
            Latency::Uniform { min, max } | Latency::Exponential { min, max, .. } => min <= max,
            Latency::Pareto { min, shape, max } => min <= max && !min.is_zero() && shape > 0,
        }
    }

    #[inline(always)]
    pub(super) fn draw(self, draws: Draws, number: u64, aspect: u64) -> Span {
        match self {
            Latency::Uniform { min, max } => {
                Span(min.0 + draws.below(number, aspect, max.0 - min.0 + 1))
            }
            _ => self.sample_tail(draws.word(number, aspect)),
        }
    }

    /// Converts a uniform word to an exponential or Pareto sample. `libm` gives identical results
    /// on every platform.
    #[cold]
    fn sample_tail(self, word: u64) -> Span {
        let uniform = ((word >> 11) + 1) as f64 / (1u64 << 53) as f64; // in (0, 1]
        let (time, max) = match self {
            Latency::Uniform { .. } => unreachable!("a uniform latency has no tail"),
            Latency::Exponential { min, mean, max } => {
                (min.0 as f64 - mean.0 as f64 * libm::log(uniform), max)
            }
            Latency::Pareto { min, shape, max } => {
                (min.0 as f64 * libm::pow(uniform, -100.0 / f64::from(shape)), max)
            }
        };
        Span((time as u64).clamp(self.shortest().0, max.0))
    }
}
