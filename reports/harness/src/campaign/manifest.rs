//! The request of a campaign, as stored with its results.

use serde::{Deserialize, Serialize};
use stormglass_runner::case_header::PROGRAM;

use super::folder::{FolderRow, Manifest, VERSION};
use super::row::RunRow;

#[cfg(test)]
mod tests;

/// Parameters of a campaign, which must match to resume it or to merge its shards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct CampaignManifest {
    pub(super) version: u32,
    /// Name and version of the program that ran the campaign.
    pub(super) program: String,
    pub(super) scenarios: Vec<SavedJob>,
    pub(super) bugs: Vec<String>,
    /// Ranges of seeds in order, e.g. `0..100`.
    pub(super) seeds: Vec<String>,
    /// The shard of these seeds, e.g. `1/3`.
    pub(super) shard: String,
}

/// A job of any kind, with its overrides.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SavedJob {
    /// The name of its kind.
    pub kind: String,
    pub name: String,
    /// Name of the file from which the scenario was read.
    pub source: String,
    /// Setting overrides, as `key=value`.
    pub settings: Vec<String>,
    /// The job in the form of its kind, such as a scenario's TOML.
    pub text: String,
}

impl CampaignManifest {
    pub(super) fn new(
        scenarios: Vec<SavedJob>,
        mut bugs: Vec<String>,
        seeds: String,
        shard: String,
    ) -> Self {
        bugs.sort_unstable();
        let (program, seeds) = (PROGRAM.to_string(), vec![seeds]);
        CampaignManifest { version: VERSION, program, scenarios, bugs, seeds, shard }
    }

    /// Describes the first difference from `other`, ignoring seeds and shard.
    pub(super) fn difference(&self, other: &Self) -> Option<String> {
        let names = |manifest: &Self| {
            Vec::from_iter(manifest.scenarios.iter().map(|saved| saved.name.clone()))
        };
        let in_scenario = |(ours, others): (&SavedJob, &SavedJob)| {
            let name = &ours.name;
            let rewritten = format!("its scenario {name} is written differently");
            contrast(&format!("its settings of {name}"), &ours.settings, &others.settings)
                .or((ours.text != others.text).then_some(rewritten))
        };
        let (ours, others) = (&self.program, &other.program);
        contrast("its scenarios", &names(self), &names(other))
            .or_else(|| self.scenarios.iter().zip(&other.scenarios).find_map(in_scenario))
            .or_else(|| (ours != others).then(|| format!("it is of {ours}, not of {others}")))
            .or_else(|| contrast("its planted bugs", &self.bugs, &other.bugs))
    }
}

fn contrast(subject: &str, ours: &[String], others: &[String]) -> Option<String> {
    let text = |list: &[String]| if list.is_empty() { "none".to_string() } else { list.join(", ") };
    let only_in = |list: &[String], other: &[String]| {
        Vec::from_iter(list.iter().filter(|item| !other.contains(item)).cloned())
    };
    match (only_in(ours, others), only_in(others, ours)) {
        _ if ours == others => None,
        (one, other) if one.is_empty() || other.is_empty() || one.len() == ours.len() => {
            Some(format!("{subject} are {}, not {}", text(ours), text(others)))
        }
        (one, other) => Some(format!("{subject} have {}, not {}", text(&one), text(&other))),
    }
}

impl Manifest for CampaignManifest {
    const KIND: &'static str = "campaign";
    type Row = RunRow;

    fn version(&self) -> u32 {
        self.version
    }

    fn resume_conflict(&self, other: &Self) -> Option<String> {
        let seeds = |m: &Self| format!("{} (shard {})", m.seeds.join(", "), m.shard);
        let (ours, others) = (seeds(self), seeds(other));
        let difference = (ours != others).then(|| format!("its seeds are {ours}, not {others}"));
        self.difference(other).or(difference)
    }
}

impl FolderRow for RunRow {
    fn run_key(&self) -> (String, u64) {
        (self.scenario.clone(), self.seed)
    }
}
