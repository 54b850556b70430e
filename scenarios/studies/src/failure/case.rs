//! Cases: a run saved as a file that a single command replays.
//!
//! A case stores the scenario text, the setting overrides, the seed, the fault plan, the planted
//! bugs, and the expected digest and verdict. Each fault is stored with both its trigger and its
//! resolved time and target. `job` applies a case to a later version of its job.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use stormglass_format::json;
use stormglass_format::plan::Plan;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{InputSource, Override, Scenario};
use stormglass_format::secrets::Secrets;
use stormglass_generators::DrawScenario;
use stormglass_inputs::file::Loader;
use stormglass_runner::case_header::{COMMAND_KEYS, CaseHeader};
use stormglass_runner::stored::migrate_case;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_sim::settings::{
    SettingsError, SettingsTree, SettingsValue, TreeForm, TreeNode, settings,
};
use stormglass_topologies::Registry;

use crate::failure::shrink::Shrinkage;
use crate::failure::signature::signature;
use crate::planted_bugs;

pub mod defaults;
pub(super) mod job;
#[cfg(test)]
mod tests;

/// One run as a file.
#[settings(no_schema)]
#[derive(Clone, PartialEq, Debug)]
pub struct Case {
    /// The format version, and the digest and verdict that a replay must reproduce.
    #[setting(skip)]
    pub header: CaseHeader,
    /// The scenario's TOML.
    pub scenario: Lines,
    /// Origin of the scenario: its name or path.
    pub source: String,
    /// Settings that change the scenario, as `key=value`.
    pub settings: Vec<String>,
    /// The keys that the case decides instead of its job: the input, and what the seed drew or
    /// shrinking changed. Each has the value that the job had, or an empty one if it had none.
    #[setting(default)]
    pub overrides: BTreeMap<String, String>,
    /// Planted bugs that were switched on.
    pub bugs: Vec<String>,
    /// Seed and faults.
    pub plan: Plan,
    /// Digest of the input's records, if they were read from a file.
    #[setting(default)]
    pub input: Option<String>,
    /// Copies of the input files and the expected rows, by the names that the scenario uses.
    #[setting(default)]
    pub files: BTreeMap<String, Lines>,
    /// The keys, such as `csv.lenient`, that make each sample mean what it did in an earlier
    /// release. Only the file has them; they become settings.
    #[setting(default)]
    pub sample_keys: Option<Vec<String>>,
    /// The names of the headers that each copy lacks, because the job could not read them.
    #[setting(default)]
    pub omitted_headers: BTreeMap<String, Vec<String>>,
    /// Sizes before and after shrinking, if the case was shrunk.
    #[setting(default)]
    pub shrunk: Option<Shrinkage>,
    /// Description of the failure, as a test reports it.
    #[setting(default)]
    pub description: Option<String>,
    /// The recorded replies of subprocesses, with which the case replays without starting them.
    #[setting(default)]
    pub answers: Option<Vec<String>>,
    /// The values of the keys that the scenario leaves at their defaults, as lines of `key=value`.
    /// Only the file has them; see [`defaults`].
    #[setting(default)]
    pub defaults: Option<String>,
    /// The secret values behind the scenario's placeholders, which a campaign needs to shrink the
    /// case. They are never written to the file.
    #[setting(skip)]
    pub secrets: Secrets,
}

impl Case {
    /// Creates the case that replays `outcome`.
    ///
    /// # Errors
    /// If the scenario was built in Rust and so has no TOML text.
    pub fn new(scenario: &Scenario, outcome: &RunOutcome) -> Result<Case, Diagnostic> {
        if scenario.generate.is_some() {
            // The case must outlive changes of the generator.
            return Case::new(&scenario.drawn(outcome.seed), outcome);
        }
        let Some((text, mut settings)) = scenario.origin.for_case() else {
            let message = "a scenario built in Rust cannot be written as a case";
            return Err(Diagnostic::new("", message).help("pin its seed in a test instead"));
        };
        if !scenario.drew.is_empty() {
            // `settings` already contains the values that the seed drew.
            settings.extend(job::without_draws(scenario));
        }
        Ok(Case {
            header: Case::header_of(outcome),
            scenario: Lines(text),
            source: scenario.origin.source().to_string(),
            settings,
            overrides: job::overrides_of_run(scenario)?,
            files: BTreeMap::new(),
            sample_keys: None,
            omitted_headers: BTreeMap::new(),
            bugs: outcome.bugs.clone(),
            plan: outcome.plan.clone(),
            input: outcome.input.digest.map(|digest| digest.to_string()),
            shrunk: None,
            description: None,
            answers: Some(outcome.subprocesses.answers()).filter(|answers| !answers.is_empty()),
            defaults: None,
            secrets: scenario.origin.secrets(),
        })
    }

    /// Returns the header that records the digest, verdict and leading failure of a run.
    pub fn header_of(outcome: &RunOutcome) -> CaseHeader {
        CaseHeader::new("scenario", outcome.digest.to_string(), outcome.verdict.name(), None)
            .with_signature(signature(outcome))
    }

    /// Returns the setup that replays the case, with each fault at its recorded time.
    ///
    /// # Errors
    /// If the case is not valid for this version of Stormglass, or the input file has changed.
    pub fn setup(&self, registry: &Registry, loader: &Loader<'_>) -> Result<Setup, Diagnostic> {
        let scenario = Arc::new(self.scenario()?);
        self.plan.check(&scenario.try_drawn(self.plan.seed)?, &self.source)?;
        let mut setup = Setup::with_plan(&scenario, registry, loader, self.plan.clone())?;
        self.check_input(&setup)?;
        setup.bugs = planted_bugs::find_engine_bugs(&self.bugs)?;
        setup.leading = self.header.signature();
        Ok(setup)
    }

