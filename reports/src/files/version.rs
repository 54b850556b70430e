//! Version of this binary.

use std::process::Command;

use stormglass_harness::case_file::BUILD;

/// Number of hex digits of the commit hash that are shown.
const COMMIT_DIGITS: usize = 12;

/// Returns the binary's name, version, build and, if known, commit.
///
/// The commit is known if `STORMGLASS_COMMIT` was set at build time, or if Cargo runs the binary
/// from a checkout. No build script looks it up, because that would force a rebuild after every
/// commit.
pub fn description() -> String {
    let version = BUILD.as_str();
    match commit() {
        Some(commit) => format!("{version}, commit {commit}"),
        None => version.to_string(),
    }
}

fn commit() -> Option<String> {
    let from_build = option_env!("STORMGLASS_COMMIT").map(str::to_string);
    let commit = from_build.or_else(|| {
        // Cargo sets this variable for the programs that it runs.
        std::env::var_os("CARGO_MANIFEST_DIR")?;
        head_commit()
    })?;
    let digits = commit.get(..COMMIT_DIGITS).unwrap_or(&commit);
    digits.chars().all(|c| c.is_ascii_hexdigit()).then(|| digits.to_string())
}

/// Returns `None` if `git` is missing, or the source is no checkout.
fn head_commit() -> Option<String> {
    let repository = concat!(env!("CARGO_MANIFEST_DIR"), "/../.git");
    let git =
        Command::new("git").args(["--git-dir", repository, "rev-parse", "HEAD"]).output().ok()?;
    git.status.success().then(|| String::from_utf8_lossy(&git.stdout).into_owned())
}
