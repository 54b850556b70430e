//! Variants of a scenario under the same faults: recovery mechanisms, settings, or scenarios.
//!
//! A fault that waits for an event, or for the worker of a component, strikes at another time or
//! another process once a setting changes. So the faults are taken from a run of one scenario, each
//! with its time and its process, and the variants get these.
//!
//! ```
//! use stormglass_scenarios::studies::compare::{ScenarioComparison, Variant};
//! use stormglass_format::scenario::RecoveryMechanism;
//! use stormglass_format::catalog;
//! use stormglass_topologies::Registry;
//!
//! let scenario = catalog::load("word-count", &["input.words.count=2000"]).unwrap();
//! let registry = Registry::default();
//! let all = RecoveryMechanism::ALL.iter().map(|of| Variant::recovery(&scenario, *of, &registry));
//! // Those that cannot run this scenario say why.
//! let comparison = ScenarioComparison::new(scenario.clone(), all.flatten().collect());
//! let runs = comparison.run(&registry, &|_, file| catalog::file(file), 7).unwrap();
//! let times = |run: usize| runs[run].outcome.faults.iter().map(|fault| fault.at);
//! assert!(times(0).eq(times(1)));
//! ```

use std::borrow::Cow;
use std::sync::Arc;

use stormglass_engine::api::topology::Topology;
use stormglass_engine::planted::PlantedBug;
use stormglass_format::plan::Plan;
use stormglass_format::problem::Problem;
use stormglass_format::scenario::{Guarantee, RecoveryMechanism, Scenario};
use stormglass_sim::settings::SettingsValue;
use stormglass_topologies::Registry;

use crate::outcome::RunOutcome;
use crate::run::Setup;
use crate::studies::sweep::Point;
use crate::studies::sweep::facts::{Measure, SweepFacts};
use crate::studies::sweep::statistics::{Difference, Summary};

#[cfg(test)]
mod tests;

/// One of the scenarios that are compared.
#[derive(Clone, Debug)]
pub struct Variant {
    /// Its name beside the others.
    pub label: String,
    /// The scenario.
    pub scenario: Arc<Scenario>,
    /// Whether the faults that strike the first scenario strike it too, and not its own.
    pub shares_faults: bool,
}

/// Variants that run with the same seeds and faults.
#[derive(Clone, Debug)]
pub struct ScenarioComparison {
    /// The scenario whose runs say when and whom faults strike.
    aims: Arc<Scenario>,
    /// What is compared.
    pub variants: Vec<Variant>,
    /// Planted bugs to switch on in every run.
    pub bugs: Vec<PlantedBug>,
}

/// The run of one variant.
#[derive(Clone, Debug)]
pub struct ComparedRun {
    /// The scenario as the seed has it.
    pub scenario: Arc<Scenario>,
    /// Its topology.
    pub topology: Arc<Topology>,
    /// The result.
    pub outcome: RunOutcome,
}

/// Loads the files of a variant by its number, for all threads.
pub type VariantLoader<'a> = dyn Fn(usize, &str) -> Result<Cow<'static, str>, String> + Sync + 'a;

impl Variant {
    /// A scenario beside the first one. If its input, faults or operations are written differently,
    /// that is what is compared: it has faults of its own.
    pub fn new(label: &str, scenario: Scenario, first: &Scenario) -> Variant {
        let parts = |scenario: &Scenario| {
            let Scenario { input, topics, faults, chaos, operations, phases, .. } =
                scenario.clone();
            (input, topics, faults, chaos, operations, phases.storm)
        };
        let shares_faults = parts(&scenario) == parts(first);
        Variant { label: label.to_string(), scenario: Arc::new(scenario), shares_faults }
    }

    /// A scenario with another recovery mechanism, and with the strongest guarantee that this
    /// mechanism can keep for its topology. Settings that have no effect with it are left out, and
    /// so are the scenario's own faults, some of which wait for events of another mechanism.
    ///
    /// # Errors
    /// Why the scenario cannot run with this mechanism.
    pub fn recovery(
        scenario: &Scenario,
        mechanism: RecoveryMechanism,
        registry: &Registry,
    ) -> Result<Variant, Problem> {
        let label = mechanism.name().to_string();
        let strongest = mechanism.promises();
        if (scenario.recovery, scenario.guarantee) == (mechanism, strongest) {
            return Ok(Variant::new(&label, scenario.clone(), scenario));
        }
        let Some((text, settings)) = scenario.origin.written() else {
            let message = "a scenario built in Rust has no keys to change";
            return Err(Problem::new("", message));
        };
        let written = scenario.origin.document();
        let defaults = Scenario::blank().write();
        let others = RecoveryMechanism::ALL.iter().flat_map(|other| other.keys());
        let foreign = others.filter(|key| !mechanism.keys().contains(key));
        let reset = foreign.filter(|key| written.is_some_and(|tree| tree.find(key).is_some()));
        let reset = reset.filter_map(|key| Some(format!("{key}={}", defaults.find(key)?)));
        let mut settings = settings.to_vec();
        settings.extend(reset);
        settings.extend([format!("recovery={label}"), "fault=[]".into(), "chaos=[]".into()]);
        let with = |guarantee: &Guarantee| {
            let guarantee = format!("guarantee={guarantee}");
            let settings: Vec<&String> = settings.iter().chain([&guarantee]).collect();
            let scenario = Scenario::parse_with(text, scenario.origin.source(), &settings)?;
            scenario.topology(registry)?;
            let (label, scenario) = (label.clone(), Arc::new(scenario));
            Ok(Variant { label, scenario, shares_faults: true })
        };
        // Some sinks repeat outputs with any mechanism.
        let weaker = Guarantee::ALL.iter().filter(|guarantee| **guarantee > strongest);
        with(&strongest).or_else(|problem| weaker.map(with).find_map(Result::ok).ok_or(problem))
    }
}

