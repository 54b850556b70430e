//! Why a run failed, for a person who has a minute.
//!
//! In reading order: [`chain`], the few events that matter in causal order; [`critical`], which
//! single fault turns the verdict if it is moved or removed; [`likelihood`], how likely the failure was
//! when the run had come so far, by forks of the world; [`state`], what a process holds at an
//! instant.
//!
//! All of it is made of runs: a run is a pure function, so it can be had again with more listened
//! to, with a fault less, or forked in the middle.

pub mod chain;
pub mod critical;
pub mod likelihood;
pub mod state;
#[cfg(test)]
mod tests;

use serde::Serialize;
use stormglass_sim::time::Instant;

use crate::checkers::finding::Invariant;
use crate::run::Run;
use crate::trial::Live;

/// How a run ended, against the failure that is explained.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ending {
    /// No invariant was broken.
    Passes,
    /// The same invariant broke first.
    Same,
    /// Another invariant broke first.
    Other(Invariant),
}

impl Ending {
    /// Of a run, where this invariant is the one that broke. It goes no further than to the first
    /// violation.
    fn of(run: Run, invariant: Invariant) -> Ending {
        match run.first_failure() {
            None => Ending::Passes,
            Some(broken) if broken == invariant => Ending::Same,
            Some(broken) => Ending::Other(broken),
        }
    }
}

impl Live for Run {
    type Reason = Invariant;

    fn advance_to(&mut self, until: Instant) {
        self.advance(until);
    }
    fn with_future(&self, n: u64) -> Run {
        self.fork(n)
    }
    fn first_failure(self) -> Option<Invariant> {
        self.first_violation().map(|violation| violation.invariant())
    }
}
