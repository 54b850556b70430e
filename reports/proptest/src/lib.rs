//! Strategies for the faults and the cluster of a [`Simulation`].
//!
//! Combine them with your own strategy for the input. A failure then shrinks in all three, and
//! proptest's regression file replays it, because a run depends only on these values and its seed.
//! The tests that `stormglass new` writes have an example.

#![warn(missing_docs)]

use proptest::collection::{SizeRange, vec};
use proptest::prelude::*;
use proptest::sample::select;
use stormglass::prelude::*;
use stormglass::testing::TestRun;

/// The steps of a checkpoint and its commit, which a fault at a random time seldom hits.
const PHASES: &[&str] =
    &["barriers-travelling", "half-acknowledged", "pre-committed", "committing"];
const TARGETS: &[Target] =
    &[Target::Worker, Target::Leader, Target::Store, Target::SinkSystem, Target::Broker];

/// Returns fault plans with this number of faults, from all of which a correct job recovers. They
/// shrink towards one early crash of a worker.
pub fn faults(count: impl Into<SizeRange>) -> impl Strategy<Value = Vec<Fault>> {
    let time = || (1..=30_u64).prop_map(|tenths| Span::millis(100 * tenths));
    let action = prop_oneof![
        2 => Just(Action::Crash),
        1 => time().prop_map(Action::PowerLoss),
        1 => time().prop_map(Action::Pause),
        1 => time().prop_map(Action::Isolate),
    ];
    let target = prop_oneof![Just(Target::Worker), select(TARGETS)];
    let trigger = prop_oneof![
        (1..=99_u8).prop_map(Trigger::At),
        (select(PHASES), 1..=80_u8).prop_map(|(phase, since)| Trigger::Phase(phase, since)),
    ];
    // A sink that dies between the two phases of its commit must finish it after the restart.
    let in_commit = (1..=80_u8).prop_map(|since| Trigger::Phase("committing", since));
    let aim = prop_oneof![2 => (target, trigger), 1 => (Just(Target::PreCommittedSink), in_commit)];
    let fault = (action, aim);
    vec(fault.prop_map(|(action, (target, trigger))| Fault { action, target, trigger }), count)
}

/// Returns clusters of one to four workers. They shrink towards the smallest.
pub fn clusters() -> impl Strategy<Value = Cluster> {
    (1..=4_u16, select(&[1, 3, 5][..]), 1..=10_u64).prop_map(|(workers, coordinators, fifths)| {
        Cluster { workers, coordinators, checkpoint_interval: Span::millis(200 * fifths) }
    })
}

/// Runs one seed, and returns the run for assertions of your own. A fault that misses, such as one
/// in a phase that never comes, is no error.
///
/// # Errors
/// Fails the case with the report if the run violates an invariant or does not finish, as when a
/// bolt fails on a record in each attempt. The smallest such run is saved as a case.
pub fn check(simulation: &Simulation, seed: u64) -> Result<TestRun, TestCaseError> {
    simulation.run_as_property(seed).map_err(TestCaseError::fail)
}

#[cfg(test)]
mod tests {
    use proptest::test_runner::{Config, RngSeed, TestError, TestRunner};

    use super::*;

    /// Numbers the records, in state or in a variable that a restore resets.
    fn numbering(has_state: bool) -> TopologyBuilder {
        let (flow, mut seen) = (Dataflow::new("numbering"), 0);
        let number = move |_, count: &mut u32| {
            (*count, seen) = (*count + 1, seen + 1);
            if has_state { *count } else { seen }
        };
        let records = flow.spout::<u8>("records", 1);
        records.key_by(|_| 0).stateful_map("number", 1, number).sink("publish", 1);
        flow.finish()
    }

    type Case = (Vec<u8>, Vec<Fault>, Cluster);

    fn search(has_state: bool) -> Result<(), TestError<Case>> {
        let config = Config {
            cases: 40,
            failure_persistence: None,
            rng_seed: RngSeed::Fixed(1),
            max_shrink_iters: 400,
            ..Config::default()
        };
        let strategy = (vec(any::<u8>(), 1..30), faults(0..4), clusters());
        TestRunner::new(config).run(&strategy, |(records, faults, cluster)| {
            let simulation = Simulation::new(numbering(has_state));
            let run = check(&simulation.input(&records).faults(&faults).cluster(cluster), 0)?;
            prop_assert_eq!(run.records::<usize>("publish"), Vec::from_iter(1..=records.len()));
            Ok(())
        })
    }

    #[test]
    fn a_job_that_never_commits_fails_although_its_fault_misses() {
        let flow = Dataflow::new("failing");
        let fail = |_, _: &mut Context<u8>| Err(ComponentError::new("no"));
        flow.spout::<u8>("records", 1).process("fail", 1, fail).sink("publish", 1);
        let trigger = Trigger::Phase("committing", 50);
        let fault = Fault { action: Action::Crash, target: Target::Worker, trigger };
        assert!(check(&Simulation::new(flow.finish()).input(&[1_u8]).faults(&[fault]), 0).is_err());
    }

    #[test]
    fn a_correct_job_passes_and_a_failure_shrinks_in_its_input_and_its_faults() {
        search(true).unwrap();
        let Err(TestError::Fail(_, (records, faults, _))) = search(false) else {
            panic!("it passed")
        };
        assert!(records.len() <= 3 && faults.len() == 1, "{records:?} {faults:?}");
    }
}
