//! Jobs with code that runs outside the simulator, and the part of their host that reads scenarios.

use std::panic::RefUnwindSafe;
use std::sync::Arc;

use schemars::{Schema, SchemaGenerator};
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_sql_plan::Script;
use stormglass_topologies::Registry;

use crate::problem::Diagnostic;
pub use crate::scenario::Hosting;
use crate::scenario::{InputSource, Scenario, SourceText};

/// The table whose keys the host of a [`Hosting::Job`] or [`Hosting::Script`] declares and reads.
pub const JOB_TABLE: &str = "topology.jar";
/// The key of `topology.parallelism` that stands for all hosted chains that can be rescaled.
pub const ALL_CHAINS: &str = "*";

/// The part of `stormglass_scenarios::run::host::Host` that turns scenario keys into a topology.
///
/// Each method returns an error if a key is invalid, or if the user has not allowed its programs.
pub trait JobLoader: Send + Sync + RefUnwindSafe {
    fn accepts(&self, hosting: Hosting) -> bool;

    /// Returns the name and the schema of the host's own table below `[topology]`.
    fn schema(&self, _: &mut SchemaGenerator) -> Option<(&'static str, Schema)> {
        None
    }

    /// Appends the keys that the user's code implies. It is called for every job file.
    fn add_implied_keys(&self, source: SourceText) -> Result<SourceText, Diagnostic> {
        Ok(source)
    }

    /// Validates the host's own table. It is called for every job, hosted or not.
    fn validate(&self, _: &Scenario) -> Result<(), Diagnostic> {
        Ok(())
    }

    /// Returns the scenario of the run with this seed.
    fn prepare(&self, scenario: Scenario, _seed: u64) -> Result<Scenario, Diagnostic> {
        Ok(scenario)
    }

    /// Builds the components. `loaded` is the result of [`Script::with_initial_rows`].
    fn build(
        &self,
        scenario: &Scenario,
        registry: &Registry,
        loaded: Option<&Script>,
    ) -> Result<TopologyBuilder, Diagnostic>;

    /// Returns the records that a [`Hosting::Job`] makes itself, for the topic with this key.
    fn records(&self, _: &Scenario, _topic: &str) -> Result<Vec<String>, Diagnostic> {
        Ok(Vec::new())
    }
}

impl Scenario {
    pub fn hosting(&self) -> Hosting {
        let choice = &self.topology;
        let has_subprocesses = !choice.functions.is_empty()
            || choice.components.values().any(|spec| spec.kind.is_program());
        if self.origin.hosted_script().is_some() {
            Hosting::Script
        } else if choice.jar.is_some() {
            Hosting::Job
        } else if has_subprocesses {
            Hosting::Subprocesses
        } else {
            Hosting::None
        }
    }

    /// Returns the loader of a hosted job.
    ///
    /// # Errors
    /// If the job needs a host that the registry lacks.
    pub fn loader<'a>(
        &self,
        registry: &'a Registry,
    ) -> Result<Option<&'a dyn JobLoader>, Diagnostic> {
        let hosting = self.hosting();
        match registry.hosts::<Arc<dyn JobLoader>>().find(|host| host.accepts(hosting)) {
            None if hosting != Hosting::None => {
                let problem = Diagnostic::new(self.origin.source(), "this job needs a host");
                Err(problem.help("call `with_hosts` of `stormglass::prelude` on the registry"))
            }
            found => Ok(found.map(|host| &**host)),
        }
    }

    /// Returns the scenario of one run, as its host has prepared it.
    ///
    /// # Errors
    /// As [`Scenario::loader`] and [`JobLoader`].
    pub fn prepared(self, registry: &Registry, seed: u64) -> Result<Scenario, Diagnostic> {
        for host in registry.hosts::<Arc<dyn JobLoader>>() {
            host.validate(&self)?;
        }
        let Some(host) = self.loader(registry)? else { return Ok(self) };
        host.prepare(self, seed)
    }

    /// Whether a key of `topology.parallelism` stands for all hosted operators.
    pub(crate) fn means_all_chains(&self, key: &str) -> bool {
        key == ALL_CHAINS && self.hosting().is_complete()
    }

    /// Whether some records come from the user's code, and so can change with each build.
    pub fn has_recorded_source(&self) -> bool {
        let mut sources = self.topic_places().map(|place| &place.settings.source);
        self.hosting() == Hosting::Job
            && sources.any(|source| matches!(source, InputSource::Rows { .. }))
    }
}
