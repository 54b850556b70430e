//! A topology reads the topic to which another topology publishes.

use std::sync::Arc;

use stormglass_connectors::kafka::bugs::NEWEST_RECORD_COMPACTED;
use stormglass_format::scenario::Scenario;
use stormglass_inputs::file::InputFile;
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::rows::RowRecording;
use stormglass_scenarios::outcome::{RunOutcome, TopicFacts};
use stormglass_scenarios::run::{Run, Setup};
use stormglass_sim::time::{Instant, Span};
use stormglass_studies::failure::case::Case;
use stormglass_tests::runs::{assert_passes, scenario, setup};
use stormglass_topologies::Registry;

/// Sets up a run that reads the topic published by scenario `from` with the given settings.
fn downstream_setup(from: &str, settings: &str, more: &[&str], seed: u64) -> Setup {
    let (from, settings) = (format!("input.topic.from={from}"), format!("settings=[{settings}]"));
    let settings = format!("input.topic.{settings}");
    let mut all = vec![from.as_str(), settings.as_str(), "input.topic.sink=publish", "fault=[]"];
    all.extend(more);
    setup(&scenario("pipeline", &all), seed)
}

const WORDS: u64 = 1_200;

/// Sets up a job that counts the records of a small `word-count` with the given settings.
fn copy_words(settings: &str, more: &[&str]) -> Setup {
    let small =
        format!("'input.words.count={WORDS}', 'input.rate=200/s', 'checkpoint.interval=1s'");
    let more = [&["topology.name=word-count", "checkpoint.interval=1s"], more].concat();
    downstream_setup("word-count", &format!("{small}, {settings}"), &more, 1)
}

fn facts(outcome: &RunOutcome) -> &TopicFacts {
    outcome.topic.as_ref().expect("it reads a topic")
}

#[test]
#[ignore = "slow: many or long runs"]
fn both_jobs_of_a_pipeline_pass() {
    let setup = setup(&scenario("pipeline", &[]), 0);
    let outcome = setup.clone().run();
    assert_passes(&outcome);
    assert_eq!(outcome.own_faults().filter(|fault| fault.took_effect).count(), 2);
    assert!(outcome.faults[2].target.0.starts_with("page-views/"), "{:?}", outcome.faults);
    let case = Case::new(&setup.scenario, &outcome).unwrap();
    let again = case.setup(&Registry::default(), &catalog::file).unwrap().run();
    assert_eq!((again.digest, again.topic), (outcome.digest, outcome.topic));
}

/// A job that starts after compaction builds the same view as if it had read every record. An
/// oracle that knows all records detects a compaction that drops the wrong one.
#[test]
fn a_view_is_built_from_what_compaction_has_left() {
    let settings = "input.topic.settings=['topology.name=accounts','input.words.count=4000',\
                    'input.words.vocabulary=1000','fault=[]']";
    let setup = setup(&scenario("accounts", &[settings, "chaos=[]"]), 1);
    let outcome = setup.clone().run();
    assert_passes(&outcome);
    let compacted = outcome.topic.as_ref().map_or(0, |topic| topic.compacted);
    assert!(compacted > 500 && outcome.input.records > 500, "{compacted} records are gone");
    let case = Case::new(&setup.scenario, &outcome).unwrap();
    let again = case.setup(&Registry::default(), &catalog::file).unwrap().run();
    assert_eq!((again.digest, again.topic), (outcome.digest, outcome.topic));
    let planted = Setup { bugs: vec![NEWEST_RECORD_COMPACTED], ..setup }.run();
    let found = planted.violations().first().map(|violation| violation.finding.name());
    assert_eq!(found, Some("table-differs"));
}

