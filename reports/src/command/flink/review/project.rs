//! The findings on settings, and on the parts of a project beside its SQL. None has a value.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_flink_rules::options::DEFAULTS;

use super::report::ReviewFinding;
use super::report::Severity::{Change, Unjudged};
use super::report::Topic::Project;
use super::sinks::list;
use crate::command::flink::upgrade::versions::ProjectVersion;
use crate::files::project::ProjectPart;

fn changed_keys<K: Ord + Clone, V: PartialEq>([old, new]: [BTreeMap<K, V>; 2]) -> BTreeSet<K> {
    old.keys().chain(new.keys()).filter(|key| old.get(key) != new.get(key)).cloned().collect()
}

/// Returns the values that each setting has in the cluster, and at the inserts.
fn settings(version: &ProjectVersion) -> BTreeMap<&String, Vec<&String>> {
    let sets = version.parsed().script().job.inserts.iter().flat_map(|it| &it.settings.sets);
    let cluster = version.scenario.topology.flink_options.iter().filter(|it| it.0 != DEFAULTS);
    let mut values = BTreeMap::<_, Vec<_>>::new();
    for (key, value) in cluster.chain(sets.map(|set| (&set.key, &set.value))) {
        values.entry(key).or_default().push(value);
    }
    values.values_mut().for_each(Vec::dedup);
    values
}

pub(super) fn findings(versions @ [_, new]: [&ProjectVersion; 2]) -> Vec<ReviewFinding> {
    let (mut findings, mut parts) = (Vec::new(), Vec::new());
    let keys = changed_keys(versions.map(settings));
    if !keys.is_empty() {
        let finding = ReviewFinding::note(Project, format!("other values of {}", list(&keys)));
        let sets = new.parsed().script().settings().sets.iter();
        let first = sets.filter(|set| keys.contains(&set.key)).take(1);
        let finding = first.fold(finding, |finding, set| finding.at(new.parsed(), &set.location));
        findings.push(finding.rated(Change, "settings change"));
    }
    if versions[0].project.shown_secrets != new.project.shown_secrets {
        let text = "a secret placeholder changes, and runs compute with its stand-in";
        let finding = ReviewFinding::note(Project, text).with_id("secrets");
        findings.push(finding.rated(Unjudged, "an edit is not simulated"));
    }
    for part in changed_keys(versions.map(|version| version.project.parts())) {
        let mut unjudged = |id: &str, text: &str| {
            let finding = ReviewFinding::note(Project, text).with_id(id);
            findings.push(finding.rated(Unjudged, "an edit is not simulated"));
        };
        match part {
            ProjectPart::Functions => unjudged(
                "functions",
                "functions have other code, and the input may miss its effect",
            ),
            ProjectPart::Runner => {
                unjudged("runner", "image, jar, class or args of the manifest change")
            }
            ProjectPart::Release => unjudged("release", "the release of Flink changes"),
            ProjectPart::LeftOut(path) => {
                unjudged(&format!("left-out:{path}"), &format!("{path} changes, but is left out"))
            }
            ProjectPart::Configuration => {
                parts.push("configuration (only its simulated options are compared)".into())
            }
            ProjectPart::Facts => parts.push("facts".into()),
            ProjectPart::Allowed => parts.push("allowed hazards".into()),
            ProjectPart::Sample(table) => parts.push(format!("sample of {table}")),
            ProjectPart::Expected(sink) => {
                parts.push(format!("expected rows of {sink} (`run` compares them)"))
            }
        }
    }
    findings.extend((!parts.is_empty()).then(|| edited(parts)));
    findings
}

pub(super) fn edited(parts: Vec<String>) -> ReviewFinding {
    let finding = ReviewFinding::note(Project, format!("edited: {}", list(parts)));
    finding.rated(Change, "the project changes")
}
