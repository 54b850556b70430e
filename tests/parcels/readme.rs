//! The `shell-session` blocks of the README show what this project prints: the first with its bug,
//! and the second without.

#![cfg(unix)]

use std::process::Command;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

#[test]
fn the_readme_shows_how_the_bug_is_found_and_fixed() {
    let (readme, folder) = (
        std::fs::read_to_string(format!("{ROOT}/README.md")).unwrap(),
        tempfile::tempdir().unwrap(),
    );
    let shell = |line: &str| {
        let output = Command::new("sh").args(["-c", line]).current_dir(&folder).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    shell(&format!("cp -r '{ROOT}'/reports/templates/topology/s[ct]* ."));
    let blocks = readme.split("```shell-session\n").skip(1);
    let blocks = Vec::from_iter(blocks.filter_map(|rest| rest.split("```").next()));
    assert_eq!(blocks.len(), 2);
    let binaries = [env!("CARGO_BIN_EXE_forgetful"), env!("CARGO_BIN_EXE_parcels")];
    for (block, binary) in blocks.into_iter().zip(binaries) {
        let mut printed = String::new();
        let program = format!("parcels() {{ '{binary}' \"$@\"; echo $? >> exit-codes; }}");
        for command in block.lines().filter_map(|line| line.strip_prefix("$ ")) {
            let output =
                shell(&format!("{program}; {}", command.replace("cargo run --", "parcels")));
            assert!(!output.is_empty(), "`{command}` has no output");
            printed += &format!("$ {command}\n{output}");
        }
        assert!(printed == block, "the README must show this:\n{printed}");
    }
    assert_eq!(shell("xargs < exit-codes"), "0 1 1 1 0\n");
}
