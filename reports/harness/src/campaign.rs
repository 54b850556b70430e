//! Campaigns: many seeds of any kind of job, in parallel, with results in seed order.
//!
//! Each run is reduced to a [`row`]. A [`tally`] adds up rows, and the [`summary`] gives the
//! verdict. A number that varies has a [`distribution`]. Tests need no more than that.
//!
//! The `command` runs each job within its `limits`, shrinks its `failures`, and writes its
//! `results` as a `page`. It keeps the rows and a `manifest` in a `folder`;
//! `merge` combines the folders of shards.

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
