//! Runs whose faults exceed the fault budget. Such a run stalls or loses exactly the destroyed
//! data, reports that, and gives a proof. A violation that needs a fault outside the model makes it
//! inconclusive.

use std::sync::Arc;

use stormglass_format::budget::LossProof;
use stormglass_format::plan::{Plan, PlannedAction, PlannedFault, Trigger};
use stormglass_format::scenario::{
    EventKind, PlannedEventTrigger, Role, Scenario, Target, TriggerEvent,
};
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::record_outcomes::OutcomeRule;
use stormglass_scenarios::outcome::{Cause, InconclusiveReason, RunOutcome, Why};
use stormglass_scenarios::run::Setup;
use stormglass_sim::fault::DataLossKind;
use stormglass_sim::time::{Instant, Span};
use stormglass_studies::campaign::Next;
use stormglass_studies::failure::case::Case;
use stormglass_studies::failure::shrink::{ShrinkBudget, shrink};
use stormglass_studies::failure::signature::signature;
use stormglass_studies::planted_bugs::find_engine_bug;
use stormglass_tests::runs::assert_passes;
use stormglass_topologies::Registry;
use stormglass_verdict::finding::Invariant;

fn scenario(cluster: &str) -> Arc<Scenario> {
    let text = format!(
        r#"
        name = "losses"
        topology = {{ name = "word-count", parallelism = {{ words = 1, count = 2, publish = 1 }} }}
        input = {{ rate = "200/s", words = {{ count = 2000, vocabulary = 100 }} }}
        checkpoint.interval = "1s"
        phases = {{ faults = "1%..95%", recovery = "30s" }}
        {cluster}
        "#
    );
    Arc::new(Scenario::parse(&text, "losses.toml").unwrap_or_else(|problem| panic!("{problem}")))
}

fn fault_at(millis: u64, role: Role, number: u32, action: PlannedAction) -> PlannedFault {
    let trigger = Trigger::At(Instant::ZERO + Span::millis(millis));
    PlannedFault { trigger, action, target: Target::Member(role, number), resolved: None }
}

fn setup(scenario: &Arc<Scenario>, faults: &[PlannedFault]) -> Setup {
    let plan = Plan {
        version: 1,
        scenario: scenario.name.clone(),
        seed: 7,
        operations: Vec::new(),
        buggify_points: Vec::new(),
        faults: faults.to_vec(),
        forks: Vec::new(),
        trial: None,
    };
    let setup = Setup::with_plan(scenario, &Registry::default(), &catalog::file, plan);
    setup.unwrap_or_else(|problem| panic!("{problem}"))
}

/// Runs a scenario with exactly these faults.
fn run(scenario: &Arc<Scenario>, faults: &[PlannedFault]) -> RunOutcome {
    setup(scenario, faults).run()
}

fn out_of_budget(outcome: &RunOutcome) -> &InconclusiveReason {
    let reason = outcome.inconclusive_reason().unwrap_or_else(|| panic!("{:#?}", outcome.findings));
    assert_eq!(reason.cause, Cause::OutOfBudget, "{reason:?}");
    reason
}

/// Returns the invariant that only faults outside the model have violated, and their numbers.
fn excused(outcome: &RunOutcome) -> (Invariant, Vec<usize>) {
    let Why::OutsideModel { finding, faults } = &out_of_budget(outcome).why else {
        panic!("{:#?}", outcome.findings)
    };
    (finding.invariant(), faults.iter().map(|fault| fault.number).collect())
}

fn crash_for(millis: u64) -> PlannedAction {
    PlannedAction::Crash { down: Some(Span::millis(millis)) }
}

/// Returns faults that corrupt the start of a coordinator's log and then restart the coordinator,
/// so that it reads the log again.
fn corrupt_log(millis: u64, number: u32) -> [PlannedFault; 2] {
    let rot = PlannedAction::Rot { file: 0, bit: 300 };
    let crash = fault_at(millis + 10, Role::Coordinator, number, crash_for(500));
    [fault_at(millis, Role::Coordinator, number, rot), crash]
}

