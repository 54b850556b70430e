//! Windows under faults.

use std::sync::Arc;

use stormglass_api::component::{Bolt, BoltContext, Outcome, Record, Spout, SpoutContext};
use stormglass_api::operators::window::{COLLECT, COUNT, Window};
use stormglass_api::state::{Aggregate, ValueState};
use stormglass_api::time::{TimeDomain, Timer, WatermarkStrategy};
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::outcome::Verdict;
use stormglass_sim::time::Span;
use stormglass_tests::runs::{assert_passes, scenario, setup, setup_with};
use stormglass_topologies::Registry;
use stormglass_topologies::visits::PageViews;
use stormglass_topologies::words::Words;

/// Flink does not checkpoint event time, so after a restart late records reopen closed windows.
/// Here that happens only if configured, and each reopened window is reported.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_windows_open_again_only_if_event_time_begins_anew() {
    let reopened = |settings: &[&str]| {
        let outcome = setup(&scenario("page-views", settings), 1).run();
        assert_passes(&outcome);
        outcome.reopened
    };
    assert_eq!(reopened(&[]), []);
    let again = reopened(&["checkpoint.event-time=false"]);
    assert!(again.iter().any(|window| window.component == "views"), "{again:?}");
}

const LAST: ValueState = ValueState::new(0, "last");

/// Emits each word that has not occurred for half a second of processing time.
#[derive(Clone, Debug)]
struct InactivityDetector;
impl Bolt for InactivityDetector {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word", "since"]).state(LAST).processing_timers();
    }
    fn execute(&mut self, _: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let now = cx.stamp() / 1_000_000;
        if let Some(last) = cx.get(LAST).and_then(Value::as_int) {
            cx.delete_processing_timer(last + 500);
        }
        cx.put(LAST, now.into());
        cx.set_processing_timer(now + 500);
        Ok(())
    }
    fn on_timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        assert_eq!(timer.domain, TimeDomain::Processing);
        cx.emit(&[timer.key[0].clone(), (timer.at - 500).into()]);
        cx.clear();
        Ok(())
    }
}

fn quiet() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("quiet");
    builder.spout("words", Words, 2);
    builder.bolt("quiet", InactivityDetector, 3).fields("words", &["word"]);
    let second = Window::tumbling(Span::secs(1)).processing_time();
    let count = second.aggregate(&["word"], "", ("silences", COUNT));
    builder.bolt("silences", count, 2).fields("quiet", &["word"]);
    builder.sink("publish", 1).shuffle("silences");
    builder
}

/// Processing-time timers fire without input. They survive crashes, and the oracle reproduces their
/// effects.
#[test]
fn timers_go_by_the_clock_of_the_machine() {
    let text = r#"
        name = "quiet"
        topology.name = "quiet"
        checkpoint.interval = "700ms"
        input = { rate = "200/s", words = { count = 2000, vocabulary = 300 } }
        fault = [
            { at = "30%..40%", crash = { who = "worker-of:quiet" } },
            { at = "60%..70%", crash = { who = "worker-of:silences" } },
        ]
    "#;
    let scenario = Arc::new(Scenario::parse(text, "").unwrap());
    let registry = Registry::default().with("quiet", quiet);
    let (mut silences, mut restored) = (0, 0);
    for seed in 0..10 {
        let outcome = setup_with(&scenario, &registry, seed).run();
        assert_passes(&outcome);
        silences += outcome.published["publish"];
        restored += outcome.checkpoints.restored;
    }
    assert!(silences > 3_000 && restored >= 10, "{silences} silences, {restored} restores");
}

/// Spout whose event time advances by this many milliseconds per record.
#[derive(Clone, Debug)]
struct SteppingSpout(i64);
impl Spout for SteppingSpout {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word", "time"]).partition_state();
    }
    fn next(&mut self, record: &Record, cx: &mut dyn SpoutContext) -> Outcome {
        let time = cx.state().as_int().unwrap_or(0) + self.0;
        *cx.state() = time.into();
        cx.emit(&[record.text.as_str().into(), time.into()]);
        Ok(())
    }
}

fn clocks(drift: Option<Span>) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("clocks");
    let free = WatermarkStrategy::bounded(Span::ZERO);
    let strategy = drift.map_or(free, |drift| free.aligned_within(drift));
    builder.spout("fast", SteppingSpout(60_000), 2).watermarks("time", strategy);
    builder.spout("slow", SteppingSpout(1_000), 1).reads("slow").watermarks("time", strategy);
    let hour = Window::tumbling(Span::secs(3_600)).aggregate(&["word"], "time", ("count", COUNT));
    builder.bolt("hours", hour, 2).fields("fast", &["word"]).fields("slow", &["word"]);
    builder.sink("publish", 1).shuffle("hours");
    builder
}

/// With watermark alignment, partitions that are ahead wait for the slowest source, which runs on
/// another worker.
#[test]
fn aligned_sources_wait_for_each_other() {
    let text = r#"
        name = "clocks"
        topology.name = "clocks"
        input = { rate = "400/s", words = { count = 4000, vocabulary = 20 } }
        topics.slow = { rate = "400/s", words = { count = 4000, vocabulary = 20 } }
        fault = [{ at = "40%", crash = { who = "worker-of:slow" } }]
    "#;
    let scenario = Arc::new(Scenario::parse(text, "").unwrap());
    let registry = Registry::default()
        .with("clocks", || clocks(None))
        .with("aligned", || clocks(Some(Span::secs(600))));
    let run = |topology: &str| {
        let mut scenario = (*scenario).clone();
        scenario.topology.name = topology.to_string();
        let outcome = setup_with(&Arc::new(scenario), &registry, 1).run();
        assert_passes(&outcome);
        (outcome.published["publish"], outcome.flow.max_lag)
    };
    let ((free, free_lag), (aligned, aligned_lag)) = (run("clocks"), run("aligned"));
    assert_eq!(free, aligned);
    assert!(
        aligned_lag > 2 * free_lag,
        "{aligned_lag} records behind with alignment, {free_lag} without"
    );
}

/// Builds a topology that aggregates the visitors of each page per second, as a list in arrival
/// order or as a count.
fn by_second(aggregate: &'static dyn Aggregate) -> TopologyBuilder {
    let settings = PageViews { delay: Span::millis(300), ..PageViews::default() };
    let mut builder = settings.builder("by-second");
    let second =
        Window::tumbling(Span::secs(1)).aggregate(&["page"], "time", ("visitor", aggregate));
    builder.bolt("views", second, 2).fields("visits", &["page"]);
    builder.sink("publish", 1).shuffle("views");
    builder.commutative_outputs();
    builder
}

/// Results that are declared to depend only on event time are compared with those of the whole
/// input in event-time order.
#[test]
#[ignore = "slow: over ten seconds"]
fn results_that_follow_from_the_order_of_arrival_are_noticed() {
    let registry = Registry::default()
        .with("counts", || by_second(COUNT))
        .with("lists", || by_second(COLLECT));
    let verdict = |topology: &str| {
        let settings = [&*format!("topology.name={topology}"), "topology.settings={}"];
        let scenario = scenario("page-views", &settings);
        let outcome = setup_with(&scenario, &registry, 1).run();
        match outcome.verdict {
            Verdict::Failed => outcome.violations()[0].finding.name(),
            other => other.name(),
        }
    };
    assert_eq!(verdict("counts"), "passed");
    assert_eq!(verdict("lists"), "outputs-depend-on-order");
}
