use serde_json::json;
use stormglass_sim::settings::SettingsValue;

use stormglass_scenarios::run::host::register;
use stormglass_topologies::Registry;

use super::implied::ImpliedKeys;
use super::*;

const ORDERS: &str = "topics.shop_orders.jsonl.file=orders.txt";

fn graph() -> JobGraph {
    let chain = |name: &str, topics: &[&str], recorded: &[&str]| {
        json!({
            "name": name, "parallelism": 2, "max_parallelism": 4, "is_rescalable": true,
            "operators": [], "inputs": [],
            "source": {
                "name": name, "topics": topics, "recorded": recorded, "is_truncated": false,
            },
        })
    };
    let chains = [chain("kafka", &["shop.orders"], &[]), chain("taxes", &[], &["a", "b", "c"])];
    let sinks = json!([{
        "name": "out", "chain": 0, "operator": 0, "kind": "kafka_exactly_once",
        "transactions": { "timeout_ms": 3_000, "servers": [] },
    }]);
    let graph = json!({
        "name": "shop", "chains": chains, "sinks": sinks, "set_in_main": [], "notes": [],
    });
    serde_json::from_value(graph).unwrap()
}

fn registry() -> Registry {
    register(Registry::default(), FlinkHost::default())
}

/// Returns the implied scenario, as a case reads it from its text.
fn scenario(settings: &[&str]) -> Result<Scenario, Diagnostic> {
    let text = "topology.jar.file = 'shop.jar'\n";
    let origin = SourceText::read(text, "shop.jar", settings, &SourceText::default())?;
    let jar = JarSettings::read(origin.document().unwrap().find("topology.jar").unwrap()).unwrap();
    let graph = graph();
    let keys = ImpliedKeys { origin: &origin, jar: &jar, graphs: vec![&graph] };
    let implied = origin.with_keys_of_jar(keys.all(Default::default())?)?;
    let reread = |origin: &SourceText| {
        let (text, _) = origin.text_and_settings().unwrap();
        let settings = Vec::from_iter(settings.iter().copied().map(Into::into));
        Scenario::parse_job(text, "shop.jar", &settings, &|_| unreachable!(), &registry())
    };
    let measured = reread(&implied)?.with_samples(&|file, _| {
        let partitions = file.contains("records").then_some(5);
        Some(stormglass_format::SampleSize { records: 60, partitions })
    })?;
    reread(&measured.origin)
}

#[test]
fn each_source_gets_a_topic_that_lasts_six_seconds() {
    let scenario = scenario(&[ORDERS]).unwrap();
    let (orders, taxes) = (&scenario.input, &scenario.topics["taxes"]);
    assert_eq!((orders.partitions, orders.rate.time_for(60).as_millis()), (2, 6_000));
    assert_eq!((taxes.partitions, taxes.rate.time_for(3).as_millis()), (1, 6_000));
    let bound = bind_topics(&scenario, &graph()).unwrap();
    assert_eq!([&bound["shop.orders"], &bound["taxes"]], ["input", "taxes"]);
    assert_eq!(scenario.faults.len(), 1);
    assert_eq!(scenario.checkpoint.timer.to_string(), "flink");
}

#[test]
fn the_sinks_set_the_transaction_timeout_and_whole_records_the_partitions() {
    let scenario = scenario(&["topics.shop_orders.jsonl.file=orders.records.jsonl"]).unwrap();
    assert_eq!(scenario.sink.transaction_timeout.as_millis(), 3_000);
    assert_eq!(scenario.input.partitions, 5);
}

#[test]
fn a_campaign_outlasts_a_short_transaction_timeout() {
    let scenario = scenario(&[ORDERS, "topology.jar.varies=true"]).unwrap();
    assert!(scenario.origin.text_and_settings().unwrap().0.contains("sink-system"));
}

#[test]
fn a_topic_needs_records_and_a_jar_needs_permission() {
    assert!(scenario(&[]).unwrap_err().to_string().contains("--input shop.orders=FILE"));
    let problem = scenario(&[ORDERS]).unwrap().topology(&registry()).unwrap_err();
    assert!(problem.to_string().contains("--allow-programs"), "{problem}");
}

#[test]
fn twelve_seeds_in_a_row_have_both_backends_and_all_rescales() {
    let scenario = scenario(&[ORDERS, "topology.jar.varies=true"]).unwrap();
    let drawn = Vec::from_iter((700..712).map(|seed| scenario.with_drawn_settings(seed)));
    let jars = drawn.iter().map(|scenario| JarSettings::of(scenario).unwrap());
    assert_eq!(jars.filter(|jar| jar.backend == JarBackend::Rocksdb).count(), 3);
    let rescaled = drawn.iter().filter(|scenario| !scenario.operations.is_empty());
    let labels = Vec::from_iter(rescaled.map(|scenario| &scenario.drew["rescale"]));
    assert_eq!(labels, ["to 4", "to 3", "to 1", "to 4"]);
}

#[test]
fn what_a_jar_cannot_do_is_refused_by_name() {
    for setting in [
        "recovery=acking",
        "checkpoint.mode=at-least-once",
        "checkpoint.alignment=unaligned",
        "state.backend=remote",
        "input.endless=true",
        "services.broker={ kind='rabbitmq' }",
        "topics.taxes.partitions=2",
        "topics.taxes.repeats=1%",
    ] {
        let problem = scenario(&[ORDERS, setting]).unwrap_err();
        let (key, _) = setting.split_once('=').unwrap();
        assert!(problem.message.starts_with(&format!("`{key}` is not supported")), "{problem}");
    }
    let wide = scenario(&[ORDERS, "topology.parallelism.kafka=5"]).unwrap();
    assert_eq!(check_parallelism(&wide, &graph()).unwrap_err().help, "write at most 4");
}

#[test]
fn a_scenario_that_was_read_without_the_host_is_validated_before_its_run() {
    let valid = scenario(&[ORDERS]).unwrap();
    for (setting, expected) in [
        ("topology.jar.backnd=heap", "did you mean `backend`"),
        ("topology.jar.timeout=0s", "timeout"),
    ] {
        let problem = valid.set(setting).unwrap().prepared(&registry(), 0).unwrap_err();
        assert!(problem.to_string().contains(expected), "{problem}");
    }
    let problem = valid.topology(&Registry::default()).unwrap_err();
    assert_eq!(problem.message, "this job needs a host");
}
