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

use stormglass_runner::verdict::Verdict;
use stormglass_topologies::Registry;

use crate::command::replay::replay_folder;
use crate::files::hosts::Hosts;
use crate::page::Terminal;

/// Asserts that every case in a folder still passes.
///
/// # Panics
/// If there is no case, or if one fails again or no longer tests anything.
#[track_caller]
pub fn assert_kept(folder: impl AsRef<Path>, registry: &Registry) {
    match replay_folder(folder.as_ref(), &registry.clone().with_hosts(), &|_| {}) {
        Ok(page) => assert!(page.verdict == Verdict::Holds, "{}", page.text(Terminal::NONE)),
        Err(problem) => panic!("{problem}"),
    }
}
