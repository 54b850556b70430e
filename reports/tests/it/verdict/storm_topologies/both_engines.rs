//! The same topologies under the same faults, on Storm's workers and on the built-in engine.
//!
//! A fault hits random tuples, so each fault is injected into each worker in several runs, and the
//! effects that occur in any of them must be the same.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use stormglass::prelude::untyped::*;
use stormglass_applications::job::{DEFAULT_BROKERS, Services};
use stormglass_applications::outcome::ApplicationEvent;
use stormglass_applications::plan::parse_fault;
use stormglass_applications::storm::trace::StormEvent;
use stormglass_applications::testbed::{Preparation, Testbed};
use stormglass_sim::time::Instant;

use super::Project;

const RECORDS: usize = 100;
const SEEDS: u64 = 2;
/// An engine that lacks an effect of the other gets further seeds, because the effect may be rare.
const MAX_SEEDS: u64 = 24;
/// The input takes 20 s. A record that comes after this time has waited for a timeout.
const DEADLINE: Span = Span::secs(30);
/// The action of a fault, the key of its length, and that length.
const FAULTS: [(&str, &str, &str); 5] = [
    ("pause", "for", "5s"),
    ("isolate", "for", "5s"),
    ("crash-machine", "down", "3s"),
    ("crash-machine", "down", "60s"),
    ("isolate", "for", "60s"),
];

/// The number of times that each record has taken effect, and the time of the first.
#[derive(Default)]
struct Copies(BTreeMap<String, (i64, Span)>);

impl Copies {
    fn of(&mut self, record: &str, time: Span) -> &mut i64 {
        &mut self.0.entry(record.into()).or_insert((0, time)).0
    }

    fn effects(&self) -> impl Iterator<Item = &'static str> + use<> {
        let effects = [
            ("lost", self.0.len() < RECORDS),
            ("repeated", self.0.values().any(|(copies, _)| *copies > 1)),
            ("late", self.0.values().any(|(_, time)| *time > DEADLINE)),
        ];
        effects.into_iter().filter_map(|(name, occurs)| occurs.then_some(name))
    }
}

fn records() -> Vec<String> {
    (0..RECORDS).map(|number| format!("r{number}")).collect()
}

/// `way` is an argument of the class `FromKafka`.
fn prepare_storm(project: &Project, way: &str) -> Testbed {
    let folders = ["3.9.1", "storm"].map(|name| format!("{}/{name}", project.clients));
    let jars = folders.iter().flat_map(|folder| std::fs::read_dir(folder).unwrap());
    let mut jars = BTreeSet::from_iter(jars.map(|jar| jar.unwrap().path()));
    jars.insert(project.folder.path("app.jar").into());
    let job = json!({
        "name": way, "instances": 2, "partitions": 1, "brokers": DEFAULT_BROKERS,
        "has-aborted-input": false, "services": Services::default(),
        "platform": { "storm": { "tuples": 200 } },
        "variables": {}, "shapes": {}, "ignored": [],
        "inputs": [{ "topic": "in", "file": "in", "lines": records() }],
        "executable": { "jar": {
            "class-path": jars, "class": "FromKafka", "arguments": [way],
            "settings": {}, "properties": {}, "open-folders": [],
        } },
    });
    let preparation = Preparation { stored: &[], on_run: &drop, on_line: &|_, _, _| {} };
    Testbed::prepare(serde_json::from_value(job).unwrap(), 1, &preparation).unwrap()
}

fn run_on_storm(testbed: &Testbed, fault: &str, seed: u64) -> Copies {
    let plan = testbed.plan(seed, Some(&[parse_fault(fault).unwrap()]));
    let run = testbed.run(&plan, &|_, _, _| {}).unwrap().outcome;
    assert!(run.is_complete() && run.faults().count() == 1, "{fault}: {:?}", run.ending);
    let began =
        run.history.iter().find(|entry| entry.event == ApplicationEvent::InputBegan).unwrap().at;
    let mut copies = Copies::default();
    for row in run.rows("out") {
        *copies.of(&row.value.to_string(), run.history[row.written.unwrap()].at.since(began)) += 1;
    }
    for entry in run.trace.unwrap().entries {
        if let StormEvent::Updated(update) = entry.event {
            *copies.of(&update.key, entry.at.since(began)) = update.result.parse().unwrap();
        }
    }
    copies
}

#[derive(Clone, Debug)]
struct Pass {
    anchors: bool,
}

impl Bolt for Pass {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word", "number"]);
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let values = [tuple.values[0].clone(), Value::Int(1)];
        if self.anchors {
            cx.emit(&values);
        } else {
            cx.emit_unanchored(&values);
        }
        Ok(())
    }
}

fn through(bolt: impl Bolt + Clone + 'static) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("compared");
    builder.spout("read", Words, 1);
    builder.bolt("pass", bolt, 2).fields("read", &["word"]);
    builder.sink("totals", 2).shuffle("pass").plain();
    builder
}

