//! What a run leaves in its durable store, gathered so that other runs can start from it.

use std::sync::Arc;

use stormglass_engine::checkpoint_store;
use stormglass_engine::coordinator::metadata::Metadata;
use stormglass_engine::model::checkpoint::Completed;
use stormglass_engine::model::files::{FileRef, checksum};
use stormglass_engine::model::log::InputLog;
use stormglass_engine::node::Node;
use stormglass_format::problem::Problem;
use stormglass_format::scenario::{Role, Scenario};
use stormglass_format::units::Share;
use stormglass_format::{generate, input};
use stormglass_sim::payload::Payload;
use stormglass_sim::time::Span;
use stormglass_topologies::Registry;

use super::{Run, Setup};
use crate::checkers::recovery::barriers::snapshot::{CheckerSnapshot, Withheld};
use crate::run::savepoint::{Savepoint, halfway, refused};

/// A savepoint, and the run that took it.
type Predecessor = (Arc<Savepoint>, Arc<Setup>);

/// The savepoint with which a job of other numbers of tasks ended when half of the input had
/// arrived, without faults, and the run of that job; none if it had too much to do to end.
pub(super) fn predecessor(
    scenario: &Scenario,
    registry: &Registry,
    log: &InputLog,
    seed: u64,
) -> Result<Option<Predecessor>, Problem> {
    let mut calm = halfway(scenario);
    calm.topology.parallelism.extend(std::mem::take(&mut calm.rescaled_from));
    (calm.faults, calm.chaos, calm.queries) = (Vec::new(), Vec::new(), None);
    calm.rare_events = Share(0);
    // What the savepoint takes is none of the scenario's business.
    calm.checkpoint.timeout = calm.checkpoint.timeout.max(Span::secs(10));
    let setup = Setup::make(&calm, registry, seed, |calm, _| {
        let plan = generate::plan(calm, seed, input::duration(log))?;
        Ok(((log.clone(), None), plan))
    })?;
    let savepoint = Run::new(setup.clone()).finish_with_savepoint().1;
    Ok(savepoint.map(|savepoint| (savepoint, Arc::new(setup))))
}

impl Run {
    /// The checkpoints that the cluster retains now (`checkpoint.retained`), oldest first: each as
    /// something that another run can start from, or why none can. Wait a moment for one whose
    /// outputs are not visible yet: to commit them is for this run. Asks [`Setup::retain`] to be
    /// set from the start.
    pub fn retained(&self) -> Vec<Result<Arc<Savepoint>, Problem>> {
        let all = self.metadata().max_by_key(|metadata| metadata.latest().map(|c| c.checkpoint));
        let all = all.map_or(&[][..], Metadata::retained).iter();
        all.map(|completed| {
            if !self.setup.scenario.recovery.takes_checkpoints() {
                let why = "the records after it are those whose trees are open, and only this \
                           run's sources know them";
                return Err(refused(completed.checkpoint, why));
            }
            let known = self.world.watcher().checkers.recovery.at_checkpoint(completed.checkpoint);
            let known = known.map_err(|why| {
                let why = match why {
                    Withheld::Unknown => "the run does not know what it covers".to_string(),
                    Withheld::Unpublished(task) => {
                        let task = self.setup.topology.task_name(task);
                        format!("{task} has outputs that are not visible yet")
                    }
                };
                refused(completed.checkpoint, &why)
            })?;
            self.gather(completed, known)
        })
        .collect()
    }

    /// The savepoint with which the job has ended.
    pub(super) fn savepoint(&self) -> Option<Arc<Savepoint>> {
        let known = self.world.watcher().checkers.recovery.at_the_end()?;
        let ending = self.metadata().filter_map(Metadata::ending).last()?;
        let mut savepoint = self.gather(ending, known).ok()?;
        Arc::make_mut(&mut savepoint).rows = self.rows();
        Some(savepoint)
    }

    pub(super) fn metadata(&self) -> impl Iterator<Item = &Metadata> {
        let coordinators = self.places.each(Role::Coordinator);
        coordinators.filter_map(|node| match self.world.process(node)? {
            Node::Coordinator(coordinator) => Some(coordinator.metadata()),
            _ => None,
        })
    }

    /// The intact copies of a file of a checkpoint, as the stores read them.
    pub(super) fn intact_copies(&self, file: &FileRef) -> impl Iterator<Item = Payload> {
        let (path, print) = (checkpoint_store::path_of(file.id), file.print);
        let stores = self.places.each(Role::Store);
        let copies = stores.filter_map(move |at| self.world.cached_file(at.machine, &path));
        copies.filter(move |copy| checksum(copy) == print)
    }

    fn gather(&self, of: &Completed, known: CheckerSnapshot) -> Result<Arc<Savepoint>, Problem> {
        let read = |file: &FileRef| self.intact_copies(file).next();
        let Setup { topology, log, published, .. } = &*self.setup;
        let log = published.as_ref().unwrap_or(log);
        Savepoint::new(of, topology, log, known, read).map(Arc::new)
    }
}
