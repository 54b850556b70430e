//! Comparison of scenario variants (recovery mechanisms, settings or whole scenarios) under the
//! same faults.
//!
//! If a fault is triggered by an event or targets the worker of a component, its time or process
//! changes with the settings. Therefore one reference scenario runs first, and the variants replay
//! its faults with the resolved times and processes.
//!
//! ```
//! use stormglass_studies::compare::{ScenarioComparison, Variant};
//! use stormglass_format::scenario::RecoveryMechanism;
//! use stormglass_scenarios::catalog;
//! use stormglass_topologies::Registry;
//!
//! let scenario = catalog::load("word-count", &["input.words.count=2000"]).unwrap();
//! let registry = Registry::default();
//! let all = RecoveryMechanism::ALL.iter();
//! let all = all.map(|how| Variant::recovery(&scenario, *how, &registry));
//! // Those that cannot run this scenario say why.
//! let comparison = ScenarioComparison::new(scenario.clone(), all.flatten().collect());
//! let runs = comparison.run(&registry, &|_, file| catalog::file(file), 7).unwrap();
//! let times = |run: usize| runs[run].outcome.faults.iter().map(|fault| fault.at);
//! assert!(times(0).eq(times(1)));
//! ```

use std::sync::Arc;

use stormglass_api::planted::PlantedBug;
use stormglass_api::topology::Topology;
use stormglass_format::plan::Plan;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Guarantee, Override, RecoveryMechanism, Scenario};
use stormglass_inputs::file::InputFile;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_sim::settings::SettingsTree;
use stormglass_topologies::Registry;

#[cfg(test)]
mod tests;

/// One of the scenarios that are compared.
#[derive(Clone, Debug)]
pub struct Variant {
    /// Display name in the comparison.
    pub label: String,
    pub scenario: Arc<Scenario>,
    /// Whether this variant replays the reference scenario's faults instead of using its own.
    pub shares_faults: bool,
}

/// Variants that run with the same seeds and faults.
#[derive(Clone, Debug)]
pub struct ScenarioComparison {
    /// Scenario whose runs determine the times and targets of the faults.
    reference: Arc<Scenario>,
    pub variants: Vec<Variant>,
    /// Planted bugs to switch on in every run.
    pub bugs: Vec<PlantedBug>,
}

#[derive(Clone, Debug)]
pub struct ComparedRun {
    /// Scenario with the settings that the seed drew.
    pub scenario: Arc<Scenario>,
    pub topology: Arc<Topology>,
    pub outcome: RunOutcome,
}

/// Thread-safe file loader. The first argument is the index of the variant.
pub type VariantLoader<'a> = dyn Fn(usize, &str) -> Result<InputFile, String> + Sync + 'a;

impl Variant {
    /// Creates a variant to compare with `first`. If its input, faults or operations differ from
    /// those of `first`, they are the subject of the comparison, and the variant keeps its own
    /// faults.
    pub fn new(label: &str, scenario: Scenario, first: &Scenario) -> Variant {
        let workload = |scenario: &Scenario| {
            let Scenario { input, topics, faults, chaos, operations, phases, .. } =
                scenario.clone();
            (input, topics, faults, chaos, operations, phases.storm)
        };
        let shares_faults = workload(&scenario) == workload(first);
        Variant { label: label.to_string(), scenario: Arc::new(scenario), shares_faults }
    }

    /// Creates a variant that uses `mechanism`, with the strongest guarantee that the mechanism
    /// provides for the topology.
    ///
    /// Settings of other mechanisms are reset. The scenario's own faults are removed, because they
    /// may be triggered by events of another mechanism.
    ///
    /// # Errors
    /// If the scenario cannot run with this mechanism.
    pub fn recovery(
        scenario: &Scenario,
        mechanism: RecoveryMechanism,
        registry: &Registry,
    ) -> Result<Variant, Diagnostic> {
        let label = mechanism.name().to_string();
        let strongest = mechanism.max_guarantee();
        if (scenario.recovery, scenario.guarantee) == (mechanism, strongest) {
            return Ok(Variant::new(&label, scenario.clone(), scenario));
        }
        let written = scenario.origin.document();
        let defaults = Scenario::defaults();
        let others = RecoveryMechanism::ALL.iter().flat_map(|other| other.keys());
        let foreign = others.filter(|key| !mechanism.keys().contains(key));
        let reset = foreign.filter(|key| written.is_some_and(|tree| tree.find(key).is_some()));
        let reset = reset.filter_map(|key| Some(Override::new(key, defaults.find(key)?.clone())));
        let mut settings = Vec::from_iter(reset);
        settings.push(Override::new("recovery", label.as_str()));
        settings.extend(
            ["fault", "chaos"].map(|key| Override::new(key, SettingsTree::List(Vec::new()))),
        );
        let with_guarantee = |guarantee: &Guarantee| {
            let guarantee = Override::new("guarantee", guarantee.name());
            let scenario = scenario.set_all(&[&settings[..], &[guarantee]].concat())?;
            scenario.topology(registry)?;
            let (label, scenario) = (label.clone(), Arc::new(scenario));
            Ok(Variant { label, scenario, shares_faults: true })
        };
        // Some sinks duplicate outputs under any mechanism, so fall back to weaker guarantees.
        let weaker = Guarantee::ALL.iter().filter(|guarantee| **guarantee > strongest);
        with_guarantee(&strongest)
            .or_else(|problem| weaker.map(with_guarantee).find_map(Result::ok).ok_or(problem))
    }
}

impl ScenarioComparison {
    /// Creates a comparison under the faults of `reference`, which may itself be one of the
    /// variants.
    pub fn new(reference: Scenario, variants: Vec<Variant>) -> ScenarioComparison {
        ScenarioComparison { reference: Arc::new(reference), variants, bugs: Vec::new() }
    }

    /// Runs all variants with a seed, in order.
    ///
    /// # Errors
    /// If the reference scenario or a variant cannot be set up.
    pub fn run(
        &self,
        registry: &Registry,
        load: &VariantLoader<'_>,
        seed: u64,
    ) -> Result<Vec<ComparedRun>, Diagnostic> {
        let setup = Setup::new(&self.reference, registry, &|file| load(0, file), seed)?;
        // The reference run is reused for the variant that has the same scenario.
        let is_variant = self.variants.iter().any(|variant| *variant.scenario == *self.reference);
        let reference_run = self.run_setup(setup, is_variant);
        let plan = reference_run.outcome.plan.pinned();
        let mut reference_run = Some(reference_run);
        let run = |(number, variant): (usize, &Variant)| {
            if *variant.scenario == *self.reference
                && let Some(reference_run) = reference_run.take()
            {
                return Ok(reference_run);
            }
            let (scenario, load) = (&variant.scenario, |file: &str| load(number, file));
            let setup = match variant.shares_faults {
                true => {
                    let plan = Plan { scenario: scenario.name.clone(), ..plan.clone() };
                    Setup::with_plan(scenario, registry, &load, plan)?
                }
                false => Setup::new(scenario, registry, &load, seed)?,
            };
            Ok(self.run_setup(setup, true))
        };
        self.variants.iter().enumerate().map(run).collect()
    }

    fn run_setup(&self, mut setup: Setup, recovery_time: bool) -> ComparedRun {
        setup.record.recovery_time = recovery_time;
        setup.bugs.clone_from(&self.bugs);
        let (scenario, topology) = (Arc::clone(&setup.scenario), Arc::clone(&setup.topology));
        ComparedRun { scenario, topology, outcome: setup.run() }
    }
}
