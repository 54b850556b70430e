//! Jobs whose topics are stored in different systems.

use std::sync::Arc;

use stormglass_format::scenario::Scenario;
use stormglass_scenarios::catalog;
use stormglass_scenarios::run::Setup;
use stormglass_tests::runs::assert_passes;
use stormglass_topologies::Registry;

const JOIN: &str = r#"
    name = "join"
    topology.name = "join"
    topology.sql = """
        CREATE TABLE a (k INT, v INT, t TIMESTAMP(3));
        CREATE TABLE b (k INT, v INT, t TIMESTAMP(3)) WITH ('topic' = 'second');
        SELECT a.k, b.v FROM a JOIN b ON a.t = b.t
    """
    input = { rate = "20/s", partitions = 2, generator = { name = "ordered", limit = 100 } }
    topics.second = { rate = "10/s", partitions = 1, generator = { name = "ordered", limit = 50 } }
    checkpoint.interval = "500ms"
    fault = [
        { at = "30%", crash = { who = "broker", down = "500ms" } },
        { at = "60%", crash = { who = "worker-1" } },
    ]
"#;

const NAMED_QUEUE: [&str; 2] = ["services.queues.kind=rabbitmq", "topics.second.service=queues"];

#[test]
fn a_join_has_the_same_result_wherever_its_topics_lie() {
    let places: [&[&str]; 4] = [
        &NAMED_QUEUE,
        &["services.broker.kind=rabbitmq", "topics.second.medium=stored-files"],
        &["input.medium=local-files", "topics.second.medium=topic"],
        &[
            "input.medium=spout",
            "topics.second.medium=topic",
            "services.broker.kind=hdfs",
            "cluster.writers=1",
        ],
    ];
    for settings in places {
        let scenario = Arc::new(Scenario::parse_with(JOIN, "", settings).unwrap());
        let setup = Setup::new(&scenario, &Registry::default(), &catalog::file, 1);
        let outcome = setup.unwrap().run();
        assert_passes(&outcome);
        assert_eq!(outcome.published.values().sum::<u64>(), 100, "{settings:?}");
    }
}

#[test]
fn a_role_takes_only_its_own_kinds() {
    for (setting, message) in [
        ("services.broker.kind=postgres", "`broker` cannot be of the kind"),
        ("services.files.kind=hdfs", "only `broker`"),
        ("services.sink-system={ kind='kafka', nodes=2 }", "there is one sink system"),
    ] {
        let wrong = Scenario::parse_with(JOIN, "", &[setting]).unwrap_err();
        assert!(wrong.to_string().contains(message), "{wrong}");
    }
}
