//! Regression tests for bugs that campaigns found. Each test describes its bug and pins the
//! smallest set of faults that exposed it.

use std::sync::Arc;

use stormglass_format::scenario::Scenario;
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::record_outcomes::OutcomeRule;
use stormglass_scenarios::outcome::{RunOutcome, Verdict, Why};
use stormglass_scenarios::run::Setup;
use stormglass_studies::failure::case::Case;
use stormglass_topologies::Registry;
use stormglass_verdict::finding::Invariant;

/// Returns a saved run of a shipped scenario. Unlike its seed, it keeps its faults.
fn saved(name: &str) -> Setup {
    let path = format!("{}/cases/seeds/{name}.case.json", env!("CARGO_MANIFEST_DIR"));
    let case = Case::from_json(&std::fs::read_to_string(&path).unwrap(), &path).unwrap();
    case.setup(&Registry::default(), &catalog::file).unwrap()
}

/// Runs a 20 s word count with these faults.
fn run(faults: &str) -> RunOutcome {
    let text = format!(
        r#"
        name = "regression"
        topology.name = "word-count"
        input = {{ rate = "500/s", words = {{ count = 10_000, vocabulary = 300 }} }}
        checkpoint = {{ interval = "1s", timeout = "5s" }}
        {faults}
        "#
    );
    let scenario = Arc::new(Scenario::parse(&text, "regression.toml").expect("a scenario"));
    let setup = Setup::new(&scenario, &Registry::default(), &catalog::file, 59).expect("a run");
    let outcome = setup.run();
    assert_eq!(outcome.effective_faults(), outcome.faults.len(), "{:?}", outcome.faults);
    outcome
}

