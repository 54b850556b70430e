//! Raft tests in which messages, disks and time are advanced by hand.
//!
//! `paper` checks statements of the Raft thesis. The files in `raft/dialogues/` list the expected
//! behaviour in specific situations (`script` has the syntax; `UPDATE_DIALOGUES=1` rewrites them).
//! Randomized invariant tests are in `tests/raft-faults`.
#![expect(clippy::disallowed_methods, reason = "the dialogues are files beside this test")]

mod lab;

mod paper;

mod script;

use std::path::{Path, PathBuf};

#[test]
fn replicas_do_what_the_dialogues_say() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/raft/dialogues");
    let entries = std::fs::read_dir(&folder).expect("the folder is there");
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.expect("readable").path()).collect();
    files.sort();
    assert!(files.len() >= 35, "the dialogues are there");
    let differing: Vec<String> = files.iter().filter_map(|path| check(path).err()).collect();
    let hint = "UPDATE_DIALOGUES=1 rewrites the files";
    assert!(differing.is_empty(), "\n{}\n{hint}", differing.join("\n"));
}

/// Runs a dialogue file. Returns the first differing line as an error.
fn check(path: &Path) -> Result<(), String> {
    let expected = std::fs::read_to_string(path).expect("the dialogue can be read");
    let actual = script::play(&expected);
    if actual == expected {
        return Ok(());
    }
    if std::env::var_os("UPDATE_DIALOGUES").is_some() {
        std::fs::write(path, actual).expect("the dialogue can be written");
        return Ok(());
    }
    let (mut want, mut got) = (expected.lines(), actual.lines());
    let first = (1..).find_map(|number| {
        let (want, got) = (want.next(), got.next());
        (want != got).then(|| format!("line {number}\n  expected {want:?}\n  told     {got:?}"))
    });
    Err(format!("{}: {}", path.display(), first.unwrap_or_else(|| "line ends".into())))
}
