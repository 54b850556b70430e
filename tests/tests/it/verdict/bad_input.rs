//! Bad input that a run must survive: malformed rows, empty files, invalid scenarios built in Rust,
//! and faults without a target. Each must produce a counted dead letter, one clear error or a
//! truthful verdict, and never a panic or silence.
//!
//! Errors in scenario text, plans and cases are tested next to their parsers.

use std::sync::Arc;

use stormglass_api::component::{Bolt, BoltContext, Outcome};
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_format::budget::Name;
use stormglass_format::scenario::{
    ActionSpec, EventKind, EventTrigger, FaultSpec, Scenario, Target, Time, TriggerEvent,
};
use stormglass_inputs::file::InputFile;
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::{Cause, RunOutcome, Why};
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::Span;
use stormglass_sim::units::{Bandwidth, Between, Share};
use stormglass_tests::runs::{assert_passes, scenario, setup, setup_with, short};
use stormglass_topologies::Registry;
use stormglass_topologies::words::Words;
use stormglass_verdict::finding::{Finding, Subject};

/// Runs the `flight-delays` scenario, including its faults, with `text` as the CSV file.
fn run_file(text: &str) -> Result<RunOutcome, String> {
    let rows = text.lines().count().max(2) - 1;
    let limit = format!("input.csv.limit={rows}");
    let scenario = scenario("flight-delays", &[&limit, "input.rate=200/s"]);
    let file = |_: &str| Ok::<InputFile, String>(InputFile::from_text(text.to_string()));
    let setup = Setup::new(&scenario, &Registry::default(), &file, 1);
    setup.map(Setup::run).map_err(|problem| problem.to_string())
}

#[test]
fn malformed_rows_become_dead_letters_despite_faults() {
    let file = catalog::file("flights.csv").unwrap().into_text("flights.csv").unwrap();
    let bad = ["", ",,,,", "2001-01-31T16:40,FLL,ISP,late,1093", "\u{1F327}", "a,b,c,d,e,f,g"];
    let mut text = String::new();
    let mut malformed = 0;
    for (n, line) in file.lines().take(4_001).enumerate() {
        let row = if n > 0 && n % 7 == 0 { bad[n / 7 % bad.len()] } else { line };
        malformed += u64::from(row != line);
        text += row;
        text += "\n";
    }
    let outcome = run_file(&text).unwrap();
    assert_passes(&outcome);
    assert_eq!(malformed, 571);
    assert_eq!(
        outcome.published["dead-letters"], malformed,
        "each is counted once, replayed or not"
    );
    assert_eq!(outcome.published["publish"], 2 * (4_000 - malformed));
    assert!(!outcome.restarts.is_empty() && outcome.flow.replayed > 0);
}

#[test]
fn a_file_of_nothing_but_dead_letters_is_a_run_like_any_other() {
    let text = "record\n".to_string() + &"no flight at all\n".repeat(2_000);
    let outcome = run_file(&text).unwrap();
    assert_passes(&outcome);
    assert_eq!(outcome.published["dead-letters"], 2_000);
    assert_eq!(outcome.published["publish"], 0);
}

#[test]
fn a_file_without_a_row_is_refused() {
    for text in ["", "\n", "departure,origin,destination,delay_minutes,distance_miles\n"] {
        let problem = run_file(text).unwrap_err();
        assert!(problem.contains("no records") || problem.contains("empty"), "{problem}");
    }
}

#[test]
fn a_very_long_row_and_a_single_row_are_accepted() {
    let long = format!("record\n{}\n", "x".repeat(1 << 20));
    for text in ["record\nSAN\n", long.as_str()] {
        let fault_free = Scenario { faults: vec![], ..(*scenario("flight-delays", &[])).clone() };
        let file = |_: &str| Ok::<InputFile, String>(InputFile::from_text(text.to_string()));
        let setup = Setup::new(&Arc::new(fault_free), &Registry::default(), &file, 1).unwrap();
        let outcome = setup.run();
        assert_passes(&outcome);
        assert_eq!(outcome.published["dead-letters"], 1);
    }
}

