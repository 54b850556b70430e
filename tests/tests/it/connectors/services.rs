//! Named services, and the sinks that write to them.

use stormglass_api::planted::PlantedBug;
use stormglass_connectors::{part_files, table_format};
use stormglass_format::budget::LossProof;
use stormglass_generators::jobs::{Feature, GeneratedJob};
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_tests::generated;
use stormglass_tests::runs::{assert_passes, scenario, setup};
use stormglass_verdict::checks::{CheckKind, Skipped};
use stormglass_verdict::finding::Invariant;

/// The service crashes, a worker crashes, and another one becomes a zombie.
const FAULTS: &str = "fault=[
    { at = '20%..30%', crash-machine = { who = 'out', down = '200ms..1s' } },
    { on = { event = 'checkpoint-completed', since = '45%' }, crash.who = 'worker-of:publish' },
    { at = '70%..75%', pause = { who = 'worker-of:publish', for = '7s' } },
]";
const PLAIN: [&str; 2] = ["guarantee=at-least-once", "topology.sinks.publish=plain"];

/// Counts 400 words into the service `out`, whose table is `service`.
fn run(service: &str, more: &[&str], bugs: &[PlantedBug], seed: u64) -> RunOutcome {
    let service = format!("services.out={service}");
    let mut settings = vec![&service, "topology.services.publish=out", FAULTS];
    settings.extend(["input.rate=40/s", "input.words.count=400", "checkpoint.interval=500ms"]);
    settings.extend(more);
    let mut setup = setup(&scenario("word-count", &settings), seed);
    setup.bugs.extend(bugs);
    setup.run()
}

fn assert_exactly_once(service: &str, more: &[&str]) {
    let outcome = run(service, more, &[], 1);
    assert_passes(&outcome);
    assert_eq!((outcome.published["publish"], outcome.effective_faults()), (400, 3));
}

fn assert_found(service: &str, bug: PlantedBug, invariant: Invariant) {
    let fails = |seed| {
        let outcome = run(service, &[], &[bug], seed);
        outcome.violations().iter().any(|violation| violation.invariant() == invariant)
    };
    assert!((0..10).any(fails), "{bug:?}");
}

#[test]
fn a_named_database_takes_each_kind_of_sink() {
    let database = "{ kind = 'postgres' }";
    assert_exactly_once(database, &[]);
    assert_passes(&run(database, &["topology.sinks.publish=idempotent"], &[], 1));
    assert_passes(&run(database, &PLAIN, &[], 1));
}

const ROLLING: &str = "{ kind = 'file-sink', roll-size = '1kB', roll-interval = '2s' }";

#[test]
fn part_files_have_each_record_once() {
    assert_exactly_once("{ kind = 'file-sink' }", &[]);
    assert_exactly_once(ROLLING, &[]);
    assert_passes(&run(ROLLING, &PLAIN, &[], 1));
}

#[test]
fn bugs_in_restoring_an_open_part_file_are_found() {
    use part_files::bugs::{OPEN_PART_FORGOTTEN, PART_NOT_TRUNCATED};
    assert_found(ROLLING, PART_NOT_TRUNCATED, Invariant::VisibleOnlyWhenComplete);
    assert_found(ROLLING, OPEN_PART_FORGOTTEN, Invariant::NoLoss);
}

const TABLE: &str = "{ kind = 'table-format', file-rows = 7 }";

#[test]
fn a_table_has_each_record_once() {
    assert_exactly_once(TABLE, &[]);
    assert_exactly_once(TABLE, &["checkpoint.interval=20ms", "checkpoint.max-concurrent=3"]);
}

/// Keeps the words that were seen an odd number of times.
fn odd_words(service: &str, more: &[&str], bugs: &[PlantedBug]) -> RunOutcome {
    let topology = "topology={ name = 'odd', services.publish = 'out', \
        parallelism.publish = 2, sql = 'CREATE TABLE input (word STRING)', \
        query = 'SELECT word, COUNT(*) n FROM input GROUP BY word HAVING MOD(COUNT(*), 2) = 1' }";
    let service = format!("services.out={service}");
    let mut settings = vec![topology, &service, "submit=[]", FAULTS];
    settings.extend(["input.rate=40/s", "input.words.count=400", "checkpoint.interval=500ms"]);
    settings.extend(more);
    let mut setup = setup(&scenario("shared-cluster", &settings), 1);
    setup.bugs.extend(bugs);
    setup.run()
}

