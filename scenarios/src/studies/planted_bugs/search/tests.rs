use stormglass_engine::planted::PlantedBug;
use stormglass_format::catalog;
use stormglass_sim::time::Span;

use super::{Help, Standing, Times, Try, WorldRow, search};
use crate::campaign::Next;
use crate::outcome::RunOutcome;
use crate::run::{Run, Setup};
use crate::studies::planted_bugs;
use crate::studies::planted_bugs::canaries;
use crate::studies::planted_bugs::canaries::Due;
use crate::studies::planted_bugs::worlds::{Source, Worlds};

/// All worlds of a search are skipped in which the clean run saw no occasion: that must be right
/// for every bug, those of Raft, which knows no context, among them.
#[test]
fn a_bug_without_an_occasion_changes_nothing_and_one_with_an_occasion_acts() {
    let worlds = Worlds::of(Source::Random).unwrap();
    let shown = |outcome: &RunOutcome, bug: PlantedBug| {
        outcome.occasions.iter().any(|(name, _)| *name == bug.name())
    };
    for name in ["consensus", "swarm"] {
        let number = (0..100).find(|number| worlds.scenario(*number).name == name).unwrap();
        let setup = worlds.setup(number).unwrap();
        let watched = Setup { occasions: true, ..setup.clone() }.run();
        let clean = setup.clone().run();
        assert_eq!(watched.digest, clean.digest, "{name}: who counts occasions changes nothing");
        assert!(clean.occasions.is_empty() && watched.occasions.len() > 10, "{name}");
        let (able, idle): (Vec<PlantedBug>, Vec<PlantedBug>) =
            PlantedBug::ALL.iter().partition(|bug| shown(&watched, **bug));
        // If one of them acted, it would be another run.
        let planted = Setup { bugs: idle, ..setup.clone() }.run();
        assert!(planted.reached.iter().all(|(_, times)| *times == 0), "{name}: {planted:#?}");
        assert_eq!(planted.digest, clean.digest, "{name}");
        for bug in able {
            let mut run = Run::new(Setup { bugs: vec![bug], ..setup.clone() });
            let acted = |run: &Run| run.world().bug_occasions(bug) > 0;
            while !acted(&run) && run.advance(run.now() + Span::secs(1)) {}
            assert!(acted(&run), "{name}: {}", bug.name());
        }
    }
}

#[test]
fn worlds_are_of_the_general_catalog_and_most_of_them_of_generators() {
    let worlds = Worlds::of(Source::Random).unwrap();
    let names: Vec<&str> = worlds.names().collect();
    for entry in catalog::list() {
        let is_there = !matches!(entry.name, "accounts" | "aimed" | "pipeline");
        assert_eq!(names.contains(&entry.name), is_there, "{}", entry.name);
    }
    assert!(names.len() <= 300, "300 seeds have every scenario: {}", names.len());
    let generated = (0..names.len() as u64).filter(|n| !worlds.scenario(*n).chaos.is_empty());
    assert!(generated.count() * 4 > names.len() * 3);
    for half in names.chunks(names.len().div_ceil(2)) {
        assert_eq!(half.iter().filter(|name| **name == "swarm").count(), 10, "evenly spread");
    }
    let aimed = Worlds::of(Source::Aimed).unwrap();
    assert_eq!(aimed.names().collect::<Vec<_>>(), ["aimed"]);
}

const HELP: Help<'_> = Help { stopwatch: &|| 0, wording: &|_| String::new() };

fn row(number: u64, tries: &[(&str, Option<&str>)]) -> WorldRow {
    let tries = tries.iter().map(|(bug, law)| Try {
        bug: bug.to_string(),
        events: 10,
        law: law.map(str::to_string),
        sentence: String::new(),
    });
    WorldRow {
        source: Source::Random,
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
fn a_search_counts_worlds_until_the_law_that_is_due_breaks() {
    let bug = planted_bugs::find("zombie-accepted").unwrap();
    let mut standing = Standing::new(bug);
    let mut ends = Vec::new();
    let worlds: [&[(&str, Option<&str>)]; 5] = [
        &[("raft-self-ack", Some("fencing"))],
        &[("zombie-accepted", None)],
        &[("zombie-accepted", Some("progress"))],
        &[("raft-self-ack", None), ("zombie-accepted", Some("fencing"))],
        &[("zombie-accepted", Some("fencing"))],
    ];
    for (number, tries) in (7..).zip(worlds) {
        standing.note(&row(number, tries), &Times { clean: 5, tries: vec![1; tries.len()] });
        ends.push((standing.end(), standing.worlds, standing.reached, standing.events));
    }
    let expected = [
        (Due::NotReached, 1, 0, 100),
        (Due::Missed, 2, 1, 110),
        (Due::CaughtByAnother, 3, 2, 120),
        (Due::Caught, 4, 3, 130),
        (Due::Caught, 4, 3, 130),
    ];
    assert_eq!(ends, expected);
    assert_eq!((standing.cpu, standing.is_open()), (8, false));
    assert_eq!(standing.caught.map(|catch| (catch.number, catch.worlds)), Some((10, 4)));
}

/// A source that left a record out after a restore had passed more than it had read, and who
/// counted replays failed by it instead of reporting what the checkers had found.
#[test]
fn a_run_that_ends_at_a_violation_has_an_outcome() {
    let worlds = Worlds::of(Source::Aimed).unwrap();
    let mut standings = vec![Standing::new(planted_bugs::find("restore-one-too-far").unwrap())];
    search(&worlds, 0, 0..20, 1, &mut standings, HELP, |_, _, _| Next::Continue).unwrap();
    assert_eq!(standings[0].end(), Due::Caught);
}

#[test]
fn a_search_ends_when_all_are_caught_and_canaries_come_out_as_they_must() {
    let worlds = Worlds::of(Source::Random).unwrap();
    let bug = planted_bugs::find("visible-before-complete").unwrap();
    let mut standings = vec![Standing::new(bug)];
    let mut rows = Vec::new();
    let noted = |row: &WorldRow, _: &Times, _: &[Standing]| {
        rows.push(row.clone());
        Next::Continue
    };
    search(&worlds, 0, 0..50, 2, &mut standings, HELP, noted).unwrap();
    assert_eq!(rows.len() as u64, standings[0].worlds);
    assert_eq!(standings[0].end(), Due::Caught);
    let mut standings: Vec<Standing> =
        canaries::ALL.iter().map(|canary| Standing::new(&canary.bug)).collect();
    search(&worlds, 0, 0..1, 1, &mut standings, HELP, |_, _, _| Next::Continue).unwrap();
    let ends: Vec<Due> = standings.iter().map(Standing::end).collect();
    assert_eq!(ends, canaries::ALL.iter().map(|canary| canary.due).collect::<Vec<_>>());
}
