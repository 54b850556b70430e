//! The request of a campaign, as stored with its results.

use serde::{Deserialize, Serialize};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;

/// Parameters of a campaign, which must match to resume it or to merge its shards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CampaignManifest {
    /// Version of the folder format.
    pub version: u32,
    /// Name and version of the program that ran the campaign.
    pub program: String,
    pub scenarios: Vec<SavedScenario>,
    /// Names of the enabled planted bugs.
    pub bugs: Vec<String>,
    /// Ranges of seeds in order, e.g. `0..100`.
    pub seeds: Vec<String>,
    /// The shard of these seeds, e.g. `1/3`.
    pub shard: String,
}

/// Source text of a scenario, with its overrides.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SavedScenario {
    pub name: String,
    /// Name of the file from which the scenario was read.
    pub source: String,
    /// Setting overrides, as `key=value`.
    pub settings: Vec<String>,
    /// The scenario's TOML.
    pub text: String,
}

impl SavedScenario {
    /// # Errors
    /// If the scenario was built in Rust.
    pub fn from_scenario(scenario: &Scenario) -> Result<SavedScenario, Diagnostic> {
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

/// A difference between two campaigns, with the values of the one and of the other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ManifestDifference<'a> {
    ScenarioNames([Vec<&'a str>; 2]),
    Settings { scenario: &'a str, settings: [&'a [String]; 2] },
    Text { scenario: &'a str },
    Program([&'a str; 2]),
    Bugs([&'a [String]; 2]),
}

impl CampaignManifest {
    /// Returns the first difference from `other`, ignoring seeds and shard.
    pub fn difference<'a>(&'a self, other: &'a Self) -> Option<ManifestDifference<'a>> {
        let names: [Vec<&str>; 2] = [self, other].map(|manifest| {
            manifest.scenarios.iter().map(|scenario| scenario.name.as_str()).collect()
        });
        if names[0] != names[1] {
            return Some(ManifestDifference::ScenarioNames(names));
        }
        for (ours, others) in self.scenarios.iter().zip(&other.scenarios) {
            let scenario = &ours.name;
            if ours.settings != others.settings {
                let settings = [&ours.settings[..], &others.settings];
                return Some(ManifestDifference::Settings { scenario, settings });
            }
            if ours.text != others.text {
                return Some(ManifestDifference::Text { scenario });
            }
        }
        if self.program != other.program {
            return Some(ManifestDifference::Program([&self.program, &other.program]));
        }
        (self.bugs != other.bugs).then(|| ManifestDifference::Bugs([&self.bugs, &other.bugs]))
    }
}
