//! Restart strategies: whether and when a failed job restarts, as a pure function of its failures.
//!
//! The rules follow `RestartBackoffTimeStrategy` and its implementations in Flink 2.3. The failure
//! history is part of the replicated metadata. As in Flink, the time between failures is measured
//! by the leaders' wall clocks.
//!
//! In our own engine a generation fails once, and a new leader continues to count. With Flink's
//! control plane each lost region is a failure, and a new JobManager starts to count anew.

use alloc::vec::Vec;

use stormglass_api::ids::Generation;
use stormglass_cluster::cluster::control::RestartStrategy;
use stormglass_cluster::model::command::JobFailures;
use stormglass_sim::time::{Instant, Span};

/// Input of [`decide`]: a failure of the job, and the earlier ones.
#[derive(Clone, Copy, Debug)]
pub struct FailureFacts<'a> {
    /// The job's restart strategy.
    pub strategy: &'a RestartStrategy,
    /// The failures before this one.
    pub history: &'a JobFailures,
    /// The generation that has failed.
    pub generation: Generation,
    /// Number of failures to count; at least 1.
    pub regions: u32,
    /// Current time by the leader's wall clock.
    pub now: Instant,
    /// A random number, for the jitter.
    pub random: u64,
}

/// Counts a failure, and decides whether and when the job restarts.
pub fn decide(facts: &FailureFacts<'_>) -> JobFailures {
    let FailureFacts { strategy, history, generation, regions, now, random } = *facts;
    let mut times = Vec::from([now]);
    let mut count = history.count.saturating_add(regions);
    let delay = match *strategy {
        RestartStrategy::FixedDelay { attempts, delay } => (count <= attempts).then_some(delay),
        RestartStrategy::FailureRate {
            max_failures_per_interval: max_failures,
            failure_rate_interval: interval,
            delay,
        } => {
            let recent = history.times.iter().copied().filter(|time| now.since(*time) <= interval);
            times = recent.chain((0..regions).map(|_| now)).collect();
            (times.len() <= max_failures as usize).then_some(delay)
        }
        RestartStrategy::ExponentialDelay {
            initial_backoff: min_delay,
            max_backoff: max_delay,
            backoff_multiplier,
            jitter_factor,
            reset_backoff_threshold,
            attempts_before_reset_backoff: attempts,
        } => {
            let restarted =
                history.times.last().map(|time| *time + history.delay.unwrap_or_default());
            if restarted.is_some_and(|time| now.since(time) >= reset_backoff_threshold) {
                count = 1;
            }
            let backoff = backoff(min_delay, backoff_multiplier, count);
            let jitter = (backoff.as_nanos() as f64 * jitter_factor) as u64;
            let delay = backoff - Span::nanos(jitter) + Span::nanos(random % (2 * jitter + 1));
            let delay = delay.min(max_delay).max(min_delay);
            attempts.is_none_or(|attempts| count <= attempts).then_some(delay)
        }
        RestartStrategy::NoRestart {} => None,
    };
    JobFailures { generation, delay, count, times }
}

/// Returns the delay after failure number `failure` (from 1), without jitter or `max_backoff`.
fn backoff(first: Span, multiplier: f64, failure: u32) -> Span {
    /// About thirty years: above any `max_backoff`.
    const MAX_NANOS: f64 = 1e18;
    let mut nanos = first.as_nanos() as f64;
    for _ in 1..failure {
        nanos = (nanos * multiplier).min(MAX_NANOS);
        if nanos == MAX_NANOS {
            break;
        }
    }
    Span::nanos(nanos as u64)
}

#[cfg(test)]
mod tests;