/// Expected text of the error, and the change that makes the scenario invalid.
type InvalidEdit = (&'static str, fn(&mut Scenario));

#[test]
fn a_scenario_built_in_rust_is_checked() {
    let edits: &[InvalidEdit] = &[
        ("range for `workers`", |s| s.cluster.workers = 0),
        ("range for `slots`", |s| s.cluster.slots = 0),
        ("range for `cores`", |s| s.cluster.cores = 0),
        ("range for `coordinators`", |s| s.cluster.coordinators = Between::just(0)),
        ("range for `heartbeat-interval`", |s| s.cluster.heartbeat_interval = Span::ZERO),
        ("range for `timeout`", |s| s.checkpoint.timeout = Span::ZERO),
        ("range for `retained`", |s| s.checkpoint.retained = 0),
        ("range for `batch`", |s| s.flow.batch = 0),
        ("range for `credits`", |s| s.flow.credits = 0),
        ("range for `flush`", |s| s.flow.flush = Span::ZERO),
        ("range for `partitions`", |s| s.input.partitions = 0),
        ("a rate of 0", |s| s.input.rate.records = 0),
        ("range for `bandwidth`", |s| s.disk.bandwidth = Bandwidth(0)),
        ("the range ends", |s| s.network.latency.min = Span::secs(9)),
        ("faults must stop", |s| s.phases.faults.min = Share::percent(80)),
        ("`no-such-topology`", |s| s.topology.name = "no-such-topology".to_string()),
        ("`no-such-component`", |s| {
            s.topology.parallelism.insert("no-such-component".to_string(), 2);
        }),
        ("`count`", |s| {
            s.topology.parallelism.insert("count".to_string(), 0);
        }),
    ];
    let valid = scenario("word-count", short("word-count"));
    for (expected, edit) in edits {
        let mut invalid = (*valid).clone();
        edit(&mut invalid);
        let checked = invalid.check().and_then(|()| invalid.topology(&Registry::default()));
        let problem = checked.map(|_| ()).expect_err(expected).to_string();
        assert!(problem.contains(expected), "{expected:?} is not in: {problem}");
    }
}

#[test]
fn faults_without_a_trigger_or_target_are_reported() {
    let fault_free =
        Scenario { faults: vec![], ..(*scenario("word-count", short("word-count"))).clone() };
    let mut never_fires = fault_free.clone();
    let crash = ActionSpec::Crash { down: None };
    never_fires.faults.push(FaultSpec::once(
        EventTrigger::new(
            TriggerEvent::Observed(EventKind::CheckpointAborted),
            Between::just(1_000),
        ),
        crash.clone(),
        Target::WorkerOf("count".to_string()),
    ));
    let outcome = setup(&never_fires.into(), 1).run();
    let reason = outcome.inconclusive_reason().unwrap_or_else(|| panic!("{:?}", outcome.findings));
    assert_eq!((reason.cause, &reason.why), (Cause::Vacuous, &Why::NeverDisturbed));
    assert_eq!(outcome.faults[0].at, None);
    assert!(outcome.is_vacuous());

    let mut no_target = fault_free;
    let target = Target::WorkerOf("no-such-component".to_string());
    no_target.faults.push(FaultSpec::once(Time::FaultPhase, crash, target));
    let result = Setup::new(&no_target.into(), &Registry::default(), &catalog::file, 1);
    let problem = result.map(|_| ()).expect_err("there is no such component").to_string();
    assert!(problem.contains("no-such-component"), "{problem}");
}

/// Emits on a stream that it has not declared.
#[derive(Clone, Debug)]
struct UndeclaredEmitter;

impl Bolt for UndeclaredEmitter {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word"]);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        cx.emit_to("no-such-stream", tuple.values);
        Ok(())
    }
}

fn undeclared_stream_topology() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("careless");
    builder.spout("words", Words, 1);
    builder.bolt("careless", UndeclaredEmitter, 1).shuffle("words");
    builder.sink("publish", 1).shuffle("careless");
    builder
}

#[test]
fn a_bolt_that_emits_on_a_stream_it_has_not_declared_is_named() {
    let mut fault_free = (*scenario("word-count", short("word-count"))).clone();
    fault_free.faults.clear();
    fault_free.topology.name = "careless".to_string();
    fault_free.topology.parallelism.clear();
    let registry = Registry::default().with("careless", undeclared_stream_topology);
    let outcome = setup_with(&fault_free.into(), &registry, 1).run();
    let [violation, ..] = outcome.violations() else { panic!("{:?}", outcome.findings) };
    assert_eq!(violation.subject, Subject::Component(Name("careless".to_string())));
    let Finding::Panicked { message, .. } = &violation.finding else { panic!("{violation:?}") };
    assert!(message.0.contains("`no-such-stream`"), "{message}");
}
