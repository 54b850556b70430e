//! Scenarios at production scale: slow bolts, infrequent heartbeats, large state, long checkpoint
//! intervals and many workers.

use std::sync::Arc;

use stormglass_api::grouping;
use stormglass_api::grouping::java;
use stormglass_api::value::Value;
use stormglass_format::scenario::Scenario;
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::time::Span;

use crate::runs::setup;

/// Maximum number of records.
const RECORDS: u64 = 200_000;

/// Draws a number in `min..=max`, with each order of magnitude equally likely.
fn log_uniform(rng: &mut RandomStream, min: u64, max: u64) -> u64 {
    let doublings = u64::from((max / min).ilog2()) + 1;
    let low = min << rng.below(doublings);
    rng.between(low, (2 * low).min(max)).min(max)
}

/// Generates word count number `number`, with the TOML text `faults` appended. The utilization of
/// its busiest `count` task is a percentage drawn from the range `busy`. All timeouts are longer
/// than the operations that they guard.
pub fn scenario(number: u64, busy: (u64, u64), faults: &str) -> Arc<Scenario> {
    let mut rng = RandomStream::new(number, &[busy.0, busy.1]);
    let busy = rng.between(busy.0, busy.1);
    let rate = log_uniform(&mut rng, 1, 50_000);
    let seconds = log_uniform(&mut rng, 10, 4 * 3_600);
    let records = (rate * seconds).clamp(500, RECORDS);
    let workers = log_uniform(&mut rng, 1, 400);
    // With more tasks one tuple would need more than two seconds.
    let max_tasks = (workers).min(128).min(1 + rate * 100 / busy);
    let tasks = log_uniform(&mut rng, 1, max_tasks);
    let others = log_uniform(&mut rng, 1, workers.min(8));
    let words = log_uniform(&mut rng, (40 * tasks).min(5_000), 10_000);
    let state = log_uniform(&mut rng, 1_000_000, 1_000_000_000_000);
    let bandwidth = (state / 600).max(200_000_000);
    let interval = Span::secs(log_uniform(&mut rng, 1, 3_600));
    let heartbeat_timeout = Span::secs(log_uniform(&mut rng, 5, 600));
    let heartbeat_interval = Span::secs((heartbeat_timeout.as_nanos() / 10_000_000_000).max(1));
    let checkpoint = Span::secs(60 + 4 * state / bandwidth) + heartbeat_timeout * 4;
    let transaction = (interval + checkpoint + heartbeat_timeout) * 10;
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
heartbeat-interval = "{heartbeat_interval}"
heartbeat-timeout = "{heartbeat_timeout}"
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
    let cpu = cpu_per_tuple(&scenario, number, busy).max(Span::micros(1)).min(Span::secs(2));
    parsed(&[format!("topology.cpu.count={cpu}")])
}

/// Returns the CPU time per tuple at which the busiest `count` task is busy for `busy` percent of
/// the input's duration.
fn cpu_per_tuple(scenario: &Arc<Scenario>, seed: u64, busy: u64) -> Span {
    let setup = setup(scenario, seed);
    let (topology, groups) = (&setup.topology, setup.topology.groups());
    let tasks = topology.find("count").expect("it counts").parallelism;
    let mut tuples = vec![0; usize::from(tasks)];
    let records = setup.log.partitions.iter().flat_map(|partition| partition.records());
    let mut last_arrival = Span::ZERO;
    for record in records {
        let hash = java::deep_hash_code([Value::from(&record.text)].iter());
        tuples[usize::from(grouping::owner(groups.group_of(hash), tasks, groups.count))] += 1;
        last_arrival = last_arrival.max(record.arrival.since(stormglass_sim::time::Instant::ZERO));
    }
    last_arrival.scale(busy, 100 * tuples.iter().max().copied().unwrap_or(1))
}
