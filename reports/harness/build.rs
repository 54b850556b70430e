//! Finds the commit that is built, which cases and `--version` name.

use std::path::Path;
use std::process::Command;

/// Overrides the commit. With a fixed value, a new commit does not compile this crate again.
const VARIABLE: &str = "STORMGLASS_COMMIT";

fn main() {
    println!("cargo::rerun-if-env-changed={VARIABLE}");
    let commit = std::env::var(VARIABLE).ok().or_else(of_package).or_else(of_checkout);
    println!("cargo::rustc-env={VARIABLE}={:.12}", commit.as_deref().unwrap_or("not known"));
}

/// Returns the commit that `cargo package` has recorded.
fn of_package() -> Option<String> {
    let record = std::fs::read_to_string(".cargo_vcs_info.json").ok()?;
    let mut strings = record.split('"').skip(1).step_by(2);
    strings.find(|key| *key == "sha1")?;
    strings.next().map(String::from)
}

fn of_checkout() -> Option<String> {
    // A commit changes only the log, and a checkout without one only `HEAD`.
    for name in ["HEAD", "logs/HEAD"] {
        let path = git(&["rev-parse", "--git-path", name])?;
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "HEAD"])
}

/// Runs Git on the repository of Stormglass, and never on that of a user who has copied the crate.
fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").arg("--git-dir=../../.git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_string())
}
