//! Tests that targeted faults fire at exactly the specified moment and hit the specified target. A
//! second, fault-free world with a recording watcher runs identically up to the injection. Its
//! observations, not the trigger's own state, decide whether the moment was right.

use std::collections::BTreeSet;
use std::sync::Arc;

use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_cluster::observation::Observation;
use stormglass_engine::node::Node;
use stormglass_format::plan::Plan;
use stormglass_format::scenario::{
    ActionSpec, FaultSpec, Phase, ProtocolKind, ProtocolRole, Scenario,
};
use stormglass_generators::faults::{Precondition, phase_precondition, phase_trigger};
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::{FaultOutcome, RunOutcome};
use stormglass_scenarios::run::Setup;
use stormglass_scenarios::run::boot::{add_to_world, network_spec};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Span;
use stormglass_sim::watch::{Stamp, Watch, Watcher};
use stormglass_sim::world::World;
use stormglass_tests::runs::{self, assert_passes, setup};
use stormglass_topologies::Registry;
use stormglass_verdict::layout::ClusterLayout;

/// Builds a word count scenario with three coordinators and the given faults.
fn scenario(faults: &str) -> Arc<Scenario> {
    let text = format!(
        "name = 'aim'\ntopology.name = 'word-count'\ncluster.coordinators = 3\n\
         checkpoint.interval = '300ms'\ncluster.stores = 2\nstore.replication = 2\n\
         input = {{ rate = '2k/s', words = {{ count = 12000 }} }}\n{faults}"
    );
    let scenario = Scenario::parse(&text, "aim.toml");
    Arc::new(scenario.unwrap_or_else(|problem| panic!("{problem}")))
}

/// Watcher that records all observations.
#[derive(Clone, Debug, Default)]
struct Tap(Vec<(Stamp, Observation)>);

impl Watcher<Node> for Tap {
    fn on_observation(&mut self, at: Stamp, observation: &Observation) -> Watch {
        self.0.push((at, *observation));
        Watch::Continue
    }
}

/// A run whose first fault fired, and the observations up to that moment.
struct FaultRun {
    setup: Setup,
    outcome: RunOutcome,
    /// Observations up to and including the one that fired the trigger.
    history: Vec<(Stamp, Observation)>,
}

impl FaultRun {
    fn new(fault: &str, seed: u64) -> FaultRun {
        let scenario = scenario(&format!("[[fault]]\n{fault}"));
        let setup = setup(&scenario, seed);
        let outcome = setup.clone().run();
        assert_passes(&outcome);
        let resolved = outcome.plan.faults[0].resolved.clone().expect("its trigger fired");
        let Setup { scenario, topology, log, plan, .. } = &setup;
        let fault_free = Plan { faults: Vec::new(), ..plan.clone() };
        let places = ClusterLayout::new(scenario);
        let mut world = World::new(plan.seed, network_spec(scenario), Tap::default());
        add_to_world(&places, scenario, topology, log, &fault_free, &mut world);
        world.run_until(resolved.at + Span::nanos(1));
        let mut before = std::mem::take(&mut world.watcher_mut().0);
        before.truncate(resolved.observation.expect("it was no time") as usize);
        assert_eq!(before.last().expect("something fired it").0.time, resolved.at);
        FaultRun { setup, outcome, history: before }
    }

    fn fired(&self) -> (NodeId, Observation) {
        let (at, observation) = self.history.last().expect("something fired it");
        (at.node, *observation)
    }
    fn fault(&self) -> &FaultOutcome {
        &self.outcome.faults[0]
    }
    fn observations(&self) -> impl Iterator<Item = &Observation> {
        self.history.iter().map(|(_, observation)| observation)
    }
    /// Returns the worker to which a task was last assigned.
    fn worker(&self, wanted: TaskId) -> NodeId {
        let assigned = self.observations().filter_map(|observation| match *observation {
            Observation::Assigned { task, node, .. } if task == wanted => Some(node),
            _ => None,
        });
        assigned.last().expect("every task has a worker")
    }
    fn name(&self, node: NodeId) -> String {
        ClusterLayout::new(&self.setup.scenario).name(node)
    }
    fn tasks(&self) -> BTreeSet<TaskId> {
        (1..=self.setup.topology.tasks()).map(TaskId).collect()
    }

    /// Asserts that the plan, after a JSON round trip, reproduces the run exactly.
    fn assert_repeats(&self) {
        let json = self.outcome.plan.to_json();
        let plan =
            Plan::from_json(&json, "plan.json").unwrap_or_else(|problem| panic!("{problem}"));
        assert_eq!(plan, self.outcome.plan);
        let (registry, scenario) = (Registry::default(), &self.setup.scenario);
        let replayed = Setup::with_plan(scenario, &registry, &catalog::file, plan).unwrap().run();
        assert_eq!(replayed.digest, self.outcome.digest);
        assert_eq!(replayed, self.outcome);
    }
}

