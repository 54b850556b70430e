//! The checkers catch each planted bug.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use stormglass_api::planted::PlantedBug;
use stormglass_flink_rules::HazardKind;
use stormglass_format::allowance::Concern;
use stormglass_format::allowance::OutcomeRule;
use stormglass_format::plan::{PlannedAction, PlannedFault, Trigger};
use stormglass_format::scenario::{Scenario, Target};
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::{Run, Setup};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Text;
use stormglass_studies::failure::case::Case;
use stormglass_studies::planted_bugs::{self, Bug};
use stormglass_tests::pins::{Pins, harmful_bugs};
use stormglass_tests::runs::{map_in_parallel, scenario, setup, short};
use stormglass_tests::self_test::{BugSearch, Catch, SEEDS, first_violated, setup_with_bug};
use stormglass_topologies::Registry;
use stormglass_verdict::finding::{Invariant, Violation};
use stormglass_verdict::layout::ClusterLayout;

/// One in this number of catches is saved and replayed.
const REPLAY_STEP: usize = 32;

#[test]
#[ignore = "slow: one run for each bug"]
fn each_planted_bug_fails_its_pinned_seed() {
    let pins = Pins::read().unwrap();
    let results = map_in_parallel(&harmful_bugs(), |bug| pins.check(bug));
    let problems = Vec::from_iter(results.into_iter().filter_map(Result::err));
    assert!(problems.is_empty(), "{}\nSearch again: cargo xtask refresh pins", problems.join("\n"));
}

/// Returns the first process of each service with which a violation has nothing to do.
fn unrelated_services(setup: &Setup, violation: &Violation) -> Vec<Target> {
    let topology = &setup.topology;
    let subject = violation.subject.to_string();
    let used = topology.find(&subject).and_then(|component| component.service);
    let used = used.map(|id| &topology.service(id).name);
    let layout = ClusterLayout::new(&setup.scenario);
    let mut targets = Vec::new();
    for name in topology.services().iter().map(|service| &service.name) {
        let Some(&node) = layout.service_nodes(name).first() else { continue };
        let role = layout.role_of(node).map(|(role, _)| role.name());
        if *name != subject && role != Some(&subject) && used != Some(name) {
            targets.extend(Target::parse(&layout.name(node)).ok());
        }
    }
    targets
}

/// Returns the pinned run of a bug with each allowance, and with damage to each unrelated service.
fn beside_unrelated_causes(pinned: &Setup, violation: &Violation) -> Vec<(String, Setup)> {
    let mut variants = Vec::new();
    // An allowance is meant to reach these two.
    if !matches!(violation.invariant(), Invariant::Hazard | Invariant::SameRows) {
        let names = [OutcomeRule::NAMES, Concern::NAMES, HazardKind::NAMES].concat();
        let mut allowing = pinned.clone();
        let allowed = &mut Arc::make_mut(&mut allowing.scenario).allow_hazards;
        allowed.extend(names.into_iter().map(String::from));
        variants.push(("all allowances".to_string(), allowing));
    }
    for target in unrelated_services(pinned, violation) {
        let label = format!("a lying sync on {target}");
        let mut damaged = pinned.clone();
        // It destroys data only at a power loss, so it rarely changes the run.
        damaged.plan.faults.push(PlannedFault {
            trigger: Trigger::At(Instant::ZERO + Span::millis(1)),
            action: PlannedAction::LyingSyncs { count: 1, within: None },
            target,
            resolved: None,
        });
        variants.push((label, damaged));
    }
    variants
}

