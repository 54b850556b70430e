//! Failing runs with many faults shrink to a few faults that reproducibly violate the same
//! invariant.

use std::sync::Arc;

use stormglass_format::plan::{Fork, Trigger};
use stormglass_format::scenario::{EventKind, EventTrigger, Role, Scenario, TriggerEvent};
use stormglass_runner::signature::Signature;
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::Why;
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::{Instant, Span};
use stormglass_studies::campaign::Next;
use stormglass_studies::failure::case::Case;
use stormglass_studies::failure::regression::{self, RegressionResult};
use stormglass_studies::failure::shrink::{ShrinkBudget, ShrunkCase, shrink};
use stormglass_studies::failure::signature::signature;
use stormglass_studies::planted_bugs;
use stormglass_tests::runs::{scenario, setup};
use stormglass_topologies::Registry;
use stormglass_verdict::finding::Invariant;

/// Returns the signature and the case of the first failing seed of a scenario with a planted bug.
fn failure(name: &str, bug: &str) -> (Signature, Case) {
    failure_of(&scenario(name, &[]), bug)
}

fn failure_of(scenario: &Arc<Scenario>, bug: &str) -> (Signature, Case) {
    for seed in 0..100 {
        let mut setup = setup(scenario, seed);
        setup.bugs = vec![planted_bugs::find_engine_bug(bug).expect("a planted bug")];
        let outcome = setup.run();
        if let Some(signature) = signature(&outcome) {
            return (signature, Case::new(scenario, &outcome).expect("it has a text"));
        }
    }
    panic!("no seed of {} reaches {bug}", scenario.name);
}

fn shrunk(case: &Case, runs: u64, jobs: usize) -> ShrunkCase {
    let (registry, budget) = (Registry::default(), ShrinkBudget { runs, jobs });
    let mut last = 0;
    let shrunk = shrink(case, &registry, &catalog::file, budget, &mut |now| {
        assert!(last <= now.runs && now.runs <= runs, "runs are counted");
        last = now.runs;
        Next::Continue
    });
    let shrunk = shrunk.unwrap_or_else(|problem| panic!("{problem}"));
    assert_eq!(shrunk.shrinkage.runs, last);
    assert!(shrunk.shrinkage.after.fits(shrunk.shrinkage.before), "{:?}", shrunk.shrinkage);
    shrunk
}

#[test]
#[ignore = "slow: many or long runs"]
fn many_faults_shrink_to_the_relevant_ones() {
    for (name, bug, max_faults) in [
        ("storm", "restore-one-too-far", 1),
        ("storm", "zombie-accepted", 2),
        ("storm", "visible-before-complete", 0),
    ] {
        let (signature, case) = failure(name, bug);
        assert!(case.plan.faults.len() >= 20, "the case has many faults");
        let small = shrunk(&case, 1_000, 1);
        let size = small.shrinkage.after;
        assert!(size.faults <= max_faults, "{bug} needs {} faults", size.faults);
        assert!(size.records * 10 <= small.shrinkage.before.records, "{bug}: {size:?}");
        assert!(!small.shrinkage.ended_early);
        assert_eq!(small.signature.invariant, signature.invariant, "{bug}");
        assert_eq!(small.signature.component, signature.component, "{bug}");

        // The case replays exactly from its file, both by instants and by triggers.
        let read = Case::from_json(&small.case.to_json(), "it").expect("it was just written");
        assert_eq!(read, small.case);
        let again = read.setup(&Registry::default(), &catalog::file).expect("a run");
        assert_eq!(again.run(), small.outcome, "{bug}");
        let kept = regression::check(&read, &Registry::default(), &catalog::file);
        assert_eq!(kept, Ok(RegressionResult::Passed), "{bug}");
    }
}

#[test]
#[ignore = "slow: many or long runs"]
fn shrinking_does_not_depend_on_the_number_of_jobs() {
    let (_, case) = failure("storm", "restore-one-too-far");
    let (one, three) = (shrunk(&case, 12, 1), shrunk(&case, 12, 3));
    assert_eq!(one.case, three.case);
    assert!(one.shrinkage.ended_early);
}

/// Both generators would be endless without their limits.
#[test]
fn every_topic_shrinks_and_keeps_its_limit() {
    let text = r#"
        name = "two-generators"
        input = { rate = "100/s", generator = { name = "auctions", limit = 200 } }
        topics.more = { rate = "100/s", generator = { name = "auctions", limit = 200 } }
        cluster.workers = 2
        topology.name = "query"
        topology.sql = """
        CREATE TABLE person (id INT, name STRING, state STRING, came TIMESTAMP(3));
        CREATE TABLE auction (id INT, reserve INT, opened TIMESTAMP(3), ends TIMESTAMP(3),
            seller INT, category INT) WITH ('topic' = 'more');
        CREATE TABLE bid (auction INT, bidder INT, price INT, channel STRING, at TIMESTAMP(3))
            WITH ('topic' = 'more');
        CREATE TABLE unread (id INT);
        SELECT id FROM person UNION ALL SELECT id FROM auction
        """
    "#;
    let scenario = Arc::new(Scenario::parse(text, "two.toml").expect("a scenario"));
    let (_, case) = failure_of(&scenario, "visible-before-complete");
    let small = shrunk(&case, 300, 1);
    assert_eq!(small.shrinkage.before.records, 400);
    assert!(small.shrinkage.after.records <= 4, "{:?}", small.case.scenario);
    assert_eq!(small.scenario.topics["more"].partitions, 1);
    assert!(!small.shrinkage.ended_early);
}

