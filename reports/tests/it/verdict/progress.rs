//! Tests that a stalled job is either reported as overloaded, with a remedy that works, or violates
//! `progress`.

use super::flat;
use crate::executable::Folder;

/// Runs a job of `tests/cases/progress`, and returns its report on one line.
fn run(name: &str, options: &str) -> String {
    let path = format!("{}/../tests/cases/progress/{name}.toml", env!("CARGO_MANIFEST_DIR"));
    // Tests share jobs, and each thread has the name of its test.
    let test = std::thread::current().name().unwrap().replace("::", "-");
    let folder = Folder::new(&format!("{test}-{name}"));
    folder.write("job.toml", &std::fs::read_to_string(path).unwrap());
    flat(&folder.shell(&format!("stormglass run job.toml {options}")).out)
}

fn assert_remedy(name: &str, options: &str, key: &str) {
    let report = run(name, options);
    let (verdict, rest) = report.split_once("it finishes with `").expect(&report);
    let (remedy, _) = rest.split_once('`').unwrap();
    assert!(verdict.starts_with("inconclusive") && remedy.contains(key), "{report}");
    let cured = run(name, &format!("{options} {remedy}"));
    assert!(cured.starts_with("passed"), "{cured}");
}

fn assert_stuck(name: &str, options: &str, words: &str) {
    let report = run(name, options);
    assert!(report.starts_with("failed") && report.contains(words), "{report}");
}

#[test]
#[ignore = "slow: hours of virtual time"]
fn barriers_behind_a_backlog_need_to_overtake() {
    assert_remedy("slow-barriers", "", "checkpoint.alignment=unaligned");
}