#[test]
fn the_leader_when_checkpoint_7_is_half_acknowledged() {
    let run = FaultRun::new(
        "on = { event = 'checkpoint-acked', checkpoint = 7, share = '50%' }\n\
         crash = { who = 'leader', down = '1s' }",
        3,
    );
    let seventh = CheckpointId(7);
    let acked = |observation: &Observation| match *observation {
        Observation::CheckpointAcked { checkpoint, task, .. } if checkpoint == seventh => {
            Some(task)
        }
        _ => None,
    };
    let (node, observation) = run.fired();
    assert!(acked(&observation).is_some(), "{observation:?}");
    let tasks: BTreeSet<TaskId> = run.observations().filter_map(acked).collect();
    assert_eq!(tasks.len(), run.tasks().len().div_ceil(2), "this one made it half");
    let leads = |(at, observation): &(Stamp, Observation)| {
        matches!(observation, Observation::Leads { .. }).then_some(at.node)
    };
    let leader = run.history.iter().rev().find_map(leads).expect("somebody leads");
    assert_eq!((run.name(leader), leader), (run.fault().target.0.clone(), node));
    assert_eq!(run.fault().part, Some(ProtocolRole::Leader));
    let phases = run.fault().phases.expect("it struck");
    assert_eq!(phases.phase_of(ProtocolKind::Checkpoint), Phase::HalfAcknowledged);
    assert_eq!(run.outcome.leaders.changes, 1, "another one leads");
    run.assert_repeats();
}

#[test]
fn the_worker_that_holds_the_last_barrier() {
    let run = FaultRun::new(
        "on = { event = 'cut', checkpoint = '5..9', left = 1 }\n\
         crash = { who = 'holder-of-last-barrier' }",
        5,
    );
    let (_, observation) = run.fired();
    let Observation::Cut { checkpoint: target, .. } = observation else {
        panic!("{observation:?}")
    };
    assert!((5..=9).contains(&target.0));
    let cut = |observation: &Observation| match *observation {
        Observation::Cut { checkpoint, task, .. } if checkpoint == target => Some(task),
        _ => None,
    };
    let cut: BTreeSet<TaskId> = run.observations().filter_map(cut).collect();
    let missing: Vec<TaskId> = run.tasks().difference(&cut).copied().collect();
    assert_eq!(missing.len(), 1, "the barrier has passed all others");
    assert_eq!(run.name(run.worker(missing[0])), run.fault().target.0);
    assert!(run.fault().took_effect);
    assert!(matches!(run.outcome.failovers()[..], [only] if only.checkpoint.is_some()));
    run.assert_repeats();
}

#[test]
fn the_sink_between_pre_commit_and_commit() {
    let run = FaultRun::new(
        "on = { phase = 'pre-committed', checkpoint = 6 }\ncrash = { who = 'pre-committed-sink' }",
        7,
    );
    let (_, observation) = run.fired();
    let Observation::PreCommitted { task, checkpoint: target, generation, .. } = observation else {
        panic!("{observation:?}")
    };
    let ended = |observation: &&Observation| match **observation {
        Observation::Published { task: publisher, checkpoint, .. } => {
            (publisher, checkpoint) == (task, target)
        }
        Observation::CheckpointCompleted { checkpoint, .. } => checkpoint >= target,
        _ => false,
    };
    assert_eq!(run.observations().find(ended), None, "it is not committed");
    assert_eq!(run.name(run.worker(task)), run.fault().target.0);
    let phases = run.fault().phases.expect("it struck");
    assert_eq!(phases.phase_of(ProtocolKind::Sink), Phase::PreCommitted);
    assert!(generation.0 == 1 && run.fault().took_effect);
    run.assert_repeats();
}

#[test]
fn what_comes_after_something_waits_for_it() {
    let run = FaultRun::new(
        "on = { event = 'published', of = 'publish', while = ['serving', 'committing'], nth = 2, \
         after = { event = 'raft-committed', by = 'follower', since = '40%' } }\n\
         pause = { who = 'other-worker', for = '300ms' }",
        2,
    );
    let since = Span::secs(6).scale(40, 100);
    let first = run.history.iter().position(|(at, observation)| {
        let committed = matches!(
            observation,
            Observation::Raft(stormglass_cluster::raft::RaftPoint::Committed { .. })
        );
        let late = at.time.since(stormglass_sim::time::Instant::ZERO) >= since;
        if !committed || !late {
            return false;
        }
        let name = run.name(at.node);
        let leads = run.history.iter().rev().find(|(other, observation)| {
            other.time <= at.time && matches!(observation, Observation::Leads { .. })
        });
        Some(name) != leads.map(|(leader, _)| run.name(leader.node))
    });
    let after = &run.history[first.expect("it came first") + 1..];
    let published =
        |observation: &Observation| matches!(observation, Observation::Published { .. });
    let times = after.iter().filter(|(_, observation)| published(observation)).count();
    assert!(published(&run.fired().1) && times >= 2, "{times}");
    assert_eq!(run.fault().target.0, "worker-1", "the sink system is no worker");
    run.assert_repeats();
}

