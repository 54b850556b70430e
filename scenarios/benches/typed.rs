//! Compares the speed of the typed and the untyped word count, in alternating runs:
//!
//!     cargo bench --profile local -p stormglass-scenarios --bench typed

#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::disallowed_macros,
    reason = "it measures real time, and prints the result"
)]

use std::sync::Arc;
use std::time::Instant;

use serde::{Deserialize, Serialize};
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::typed::Dataflow;
use stormglass_scenarios::catalog;
use stormglass_scenarios::run::Setup;
use stormglass_topologies::Registry;

mod clock;

const ROUNDS: usize = 9;

#[derive(Serialize, Deserialize)]
struct Word {
    word: String,
}

#[derive(Serialize, Deserialize)]
struct Counted {
    word: String,
    count: u64,
}

fn typed() -> TopologyBuilder {
    let flow = Dataflow::new("word-count");
    flow.spout_with("words", 2, |record| Ok([Word { word: record.text.as_str().into() }]))
        .fields(&["word"])
        .stateful_map("count", 4, |Word { word }, count: &mut u64| {
            *count += 1;
            Counted { word, count: *count }
        })
        .sink_with("publish", 2, |sink| sink.key(&["word"]));
    flow.untyped(|builder| _ = builder.commutative());
    flow.finish()
}

fn main() {
    let scenario = Arc::new(catalog::load("word-count", &["input.words.count=300000"]).unwrap());
    let registries = [Registry::default(), Registry::default().with_topology(typed())];
    let (mut ratios, began) = (Vec::new(), Instant::now());
    for _ in 0..ROUNDS {
        let [untyped, typed] = registries.each_ref().map(|registry| {
            let start = clock::cpu_time(began);
            let outcome = Setup::new(&scenario, registry, &catalog::file, 7).unwrap().run();
            assert_eq!(outcome.verdict.name(), "passed");
            ((clock::cpu_time(began) - start).as_secs_f64(), outcome.digest)
        });
        assert_eq!(untyped.1, typed.1, "both must do the same work");
        ratios.push(untyped.0 / typed.0);
    }
    ratios.sort_by(f64::total_cmp);
    let [slowest, median, fastest] = [0, ROUNDS / 2, ROUNDS - 1].map(|index| ratios[index]);
    println!("typed is {median:.2} times as fast as untyped ({slowest:.2} to {fastest:.2})");
}
