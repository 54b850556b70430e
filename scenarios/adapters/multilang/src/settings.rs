//! The keys of `topology.storm`.

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Scenario, TopologySettings};
use stormglass_sim::settings::{SettingsValue, settings};
use stormglass_sim::time::Span;

/// Settings of all subprocesses of a topology.
#[settings]
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct StormSettings {
    /// Working directory of spouts and bolts, relative to the scenario.
    #[setting(default = String::new())]
    pub folder: String,
    /// Settings that the subprocesses receive. "topology.tick.tuple.freq.secs" also makes ticks.
    #[setting(default)]
    #[serde(skip_serializing_if = "TopologySettings::is_absent")]
    pub conf: TopologySettings,
    /// Real time within which a subprocess must answer a request.
    #[setting(default = Span::secs(10))]
    pub timeout: Span,
    /// Number of calls without a tuple after which a spout is taken to have no more.
    #[setting(default = 40)]
    pub idle_calls: u32,
    /// Whether an emission that Storm 2.8.4 does not survive ends the run at once. Otherwise the
    /// run ends with the hazard `worker-ends`.
    #[setting(default = false)]
    pub strict: bool,
}

impl StormSettings {
    pub(crate) fn of(scenario: &Scenario) -> Result<StormSettings, Diagnostic> {
        StormSettings::read(&scenario.topology.storm.0)
            .map_err(|error| scenario.origin.locate_error(error))
    }
}