/// The bug counts as taking effect if the run still has the same course. Prints the counts with
/// `--no-capture`.
#[test]
#[ignore = "slow: several runs for each bug"]
fn a_planted_bug_still_fails_beside_unrelated_faults_and_allowances() {
    let pins = Pins::read().unwrap();
    let course = |outcome: &RunOutcome| {
        (outcome.reached.clone(), outcome.probes.clone(), outcome.published.clone())
    };
    let results = map_in_parallel(&harmful_bugs(), |bug| {
        let pinned = Setup { fail_fast: false, ..setup_with_bug(bug, pins.seed(bug).unwrap()) };
        let alone = pinned.clone().run();
        let mut results = Vec::new();
        for (label, variant) in beside_unrelated_causes(&pinned, &alone.violations()[0]) {
            let outcome = variant.run();
            if course(&outcome) == course(&alone) {
                let problem = format!("{} with {label}: {}", bug.planted.name(), outcome.summary());
                results.push((!outcome.verdict.is_failure()).then_some(problem));
            }
        }
        results
    });
    let runs = results.concat();
    let problems = Vec::from_iter(runs.iter().flatten().cloned());
    println!("{} bugs take effect in {} runs", results.len(), runs.len());
    assert!(problems.is_empty(), "{}", problems.join("\n"));
    assert!(runs.len() > 2 * results.len(), "only {} runs have kept their course", runs.len());
}

#[test]
fn damage_to_a_broker_excuses_no_bug_of_a_table() {
    let text = include_str!("../../../cases/copies.toml");
    let faults = "fault = [
        { at = '4s', isolate = { who = 'table-2', for = '4s' } },
        { at = '4s', isolate = { who = 'table-3', for = '4s' } },
        { at = '3s', rot = { who = 'broker' } },
    ]";
    let scenario = Scenario::parse(&format!("{faults}\n{text}"), "copies.toml").unwrap();
    let bugs = vec![planted_bugs::find("hint-counts").unwrap().planted];
    let outcome = Setup { bugs, ..setup(&Arc::new(scenario), 1) }.run();
    assert_eq!(first_violated(&outcome), Some(Invariant::ReplicasAgree), "{:#?}", outcome.findings);
}

/// Each search begins at the pinned seed. Harmless bugs must be reached and violate nothing.
#[test]
#[ignore = "slow: many seeds"]
fn every_planted_bug_is_caught_by_the_checker_that_should() {
    let pins = Pins::read().unwrap();
    let search = BugSearch::default();
    let results = map_in_parallel(planted_bugs::ALL, |bug| {
        search.run(bug, pins.seed(bug).unwrap_or(SEEDS.start)..SEEDS.end)
    });
    let problems = Vec::from_iter(results.iter().cloned().filter_map(Result::err));
    assert!(problems.is_empty(), "{}", problems.join("\n"));
    for (bug, result) in planted_bugs::ALL.iter().zip(results).step_by(REPLAY_STEP) {
        if let Ok(Some(catch)) = result {
            assert_replays(bug, catch);
        }
    }
}

/// Asserts that a catch is reproducible and that its saved case replays to the same digest.
fn assert_replays(bug: &Bug, Catch { seed, invariant }: Catch) {
    let planted = Setup { fail_fast: false, ..setup_with_bug(bug, seed) };
    let scenario = planted.scenario.clone();
    let case = Case::new(&scenario, &planted.run()).unwrap();
    assert_eq!(case.header.invariant.as_deref(), Some(invariant.name()), "{bug:?}");
    let read = Case::from_json(&case.to_json(), "case.json").unwrap();
    let again = read.setup(&Registry::default(), &catalog::file).unwrap().run();
    assert_eq!(again.digest.to_string(), case.header.digest, "{bug:?}");
    assert_eq!(first_violated(&again), Some(invariant), "{bug:?}");
}

/// Bugs in ten areas: sinks, sources, state, workers, Raft, acking, checkpoints, queues, timers and
/// clients.
const SIGNATURE_BUGS: [&str; 10] = [
    "visible-before-complete",
    "restore-one-too-far",
    "operator-state-lost",
    "stale-tasks-kept",
    "raft-vote-not-synced",
    "ack-on-prepare",
    "unknown-outcome-deleted",
    "held-records-dropped",
    "timer-too-late",
    "retry-applied-twice",
];

