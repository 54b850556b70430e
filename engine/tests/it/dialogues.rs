//! Dialogue tests: scripted exchanges with a single engine process, which runs on a test host
//! instead of the simulator.
//!
//! Each file in `dialogues/` lists a setup, input events and the expected effects; see
//! `host::script` for the syntax. `cargo xtask refresh dialogues` writes the actual effects.
#![expect(clippy::disallowed_methods, reason = "the dialogues are files beside this test")]

use std::path::{Path, PathBuf};

use crate::{host, stored};

#[test]
fn processes_say_what_the_dialogues_say() {
    assert!(play_folder("dialogues", host::script::play) >= 30, "the dialogues are there");
}

/// Asserts that each dialogue in a folder produces the effects that it lists. Returns the number of
/// dialogues.
pub(crate) fn play_folder(folder: &str, play: fn(&str) -> String) -> usize {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it").join(folder);
    let entries = std::fs::read_dir(&folder).expect("the folder is there");
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.expect("readable").path()).collect();
    files.sort();
    let mut differences = String::new();
    for path in &files {
        let dialogue = std::fs::read_to_string(path).expect("the dialogue can be read");
        differences.extend(stored::check("dialogues", path, &play(&dialogue)).err());
    }
    assert!(differences.is_empty(), "\n{differences}");
    files.len()
}
