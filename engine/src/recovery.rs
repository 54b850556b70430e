//! Recovery mechanisms: how a job continues after a failure without losing or repeating effects.
//!
//! Each mechanism has a coordinator half and a task half behind the two traits of `interface`. To
//! add one, add a module here, its settings to [`Recovery`], and a line to each of the two
//! functions below.
//!
//! * [`barriers`]: consistent snapshots after Chandy and Lamport, as in Flink. Exactly once. It
//!   also commits [micro-batches](stormglass_cluster::micro_batches), as in Trident and Spark.
//! * `acking`: sources read a record again until the [acker](crate::acker) has seen its whole tree.
//!   At least once. The same task half serves at-most-once jobs and state that is rebuilt by
//!   replay.
//! * [`stateful_bolts`]: Storm's commit of state in three phases, on top of acking. At least once.
//! * `changelog`: topics between tasks, as in Kafka Streams. Exactly once, task by task. With
//!   several active replicas of each task, it becomes active replication as in VoltDB.
//! * `no_commits`: an empty coordinator half, for mechanisms that need no coordination.

use alloc::boxed::Box;

use stormglass_cluster::cluster::{Cluster, Recovery};
use stormglass_sim::time::Instant;

use crate::task::runtime::TaskRuntime;

#[doc(hidden)] // Only its `bugs` are public.
pub mod acking;
pub mod barriers;
#[doc(hidden)] // Only its `bugs` are public.
pub mod changelog;
pub(crate) mod interface;
mod no_commits;
pub mod stateful_bolts;

pub(crate) use interface::{CoordinatorRecovery, TaskRecovery};

/// Creates the coordinator half of the cluster's recovery mechanism.
pub(crate) fn coordinator_recovery(
    cluster: &Cluster,
    now: Instant,
) -> Box<dyn CoordinatorRecovery> {
    match cluster.recovery {
        Recovery::Checkpoints | Recovery::MicroBatches(_) => {
            Box::new(barriers::coordinator::CheckpointCoordinator::default())
        }
        Recovery::StatefulBolts(acking) => {
            Box::new(stateful_bolts::coordinator::CommitCoordinator::new(acking, now))
        }
        Recovery::Acking(_)
        | Recovery::AtMostOnce(_)
        | Recovery::Replay(..)
        | Recovery::Changelog(_)
        | Recovery::ActiveReplication(_) => Box::new(no_commits::NoCommits),
    }
}

pub(crate) fn task_recovery(cluster: &Cluster, runtime: &TaskRuntime) -> Box<dyn TaskRecovery> {
    match cluster.recovery {
        Recovery::Checkpoints | Recovery::MicroBatches(_) => {
            Box::new(barriers::task::TaskCheckpointer::default())
        }
        Recovery::StatefulBolts(_)
        | Recovery::Acking(_)
        | Recovery::AtMostOnce(_)
        | Recovery::Replay(..) => Box::new(acking::AckingTask::new(cluster, runtime)),
        Recovery::Changelog(_) | Recovery::ActiveReplication(_) => {
            Box::new(changelog::ChangelogTask::default())
        }
    }
}
