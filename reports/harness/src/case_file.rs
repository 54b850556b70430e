//! Names of case files, and how they are written.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use stormglass_runner::case_header::PROGRAM;
use stormglass_sim::hash::{Mixer, checksum};

use crate::output::{self, Unwritable};

/// Default folder of case files.
pub const RUNS_FOLDER: &str = "stormglass-runs";
/// The end of the name of a case file.
pub const SUFFIX: &str = ".case.json";

/// The version, and a fingerprint of the running executable. Unlike a commit, the fingerprint
/// covers a user's own code and uncommitted changes, and needs no build script.
pub static BUILD: LazyLock<String> = LazyLock::new(|| match executable_fingerprint() {
    Ok(fingerprint) => format!("{PROGRAM}, build {fingerprint:016x}"),
    Err(error) => format!("{PROGRAM}, build unknown ({})", output::describe_io_error(&error)),
});

fn executable_fingerprint() -> io::Result<u64> {
    const BLOCK_BYTES: u64 = 1 << 16;
    let file = File::open(std::env::current_exe()?)?;
    let (mut mixer, mut block) = (Mixer::new(), Vec::new());
    while (&file).take(BLOCK_BYTES).read_to_end(&mut block)? > 0 {
        mixer.word(checksum(&block));
        block.clear();
    }
    Ok(mixer.finish64())
}

/// Returns the name of a run's case: `SCENARIO-SEED.case.json`, with planted bugs after the seed.
pub fn name<'a>(scenario: &str, seed: u64, bugs: impl IntoIterator<Item = &'a String>) -> String {
    let bugs: String = bugs.into_iter().map(|bug| format!("-{bug}")).collect();
    safe_name(&format!("{scenario}-{seed}{bugs}")) + SUFFIX
}

/// Replaces the characters that are unsafe in the name of a file.
pub fn safe_name(text: &str) -> String {
    text.replace(|c: char| !c.is_ascii_alphanumeric() && !"_.".contains(c), "-")
}

/// Returns the default path of a shrunk case, next to the original.
pub fn shrunk_path(case: &Path) -> PathBuf {
    let name = case.file_name().unwrap_or_default().to_string_lossy();
    let stem = name.strip_suffix(SUFFIX).or(name.strip_suffix(".json")).unwrap_or(&name);
    case.with_file_name(format!("{stem}.min{SUFFIX}"))
}

/// Writes a case, and creates its folder.
pub fn write(path: &Path, json: &str) -> Result<(), Unwritable> {
    let created = path.parent().map_or(Ok(()), std::fs::create_dir_all);
    created.map_err(|error| Unwritable::new(path, &error))?;
    output::write(path, json.as_bytes())
}
