//! Restart strategies: whether and when a failed job restarts, as a pure function of its failures.
//!
//! The rules are those of Flink 2 (`RestartBackoffTimeStrategy` and its implementations). A
//! generation counts as one failure, however many of its workers or tasks are lost. The failure
//! history is part of the replicated metadata, so a new leader continues to count. As in Flink, the
//! time between failures is measured by the leaders' wall clocks.

use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode, Reader, Sink};
use stormglass_api::ids::Generation;
use stormglass_sim::settings::Settings;
use stormglass_sim::time::{Instant, Span};

/// A restart strategy of Flink: how often a failed job restarts, and after which delay. Set exactly
/// one of these keys.
#[derive(Clone, Copy, PartialEq, Debug, Settings)]
pub enum RestartStrategy {
    /// The job restarts a limited number of times, always after the same delay.
    FixedDelay {
        /// Maximum number of restarts. The next failure ends the job.
        #[setting(default = 1)]
        attempts: u32,
        /// Time from a failure until the job restarts.
        #[setting(default = Span::secs(1))]
        delay: Span,
    },
    /// The delay grows with each failure, and is reset once the job has run without failures for a
    /// while.
    ExponentialDelay {
        /// Delay after the first failure.
        #[setting(default = Span::secs(1))]
        initial_backoff: Span,
        /// Longest delay.
        #[setting(default = Span::secs(60))]
        max_backoff: Span,
        /// Factor by which the delay grows with each failure.
        #[setting(default = 1.5)]
        backoff_multiplier: f64,
        /// Maximum random change of a delay, as a fraction of the delay: 0.1 is 10%.
        #[setting(default = 0.1)]
        jitter_factor: f64,
        /// Time without a failure after a restart that resets the delay to its initial value.
        #[setting(default = Span::secs(3_600))]
        reset_backoff_threshold: Span,
        /// Maximum number of restarts before the delay is reset. The next failure ends the job. If
        /// absent, there is no limit.
        #[setting(default)]
        attempts_before_reset_backoff: Option<u32>,
    },
    /// The job restarts unless it fails too often.
    FailureRate {
        /// Number of failures in one interval that the job survives.
        #[setting(default = 1)]
        max_failures_per_interval: u32,
        /// Length of the interval in which failures are counted.
        #[setting(default = Span::secs(60))]
        failure_rate_interval: Span,
        /// Time from a failure until the job restarts.
        #[setting(default = Span::secs(1))]
        delay: Span,
    },
    /// The first failure ends the job.
    #[setting(key = "none")]
    NoRestart {},
}

impl RestartStrategy {
    /// Returns the longest delay that this strategy can impose.
    pub const fn longest_delay(&self) -> Span {
        match *self {
            RestartStrategy::FixedDelay { delay, .. }
            | RestartStrategy::FailureRate { delay, .. } => delay,
            RestartStrategy::ExponentialDelay { max_backoff, .. } => max_backoff,
            RestartStrategy::NoRestart {} => Span::ZERO,
        }
    }
}

/// Failure history of the job, as stored in the metadata.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct JobFailures {
    /// The generation that failed last; 0 if none has.
    pub generation: Generation,
    /// Delay between that failure and the restart; `None` if the job has failed for good.
    pub delay: Option<Span>,
    /// Number of failures in total or, with exponential delay, since the last backoff reset.
    pub count: u32,
    /// Times of the failures that the strategy still needs. Always includes the last failure.
    pub times: Vec<Instant>,
}

/// An empty history takes no bytes, so this must be the last field of the metadata.
impl Encode for JobFailures {
    fn put(&self, to: &mut impl Sink) {
        if self.generation > Generation(0) {
            (self.generation, self.delay, self.count).put(to);
            self.times.put(to);
        }
    }
}
impl Decode for JobFailures {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        if reader.0.is_empty() {
            return Some(JobFailures::default());
        }
        let (generation, delay) = Decode::take(reader)?;
        let (counted, times) = Decode::take(reader)?;
        Some(JobFailures { generation, delay, count: counted, times })
    }
}

/// Inputs of [`decide`].
#[derive(Clone, Copy, Debug)]
pub struct FailureFacts<'a> {
    pub strategy: &'a RestartStrategy,
    /// The failures before this one.
    pub history: &'a JobFailures,
    /// The generation that has failed.
    pub generation: Generation,
    /// Current time by the leader's wall clock.
    pub now: Instant,
    /// A random number, for the jitter.
    pub random: u64,
}

/// Counts a failure, and decides whether and when the job restarts.
pub fn decide(facts: &FailureFacts<'_>) -> JobFailures {
    let FailureFacts { strategy, history: known, generation, now, random } = *facts;
    let mut times = Vec::from([now]);
    let mut counted = known.count.saturating_add(1);
    let delay = match *strategy {
        RestartStrategy::FixedDelay { attempts, delay } => (counted <= attempts).then_some(delay),
        RestartStrategy::FailureRate {
            max_failures_per_interval: max_failures,
            failure_rate_interval: interval,
            delay,
        } => {
            let recent = known.times.iter().copied().filter(|at| now.since(*at) <= interval);
            times = recent.chain([now]).collect();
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
            let restarted = known.times.last().map(|at| *at + known.delay.unwrap_or_default());
            if restarted.is_some_and(|at| now.since(at) >= reset_backoff_threshold) {
                counted = 1;
            }
            let backoff = backoff(min_delay, backoff_multiplier, counted);
            let jitter = (backoff.as_nanos() as f64 * jitter_factor) as u64;
            let delay = backoff - Span::nanos(jitter) + Span::nanos(random % (2 * jitter + 1));
            let delay = delay.min(max_delay).max(min_delay);
            attempts.is_none_or(|attempts| counted <= attempts).then_some(delay)
        }
        RestartStrategy::NoRestart {} => None,
    };
    JobFailures { generation, delay, count: counted, times }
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
