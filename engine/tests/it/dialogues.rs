//! Scripted dialogues with single processes of the engine, on a test host instead of the simulator.
//!
//! Each file in `dialogues/` lists a setup, input events and the expected effects; see
//! `host::script` for the syntax. `UPDATE_DIALOGUES=1` rewrites the files with the actual effects.
#![expect(clippy::disallowed_methods, reason = "the dialogues are files beside this test")]

use std::path::{Path, PathBuf};

use crate::host::script::{difference, play};

#[test]
fn processes_say_what_the_dialogues_say() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/dialogues");
    let entries = std::fs::read_dir(&folder).expect("the folder is there");
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.expect("readable").path()).collect();
    files.sort();
    assert!(files.len() >= 30, "the dialogues are there");
    let differing: Vec<String> = files.iter().filter_map(|path| check(path).err()).collect();
    let hint = "UPDATE_DIALOGUES=1 rewrites the files";
    assert!(differing.is_empty(), "\n{}\n{hint}", differing.join("\n"));
}

/// Plays a dialogue file. Returns the first difference from its expected output as an error.
fn check(path: &Path) -> Result<(), String> {
    let expected = std::fs::read_to_string(path).expect("the dialogue can be read");
    let actual = play(&expected);
    if actual == expected {
        return Ok(());
    }
    if std::env::var_os("UPDATE_DIALOGUES").is_some() {
        std::fs::write(path, actual).expect("the dialogue can be written");
        return Ok(());
    }
    Err(format!("{}\n{}", path.display(), difference(&expected, &actual)))
}
