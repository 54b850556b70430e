//! Scenarios with the numbers of production: slow bolts, rare heartbeats, large state, long
//! checkpoint intervals, many workers.

use std::sync::Arc;

use stormglass_engine::api::value::Value;
use stormglass_engine::grouping;
use stormglass_engine::grouping::java;
use stormglass_format::scenario::Scenario;
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::time::Span;

use crate::runs::setup;

/// Maximum number of records.
const RECORDS: u64 = 200_000;

/// A number from `min` to `max`, each order of magnitude as likely as the next.
fn magnitude(draw: &mut RandomStream, min: u64, max: u64) -> u64 {
    let doublings = u64::from((max / min).ilog2()) + 1;
    let low = min << draw.below(doublings);
    draw.between(low, (2 * low).min(max)).min(max)
}

/// A word count without faults. Its busiest task, one of `count`, is busy for a percentage of the
/// time from the range `busy`. All timeouts are longer than what they wait for.
pub fn scenario(number: u64, busy: (u64, u64), faults: &str) -> Arc<Scenario> {
    let mut draw = RandomStream::new(number, &[busy.0, busy.1]);
    let busy = draw.between(busy.0, busy.1);
    let rate = magnitude(&mut draw, 1, 50_000);
    let lasts = magnitude(&mut draw, 10, 4 * 3_600);
    let records = (rate * lasts).clamp(500, RECORDS);
    let workers = magnitude(&mut draw, 1, 400);
    // With more tasks one tuple would need more than two seconds.
    let most = (workers).min(128).min(1 + rate * 100 / busy);
    let tasks = magnitude(&mut draw, 1, most);
    let others = magnitude(&mut draw, 1, workers.min(8));
    let words = magnitude(&mut draw, (40 * tasks).min(5_000), 10_000);
    let state = magnitude(&mut draw, 1_000_000, 1_000_000_000_000);
    let bandwidth = (state / 600).max(200_000_000);
    let interval = Span::secs(magnitude(&mut draw, 1, 3_600));
    let silence = Span::secs(magnitude(&mut draw, 5, 600));
    let beats = Span::secs((silence.as_nanos() / 10_000_000_000).max(1));
    let checkpoint = Span::secs(60 + 4 * state / bandwidth) + silence * 4;
    let transaction = (interval + checkpoint + silence) * 10;
    let text = format!(
        r#"name = "production-{number}"
[topology]
name = "word-count"
parallelism = {{ words = {others}, count = {tasks}, publish = {others} }}
cpu = {{ words = "1us", publish = "1us" }}
[input]
rate = "{rate}/s"
words = {{ count = {records}, vocabulary = {words}, skew = 0.0 }}
[cluster]
workers = {workers}
heartbeat-interval = "{beats}"
heartbeat-timeout = "{silence}"
[checkpoint]
interval = "{interval}"
timeout = "{checkpoint}"
[state]
bytes-per-key = "{}B"
[disk]
bandwidth = "{bandwidth}B/s"
[sink]
transaction-timeout = "{transaction}"
{faults}"#,
        state / words
    );
    let parsed = |settings: &[String]| {
        let scenario = Scenario::parse_with(&text, "production.toml", settings);
        Arc::new(scenario.unwrap_or_else(|problem| panic!("{problem}\n{text}")))
    };
    let scenario = parsed(&[]);
    let cpu = share(&scenario, number, busy).max(Span::micros(1)).min(Span::secs(2));
    parsed(&[format!("topology.cpu.count={cpu}")])
}

/// CPU time per tuple at which the busiest task of `count` is busy for `busy` percent of the time
/// in which its input arrives.
fn share(scenario: &Arc<Scenario>, seed: u64, busy: u64) -> Span {
    let setup = setup(scenario, seed);
    let (topology, groups) = (&setup.topology, setup.topology.groups());
    let tasks = topology.find("count").expect("it counts").parallelism;
    let mut tuples = vec![0; usize::from(tasks)];
    let records = setup.log.partitions.iter().flat_map(|partition| partition.records());
    let mut ends = Span::ZERO;
    for record in records {
        let hash = java::deep_hash_code([Value::Str(record.text.clone())].iter());
        tuples[usize::from(grouping::owner(groups.of(hash), tasks, groups.count))] += 1;
        ends = ends.max(record.arrival.since(stormglass_sim::time::Instant::ZERO));
    }
    ends.scale(busy, 100 * tuples.iter().max().copied().unwrap_or(1))
}
