//! Regression tests from saved cases:
//!
//! ```no_run
//! #[test]
//! fn regressions() {
//!     stormglass::pinned::assert_kept("regressions", &Default::default());
//! }
//! ```
//!
//! `stormglass pin CASE` adds a case to the folder. The folder's path is relative to the crate's
//! `Cargo.toml`, where Cargo runs tests. A crate with its own topologies passes its registry.

use std::path::Path;

use stormglass_harness::command::options::Options;
use stormglass_harness::command::replay::check_pinned;
use stormglass_runner::verdict::Verdict;
use stormglass_topologies::Registry;

use crate::page::Terminal;
use crate::testing::new_process;
use crate::{cli, kinds};

/// Asserts that every case in a folder still passes.
///
/// # Panics
/// If there is no case, or if one fails again or no longer tests anything.
#[track_caller]
pub fn assert_kept(folder: impl AsRef<Path>, registry: &Registry) {
    let registry = &new_process::enter(registry.clone());
    if new_process::is_waiting() {
        return;
    }
    let kinds = kinds::all(registry, &Default::default());
    let options = cli::parse(&kinds, ["stormglass", "replay", "."]).expect("the line is valid");
    // The cases are part of the crate that runs them.
    let options = Options { is_trusted: true, ..options };
    match check_pinned(folder.as_ref(), &kinds, &options, &|_| {}) {
        Ok(page) => assert!(page.verdict == Verdict::Passed, "{}", page.text(Terminal::NONE)),
        Err(error) => panic!("{}", error.cause),
    }
}
