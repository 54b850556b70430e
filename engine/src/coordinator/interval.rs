//! Adaptive checkpoint interval, as a pure function of the observed failures and costs.
//!
//! Rare checkpoints lose much work at every failure, and frequent ones keep pausing processing. The
//! controller aims at the exact optimum ([`formulas::optimum`]) for the observed failure rate and
//! checkpoint cost. The rules:
//!
//! * A *failure* is a running generation that had to be replaced because a worker was lost.
//!   Rebalances, coordinator restarts and generations that fail before running do not count. The
//!   rate is measured per running time, without downtime.
//! * The *cost* is the longest time for which a checkpoint pauses any task, as reported in the
//!   tasks' acknowledgements. Asynchronous writes cost nothing here.
//! * The *rate* is the most likely one under a broad prior derived from the configured interval. It
//!   is thus defined before the first failure, and observed failures soon outweigh the prior: see
//!   [`rate`].
//! * Older failures count less, and are forgotten if the rate has changed: see [`FailureHistory`].
//! * The interval stays within its bounds, and small changes are not made.
//!
//! The observations are part of the replicated metadata and change only through its commands, so
//! the next leader has them too. The interval follows from them, except for the hysteresis.
//!
//! A generation is one numbered assignment of tasks to workers.

use stormglass_api::codec::{Decode, Encode};
use stormglass_cluster::cluster::control::Adaptive;
use stormglass_sim::time::Span;

pub mod formulas;
#[cfg(test)]
mod tests;

/// Exponentially weighted failure count and running time.
///
/// At every failure both are multiplied by `1 - 1/n`, so roughly the last `n` failures count.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Encode, Decode)]
pub struct FailureRate {
    /// Weighted number of failures, in millionths.
    pub failures_micro: u64,
    /// Weighted time during which a generation was running.
    pub running: Span,
}

impl FailureRate {
    /// Records a failure, in a window of about `window` failures.
    fn record_failure(&mut self, window: u64) {
        let FailureRate { failures_micro, running } = self;
        *failures_micro += 1_000_000;
        *failures_micro -= *failures_micro / window;
        *running = *running - running.scale(1, window);
    }
}

/// Statistics of failures and checkpoint costs, stored in the metadata.
///
/// The long window gives a precise rate: its 32 weighted failures have the standard error of 63
/// independent ones, which determines the interval to 6 %. The short window detects changes: if its
/// rate differs by more than the factor [`RATE_CHANGE_FACTOR`], it replaces the long window.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Encode, Decode)]
pub struct FailureHistory {
    /// Rate over roughly the last 8 failures, which detects changes.
    pub short_window: FailureRate,
    /// Rate over roughly the last 32 failures, which determines the interval.
    pub long_window: FailureRate,
    /// Time for which a checkpoint pauses processing: an exponential moving average in which the
    /// latest checkpoint has weight 1/4.
    pub cost: Span,
    /// Number of completed checkpoints that `cost` includes.
    pub checkpoints: u32,
}

/// Sizes of the short and the long window, in failures.
const SHORT_WINDOW: u64 = 8;
const LONG_WINDOW: u64 = 32;
/// Factor between the two windows' rates above which the failure rate counts as changed. With a
/// constant rate, this happens about once in 5,000 times.
pub const RATE_CHANGE_FACTOR: u64 = 3;
/// Minimum number of failures, in millionths, before the short window is used.
const MIN_FAILURES_MICRO: u64 = 4_000_000;

const _: () = assert!(SHORT_WINDOW < LONG_WINDOW, "the short window reacts first");
const _: () = assert!(
    MIN_FAILURES_MICRO < (SHORT_WINDOW - 1) * 1_000_000,
    "the short window can hold the minimum of failures"
);

impl FailureHistory {
    /// Adds the time that a generation has run since the last call.
    pub fn add_running_time(&mut self, running: Span) {
        self.short_window.running += running;
        self.long_window.running += running;
        self.detect_rate_change();
    }

    /// Records a failure in both windows.
    pub fn record_failure(&mut self) {
        self.short_window.record_failure(SHORT_WINDOW);
        self.long_window.record_failure(LONG_WINDOW);
        self.detect_rate_change();
    }

    /// Records a completed checkpoint that paused processing for `cost`.
    pub fn record_checkpoint(&mut self, cost: Span) {
        // The first four checkpoints form a plain average.
        let weight = u64::from(self.checkpoints.saturating_add(1)).min(4);
        self.cost = self.cost - self.cost.scale(1, weight) + cost.scale(1, weight);
        self.checkpoints = self.checkpoints.saturating_add(1);
    }

