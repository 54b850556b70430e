//! Tests that errors in the fields of built-in bolts are reported when the topology is built, or at
//! the first tuple.

use stormglass::prelude::untyped::*;

const SALES: TopicSpout = TopicSpout(&["order", "merchant", "time", "cents", "euros"]);
const PAYMENTS: TopicSpout = TopicSpout(&["time", "merchant", "order", "method"]);

/// Builds a topology with one bolt, which subscribes to each `(spout, key)` input by a fields
/// grouping.
fn job(bolt: impl Bolt + 'static, inputs: &[(&str, &str)]) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("shop");
    let strategy = WatermarkStrategy::bounded(Span::ZERO);
    builder.spout("sales", SALES, 1).watermarks("time", strategy);
    builder.spout("payments", PAYMENTS, 1).watermarks("time", strategy);
    let bolt = builder.bolt("bolt", bolt, 2);
    inputs.iter().for_each(|(from, key)| _ = bolt.fields(from, &[key]));
    builder.sink("publish", 1).shuffle("bolt");
    builder
}

fn hourly(field: &str, aggregate: &'static dyn Aggregate) -> impl Bolt + use<> {
    Window::tumbling(Span::hours(1)).aggregate(&["merchant"], "time", (field, aggregate))
}

fn paid() -> Join {
    let sales = JoinInput::new(&["order"], "time", &["cents"]);
    Join::new(sales, JoinInput::new(&["order"], "time", &["method"]))
}

const BY_MERCHANT: &[(&str, &str)] = &[("sales", "merchant")];
const BY_ORDER: &[(&str, &str)] = &[("sales", "order")];

#[test]
fn wrong_names_and_keys_are_refused() {
    let amounts = Join::with_itself(JoinInput::new(&["order"], "time", &["amount"]));
    let by_second = |size| Window::tumbling(size).aggregate(&["order"], "tme", ("n", COUNT));
    let large = || Pattern::begin("large", |event| event.int("cents") > 100);
    let both = [("sales", "order"), ("payments", "order")];
    let mut key_first = job(hourly("cents", SUM), BY_MERCHANT);
    key_first.sink("rows", 1).key(&["merchant"]).shuffle("bolt");
    let cases = [
        job(hourly("revenue", SUM), BY_MERCHANT),
        job(hourly("cnets", AVERAGE), BY_MERCHANT),
        job(hourly("cents", SUM), BY_ORDER),
        job(hourly("cents", SUM), &[("sales", "merchant"), ("payments", "merchant")]),
        job(by_second(Span::secs(1)), BY_ORDER),
        job(by_second(Span::micros(60)), BY_ORDER),
        job(amounts.between(0, 1_000), BY_ORDER),
        job(paid().between(0, 1_000), &[("payments", "order"), ("sales", "order")]),
        job(paid().look_up(), &[("sales", "order"), ("payments", "merchant")]),
        job(paid().in_window(Window::tumbling(Span::mins(1))), BY_ORDER),
        job(paid().between(1_000, 0), &both),
        job(Deduplicate::new(&["order"], &["cents"]), BY_MERCHANT),
        job(RunningAggregate::new(&["merchant"], ("cent", SUM)), BY_MERCHANT),
        job(large().detect(&["merchant"], "time", &["cents"]), BY_ORDER),
        job(Transform::filter(&["orders"], |_| true), BY_ORDER),
        key_first,
    ];
    let errors = cases.map(|builder| builder.build().expect_err("it is invalid").to_string());
    insta::assert_snapshot!(errors.join("\n"));
}

/// Feeds two sales in one hour to `bolt`. Returns the last field of its first result, or the error.
fn result(bolt: impl Bolt + 'static) -> Result<Value, String> {
    let mut topology = TopologyHarness::new(&job(bolt, BY_MERCHANT).build().unwrap());
    for sale in ["o1,acme,1000,250,2.5", "o2,acme,2000,25,0.25"] {
        topology.record("sales", sale).map_err(|error| error.0)?;
    }
    topology.watermark("sales", 3_600_000).map_err(|error| error.0)?;
    Ok(topology.take_published()[0].last().unwrap().clone())
}

