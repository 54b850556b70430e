//! Tests of the fault plans that seeds draw from a scenario.

use crate::DrawScenario;
use stormglass_format::json;
use stormglass_format::plan::Resolved;
use stormglass_format::scenario::{Role, Scenario, Target};
use stormglass_scenarios::catalog;
use stormglass_sim::draw::{Draw, RandomStream, Rng};
use stormglass_sim::settings::SettingsValue;
use stormglass_sim::time::Span;
use stormglass_topologies::Registry;

use super::*;

const NONE: &[&str] = &[];

fn reference() -> Scenario {
    catalog::load("reference", NONE).unwrap()
}

/// Plans for a word count. Only the chaos `systems` reads the topology.
pub(super) fn try_plan(scenario: &Scenario, seed: u64, duration: Span) -> Result<Plan, Diagnostic> {
    let topology = stormglass_topologies::words::topology().build().unwrap();
    super::plan(scenario, &topology, seed, duration)
}

fn plan(scenario: &Scenario, seed: u64) -> Plan {
    try_plan(scenario, seed, Span::secs(60)).unwrap()
}

#[test]
fn a_plan_is_a_function_of_scenario_and_seed() {
    assert_eq!(plan(&reference(), 7), plan(&reference(), 7));
    assert_ne!(plan(&reference(), 7).faults, plan(&reference(), 8).faults);
    insta::assert_snapshot!(plan(&reference(), 7).to_json(), @r#"
    {
      "version": 1,
      "scenario": "reference",
      "seed": "7",
      "faults": [
        {
          "trigger": {
            "at": "14.203855671s"
          },
          "action": {
            "crash": {}
          },
          "target": "worker-2"
        },
        {
          "trigger": {
            "on": {
              "event": "checkpoint-triggered",
              "nth": 11
            }
          },
          "action": {
            "crash": {}
          },
          "target": "worker-of:count"
        },
        {
          "trigger": {
            "at": "26.15565353s"
          },
          "action": {
            "isolate": {
              "for": "9.632750489s"
            }
          },
          "target": "worker-2"
        },
        {
          "trigger": {
            "at": "34.430796503s"
          },
          "action": {
            "crash": {
              "down": "2s"
            }
          },
          "target": "leader"
        },
        {
          "trigger": {
            "at": "37.327961852s"
          },
          "action": {
            "slow-disk": {
              "factor": 261,
              "for": "5.648457123s"
            }
          },
          "target": "store"
        },
        {
          "trigger": {
            "at": "43.76880245s"
          },
          "action": {
            "pause": {
              "for": "7.564409758s"
            }
          },
          "target": "worker-1"
        },
        {
          "trigger": {
            "at": "47.623268649s"
          },
          "action": {
            "crash": {}
          },
          "target": "worker-2"
        }
      ]
    }
    "#);
}

#[test]
fn one_fault_fewer_changes_no_other() {
    let whole = plan(&reference(), 7);
    for removed in 0..whole.faults.len() {
        let mut scenario = reference();
        scenario.faults.remove(removed);
        let mut expected = whole.clone();
        expected.faults.remove(removed);
        assert_eq!(plan(&scenario, 7), expected);
    }
}

#[test]
fn identical_faults_are_drawn_independently() {
    let mut scenario = reference();
    scenario.faults = vec![scenario.faults[0].clone(); 3];
    let faults = plan(&scenario, 7).faults;
    assert!(faults[0].trigger != faults[1].trigger && faults[1].trigger != faults[2].trigger);
}

#[test]
fn everything_drawn_lies_in_its_range() {
    let scenario = reference();
    let window = scenario.phases.fault_window(Span::secs(60));
    let mut workers = std::collections::BTreeSet::new();
    for seed in 0..300 {
        for (spec, fault) in scenario.faults.iter().zip(plan(&scenario, seed).faults) {
            match (&spec.when, fault.trigger) {
                (TriggerSpec::On(on), Trigger::On(drawn)) => {
                    assert!((on.nth.min..=on.nth.max).contains(&drawn.nth));
                }
                (_, Trigger::At(at)) => {
                    let since = at.since(Instant::ZERO);
                    assert!(window.min <= since && since <= window.max);
                }
                other => panic!("{other:?}"),
            }
            match (spec.action.duration(), fault.action.duration()) {
                (Some(range), Some(drawn)) => {
                    assert!((range.min..=range.max).contains(drawn));
                }
                (range, drawn) => assert!(range.is_none() && drawn.is_none()),
            }
            if spec.target == Target::Any(Role::Worker) {
                workers.insert(fault.target);
            }
        }
    }
    assert_eq!(workers.len(), 4, "every worker is hit");
}

#[test]
fn a_link_has_two_machines() {
    let text = r#"
        name = "links"
        topology.name = "word-count"
        input = { rate = "1k/s", words = { count = 60_000 } }
        cluster = { workers = 2, slots = 2 }
        [[fault]]
        at = "fault-phase"
        cut = { from = "worker", to = "worker", for = "1s..2s" }
        [[fault]]
        at = "fault-phase"
        slow-link = { from = "worker", to = "worker-2", extra = "100ms", for = "2s" }
        [[fault]]
        at = "fault-phase"
        cut = { from = "supervisor-1", to = "worker", for = "2s", symmetric = false }
    "#;
    let scenario = Scenario::parse(text, "links.toml").unwrap();
    for seed in 0..100 {
        for fault in plan(&scenario, seed).faults {
            let machine = |target: &Target| match target {
                Target::Member(role, number) => scenario.cluster.machine_of(*role, *number),
                other => panic!("{other}"),
            };
            assert_ne!(machine(&fault.target), machine(fault.action.to().unwrap()));
        }
    }
}

/// Returns a scenario with the given faults and operations, and a fault phase from 12 s to 48 s.
fn with_faults(blocks: &str) -> Scenario {
    let text = format!(
        "name = 'faulty'\ntopology.name = 'word-count'\ncluster.coordinators = '1..7'\n\
         input = {{ rate = '1k/s', words = {{ count = 60_000 }} }}\n{blocks}"
    );
    Scenario::parse(&text, "faulty.toml").unwrap_or_else(|problem| panic!("{problem}"))
}

fn times(plan: &Plan) -> Vec<Instant> {
    let at = |fault: &PlannedFault| match &fault.trigger {
        Trigger::At(at) => *at,
        other => panic!("{other:?}"),
    };
    plan.faults.iter().map(at).collect()
}

#[test]
fn repetitions_are_drawn_independently() {
    let crash = "[[fault]]\nat = 'fault-phase'\ncrash = { who = 'leader', down = '1s..2s' }\n";
    let once = with_faults(crash);
    let often = with_faults(&crash.replace("\ncrash", "\ntimes = '3..5'\ncrash"));
    let mut numbers = std::collections::BTreeSet::new();
    for seed in 0..50 {
        let plan = plan(&often, seed);
        let mut drawn = times(&plan);
        numbers.insert(drawn.len());
        drawn.sort();
        drawn.dedup();
        assert_eq!(drawn.len(), plan.faults.len(), "each has a time of its own");
        assert_eq!(plan.faults[0], self::plan(&once, seed).faults[0]);
    }
    assert_eq!(Vec::from_iter(numbers), [3, 4, 5]);
}

#[test]
fn a_periodic_fault_repeats_until_the_window_ends() {
    let pause = "pause = { who = 'worker', for = '1s' }";
    let every = with_faults(&format!("[[fault]]\nat = '12s'\nevery = '2s..4s'\n{pause}"));
    for seed in 0..50 {
        let drawn = times(&plan(&every, seed));
        assert_eq!(drawn[0], Instant::ZERO + Span::secs(12));
        for pair in drawn.windows(2) {
            let apart = pair[1].since(pair[0]);
            assert!((Span::secs(2)..=Span::secs(4)).contains(&apart), "{apart}");
        }
        let last = *drawn.last().unwrap();
        assert!((Span::secs(44)..=Span::secs(48)).contains(&last.since(Instant::ZERO)), "{last}");
    }
    let three = with_faults(&format!("[[fault]]\nat = '12s'\ntimes = 3\nevery = '2s'\n{pause}"));
    let seconds = [12, 14, 16].map(|s| Instant::ZERO + Span::secs(s));
    assert_eq!(times(&plan(&three, 1)), seconds);
}

/// Gaps of a Poisson process are exponential, so their mean and standard deviation both equal the
/// configured mean.
#[test]
fn poisson_faults_have_exponential_gaps() {
    let poisson = |also: &str| {
        with_faults(&format!(
            "[[fault]]\nat = 'fault-phase'\npoisson = '2s'\n{also}pause = {PAUSED}"
        ))
    };
    let (endless, few) = (poisson(""), poisson("times = 4\n"));
    let (mut gaps, mut injected) = (Vec::new(), 0);
    for seed in 0..400 {
        let drawn = times(&plan(&endless, seed));
        injected += drawn.len();
        let mut before = Instant::ZERO + Span::secs(12);
        for at in &drawn {
            gaps.push(at.since(before).as_secs_f64());
            assert!(*at <= Instant::ZERO + Span::secs(48), "{at}");
            before = *at;
        }
        let first: Vec<Instant> = drawn.into_iter().take(4).collect();
        assert_eq!(times(&plan(&few, seed)), first, "seed {seed}");
    }
    // A window of 36 s gives 18 faults per seed on average.
    assert!((7_000..7_400).contains(&injected), "{injected}");
    // The end of the window cuts off long gaps more often than short ones.
    let mean = gaps.iter().sum::<f64>() / gaps.len() as f64;
    let square = gaps.iter().map(|gap| gap * gap).sum::<f64>() / gaps.len() as f64;
    let deviation = (square - mean * mean).sqrt();
    assert!((1.8..2.0).contains(&mean) && (1.75..2.0).contains(&deviation), "{mean} {deviation}");
    let short_share = gaps.iter().filter(|gap| **gap < 0.2).count() as f64 / gaps.len() as f64;
    assert!(
        (0.085..0.11).contains(&short_share),
        "{short_share} are less than a tenth of the mean"
    );
}
const PAUSED: &str = "{ who = 'worker', for = '1s' }";

#[test]
fn a_fault_is_there_in_its_share_of_seeds() {
    let crash =
        |chance| format!("[[fault]]\nat = 'fault-phase'\n{chance}\ncrash = {{ who = 'worker' }}");
    let (always, some) = (with_faults(&crash("")), with_faults(&crash("chance = '30%'")));
    let mut occurrences = 0;
    for seed in 0..1_000 {
        let faults = plan(&some, seed).faults;
        occurrences += faults.len();
        assert!(faults.is_empty() || faults == plan(&always, seed).faults);
    }
    assert!((250..350).contains(&occurrences), "{occurrences}");
}

#[test]
fn run_time_targets_stay_unresolved() {
    let scenario = with_faults(
        "[[fault]]\nat = 'fault-phase'\ncut = { from = 'leader', to = 'follower', for = '2s' }\n\
         [[fault]]\non = { event = 'raft-appended', nth = '5..9' }\ntimes = 2\n\
         crash-machine = { who = 'it', down = '1s' }\n\
         [[fault]]\nat = 'fault-phase'\nisolate = { who = 'leader', for = '2s', ways = 'in' }\n\
         [[fault]]\nat = 'fault-phase'\n\
         drift-clock = { who = 'coordinator', by = '-5%..5%', for = '2s' }",
    );
    let mut followers = std::collections::BTreeSet::new();
    for seed in 0..100 {
        let drawn = scenario.drawn(seed);
        let faults = plan(&drawn, seed).faults;
        assert_eq!((&faults[0].target, &faults[1].target), (&Target::Leader, &Target::Reporter));
        let Some(Target::Follower(Some(number))) = faults[0].action.to() else { panic!() };
        assert!(*number <= u32::from(drawn.cluster.coordinators.max - 1).max(1));
        followers.insert(*number);
        let kinds: Vec<String> = faults.iter().map(PlannedFault::kind).collect();
        let point = "crash-machine it at raft-appended";
        let clock = "drift-clock coordinator";
        let expected = ["cut leader to follower", point, point, "isolate leader inbound", clock];
        assert_eq!(kinds, expected);
    }
    assert_eq!(Vec::from_iter(followers), [1, 2, 3, 4, 5, 6]);
}

#[test]
fn operations_are_planned_in_the_order_of_time() {
    let scenario = with_faults(
        "[[operation]]\nat = '60%..70%'\nrebalance = { workers = 2 }\n\
         [[operation]]\nat = '20%..30%'\nleave = { who = 'supervisor-3' }\n\
         [[operation]]\nat = '45s'\ntransfer = {}\n",
    );
    let plan = plan(&scenario, 7);
    let names: Vec<&str> = plan.operations.iter().map(|o| o.operation.name()).collect();
    assert_eq!(names, ["leave", "rebalance", "transfer"]);
    assert_eq!(plan.operations[2].at, Instant::ZERO + Span::secs(45));
    assert_eq!(Plan::from_json(&plan.to_json(), "plan.json"), Ok(plan.clone()));
    let first = json::to_line(&plan.operations[0].write());
    let leaves = r#"{"at":"14.525646491s","operation":{"leave":{"who":"supervisor-3"}}}"#;
    assert_eq!(first, leaves);
    insta::assert_snapshot!(try_plan(&scenario, 7, Span::secs(30)).unwrap_err(), @r#"
    faulty.toml:12:6: the operation may come after the end of an input of 30s
       |
    12 | at = '45s'
       |      ^^^^^
    "#);
}

#[test]
fn an_absolute_time_lies_in_the_fault_phase() {
    let text = "name = 'early'\ntopology.name = 'word-count'\n\
        input = { rate = '1k/s', words = { count = 60_000 } }\n\
        [[fault]]\nat = '5s..20s'\ncrash = { who = 'worker' }\n";
    let scenario = Scenario::parse(text, "early.toml").unwrap();
    assert!(try_plan(&scenario, 1, Span::secs(25)).is_ok());
    insta::assert_snapshot!(try_plan(&scenario, 1, Span::secs(60)).unwrap_err(), @r#"
    early.toml:5:6: faults must fall between 12s and 48s; the input lasts 60s
      |
    5 | at = '5s..20s'
      |      ^^^^^^^^^
    help: move it, or set `phases.faults`
    "#);
}

#[test]
fn a_plan_survives_json() {
    // `general` has no faults of its own.
    for entry in catalog::list().iter().filter(|entry| entry.name != "general") {
        let scenario = catalog::load(entry.name, NONE).unwrap();
        let mut plan = try_plan(&scenario, u64::MAX - 1, Span::secs(100)).unwrap();
        let (at, target) = (Instant(12_345_678_901), "worker-2".to_string());
        plan.faults[0].resolved = Some(Resolved { at, target, observation: Some(7) });
        assert_eq!(Plan::from_json(&plan.to_json(), "plan.json"), Ok(plan));
    }
}

#[test]
fn a_wrong_plan_is_refused() {
    let read = |json: &str| Plan::from_json(json, "plan.json").unwrap_err();
    let newer = read(r#"{ "version": 2, "faults": "changed since" }"#).to_string();
    assert!(newer.starts_with("plan.json: this file was written by a newer Stormglass"), "{newer}");
    assert_eq!(read(r#"{ "name": "not a plan" }"#).message, "unknown key `name`");
    assert_eq!(read("name = 'toml'").message, "this is not a plan: it is not JSON");
    insta::assert_snapshot!(read("{"), @r#"
    plan.json:1:2: expected a key in quotes
      |
    1 | {
      |  ^
    "#);
    insta::assert_snapshot!(read(
        "{\"version\": 1, \"scenario\": \"x\", \"seed\": \"0xzz\", \"faults\": []}"
    ), @r#"
    plan.json:1:41: `0xzz` is not a seed
      |
    1 | {"version": 1, "scenario": "x", "seed": "0xzz", "faults": []}
      |                                         ^^^^^^
    help: write a number below 2^64, such as 7 or 0x2a
    "#);
    insta::assert_snapshot!(read(
        "{\"version\": 1, \"scenario\": \"x\", \"seed\": \"0x2a\", \"faults\": [\n  {\
         \"trigger\": {\"at\": \"12 sec\"}, \"action\": {\"crash\": {}}, \
         \"target\": \"worker-1\"}\n]}"
    ), @r#"
    plan.json:2:22: `sec` is not a unit of duration
      |
    2 |   {"trigger": {"at": "12 sec"}, "action": {"crash": {}}, "target": "worker-1"}
      |                      ^^^^^^^^
    help: write a duration such as "2s"; units are ns, us, ms, s, m, min, h, d
    "#);
}

#[test]
fn draws_never_change() {
    let mut draw = RandomStream::new(0x5106_61a5, &[1, 2]);
    let words: Vec<String> = (0..3).map(|_| format!("{:016x}", draw.next_u64())).collect();
    insta::assert_snapshot!(words.join(" "), @"50b2ecd49f4b6b49 d7ebdac088c96632 3e4243f93d270ccd");
    let mut seen = [0; 5];
    (0..5_000).for_each(|_| seen[draw.below(5) as usize] += 1);
    assert!(seen.iter().all(|n| (850..1_150).contains(n)), "{seen:?}");
}

#[test]
fn a_trigger_is_drawn_and_written_with_all_its_conditions() {
    let head = "name = 'mine'\ntopology.name = 'word-count'\n\
                input = { rate = '1k/s', words.count = 1000 }";
    let text =
        "[[fault]]\non = { event = \"cut\", checkpoint = \"3..9\", left = 1, since = \"20%..40%\", \
                after = { event = \"leads\", nth = \"1..5\", by = \"coordinator-1\" } }\n"
            .to_string() + "crash = { who = \"worker\" }";
    let scenario = Scenario::parse(&format!("{head}\n{text}"), "mine.toml").unwrap();
    let mut drawn = std::collections::BTreeSet::new();
    for seed in 0..50 {
        let plan = try_plan(&scenario.drawn(seed), seed, Span::secs(60)).unwrap();
        let json = plan.to_json();
        assert_eq!(Plan::from_json(&json, "x").unwrap_or_else(|p| panic!("{p}")), plan, "{json}");
        let Trigger::On(on) = &plan.faults[0].trigger else { panic!("{json}") };
        let since = on.since.unwrap();
        assert!(Span::secs(12) <= since && since <= Span::secs(24));
        drawn.insert((on.checkpoint.unwrap(), on.after.as_ref().unwrap().nth));
    }
    assert!(drawn.iter().all(|(cp, nth)| (3..=9).contains(cp) && (1..=5).contains(nth)));
    assert!(drawn.len() > 15, "each is drawn for itself: {drawn:?}");
}

proptest::proptest! {
    #[test]
    fn no_corrupt_scenario_panics(cut in 0..2_000usize, with in "[a-z.0-9=\" {}\\[\\]%\n]{0,4}") {
        let text = catalog::find("reference").unwrap();
        let cut = text.floor_char_boundary(cut);
        let corrupted = format!("{}{with}{}", &text[..cut], text.get(cut + 2..).unwrap_or(""));
        if let Ok(scenario) = Scenario::parse(&corrupted, "odd.toml") {
            let _ = scenario.topology(&Registry::default()).map_err(|problem| problem.to_string());
            let _ = try_plan(&scenario, 1, Span::secs(60));
        }
    }
}
