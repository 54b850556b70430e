//! Tests with several brokers, which replicate the input and the committed offsets, and with sinks
//! that publish to a named Kafka service.

use stormglass_connectors::kafka::bugs::NEWEST_RECORD_COMPACTED;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_tests::runs::{assert_passes, scenario, setup};

/// With two partitions, the third broker leads the request log. It crashes, so its successor
/// must know the offsets when a worker is replaced.
#[test]
fn committed_offsets_outlive_the_group_coordinator() {
    let faults = "fault=[{ at = '30%', crash = { who = 'broker-3', down = '8s' } }, \
                  { at = '60%', crash = { who = 'worker-of:words' } }]";
    for [recovery, guarantee] in [
        ["recovery=acking", "guarantee=at-least-once"],
        ["recovery=acking", "guarantee=at-most-once"],
        ["recovery=stateful-bolts", "guarantee=at-least-once"],
        ["recovery=replay", "guarantee=at-least-once"],
    ] {
        let input = ["input.partitions=2", "input.rate=20/s", "input.words.count=400"];
        let settings = [&input[..], &[recovery, guarantee, faults]].concat();
        let outcome = setup(&scenario("brokers", &settings), 0).run();
        assert_passes(&outcome);
        assert_eq!(outcome.effective_faults(), 2);
        assert!(outcome.flow.replayed < 240, "{recovery}: the source began at offset 0 again");
    }
}

/// Sets up a short word count that publishes to the Kafka `out`.
fn publishing(settings: &[&str]) -> Setup {
    let service = ["services.out.kind=kafka", "topology.services.publish=out"];
    let input = ["input.rate=100/s", "input.words.count=800"];
    setup(&scenario("word-count", &[&service, &input, settings].concat()), 0)
}

#[test]
fn sinks_publish_to_a_named_kafka_that_crashes() {
    let faults = "fault=[{ at = '30%', crash = { who = 'out', down = '1s' } }, \
                  { at = '70%', crash = { who = 'worker-of:publish' } }]";
    for more in [
        ["services.out.partitions=1", "guarantee=exactly-once"],
        ["topology.sinks.publish=idempotent", "guarantee=exactly-once"],
        ["topology.sinks.publish=plain", "guarantee=at-least-once"],
    ] {
        let outcome = publishing(&[more[0], more[1], faults]).run();
        assert_passes(&outcome);
        assert_eq!(outcome.effective_faults(), 2);
    }
}

/// Each broker is down in turn, so the leader of the sink's topic is among them.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_outputs_and_changelogs_outlive_each_of_three_brokers() {
    let crash =
        |n: u32| format!("{{ at = '{}s', crash = {{ who = 'out-{n}', down = '5s' }} }}", 9 * n - 2);
    let faults = format!("fault=[{}]", [1, 2, 3].map(crash).join(", "));
    for recovery in ["recovery=checkpoints", "recovery=changelog"] {
        let service = ["services.out.nodes=3", "sink.rewrite-after=4KiB", "input.rate=25/s"];
        let outcome = publishing(&[&service[..], &[recovery, &faults]].concat()).run();
        assert_passes(&outcome);
        assert_eq!(outcome.effective_faults(), 3);
    }
}

#[test]
fn a_named_kafka_can_be_rewound() {
    let fault = "fault=[{ at = '30%', rewind = { who = 'out', records = 5, for = '2s' } }]";
    let outcome = publishing(&["input.service=out", fault]).run();
    assert_passes(&outcome);
    assert_eq!(outcome.effective_faults(), 1);
}

/// As with Flink and Kafka, the job continues after a refused commit, and the records are lost.
#[test]
fn a_transaction_that_times_out_before_its_commit_is_lost() {
    let fault = "fault=[{ on = { event = 'checkpoint-completed', nth = 2 }, \
                 isolate = { who = 'out', for = '8s' } }]";
    let outcome = publishing(&["sink.transaction-timeout=5s", fault]).run();
    assert_eq!(outcome.violations()[0].finding.name(), "outputs-expired");
}

#[test]
fn the_topic_of_an_idempotent_sink_is_compacted_during_the_run() {
    let clean = publishing(&["topology.sinks.publish=idempotent", "fault=[]"]);
    assert_ne!(Setup { bugs: vec![NEWEST_RECORD_COMPACTED], ..clean }.run().violations(), []);
}

/// Runs a job whose 200 outputs go to five partitions on three brokers.
fn run_on_three_brokers(settings: &[&str]) -> RunOutcome {
    let job = [
        "services.out.nodes=3",
        "services.out.partitions=5",
        "sink.rewrite-after=4KiB",
        "input={ rate='10/s', words={ count=200, vocabulary=20 } }",
    ];
    let outcome = publishing(&[&job, settings].concat()).run();
    assert_passes(&outcome);
    assert!(outcome.effective_faults() > 0, "{settings:?}");
    assert_eq!(outcome.restarts.len(), 0, "{settings:?}");
    outcome
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_each_kind_of_sink_follows_brokers_that_roll() {
    let fault = "fault=[{ at='20%', rolling-restart={ who='out', down='4s', every='6s' } }]";
    // Each broker is back in sync before the next one stops.
    let session = "services.out.broker-session-timeout=3s";
    for [setting, guarantee] in [
        ["topology.sinks.publish=transactional", "guarantee=exactly-once"],
        ["topology.sinks.publish=idempotent", "guarantee=exactly-once"],
        ["topology.sinks.publish=plain", "guarantee=at-least-once"],
        ["recovery=acking", "guarantee=at-least-once"],
        ["recovery=changelog", "guarantee=exactly-once"],
        ["recovery=active-replication", "guarantee=exactly-once"],
    ] {
        let outcome = run_on_three_brokers(&[setting, guarantee, session, fault]);
        assert_eq!(outcome.published["publish"], 200, "{setting}");
    }
}

/// The first broker is the coordinator. It crashes at each of the next steps of a commit.
#[test]
fn a_new_coordinator_completes_the_transactions() {
    for nth in 1..=5 {
        let fault = format!(
            "fault=[{{ on={{ event='file-synced', by='out-1', nth={nth}, \
             after={{ event='checkpoint-completed', nth=2 }} }}, \
             crash={{ who='out-1', down='6s' }} }}]"
        );
        assert_eq!(run_on_three_brokers(&[&fault]).published["publish"], 200);
    }
}

/// The leader of a partition replicates records, and crashes before it can answer.
#[test]
fn only_a_producer_without_idempotence_repeats_records() {
    let faults = "fault=[{ at='5s', stall-disk={ who='out-2', for='2s' } }, \
                  { at='6s', crash={ who='out-2', down='2s' } }]";
    let published = |idempotence| {
        let plain = ["topology.sinks.publish=plain", "guarantee=at-least-once"];
        let settings = [plain[0], plain[1], "services.out.partitions=2", idempotence, faults];
        run_on_three_brokers(&settings).published["publish"]
    };
    assert_eq!(published("services.out.idempotence=true"), 200);
    assert!(published("services.out.idempotence=false") > 200);
}
