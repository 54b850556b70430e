//! Rows that sinks make visible, under each recovery mechanism and with each target. The expected
//! rows are computed here from the input, without the engine or the oracle.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_format::scenario::Scenario;
use stormglass_generators::jobs::{Feature, GeneratedJob};
use stormglass_scenarios::outcome::rows::{FIRST_ROWS, RowRecording, SinkRows};
use stormglass_scenarios::outcome::{RunOutcome, Verdict};
use stormglass_tests::generated::setup_of;
use stormglass_tests::runs::{assert_passes, range_from_env, scenario, setup};

/// A worker crashes, and the sink system crashes twice while rows become visible.
const SCENARIO: &str = r#"
name = "rows"
topology.name = "word-count"
input = { rate = "200/s", words = { count = 1_200, vocabulary = 40 } }
cluster.workers = 3
checkpoint.interval = "500ms"

[[fault]]
at = "20%..30%"
crash = { who = "worker-of:publish" }

[[fault]]
at = "45%..55%"
crash = { who = "sink-system", down = "200ms..500ms" }

[[fault]]
at = "70%..80%"
crash-machine = { who = "sink-system", down = "200ms..500ms" }
"#;

const AT_LEAST_ONCE: &str = "guarantee=at-least-once";
const PLAIN: &str = "topology.sinks.publish=plain";
const IDEMPOTENT: &str = "topology.sinks.publish=idempotent";

/// Runs with row recording on and asserts that recording does not change the run. Also returns the
/// number of occurrences of each word.
fn run(settings: &[&str], seed: u64) -> (RunOutcome, BTreeMap<String, i64>) {
    let settings: Vec<String> = settings.iter().map(ToString::to_string).collect();
    let scenario = Scenario::parse_with(SCENARIO, "rows.toml", &settings);
    let setup = setup(&Arc::new(scenario.unwrap_or_else(|problem| panic!("{problem}"))), seed);
    let mut words = BTreeMap::new();
    for record in setup.log.partitions.iter().flat_map(|partition| partition.records()) {
        *words.entry(record.text.to_string()).or_default() += 1;
    }
    let outcome = setup.clone().recording(|record| record.rows = RowRecording::All).run();
    assert_passes(&outcome);
    assert_eq!(RunOutcome { rows: Vec::new(), ..outcome.clone() }, setup.run(), "{settings:?}");
    (outcome, words)
}

/// Returns the table of the only sink.
fn table(outcome: &RunOutcome) -> Vec<(String, i64)> {
    let [sink] = &outcome.rows[..] else { panic!("there is one sink") };
    let table = sink.table();
    table.iter().map(|row| (row.text("word").into(), row.values[1].as_int().unwrap())).collect()
}

/// Returns the expected rows: each word with every count from 1 to its total.
fn running_counts(words: &BTreeMap<String, i64>) -> Vec<(String, i64)> {
    words.iter().flat_map(|(word, count)| (1..=*count).map(|n| (word.clone(), n))).collect()
}

