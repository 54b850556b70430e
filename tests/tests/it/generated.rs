//! Tests that generated jobs pass. `GENERATED_JOBS=1000..6000` runs those of other seeds.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use stormglass_flink::hazard_search::{UserData, search_hazards};
use stormglass_flink_rules::HazardKind;
use stormglass_format::scenario::Scenario;
use stormglass_generators::jobs::{Feature, GeneratedJob, Recipe};
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_tests::corpus::MIN_JOBS_PER_PROBE;
use stormglass_tests::covering_array::{FIRST_SEEDS, paired_dimensions};
use stormglass_tests::generated::{self, SEEDS};
use stormglass_tests::runs::range_from_env;
use stormglass_topologies::Registry;

mod census;
mod tiny;

/// The seeds of the corpus.
const CORPUS: Range<u64> = 0..700;
/// Default seeds, which include the corpus and the first 300 large jobs. Later seeds run only for
/// the few alternatives and edge cases that these miss.
const DEFAULT_SEEDS: Range<u64> = 0..CORPUS.end + FIRST_SEEDS * 50 / 15 + 50;
/// Number of jobs at which any range of seeds must cover every alternative.
const FULL_COVERAGE_JOBS: u64 = 4_000;

#[test]
#[ignore = "slow: many seeds"]
fn generated_jobs_pass() {
    let seeds = range_from_env(SEEDS, DEFAULT_SEEDS);
    let mut counts = generated::run(seeds.clone());
    if seeds == DEFAULT_SEEDS {
        counts.complete(seeds.end..FULL_COVERAGE_JOBS);
    }
    let [failed, inconclusive, internal] = counts.verdicts();
    let never_checked = counts.never_checked();
    assert_eq!((failed, internal), (0, 0), "{counts}; never checked: {never_checked:?}");
    assert!(inconclusive * 50 <= counts.jobs, "more than 2% are inconclusive: {counts}");
    let audit = counts.audit;
    assert!(audit.unaudited_sinks * 50 <= audit.sinks, "more than 2% are not audited: {audit:?}");
    assert!(audit.open_cells * 3 <= audit.cells, "over a third of the cells are open: {audit:?}");
    if seeds == DEFAULT_SEEDS || counts.jobs >= FULL_COVERAGE_JOBS {
        assert_eq!(
            (never_checked, counts.silent_probes(), counts.missing_edge_cases()),
            (vec![], vec![], vec![]),
            "no job with these alternatives was checked, or reached their probe, \
             or brought these edge cases to their operator"
        );
        assert!(audit.sinks >= counts.jobs, "too few sinks are audited: {audit:?}");
        assert!(counts.published * 10 >= counts.jobs * 9, "too few have output: {counts}");
    }
}

/// Probes that few jobs of the corpus reach, each with the reason.
const RARE_PROBES: &[(&str, &str)] = &[
    ("memory-refused", "a job whose state exceeds the memory backend's limit cannot pass"),
    ("worker-out-of-memory", "generated limits on memory refuse reservations, and kill nobody"),
    ("sink-stalled", "generated jobs have too few records to fill a sink's window"),
    ("stale-step", "connections keep steps in order, and a restart discards the old ones"),
    ("batches-repeated", "a broker resumes a subscription at the batch that the task names"),
    ("raft-entries-lost", "a follower must lose synced entries and return within one term"),
    ("stale-registration", "a leader must close a connection while its first message is queued"),
];

#[test]
#[ignore = "slow: many seeds"]
fn the_corpus_reaches_each_probe() {
    assert_eq!(Recipe::stored(), CORPUS.end);
    let mut rare = generated::run(CORPUS).jobs_by_probe;
    assert!(RARE_PROBES.len() * 20 <= rare.len(), "more than 5% of the probes are exempt");
    rare.retain(|probe, jobs| {
        *jobs < MIN_JOBS_PER_PROBE && RARE_PROBES.iter().all(|(exempt, _)| exempt != probe)
    });
    assert!(rare.is_empty(), "too few jobs reach {rare:?}: cargo xtask corpus");
}

