//! Rescaling under faults: a savepoint or retained checkpoint is restored with a different
//! parallelism. State and outputs of both runs together must match the oracle for the whole input.

use std::sync::Arc;

use stormglass_engine::task::bugs::OPERATOR_STATE_LOST;
use stormglass_format::scenario::Scenario;
use stormglass_inputs::file::InputFile;
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::rows::RowRecording;
use stormglass_scenarios::run::savepoint::{Savepoint, stop_halfway};
use stormglass_scenarios::run::{Run, Setup};
use stormglass_sim::time::{Instant, Span};
use stormglass_tests::runs::{assert_holds, scenario, setup};
use stormglass_topologies::Registry;
use stormglass_verdict::finding::Finding;

const SIZE: &str = "input.words.count=8000";

/// Returns the catalog's `word-count` with the given parallelism of each component.
fn with_parallelism(words: u16, count: u16, publish: u16) -> Arc<Scenario> {
    let set = |component: &str, tasks| format!("topology.parallelism.{component}={tasks}");
    let settings = [set("words", words), set("count", count), set("publish", publish)];
    let [words, count, publish] = &settings;
    scenario("word-count", &[SIZE, words, count, publish])
}

/// Takes a savepoint halfway through a fault-free run with four tasks per component. With faults, a
/// generation could end before its savepoint completes, and the next one could read all input
/// before the request is repeated.
fn savepoint(seed: u64) -> Arc<Savepoint> {
    let calm = Scenario { faults: Vec::new(), ..stop_halfway(&with_parallelism(4, 4, 4)) };
    let setup = Setup::new(&Arc::new(calm), &Registry::default(), &catalog::file, seed);
    let (outcome, savepoint) = Run::new(setup.unwrap()).finish_with_savepoint();
    assert_holds(&outcome);
    assert_eq!(outcome.checkpoints.savepoints, 1);
    assert!(outcome.published["publish"] < 8_000, "it stopped before the end");
    savepoint.expect("the job has ended with a savepoint")
}

#[test]
fn a_savepoint_of_four_tasks_is_restored_by_two_three_and_seven() {
    for seed in 0..3 {
        let savepoint = savepoint(seed);
        for (words, count, publish) in [(4, 2, 4), (4, 3, 4), (4, 7, 4), (3, 4, 7), (2, 7, 3)] {
            let setup = Setup::from_savepoint(
                &with_parallelism(words, count, publish),
                &Registry::default(),
                &catalog::file,
                seed,
                &savepoint,
            );
            let outcome = setup.unwrap().run();
            assert_holds(&outcome);
            assert!(outcome.effective_faults() > 0 && outcome.checkpoints.restored > 1);
            assert!(outcome.flow.read < 8_000, "it does not begin anew");
        }
    }
}

/// Airport boards, which use every kind of keyed state, operator list state and a broadcast map.
const BOARD: &str = r#"
name = "boards"
summary = "operator and broadcast state, restored by other numbers of tasks"
guarantee = "exactly-once"

[topology]
name = "flight-board"

[input]
partitions = 4
rate = "200/s"
csv = { file = "flights.csv", limit = 2000 }

[cluster]
workers = 3

[checkpoint]
interval = "1s"
timeout = "10s"

[[fault]]
at = "60%..70%"
crash = { who = "worker-of:board" }

[[fault]]
at = "72%..80%"
crash = { who = "worker-of:batch" }
"#;

fn boards(alerts: u16, board: u16, batch: u16) -> Arc<Scenario> {
    let set = |component: &str, tasks| format!("topology.parallelism.{component}={tasks}");
    let settings = [set("alerts", alerts), set("board", board), set("batch", batch)];
    Arc::new(Scenario::parse_with(BOARD, "boards.toml", &settings).unwrap())
}

#[test]
fn operator_lists_are_dealt_out_and_broadcast_maps_copied() {
    for seed in 0..2 {
        let calm = Scenario { faults: Vec::new(), ..stop_halfway(&boards(2, 4, 4)) };
        let setup = Setup::new(&Arc::new(calm), &Registry::default(), &catalog::file, seed);
        let (outcome, savepoint) = Run::new(setup.unwrap()).finish_with_savepoint();
        assert_holds(&outcome);
        let savepoint = savepoint.expect("the job has ended with a savepoint");
        for (alerts, board, batch) in [(2, 4, 4), (3, 2, 1), (1, 3, 2), (2, 7, 7), (2, 4, 3)] {
            let setup = Setup::from_savepoint(
                &boards(alerts, board, batch),
                &Registry::default(),
                &catalog::file,
                seed,
                &savepoint,
            );
            let setup = setup.unwrap();
            let forgetful = Setup { bugs: vec![OPERATOR_STATE_LOST], ..setup.clone() };
            let outcome = setup.run();
            assert_holds(&outcome);
            assert!(outcome.effective_faults() > 0 && outcome.checkpoints.restored > 1);
            assert_eq!(forgetful.run().verdict.name(), "broken", "it is missed if it is not there");
        }
    }
}

