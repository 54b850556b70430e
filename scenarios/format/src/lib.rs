//! Scenario files, fault plans and inputs: what users write, and what a seed generates from it.
//!
//! The crate promises: a plan is a pure function of scenario and seed, every number has a unit, and
//! a mistake is answered with its place, the rule and the remedy. Nothing here runs a cluster.
//!
//! The modules, each importing only what stands before it: [`units`], numbers as people write them;
//! [`problem`], what a mistake is answered with; [`json`], settings as JSON; [`scenario`], what a
//! scenario says; `check`, which reads one and says what must hold between its values; [`schema`],
//! its keys for editors; [`csv_file`], the reader of CSV files;
//! [`input`], the records; [`rows`], what sinks publish and are expected to;
//! [`plan`], the faults of one run; [`budget`], which of them must be survived; [`generate`], which
//! draws a plan for a seed; `catalog`, examples for tests.

pub mod budget;
#[cfg(test)]
mod catalog;
mod check;
pub mod csv_file;
pub mod generate;
pub mod input;
pub mod json;
pub mod plan;
pub mod problem;
pub mod rows;
pub mod scenario;
pub mod schema;
pub mod units;
