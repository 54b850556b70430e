//! Manifest of a campaign's run folder.

use serde::{Deserialize, Serialize};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;

use super::row::RunRow;
use crate::command::folder::{self, FolderRow, VERSION};

#[cfg(test)]
mod tests;

/// Parameters of a campaign, which must match to resume it or to merge its shards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Manifest {
    /// Version of the folder format.
    pub(super) version: u32,
    /// Name and version of the program that ran the campaign.
    pub(super) program: String,
    pub(super) scenarios: Vec<SavedScenario>,
    /// Names of the enabled planted bugs.
    pub(super) bugs: Vec<String>,
    /// Ranges of seeds in order, e.g. `0..100`.
    pub(super) seeds: Vec<String>,
    /// The shard of these seeds, e.g. `1/3`.
    pub(super) shard: String,
}

/// Source text of a scenario, with its overrides.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::command) struct SavedScenario {
    pub(in crate::command) name: String,
    /// Name of the file from which the scenario was read.
    pub(in crate::command) source: String,
    /// Setting overrides, as `key=value`.
    pub(in crate::command) settings: Vec<String>,
    /// The scenario's TOML.
    pub(in crate::command) text: String,
}

impl SavedScenario {
    /// # Errors
    /// If the scenario was built in Rust.
    pub(in crate::command) fn from_scenario(
        scenario: &Scenario,
    ) -> Result<SavedScenario, Diagnostic> {
        let Some((text, settings)) = scenario.origin.text_and_settings() else {
            return Err(Diagnostic::new("", "a scenario built in Rust cannot be saved"));
        };
        Ok(SavedScenario {
            name: scenario.name.clone(),
            source: scenario.origin.source().to_string(),
            settings: settings.to_vec(),
            text: text.to_string(),
        })
    }
}

impl Manifest {
    pub(super) fn new(
        scenarios: Vec<SavedScenario>,
        bugs: Vec<String>,
        seeds: Vec<String>,
        shard: String,
    ) -> Manifest {
        let program = format!("stormglass {}", env!("CARGO_PKG_VERSION"));
        Manifest { version: VERSION, program, scenarios, bugs, seeds, shard }
    }

    /// Describes the first difference from `other`, ignoring seeds and shard; `None` if there is
    /// none.
    pub(super) fn differs_from(&self, other: &Manifest) -> Option<String> {
        let names = |m: &Manifest| m.scenarios.iter().map(|s| s.name.clone()).collect::<Vec<_>>();
        let join = |words: &[String]| match words {
            [] => "none".to_string(),
            words => words.join(", "),
        };
        let compare = |subject: &str, ours: &[String], others: &[String]| {
            (ours != others).then(|| format!("{subject} are {}, not {}", join(ours), join(others)))
        };
        if let Some(difference) = compare("its scenarios", &names(self), &names(other)) {
            return Some(difference);
        }
        for (ours, others) in self.scenarios.iter().zip(&other.scenarios) {
            let settings = format!("its settings of {}", ours.name);
            if let Some(difference) = compare(&settings, &ours.settings, &others.settings) {
                return Some(difference);
            }
            if ours.text != others.text {
                return Some(format!("its scenario {} is written differently", ours.name));
            }
        }
        if self.program != other.program {
            return Some(format!("it is of {}, not of {}", self.program, other.program));
        }
        compare("its planted bugs", &self.bugs, &other.bugs)
    }
}

impl folder::Manifest for Manifest {
    const KIND: &'static str = "campaign";
    type Row = RunRow;

    fn version(&self) -> u32 {
        self.version
    }

    /// Like [`Manifest::differs_from`], but also compares seeds and shard.
    fn resume_conflict(&self, other: &Manifest) -> Option<String> {
        let seeds = |m: &Manifest| format!("{} (shard {})", m.seeds.join(", "), m.shard);
        let (ours, others) = (seeds(self), seeds(other));
        let difference = (ours != others).then(|| format!("its seeds are {ours}, not {others}"));
        self.differs_from(other).or(difference)
    }
}

impl FolderRow for RunRow {
    fn run_key(&self) -> (String, u64) {
        (self.scenario.clone(), self.seed)
    }
}
