//! Operations and shortcuts equal their twins.

use stormglass_generators::jobs::GeneratedJob;
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_studies::failure::case::Case;
use stormglass_studies::planted_bugs;
use stormglass_tests::generated;
use stormglass_tests::runs::{assert_holds, scenario, setup};
use stormglass_tests::self_test::first_broken;
use stormglass_topologies::Registry;
use stormglass_verdict::checks::CheckKind;
use stormglass_verdict::finding::Invariant;

/// Runs a scenario without and with twins. Both hold, and have the same events.
fn without_and_with(name: &str, settings: &[&str]) -> [RunOutcome; 2] {
    let run = |twins| setup(&scenario(name, &[settings, &[twins]].concat()), 0).run();
    let outcomes = ["twins=false", "twins=true"].map(run);
    outcomes.iter().for_each(assert_holds);
    assert_eq!(outcomes[0].digest, outcomes[1].digest);
    outcomes
}

fn assert_only_the_twin_catches(name: &str) {
    let bug = planted_bugs::find(name).unwrap();
    let [alone, twinned] = ["twins=false", "twins=true"].map(|twins| {
        let scenario = scenario(bug.scenario, &[bug.settings, &[twins]].concat());
        Setup { bugs: vec![bug.planted], ..setup(&scenario, 0) }
    });
    assert_holds(&alone.run());
    assert_holds(&Setup { bugs: Vec::new(), ..twinned.clone() }.run());
    let case = Case::new(&twinned.scenario, &twinned.clone().run()).unwrap();
    let replayed = case.setup(&Registry::default(), &catalog::file).unwrap().run();
    assert_eq!(first_broken(&replayed), Some(Invariant::EqualsTwin));
}

#[test]
fn only_the_twin_shows_that_a_drain_leaves_rows_behind() {
    assert_only_the_twin_catches("drain-ends-one-partition");
}

#[test]
#[ignore = "slow: a few seconds"]
fn only_the_twin_shows_that_a_skip_delays_rows() {
    assert_only_the_twin_catches("idleness-skipped");
}

#[test]
fn a_stopped_query_is_compared_with_the_records_before_its_stop() {
    for drain in [false, true] {
        let stop = format!("operation=[{{ at='50%', stop-with-savepoint.drain={drain} }}]");
        let settings = ["fault=[]", "input.generator.limit=600", "input.rate=100/s", &stop];
        let compared = without_and_with("auctions", &settings);
        assert_eq!(compared.map(|outcome| outcome.checked(CheckKind::WholeInput)), [false, true]);
    }
}

#[test]
fn a_branch_equals_the_job_without_faults() {
    let outcomes = without_and_with("page-views", &["input.words.count=300", "input.rate=50/s"]);
    assert_eq!(outcomes.map(|outcome| outcome.checked(CheckKind::Twin)), [false, true]);
}

#[test]
#[ignore = "slow: a large input, three times"]
fn a_sampled_audit_equals_that_of_all_keys() {
    let outcomes = without_and_with("page-views", &["fault=[]", "input.words.count=100001"]);
    assert_eq!(outcomes.map(|outcome| outcome.checked(CheckKind::SampledAudit)), [true, false]);
}

#[test]
#[ignore = "slow: many seeds"]
fn quiet_generated_jobs_meet_their_twins() {
    let is_allowed = |(dimension, name): (&str, &str)| match dimension {
        "run" => name == "long and calm",
        "waits" => name == "quiet",
        _ => true,
    };
    let jobs = (1_000..).map(|seed| GeneratedJob::draw_among(seed, &is_allowed));
    let mut compared = 0;
    for job in jobs.filter(|job| job.features.contains(&("waits", "quiet"))).take(20) {
        let outcome = generated::setup_of(&job, &[]).unwrap().run();
        println!("seed {}: {:?}, {:?}", job.seed, outcome.quiet.skipped, outcome.unjudged());
        assert!(outcome.violations().is_empty(), "{:?}\n{}", outcome.violations(), job.text());
        compared += u64::from(outcome.checked(CheckKind::Twin));
    }
    assert!(compared >= 10, "{compared} of 20");
}
