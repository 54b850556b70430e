//! A case keeps its meaning when a default changes.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use stormglass_format::declaration::KeyDeclaration;
use stormglass_studies::failure::case::{Case, defaults};

use super::{STORED, copy_of, result, run};

/// A stored default that differs from today's imitates an earlier release.
#[test]
fn a_case_keeps_a_former_default_unless_its_job_sets_the_key() {
    let folder = &copy_of("scenario", "defaults");
    let digest = |arguments: &str| {
        let output = run(folder, &[0, 2], &format!("{arguments} --json"));
        let json: Value = serde_json::from_str(&output.out).unwrap();
        json.get("outcome").unwrap_or(&json)["digest"].as_str().unwrap().to_string()
    };
    let seed = "run words.toml --fault none";
    let today = digest(&format!("{seed} --case a.case.json"));
    let former = digest(&format!("{seed} --set flow.batch=3"));
    assert_ne!(today, former);

    let mut case: Value = serde_json::from_str(&folder.read("a.case.json")).unwrap();
    let stored = case["defaults"].as_str().unwrap().to_string();
    let line = stored.lines().find(|line| line.starts_with("flow.batch=")).unwrap();
    case["defaults"] = stored.replace(line, "flow.batch=3").into();
    folder.write("a.case.json", &case.to_string());
    assert_eq!(digest("replay a.case.json"), former);
    assert_eq!(digest("replay a.case.json --recorded"), former);

    folder.write("words.toml", &format!("{line}\n{}", folder.read("words.toml")));
    assert_eq!(digest("replay a.case.json"), today);
    assert_eq!(result(folder, &[0], "replay a.case.json")["verdict"], "passed");
}

fn declared(keys: &[KeyDeclaration], lines: &mut BTreeSet<String>) {
    for key in keys {
        lines.extend(key.default.iter().map(|default| format!("{} = {default}", key.id)));
        declared(&key.keys, lines);
    }
}

/// Returns the defaults with which a case of version 1 runs under a profile.
fn of_profile(profile: &str) -> Vec<String> {
    let path = format!("{STORED}/files/scenario/passed.case.json");
    let mut case: Value = serde_json::from_str(&std::fs::read_to_string(path).unwrap()).unwrap();
    case["settings"] = json!([format!("cluster.profile={profile}")]);
    let case = Case::from_json(&case.to_string(), "case").unwrap();
    let defaults = defaults::to_text(&case.scenario().unwrap());
    let lines = defaults.lines().map(String::from).chain(case.settings);
    lines.map(|line| format!("{profile}: {line}")).collect()
}

/// Cases store only the defaults of a scenario's fixed tables, and those of version 1 none at all.
#[test]
fn no_default_changes_without_a_migration() {
    let mut today = BTreeSet::new();
    declared(&KeyDeclaration::of_scenario(&Default::default()), &mut today);
    today.extend(["catalog", "flink", "storm"].into_iter().flat_map(of_profile));
    let stored = std::fs::read_to_string(format!("{STORED}/defaults.txt")).unwrap();
    let changed = Vec::from_iter(stored.lines().filter(|line| !today.contains(*line)));
    assert!(
        changed.is_empty(),
        "these defaults have changed: {changed:#?}\nKeep them for older cases in \
         `stored::migrate_case`. Then update the declared ones in tests/stored/defaults.txt."
    );
}
