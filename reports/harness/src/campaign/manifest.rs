//! The manifest of a campaign: the jobs, settings and seeds that its run folder was created with.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use stormglass_runner::stored::Format;

use super::folder::Manifest;
use crate::case_file::BUILD;
use crate::report::obligation::Policy;

#[cfg(test)]
mod tests;

/// Parameters of a campaign, which must match to resume it or to merge its shards.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct CampaignManifest {
    #[serde(default)]
    pub(super) version: u32,
    /// Name, version and fingerprint of the Stormglass build that ran the campaign.
    pub(super) program: String,
    pub(super) scenarios: Vec<SavedJob>,
    pub(super) bugs: Vec<String>,
    /// Ranges of seeds in order, e.g. `0..100`.
    pub(super) seeds: Vec<String>,
    /// The shard of these seeds, e.g. `1/3`.
    pub(super) shard: String,
    /// For each job, the reference that its cases get. This and the fields below may differ between
    /// shards.
    pub(super) references: Vec<Value>,
    pub(super) baseline: Option<PathBuf>,
    pub(super) policy: Policy,
}

/// A job as stored in a manifest, with enough information to open it again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SavedJob {
    /// Name of the job kind, such as `sql` or `protocol`.
    pub kind: String,
    /// Name of the job, which its rows carry as `scenario`.
    pub name: String,
    /// Name of the file from which the scenario was read.
    pub source: String,
    /// Setting overrides, as `key=value`.
    pub settings: Vec<String>,
    /// The job's definition in a format that depends on its kind, such as a scenario's TOML.
    pub text: String,
    /// The [fingerprints](super::fingerprint::of_paths) of the job's input files and code.
    pub files: Vec<String>,
}

impl SavedJob {
    /// Names the first file whose contents differ from those of `other`.
    pub fn changed_file(&self, other: &SavedJob) -> Option<String> {
        let mut all = self.files.iter().chain(&other.files);
        let changed = all.find(|file| self.files.contains(file) != other.files.contains(file))?;
        Some(format!("its file {} differs", changed.rsplit_once(' ')?.0))
    }
}

impl CampaignManifest {
    pub(super) fn new(
        scenarios: Vec<SavedJob>,
        mut bugs: Vec<String>,
        seeds: String,
        shard: String,
    ) -> Self {
        bugs.sort_unstable();
        let (program, seeds) = (BUILD.clone(), vec![seeds]);
        CampaignManifest {
            version: Format::RunFolder.version(),
            program,
            scenarios,
            bugs,
            seeds,
            shard,
            ..Self::default()
        }
    }

    /// Describes the first difference from `other`, ignoring seeds and shard.
    pub(super) fn difference(&self, other: &Self) -> Option<String> {
        let names = |manifest: &Self| {
            Vec::from_iter(manifest.scenarios.iter().map(|saved| saved.name.clone()))
        };
        let in_scenario = |(ours, others): (&SavedJob, &SavedJob)| {
            let name = &ours.name;
            let rewritten = format!("its definition of {name} differs");
            contrast(&format!("its settings of {name}"), &ours.settings, &others.settings)
                .or(ours.changed_file(others))
                .or((ours.text != others.text).then_some(rewritten))
        };
        let (ours, others) = (&self.program, &other.program);
        contrast("its scenarios", &names(self), &names(other))
            .or_else(|| self.scenarios.iter().zip(&other.scenarios).find_map(in_scenario))
            .or_else(|| (ours != others).then(|| format!("it was run by {ours}, not by {others}")))
            .or_else(|| contrast("its planted bugs", &self.bugs, &other.bugs))
    }
}

/// Describes how two lists differ, if they do. If they share some items and each has items of its
/// own, names only the latter.
fn contrast(subject: &str, ours: &[String], others: &[String]) -> Option<String> {
    let text = |list: &[String]| if list.is_empty() { "none".to_string() } else { list.join(", ") };
    let only_in = |list: &[String], other: &[String]| {
        Vec::from_iter(list.iter().filter(|item| !other.contains(item)).cloned())
    };
    match (only_in(ours, others), only_in(others, ours)) {
        _ if ours == others => None,
        (only_ours, only_others)
            if only_ours.is_empty() || only_others.is_empty() || only_ours.len() == ours.len() =>
        {
            Some(format!("{subject} are {}, not {}", text(ours), text(others)))
        }
        (only_ours, only_others) => {
            Some(format!("{subject} include {}, not {}", text(&only_ours), text(&only_others)))
        }
    }
}

impl Manifest for CampaignManifest {
    const KIND: &'static str = "campaign";

    fn resume_conflict(&self, other: &Self) -> Option<String> {
        let seeds = |m: &Self| format!("{} (shard {})", m.seeds.join(", "), m.shard);
        let (ours, others) = (seeds(self), seeds(other));
        let difference = (ours != others).then(|| format!("its seeds are {ours}, not {others}"));
        self.difference(other).or(difference)
    }
}
