//! One pinned seed for each harmful planted bug. In the scenario that the bug matrix lists for the
//! bug, that seed violates the first expected invariant.

use std::collections::BTreeMap;
use std::fs;

use stormglass_studies::planted_bugs::{self, Bug};

use crate::Fallible;
use crate::runs::map_in_parallel;
use crate::self_test::{BugSearch, SEEDS, first_violated, setup_with_bug};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/planted-bugs.txt");
const HEADER: &str = "# Written by `cargo xtask refresh pins`: a seed that catches each bug.\n";

/// Seeds by the name of their bug.
pub struct Pins(BTreeMap<String, u64>);

impl Pins {
    /// Reads the checked-in pins.
    ///
    /// # Errors
    /// If the file is missing or malformed.
    pub fn read() -> Fallible<Pins> {
        let mut seeds = BTreeMap::new();
        for line in fs::read_to_string(FILE)?.lines().skip(1) {
            let problem = || format!("{FILE}: `{line}` must be a name and a seed");
            let (name, seed) = line.split_once(' ').ok_or_else(problem)?;
            seeds.insert(name.to_string(), seed.parse().map_err(|_| problem())?);
        }
        Ok(Pins(seeds))
    }

    /// Returns the pinned seed of a bug.
    pub fn seed(&self, bug: &Bug) -> Option<u64> {
        self.0.get(bug.planted.name()).copied()
    }

    /// Runs the pinned seed of a bug, and returns it.
    ///
    /// # Errors
    /// If no seed is pinned, or the seed no longer catches the bug.
    pub fn check(&self, bug: &Bug) -> Result<u64, String> {
        let name = bug.planted.name();
        let seed = self.seed(bug).ok_or_else(|| format!("{name}: no seed is pinned"))?;
        let violated = first_violated(&setup_with_bug(bug, seed).run());
        if violated == Some(bug.invariants[0]) {
            return Ok(seed);
        }
        let violated = violated.map_or("nothing", |invariant| invariant.name());
        let expected = bug.invariants[0].name();
        Err(format!("{name}: seed {seed} of {} violates {violated}, not {expected}", bug.scenario))
    }
}

/// Returns the planted bugs that must violate an invariant.
pub fn harmful_bugs() -> Vec<&'static Bug> {
    planted_bugs::ALL.iter().filter(|bug| bug.harmless.is_none()).collect()
}

/// Searches for new seeds for the bugs that their pins no longer catch. A bug that is not found
/// loses its pin.
///
/// # Errors
/// If a bug is missed, or the file cannot be read or written.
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
