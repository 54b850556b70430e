//! The command `refresh`, which regenerates checked-in files. Most are written by the tests that
//! compare against them.

use std::process::Command;

use clap::ValueEnum;

use crate::sources::root;
use crate::{Fallible, covering_array, pins};

// Parts of the names of the tests.
const DIALOGUES: &str = "what_the_dialogues_say";
const DIGESTS: &str = "pinned_digests_match";
const REFERENCE: &str = "the_reference_is_that_of_the_code";
const GUIDE: &str = "the_output_of_the_binary";

/// Regenerates checked-in files. Review the diff before you commit it.
#[derive(clap::Args)]
pub struct RefreshArgs {
    /// By default all but `pairs` and `alternatives`.
    kinds: Vec<TextKind>,
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum TextKind {
    /// The covering array of generated jobs. This takes minutes, and changes the job of each seed.
    Pairs,
    /// Only the rows of that array that are needed to cover new alternatives.
    Alternatives,
    /// The seeds of planted bugs, where they no longer catch their bug.
    Pins,
    /// The recorded message exchanges of the engine's processes and of Raft.
    Dialogues,
    /// The digests of runs.
    Digests,
    /// The parts of the guide that are marked `generated`.
    Reference,
    /// The outputs of commands in the README and the guide.
    Guide,
    /// The outputs of `tests/raft-rs` in the guide. That package has a build of its own.
    RaftRs,
    /// The `insta` snapshots. Inline snapshots then need `cargo insta accept`.
    Snapshots,
}

/// Runs the command `refresh`.
///
/// # Errors
/// If a file cannot be regenerated.
pub fn run(RefreshArgs { mut kinds }: RefreshArgs) -> Fallible<()> {
    if kinds.is_empty() {
        kinds.extend(
            TextKind::value_variants()
                .iter()
                .filter(|kind| !matches!(kind, TextKind::Pairs | TextKind::Alternatives)),
        );
    }
    kinds.into_iter().try_for_each(refresh)
}

fn refresh(kind: TextKind) -> Fallible<()> {
    // With `--workspace`, the libraries have the features of the usual build.
    let only = |name| format!("--workspace --test it --test guide -- --include-ignored {name}");
    match kind {
        TextKind::Pairs => covering_array::refresh(),
        TextKind::Alternatives => covering_array::add_alternatives(),
        TextKind::Pins => pins::refresh(),
        TextKind::Dialogues => run_tests(&only(DIALOGUES)),
        TextKind::Digests => run_tests(&only(DIGESTS)),
        TextKind::Reference => run_tests(&format!("--all-features {}", only(REFERENCE))),
        TextKind::Guide => run_tests(&only(GUIDE)),
        TextKind::RaftRs => run_tests("--release --manifest-path tests/raft-rs/Cargo.toml"),
        TextKind::Snapshots => run_tests(&format!(
            "--workspace -- --skip {DIALOGUES} --skip {DIGESTS} --skip {REFERENCE} --skip {GUIDE}"
        )),
    }
}

fn run_tests(arguments: &str) -> Fallible<()> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["test", "--no-fail-fast"]).args(arguments.split(' '));
    cargo.current_dir(root()).env("INSTA_UPDATE", "always");
    // `cargo run` has set these. A build script that watches one would run again.
    for (name, _) in std::env::vars() {
        if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") {
            cargo.env_remove(name);
        }
    }
    if !cargo.status()?.success() {
        return Err(format!("`cargo test {arguments}` has failed").into());
    }
    Ok(())
}
