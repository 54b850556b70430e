//! Connects scenarios to the multilang host, for spouts and bolts in other languages and for SQL
//! functions in Python.
//!
//! It owns the keys of `topology.storm`, and starts the programs of `topology.functions` and
//! `topology.components`. The core declares those two, since it plans the functions and wires the
//! graph.
//!
//! * `components` starts them as subprocesses, and [`flux`] reads Storm's Flux files.
//! * `settings` declares its keys.
//! * `check` compares a run with the same job without faults.

use std::any::Any;
use std::sync::Arc;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use stormglass_api::ids::{Root, TaskId};
use stormglass_api::topology::Component;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_format::host::{Hosting, JobLoader};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_multilang::{Programs, SubprocessEvent, SubprocessJournal};
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::outcome::journal::{Journal, SpoutTuple};
use stormglass_scenarios::run::Setup;
use stormglass_scenarios::run::host::{EndedRun, Host, HostRun};
use stormglass_sim::time::Instant;
use stormglass_sim::watch::Stamp;
use stormglass_sql_plan::Script;
use stormglass_topologies::Registry;

mod check;
mod components;
pub mod flux;
mod settings;

pub use components::storm_job;
use settings::StormSettings;

/// The host, that is, the adapter that runs external code, for multilang jobs. `Programs` says
/// whether it may start subprocesses.
#[derive(Clone, Debug, Default)]
pub struct MultilangHost(pub Programs);

impl JobLoader for MultilangHost {
    fn accepts(&self, hosting: Hosting) -> bool {
        hosting == Hosting::Subprocesses
    }

    fn schema(&self, generator: &mut SchemaGenerator) -> Option<(&'static str, Schema)> {
        Some(("storm", StormSettings::json_schema(generator)))
    }

    fn validate(&self, scenario: &Scenario) -> Result<(), Diagnostic> {
        StormSettings::of(scenario).map(drop)
    }

    fn prepare(&self, scenario: Scenario, seed: u64) -> Result<Scenario, Diagnostic> {
        components::with_programs(scenario, &self.0, seed)
    }

    fn build(
        &self,
        scenario: &Scenario,
        registry: &Registry,
        loaded: Option<&Script>,
    ) -> Result<TopologyBuilder, Diagnostic> {
        components::build(scenario, registry, loaded)
    }
}

impl Host for MultilangHost {
    fn start(&self, _: &Setup) -> Box<dyn HostRun> {
        Box::new(Subprocesses::default())
    }
}

/// The subprocesses of one run.
#[derive(Clone, Debug, Default)]
struct Subprocesses(SubprocessJournal);

impl HostRun for Subprocesses {
    fn boxed_clone(&self) -> Box<dyn HostRun> {
        Box::new(self.clone())
    }

    fn on_detail(&mut self, at: Stamp, detail: &dyn Any) -> bool {
        let Some(event) = detail.downcast_ref() else { return false };
        self.0.on_event(at.time, at.node, event);
        true
    }

    fn carried_tuple(&self, detail: &dyn Any) -> Option<(Root, SpoutTuple)> {
        detail.downcast_ref::<SubprocessEvent>()?.carried_tuple()
    }

    fn progress(&self) -> u64 {
        self.0.progress()
    }

    fn journal(&self) -> Option<Arc<dyn Journal>> {
        Some(Arc::new(self.clone()))
    }

    fn check(&self, run: &mut EndedRun<'_>, outcome: &mut RunOutcome) {
        check::check_run(run, outcome);
    }
}

impl Journal for Subprocesses {
    fn answers(&self) -> Vec<String> {
        self.0.answers()
    }

    fn logs(&self) -> Vec<(Instant, TaskId, &str)> {
        self.0.logs()
    }

    fn unreplayed(&self, spout: &Component) -> (u64, Option<String>) {
        self.0.unreplayed(spout)
    }

    fn abandoned(&self, bolt: &Component) -> Vec<Root> {
        self.0.abandoned(bolt).collect()
    }

    fn carriers(&self, spout: &Component) -> Vec<Root> {
        self.0.carriers(spout).collect()
    }
}
