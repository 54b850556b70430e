//! Tests of parsing and validating restart strategies.

use stormglass_cluster::cluster::control::RestartStrategy;
use stormglass_sim::time::Span;

use super::{with, wrong};

#[test]
fn a_strategy_has_flinks_keys() {
    let strategy = |lines: &str| with(lines).unwrap().restart_strategy;
    assert_eq!(strategy(""), None);
    assert_eq!(
        strategy("restart-strategy.fixed-delay.attempts = 3"),
        Some(RestartStrategy::FixedDelay { attempts: 3, delay: Span::secs(1) })
    );
    assert_eq!(strategy("restart-strategy = { none = {} }"), Some(RestartStrategy::NoRestart {}));
    // A strategy that is set later replaces the earlier one.
    let scenario = with("restart-strategy.fixed-delay = {}").unwrap();
    let other = scenario.set("restart-strategy.failure-rate.delay=2s").unwrap();
    assert!(matches!(other.restart_strategy, Some(RestartStrategy::FailureRate { .. })));
    // A restart delay extends the time that the job has to finish.
    let long_delay = "phases.recovery = \"1s\"\nrestart-strategy.fixed-delay.delay = \"5min\"";
    assert!(with(long_delay).unwrap().drain_timeout(Span::ZERO) > Span::secs(300));
}

#[test]
fn storm_replays_a_window_after_the_message_timeout() {
    let strategy = |recovery: &str| {
        let keys = "guarantee = 'at-least-once'\ncluster.profile = 'storm'\n\
                    acking.message-timeout = '12s'";
        with(&format!("recovery = '{recovery}'\n{keys}")).unwrap().restart_strategy
    };
    let waits = RestartStrategy::FixedDelay { attempts: u32::MAX, delay: Span::secs(12) };
    assert_eq!([strategy("replay"), strategy("acking")], [Some(waits), None]);
}

#[test]
fn invalid_strategies() {
    insta::assert_snapshot!(wrong("restart-strategy = {}"), @r#"
    mine.toml:4:20: a key is missing
      |
    4 | restart-strategy = {}
      |                    ^^
    help: write one of fixed-delay, exponential-delay, failure-rate, none
    "#);
    insta::assert_snapshot!(wrong("restart-strategy.fixed = {}"), @r#"
    mine.toml:4:18: unknown key `fixed`
      |
    4 | restart-strategy.fixed = {}
      |                  ^^^^^
    help: keys are fixed-delay, exponential-delay, failure-rate, none
    "#);
    insta::assert_snapshot!(wrong("restart-strategy = { none = {}, fixed-delay = {} }"), @r#"
    mine.toml:4:22: only one of these keys is allowed
      |
    4 | restart-strategy = { none = {}, fixed-delay = {} }
      |                      ^^^^
    "#);
    insta::assert_snapshot!(wrong("restart-strategy.fixed-delay.delay = \"2h\""), @r#"
    mine.toml:4:38: 7200s is out of range for `delay`
      |
    4 | restart-strategy.fixed-delay.delay = "2h"
      |                                      ^^^^
    help: write 0s to 3600s
    "#);
    let backoff = |line: &str| wrong(&format!("restart-strategy.exponential-delay.{line}"));
    insta::assert_snapshot!(backoff("max-backoff = \"500ms\""), @r#"
    mine.toml:4:50: 500ms is out of range for `max-backoff`
      |
    4 | restart-strategy.exponential-delay.max-backoff = "500ms"
      |                                                  ^^^^^^^
    help: write at least 1s
    "#);
    insta::assert_snapshot!(backoff("backoff-multiplier = 1"), @r#"
    mine.toml:4:57: 1 is out of range for `backoff-multiplier`
      |
    4 | restart-strategy.exponential-delay.backoff-multiplier = 1
      |                                                         ^
    help: write 1.001 to 1000
    "#);
    insta::assert_snapshot!(backoff("jitter-factor = nan"), @r#"
    mine.toml:4:52: NaN is out of range for `jitter-factor`
      |
    4 | restart-strategy.exponential-delay.jitter-factor = nan
      |                                                    ^^^
    help: write 0 to 1
    "#);
    insta::assert_snapshot!(backoff("attempts-before-reset-backoff = 0"), @r#"
    mine.toml:4:68: 0 is out of range for `attempts-before-reset-backoff`
      |
    4 | restart-strategy.exponential-delay.attempts-before-reset-backoff = 0
      |                                                                    ^
    help: write at least 1
    "#);
    let rate = wrong("restart-strategy.failure-rate.max-failures-per-interval = 0");
    insta::assert_snapshot!(rate, @r#"
    mine.toml:4:59: 0 is out of range for `max-failures-per-interval`
      |
    4 | restart-strategy.failure-rate.max-failures-per-interval = 0
      |                                                           ^
    help: write 1 to 1000
    "#);
    let rate = wrong("restart-strategy.failure-rate.failure-rate-interval = \"0s\"");
    insta::assert_snapshot!(rate, @r#"
    mine.toml:4:55: 0s is out of range for `failure-rate-interval`
      |
    4 | restart-strategy.failure-rate.failure-rate-interval = "0s"
      |                                                       ^^^^
    help: write at least 1ns
    "#);
}
