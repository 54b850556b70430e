//! The parts of a verdict, as plain data. Checkers and oracles report them; `stormglass` turns them
//! into sentences.
//!
//! * A [`finding`] violates an invariant. [`pending`] is the work that a run has not finished.
//! * [`checks`]: the checks that ran, the reasons why others did not, and warnings.
//! * The [`report`] of a run collects both. In a traced run it also keeps the [`expectations`].
//! * The [`layout`] of a cluster names the processes of a finding.
//!
//! [`bottleneck`] names the resource that limits an overloaded job.

#![warn(missing_docs)]

pub mod bottleneck;
pub mod checks;
pub mod expectations;
pub mod finding;
pub mod layout;
pub mod pending;
pub mod report;