const UPSERTS: &str = "topology.upserts=['publish']";

#[test]
fn a_topology_upserts_in_transactions_or_idempotently() {
    assert_exactly_once(TABLE, &[UPSERTS]);
    assert_exactly_once("{ kind = 'postgres' }", &[UPSERTS]);
    assert_passes(&run(TABLE, &["topology.sinks.publish=idempotent"], &[], 1));
}

#[test]
fn a_changelog_deletes_rows_of_a_table() {
    for sink in [UPSERTS, "topology.sinks.publish=idempotent"] {
        let outcome = odd_words(TABLE, &[sink], &[]);
        assert_passes(&outcome);
        assert!(outcome.checked(CheckKind::FinalRows));
        let bug = table_format::bugs::DELETES_NOT_MERGED;
        let outcome = odd_words(TABLE, &[sink, "fault=[]"], &[bug]);
        assert!(!outcome.violations().is_empty(), "{sink}");
    }
}

#[test]
fn upserts_keep_their_order_across_a_rescale() {
    let upgrade = "operation=[{ at = '40%', upgrade.parallelism.publish = 3 }]";
    for service in [TABLE, "{ kind = 'postgres' }"] {
        let outcome = odd_words(service, &[UPSERTS, upgrade], &[]);
        assert_passes(&outcome);
        assert!(outcome.checked(CheckKind::FinalRows));
    }
}

/// Returns the number of rows in the table after operations, without periodic checkpoints.
fn table_rows_after(operations: &str) -> u64 {
    let operations = format!("operation=[{operations}]");
    let outcome = run(TABLE, &["checkpoint.interval=1min", "fault=[]", &operations], &[], 1);
    assert_passes(&outcome);
    outcome.published.values().sum()
}

#[test]
fn data_files_are_invisible_until_a_checkpoint_completes() {
    assert_eq!(table_rows_after("{ at = '50%', kill = {} }"), 0);
}

#[test]
fn a_savepoint_commits_to_a_table_only_if_it_stops_the_job() {
    assert_eq!(table_rows_after("{ at = '30%', savepoint = {} }, { at = '60%', kill = {} }"), 0);
    assert!(table_rows_after("{ at = '30%', stop-with-savepoint = {} }") > 0);
}

#[test]
fn a_restore_commits_pending_files_once_however_often_it_is_repeated() {
    let faults = "fault=[
        { at = '45%', crash.who = 'worker-of:publish' },
        { on = { event = 'restored', since = '45%' }, times = 2, crash.who = 'worker-of:publish' },
    ]";
    let savepoint = "operation=[{ at = '30%', savepoint = {} }]";
    let outcome = run(TABLE, &["checkpoint.interval=1min", savepoint, faults], &[], 1);
    assert_passes(&outcome);
    assert!(outcome.restored_checkpoints() >= 2);
    assert_eq!(outcome.published["publish"], 400);
}

#[test]
fn a_writer_keeps_its_identity_on_another_worker() {
    let rebalance =
        "operation=[{ at = '40%', rebalance = { workers = 1, executors.publish = 1 } }]";
    let outcome = run(TABLE, &["fault=[]", rebalance], &[], 1);
    assert_passes(&outcome);
    assert_eq!((outcome.published["publish"], outcome.restored_checkpoints()), (400, 1));
}

#[test]
fn bugs_in_committing_to_a_table_are_found() {
    use table_format::bugs::{LAST_COMMIT_UNCHECKED, LOST_RACE_IGNORED};
    assert_found(TABLE, LAST_COMMIT_UNCHECKED, Invariant::ServiceRules);
    assert_found(TABLE, LOST_RACE_IGNORED, Invariant::NoLoss);
}

