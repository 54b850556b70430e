//! Verifies that a source acknowledges the records of a queue that completed checkpoints cover,
//! while there is no fault (`service-rules`). Follows one record at a time.
//!
//! With acking, a missing acknowledgement violates `progress`.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::ids::{CheckpointId, ComponentId, Partition, Root, TaskId};
use stormglass_cluster::model::checkpoint::CheckpointKind;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::queue::QueueBrokerEvent;
use stormglass_reference::dataflow::Dataflow;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{ClusterFinding, Invariant};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{Checker, ClusterSnapshot, Frequent, RunDescription};

/// Number of completed checkpoints after which a source must have been notified of at least one
/// completion.
const NOTIFICATIONS: usize = 10;

#[derive(Clone, Debug)]
pub(crate) struct QueueAckChecker {
    dataflow: Arc<Dataflow>,
    /// Time in which an acknowledgement arrives, or its connection is found to be broken.
    max_delay: Span,
    /// Records that a task holds since their first delivery, with their broker.
    held: BTreeMap<(ComponentId, Root), NodeId>,
    /// The next record of each task and partition, as of the task's last snapshot.
    positions: SortedMap<(TaskId, Partition), Root>,
    /// The record whose acknowledgement is awaited.
    followed: Option<CoveredRecord>,
}

#[derive(Clone, Debug)]
struct CoveredRecord {
    spout: ComponentId,
    /// Partition and offset of the record.
    root: Root,
    /// First checkpoint that covers the record.
    checkpoint: CheckpointId,
    /// Times since the last fault at which that checkpoint or a later one completed.
    completions: Vec<Instant>,
}

impl QueueAckChecker {
    /// Follows the last record that a task has read, unless another one is followed.
    fn on_position(&mut self, task: TaskId, checkpoint: CheckpointId, next: Root) {
        let before = self.positions.insert((task, next.partition()), next);
        if self.followed.is_none() && before.is_some_and(|before| before < next) {
            let spout = self.dataflow.topology.component_of(task).id;
            let root = Root::new(next.partition(), next.offset() - 1);
            self.followed =
                Some(CoveredRecord { spout, root, checkpoint, completions: Vec::new() });
        }
    }
}

impl Checker for QueueAckChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::ServiceRules];
    const READS: &[Frequent] = &[Frequent::Position];

    fn new(run: &RunDescription) -> Self {
        let network = &run.scenario.network;
        QueueAckChecker {
            dataflow: Arc::clone(&run.dataflow),
            max_delay: network.to_services().detection_time() + Span::secs(1),
            held: BTreeMap::new(),
            positions: SortedMap::new(),
            followed: None,
        }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Queue(QueueBrokerEvent::Delivered { task, root, returns: 0, .. }) => {
                self.held.insert((self.dataflow.topology.component_of(task).id, root), event.node);
            }
            _ if self.held.is_empty() => {}
            Observation::Queue(
                QueueBrokerEvent::Settled { component, root }
                | QueueBrokerEvent::Returned { component, root },
            ) => _ = self.held.remove(&(component, root)),
            Observation::ServiceReturned { .. } => self.held.retain(|_, node| *node != event.node),
            Observation::Position { task, checkpoint, next, .. } => {
                self.on_position(task, checkpoint, next);
            }
            Observation::CheckpointCompleted {
                checkpoint,
                kind: CheckpointKind::Checkpoint,
                ..
            } => {
                if let Some(record) = &mut self.followed
                    && record.checkpoint <= checkpoint
                {
                    record.completions.push(event.at);
                }
            }
            _ => {}
        }
    }

    fn on_cluster_snapshot(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        let Some(mut record) = self.followed.take() else { return };
        // If the record is no longer held, following it ends here.
        let Some(&broker) = self.held.get(&(record.spout, record.root)) else { return };
        record.completions.retain(|at| *at > snapshot.stable_since);
        if let Some(&notified_at) = record.completions.get(NOTIFICATIONS - 1)
            && snapshot.now.since(notified_at) >= self.max_delay
        {
            let waited = snapshot.now.since(record.completions[0]);
            let finding = ClusterFinding::NeverAcknowledged { root: record.root, waited };
            let subject = self.dataflow.service_subject(record.spout);
            findings.report(subject, finding.for_process(broker), []);
        }
        self.followed = Some(record);
    }
}
