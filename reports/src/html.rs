//! The HTML report of a stream job's run, built on [`stormglass_harness::html`].
//!
//! `run` assembles the page, `data` provides the timeline, and `job` the job graph and the rows.
//! Their template and script are in the folder `web`.

mod data;
mod job;
mod run;
#[cfg(test)]
mod tests;

pub use run::{page, recording};
pub(crate) use stormglass_harness::html::{causes, document, player};
