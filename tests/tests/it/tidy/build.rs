//! Tests that the README's two build commands and `cargo xtask` share their build artifacts.

use std::collections::BTreeSet;
use std::process::Command;

use stormglass_tests::sources::root;

/// Returns each package that a build needs, with its features.
fn packages(selection: &str) -> BTreeSet<String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["tree", "--offline", "--prefix=none", "--format={p} {f}"]);
    let output = cargo.args(selection.split(' ')).current_dir(root()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let lines = String::from_utf8(output.stdout).unwrap();
    lines.lines().map(|line| line.trim_end_matches(" (*)").to_string()).collect()
}

/// One more feature of a library would recompile it, and every crate that depends on it.
#[test]
fn the_tests_build_no_package_of_the_binary_again() {
    let tests = packages("--workspace --edges=normal,build,dev");
    for package in ["stormglass", "stormglass-tests"] {
        let binary = packages(&format!("--package={package} --edges=normal,build"));
        let differing: Vec<&String> = binary.difference(&tests).collect();
        assert!(differing.is_empty(), "add the tests' features to `{package}`: {differing:?}");
    }
}
