//! Tests of the identities of applications. The files of this crate serve as their programs.

use super::*;

fn id(path: &str, option: &'static str, value: &str) -> JobId {
    let given = GivenOption { definition: clap::Arg::new(option), values: vec![value.into()] };
    JobId::new(path, "app", &[given])
}

#[test]
fn a_command_is_known_by_its_files_and_words() {
    let program = |line: &str| id("", "program", line);
    let plain = program("python3 src/lib.rs");
    let absolute = format!("python3 {}/src/lib.rs", env!("CARGO_MANIFEST_DIR"));
    for line in ["python3  ./src/lib.rs", "cd src && python3 lib.rs", &absolute] {
        assert_eq!(program(line), plain);
    }
    assert_eq!(plain.in_folder("src".as_ref()), "python3 lib.rs");
    let others = ["python3 src/lib.rs --fast", "python3 src/job.rs", "make", "cd src && make"];
    let mut stems = Vec::from_iter(others.map(|line| program(line).file_stem()));
    stems.push(plain.file_stem());
    assert_eq!(std::collections::BTreeSet::from_iter(stems).len(), 5);
}

#[test]
fn the_main_classes_of_a_jar_are_different_jobs() {
    let [first, second] = ["a.Main", "b.Main"].map(|class| id("Cargo.toml", "class", class));
    assert_eq!(first.in_folder("".as_ref()), "Cargo.toml a.Main");
    assert_ne!(first.file_stem(), second.file_stem());
}
