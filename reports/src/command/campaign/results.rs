//! Results of one scenario as they are reported: the tally, and the failures after shrinking.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde::{Serialize, Serializer};
use stormglass_api::topology::Topology;
use stormglass_format::budget::LossProof;
use stormglass_format::scenario::Scenario;
use stormglass_generators::DrawScenario;
use stormglass_scenarios::checkers::finding::Finding;
use stormglass_scenarios::outcome::{RunOutcome, Why};
use stormglass_scenarios::run::placement::ClusterLayout;
use stormglass_studies::campaign::row::{RowSentences, RunRow};
use stormglass_studies::campaign::tally::{FailureGroup, Tally};
use stormglass_studies::failure::shrink::Shrinkage;
use stormglass_studies::failure::signature::Signature;
use stormglass_topologies::Registry;

use crate::files::Files;
use crate::text::describe_proof;
use crate::text::json::OutcomeJson;
use crate::text::words::{Names, count, plural};

#[cfg(test)]
mod tests;

/// Scenario and topology of one run, with the settings that its seed drew.
pub(super) type RunContext = (Arc<Scenario>, Arc<Topology>);

/// A scenario with its results so far. Serializes to its entry in `--json`.
#[derive(Serialize)]
pub(super) struct ScenarioResults {
    #[serde(skip)]
    pub(super) scenario: Arc<Scenario>,
    #[serde(skip)]
    pub(super) files: Files,
    #[serde(flatten)]
    pub(super) tally: Tally,
    /// Seeds whose rows were read from a run folder.
    #[serde(skip)]
    pub(super) seeds: BTreeSet<u64>,
    /// Last row read from a run folder.
    #[serde(skip)]
    pub(super) last_row: Option<RunRow>,
    /// Wall-clock time of the runs.
    #[serde(skip)]
    pub(super) time: Duration,
    /// Empty until the tally's failures have been repeated and shrunk.
    pub(super) failures: Vec<ReportedFailure>,
}

/// A kind of failure, with the means to reproduce its smallest run.
#[derive(Serialize)]
pub(super) struct ReportedFailure {
    #[serde(flatten)]
    pub(super) group: FailureGroup,
    /// Command that reproduces the failure.
    pub(super) replay: String,
    /// The case file that the command replays.
    #[serde(skip)]
    pub(super) case: Option<PathBuf>,
    /// Name of the page of that case in the run folder.
    #[serde(skip)]
    pub(super) page: Option<String>,
    /// Sizes before and after shrinking, if the failure was shrunk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) shrunk: Option<Shrinkage>,
    /// The shrunk or repeated run; `None` if the run could not be repeated.
    #[serde(rename = "outcome", serialize_with = "outcome_json")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) run: Option<(RunContext, RunOutcome)>,
}

fn outcome_json<S: Serializer>(
    run: &Option<(RunContext, RunOutcome)>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let json = run.as_ref().map(|((scenario, topology), outcome)| {
        OutcomeJson::new(
            outcome,
            &Names { places: ClusterLayout::new(scenario), topology, trace: None },
        )
    });
    json.serialize(serializer)
}

impl ScenarioResults {
    pub(super) fn new(scenario: Scenario, files: Files, seeds: String) -> ScenarioResults {
        let tally = Tally::new(&scenario, seeds);
        let (scenario, seeds) = (Arc::new(scenario), BTreeSet::new());
        ScenarioResults {
            scenario,
            files,
            tally,
            seeds,
            last_row: None,
            time: Duration::ZERO,
            failures: Vec::new(),
        }
    }

    /// Adds a row that was read from a run folder, unless its seed is already known.
    pub(super) fn add(&mut self, row: RunRow) {
        if self.seeds.insert(row.seed) {
            self.tally.add(&row);
            self.last_row = Some(row);
        }
    }
}

impl ReportedFailure {
    /// Returns the name of the failure: its invariant, its component and, after shrinking, the
    /// kinds of faults that it needs. The name is the same in every campaign that finds the
    /// failure.
    pub(super) fn name(&self) -> String {
        let (Some((_, outcome)), Some(shrunk)) = (&self.run, self.shrunk) else {
            return self.group.signature.to_string();
        };
        let Signature { invariant, component, .. } = &self.group.signature;
        if shrunk.ended_early {
            // Shrinking was incomplete, so some faults may be unnecessary.
            return format!("{invariant} of {component}");
        }
        let effective = outcome.faults.iter().filter(|fault| fault.took_effect);
        let actions = effective.map(|fault| fault.planned.action.name());
        let actions: Vec<&str> = actions.collect::<BTreeSet<_>>().into_iter().collect();
        let faults = match &actions[..] {
            [] => "without faults".to_string(),
            actions => format!("after {}", actions.join(", ")),
        };
        format!("{invariant} of {component} {faults}")
    }

    /// Formats the number of runs with this failure, such as `3 of 100 runs`.
    pub(super) fn format_runs(&self, tally: &Tally) -> String {
        format!("{} of {}", count(self.group.seeds), plural(tally.runs, "run"))
    }
}

/// Returns the row of a run. `scenario` is as written, before a seed drew its alternatives.
pub(super) fn run_row(outcome: &RunOutcome, scenario: &Scenario, registry: &Registry) -> RunRow {
    // Drawing takes time, and most rows have no sentence.
    let drawn = LazyCell::new(|| scenario.drawn(outcome.seed));
    let topology = LazyCell::new(|| drawn.topology(registry).expect("it has run"));
    let names = || Names { places: ClusterLayout::new(&drawn), topology: &topology, trace: None };
    RunRow::new(outcome, &LazyNames(LazyCell::new(names)))
}

struct LazyNames<'a, F>(LazyCell<Names<'a>, F>);

impl<'a, F: FnOnce() -> Names<'a>> RowSentences for LazyNames<'a, F> {
    fn finding(&self, finding: &Finding) -> String {
        self.0.finding(finding)
    }
    fn unjudged_reason(&self, why: &Why) -> String {
        self.0.unjudged_reason(why)
    }
    fn proof(&self, proof: &LossProof) -> String {
        describe_proof(proof)
    }
    fn warnings(&self, outcome: &RunOutcome) -> BTreeMap<String, String> {
        match outcome.warnings.is_empty() && outcome.uncompared().is_none() {
            true => BTreeMap::new(),
            false => self.0.warnings(outcome),
        }
    }
}
