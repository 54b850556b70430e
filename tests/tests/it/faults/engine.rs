//! Regression tests: jobs that once exposed an engine bug, from `tests/cases/engine`.

use std::sync::Arc;

use stormglass_engine::checkpoint_store::bugs::PING_HIDES_DISK;
use stormglass_engine::coordinator::bugs::DROPPED_WORKER_FORGOTTEN;
use stormglass_format::scenario::Scenario;
use stormglass_generators::jobs::{Feature, GeneratedJob};
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_tests::generated::setup_of;
use stormglass_tests::runs::{assert_passes, scenario, setup};

fn run_passing(name: &str, settings: &[&str], seed: u64) -> RunOutcome {
    let path = format!("{}/cases/engine/{name}.toml", env!("CARGO_MANIFEST_DIR"));
    let job = Scenario::parse_with(&std::fs::read_to_string(&path).unwrap(), &path, settings);
    let outcome = setup(&Arc::new(job.unwrap_or_else(|problem| panic!("{problem}"))), seed).run();
    assert_passes(&outcome);
    outcome
}

#[test]
fn a_timer_of_an_earlier_term_ends_no_step() {
    for seed in 0..8 {
        run_passing("timer-of-an-earlier-term", &[], seed);
    }
}

#[test]
fn a_slow_store_keeps_its_requests() {
    for packet in ["store.packet=64MB", "store.packet=500MB"] {
        let outcome = run_passing("slow-stores", &[packet], 1);
        assert!(outcome.restarts.is_empty(), "{:#?}", outcome.restarts);
    }
}

#[test]
fn a_writer_finds_the_only_healthy_stores() {
    for seed in 0..6 {
        run_passing("two-silent-stores", &[], seed);
    }
}

#[test]
fn a_repeated_end_waits_for_the_replays_of_all_channels() {
    let outcome = run_passing("repeated-end", &[], 0);
    assert_eq!(outcome.restarts.len(), 1);
    assert!(outcome.late.iter().all(|late| late.component != "clicks"), "{:#?}", outcome.late);
}

#[test]
fn a_killed_job_owes_no_rows_of_its_final_watermark() {
    let outcome = run_passing("killed-before-the-end", &[], 0);
    assert_eq!(outcome.published.values().sum::<u64>(), 0);
}

#[test]
fn resends_to_a_follower_do_not_fill_the_network() {
    run_passing("resends", &[], 0);
}

#[test]
fn a_worker_that_a_rebalance_drops_ends_its_tasks() {
    let settings = ["fault=[]", "operation=[{ at='10%', rebalance.workers=1 }]"];
    assert_passes(&setup(&scenario("owners", &settings), 0).run());
}

#[test]
fn the_leader_of_a_stopped_job_keeps_its_workers() {
    run_passing("lost-after-the-stop", &[], 0);
}

#[test]
fn two_tasks_use_two_cores() {
    run_passing("cores", &[], 0);
}

#[test]
#[ignore = "slow: many seeds"]
fn generated_jobs_catch_a_hidden_disk_and_a_forgotten_worker() {
    const DIMENSION: &str = "edge case of the engine";
    const JOBS: usize = 8;
    for (case, bug) in [
        ("the disk of a store hangs", PING_HIDES_DISK),
        ("a rebalance drops workers", DROPPED_WORKER_FORGOTTEN),
    ] {
        let is_allowed = |(dimension, name): Feature| match dimension {
            "run" => name == "any faults",
            "storage" => name == "replicated" || bug != PING_HIDES_DISK,
            "edge case of a service" => name == "none",
            DIMENSION => name == case,
            _ => true,
        };
        let jobs = (1_000..1_200).map(|seed| GeneratedJob::draw_among(seed, &is_allowed));
        let mut caught = 0;
        for job in jobs.filter(|job| job.features.contains(&(DIMENSION, case))).take(JOBS) {
            let mut setup = setup_of(&job, &[]).unwrap();
            assert_passes(&setup.clone().run());
            setup.bugs = vec![bug];
            caught += usize::from(!setup.run().violations().is_empty());
        }
        println!("{case}: {caught} of {JOBS}");
        assert!(caught > 0, "{case}");
    }
}