/// Returns the number of runs that have each signature.
fn count_signatures(bug: &Bug, seeds: Range<u64>) -> BTreeMap<String, u64> {
    let shortened = if bug.scenario == "flight-delays" { short(bug.scenario) } else { &[] };
    let scenario = scenario(bug.scenario, &[bug.settings, shortened].concat());
    let ids = map_in_parallel(&Vec::from_iter(seeds), |seed| {
        let planted = Setup { bugs: vec![bug.planted], ..setup(&scenario, *seed) };
        let outcome = planted.clone().run();
        let signatures = outcome.signatures(&planted.topology);
        Vec::from_iter(signatures.iter().map(|(signature, _)| signature.id()))
    });
    let mut counts = BTreeMap::new();
    for id in ids.concat() {
        *counts.entry(id).or_default() += 1;
    }
    counts
}

/// Prints the table with `--no-capture`.
#[test]
#[ignore = "slow: many seeds"]
fn a_planted_bug_has_the_same_signatures_in_other_seeds() {
    let mut unstable = Vec::new();
    for name in SIGNATURE_BUGS {
        let bug = planted_bugs::find(name).unwrap();
        let [first, second] = [0..200, 200..400].map(|seeds| count_signatures(bug, seeds));
        println!("{name}\n  seeds 0..200    {first:?}\n  seeds 200..400  {second:?}");
        if first.is_empty() || !first.keys().eq(second.keys()) {
            unstable.push(name);
        }
    }
    assert!(unstable.is_empty(), "{unstable:?}");
}

#[test]
fn another_invariant_or_an_unreached_bug_is_no_catch() {
    let bug = *planted_bugs::find("visible-before-complete").unwrap();
    let other_invariant = Bug { invariants: &[Invariant::NoEarlyTimeout], ..bug };
    let bug = *planted_bugs::find("lease-unchecked").unwrap();
    let unreached = Bug { scenario: "owners", settings: &[], ..bug };
    for (bug, words) in [(other_invariant, "is not expected"), (unreached, " 0 seeds reach")] {
        assert!(Pins::read().unwrap().check(&bug).is_err());
        for harmless in [None, Some("an excuse")] {
            let problem = BugSearch::default().run(&Bug { harmless, ..bug }, 0..1).unwrap_err();
            assert!(problem.contains(words), "{problem}");
        }
    }
}

/// Regression test: a source that skipped a record after a restore had an offset above its read
/// count. The replay counter failed on that, which hid the checkers' findings.
#[test]
fn a_run_that_ends_at_a_violation_has_an_outcome() {
    let bug = Bug { scenario: "aimed", ..*planted_bugs::find("restore-one-too-far").unwrap() };
    BugSearch::default().run(&bug, 0..20).unwrap();
}

/// Generated jobs use the trigger conditions (occasions) of planted bugs as probes. That must be
/// sound for every bug, including those in Raft, which has no access to a context.
#[test]
fn a_bug_without_an_occasion_changes_nothing_and_one_with_an_occasion_acts() {
    let is_reached = |outcome: &RunOutcome, bug: PlantedBug| {
        outcome.bug_occasions.iter().any(|(name, _)| *name == bug.name())
    };
    for name in ["consensus", "swarm"] {
        let setup = setup(&scenario(name, &[]), 0);
        let watched = setup.clone().recording(|record| record.disabled_bugs = true).run();
        let clean = setup.clone().run();
        assert_eq!(watched.digest, clean.digest, "{name}: who counts occasions changes nothing");
        assert!(clean.bug_occasions.is_empty() && watched.bug_occasions.len() > 10, "{name}");
        let (reached, unreached): (Vec<PlantedBug>, Vec<PlantedBug>) =
            planted_bugs::engine_bugs().partition(|bug| is_reached(&watched, *bug));
        // If any of these bugs took effect, the digest would differ.
        let planted = Setup { bugs: unreached, ..setup.clone() }.run();
        assert!(planted.reached.iter().all(|(_, times)| *times == 0), "{name}: {planted:#?}");
        assert_eq!(planted.digest, clean.digest, "{name}");
        for bug in reached {
            let mut run = Run::new(Setup { bugs: vec![bug], ..setup.clone() });
            let acted = |run: &Run| run.world().bug_occasions(bug) > 0;
            while !acted(&run) && run.advance(run.now() + Span::secs(1)) {}
            assert!(acted(&run), "{name}: {}", bug.name());
        }
    }
}
