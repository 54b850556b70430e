//! Finds the records that have taken effect once, although the guarantee does not promise it.

use std::sync::Arc;

use stormglass_api::ids::{Child, ComponentId, Generation, Root, Sender, TaskId};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::queue::QueueBrokerEvent;
use stormglass_format::scenario::{Guarantee, RecoveryMechanism, Scenario};
use stormglass_reference::dataflow::Dataflow;
use stormglass_sql_reference::run_oracle::JobOracle;

use crate::checkers::checker::RunDescription;
use crate::checkers::delivery_guarantee::record_sets::{RecordSet, TupleSet};

#[derive(Clone, Debug)]
pub(crate) struct ExactRecords {
    dataflow: Arc<Dataflow>,
    /// Whether a restart loses the state of tasks, and perhaps tuples.
    is_lossy: bool,
    generation: Generation,
    /// By component.
    read: Vec<RecordSet>,
    /// `read` at the last event that can have lost effects.
    read_before_loss: Vec<RecordSet>,
    /// By component.
    written: Vec<TupleSet>,
    /// The records that were read or written twice, or read by a replaced task.
    doubtful: RecordSet,
}

impl ExactRecords {
    /// Returns `None` unless a SQL job can repeat or lose effects. Compaction renumbers records.
    pub(super) fn new(run: &RunDescription) -> Option<Self> {
        let Scenario { recovery, barriers, .. } = &*run.scenario;
        let is_inexact = recovery.uses_acking()
            || recovery.takes_checkpoints() && barriers.mode != Guarantee::ExactlyOnce;
        let is_sql = JobOracle::of(&run.dataflow.topology).is_some();
        let components = run.dataflow.topology.components().len();
        let empty = RecordSet::empty(run.log.partitions.len());
        (is_sql && is_inexact && run.uncompacted.is_none()).then(|| ExactRecords {
            dataflow: Arc::clone(&run.dataflow),
            is_lossy: matches!(recovery, RecoveryMechanism::Acking | RecoveryMechanism::Replay),
            generation: Generation(0),
            read: vec![empty.clone(); components],
            read_before_loss: vec![empty.clone(); components],
            written: vec![TupleSet::default(); components],
            doubtful: empty,
        })
    }

    pub(super) fn contains(&self, spout: ComponentId, root: Root) -> bool {
        let at = usize::from(spout.0);
        self.read[at].contains(root)
            && !self.read_before_loss[at].contains(root)
            && !self.doubtful.contains(root)
    }

    pub(crate) fn on_observation(&mut self, observation: &Observation) {
        match *observation {
            Observation::Executed { task, from, generation, root, child, .. }
                if from == Sender::BROKER && !child.is_tick() =>
            {
                self.on_read(task, generation, root);
            }
            Observation::Appended { task, root, child, .. }
            | Observation::Upserted { task, root, child, .. }
            | Observation::Queue(QueueBrokerEvent::Found { task, root, child }) => {
                self.on_written(task, root, child);
            }
            Observation::Granted { generation, .. } => {
                self.generation = self.generation.max(generation);
            }
            Observation::Restored { .. } | Observation::ServiceReturned { .. } if self.is_lossy => {
                self.on_loss();
            }
            Observation::TransactionExpired { .. } | Observation::TransactionLost { .. } => {
                self.on_loss();
            }
            _ => {}
        }
    }

    fn on_read(&mut self, task: TaskId, generation: Generation, root: Root) {
        let Some(spout) = self.dataflow.component(task) else { return };
        let read = &mut self.read[usize::from(spout.id.0)];
        if read.contains(root) || self.is_lossy && generation < self.generation {
            self.doubtful.insert(root);
        }
        read.insert(root);
    }

    fn on_written(&mut self, task: TaskId, root: Root, child: Child) {
        let Some(sink) = self.dataflow.component(task) else { return };
        if !self.written[usize::from(sink.id.0)].insert(root, child) {
            self.doubtful.insert(root);
        }
    }

    fn on_loss(&mut self) {
        self.read_before_loss.clone_from(&self.read);
    }
}
