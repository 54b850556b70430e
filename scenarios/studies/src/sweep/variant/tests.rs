use stormglass_scenarios::catalog;
use stormglass_scenarios::run::Setup;

use super::*;
use crate::sweep::{Sweep, SweepRun};

fn variant(name: &str, settings: &[&str], mechanism: RecoveryMechanism) -> Result<Variant, String> {
    let scenario = catalog::load(name, settings).unwrap();
    let result = Variant::recovery(&scenario, mechanism, &Registry::default());
    result.map_err(|problem| problem.message)
}

#[test]
fn a_mechanism_is_checked_against_the_strongest_guarantee_that_it_can_keep() {
    use Guarantee::{AtLeastOnce, ExactlyOnce};
    use RecoveryMechanism::{Checkpoints, StatefulBolts};
    let plain = ["topology.sinks.publish=plain", "guarantee=at-least-once"];
    for (name, settings, mechanism, guarantee) in [
        ("word-count", &[][..], Checkpoints, ExactlyOnce),
        ("word-count", &[], StatefulBolts, AtLeastOnce),
        // The scenario's acking settings have no effect with checkpoints, and its faults are
        // triggered by events of stateful bolts.
        ("stateful-bolts", &[], Checkpoints, ExactlyOnce),
        ("stateful-bolts", &[], StatefulBolts, AtLeastOnce),
        // This sink duplicates outputs.
        ("word-count", &plain, Checkpoints, AtLeastOnce),
    ] {
        let Variant { scenario, .. } = variant(name, settings, mechanism).unwrap();
        assert_eq!((scenario.recovery, scenario.guarantee), (mechanism, guarantee), "{name}");
    }
}

#[test]
fn a_mechanism_that_cannot_run_a_scenario_says_why() {
    let log = variant("word-count", &["state.backend=log"], RecoveryMechanism::StatefulBolts);
    assert!(log.unwrap_err().contains("\"stateful-bolts\" commits states to files"));
}

/// The faults of `flight-delays` are triggered by events and target the worker of a component.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_the_same_faults_strike_all_variants() {
    let scenario = catalog::load("flight-delays", &["input.csv.limit=2000"]).unwrap();
    let registry = Registry::default();
    let all = RecoveryMechanism::ALL.iter();
    let variants =
        all.flat_map(|recovery| Variant::recovery(&scenario, *recovery, &registry)).collect();
    let comparison = Sweep::with_shared_faults(scenario, "recovery", variants, 3..4);
    let runs = comparison.run_batch(&registry, &|_, file| catalog::file(file), 0).unwrap();
    let injected_faults = |run: &SweepRun| -> Vec<_> {
        let faults = run.outcome.faults.iter().filter(|fault| fault.at.is_some());
        faults.map(|fault| (fault.at, fault.target.clone(), fault.planned.action.words())).collect()
    };
    assert!(
        runs.len() > 1 && injected_faults(&runs[0]).len() > 2,
        "{:?}",
        injected_faults(&runs[0])
    );
    assert!(runs.iter().all(|run| injected_faults(run) == injected_faults(&runs[0])));
}

/// Justifies reusing the reference run for the variant with the same scenario: a second run would
/// be identical.
#[test]
fn faults_by_times_and_processes_give_the_same_run() {
    let scenario = catalog::load("word-count", &["input.words.count=3000"]).unwrap();
    let registry = Registry::default();
    let setup = |plan| {
        let scenario = Arc::new(scenario.clone());
        match plan {
            None => Setup::new(&scenario, &registry, &catalog::file, 5).unwrap(),
            Some(plan) => Setup::with_plan(&scenario, &registry, &catalog::file, plan).unwrap(),
        }
    };
    let first = setup(None).run();
    let again = setup(Some(first.plan.pinned())).run();
    assert_eq!(first.digest, again.digest);
}

#[test]
fn what_is_compared_keeps_its_own_faults() {
    let first = catalog::load("word-count", &[] as &[&str]).unwrap();
    let shares =
        |setting: &str| Variant::new("", first.set(setting).unwrap(), &first).shares_faults;
    assert!(shares("checkpoint.interval=9s") && shares("cluster.workers=5"));
    assert!(!shares("fault.1.at=50%") && !shares("input.rate=2k/s"));
}