/// One coordinator with a corrupt log stays out while the other two continue. With two corrupt logs
/// the quorum is lost, and the run proves that this alone explains the missing output.
#[test]
fn a_quorum_that_is_destroyed_is_proved() {
    let three = scenario("cluster.coordinators = 3");
    let single = corrupt_log(3_000, 1);
    let outcome = run(&three, &single);
    assert_passes(&outcome);
    let rotten_logs = outcome.probes.iter().find(|(name, _)| *name == "log-rotten");
    assert!(rotten_logs.is_some_and(|(_, times)| *times > 5), "it is started again and again");
    let two = [single, corrupt_log(4_000, 2)].concat();
    let outcome = run(&three, &two);
    let InconclusiveReason { why, proofs, .. } = out_of_budget(&outcome);
    assert!(matches!(why, Why::Unfinished { .. }), "{why:?}");
    let [LossProof::Quorum { voters: 3, logs }] = &proofs[..] else { panic!("{proofs:?}") };
    let found: Vec<(&str, Option<usize>)> =
        logs.iter().map(|log| (log.who.0.as_str(), log.fault)).collect();
    assert_eq!(found, [("coordinator-1", Some(1)), ("coordinator-2", Some(3))]);
}

/// The only store loses its disk, and then a worker crashes and needs the checkpoint.
#[test]
fn the_only_copy_of_a_checkpoint_is_proved_to_be_gone() {
    let wipe = fault_at(5_100, Role::Store, 1, PlannedAction::Wipe {});
    let crash = fault_at(5_110, Role::Worker, 1, PlannedAction::Crash { down: None });
    let outcome = run(&scenario(""), &[wipe.clone(), crash.clone()]);
    let InconclusiveReason { why, proofs, .. } = out_of_budget(&outcome);
    assert!(matches!(why, Why::Unfinished { .. }), "{why:?}");
    let [LossProof::Checkpoint { copies, .. }] = &proofs[..] else { panic!("{proofs:?}") };
    let [copy] = &copies[..] else { panic!("{copies:?}") };
    assert_eq!(
        (copy.who.0.as_str(), copy.how, copy.fault),
        ("store", DataLossKind::Wiped, Some(1))
    );
    // The run survives with a second replica.
    let two = scenario("cluster.stores = 2\nstore.replication = 2");
    assert_passes(&run(&two, &[wipe, crash]));
}

/// The sink system loses its disk and its memory right after a sink has written output that nobody
/// has read yet. Exactly that output is lost.
#[test]
fn the_sink_systems_log_is_proved_to_be_gone() {
    let at_completion = |action| {
        let trigger = Trigger::On(PlannedEventTrigger::new(
            TriggerEvent::Observed(EventKind::CheckpointCompleted),
            4,
        ));
        let target = Target::Member(Role::SinkSystem, 1);
        PlannedFault { trigger, action, target, resolved: None }
    };
    let wipe = at_completion(PlannedAction::Wipe {});
    let outcome = run(&scenario(""), &[wipe, at_completion(crash_for(500))]);
    assert_eq!(excused(&outcome), (Invariant::Hazard, vec![1]));
    let proofs = &outcome.record_outcomes.rules[0].proofs;
    let [LossProof::Outputs { log }] = &proofs[..] else { panic!("{proofs:?}") };
    assert_eq!((log.who.0.as_str(), log.fault), ("sink-system", Some(1)));
    let missing = outcome.input.records - outcome.published["publish"];
    assert_eq!(outcome.record_outcomes.count(OutcomeRule::DestroyedOutputs), missing);
}

/// The proof of one loss does not excuse another: a planted bug still violates its invariant in a
/// run that is out of budget.
#[test]
fn what_is_wrong_stays_wrong_beyond_the_budget() {
    let three = scenario("cluster.coordinators = 3");
    let faults = [corrupt_log(3_000, 1), corrupt_log(4_000, 2)].concat();
    let mut setup = setup(&three, &faults);
    setup.bugs = vec![stormglass_connectors::kafka::bugs::VISIBLE_BEFORE_COMPLETE];
    let outcome = setup.run();
    let invariants: Vec<Invariant> =
        outcome.violations().iter().map(|violation| violation.invariant()).collect();
    assert_eq!(invariants.first(), Some(&Invariant::VisibleOnlyWhenComplete), "{invariants:?}");
    assert!(!invariants.contains(&Invariant::Progress), "{invariants:?}");
}

