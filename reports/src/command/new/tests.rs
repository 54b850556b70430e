use std::path::Path;

use super::{TOPOLOGY, check_name, crate_files, dependency};

#[test]
fn the_dependency_is_the_source_of_this_binary() {
    let version = env!("CARGO_PKG_VERSION");
    let unpacked = format!("registry/src/index/stormglass-{version}");
    assert_eq!(
        dependency("stormglass", None, Path::new(&unpacked)),
        Ok(format!("version = \"={version}\""))
    );
    assert_eq!(dependency("stormglass", None, Path::new(".")).unwrap(), "path = \".\"");
    assert!(dependency("stormglass", None, Path::new("deleted")).is_err());
    assert_eq!(
        dependency("stormglass", Some("url"), Path::new("deleted")).unwrap(),
        "git = \"url\""
    );
}

/// Snapshots only the manifest and the lines that differ from the example, which has its own tests.
#[test]
fn a_new_crate_is_the_example_under_another_name() {
    let mut written = String::new();
    let source = |package: &str| Ok(format!("path = \"../{package}\""));
    for (path, text) in crate_files(&TOPOLOGY, "lost-luggage", &source).unwrap() {
        written += &format!("== {path}\n");
        let example =
            TOPOLOGY.files.iter().find(|(name, _)| *name == path).map_or("", |(_, text)| text);
        let mut lines = example.lines();
        let changed = text.lines().filter(|line| lines.next() != Some(*line));
        changed.for_each(|line| written += &format!("{line}\n"));
    }
    insta::assert_snapshot!(written);
}

#[test]
fn a_name_that_cargo_refuses_is_answered_with_a_valid_one() {
    for name in ["parcels", "lost-luggage", "a1_b"] {
        check_name(name).expect(name);
    }
    let suggestions = [
        ("Lost Luggage!", "lost-luggage"),
        ("../parcels", "parcels"),
        ("3rd", "my-3rd"),
        ("test", "my-test"),
        ("stormglass", "my-stormglass"),
        ("", "my-topology"),
    ];
    for (name, valid) in suggestions {
        let problem = check_name(name).expect_err(name);
        assert_eq!(problem.help, Some(format!("stormglass new {valid}")));
        check_name(valid).expect(valid);
    }
}
