//! The run without faults against which recoveries are measured.

use std::sync::Arc;

use stormglass_format::scenario::Scenario;
use stormglass_scenarios::run::{Run, Setup};
use stormglass_sim::time::{Instant, Span};
use stormglass_topologies::Registry;

/// Asserts that the whole run without faults gives the same recoveries as the part that runs.
/// Returns the end of that part.
fn end_of_branch(topology: &str, fault: &str) -> Option<Instant> {
    let text = format!(
        "name = 'job'
        topology = {{ {topology} }}
        input = {{ rate = '20/s', words = {{ count = 3_000, vocabulary = 20 }} }}
        fault = [{{ at = '30s', {fault} }}]"
    );
    let settings: &[&str] = &[];
    let scenario = Arc::new(Scenario::parse_with(&text, "", settings).unwrap());
    let setup = Setup::new(&scenario, &Registry::default(), &|_| Err(String::new()), 1);
    let mut run = Run::new(setup.unwrap().recording(|record| record.recovery_time = true));
    run.advance(Instant::ZERO + Span::secs(30));
    let mut whole = run.clone();
    whole.finish_branch();
    run.advance(Instant::FAR);
    let end = run.compare_with_branch();
    let recoveries = run.finish().recoveries;
    assert!(!recoveries.is_empty());
    assert_eq!(recoveries, whole.finish().recoveries, "{topology}, {fault}");
    end
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_the_run_without_faults_ends_when_the_recoveries_are_determined() {
    let crash = "crash = { who = 'worker' }";
    let end = end_of_branch("name = 'word-count'", crash);
    assert!(end.is_some_and(|end| end < Instant::ZERO + Span::secs(75)), "{end:?}");
    end_of_branch("name = 'word-count'", "pause = { who = 'worker', for = '20s' }");
    end_of_branch("name = 'page-views', settings.window = '10s'", crash);
    end_of_branch("name = 'page-views'", crash);
}
