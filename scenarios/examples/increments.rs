//! Compares incremental and full checkpoints of 10 GB of state, of which 1 % changes per
//! checkpoint.
//!
//!     cargo run --release -p stormglass-scenarios --example increments
//!
//! Four tasks on four workers hold 10,000 keys of 1 MB each. 100 keys change in the 100 s between
//! two checkpoints. Links carry 1 Gbit/s, and the durable store's disk 200 MB/s.

#![expect(clippy::disallowed_macros, reason = "an example prints")]

use std::sync::Arc;

use stormglass_api::component::{Bolt, BoltContext, Outcome, Record, Spout, SpoutContext};
use stormglass_api::ids::CheckpointId;
use stormglass_api::state::ValueState;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_engine::node::Node;
use stormglass_format::scenario::{InputSource, Scenario, StateBackend};
use stormglass_scenarios::catalog;
use stormglass_scenarios::run::{Run, Setup};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::{Bandwidth, Rate, Text};
use stormglass_topologies::Registry;

const KEYS: u64 = 10_000;
/// Number of keys that change between two checkpoints, one per second.
const CHANGES: u64 = 100;
const CHECKPOINTS: u64 = 12;

/// Edit count of a document, with a simulated size of 1 MB.
const DOCUMENT: ValueState = ValueState::new(0, "document").weight(1_000_000);

/// Spout whose first records create all documents. Each later record edits one document.
#[derive(Clone, Debug)]
struct Editors;

impl Spout for Editors {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["document"]);
    }
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        // Records arrive once per second, starting at 1 s.
        let number = record.arrival.since(Instant::ZERO).as_nanos() / 1_000_000_000 - 1;
        let keys_per_record = KEYS / CHANGES;
        if number < CHANGES {
            for key in number * keys_per_record..(number + 1) * keys_per_record {
                out.emit(&[Value::Int(key as i64)]);
            }
        } else {
            out.emit(&[Value::Int((number * 7_919 % KEYS) as i64)]);
        }
        Ok(())
    }
}

/// Bolt that stores the documents in keyed state.
#[derive(Clone, Debug)]
struct DocumentStore;

impl Bolt for DocumentStore {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["document"]).state(DOCUMENT);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let edits = cx.get(DOCUMENT).and_then(Value::as_int).unwrap_or(0) + 1;
        cx.put(DOCUMENT, Value::Int(edits));
        cx.emit(&[tuple.values[0].clone()]);
        Ok(())
    }
}

fn documents() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("documents");
    builder.spout("editors", Editors, 1);
    builder.bolt("shelf", DocumentStore, 4).fields("editors", &["document"]);
    builder.sink("publish", 1).shuffle("shelf");
    builder
}

/// Returns the final state size in bytes, the median bytes uploaded per checkpoint in the second
/// half of the run, and the median checkpoint duration.
fn measure(backend: StateBackend, incremental: bool) -> (u64, u64, Span) {
    let registry = Registry::default().with("documents", documents);
    let count = CHANGES * CHECKPOINTS;
    let words = InputSource::words(count, 1, 0.0);
    let rate = Rate::parse("1/s").expect("a rate");
    let mut scenario = Scenario::new("documents", "documents", rate, words);
    scenario.input.partitions = 1;
    scenario.checkpoint.interval = Span::secs(CHANGES);
    scenario.checkpoint.timeout = Span::secs(1_000);
    scenario.network.bandwidth = Some(Bandwidth(125_000_000));
    scenario.network.tcp_timeout = Span::secs(1_000);
    scenario.phases.recovery = Some(Span::secs(1_000));
    scenario.state.backend = backend;
    scenario.state.incremental = incremental;
    let setup = Setup::new(&Arc::new(scenario), &registry, &catalog::file, 1).expect("it is well");
    let mut run = Run::new(setup);
    let (mut last_checkpoint, mut written) = (CheckpointId(0), Vec::new());
    let mut state_bytes = 0;
    for second in 1..=count {
        if !run.advance(Instant::ZERO + Span::secs(second)) {
            break;
        }
        let nodes = run.world().nodes().filter_map(|node| run.world().process(node));
        let mut coordinators = nodes.filter_map(|node| match node {
            Node::Coordinator(coordinator) => Some(coordinator),
            _ => None,
        });
        let latest = coordinators.find_map(|coordinator| coordinator.metadata().latest().cloned());
        if let Some(latest) = latest.filter(|latest| latest.checkpoint > last_checkpoint) {
            last_checkpoint = latest.checkpoint;
            state_bytes = latest.bytes();
            written.push(
                latest.parts.iter().map(|part| part.bytes_written(last_checkpoint)).sum::<u64>(),
            );
        }
    }
    let half = written.len() / 2;
    let mut written = written.split_off(half);
    written.sort_unstable();
    let outcome = run.finish();
    assert!(outcome.verdict.name() == "passed", "{:?}", outcome.findings);
    (state_bytes, written[written.len() / 2], outcome.checkpoints.duration.p50)
}

fn main() {
    println!(
        "{:<10} {:<12} {:>9} {:>11} {:>11}",
        "backend", "checkpoints", "state", "uploaded", "duration"
    );
    for backend in [StateBackend::File, StateBackend::Log, StateBackend::Embedded] {
        for incremental in [false, true] {
            let (state, written, duration) = measure(backend, incremental);
            println!(
                "{:<10} {:<12} {:>6.2} GB {:>8.2} GB {:>9.2} s",
                backend.name(),
                if incremental { "incremental" } else { "full" },
                state as f64 / 1e9,
                written as f64 / 1e9,
                duration.as_nanos() as f64 / 1e9,
            );
        }
    }
}
