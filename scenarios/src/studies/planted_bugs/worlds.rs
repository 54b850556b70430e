//! The worlds that planted bugs are looked for in without knowledge of any of them.
//!
//! *Random* worlds are seeds of the general catalog: of all shipped scenarios but `aimed`, those
//! that look for single bugs, and those that need another run for their input. The more the seeds
//! of a scenario differ, the more of them it gets, in a fixed order that is the same for every bug.
//! *Aimed* worlds are the seeds of `aimed`, which enumerate what can be done to whom in which
//! phase. A world has a number, and the number is its seed, too.

use std::sync::Arc;

use stormglass_format::catalog;
use stormglass_format::problem::Problem;
use stormglass_format::scenario::{InputSource, Scenario};
use stormglass_topologies::Registry;

use crate::run::Setup;

/// Has a column of its own.
const AIMED: &str = "aimed";

/// Random faults on what every job depends on: coordinators, workers, checkpoints and sinks.
const CORE: [&str; 8] = [
    "swarm",
    "swarm-acking",
    "swarm-control",
    "swarm-flow",
    "swarm-input",
    "swarm-operations",
    "swarm-recovery",
    "swarm-state",
];

/// Written faults on the same, at steps of protocols that random faults seldom hit.
const STORMS: [&str; 8] = [
    "checkpoint-storm",
    "consensus",
    "coordinator-storm",
    "elastic",
    "queries",
    "replicated",
    "stateful-bolts",
    "storm",
];

/// Where worlds come from.
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, serde::Serialize, serde::Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum Source {
    /// Seeds of the general catalog.
    Random,
    /// Enumerated plans.
    Aimed,
}

/// Numbered worlds.
#[derive(Clone, Debug)]
pub struct Worlds {
    /// Where they come from.
    pub source: Source,
    /// World `n` is one of scenario `n % len`.
    scenarios: Vec<Arc<Scenario>>,
    registry: Registry,
}

impl Worlds {
    /// The worlds of a source.
    ///
    /// # Errors
    /// None for what is shipped.
    pub fn of(source: Source) -> Result<Worlds, Problem> {
        let mut all = Vec::new();
        for entry in catalog::list() {
            all.push(Arc::new(entry.scenario()?));
        }
        all.retain(|scenario| !matches!(scenario.input.source, InputSource::Topic { .. }));
        let (aimed, general): (Vec<_>, Vec<_>) = all.into_iter().partition(|s| s.name == AIMED);
        let scenarios = match source {
            Source::Aimed => aimed,
            Source::Random => round(general),
        };
        Ok(Worlds { source, scenarios, registry: Registry::default() })
    }

    /// The scenario of a world.
    pub fn scenario(&self, number: u64) -> &Arc<Scenario> {
        &self.scenarios[(number % self.scenarios.len() as u64) as usize]
    }

    /// The names of its scenarios, in their order.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.scenarios.iter().map(|scenario| scenario.name.as_str())
    }

    /// A world with the clean engine.
    ///
    /// # Errors
    /// None for what is shipped.
    pub fn setup(&self, number: u64) -> Result<Setup, Problem> {
        Setup::new(self.scenario(number), &self.registry, &catalog::file, number)
    }

    /// A world with another topology in place of its own, if both are counts of words and it fits.
    pub(super) fn guilty(&self, number: u64, topology: &str, registry: &Registry) -> Option<Setup> {
        let scenario = self.scenario(number);
        if scenario.topology.name != "word-count" {
            return None;
        }
        let mut guilty = Scenario::clone(&scenario.drawn(number));
        guilty.topology.name = topology.to_string();
        Setup::new(&Arc::new(guilty), registry, &catalog::file, number).ok()
    }
}

/// Number of seeds that a scenario gets in a round of about 300.
fn weight(scenario: &Scenario) -> u32 {
    match scenario.name.as_str() {
        name if CORE.contains(&name) => 20,
        _ if !scenario.chaos.is_empty() => 6,
        name if STORMS.contains(&name) => 4,
        _ => 1,
    }
}

/// Each scenario as often as its weight says, evenly spread: a part of a round has the same shares.
fn round(scenarios: Vec<Arc<Scenario>>) -> Vec<Arc<Scenario>> {
    let mut turns = Vec::new();
    for scenario in &scenarios {
        let weight = weight(scenario);
        turns.extend((0..weight).map(|turn| ((2 * turn + 1) * 1_000 / weight, scenario)));
    }
    turns.sort_by_key(|(place, _)| *place);
    turns.into_iter().map(|(_, scenario)| Arc::clone(scenario)).collect()
}
