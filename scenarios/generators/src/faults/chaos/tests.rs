//! Tests of the random fault generators.

use std::collections::{BTreeMap, BTreeSet};

use crate::DrawScenario;
use proptest::prelude::*;
use stormglass_format::plan::{PlannedFault, Trigger};
use stormglass_format::scenario::{ActionKind, Role, Target};
use stormglass_scenarios::catalog;

use super::repertoire::templates;
use super::template::time_to_heal;
use super::*;
use crate::faults::tests::try_plan;

const LENGTH: Span = Span::secs(20);

/// Returns a scenario with a replicated cluster and the given generators.
fn with_chaos(chaos: &str) -> Scenario {
    let text = format!(
        "name = 'faulty'\ntopology.name = 'word-count'\n\
         input = {{ rate = '250/s', words = {{ count = 5_000 }} }}\n\
         cluster = {{ workers = 4, slots = 2, coordinators = '1..5', stores = 3 }}\n\
         store.replication = 2\n{chaos}"
    );
    Scenario::parse(&text, "faulty.toml").unwrap_or_else(|problem| panic!("{problem}"))
}

fn plan(scenario: &Scenario, seed: u64) -> Plan {
    try_plan(&scenario.drawn(seed), seed, LENGTH).unwrap()
}

/// Configurations that cover every generator whose faults heal within the window.
const GENERATORS: [&str; 10] = [
    "[[chaos]]\nsteady = { crash = '3s', pause = '2s', cut = '4s', wipe = '5s' }\n",
    "[[chaos]]\nattrition = { who = 'worker', kill = '2..6', leave = 1, live = '1s' }\n",
    "[[chaos]]\nburst = { mean = '3s' }\n",
    "[[chaos]]\ncascade = { mean = '4s' }\n",
    "[[chaos]]\nswizzle = { window = '2s..10s' }\n",
    "[[chaos]]\nrolling = { who = 'store', every = '1s..4s' }\n",
    "[[chaos]]\nswarm = { kinds = '10%..60%', each = '1..4' }\n",
    "[[chaos]]\nswarm = { kinds = '100%', each = '4', triggered = '0%' }\n",
    "[[chaos]]\naimed = {}\n",
    "[[chaos]]\nhandover = { times = 4 }\n[[operation]]\nat = '50%'\nsavepoint = {}\n",
];

/// Asserts the properties that every generated plan must have.
fn check(scenario: &Scenario, seed: u64) {
    let scenario = &scenario.drawn(seed);
    let plan = plan(scenario, seed);
    assert_eq!(plan, try_plan(scenario, seed, LENGTH).unwrap(), "the same seed, the same plan");
    assert_eq!(Plan::from_json(&plan.to_json(), "plan.json"), Ok(plan.clone()));
    let window = FaultWindow::new(scenario, LENGTH);
    let mut before = Plan { faults: Vec::new(), ..plan.clone() };
    for fault in plan.faults {
        if let Trigger::At(at) = fault.trigger {
            let healed = at + time_to_heal(&fault, scenario);
            assert!(window.start <= at && healed <= window.end, "{fault:?}");
        }
        let unnumbered = |role| matches!(role, Role::Store | Role::Broker);
        assert!(!matches!(fault.target, Target::Any(role) if !unnumbered(role)), "{fault:?}");
        assert_eq!(budget::check_budget(scenario, &before, &fault), Ok(()));
        before.faults.push(fault);
    }
}

