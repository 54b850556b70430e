//! Tests the breakdown of a run's time against manual calculations, with a planted bug for each
//! accounting identity.

use std::sync::Arc;

use stormglass_cluster::observation::AbortReason;
use stormglass_engine::identity_bugs as bugs;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::outcome::account::{Identity, TimeUse};
use stormglass_scenarios::outcome::recording::CheckpointEnd;
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::Span;
use stormglass_studies::sweep::facts::{Measure, SweepFacts};
use stormglass_tests::runs::{assert_passes, setup};

/// One task at 40 % load, whose snapshot takes 1 s.
const LOADED: &str = include_str!("../../../cases/account/overhead-is-idle-time.toml");
const PUT_OFF: &str = include_str!("../../../cases/account/replay-is-put-off.toml");
const ORPHAN: &str = include_str!("../../../cases/account/checkpoint-never-ends.toml");
const SHORT: &str = "input.for=100s";
const CRASH: &str = "fault=[{ at = '48s', crash.who = 'worker' }]";

fn prepared(text: &str, settings: &[&str]) -> Setup {
    let scenario = Scenario::parse_with(text, "case.toml", settings);
    let setup = setup(&Arc::new(scenario.unwrap_or_else(|problem| panic!("{problem}"))), 0);
    setup.recording(|record| record.recovery_time = true)
}

#[track_caller]
fn assert_near(found: f64, expected: f64, tolerance: f64) {
    assert!((found - expected).abs() <= tolerance, "{found} instead of {expected}");
}

