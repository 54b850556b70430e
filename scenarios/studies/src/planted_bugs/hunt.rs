//! Directed search for one planted bug, seed by seed, in the scenario written for it.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use stormglass_api::planted::PlantedBug;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_generators::DrawScenario;
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_topologies::{Registry, shared};
use stormglass_verdict::finding::{Invariant, Violation};

use super::fork::check_fork;
use super::{Bug, BugEvidence, BugSite, DescribeEvidence, ExpectedCheck};
use crate::campaign::{self, Campaign, Next, SharedLoader};

/// Result of running a planted bug over a range of seeds.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Hunt {
    /// The bug's name.
    pub bug: &'static str,
    /// Number of seeds run, up to the one that caught the bug.
    pub seeds: u64,
    /// Number of seeds that reached the bug.
    pub reached: u64,
    pub result: HuntResult,
    /// Whether the engine without the bug passes the seed that caught the bug, or all seeds if none
    /// did.
    pub clean_passes: bool,
}

/// Cache of whether the engine without bugs passes, by scenario, settings and seed. Many bugs are
/// caught in the same run, so they can share one clean run.
#[derive(Clone, Debug, Default)]
pub struct CleanRuns(BTreeMap<(&'static str, &'static [&'static str], u64), bool>);

#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "kebab-case", tag = "result")]
pub enum HuntResult {
    /// The expected check caught the bug.
    Caught {
        /// Name of the invariant or check.
        by: String,
        seed: u64,
        /// Description of the violation.
        sentence: String,
    },
    /// Another invariant broke first.
    CaughtByAnother {
        /// Name of the invariant.
        by: String,
        seed: u64,
        /// Description of the violation.
        sentence: String,
    },
    /// The bug was reached, but no invariant broke.
    Missed,
    /// The bug was never reached.
    NotReached,
}

impl HuntResult {
    const fn is_final(&self) -> bool {
        matches!(self, HuntResult::Caught { .. } | HuntResult::CaughtByAnother { .. })
    }
}

impl Hunt {
    fn new(bug: &Bug) -> Hunt {
        let result = HuntResult::NotReached;
        Hunt { bug: bug.name, seeds: 0, reached: 0, result, clean_passes: true }
    }

    /// Records the outcome of a run with the bug.
    fn record(
        &mut self,
        invariants: &[Invariant],
        outcome: &RunOutcome,
        describe: impl FnOnce(&Violation) -> String,
    ) {
        self.seeds += 1;
        if outcome.reached.iter().any(|(_, times)| *times > 0) {
            self.reached += 1;
            self.result = HuntResult::Missed;
        }
        let Some(violation) = outcome.violations().first() else { return };
        let (by, seed) = (violation.invariant().name().to_string(), outcome.seed);
        let sentence = describe(violation);
        self.result = match invariants.contains(&violation.invariant()) {
            true => HuntResult::Caught { by, seed, sentence },
            false => HuntResult::CaughtByAnother { by, seed, sentence },
        };
    }
}

impl Bug {
    /// Runs seeds until the bug is caught, then runs that seed without the bug unless the result is
    /// cached. A harmless bug gets only a few seeds.
    ///
    /// # Errors
    /// If the bug's scenario is invalid.
    pub fn hunt(
        &self,
        seeds: Range<u64>,
        jobs: usize,
        loader: &SharedLoader<'_>,
        describe: &DescribeEvidence<'_>,
        clean: &mut CleanRuns,
    ) -> Result<Hunt, Diagnostic> {
        /// Maximum number of seeds for a harmless bug.
        const HARMLESS_SEEDS: u64 = 10;
        let capped = seeds.start..seeds.end.min(seeds.start.saturating_add(HARMLESS_SEEDS));
        let seeds = if self.harmless.is_some() { capped } else { seeds };
        match (self.site, self.checker) {
            (BugSite::Bug(bug), ExpectedCheck::Invariants(_)) => {
                let scenario = Arc::new(catalog::load(self.scenario, self.settings)?);

                let mut hunt = self.hunt_planted(bug, &scenario, &seeds, jobs, loader, describe)?;
                let clean_seeds = match hunt.result {
                    HuntResult::Caught { seed, .. } | HuntResult::CaughtByAnother { seed, .. } => {
                        seed..seed + 1
                    }
                    HuntResult::Missed | HuntResult::NotReached => seeds,
                };
                hunt.clean_passes =
                    self.passes_clean(scenario, clean_seeds, jobs, loader, clean)?;
                Ok(hunt)
            }
            (BugSite::Topology(topology), _) => self.hunt_fork(topology, seeds, loader, describe),
            (BugSite::Bug(_) | BugSite::Nothing, _) => {
                unreachable!("it has no scenario of its own")
            }
        }
    }

    fn hunt_planted(
        &self,
        bug: PlantedBug,
        scenario: &Arc<Scenario>,
        seeds: &Range<u64>,
        jobs: usize,
        loader: &SharedLoader<'_>,
        describe: &DescribeEvidence<'_>,
    ) -> Result<Hunt, Diagnostic> {
        let ExpectedCheck::Invariants(invariants) = self.checker else {
            unreachable!("it has no scenario of its own")
        };
        let registry = Registry::default();
        let topology = scenario.topology(&registry)?;
        let describe_violation = |seed: u64, violation: &Violation| {
            let drawn = scenario.drawn(seed);
            let seed_topology = drawn.topology(&registry).unwrap_or_else(|_| topology.clone());
            describe(BugEvidence::Broken(violation, &drawn, &seed_topology))
        };
        // Only the first violation counts.
        let run_with_bug = |seed: u64| {
            let setup = Setup::new(scenario, &registry, &|file| loader(file), seed)?;
            Ok(Setup { bugs: vec![bug], fail_fast: true, ..setup }.run())
        };
        let mut hunt = Hunt::new(self);
        campaign::run(&run_with_bug, jobs, seeds.clone(), &|_| true, |outcome| {
            if !hunt.result.is_final() {
                hunt.record(invariants, &outcome, |violation| {
                    describe_violation(outcome.seed, violation)
                });
            }
            if hunt.result.is_final() { Next::Stop } else { Next::Continue }
        })?;
        Ok(hunt)
    }

    /// Whether the engine without bugs passes these seeds of the scenario.
    fn passes_clean(
        &self,
        scenario: Arc<Scenario>,
        seeds: Range<u64>,
        jobs: usize,
        loader: &SharedLoader<'_>,
        CleanRuns(cache): &mut CleanRuns,
    ) -> Result<bool, Diagnostic> {
        let cache_key = |seed| (self.scenario, self.settings, seed);
        let campaign = Campaign { scenario, seeds: seeds.clone(), jobs, bugs: Vec::new() };
        let unknown: Vec<u64> =
            seeds.clone().filter(|seed| !cache.contains_key(&cache_key(*seed))).collect();
        let is_unknown = |seed| unknown.contains(&seed);
        campaign.run_filtered(&Registry::default(), loader, &is_unknown, |outcome| {
            cache.insert(cache_key(outcome.seed), outcome.violations().is_empty());
            Next::Continue
        })?;
        Ok(seeds.into_iter().all(|seed| cache[&cache_key(seed)]))
    }

    fn hunt_fork(
        &self,
        topology: &'static str,
        seeds: Range<u64>,
        loader: &SharedLoader<'_>,
        describe: &DescribeEvidence<'_>,
    ) -> Result<Hunt, Diagnostic> {
        let original = Arc::new(catalog::load(self.scenario, self.settings)?);
        let mut buggy = (*original).clone();
        buggy.topology.name = topology.to_string();
        let (guilty, registry) = (Arc::new(buggy), shared::register(Registry::default()));
        let mut hunt = Hunt { result: HuntResult::Missed, ..Hunt::new(self) };
        for seed in seeds {
            // The buggy bolt runs for every record, so every seed reaches it.
            (hunt.seeds, hunt.reached) = (hunt.seeds + 1, hunt.reached + 1);
            let load = |file: &str| loader(file);
            let clean = Setup::new(&original, &registry, &load, seed)?;
            hunt.clean_passes &= check_fork(&clean).is_ok();
            let setup = Setup::new(&guilty, &registry, &load, seed)?;
            if let Err(fork) = check_fork(&setup) {
                let (by, sentence) = ("check-fork".to_string(), describe(BugEvidence::Fork(&fork)));
                hunt.result = HuntResult::Caught { by, seed, sentence };
                break;
            }
        }
        Ok(hunt)
    }
}