proptest! {
    #![proptest_config(proptest::test_runner::Config::with_cases(64))]
    #[test]
    #[ignore = "slow: a few seconds"]
    fn medium_every_plan_is_admitted_and_lies_in_the_fault_phase(
        seed: u64,
        which in 0..=GENERATORS.len()
    ) {
        let chaos = GENERATORS.get(which).map_or(GENERATORS.concat(), ToString::to_string);
        check(&with_chaos(&chaos), seed);
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_the_shipped_storms_keep_their_guarantees() {
    for name in ["swarm", "aimed"] {
        let scenario = catalog::load(name, &[] as &[&str]).unwrap();
        (0..12).for_each(|seed| check(&scenario, seed));
    }
}

#[test]
fn handovers_strike_operations_and_cause_the_recoveries_that_they_wait_for() {
    let scenario = with_chaos(&GENERATORS[9].replace("times = 4", "times = 1"));
    let (mut operations, mut recoveries, mut alone) = (0, 0, 0);
    for seed in 0..200 {
        let faults = plan(&scenario, seed).faults;
        let half = Instant::ZERO + LENGTH.scale(1, 2);
        let is_near = |at: Instant| at.since(half).max(half.since(at)) <= Span::millis(30);
        operations += u32::from(faults.iter().filter_map(PlannedFault::at).any(is_near));
        alone += u32::from(faults.len() == 1);
        for fault in &faults {
            let Trigger::On(on) = &fault.trigger else { continue };
            if on.after.is_none()
                && trigger_points::precondition(on.event, &scenario) == Precondition::WorkerLost
            {
                recoveries += 1;
                let cause = (faults[0].action.kind(), faults[0].target.role());
                assert_eq!(cause, (ActionKind::Crash, Some(Role::Worker)), "{faults:?}");
                assert_eq!(faults[0].at(), on.since.map(|since| Instant::ZERO + since));
            }
        }
    }
    assert!(operations > 20 && recoveries > 40 && alone > 10, "{operations} {recoveries} {alone}");
}

/// Adding or removing a generator or a kind of fault changes no other fault.
#[test]
fn a_generator_more_disturbs_no_other() {
    let one = with_chaos(GENERATORS[0]);
    let two = with_chaos(&(GENERATORS[3].to_string() + GENERATORS[0]));
    let fewer = with_chaos("[[chaos]]\nsteady = { crash = '3s', cut = '4s', wipe = '5s' }\n");
    for seed in 0..50 {
        let harmless = |fault: &PlannedFault| !fault.action.destroys();
        let harmless_faults = |scenario: &Scenario| {
            let faults = plan(scenario, seed).faults.into_iter().filter(harmless);
            faults.collect::<Vec<_>>()
        };
        assert!(harmless_faults(&two).ends_with(&harmless_faults(&one)));
        let is_not_pause = |fault: &PlannedFault| fault.action.name() != "pause";
        assert_eq!(
            harmless_faults(&fewer),
            harmless_faults(&one).into_iter().filter(is_not_pause).collect::<Vec<_>>()
        );
    }
}

/// Every kind of fault occurs in many seeds and is absent from many others.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_kinds_differ_by_seed() {
    let scenario = with_chaos("[[chaos]]\nswarm = { kinds = '50%' }\n");
    let (mut seeds, mut none) = (BTreeMap::<&str, u32>::new(), 0);
    for seed in 0..400 {
        let faults = plan(&scenario, seed).faults;
        none += u32::from(faults.is_empty());
        let names: BTreeSet<&str> = faults.iter().map(|fault| fault.action.name()).collect();
        names.into_iter().for_each(|name| *seeds.entry(name).or_default() += 1);
    }
    assert_eq!(none, 0, "a seed is never without any kind");
    let window = FaultWindow::new(&scenario, LENGTH);
    let mut destructive = 0;
    for kind in ActionKind::ALL {
        let templates = templates(*kind, &window);
        let occurrences = seeds.get(kind.name()).copied().unwrap_or_default();
        // Destructive kinds compete for the few spare replicas.
        if templates.iter().all(|template| template.action.destroys()) {
            destructive += occurrences;
            continue;
        }
        assert!((100..300).contains(&occurrences), "{kind} is there in {occurrences} of 400 seeds");
    }
    assert!(destructive > 300, "{destructive}");
}

#[test]
fn the_first_seeds_crash_at_each_step_of_a_commit() {
    let scenario = catalog::load("aimed", &["chaos=[{commit-steps={}}]"]).unwrap();
    let step = |seed| match &plan(&scenario.drawn(seed), seed).faults.last()?.trigger {
        Trigger::On(on) => Some(on.event_name()),
        Trigger::At(_) => None,
    };
    assert_eq!(BTreeSet::from_iter((0..6).map(|seed| step(seed).unwrap())).len(), 5);
    assert_eq!(step(6), None);
}

/// Consecutive seeds enumerate all combinations. The next round repeats them with other random
/// values.
#[test]
#[ignore = "slow: many seeds"]
fn aimed_plans_are_enumerated() {
    let scenario = catalog::load("aimed", &[] as &[&str]).unwrap();
    let drawn = scenario.drawn(0);
    let all = aimed::combinations(&FaultWindow::new(&drawn, LENGTH));
    let names: BTreeSet<String> = all.iter().map(aimed::Combination::name).collect();
    let size = all.len() as u64;
    assert_eq!(names.len() as u64, size, "each aim is one of its own");
    let phases: BTreeSet<&str> =
        all.iter().filter(|aim| aim.on.is_phase()).map(|aim| aim.on.event_name()).collect();
    assert!(phases.len() > 20, "{phases:?}");
    assert!(size > 2_000, "{size}");
    let planned = |seed| try_plan(&drawn, seed, LENGTH).unwrap();
    let kind = |seed| planned(seed).faults.last().map(PlannedFault::kind);
    let few: BTreeSet<&str> = (0..40)
        .filter_map(|seed| match &planned(seed).faults.last()?.trigger {
            Trigger::On(on) => Some(on.event_name()),
            Trigger::At(_) => None,
        })
        .collect();
    assert!(few.len() > 20, "few seeds in a row have something of everything: {few:?}");
    for seed in [1, 7, 99] {
        assert_eq!(kind(seed), kind(seed + size));
        assert_ne!(planned(seed).faults, planned(seed + 1).faults);
        assert_ne!(planned(seed).faults, planned(seed + size).faults);
    }
}

/// At least `leave` machines are up at every instant.
#[test]
fn attrition_keeps_enough_machines_up() {
    let text = "[[chaos]]\nattrition = { who = 'worker', kill = 12, leave = 2, live = '500ms', \
                down = '1s..6s', backoff = '10%' }\n";
    let scenario = with_chaos(text);
    let mut most = 0;
    for seed in 0..200 {
        let faults = plan(&scenario, seed).faults;
        let down = |fault: &PlannedFault| {
            let (Trigger::At(at), Target::Member(role, number)) = (&fault.trigger, &fault.target)
            else {
                panic!("{fault:?}")
            };
            let machine = scenario.cluster.machine_of(*role, *number).1;
            (*at, *at + *fault.action.duration().unwrap(), machine)
        };
        let downs: Vec<_> = faults.iter().map(down).collect();
        for (at, ..) in &downs {
            let is_down = |(from, to, _): &&(Instant, Instant, u32)| from <= at && at < to;
            let machines: BTreeSet<u32> = downs.iter().filter(is_down).map(|d| d.2).collect();
            assert!(machines.len() <= 2, "seed {seed}: {machines:?} are down at {at}");
            most = most.max(machines.len());
        }
    }
    assert_eq!(most, 2, "several are down at once");
}

/// Isolations start in the first half of the period and heal in the second, so all overlap at its
/// midpoint.
#[test]
fn a_swizzle_has_a_middle() {
    let scenario = with_chaos("[[chaos]]\nswizzle = { window = '8s' }\n");
    let mut numbers = BTreeSet::new();
    for seed in 0..100 {
        let faults = plan(&scenario, seed).faults;
        let times: Vec<(Instant, Instant)> = faults
            .iter()
            .map(|fault| match fault.trigger {
                Trigger::At(at) => (at, at + *fault.action.duration().unwrap()),
                _ => panic!("{fault:?}"),
            })
            .collect();
        let latest = times.iter().map(|(from, _)| *from).max();
        let earliest = times.iter().map(|(_, to)| *to).min();
        assert!(latest <= earliest, "seed {seed}: {times:?}");
        numbers.insert(times.len());
    }
    assert!(numbers.len() > 5, "{numbers:?}");
}

#[test]
fn errors_are_reported() {
    let problem = |chaos: &str| {
        let text = format!(
            "name = 'wrong'\ntopology.name = 'word-count'\n\
             input = {{ rate = '250/s', words = {{ count = 5_000 }} }}\n{chaos}"
        );
        Scenario::parse(&text, "wrong.toml").unwrap_err()
    };
    let wrong = [
        "chance = '5%'",
        "steady = { crsh = '5s' }",
        "steady = { crash = '5ms' }",
        "attrition = { who = 'worker', kill = 2, leave = 4 }",
        "rolling = { who = 'client' }",
        "aimed = {}\nswizzle = { window = '2s' }",
        "burst = { mean = '2s', faults = '0..3' }",
        "cascade = { mean = '2s', within = '0s' }",
    ];
    let answers = wrong.map(|chaos| problem(&format!("[[chaos]]\n{chaos}")).to_string());
    let generators = Generator::NAMES.join(", ");
    insta::assert_snapshot!(answers.join("\n").replace(&generators, "[names]"), @r#"
    wrong.toml:4:1: this `[[chaos]]` has no generator
      |
    4 | [[chaos]]
      | ^^^^^^^^^
    help: generators are [names]
    wrong.toml:5:12: `crsh` is not an action
      |
    5 | steady = { crsh = '5s' }
      |            ^^^^
    help: did you mean `crash`?
    wrong.toml:5:20: 5ms is out of range for `crash`
      |
    5 | steady = { crash = '5ms' }
      |                    ^^^^^
    help: write at least 50ms
    wrong.toml:5:49: 4 of 4 machines stay up: none is left to fail
      |
    5 | attrition = { who = 'worker', kill = 2, leave = 4 }
      |                                                 ^
    help: lower `leave`, or choose another role
    wrong.toml:5:19: a client cannot be restarted: it is outside the cluster
      |
    5 | rolling = { who = 'client' }
      |                   ^^^^^^^^
    help: choose a role of the cluster, such as "worker"
    wrong.toml:6:1: `aimed` and `swizzle` are two generators
      |
    6 | swizzle = { window = '2s' }
      | ^^^^^^^
    help: write one `[[chaos]]` for each generator
    wrong.toml:5:33: 0..3 is out of range for `faults`
      |
    5 | burst = { mean = '2s', faults = '0..3' }
      |                                 ^^^^^^
    help: write 1 to 100
    wrong.toml:5:35: 0s is out of range for `within`
      |
    5 | cascade = { mean = '2s', within = '0s' }
      |                                   ^^^^
    help: write at least 1ns
    "#);
}
