//! Traces and the lineage of records, on generated jobs.

use stormglass::html;
use stormglass::page::Terminal;
use stormglass::summary::Report;
use stormglass_generators::jobs::GeneratedJob;
use stormglass_scenarios::outcome::{RunOutcome, Verdict};
use stormglass_scenarios::trace::TRACED_ROWS;
use stormglass_studies::failure::explain::record_lineage::{self, LineageFinder};
use stormglass_tests::generated::setup_of;
use stormglass_tests::runs::{assert_passes, range_from_env, scenario, setup};
use stormglass_verdict::layout::ClusterLayout;

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_brief_trace_has_the_gauges_and_the_first_rows_of_a_whole_one() {
    let setup = setup(&scenario("word-count", &["input.words.count=20000"]), 3);
    let shown = |outcome: RunOutcome| {
        let finder = LineageFinder::new(&outcome, ClusterLayout::new(&setup.scenario)).unwrap();
        let (trace, rows) = (finder.lineage.trace, &outcome.rows[0]);
        let sink = setup.topology.find(&rows.sink).unwrap().id;
        let first = rows.changes[..TRACED_ROWS].iter();
        let records = Vec::from_iter(first.map(|row| finder.of_change(sink, row, 0).records));
        (trace.steps().count(), (outcome.digest, format!("{:?}", trace.gauges), records))
    };
    let (few, brief) = shown(record_lineage::briefly_traced(setup.clone()).run());
    let (all, whole) = shown(record_lineage::traced(setup.clone()).run());
    assert_eq!(brief, whole);
    assert!(2 * few < all, "{few} of {all} steps");
}

#[test]
fn a_brief_trace_counts_the_steps_of_a_batch_in_which_the_worker_crashes() {
    let crash = "fault=[{ on = { event = 'executed', nth = 30000 }, crash = { who = 'it' } }]";
    let setup = setup(&scenario("word-count", &[crash]), 3);
    let [brief, whole] =
        [record_lineage::briefly_traced(setup.clone()), record_lineage::traced(setup)].map(
            |setup| {
                let outcome = setup.run();
                assert_eq!(outcome.restarts.len(), 1);
                outcome.trace.unwrap()
            },
        );
    assert!(brief.full_at.unwrap().as_secs_f64() < 10.0, "the trace ends before the crash");
    assert_eq!(format!("{:?}", brief.gauges), format!("{:?}", whole.gauges));
}

fn finders_of<'a>(outcome: &'a RunOutcome, layout: &ClusterLayout) -> Vec<LineageFinder<'a>> {
    let traces = outcome.trace.iter().flat_map(|last| last.deployments());
    traces.map(|trace| LineageFinder::in_trace(trace, outcome, layout.clone())).collect()
}

/// Traces a short word count without faults.
fn traced_words(settings: &[&str]) -> (RunOutcome, ClusterLayout) {
    let short = ["input.words.count=60", "input.rate=10/s", "fault=[]"];
    let scenario = scenario("word-count", &[&short[..], settings].concat());
    let outcome = record_lineage::traced(setup(&scenario, 0)).run();
    assert_passes(&outcome);
    (outcome, ClusterLayout::new(&scenario))
}

#[test]
fn the_steps_before_an_intermediate_savepoint_are_expected_once() {
    let (outcome, _) =
        traced_words(&["operation=[{ at = '3s', savepoint = {} }]", "checkpoint.timer=flink"]);
    let trace = outcome.trace.unwrap();
    assert!(trace.divergence.is_none(), "{:?}", trace.divergence);
}

#[test]
fn each_row_leads_to_the_records_of_the_deployment_that_wrote_it() {
    for how in ["{}", "{ stop = 'cancel', from = 'nothing' }"] {
        let upgrade = format!("operation=[{{ at = '3s', upgrade = {how} }}]");
        let (outcome, layout) = traced_words(&[&upgrade, "allow-hazards=['upgrade']"]);
        let (finders, rows) = (finders_of(&outcome, &layout), &outcome.rows[0]);
        let finders = Vec::from_iter(&finders);
        let mut deployments = Vec::from_iter((0..rows.changes.len()).map(|index| {
            let (deployment, lineage) =
                record_lineage::behind_change(&finders, rows, index).unwrap();
            assert!(!lineage.records.is_empty(), "{how}: row {index}");
            deployment
        }));
        deployments.dedup();
        assert_eq!(deployments, [0, 1], "{how}");
    }
}

/// If the trace found a difference in a correct run, `explain` would blame an innocent component.
#[test]
#[ignore = "slow: many seeds"]
fn a_trace_changes_nothing_blames_no_right_job_and_finds_the_records_of_rows() {
    let (mut complaints, mut traced) = (Vec::new(), 0);
    for seed in range_from_env("TRACED_JOBS", 130..200) {
        let setup = setup_of(&GeneratedJob::draw_among(seed, &|_| true), &[]).unwrap();
        let (plain, outcome) = (setup.clone().run(), record_lineage::traced(setup.clone()).run());
        assert_eq!((plain.digest, &plain.findings), (outcome.digest, &outcome.findings), "{seed}");
        let (scenario, topology) = (&*setup.scenario, &*setup.topology);
        let finders = finders_of(&outcome, &ClusterLayout::new(scenario));
        let Some(finder) = finders.last().filter(|_| outcome.verdict == Verdict::Passed) else {
            continue;
        };
        let trace = finder.lineage.trace;
        let mut complain = |text: String| complaints.push(format!("seed {seed}: {text}"));
        for trace in trace.deployments() {
            let Some(divergence) = &trace.divergence else { continue };
            complain(format!("{:?}, {divergence:?}", divergence.found.map(|at| trace.step(at))));
        }
        traced += 1;
        if record_lineage::wrong_tables(trace, &outcome).is_empty() {
            for table in trace.tables.iter().filter(|table| !table.rows.is_empty()) {
                let name = &topology.component(table.component).name;
                complain(format!(
                    "{name}: {:?}",
                    [table.rows.missing.first(), table.rows.surplus().next()]
                ));
            }
        }
        let finders = Vec::from_iter(&finders);
        for rows in &outcome.rows {
            // The records of a row can be in the state of a savepoint.
            let lacks_records = |index: &usize| {
                record_lineage::behind_change(&finders, rows, *index).is_some_and(
                    |(deployment, lineage)| {
                        lineage.records.is_empty() && !finders[deployment].lineage.trace.is_resumed
                    },
                )
            };
            if let Some(at) = (0..rows.changes.len()).take(20).find(lacks_records) {
                complain(format!("no record leads to {} of {}", rows.changes[at].row, rows.sink));
            }
        }
        let report = Report {
            untested: None,
            scenario,
            topology,
            outcome: &outcome,
            rerun_command: "",
            show_timeline: false,
            has_usable_case: true,
            terminal: Terminal::NONE,
            shrunk: None,
        };
        assert!(html::page(&report).contains("id=\"graph\""));
    }
    assert!(complaints.is_empty() && traced > 0, "{}", complaints.join("\n"));
}
