//! Review findings about settings and other non-SQL parts of a project. They never quote a value,
//! which could be a secret.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_flink_rules::HazardKind;
use stormglass_flink_rules::options::DEFAULTS;
use stormglass_flink_rules::options::table::CHECKPOINT_INTERVAL;
use stormglass_sql_plan::AppliedOption;

use super::report::ReviewFinding;
use super::report::Severity::{Change, Harm, Inconclusive};
use super::report::Topic::Project;
use super::sinks::list;
use crate::command::flink::upgrade::versions::ProjectVersion;
use crate::files::project::ProjectPart;
use crate::text::script::sink_title;

fn changed_keys<K: Ord + Clone, V: PartialEq>([old, new]: [BTreeMap<K, V>; 2]) -> BTreeSet<K> {
    old.keys().chain(new.keys()).filter(|key| old.get(key) != new.get(key)).cloned().collect()
}

/// Returns the values that each setting has in the cluster, and at the inserts.
fn settings(version: &ProjectVersion) -> BTreeMap<&String, Vec<&String>> {
    let sets =
        version.parsed().script().job.inserts.iter().flat_map(|insert| &insert.settings.sets);
    let cluster =
        version.scenario.topology.flink_options.iter().filter(|option| option.0 != DEFAULTS);
    let mut values = BTreeMap::<_, Vec<_>>::new();
    for (key, value) in cluster.chain(sets.map(|set| (&set.key, &set.value))) {
        values.entry(key).or_default().push(value);
    }
    values.values_mut().for_each(Vec::dedup);
    values
}

/// Returns for each sink whether its job or its cluster sets a checkpoint interval.
fn checkpointed_sinks(version: &ProjectVersion) -> BTreeMap<&String, bool> {
    let inserts = version.parsed().script().job.inserts.iter();
    let is_interval = |option: &AppliedOption| option.key == CHECKPOINT_INTERVAL;
    inserts.map(|insert| (&insert.sink, insert.settings.applied.iter().any(is_interval))).collect()
}

/// Compares the settings, checkpointing, secrets and other files of the old and the new version.
pub(super) fn findings(versions @ [_, new]: [&ProjectVersion; 2]) -> Vec<ReviewFinding> {
    let (mut findings, mut parts) = (Vec::new(), Vec::new());
    let keys = changed_keys(versions.map(settings));
    if !keys.is_empty() {
        let finding = ReviewFinding::note(Project, format!("changed settings: {}", list(&keys)));
        let sets = new.parsed().script().settings().sets.iter();
        // Locate the finding at the first `SET` of a changed key, if there is one.
        let first = sets.filter(|set| keys.contains(&set.key)).take(1);
        let finding = first.fold(finding, |finding, set| finding.at(new.parsed(), &set.location));
        findings.push(finding.rated(Change, "settings change"));
    }
    let [before, after] = versions.map(checkpointed_sinks);
    let lost = before.iter().filter(|(sink, was)| **was && after.get(*sink) == Some(&false));
    let lost = Vec::from_iter(lost.map(|(sink, _)| sink_title(new.parsed(), sink)));
    if !lost.is_empty() {
        let text = format!("no checkpoint interval is set any more for {}", list(lost));
        let finding = ReviewFinding::note(Project, text).with_id(HazardKind::NoCheckpoints.name());
        findings.push(finding.rated(Harm, "checkpoints are gone"));
    }
    if versions[0].project.shown_secrets != new.project.shown_secrets {
        let text = "a secret placeholder changes, and runs compute with its substitute";
        let finding = ReviewFinding::note(Project, text).with_id("secrets");
        findings.push(finding.rated(Inconclusive, "an edit is not simulated"));
    }
    for part in changed_keys(versions.map(|version| version.project.parts())) {
        let mut inconclusive = |id: &str, text: &str| {
            let finding = ReviewFinding::note(Project, text).with_id(id);
            findings.push(finding.rated(Inconclusive, "an edit is not simulated"));
        };
        match part {
            ProjectPart::Functions => inconclusive(
                "functions",
                "the code of functions changes, and the input may not reach the change",
            ),
            ProjectPart::UnfollowedCode => inconclusive(
                "source-files",
                "a source file changes a condition or a stream that is not analysed",
            ),
            ProjectPart::Code => parts.push("source files (only their SQL is compared)".into()),
            ProjectPart::Runner => {
                inconclusive("runner", "image, jar, class or args of the manifest change")
            }
            ProjectPart::Release => inconclusive("release", "the Flink release changes"),
            ProjectPart::LeftOut(path) => inconclusive(
                &format!("left-out:{path}"),
                &format!("{path} changes, but is left out"),
            ),
            ProjectPart::Configuration => {
                parts.push("configuration (only its simulated options are compared)".into())
            }
            ProjectPart::Unused => parts.push("SQL that no job runs".into()),
            ProjectPart::Facts => parts.push("facts".into()),
            ProjectPart::Allowed => parts.push("allowed hazards".into()),
            ProjectPart::Sample(table) => parts.push(format!("sample of {table}")),
            ProjectPart::Expected(sink) => parts.push(format!("expected rows of {sink}")),
        }
    }
    if !parts.is_empty() {
        findings.push(edited(parts));
    }
    findings
}

pub(super) fn edited(parts: Vec<String>) -> ReviewFinding {
    let finding = ReviewFinding::note(Project, format!("edited: {}", list(parts)));
    finding.rated(Change, "the project changes")
}
