//! End-to-end tests of every grouping. Results are exactly-once through crashes and zombies,
//! although replayed tuples may take other routes. Load-aware routing stays local until the local
//! tasks are overloaded.

use std::sync::Arc;

use stormglass_api::component::{
    Bolt, BoltContext, CustomStreamGrouping, GroupingContext, Outcome as Done,
};
use stormglass_api::ids::TaskId;
use stormglass_api::topology::builder::{ComponentBuilder, TopologyBuilder};
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_format::scenario::Scenario;
use stormglass_sim::time::Span;
use stormglass_tests::runs::{assert_passes, setup_with};
use stormglass_topologies::Registry;
use stormglass_topologies::words::{Count, Words};

/// Forwards each word with this task's id, so that the output shows the routes.
#[derive(Clone, Debug)]
struct Relay;
impl Bolt for Relay {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word", "task"]);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Done {
        cx.emit(&[tuple.values[0].clone(), i64::from(cx.task().0).into()]);
        Ok(())
    }
}

/// Round-robin grouping. Words that contain an `a` also go to a second target, preferably in the
/// emitter's worker.
#[derive(Clone, Debug, Default)]
struct RoundRobin {
    targets: Vec<TaskId>,
    local: Option<TaskId>,
    sent: usize,
}
impl CustomStreamGrouping for RoundRobin {
    fn prepare(&mut self, context: &GroupingContext<'_>, _: &str, targets: &[TaskId]) {
        self.targets = targets.to_vec();
        self.local = context.local_targets.first().copied();
    }
    fn choose_tasks(&mut self, _: TaskId, values: &[Value]) -> Vec<TaskId> {
        self.sent += 1;
        let first = self.targets[self.sent % self.targets.len()];
        let doubled = values[0].as_str().is_some_and(|word| word.contains('a'));
        let others = self.local.iter().chain(&self.targets).filter(|task| **task != first);
        let second = others.copied().next().filter(|_| doubled);
        [Some(first), second].into_iter().flatten().collect()
    }
}

const FAULTY_SCENARIO: &str = r#"
name = "groupings"
topology.name = "groupings"
input = { rate = "1k/s", words = { count = 9_000, vocabulary = 500 } }
cluster.workers = 4
checkpoint.interval = "1s"

[[fault]]
at = "20%..30%"
crash = { who = "worker-of:relay" }

# Longer than the heartbeat timeout: a zombie goes on by its old ways.
[[fault]]
at = "40%..55%"
pause = { who = "worker-of:relay", for = "7s" }

[[fault]]
on = { event = "checkpoint-acked", nth = "60..90" }
crash = { who = "worker" }
"#;

fn scenario(text: &str) -> Scenario {
    Scenario::parse(text, "groupings.toml").unwrap_or_else(|problem| panic!("{problem}"))
}

/// Builds words -> relay -> count -> publish, with the given grouping into the relay.
fn with_grouping(grouping: fn(&mut ComponentBuilder)) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("groupings");
    builder.spout("words", Words, 2);
    grouping(builder.bolt("relay", Relay, 4));
    builder.bolt("count", Count, 3).fields("relay", &["word"]);
    builder.sink("publish", 2).shuffle("count").shuffle("relay");
    builder.commutative();
    builder
}

/// Runs a topology under faults and returns the number of published records for each seed.
fn run_with_faults(topology: fn() -> TopologyBuilder, seeds: u64) -> Vec<u64> {
    let scenario = Arc::new(scenario(FAULTY_SCENARIO));
    let registry = Registry::default().with("groupings", topology);
    let run = |seed| {
        let outcome = setup_with(&scenario, &registry, seed).run();
        assert_passes(&outcome);
        assert!(outcome.effective_faults() > 1, "seed {seed}: {:#?}", outcome.faults);
        assert!(outcome.flow.replayed > 0, "seed {seed} replayed nothing");
        outcome.published["publish"]
    };
    (0..seeds).map(run).collect()
}

/// Defines one test per grouping that sends each tuple to exactly one task.
macro_rules! survive {
    ($($name:ident: $by:expr,)*) => {$(
        #[test]
        fn $name() {
            let by: fn() -> TopologyBuilder = || with_grouping($by);
            // Each word is published twice: as a count and as a relayed tuple.
            assert_eq!(run_with_faults(by, 5), [2 * 9_000; 5]);
        }
    )*};
}

