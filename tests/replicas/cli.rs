//! The command line of a protocol.

use std::process::Command;

use tempfile::{TempDir, tempdir};

/// Returns both outputs of a command that must end with `code`.
#[track_caller]
fn run(folder: &TempDir, code: i32, arguments: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_replicas"));
    let output = command.current_dir(folder).arg("-q").args(arguments.split(' ')).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}

#[test]
fn a_run_is_saved_replayed_shrunk_explained_and_pinned() {
    let folder = &tempdir().unwrap();
    assert_eq!(run(folder, 1, "run --bug no-sync --case a.json"), run(folder, 1, "replay a.json"));
    run(folder, 1, "shrink a.json");
    insta::assert_snapshot!(run(folder, 1, "explain a.min.case.json"));
    run(folder, 0, "pin a.min.case.json --name a");
    run(folder, 64, "pin a.min.case.json --name a");
    let cases = folder.path().join("tests/cases");
    replicas::harness().assert_pinned(&cases);
    let text = std::fs::read_to_string(cases.join("a.case.json")).unwrap();
    std::fs::write(cases.join("a.case.json"), text.replace("power-loss", "pause")).unwrap();
    assert!(std::panic::catch_unwind(|| replicas::harness().assert_pinned(&cases)).is_err());
    assert!(
        run(folder, 0, "replay tests/cases/a.case.json").contains("differs from the saved one")
    );
}

#[test]
fn a_campaign_does_not_depend_on_its_threads() {
    let campaign = |jobs| {
        run(&tempdir().unwrap(), 1, &format!("campaign --bug no-sync --max-fail 5 --jobs {jobs}"))
    };
    assert_eq!(campaign(1), campaign(4));
}

#[test]
fn a_run_is_exported_in_each_format() {
    let folder = &tempdir().unwrap();
    run(
        folder,
        0,
        "run --html page --export jsonl=j --export shiviz=s \
         --export prometheus=m --export perfetto=p",
    );
    let read = |name| {
        String::from_utf8_lossy(&std::fs::read(folder.path().join(name)).unwrap()).to_string()
    };
    let events = Vec::from_iter(
        read("j").lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap()),
    );
    assert!(events.is_sorted_by_key(|event| event["at_ns"].as_u64()));
    let completed = events.iter().filter(|event| event["kind"] == "completes").count();
    assert!(
        read("m")
            .contains(&format!(r#"operations_total{{protocol="replicas",seed="0"}} {completed}"#))
    );
    for name in ["s", "p", "page"] {
        assert_eq!(read(name).matches("completes operation").count(), completed, "{name}");
    }
    run(folder, 74, "run --html no/page");
}
