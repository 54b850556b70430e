use stormglass_format::scenario::{ProtocolPhases, ProtocolRole};
use stormglass_harness::campaign::summary::CampaignSummary;
use stormglass_harness::campaign::tally::PlantedBugCounts;
use stormglass_scenarios::outcome::Cause;

use super::*;
use crate::kinds::cluster::coverage::JobCoverage;
use crate::kinds::cluster::row::FaultCounts;

fn no_coverage() -> JobCoverage {
    JobCoverage::new(&stormglass_scenarios::catalog::load("word-count", &[] as &[&str]).unwrap())
}

fn summary<'a>(tallies: &[&'a Tally], stop_reason: Option<&str>) -> CampaignSummary<'a> {
    let (tallies, stop_reason) = (tallies.to_vec(), stop_reason.map(String::from));
    CampaignSummary { tallies, stop_reason, ..CampaignSummary::default() }
}

/// Returns a synthetic tally of 500 seeds.
fn tally() -> Tally {
    let mut tally = Tally::new("made-up-storm", "0..500".to_string(), Box::new(no_coverage()));
    let mut job = RunCounts::default();
    (tally.runs, tally.passed, tally.failed, tally.disturbed) = (500, 487, 1, 497);
    tally.inconclusive = 12;
    for seed in 0..500u64 {
        *job.coordinators.entry(1 + (seed % 7) as u16).or_default() += 1;
        tally.effective_faults.add(seed * seed % 13);
        job.leader_changes.add(seed % 6 + seed % 7);
        job.leaderless_ns.add(180_000_000 + seed * 1_000_000);
        job.detection_ns.add(200_000 + seed % 11 * 500_000_000);
    }
    (job.suspicions, job.wrong_suspicions) = (2_204, 31);
    (job.answered, job.asked) = (60_112, 60_400);
    for (kind, planned, effective) in [
        ("crash it at raft-vote-granted", 500, 263),
        ("crash-machine leader", 412, 388),
        ("crash leader", 500, 500),
        ("isolate leader outbound", 300, 1),
        ("crash worker-of:count at checkpoint-triggered", 500, 500),
        ("drift-clock coordinator", 480, 240),
        ("pause operator", 500, 0),
    ] {
        job.faults.insert(kind.to_string(), FaultCounts { planned, effective });
    }
    for (action, part, times) in [
        ("crash", ProtocolRole::Leader, 7),
        ("crash", ProtocolRole::Worker, 40),
        ("drift-clock", ProtocolRole::Follower, 1_240),
    ] {
        let phases = ProtocolPhases::INITIAL.all().map(|phase| (phase.name().to_string(), times));
        tally.fault_phases.insert(format!("{action} {part}"), phases.into());
    }
    let probes = [("zombie-exit", 120), ("credit-exhausted", 0), ("tree-timed-out", 0)];
    job.probes = probes.map(|(name, runs)| (name.to_string(), runs)).into();
    let reason = InconclusiveSummary {
        cause: Cause::Undecided.name().to_string(),
        reason: "made-up".to_string(),
        why: "a made-up reason".to_string(),
        proofs: Vec::new(),
        gave_up: false,
    };
    tally.inconclusive_reasons.push(InconclusiveGroup { seeds: 2, first_seed: 41, reason });
    Tally { counts: serde_json::json!(job), ..tally }
}

#[test]
fn a_campaign_on_a_page() {
    let mut fault_free = Tally::new("idle", "0..3".to_string(), Box::new(no_coverage()));
    fault_free.counts =
        serde_json::json!(RunCounts { coordinators: [(1, 3)].into(), ..Default::default() });
    (fault_free.runs, fault_free.passed) = (3, 3);
    (0..3).for_each(|_| fault_free.effective_faults.add(0));
    let faulty = tally();
    let summary = summary(&[&faulty, &fault_free], None);
    let mut page = summary.page();
    summary.add_coverage(&mut page, Terminal::NONE);
    let page = page.text(Terminal::NONE);
    for line in page.lines() {
        assert!(line.chars().count() <= crate::page::WIDTH, "{line}");
        assert_eq!(line, line.trim_end(), "blanks at the end");
    }
    insta::assert_snapshot!(page);
}

#[test]
fn a_number_that_varies_has_a_median_and_a_range() {
    let words = |numbers: &[u64]| {
        let mut values = RunDistribution::default();
        numbers.iter().for_each(|number| values.add(*number));
        per_run(&values, " s", count)
    };
    assert_eq!(words(&[]), None);
    assert_eq!(words(&[4, 4]).unwrap(), "4 s in every run");
    assert_eq!(words(&[9, 1, 5]).unwrap(), "5 s per run (median; min 1, max 9)");
}

#[test]
fn bars_show_what_is_there_at_all() {
    let bars = [bar(0, 9), bar(1, 10_000), bar(5, 10), bar(9, 9)];
    assert_eq!(bars, ["", "▏", "████████", &"█".repeat(16)]);
    assert_eq!(bar(0, 0), "");
}

#[test]
fn a_campaign_that_passes_is_short() {
    let mut passed = Tally::new("idle", "0..100000".to_string(), Box::new(no_coverage()));
    (passed.runs, passed.passed, passed.disturbed, passed.wanted) = (60, 60, 58, 100_000);
    passed
        .planted
        .insert("shared-counter".to_string(), PlantedBugCounts { reached: 10, caught: 0 });
    let many = [&passed; 22];
    let page = |tallies: &[&Tally], stopped| summary(tallies, stopped).page().text(Terminal::NONE);
    insta::assert_snapshot!(page(&many, Some("stopped by the time limit")), @"
    passed: 1,320 runs of 22 scenarios, 96.7% of them with faults
    1,320 of 2,200,000 seeds, stopped by the time limit
    planted bug shared-counter: its code ran in 220 of 1,320 runs, caught in none
    ");
    insta::assert_snapshot!(page(&many[..1], None), @"
    passed: 60 runs of idle, 96.7% of them with faults

    scenario  runs  passed  failed  inconclusive  with faults  faults per run (median)
    idle        60      60       0             0        96.7%                        -
    planted bug shared-counter: its code ran in 10 of 60 runs, caught in none
    ");
}

#[test]
fn edge_cases_that_never_arrived_are_named() {
    let runs = BTreeMap::from([("join (delete)".into(), 3), ("sort (equal times)".into(), 0)]);
    let text = super::format_edge_cases(&runs);
    assert_eq!(text.as_deref(), Some("1 of 2 reached; never: sort (equal times)"));
    assert_eq!(super::format_edge_cases(&BTreeMap::new()), None);
}