#[test]
fn final_rows_are_compared_or_named_as_not_checked() {
    assert!(run(TABLE, &["fault=[]"], &[], 1).checked(CheckKind::FinalRows));
    let outcome = run("{ kind = 'rabbitmq' }", &[PLAIN[0], PLAIN[1], "fault=[]"], &[], 1);
    assert_eq!(outcome.skipped(CheckKind::FinalRows), Some(&Skipped::RowsNotListed));
}

#[test]
fn data_loss_on_a_disk_excuses_only_rows_from_before_a_crash() {
    let wipe = "{ at = '30%', wipe.who = 'out' }";
    let crash = "{ at = '30%', crash = { who = 'out', down = '1s' } }";
    for (more, skipped) in [("", None), (crash, Some(&Skipped::DiskDataLost))] {
        let outcome = run("{ kind = 'postgres' }", &[&format!("fault=[{wipe}, {more}]")], &[], 1);
        assert!(outcome.violations().is_empty());
        assert_eq!(outcome.skipped(CheckKind::FinalRows), skipped);
    }
}

/// The service loses its disk and its memory between a checkpoint and its commit.
#[test]
fn the_log_of_a_service_is_proved_to_be_gone() {
    let faults = "fault=[
        { on = { event = 'checkpoint-completed', since = '45%' }, wipe.who = 'out' },
        { on = { event = 'checkpoint-completed', since = '45%' },\
            crash = { who = 'out', down = '1s' } },
    ]";
    let outcome = run("{ kind = 'postgres' }", &[faults], &[], 1);
    assert!(outcome.is_outside_model(), "{:?}", outcome.findings);
    let loss = outcome.record_outcomes.harms().next().expect("outputs are lost");
    let [LossProof::Outputs { log }] = &loss.proofs[..] else { panic!("{loss:?}") };
    assert_eq!((log.file.0.as_str(), log.fault), ("out/transactions.log", Some(1)));
}

/// Asserts that no generated job fails that has one of these features.
fn assert_generated(sink: &str, services: &[&str], wanted: &[Feature]) {
    const JOBS: usize = 25;
    let is_allowed = |(dimension, name): Feature| match dimension {
        "run" => name != "long and fault-free",
        "sink" => [sink, "as it is"].contains(&name),
        "sink service" => name == "sink system" || services.contains(&name),
        _ => true,
    };
    let jobs = (1_000..2_000).map(|seed| GeneratedJob::draw_among(seed, &is_allowed));
    let fitting = jobs.filter(|job| wanted.iter().any(|feature| job.features.contains(feature)));
    let (mut compared, mut failing) = (0, Vec::new());
    for job in fitting.take(JOBS) {
        let outcome = generated::setup_of(&job, &[]).unwrap().run();
        println!(
            "seed {}: {}, {} other jobs",
            job.seed,
            outcome.summary(),
            outcome.submitted.len()
        );
        compared += usize::from(outcome.checked(CheckKind::FinalRows));
        if !outcome.violations().is_empty() {
            failing.push(format!("# seed {}\n{}", job.seed, job.text()));
        }
    }
    assert!(failing.is_empty(), "{}", failing.concat());
    assert!(compared * 4 >= JOBS, "{compared} of {JOBS}");
}

#[test]
#[ignore = "slow: many seeds"]
fn generated_jobs_upsert_in_transactions() {
    let service = "upserts in transactions";
    assert_generated("transactional", &[service], &[("sink service", service)]);
}

#[test]
#[ignore = "slow: many seeds"]
fn generated_jobs_merge_and_share_tables() {
    let wanted = [("sink service", "merged table"), ("other jobs", "shared table")];
    assert_generated("idempotent", &["merged table", "postgres"], &wanted);
}

#[test]
fn look_ups_of_upserts_in_transactions_are_refused() {
    let database = "services.sink-system.kind=postgres";
    let settings = ["submit=[]", "topology.name=known-words", database, UPSERTS];
    let refusal = scenario("shared-cluster", &settings).topology(&Default::default()).err();
    assert!(refusal.unwrap().to_string().contains("upserts into this database"));
}