/// Returns a run of three coordinators with these faults and planted bugs.
fn with_three_coordinators(faults: &str, bugs: &[&str]) -> Setup {
    let scenario = scenario(&format!("cluster.coordinators = 3\nfault = [{faults}]"));
    let bugs = bugs.iter().map(|name| find_engine_bug(name).unwrap()).collect();
    Setup { bugs, ..stormglass_tests::runs::setup(&scenario, 0) }
}

const NEW_DISK: &str = "{ at = '3s', wipe-and-rejoin = { who = 'follower', down = '1s' } }";
const CRASH: &str = "{ at = '6s', crash = { who = 'worker-of:words' } }";

#[test]
fn a_violation_that_needs_a_fault_outside_the_model_names_that_fault() {
    let wipe = "{ at = '3s', wipe.who = 'coordinator-2' }, \
                { at = '3s', crash = { who = 'coordinator-2', down = '1s' } }";
    let on_trigger = "{ on = { event = 'checkpoint-completed', nth = 2 }, \
                      wipe-and-rejoin = { who = 'leader', down = '1s' } }";
    for (faults, numbers) in [
        (NEW_DISK, vec![1]),
        (&format!("{CRASH}, {NEW_DISK}"), vec![2]),
        (&format!("{NEW_DISK}, {}", NEW_DISK.replace("3s", "7s")), vec![1, 2]),
        (wipe, vec![1]),
        (on_trigger, vec![1]),
    ] {
        let setup = with_three_coordinators(faults, &[]);
        let outcome = setup.clone().run();
        let (invariant, named) = excused(&outcome);
        assert_eq!(named, numbers, "{faults}: {invariant}");
        let replayed = Setup { plan: outcome.plan.clone(), ..setup }.run();
        assert_eq!(replayed.findings, outcome.findings, "{faults}");
    }
}

#[test]
fn a_fault_outside_the_model_excuses_no_bug_that_fails_without_it() {
    let faults = format!("{NEW_DISK}, {CRASH}");
    for fail_fast in [false, true] {
        let setup = with_three_coordinators(&faults, &["restore-one-too-far"]);
        let outcome = Setup { fail_fast, ..setup }.run();
        assert_eq!(signature(&outcome).unwrap().id(), "legal-order at words");
        let mut violated = outcome.violations().iter().map(|violation| violation.invariant());
        assert!(violated.all(|invariant| invariant != Invariant::OneVote));
    }
}

/// The bug needs a restart, which the only fault causes. It does not need the empty disk.
#[test]
fn the_crash_that_comes_with_a_lost_disk_is_within_the_model() {
    let down = Span::secs(1);
    let fault = fault_at(5_300, Role::SinkSystem, 1, PlannedAction::WipeAndRejoin { down });
    let bugs = vec![find_engine_bug("restore-one-too-far").unwrap()];
    let outcome = Setup { bugs, ..setup(&scenario(""), &[fault]) }.run();
    assert_eq!(signature(&outcome).unwrap().id(), "legal-order at words");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_shrinking_stays_within_the_model() {
    let setup = with_three_coordinators(&format!("{NEW_DISK}, {CRASH}"), &["restore-one-too-far"]);
    let case = Case::new(&setup.scenario, &setup.clone().run()).unwrap();
    let budget = ShrinkBudget { runs: 60, jobs: 1 };
    let small =
        shrink(&case, &Registry::default(), &catalog::file, budget, &mut |_| Next::Continue);
    let small = small.unwrap();
    assert_eq!(small.signature.id(), "legal-order at words");
    assert!(small.case.plan.faults.iter().all(|fault| !fault.action.destroys()));
}
