//! Sources of records: multiple topics, generating spouts, files, and spout state.

use std::sync::Arc;

use stormglass_api::component::{Bolt, BoltContext, Outcome as Done, Record, Spout, SpoutContext};
use stormglass_api::state::ValueState;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_engine::task::bugs::SOURCE_TIME_FORGOTTEN;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::catalog;
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::Span;
use stormglass_tests::runs::{assert_passes, scenario, setup};
use stormglass_topologies::Registry;

/// Numbers the records of each partition.
#[derive(Clone, Debug)]
struct Numbered;
impl Spout for Numbered {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["product", "number"]).partition_state();
    }
    fn next(&mut self, record: &Record, cx: &mut dyn SpoutContext) -> Done {
        let number = Value::Int(cx.state().as_int().unwrap_or(0) + 1);
        cx.state().clone_from(&number);
        cx.emit(&[record.text.as_str().into(), number]);
        Ok(())
    }
}

const PRICE: ValueState = ValueState::new(0, "price");

/// Joins each order with the latest price of its product.
#[derive(Clone, Debug)]
struct Priced;
impl Bolt for Priced {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["product", "order", "price"]).state(PRICE);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Done {
        let [product, number] = tuple.values else { return Ok(()) };
        let price = cx.get(PRICE).cloned().unwrap_or(Value::Null);
        match tuple.source.0 {
            1 => cx.put(PRICE, number.clone()),
            _ => cx.emit(&[product.clone(), number.clone(), price]),
        }
        Ok(())
    }
}

/// Components are numbered by name: `orders` is 0, `prices` is 1.
fn orders() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("orders");
    builder.spout("orders", Numbered, 2);
    builder.spout("prices", Numbered, 2).reads("quotes");
    builder
        .bolt("z-priced", Priced, 3)
        .fields("orders", &["product"])
        .fields("prices", &["product"]);
    builder.sink("z-publish", 1).shuffle("z-priced");
    builder
}

const ORDERS: &str = r#"
name = "orders"
topology.name = "orders"
checkpoint.interval = "500ms"
input.rate = "1k/s"
input.partitions = 3
input.shares = [4, 1, 0]
input.words = { count = 6000, vocabulary = 20 }
topics.quotes = { rate = "300/s", partitions = 2, generator = { name = "quotes" } }
fault = [
    { at = "30%", crash = { who = "worker-of:orders" } },
    { at = "60%", crash = { who = "worker-of:prices" } },
]
"#;

fn registry() -> Registry {
    let quotes = |seed: u64, at: stormglass_api::ids::Root| {
        let word = (seed ^ at.offset()) % 20;
        (at.offset() < 900).then(|| format!("product-{word}"))
    };
    Registry::default().with("orders", orders).with_generator("quotes", quotes)
}

fn orders_setup(settings: &[&str], seed: u64) -> Setup {
    let scenario = Arc::new(Scenario::parse_with(ORDERS, "orders.toml", settings).unwrap());
    Setup::new(&scenario, &registry(), &catalog::file, seed).unwrap()
}

#[test]
fn a_topology_reads_two_topics_and_its_spouts_remember() {
    let mut restores = 0;
    for seed in 0..8 {
        let setup = orders_setup(&[], seed);
        let lengths: Vec<u64> = setup.log.partitions.iter().map(|log| log.len()).collect();
        assert_eq!(lengths, [4_800, 1_200, 0, 900, 900]);
        let outcome = setup.run();
        assert_passes(&outcome);
        assert_eq!(outcome.published["z-publish"], 6_000);
        assert_eq!(outcome.flow.records, 7_800);
        restores += outcome.checkpoints.restored;
    }
    assert!(restores >= 8, "{restores} restores");
}

/// The oracle numbers the records independently.
#[test]
fn a_spout_that_forgets_is_noticed() {
    let bugs = vec![SOURCE_TIME_FORGOTTEN];
    let fails = |seed| {
        Setup { bugs: bugs.clone(), ..orders_setup(&[], seed) }.run().verdict.name() == "failed"
    };
    assert!((0..4).any(fails));
}

/// Spouts that generate their records need no broker.
#[test]
fn without_a_broker_nobody_waits_for_one() {
    let text = r#"
        name = "without-a-broker"
        topology.name = "word-count"
        input = { rate = "1k/s", medium = "spout", words = { count = 10000 } }
        fault = [
            { at = "20%", crash = { who = "broker", down = "30s" } },
            { at = "40%", crash = { who = "worker" } },
        ]
    "#;
    let outcome = setup(&Arc::new(Scenario::parse(text, "").unwrap()), 3).run();
    assert_passes(&outcome);
    let [restart] = outcome.failovers()[..] else { panic!("{:?}", outcome.restarts) };
    assert!(restart.restore < Span::secs(5), "{restart:?}");
}

/// A task reads its files from wherever it currently runs. If one store cannot serve a file,
/// another store does.
#[test]
fn input_is_read_from_files() {
    let text = r#"
        name = "files"
        topology.name = "word-count"
        cluster.stores = 3
        store.replication = 2
        checkpoint.interval = "500ms"
        input = { rate = "2k/s", words = { count = 20500 } }
        fault = [
            { at = "20%", crash = { who = "broker", down = "30s" } },
            { at = "30%", crash = { who = "store", down = "5s" } },
            { at = "50%", crash = { who = "worker-of:words" } },
            { at = "60%", slow-disk = { who = "worker-of:words", factor = 100, for = "3s" } },
        ]
    "#;
    let outcome = |medium: &str, seed| {
        let medium = format!("input.medium={medium}");
        let scenario = Scenario::parse_with(text, "", &[&medium]).unwrap();
        setup(&Arc::new(scenario), seed).run()
    };
    for seed in 0..4 {
        for medium in ["local-files", "stored-files"] {
            let outcome = outcome(medium, seed);
            assert_passes(&outcome);
            assert_eq!(outcome.flow.records, 20_500);
            assert_eq!(outcome.restarts.len(), 1, "{medium} {seed}: {:?}", outcome.restarts);
        }
    }
    // A file is readable only after its last record has arrived, which adds half a file of latency
    // on average.
    let median = |medium| outcome(medium, 0).flow.latency.p50;
    let (spout, files) = (median("spout"), median("local-files"));
    assert!(files > spout + Span::millis(300), "{spout} from spouts, {files} from files");

    let wiped = "fault = [{ at = '50%', wipe = { who = 'worker' } }]";
    let text = text.split("fault").next().unwrap().to_string() + wiped;
    let wrong = Scenario::parse_with(&text, "", &["input.medium=local-files"]).unwrap_err();
    assert!(wrong.to_string().contains("the input files on that disk"), "{wrong}");
}

/// The end of the input closes all windows. With endless input, windows that event time has not
/// reached stay open.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_windows_stay_open_where_more_could_come() {
    let published = |settings: &[&str]| {
        let outcome = setup(&scenario("page-views", settings), 1).run();
        assert_passes(&outcome);
        outcome.published.values().sum::<u64>()
    };
    let (ended, endless) = (published(&[]), published(&["input.endless=true"]));
    assert!(0 < endless && endless < ended, "{endless} of {ended}");
}
