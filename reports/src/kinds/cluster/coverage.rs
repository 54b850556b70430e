//! Campaign coverage: the faults, probes and edge cases that the runs of a scenario exercised.
//!
//! A *probe* marks a code path of the engine, and a `sometimes` a condition that at least one run
//! must reach. A scenario can list *alternatives* for a setting, of which each seed *draws* one at
//! random.

use serde::Deserialize;
use serde_json::{Value, json};
use stormglass_cluster::probes::Probe;
use stormglass_format::scenario::{Phase, Scenario};
use stormglass_harness::campaign::tally::{Coverage, Tally};
use stormglass_scenarios::outcome::Cause;
use stormglass_scenarios::outcome::audit::declared_edge_cases;
use stormglass_studies::campaign::coverage::reachable_probes;

use super::row::RunCounts;
use crate::page::Terminal;
use crate::summary::checkpoints;

mod page;

/// The facts about a scenario that the sum of its [`RunCounts`] is presented with.
#[derive(Clone, Debug)]
pub(super) struct JobCoverage {
    /// The engine of a script.
    pub(super) engine: Option<String>,
    assumed: Option<String>,
    is_generated: bool,
    /// Probes that the scenario can reach.
    within_reach: Vec<&'static str>,
}

impl JobCoverage {
    pub(super) fn new(scenario: &Scenario) -> JobCoverage {
        JobCoverage {
            engine: None,
            assumed: checkpoints::assumption(scenario, checkpoints::TURN_OFF),
            is_generated: scenario.generate.is_some(),
            within_reach: reachable_probes(scenario).iter().map(|p| p.name()).collect(),
        }
    }

    /// Returns the sums, with a zero for each probe and edge case that no run has reached.
    fn counts(&self, tally: &Tally) -> RunCounts {
        let mut counts = RunCounts::deserialize(&tally.counts).unwrap_or_default();
        for probe in Probe::ALL {
            counts.probes.entry(probe.name().into()).or_default();
        }
        for input in if self.is_generated { declared_edge_cases() } else { Vec::new() } {
            counts.edge_cases.entry(input.to_string()).or_default();
        }
        counts
    }
}

impl Coverage for JobCoverage {
    fn text(&self, tally: &Tally, terminal: Terminal) -> String {
        page::render(&self.counts(tally), &self.within_reach, tally, terminal)
    }

    fn json(&self, tally: &Tally) -> Value {
        let mut json = json!(self.counts(tally));
        (json["engine"], json["assumed"]) = (json!(self.engine), json!(self.assumed));
        json["within_reach"] = json!(self.within_reach);
        for (key, cause) in [("out_of_budget", Cause::OutOfBudget), ("vacuous", Cause::Vacuous)] {
            let groups = tally
                .inconclusive_reasons
                .iter()
                .filter(|group| group.reason.cause == cause.name());
            json[key] = groups.map(|group| group.seeds).sum::<u64>().into();
        }
        json
    }

    fn phases(&self) -> Vec<&'static str> {
        Phase::NAMES.to_vec()
    }

    fn assumption(&self, _: &Tally) -> Option<&str> {
        self.assumed.as_deref()
    }

    fn engine(&self) -> Option<&str> {
        self.engine.as_deref()
    }
}
