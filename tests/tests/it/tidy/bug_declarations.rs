//! Compares the matrix of planted bugs with the source tree, because it is the only list of all of
//! them.

use stormglass_studies::planted_bugs::engine_bugs;
use stormglass_tests::sources::tree;

#[test]
#[ignore = "slow: a few seconds"]
fn medium_every_declared_bug_has_one_row_in_the_matrix() {
    let mut declared = 0;
    for source in tree().iter().filter(|source| source.is_rust()) {
        if !source.code().iter().any(|(_, line)| line.contains("planted_bugs!")) {
            continue;
        }
        // These violate no invariant. `recovery::account` catches each of them.
        if source.path.ends_with("/identity_bugs.rs") {
            continue;
        }
        assert!(source.path.ends_with("/bugs.rs"), "{}: declare bugs in a bugs.rs", source.path);
        for (number, line) in source.lines() {
            let Some((constant, rest)) = line.trim().split_once(" = \"") else { continue };
            let place = format!("{}:{number}", source.path);
            let name = constant.to_lowercase().replace('_', "-");
            assert!(rest.starts_with(&format!("{name}\"")), "{place}: the name must be `{name}`");
            let rows = engine_bugs().filter(|bug| bug.name() == name).count();
            assert_eq!(rows, 1, "{place}: `{name}` needs one row in planted_bugs/matrix.rs");
            declared += 1;
        }
    }
    assert_eq!(declared, engine_bugs().count(), "two bugs have one name, or the scan misses one");
}
