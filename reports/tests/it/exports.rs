//! Tests that exported files follow their formats, and that exporting does not change the run.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::executable::{CliOutput, Folder};

pub(crate) mod html;
mod json;
pub(crate) mod traces;

/// A short run with a crash and a slow store.
const SHORT: [&str; 6] = ["run", "word-count", "--seed", "3", "--set", "input.words.count=3000"];

fn run(folder: &Folder, arguments: &[&str]) -> CliOutput {
    let output = folder.run(&[&SHORT[..], arguments].concat());
    assert_eq!((output.code, output.err.as_str()), (Some(0), ""), "{}", output.out);
    output
}

/// Validates `value` against the subset of JSON Schema that Stormglass uses. Returns the first
/// error.
fn schema_error(schema: &Value, root: &Value, value: &Value) -> Option<String> {
    if let Some(reference) = schema["$ref"].as_str() {
        let name = reference.strip_prefix("#/$defs/").unwrap();
        return schema_error(&root["$defs"][name], root, value);
    }
    if let Some(choices) = schema["anyOf"].as_array() {
        let all = choices.iter().all(|choice| schema_error(choice, root, value).is_some());
        return all.then(|| format!("{value} is nothing of {schema}"));
    }
    if let Some(words) = schema["enum"].as_array() {
        return (!words.contains(value)).then(|| format!("{value} is not one of {schema}"));
    }
    if !schema["const"].is_null() {
        return (schema["const"] != *value).then(|| format!("{value} is not {schema}"));
    }
    let fits = match schema["type"].as_str().unwrap() {
        "string" => value.is_string(),
        "integer" => value.is_i64() || value.is_u64(),
        "boolean" => value.is_boolean(),
        "null" => value.is_null(),
        "object" => {
            let (fields, properties) =
                (value.as_object().unwrap(), schema["properties"].as_object().unwrap());
            let required = schema["required"].as_array().unwrap();
            let missing = required.iter().find(|name| !fields.contains_key(name.as_str().unwrap()));
            if let Some(name) = missing {
                return Some(format!("{value} has no {name}"));
            }
            for (name, value) in fields {
                let Some(schema) = properties.get(name) else {
                    return Some(format!("`{name}` is extra"));
                };
                if let Some(complaint) = schema_error(schema, root, value) {
                    return Some(format!("{name}: {complaint}"));
                }
            }
            true
        }
        other => panic!("a type that the test does not know: {other}"),
    };
    (!fits).then(|| format!("{value} is no {schema}"))
}

/// Every line follows the schema of its kind, in all scenarios.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_json_lines_follow_their_schema() {
    let folder = Folder::new("json_lines");
    let schema: Value =
        serde_json::from_str(&folder.run(&["generate", "observation-schema"]).out).unwrap();
    // Lines of one kind are alike, so only the first 100 of each are validated.
    let mut seen: BTreeMap<String, u32> = BTreeMap::new();
    let scenarios: [&[&str]; 4] = [
        &SHORT,
        &["run", "stateful-bolts", "--seed", "1", "--set", "input.words.count=600"],
        &["run", "queries", "--seed", "1", "--set", "input.words.count=1500"],
        &["run", "consensus", "--seed", "1", "--set", "input.words.count=600"],
    ];
    for scenario in scenarios {
        let output = folder.run(&[scenario, &["--export", "jsonl=run.jsonl"]].concat());
        assert_eq!(output.err, "", "{scenario:?}");
        let mut last = 0;
        for line in folder.read("run.jsonl").lines() {
            let value: Value = serde_json::from_str(line).unwrap();
            let what = value["what"].as_str().unwrap();
            let times = seen.entry(what.to_string()).or_default();
            *times += 1;
            if *times <= 100 {
                let kinds = schema["oneOf"].as_array().unwrap();
                let kind = kinds.iter().find(|kind| kind["title"] == *what).unwrap();
                assert_eq!(schema_error(kind, &schema, &value), None, "{line}");
            }
            let t = value["t"].as_u64().unwrap();
            assert!(t >= last, "time runs backwards: {line}");
            last = t;
        }
    }
    assert!(seen.len() > 40, "only {seen:?}");
    // Check that the validator can fail.
    let line = serde_json::json!({ "t": 1, "node": "broker", "node_incarnation": 1, "event": 1,
        "what": "running", "generation": "one" });
    let kinds = schema["oneOf"].as_array().unwrap();
    let running = kinds.iter().find(|kind| kind["title"] == "running").unwrap();
    assert!(schema_error(running, &schema, &line).unwrap().starts_with("generation: "));
}

#[test]
fn what_is_written_changes_nothing_and_a_window_is_a_part_of_it() {
    let folder = Folder::new("windows");
    let quiet = run(&folder, &[]);
    let exporting =
        run(&folder, &["--export", "jsonl=all.jsonl", "--export", "perfetto=run.trace"]);
    assert_eq!(quiet, exporting);
    run(&folder, &["--export", "jsonl=part.jsonl", "--from", "1s", "--until", "1500ms"]);
    let inside = |line: &&str| {
        let line: Value = serde_json::from_str(line).unwrap();
        (1_000_000_000..1_500_000_000).contains(&line["t"].as_u64().unwrap())
    };
    let all = folder.read("all.jsonl");
    let expected: Vec<&str> = all.lines().filter(inside).collect();
    let part = folder.read("part.jsonl");
    assert!(!expected.is_empty() && expected.len() < all.lines().count());
    assert_eq!(part.lines().collect::<Vec<_>>(), expected);
    let acked = all.lines().find(|line| line.contains("\"checkpoint-acked\"")).unwrap();
    insta::assert_snapshot!(acked);
}

#[test]
fn a_file_that_cannot_be_written_is_reported_after_the_verdict() {
    let folder = Folder::new("unwritable");
    let output = folder.run(&[&SHORT[..], &["--export", "jsonl=nowhere/run.jsonl"]].concat());
    assert_eq!(output.code, Some(74));
    assert!(output.out.starts_with("passed: "), "{}", output.out);
    let complaint = "nowhere/run.jsonl: cannot be written: its folder does not exist\n";
    assert_eq!(output.err, complaint);
    let output = folder.run(&[&SHORT[..], &["--export", "yaml=run.yaml"]].concat());
    assert_eq!(output.code, Some(64));
    assert!(output.err.contains("`yaml` is not a format; formats are "), "{}", output.err);
}
