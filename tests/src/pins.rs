//! One pinned seed for each harmful planted bug. In the scenario of the bug's row in the matrix,
//! that seed breaks the first invariant of the row.

use std::collections::BTreeMap;
use std::fs;

use stormglass_studies::planted_bugs::{self, Bug};

use crate::Fallible;
use crate::runs::map_in_parallel;
use crate::self_test::{BugSearch, SEEDS, first_broken, setup_with_bug};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/planted-bugs.txt");
const HEADER: &str = "# Written by `cargo xtask refresh pins`: a seed that catches each bug.\n";

/// Seeds by the name of their bug.
pub struct Pins(BTreeMap<String, u64>);

impl Pins {
    pub fn read() -> Fallible<Pins> {
        let mut seeds = BTreeMap::new();
        for line in fs::read_to_string(FILE)?.lines().skip(1) {
            let problem = || format!("{FILE}: `{line}` must be a name and a seed");
            let (name, seed) = line.split_once(' ').ok_or_else(problem)?;
            seeds.insert(name.to_string(), seed.parse().map_err(|_| problem())?);
        }
        Ok(Pins(seeds))
    }

    pub fn seed(&self, bug: &Bug) -> Option<u64> {
        self.0.get(bug.planted.name()).copied()
    }

    /// Runs the pinned seed of a bug, and returns it if it catches the bug.
    pub fn check(&self, bug: &Bug) -> Result<u64, String> {
        let name = bug.planted.name();
        let seed = self.seed(bug).ok_or_else(|| format!("{name}: no seed is pinned"))?;
        let broken = first_broken(&setup_with_bug(bug, seed).run());
        if broken == Some(bug.invariants[0]) {
            return Ok(seed);
        }
        let broken = broken.map_or("nothing", |invariant| invariant.name());
        let expected = bug.invariants[0].name();
        Err(format!("{name}: seed {seed} of {} breaks {broken}, not {expected}", bug.scenario))
    }
}

pub fn harmful_bugs() -> Vec<&'static Bug> {
    planted_bugs::ALL.iter().filter(|bug| bug.harmless.is_none()).collect()
}

/// Searches again for the bugs that their pins do not catch. A missed bug loses its pin.
pub fn refresh() -> Fallible<()> {
    let pins = Pins::read()?;
    let search = BugSearch::default();
    let lines = map_in_parallel(&harmful_bugs(), |bug| -> Result<String, String> {
        let seed = match pins.check(bug) {
            Ok(seed) => seed,
            Err(problem) => {
                println!("{problem}; searching");
                let strict = Bug { invariants: &bug.invariants[..1], ..**bug };
                search.run(&strict, SEEDS)?.expect("the bug is harmful").seed
            }
        };
        Ok(format!("{} {seed}\n", bug.planted.name()))
    });
    let mut text = HEADER.to_string();
    let mut missed = Vec::new();
    for line in lines {
        match line {
            Ok(line) => text += &line,
            Err(problem) => missed.push(problem),
        }
    }
    fs::write(FILE, text)?;
    if missed.is_empty() { Ok(()) } else { Err(missed.join("\n").into()) }
}
