//! Exactly-once invariants, tested over seeds, planted bugs, triggers and failing bolts.

use stormglass_cluster::observation::Observation;
use stormglass_format::budget::Name;
use stormglass_format::scenario::{FaultSpec, Scenario};
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::{Cause, RunOutcome};
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::Instant;
use stormglass_tests::runs::{assert_passes, scenario, setup, short};
use stormglass_topologies::Registry;
use stormglass_verdict::finding::{Finding, Invariant, Subject};

const NAMES: [&str; 3] = ["flight-delays", "word-count", "reference"];

/// Asserts the verdict and the other properties that every exactly-once outcome must have.
fn assert_sound(outcome: &RunOutcome) {
    assert_passes(outcome);
    assert!(outcome.effective_faults() * 2 > outcome.faults.len(), "{:#?}", outcome.faults);
    assert!(!outcome.restarts.is_empty(), "seed {} recovered from nothing", outcome.seed);
    assert!(outcome.checkpoints.completed > 0);
    let flow = &outcome.flow;
    assert_eq!(flow.read - flow.replayed, outcome.input.records, "each record was read");
    assert_restarts_disjoint(outcome);
}

fn assert_restarts_disjoint(outcome: &RunOutcome) {
    let mut previous_end = Instant::ZERO;
    for restart in &outcome.restarts {
        assert!(restart.began >= previous_end, "restarts overlap: {:#?}", outcome.restarts);
        previous_end = restart.end();
        assert!(previous_end <= outcome.ended);
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_short_runs_pass() {
    for name in NAMES {
        let scenario = scenario(name, short(name));
        for seed in 0..8 {
            assert_sound(&setup(&scenario, seed).run());
        }
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_whole_runs_pass() {
    for name in NAMES {
        let scenario = scenario(name, &[]);
        let mut effective: Vec<usize> = (100..103)
            .map(|seed| {
                let outcome = setup(&scenario, seed).run();
                assert_sound(&outcome);
                outcome.effective_faults()
            })
            .collect();
        effective.sort_unstable();
        let wanted = scenario.faults.len().min(5);
        assert!(effective[1] >= wanted, "{name} was disturbed too little: {effective:?}");
    }
}

#[test]
fn a_fault_free_run_publishes_what_the_input_calls_for() {
    for (name, outputs) in [("flight-delays", 2), ("word-count", 1), ("reference", 1)] {
        let mut fault_free = (*scenario(name, short(name))).clone();
        fault_free.faults.clear();
        let outcome = setup(&fault_free.into(), 0).run();
        assert_passes(&outcome);
        assert_eq!(outcome.restarts, []);
        assert_eq!(outcome.flow.replayed, 0);
        assert_eq!(outcome.published["publish"], outputs * outcome.input.records);
    }
}

#[test]
fn faults_change_when_things_are_published_and_not_what() {
    for name in NAMES {
        let faulty = scenario(name, short(name));
        let fault_free = Scenario { faults: vec![], ..(*faulty).clone() };
        let (faulty, fault_free) = (setup(&faulty, 9).run(), setup(&fault_free.into(), 9).run());
        assert_eq!(faulty.published, fault_free.published);
        assert_ne!(faulty.digest, fault_free.digest);
    }
}

#[test]
fn a_plan_keeps_its_operations_in_a_scenario_that_draws_settings() {
    let with_operation = scenario("word-count", &["operation=[{ at = '50%', savepoint = {} }]"]);
    let with_draws = scenario("word-count", &["random-knobs=20%"]);
    let plan = setup(&with_operation, 0).plan;
    let again = Setup::with_plan(&with_draws, &Registry::default(), &catalog::file, plan).unwrap();
    assert_eq!(again.scenario.operations.len(), 1);
}

/// Parses a fault from scenario TOML.
fn fault(toml: &str) -> FaultSpec {
    let text = format!(
        "name = \"x\"\ntopology.name = \"word-count\"\n\
         input = {{ rate = \"1k/s\", words = {{ count = 8000 }} }}\n[[fault]]\n{toml}"
    );
    let scenario = Scenario::parse(&text, "fault.toml");
    scenario.unwrap_or_else(|problem| panic!("{problem}")).faults.remove(0)
}

#[test]
fn a_trigger_is_exact_and_a_case_repeats_it() {
    for (event, nth) in [("checkpoint-acked", 11), ("pre-committed", 5), ("cut", 20)] {
        let mut scenario = (*scenario("word-count", short("word-count"))).clone();
        let toml = format!(
            "on = {{ event = \"{event}\", nth = {nth} }}\ncrash = {{ who = \"worker-of:count\" }}"
        );
        scenario.faults = vec![fault(&toml)];
        let scenario = std::sync::Arc::new(scenario);
        let first = setup(&scenario, 2).run();
        assert_passes(&first);
        let resolved = first.plan.faults[0].resolved.clone().expect("its trigger fired");
        assert_eq!(Some(resolved.at), first.faults[0].at);
        assert!(resolved.observation.is_some() && resolved.target.starts_with("worker-"));
        let case = first.plan.to_json();
        let plan = stormglass_format::plan::Plan::from_json(&case, "case.json").unwrap();
        assert_eq!(plan, first.plan);
        let registry = Registry::default();
        let again = Setup::with_plan(&scenario, &registry, &catalog::file, plan).unwrap().run();
        assert_eq!(again, first, "a plan with what became of it repeats the run");
    }
}

#[test]
fn a_plan_with_many_faults_repeats_it() {
    for name in NAMES {
        let scenario = scenario(name, short(name));
        let first = setup(&scenario, 12).run();
        let plan = first.plan.clone();
        let registry = Registry::default();
        let again = Setup::with_plan(&scenario, &registry, &catalog::file, plan).unwrap().run();
        assert_eq!(again, first);
    }
}

#[test]
fn one_fault_fewer_moves_no_other() {
    let whole = scenario("reference", short("reference"));
    let before = setup(&whole, 5).plan.faults;
    for left_out in 0..whole.faults.len() {
        let mut fewer = (*whole).clone();
        fewer.faults.remove(left_out);
        let mut rest = before.clone();
        rest.remove(left_out);
        assert_eq!(setup(&fewer.into(), 5).plan.faults, rest);
    }
}

#[test]
fn a_trigger_strikes_at_its_observation_and_not_later() {
    for nth in 2..5 {
        let mut scenario = (*scenario("word-count", short("word-count"))).clone();
        let toml = format!(
            "on = {{ event = \"checkpoint-completed\", nth = {nth} }}\n\
             crash = {{ who = \"coordinator\", down = \"1s\" }}"
        );
        scenario.faults = vec![fault(&toml)];
        let recorded = setup(&scenario.into(), 3).recording(|record| record.control_events = true);
        let outcome = recorded.run();
        assert_passes(&outcome);
        let fired_at = outcome.faults[0].at.expect("its trigger fired");
        let mut seen = outcome.control_events.iter().enumerate().filter(|(_, (_, observation))| {
            matches!(observation, Observation::CheckpointCompleted { .. })
        });
        let (index, (stamp, _)) = seen.nth(nth - 1).expect("it fired, so it was seen");
        assert_eq!(stamp.time, fired_at);
        // The crash is exact: the handler reports no further observation.
        let after =
            outcome.control_events[index + 1..].iter().find(|(at, _)| at.event == stamp.event);
        assert_eq!(after, None);
    }
}

/// User topologies whose bolt fails or panics.
mod own {
    use std::sync::Arc;

    use stormglass_api::component::{Bolt, BoltContext, ComponentError, Outcome};
    use stormglass_api::topology::builder::TopologyBuilder;
    use stormglass_api::topology::stream::Declarer;
    use stormglass_api::tuple::Tuple;
    use stormglass_format::scenario::InputSource;
    use stormglass_sim::units::{Rate, Text};
    use stormglass_tests::runs::setup_with;
    use stormglass_topologies::words::Words;

    use super::*;

    /// Forwards words, and fails or panics when `remaining` reaches zero.
    #[derive(Clone, Debug)]
    struct FailingBolt {
        panics: bool,
        remaining: u32,
    }

    impl Bolt for FailingBolt {
        fn declare(&self, declarer: &mut Declarer) {
            declarer.stream(&["word"]);
        }
        fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
            self.remaining = self.remaining.saturating_sub(1);
            assert!(!self.panics || self.remaining > 0, "cannot stand {}", tuple.values[0]);
            if self.remaining == 0 {
                return Err(ComponentError("too many words".to_string()));
            }
            cx.emit(tuple.values);
            Ok(())
        }
    }

    fn picky(panics: bool, remaining: u32) -> TopologyBuilder {
        let mut builder = TopologyBuilder::new("picky");
        builder.spout("words", Words, 2);
        builder.bolt("picky", FailingBolt { panics, remaining }, 2).shuffle("words");
        builder.sink("publish", 1).shuffle("picky");
        builder
    }

    fn run_picky(topology: fn() -> TopologyBuilder) -> RunOutcome {
        let words = InputSource::words(4_000, 500, 0.0);
        let rate = Rate::parse("1k/s").unwrap();
        let scenario = Arc::new(Scenario::new("picky", "picky", rate, words));
        setup_with(&scenario, &Registry::default().with("picky", topology), 21).run()
    }
    #[test]
    fn a_bolt_that_gives_up_now_and_then_only_costs_time() {
        // Each attempt fails at its 1,500th tuple. Checkpoints are more frequent than that.
        let outcome = run_picky(|| picky(false, 1_500));
        assert_passes(&outcome);
        assert_eq!(outcome.published["publish"], 4_000);
        assert!(!outcome.restarts.is_empty());
        let first = &outcome.restarts[0];
        assert!(
            matches!(first.reason, stormglass_scenarios::outcome::RestartReason::Suspected(..)),
            "{first:#?}"
        );
        assert_restarts_disjoint(&outcome);
    }

    #[test]
    fn a_bolt_that_always_gives_up_makes_no_progress() {
        let outcome = run_picky(|| picky(false, 1));
        let Some(reason) = outcome.inconclusive_reason() else { panic!("{:#?}", outcome.findings) };
        // No engine can get past a record that always fails, so the verdict names the record.
        assert_eq!(reason.cause, Cause::JobFailed);
        let Some((root, _)) = outcome.code_failure().unwrap().record else { panic!("{reason:?}") };
        assert_eq!(outcome.errors[0].record, root.to_string());
        assert_eq!(outcome.errors.len(), 1, "the first failure ends the run");
        assert_eq!(outcome.published["publish"], 0);
    }

    #[test]
    fn a_panic_names_component_record_and_seed() {
        let outcome = run_picky(|| picky(true, 700));
        let [violation] = outcome.violations() else { panic!("{:#?}", outcome.findings) };
        assert_eq!(violation.invariant(), Invariant::NoPanic);
        assert_eq!(violation.subject, Subject::Component(Name("picky".to_string())));
        let Finding::Panicked { message, seed: 21, executing: Some(_), .. } = &violation.finding
        else {
            panic!("{violation:?}")
        };
        assert!(message.0.contains("cannot stand"), "{message}");
    }
}

/// A micro-batch is read when it begins and committed as a whole. Until then its records wait in
/// the log.
#[test]
fn micro_batches_take_effect_once() {
    let outcome = |recovery: &str, seed| {
        let recovery = format!("recovery={recovery}");
        setup(&scenario("word-count", &["input.words.count=8000", &recovery]), seed).run()
    };
    for seed in 0..4 {
        let batches = outcome("micro-batches", seed);
        assert_passes(&batches);
        let continuous = outcome("checkpoints", seed);
        assert!(batches.flow.warm_up_lag > 2 * continuous.flow.warm_up_lag, "{:?}", batches.flow);
    }
}
