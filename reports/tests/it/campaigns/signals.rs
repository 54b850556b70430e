//! Tests that a signal ends a command in the middle of a run, and that a closed pipe is not an
//! error.
#![cfg(unix)]

use std::process::{Command, Stdio};
use std::time::Duration;

use crate::executable::{EXECUTABLE, Folder};
use crate::subprocesses::assert_says;

/// A run of this scenario takes days.
const ENDLESS: &str = r#"
name = "endless"
topology.name = "word-count"
input = { rate = "1/min", words = { count = 100_000 } }
cluster.heartbeat-interval = "1ms"
limits.events = 1_000_000_000_000
"#;

#[test]
fn a_signal_does_not_wait_for_the_runs_in_progress() {
    let folder = Folder::new("signals");
    folder.write("endless.toml", ENDLESS);
    let mut child = folder.spawn(&["campaign", "endless.toml", "--jobs=1", "--resume=out"]);
    while !std::fs::exists(folder.path("out/campaign.json")).unwrap() {
        std::thread::sleep(Duration::from_millis(5));
    }
    std::thread::sleep(Duration::from_millis(300));
    assert_eq!(folder.shell(&format!("kill -TERM {}", child.id())).err, "");
    // A signal that arrives before the handler is installed ends the process without an exit code.
    assert!(matches!(child.wait().unwrap().code(), Some(143) | None));
}

#[test]
fn a_seed_that_does_not_end_is_named_and_never_passes() {
    let folder = Folder::new("seed-timeout");
    folder.write("endless.toml", ENDLESS);
    let campaign = "stormglass campaign endless.toml -j1 --seeds 3..20 --seed-timeout 100ms";
    let output = folder.shell(&format!("{campaign} --max-inconclusive 100% -o out"));
    assert_says(&output, 2, "runs of endless exceeded --seed-timeout");
    assert_says(&output, 2, "seed 5 did not end within 0.1 s");
    assert_says(&output, 2, "run endless.toml --seed 5");
    // The campaign stops after four, and still waits for a seed that has begun.
    assert!(matches!(folder.read("out/rows.jsonl").lines().count(), 4 | 5));
}

#[test]
fn closed_pipes_do_not_change_the_exit_code() {
    for (arguments, code) in [(&["run", "nosuch"][..], 64), (&["list"], 0), (&["--help"], 0)] {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let mut command = Command::new(EXECUTABLE);
        command.args(arguments).stdin(Stdio::null());
        let status = command.stdout(writer.try_clone().unwrap()).stderr(writer).status().unwrap();
        assert_eq!(status.code(), Some(code), "{arguments:?}");
    }
}
