use stormglass_api::planted::PlantedBug;
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::{Run, Setup};
use stormglass_sim::time::Span;

use super::{BugProgress, BugTrial, CpuTimes, SearchHooks, SeedRow, search};
use crate::campaign::Next;
use crate::planted_bugs;
use crate::planted_bugs::canaries::{self, SearchVerdict};
use crate::planted_bugs::worlds::{CorpusKind, SearchCorpus};

/// The search skips seeds whose clean run does not reach a bug. That must be sound for every bug,
/// including those in Raft, which has no access to a context.
#[test]
fn a_bug_without_an_occasion_changes_nothing_and_one_with_an_occasion_acts() {
    let is_reached = |outcome: &RunOutcome, bug: PlantedBug| {
        outcome.bug_occasions.iter().any(|(name, _)| *name == bug.name())
    };
    for name in ["consensus", "swarm"] {
        let setup = SearchCorpus::of_scenario(name).unwrap().setup(0).unwrap();
        let watched = setup.clone().recording(|record| record.disabled_bugs = true).run();
        let clean = setup.clone().run();
        assert_eq!(watched.digest, clean.digest, "{name}: who counts occasions changes nothing");
        assert!(clean.bug_occasions.is_empty() && watched.bug_occasions.len() > 10, "{name}");
        let (reached, unreached): (Vec<PlantedBug>, Vec<PlantedBug>) =
            planted_bugs::engine_bugs().partition(|bug| is_reached(&watched, *bug));
        // If any of these bugs took effect, the digest would differ.
        let planted = Setup { bugs: unreached, ..setup.clone() }.run();
        assert!(planted.reached.iter().all(|(_, times)| *times == 0), "{name}: {planted:#?}");
        assert_eq!(planted.digest, clean.digest, "{name}");
        for bug in reached {
            let mut run = Run::new(Setup { bugs: vec![bug], ..setup.clone() });
            let acted = |run: &Run| run.world().bug_occasions(bug) > 0;
            while !acted(&run) && run.advance(run.now() + Span::secs(1)) {}
            assert!(acted(&run), "{name}: {}", bug.name());
        }
    }
}

#[test]
fn worlds_are_of_the_general_catalog_and_most_of_them_of_generators() {
    let corpus = SearchCorpus::load(CorpusKind::Random).unwrap();
    let names: Vec<&str> = corpus.names().collect();
    for entry in catalog::list() {
        let is_there = !matches!(entry.name, "accounts" | "aimed" | "pipeline");
        assert_eq!(names.contains(&entry.name), is_there, "{}", entry.name);
    }
    assert!(names.len() <= 300, "300 seeds have every scenario: {}", names.len());
    let generated = (0..names.len() as u64)
        .map(|seed| corpus.scenario(seed))
        .filter(|scenario| scenario.generate.is_some() || !scenario.chaos.is_empty());
    assert!(generated.count() * 4 > names.len() * 3);
    for half in names.chunks(names.len().div_ceil(2)) {
        assert_eq!(half.iter().filter(|name| **name == "swarm").count(), 10, "evenly spread");
    }
    let aimed = SearchCorpus::load(CorpusKind::Aimed).unwrap();
    assert_eq!(aimed.names().collect::<Vec<_>>(), ["aimed"]);
}

const HOOKS: SearchHooks<'_> = SearchHooks { stopwatch: &|| 0, describe: &|_| String::new() };

fn row(number: u64, tries: &[(&str, Option<&str>)]) -> SeedRow {
    let tries = tries.iter().map(|(bug, invariant)| BugTrial {
        bug: bug.to_string(),
        events: 10,
        invariant: invariant.map(str::to_string),
        sentence: String::new(),
    });
    SeedRow {
        source: CorpusKind::Random,
        block: 0,
        number,
        scenario: "swarm".to_string(),
        clean: "holds".to_string(),
        broke: None,
        events: 100,
        tries: tries.collect(),
    }
}

#[test]
fn a_search_counts_seeds_until_an_expected_invariant_breaks() {
    let bug = planted_bugs::find("zombie-accepted").unwrap();
    let mut progress = BugProgress::new(bug);
    let mut ends = Vec::new();
    let seeds: [&[(&str, Option<&str>)]; 5] = [
        &[("raft-self-ack", Some("fencing"))],
        &[("zombie-accepted", None)],
        &[("zombie-accepted", Some("progress"))],
        &[("raft-self-ack", None), ("zombie-accepted", Some("fencing"))],
        &[("zombie-accepted", Some("fencing"))],
    ];
    for (number, tries) in (7..).zip(seeds) {
        progress.record(&row(number, tries), &CpuTimes { clean: 5, tries: vec![1; tries.len()] });
        ends.push((progress.verdict(), progress.seeds, progress.reached, progress.events));
    }
    let expected = [
        (SearchVerdict::NotReached, 1, 0, 100),
        (SearchVerdict::Missed, 2, 1, 110),
        (SearchVerdict::CaughtByAnother, 3, 2, 120),
        (SearchVerdict::Caught, 4, 3, 130),
        (SearchVerdict::Caught, 4, 3, 130),
    ];
    assert_eq!(ends, expected);
    assert_eq!((progress.cpu, progress.is_open()), (8, false));
    assert_eq!(progress.caught.map(|catch| (catch.seed, catch.seeds_tried)), Some((10, 4)));
}

/// Regression test: a source that skipped a record after a restore had an offset above its read
/// count. The replay counter failed on that, which hid the checkers' findings.
#[test]
fn a_run_that_ends_at_a_violation_has_an_outcome() {
    let corpus = SearchCorpus::load(CorpusKind::Aimed).unwrap();
    let mut progress = vec![BugProgress::new(planted_bugs::find("restore-one-too-far").unwrap())];
    search(&corpus, 0, 0..20, 1, &mut progress, HOOKS, |_, _, _| Next::Continue).unwrap();
    assert_eq!(progress[0].verdict(), SearchVerdict::Caught);
}

#[test]
fn a_search_ends_when_all_are_caught_and_canaries_come_out_as_they_must() {
    let corpus = SearchCorpus::of_scenario("swarm").unwrap();
    let bug = planted_bugs::find("visible-before-complete").unwrap();
    let mut progress = vec![BugProgress::new(bug)];
    let mut rows = Vec::new();
    let on_row = |row: &SeedRow, _: &CpuTimes, _: &[BugProgress]| {
        rows.push(row.clone());
        Next::Continue
    };
    search(&corpus, 0, 0..50, 2, &mut progress, HOOKS, on_row).unwrap();
    assert_eq!(rows.len() as u64, progress[0].seeds);
    assert_eq!(progress[0].verdict(), SearchVerdict::Caught);
    let mut progress: Vec<BugProgress> =
        canaries::ALL.iter().map(|canary| BugProgress::new(&canary.bug)).collect();
    search(&corpus, 0, 0..1, 1, &mut progress, HOOKS, |_, _, _| Next::Continue).unwrap();
    let ends: Vec<SearchVerdict> = progress.iter().map(BugProgress::verdict).collect();
    assert_eq!(ends, canaries::ALL.iter().map(|canary| canary.expected).collect::<Vec<_>>());
}
