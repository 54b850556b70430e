//! The parts of a verdict, as plain data, and the function that decides it. Checkers and oracles
//! report them; `stormglass` turns them into sentences.
//!
//! * A [`finding`] violates an invariant. [`pending`] is the work that a run has not finished.
//! * [`checks`]: the checks that ran, the reasons why others did not, and warnings.
//! * The [`report`] of a run collects both. In a traced run it also keeps the [`expectations`].
//! * An [`excuse`] says, from [`evidence`], that a violation does not fail the run.
//! * The [`decision`] applies the excuses, and gives the verdict. It can be [`inconclusive`].
//! * The [`layout`] of a cluster names the processes of a finding.
//!
//! [`overload`] describes a job that lacks speed, and [`bottleneck`] the resource that limits it.

#![warn(missing_docs)]

pub mod bottleneck;
pub mod checks;
pub mod decision;
pub mod evidence;
pub mod excuse;
pub mod expectations;
pub mod finding;
pub mod inconclusive;
pub mod layout;
pub mod overload;
pub mod pending;
pub mod report;
