//! Changelogs and task replicas: after the loss of a machine only its tasks are restored, in the
//! time that is expected of each mechanism.

use stormglass_engine::recovery::changelog::bugs::POSITION_BEHIND_STATE;
use stormglass_sim::time::Span;
use stormglass_tests::runs::{assert_passes, scenario, setup};
use stormglass_verdict::checks::Warning;
use stormglass_verdict::finding::Invariant;

const HEARTBEAT_TIMEOUT: Span = Span::secs(3);

/// Returns the recovery time after the loss of a machine that holds a quarter of 1 GB of state, on
/// a 1 Gbit/s network.
fn recovery_time(settings: &[&str]) -> Span {
    let common = [
        "fault=[{ at = \"50%\", crash-machine = { who = \"worker-of:count\", down = \"1min\" } }]",
        "input.words={ count = 8_000, vocabulary = 1_000 }",
        "input.rate=400/s",
        "state.bytes-per-key=1MB",
        "network.bandwidth=1Gbit/s",
        "cluster.heartbeat-timeout=3s",
    ];
    let scenario = scenario("word-count", &[&common, settings].concat());
    let mut setup = setup(&scenario, 1);
    setup.record.recovery_time = true;
    let outcome = setup.run();
    assert_passes(&outcome);
    outcome.recovery_time.known().expect("a worker was lost")
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_copies_are_faster_than_standby_replicas_and_these_than_a_restore() {
    let restored = recovery_time(&["recovery=changelog"]);
    let standby = recovery_time(&["recovery=changelog", "changelog.standby-replicas=1"]);
    let active = recovery_time(&["recovery=active-replication"]);
    // Transferring a quarter of the state takes two seconds.
    assert!(restored > HEARTBEAT_TIMEOUT + Span::secs(2), "{restored}");
    assert!(
        standby > HEARTBEAT_TIMEOUT && standby < HEARTBEAT_TIMEOUT + Span::secs(1),
        "{standby}"
    );
    assert!(active < Span::secs(1), "{active}");
}

#[test]
fn a_position_that_lags_behind_the_state_is_noticed() {
    let mut setup = setup(&scenario("word-count", &["recovery=changelog"]), 1);
    setup.bugs = vec![POSITION_BEHIND_STATE];
    let outcome = setup.run();
    let found: Vec<Invariant> =
        outcome.violations().iter().map(|violation| violation.invariant()).collect();
    assert!(found.contains(&Invariant::NoDuplicate), "{found:?}");
}

/// A process restarts on the machine whose disk has its state, so only the missing part is
/// transferred.
#[test]
fn a_restarted_worker_has_its_state_from_the_disk() {
    let sent = |backend: &str| {
        let settings = [
            "recovery=changelog",
            "state.bytes-per-key=100kB",
            "input.words={ count = 4_000, vocabulary = 1_000 }",
            "fault=[{ at = \"50%\", crash = { who = \"worker-of:count\" } }]",
            backend,
        ];
        let outcome = setup(&scenario("word-count", &settings), 1).run();
        assert_passes(&outcome);
        let taken = outcome.probes.iter().find(|(probe, _)| *probe == "local-state-taken");
        (outcome.resources.network_bytes, taken.expect("it is known").1)
    };
    let (full_bytes, file_restores) = sent("state.backend=file");
    let (delta_bytes, log_restores) = sent("state.backend=log");
    assert!(file_restores == 0 && log_restores > 0, "{file_restores} {log_restores}");
    // Each worker holds a share of the 100 MB of state.
    assert!(delta_bytes + 10_000_000 < full_bytes, "{delta_bytes} {full_bytes}");
}

#[test]
fn a_restarted_worker_has_its_state_from_an_embedded_store() {
    let settings = [
        "recovery=changelog",
        "state.backend=embedded",
        "input={ rate = '200/s', words = { count = 300, vocabulary = 20 } }",
        "fault=[{ at = '50%', crash = { who = 'worker-of:count' } }]",
    ];
    let outcome = setup(&scenario("word-count", &settings), 1).run();
    assert_passes(&outcome);
    assert!(outcome.probes.iter().any(|(probe, hits)| *probe == "local-state-taken" && *hits > 0));
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_an_orderly_restart_waits_for_no_timeout() {
    let [killed, orderly] = ["kill", "orderly"].map(|stop| {
        let restart = format!("who = 'worker', down = '8s', every = '30s', stop = '{stop}'");
        let fault = format!("fault=[{{ at = '5s', rolling-restart = {{ {restart} }} }}]");
        recovery_time(&["recovery=changelog", "state.bytes-per-key=1kB", &fault])
    });
    assert!(killed > Span::secs(2) && orderly < Span::secs(1), "{killed}, {orderly}");
}

#[test]
fn a_transaction_expires_during_a_long_rebalance_or_pause() {
    let restart =
        "rolling-restart = { who = 'worker', down = '5s', every = '60s', stop = 'orderly' }";
    let pause = "pause = { who = 'worker-of:count', for = '20s' }";
    for (action, rebalance_pause) in [(restart, 20), (pause, 0)] {
        for timeout in [10, 60] {
            let settings = [
                "recovery=changelog",
                "cluster.heartbeat-timeout=45s",
                "input.words={ count = 3_000, vocabulary = 100 }",
                &format!("changelog.rebalance-pause={rebalance_pause}s"),
                &format!("sink.transaction-timeout={timeout}s"),
                &format!("fault=[{{ at = '50%', {action} }}]"),
            ];
            let outcome = setup(&scenario("word-count", &settings), 1).run();
            assert_passes(&outcome);
            let is_expiry =
                |warning: &Warning| matches!(warning, Warning::TransactionsExpired { .. });
            assert_eq!(outcome.warnings.iter().any(is_expiry), timeout == 10, "{action}");
        }
    }
}

/// Regression: the changelog mixed the expiry times of the replicas, so a task restored a state
/// that no replica ever had.
#[test]
fn active_copies_have_no_state_that_expires_by_their_own_clocks() {
    let text = "name = 'copies'
        recovery = 'active-replication'
        input = { rate = '10/s', words = { count = 10 } }
        topology.name = 'generated'
        topology.settings.components = [
            { name = 'events', kind = 'spout', tasks = 1, from = ['input'] },
            { name = 'first', kind = 'keys', tasks = 1, from = ['events'], expiry = 'after-write' },
            { name = 'publish', kind = 'sink', tasks = 1, from = ['first'] },
        ]";
    let job = stormglass_format::scenario::Scenario::parse(text, "copies.toml").unwrap();
    let refusal = job.topology(&stormglass_topologies::Registry::default()).err();
    assert!(
        format!("{refusal:?}").contains("`first` has state with a time to live"),
        "{refusal:?}"
    );
}
