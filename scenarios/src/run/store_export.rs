//! Exports checkpoints from a run's durable store, so that other runs can start from them.

use std::sync::Arc;

use stormglass_engine::checkpoint_store;
use stormglass_engine::coordinator::metadata::Metadata;
use stormglass_engine::model::checkpoint::CompletedCheckpoint;
use stormglass_engine::model::files::{FileRef, checksum};
use stormglass_engine::model::log::InputLog;
use stormglass_engine::node::Node;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Role, Scenario};
use stormglass_format::units::Share;
use stormglass_format::{generate, input};
use stormglass_sim::payload::Payload;
use stormglass_sim::time::Span;
use stormglass_topologies::Registry;

use super::{Run, Setup};
use crate::checkers::recovery::barriers::snapshot::{CheckerSnapshot, SnapshotUnavailable};
use crate::run::savepoint::{Savepoint, not_restorable, stop_halfway};

/// A savepoint, and the run that took it.
type Predecessor = (Arc<Savepoint>, Arc<Setup>);

/// Runs the job without faults at the parallelism of `rescaled-from`, and stops it with a savepoint
/// when half of the input has arrived. Returns the savepoint and that run's setup, or `None` if the
/// job was too overloaded to stop.
pub(super) fn predecessor(
    scenario: &Scenario,
    registry: &Registry,
    log: &InputLog,
    seed: u64,
) -> Result<Option<Predecessor>, Diagnostic> {
    let mut fault_free = stop_halfway(scenario);
    fault_free.topology.parallelism.extend(std::mem::take(&mut fault_free.rescaled_from));
    (fault_free.faults, fault_free.chaos, fault_free.queries) = (Vec::new(), Vec::new(), None);
    fault_free.rare_events = Share(0);
    // The scenario's checkpoint timeout must not make this savepoint fail.
    fault_free.checkpoint.timeout = fault_free.checkpoint.timeout.max(Span::secs(10));
    let setup = Setup::build(&fault_free, registry, seed, |calm, _| {
        let plan = generate::plan(calm, seed, input::duration(log))?;
        Ok(((log.clone(), None), plan))
    })?;
    let savepoint = Run::new(setup.clone()).finish_with_savepoint().1;
    Ok(savepoint.map(|savepoint| (savepoint, Arc::new(setup))))
}

impl Run {
    /// Returns the checkpoints that the cluster retains now (`checkpoint.retained`), oldest first.
    /// Each is a savepoint from which another run can start, or the reason why it is not. A
    /// checkpoint becomes usable once this run has committed its outputs. Requires
    /// [`Setup::keep_snapshots`].
    pub fn retained(&self) -> Vec<Result<Arc<Savepoint>, Diagnostic>> {
        let all = self.metadata().max_by_key(|metadata| metadata.latest().map(|c| c.checkpoint));
        let all = all.map_or(&[][..], Metadata::retained).iter();
        all.map(|completed| {
            if !self.setup.scenario.recovery.takes_checkpoints() {
                let why = "the records after it are those whose trees are open, and only this \
                           run's sources know them";
                return Err(not_restorable(completed.checkpoint, why));
            }
            let known = self.world.watcher().checkers.recovery.snapshot_at(completed.checkpoint);
            let known = known.map_err(|why| {
                let why = match why {
                    SnapshotUnavailable::Unknown => {
                        "the run does not know what it covers".to_string()
                    }
                    SnapshotUnavailable::Unpublished(task) => {
                        let task = self.setup.topology.task_name(task);
                        format!("{task} has outputs that are not visible yet")
                    }
                };
                not_restorable(completed.checkpoint, &why)
            })?;
            self.export(completed, known)
        })
        .collect()
    }

    /// Returns the savepoint with which the job has stopped, if any.
    pub(super) fn final_savepoint(&self) -> Option<Arc<Savepoint>> {
        let known = self.world.watcher().checkers.recovery.final_snapshot()?;
        let ending = self.metadata().filter_map(Metadata::final_savepoint).last()?;
        let mut savepoint = self.export(ending, known).ok()?;
        Arc::make_mut(&mut savepoint).rows = self.rows();
        Some(savepoint)
    }

    pub(super) fn metadata(&self) -> impl Iterator<Item = &Metadata> {
        let coordinators = self.layout.iter_nodes(Role::Coordinator);
        coordinators.filter_map(|node| match self.world.process(node)? {
            Node::Coordinator(coordinator) => Some(coordinator.metadata()),
            _ => None,
        })
    }

    /// Returns the intact copies of a checkpoint file, as the stores would read them.
    pub(super) fn intact_copies(&self, file: &FileRef) -> impl Iterator<Item = Payload> {
        let (path, expected) = (checkpoint_store::path_of(file.id), file.checksum);
        let stores = self.layout.iter_nodes(Role::Store);
        let copies = stores.filter_map(move |at| self.world.cached_file(at.machine, &path));
        copies.filter(move |copy| checksum(copy) == expected)
    }

    fn export(
        &self,
        completed: &CompletedCheckpoint,
        known: CheckerSnapshot,
    ) -> Result<Arc<Savepoint>, Diagnostic> {
        let read = |file: &FileRef| self.intact_copies(file).next();
        let Setup { topology, log, published, .. } = &*self.setup;
        let log = published.as_ref().unwrap_or(log);
        Savepoint::new(completed, topology, log, known, read).map(Arc::new)
    }
}
