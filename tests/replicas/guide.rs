//! Checks that the guide shows the actual output of this package's binary.
//!
//! In a `shell` block, each line `$ PACKAGE ..` is followed by its standard output.

use std::path::Path;
use std::process::Command;

#[path = "../../engine/tests/it/stored.rs"]
mod stored;

#[test]
fn the_guide_shows_the_output_of_the_binary() {
    let path =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../reports/guide/test-your-protocol.md");
    let (page, folder) = (std::fs::read_to_string(&path).unwrap(), tempfile::tempdir().unwrap());
    let (mut lines, mut now, mut commands) = (page.lines().peekable(), String::new(), 0);
    let binary = Path::new(env!(concat!("CARGO_BIN_EXE_", env!("CARGO_PKG_NAME"))));
    let binaries = binary.parent().unwrap();
    while let Some(line) = lines.next() {
        now += &format!("{line}\n");
        if line.starts_with(concat!("$ ", env!("CARGO_PKG_NAME"), " ")) {
            while lines
                .next_if(|line| !line.starts_with("$ ") && !line.starts_with("```"))
                .is_some()
            {}
            let mut shell = Command::new("sh");
            shell.args(["-c", &format!("PATH=\"$0:$PATH\"; {}", &line[2..])]).arg(binaries);
            let output =
                shell.current_dir(&folder).env_remove("CARGO_MANIFEST_DIR").output().unwrap();
            assert!(
                !output.stdout.is_empty(),
                "{line}: {}",
                String::from_utf8_lossy(&output.stderr)
            );
            now += &String::from_utf8(output.stdout).unwrap();
            commands += 1;
        }
    }
    assert!(commands > 0);
    let kind = if env!("CARGO_PKG_NAME") == "replicas" { "guide" } else { "raft-rs" };
    stored::check(kind, &path, &now).unwrap_or_else(|difference| panic!("{difference}"));
}
