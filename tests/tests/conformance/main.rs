//! Runs recorded traces of real systems against Stormglass and compares the results.
//!
//! The cases lie in `tests/golden`, a folder per system. `STORMGLASS_GOLDEN=DIR` runs those in
//! `DIR` instead. A file holds one case or a list of cases; a case has a name (`case`), what was
//! done (`input`) and what was seen (`output`).

use std::collections::BTreeMap;
use std::panic::catch_unwind;
use std::path::{Path, PathBuf};
use std::{env, fs};

use serde_json::Value;

mod brokers;
mod cassandra;
mod flink;
mod kafka;
mod ordered;
mod postgres;
mod storm;
mod streams;
mod thrift;
mod trident;

/// What became of a case.
pub(crate) enum Outcome {
    /// The same output as recorded.
    Equal,
    /// Another output; with the first difference.
    Differs(String),
    /// Another output, which one of our rules predicts; with the rule.
    OnPurpose(&'static str),
    /// It is about something that Stormglass does not have; with what that is.
    NotRun(&'static str),
}

/// A system whose traces can be run.
struct System {
    name: &'static str,
    /// Whether a case is from this system, by its folder and its field `system`.
    is_meant: fn(&str, &str) -> bool,
    run: fn(&Value) -> Outcome,
    /// Numbers of its cases in `tests/golden` that are equal, differ on purpose, and are not run.
    pinned: [u32; 3],
}

const SYSTEMS: &[System] = &[
    System { name: "flink", is_meant: flink::is_meant, run: flink::run, pinned: [239, 2, 0] },
    System { name: "kafka", is_meant: kafka::is_meant, run: kafka::run, pinned: [62, 0, 0] },
    System { name: "storm", is_meant: storm::is_meant, run: storm::run, pinned: [11, 3, 0] },
    System {
        name: "kafka-streams",
        is_meant: streams::is_meant,
        run: streams::run,
        pinned: [9, 1, 0],
    },
    System { name: "trident", is_meant: trident::is_meant, run: trident::run, pinned: [14, 1, 0] },
    System { name: "rabbitmq", is_meant: brokers::is_meant, run: brokers::run, pinned: [8, 0, 0] },
    System {
        name: "cassandra",
        is_meant: cassandra::is_meant,
        run: cassandra::run,
        pinned: [10, 0, 0],
    },
    System {
        name: "postgres",
        is_meant: postgres::is_meant,
        run: postgres::run,
        pinned: [11, 0, 0],
    },
    System { name: "thrift", is_meant: thrift::is_meant, run: thrift::run, pinned: [8, 0, 0] },
];

/// The variable that names another folder of cases.
const ELSEWHERE: &str = "STORMGLASS_GOLDEN";

/// The folder with a folder for each system.
pub(crate) fn root() -> PathBuf {
    let own = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden");
    env::var_os(ELSEWHERE).map_or(own, PathBuf::from)
}

/// Numbers of cases by their outcome.
#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    equal: u32,
    differ: u32,
    on_purpose: u32,
    not_run: u32,
}

impl Counts {
    fn add(&mut self, outcome: &Outcome) {
        match outcome {
            Outcome::Equal => self.equal += 1,
            Outcome::Differs(_) => self.differ += 1,
            Outcome::OnPurpose(_) => self.on_purpose += 1,
            Outcome::NotRun(_) => self.not_run += 1,
        }
    }
}

/// Runs a case. A panic is a difference, and does not end the other cases.
fn outcome_of(system: &System, case: &Value) -> Outcome {
    catch_unwind(|| (system.run)(case)).unwrap_or_else(|payload| {
        let text = payload.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| payload.downcast_ref::<&str>().copied());
        Outcome::Differs(format!("  panicked: {}", text.unwrap_or("without a message")))
    })
}

#[test]
fn recorded_traces_are_reproduced() {
    let root = root();
    let (mut all, mut by_system) = (Counts::default(), BTreeMap::<&str, Counts>::new());
    let mut unknown = BTreeMap::<String, u32>::new();
    for folder in entries(&root).into_iter().filter(|path| path.is_dir()) {
        let name = folder.file_name().unwrap_or_default().to_string_lossy();
        for case in entries(&folder).iter().flat_map(|path| cases(path)) {
            let version = case["system"].as_str().unwrap_or_default();
            let system = SYSTEMS.iter().find(|system| (system.is_meant)(&name, version));
            let Some(system) = system else {
                *unknown.entry(name.to_string()).or_default() += 1;
                continue;
            };
            let name = format!("{}/{}", system.name, case["case"].as_str().unwrap_or("?"));
            let outcome = outcome_of(system, &case);
            all.add(&outcome);
            by_system.entry(system.name).or_default().add(&outcome);
            match outcome {
                Outcome::Equal => {}
                Outcome::Differs(first) => println!("{name} differs\n{first}"),
                Outcome::OnPurpose(rule) => println!("{name} differs on purpose: {rule}"),
                Outcome::NotRun(what) => println!("{name} is not run here: {what}"),
            }
        }
    }
    for (folder, cases) in &unknown {
        println!("{folder}: {cases} cases are of a system that this test does not know");
    }
    for (name, Counts { equal, differ, on_purpose, not_run }) in &by_system {
        println!(
            "{name}: equal {equal}, differ {differ}, on purpose {on_purpose}, not run {not_run}"
        );
    }
    let Counts { equal, differ, on_purpose, not_run } = all;
    println!("{not_run} not run");
    println!("{equal} equal, {differ} differ, {on_purpose} differ on purpose");
    assert!(differ == 0, "{differ} recorded cases differ");
    assert!(equal + on_purpose > 0, "no case in the folders of {} was run", root.display());
    if env::var_os(ELSEWHERE).is_none() {
        assert!(unknown.is_empty(), "cases of unknown systems: {unknown:?}");
        for system in SYSTEMS {
            let counts = by_system.get(system.name).copied().unwrap_or_default();
            let counts = [counts.equal, counts.on_purpose, counts.not_run];
            assert_eq!(counts, system.pinned, "{}: equal, on purpose, not run", system.name);
        }
    }
}

pub(crate) fn entries(folder: &Path) -> Vec<PathBuf> {
    let all = fs::read_dir(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    let mut all: Vec<PathBuf> = all.map(|entry| entry.expect("it can be read").path()).collect();
    all.sort();
    all
}

/// The cases in a file; none if it is no JSON file or holds something else.
fn cases(path: &Path) -> Vec<Value> {
    if path.extension().is_none_or(|extension| extension != "json") {
        return Vec::new();
    }
    let cases = match ordered::read(path) {
        Value::Array(cases) => cases,
        case => vec![case],
    };
    cases.into_iter().filter(|case| case["case"].is_string()).collect()
}

/// The first difference between two lists of rows, for people. The field `after` of a row is the
/// number of the step that caused it.
pub(crate) fn first_difference(
    input: &[Value],
    recorded: &[Value],
    got: &[Value],
) -> Option<String> {
    let at = (0..recorded.len().max(got.len())).find(|at| recorded.get(*at) != got.get(*at))?;
    let step = |rows: &[Value]| rows.get(at)?["after"].as_u64();
    let step = step(recorded).into_iter().chain(step(got)).min().unwrap_or_default();
    let step = input.get(step as usize).map_or("nothing".into(), Value::to_string);
    let row = |rows: &[Value]| rows.get(at).map_or("nothing more".into(), Value::to_string);
    Some(format!("  after {step}\n    recorded {}\n    got      {}", row(recorded), row(got)))
}
