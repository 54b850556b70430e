//! Tests of trials, and of the short baselines of a long run.

use std::sync::Arc;

use stormglass_format::scenario::Scenario;
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::{Setup, Trunk};
use stormglass_sim::time::{Instant, Span};
use stormglass_studies::planted_bugs::find_engine_bugs;
use stormglass_tests::runs::{assert_passes, setup};
use stormglass_topologies::Registry;

/// Two hours, with a word each minute.
const SPARSE: &str = "name = 'sparse'
topology.name = 'word-count'
checkpoint.interval = '20s'
input = { rate = '1/min', words = { count = 120, vocabulary = 10 } }
fault = [{ at = '30%..60%', crash = { who = 'worker' } }]
phases.trials = true
";
const SWARM: &str = "chaos=[{swarm={kinds='2%..25%',each='1..3'}}]";

fn scenario(settings: &[&str]) -> Arc<Scenario> {
    let scenario = Scenario::parse_with(SPARSE, "job.toml", settings);
    Arc::new(scenario.unwrap_or_else(|why| panic!("{why}")))
}

fn trunk(scenario: &Scenario, bugs: &[&str]) -> Trunk {
    let bugs = find_engine_bugs(&Vec::from_iter(bugs.iter().map(ToString::to_string))).unwrap();
    Trunk::new(scenario, &Registry::default(), &catalog::file, &bugs).unwrap()
}

/// Runs trials from one pass of their trunk.
fn trials(mut trunk: Trunk, seeds: impl IntoIterator<Item = u64>) -> Vec<RunOutcome> {
    let mut seeds = Vec::from_iter(seeds);
    seeds.sort_by_key(|seed| trunk.start_of(*seed));
    seeds.into_iter().map(|seed| trunk.branch(seed).1.finish()).collect()
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_trial_is_the_same_from_a_trunk_from_its_seed_and_from_its_plan() {
    let scenario = scenario(&[SWARM]);
    for outcome in trials(trunk(&scenario, &[]), 0..3) {
        assert_passes(&outcome);
        assert_eq!(outcome.is_short_trial, outcome.seed != 0);
        assert!(outcome.effective_faults() > 0);
        assert_eq!(setup(&scenario, outcome.seed).run(), outcome);
        let plan = outcome.plan.clone();
        let replay = Setup::with_plan(&scenario, &Registry::default(), &catalog::file, plan);
        assert_eq!(replay.unwrap().run().digest, outcome.digest);
    }
}

#[test]
fn any_ten_seeds_start_in_each_third_of_the_input() {
    let trunk = trunk(&scenario(&[]), &[]);
    for first in (0..1_000).chain([u64::MAX - 10]) {
        let third = |seed| trunk.start_of(seed).nanos() / Span::mins(40).as_nanos();
        let thirds = Vec::from_iter((first..first + 10).map(third));
        assert!((0..3).all(|third| thirds.contains(&third)), "{first}: {thirds:?}");
    }
}

#[test]
fn a_job_that_needs_whole_runs_says_why() {
    for (setting, reason) in [
        ("input.words.count=5", "its input is too short"),
        ("fault.1.at=40min", "a fault has a fixed time"),
        ("cluster.coordinators='1..3'", "draw different settings"),
    ] {
        let refused = Setup::new(&scenario(&[setting]), &Registry::default(), &catalog::file, 1);
        let error = refused.unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_trial_does_not_end_while_one_source_is_stalled() {
    let settings = ["fault=[{at='30%..60%',crash={who='broker',down='2s'}}]", "input.partitions=4"];
    let outcomes = trials(trunk(&scenario(&settings), &["fetch-awaited-forever"]), 1..5);
    assert!(outcomes.iter().all(|outcome| !outcome.violations().is_empty()));
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_the_trials_of_each_mechanism_end_early() {
    let acking = ["recovery=acking", "guarantee=at-least-once"];
    for settings in [&[SWARM][..], &[SWARM, "recovery=micro-batches"], &acking] {
        let outcomes = trials(trunk(&scenario(settings), &[]), 1..9);
        outcomes.iter().for_each(assert_passes);
        let short = outcomes.iter().filter(|outcome| outcome.is_short_trial).count();
        assert!(short >= 6, "{settings:?}: {short} of 8");
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_faults_that_are_far_apart_have_the_recoveries_of_a_whole_baseline() {
    let crashes =
        "fault=[{at='1860.1s',crash={who='worker-1'}},{at='4860.1s',crash={who='worker-2'}}]";
    // A run that skips nothing keeps one baseline.
    let [short, whole] = ["phases.skip-quiet=true", "phases.skip-quiet=false"].map(|skips| {
        let setup = setup(&scenario(&["phases.trials=false", crashes, skips]), 1);
        setup.recording(|record| record.recovery_time = true).run().recoveries
    });
    assert_eq!((short.len(), whole.len()), (2, 2));
    assert!(short[1].began > Instant::ZERO + Span::mins(80));
    for (short, whole) in short.iter().zip(&whole) {
        let [short, whole] = [short, whole].map(|recovery| recovery.length());
        assert!(short.max(whole) - short.min(whole) < Span::secs(1), "{short} and {whole}");
    }
}