    fn detect_rate_change(&mut self) {
        let (short, long) = (self.short_window, self.long_window);
        if short.failures_micro < MIN_FAILURES_MICRO {
            return;
        }
        let product = |failures: FailureRate, running: FailureRate| {
            u128::from(failures.failures_micro) * u128::from(running.running.as_nanos())
        };
        // Cross-multiplied: each is one window's rate times the running times of both windows.
        let (short_rate, long_rate) = (product(short, long), product(long, short));
        if short_rate > u128::from(RATE_CHANGE_FACTOR) * long_rate
            || long_rate > u128::from(RATE_CHANGE_FACTOR) * short_rate
        {
            self.long_window = short;
        }
    }
}

/// Input of [`decide`].
#[derive(Clone, Copy, Debug)]
pub struct IntervalFacts<'a> {
    /// Settings of the adaptive interval, such as its bounds.
    pub settings: &'a Adaptive,
    /// The configured interval, which serves as the prior.
    pub initial: Span,
    /// The current checkpoint interval.
    pub interval: Span,
    /// Observed failures and checkpoint costs.
    pub history: &'a FailureHistory,
}

/// Result of [`decide`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum IntervalDecision {
    /// Keep the current interval.
    Keep,
    /// Switch to this interval.
    Change(Span),
}

/// Decides whether to change the interval, subject to the bounds and the hysteresis.
pub fn decide(facts: &IntervalFacts<'_>) -> IntervalDecision {
    let IntervalFacts { settings, initial, interval, history } = *facts;
    let clamp = |wanted: Span| wanted.max(settings.min).min(settings.max);
    let target = match history.checkpoints {
        0 => clamp(initial.min(max_initial_interval(history))),
        _ => clamp(target(initial, history)),
    };
    let (old, new) = (u128::from(interval.as_nanos()), u128::from(target.as_nanos()));
    // The hysteresis is a share of the old interval, in millionths.
    let threshold = old * u128::from(settings.hysteresis.0);
    let out_of_bounds = clamp(interval) != interval;
    if out_of_bounds || old.abs_diff(new) * 1_000_000 > threshold {
        IntervalDecision::Change(target)
    } else {
        IntervalDecision::Keep
    }
}

/// Returns the maximum interval while no checkpoint has completed and the cost is unknown: half the
/// mean time between failures, so that a checkpoint can complete before the next failure.
fn max_initial_interval(history: &FailureHistory) -> Span {
    let FailureRate { failures_micro, running } = history.long_window;
    match failures_micro {
        0 => Span(u64::MAX),
        failures => running.scale(500_000, failures),
    }
}

/// Returns the optimal interval for the observed history.
pub fn target(initial: Span, history: &FailureHistory) -> Span {
    let cost = history.cost.as_secs_f64();
    if cost <= 0.0 {
        // If checkpoints cost nothing, the shortest interval is the best.
        return Span::ZERO;
    }
    let mtbf = 1.0 / rate(&history.long_window, initial.as_secs_f64(), cost);
    let period = formulas::optimum(cost, mtbf) + cost;
    // Cap at about a century.
    Span::nanos((period.min(3e9) * 1e9) as u64)
}

/// Width of the prior: the standard deviation of the logarithm of the rate. At 2, the configured
/// interval may well be wrong by a factor of 7, and weighs as much as a quarter of a failure.
const PRIOR_DEVIATION: f64 = 2.0;
/// Number of Newton steps. The iteration starts above the root and descends by about 1 per step
/// while far from it, so the initial rate may be off by a factor of `e^64`.
const NEWTON_STEPS: u32 = 64;

/// Returns the most likely number of failures per second, given the configured interval and the
/// checkpoint cost, both in seconds.
///
/// The likelihood of `k` Poisson failures in time `t` is combined with a log-normal prior around
/// the rate `r0` for which the configured interval would be optimal (Young's formula). The
/// posterior mode satisfies `k - t r = ln(r / r0) / deviation^2`. Without failures the rate falls
/// slowly over time. With failures it is `k / t` to within a fraction of a failure, however wrong
/// `r0` is. In contrast, a prior of one pseudo-failure at a rate a hundred times too low would
/// weigh as much as a hundred failures.
pub fn rate(window: &FailureRate, initial: f64, cost: f64) -> f64 {
    let (failures, running) = (window.failures_micro as f64 / 1e6, window.running.as_secs_f64());
    let prior = libm::log(2.0 * cost / (initial * initial));
    if running <= 0.0 {
        return libm::exp(prior);
    }
    let precision = 1.0 / (PRIOR_DEVIATION * PRIOR_DEVIATION);
    let mut log_rate = prior;
    if failures > 0.0 {
        log_rate = log_rate.max(libm::log(failures / running));
    }
    for _ in 0..NEWTON_STEPS {
        let expected = running * libm::exp(log_rate);
        let residual = failures - expected - (log_rate - prior) * precision;
        log_rate += residual / (expected + precision);
    }
    libm::exp(log_rate)
}