/// Shrinking removes a fork that the failure does not depend on.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_fork_that_does_not_matter_is_left_out() {
    let (signature, case) = failure("storm", "zombie-accepted");
    let scenario = Arc::new(case.scenario().expect("it was just recorded"));
    let forked = (1..100).find_map(|n| {
        let mut plan = case.plan.unresolved();
        plan.forks.push(Fork { at: Instant::ZERO + Span::millis(1), n });
        let (registry, bugs) =
            (Registry::default(), vec![planted_bugs::find_engine_bug("zombie-accepted").ok()?]);
        let setup = Setup::with_plan(&scenario, &registry, &catalog::file, plan).ok()?;
        let outcome = Setup { bugs, ..setup }.run();
        let same_invariant =
            outcome.violations().first()?.invariant().name() == signature.invariant;
        same_invariant.then(|| Case::new(&scenario, &outcome).expect("it has a text"))
    });
    let small = shrunk(&forked.expect("other futures fail, too"), 1_000, 2);
    assert_eq!(small.case.plan.forks, []);
    assert!(small.shrinkage.after.faults <= 2);
}

/// The check distinguishes each way in which a pinned case can become stale.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_stale_pinned_case_reports_why() {
    let (_, case) = failure("storm", "restore-one-too-far");
    let small = shrunk(&case, 1_000, 1).case;
    let check = |case: &Case| {
        regression::check(case, &Registry::default(), &catalog::file).expect("a case")
    };
    assert_eq!(check(&small), RegressionResult::Passed);
    let fixed = Case { bugs: Vec::new(), ..small.clone() };
    assert_eq!(check(&fixed), RegressionResult::Passed, "the clean engine passes");

    let mut other = small.clone();
    other.header.invariant = Some("fencing".to_string());
    let RegressionResult::OtherInvariant { violation, .. } = check(&other) else {
        panic!("{:?}", check(&other))
    };
    assert_eq!(violation.invariant(), Invariant::LegalOrder);
    let unplanted = Case { bugs: vec!["ttl-ignored".to_string()], ..small.clone() };
    assert!(matches!(check(&unplanted), RegressionResult::NotReached { .. }));
    let mut fault_free = fixed;
    fault_free.plan.faults.iter_mut().for_each(|fault| {
        fault.trigger =
            Trigger::On(EventTrigger::new(TriggerEvent::Observed(EventKind::Published), 1_000_000));
    });
    match check(&fault_free) {
        RegressionResult::NotReached { faults, .. } => assert_eq!(faults[0].0, 1),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_script_keeps_only_the_statements_of_its_wrong_sink() {
    let text = r#"
        topology.script = "generated-job"
        scripts.generated-job = """
        CREATE TABLE a (id INT, region STRING, amount INT)
            WITH ('connector' = 'kafka', 'format' = 'canal-json');
        CREATE TABLE complete WITH ('connector' = 'print') AS SELECT * FROM a;
        CREATE TABLE lacking (id INT, region STRING, amount INT) WITH ('connector' = 'print');
        INSERT INTO lacking SELECT * FROM a WHERE amount = 20;
        INSERT INTO lacking SELECT * FROM a WHERE region = 'eu';
        """
        topics.a = { jsonl.file = "recorded/canal-operations.jsonl", rate = "50/s" }
        expected-rows.complete = "recorded/canal-operations.records.jsonl"
        expected-rows.lacking = "recorded/canal-operations.records.jsonl"
    "#;
    let scenario = Arc::new(Scenario::parse(text, "rows.toml").unwrap());
    let case = Case::new(&scenario, &setup(&scenario, 0).run()).unwrap();
    let small = shrunk(&case, 20, 1);
    let script = small.scenario.origin.script().unwrap().text();
    assert!(!script.contains("complete"), "{script}");
    assert_eq!(script.matches("INSERT INTO lacking").count(), 2, "{script}");
}

#[test]
fn a_stalled_run_names_the_failing_service() {
    // A corrupt sink system log is out of budget. The sink system, and only the sink system, exits
    // repeatedly.
    let text = r#"
        name = "rotten-sink-system"
        summary = "a sink system that cannot read its log"
        guarantee = "exactly-once"
        input.rate = "500/s"
        input.words = { count = 5_000, vocabulary = 100, skew = 1.0 }
        topology.name = "word-count"
        cluster.workers = 2
        checkpoint.interval = "1s"
        [[fault]]
        at = "5s"
        rot = { who = "sink-system" }
        [[fault]]
        at = "6s"
        crash = { who = "sink-system", down = "2s" }
    "#;
    let scenario = Scenario::parse(text, "rotten-sink-system.toml");
    let scenario = Arc::new(scenario.unwrap_or_else(|problem| panic!("{problem}")));
    let setup = setup(&scenario, 1);
    let outcome = setup.run();
    let Some(Why::Unfinished { what }) = outcome.inconclusive_reason().map(|reason| &reason.why)
    else {
        panic!("{:?}", outcome.findings)
    };
    assert_eq!(what.crash_loop.map(|failing| failing.role), Some(Role::SinkSystem));
}
