//! Tests that `new` writes a valid crate, even inside another Cargo workspace.

use std::process::Command;

use crate::executable::Folder;

#[test]
fn a_new_crate_is_a_workspace_of_its_own() {
    let folder = Folder::new("new_crate");
    let ended = folder.run(&["new", "luggage"]);
    assert_eq!((ended.code, ended.err.as_str()), (Some(0), ""));
    assert!(ended.out.contains("cd luggage\n  cargo test"), "{}", ended.out);
    assert!(folder.read("luggage/Cargo.lock").contains("name = \"stormglass-sim\""));

    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["metadata", "--no-deps", "--offline", "--format-version=1", "--manifest-path"]);
    let output = cargo.arg(folder.path("luggage/Cargo.toml")).output().unwrap();
    let metadata: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(metadata["workspace_root"], folder.path("luggage"));
    assert_eq!(metadata["packages"][0]["targets"].as_array().unwrap().len(), 3);

    let again = folder.run(&["new", "luggage"]);
    assert_eq!(again.code, Some(64));
    assert!(again.err.starts_with("luggage: this folder is not empty"), "{}", again.err);
}

#[test]
fn the_crate_of_a_protocol_compiles_no_engine() {
    let folder = Folder::new("new_protocol");
    assert_eq!(folder.run(&["new", "locks", "--protocol", "--local"]).code, Some(0));
    assert!(
        folder.read("locks/tests/cases/lost-write.case.json").contains(r#""protocol": "locks""#)
    );
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["tree", "--offline", "--manifest-path"]).arg(folder.path("locks/Cargo.toml"));
    let tree = String::from_utf8(cargo.output().unwrap().stdout).unwrap();
    assert!(tree.contains("stormglass-runner") && !tree.contains("stormglass-engine"), "{tree}");
}
