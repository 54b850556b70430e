//! The page of a stream job, in the frame of [`stormglass_harness::html`].
//!
//! `run` is the page, `data` fills its timeline, and `job` has its graph and rows. Their template
//! and script are in the folder `web`.

mod data;
mod job;
mod run;
#[cfg(test)]
mod tests;

pub use run::{page, recording};
pub(crate) use stormglass_harness::html::{causes, document, player};
