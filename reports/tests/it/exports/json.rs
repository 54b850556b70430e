//! `--json` has the version and the fields that `guide/json.md` defines.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::executable::Folder;

const PAGE: &str = include_str!("../../../guide/json.md");

/// Returns the types of each documented field.
fn documented() -> BTreeMap<&'static str, &'static str> {
    let section = PAGE.split("\n## ").find(|section| section.starts_with("Fields")).unwrap();
    let rows = section.lines().filter_map(|line| line.strip_prefix("| `")?.split_once("` | "));
    rows.map(|(field, rest)| (field, rest.split(" | ").next().unwrap())).collect()
}

fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "list",
        Value::Object(_) => "object",
    }
}

fn check_fields(object: &Value, prefix: &str, seen: &mut BTreeSet<String>) {
    for (name, value) in object.as_object().into_iter().flatten() {
        let field = format!("{prefix}{name}");
        let types = documented().get(field.as_str()).copied().unwrap_or("not documented");
        assert!(types.contains(type_name(value)), "`{field}` is {types}, but has {value}");
        for item in value.as_array().into_iter().flatten() {
            check_fields(item, &format!("{field}."), seen);
        }
        seen.insert(field);
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_results_have_the_documented_fields() {
    let (folder, mut seen) = (Folder::new("json-fields"), BTreeSet::new());
    for command in [
        "run example.sql",
        "check example-ttl.sql",
        "review sales.sql sales-reordered.sql --savepoint-only",
    ] {
        let output = folder.shell(&format!("stormglass {command} --json"));
        let document: Value = serde_json::from_str(&output.out).unwrap();
        assert!(PAGE.contains(&format!("defines version {}.", document["version"])));
        assert_eq!(document["result"]["passed"], output.code == Some(0));
        check_fields(&document["result"], "", &mut seen);
    }
    assert_eq!(Vec::from_iter(seen), Vec::from_iter(documented().into_keys()));
}
