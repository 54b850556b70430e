//! Tests of the four strategies against the results of Flink's implementations.

use alloc::vec::Vec;

use stormglass_api::codec::Decode;
use stormglass_api::ids::Generation;
use stormglass_cluster::cluster::control::RestartStrategy;
use stormglass_cluster::model::command::JobFailures;
use stormglass_sim::time::{Instant, Span};

use super::{FailureFacts, decide};

/// Returns the restart delay after each failure (times in seconds); `None` means no restart.
fn delays(strategy: &RestartStrategy, failures: &[u64], random: u64) -> Vec<Option<Span>> {
    let mut history = JobFailures::default();
    let mut delay = |(generation, second): (u32, &u64)| {
        let now = Instant(second * 1_000_000_000);
        let generation = Generation(generation);
        let facts =
            FailureFacts { strategy, history: &history, generation, regions: 1, now, random };
        history = decide(&facts);
        assert_eq!(JobFailures::decode(&history.encode()).as_ref(), Some(&history));
        history.delay
    };
    (1..).zip(failures).map(&mut delay).collect()
}

fn ms(all: &[u64]) -> Vec<Option<Span>> {
    all.iter().map(|ms| Some(Span::millis(*ms))).collect()
}

fn ms_then_fail(all: &[u64]) -> Vec<Option<Span>> {
    ms(all).into_iter().chain([None]).collect()
}

/// An exponential delay without jitter.
fn exponential(reset: u64, attempts: Option<u32>) -> RestartStrategy {
    RestartStrategy::ExponentialDelay {
        initial_backoff: Span::secs(1),
        max_backoff: Span::secs(10),
        backoff_multiplier: 2.0,
        jitter_factor: 0.0,
        reset_backoff_threshold: Span::secs(reset),
        attempts_before_reset_backoff: attempts,
    }
}

#[test]
fn each_strategy_follows_flink() {
    let fixed = |attempts| RestartStrategy::FixedDelay { attempts, delay: Span::secs(3) };
    let rate = |max_failures_per_interval| RestartStrategy::FailureRate {
        max_failures_per_interval,
        failure_rate_interval: Span::secs(60),
        delay: Span::secs(2),
    };
    let often = &[10, 20, 30, 40, 50, 60];
    let table = [
        ("none", RestartStrategy::NoRestart {}, &[10][..], ms_then_fail(&[])),
        ("fixed, no attempt", fixed(0), &[10], ms_then_fail(&[])),
        (
            "fixed, two attempts, however late",
            fixed(2),
            &[10, 20, 99_999],
            ms_then_fail(&[3_000; 2]),
        ),
        ("a rate of one", rate(1), &[10, 70], ms_then_fail(&[2_000])),
        ("a rate of one, kept", rate(1), &[10, 71, 132], ms(&[2_000; 3])),
        ("a rate of two", rate(2), &[10, 11, 80, 81, 82], ms_then_fail(&[2_000; 4])),
        (
            "growing",
            exponential(3_600, None),
            often,
            ms(&[1_000, 2_000, 4_000, 8_000, 10_000, 10_000]),
        ),
        // The second failure comes 60 s after a restart and resets; the third comes after 59 s.
        ("growing, reset", exponential(60, None), &[10, 71, 131], ms(&[1_000, 1_000, 2_000])),
        (
            "growing, limited",
            exponential(60, Some(2)),
            &[10, 20, 30],
            ms_then_fail(&[1_000, 2_000]),
        ),
        (
            "growing, limited until it is reset",
            exponential(60, Some(2)),
            &[10, 20, 90, 100, 110],
            ms_then_fail(&[1_000, 2_000, 1_000, 2_000]),
        ),
    ];
    for (situation, strategy, failures, expected) in table {
        assert_eq!(delays(&strategy, failures, 7), expected, "{situation}");
    }
}

#[test]
fn jitter_stays_in_its_range() {
    let strategy = RestartStrategy::ExponentialDelay {
        initial_backoff: Span::secs(1),
        max_backoff: Span::secs(4),
        backoff_multiplier: 2.0,
        jitter_factor: 0.25,
        reset_backoff_threshold: Span::secs(3_600),
        attempts_before_reset_backoff: None,
    };
    // Both ends of the second delay's range. The first delay is clamped to the initial backoff.
    assert_eq!(delays(&strategy, &[1, 2], 0), ms(&[1_000, 1_500]));
    assert_eq!(delays(&strategy, &[1, 2], 1_000_000_000)[1], Some(Span::millis(2_500)));
    for random in (0..100).map(|n| n * 123_456_789) {
        let all = delays(&strategy, &[1, 2, 3, 4], random);
        let within = |at: usize, least, most| {
            let delay = all[at].expect("it restarts");
            assert!((Span::millis(least)..=Span::millis(most)).contains(&delay), "{delay}");
        };
        within(0, 1_000, 1_250);
        within(1, 1_500, 2_500);
        within(2, 3_000, 4_000);
        within(3, 4_000, 4_000);
    }
}

#[test]
fn the_defaults_are_those_of_flink() {
    let read = |name| RestartStrategy::named(name).unwrap();
    assert_eq!(
        read("fixed-delay"),
        RestartStrategy::FixedDelay { attempts: 1, delay: Span::secs(1) }
    );
    assert_eq!(delays(&read("failure-rate"), &[1, 62, 100], 7), ms_then_fail(&[1_000; 2]));
    assert_eq!(read("exponential-delay").longest_delay(), Span::secs(60));
    assert_eq!(read("none"), RestartStrategy::NoRestart {});
}

#[test]
fn without_failures_the_history_takes_no_bytes() {
    assert!(JobFailures::default().encode().is_empty());
    assert_eq!(JobFailures::decode(&[]), Some(JobFailures::default()));
}