fn seconds(outcome: &RunOutcome, component: &str, usage: TimeUse) -> f64 {
    let time = outcome.time.components.iter().find(|time| time.component == component).unwrap();
    assert!(time.by_task.iter().all(|task| task.total() == outcome.time.length()));
    time.all[usage].as_secs_f64()
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_idle_time_is_no_overhead() {
    for interval in [3.0, 20.0] {
        let setup = prepared(LOADED, &[&format!("checkpoint.interval={interval}s")]);
        let facts = SweepFacts::of(&setup.clone().run(), &setup.scenario);
        // A crash every 200 s costs about 1 s, and the work of half an interval.
        let by_hand = 1.0 / interval + (1.0 + 0.4 * interval / 2.0) / 200.0;
        assert_near(Measure::Overhead.sample(&facts).unwrap(), by_hand, 0.02);
        assert_near(Measure::UsefulWork.sample(&facts).unwrap(), 0.4, 0.01);
    }
}

#[test]
fn a_crash_costs_its_downtime_and_the_work_since_the_checkpoint() {
    let outcome = prepared(LOADED, &[SHORT, CRASH]).run();
    let total = |usage| seconds(&outcome, "total", usage);
    assert_near(total(TimeUse::NewWork), 40.0, 0.25);
    assert_near(total(TimeUse::RepeatedWork), 0.4 * 8.0, 0.3);
    assert_near(total(TimeUse::Snapshots), outcome.checkpoints.completed as f64, 0.01);
    assert_near(total(TimeUse::Down), outcome.restarts[0].downtime().as_secs_f64(), 0.2);
}

#[test]
fn each_record_is_new_work_once_under_each_mechanism() {
    for mechanism in ["checkpoints", "micro-batches", "changelog", "stateful-bolts", "acking"] {
        let recovery = format!("recovery={mechanism}");
        let acks = ["stateful-bolts", "acking"].contains(&mechanism);
        let guarantee = if acks { "guarantee=at-least-once" } else { "guarantee=exactly-once" };
        let outcome = prepared(LOADED, &[SHORT, CRASH, &recovery, guarantee]).run();
        assert_near(seconds(&outcome, "total", TimeUse::NewWork), 40.0, 0.5);
    }
}

#[test]
fn a_source_under_back_pressure_waits() {
    let burst = ["input.rate=100/s", "input.for=2s", "flow.batch=1", "flow.credits=4", "fault=[]"];
    let outcome = prepared(LOADED, &burst).run();
    assert!(seconds(&outcome, "read", TimeUse::Waiting) > 30.0, "{:?}", outcome.time);
}

#[test]
fn snapshots_in_skipped_time_count() {
    let outcome = prepared(LOADED, &["input.rate=12/h", "input.for=2h", "fault=[]"]).run();
    assert!(outcome.quiet.checkpoints > 100);
    let share = seconds(&outcome, "total", TimeUse::Snapshots) / outcome.ended.as_secs_f64();
    assert_near(share, 0.1, 0.002);
}

#[test]
fn a_recovery_lasts_until_the_records_of_its_fault_are_published() {
    let outcome = prepared(PUT_OFF, &[]).run();
    let longest = outcome.longest_recovery().unwrap();
    assert_eq!(longest.fault, Some(1));
    assert!(longest.length() + Span::secs(1) > outcome.flow.latency.max, "{longest:?}");
}

#[test]
fn a_second_crash_joins_a_recovery_only_while_records_are_late() {
    for (second, recoveries) in [(30, 1), (60, 2)] {
        let crash = |at| format!("{{ at = '{at}s', crash.who = 'worker' }}");
        let faults = format!("fault=[{}, {}]", crash(20), crash(second));
        let sink = "topology.sinks.total-sink=idempotent";
        let outcome = prepared(LOADED, &[SHORT, sink, "checkpoint.interval=90s", &faults]).run();
        assert_eq!(outcome.recoveries.len(), recoveries, "{:?}", outcome.recoveries);
    }
}

#[test]
fn the_checkpoint_of_a_lost_leader_is_aborted() {
    let outcome = prepared(ORPHAN, &[]).recording(|record| record.history = true).run();
    assert_eq!(outcome.summary(), "failed (threshold)");
    let counts = &outcome.checkpoints;
    assert_eq!(counts.aborted.get(&AbortReason::LeaderLost), Some(&1));
    assert_eq!(counts.triggered, counts.completed + 1 + counts.open);
    let mut ends = outcome.recording.unwrap().checkpoints.into_iter().filter_map(|steps| steps.end);
    assert!(ends.any(|(_, end)| end == CheckpointEnd::Aborted(AbortReason::LeaderLost)));
}

#[test]
fn state_from_the_memory_of_a_coordinator_crosses_the_network() {
    let settings = [SHORT, CRASH, "state.backend=memory", "network.bandwidth=4Mbit/s"];
    assert_near(prepared(LOADED, &settings).run().restarts[0].restore.as_secs_f64(), 2.0, 0.2);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_each_identity_is_violated_for_its_planted_bug() {
    let slow_restore = "cluster.restore-bandwidth=100kB/s";
    let stuck_store = "fault=[{ at = '38s', pause = { who = 'store', for = '6s' } }]";
    let at_most_once = "guarantee=at-most-once";
    let early_crash = "fault=[{ at = '9s', crash.who = 'worker' }]";
    let queued = "input.backlog=60s";
    let cases: [(_, &str, &[&str]); 9] = [
        (bugs::FREE_SNAPSHOT, LOADED, &[SHORT, CRASH]),
        (
            bugs::SILENT_ABORT,
            LOADED,
            &[SHORT, stuck_store, "checkpoint.timeout=3s", "checkpoint.tolerated-failures=5"],
        ),
        (bugs::DELAY_CUT_SHORT, PUT_OFF, &[]),
        (bugs::FREE_STATE, LOADED, &[SHORT, CRASH]),
        (bugs::FREE_STATE, LOADED, &[SHORT, CRASH, "recovery=changelog"]),
        (bugs::FREE_RESTORE, LOADED, &[SHORT, CRASH, slow_restore]),
        (bugs::FREE_RESTORE, LOADED, &[SHORT, CRASH, slow_restore, "recovery=changelog"]),
        (
            bugs::FREE_RESTORE,
            LOADED,
            &[SHORT, CRASH, slow_restore, "state={backend='log',local-recovery=false}"],
        ),
        (bugs::SILENT_LOSS, LOADED, &[SHORT, early_crash, "recovery=acking", at_most_once, queued]),
    ];
    let mut covered = Vec::from_iter(cases.iter().map(|(bug, ..)| bug.declaration.source));
    covered.dedup();
    assert_eq!(covered.len(), bugs::ALL.len());
    assert_eq!(covered, Identity::NAMES);
    for (bug, text, settings) in cases {
        let mut setup = prepared(text, settings);
        assert_passes(&setup.clone().run());
        setup.bugs.push(bug);
        let outcome = setup.run();
        let violated =
            Vec::from_iter(outcome.violated_identities.keys().map(|identity| identity.name()));
        assert_eq!(violated, [bug.declaration.source], "{settings:?}");
        if bug == bugs::SILENT_LOSS {
            assert_eq!(outcome.summary(), "inconclusive (records-unaccounted)");
        } else if bug != bugs::SILENT_ABORT {
            // The checker of the schedule also needs the reports of aborts.
            assert_passes(&outcome);
        }
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_planned_restart_does_not_cut_a_recovery_short() {
    let case = include_str!("../../../cases/account/spread-during-replay.toml");
    let outcome = prepared(case, &[]).run();
    assert_eq!(outcome.restarts.len(), 2);
    assert_eq!(Vec::from_iter(outcome.recoveries.iter().map(|recovery| recovery.fault)), [Some(1)]);
}

#[test]
fn measurements_continue_after_a_rescale() {
    let rescale =
        "operation=[{ at = '70s', upgrade = { parallelism.total = 2, downtime = '9s' } }]";
    let outcome = prepared(LOADED, &[SHORT, CRASH, rescale]).run();
    assert_passes(&outcome);
    assert_eq!((outcome.leaders.elections, outcome.detection.suspicions), (2, 1));
    let total = outcome.time.components.iter().find(|time| time.component == "total").unwrap();
    assert_near(total.all[TimeUse::NewWork].as_secs_f64(), 40.0, 1.0);
    assert_near(total.by_task[0].total().as_secs_f64(), outcome.ended.as_secs_f64(), 0.001);
    assert_near(total.by_task[1][TimeUse::Down].as_secs_f64(), 9.5, 0.6);
}

#[test]
fn the_copies_of_active_replication_replay_nothing() {
    let settings = [SHORT, "fault=[]", "recovery=active-replication", "cluster.workers=2"];
    let outcome = prepared(LOADED, &settings).run();
    assert_eq!((outcome.flow.read, outcome.flow.replayed), (outcome.input.records, 0));
}
