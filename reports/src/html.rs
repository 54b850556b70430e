//! Pages for a browser: single files that need no server and no network.
//!
//! These know no stream: `document` is the frame of every page, `player` that of a run, and
//! `causes` has the events that led to each observation. `run` is the page of a stream job; `data`
//! fills its timeline, and `job` has its graph and rows.
//!
//! Templates, scripts and the style sheet are in the folder `web`. Of those, only `job.html` and
//! `job.js` know what a stream is.

mod causes;
mod data;
pub(crate) mod document;
mod job;
mod player;
mod run;
#[cfg(test)]
mod tests;

pub use run::{page, recording};
