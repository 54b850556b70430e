//! Feature combinations that once caused a false alarm or exposed an engine bug. The scenarios are
//! in `tests/cases/combinations`.

use std::sync::Arc;

use stormglass_engine::task::bugs::RESTORE_ONE_TOO_FAR;
use stormglass_format::scenario::Scenario;
use stormglass_inputs::file::InputFile;
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::outcome::rows::RowRecording;
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::{Instant, Span};
use stormglass_tests::generated::{JobFailure, run_and_check};
use stormglass_tests::runs::{assert_passes, scenario, setup};
use stormglass_topologies::Registry;
use stormglass_verdict::checks::CheckKind;

const CASES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/cases/combinations");
const CRASH: &str = "fault=[{ at = '50%', crash = { who = 'worker' } }]";
const AT_LEAST_ONCE: &str = "guarantee=at-least-once";

fn read(file: &str) -> Result<InputFile, String> {
    std::fs::read_to_string(format!("{CASES}/{file}"))
        .map(InputFile::from_text)
        .or(catalog::file(file))
}

/// Sets up the run of a case. The seed is 0 unless a line `# seed: N` overrides it.
fn case(file: &str, settings: &[&str]) -> Setup {
    let text = read(file).unwrap().into_text(file).unwrap();
    let seed = text.lines().find_map(|line| line.strip_prefix("# seed: ")?.parse().ok());
    let scenario = Scenario::parse_with(&text, file, settings).map(Arc::new);
    let setup = scenario
        .and_then(|scenario| Setup::new(&scenario, &Registry::default(), &read, seed.unwrap_or(0)));
    setup.unwrap_or_else(|problem| panic!("{problem}"))
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_every_case_passes() {
    let files = std::fs::read_dir(CASES).unwrap().map(|file| file.unwrap().file_name());
    let files: Vec<String> = files.filter_map(|name| name.into_string().ok()).collect();
    let cases = files.iter().filter(|name| name.ends_with(".toml"));
    let verdicts: Vec<_> = cases.map(|name| (name, run_and_check(case(name, &[])).err())).collect();
    let failed: Vec<_> = verdicts.iter().filter(|(_, unheld)| unheld.is_some()).collect();
    assert!(failed.is_empty() && verdicts.len() >= 5, "{failed:#?}");
}

#[test]
fn a_transactional_state_is_wrong_if_a_replay_has_other_results() {
    let settings = ["micro-batches.state=transactional"];
    let failing = run_and_check(case("running-totals-in-a-replayed-batch.toml", &settings));
    assert!(
        matches!(&failing, Err(JobFailure::Failed(text)) if text.contains(" has the sum ")),
        "{failing:?}"
    );
}

#[test]
fn a_partition_is_named_with_its_table() {
    let settings = [
        "input={ rate = '20/s', partitions = 2, words.count = 1 }",
        "topics.payments={ rate = '20/s', partitions = 1, words.count = 100 }",
        "fault=[{ at = '70%', crash = { who = 'worker' } }]",
    ];
    let bugs = vec![RESTORE_ONE_TOO_FAR];
    let failing = run_and_check(Setup { bugs, ..case("two-topics.toml", &settings) });
    assert!(
        matches!(&failing, Err(JobFailure::Failed(text)) if text.contains(" of orders/p0 ")),
        "{failing:?}"
    );
}

#[test]
fn every_mechanism_keeps_the_auctions() {
    for recovery in ["stateful-bolts", "acking", "replay"] {
        let recovery = format!("recovery={recovery}");
        let settings = [&recovery, AT_LEAST_ONCE, "input.generator.limit=1500"];
        assert_passes(&setup(&scenario("auctions", &settings), 0).run());
    }
}

/// The sample differs after a restart, so the replay does not overwrite every row.
#[test]
fn a_row_that_was_rolled_back_is_a_duplicate() {
    let run = |guarantee: &str| {
        let topology = "topology={ name = 'generated', sinks.publish = 'idempotent', \
            settings.components = [{ name = 'in', kind = 'spout', from = ['input'] }, \
            { name = 'sample', kind = 'sample', from = ['in'] }, \
            { name = 'publish', kind = 'sink', from = ['sample'] }] }";
        let input = "input={ rate = '4/s', generator = { name = 'ordered', limit = 20 } }";
        let crash = "fault=[{ at = '80%', crash = { who = 'worker' } }]";
        let settings = [topology, input, crash, "checkpoint.interval=10s", guarantee];
        let scenario = case("idempotent-sink-with-a-repeated-key.toml", &settings).scenario;
        let run = |seed| Setup::new(&scenario, &Registry::default(), &read, seed).unwrap().run();
        (0..6).map(run).collect::<Vec<RunOutcome>>()
    };
    let (exactly, at_least) = (run("guarantee=exactly-once"), run(AT_LEAST_ONCE));
    assert!(at_least.iter().any(|outcome| outcome.duplicates.outputs > 0));
    for (exactly, at_least) in exactly.iter().zip(&at_least) {
        assert_passes(at_least);
        let found = exactly.violations().first().map(|violation| violation.finding.name());
        assert_eq!(found, (at_least.duplicates.outputs > 0).then_some("row-rolled-back"));
    }
}

#[test]
fn a_tuple_that_was_late_only_before_a_crash_is_counted() {
    assert_eq!(case("patterns-into-a-table.toml", &[]).run().duplicates.outputs, 1);
}

#[test]
fn a_new_copy_of_a_spout_stays_inactive() {
    let settings = [
        "recovery=active-replication",
        "input.words.count=600",
        "input.rate=100/s",
        "operation=[{ at = '20%', deactivate = {} }, { at = '90%', activate = {} }]",
        CRASH,
    ];
    assert_passes(&setup(&scenario("word-count", &settings), 0).run());
}

/// A watermark without a record must not join a tuple tree, or the next record's tree never
/// completes.
#[test]
fn an_idle_partition_causes_no_replay() {
    let settings = [
        "topology.settings={ idle = '200ms' }",
        "input={ rate = '4/s', words.count = 40 }",
        "recovery=acking",
        AT_LEAST_ONCE,
        "fault=[]",
    ];
    let outcome = setup(&scenario("page-views", &settings), 0).run();
    assert_passes(&outcome);
    assert_eq!(outcome.flow.replayed, 0);
}

#[test]
fn a_partition_that_waits_for_a_silent_one_violates_progress() {
    let settings = ["input.endless=true"];
    let unheld = run_and_check(case("aligned-watermarks.toml", &settings));
    let is_named = |text: &str| text.starts_with("unfinished") && text.contains("waits for p1");
    assert!(matches!(&unheld, Err(JobFailure::Failed(text)) if is_named(text)), "{unheld:?}");
}

#[test]
fn look_ups_without_a_table_are_refused() {
    let settings =
        ["topology={ name = 'known-words' }", "recovery=acking", AT_LEAST_ONCE, "fault=[]"];
    let problem = scenario("word-count", &settings).topology(&Registry::default()).unwrap_err();
    assert_eq!(problem.message, "`known` looks up rows in a table, but the scenario has none");
}

#[test]
fn micro_batches_refuse_aligned_watermarks() {
    let file = "aligned-watermarks.toml";
    let settings = ["recovery=micro-batches"];
    let scenario =
        Scenario::parse_with(&read(file).unwrap().into_text(file).unwrap(), file, &settings)
            .unwrap();
    let problem = scenario.topology(&Registry::default()).unwrap_err().to_string();
    assert!(problem.contains("could wait for ever within a batch"), "{problem}");
}

#[test]
fn an_input_that_is_idle_at_a_savepoint_holds_no_window_back() {
    for rescaled in ["rescaled-from={ m = 2 }", "rescaled-from={ s2 = 2 }"] {
        let setup = case("idle-input-at-a-rescale.toml", &[rescaled]);
        let outcome = setup.recording(|record| record.rows = RowRecording::First).run();
        assert_passes(&outcome);
        // The first topic ends after 20 s, and the idle one after 30 s.
        let first = outcome.rows[0].changes[0].at;
        assert!(first < Instant::ZERO + Span::secs(20), "{rescaled}: the first row at {first}");
        assert_eq!((outcome.flow.records, outcome.flow.replayed), (outcome.flow.read, 0));
    }
}

#[test]
#[ignore = "slow: many or long runs"]
fn deployments_on_saturated_disks_need_a_longer_timeout() {
    let verdict = run_and_check(case("inconclusive/saturated-disks-in-deployments.toml", &[]));
    let is_named = |why: &str| why.contains("--set cluster.deploy-timeout");
    assert!(matches!(&verdict, Err(JobFailure::Inconclusive(why)) if is_named(why)), "{verdict:?}");
}

#[test]
#[ignore = "slow: half an hour of virtual time"]
fn a_backlog_in_the_channels_is_overload() {
    let verdict = run_and_check(case("inconclusive/backlog-in-the-channels.toml", &[]));
    let is_named = |why: &str| why.contains("about 26.") && why.contains("`cluster.cores`");
    assert!(matches!(&verdict, Err(JobFailure::Inconclusive(why)) if is_named(why)), "{verdict:?}");
}

#[test]
fn an_error_on_a_legal_replay_is_a_failure_of_the_job() {
    let outcome = case("inconclusive/replayed-key-of-a-json-object.toml", &[]).run();
    assert!(
        outcome.code_failure().is_some_and(|failure| failure.needs_replay),
        "{:?}",
        outcome.findings
    );
}

#[test]
fn few_records_that_cause_many_changes_are_overload() {
    let outcome = case("inconclusive/stacked-limits.toml", &[]).run();
    let why = outcome.inconclusive_reason().map(|reason| reason.why.name());
    assert_eq!(why, Some("overloaded"), "{:?}", outcome.findings);
}

#[test]
fn a_replay_that_the_store_cannot_take_in_time_is_overload() {
    let outcome = case("inconclusive/replays-and-a-throttled-store.toml", &[]).run();
    let why = outcome.inconclusive_reason().map(|reason| reason.why.name());
    assert_eq!(why, Some("overloaded"), "{:?}", outcome.findings);
}

#[test]
fn late_ticks_of_an_overloaded_acker_are_no_leak() {
    let outcome = case("inconclusive/late-ticks-of-an-acker.toml", &[]).run();
    assert!(outcome.violations().is_empty(), "{:?}", outcome.findings);
}

#[test]
#[ignore = "slow: only a large input has a sampled audit"]
fn a_row_of_an_unaudited_key_waits_behind_the_last_watermark() {
    let row = |key: i32, second: u32| format!("{key},1970-01-01 00:00:0{second}\n");
    // The first records give no result, so the whole input is compared.
    let filtered = row(-1, 0).repeat(50_000);
    let punctual = String::from_iter((0..20).map(|key| row(key, 1)));
    let csv = format!("k,ts\n{filtered}{punctual}{}{filtered}{}", row(0, 5), row(19, 3));
    let file = "over-row-behind-the-last-watermark.toml";
    let text = read(file).unwrap().into_text(file).unwrap();
    let text = text.replace("FROM t", "FROM t WHERE k >= 0");
    let scenario =
        Arc::new(Scenario::parse_with(&text, file, &["input.rate=20000/s", "audit=auto"]).unwrap());
    let input = |_: &str| Ok(InputFile::from_text(csv.clone()));
    let outcome = Setup::new(&scenario, &Registry::default(), &input, 0).unwrap().run();
    assert!(outcome.violations().is_empty(), "{:?}", outcome.findings);
    assert!(outcome.checked(CheckKind::SampledAudit) && outcome.checked(CheckKind::WholeInput));
}
