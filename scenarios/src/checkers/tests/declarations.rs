//! Tests that each checker declares in `READS` the frequent observations that its source code
//! matches.
#![expect(clippy::disallowed_methods, reason = "reads source files, and simulates nothing")]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::checkers::Common;

fn checkers_path(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src/checkers").join(path)
}

/// Returns the code of a module and its submodules, without comments and tests.
fn code_of(module: &Path) -> String {
    let text = fs::read_to_string(module.with_extension("rs")).unwrap_or_default();
    let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let mut code: String =
        product.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
    for entry in fs::read_dir(module).into_iter().flatten() {
        let path = entry.unwrap().path();
        if path.is_file() && !path.ends_with("tests.rs") {
            code += &code_of(&path.with_extension(""));
        }
    }
    code
}

/// Returns the names that follow `prefix` in `code`.
fn names_after(prefix: &str, code: &str) -> BTreeSet<String> {
    let name = |rest: &str| rest.chars().take_while(char::is_ascii_alphanumeric).collect();
    code.split(prefix).skip(1).map(name).collect()
}

/// Returns the observations that `code` matches, among those that the dispatcher treats as
/// frequent.
fn frequent_matches(code: &str) -> BTreeSet<String> {
    for renaming in ["Observation as ", "Observation::*", "Observation::{", "= Observation;"] {
        assert!(!code.contains(renaming), "`{renaming}` hides what a checker reads");
    }
    let dispatcher = fs::read_to_string(checkers_path("../checkers.rs")).unwrap();
    &names_after("Observation::", code) & &names_after("Frequent::", &dispatcher)
}

#[test]
fn a_checker_declares_the_frequent_observations_that_it_matches() {
    let groups = ["checkpoints", "connectors", "control_plane", "data_plane"];
    for (checker, declared) in Common::READS {
        let module = checker.split("::").next().unwrap().trim();
        let mut code = groups.map(|group| code_of(&checkers_path(group).join(module))).concat();
        assert!(code.contains("impl Checker for"), "{checker} is in none of {groups:?}");
        if code.contains("ServingLeader") {
            code += &code_of(&checkers_path("serving_leader"));
        }
        if module == "service_rules" {
            // The checkers of connectors may match these.
            code += "Observation::Raft | Observation::Applied";
        }
        let declared = declared.iter().map(|kind| format!("{kind:?}")).collect();
        assert_eq!(frequent_matches(&code), declared, "`READS` of {checker}");
    }
}

#[test]
fn a_recovery_checker_has_a_handler_for_the_observations_that_it_matches() {
    let handlers = [
        ("Staged", "fn on_staged("),
        ("GroupCut", "fn on_snapshot_state("),
        ("OperatorCut", "fn on_snapshot_state("),
    ];
    for entry in fs::read_dir(checkers_path("delivery_guarantee")).unwrap() {
        let module = entry.unwrap().path().with_extension("");
        let code = code_of(&module);
        let matched = frequent_matches(&code);
        for kind in ["Heard", "Stepped", "Accepted", "Raft", "Applied"] {
            assert!(!matched.contains(kind), "{module:?} never receives {kind}");
        }
        for (kind, handler) in handlers {
            assert!(
                !matched.contains(kind) || code.contains(handler),
                "{module:?} lacks `{handler}`"
            );
        }
    }
}

#[test]
fn a_reader_without_declarations_matches_only_the_frequent_observations_that_it_receives() {
    for (module, received) in [
        ("data_plane/audit", "Cut Position CheckpointAcked"),
        ("whole_input", "Executed Cut Position CheckpointAcked"),
        (
            "../../reference/src/history",
            "Executed GroupCut OperatorCut Cut Position CheckpointAcked",
        ),
        ("../observer/activity", "Raft Applied"),
        ("../observer/dedup", "Raft Applied"),
        ("../outcome/rows", "Staged Position Raft Applied"),
        ("../trace", "Staged Cut Position CheckpointAcked Raft Applied"),
    ] {
        let code = code_of(&checkers_path(module));
        let code = code.replace("Observation as O,", "").replace("O::", "Observation::");
        assert!(code.contains("Observation::"), "{module} reads no observation");
        for kind in frequent_matches(&code) {
            assert!(received.split(' ').any(|name| name == kind), "{module} never receives {kind}");
        }
    }
}

#[test]
fn a_match_of_a_frequent_observation_is_found() {
    let code = "match seen { Observation::Position { .. } | Observation::Granted { .. } => {} }";
    assert_eq!(frequent_matches(code), BTreeSet::from(["Position".to_string()]));
}
