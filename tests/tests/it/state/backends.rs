//! State backends: all invariants hold with every backend, and a task restores from its local disk
//! only the state that the checkpoint contains.

use std::collections::BTreeMap;

use stormglass_scenarios::outcome::RunOutcome;
use stormglass_tests::runs::{assert_clones_share_its_future, assert_passes, scenario, setup};

/// Returns settings for frequent checkpoints with the given backend.
fn settings(backend: &str, incremental: bool) -> Vec<String> {
    let more = [format!("state.backend={backend}"), format!("state.incremental={incremental}")];
    let settings = ["input.words.count=12000", "checkpoint.interval=500ms"];
    settings.into_iter().map(str::to_string).chain(more).collect()
}

fn run(backend: &str, incremental: bool, seed: u64) -> RunOutcome {
    let settings = settings(backend, incremental);
    let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
    setup(&scenario("reference", &settings), seed).run()
}

#[test]
#[ignore = "slow: many or long runs"]
fn every_backend_passes() {
    for backend in ["memory", "file", "log", "embedded"] {
        for incremental in [false, true].into_iter().filter(|flag| !flag || backend != "memory") {
            let mut reached = BTreeMap::new();
            for seed in 0..2 {
                let outcome = run(backend, incremental, seed);
                assert_passes(&outcome);
                add_probe_hits(&mut reached, &outcome);
            }
            let local = matches!(backend, "log" | "embedded");
            assert_eq!(reached["local-state-taken"] > 0, local, "{backend}");
            assert_eq!(reached["increment-taken"] > 0, incremental, "{backend}");
        }
    }
}

fn add_probe_hits(reached: &mut BTreeMap<&'static str, u64>, outcome: &RunOutcome) {
    for (name, hits) in &outcome.probes {
        *reached.entry(name).or_default() += hits;
    }
}

/// After a power loss, local state is used only if it belongs to exactly the checkpoint being
/// restored.
#[test]
#[ignore = "slow: many seeds"]
fn local_stores_survive_power_cuts_or_are_refused() {
    for backend in ["log", "embedded"] {
        let scenario = scenario("power", &[&format!("state.backend={backend}")]);
        let mut reached = BTreeMap::new();
        for seed in 0..5 {
            let outcome = setup(&scenario, seed).run();
            assert_passes(&outcome);
            add_probe_hits(&mut reached, &outcome);
        }
        assert!(reached["local-state-taken"] > 0, "{backend}: {reached:?}");
        // The log backend can restore any checkpoint that it holds. The embedded store has only its
        // latest snapshot, whose checkpoint may never have completed.
        let refused = reached["local-state-refused"] > 0;
        assert_eq!(refused, backend == "embedded", "{backend}: {reached:?}");
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn forks_with_a_real_engine_inside_have_one_future() {
    let settings = settings("embedded", true);
    let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
    let setup = setup(&scenario("reference", &settings), 3);
    assert_clones_share_its_future(&setup);
}
