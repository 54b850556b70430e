//! The script of a check, with the engine that runs it.

use crate::files::hosts::Hosts;
use stormglass_flink::hazard_search::FlinkScript;
use stormglass_flink_jobs::load_script;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Scenario, ScenarioScript};
use stormglass_topologies::Registry;

/// The script that `check` examines. `flink` is set if it runs on a real Flink instead of
/// Stormglass's own engine.
pub(super) struct CheckedJob<'a> {
    pub(super) parsed: &'a ScenarioScript,
    /// The user's script, also if `parsed` is a stub, in the form that findings may contain.
    pub(super) text: String,
    pub(super) flink: Option<FlinkScript<'a>>,
    /// Set if there is no batch result, so that Flink is compared only with its own run without
    /// faults.
    pub(super) why_no_batch_result: Option<String>,
}

impl<'a> CheckedJob<'a> {
    /// Loads the script of `scenario`, which must have one.
    pub(super) fn load(scenario: &'a Scenario, registry: &Registry) -> Result<Self, Diagnostic> {
        let parsed = scenario.origin.script().expect("`with_script` has checked it");
        let (_, text) = scenario.origin.shareable_script().expect("there is a script");
        let why_no_batch_result = scenario.why_no_batch_result();
        let flink = load_script(scenario, registry.flink_host())?.map(|job| FlinkScript {
            job,
            text: text.clone(),
            script: parsed.script(),
            is_planned: parsed.unplanned.is_none(),
            has_batch_result: why_no_batch_result.is_none(),
        });
        Ok(CheckedJob { parsed, text, flink, why_no_batch_result })
    }

    pub(super) fn engine(&self) -> String {
        crate::text::script::engine(self.flink.as_ref().map(|script| &script.job))
    }
}
