//! Services and their open transactions outlive the deployments of a job.

use std::sync::Arc;

use stormglass::page::Terminal;
use stormglass::summary::Report;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::outcome::assumptions::Assumed;
use stormglass_tests::runs::{assert_passes, setup};
use stormglass_verdict::checks::{CheckKind, Warning};
use stormglass_verdict::finding::Invariant;

/// The job is cancelled while the commits of its last checkpoint cannot reach the service.
const IN_DOUBT: &str = "name = 'in-doubt'
    topology = { name = 'word-count', services.publish = 'out', parallelism.publish = 3 }
    services.out.kind = 'kafka'
    input = { rate = '10/s', words = { count = 200, vocabulary = 20 } }
    checkpoint.interval = '1s'
    sink.transaction-timeout = '10s'
    operation = [
        { at = '5500ms', upgrade = { stop = 'cancel', parallelism.publish = 2 } },
        { at = '12s', upgrade = { parallelism.count = 3, downtime = '1s' } },
    ]
    [[fault]]
    on = { event = 'checkpoint-completed', since = '4500ms' }
    crash-machine = { who = 'out', down = '2s' }";

fn run(text: &str, settings: &[&str]) -> RunOutcome {
    setup(&Arc::new(Scenario::parse_with(text, "lifecycle.toml", settings).unwrap()), 0).run()
}

fn first_line(text: &str, outcome: &RunOutcome) -> String {
    let job =
        setup(&Arc::new(Scenario::parse_with(text, "lifecycle.toml", &["fault=[]"]).unwrap()), 0);
    let report = Report {
        untested: None,
        scenario: &job.scenario,
        topology: &job.topology,
        outcome,
        rerun_command: "",
        show_timeline: false,
        has_usable_case: true,
        terminal: Terminal::NONE,
        shrunk: None,
    };
    report.verdict_sentence().1
}

#[test]
fn fewer_tasks_commit_the_transactions_of_a_cancelled_job() {
    for kind in ["kafka", "postgres", "file-sink", "table-format"] {
        let outcome = run(IN_DOUBT, &[&format!("services.out.kind={kind}")]);
        assert_passes(&outcome);
        assert_eq!((outcome.upgrades.len(), outcome.published["publish"]), (2, 200), "{kind}");
    }
}

#[test]
fn a_backlog_that_needs_a_longer_checkpoint_timeout_is_named() {
    let text = "name = 'backlog'
        topology = { name = 'word-count', parallelism.count = 1, cpu.count = '40ms' }
        input = { rate = '10/s', words.count = 150 }
        checkpoint = { interval = '300ms', timeout = '2s', tolerated-failures = 0 }
        [[fault]]
        at = '3s'
        crash-machine = { who = 'broker', down = '15s' }
        # Only the trial with a longer timeout reaches this phase.
        [[fault]]
        on = { phase = 'all-acknowledged', since = '30s' }
        pause = { who = 'leader', for = '12s' }";
    for recovery in ["recovery=checkpoints", "recovery=micro-batches"] {
        let outcome = run(text, &[recovery]);
        let why = outcome.inconclusive_reason().map(|reason| reason.why.name());
        assert_eq!(why, Some("overloaded"), "{recovery}: {:?}", outcome.findings);
    }
}

/// Lost packets make an upload outlast the convergence timeout, while no resource is saturated.
#[test]
fn a_trial_waits_for_a_checkpoint_that_moves_state() {
    let text = "name = 'lossy'
        topology.name = 'documents'
        input = { rate = '100/s', words.count = 30 }
        network.loss = '2%'
        cluster.stores = 2
        store = { replication = 2, packet = '1KiB' }";
    let outcome = run(text, &[]);
    let why = outcome.inconclusive_reason().map(|reason| reason.why.name());
    assert_eq!(why, Some("overloaded"), "{:?}", outcome.findings);
    assert_passes(&run(text, &["checkpoint.timeout=1000s"]));
}

/// The pause makes the first deployment look overloaded, but only the second one is.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_each_deployment_has_its_own_trial_of_overload() {
    let text = "name = 'throttled'
        topology = { name = 'word-count', parallelism.count = 1, cpu.count = '80ms' }
        input = { rate = '10/s', words.count = 100 }
        store.objects.requests = '20/s'
        store.packet = '1KiB'
        state.bytes-per-key = '10B'
        checkpoint = { interval = '1s', timeout = '5s', tolerated-failures = 0 }
        fault = [{ at = '6s', pause = { who = 'worker-of:count', for = '3s' } }]
        operation = [{ at = '9s', upgrade.parallelism = { count = 100, publish = 100 } }]";
    // With the slower store, the run without faults ends at the upgrade.
    for settings in [&[][..], &["store.objects.requests=8/s", "state.bytes-per-key=100B"]] {
        let outcome = run(text, settings);
        let why = outcome.inconclusive_reason().map(|reason| reason.why.name());
        assert_eq!(why, Some("overloaded"), "{:?}", outcome.findings);
    }
}

