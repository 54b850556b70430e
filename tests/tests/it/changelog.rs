//! Changelogs and copies of tasks: after the loss of a machine, only what it had is restored, and
//! that takes as long as the mechanism says.

use stormglass_engine::planted::PlantedBug;
use stormglass_scenarios::checkers::finding::Invariant;
use stormglass_sim::time::Span;
use stormglass_tests::runs::{assert_holds, scenario, setup};

/// The heartbeat timeout.
const SILENCE: Span = Span::secs(3);

/// A machine with a quarter of 1 GB of state is lost, on a network of 1 Gbit/s: for how long
/// outputs were late.
fn late(settings: &[&str]) -> Span {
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
    setup.recovery_time = true;
    let outcome = setup.run();
    assert_holds(&outcome);
    outcome.recovery_time.known().expect("a worker was lost")
}

#[test]
fn copies_are_faster_than_standby_replicas_and_these_than_a_restore() {
    let restored = late(&["recovery=changelog"]);
    let standby = late(&["recovery=changelog", "changelog.standby-replicas=1"]);
    let active = late(&["recovery=active-replication"]);
    // A quarter of the state takes two seconds.
    assert!(restored > SILENCE + Span::secs(2), "{restored}");
    assert!(standby > SILENCE && standby < SILENCE + Span::secs(1), "{standby}");
    assert!(active < Span::secs(1), "{active}");
}

#[test]
fn a_position_that_lags_behind_the_state_is_noticed() {
    let mut setup = setup(&scenario("word-count", &["recovery=changelog"]), 1);
    setup.bugs = vec![PlantedBug::PositionBehindState];
    let outcome = setup.run();
    let found: Vec<Invariant> = outcome.violations().iter().map(|of| of.invariant()).collect();
    assert!(found.contains(&Invariant::NoDuplicate), "{found:?}");
}

/// A process starts again on its machine, whose disk has the state: only the rest is sent.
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
        assert_holds(&outcome);
        let taken = outcome.probes.iter().find(|(probe, _)| *probe == "local-state-taken");
        (outcome.resources.network_bytes, taken.expect("it is known").1)
    };
    let (whole, none) = sent("state.backend=file");
    let (rest, taken) = sent("state.backend=log");
    assert!(none == 0 && taken > 0, "{none} {taken}");
    // A worker has a part of 100 MB.
    assert!(rest + 10_000_000 < whole, "{rest} {whole}");
}