    /// Checks that the input records have not changed since the case was written.
    fn check_input(&self, setup: &Setup) -> Result<(), Diagnostic> {
        let (path, file) = match &setup.scenario.input.source {
            InputSource::Csv { file, .. } => ("input.csv.file", file),
            InputSource::Jsonl { file, .. } => ("input.jsonl.file", file),
            InputSource::Topic { from, .. } => ("input.topic.from", from),
            InputSource::Generator { name, .. } => ("input.generator.name", name),
            InputSource::Words { .. } => return Ok(()),
            InputSource::Rows { .. } => {
                match setup.scenario.topics.values().find_map(|topic| topic.source.file()) {
                    Some(file) => ("topics", &file.to_string()),
                    None => return Ok(()),
                }
            }
        };
        let (Some(expected), Some(actual)) = (self.input.as_deref(), setup.file_digest()) else {
            return Ok(());
        };
        if actual.to_string() == expected {
            return Ok(());
        }
        let message = format!(
            "`{file}` has changed since this case was written: the digest of its records is \
             {actual}, not {expected}"
        );
        let help = "restore the file, or remove `input` from the case to replay it with other \
                    records";
        Err(setup.scenario.origin.error_at_value(path, message).help(help))
    }

    /// Parses the scenario and applies the setting overrides.
    ///
    /// # Errors
    /// If the scenario is not valid for this version of Stormglass.
    pub fn scenario(&self) -> Result<Scenario, Diagnostic> {
        let mut scenario = Scenario::parse_with(&self.scenario, &self.source, &self.settings)?;
        scenario.origin.add_secrets(&self.secrets);
        Ok(scenario)
    }

    /// Returns the contents of the case file.
    pub fn to_json(&self) -> String {
        let defaults = self.scenario().ok().map(|scenario| defaults::to_text(&scenario));
        self.header.to_json(&json::to_pretty(&Case { defaults, ..self.clone() }))
    }

    /// Parses the output of [`Case::to_json`].
    ///
    /// # Errors
    /// If `json` is not a case, or has a newer version.
    pub fn from_json(json: &str, source_name: &str) -> Result<Case, Diagnostic> {
        let json = &migrate_case(json).map_err(|why| Diagnostic::new(source_name, why))?;
        let mut tree =
            json::parse(json).map_err(|error| json::diagnostic(json, source_name, error))?;
        let (header, input) =
            CaseHeader::from_json(json).map_err(|message| Diagnostic::new(source_name, message))?;
        // Remove the header's keys from the tree. The tree is read instead of `input`, because it
        // knows the position of each value for error messages.
        if let SettingsTree::Table(entries) = &mut tree.tree {
            entries.retain(|entry| {
                input.contains_key(&entry.key) && !COMMAND_KEYS.contains(&&*entry.key)
            });
        }
        let mut case = Case { header, ..json::read(&tree, json, source_name)? };
        let stored = case.defaults.take().unwrap_or_default();
        // An invalid scenario is reported when the case runs.
        if let Ok(scenario) = case.scenario() {
            let of_samples = case.take_sample_settings(&scenario);
            for old in defaults::changed(&stored, &scenario).into_iter().chain(of_samples) {
                // The job had no value, so today's job decides any key but those of the input.
                case.overrides.insert(old.key().into(), String::new());
                case.settings.push(old.into());
            }
        }
        Ok(case)
    }

    /// Returns a setting for each of the [`Case::sample_keys`] and each topic that it applies to.
    fn take_sample_settings(&mut self, scenario: &Scenario) -> Vec<Override> {
        let keys = self.sample_keys.take().unwrap_or_default();
        let mut settings = Vec::new();
        for place in scenario.topic_places() {
            let (source, file) = match &place.settings.source {
                InputSource::Csv { file, .. } => ("csv", file),
                InputSource::Jsonl { file, .. } => ("jsonl", file),
                _ => continue,
            };
            let topic = place.path_parts();
            for key in keys.iter().filter_map(|key| key.strip_prefix(source)?.strip_prefix('.')) {
                // Only the digest of a file without a copy needs them, and they can be secret.
                if key != "unread-headers" || !self.files.contains_key(file) {
                    settings.push(Override::at(&[&topic[..], &[source, key]].concat(), true));
                }
            }
        }
        settings
    }
}

/// Multi-line text that is serialized as a list of lines for readability.
#[derive(Clone, PartialEq, Debug)]
pub struct Lines(pub String);

impl Deref for Lines {
    type Target = String;
    fn deref(&self) -> &String {
        &self.0
    }
}

impl TreeForm for Lines {
    fn read_tree(from: &TreeNode) -> Result<Lines, SettingsError> {
        // Unlike a setting, a copy can have control characters, such as the CR of a line end.
        let SettingsTree::List(lines) = &from.tree else { return Err(from.mismatch("a list")) };
        let lines =
            lines.iter().map(|line| line.as_text().ok_or_else(|| line.mismatch("a string")));
        Ok(Lines(lines.collect::<Result<Vec<_>, _>>()?.join("\n")))
    }
    fn write_tree(&self) -> TreeNode {
        self.0.split('\n').map(String::from).collect::<Vec<_>>().write()
    }
}
stormglass_sim::serde_as_tree!(Lines);
