//! The corpus of runs for the blind search for planted bugs.
//!
//! The *random* corpus consists of seeds of all shipped scenarios, except `aimed`, those written
//! for a single bug, and those whose input comes from another run. Scenarios whose seeds vary more
//! get more seeds, in a fixed order that is the same for every bug.
//!
//! The *aimed* corpus consists of the seeds of `aimed`, which enumerate combinations of fault,
//! target and protocol phase. In both, the seed also selects the scenario.

use std::sync::Arc;

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{InputSource, Scenario};
use stormglass_generators::DrawScenario;
use stormglass_scenarios::catalog;
use stormglass_scenarios::run::Setup;
use stormglass_topologies::Registry;

/// Name of the scenario that forms a corpus of its own.
const AIMED: &str = "aimed";

/// Scenarios with random faults in the core that every job uses: coordinators, workers, checkpoints
/// and sinks.
const CORE: [&str; 6] =
    ["swarm", "swarm-acking", "swarm-control", "swarm-input", "swarm-operations", "swarm-recovery"];

/// Scenarios with scripted faults in the core, at protocol steps that random faults seldom hit.
const SCRIPTED: [&str; 8] = [
    "checkpoint-storm",
    "consensus",
    "coordinator-storm",
    "elastic",
    "queries",
    "replicated",
    "stateful-bolts",
    "storm",
];

#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, serde::Serialize, serde::Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum CorpusKind {
    /// Seeds of the general catalog.
    Random,
    /// Enumerated fault plans.
    Aimed,
}

/// A mapping from seeds to scenarios.
#[derive(Clone, Debug)]
pub struct SearchCorpus {
    pub kind: CorpusKind,
    /// Seed `n` runs scenario `n % len`.
    scenarios: Vec<Arc<Scenario>>,
    registry: Registry,
}

impl SearchCorpus {
    /// Loads the corpus of this kind from the shipped scenarios.
    ///
    /// # Errors
    /// If a scenario is invalid, which no shipped scenario is.
    pub fn load(kind: CorpusKind) -> Result<SearchCorpus, Diagnostic> {
        let mut shipped = Vec::new();
        for entry in catalog::list() {
            shipped.push(Arc::new(entry.scenario()?));
        }
        shipped.retain(|scenario| !matches!(scenario.input.source, InputSource::Topic { .. }));
        let (aimed, general): (Vec<_>, Vec<_>) = shipped.into_iter().partition(|s| s.name == AIMED);
        let scenarios = match kind {
            CorpusKind::Aimed => aimed,
            CorpusKind::Random => weighted_round(general),
        };
        Ok(SearchCorpus { kind, scenarios, registry: Registry::default() })
    }

    /// Returns the seeds of one shipped scenario as a random corpus.
    ///
    /// # Errors
    /// If no scenario has this name.
    pub fn of_scenario(name: &str) -> Result<SearchCorpus, Diagnostic> {
        let scenarios = vec![Arc::new(catalog::load(name, &[""; 0])?)];
        Ok(SearchCorpus { kind: CorpusKind::Random, scenarios, registry: Registry::default() })
    }

    pub fn scenario(&self, seed: u64) -> &Arc<Scenario> {
        &self.scenarios[(seed % self.scenarios.len() as u64) as usize]
    }

    /// Returns the scenario names for one round of seeds, in order.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.scenarios.iter().map(|scenario| scenario.name.as_str())
    }

    /// Returns the setup of a seed, without planted bugs.
    ///
    /// # Errors
    /// If a scenario is invalid, which no shipped scenario is.
    pub fn setup(&self, seed: u64) -> Result<Setup, Diagnostic> {
        Setup::new(self.scenario(seed), &self.registry, &catalog::file, seed)
    }

    /// Returns the setup of a seed with `topology` in place of `word-count`. Returns `None` if the
    /// scenario has another topology or does not accept the replacement.
    pub(super) fn setup_with_topology(
        &self,
        seed: u64,
        topology: &str,
        registry: &Registry,
    ) -> Option<Setup> {
        let scenario = self.scenario(seed).drawn(seed);
        if scenario.topology.name != "word-count" {
            return None;
        }
        let mut buggy = Scenario::clone(&scenario);
        buggy.topology.name = topology.to_string();
        Setup::new(&Arc::new(buggy), registry, &catalog::file, seed).ok()
    }
}

/// Number of seeds that a scenario gets in a round of about 300.
fn weight(scenario: &Scenario) -> u32 {
    match scenario.name.as_str() {
        _ if scenario.generate.is_some() => 91,
        name if CORE.contains(&name) => 20,
        _ if !scenario.chaos.is_empty() => 6,
        name if SCRIPTED.contains(&name) => 4,
        _ => 1,
    }
}

/// Repeats each scenario by its weight, evenly spread, so that any part of a round has the same
/// proportions.
fn weighted_round(scenarios: Vec<Arc<Scenario>>) -> Vec<Arc<Scenario>> {
    let mut turns = Vec::new();
    for scenario in &scenarios {
        let weight = weight(scenario);
        // Each turn is in the middle of one of `weight` equal parts of the range 0..2000.
        turns.extend((0..weight).map(|turn| ((2 * turn + 1) * 1_000 / weight, scenario)));
    }
    turns.sort_by_key(|(place, _)| *place);
    turns.into_iter().map(|(_, scenario)| Arc::clone(scenario)).collect()
}
