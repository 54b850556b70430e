//! The memory use of a run does not grow with the amount of input processed.

use stormglass_format::scenario::Scenario;
use stormglass_scenarios::run::Run;
use stormglass_sim::time::{Instant, Span};
use stormglass_tests::runs::{scenario, setup};

/// Peak resource use of a run, sampled every 100 ms.
#[derive(Clone, Copy, Debug, Default)]
struct PeakUsage {
    pending_events: usize,
    event_capacity: usize,
    connections: usize,
}

fn peak_usage(words: u64, with_faults: bool) -> PeakUsage {
    let count = format!("input.words.count={words}");
    let mut scenario: Scenario = (*scenario("word-count", &[&count])).clone();
    if !with_faults {
        scenario.faults.clear();
    }
    let mut run = Run::new(setup(&scenario.into(), 1));
    let mut peak = PeakUsage::default();
    let mut at = Instant::ZERO;
    while run.advance(at) {
        let world = run.world();
        peak.pending_events = peak.pending_events.max(world.pending_events());
        peak.event_capacity = peak.event_capacity.max(world.event_capacity());
        peak.connections = peak.connections.max(world.connections());
        at += Span::millis(100);
    }
    assert!(peak.pending_events > 0 && peak.connections > 0, "{peak:?}");
    peak
}

#[test]
fn four_times_the_input_takes_no_more_events_and_connections() {
    for with_faults in [false, true] {
        let (short, long) = (peak_usage(10_000, with_faults), peak_usage(40_000, with_faults));
        // Backlogs after a fault differ from run to run, but not with the length of the input.
        let with_slack = |n: usize| n + n / 4 + 16;
        assert!(long.pending_events <= with_slack(short.pending_events), "{short:?} {long:?}");
        assert!(long.event_capacity <= with_slack(short.event_capacity), "{short:?} {long:?}");
        assert!(long.connections <= with_slack(short.connections), "{short:?} {long:?}");
    }
}

#[test]
fn a_clone_costs_no_more_later_in_a_run() {
    // A clone shares immutable data and copies the pending events, so their number approximates
    // the cost of a clone.
    let scenario = scenario("word-count", &["input.words.count=20_000"]);
    let fault_free = Scenario { faults: vec![], ..(*scenario).clone() };
    let mut run = Run::new(setup(&fault_free.into(), 1));
    let mut pending = Vec::new();
    for second in [2, 5, 10, 15, 19] {
        assert!(run.advance(Instant(second * 1_000_000_000 + 500_000_000)));
        pending.push(run.world().pending_events());
    }
    let limit = pending[0] + pending[0] / 2 + 8;
    assert!(pending.iter().all(|now| *now <= limit), "{pending:?}");
}
