//! Asynchronous look-ups in named services, with each exactly-once mechanism.

use std::sync::Arc;

use stormglass_api::test_driver::BoltHarness;
use stormglass_api::value::Value;
use stormglass_format::scenario::Scenario;
use stormglass_tests::runs::{assert_passes, setup};
use stormglass_topologies::Registry;
use stormglass_topologies::rows::KnownRows;
use stormglass_verdict::checks::{CheckKind, Warning};

/// Two distributed tables with different guarantees. Each loses a node, and then a worker crashes.
const TWO_TABLES: &str = r#"
    name = "two-tables"
    input = { rate = "50/s", words = { count = 200, vocabulary = 20 } }
    checkpoint.interval = "500ms"
    services.words = { kind = "cassandra", nodes = 3 }
    services.tallies = { kind = "cassandra", nodes = 2, write = "one", read = "one" }
    fault = [
        { at = "20%", crash = { who = "words", down = "1s" } },
        { at = "30%", crash = { who = "tallies-1", down = "500ms" } },
        { at = "50%", crash = { who = "worker-of:known" } },
    ]
    [topology]
    name = "known-words"
    settings.updates = true
    services = { known = "words", tally = "tallies" }
"#;

const WRITTEN: &str = "topology.services.publish=words";
const POSTGRES: &str = "services.words={ kind = 'postgres', nodes = 1 }";

fn two_tables(settings: &[&str]) -> Arc<Scenario> {
    let scenario = Scenario::parse_with(TWO_TABLES, "two-tables.toml", settings);
    Arc::new(scenario.unwrap_or_else(|problem| panic!("{problem}")))
}

fn assert_exactly_once(cases: &[&[&str]]) {
    for settings in cases {
        let outcome = setup(&two_tables(settings), 1).run();
        assert_passes(&outcome);
        for check in [CheckKind::NoLoss, CheckKind::NoDuplicate, CheckKind::Outputs] {
            assert!(outcome.checked(check), "{settings:?}: {:?}", outcome.checks);
        }
    }
}

#[test]
fn each_mechanism_is_checked_with_look_ups() {
    assert_exactly_once(&[
        &[WRITTEN],
        &[WRITTEN, "checkpoint.alignment=unaligned"],
        &[WRITTEN, "recovery=micro-batches"],
        &["recovery=changelog"],
        &[WRITTEN, POSTGRES],
    ]);
}

#[test]
fn look_ups_work_with_backends_savepoints_and_media() {
    assert_exactly_once(&[
        &[WRITTEN, "state.backend=embedded", "cluster.brokers=3"],
        &[WRITTEN, "state.backend=remote", "rescaled-from={ known = 1, count = 3 }"],
        &[WRITTEN, "state.backend=log", "services.broker.kind=hdfs", "cluster.writers=2"],
    ]);
}

#[test]
fn look_ups_that_cannot_work_are_refused() {
    let cases: [(&[&str], &str); 3] = [
        (&["recovery=active-replication"], "could get different answers"),
        (&[POSTGRES, "topology.services.tally=words"], "`tally` also changes rows"),
        (&["services.words.timestamps=clock"], "clocks differ"),
    ];
    for (settings, expected) in cases {
        let problem = two_tables(settings).topology(&Registry::default()).unwrap_err().to_string();
        assert!(problem.contains(expected), "{problem}");
    }
}

#[test]
fn look_ups_and_settings_without_effect_are_warned_of() {
    let warnings = |settings: &[&str]| {
        let settings = [settings, &["fault=[]", "input.words.count=20"][..]].concat();
        let outcome = setup(&two_tables(&settings), 1).run();
        outcome.warnings.iter().map(Warning::name).collect::<Vec<_>>()
    };
    assert!(warnings(&[WRITTEN, "sink.rewrite-after=1KiB"]).is_empty());
    assert_eq!(warnings(&[]), ["nothing-to-look-up"]);
    let database = [WRITTEN, "services.sink-system.kind=postgres", "sink.rewrite-after=1KiB"];
    assert_eq!(warnings(&database), ["setting-unused"]);
}

#[test]
fn the_harness_answers_one_look_up() {
    let known = KnownRows { table: "publish", default_value: Value::Int(0) };
    let mut task = BoltHarness::new(known, &["word"], &["word"]);
    task.answer_next(&["a".into(), Value::Int(7)]);
    for expected in [7, 0] {
        task.execute(0, &["a".into()]).unwrap();
        assert_eq!(task.take_emitted()[0].values[1], Value::Int(expected));
    }
}
