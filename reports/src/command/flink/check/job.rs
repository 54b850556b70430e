//! The script of a check, with the engine that runs it.

use crate::files::hosts::Hosts;
use stormglass_flink::hazard_search::FlinkScript;
use stormglass_flink_jobs::load_script;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Scenario, ScenarioScript};
use stormglass_topologies::Registry;

pub(super) struct CheckedJob<'a> {
    pub(super) parsed: &'a ScenarioScript,
    /// The user's script, also if `parsed` is a stand-in.
    pub(super) text: &'a str,
    pub(super) flink: Option<FlinkScript<'a>>,
    /// The reason why Flink is compared only with itself.
    pub(super) lack_of_meaning: Option<String>,
}

impl<'a> CheckedJob<'a> {
    /// `scenario` has a script.
    pub(super) fn load(scenario: &'a Scenario, registry: &Registry) -> Result<Self, Diagnostic> {
        let parsed = scenario.origin.script().expect("`with_script` has checked it");
        let text = scenario.origin.hosted_script().unwrap_or(parsed.text());
        let lack_of_meaning = scenario.lack_of_meaning();
        let flink = load_script(scenario, registry.flink_host())?.map(|job| FlinkScript {
            job,
            text,
            script: parsed.script(),
            is_planned: parsed.unplanned.is_none(),
            has_meaning: lack_of_meaning.is_none(),
        });
        Ok(CheckedJob { parsed, text, flink, lack_of_meaning })
    }

    pub(super) fn engine(&self) -> String {
        crate::text::script::engine(self.flink.as_ref().map(|script| &script.job))
    }
}
