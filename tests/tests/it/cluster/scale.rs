//! A scenario that is scaled down keeps its load, the size of its state and its recovery time.

use std::sync::Arc;

use stormglass_format::scenario::Scenario;
use stormglass_tests::runs::{assert_passes, setup};

const CLUSTER: &str = "name = 'scaled'
guarantee = 'at-least-once'
cluster = { restart-delay = '8s', cores = 8 }
checkpoint.interval = '10s'
disk.bandwidth = '1GB/s'
fault = [{ at = '26s', crash = { who = 'worker-1' } }]
";
const WITH_CODE: &str = "state.bytes-per-key = '10kB'
topology = { name = 'word-count', cpu.count = '1ms', sinks.publish = 'plain' }
input = { rate = '2k/s', words = { count = 140_000, vocabulary = 20_000, skew = 0.0 } }";
/// `rare` gets few records, each of which takes long.
const VERTICES: &str = "input = { rate = '2k/s', for = '70s' }
[topology]
name = 'scaled'
vertices.read.tasks = 2
vertices.sum = { tasks = 4, inputs.read = 'hash', cpu = '0.8ms', skew = 1.3, state = '300MB' }
vertices.rare = { inputs.sum = 'global', intake = 0.001, cpu = '100ms', sink = 'plain' }";

#[test]
#[ignore = "slow: a few seconds"]
fn medium_results_do_not_depend_on_the_scale() {
    for job in [WITH_CODE, VERTICES] {
        let [real, scaled] = ["scale=1", "scale=20"].map(|scale| {
            let scenario = Arc::new(
                Scenario::parse_with(&format!("{CLUSTER}{job}"), "scaled", &[scale]).unwrap(),
            );
            let outcome = setup(&scenario, 1).recording(|record| record.recovery_time = true).run();
            assert_passes(&outcome);
            let records = outcome.input.records * outcome.input.scale.unwrap_or(1);
            let busy = outcome.components.iter().map(|facts| facts.all.busy);
            busy.chain([
                records,
                outcome.checkpoints.last_bytes,
                outcome.recovery_time.known().unwrap().0,
            ])
            .collect::<Vec<_>>()
        });
        assert!(
            real.iter().zip(&scaled).all(|(a, b)| a.abs_diff(*b) <= a / 8),
            "{real:?} against {scaled:?}"
        );
    }
}