#[test]
fn settings_without_an_effect_are_named() {
    let text = "name = 'futile'
        topology.name = 'job'
        topology.vertices = { a = {}, b = { inputs.a = 'hash', ordered = true } }
        input = { rate = '10/s', words.count = 50 }
        checkpoint = { interval = '1s', interval-during-backlog = '5s' }
        operation = [{ at = '2s', upgrade = { from = 'offsets', ignore-unclaimed-state = true } }]";
    let warnings = run(text, &[]).warnings;
    assert_eq!(
        warnings.iter().filter(|warning| warning.name() == "setting-inapplicable").count(),
        3
    );
}

#[test]
fn the_savepoint_of_a_stop_is_the_last_checkpoint_if_checkpoints_are_off() {
    let text = "name = 'off'
        topology.name = 'word-count'
        input = { rate = '10/s', words = { count = 50, vocabulary = 20 } }
        checkpoint.interval = '0s'
        operation = [{ at = '2s', upgrade = { from = 'checkpoint' } }]";
    let outcome = run(text, &[]);
    assert_passes(&outcome);
    assert_eq!(outcome.published["publish"], 50);
}

#[test]
fn a_run_waits_for_restored_timers_on_a_clock_that_was_set_back() {
    let text = "name = 'behind'
        checkpoint.interval = '1s'
        cluster.workers = 1
        operation = [{ at = '1500ms', upgrade = { downtime = '1s' } }]
        fault = [{ at = '1500ms', step-clock = { who = 'worker-1', by = '-20s' } }]
        topics.a = { rate = '10/s', rows.count = 20 }
        topology.script = 'job'
        scripts.job = '''
        CREATE TABLE a (k INT, pt AS PROCTIME()) WITH ('connector' = 'kafka', 'format' = 'csv');
        CREATE TABLE s (n BIGINT) WITH ('connector' = 'print');
        INSERT INTO s SELECT COUNT(*) FROM a GROUP BY TUMBLE(pt, INTERVAL '2' SECOND);'''";
    let outcome = run(text, &[]);
    assert_passes(&outcome);
    assert!(outcome.published["s"] > 2, "two windows begin after the jump");
}

#[test]
fn a_downtime_beyond_the_transaction_timeout_loses_outputs() {
    let outcome = run(IN_DOUBT, &["operation.1.upgrade.downtime=20s"]);
    assert_eq!(outcome.violations()[0].invariant(), Invariant::NoLoss);
}

#[test]
fn restored_timers_can_fire_before_the_first_checkpoint_of_a_deployment() {
    let text = "name = 'timers'
        guarantee = 'at-least-once'
        topology = { name = 'q', sinks.publish = 'plain', sql = '''
            CREATE TABLE t (word STRING, pt AS PROCTIME());
            SELECT * FROM t MATCH_RECOGNIZE (PARTITION BY word ORDER BY pt
            MEASURES A.word AS found PATTERN (A) DEFINE A AS A.word <> 'x')''' }
        input = { rate = '10/s', partitions = 1, words.count = 5 }
        checkpoint.interval = '10s'
        operation = [{ at = '500ms', upgrade = { downtime = '2s' } }]";
    for recovery in ["recovery=checkpoints", "recovery=micro-batches"] {
        assert_passes(&run(text, &[recovery, "cluster.workers=1"]));
    }
}

#[test]
fn an_expired_transaction_is_no_wrong_table_under_at_least_once() {
    let text = "name = 'expired'
        guarantee = 'at-least-once'
        assume = ['outage-below-transaction-timeout']
        topology = { name = 'q', sql = 'CREATE TABLE t (word STRING); SELECT * FROM t' }
        input = { rate = '10/s', words.count = 50 }
        checkpoint = { interval = '1s', mode = 'at-least-once' }
        sink.transaction-timeout = '3s'
        [[fault]]
        on = { event = 'checkpoint-completed', nth = 1 }
        crash-machine = { who = 'sink-system', down = '5s' }";
    let outcome = run(text, &[]);
    assert!(outcome.violations().is_empty(), "{:?}", outcome.violations());
    assert_eq!(outcome.published["publish"], 40);
    assert!(outcome.results[0].deviations.is_empty(), "{:?}", outcome.results);
}

#[test]
fn a_sink_that_knows_commits_by_job_id_repeats_them_under_a_new_one() {
    let case = include_str!("../../../cases/new-job-id.toml");
    let (cancel, by_id) =
        ("operation.1.upgrade.stop=cancel", "services.lake.commits-by-job-id=true");
    assert_passes(&run(case, &[cancel]));
    assert_passes(&run(case, &[cancel, by_id, "operation.1.upgrade.job-id=same"]));
    assert_eq!(run(case, &[cancel, by_id]).violations()[0].invariant(), Invariant::NoDuplicate);
}

#[test]
fn queues_and_tables_follow_their_components() {
    assert_passes(&run(include_str!("../../../cases/renamed-components.toml"), &[]));
}