/// Read-committed consumers get each output once, although workers crash. Read-uncommitted
/// consumers also get the outputs of aborted transactions.
#[test]
fn isolation_levels_differ_by_what_was_aborted() {
    let crash = "\"fault=[{ on = { phase = 'pre-committed', since = '30%' }, crash.who = \
                 'worker-of:count' }, { at = '70%', crash.who = 'worker-of:count' }]\"";
    let read = |isolation: &str| {
        let outcome = copy_words(crash, &[&format!("input.topic.isolation={isolation}")]).run();
        assert_passes(&outcome);
        (outcome.input.records, facts(&outcome).aborted)
    };
    let (committed, (uncommitted, aborted)) = (read("read-committed").0, read("read-uncommitted"));
    assert!(aborted > 0, "no crash aborted anything");
    assert_eq!((committed, uncommitted), (WORDS, WORDS + aborted));
}

/// One sink is paused before it commits. Until it does, consumers cannot read records that another
/// sink has committed after its open transaction began.
#[test]
fn an_open_transaction_holds_up_readers() {
    let pause = "pause = { who = 'worker-of:publish', for = '3s' }";
    let fault =
        format!("\"fault = [{{ on = {{ phase = 'committing', since = '30%' }}, {pause} }}]\"");
    let outcome = copy_words(&fault, &[]).run();
    let TopicFacts { held, late, longest_wait, waited_for, .. } = facts(&outcome);
    assert!(*held && *late > 0 && longest_wait.as_millis() > 2_000, "{:?}", outcome.topic);
    assert_eq!(waited_for, "publish[0]");
}

/// A non-transactional sink publishes immediately and repeats some records after a restart.
#[test]
fn a_plain_sink_repeats_itself_to_its_readers() {
    let settings = "'topology.sinks.publish=plain', 'guarantee=at-least-once', \
                    \"fault=[{ at = '55%', crash.who = 'worker-of:count' }]\"";
    let outcome = copy_words(settings, &[]).run();
    assert_passes(&outcome);
    assert!(facts(&outcome).repeated > 0 && outcome.input.records > WORDS);
}

/// Readers never see transactions that timed out. The loss fails the run.
#[test]
fn a_failed_job_fails_the_run_of_its_reader() {
    let outcome =
        downstream_setup("outage", "'fault.1.isolate.for=10s', 'assume=[]'", &[], 0).run();
    assert_eq!(outcome.summary(), "failed (no-loss)");
    let TopicFacts { held, verdict, lost, .. } = facts(&outcome);
    assert!(!held && verdict == "failed (no-loss)" && *lost > 0, "{:?}", outcome.topic);
}

#[test]
fn the_reader_publishes_while_the_writer_still_reads() {
    let setup = copy_words("'fault=[]'", &[]).recording(|record| record.rows = RowRecording::First);
    let middle = Instant::ZERO + setup.input_duration().scale(2, 3);
    let mut run = Run::new(setup);
    run.advance(middle);
    assert!(!run.rows()[0].changes.is_empty());
    let outcome = run.finish();
    assert_passes(&outcome);
    assert!(!facts(&outcome).is_copy);
}

/// The reader's fault crashes the broker that has the topic, and the writer repeats records.
#[test]
fn one_fault_strikes_both_jobs() {
    let fault = "fault=[{ at = '55%', crash = { who = 'sink-system', down = '1s' } }]";
    let outcome = copy_words(
        "'fault=[]', 'topology.sinks.publish=plain', 'guarantee=at-least-once'",
        &[fault],
    )
    .run();
    assert_passes(&outcome);
    assert!(!outcome.restarts.is_empty() && facts(&outcome).repeated > 0, "{:?}", outcome.topic);
}

/// A fork changes the records of the topic, and the checkers follow.
#[test]
fn a_fork_of_joined_jobs_passes() {
    let mut run = Run::new(copy_words("'fault=[]'", &[]));
    run.advance(Instant::ZERO + Span::secs(2));
    let (fork, original) = (run.fork(1).finish(), run.finish());
    assert_passes(&fork);
    assert_ne!(fork.digest, original.digest);
}

