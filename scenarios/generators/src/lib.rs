//! Generates what a seed draws from a scenario: its fault plan, or a whole job. Each result is a
//! pure function of the scenario and the seed.
//!
//! * [`faults`]: the fault plan.
//! * [`grammar`]: random SQL.
//! * [`jobs`]: a whole job with its cluster, for a scenario with the key `generate`.
//!
//! [`DrawScenario`] gives the concrete scenario of a seed. Input records are drawn in
//! `stormglass-inputs`.

#![warn(missing_docs)]

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;

pub mod faults;
pub mod grammar;
pub mod jobs;

/// Draws the concrete scenario of a seed, which runs, plans and summaries use.
pub trait DrawScenario {
    /// Returns the generated job if the scenario has `generate`, and otherwise
    /// [`Scenario::with_drawn_settings`].
    ///
    /// # Errors
    /// If the seed generates no job that fits the keys of the scenario.
    fn try_drawn(&self, seed: u64) -> Result<Scenario, Diagnostic>;

    /// As [`DrawScenario::try_drawn`].
    ///
    /// # Panics
    /// If that fails.
    #[must_use]
    fn drawn(&self, seed: u64) -> Scenario {
        self.try_drawn(seed).unwrap_or_else(|problem| panic!("{problem}"))
    }
}

impl DrawScenario for Scenario {
    fn try_drawn(&self, seed: u64) -> Result<Scenario, Diagnostic> {
        match self.generate {
            Some(_) => jobs::for_scenario(self, seed),
            None => Ok(self.with_drawn_settings(seed)),
        }
    }
}