impl ScenarioComparison {
    /// Compares variants under the faults of a scenario, which may be the first of them.
    pub fn new(aims: Scenario, variants: Vec<Variant>) -> ScenarioComparison {
        ScenarioComparison { aims: Arc::new(aims), variants, bugs: Vec::new() }
    }

    /// Runs all variants with a seed, in order.
    ///
    /// # Errors
    /// A problem with one of the scenarios itself.
    pub fn run(
        &self,
        registry: &Registry,
        load: &VariantLoader<'_>,
        seed: u64,
    ) -> Result<Vec<ComparedRun>, Problem> {
        let setup = Setup::new(&self.aims, registry, &|file| load(0, file), seed)?;
        // It is also the run of the variant that has the same scenario.
        let is_variant = self.variants.iter().any(|variant| *variant.scenario == *self.aims);
        let first = self.one(setup, is_variant);
        let plan = first.outcome.plan.by_times();
        let mut first = Some(first);
        let run = |(number, variant): (usize, &Variant)| {
            if *variant.scenario == *self.aims
                && let Some(first) = first.take()
            {
                return Ok(first);
            }
            let (scenario, load) = (&variant.scenario, |file: &str| load(number, file));
            let setup = match variant.shares_faults {
                true => {
                    let plan = Plan { scenario: scenario.name.clone(), ..plan.clone() };
                    Setup::with_plan(scenario, registry, &load, plan)?
                }
                false => Setup::new(scenario, registry, &load, seed)?,
            };
            Ok(self.one(setup, true))
        };
        self.variants.iter().enumerate().map(run).collect()
    }

    fn one(&self, mut setup: Setup, recovery_time: bool) -> ComparedRun {
        setup.recovery_time = recovery_time;
        setup.bugs.clone_from(&self.bugs);
        let (scenario, topology) = (Arc::clone(&setup.scenario), Arc::clone(&setup.topology));
        ComparedRun { scenario, topology, outcome: setup.run() }
    }
}

/// A number by which variants are compared: one for each run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Aspect {
    /// Its name for programs.
    pub name: &'static str,
    /// Its name for people.
    pub label: &'static str,
    /// What is measured.
    pub measure: Measure,
}

/// All aspects, in the order of tables. Less is better in each.
pub const ASPECTS: [Aspect; 9] = [
    Aspect::new("recovery-time", "recovery time", Measure::RecoveryTime),
    Aspect::new("latency-p50", "latency p50", Measure::LatencyMedian),
    Aspect::new("latency-p99", "latency p99", Measure::Latency99),
    Aspect::new("duplicates", "duplicate outputs", Measure::Duplicates),
    Aspect::new("read-again", "records read again", Measure::ReadAgain),
    Aspect::new("network", "network traffic", Measure::Network),
    Aspect::new("disk", "disk traffic", Measure::Disk),
    Aspect::new("cpu", "CPU time", Measure::Cpu),
    Aspect::new("memory", "peak memory", Measure::Memory),
];

impl Aspect {
    const fn new(name: &'static str, label: &'static str, measure: Measure) -> Aspect {
        Aspect { name, label, measure }
    }

    /// The number of a run; none if it was not judged, or there was nothing to measure.
    pub fn of(&self, facts: &SweepFacts) -> Option<f64> {
        self.measure.samples(facts).pop().filter(|_| facts.verdict != "could-not-judge")
    }

    /// The numbers of all runs of a variant in a few.
    pub fn summary(&self, runs: &Point) -> Summary {
        let all: Vec<f64> = runs.runs.iter().filter_map(|row| self.of(&row.facts)).collect();
        Summary::of(&all)
    }

    /// How much more it is in one variant than in another, seed by seed. The rows of both are in
    /// the order of the same seeds.
    pub fn difference(&self, more: &Point, than: &Point) -> Difference {
        let pairs = more.runs.iter().zip(&than.runs);
        let pairs = pairs.filter_map(|(a, b)| Some(self.of(&a.facts)? - self.of(&b.facts)?));
        Difference::of(&pairs.collect::<Vec<f64>>())
    }
}
