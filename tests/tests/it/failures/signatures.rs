//! Each bug of a run has a signature of its own, and cases and shrinking keep the chosen one.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use stormglass_api::component::{Bolt, BoltContext, Outcome};
use stormglass_api::ids::{ComponentId, Root};
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_format::budget::Name;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::Instant;
use stormglass_studies::campaign::Next;
use stormglass_studies::failure::case::Case;
use stormglass_studies::failure::shrink::{ShrinkBudget, ShrunkCase, shrink};
use stormglass_studies::failure::signature::signature;
use stormglass_studies::planted_bugs;
use stormglass_tests::runs::setup_with;
use stormglass_topologies::Registry;
use stormglass_topologies::words::Words;
use stormglass_verdict::finding::{Finding, Subject, UserText, Violation, WrongRows};

#[derive(Clone, Debug)]
enum Counter {
    Correct,
    /// Goes wrong after a restart.
    InField(i64),
    /// Goes wrong at once.
    Shared(Arc<AtomicI64>),
    Panics,
}

impl Bolt for Counter {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word", "count"]);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let word = &tuple.values[0];
        let count = match self {
            Counter::Correct => 1,
            Counter::InField(count) => {
                *count += 1;
                *count
            }
            Counter::Shared(count) => count.fetch_add(1, Ordering::Relaxed),
            Counter::Panics => {
                let word = word.to_string();
                panic!("no count for {word:?} of length {}", word.len())
            }
        };
        cx.emit(&[word.clone(), Value::Int(count)]);
        Ok(())
    }
}

/// Returns a job with two branches: `left`, `below`, `left-out`, and `right`, `right-out`.
fn branches(left: Counter, below: Counter, right: Counter) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("branches");
    builder.spout("words", Words, 1);
    builder.bolt("left", left, 2).fields("words", &["word"]);
    builder.bolt("below", below, 1).fields("left", &["word"]);
    builder.sink("left-out", 1).shuffle("below");
    builder.bolt("right", right, 2).fields("words", &["word"]);
    builder.sink("right-out", 1).shuffle("right");
    builder
}

fn registry(topology: fn() -> TopologyBuilder) -> Registry {
    Registry::default().with("branches", topology)
}

fn setup(registry: &Registry, settings: &[&str], seed: u64) -> Setup {
    let text = "name = 'branches'
        topology.name = 'branches'
        input = { rate = '50/s', words = { count = 200 } }
        checkpoint.interval = '500ms'
        fault = [{ at = '40%..60%', crash = { who = 'worker-of:words' } }]";
    let scenario = Scenario::parse_with(text, "branches.toml", settings).unwrap();
    setup_with(&Arc::new(scenario), registry, seed)
}

/// Returns the sorted ids of a run's signatures.
fn ids(outcome: &RunOutcome, setup: &Setup) -> Vec<String> {
    let signatures = outcome.signatures(&setup.topology);
    let mut ids = Vec::from_iter(signatures.iter().map(|(signature, _)| signature.id()));
    ids.sort();
    ids
}

fn ids_of_run(setup: Setup) -> Vec<String> {
    ids(&setup.clone().run(), &setup)
}

fn in_fields() -> TopologyBuilder {
    branches(Counter::InField(0), Counter::InField(0), Counter::InField(0))
}

fn correct() -> TopologyBuilder {
    branches(Counter::Correct, Counter::Correct, Counter::Correct)
}

#[test]
fn two_operators_that_violate_one_invariant_have_two_signatures() {
    let at_different_times =
        || branches(Counter::Shared(Arc::default()), Counter::Correct, Counter::InField(0));
    for topology in [in_fields, at_different_times] {
        for seed in 0..2 {
            let found = ids_of_run(setup(&registry(topology), &[], seed));
            assert_eq!(found, ["repeatable at left", "repeatable at right"], "seed {seed}");
        }
    }
}

#[test]
fn two_sinks_that_violate_one_invariant_have_two_signatures() {
    let mut setup = setup(&registry(correct), &[], 0);
    setup.bugs = vec![planted_bugs::find_engine_bug("visible-before-complete").unwrap()];
    assert_eq!(
        ids_of_run(setup),
        ["visible-only-when-complete at left-out", "visible-only-when-complete at right-out"]
    );
}