#[test]
fn three_jobs_form_a_chain() {
    let text = r#"
        name = "third"
        topology.name = "word-count"
        [input.topic]
        from = "pipeline"
        sink = "publish"
        settings = [
            "fault=[]",
            "input.topic.settings=['topology.settings.window=1s', 'input.words.count=3000']",
        ]
    "#;
    let outcome = setup(&Arc::new(Scenario::parse(text, "").unwrap()), 1).run();
    assert_passes(&outcome);
    assert!(outcome.input.records > 0 && !facts(&outcome).is_copy);
}

#[test]
fn a_named_kafka_service_is_readable() {
    let settings = "'fault=[]', 'services.bus.kind=kafka', 'topology.services.publish=bus'";
    let outcome = copy_words(settings, &["input.topic.limit=100"]).run();
    assert_passes(&outcome);
    assert_eq!(outcome.input.records, 100);
}

#[test]
fn several_brokers_hold_a_copy_of_the_topic() {
    assert!(copy_words("'fault=[]'", &["cluster.brokers=3"]).topic.unwrap().is_copy);
}

#[test]
fn a_plan_without_its_rewind_still_reads_a_copy() {
    let rewind = "fault=[{ at = '50%', rewind = { who = 'broker', records = 5, for = '1s' } }]";
    let Setup { scenario, mut plan, .. } = copy_words("'fault=[]'", &[rewind]);
    plan.faults.clear();
    let shrunk = Setup::with_plan(&scenario, &Registry::default(), &catalog::file, plan).unwrap();
    assert!(shrunk.topic.unwrap().is_copy);
}

#[test]
fn ignored_settings_of_the_writer_get_a_warning() {
    let outcome = copy_words("'fault=[]', 'sink.rewrite-after=1KiB'", &[]).run();
    let names: Vec<_> = outcome.warnings.iter().map(|warning| warning.name()).collect();
    assert!(names.contains(&"upstream-setting-unused"), "{names:?}");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_topic_is_read_from_partitions_whose_leaders_change() {
    let brokers = "'services.out.kind=kafka', 'services.out.nodes=3', \
        'topology.services.publish=out', \
        \"fault=[{ at='40%', crash={ who='out-2', down='1s' } }]\"";
    for writer in [
        "'recovery=checkpoints'",
        "'recovery=changelog'",
        "'topology.sinks.publish=idempotent'",
        "'topology.sinks.publish=plain', 'guarantee=at-least-once'",
    ] {
        let outcome = copy_words(&format!("{brokers}, {writer}"), &[]).run();
        assert_passes(&outcome);
        assert_eq!(outcome.published["publish"], WORDS, "{writer}");
    }
}

/// Returns the error for a scenario with this `input.topic`. The scenario `own/again.toml` reads
/// from it, which allows a cycle.
fn topic_error(topic: &str) -> String {
    let text = |topic: &str| {
        format!("name = 'mine'\ntopology.name = 'page-totals'\ninput.topic = {{ {topic} }}")
    };
    let (downstream, again) = (text(topic), text("from = '../mine.toml', sink = 'publish'"));
    let scenario = Arc::new(Scenario::parse(&downstream, "mine.toml").unwrap());
    let loader = |name: &str| match name {
        "own/again.toml" => Ok(InputFile::from_text(again.clone())),
        "own/../mine.toml" => Ok(InputFile::from_text(downstream.clone())),
        name => Err(format!("there is no `{name}`")),
    };
    let setup = Setup::new(&scenario, &Registry::default(), &loader, 1);
    setup.map(|_| ()).unwrap_err().to_string()
}

#[test]
fn a_wrong_topic_is_refused() {
    let topics = [
        "from = 'own/again.toml'",
        "from = 'own/none.toml'",
        "from = 'page-veiws'",
        "from = 'page-views'",
        "from = 'page-views', sink = 'publsh'",
        "from = 'word-count', settings = ['input.rate=x']",
        "from = 'word-count', settings = ['rescaled-from.count=2']",
    ];
    insta::assert_snapshot!(topics.map(self::topic_error).join("\n\n"));
}
