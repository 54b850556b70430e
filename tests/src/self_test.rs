//! The command `self-test`: runs each planted bug seed by seed, as `campaign --bug` does.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Mutex;

use stormglass_harness::values;
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_studies::planted_bugs::{self, Bug};
use stormglass_verdict::finding::Invariant;

use crate::Fallible;
use crate::runs::{map_in_parallel, scenario, setup};

/// Each harmful bug's own scenario must catch it within these seeds.
pub const SEEDS: Range<u64> = 0..300;
/// Maximum number of seeds for a harmless bug.
const HARMLESS_SEEDS: usize = 10;

/// Searches for planted bugs. Each must violate an expected invariant, in a seed that passes
/// without the bug.
#[derive(clap::Args)]
pub struct SelfTestArgs {
    /// Names of the bugs, by default all.
    bugs: Vec<String>,
    /// Search in this shipped scenario, such as `general`, instead of each bug's own.
    #[arg(long)]
    scenario: Option<String>,
    /// N or A..B, by default the first 300.
    #[arg(long, value_parser = values::seeds)]
    seeds: Option<Range<u64>>,
}

/// Runs the command `self-test`.
///
/// # Errors
/// If a bug name is unknown, or a bug is missed.
pub fn run(args: &SelfTestArgs) -> Fallible<()> {
    let mut bugs = Vec::new();
    for name in &args.bugs {
        bugs.push(*planted_bugs::find(name)?);
    }
    if bugs.is_empty() {
        bugs.extend(planted_bugs::ALL);
    }
    let (seeds, mut reaching) = (args.seeds.clone().unwrap_or(SEEDS), BTreeMap::new());
    if let Some(name) = &args.scenario {
        let name: &str = catalog::load(name, &[""; 0])?.name.leak();
        for bug in &mut bugs {
            *bug = Bug { scenario: name, settings: &[], ..*bug };
        }
        reaching = seeds_by_bug(name, seeds.clone());
    }
    let search = BugSearch::default();
    let results = map_in_parallel(&bugs, |bug| {
        let name = bug.planted.name();
        // Not every bug is counted while it is off, so one that no seed reaches gets all seeds.
        let result = match reaching.get(name) {
            Some(reaching) => search.run(bug, Vec::clone(reaching)),
            None => search.run(bug, seeds.clone()),
        };
        match &result {
            Ok(Some(Catch { seed, invariant })) => {
                println!(
                    "{name}: violates {} in seed {seed} of {}",
                    invariant.name(),
                    bug.scenario
                );
            }
            Ok(None) => println!("{name}: harmless: {}", bug.harmless.unwrap_or_default()),
            Err(problem) => println!("{problem}"),
        }
        result
    });
    match results.iter().filter(|result| result.is_err()).count() {
        0 => Ok(()),
        missed => Err(format!("{missed} of {} planted bugs are missed", bugs.len()).into()),
    }
}

/// Returns the seeds of a scenario that reach the code of each bug. The others cannot catch it.
fn seeds_by_bug(name: &str, seeds: Range<u64>) -> BTreeMap<&'static str, Vec<u64>> {
    let (template, seeds) = (scenario(name, &[]), Vec::from_iter(seeds));
    let reached = map_in_parallel(&seeds, |seed| {
        setup(&template, *seed).recording(|record| record.disabled_bugs = true).run().bug_occasions
    });
    let mut reaching = BTreeMap::<_, Vec<u64>>::new();
    for (seed, bugs) in seeds.into_iter().zip(reached) {
        for (bug, _) in bugs.into_iter().filter(|(_, times)| *times > 0) {
            reaching.entry(bug).or_default().push(seed);
        }
    }
    reaching
}

/// A seed that catches a planted bug.
#[derive(Clone, Copy, Debug)]
pub struct Catch {
    /// The seed.
    pub seed: u64,
    /// The first invariant that its run violates.
    pub invariant: Invariant,
}

/// Returns the setup of a seed with a bug. The run ends soon after its first violation.
pub fn setup_with_bug(bug: &Bug, seed: u64) -> Setup {
    let clean = setup(&scenario(bug.scenario, bug.settings), seed);
    Setup { bugs: vec![bug.planted], fail_fast: true, ..clean }
}

/// Returns the invariant of a run's first violation.
pub fn first_violated(outcome: &RunOutcome) -> Option<Invariant> {
    outcome.violations().first().map(|violation| violation.invariant())
}

/// Searches for seeds that catch planted bugs.
#[derive(Default)]
pub struct BugSearch {
    /// Descriptions of the runs that have passed without a bug. They are cached because many bugs
    /// share one.
    passed: Mutex<BTreeSet<String>>,
}

impl BugSearch {
    /// Returns the first seed in which an expected invariant is violated first, or `None` for a
    /// harmless bug that is reached and violates nothing.
    ///
    /// # Errors
    /// If the bug is missed, or a seed that counts also fails without it.
    pub fn run(
        &self,
        bug: &Bug,
        seeds: impl IntoIterator<Item = u64>,
    ) -> Result<Option<Catch>, String> {
        let is_harmless = bug.harmless.is_some();
        let mut reached = 0;
        let mut unexpected = BTreeMap::new();
        for seed in seeds.into_iter().take(if is_harmless { HARMLESS_SEEDS } else { usize::MAX }) {
            let outcome = setup_with_bug(bug, seed).run();
            if outcome.reached.iter().any(|(_, times)| *times > 0) {
                reached += 1;
            }
            if let Some(invariant) = first_violated(&outcome) {
                if bug.invariants.contains(&invariant) {
                    self.check_without_bug(bug, seed)?;
                    return Ok(Some(Catch { seed, invariant }));
                }
                unexpected.entry(invariant.name()).or_insert(seed);
            } else if is_harmless {
                self.check_without_bug(bug, seed)?;
            }
        }
        if is_harmless && reached > 0 && unexpected.is_empty() {
            return Ok(None);
        }
        let name = bug.planted.name();
        let mut problem = format!("{name}: MISSED in {}: {reached} seeds reach it", bug.scenario);
        for (invariant, seed) in unexpected {
            problem += &format!("; seed {seed} violates {invariant}, which is not expected");
        }
        Err(problem)
    }

    fn check_without_bug(&self, bug: &Bug, seed: u64) -> Result<(), String> {
        let run = format!("seed {seed} of {} {}", bug.scenario, bug.settings.join(" "));
        let passed = || self.passed.lock().expect("no panic holds it");
        if passed().contains(&run) {
            return Ok(());
        }
        let outcome = setup(&scenario(bug.scenario, bug.settings), seed).run();
        if let Some(invariant) = first_violated(&outcome) {
            let name = bug.planted.name();
            return Err(format!(
                "{name}: {} is violated WITHOUT the bug in {run}",
                invariant.name()
            ));
        }
        passed().insert(run);
        Ok(())
    }
}
