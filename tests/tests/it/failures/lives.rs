//! Traces and the lives of records, on generated jobs.

use stormglass::html;
use stormglass::page::Terminal;
use stormglass::summary::Report;
use stormglass_generators::jobs::GeneratedJob;
use stormglass_scenarios::outcome::{RunOutcome, Verdict};
use stormglass_scenarios::trace::TRACED_ROWS;
use stormglass_studies::failure::explain::lives::{self, LifeFinder};
use stormglass_tests::generated::setup_of;
use stormglass_tests::runs::{range_from_env, scenario, setup};
use stormglass_verdict::layout::ClusterLayout;

#[test]
fn a_brief_trace_has_the_gauges_and_the_first_rows_of_a_whole_one() {
    let setup = setup(&scenario("word-count", &["input.words.count=20000"]), 3);
    let shown = |outcome: RunOutcome| {
        let finder = LifeFinder::new(&outcome, ClusterLayout::new(&setup.scenario)).unwrap();
        let (trace, rows) = (finder.lineage.trace, &outcome.rows[0]);
        let sink = setup.topology.find(&rows.sink).unwrap().id;
        let first = rows.changes[..TRACED_ROWS].iter();
        let records = Vec::from_iter(first.map(|row| finder.of_change(sink, row, 0).records));
        (trace.steps().count(), (outcome.digest, format!("{:?}", trace.gauges), records))
    };
    let (few, brief) = shown(lives::briefly_traced(setup.clone()).run());
    let (all, whole) = shown(lives::traced(setup.clone()).run());
    assert_eq!(brief, whole);
    assert!(2 * few < all, "{few} of {all} steps");
}

#[test]
fn a_brief_trace_counts_the_steps_of_a_batch_in_which_the_worker_crashes() {
    let crash = "fault=[{ on = { event = 'executed', nth = 30000 }, crash = { who = 'it' } }]";
    let setup = setup(&scenario("word-count", &[crash]), 3);
    let [brief, whole] =
        [lives::briefly_traced(setup.clone()), lives::traced(setup)].map(|setup| {
            let outcome = setup.run();
            assert_eq!(outcome.restarts.len(), 1);
            outcome.trace.unwrap()
        });
    assert!(brief.full_at.unwrap().as_secs_f64() < 10.0, "the trace ends before the crash");
    assert_eq!(format!("{:?}", brief.gauges), format!("{:?}", whole.gauges));
}

/// An explanation of a right run would blame a component if the trace saw a difference in it.
#[test]
#[ignore = "slow: many seeds"]
fn a_trace_changes_nothing_blames_no_right_job_and_finds_the_records_of_rows() {
    let (mut complaints, mut traced) = (Vec::new(), 0);
    for seed in range_from_env("TRACED_JOBS", 130..200) {
        let setup = setup_of(&GeneratedJob::draw(seed), &[]).unwrap();
        let (plain, outcome) = (setup.clone().run(), lives::traced(setup.clone()).run());
        assert_eq!((plain.digest, &plain.verdict), (outcome.digest, &outcome.verdict), "{seed}");
        let (scenario, topology) = (&*setup.scenario, &*setup.topology);
        let finder = LifeFinder::new(&outcome, ClusterLayout::new(scenario));
        let Some(finder) = finder.filter(|_| outcome.verdict == Verdict::Holds) else { continue };
        let trace = finder.lineage.trace;
        let mut complain = |text: String| complaints.push(format!("seed {seed}: {text}"));
        if let Some(divergence) = &trace.divergence {
            complain(format!("{:?}, {divergence:?}", divergence.found.map(|at| trace.step(at))));
        }
        traced += 1;
        if lives::wrong_tables(trace, &outcome).is_empty() {
            for table in trace.tables.iter().filter(|table| !table.is_empty()) {
                let name = &topology.component(table.component).name;
                complain(format!("{name}: {:?}", [table.missing.first(), table.surplus.first()]));
            }
        }
        for rows in outcome.rows.iter().filter(|_| !trace.is_resumed) {
            let Some(sink) = topology.find(&rows.sink) else { continue };
            let mut changes = rows.changes.iter().take(20);
            if let Some(change) =
                changes.find(|change| finder.of_change(sink.id, change, 0).records.is_empty())
            {
                complain(format!("no record leads to {} of {}", change.row, rows.sink));
            }
        }
        let report = Report {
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