fn run_built_in(project: &Project, keys: &str, fault: &str, seed: u64) -> Copies {
    let window = || {
        let window = Window::tumbling(Span::secs(3)).processing_time();
        through(window.aggregate(&["word"], "", ("number", COUNT)))
    };
    let registry = Registry::default()
        .with("copy", || through(Pass { anchors: true }))
        .with("unanchored", || through(Pass { anchors: false }))
        .with("window", window);
    let scenario = format!(
        "name = 'compared'
         guarantee = 'at-least-once'
         input = {{ partitions = 1, rate = '5/s', csv.file = 'in.csv' }}
         cluster = {{ profile = 'storm', workers = 2, coordinators = 3 }}
         fault = [{{ {fault} }}]
         {keys}"
    );
    project.folder.write("in.csv", &format!("word\n{}\n", records().join("\n")));
    project.folder.write("compared.toml", &scenario);
    let run = Simulation::load(&project.folder.path("compared.toml")).with(registry).run(seed);
    assert!(run.page.contains("1 of 1 took effect"), "{}", run.page);
    let mut copies = Copies::default();
    for change in run.changes("totals") {
        copies.of(change.row.text("word"), change.at.since(Instant::ZERO));
    }
    for row in run.rows("totals").iter() {
        *copies.of(row.text("word"), Span::ZERO) += row.int("number");
    }
    copies
}

/// Asserts that both engines agree, and stores the effects of each fault. `aim` gives its time for
/// an application and for a scenario, by seed.
fn compare(way: &str, keys: &str, aim: impl Fn(u64) -> [String; 2]) {
    let Some(project) = super::project(&format!("both-engines-{way}")) else { return };
    let (testbed, mut lines) = (prepare_storm(&project, way), String::new());
    for (action, length_key, length) in FAULTS {
        let on_storm = |seed, worker| {
            let [point, _] = aim(seed);
            let fault = format!("{action} instance-{worker} {point} {length_key} {length}");
            run_on_storm(&testbed, &fault, seed).effects()
        };
        let on_built_in = |seed, worker| {
            let [_, trigger] = aim(seed);
            let fault = format!(
                "{trigger}, {action} = {{ who = 'worker-{worker}', {length_key} = '{length}' }}"
            );
            run_built_in(&project, keys, &fault, seed).effects()
        };
        let (mut storm, mut built_in) = (BTreeSet::new(), BTreeSet::new());
        for (seed, worker) in (0..MAX_SEEDS).flat_map(|seed| [(seed, 1), (seed, 2)]) {
            if seed < SEEDS || !storm.is_superset(&built_in) {
                storm.extend(on_storm(seed, worker));
            }
            if seed < SEEDS || !built_in.is_superset(&storm) {
                built_in.extend(on_built_in(seed, worker));
            }
        }
        assert_eq!(storm, built_in, "Storm and the built-in engine: {way}, {action} {length}");
        lines += &format!("{action:13} {length:>3}: [{}]\n", Vec::from_iter(storm).join(", "));
    }
    insta::assert_snapshot!(way, lines);
}

fn at_a_time(seed: u64) -> [String; 2] {
    let millis = 7_300 + 400 * seed;
    [format!("at {millis}ms"), format!("at = '{millis}ms'")]
}

/// Aims at the instant in which the table has a batch, and the job does not know that yet.
fn after_a_write(_: u64) -> [String; 2] {
    let sent = "{ event = 'cut', of = 'totals', since = '7s' }";
    let written = format!("on = {{ event = 'file-written', by = 'sink-system', after = {sent} }}");
    ["at 7s on update".into(), written]
}

#[test]
#[ignore = "slow: minutes"]
fn anchored_tuples() {
    compare("copy", "recovery = 'acking'\ntopology.name = 'copy'", at_a_time);
}

/// The tuples that are held up on their way to a replaced worker are lost.
#[test]
#[ignore = "slow: minutes"]
fn unanchored_tuples() {
    compare("unanchored", "recovery = 'acking'\ntopology.name = 'unanchored'", at_a_time);
}

/// The records of a lost window are replayed after the message timeout.
#[test]
#[ignore = "slow: minutes"]
fn windows() {
    compare("window", "recovery = 'replay'\ntopology.name = 'window'", at_a_time);
}

#[test]
#[ignore = "slow: minutes"]
fn batches() {
    for (way, state) in [("opaque", "opaque"), ("non-transactional", "plain")] {
        let keys = format!(
            "recovery = 'micro-batches'
             micro-batches.state = '{state}'
             topology = {{ name = 'word-totals', parallelism.words = 1 }}
             checkpoint = {{ interval = '500ms', timeout = '30s' }}"
        );
        compare(way, &keys, after_a_write);
    }
}