#[test]
#[ignore = "slow: many seeds"]
fn the_array_is_current() {
    let (mut offered, mut drawn) = (BTreeSet::new(), BTreeSet::new());
    for mut job in (0..FIRST_SEEDS).map(|number| GeneratedJob::draw_among(number, &|_| true)) {
        offered.append(&mut job.offered);
        drawn.append(&mut job.features);
    }
    let dimensions = BTreeSet::from_iter(drawn.iter().map(|(dimension, _)| *dimension));
    let unknown = &BTreeSet::from_iter(paired_dimensions()) - &dimensions;
    let missing = &offered - &drawn;
    assert!(unknown.is_empty(), "`pairs.rs` names {unknown:?}, which no job draws");
    assert!(missing.is_empty(), "no job has {missing:?}: cargo xtask refresh alternatives");
}

/// In `check`, the operators and the oracle may differ only where a hazard explains it.
#[test]
#[ignore = "slow: many seeds"]
fn wrong_rows_of_generated_scripts_have_causes() {
    let mut unexplained = Vec::new();
    for seed in range_from_env("CHECKED_JOBS", 0..30) {
        let job = GeneratedJob::draw_among(seed, &|(dimension, name)| {
            dimension != "job" || name == "script"
        });
        let scenario = job.scenario(&[""; 0]).unwrap();
        let (parsed, asked) = (scenario.origin.script().unwrap(), HazardKind::ALL);
        let asked = if seed % 5 == 0 { asked } else { &[] };
        // Statements with expected rows are fixed texts, which other tests check.
        let mut script = parsed.script().clone();
        script.job.inserts.retain(|insert| !scenario.expected_rows.contains_key(&insert.sink));
        let sinks =
            search_hazards(&script, parsed.text(), UserData::NONE, &(0..15), asked, 1, &|_, _| ())
                .unwrap();
        if sinks.iter().flat_map(|sink| &sink.findings).any(|finding| finding.cause.is_none()) {
            unexplained.push(format!("-- job {seed}\n{}", parsed.text()));
        }
    }
    assert!(unexplained.is_empty(), "{}", unexplained.join("\n"));
}

