//! Runs scripts on a hosted Flink. It must reproduce the outputs of a real cluster, including
//! Flink's defects.

use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::{env, fs};

use serde_json::{Value as Json, json};
use stormglass_api::component::Record;
use stormglass_api::ids::Root;
use stormglass_flink_host::graph::{JobSpec, ScriptSpec};
use stormglass_flink_host::installation::FlinkInstallation;
use stormglass_flink_host::job::LoadedJob;
use stormglass_flink_host::protocol::{HostFailure, HostFailureKind, HostedRow, ScriptRefusal};
use stormglass_flink_jobs::script::HostedDriver;
use stormglass_reference_sql::schedule::{InputStep, StepRecord};
use stormglass_sim::time::{Instant, Span};
use stormglass_tests::differential::case::{difference, list};
use stormglass_tests::differential::recorder::CaseRecorder;
use stormglass_tests::runs::map_in_parallel;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../engine/hosts/flink/tests/sql");

/// Returns `None` if Flink is not installed, and prints that the test is skipped.
fn installed(release: &str) -> Option<Arc<FlinkInstallation>> {
    let Some(all) = env::var_os("STORMGLASS_TEST_FLINKS") else {
        assert!(env::var_os("STORMGLASS_SKIP_NOTHING").is_none(), "see .ci/flink");
        // The harness hides the output of `eprintln!`.
        _ = writeln!(std::io::stderr(), "skipped: a test needs Flink {release}; see .ci/flink");
        return None;
    };
    Some(FlinkInstallation::find(Some(&Path::new(&all).join(release))).unwrap())
}

fn first_difference(recorder: &CaseRecorder, case: &Json) -> Option<String> {
    let hosted = match recorder.record(case) {
        Ok(hosted) => hosted,
        Err(failure) => return Some(failure.to_string()),
    };
    let (error, recorded) = (&hosted["error"], &case["error"]);
    let has_no_job = error["statement"] == 0 && recorded.is_null();
    if !has_no_job && ["phase", "statement", "step"].iter().any(|key| error[key] != recorded[key]) {
        return Some(format!("  got      {error}\n  recorded {recorded}"));
    }
    let outputs = hosted["outputs"].as_object().into_iter().flatten();
    let outputs = outputs.map(|(place, records)| (place.clone(), list(records).to_vec())).collect();
    difference(case, &outputs, error["step"].as_u64().unwrap_or(u64::MAX))
}

#[test]
#[ignore = "slow: plans each recorded script in a JVM"]
fn the_hosted_flink_repeats_the_recordings() {
    let Some(flink) = installed("2.3") else { return };
    let recorder = CaseRecorder { flink, folder: FOLDER.into() };
    let known = fs::read_to_string(format!("{FOLDER}/differences.txt")).unwrap();
    let files = crate::entries(&crate::root().join("flink-jobs"));
    let mut cases = Vec::from_iter(files.iter().flat_map(|file| crate::cases(file)));
    cases.retain(|case| !case["version"].as_str().is_some_and(|version| version.starts_with("1.")));
    let differences = map_in_parallel(&cases, |case| first_difference(&recorder, case));
    let (mut equal, mut unexpected) = (0, Vec::new());
    for (case, first) in cases.iter().zip(differences) {
        let name = case["case"].as_str().unwrap();
        equal += u32::from(first.is_none());
        if first.is_some() != known.lines().any(|line| line == name) {
            unexpected.push(format!("{name}\n{}", first.as_deref().unwrap_or("  is equal now")));
        }
    }
    println!("{equal} cases are equal");
    assert!(equal > 0 && unexpected.is_empty(), "{}", unexpected.join("\n"));
}

#[test]
#[ignore = "slow: starts a planner twice"]
fn generated_scripts_agree_with_flink_and_with_their_saved_cases() {
    let Some(flink) = installed("2.3") else { return };
    let folder = tempfile::tempdir().unwrap();
    for arguments in [r#"--flink "$1" --seeds 4 --out ."#, r#"--flink "$1" *.json"#, "*.json"] {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!(r#""$0" diff-flink --jobs 1 {arguments}"#)]);
        shell.arg(env!("CARGO_BIN_EXE_xtask")).arg(&flink.home).current_dir(&folder);
        let output = shell.output().unwrap();
        let is_equal =
            String::from_utf8_lossy(&output.stdout).contains(" 4 same records in each step ");
        assert!(output.status.success() && is_equal, "{output:?}");
    }
}

/// Returns a line for each row of a script of `scripts.sql`, or one for its refusal.
fn results(flink: &Arc<FlinkInstallation>, folder: &Path, text: String) -> Vec<String> {
    let sink = text.lines().find_map(|line| line.strip_prefix("-- only ")).map(String::from);
    let spec = JobSpec {
        script: Some(ScriptSpec { text, sink }),
        folder: folder.display().to_string(),
        options: [("parallelism.default".to_string(), "1".to_string())].into(),
        max_records: 10,
        ..JobSpec::default()
    };
    let job = match LoadedJob::load(Arc::clone(flink), spec, Span::secs(60)) {
        Err(HostFailure { kind: HostFailureKind::Refused(refusal), message, .. }) => {
            println!("{message}");
            let ScriptRefusal { phase, statement, line, is_internal } = refusal;
            assert!(!is_internal, "Flink is blamed");
            return vec![format!("{phase:?} of statement {statement} in line {line}")];
        }
        job => job.unwrap(),
    };
    let (graph, mut step) = (&job.graph, InputStep::default());
    for number in 1..=2_u64 {
        let row = json!({ "k": "a", "v": number, "ts": format!("2026-01-01 00:00:0{number}") });
        step.records.extend(graph.tables.iter().map(|table| StepRecord {
            table: table.name.clone(),
            position: Root(number),
            record: Record::new(Instant::ZERO, row.to_string()),
        }));
    }
    let line = |row: &HostedRow| {
        let table = &graph.tables[graph.sinks[row.sink].table.unwrap()].name;
        format!("{table} {} {}", row.change[0].as_str().unwrap(), row.value)
    };
    HostedDriver::new(&job, None).step(&step).unwrap().iter().map(line).collect()
}

#[test]
#[ignore = "slow: starts the planners of two releases"]
fn the_hosted_flink_takes_statements_as_its_client_does() {
    let scripts = fs::read_to_string(format!("{FOLDER}/scripts.sql")).unwrap();
    let (table, scripts) = scripts.split_once("\n\n").unwrap();
    let tools = env::var("JAVA_HOME").map_or(String::new(), |home| home + "/bin/");
    for flink in ["1.20", "2.3"].into_iter().filter_map(installed) {
        let folder = tempfile::tempdir().unwrap();
        let mut javac = Command::new(format!("{tools}javac"));
        // Flink's planner reads the class files of functions, but not those of Java 25.
        javac.args(["--release", "17"]);
        javac.args(["-proc:none", "-d", "classes", "-cp"]).arg(flink.home.join("lib/*"));
        javac.arg(format!("{FOLDER}/Functions.java")).current_dir(folder.path());
        assert!(javac.status().unwrap().success());
        for script in scripts.split("\n\n") {
            let expected = script.lines().filter_map(|line| line.strip_prefix("--> "));
            let got = results(&flink, folder.path(), format!("{table}\n{script}"));
            assert_eq!(got, Vec::from_iter(expected), "Flink {}:\n{script}", flink.version);
        }
    }
}
