//! Applies a case to a later version of its job, by a three-way merge of their keys.
//!
//! The case knows which keys it has changed, and which values the job had for them. If the job
//! still has such a value, the case's value applies. Otherwise the user has changed the key, which
//! may be the fix, and the job's value applies. The input is always that of the case.

use std::collections::BTreeMap;

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Override, Scenario, SourceText};

use super::{Case, Lines};
use crate::failure::shrink::ScenarioKeys;

/// The values of a scenario in TOML, by their dotted keys.
type Values = BTreeMap<String, String>;

fn values(origin: &SourceText) -> Values {
    let lines = ScenarioKeys::from_source(origin).map(|keys| keys.lines()).unwrap_or_default();
    let pair = |line: &Override| (line.key().into(), line.written_value().into());
    lines.iter().map(pair).collect()
}

fn is_input(key: &str) -> bool {
    key.starts_with("input.") || key.starts_with("topics.")
}

/// Whether a key states a result for the whole input, which a shrunk input need not have.
fn is_expectation(key: &str) -> bool {
    key == "thresholds" || key.starts_with("expected-rows.")
}

/// Returns the keys in which `case` differs from `job`, with the values of the job.
fn differences(job: &Values, case: &Values) -> Values {
    let keys = job.keys().chain(case.keys()).filter(|key| !is_expectation(key));
    let changed = keys.filter(|key| job.get(*key) != case.get(*key));
    changed.map(|key| (key.clone(), job.get(key).cloned().unwrap_or_default())).collect()
}

/// Returns the settings with which a seed draws no values for a scenario.
pub(super) fn without_draws(scenario: &Scenario) -> Vec<String> {
    let knobs = scenario.origin.has_key("random-knobs").then_some("random-knobs=0%");
    ["draw=[]"].into_iter().chain(knobs).map(String::from).collect()
}

/// Returns [`Case::overrides`] for the `drawn` scenario of a run: the values that the seed drew,
/// the names of input files, and the input keys that a script or a sample implies.
pub(super) fn overrides_of_run(drawn: &Scenario) -> Result<Values, Diagnostic> {
    let (job, written) =
        (values(&drawn.origin.with_drawn(&[])?), values(&drawn.origin.as_written()));
    let mut overrides = differences(&job, &values(&drawn.origin));
    let is_owned =
        |key: &str| is_input(key) && (key.ends_with(".file") || !written.contains_key(key));
    overrides.extend(job.into_iter().filter(|(key, _)| is_owned(key)));
    Ok(overrides)
}

impl Case {
    /// Sets the overrides and the omitted headers of this case, which is the result of shrinking
    /// `original`.
    pub(crate) fn inherit(&mut self, original: &Case) -> Result<(), Diagnostic> {
        self.omitted_headers.clone_from(&original.omitted_headers);
        self.overrides =
            differences(&values(&original.scenario()?.origin), &values(&self.scenario()?.origin));
        self.overrides.extend(original.overrides.clone());
        Ok(())
    }

    /// Returns the case with the scenario of `job`, a later version of the job that it recorded.
    /// `has_component` says whether that version has a component.
    ///
    /// # Errors
    /// If the recorded scenario is not valid for this version of Stormglass.
    pub fn with_job(
        &self,
        job: &Scenario,
        has_component: &dyn Fn(&str) -> bool,
    ) -> Result<Case, Diagnostic> {
        // The case of a generated job must outlive changes of the generator.
        let source = job.origin.for_case().filter(|_| job.generate.is_none());
        let Some((text, settings)) = source else { return Ok(self.clone()) };
        let (today, recorded) = (values(&job.origin), values(&self.scenario()?.origin));
        let mut case = Case { secrets: job.origin.secrets(), answers: None, ..self.clone() };
        (case.source, case.plan.scenario) = (job.origin.source().into(), job.name.clone());
        case.overrides.retain(|key, value| {
            let component = key.strip_prefix("topology.parallelism.");
            let is_unchanged = today.get(key).map_or("", String::as_str) == value;
            (is_unchanged || is_input(key)) && component.is_none_or(has_component)
        });
        let own = case.overrides.keys().filter_map(|key| recorded.get_key_value(key));
        if self.shrunk.is_none() {
            let changed = own.filter(|(key, value)| today.get(*key) != Some(*value));
            let changed = changed.map(|(key, value)| format!("{key}={value}"));
            case.settings = settings.into_iter().chain(changed).collect();
            case.settings.extend(without_draws(job));
            case.scenario = Lines(text);
            return Ok(case);
        }
        // The text below has those settings of the case that still apply.
        case.settings.retain(|setting| !self.overrides.contains_key(Override::from(setting).key()));
        let written = values(&job.origin.as_written());
        let kept = today.iter().filter(|(key, _)| match key {
            _ if case.overrides.contains_key(*key) => false,
            _ if is_expectation(key) => recorded.contains_key(*key),
            _ => !is_input(key) || written.contains_key(*key),
        });
        case.scenario =
            Lines(kept.chain(own).map(|(key, value)| format!("{key} = {value}\n")).collect());
        Ok(case)
    }
}
