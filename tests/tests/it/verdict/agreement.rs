//! All outputs of a failing run agree in their invariants and counts, and name only records that
//! exist.

use std::collections::BTreeSet;

use proptest::prelude::*;
use proptest::sample::select;
use regex_lite::Regex;
use serde_json::{Value, json};
use stormglass::html;
use stormglass::summary::Report;
use stormglass::text::json::OutcomeJson;
use stormglass_generators::jobs::GeneratedJob;
use stormglass_harness::text::page::Terminal;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_studies::planted_bugs;
use stormglass_tests::generated::setup_of;
use stormglass_tests::runs::{scenario, setup};
use stormglass_verdict::finding::Finding;

/// Bugs that lose, repeat or change the rows of many generated jobs.
const BUGS: [&str; 4] =
    ["restore-one-too-far", "visible-before-complete", "operator-state-lost", "ack-on-prepare"];

fn with_bug(setup: Setup, bug: &str) -> Setup {
    let bugs = vec![planted_bugs::find(bug).unwrap().planted];
    html::recording(Setup { bugs, ..setup })
}

/// Returns the first group of each match, with all whitespace as single blanks.
fn matches(pattern: &str, text: &str) -> BTreeSet<String> {
    let text = Vec::from_iter(text.split_whitespace()).join(" ");
    let pattern = Regex::new(pattern).unwrap();
    pattern.captures_iter(&text).map(|groups| groups[1].replace(',', "")).collect()
}

fn assert_outputs_agree(setup: &Setup, outcome: &RunOutcome) {
    let report = Report::new(&setup.scenario, &setup.topology, outcome, "");
    let page = report.page();
    let json = json!(OutcomeJson::new(outcome, &report.names()));
    let violations = json["verdict"]["violations"].as_array().unwrap();
    let field = |key: &'static str| {
        violations.iter().map(move |found: &Value| found[key].as_str().unwrap().to_string())
    };
    let invariants = BTreeSet::from_iter(field("invariant"));
    let sentences = Vec::from_iter(field("sentence")).join(" ");
    let lost = matches(r"lost ([\d,]+) records?, at", &sentences);
    // A short report has only the sentence of the first violation.
    let leading = matches(r"lost ([\d,]+) records?, at", &field("sentence").next().unwrap());
    let longest = setup.log.partitions.iter().map(|partition| partition.len()).max().unwrap();

    for output in [page.text(Terminal::NONE), page.junit("job", "run"), html::page(&report)] {
        let output = output.replace("<code>", "`").replace("</code>", "`");
        if !report.misses_thresholds() && outcome.verdict.name() == "failed" {
            let listed = matches(r"\(invariants? ([^)]*)\)", &output);
            let names = listed.iter().flat_map(|list| list.split(['`', ' ']));
            let names = names.filter(|name| !name.is_empty()).map(String::from);
            assert_eq!(BTreeSet::from_iter(names), invariants, "{output}");
        }
        let shown = matches(r"lost ([\d,]+) records?, at", &output);
        assert!(shown.is_subset(&lost) && shown.is_superset(&leading), "{output}");
        // A position is the offset of the next record, which need not exist.
        let records = Regex::new(r"position \S*p\d+@").unwrap().replace_all(&output, "");
        for offset in matches(r"\bp\d+@(\d+)", &records) {
            assert!(offset.parse::<u64>().unwrap() < longest, "offset {offset}: {output}");
        }
    }
    for violation in outcome.violations() {
        let Finding::RecordsWithoutEffect { records, first, .. } = &violation.finding else {
            continue;
        };
        for root in first {
            assert!(root.offset() < setup.log.partitions[usize::from(root.partition().0)].len());
        }
        if let Some(account) = outcome.record_outcomes.records {
            assert!(account.lost >= *records, "{account:?}: {sentences}");
        }
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_each_output_has_the_number_of_rows_that_a_bug_has_lost() {
    let setup = with_bug(setup(&scenario("storm", &[]), 0), "restore-one-too-far");
    let outcome = setup.clone().run();
    assert_outputs_agree(&setup, &outcome);
    let missing = setup.log.len() - outcome.published.values().sum::<u64>();
    let account = outcome.record_outcomes.records.unwrap();
    assert_eq!((account.lost, account.unexplained()), (missing, 0));
    let report = Report::new(&setup.scenario, &setup.topology, &outcome, "");
    let page = html::page(&report);
    assert_eq!(matches(r"lost ([\d,]+) records?, at", &page), [missing.to_string()].into());
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 40, max_shrink_iters: 0, ..Default::default() })]

    #[test]
    #[ignore = "slow: many seeds"]
    fn the_outputs_of_a_failing_generated_run_agree(seed in 0..3_000_u64, bug in select(&BUGS)) {
        let setup = with_bug(setup_of(&GeneratedJob::draw(seed), &[]).unwrap(), bug);
        let outcome = setup.clone().run();
        prop_assume!(outcome.verdict.is_failure());
        assert_outputs_agree(&setup, &outcome);
    }
}