/// Runs a job of `tests/cases/generated`. It must pass, or be inconclusive for the given reason.
fn run_saved(name: &str, seed: u64, reason: Option<&str>) -> RunOutcome {
    let path = format!("{}/cases/generated/{name}.toml", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(path).unwrap();
    let scenario = Arc::new(Scenario::parse(&text, "general.toml").unwrap());
    let outcome = Setup::new(&scenario, &Registry::default(), &catalog::file, seed).unwrap().run();
    let found = outcome.inconclusive_reason().map(|reason| reason.why.name());
    assert!(outcome.violations().is_empty() && found == reason, "{name}: {:?}", outcome.findings);
    outcome
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_watching_planted_bugs_changes_no_run() {
    let text = include_str!("../../cases/generated/bugs-are-watched.toml");
    let scenario = Arc::new(Scenario::parse(text, "general.toml").unwrap());
    let setup = Setup::new(&scenario, &Registry::default(), &catalog::file, 1249).unwrap();
    // The run is compared with its rehearsal, which watches no bugs.
    let watched = setup.recording(|record| record.disabled_bugs = true).run();
    assert!(watched.findings.is_empty(), "{:?}", watched.findings);
}

#[test]
fn an_old_reader_of_a_queue_stays_one_reader() {
    run_saved("reader-outlives-two-rescalings", 0, None);
}

#[test]
fn rows_with_another_outcome_are_not_required() {
    run_saved("stop-before-values", 0, None);
    run_saved("expected-rows-expire", 0, None);
}

#[test]
#[ignore = "slow: jobs that do not finish"]
fn contention_for_the_rows_of_a_table_is_overload() {
    run_saved("contended-batch", 0, Some("overloaded"));
    run_saved("replays-outlast-the-trial", 0, Some("overloaded"));
}

/// A task hangs on its disk in the middle of a message to the leader, so that the worker's report
/// of that disk must take another way.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_tasks_leave_a_disk_that_hangs_and_fails() {
    run_saved("stalled-disk-after-an-upgrade", 7_002_601, None);
}

/// Records that a consumer group has moved to another task are not in flight for ever.
#[test]
#[ignore = "slow: two days of input"]
fn records_that_another_task_has_acknowledged_are_done() {
    run_saved("silent-after-activation", 7_002_878, None);
}

#[test]
fn active_replicas_refuse_state_with_their_clock() {
    let text = include_str!("../../cases/generated/copies-read-their-clocks.toml");
    let setup = Scenario::parse(text, "general.toml").and_then(|scenario| {
        Setup::new(&Arc::new(scenario), &Registry::default(), &catalog::file, 0)
    });
    assert!(setup.err().unwrap().to_string().contains("keeps the processing time of rows"));
}

#[test]
fn an_upgrade_leaves_the_job_that_writes_its_input_running() {
    run_saved("upgrade-beside-its-upstream", 0, None);
}

/// A file of 4,000 records arrives at once, before slow bolts with 4 credits.
#[test]
fn a_barrier_does_not_wait_behind_a_large_fetch() {
    let outcome = run_saved("large-fetch", 8_100_260, None);
    assert!(outcome.checkpoints.duration.max.as_millis() < 2_000);
}

#[test]
#[ignore = "slow: long jobs"]
fn saved_jobs_that_were_false_alarms_pass() {
    run_saved("audited-script", 414, None);
    run_saved("error-of-a-replay", 953, None);
    run_saved("timers-after-the-last-checkpoint", 276, None);
    run_saved("slow-uploads", 103_512, None);
    run_saved("unacknowledged-writes-are-lost", 175, None);
    run_saved("tasks-start-after-their-failure", 0, None);
    run_saved("rows-wait-for-a-new-leader", 0, None);
    run_saved("window-ahead-of-an-idle-join", 0, None);
    run_saved("silent-break-outlasts-a-restart", 8_137_989, None);
    let outcome = run_saved("successor-completes-and-crashes", 0, None);
    assert!(outcome.violated_identities.is_empty(), "{:?}", outcome.violated_identities);
}

#[test]
#[ignore = "slow: jobs that do not finish"]
fn saved_jobs_that_cannot_finish_are_inconclusive() {
    run_saved("outputs-behind-a-stuck-job", 911, Some("unfinished"));
    run_saved("batch-needs-dropped-records", 0, Some("unfinished"));
    run_saved("drifting-brokers-drop-a-record", 0, Some("unfinished"));
}

/// The other copy of an input file is corrupt, so the worker must report its cut link.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_tasks_leave_a_worker_that_is_cut_from_the_only_good_copy() {
    run_saved("only-good-copy-is-cut-off", 173, None);
}

#[test]
#[ignore = "slow: jobs that do not finish"]
fn saved_jobs_that_their_settings_starve_are_inconclusive() {
    run_saved("slow-object-store", 843, Some("overloaded"));
    let outcome = run_saved("uploads-removed-in-back-off", 9_831_898, Some("overloaded"));
    assert!(outcome.upgrades.iter().any(|facts| facts.verdict == "inconclusive (overloaded)"));
    run_saved("timeouts-too-short", 9_100_056, Some("overloaded"));
    run_saved("merge-over-thin-links", 9_810_139, Some("overloaded"));
}

#[test]
#[ignore = "slow: over ten seconds"]
fn reordered_messages_between_brokers_do_not_fill_a_thin_link() {
    run_saved("reordered-replication", 9_878_039, None);
}

