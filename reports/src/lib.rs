//! Deterministic simulation testing for stream processing.
//!
//! Write a topology with a [`Dataflow`](prelude::Dataflow), and test it under faults with a
//! [`Simulation`](prelude::Simulation). [`testing`] has a whole example, and [`prelude`] has the
//! types that it needs. [`connector`] is for sources and sinks of your own.
//!
//! A crate with topologies of its own gets the whole command line with one call. `stormglass new`
//! writes such a crate.
//!
//! ```no_run
//! use stormglass::prelude::*;
//!
//! fn mine() -> TopologyBuilder {
//!     let flow = Dataflow::new("mine");
//!     flow.spout::<String>("words", 1).sink("publish", 1);
//!     flow.finish()
//! }
//!
//! fn main() -> std::process::ExitCode {
//!     stormglass::cli::main(&Registry::default().with("mine", mine))
//! }
//! ```
//!
//! Standard output depends only on the arguments and the files read, not on the machine, the time
//! or the number of threads. Progress and notes go to standard error.
//!
//! The modules, in reading order for contributors:
//!
//! - [`cli`]: arguments, exit codes, and the handling of internal errors.
//! - [`kinds`]: the kinds of job, for which the harness provides `run`, `campaign`, `replay` and
//!   more.
//! - [`command`]: one module for each other command, which turns arguments into a page of text.
//! - [`files`]: scenario, plan and case files; [`pinned`]: cases kept as regression tests.
//! - [`summary`]: the report of a run, with its failure, timeline and sparklines.
//! - [`prelude`]: imports for a crate with its own topologies, and [`connector`] for its own
//!   connectors; [`testing`]: simulations in that crate's tests.
//! - [`text`]: verdicts, rows, observations and the lineage of records, for people and for
//!   programs.
//! - [`html`]: pages for a browser.
//! - [`figure`]: results of sweeps as plots, tables and pages; [`plot`]: plots as SVG and PNG.
//!
//! The parts that are not specific to stream processing are in [`stormglass_harness`].

#![warn(missing_docs)]
// `eprintln!` panics if the pipe is closed.
#![deny(clippy::print_stderr)]

// The other crates under their own names, so that a user needs one dependency.
pub use stormglass_api as api;
pub use stormglass_cluster as cluster;
pub use stormglass_connectors as connectors;
pub use stormglass_engine as engine;
pub use stormglass_format as format;
pub use stormglass_generators as generators;
pub use stormglass_inputs as inputs;
pub use stormglass_scenarios as scenarios;
pub use stormglass_sim as sim;
pub use stormglass_studies as studies;
pub use stormglass_topologies as topologies;
pub use stormglass_verdict as verdict;

pub use stormglass_harness::shell;
pub use stormglass_harness::text::page;
use stormglass_harness::{report, stderr};
use stormglass_runner::panics;

pub mod cli;
pub mod command;
pub mod connector;
pub mod figure;
pub mod files;
pub mod html;
pub mod kinds;
pub mod pinned;
pub mod plot;
pub mod prelude;
pub mod summary;
pub mod testing;
pub mod text;
