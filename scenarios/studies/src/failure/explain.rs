//! Explanation of why a run failed.
//!
//! In reading order: [`record_lineage`] selects the records of a failure and all that happened to
//! them; [`messages`] adds those between their sink and its service; [`waits`] explains a stall;
//! [`instance`] follows one checkpoint, election or deployment;
//! [`chain`] lists the causes in the control plane; [`critical`] finds the faults whose removal or
//! shift changes the verdict; [`likelihood`] estimates the failure probability along the run by
//! forking the world; [`state`] shows the state of a process at a given time.
//!
//! All of these work by running again. A run is a pure function, so it can be repeated with more
//! recording, repeated without a fault, or forked in the middle.

pub mod chain;
pub mod critical;
pub mod instance;
pub mod likelihood;
pub mod messages;
pub mod record_lineage;
pub mod state;
#[cfg(test)]
mod tests;
pub mod waits;

use serde::Serialize;
use stormglass_scenarios::run::{Run, Setup};
use stormglass_verdict::finding::Invariant;

/// Result of a modified run, relative to the failure being explained.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum RerunResult {
    /// No invariant was violated.
    Passes,
    /// The invariant of the original failure was violated first.
    Same,
    /// A different invariant was violated first.
    Other(Invariant),
}

/// Starts a run that records neither control events nor causes.
fn unrecorded(setup: Setup) -> Run {
    Run::new(setup.recording(|record| (record.control_events, record.causes) = (false, false)))
}
