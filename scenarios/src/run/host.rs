//! The interface to hosts, which execute user code outside the simulator, such as Flink jars and
//! multilang subprocesses.
//!
//! A *hosted* spout, bolt or operator is one whose code a host executes.

use std::any::Any;
use std::fmt::Debug;
use std::sync::Arc;

use stormglass_api::component::hosted::HostedCall;
use stormglass_api::ids::{CheckpointId, Root};
use stormglass_api::topology::{Component, Topology};
use stormglass_format::host::JobLoader;
use stormglass_sim::watch::Stamp;
use stormglass_topologies::Registry;

use super::savepoint::{Savepoint, start_effects};
use super::setup::Setup;
use crate::checkers::Checkers;
use crate::outcome::journal::{Journal, SpoutTuple};
use crate::outcome::record_outcomes::RecordOutcome;
use crate::outcome::rows::SinkRows;
use crate::outcome::{RunOutcome, UpgradedState, Why};

/// Executes a part of a job outside the simulator, in lock step with its tasks.
pub trait Host: JobLoader + Debug {
    /// Returns the host's state for one deployment, continuing from `setup.savepoint` if there is
    /// one.
    fn start(&self, setup: &Setup) -> Box<dyn HostRun>;

    /// Describes the operators of a topology, if the host has defined them.
    fn describe(&self, _: &Topology) -> Option<HostedOperators> {
        None
    }
}

/// Registers a host. It replaces an earlier host for the same jobs.
pub fn register<H: Host + 'static>(registry: Registry, host: H) -> Registry {
    let host = Arc::new(host);
    registry
        .with_host::<Arc<dyn JobLoader>>(host.clone())
        .with_host::<Arc<dyn Host>>(host.clone())
        .with_host(host)
}

/// The state of a host in one deployment. A copy continues independently.
pub trait HostRun: Debug + Send + Sync {
    /// Returns an independent copy, for a cloned or forked run.
    fn boxed_clone(&self) -> Box<dyn HostRun>;

    /// Receives a detail that a task reports. Returns whether it was meant for the host.
    fn on_detail(&mut self, _: Stamp, _: &dyn Any) -> bool {
        false
    }

    /// Returns the record that a hosted spout has read, and the tuple that it carries, if a detail
    /// reports this.
    fn carried_tuple(&self, _: &dyn Any) -> Option<(Root, SpoutTuple)> {
        None
    }

    /// Sets the answer to the call of a hosted bolt. Returns a failure that no restart can fix.
    fn on_call(&mut self, _: Stamp, _: &mut HostedCall) -> Option<String> {
        None
    }

    /// Returns the number of tuples that hosted spouts have emitted.
    fn progress(&self) -> u64 {
        0
    }

    /// Returns the state that a later deployment finds in [`Savepoint::host_state`].
    fn save(&self, _: CheckpointId) -> Option<Arc<dyn Any + Send + Sync>> {
        None
    }

    /// Returns the effect of an upgrade on each state, or `None` if the engine's rules apply.
    ///
    /// # Errors
    /// If the states cannot be matched.
    fn match_states(
        &self,
        _: &Savepoint,
        _new: &Topology,
        _ignores_unclaimed: bool,
    ) -> Result<Option<Vec<UpgradedState>>, Why> {
        Ok(None)
    }

    /// Returns the rows that a real connector has written for a sink, as JSON.
    fn table(&self, _sink: &str) -> Option<Vec<String>> {
        None
    }

    /// Returns the record of the host's subprocesses; `None` if it keeps none.
    fn journal(&self) -> Option<Arc<dyn Journal>> {
        None
    }

    /// Adds the host's checks, findings and warnings. It may run the job again without faults.
    fn check(&self, run: &mut EndedRun<'_>, outcome: &mut RunOutcome);
}

impl Clone for Box<dyn HostRun> {
    fn clone(&self) -> Self {
        self.boxed_clone()
    }
}

/// Names of the hosted sources, operators and sinks that matter at a stop or a restart.
#[derive(Debug, Default)]
pub struct HostedOperators {
    /// Sources that start at the latest or the committed offsets if they have no state.
    pub with_moving_start: Vec<String>,
    /// Operators that retry asynchronous calls.
    pub retrying: Vec<String>,
    /// Operators that compact files.
    pub compacting: Vec<String>,
    /// Sinks that show a row only when they commit it.
    pub committing: Vec<String>,
    /// Whether a source never ends in production.
    pub is_endless: bool,
}

/// A run at its end, as its host sees it.
pub struct EndedRun<'a> {
    pub(super) setup: &'a Setup,
    pub(super) checkers: &'a Checkers,
    pub(super) read_rows: &'a dyn Fn() -> Vec<SinkRows>,
    /// The late rows that hosted operators have dropped. The host adds them.
    pub late_rows: Vec<RecordOutcome>,
}

impl<'a> EndedRun<'a> {
    /// Returns the setup of the run.
    pub fn setup(&self) -> &'a Setup {
        self.setup
    }

    /// Whether the job has processed all its input.
    pub fn is_complete(&self) -> bool {
        self.checkers.is_complete()
    }

    /// Returns the changes that each sink has made visible.
    pub fn rows(&self) -> Vec<SinkRows> {
        (self.read_rows)()
    }

    /// Returns the components from which tuples can reach a sink.
    pub fn upstream(&self, sink: &'a Component) -> Vec<&'a Component> {
        self.checkers.dataflow.upstream(sink).collect()
    }

    /// Adds the effects that follow from how an upgrade stopped the old job and started the new
    /// one.
    pub fn add_start_effects(&self, states: &mut Vec<UpgradedState>) {
        if let Some(old) = self.setup().old_run() {
            start_effects::add_to(states, &old.effects);
        }
    }
}