#[test]
fn floats_are_added_and_other_types_are_errors() {
    assert_eq!(result(hourly("cents", SUM)), Ok(275.into()));
    assert_eq!(result(hourly("euros", SUM)), Ok(2.75.into()));
    assert_eq!(result(hourly("euros", AVERAGE)), Ok(1.375.into()));
    let error = result(hourly("order", SUM)).unwrap_err();
    assert!(error.starts_with("field `order` is \"o1\", but SUM adds integers"), "{error}");
    assert!(result(RunningAggregate::new(&["merchant"], ("order", AVERAGE))).is_err());

    let detect = |pattern: Pattern| result(pattern.detect(&["merchant"], "time", &["euros"]));
    assert!(detect(Pattern::begin("large", |event| event.float("euros") > 1.0)).is_ok());
    let error = detect(Pattern::begin("large", |event| event.int("euros") > 1)).unwrap_err();
    assert!(error.starts_with("field `euros` is 2.5, but a condition"), "{error}");
    let error = detect(Pattern::begin("large", |event| event.int("cents") > 1)).unwrap_err();
    assert!(error.contains("reads field `cents`"), "{error}");
}

#[test]
fn an_aggregating_sink_does_not_count_floats_as_zero() {
    let halves = || {
        let mut builder = TopologyBuilder::new("halves");
        builder.spout("words", Words, 1);
        let half = |word: &Tuple<'_>| vec![word.values[0].clone(), 0.5.into()];
        builder.bolt("count", Transform::map(&["word", "euros"], half), 1).shuffle("words");
        builder.sink("publish", 1).fields("count", &["word"]).aggregating();
        builder
    };
    let settings = ["topology.name=halves", "recovery=micro-batches", "fault=[]"];
    let simulation =
        Simulation::set("word-count", &[&settings[..], &["input.words.count=50"]].concat());
    let page = simulation.with(Registry::default().with("halves", halves)).run(0).page;
    assert!(page.starts_with("inconclusive: publish fails: it adds up the last field"), "{page}");
}

#[test]
fn a_lucky_run_claims_no_more_than_its_spout_and_state_guarantee() {
    let claims =
        [("opaque", "exactly-once"), ("plain", "at-least-once"), ("transactional", "no guarantee")];
    for (state, claim) in claims {
        let pair = format!("micro-batches={{ spout = 'opaque', state = '{state}' }}");
        let settings = [pair.as_str(), "fault=[]", "input.words.count=50"];
        let page = Simulation::set("batches", &settings).run(0).page;
        assert!(page.starts_with(&format!("passed: {claim},")), "{page}");
        assert!(page.contains(&format!("the opaque spout and {state} state")), "{page}");
    }
}

#[test]
fn a_window_finds_its_fields_in_each_input() {
    let inputs = [("sales", "merchant"), ("payments", "merchant")];
    let mut topology =
        TopologyHarness::new(&job(hourly("order", DISTINCT), &inputs).build().unwrap());
    topology.record("sales", "o1,acme,1000,250,2.5").unwrap();
    topology.record("payments", "2000,acme,o2,card").unwrap();
    topology.watermark("sales", 3_600_000).unwrap();
    topology.watermark("payments", 3_600_000).unwrap();
    assert_eq!(topology.take_published()[0][4], 2.into());
}

#[test]
fn a_field_may_be_called_change() {
    let prices = || {
        let mut builder = TopologyBuilder::new("prices");
        builder.spout("words", Words, 1);
        let rise = |word: &Tuple<'_>| vec![2.into(), word.values[0].clone()];
        builder.bolt("count", Transform::map(&["change", "symbol"], rise), 1).shuffle("words");
        builder.sink("publish", 1).shuffle("count");
        builder
    };
    let settings = ["topology.name=prices", "fault=[]", "input.words.count=50"];
    let registry = Registry::default().with("prices", prices);
    let run = Simulation::set("word-count", &settings).with(registry).run(0);
    assert!(run.page.contains("visible at  change  symbol"), "{}", run.page);
}

#[test]
#[should_panic(expected = "generating the records of `input` panicked: no such day")]
fn a_panic_of_a_generator_is_an_error_of_the_scenario() {
    let registry = Registry::default().with_generator("auctions", |_, _| panic!("no such day"));
    Simulation::load("auctions").with(registry).run(0);
}
