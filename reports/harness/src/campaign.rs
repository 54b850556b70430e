//! Campaigns: run a job with many seeds in parallel, and collect the results in seed order.
//!
//! Each run is reduced to a [`row`]. A [`tally`] aggregates the rows of one job, with a
//! [`distribution`] for per-run numbers, and the [`summary`] derives the verdict. Campaigns in Rust
//! tests use only these modules.
//!
//! The rest implements the command line. `command` runs each job within its `limits`, shrinks the
//! `failures`, and prints the `results` as a report (`page`). It stores the rows and a `manifest`
//! in a run `folder`; `merge` combines the folders of several shards.

#[cfg(feature = "cli")]
pub mod args;
#[cfg(feature = "cli")]
pub(crate) mod command;
pub mod distribution;
#[cfg(feature = "cli")]
mod failures;
#[cfg(feature = "cli")]
pub mod folder;
#[cfg(feature = "cli")]
mod limits;
#[cfg(feature = "cli")]
pub mod manifest;
#[cfg(feature = "cli")]
pub(crate) mod merge;
#[cfg(feature = "cli")]
mod page;
#[cfg(feature = "cli")]
mod results;
pub mod row;
pub mod summary;
pub mod tally;

/// Returns the number of parallel runs: the requested one, or the number of CPUs.
pub fn job_count(requested: Option<usize>) -> usize {
    requested.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from))
}
