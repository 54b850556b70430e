//! Directed search for one planted bug, seed by seed, in the scenario written for it.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_topologies::{Registry, shared};

use super::fork::check_fork;
use super::{Bug, BugEvidence, BugSite, DescribeEvidence};
use crate::campaign::{self, Next};

/// Result of running a planted bug over a range of seeds.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Hunt {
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
    NotReached,
}

impl HuntResult {
    const fn failing_seed(&self) -> Option<u64> {
        match *self {
            HuntResult::Caught { seed, .. } | HuntResult::CaughtByAnother { seed, .. } => {
                Some(seed)
            }
            HuntResult::Missed | HuntResult::NotReached => None,
        }
    }
}

impl Hunt {
    /// Records a run with the bug.
    fn record(&mut self, outcome: &RunOutcome, detection: Option<HuntResult>) {
        self.seeds += 1;
        if outcome.reached.iter().any(|(_, times)| *times > 0) {
            self.reached += 1;
            self.result = HuntResult::Missed;
        }
        if let Some(detection) = detection {
            self.result = detection;
        }
    }

    /// Compares runs of the `clean` scenario, and of the buggy `topology` in it, with their clones.
    fn check_forks(
        mut self,
        clean: &Arc<Scenario>,
        topology: &str,
        seeds: Range<u64>,
        describe: &DescribeEvidence<'_>,
    ) -> Result<Hunt, Diagnostic> {
        let mut buggy = Arc::clone(clean);
        Arc::make_mut(&mut buggy).topology.name = topology.to_string();
        let registry = shared::register(Registry::default());
        self.result = HuntResult::Missed;
        for seed in seeds {
            // The buggy bolt runs for every record, so every seed reaches it.
            self.seeds += 1;
            self.reached += 1;
            let setup = |scenario| Setup::new(scenario, &registry, &catalog::file, seed);
            self.clean_passes &= check_fork(&setup(clean)?).is_ok();
            if let Err(fork) = check_fork(&setup(&buggy)?) {
                let sentence = describe(BugEvidence::Fork(&fork));
                self.result = HuntResult::Caught { by: "check-fork".to_string(), seed, sentence };
                break;
            }
        }
        Ok(self)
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
        describe: &DescribeEvidence<'_>,
        clean: &mut CleanRuns,
    ) -> Result<Hunt, Diagnostic> {
        const HARMLESS_SEEDS: u64 = 10;
        let capped = seeds.start..seeds.end.min(seeds.start.saturating_add(HARMLESS_SEEDS));
        let seeds = if self.harmless.is_some() { capped } else { seeds };
        let scenario = Arc::new(catalog::load(self.scenario, self.settings)?);
        let result = HuntResult::NotReached;
        let mut hunt = Hunt { bug: self.name, seeds: 0, reached: 0, result, clean_passes: true };
        let bug = match self.site {
            BugSite::Bug(bug) => bug,
            BugSite::Topology(name) => return hunt.check_forks(&scenario, name, seeds, describe),
            BugSite::Nothing => unreachable!("it has no scenario of its own"),
        };

        let registry = Registry::default();
        let setup = |seed| Setup::new(&scenario, &registry, &catalog::file, seed);
        let run_with_bug = |seed: u64| {
            // Only the first violation counts.
            let setup = Setup { bugs: vec![bug], fail_fast: true, ..setup(seed)? };
            Ok::<_, Diagnostic>(self.detect(setup, describe))
        };
        campaign::run(&run_with_bug, jobs, seeds.clone(), &|_| true, |(outcome, detection)| {
            if hunt.result.failing_seed().is_none() {
                hunt.record(&outcome, detection);
            }
            hunt.result.failing_seed().map_or(Next::Continue, |_| Next::Stop)
        })?;

        let mut seeds = hunt.result.failing_seed().map_or(seeds, |seed| seed..seed + 1);
        let key = |seed| (self.scenario, self.settings, seed);
        let known = Vec::from_iter(seeds.clone().filter(|seed| clean.0.contains_key(&key(*seed))));
        let is_unknown = |seed: u64| !known.contains(&seed);
        let run_clean = |seed: u64| setup(seed).map(Setup::run);
        campaign::run(&run_clean, jobs, seeds.clone(), &is_unknown, |outcome| {
            clean.0.insert(key(outcome.seed), outcome.violations().is_empty());
            Next::Continue
        })?;
        Ok(Hunt { clean_passes: seeds.all(|seed| clean.0[&key(seed)]), ..hunt })
    }

    /// Runs a setup with this bug, and says which invariant catches it, if any.
    fn detect(
        &self,
        setup: Setup,
        describe: &DescribeEvidence<'_>,
    ) -> (RunOutcome, Option<HuntResult>) {
        let (scenario, topology) = (Arc::clone(&setup.scenario), Arc::clone(&setup.topology));
        let outcome = setup.run();
        let Some(violation) = outcome.violations().first() else { return (outcome, None) };
        let by = violation.invariant().name().to_string();
        let sentence = describe(BugEvidence::Broken(violation, &scenario, &topology));
        let detection = match self.checker.expects(&by) {
            true => HuntResult::Caught { by, seed: outcome.seed, sentence },
            false => HuntResult::CaughtByAnother { by, seed: outcome.seed, sentence },
        };
        (outcome, Some(detection))
    }
}