survive! {
    shuffle_survives: |to| { to.shuffle("words"); },
    global_survives: |to| { to.global("words", "default"); },
    load_aware_shuffle_survives: |to| { to.load_aware_shuffle_grouping("words", "default"); },
    local_or_shuffle_survives: |to| { to.local_or_shuffle_grouping("words", "default"); },
    partial_key_survives: |to| { to.partial_key_grouping("words", "default", &["word"]); },
    none_survives: |to| { to.none_grouping("words", "default"); },
    random_survives: |to| { to.random_partition("words", "default"); },
    range_survives: |to| {
        to.range_partition("words", "default", "word", ["f", "m", "s"].map(Value::from));
    },
}

#[test]
fn all_survives() {
    assert_eq!(
        run_with_faults(|| with_grouping(|to| _ = to.all("words", "default")), 3),
        [8 * 9_000; 3]
    );
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_custom_survives() {
    let custom =
        || with_grouping(|to| _ = to.custom_grouping("words", "default", RoundRobin::default()));
    let published = run_with_faults(custom, 5);
    let mut fault_free = scenario(FAULTY_SCENARIO);
    fault_free.faults.clear();
    let registry = Registry::default().with("groupings", custom);
    for (seed, published) in (0..).zip(published) {
        let fault_free = setup_with(&Arc::new(fault_free.clone()), &registry, seed).run();
        assert_eq!(fault_free.published["publish"], published, "whatever was near");
        assert!((18_000..36_000).contains(&published), "some words have an `a`");
    }
}

/// Builds a topology whose paths split and merge: one task receives tuples with the same id from
/// two sides and routes both randomly or by load.
fn diamond() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("groupings");
    let halves: [Value; 1] = ["m".into()];
    builder.spout("words", Words, 2);
    builder.bolt("a", Relay, 3).partial_key_grouping("words", "default", &["word"]);
    builder.bolt("b", Relay, 2).range_partition("words", "default", "word", halves);
    builder
        .bolt("relay", Relay, 4)
        .local_or_shuffle_grouping("a", "default")
        .none_grouping("b", "default");
    builder.bolt("c", Relay, 3).load_aware_shuffle_grouping("relay", "default");
    builder.bolt("count", Count, 3).fields("c", &["word"]);
    builder.sink("publish", 2).random_partition("count", "default").shuffle("c");
    builder
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_all_of_them_together_survive() {
    assert_eq!(run_with_faults(diamond, 8), [4 * 9_000; 8]);
}

/// Emits each word on a stream that is specific to its task, so that outputs can be counted per
/// task.
#[derive(Clone, Debug)]
struct StreamPerTask;
const STREAMS: [&str; 4] = ["0", "1", "2", "3"];
impl Bolt for StreamPerTask {
    fn declare(&self, declarer: &mut Declarer) {
        STREAMS.iter().for_each(|name| _ = declarer.named_stream(name, &["word"]));
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Done {
        cx.emit_to(STREAMS[usize::from(cx.task().0 % 4)], tuple.values);
        Ok(())
    }
}

fn load_aware_topology(cpu: Span) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("groupings");
    builder.spout("words", Words, 2);
    builder
        .bolt("signed", StreamPerTask, 4)
        .cpu(cpu)
        .load_aware_shuffle_grouping("words", "default");
    for name in STREAMS {
        builder.sink(name, 1).shuffle_stream("signed", name);
    }
    builder
}

/// Returns the number of words that each of the four tasks received, in ascending order.
fn shares(topology: fn() -> TopologyBuilder) -> [u64; 4] {
    let mut fault_free = scenario(FAULTY_SCENARIO);
    fault_free.faults.clear();
    (fault_free.flow.credits, fault_free.flow.batch) = (200, 20);
    // Processing may outlast the input.
    fault_free.phases.recovery = Some(Span::secs(60));
    let registry = Registry::default().with("groupings", topology);
    let outcome = setup_with(&Arc::new(fault_free), &registry, 0).run();
    assert_passes(&outcome);
    let mut shares = STREAMS.map(|name| outcome.published[name]);
    shares.sort_unstable();
    assert_eq!(shares.iter().sum::<u64>(), 9_000);
    shares
}

#[test]
fn a_load_aware_shuffle_leaves_the_worker_only_under_load() {
    // Tasks are spread over four workers; two of them have a spout.
    assert_eq!(shares(|| load_aware_topology(Span::micros(20))), [0, 0, 4_500, 4_500]);
    // 500 words a second need one and a half seconds of CPU time in each of these two workers.
    let loaded = shares(|| load_aware_topology(Span::millis(3)));
    assert!(loaded[0] > 500, "far tasks help: {loaded:?}");
    assert!(loaded[3] < 4_500, "near tasks are relieved: {loaded:?}");
}
