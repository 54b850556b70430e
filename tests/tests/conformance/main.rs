//! Runs recorded traces of real systems against Stormglass and compares the results.
//!
//! The cases are stored in `tests/golden`, one folder per system. `STORMGLASS_GOLDEN=DIR` runs the
//! cases in `DIR` instead. A file holds one case or a list of cases. A case has a name (`case`),
//! the steps performed (`input`) and the observed results (`output`).

use std::collections::BTreeMap;
use std::io::Write;
use std::panic::catch_unwind;
use std::path::{Path, PathBuf};
use std::{env, fs};

use serde_json::Value;
use stormglass_allocator as _;
use stormglass_tests::runs::map_on_threads;

mod brokers;
mod cassandra;
mod flink;
mod flux;
mod kafka;
mod multilang;
mod ordered;
mod postgres;
mod storm;
mod streams;
mod trident;

/// Result of comparing a case with its recording.
pub(crate) enum Outcome {
    Equal,
    /// The output differs. Holds the first difference.
    Differs(String),
    /// The output differs by design. Holds the rule that explains the difference.
    DiffersByDesign(&'static str),
    /// The case needs a feature that Stormglass lacks. Holds the name of the feature.
    NotRun(&'static str),
    /// The case needs a program that is not installed.
    Skipped(&'static str),
}

/// A system whose traces can be run.
struct System {
    name: &'static str,
    /// Whether a case belongs to this system, given its folder and its `system` field.
    handles_case: fn(&str, &str) -> bool,
    run: fn(&Value) -> Outcome,
    /// Expected numbers of cases in `tests/golden`: equal, different by design, and not run.
    expected: [u32; 3],
}

const SYSTEMS: &[System] = &[
    System {
        name: "multilang",
        handles_case: |folder, _| folder.starts_with("multilang"),
        run: multilang::run,
        expected: [41, 4, 0],
    },
    System {
        name: "flux",
        handles_case: |folder, _| folder.starts_with("flux"),
        run: flux::run,
        expected: [22, 1, 0],
    },
    System {
        name: "flink-config",
        handles_case: |folder, _| folder.starts_with("flink-config"),
        run: flink::config::run,
        expected: [28, 0, 0],
    },
    System {
        name: "flink-rest",
        handles_case: |folder, _| folder.starts_with("flink-rest"),
        run: flink::rest::run,
        expected: [6, 0, 0],
    },
    System {
        name: "flink",
        handles_case: flink::handles_case,
        run: flink::run,
        expected: [239, 2, 0],
    },
    System {
        name: "flink-jobs",
        handles_case: |folder, _| folder.starts_with("flink-jobs"),
        run: flink::jobs::run,
        expected: [183, 27, 0],
    },
    System {
        name: "flink-upgrades",
        handles_case: |folder, _| folder.starts_with("flink-upgrades"),
        run: flink::upgrades::run,
        expected: [45, 0, 0],
    },
    System {
        name: "kafka",
        handles_case: kafka::handles_case,
        run: kafka::run,
        expected: [74, 0, 0],
    },
    System {
        name: "storm",
        handles_case: storm::handles_case,
        run: storm::run,
        expected: [11, 3, 0],
    },
    System {
        name: "kafka-streams",
        handles_case: streams::handles_case,
        run: streams::run,
        expected: [7, 1, 0],
    },
    System {
        name: "trident",
        handles_case: trident::handles_case,
        run: trident::run,
        expected: [46, 4, 0],
    },
    System {
        name: "rabbitmq",
        handles_case: brokers::handles_case,
        run: brokers::run,
        expected: [9, 0, 0],
    },
    System {
        name: "cassandra",
        handles_case: cassandra::handles_case,
        run: cassandra::run,
        expected: [10, 0, 0],
    },
    System {
        name: "postgres",
        handles_case: postgres::handles_case,
        run: postgres::run,
        expected: [11, 0, 0],
    },
    System {
        name: "debezium",
        handles_case: postgres::debezium::handles_case,
        run: postgres::debezium::run,
        expected: [37, 0, 1],
    },
];

/// Number of cases that run at once. Those with a child process mostly wait for its late answers.
const THREADS: usize = 4;

/// Environment variable that overrides the folder of cases.
const GOLDEN_DIR_VAR: &str = "STORMGLASS_GOLDEN";

/// Returns the folder that contains one folder of cases per system.
pub(crate) fn root() -> PathBuf {
    let default = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden");
    env::var_os(GOLDEN_DIR_VAR).map_or(default, PathBuf::from)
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
            Outcome::DiffersByDesign(_) => self.on_purpose += 1,
            Outcome::NotRun(_) | Outcome::Skipped(_) => self.not_run += 1,
        }
    }
}

/// Runs a case. A panic counts as a difference and does not stop the other cases.
fn run_case(system: &System, case: &Value) -> Outcome {
    catch_unwind(|| (system.run)(case)).unwrap_or_else(|payload| {
        let text = payload.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| payload.downcast_ref::<&str>().copied());
        Outcome::Differs(format!("  panicked: {}", text.unwrap_or("without a message")))
    })
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_recorded_traces_are_reproduced() {
    let root = root();
    let (mut total, mut by_system) = (Counts::default(), BTreeMap::<&str, Counts>::new());
    let mut skipped = BTreeMap::<(&str, &str), u32>::new();
    let mut unknown = BTreeMap::<String, u32>::new();
    let mut known = Vec::new();
    for folder in entries(&root).into_iter().filter(|path| path.is_dir()) {
        let name = folder.file_name().unwrap_or_default().to_string_lossy();
        for case in entries(&folder).iter().flat_map(|path| cases(path)) {
            let version = case["system"].as_str().unwrap_or_default();
            match SYSTEMS.iter().find(|system| (system.handles_case)(&name, version)) {
                Some(system) => known.push((system, case)),
                None => *unknown.entry(name.to_string()).or_default() += 1,
            }
        }
    }
    let outcomes = map_on_threads(THREADS, &known, |(system, case)| run_case(system, case));
    for ((system, case), outcome) in known.iter().zip(outcomes) {
        let name = format!("{}/{}", system.name, case["case"].as_str().unwrap_or("?"));
        total.add(&outcome);
        by_system.entry(system.name).or_default().add(&outcome);
        match outcome {
            Outcome::Equal => {}
            Outcome::Skipped(missing) => *skipped.entry((system.name, missing)).or_default() += 1,
            Outcome::Differs(first) => println!("{name} differs\n{first}"),
            Outcome::DiffersByDesign(rule) => println!("{name} differs on purpose: {rule}"),
            Outcome::NotRun(what) => println!("{name} is not run here: {what}"),
        }
    }
    for ((system, missing), cases) in &skipped {
        assert!(env::var_os("STORMGLASS_SKIP_NOTHING").is_none(), "{system} needs {missing}");
        // The harness hides the output of `eprintln!`.
        _ = writeln!(std::io::stderr(), "skipped: {cases} cases of {system} need {missing}");
    }
    for (folder, cases) in &unknown {
        println!("{folder}: {cases} cases are of a system that this test does not know");
    }
    for (name, Counts { equal, differ, on_purpose, not_run }) in &by_system {
        println!(
            "{name}: equal {equal}, differ {differ}, on purpose {on_purpose}, not run {not_run}"
        );
    }
    let Counts { equal, differ, on_purpose, not_run } = total;
    println!("{not_run} not run");
    println!("{equal} equal, {differ} differ, {on_purpose} differ on purpose");
    assert!(differ == 0, "{differ} recorded cases differ");
    assert!(equal + on_purpose > 0, "no case in the folders of {} was run", root.display());
    if env::var_os(GOLDEN_DIR_VAR).is_none() {
        assert!(unknown.is_empty(), "cases of unknown systems: {unknown:?}");
        for system in
            SYSTEMS.iter().filter(|system| skipped.keys().all(|(name, _)| *name != system.name))
        {
            let counts = by_system.get(system.name).copied().unwrap_or_default();
            let counts = [counts.equal, counts.on_purpose, counts.not_run];
            assert_eq!(counts, system.expected, "{}: equal, on purpose, not run", system.name);
        }
    }
}

pub(crate) fn entries(folder: &Path) -> Vec<PathBuf> {
    let all = fs::read_dir(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    let mut all: Vec<PathBuf> = all.map(|entry| entry.expect("it can be read").path()).collect();
    all.sort();
    all
}

/// Reads the cases in a file. Returns none if the file is not JSON or holds something else.
fn cases(path: &Path) -> Vec<Value> {
    if path.extension().is_none_or(|extension| extension != "json") {
        return Vec::new();
    }
    let cases = match ordered::read(path) {
        Value::Array(cases) => cases,
        mut case => {
            // Other cases are named after their files.
            if ["script", "effective", "rest", "dialogue", "arguments"]
                .iter()
                .any(|key| !case[key].is_null())
                && case["case"].is_null()
            {
                case["case"] = path.file_stem().unwrap_or_default().to_string_lossy().into();
            }
            vec![case]
        }
    };
    cases.into_iter().filter(|case| case["case"].is_string()).collect()
}

/// Describes the first difference between two lists of rows. A row's `after` field is the index of
/// the step that caused it.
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
