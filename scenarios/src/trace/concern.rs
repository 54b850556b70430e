//! Selects the observations that belong to the lineage of records.

use stormglass_api::ids::{CheckpointId, Child, Generation, Partition, Root, TaskId};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::acking::{AckingEvent, StateVersionChange};
use stormglass_cluster::observation::fact::Fact;
use stormglass_cluster::observation::input::InputEvent;
use stormglass_cluster::observation::queue::QueueBrokerEvent;

/// The thing that an observation is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Concern {
    /// An input record.
    Record(Root),
    /// The tuple that a sink task writes.
    Output(TaskId, Root, Child),
    /// The fingerprint of a key in a table of a service.
    Key(u64),
    /// Saved and committed offsets, and retention.
    Offsets(Partition),
    /// Snapshots and commits.
    Saves(TaskId),
    /// Starts and rollbacks.
    Restores(TaskId),
    /// A transaction of a sink, by the checkpoint that ends it; `None` while it is open.
    Transaction(TaskId, Generation, Option<CheckpointId>),
    /// The decision about a checkpoint, or about a version of state.
    Checkpoint(CheckpointId),
    /// Restarts of the job and of services.
    Job,
}

impl Concern {
    /// Returns `None` for an observation that is not part of a record's lineage.
    pub fn of(observation: &Observation) -> Option<Concern> {
        use {AckingEvent as A, Observation as O, QueueBrokerEvent as Q};
        Some(match *observation {
            O::Staged { task, root, child, .. }
            | O::Appended { task, root, child, .. }
            | O::Upserted { task, root, child, .. }
            | O::Queue(
                Q::Found { task, root, child, .. } | Q::Confirmed { task, root, child, .. },
            ) => Concern::Output(task, root, child),
            O::Position { next, .. }
            | O::Acking(A::Kept { next, .. })
            | O::Input(InputEvent::Lost { next, .. }) => Concern::Offsets(next.partition()),
            O::Input(
                InputEvent::Truncated { partition, .. } | InputEvent::Trimmed { partition, .. },
            ) => Concern::Offsets(partition),
            O::Cut { task, .. }
            | O::InFlight { task, .. }
            | O::Acking(
                A::Committed { task, .. }
                | A::Versioned { task, how: StateVersionChange::Prepared, .. },
            ) => Concern::Saves(task),
            O::Restored { task, .. }
            | O::Acking(
                A::Began { task, .. } | A::Continued { task, .. } | A::Versioned { task, .. },
            ) => Concern::Restores(task),
            O::PreCommitted { records: 0, .. } | O::Published { records: 0, .. } => return None,
            O::PreCommitted { task, generation, checkpoint, .. }
            | O::Published { task, generation, checkpoint, .. }
            | O::TransactionLost { task, generation, checkpoint, .. } => {
                Concern::Transaction(task, generation, Some(checkpoint))
            }
            O::TransactionAborted { task, generation, checkpoint, .. }
            | O::TransactionExpired { task, generation, checkpoint, .. } => {
                Concern::Transaction(task, generation, checkpoint)
            }
            O::CheckpointCompleted { checkpoint, .. }
            | O::CheckpointAborted { checkpoint, .. }
            | O::CheckpointUnreadable { checkpoint }
            | O::Acking(A::Stepped { version: checkpoint, .. }) => Concern::Checkpoint(checkpoint),
            O::Granted { .. }
            | O::ServiceReturned { .. }
            | O::RowsKept { .. }
            | O::Queue(Q::Recovered { .. })
            | O::Stopped { .. }
            | O::Activated { .. }
            | O::Killed { .. }
            | O::StateLost { .. } => Concern::Job,
            O::Acking(A::RowUsed { .. } | A::StateHeld { .. } | A::Unanchored { .. }) => {
                return None;
            }
            O::Queue(_) | O::Acking(_) | O::Table(_) | O::Aggregated { .. } | O::RowKept { .. } => {
                // These kinds are matched by their fields: a record, or the fingerprint of a key.
                let mut concern = None;
                observation.facts(&mut |name, fact| match (name, fact) {
                    (_, Fact::Record(root)) => concern = Some(Concern::Record(root)),
                    ("key", Fact::Hex(key)) => concern = Some(Concern::Key(key)),
                    _ => {}
                });
                return concern;
            }
            _ => return None,
        })
    }
}
