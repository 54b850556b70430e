//! Healthy jobs that users saw reported as "failed", and other problems that users hit with their
//! own settings.

use std::sync::Arc;

use stormglass_format::scenario::Scenario;
use stormglass_scenarios::outcome::{RunOutcome, Why};
use stormglass_sim::machine::Device;
use stormglass_sim::time::Span;
use stormglass_studies::planted_bugs;
use stormglass_tests::runs::{assert_passes, setup};
use stormglass_verdict::bottleneck::Bottleneck;
use stormglass_verdict::checks::Warning;
use stormglass_verdict::finding::{Invariant, Violation};

/// Runs a word count with this scenario text appended.
fn run(seed: u64, text: &str) -> RunOutcome {
    let text = format!("name = \"reported\"\ntopology.name = \"word-count\"\n{text}");
    let scenario = Scenario::parse(&text, "reported.toml").unwrap_or_else(|p| panic!("{p}"));
    setup(&Arc::new(scenario), seed).run()
}

#[test]
fn a_slow_bolt_is_alive() {
    let outcome = run(
        0,
        "topology.parallelism = { words = 1, count = 1, publish = 1 }
         topology.cpu.count = \"500ms\"
         input = { partitions = 1, rate = \"1k/s\", words = { count = 20 } }
         cluster.workers = 1
         phases.recovery = \"2min\"",
    );
    assert_passes(&outcome);
    assert_eq!(outcome.detection.suspicions, 0);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_rolling_restart_ends_on_all_workers() {
    let outcome = run(
        0,
        "topology.cpu.count = \"10ms\"
         input = { rate = \"150/s\", words = { count = 90_000, skew = 0.0 } }
         cluster = { workers = 4, cores = 1, heartbeat-timeout = \"30s\" }
         checkpoint = { interval = \"30s\", timeout = \"10min\" }
         flow.credits = 100
         [[fault]]
         at = \"30%\"
         rolling-restart = { who = \"worker\", down = \"60s\", every = \"70s\" }",
    );
    assert_passes(&outcome);
    // A generation with all workers started after the last machine returned.
    let spread = outcome.probes.iter().find(|(name, _)| *name == "spread");
    assert!(spread.is_some_and(|(_, times)| *times > 0), "{:#?}", outcome.probes);
}

#[test]
fn detection_begins_with_the_death() {
    let outcome = run(
        0,
        "input = { rate = \"100/s\", words = { count = 6_000 } }
         [[fault]]
         at = \"50%\"
         crash-loop = { who = \"worker\", after = \"10s\", times = 1 }",
    );
    assert_passes(&outcome);
    let [restart] = &outcome.restarts[..] else { panic!("{:#?}", outcome.restarts) };
    assert!(restart.detection < Span::millis(10), "{restart:#?}");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_long_restore_is_alive() {
    let outcome = run(
        0,
        "input = { rate = \"1k/s\", words = { count = 120_000, vocabulary = 100_000, skew = 0.0 } }
         network.bandwidth = \"800kbit/s\"
         checkpoint = { interval = \"20s\", timeout = \"2min\" }
         phases.recovery = \"10min\"
         [[fault]]
         at = \"70%\"
         crash-machine = { who = \"worker-of:count\", down = \"30s\" }",
    );
    assert_passes(&outcome);
    assert_eq!(outcome.detection.wrong, 0, "{:#?}", outcome.detection);
}

#[test]
fn an_interval_of_minutes_needs_no_other_key() {
    for interval in ["3min", "1h"] {
        assert_passes(&run(
            0,
            &format!(
                "input = {{ rate = \"100/s\", words = {{ count = 1_000 }} }}
                 checkpoint.interval = \"{interval}\""
            ),
        ));
    }
}

#[test]
fn overload_is_inconclusive() {
    let outcome = run(
        0,
        "topology.cpu.count = \"50ms\"
         input = { rate = \"100/s\", words = { count = 10_000 } }",
    );
    let reason = outcome.inconclusive_reason().unwrap_or_else(|| panic!("{:#?}", outcome.findings));
    assert!(matches!(reason.why, Why::Overloaded { .. }), "{reason:#?}");
}

/// No checkpoint completes in time, and after a restart the sources keep reading while old tuples
/// are still queued.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_overload_is_named_after_restarts() {
    let outcome = run(
        3,
        "topology.cpu.count = \"500ms\"
         topology.parallelism = { words = 4, count = 2, publish = 1 }
         input = { rate = \"5/s\", words = { count = 8_000, vocabulary = 5 } }",
    );
    let why = outcome.inconclusive_reason().map(|reason| reason.why.clone());
    assert!(matches!(why, Some(Why::Overloaded { .. })), "{:#?}", outcome.findings);
}

#[test]
fn state_that_coordinators_do_not_take_is_no_bug() {
    let outcome = run(
        0,
        "input = { rate = \"1k/s\", words = { count = 2_000, vocabulary = 500, skew = 0.0 } }
         state = { backend = \"memory\", bytes-per-key = \"100kB\" }",
    );
    let why = outcome.inconclusive_reason().map(|reason| reason.why.clone());
    assert!(
        matches!(why, Some(Why::Overloaded { what })
            if what.remedy[0].starts_with("state.backend=file")),
        "{:#?}",
        outcome.findings
    );
}

/// Each packet waits for its acknowledgement, so the state uploads slowly although no device is
/// busy.
#[test]
fn a_timeout_that_is_too_short_for_the_state_is_named() {
    let outcome = run(
        1,
        "input = { rate = \"1k/s\", words = { count = 5_000, vocabulary = 500, skew = 0.0 } }
         state.bytes-per-key = \"200kB\"
         network.latency = \"30ms..60ms\"",
    );
    let why = outcome.inconclusive_reason().map(|reason| reason.why.clone());
    assert!(
        matches!(why, Some(Why::Overloaded { what })
            if what.remedy[0].starts_with("checkpoint.timeout=")),
        "{:#?}",
        outcome.findings
    );
}

/// With a longer timeout the job is idle until the tuples that the rebalance has dropped time out.
#[test]
fn a_message_timeout_that_is_too_short_is_named_after_a_rebalance() {
    let job = "recovery = 'acking'
        guarantee = 'at-least-once'
        topology.cpu.count = '100ms'
        topology.parallelism = { words = 1, count = 1, publish = 1 }
        input = { partitions = 1, rate = '1k/s', words.count = 200 }
        cluster.workers = 3
        operation = [{ at = '90%', rebalance.workers = 3 }]";
    let outcome = run(0, &format!("{job}\nacking.message-timeout = '1s'"));
    let why = outcome.inconclusive_reason().map(|reason| reason.why.clone());
    assert!(
        matches!(why, Some(Why::Overloaded { what })
            if what.remedy[0].starts_with("acking.message-timeout=")),
        "{:#?}",
        outcome.findings
    );
    assert_passes(&run(0, &format!("{job}\nacking.message-timeout = '1min'")));
}

/// The source reads one file per batch, and would do so on a faster cluster, too.
#[test]
fn a_job_that_a_timer_slows_down_runs_to_its_end() {
    let outcome = run(
        0,
        "topology.parallelism = { words = 1, count = 1, publish = 2 }
         input = { rate = '100/s', words.count = 4_000 }
         services.broker = { kind = 'hdfs', records = 10, rename = false }
         recovery = 'micro-batches'
         checkpoint.interval = '1s'
         services.north = { kind = 'file-sink', roll-size = '1MB', roll-interval = '7s' }
         topology.services.publish = 'north'
         cluster.writers = 2
         cluster.workers = 2",
    );
    assert_passes(&outcome);
    assert!(outcome.warnings.iter().any(|warning| matches!(warning, Warning::FallsBehind { .. })));
}

/// One of two replicas of a gigabyte of state is corrupted, and copying it takes seconds.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_large_replicas_take_longer_to_replace() {
    let outcome = run(
        1,
        "input = { rate = \"200/s\", words = { count = 20_000, vocabulary = 500, skew = 0.0 } }
         state.bytes-per-key = \"2MB\"
         checkpoint = { interval = \"30s\", timeout = \"5min\" }
         cluster.stores = 3
         store.replication = 2
         [[fault]]
         at = \"50%\"
         rot = { who = \"store\" }",
    );
    assert_passes(&outcome);
}

/// Sink transactions stay open until a full interval has passed under the new leader.
#[test]
fn a_new_leader_between_two_checkpoints_costs_nothing() {
    let outcome = run(
        5,
        "input = { rate = \"4/min\", words = { count = 503 } }
         checkpoint.interval = \"1h\"
         [[fault]]
         at = \"70%\"
         crash = { who = \"leader\", down = \"1s\" }",
    );
    assert_passes(&outcome);
    assert!(outcome.restarts.is_empty(), "{:#?}", outcome.restarts);
}

/// Workers have seconds of queued work whenever their tasks move.
#[test]
fn a_worker_that_gives_up_slow_tasks_is_alive() {
    let outcome = run(
        0,
        "topology.cpu.count = \"500ms\"
         input = { rate = \"50/min\", words = { count = 500, vocabulary = 5_000, skew = 0.0 } }
         cluster.workers = 2
         checkpoint.interval = \"5min\"
         [[fault]]
         at = \"50%\"
         isolate = { who = \"worker\", for = \"20s\" }",
    );
    assert_passes(&outcome);
    assert_eq!(outcome.detection.wrong, 0, "{:#?}", outcome.detection);
}

/// 300 tasks whose files the only store cannot write within the timeout.
const MANY_TASKS: &str = "topology.max-parallelism = 300
    topology.parallelism.count = 300
    input = { rate = \"1k/s\", words = { count = 10_000, vocabulary = 1_000, skew = 0.0 } }
    cluster.workers = 20
    checkpoint = { interval = \"5s\", timeout = \"2s\" }";

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_store_that_is_always_busy_is_overload() {
    assert_eq!(overloaded_device(&run(0, MANY_TASKS)), Device::Disk);
    assert_passes(&run(0, &format!("{MANY_TASKS}\ncluster.stores = 4")));
    let core = run(
        0,
        "topology.cpu.count = \"10ms\"
         topology.parallelism.count = 4
         input = { rate = \"200/s\", words = { count = 12_000, skew = 0.0 } }
         cluster = { workers = 1, cores = 1 }",
    );
    assert_eq!(overloaded_device(&core), Device::Cpu);
}

fn overloaded_device(outcome: &RunOutcome) -> Device {
    match outcome.inconclusive_reason().map(|reason| &reason.why) {
        Some(Why::Overloaded { what }) => match what.bottleneck {
            Some(Bottleneck::Device(_, device)) => device,
            _ => panic!("{what:?}"),
        },
        _ => panic!("{:#?}", outcome.findings),
    }
}

#[test]
fn a_short_backlog_is_a_warning_wherever_it_lies() {
    let job = "input = { rate = '100/s', words.count = 1_000 }
        guarantee = 'at-least-once'
        topology.sinks.publish = 'plain'";
    let shared_core = "cluster = { workers = 1, cores = 1 }\ntopology.cpu.count = '15ms'";
    for limit in ["", "sink.service = '15ms'", shared_core] {
        let outcome = run(0, &format!("{job}\n{limit}"));
        assert_passes(&outcome);
        let is_behind = matches!(outcome.warnings[..], [Warning::FallsBehind { .. }]);
        assert_eq!(is_behind, !limit.is_empty(), "{limit}: {:?}", outcome.warnings);
    }
}

/// The store is slow until shortly before the end, and a planted bug keeps the job from finishing.
#[test]
fn a_slow_store_excuses_no_bug() {
    let text = "input = { rate = \"1k/s\", words = { count = 30_000 } }
        [[fault]]
        at = \"30%\"
        slow-disk = { who = \"store\", factor = 500, for = \"15s\" }";
    assert_passes(&run(0, text));
    let text = format!("name = \"slow\"\ntopology.name = \"word-count\"\n{text}");
    let scenario = Scenario::parse(&text, "slow.toml").unwrap_or_else(|p| panic!("{p}"));
    let mut setup = setup(&Arc::new(scenario), 0);
    setup.bugs = vec![planted_bugs::find_engine_bug("notify-precondition").expect("it is planted")];
    let outcome = setup.run();
    let violated = outcome.violations().iter().map(Violation::invariant);
    assert_eq!(violated.collect::<Vec<_>>(), [Invariant::Progress], "{:#?}", outcome.findings);
}

/// The pauses between crashes grow exponentially and must not overflow simulated time.
#[test]
fn a_hundred_deaths_fit_into_time() {
    for seed in 0..4 {
        assert_passes(&run(
            seed,
            "input = { rate = \"1k/s\", words = { count = 60 } }
             [[chaos]]
             attrition = { who = \"worker\", kill = 100, leave = 1 }",
        ));
    }
}

/// The sources run on two of the four workers. The other two never talk to the broker.
#[test]
fn a_cut_of_a_silent_link_has_no_effect() {
    let cut = |worker: u32| {
        run(
            1,
            &format!(
                "input = {{ rate = \"1k/s\", words = {{ count = 8_000 }} }}
                 [[fault]]
                 at = \"31.7%\"
                 cut = {{ from = \"worker-{worker}\", to = \"broker\", for = \"5s\" }}"
            ),
        )
    };
    let effects: Vec<usize> = (1..=4).map(|worker| cut(worker).effective_faults()).collect();
    assert_eq!(effects.iter().sum::<usize>(), 2, "{effects:?}");
}

/// The sink system's log is the only copy of the published output.
#[test]
fn a_sync_that_forgets_the_only_copy_is_excused() {
    for seed in 0..4 {
        let outcome = run(
            seed,
            "input = { rate = \"100/s\", words = { count = 300 } }
             [[fault]]
             at = \"50%\"
             forgetful-syncs = { who = \"sink-system\" }",
        );
        assert_ne!(outcome.verdict.name(), "failed", "seed {seed}: {:#?}", outcome.findings);
    }
}

#[test]
fn a_crash_hides_no_growing_backlog() {
    let outcome = run(
        0,
        "topology.cpu.count = '15ms'
         cluster = { workers = 1, cores = 1 }
         input = { rate = '100/s', words.count = 1_000 }
         fault = [{ at = '60%', crash.who = 'worker' }]",
    );
    assert_passes(&outcome);
    assert!(
        matches!(outcome.warnings[..], [Warning::FallsBehind { .. }]),
        "{:?}",
        outcome.warnings
    );
}
