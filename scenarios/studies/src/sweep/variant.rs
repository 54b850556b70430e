//! The scenario of one sweep cell, which can have different settings, a different recovery
//! mechanism or a different job.

use std::sync::Arc;

use stormglass_format::allowance::OutcomeRule;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Guarantee, Override, RecoveryMechanism, Scenario};
use stormglass_sim::settings::SettingsTree;
use stormglass_topologies::Registry;

#[cfg(test)]
mod tests;

/// A labelled scenario that a sweep compares with others.
#[derive(Clone, Debug)]
pub struct Variant {
    /// Name of the variant in tables and figures.
    pub label: String,
    /// The scenario, with the variant's settings applied.
    pub scenario: Arc<Scenario>,
    /// Whether this variant replays the faults of the sweep's reference, if that has one.
    pub shares_faults: bool,
}

impl Variant {
    /// Creates a variant to compare with `first`. If its input, faults or operations differ from
    /// those of `first`, they are the subject of the comparison, and the variant keeps its own
    /// faults.
    pub fn new(label: &str, scenario: Scenario, first: &Scenario) -> Variant {
        let workload = |scenario: &Scenario| {
            let Scenario { input, topics, faults, chaos, operations, phases, .. } =
                scenario.clone();
            (input, topics, faults, chaos, operations, phases.faults)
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
        // Reset to their defaults the keys that the scenario sets and that belong only to other
        // mechanisms.
        let written = scenario.origin.document();
        let defaults = Scenario::defaults();
        let others = RecoveryMechanism::ALL.iter().flat_map(|other| other.keys());
        let foreign = others.filter(|key| !mechanism.keys().contains(key));
        let reset = foreign.filter(|key| written.is_some_and(|tree| tree.find(key).is_some()));
        let reset = reset.filter_map(|key| Some(Override::new(key, defaults.find(key)?.clone())));
        let mut settings = Vec::from_iter(reset);
        settings.push(Override::new("recovery", label.as_str()));
        if matches!(mechanism, RecoveryMechanism::Acking | RecoveryMechanism::Replay) {
            // The comparison measures the state that these lose by design.
            let lost = vec![OutcomeRule::LostState.name().into()];
            settings.push(Override::new("allow-hazards", SettingsTree::List(lost)));
        }
        settings.extend(
            ["fault", "chaos"].map(|key| Override::new(key, SettingsTree::List(Vec::new()))),
        );
        // The user has written none of these settings.
        let origin = format!("{} with the mechanism {label}", scenario.name);
        let with_guarantee = |guarantee: &Guarantee| {
            let guarantee = Override::new("guarantee", guarantee.name());
            let overrides = settings.iter().cloned().chain([guarantee]);
            let overrides = Vec::from_iter(overrides.map(|setting| setting.with_origin(&origin)));
            let scenario = scenario.set_all(&overrides)?;
            scenario.topology(registry)?;
            let (label, scenario) = (label.clone(), Arc::new(scenario));
            Ok(Variant { label, scenario, shares_faults: true })
        };
        // Some sinks duplicate outputs under any mechanism, so fall back to weaker guarantees.
        let weaker = Guarantee::ALL.iter().filter(|guarantee| **guarantee > strongest);
        // If all fail, the error is that of a guarantee that such sinks allow.
        let mut results = [&strongest].into_iter().chain(weaker).map(with_guarantee);
        let first_valid = results.find_map(Result::ok);
        first_valid.map_or_else(|| with_guarantee(&strongest.max(Guarantee::AtLeastOnce)), Ok)
    }
}
