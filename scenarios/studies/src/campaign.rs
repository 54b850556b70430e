//! Campaigns: many runs in parallel, one world per thread, with results in seed order.
//!
//! The [`coverage`] of a scenario is measured against the rare events that it can reach.

use std::ops::Range;
use std::sync::Arc;

use stormglass_api::planted::PlantedBug;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_inputs::file::{InputFile, Loader};
pub use stormglass_runner::parallel::{Next, Shard, run};
use stormglass_topologies::Registry;

use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;

pub mod coverage;

/// A range of seeds to run for one scenario.
#[derive(Clone, Debug)]
pub struct Campaign {
    pub scenario: Arc<Scenario>,
    pub seeds: Range<u64>,
    /// Number of parallel runs; at least one.
    pub jobs: usize,
    /// Planted bugs to switch on in every run.
    pub bugs: Vec<PlantedBug>,
}

/// File loader that is shared by all threads.
pub type SharedLoader<'a> = dyn Fn(&str) -> Result<InputFile, String> + Sync + 'a;

impl Campaign {
    /// Runs all seeds and passes each outcome to `on_outcome`, in seed order.
    ///
    /// # Errors
    /// The first error in setting up a run, in seed order.
    pub fn run(
        &self,
        registry: &Registry,
        loader: &SharedLoader<'_>,
        on_outcome: impl FnMut(RunOutcome) -> Next,
    ) -> Result<(), Diagnostic> {
        self.run_filtered(registry, loader, &|_| true, on_outcome)
    }

    /// Like [`Campaign::run`], but runs only the seeds that `filter` accepts.
    ///
    /// # Errors
    /// The first error in setting up a run, in seed order.
    pub fn run_filtered(
        &self,
        registry: &Registry,
        loader: &SharedLoader<'_>,
        filter: &(dyn Fn(u64) -> bool + Sync),
        on_outcome: impl FnMut(RunOutcome) -> Next,
    ) -> Result<(), Diagnostic> {
        let run_seed = |seed: u64| self.run_seed(registry, &|file| loader(file), seed);
        run(&run_seed, self.jobs, self.seeds.clone(), filter, on_outcome)
    }

    fn run_seed(
        &self,
        registry: &Registry,
        load: &Loader<'_>,
        seed: u64,
    ) -> Result<RunOutcome, Diagnostic> {
        let mut setup = Setup::new(&self.scenario, registry, load, seed)?;
        setup.bugs.clone_from(&self.bugs);
        Ok(setup.run())
    }
}
