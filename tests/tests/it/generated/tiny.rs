//! Coverage of tiny jobs and of operations aimed at protocol steps. Only what took effect counts as
//! covered.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_format::declaration::KeyDeclaration;
use stormglass_format::scenario::{EventKind, Operation, Scenario};
use stormglass_generators::jobs::GeneratedJob;
use stormglass_generators::jobs::Recipe;
use stormglass_scenarios::catalog;
use stormglass_scenarios::run::{Run, Setup};
use stormglass_sim::time::Span;
use stormglass_tests::generated::setup_of;
use stormglass_tests::runs::{assert_passes, range_from_env, scenario, setup};
use stormglass_topologies::Registry;

fn with_operations(operations: &str) -> Setup {
    let operations = format!("operation=[{operations}]");
    let input = ["input.words.count=100", "input.rate=10/s", "checkpoint.interval=1s", "fault=[]"];
    setup(&scenario("word-count", &[&input[..], &[&operations]].concat()), 0)
}

#[test]
fn operations_meet_their_steps_in_each_deployment() {
    let setup = with_operations(
        "{ at='25%', on={ event='cut', nth=1 }, upgrade={} }, \
         { at='65%', on={ event='cut', nth=1 }, rebalance.workers=1 }",
    );
    let mut cuts = Vec::new();
    let outcome = Run::new(setup.clone()).finish_with_listener(true, |_, observations| {
        let own = observations
            .iter()
            .filter(|(_, observation)| EventKind::of(observation) == Some(EventKind::Cut));
        cuts.extend(own.map(|(at, _)| at.time));
    });
    assert_passes(&outcome);
    assert_eq!(outcome.aimed.len(), 2);
    assert!(!format!("{:?}", outcome.warnings).contains(".on"));
    for operation in &setup.plan.operations {
        let soon = operation.at..operation.at + Span::millis(10);
        assert!(operation.step.is_some() && cuts.iter().any(|at| soon.contains(at)), "{cuts:?}");
    }
    let again = Setup::with_plan(&setup.scenario, &Registry::default(), &catalog::file, setup.plan);
    assert_eq!(again.unwrap().run().digest, outcome.digest);
}

#[test]
fn an_operation_whose_step_never_comes_keeps_its_time() {
    let aimed = with_operations("{ at='25%', on={ event='suspected', nth=1 }, savepoint={} }");
    assert_eq!(aimed.plan, with_operations("{ at='25%', savepoint={} }").plan);
    assert!(format!("{:?}", aimed.run().warnings).contains("operation.1.on"));
}

#[test]
fn the_trigger_of_an_operation_is_validated() {
    for on in ["event='cut', nth=0", "event='cut', of='nobody'", "event='cut', by='worker-99'"] {
        let operation = format!("operation=[{{ at='25%', on={{ {on} }}, savepoint={{}} }}]");
        let loaded = catalog::load("word-count", &[operation.as_str()]);
        assert!(loaded.and_then(|job| job.topology(&Registry::default())).is_err(), "{on}");
    }
}

fn aimed_jobs() -> impl Iterator<Item = GeneratedJob> {
    let seeds = range_from_env("TINY_JOBS", 0..2_000);
    let numbers = seeds.filter(|number| (15..24).contains(&(number % 50)));
    let jobs = numbers.map(|number| GeneratedJob::of_recipe(&Recipe::fresh(number), number));
    jobs.inspect(|job| assert!(job.features.contains(&("aimed operations", "enumerated"))))
}

#[test]
#[ignore = "slow: many seeds"]
fn operations_meet_each_step() {
    let (mut aimed, mut met) = (BTreeSet::new(), BTreeSet::new());
    for job in aimed_jobs() {
        let setup = setup_of(&job, &[]).unwrap();
        let mechanism = setup.scenario.recovery.name();
        let name = |operation: &Operation, step: &'static str| {
            (mechanism, operation.name(), operation.redeployment().map(|how| how.stop.name()), step)
        };
        for spec in &setup.scenario.operations {
            aimed.insert(name(&spec.operation, spec.on.as_ref().unwrap().event_name()));
        }
        let outcome = setup.run();
        if !outcome.findings.is_empty() {
            println!("seed {}: {:?}", job.seed, outcome.findings);
            continue;
        }
        for planned in outcome.aimed {
            met.insert(name(&planned.operation, planned.step.unwrap().event_name()));
        }
    }
    println!("{} of {} took effect, but not {:?}", met.len(), aimed.len(), &aimed - &met);
    assert!(met.len() * 4 >= aimed.len() * 3);
}

/// The census counts the keys that jobs set. Here a key counts only if a run differs without it.
#[test]
#[ignore = "slow: many seeds"]
fn drawn_keys_take_effect() {
    const MAX_TRIES: u32 = 8;
    let mut tries = BTreeMap::new();
    for table in KeyDeclaration::of_scenario(&Registry::default()) {
        let drawn = table.keys.iter().filter(|key| !key.draws.is_empty());
        tries.extend(drawn.map(|key| (format!("{}.{}", table.key, key.key), 0)));
    }
    let mut effective = BTreeSet::new();
    for job in aimed_jobs() {
        let (text, mut whole) = (job.text(), None);
        for line in text.lines() {
            let key = line.split(" = ").next().unwrap();
            let Some(count) = tries.get_mut(key) else { continue };
            if *count == MAX_TRIES || effective.contains(key) {
                continue;
            }
            let Ok(other) = Scenario::parse(&text.replace(line, ""), "") else { continue };
            let (plan, digest) = whole.get_or_insert_with(|| {
                let setup = setup_of(&job, &[]).unwrap();
                (setup.plan.clone(), setup.run().digest)
            });
            let other =
                Setup::with_plan(&other.into(), &Registry::default(), &catalog::file, plan.clone());
            *count += 1;
            if other.is_ok_and(|other| other.run().digest != *digest) {
                effective.insert(key.to_string());
            }
        }
    }
    tries.retain(|key, count| *count > 0 && !effective.contains(key));
    println!("{} keys took effect; tries of the others: {tries:?}", effective.len());
    assert!(tries.len() * 4 <= effective.len());
}