#[test]
#[ignore = "slow: many rebalances"]
fn a_loop_of_rebalances_needs_a_longer_poll_interval() {
    assert_remedy("rebalance-loop", "", "services.events.group.max-poll-interval");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_replays_that_cause_replays_need_a_longer_timeout() {
    let folder = Folder::new("replays-feed-a-join");
    let case = include_str!("../../../../tests/cases/progress/replays-feed-a-join.case.json");
    folder.write("job.case.json", case);
    let report = flat(&folder.shell("stormglass replay job.case.json").out);
    assert!(report.contains("it finishes with `--set acking.message-timeout=30s`"), "{report}");
}

#[test]
fn a_job_without_a_healthy_core_names_the_missing_part() {
    let fault = r#"--set 'fault=[{at="50%",crash={who="store",down="forever"}}]'"#;
    let report = run("burst", &format!("{fault} --set 'thresholds=[]'"));
    assert!(
        report.starts_with("inconclusive: more faults than a cluster must tolerate")
            && report.contains("permanent faults"),
        "{report}"
    );
}

#[test]
fn overload_excuses_no_threshold_of_a_user() {
    let folder = Folder::new("overload-and-thresholds");
    folder.write("job.toml", include_str!("../../../../tests/cases/progress/burst.toml"));
    let behind = r#"--set input.rate=50/s --set 'thresholds=["throughput > 40/s"]'"#;
    for options in ["", behind] {
        let output = folder.shell(&format!("stormglass run job.toml {options}"));
        assert!(output.code == Some(1) && output.out.starts_with("missed"), "{output:?}");
    }
}

#[test]
fn a_failure_of_a_fault_free_generated_job_is_overload_only_if_its_work_ends() {
    assert_remedy("burst", "--set generated-files=true", "checkpoint.timeout");
    let throttled = "--set store.objects.requests=2/s --set checkpoint.timeout=10s";
    assert_stuck("burst", &format!("{throttled} --bug refused-request-forgotten"), "progress");
}

#[test]
#[ignore = "slow: jobs that do not finish"]
fn aligned_watermarks_that_wait_for_a_silent_partition_are_named() {
    let folder = Folder::new("held-by-alignment");
    let case = include_str!("../../../../tests/cases/progress/held-by-alignment.case.json");
    folder.write("job.case.json", case);
    let report = flat(&folder.shell("stormglass replay job.case.json --recorded").out);
    assert!(report.starts_with("failed") && report.contains("aligns watermarks"), "{report}");
    assert_stuck("held-without-checkpoints", "--seed 9761766", "aligns watermarks");
    assert_stuck("standby-of-an-aligned-source", "--seed 3002997", "aligns watermarks");
}

#[test]
fn a_deployment_that_never_runs_does_not_move_open_transactions() {
    let folder = Folder::new("rescaled-twice");
    let case = include_str!("../../../../tests/cases/progress/rescaled-while-down.case.json");
    folder.write("job.case.json", case);
    let report = flat(&folder.shell("stormglass replay job.case.json --recorded").out);
    assert!(report.contains("virtual time passed"), "{report}");
}

#[test]
fn uploads_avoid_a_store_that_cannot_reach_its_peers() {
    let folder = Folder::new("store-apart");
    let case =
        include_str!("../../../../tests/cases/progress/store-apart-from-its-peers.case.json");
    folder.write("job.case.json", case);
    let report = flat(&folder.shell("stormglass replay job.case.json --recorded").out);
    assert!(report.contains("passed at-least-once, 1 record checked"), "{report}");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_work_on_a_saturated_disk_may_outlast_the_convergence_timeout() {
    let report = run("saturated-disk-with-active-replication", "--seed 23874");
    assert!(report.starts_with("passed"), "{report}");
}

/// The faster copy finishes, but so does one at normal speed.
#[test]
fn a_job_that_waits_for_a_timer_is_not_overloaded() {
    assert_stuck("waits-for-a-timer", "", "progress");
    let extended = run("waits-for-a-timer", "--set phases.recovery=1min");
    assert!(extended.starts_with("passed"), "{extended}");
}

#[test]
fn the_failures_of_an_upstream_job_are_not_those_of_its_reader() {
    let report = run("fault-free-reader", "");
    assert!(report.starts_with("passed"), "{report}");
}

#[test]
fn requests_behind_slow_nics_need_a_longer_timeout() {
    assert_remedy("table-behind-slow-nics", "", "services.table.timeout");
}

#[test]
fn the_trial_of_a_remedy_gets_no_more_time_than_a_run() {
    assert_remedy("slow-database", "", "checkpoint.timeout");
}

#[test]
fn a_congested_service_misses_no_deadline() {
    let report = run("slow-brokers", "");
    assert!(report.starts_with("inconclusive: the job's work exceeds"), "{report}");
}

/// A world that is fast from its start would refuse no request, and so hide the bug.
#[test]
fn a_timeout_of_work_that_hangs_is_no_overload() {
    let report = run("throttled-store", "--bug refused-request-forgotten");
    assert!(report.starts_with("failed: checkpoint 5 hangs"), "{report}");
    let report = run("throttled-store", "");
    assert!(report.starts_with("passed"), "{report}");
}

#[test]
fn the_recovery_phase_begins_when_a_slow_clock_has_reached_the_last_record() {
    let report = run("slow-clock-for-hours", "");
    assert!(report.starts_with("passed"), "{report}");
}

#[test]
fn the_recovery_phase_begins_when_the_transaction_of_a_killed_job_expires() {
    let report = run("topic-of-a-killed-job", "");
    assert!(report.starts_with("passed") && report.contains("were hidden"), "{report}");
    assert_stuck("topic-of-a-killed-job", "--bug stable-offset-stuck", "progress");
}

#[test]
fn a_submitted_job_can_be_overloaded() {
    let report = run("slow-submitted-job", "");
    assert!(
        report.starts_with("inconclusive") && report.contains("checkpoint.timeout"),
        "{report}"
    );
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_stuck_job_is_examined_before_its_input_ends() {
    let report = run("days-of-input", "");
    assert!(
        report.contains("too few working processes") && report.contains("after 1 h"),
        "{report}"
    );
}

#[test]
fn rows_that_wait_for_a_dead_service_are_not_wrong() {
    let report = run("stranded-rows", "");
    assert!(report.starts_with("inconclusive: more faults than a cluster must"), "{report}");
}