/// Advances a run about halfway, until it has three retained checkpoints. Returns the run and the
/// checkpoints.
fn run_to_three_retained(scenario: &Arc<Scenario>, seed: u64) -> (Run, Vec<Arc<Savepoint>>) {
    let mut setup = Setup::new(scenario, &Registry::default(), &catalog::file, seed).unwrap();
    setup.record.snapshots = true;
    let mut run = Run::new(setup);
    for at in (0..60).map(|n| Instant::ZERO + Span::millis(4_000 + 50 * n)) {
        assert!(run.advance(at), "it has not come to its end");
        let all: Result<Vec<_>, _> = run.retained().into_iter().collect();
        if let Some(three) = all.ok().filter(|all| all.len() == 3) {
            return (run, three);
        }
    }
    panic!("there is never a moment when all is visible: {:?}", run.retained());
}

#[test]
fn any_retained_checkpoint_is_restored_by_other_numbers_of_tasks() {
    let log = ["state.backend=log", "state.incremental=true"];
    let file = ["state.backend=file", "state.incremental=true"];
    for (seed, state) in [(0, &[][..]), (1, &log[..]), (2, &file[..])] {
        let with_count = |count: u16| {
            let count = format!("topology.parallelism.count={count}");
            let retained = ["checkpoint.retained=3", "checkpoint.interval=250ms", SIZE, &count];
            scenario("word-count", &[state, &retained].concat())
        };
        let (run, three) = run_to_three_retained(&with_count(4), seed);
        assert!(three.is_sorted_by(|a, b| a.checkpoint() < b.checkpoint()), "oldest first");
        let task_count: usize = three[0].tasks().map(|(_, tasks)| tasks).sum();
        // A task writes a full snapshot periodically and after every restart.
        let increments = three.iter().any(|part| part.file_count() > task_count);
        assert_eq!(increments, !state.is_empty(), "increments are files of their own");
        assert_holds(&run.finish());
        let mut read = Vec::new();
        for (savepoint, count) in three.iter().flat_map(|part| [2, 3, 7].map(|count| (part, count)))
        {
            let (registry, scenario) = (Registry::default(), with_count(count));
            let setup =
                Setup::from_savepoint(&scenario, &registry, &catalog::file, seed, savepoint);
            let outcome = setup.unwrap().run();
            assert_holds(&outcome);
            read.push(outcome.flow.read - outcome.flow.replayed);
        }
        assert!(read[0] < 8_000 && read[0] > read[3] && read[3] > read[6], "{read:?}");
    }
}

#[test]
fn in_flight_data_cannot_be_rescaled() {
    let settings = ["checkpoint.retained=3", "checkpoint.alignment=unaligned", SIZE];
    let mut setup = setup(&scenario("word-count", &settings), 0);
    setup.record.snapshots = true;
    let mut run = Run::new(setup);
    let mut refused = None;
    while refused.is_none() && run.advance(run.now() + Span::millis(100)) {
        refused = run.retained().into_iter().filter_map(Result::err).find(|problem| {
            let text = problem.to_string();
            text.contains("in flight at task") && text.contains("a savepoint waits")
        });
    }
    assert!(refused.is_some());
}

#[test]
fn the_number_of_key_groups_cannot_change() {
    let savepoint = savepoint(0);
    let mut other = (*with_parallelism(4, 2, 4)).clone();
    other.topology.max_parallelism = Some(64);
    let (registry, other) = (Registry::default(), Arc::new(other));
    let refused = Setup::from_savepoint(&other, &registry, &catalog::file, 0, &savepoint);
    let problem = refused.unwrap_err().to_string();
    assert!(problem.contains("key groups"), "{problem}");
}

#[test]
fn a_run_from_a_savepoint_checks_the_expected_rows() {
    let settings = ["input.words.count=2000", "fault=[]"];
    let expecting =
        scenario("word-count", &[&settings[..], &["expected-rows.publish=none"]].concat());
    let resume = |rows| {
        let first = setup(&Arc::new(stop_halfway(&scenario("word-count", &settings))), 0);
        let first = Run::new(first.recording(|record| record.rows = rows));
        let savepoint = first.finish_with_savepoint().1.expect("the job stops with a savepoint");
        let empty_file = |_: &str| Ok(InputFile::from_text(""));
        Setup::from_savepoint(&expecting, &Registry::default(), &empty_file, 0, &savepoint)
    };
    let outcome = resume(RowRecording::All).unwrap().run();
    assert!(matches!(outcome.violations()[0].finding, Finding::RowsDiffer { .. }));
    let problem = resume(RowRecording::First).unwrap_err().to_string();
    assert!(problem.contains("the savepoint lacks those"), "{problem}");
}
