//! Tests of explanations, on a failure with a known cause.

use std::sync::Arc;

use stormglass_cluster::observation::Observation;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::catalog;
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::{Instant, Span};
use stormglass_topologies::Registry;

use super::chain::{ChainEvent, chain};
use super::critical::{FaultSensitivity, run_without_faults, test_faults};
use super::likelihood::{ForkResults, failure_curve, inevitable_from, points};
use super::state::{DebugTree, state};
use super::*;
use crate::planted_bugs;

/// A run with two faults: an irrelevant slow store, and a crash after which the planted bug makes a
/// worker resume one record too far.
fn setup() -> Setup {
    let text = r#"
        name = "explained"
        topology.name = "word-count"
        input = { rate = "500/s", words = { count = 5_000, vocabulary = 300 } }
        checkpoint = { interval = "1s" }
        [[fault]]
        at = "3s"
        slow-disk = { who = "store", factor = 2, for = "2s" }
        [[fault]]
        at = "5.5s"
        crash = { who = "worker-of:count" }
    "#;
    let scenario = Arc::new(Scenario::parse(text, "explained.toml").expect("a scenario"));
    let registry = Registry::default();
    let mut setup = Setup::new(&scenario, &registry, &catalog::file, 3).expect("a run");
    setup.bugs = vec![planted_bugs::find_engine_bug("restore-one-too-far").expect("it is planted")];
    setup
}

#[test]
fn the_chain_leads_from_the_fault_to_the_violation() {
    let setup = setup();
    let (outcome, chain) = chain(&setup, false);
    assert_eq!(outcome.digest, setup.run().digest, "listening changes nothing");
    let links = &chain.links;
    let index_of = |is: &dyn Fn(&ChainEvent) -> bool| links.iter().position(|link| is(&link.event));
    let crash = index_of(&|what| *what == ChainEvent::Fault(1)).expect("the crash is in it");
    let observed = |is: fn(&Observation) -> bool| {
        index_of(&|what| matches!(what, ChainEvent::Observed(seen) if is(seen)))
            .expect("it is in it")
    };
    let granted = observed(|seen| matches!(seen, Observation::Granted { .. }));
    let restored = observed(|seen| matches!(seen, Observation::Restored { .. }));
    let read = observed(|seen| matches!(seen, Observation::Executed { .. }));
    assert!(crash < granted && granted < restored && restored < read, "{links:#?}");
    // Each link comes after its predecessors, and the three observations depend on the crash.
    let mut from_crash = vec![false; links.len()];
    from_crash[crash] = true;
    for (at, link) in links.iter().enumerate() {
        assert!(link.predecessors.iter().all(|before| *before < at), "{links:#?}");
        from_crash[at] |= link.predecessors.iter().any(|before| from_crash[*before]);
    }
    assert!(from_crash[granted] && from_crash[restored] && from_crash[read], "{links:#?}");
    let message = links[read].message.as_ref().expect("a message brought the record");
    assert_eq!(message.name, "Service Records");
}

#[test]
fn the_critical_fault_is_the_one_without_which_it_passes() {
    let setup = setup();
    let outcome = setup.clone().run();
    let invariant = outcome.violations().first().expect("it fails").invariant();
    let mut runs = 0;
    let faults = test_faults(&setup, &outcome, invariant, || runs += 1);
    assert_eq!(runs, 6);
    assert_eq!(faults.iter().map(|needed| needed.fault).collect::<Vec<_>>(), [1, 2]);
    assert!(!faults[0].is_needed() && faults[1].is_needed());
    assert_eq!(faults[1].without, RerunResult::Passes);
    assert_eq!(run_without_faults(&setup, invariant), RerunResult::Passes);
}

#[test]
fn timing_matters_only_if_the_failure_is_gone_on_both_sides() {
    use RerunResult::{Passes, Same};
    let is_exact = |sooner, later| {
        FaultSensitivity { fault: 1, without: Passes, sooner, later }.is_timing_critical()
    };
    assert!(is_exact(Some(Passes), Some(Passes)) && is_exact(None, Some(Passes)));
    assert!(!is_exact(Some(Passes), Some(Same)) && !is_exact(None, None));
}

