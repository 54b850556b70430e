//! Queries 0, 2 and 8 of NEXMark in SQL: events per CPU second, with simulation and checkers.
//!
//!     cargo bench -p stormglass-scenarios --bench nexmark
//!
//! Query 2 runs a second time with a hand-written bolt.

#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::disallowed_macros,
    reason = "a benchmark reads the machine's clock and prints"
)]

use std::sync::Arc;
use std::time::Instant as Clock;

use stormglass_api::component::{Bolt, BoltContext, Outcome, Record, Spout, SpoutContext};
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_scenarios::catalog;
use stormglass_scenarios::run::Setup;
use stormglass_topologies::Registry;

mod clock;

use clock::cpu_time;

const EVENTS: u32 = 50_000;
/// Number of measurements from which the median is taken.
const SAMPLES: usize = 5;

const TABLES: &str = "\
CREATE TABLE person (id INT, name STRING, state STRING, came TIMESTAMP(3),
    WATERMARK FOR came AS came - INTERVAL '4' SECOND);
CREATE TABLE auction (id INT, reserve INT, opened TIMESTAMP(3), ends TIMESTAMP(3), seller INT,
    category INT, WATERMARK FOR opened AS opened - INTERVAL '4' SECOND);
CREATE TABLE bid (auction INT, bidder INT, price BIGINT, channel STRING, at TIMESTAMP(3),
    WATERMARK FOR at AS at - INTERVAL '4' SECOND)";
const PASS_THROUGH: &str = "SELECT auction, bidder, price, at FROM bid";
const SELECTION: &str = "SELECT auction, price FROM bid WHERE MOD(auction, 13) = 0";
const NEW_SELLERS: &str = "\
SELECT p.id, p.name, p.window_start FROM (
    SELECT id, name, window_start, window_end
    FROM TABLE(TUMBLE(TABLE person, DESCRIPTOR(came), INTERVAL '10' SECOND))
    GROUP BY id, name, window_start, window_end
) AS p JOIN (
    SELECT seller, window_start, window_end
    FROM TABLE(TUMBLE(TABLE auction, DESCRIPTOR(opened), INTERVAL '10' SECOND))
    GROUP BY seller, window_start, window_end
) AS a ON p.id = a.seller AND p.window_start = a.window_start AND p.window_end = a.window_end";

/// Spout that emits the auction and price of each bid.
#[derive(Clone, Debug)]
struct Bids;

impl Spout for Bids {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["auction", "price"]);
    }
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        let mut fields = record.text.split(',');
        if fields.next() == Some("bid") {
            let mut number = || fields.next().and_then(|field| field.parse::<i64>().ok());
            let (auction, _, price) = (number(), number(), number());
            out.emit(&[auction.unwrap_or(0).into(), price.unwrap_or(0).into()]);
        }
        Ok(())
    }
}

/// Bolt that forwards the bids for every 13th auction.
#[derive(Clone, Debug)]
struct Selection;

impl Bolt for Selection {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["auction", "price"]);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        if tuple.values[0].as_int().unwrap_or(0) % 13 == 0 {
            cx.emit(tuple.values);
        }
        Ok(())
    }
}

fn handwritten_selection() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("by-hand");
    builder.spout("bid", Bids, 2);
    builder.bolt("rows", Selection, 2).shuffle("bid");
    builder.sink("publish", 1).shuffle("rows");
    builder.commutative_outputs();
    builder
}

/// Returns the median CPU seconds of a run of `query`, or of the hand-written topology if `None`.
fn median_seconds(query: Option<&str>) -> f64 {
    let limit = format!("input.generator.limit={EVENTS}");
    let mut settings = vec!["input.rate=5k/s", "checkpoint.interval=1s", &limit];
    let line = |key: &str, text: &str| format!("{key}={}", text.replace('\n', " "));
    let tables = line("topology.sql", TABLES);
    let select = line("topology.query", query.unwrap_or_default());
    match query {
        Some(_) => settings.extend([tables.as_str(), select.as_str()]),
        None => settings.push("topology.name=by-hand"),
    }
    let mut scenario = catalog::load("auctions", &settings).expect("a scenario of the catalog");
    if query.is_none() {
        (scenario.topology.sql, scenario.topology.query) = (None, None);
    }
    scenario.faults.clear();
    let registry = Registry::default().with("by-hand", handwritten_selection);
    let setup = Setup::new(&Arc::new(scenario), &registry, &catalog::file, 7).expect("it is well");
    let start = Clock::now();
    let measure = || {
        let began = cpu_time(start);
        let outcome = setup.clone().run();
        assert!(outcome.verdict.name() == "passed", "{:?}", outcome.findings);
        (cpu_time(start) - began).as_secs_f64()
    };
    let mut samples: Vec<f64> = (0..SAMPLES).map(|_| measure()).collect();
    samples.sort_by(f64::total_cmp);
    samples[SAMPLES / 2]
}

fn main() {
    let queries = [("query 0", PASS_THROUGH), ("query 2", SELECTION), ("query 8", NEW_SELLERS)];
    let mut selection_seconds = 0.0;
    for (name, query) in queries {
        let seconds = median_seconds(Some(query));
        if query == SELECTION {
            selection_seconds = seconds;
        }
        println!("{name}: {:.0} events per CPU second", f64::from(EVENTS) / seconds);
    }
    let seconds = median_seconds(None);
    println!("query 2, written by hand: {:.0} events per CPU second", f64::from(EVENTS) / seconds);
    println!("SQL takes {:.2} times the CPU time of that", selection_seconds / seconds);
}