#[test]
fn a_job_that_has_failed_for_good_starts_again() {
    let failure = ["restart-strategy.none={}", "fault=[{ at = '4s', crash.who = 'worker' }]"];
    let outcome = run(IN_DOUBT, &[&failure[..], &["operation.1.at=10s"]].concat());
    assert_passes(&outcome);
    assert!(outcome.upgrades[0].failed_at.is_some());
    let line = first_line(IN_DOUBT, &outcome);
    assert!(line.contains("; the job failed permanently at "), "{line}");
    assert!(line.contains(", and was redeployed"), "{line}");
    assert_eq!(outcome.published["publish"], 200);
}

#[test]
fn a_last_stop_can_close_the_windows() {
    let published = |drain: bool| {
        let stop = format!("operation=[{{ at = '5s', stop-with-savepoint.drain = {drain} }}]");
        let windows = "topology={ name = 'page-views', settings.window = '1min' }";
        let outcome = run(IN_DOUBT, &[windows, "fault=[]", "services={}", &stop]);
        assert_passes(&outcome);
        outcome.published["publish"]
    };
    assert!(published(true) > published(false));
}

#[test]
fn a_start_waits_for_the_download_and_loads_its_tasks_in_parallel() {
    let job = "name = 'large'
        input = { rate = '10/s', for = '60s' }
        cluster = { workers = 1, cores = 4, restore-bandwidth = '100MB/s' }
        checkpoint = { interval = '20s', timeout = '1min' }
        operation = [{ at = '30s', upgrade = {} }]
        [topology]
        name = 'large'
        vertices.read = { tasks = 1 }
        vertices.score = { tasks = 4, inputs.read = 'hash', state = '2GB', sink = 'idempotent' }";
    for (disk, seconds) in [("disk.bandwidth=200MB/s", 10.0), ("disk.bandwidth=2GB/s", 5.0)] {
        let outcome = run(job, &[disk]);
        assert_passes(&outcome);
        let start = outcome.upgrades[0].reading_at.unwrap().since(outcome.upgrades[0].at);
        assert!((start.as_secs_f64() - seconds).abs() < 1.0, "{disk}: {start}");
    }
}

#[test]
fn another_order_is_compared_although_a_rescale_changes_the_copies_of_a_custom_grouping() {
    // The grouping sends some tuples to two tasks, if there are two.
    let job = "name = 'copies'
        input = { rate = '10/s', generator = { name = 'grid-sequence', limit = 40 } }
        operation = [{ at = '2s', upgrade.parallelism.b = 3 }]
        [topology]
        name = 'generated'
        settings.commutative-outputs = true
        settings.components = [
            { name = 's', kind = 'spout', tasks = 1, from = ['input'], by = 'bounded' },
            { name = 'b', kind = 'map', tasks = TASKS, from = ['s'], by = 'custom' },
            { name = 'publish', kind = 'sink', tasks = 1, from = ['b'], by = 'shuffle' },
        ]";
    for tasks in ["1", "2"] {
        let outcome = run(&job.replace("TASKS", tasks), &[]);
        assert_passes(&outcome);
        assert!(outcome.checked(CheckKind::AnyOrder));
    }
}

const RENAMED_SPOUT: &str = "name = 'renamed'
    allow-hazards = ['upgrade']
    topology.name = 'word-count'
    input = { rate = '10/s', words.count = 100 }
    operation = [{ at = '5s', upgrade = { from = 'nothing', name = 'page-views' } }]";

#[test]
fn a_renamed_spout_repeats_its_topic_and_the_first_line_keeps_its_caveats() {
    let mut outcome = run(RENAMED_SPOUT, &[]);
    let condition = "your cluster enables checkpoints".into();
    outcome.assumptions.push(Assumed::Setting { condition });
    let line = first_line(RENAMED_SPOUT, &outcome);
    assert!(line.starts_with("the upgrade repeats outputs, which is allowed"), "{line}");
    assert!(line.contains("only if your cluster") && line.contains("warning"), "{line}");
}

#[test]
fn a_stop_commits_rows_although_checkpoints_are_off() {
    for (stop, expected) in [("savepoint", "only when the job stops"), ("cancel", "no row of")] {
        let upgrade = format!("operation=[{{ at = '5s', upgrade.stop = '{stop}' }}]");
        let warnings = run(RENAMED_SPOUT, &["checkpoint.interval=0s", &upgrade]).warnings;
        assert!(format!("{warnings:?}").contains(expected), "{warnings:?}");
    }
}

#[test]
fn the_overload_of_an_earlier_deployment_stays_a_warning() {
    let job = "name = 'slow'
        topology = { name = 'word-count', cpu.count = '15ms', parallelism.count = 1 }
        input = { rate = '100/s', words.count = 1_000 }
        phases.recovery = '2min'
        operation = [{ at = '8s', upgrade.parallelism.count = 4 }]";
    let outcome = run(job, &[]);
    assert_passes(&outcome);
    let is_old = |warning: &Warning| match warning {
        Warning::FallsBehind { job, most: 66_000..=67_000, .. } => {
            job.0.ends_with("before the upgrade")
        }
        _ => false,
    };
    assert!(outcome.warnings.iter().any(is_old), "{:?}", outcome.warnings);
}
