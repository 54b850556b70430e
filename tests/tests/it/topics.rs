//! A topology reads the topic to which another topology publishes.

use stormglass_engine::connectors::kafka::bugs::NEWEST_RECORD_COMPACTED;
use stormglass_scenarios::catalog;
use stormglass_scenarios::failure::case::Case;
use stormglass_scenarios::outcome::{RunOutcome, TopicFacts, Verdict, Why};
use stormglass_scenarios::run::Setup;
use stormglass_tests::runs::{assert_holds, scenario, setup};
use stormglass_topologies::Registry;

/// Sets up a run that reads the topic published by scenario `from` with the given settings.
fn downstream_setup(from: &str, settings: &str, more: &[&str], seed: u64) -> Setup {
    let (from, settings) = (format!("input.topic.from={from}"), format!("settings=[{settings}]"));
    let settings = format!("input.topic.{settings}");
    let mut all = vec![from.as_str(), settings.as_str(), "input.topic.sink=publish", "fault=[]"];
    all.extend(more);
    setup(&scenario("pipeline", &all), seed)
}

fn facts(setup: &Setup) -> &TopicFacts {
    setup.topic.as_ref().expect("it reads a topic")
}

/// Runs the upstream scenario alone. Returns the number of published records and the outcome.
fn published(name: &str, settings: &[&str], seed: u64) -> (u64, RunOutcome) {
    let outcome = setup(&scenario(name, settings), seed).run();
    (outcome.published["publish"], outcome)
}

#[test]
fn both_jobs_of_a_pipeline_hold() {
    for seed in 0..2 {
        let setup = setup(&scenario("pipeline", &[]), seed);
        let outcome = setup.clone().run();
        assert_holds(&outcome);
        assert_eq!(outcome.effective_faults(), 2);
        let case = Case::new(&setup.scenario, &outcome).unwrap();
        let again = case.setup(&Registry::default(), &catalog::file).unwrap().run();
        assert_eq!((again.digest, again.topic), (outcome.digest, outcome.topic));
    }
}

/// A job that starts after compaction builds the same view as if it had read every record. An
/// oracle that knows all records detects a compaction that drops the wrong one.
#[test]
fn a_view_is_built_from_what_compaction_has_left() {
    let settings = "input.topic.settings=['topology.name=accounts','input.words.count=4000',\
                    'input.words.vocabulary=1000','fault=[]']";
    let setup = setup(&scenario("accounts", &[settings, "chaos=[]"]), 1);
    let outcome = setup.clone().run();
    assert_holds(&outcome);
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
/// consumers also get the outputs of aborted transactions, and get all outputs earlier.
#[test]
fn isolation_levels_differ_by_what_was_aborted() {
    let mut aborted = 0;
    for seed in 0..2 {
        let (outputs, upstream) = published("word-count", &[], seed);
        assert_holds(&upstream);
        let committed = downstream_setup("word-count", "", &[], seed);
        let uncommitted =
            downstream_setup("word-count", "", &["input.topic.isolation=read-uncommitted"], seed);
        assert_eq!(committed.log.len(), outputs, "seed {seed}");
        assert_eq!(uncommitted.log.len(), outputs + facts(&uncommitted).aborted, "seed {seed}");
        let first = |setup: &Setup| {
            let partitions = setup.log.partitions.iter();
            partitions.filter_map(|one| Some(one.records().first()?.arrival)).min()
        };
        assert!(first(&uncommitted) < first(&committed));
        aborted += facts(&uncommitted).aborted;
    }
    assert!(aborted > 0, "no crash aborted anything");
}

/// One sink is paused before it commits. Until it does, consumers cannot read records that another
/// sink has committed after its open transaction began.
#[test]
fn an_open_transaction_holds_up_readers() {
    let pause = "pause = { who = 'worker-of:publish', for = '3s' }";
    let fault =
        format!("fault = [{{ on = {{ phase = 'committing', since = 'storm' }}, {pause} }}]");
    let setup = downstream_setup("word-count", &format!("\"{fault}\""), &[], 1);
    let TopicFacts { held, late, longest_wait, waited_for, .. } = facts(&setup);
    assert!(*held && *late > 1_000 && longest_wait.as_nanos() / 1_000_000_000 == 3);
    assert_eq!(waited_for, "publish[0]");
}

/// A non-transactional sink publishes immediately and repeats some records after a restart.
#[test]
fn a_plain_sink_repeats_itself_to_its_readers() {
    let plain = ["topology.sinks.publish=plain", "guarantee=at-least-once"];
    let settings = "'topology.sinks.publish=plain', 'guarantee=at-least-once'";
    let setup_for = |seed| downstream_setup("word-count", settings, &[], seed);
    let setup =
        (0..20).map(setup_for).find(|setup| facts(setup).repeated > 0).expect("a seed repeats");
    let (outputs, upstream) = published("word-count", &plain, setup.plan.seed);
    assert_eq!(facts(&setup).repeated, upstream.duplicates.outputs);
    assert!(setup.log.len() >= outputs);
}

/// Readers never see transactions that timed out. A job that reads such a topic is not judged.
#[test]
fn a_job_is_not_judged_by_a_topic_that_lost_records() {
    let setup = downstream_setup("outage", "'fault.1.isolate.for=10s', 'assume=[]'", &[], 0);
    let (outputs, upstream) = published("outage", &["fault.1.isolate.for=10s", "assume=[]"], 0);
    assert_eq!(upstream.verdict.name(), "broken");
    assert_eq!(setup.log.len(), outputs);
    assert!(facts(&setup).lost > 0 && facts(&setup).aborted == 0, "{:?}", setup.topic);
    let Verdict::CouldNotJudge(unjudged) = setup.run().verdict else { panic!("it is judged") };
    let Why::UpstreamFailed { scenario, seed: 0, verdict } = &unjudged.why else {
        panic!("{unjudged:?}")
    };
    assert_eq!((scenario.0.as_str(), verdict.0.as_str()), ("outage", "broken (no-loss)"));
}
