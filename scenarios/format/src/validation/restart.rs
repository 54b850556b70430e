//! Checks the parameters of a restart strategy.

use stormglass_cluster::cluster::control::RestartStrategy;
use stormglass_sim::time::Span;

use crate::problem::{InvalidValue, invalid, require_positive};

/// Maximum restart delay. A run only covers minutes of simulated time.
const MAX_DELAY: Span = Span::secs(3_600);
/// Maximum number of failures that the coordinator's metadata retains.
const MAX_FAILURES: u32 = 1_000;

pub(super) fn check(strategy: &RestartStrategy) -> Result<(), InvalidValue> {
    let path = format!("restart-strategy.{}", strategy.name());
    check_parameters(strategy).map_err(|wrong| wrong.under(&path))
}

fn check_parameters(strategy: &RestartStrategy) -> Result<(), InvalidValue> {
    match *strategy {
        RestartStrategy::FixedDelay { delay, .. } => check_delay("delay", delay),
        RestartStrategy::FailureRate {
            max_failures_per_interval: failures,
            failure_rate_interval: interval,
            delay,
        } => {
            if !(1..=MAX_FAILURES).contains(&failures) {
                let message = format!("{failures} failures per interval are out of range");
                let help = format!("write a number from 1 to {MAX_FAILURES}");
                return invalid("max-failures-per-interval", message, help);
            }
            require_positive(&[("failure-rate-interval", interval)], "1min")?;
            check_delay("delay", delay)
        }
        RestartStrategy::ExponentialDelay {
            initial_backoff,
            max_backoff,
            backoff_multiplier: multiplier,
            jitter_factor: jitter,
            reset_backoff_threshold: threshold,
            attempts_before_reset_backoff: attempts,
        } => {
            let spans =
                [("initial-backoff", initial_backoff), ("reset-backoff-threshold", threshold)];
            require_positive(&spans, "1min")?;
            check_delay("max-backoff", max_backoff)?;
            if max_backoff < initial_backoff {
                let message = format!("the first delay is longer: {initial_backoff}");
                return invalid("max-backoff", message, "write at least as much");
            }
            if !(1.001..=1_000.0).contains(&multiplier) {
                let message = format!("a multiplier of {multiplier} is out of range");
                return invalid("backoff-multiplier", message, "write a number from 1.001 to 1000");
            }
            if !(0.0..=1.0).contains(&jitter) {
                let message = format!("a jitter of {jitter} is out of range");
                return invalid("jitter-factor", message, "write a number from 0 to 1");
            }
            if attempts == Some(0) {
                let help = "write at least 1, or use `restart-strategy.none`";
                return invalid("attempts-before-reset-backoff", "no restart is left", help);
            }
            Ok(())
        }
        RestartStrategy::NoRestart {} => Ok(()),
    }
}

fn check_delay(key: &str, delay: Span) -> Result<(), InvalidValue> {
    if delay <= MAX_DELAY {
        return Ok(());
    }
    let message = format!("a job that restarts after {delay} is not seen again in a run");
    invalid(key, message, format!("write at most {MAX_DELAY}"))
}
