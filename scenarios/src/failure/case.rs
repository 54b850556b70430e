//! A case: one run as a file that a single command replays.
//!
//! It holds the scenario as it was written, the settings laid over it, the seed, the plan with each
//! fault both as its trigger and as what became of it, the planted bugs, and the digest and verdict
//! to be seen again. A file that the scenario reads is not in it, only the digest of its records.

use std::ops::Deref;
use std::sync::Arc;

use stormglass_format::input::Loader;
use stormglass_format::json;
use stormglass_format::plan::Plan;
use stormglass_format::problem::Problem;
use stormglass_format::scenario::{InputSource, Scenario};
use stormglass_sim::settings::{Mistake, Schema, SettingsValue, TreeNode};
use stormglass_topologies::Registry;

use crate::failure::shrink::Shrinkage;
use crate::outcome::RunOutcome;
use crate::run::Setup;
use crate::studies::planted_bugs;

#[cfg(test)]
mod tests;

/// The version of cases that this program writes and reads.
pub const VERSION: u32 = 1;

stormglass_sim::settings! {
    /// One run as a file.
    pub struct Case {
        /// Version of the format.
        pub version: u32,
        /// Program that wrote it, for people.
        pub program: String,
        /// The scenario's TOML.
        pub scenario: Lines,
        /// Where the scenario was read from.
        pub source: String,
        /// Settings that change the scenario, as `key=value`.
        pub settings: Vec<String>,
        /// Planted bugs that were switched on.
        pub bugs: Vec<String>,
        /// Seed and faults.
        pub plan: Plan,
        /// Digest of the run.
        pub digest: String,
        /// Digest of the input's records, if they were read from a file.
        pub input: Option<String> = None,
        /// Name of the verdict.
        pub verdict: String,
        /// The invariant that broke first, if one did.
        pub law: Option<String> = None,
        /// What it was shrunk from, if it was.
        pub shrunk: Option<Shrinkage> = None,
        /// What went wrong, as a test reports it.
        pub story: Option<String> = None,
    }
}

impl Case {
    /// The case of an outcome.
    ///
    /// # Errors
    /// If the scenario was built in Rust: it has no text to write down.
    pub fn new(scenario: &Scenario, outcome: &RunOutcome) -> Result<Case, Problem> {
        let Some((text, settings)) = scenario.origin.written() else {
            let message = "a scenario built in Rust cannot be written as a case";
            return Err(Problem::new("", message).help("pin its seed in a test instead"));
        };
        let mut settings = settings.to_vec();
        if !scenario.drew.is_empty() {
            // What the seed drew is among them already.
            settings.push("draw=[]".to_string());
            if scenario.origin.states("unusual-settings") {
                settings.push("unusual-settings=0%".to_string());
            }
        }
        Ok(Case {
            version: VERSION,
            program: format!("stormglass {}", env!("CARGO_PKG_VERSION")),
            scenario: Lines(text.to_string()),
            source: scenario.origin.source().to_string(),
            settings,
            bugs: outcome.bugs.clone(),
            plan: outcome.plan.clone(),
            digest: outcome.digest.to_string(),
            input: outcome.input.digest.map(|digest| digest.to_string()),
            verdict: outcome.verdict.name().to_string(),
            law: outcome
                .violations()
                .first()
                .map(|violation| violation.invariant().name().to_string()),
            shrunk: None,
            story: None,
        })
    }

    /// Its run again, with each fault at the instant at which it struck.
    ///
    /// # Errors
    /// If this program does not understand the case any more, or the input file has changed.
    pub fn setup(&self, registry: &Registry, loader: &Loader<'_>) -> Result<Setup, Problem> {
        let scenario = Arc::new(self.scenario()?);
        self.plan.check(&scenario, &self.source)?;
        let mut setup = Setup::with_plan(&scenario, registry, loader, self.plan.clone())?;
        self.check_input(&setup)?;
        setup.bugs =
            self.bugs.iter().map(|bug| planted_bugs::bug(bug)).collect::<Result<_, _>>()?;
        Ok(setup)
    }

    /// Whether the input file has the records that it had when the case was written.
    fn check_input(&self, setup: &Setup) -> Result<(), Problem> {
        let (path, file) = match &setup.scenario.input.source {
            InputSource::Csv { file, .. } => ("input.csv.file", file),
            InputSource::Topic { from, .. } => ("input.topic.from", from),
            InputSource::Generator { name, .. } => ("input.generator.name", name),
            InputSource::Words { .. } => return Ok(()),
        };
        let (Some(expected), Some(seen)) = (&self.input, setup.file_digest()) else {
            return Ok(());
        };
        if *expected == seen.to_string() {
            return Ok(());
        }
        let message = format!(
            "`{file}` has changed since this case was written: the digest of its records is \
             {seen}, not {expected}"
        );
        let help = "restore the file, or remove `input` from the case to replay it with other \
                    records";
        Err(setup.scenario.origin.problem(path, message).help(help))
    }

    /// The scenario of the case.
    ///
    /// # Errors
    /// If this program does not understand it any more.
    pub fn scenario(&self) -> Result<Scenario, Problem> {
        Scenario::parse_with(&self.scenario, &self.source, &self.settings)
    }

    /// Writes it as JSON for people.
    pub fn to_json(&self) -> String {
        json::page(self)
    }

    /// Reads what [`Case::to_json`] wrote.
    ///
    /// # Errors
    /// If it is no case, or one of another version.
    pub fn from_json(json: &str, source_name: &str) -> Result<Case, Problem> {
        stormglass_format::plan::read_versioned(json, source_name, VERSION, "case")
    }
}

/// A text that is written as a list of its lines, for people. A text as it is can be read, too.
#[derive(Clone, PartialEq, Debug)]
pub struct Lines(pub String);

impl Deref for Lines {
    type Target = String;
    fn deref(&self) -> &String {
        &self.0
    }
}

impl SettingsValue for Lines {
    fn blank() -> Lines {
        Lines(String::new())
    }
    fn read(&mut self, from: &TreeNode) -> Result<(), Mistake> {
        if from.as_text().is_some() {
            return self.0.read(from);
        }
        let mut lines: Vec<String> = Vec::new();
        lines.read(from)?;
        self.0 = lines.join("\n");
        Ok(())
    }
    fn write(&self) -> TreeNode {
        self.0.split('\n').map(String::from).collect::<Vec<_>>().write()
    }
    fn schema(&self) -> Schema {
        Vec::<String>::new().schema()
    }
}
