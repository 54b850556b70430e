//! Checks the table snapshots that the sink commits:
//!
//! * The checkpoint numbers of each writer increase.
//! * The checkpoint of a snapshot is complete.
//!
//! Lost and duplicated rows are left to the general checkers, and the writer asserts the file
//! sizes.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use core::any::Any;

use stormglass_api::ids::{CheckpointId, Generation, TaskId};
use stormglass_api::topology::Topology;
use stormglass_cluster::cluster::deployments::deployment_of;
use stormglass_cluster::connector::ServiceChecker;
use stormglass_cluster::observation::Observation;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Instant;

/// Report of the catalog: the table of the writer's sink has a new snapshot.
#[derive(Clone, Copy, Debug)]
pub(super) struct SnapshotAdded {
    /// Number of the snapshot in its table, from 1.
    pub(super) snapshot: u32,
    pub(super) writer: TaskId,
    /// Generation that has written the files.
    pub(super) generation: Generation,
    pub(super) checkpoint: CheckpointId,
}

#[derive(Clone, Debug)]
pub(super) struct SnapshotChecker {
    topology: Arc<Topology>,
    deployment: usize,
    newest_completed: CheckpointId,
    /// Snapshots that were reported, with their writers. A restarted catalog repeats some.
    seen: BTreeSet<(TaskId, u32)>,
    last_checkpoints: SortedMap<TaskId, CheckpointId>,
}

impl SnapshotChecker {
    pub(super) fn new(topology: Arc<Topology>) -> Self {
        let (seen, last_checkpoints) = Default::default();
        SnapshotChecker {
            topology,
            deployment: 0,
            newest_completed: CheckpointId(0),
            seen,
            last_checkpoints,
        }
    }
}

impl ServiceChecker for SnapshotChecker {
    fn on_deployment(&mut self, topology: &Arc<Topology>) {
        self.topology = Arc::clone(topology);
        self.deployment += 1;
        (self.seen, self.last_checkpoints) = Default::default();
    }

    fn on_report(&mut self, _: Instant, _: NodeId, report: &dyn Any) -> Result<(), String> {
        if let Some(&Observation::CheckpointCompleted { checkpoint, .. }) = report.downcast_ref() {
            self.newest_completed = self.newest_completed.max(checkpoint);
        }
        let Some(&SnapshotAdded { snapshot, writer, generation, checkpoint }) =
            report.downcast_ref()
        else {
            return Ok(());
        };
        // The tasks and checkpoints of an earlier deployment are unknown here.
        if self.deployment != deployment_of(generation) || !self.seen.insert((writer, snapshot)) {
            return Ok(());
        }
        let problem = match self.last_checkpoints.insert(writer, checkpoint) {
            Some(last) if last >= checkpoint => {
                format!("which had committed checkpoint {}", last.0)
            }
            _ if checkpoint > self.newest_completed => "before that checkpoint completed".into(),
            _ => return Ok(()),
        };
        let (number, task) = (checkpoint.0, self.topology.task_name(writer));
        Err(format!("got snapshot {snapshot} for checkpoint {number} from {task}, {problem}"))
    }
}
