//! A job restarts according to its restart strategy: after every kind of failure, for no other
//! reason, and under any leader.

use std::sync::Arc;

use stormglass_cluster::observation::{AbortReason, Observation, Suspicion};
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::outcome::{Cause, InconclusiveReason, RunOutcome, Why};
use stormglass_sim::time::Span;
use stormglass_tests::runs::{assert_passes, scenario, setup};
use stormglass_verdict::finding::Witness;

/// Runs a one-minute word count with this scenario text appended.
fn run(text: &str) -> RunOutcome {
    run_with(text, &[])
}

/// Like [`run`], with `settings` applied.
fn run_with(text: &str, settings: &[&str]) -> RunOutcome {
    let text = format!(
        "name = \"restarts\"
         topology.name = \"word-count\"
         input = {{ rate = \"50/s\", words = {{ count = 3_000 }} }}
         cluster = {{ workers = 2, coordinators = 3 }}
         {text}"
    );
    let scenario = Scenario::parse_with(&text, "restarts.toml", settings);
    let scenario = scenario.unwrap_or_else(|problem| panic!("{problem}"));
    let mut setup = setup(&Arc::new(scenario), 0);
    setup.record.control_events = true;
    setup.run()
}

/// Returns the restart delay chosen after each failure, or `None` where the job failed permanently.
fn delays(outcome: &RunOutcome) -> Vec<Option<Span>> {
    let counted = outcome.control_events.iter().filter_map(|(_, observation)| match observation {
        Observation::FailureCounted { delay, .. } => Some(*delay),
        _ => None,
    });
    counted.collect()
}

/// Returns the number of failures after which the job failed permanently, and the last failure.
fn terminal_failure(outcome: &RunOutcome) -> (u64, Observation) {
    match outcome.inconclusive_reason() {
        Some(InconclusiveReason {
            cause: Cause::JobFailed,
            why: Why::JobFailed { failures, last: Witness { observation, .. }, .. },
            ..
        }) => (*failures, *observation),
        _ => panic!("seed {}: {:?}", outcome.seed, outcome.findings),
    }
}

#[test]
fn a_job_waits_before_it_restarts() {
    let outcome = run("restart-strategy.fixed-delay.delay = \"7s\"
         [[fault]]
         at = \"50%\"
         crash = { who = \"worker\" }");
    assert_passes(&outcome);
    assert_eq!(delays(&outcome), [Some(Span::secs(7))]);
    let [restart] = &outcome.restarts[..] else { panic!("{:#?}", outcome.restarts) };
    assert!(restart.rescheduling >= Span::secs(7), "{restart:#?}");
    assert!(restart.rescheduling < Span::millis(7_100), "{restart:#?}");
}

#[test]
fn every_kind_of_failure_counts() {
    let fails_with = |text: &str, settings: &[&str]| {
        let outcome = run_with(&format!("restart-strategy.none = {{}}\n{text}"), settings);
        assert_eq!(delays(&outcome), [None]);
        let (failures, last) = terminal_failure(&outcome);
        assert_eq!(failures, 1);
        last
    };
    let fails = |text: &str| fails_with(text, &[]);
    let suspected =
        |last, why| matches!(last, Observation::Suspected { reason, .. } if reason == why);
    let crash = fails("[[fault]]\nat = \"50%\"\ncrash = { who = \"worker\" }");
    assert!(suspected(crash, Suspicion::ConnectionLost), "{crash:?}");
    let silence = fails("[[fault]]\nat = \"50%\"\nisolate = { who = \"worker\", for = \"20s\" }");
    assert!(suspected(silence, Suspicion::HeartbeatTimeout), "{silence:?}");
    let code = fails_with("", &["topology.name=strict-words", "input.poison=0.1%"]);
    assert!(matches!(code, Observation::TaskFailed { .. }), "{code:?}");
    let checkpoints = fails(
        "checkpoint = { timeout = \"2s\", tolerated-failures = 0 }
         [[fault]]
         at = \"50%\"
         stall-disk = { who = \"store\", for = \"10s\" }",
    );
    let expired =
        matches!(checkpoints, Observation::JobFailed { reason: AbortReason::Expired, .. });
    assert!(expired, "{checkpoints:?}");
    let early =
        fails("[[fault]]\non = { event = \"granted\", nth = 1 }\ncrash = { who = \"worker\" }");
    assert!(suspected(early, Suspicion::ConnectionLost), "{early:?}");
}

#[test]
fn only_persistent_read_errors_fail_a_restore() {
    let failures = |errors: u32| {
        let outcome = run(&format!(
            "restart-strategy.fixed-delay = {{ attempts = 20, delay = '1s' }}
             [[fault]]
             at = '50%'
             crash.who = 'worker'
             [[fault]]
             at = '50%'
             fail-reads = {{ who = 'store', count = {errors}, within = '4s' }}"
        ));
        assert_passes(&outcome);
        delays(&outcome).len()
    };
    assert_eq!(failures(3), 1);
    assert!(failures(1_000) > 1);
}

#[test]
fn operations_and_leader_changes_do_not_count_as_failures() {
    let outcome = run("restart-strategy.none = {}
         [[operation]]
         at = \"30%\"
         rebalance = { workers = 1 }
         [[operation]]
         at = \"50%\"
         transfer = {}
         [[fault]]
         at = \"70%\"
         crash = { who = \"leader\", down = \"2s\" }");
    assert_passes(&outcome);
    assert_eq!(delays(&outcome), []);
    assert!(outcome.leaders.changes >= 2, "{:#?}", outcome.leaders);
}

#[test]
fn a_new_leader_continues_the_count() {
    let outcome = run("restart-strategy.fixed-delay = { attempts = 2, delay = \"2s\" }
         [[fault]]
         at = \"20%\"
         crash = { who = \"worker\" }
         [[fault]] # while the job waits
         at = \"22%\"
         crash = { who = \"leader\", down = \"2s\" }
         [[fault]]
         at = \"50%\"
         crash = { who = \"worker\" }
         [[fault]]
         at = \"60%\"
         crash = { who = \"leader\", down = \"2s\" }
         [[fault]]
         at = \"75%\"
         crash = { who = \"worker\" }");
    assert_eq!(delays(&outcome), [Some(Span::secs(2)), Some(Span::secs(2)), None]);
    assert_eq!(terminal_failure(&outcome).0, 3);
    assert!(outcome.leaders.changes >= 2, "{:#?}", outcome.leaders);
}

#[test]
fn delays_grow_over_a_change_of_leaders() {
    for seed in 0..5 {
        let mut setup = setup(&scenario("failures", &[]), seed);
        setup.record.control_events = true;
        let outcome = setup.run();
        assert_passes(&outcome);
        assert_eq!(delays(&outcome), [Some(Span::secs(2)), Some(Span::secs(4))]);
    }
}

#[test]
fn a_failed_job_does_not_hide_a_violated_invariant() {
    use stormglass_connectors::kafka::bugs::VISIBLE_BEFORE_COMPLETE;
    let text = "name = \"restarts\"
         topology.name = \"word-count\"
         input = { rate = \"50/s\", words = { count = 3_000 } }
         restart-strategy.fixed-delay = {}
         [[fault]]
         at = \"fault-phase\"
         times = 2
         every = \"10s\"
         crash = { who = \"worker\" }";
    let scenario = Arc::new(Scenario::parse(text, "restarts.toml").unwrap());
    let mut setup = setup(&scenario, 0);
    assert_eq!(terminal_failure(&setup.clone().run()).0, 2);
    setup.bugs = vec![VISIBLE_BEFORE_COMPLETE];
    assert_eq!(setup.run().verdict.name(), "failed");
}