#[test]
fn a_bug_hides_wrong_rows_only_downstream() {
    let registry = registry(|| branches(Counter::InField(0), Counter::Correct, Counter::Correct));
    let setup = setup(&registry, &["expected-rows={ left-out = 'none', right-out = 'none' }"], 0);
    assert_eq!(ids_of_run(setup), ["expected-rows at right-out", "repeatable at left"]);
}

#[test]
fn a_panic_has_one_signature_for_all_records() {
    let registry = registry(|| branches(Counter::Correct, Counter::Correct, Counter::Panics));
    for seed in 0..4 {
        let found = ids_of_run(setup(&registry, &[], seed));
        assert_eq!(found, ["no-panic at right (no count for of length N)"], "seed {seed}");
    }
}

#[test]
fn consequences_have_no_signature() {
    let setup = setup(&registry(correct), &[], 0);
    let mut outcome = setup.clone().run();
    let violation = |text: &&str| {
        let (name, place) = text.split_once(' ').unwrap();
        let finding = match name {
            "loss" => Finding::SkippedRecord { root: Root(1) },
            "field" => Finding::StateInField { component: ComponentId(0), root: Root(1) },
            hazard => Finding::HazardOccurred {
                hazard: Name(hazard.into()),
                component: ComponentId(0),
                rows: 1,
                example: WrongRows(Vec::new()),
                cause: UserText(String::new()),
            },
        };
        let subject = match place {
            "coordinator" => Subject::COORDINATOR,
            component => Subject::Component(Name(component.into())),
        };
        Violation { subject, finding, at: Instant::ZERO, events: Vec::new() }
    };
    let table: [(&[&str], &[&str]); 5] = [
        (&["field left", "loss left", "loss left-out"], &["repeatable at left"]),
        (&["loss coordinator", "field left"], &["no-loss at coordinator"]),
        (&["loss left", "loss coordinator"], &["no-loss at coordinator", "no-loss at left"]),
        (&["loss below", "loss left"], &["no-loss at below", "no-loss at left"]),
        (
            &["ttl left-out", "sink-key left-out", "ttl left-out"],
            &["hazard at left-out (sink-key)", "hazard at left-out (ttl)"],
        ),
    ];
    for (found, expected) in table {
        outcome.findings.violations = found.iter().map(violation).collect();
        assert_eq!(ids(&outcome, &setup), expected, "{found:?}");
    }
}

fn shrunk(case: &Case, registry: &Registry) -> Result<ShrunkCase, String> {
    let budget = ShrinkBudget { runs: 40, jobs: 1 };
    shrink(case, registry, &catalog::file, budget, &mut |_| Next::Continue)
        .map_err(|problem| problem.to_string())
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_case_and_its_shrinking_keep_the_leading_failure() {
    let both = registry(in_fields);
    let setup = setup(&both, &[], 0);
    let mut outcome = setup.clone().run();
    let second = outcome.signatures(&setup.topology).remove(1).0;
    outcome.lead_with(&second, &setup.topology);
    let json = Case::new(&setup.scenario, &outcome).unwrap().to_json();
    let case = Case::from_json(&json, "case.json").unwrap();
    assert_eq!(case.header.signature().as_ref(), Some(&second));
    let replayed = case.setup(&both, &catalog::file).unwrap().run();
    assert_eq!(signature(&replayed).as_ref(), Some(&second));
    let small = shrunk(&case, &both).unwrap();
    assert!(small.shrinkage.after.records < small.shrinkage.before.records);
    assert_eq!(small.case.header.signature().as_ref(), Some(&second));

    // A case without a component still opens, and is about the first failure.
    let older = json.replace(&format!("\"component\": \"{}\",", second.component), "");
    let older = Case::from_json(&older, "case.json").unwrap();
    assert_ne!(shrunk(&older, &both).unwrap().signature, second);

    // A failure that no longer occurs is not replaced with another one.
    let mut fixed = case;
    fixed.header.component = Some("words".into());
    assert!(shrunk(&fixed, &both).unwrap_err().contains("when it was recorded"));
}
