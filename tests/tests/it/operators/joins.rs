//! Joins and patterns under faults.

use stormglass_api::component::{Bolt, BoltContext, Outcome};
use stormglass_api::operators::pattern::Pattern;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_scenarios::outcome::Verdict;
use stormglass_sim::time::Span;
use stormglass_tests::runs::{assert_passes, scenario, setup, setup_with};
use stormglass_topologies::Registry;
use stormglass_topologies::visits::PageViews;

/// Joined tuples and partial matches are ordinary state: every mechanism that restores state
/// exactly restores them.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_joins_and_patterns_survive_with_every_mechanism() {
    for recovery in ["checkpoints", "micro-batches", "changelog", "active-replication"] {
        for name in ["ad-clicks", "card-fraud"] {
            let settings = [&*format!("recovery={recovery}"), "input.words.count=3000"];
            let outcome = setup(&scenario(name, &settings), 3).run();
            assert_passes(&outcome);
            assert!(outcome.published["publish"] > 100, "{name} with {recovery}");
        }
    }
}

/// Drops the timestamp of a match.
#[derive(Clone, Debug)]
struct DropTime;

impl Bolt for DropTime {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["visitor", "visits"]);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        cx.emit(&[tuple.values[0].clone(), tuple.values[2].clone()]);
        Ok(())
    }
}

/// Builds a topology that detects each visitor's last visit.
fn last_visits(with_time: bool) -> TopologyBuilder {
    let settings = PageViews { delay: Span::millis(300), visitors: 2_000, ..PageViews::default() };
    let mut builder = settings.builder("last-visits");
    let last = Pattern::begin("visit", |_| true).not_followed_by("another", |_| true);
    let last = last.within(Span::secs(3)).sorted().detect(&["visitor"], "time", &["page"]);
    builder.bolt("views", last, 2).fields("visits", &["visitor"]);
    builder.bolt("timeless", DropTime, 1).shuffle("views");
    builder.sink("publish", 1).shuffle(if with_time { "views" } else { "timeless" });
    builder.commutative_outputs();
    builder
}

/// A match on an absence has the time of the watermark that proved it. Publishing that time is
/// reported as output that does not follow from the input.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_the_time_of_an_absence_depends_on_the_run() {
    let registry = Registry::default()
        .with("last-visits", || last_visits(false))
        .with("with-time", || last_visits(true));
    let verdict = |topology: &str| {
        let topology = format!("topology.name={topology}");
        let settings = [&*topology, "topology.settings={}", "input.words.count=8000"];
        let outcome = setup_with(&scenario("page-views", &settings), &registry, 1).run();
        match outcome.verdict {
            Verdict::Failed => outcome.violations()[0].finding.name(),
            other => other.name(),
        }
    };
    assert_eq!(verdict("last-visits"), "passed");
    assert_eq!(verdict("with-time"), "outputs-depend-on-order");
}
