//! Each invariant is the first to catch a planted bug of the engine, or a bug in a job.

use stormglass::testing::Simulation;
use stormglass_api::component::{Bolt, BoltContext, Outcome};
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_studies::planted_bugs;
use stormglass_topologies::Registry;
use stormglass_topologies::words::Words;
use stormglass_verdict::finding::Invariant;

use crate::executable::Folder;
use crate::subprocesses::{self, COUNT, CRASH, RELIABLE, assert_says};

/// Runs a job with a bug, and asserts that it violates this invariant.
type JobBug = fn(Invariant);

const JOB_BUGS: [(Invariant, JobBug); 8] = [
    (Invariant::Repeatable, |invariant| assert_bolt_violates(invariant, || countdown(u32::MAX))),
    (Invariant::NoPanic, |invariant| assert_bolt_violates(invariant, || countdown(10))),
    (Invariant::ViewEqualsTables, copy_of_other_rows),
    (Invariant::ExpectedRows, wrong_filter),
    (Invariant::Always, missing_filter),
    (Invariant::SameRows, state_in_a_subprocess),
    (Invariant::Hazard, file_sink_without_checkpoints),
    (Invariant::Threshold, rare_checkpoints),
];

#[test]
fn each_invariant_has_a_planted_bug_or_a_job_bug() {
    let harmful = planted_bugs::ALL.iter().filter(|bug| bug.harmless.is_none());
    let mut covered = Vec::from_iter(harmful.map(|bug| bug.invariants[0]));
    covered.extend(JOB_BUGS.map(|(invariant, _)| invariant));
    let mut missing = Invariant::ALL.to_vec();
    missing.retain(|invariant| !covered.contains(invariant));
    assert!(missing.is_empty(), "plant a bug for each of these, or delete it: {missing:?}");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_each_bug_violates_its_invariant() {
    for (invariant, assert_caught) in JOB_BUGS {
        assert_caught(invariant);
    }
}

/// Counts down in a field that no checkpoint has, and panics at zero.
#[derive(Clone, Debug)]
struct Countdown(u32);

impl Bolt for Countdown {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["left"]);
    }
    fn execute(&mut self, _: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        self.0 = self.0.checked_sub(1).expect("there are few words");
        cx.emit(&[Value::Int(self.0.into())]);
        Ok(())
    }
}

fn countdown(start: u32) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("countdown");
    builder.spout("words", Words, 2);
    builder.bolt("count", Countdown(start), 2).fields("words", &["word"]);
    builder.sink("publish", 1).shuffle("count");
    builder
}

const FEW_WORDS: &str = "input={ rate = '20/s', words.count = 200 }";

fn assert_violates(invariant: Invariant, simulation: &Simulation) {
    let run = simulation.run(0);
    assert_eq!(run.outcome.violations().first().map(|first| first.invariant()), Some(invariant));
}

fn assert_bolt_violates(invariant: Invariant, topology: fn() -> TopologyBuilder) {
    let crash = "fault=[{ at = '50%', crash.who = 'worker-of:count' }]";
    let job = Simulation::set("word-count", &["topology={ name = 'countdown' }", FEW_WORDS, crash]);
    assert_violates(invariant, &job.with(Registry::default().with("countdown", topology)));
}

fn copy_of_other_rows(invariant: Invariant) {
    let settings = [
        "input.generator.limit=400",
        "fault=[]",
        "services.broker.view=statuses",
        "topology.sinks.statuses=idempotent",
    ];
    assert_violates(invariant, &Simulation::set("database", &settings));
}

fn rare_checkpoints(invariant: Invariant) {
    let settings =
        [FEW_WORDS, "fault=[]", "checkpoint.interval=8s", "thresholds=['latency.max < 5s']"];
    assert_violates(invariant, &Simulation::set("word-count", &settings));
}

fn wrong_filter(invariant: Invariant) {
    let sql = "CREATE TABLE t (k INT); SELECT k FROM t WHERE k > 1";
    let folder = super::query("bug-filter", sql, "1\n2\n");
    folder.write("rows.jsonl", "{\"k\":1}\n{\"k\":2}\n");
    let output = folder.shell("stormglass run q.toml --set expected-rows.publish=rows.jsonl");
    assert_says(&output, 1, &format!("(invariant `{invariant}`)"));
}

fn missing_filter(invariant: Invariant) {
    let folder = super::query("bug-rule", "CREATE TABLE t (k INT); SELECT k FROM t", "1\n-2\n");
    let output = folder.shell("stormglass run q.toml --always 'SELECT k > 0 FROM publish'");
    assert_says(&output, 1, &format!("(invariant `{invariant}`)"));
}

fn state_in_a_subprocess(invariant: Invariant) {
    let Some(folder) = subprocesses::job("bug", RELIABLE, COUNT) else { return };
    let output = folder.shell(&format!("stormglass run job.yaml {CRASH}"));
    assert_says(&output, 1, &format!("(invariant `{invariant}`)"));
}

fn file_sink_without_checkpoints(invariant: Invariant) {
    let folder = Folder::new("bug-checkpoints");
    folder.write("job.sql", include_str!("../flink/cases/file-sink.sql"));
    folder.write("off.yaml", "parallelism.default: 1");
    let output = folder.shell("stormglass run job.sql --flink-config off.yaml");
    assert_says(&output, 1, invariant.name());
}
