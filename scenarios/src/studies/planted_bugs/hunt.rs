//! The hunt for a planted bug, seed by seed.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use stormglass_engine::planted::PlantedBug;
use stormglass_format::catalog;
use stormglass_format::problem::Problem;
use stormglass_format::scenario::Scenario;
use stormglass_topologies::{Registry, shared};

use super::fork::check_fork;
use super::{Bug, Checker, Noticed, Plant, Wording};
use crate::campaign::{self, Campaign, Next, SharedLoader};
use crate::checkers::finding::{Invariant, Violation};
use crate::outcome::RunOutcome;
use crate::run::Setup;

/// What became of a planted bug over some seeds.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Hunt {
    /// The bug's name.
    pub bug: &'static str,
    /// Seeds that were run until it was caught, or at all.
    pub seeds: u64,
    /// In how many of them its place was reached.
    pub reached: u64,
    /// How it ended.
    pub result: HuntResult,
    /// Whether the clean engine passes the seed that caught it, or all seeds if none did.
    pub clean_passes: bool,
}

/// Whether the clean engine passes a seed of a scenario with some settings. Many bugs are caught in
/// the same run: the clean engine runs it once for all of them.
#[derive(Clone, Debug, Default)]
pub struct CleanRuns(BTreeMap<(&'static str, &'static [&'static str], u64), bool>);

/// How the hunt for a bug ended.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "kebab-case", tag = "result")]
pub enum HuntResult {
    /// The checker that should noticed.
    Caught {
        /// By which invariant or check.
        by: String,
        /// At which seed.
        seed: u64,
        /// What it said.
        sentence: String,
    },
    /// Another invariant noticed first.
    CaughtByAnother {
        /// Which.
        by: String,
        /// At which seed.
        seed: u64,
        /// What it said.
        sentence: String,
    },
    /// Its place was reached, and nobody noticed.
    Missed,
    /// Its place was never reached.
    NotReached,
}

impl HuntResult {
    const fn is_over(&self) -> bool {
        matches!(self, HuntResult::Caught { .. } | HuntResult::CaughtByAnother { .. })
    }
}

impl Hunt {
    fn new(bug: &Bug) -> Hunt {
        let result = HuntResult::NotReached;
        Hunt { bug: bug.name, seeds: 0, reached: 0, result, clean_passes: true }
    }

    /// Takes note of a run with the bug.
    fn note(
        &mut self,
        invariants: &[Invariant],
        outcome: &RunOutcome,
        wording: impl FnOnce(&Violation) -> String,
    ) {
        self.seeds += 1;
        if outcome.reached.iter().any(|(_, times)| *times > 0) {
            self.reached += 1;
            self.result = HuntResult::Missed;
        }
        let Some(violation) = outcome.violations().first() else { return };
        let (by, seed) = (violation.invariant().name().to_string(), outcome.seed);
        let sentence = wording(violation);
        self.result = match invariants.contains(&violation.invariant()) {
            true => HuntResult::Caught { by, seed, sentence },
            false => HuntResult::CaughtByAnother { by, seed, sentence },
        };
    }
}

impl Bug {
    /// Looks for it, seed by seed, until it is caught; then runs the clean engine on that seed,
    /// unless that is known. One that nobody can notice is looked for in a few seeds only.
    ///
    /// # Errors
    /// If its scenario is not well.
    pub fn hunt(
        &self,
        seeds: Range<u64>,
        jobs: usize,
        loader: &SharedLoader<'_>,
        wording: &Wording<'_>,
        clean: &mut CleanRuns,
    ) -> Result<Hunt, Problem> {
        /// Seeds for a bug that nobody is to notice.
        const FEW: u64 = 10;
        let few = seeds.start..seeds.end.min(seeds.start.saturating_add(FEW));
        let seeds = if self.harmless.is_some() { few } else { seeds };
        match (self.plant, self.checker) {
            (Plant::Bug(bug), Checker::Invariants(invariants)) => {
                let scenario = Arc::new(catalog::load(self.scenario, self.settings)?);
                let planted = (bug, invariants);
                let mut hunt =
                    self.hunt_planted(planted, &scenario, &seeds, jobs, loader, wording)?;
                let same = match hunt.result {
                    HuntResult::Caught { seed, .. } | HuntResult::CaughtByAnother { seed, .. } => {
                        seed..seed + 1
                    }
                    HuntResult::Missed | HuntResult::NotReached => seeds,
                };
                hunt.clean_passes = self.passes_clean(scenario, same, jobs, loader, clean)?;
                Ok(hunt)
            }
            (Plant::Topology(topology), _) => self.hunt_fork(topology, seeds, loader, wording),
            (Plant::Bug(_) | Plant::Nothing, _) => unreachable!("it has no scenario of its own"),
        }
    }

    fn hunt_planted(
        &self,
        (bug, invariants): (PlantedBug, &[Invariant]),
        scenario: &Arc<Scenario>,
        seeds: &Range<u64>,
        jobs: usize,
        loader: &SharedLoader<'_>,
        wording: &Wording<'_>,
    ) -> Result<Hunt, Problem> {
        let registry = Registry::default();
        let topology = scenario.topology(&registry)?;
        let broken = |seed: u64, violation: &Violation| {
            let drawn = scenario.drawn(seed);
            let of_seed = drawn.topology(&registry).unwrap_or_else(|_| topology.clone());
            wording(Noticed::Broken(violation, &drawn, &of_seed))
        };
        // Only the first violation counts.
        let planted = |seed: u64| {
            let setup = Setup::new(scenario, &registry, &|file| loader(file), seed)?;
            Ok(Setup { bugs: vec![bug], hasty: true, ..setup }.run())
        };
        let mut hunt = Hunt::new(self);
        campaign::run(&planted, jobs, seeds.clone(), &|_| true, |outcome| {
            if !hunt.result.is_over() {
                hunt.note(invariants, &outcome, |violation| broken(outcome.seed, violation));
            }
            if hunt.result.is_over() { Next::Stop } else { Next::Continue }
        })?;
        Ok(hunt)
    }

    /// Whether the clean engine passes these seeds of its scenario.
    fn passes_clean(
        &self,
        scenario: Arc<Scenario>,
        seeds: Range<u64>,
        jobs: usize,
        loader: &SharedLoader<'_>,
        CleanRuns(known): &mut CleanRuns,
    ) -> Result<bool, Problem> {
        let run = |seed| (self.scenario, self.settings, seed);
        let campaign = Campaign { scenario, seeds: seeds.clone(), jobs, bugs: Vec::new() };
        let unknown: Vec<u64> =
            seeds.clone().filter(|seed| !known.contains_key(&run(*seed))).collect();
        let is_unknown = |seed| unknown.contains(&seed);
        campaign.run_those(&Registry::default(), loader, &is_unknown, |outcome| {
            known.insert(run(outcome.seed), outcome.violations().is_empty());
            Next::Continue
        })?;
        Ok(seeds.into_iter().all(|seed| known[&run(seed)]))
    }

    fn hunt_fork(
        &self,
        topology: &'static str,
        seeds: Range<u64>,
        loader: &SharedLoader<'_>,
        wording: &Wording<'_>,
    ) -> Result<Hunt, Problem> {
        let calm = Arc::new(catalog::load(self.scenario, self.settings)?);
        let mut guilty = (*calm).clone();
        guilty.topology.name = topology.to_string();
        let (guilty, registry) = (Arc::new(guilty), shared::register(Registry::default()));
        let mut hunt = Hunt { result: HuntResult::Missed, ..Hunt::new(self) };
        for seed in seeds {
            // Its bolt runs with every record.
            (hunt.seeds, hunt.reached) = (hunt.seeds + 1, hunt.reached + 1);
            let load = |file: &str| loader(file);
            let clean = Setup::new(&calm, &registry, &load, seed)?;
            hunt.clean_passes &= check_fork(&clean).is_ok();
            let setup = Setup::new(&guilty, &registry, &load, seed)?;
            if let Err(fork) = check_fork(&setup) {
                let (by, sentence) = ("check-fork".to_string(), wording(Noticed::Fork(&fork)));
                hunt.result = HuntResult::Caught { by, seed, sentence };
                break;
            }
        }
        Ok(hunt)
    }
}