/// Every enumerated pair of phase and role can be targeted. For phases that need no provocation,
/// each fault also finds the protocol in that phase. One run has all faults of a phase, and each
/// fault waits for another occurrence of the phase.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_every_aim_can_be_taken() {
    let fault_free = scenario("");
    let pause = || {
        let duration = stormglass_sim::units::Between::just(Span::millis(20));
        ActionSpec::Pause { duration }
    };
    let mut pairs = 0;
    for &phase in Phase::ALL {
        let aims = ProtocolRole::ALL.iter().filter_map(|part| phase_trigger(phase, *part));
        let mut faulty = (*fault_free).clone();
        for ((mut when, target), nth) in aims.zip(1..) {
            when.nth = stormglass_sim::units::Between::just(nth);
            faulty.faults.push(FaultSpec::once(when, pause(), target));
        }
        faulty.check().unwrap_or_else(|problem| panic!("{phase}: {problem}"));
        pairs += faulty.faults.len();
        if faulty.faults.is_empty() || provocation(phase_precondition(phase)).is_some() {
            continue;
        }
        let outcome = setup(&Arc::new(faulty), 11).run();
        assert_passes(&outcome);
        for fault in &outcome.faults {
            assert!(fault.took_effect, "{} at {phase}", fault.target);
            assert!(fault.phases.expect("it struck").contains(phase), "{} {fault:?}", fault.target);
        }
    }
    assert!(pairs > 100, "{pairs} pairs are few");
    assert_eq!(phase_trigger(Phase::Election, ProtocolRole::Leader), None, "nobody leads then");
    let (_, target) =
        phase_trigger(Phase::Aligning, ProtocolRole::Worker).expect("it concerns all workers");
    assert_eq!(target.to_string(), "holder-of-last-barrier");
}

/// Returns the operations and faults that provoke a phase which ordinary runs do not reach.
fn provocation(need: Precondition) -> Option<&'static str> {
    Some(match need {
        Precondition::Nothing | Precondition::Transactions | Precondition::StopWithSavepoint => {
            return None;
        }
        // Isolate the worker: a crash is detected at once through the broken connection, with no
        // observation in between.
        Precondition::WorkerLost => {
            "cluster.heartbeat-interval = '100ms'\ncluster.heartbeat-timeout = '500ms'\n\
             [[fault]]\nat = '40%'\nisolate = { who = 'worker-2', for = '3s' }"
        }
        Precondition::LeaderLost => {
            "[[fault]]\nat = '40%'\ncrash = { who = 'leader', down = '1s' }"
        }
        Precondition::Transfer => "[[operation]]\nat = '40%'\ntransfer = {}",
        Precondition::MembershipChange => {
            "[[operation]]\nat = '40%'\ncoordinators = { voters = [1, 2], learners = [3] }"
        }
        Precondition::CoordinatorLags => {
            "[raft]\nsnapshot-after = 20\n[[fault]]\nat = '40%'\n\
             crash = { who = 'follower', down = '2s' }"
        }
        Precondition::Rebalance => "[[operation]]\nat = '40%'\nrebalance = { workers = 3 }",
    })
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_every_phase_comes_when_it_is_provoked() {
    for &phase in Phase::ALL {
        let mut aims = ProtocolRole::ALL.iter().filter_map(|part| phase_trigger(phase, *part));
        let (Some(first), Some((_, target))) =
            (provocation(phase_precondition(phase)), aims.next())
        else {
            continue;
        };
        let text = format!(
            "{first}\n[[fault]]\non = {{ phase = '{phase}', since = '30%' }}\n\
             pause = {{ who = '{target}', for = '20ms' }}"
        );
        let outcome = setup(&scenario(&text), 4).run();
        assert_passes(&outcome);
        let fault = outcome.faults.last().expect("there is one");
        let phases = fault.phases.unwrap_or_else(|| panic!("{phase} never came"));
        assert!(phases.contains(phase), "{phases} and not {phase}");
    }
}

#[test]
fn power_is_lost_at_each_step_of_a_write_and_replays_alike() {
    for event in ["file-written", "file-renamed", "file-synced", "message-sent"] {
        let first = format!("{{ event = '{event}', by = 'store', since = '30%' }}");
        let fault =
            format!("fault=[{{ on = {first}, crash-machine = {{ who = 'it', down = '1s' }} }}]");
        let small = ["input.words.count=300", "input.rate=30/s", &fault];
        let mut run = setup(&runs::scenario("word-count", &small), 0);
        let outcome = run.clone().run();
        assert_eq!(
            (outcome.verdict.name(), &*outcome.faults[0].target.0),
            ("passed", "store"),
            "{event}"
        );
        run.plan = outcome.plan;
        assert_eq!(run.run().digest, outcome.digest, "{event}");
    }
}