fn seeds() -> std::ops::Range<u64> {
    range_from_env("ROWS_SEEDS", 0..1)
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_exactly_once_gives_each_row_once() {
    for settings in [
        &["recovery=checkpoints"][..],
        &["recovery=micro-batches"],
        &["recovery=changelog"],
        &["recovery=active-replication"],
        &["services.sink-system.kind=postgres"],
        &["rescaled-from.count=2"],
    ] {
        for seed in seeds() {
            let (outcome, words) = run(settings, seed);
            assert_eq!(table(&outcome), running_counts(&words), "{settings:?}, seed {seed}");
        }
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_sink_with_keys_ends_with_the_last_row_of_each_key() {
    let totals =
        ["topology.name=word-totals", "fault.1.crash.who=worker", "recovery=micro-batches"];
    for settings in [
        &[IDEMPOTENT][..],
        &[IDEMPOTENT, "services.sink-system.kind=postgres"],
        &[IDEMPOTENT, "services.table={ kind='cassandra', nodes=3 }"],
        &[IDEMPOTENT, "rescaled-from.count=2"],
        &totals,
    ] {
        for seed in seeds() {
            let (outcome, words) = run(settings, seed);
            assert_eq!(table(&outcome), Vec::from_iter(words), "{settings:?}, seed {seed}");
        }
    }
}

#[test]
fn duplicates_are_there_where_they_happened() {
    let mut duplicates = 0;
    for target in ["services.sink-system.kind=kafka", "services.sink-system.kind=postgres"] {
        for seed in seeds() {
            let (outcome, words) =
                run(&[AT_LEAST_ONCE, PLAIN, target, "checkpoint.interval=2s"], seed);
            let mut rows = table(&outcome);
            let repeated = (rows.len() - 1_200) as u64;
            // A database also shows what became durable just before a crash.
            assert!(repeated >= outcome.duplicates.outputs, "{target}, seed {seed}");
            assert!(
                repeated == outcome.duplicates.outputs
                    || target != "services.sink-system.kind=kafka"
            );
            duplicates += repeated;
            rows.dedup();
            assert_eq!(rows, running_counts(&words), "{target}, seed {seed}");
        }
    }
    assert!(duplicates > 0);
}

#[test]
fn without_checkpoints_each_record_has_a_row() {
    for [recovery, target] in [
        ["recovery=acking", "services.sink-system.kind=kafka"],
        ["recovery=acking", "services.sink-system.kind=rabbitmq"],
        ["recovery=stateful-bolts", "services.sink-system.kind=kafka"],
        ["recovery=replay", "services.sink-system.kind=kafka"],
    ] {
        for seed in seeds() {
            let (outcome, words) = run(&[AT_LEAST_ONCE, recovery, target], seed);
            let rows = table(&outcome);
            let (found, published) = (rows.len() as u64, outcome.published["publish"]);
            assert!(
                found == published
                    || found > published && target == "services.sink-system.kind=rabbitmq"
            );
            for (word, count) in words {
                let found = rows.iter().filter(|(other, _)| *other == word).count();
                assert!(found as i64 >= count, "{recovery}, seed {seed}: {word}");
            }
        }
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_submitted_topologies_have_rows_of_their_own() {
    let setup = setup(&scenario("shared-cluster", &[]), 0);
    let outcome = setup.recording(|record| record.rows = RowRecording::First).run();
    let views = outcome.rows_of("page-views/publish").expect("it was submitted");
    assert_eq!(views.changes.len(), FIRST_ROWS);
    assert!(views.changes[0].row.get("page").is_some());
    assert_eq!(outcome.rows_of("publish").unwrap().changes.len(), FIRST_ROWS);
}

/// Whether a feature fits a job with faults that publishes each result of its whole input once,
/// whatever the order of the records.
fn has_one_result((dimension, name): Feature) -> bool {
    match dimension {
        "run" => name == "any faults",
        "job" => name == "topology",
        "operators" => name == "order-free",
        "recovery" => ["aligned", "unaligned", "micro-batches", "changelog"].contains(&name),
        "sink" => name == "transactional",
        // The last row of a key depends on the order.
        "sink service" => name != "upserts in transactions",
        // No record is late.
        "order" => name != "late",
        "watermarks" => name == "bounded",
        "delay of watermarks" => name == "as the disorder",
        // A queue or a retention can remove records.
        "medium" => ["as it is", "three brokers", "stored files"].contains(&name),
        "medium of the second topic" => name == "as the first",
        // These have operations, which can end the job.
        "operation" | "consensus" | "edge case of the engine" => name == "none",
        "life" => name == "one deployment",
        "other jobs" | "limits" | "declared keys" => name == "none",
        _ => true,
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_generated_jobs_have_the_same_tables_without_faults() {
    let seeds = range_from_env("ROWS_JOBS", 0..8);
    let (mut compared, mut different) = (0, Vec::new());
    for seed in seeds.clone() {
        let job = GeneratedJob::draw_among(seed, &has_one_result);
        let setup = setup_of(&job, &[]).unwrap();
        assert!(setup.topology.has_commutative_outputs(), "seed {seed}");
        let mut fault_free = setup.clone();
        fault_free.plan.faults.clear();
        let both = [setup, fault_free]
            .map(|setup| setup.recording(|record| record.rows = RowRecording::All).run());
        let is_comparable = |outcome: &RunOutcome| {
            outcome.verdict == Verdict::Passed
                && outcome.late.is_empty()
                && outcome.plan.operations.is_empty()
        };
        if both.iter().all(is_comparable) {
            let [faulty, fault_free] =
                both.map(|outcome| Vec::from_iter(outcome.rows.iter().map(SinkRows::counts)));
            compared += usize::from(fault_free.iter().any(|table| !table.is_empty()));
            if faulty != fault_free {
                different.push(format!("seed {seed}:\n{}", job.text()));
            }
        }
    }
    assert!(different.is_empty(), "of {compared} jobs these differ: {}", different.join("\n"));
    assert!(compared * 2 >= seeds.count(), "only {compared} jobs were compared");
}