/// The sink system crashed, and the workers reported to the coordinator that they needed a new
/// generation. The coordinator waits one check before acting on such a report, and crashed during
/// that wait. Its next incarnation adopted the generation of workers that claimed to be running,
/// and all later checkpoints expired. A worker now reports its failure when it registers.
#[test]
fn a_report_that_is_lost_with_the_coordinator_is_made_again() {
    let outcome = run(r#"
        [[fault]]
        at = "8.078s"
        crash = { who = "sink-system", down = "1.4s" }
        [[fault]]
        at = "8.212s"
        crash = { who = "coordinator", down = "1.8s" }
    "#);
    assert_eq!(outcome.verdict, Verdict::Passed);
}

/// Tasks that had lost their remote state waited for the leader's monitor tick, which `no-stall`
/// did not expect. With the longer interval, the next generation ran before it found the only
/// checkpoint unreadable, and the leader never ended it.
#[test]
fn destroyed_remote_state_is_reported_as_lost() {
    for interval in ["1s", "2s"] {
        let text = format!(
            r#"
            name = "regression"
            topology.name = "word-count"
            input = {{ rate = "100/s", words.count = 1500 }}
            cluster = {{ profile = "storm", stores = 1 }}
            store.replication = 1
            state = {{ backend = "remote", cache = 2 }}
            checkpoint.interval = "{interval}"
            flow = {{ batch = 1, credits = 2 }}
            network.tcp-timeout = "3s"
            fault = [{{ at = "3s..4s", wipe-and-rejoin = {{ who = "store-1", down = "100ms" }} }}]
            "#
        );
        let scenario = Arc::new(Scenario::parse(&text, "regression.toml").expect("a scenario"));
        let setup = Setup::new(&scenario, &Registry::default(), &catalog::file, 1).expect("a run");
        let outcome = setup.run();
        let Some(reason) = outcome.inconclusive_reason() else {
            panic!("{interval}: {:?}", outcome.findings)
        };
        assert!(matches!(reason.why, Why::Unfinished { .. }) && !reason.proofs.is_empty());
    }
}

/// Two tasks of a worker acknowledged a checkpoint at once, and their combined state exceeded the
/// buffer of the connection to the coordinator. The second acknowledgement was dropped, so no
/// checkpoint ever completed in a healthy cluster. Messages that do not fit are now queued.
#[test]
fn an_acknowledgement_waits_for_room_in_its_connection() {
    let outcome = run(r#"
        cluster.workers = 1
        state.backend = "memory"
        network.send-buffer = "4KiB"
    "#);
    assert_eq!(outcome.verdict, Verdict::Passed);
}

/// The sink system reported a commit record by record and was crashed at the 2,000th report. Its
/// next incarnation found the commit in its log and reported all of it again. Nothing was published
/// twice, but the observations suggested so. A transaction now becomes visible in a single
/// observation.
#[test]
fn a_commit_is_reported_once_across_a_sink_system_crash() {
    for nth in [1, 2, 5, 8] {
        let outcome = run(&format!(
            r#"
            [[fault]]
            on = {{ event = "published", nth = {nth} }}
            crash = {{ who = "sink-system", down = "1s" }}
            "#
        ));
        assert_eq!(outcome.verdict, Verdict::Passed, "crashed by publication {nth}");
    }
}

/// The coordinator's machine lost power after the completion of checkpoint 9 was durable but before
/// it was reported. The next incarnation correctly restored it. The checkers knew only checkpoint 8
/// and flagged the new generation as unfounded. A new coordinator now reports completed checkpoints
/// again.
#[test]
fn a_new_coordinator_reports_completed_checkpoints() {
    let setup = saved("storm-1871");
    assert_eq!(setup.run().verdict, Verdict::Passed);
}

/// A supervisor crashed. Its next incarnation killed the leftover workers and immediately launched
/// new ones. The slots were still taken and it never retried, so no worker ran on that machine
/// again. With a single machine the job stalled permanently. A supervisor now retries a slot until
/// it is free.
#[test]
fn a_supervisor_that_restarts_gets_its_workers_back() {
    let outcome = run(r#"
        cluster = { workers = 1, slots = 2 }
        [[fault]]
        at = "8s"
        crash = { who = "supervisor-1", down = "1s" }
        [[fault]]
        at = "12s"
        crash = { who = "supervisor-1", down = "100ms" }
    "#);
    assert_eq!(outcome.verdict, Verdict::Passed);
}

/// The leader's connections became half-open: the leader had dropped them, but the workers, which
/// write only during checkpoints, did not notice. The leader suspected the workers and answered
/// each heartbeat with the leader's address. They ignored it because they already had a connection,
/// so no generation could be deployed (swarm, seed 131). A worker now reacts by writing on that
/// connection, which triggers a reset.
#[test]
fn a_leader_that_has_forgotten_its_connections_is_found_again() {
    let outcome = run(r#"
        [[fault]]
        at = "8.1s"
        break-connections = { who = "leader", how = "half-open" }
    "#);
    assert_eq!(outcome.verdict, Verdict::Passed);
}

/// Both stores had a transient read error while a new leader searched for an intact copy. They
/// treated one bad checksum as permanent corruption, and an intact checkpoint was abandoned as
/// unreadable (swarm, seed 980). A store now rereads, and declares a file corrupt only if repeated
/// reads agree.
#[test]
fn a_transient_read_error_does_not_lose_a_checkpoint() {
    let outcome = run(r#"
        cluster.stores = 2
        store.replication = 2
        [[fault]]
        at = "8.2s"
        corrupt-reads = { who = "store-1", count = 3, within = "5s" }
        [[fault]]
        at = "8.2s"
        corrupt-reads = { who = "store-2", count = 3, within = "5s" }
        [[fault]]
        at = "8.3s"
        crash = { who = "worker-of:count" }
    "#);
    assert_eq!(outcome.verdict, Verdict::Passed);
    assert!(outcome.restored_checkpoints() > 0);
}

/// The connection between the broker and a worker died silently while the worker waited for a fetch
/// reply and had nothing to write. The worker waited for ever (swarm, seed 57). Idle connections
/// now have keepalive probes. The input is slow, so that the sources mostly wait for a reply.
#[test]
fn keepalive_detects_a_dead_connection() {
    let run = |keepalive: &str| {
        let text = format!(
            r#"
            name = "silence"
            topology.name = "word-count"
            input = {{ rate = "1/s", words = {{ count = 20 }} }}
            network.keepalive = "{keepalive}"
            [[fault]]
            at = "30%..60%"
            break-connections = {{ who = "broker", to = "worker", how = "silent" }}
            "#
        );
        let scenario = Arc::new(Scenario::parse(&text, "silence.toml").expect("a scenario"));
        let setup = Setup::new(&scenario, &Registry::default(), &catalog::file, 0).expect("a run");
        setup.run()
    };
    assert_eq!(run("30s").verdict, Verdict::Passed);
    let without = run("1000s");
    assert_eq!(without.violations().first().map(|v| v.invariant()), Some(Invariant::Progress));
}

/// After an outage, the backlog took longer than an executor's timeout. The executor processed all
/// tuples that had waited for credit or a barrier in one step, and did not answer the liveness
/// check in time. Its worker terminated itself, the next generation had an even larger backlog, and
/// no checkpoint completed again (recovery, at long checkpoint intervals). The backlog is now
/// processed batch by batch, and progress on it counts as liveness.
#[test]
fn an_executor_that_has_much_to_do_does_not_stand_still() {
    let text = r#"
        name = "slow"
        topology = { name = "word-count", cpu = { count = "12ms" } }
        input = { rate = "200/s", words = { count = 12_000, vocabulary = 300 } }
        checkpoint = { interval = "20s", timeout = "30s" }
        [[fault]]
        at = "38s"
        crash-machine = { who = "worker-of:count", down = "10s" }
    "#;
    let scenario = Arc::new(Scenario::parse(text, "slow.toml").expect("a scenario"));
    let setup = Setup::new(&scenario, &Registry::default(), &catalog::file, 1).expect("a run");
    let outcome = setup.run();
    assert_eq!(outcome.verdict, Verdict::Passed);
    assert_eq!((outcome.failovers().len(), outcome.detection.suspicions), (1, 1));
}

/// While the broker was unreachable, sources counted as idle and did not hold back the watermark.
/// Windows that completed later were late for the downstream bolt. That is the cost of idleness and
/// violates no invariant, although the results differ from a fault-free run.
#[test]
fn late_records_of_idle_sources_break_no_invariant() {
    let text = r#"
        name = "idle"
        topology.name = "page-views"
        topology.settings = { delay = "500ms", idle = "200ms", window = "2s" }
        input = { rate = "4/s", words = { count = 80, vocabulary = 30 } }
        [[fault]]
        at = "20%..80%"
        isolate = { who = "worker", for = "2s..7s" }
        [[fault]]
        at = "20%..80%"
        isolate = { who = "broker", for = "2s..7s" }
    "#;
    let scenario = Arc::new(Scenario::parse(text, "idle.toml").expect("a scenario"));
    let setup = Setup::new(&scenario, &Registry::default(), &catalog::file, 149).expect("a run");
    assert_eq!(setup.run().verdict, Verdict::Passed);
}

/// With `scheduler = "load"`, a worker tracked the load of its own tasks only, and panicked when a
/// replica of another worker's task read a record. It now tracks every task that it runs.
#[test]
fn copies_of_tasks_count_for_the_load_of_their_worker() {
    let outcome = run(r#"
        recovery = "active-replication"
        cluster.scheduler = "load"
    "#);
    assert_eq!(outcome.verdict, Verdict::Passed);
}

/// Faults destroyed the newest savepoint, and the job fell back to the preceding checkpoint. The
/// checkers had discarded that checkpoint and reported duplicates. These now have a named outcome.
#[test]
fn a_job_goes_back_from_an_unreadable_savepoint() {
    let setup = saved("replicated-30245");
    let outcome = setup.run();
    assert!(outcome.violations().is_empty(), "{outcome:#?}");
    assert!(outcome.record_outcomes.count(OutcomeRule::DestroyedCheckpoint) > 0);
}
