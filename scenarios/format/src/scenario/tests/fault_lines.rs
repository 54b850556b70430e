//! Tests of faults that are written as single lines.

use stormglass_runner::fault::FaultKind;

use super::*;
use crate::scenario::fault::line::COMMON_PATHS;

/// Reads one fault without checking it against a cluster.
fn read(fault: &str) -> FaultSpec {
    let text = format!(
        "name = 'mine'\ntopology.name = 'word-count'\n\
         input = {{ rate = '1k/s', words.count = 1000 }}\nfault = [{fault}]"
    );
    let scenario = Scenario::parse_tested(&text, "mine.toml");
    scenario.unwrap_or_else(|error| panic!("{error}")).faults.remove(0)
}

fn with_lines(lines: &[&str]) -> Result<Scenario, Diagnostic> {
    let base =
        with("fault = [{ at = '50%', crash.who = 'worker' }]\nchaos = [{ steady.crash = '20s' }]");
    base?.set_all(&fault_overrides(lines.iter().map(|line| (*line).into()).collect()))
}

fn fault_schema() -> serde_json::Value {
    scenario_schema(&Registry::default())["properties"]["fault"]["items"]["properties"].take()
}

/// Returns a valid value of a key, in TOML.
fn example(schema: &serde_json::Value) -> String {
    let given =
        [&schema["enum"][0], &schema["examples"][0]].into_iter().find(|value| !value.is_null());
    match given {
        Some(value) => value.to_string(),
        None if schema["type"] == "boolean" => "false".to_string(),
        None => "2".to_string(),
    }
}

#[test]
fn a_line_and_a_table_give_the_same_fault_for_every_action() {
    let schema = fault_schema();
    let triggers = [
        ("at 2s times 3 every 4s chance 50%", "at = '2s', times = 3, every = '4s', chance = '50%'"),
        ("at fault-phase poisson 2s", "at = 'fault-phase', poisson = '2s'"),
        (
            "on cut on.nth 3 on.share 50% on.by worker since 1s",
            "on = { event = 'cut', nth = 3, share = '50%', by = 'worker', since = '1s' }",
        ),
    ];
    for &kind in ActionKind::ALL {
        let (mut line, mut entries) = (kind.to_string(), Vec::new());
        for (index, key) in kind.entry().keys.iter().enumerate() {
            let value = example(&schema[kind.name()]["properties"][key.name]);
            let name = if index == 0 { "" } else { key.name };
            line += &format!(" {name} {}", value.trim_matches('"'));
            entries.push(format!("{} = {value}", key.name));
        }
        for (words, keys) in triggers {
            let table = format!("{{ {keys}, {kind} = {{ {} }} }}", entries.join(", "));
            assert_eq!(read(&format!("'{line} {words}'")), read(&table), "{line} {words}");
        }
    }
}

#[test]
fn a_line_has_all_keys_of_a_fault_and_its_trigger() {
    let schema = fault_schema();
    let keys = |table: &serde_json::Value| table.as_object().unwrap().clone().into_iter();
    let mut paths = Vec::from_iter(keys(&schema).map(|(key, _)| key));
    paths.extend(keys(&schema["on"]["properties"]).map(|(key, _)| format!("on.{key}")));
    paths.retain(|path| ![ActionKind::NAMES, &["on", "on.after"]].concat().contains(&&**path));
    paths.sort();
    let mut common = COMMON_PATHS;
    common.sort();
    assert_eq!(paths, common);
}

#[test]
fn short_forms_stand_for_their_keys() {
    for (line, table) in [
        (
            "crash leader at 1s on cut nth 3 for 2s",
            "on = { event = 'cut', nth = 3, since = '1s' }, \
             crash = { who = 'leader', down = '2s' }",
        ),
        ("reset worker at 1s", "at = '1s', break-connections = { who = 'worker', how = 'reset' }"),
        (
            "partition shape halves at 1s for 2s",
            "at = '1s', partition = { shape = 'halves', for = '2s' }",
        ),
        (
            "crash it on cut left 1 of count checkpoint 3..9 generation 2 while restore,replay",
            "crash.who = 'it', on = { event = 'cut', left = 1, of = 'count', checkpoint = '3..9', \
             generation = 2, while = ['restore', 'replay'] }",
        ),
        (
            "crash worker phase aligning on.after.event leads on.after.nth 2",
            "crash.who = 'worker', \
             on = { phase = 'aligning', after = { event = 'leads', nth = 2 } }",
        ),
    ] {
        assert_eq!(read(&format!("'{line}'")), read(&format!("{{ {table} }}")), "{line}");
    }
}

#[test]
fn lines_replace_written_and_random_faults() {
    let counts = |lines: &[&str]| {
        let scenario = with_lines(lines).unwrap();
        (scenario.faults.len(), scenario.chaos.len())
    };
    assert_eq!(counts(&[]), (0, 0));
    assert_eq!(counts(&["crash worker-1 at 500ms for 1s", "pause store at 50% for 1s"]), (2, 0));
}

#[test]
fn an_override_changes_a_key_of_a_line() {
    let scenario = with("fault = ['crash worker at 50%']").unwrap().set("fault.1.at=40%").unwrap();
    assert_eq!(scenario.faults, [read("'crash worker at 40%'")]);
}

#[test]
fn errors_quote_the_line() {
    for (line, phrase) in [
        ("wipe-and-rejion store at 50% for 1s", "did you mean `wipe-and-rejoin`?"),
        ("pause store at 50% fro 1s", "did you mean `for`?"),
        ("pause store at 50%", "the key `for` is missing"),
        ("pause store at 50% for 1", "`1`"),
        ("pause store for 1s", "neither `at` nor `on`"),
        ("crash worker-99 at 50%", "`worker-99` does not exist"),
        ("crash worker at 50% down 2s", "restarted by its supervisor"),
    ] {
        let error = with_lines(&["crash worker at 40%", line]).unwrap_err().to_string();
        assert!(error.starts_with(&format!("fault `{line}`: ")), "{error}");
        assert!(error.contains(phrase), "{error}");
    }
    assert!(wrong("fault = ['pause store at 50%']").starts_with("mine.toml:4:10: the key `for`"));
}

#[test]
fn protocols_and_applications_use_the_names_of_scenarios() {
    let own = FaultKind::NAMES.iter().filter(|name| !ActionKind::NAMES.contains(name));
    assert_eq!(Vec::from_iter(own.copied()), ["command", "disk-error"]);
}