#[test]
fn a_source_has_no_input_while_its_partition_cannot_elect_a_leader() {
    run_saved("partition-without-leader", 293, None);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_rehearsal_goes_on_after_a_trigger_at_the_time_of_a_sample() {
    run_saved("trigger-at-a-sample", 9_823_381, None);
}

#[test]
fn an_at_most_once_run_waits_for_the_rows_that_tasks_hold() {
    run_saved("rows-await-a-leader", 0, None);
    run_saved("rows-await-a-thread", 0, Some("overloaded"));
}

#[test]
fn a_new_leader_may_list_a_write_that_the_old_one_never_reported() {
    run_saved("unreported-write", 9_731_957, None);
}

#[test]
fn an_idle_source_that_has_skipped_to_its_end_can_be_drained() {
    run_saved("drain-after-a-skipped-end", 32_067, None);
}

#[test]
#[ignore = "slow: many or long runs"]
fn a_run_waits_for_the_checkpoint_that_covers_its_last_writes() {
    run_saved("writes-after-removed-input", 537, None);
}

#[test]
fn an_empty_partition_holds_up_no_other_when_few_records_may_be_pending() {
    run_saved("timers-into-a-queue", 22, None);
}

#[test]
fn a_task_that_becomes_a_standby_drops_the_changes_of_its_timers() {
    run_saved("timer-before-standby", 5, None);
}

#[test]
fn a_partition_becomes_idle_by_the_clock_of_its_worker() {
    run_saved("idle-by-a-fast-clock", 22, None);
}

#[test]
fn a_store_keeps_the_uploads_whose_requests_it_refuses() {
    run_saved("refused-uploads", 0, None);
}

#[test]
fn a_percentile_of_open_rows_without_weight_is_null() {
    run_saved("percentile-without-weight", 0, None);
}

#[test]
fn timers_of_different_tasks_emit_different_messages() {
    run_saved("timers-into-a-queue", 0, None);
}

#[test]
fn a_replaced_task_that_waits_for_credit_is_no_stall() {
    run_saved("replaced-task-waits", 0, None);
}

#[test]
fn replaced_task_is_audited_after_its_checkpoint_is_discarded() {
    run_saved("replaced-task-wakes", 8_300_151, None);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_aggregating_sinks_get_only_integers() {
    for topology in ["card-fraud", "checked-words", "machine-load", "word-count"] {
        let job = GeneratedJob::draw_among(0, &|(dimension, name)| match dimension {
            "job" => name == "shipped",
            "shipped topology" => name == topology,
            "run" => name == "long and fault-free",
            "recovery" => name == "micro-batches",
            "sink" => name == "aggregating",
            _ => true,
        });
        let verdict = generated::run_and_check(generated::setup_of(&job, &[]).unwrap());
        assert!(verdict.is_ok(), "{topology}: {verdict:?}");
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_fault_free_job_may_fail_if_a_rebalance_repeats_a_key() {
    for group in ["eager", "cooperative"] {
        let is_allowed = |(dimension, name): Feature| match dimension {
            "job" => name == "script",
            "run" => name == "long and fault-free",
            "recovery" => name == "stateful bolts",
            // Only a job without event time gets a group.
            "clause" | "clause on changes" => matches!(name, "filter" | "last row" | "group"),
            "order of arrival" => name == "object of distinct keys",
            "group" => name == group,
            _ => true,
        };
        let mut jobs = (0..1_000).map(|seed| GeneratedJob::draw_among(seed, &is_allowed));
        let job = jobs.find(|job| job.features.contains(&("group", group))).unwrap().text();
        assert!(job.contains("'restarts < 1'"), "{job}");
        let scenario = Arc::new(Scenario::parse(&job, "general.toml").unwrap());
        let outcome = Setup::new(&scenario, &Registry::default(), &catalog::file, 0).unwrap().run();
        assert!(outcome.violations().is_empty(), "{job}\n{:?}", outcome.findings);
    }
}

#[test]
fn large_state_crosses_a_slow_network_in_large_packets() {
    let outcome = run_saved("large-state-with-loss", 9_853_912, None);
    assert!(outcome.checkpoints.duration.max.as_millis() < 2_000);
}

#[test]
fn a_fault_free_job_outlasts_a_file_in_one_micro_batch() {
    let outcome = run_saved("file-in-one-batch", 9_851_429, None);
    assert!(outcome.checkpoints.duration.max.as_millis() > 10_000);
}

#[test]
fn no_deployment_reads_literal_rows_from_a_queue() {
    assert_eq!(run_saved("values-after-two-upgrades", 1, None).published["t"], 4);
}

#[test]
fn a_start_from_offsets_emits_literal_rows_again() {
    assert_eq!(run_saved("values-from-offsets", 1, None).published["t"], 4);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_stored_job_runs_alike_at_any_position() {
    for position in 0..12 {
        let digest = |seed| {
            let job = GeneratedJob::of_recipe(&Recipe::of_seed(position), seed);
            generated::setup_of(&job, &[]).unwrap().run().digest
        };
        assert_eq!(digest(position), digest(position + 500), "{}", Recipe::of_seed(position));
    }
}
