//! A campaign's manifest and rows in a run folder.

use std::borrow::Borrow;

use stormglass_studies::campaign::manifest::{CampaignManifest, ManifestDifference, SavedScenario};
use stormglass_studies::campaign::row::RunRow;

use crate::command::folder::{self, FolderRow, VERSION};

#[cfg(test)]
mod tests;

/// Returns the manifest of a campaign that this program runs.
pub(super) fn new(
    scenarios: Vec<SavedScenario>,
    bugs: Vec<String>,
    seeds: Vec<String>,
    shard: String,
) -> CampaignManifest {
    let program = format!("stormglass {}", env!("CARGO_PKG_VERSION"));
    CampaignManifest { version: VERSION, program, scenarios, bugs, seeds, shard }
}

pub(super) fn describe(difference: ManifestDifference<'_>) -> String {
    match difference {
        ManifestDifference::ScenarioNames([ours, others]) => {
            contrast("its scenarios", [&ours[..], &others])
        }
        ManifestDifference::Settings { scenario, settings } => {
            contrast(&format!("its settings of {scenario}"), settings)
        }
        ManifestDifference::Text { scenario } => {
            format!("its scenario {scenario} is written differently")
        }
        ManifestDifference::Program([ours, others]) => format!("it is of {ours}, not of {others}"),
        ManifestDifference::Bugs(bugs) => contrast("its planted bugs", bugs),
    }
}

fn contrast(subject: &str, lists: [&[impl Borrow<str>]; 2]) -> String {
    let [ours, others] =
        lists.map(|list| if list.is_empty() { "none".to_string() } else { list.join(", ") });
    format!("{subject} are {ours}, not {others}")
}

impl folder::Manifest for CampaignManifest {
    const KIND: &'static str = "campaign";
    type Row = RunRow;

    fn version(&self) -> u32 {
        self.version
    }

    fn resume_conflict(&self, other: &Self) -> Option<String> {
        let seeds = |m: &Self| format!("{} (shard {})", m.seeds.join(", "), m.shard);
        let (ours, others) = (seeds(self), seeds(other));
        let difference = (ours != others).then(|| format!("its seeds are {ours}, not {others}"));
        self.difference(other).map(describe).or(difference)
    }
}

impl FolderRow for RunRow {
    fn run_key(&self) -> (String, u64) {
        (self.scenario.clone(), self.seed)
    }
}