#[test]
fn futures_are_forked_at_the_moments_before_and_after_each_fault() {
    let setup = setup();
    let outcome = setup.clone().run();
    let violation = outcome.violations().first().expect("it fails");
    let at = points(&outcome, violation.at, 2);
    let crash = Instant(5_500_000_000);
    assert!(at.contains(&Instant(crash.nanos() - 1)) && at.contains(&(crash + Span::millis(1))));
    let curve = failure_curve(&setup, violation.invariant(), &at[at.len() - 2..], 2, || {});
    assert!(curve.iter().all(|chance| chance.same == 2), "{curve:?}");
}

#[test]
fn inevitable_is_what_fails_in_every_future_from_then_on() {
    let curve = |fails: &[u64]| -> Vec<ForkResults> {
        let chance = |(at, fails): (usize, &u64)| ForkResults {
            at: Instant(at as u64),
            forks: 4,
            same: *fails,
            other: 0,
        };
        fails.iter().enumerate().map(chance).collect()
    };
    assert_eq!(inevitable_from(&curve(&[0, 1, 4, 4])), Some(Instant(2)));
    assert_eq!(inevitable_from(&curve(&[0, 4, 1, 4])), Some(Instant(3)));
    assert_eq!(inevitable_from(&curve(&[4, 4, 4])), None, "it was from the start");
    assert_eq!(inevitable_from(&curve(&[0, 4, 3])), None);
}

#[test]
fn the_state_of_a_process_is_shown_at_any_moment() {
    let setup = setup();
    let at = |ms: u64| Instant(ms * 1_000_000);
    let text = state(&setup, at(5_000), "worker-1").expect("there is one").expect("it is up");
    assert!(text.starts_with("Worker(") && text.contains("(unchanged)"), "{text}");
    assert!(text.lines().count() < 1_200, "{} lines", text.lines().count());
    let crashed = setup.clone().run().plan.faults[1].resolved.clone().expect("it struck").target;
    assert_eq!(state(&setup, at(5_510), &crashed).expect("there is one"), None, "it is down");
    let problem = state(&setup, at(1), "worker-77").expect_err("there is none");
    assert!(problem.to_string().contains("there is no process `worker-77`"), "{problem}");
}

#[test]
fn what_debug_writes_is_read_and_cut() {
    let text = r#"Node { name: "a, {b", list: [1, 2, 3], map: {k1: V(1), k2: V(2)}, none: None }"#;
    assert_eq!(
        DebugTree::parse(text).render(None, 0),
        format!("{text}\n").replace("{k1: V(1), k2: V(2)}", "{ k1: V(1), k2: V(2) }")
    );
    let long: Vec<u64> = (1_000_000_000_000..1_000_000_000_020).collect();
    let shown = DebugTree::parse(&format!("{long:?}")).render(None, 0);
    assert!(shown.contains("1000000000007") && !shown.contains("1000000000008"), "{shown}");
    assert!(shown.contains("(12 more)"), "{shown}");
    let baseline = DebugTree::parse(&format!("A {{ old: {long:?}, n: 1 }}"));
    let now = DebugTree::parse(&format!("A {{ old: {long:?}, n: 2 }}"));
    assert_eq!(now.render(Some(&baseline), 0), "A {\n  old: (unchanged)\n  n: 2\n}\n");
    for odd in ["", "(", "}", "[1, ", "a: b: c", "\"", "a }, b"] {
        DebugTree::parse(odd);
    }
}

#[test]
fn a_message_is_put_into_words() {
    let message = DebugTree::parse(r#"CommitRefused { last_id: Some(2), why: Lost("A_b") }, Rest"#);
    assert_eq!(message.to_words(), r#"commit refused (last id 2, why lost "A_b")"#);
}
