//! Fingerprints of the files that a scenario reads or runs, which its shards must share.

use std::path::PathBuf;

use stormglass_flink_jobs::JarSettings;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{InputSource, Scenario};
use stormglass_harness::campaign::fingerprint::{code_files, of_paths};
use stormglass_harness::campaign::manifest::SavedJob;
use stormglass_sim::settings::{SettingsValue, TreeNode};

use super::{copies, folder_of, load_scenario};

/// Maximum length of a chain of scenarios that name each other. A cycle is refused later.
const MAX_DEPTH: usize = 8;

/// Returns a scenario as the manifest of a run folder records it.
pub(crate) fn saved_scenario(scenario: &Scenario, kind: &str) -> Result<SavedJob, Diagnostic> {
    let Some((text, settings)) = scenario.origin.for_case() else {
        return Err(Diagnostic::new("", "a scenario built in Rust cannot be saved"));
    };
    Ok(SavedJob {
        kind: kind.into(),
        name: scenario.name.clone(),
        source: scenario.origin.source().to_string(),
        settings,
        text,
        files: of_paths(paths(scenario, 0)),
    })
}

fn paths(scenario: &Scenario, depth: usize) -> Vec<PathBuf> {
    let (folder, topology) = (folder_of(scenario.origin.source()), &scenario.topology);
    let mut names = Vec::from_iter(copies::inputs(scenario).map(|(name, _)| name.clone()));
    names.extend(scenario.expected_files().cloned());
    if let Some(jar) = topology.jar.as_ref().and_then(|jar| JarSettings::read(&jar.0).ok()) {
        names.extend(jar.stubs().filter_map(|(_, file)| file.map(String::from)));
        names.extend([jar.file].into_iter().chain(jar.class_path).chain(jar.database));
    }
    let mut all = Vec::from_iter(names.iter().map(|name| folder.join(name)));
    all.extend(code_files(topology.functions.values().map(|function| &*function.file), folder));
    let resources = topology.storm.0.find("folder").and_then(TreeNode::as_text).unwrap_or("");
    let commands = topology.components.values().flat_map(|component| &component.command);
    all.extend(code_files(commands.map(String::as_str), &folder.join(resources)));
    let mut others = Vec::from_iter(scenario.submissions.iter().map(|job| &job.scenario));
    for topic in [&scenario.input].into_iter().chain(scenario.topics.values()) {
        if let InputSource::Topic { from, .. } = &topic.source {
            others.push(from);
        }
    }
    for path in others.into_iter().map(|name| folder.join(name)) {
        if path.is_file()
            && depth < MAX_DEPTH
            && let Ok((other, _)) = load_scenario(&path.display().to_string(), &[])
        {
            all.extend(paths(&other, depth + 1));
            all.extend(
                other.topology.script.map(|name| folder_of(other.origin.source()).join(name)),
            );
        }
        all.push(path);
    }
    all
}
